# SPDX-License-Identifier: Apache-2.0
"""What the scripts in deploy/ share: compiling, and writing packages and images."""
