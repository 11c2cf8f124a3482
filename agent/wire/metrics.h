/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The body of /metrics, in Prometheus' text format 0.0.4. Each report of the core has one function
 * in metrics.c that adds its families.
 */
#include "base/arena.h"
#include "core/action.h"

/* Without the last newline, as http_encode() takes it. The arena must have no limit. */
const char *metrics_encode(const struct answer *answer, struct arena *arena);
