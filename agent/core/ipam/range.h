/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The range can grow while pods run (protocol.md 3.4). So --range fixes only its first address. Its
 * length comes from node.log at the start, and then from the view. core.c calls this module, which
 * alone changes `settings.range`.
 */
#include "core/api/message.h"

struct core;

/* NULL, or why this agent cannot run on its disk. */
const char *range_start(struct core *core);
/* True: the range is another one now. */
bool range_view_changed(struct core *core);
/* `weftctl range`; leader/commands.c brings the keeper's reply to the client. */
void range_request(struct core *core, uint32_t client, struct prefix range);
void range_client_gone(struct core *core, uint32_t client);
/* The keeper writes its --max-blocks into the ledger, so that no agent asks in vain. */
void range_publish_limit(struct core *core);
