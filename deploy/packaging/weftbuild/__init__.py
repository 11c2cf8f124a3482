# SPDX-License-Identifier: Apache-2.0
"""Shared code for the scripts that compile Weft and build its packages and images."""
