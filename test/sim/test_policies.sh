#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/policies time=300 ci=again
# Random policies, labels, partitions and restarts, judged by the rules of tenants.h. A run that
# fails is repeated by: sim --story random-policies --seed N --verbose
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
seeds=10
[ "${WEFT_TIER:-}" != long ] || seeds=200
for seed in $(seq "$seeds"); do
	printf 'seed %s: ' "$seed"
	"$WEFT_BUILD/test/sim/sim" --story random-policies --seed "$seed"
done
if [ -n "${WEFT_BUILD_SANITIZED:-}" ]; then
	"$WEFT_BUILD_SANITIZED/test/sim/sim" --story random-policies
fi
# A pod that had lost its name with /run got the labels of an earlier pod at its address.
"$WEFT_BUILD/test/sim/sim" --story random-policies --seed 836497013676
# The first policy did not wait for the pods of an agent that had just been killed.
"$WEFT_BUILD/test/sim/sim" --story random-policies --seed 72
