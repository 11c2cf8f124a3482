# SPDX-License-Identifier: Apache-2.0
"""Weft's packages, and machines with systemd to install them on."""
