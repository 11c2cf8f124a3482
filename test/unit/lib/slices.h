/* SPDX-License-Identifier: Apache-2.0 */
/* A core between two neighbours, which write slices. The numbers 2 to 9 have rows and
 * records; 2 has 16 blocks, and 3, 4 and the core have one each. */
#pragma once

#include "core/private.h"
#include "lib/one_core.h"
#include "wire/peer/peer.h"

extern struct arena scratch;

/* All that the core sent about slices, as its neighbours decode it. */
struct wire_log {
	size_t n;
	struct sent_slices {
		uint32_t conn;
		size_t bytes;
		struct message message;
	} items[1024];
};
extern struct wire_log wire_log;

size_t count_sent(uint32_t conn, enum message_type type);
const struct message *last_sent(uint32_t conn, enum message_type type);
const struct slice_update *last_slice(uint32_t conn);
void run_timers(void);

/* ---- the cluster */

void receive_ledger_news(void);
uint32_t block_of(unsigned number, unsigned nth);
uint32_t ip_in(uint32_t block, uint32_t offset);
void begin_slices_alone(void);
void meet_neighbours(unsigned without_record);
void begin_slices(void);
void end_slices(void);

/* ---- kinds: app=APP, and a label that brings it to about `size` bytes */

struct bytes identity_in(const char *ns, const char *app, size_t size);
struct bytes identity_sized(const char *app, size_t size);
struct bytes identity_of(const char *app);
struct identity_id id_of(struct bytes kind);
bool holds_identity(struct bytes bytes);

/* What core/acl/acl knows of this address; "-": nothing. */
const char *app_at(uint32_t block, uint32_t offset);
bool block_is_known(uint32_t block);

/* ---- slices */

struct peer_slice {
	struct slice_head head;
	struct slice_draft draft;
};

/* An empty one for this block, as this number would begin it now. */
struct peer_slice peer_slice_of(unsigned number, uint32_t block);
void write_pod(struct peer_slice *peer, uint32_t offset, const char *name, struct bytes kind);

/* Its next version, with the entries of `given`. */
struct slice_update signed_by(unsigned number, struct peer_slice *peer, uint64_t given);

#define WHOLE       UINT64_MAX
#define NO_IDENTITY ((struct bytes){ 0 })

void receive_batch(uint32_t conn, struct slice_batch batch);
void receive_slice(uint32_t conn, struct slice_update update, struct bytes kind);
void receive_identity_page(uint32_t conn, struct bytes kind);

/* The slice of number 4, with shop/web at address 2. The core has passed it on. */
struct peer_slice with_web(void);
void set_own_pod(uint32_t offset, const char *name, struct bytes bytes);
bool is_shunned(uint32_t conn);
