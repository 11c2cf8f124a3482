#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/stories time=300
# Each scripted world must take the decisions that stories/NAME.trace tells, line by line, or find
# what it expects. The gate runs the small ones; the long tier runs all, and sanitized ones.
# A new trace that is right: sim --story NAME --bless
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
"$WEFT_BUILD/test/sim/sim" --self-test
if [ "${WEFT_TIER:-}" = long ]; then
	"$WEFT_BUILD/test/sim/sim" --story all
	"$WEFT_BUILD_SANITIZED/test/sim/sim" --story small
else
	"$WEFT_BUILD/test/sim/sim" --story small
fi
