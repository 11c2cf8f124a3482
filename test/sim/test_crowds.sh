#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/crowds time=400 tier=long
# Random plans with enough nodes for the rules of protocol.md 2.12.
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
for seed in $(seq 24); do
	"$WEFT_BUILD/test/sim/sim" --seed "$seed" --nodes 40 --minutes 3
done
