# SPDX-License-Identifier: Apache-2.0
"""Real container runtimes on the hosts of a cluster."""
