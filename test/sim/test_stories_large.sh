#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/stories-large time=600 tier=long
# The stories with 100 nodes or more, which `--story all` leaves out.
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
"$WEFT_BUILD/test/sim/sim" --story large
