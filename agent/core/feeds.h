/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger on its way between neighbours (protocol.md 2.5): which rows a link still needs, and
 * what received rows are worth. gossip.c decides when a link is flushed.
 */
#include "core/links.h"

struct core;

void feeds_link_up(struct core *core, struct link *link);
void feeds_ping(struct core *core, struct link *link, const struct ping *ping);
/* True: the view is a newer one now. */
bool feeds_receive(struct core *core, struct link *link, const struct feed *feed);
void feeds_view_changed(struct core *core);
bool feeds_pending(const struct core *core, const struct link *link);
void feeds_send(struct core *core, struct link *link); /* one frame, if one is pending */
