# SPDX-License-Identifier: Apache-2.0
"""The CNI contract, and a fake agent for the programs that talk to weftd."""
