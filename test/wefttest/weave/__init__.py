# SPDX-License-Identifier: Apache-2.0
"""Weave Net, real or as a stand-in, and the move from it."""
