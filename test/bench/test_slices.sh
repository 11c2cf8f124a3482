#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=bench-slices time=120 tier=long
# 1,000 nodes with 30,000 pods, ten of a kind: memory, a joiner's bytes, and those of one change.
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
"$WEFT_BUILD/test/bench/slices" 1005 30 3000
# Each pod with labels of its own, as in a StatefulSet.
[ "${WEFT_TIER:-}" != long ] || "$WEFT_BUILD/test/bench/slices" 1005 30 30000
