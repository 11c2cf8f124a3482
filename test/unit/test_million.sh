#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=unit/million-guests time=600 tier=long
# core/member/unjoined.c with all of its million guests.
set -eu
: "${WEFT_BUILD:=$(dirname "$0")/../../build}"
WEFT_MILLION=1 exec "$WEFT_BUILD/test/unit/unit-core" core/member/unjoined/
