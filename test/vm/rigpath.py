# SPDX-License-Identifier: Apache-2.0
"""Imported first: the machines stand on the rig's underlay (test/rig), and get the package
(test/package) as the manual says (test/readme)."""

import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
SOURCE = os.path.realpath(os.path.join(HERE, "..", ".."))
sys.path += [os.path.join(HERE, "..", name) for name in ("rig", "readme", "package")]
