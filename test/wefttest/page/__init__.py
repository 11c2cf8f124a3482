# SPDX-License-Identifier: Apache-2.0
"""A browser for the agent's web page."""
