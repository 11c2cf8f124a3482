/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* For test/bench/gossip: bytes and times of a calm world, printed as lines of "name value". */
#include "world.h"

bool figures_run(struct world_options options);
