/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What a HELLO is worth: the same cluster or none yet, not ourselves, one
 * link per pair, room at the table. Says ours, judges theirs, founds the cluster when every --peer
 * says that there is none.
 */
#include "core/member/conn.h"

struct core;

void greet_secured(struct core *core, struct link *link, const struct sign_pk *term_pk,
		   uint64_t epoch);
void greet_bye(struct core *core, struct link *link, const struct bye *bye);
/* Closes the links with banned agents. */
void greet_view_changed(struct core *core);
/* Does the peer belong in this cluster? If not, it gets a BYE. */
bool greet_check(struct core *core, struct link *link, const struct hello *hello);
/* Brings a checked link up, unless it is a duplicate or there is no place for it. */
bool greet_accept(struct core *core, struct link *link, const struct hello *hello);
