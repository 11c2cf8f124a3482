# SPDX-License-Identifier: Apache-2.0
"""Guest kernels and virtual machines in QEMU."""
