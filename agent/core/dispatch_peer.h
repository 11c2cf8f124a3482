/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Gives each event of a link, and each message on it, to the module that it concerns. */
#include "core/api/event.h"

struct core;

void link_events_fold(struct core *core, const struct event *event);
