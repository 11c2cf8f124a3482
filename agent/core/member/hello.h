/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What a HELLO is worth: the same cluster or none yet, not ourselves, one
 * link per pair, room at the table. Says ours, judges theirs, founds the cluster when every --peer
 * says that there is none.
 */
#include "core/member/conn.h"

struct core;

void greet_secured(struct core *core, struct link *link);
void greet_hello(struct core *core, struct link *link, const struct hello *hello);
void greet_bye(struct core *core, struct link *link, const struct bye *bye);
/* Closes the links with banned agents. */
void greet_view_changed(struct core *core);
