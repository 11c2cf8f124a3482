#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/thousand time=1500 tier=long
# 1,000 nodes with the same three --peer start at once, lose their leader and a rack, and heal.
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
"$WEFT_BUILD/test/sim/sim" --replay /dev/stdin "$@" <<PLAN
nodes 1000
blocks 2048
same-peers 1
latency-ms 3
0 pods n500 70
20000 partition n901 n940 15000
21000 power-off n7 5000
22000 kill n1
23000 freeze n300 12000
35000 heal
PLAN
