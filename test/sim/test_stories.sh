#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/stories time=300
# Each scripted world must take the decisions that stories/NAME.trace tells, line by line, or find
# what it expects. The small ones also in the
# sanitized build. A new trace that is right: sim --story NAME --bless
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
"$WEFT_BUILD/test/sim/sim" --self-test
"$WEFT_BUILD/test/sim/sim" --story all
if [ -n "${WEFT_BUILD_SANITIZED:-}" ]; then
	"$WEFT_BUILD_SANITIZED/test/sim/sim" --story small
fi
