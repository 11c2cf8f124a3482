# SPDX-License-Identifier: Apache-2.0
"""The tests of the rig are in folders that are named like those of agent/. Each folder has a link
to this file. A test imports it first, and then finds the rig's modules, also when it runs alone."""

import os
import sys

sys.path.append(os.path.dirname(os.path.realpath(__file__)))
