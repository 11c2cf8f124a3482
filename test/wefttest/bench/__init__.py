# SPDX-License-Identifier: Apache-2.0
"""What the benchmarks in test/bench share."""
