# SPDX-License-Identifier: Apache-2.0
"""The pytest plugin: it chooses tests, builds what they need, and runs each file under a guard."""
