# SPDX-License-Identifier: Apache-2.0
"""Real Kubernetes clusters on this machine, and a fake API server for weft-kube."""
