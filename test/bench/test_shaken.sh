#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/ten-thousand time=400 tier=long
# Of 10,000 members five are real: they agree again after kills and cuts, the leader's too.
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
"$WEFT_BUILD/test/bench/shaken" 10000
