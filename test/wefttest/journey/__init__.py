# SPDX-License-Identifier: Apache-2.0
"""Whole Debian machines on which a test types the commands of a guide."""
