/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Tells every agent which pod has which address (protocol.md 2.14). The owner of a block signs one
 * sheet for it: the name and the kind of each pod there. This module gives those of other nodes to
 * core/acl/acl, and with them the range, the nodes' addresses, and which blocks are known.
 *
 *   endpoint_slice.c          one sheet
 *   endpoints.c   stores them
 *   endpoints.c         follows the ledger, and feeds core/acl/acl
 *   endpoints_send.c   passes changes on
 *   endpoints_local.c     this node's pods and sheets
 *   endpoints_sync.c  sheets and kinds that the flood did not bring
 *   endpoints_receive.c  what neighbours send, and what is due in a step
 */
#include "core/acl/acl.h"
#include "core/policy/endpoints_sync.h"

struct core;
struct link;
struct sheet_batch;

struct sheets *sheets_new(void);
void sheets_free(struct core *core); /* before core->policies */

/* For core/policy/labels. `name` is "namespace/name", or a container's id; NULL: the address is
 * free. The sheet leaves at the end of the step. Pods from before the start must be set in its
 * step. */
void sheets_set_own(struct core *core, uint32_t ip, const char *name, const struct held_kind *kind);
/* The labels of this node's pods are known, as far as they ever will be. Until then a pod from
 * before the start that has none is pending: other nodes keep what they know of it. */
void sheets_own_complete(struct core *core);

/* The name of a member that is not DOWN, and of which a complete sheet is missing; or NULL.
 * Without a ledger it is "the other nodes". */
const char *sheets_missing(const struct core *core);
/* Of the pod at this address, on any node; in the step's arena, or NULL. */
const char *sheets_name_of(struct core *core, uint32_t ip);
/* The lowest address above `after` whose pod has this name; or 0. A name that begins with a slash
 * stands for that name in any namespace. Reads all sheets. */
uint32_t sheets_find(const struct core *core, const char *name, uint32_t after);

void sheets_start(struct core *core);
void sheets_view_changed(struct core *core); /* after forward_view_changed() */
void sheets_member_changed(struct core *core, const struct uid *uid);
void sheets_receive(struct core *core, struct link *link, const struct sheet_batch *batch);
/* Before gossip_flush(). Messages borrow from the table, which stays as it is from then on. */
void sheets_run(struct core *core);
void sheets_send(struct core *core, struct link *link); /* one frame, if a sheet is dirty */
uint64_t sheets_digest(const struct core *core);
struct instant sheets_deadline(const struct core *core);
/* False only if this program is broken. */
bool sheets_are_sound(const struct core *core);
