/* SPDX-License-Identifier: Apache-2.0 */
/* A core between two neighbours, which write slices. The numbers 2 to 9 have rows and
 * records; 2 has 16 blocks, and 3, 4 and the core have one each. */
#pragma once

#include "core/private.h"
#include "neighbours.h"
#include "wire/peer/peer.h"

static struct door door;
static struct arena scratch;
static uint32_t link_a, link_b; /* with 2 and with 3 */

/* All that the core sent about slices, as its neighbours decode it. */
static struct {
	size_t n;
	struct overheard {
		uint32_t conn;
		size_t bytes;
		struct message message;
	} items[1024];
} heard;

static inline void overhear(uint32_t conn, const struct message *message)
{
	struct overheard *item = &heard.items[heard.n];
	struct bytes packed;

	if (message->type < MESSAGE_SLICES)
		return;
	REQUIRE(heard.n++ < sizeof(heard.items) / sizeof(*item));
	packed = peer_encode(message, &scratch);
	CHECK(packed.len < 65000);
	*item = (struct overheard){ .conn = conn, .bytes = packed.len };
	REQUIRE(peer_decode(message->type, packed, &scratch, &item->message, NULL));
}

static inline size_t count_heard(uint32_t conn, enum message_type type)
{
	size_t n = 0;

	for (size_t i = 0; i < heard.n; i++)
		n += heard.items[i].conn == conn && heard.items[i].message.type == type;
	return n;
}

static inline const struct message *last_heard(uint32_t conn, enum message_type type)
{
	for (size_t i = heard.n; i-- > 0;)
		if (heard.items[i].conn == conn && heard.items[i].message.type == type)
			return &heard.items[i].message;
	REQUIRE(count_heard(conn, type) > 0);
	abort();
}

static inline const struct slice_update *last_slice(uint32_t conn)
{
	const struct slice_batch *batch = &last_heard(conn, MESSAGE_SLICES)->slices;

	REQUIRE(batch->n_slices > 0);
	return &batch->slices[batch->n_slices - 1];
}

static inline void step(void)
{
	door_step(&door, (struct event){ .type = EVENT_TIME });
}

/* ---- the cluster */

static inline void show_news(void)
{
	door_show(&door, link_a, core_inspect_view(door.core)->version);
}

static inline void grant(unsigned number, uint32_t count)
{
	const struct peer_row *row = row_by_number(&door.ledger, number);

	REQUIRE(row);
	must(&door.ledger, acquire_of(number, row->last_seq + 1, count));
}

static inline uint32_t block_of(unsigned number, unsigned nth)
{
	struct uid uid = uid_of(number);

	for (uint32_t i = 0; i < door.ledger.n_blocks; i++)
		if (door.ledger.blocks[i].state == BLOCK_OWNED &&
		    uid_eq(&door.ledger.blocks[i].owner, &uid) && nth-- == 0)
			return i;
	abort();
}

static inline uint32_t ip_in(uint32_t block, uint32_t offset)
{
	return door.settings.range.ip + block * BLOCK_SIZE + offset;
}

static inline void begin_alone(void)
{
	arena_init(&scratch, ARENA_UNLIMITED);
	heard.n = 0;
	door_init(&door);
	door.settings.policy_off = false;
	door.settings.names = true;
	door.overhear = overhear;
	door_start(&door);
	door.core->policy.slices->no_pods_yet = false; /* as after a restart */
}

static inline void meet_neighbours(unsigned without_record)
{
	link_a = door_accept(&door, door_hello_of(&door, 2));
	link_b = door_accept(&door, door_hello_of(&door, 3));
	for (unsigned number = 2; number <= 9; number++)
		must(&door.ledger, attach_of(number, door_hello_of(&door, number).name));
	while (row_by_number(&door.ledger, 2)->last_seq < OWN_BLOCKS_USUAL)
		grant(2, 1);
	for (unsigned number = 3; number <= DOOR_SELF; number++)
		grant(number, 1);
	show_news();
	door_agree(&door, link_a);
	for (unsigned number = 2; number <= 9; number++)
		if (number != DOOR_SELF && number != without_record)
			door_tell(&door, link_a, door_member_of(number, 1, 1));
	door_wait(&door, 100);
}

static inline void begin(void)
{
	begin_alone();
	meet_neighbours(0);
	heard.n = 0;
}

static inline void end(void)
{
	door_done(&door);
	arena_done(&scratch);
}

/* ---- kinds: app=APP, and a label that brings it to about `size` bytes */

static inline struct bytes kind_in(const char *ns, const char *app, size_t size)
{
	char *filling = memset(arena_alloc(&scratch, size + 1), 'x', size);
	struct label labels[] = { { "app", app }, { "filling", filling } };

	return identity_pack(&(struct pod_identity){ .ns = ns, .labels = { 2, labels } }, &scratch);
}

static inline struct bytes kind_sized(const char *app, size_t size)
{
	return kind_in("shop", app, size);
}

static inline struct bytes kind_of(const char *app)
{
	return kind_sized(app, 0);
}

static inline struct identity_id id_of(struct bytes kind)
{
	struct policies *policies = acl_new();
	const struct held_identity *held = identity_hold(policies, kind);
	struct identity_id id;

	REQUIRE(held);
	id = held->id;
	identity_release(policies, held);
	acl_free(policies);
	return id;
}

static inline bool holds_kind(struct bytes bytes)
{
	struct identity_id id = id_of(bytes);
	const struct held_identity *kind = identity_hold_id(door.core->policy.policies, &id);

	identity_release(door.core->policy.policies, kind);
	return kind != NULL;
}

/* What core/acl/acl knows of this address; "-": nothing. */
static inline const char *app_at(uint32_t block, uint32_t offset)
{
	const struct held_identity *kind =
		acl_identity_at(door.core->policy.policies, ip_in(block, offset));

	return kind ? identity_label(kind, "app") : "-";
}

static inline bool knows(uint32_t block)
{
	struct filter filter;

	acl_export(door.core->policy.policies, &scratch, &filter);
	return filter.knows(filter.state, ip_in(block, 2));
}

/* ---- slices */

struct paper {
	struct slice_head head;
	struct slice_draft draft;
};

/* An empty one for this block, as this number would begin it now. */
static inline struct paper paper_of(unsigned number, uint32_t block)
{
	return (struct paper){ .head = { .block = block,
					 .owner = uid_of(number),
					 .granted = door.ledger.blocks[block].changed,
					 .incarnation = 1 } };
}

static inline void write_pod(struct paper *paper, uint32_t offset, const char *name,
			     struct bytes kind)
{
	paper->head.used |= offset_bit(offset);
	paper->draft.at[offset] = (struct slice_entry){ .name = name };
	if (kind.len > 0)
		paper->draft.at[offset].identity = id_of(kind);
}

/* Its next version, with the entries of `given`. */
static inline struct slice_update signed_by(unsigned number, struct paper *paper, uint64_t given)
{
	struct slice_entry *entries = arena_array(&scratch, BLOCK_SIZE, sizeof(*entries));
	struct sign_key key = sign_key_of(number);
	struct statement statement;
	size_t n = 0;

	paper->head.version++;
	paper->head.hash = slice_hash(paper->head.used, &paper->draft);
	slice_statement(&paper->head, &door.ledger.config.cluster, &statement);
	paper->head.signature = sign_statement(&key, &statement);
	FOR_EACH_OFFSET (offset, given & paper->head.used)
		entries[n++] = paper->draft.at[offset];
	return (struct slice_update){ paper->head, given & paper->head.used, entries };
}

#define WHOLE   UINT64_MAX
#define NO_KIND ((struct bytes){ 0 })

static inline void tell_batch(uint32_t conn, struct slice_batch batch)
{
	door_hear(&door, conn, &(struct message){ .type = MESSAGE_SLICES, .slices = batch });
}

static inline void tell(uint32_t conn, struct slice_update update, struct bytes kind)
{
	tell_batch(conn, (struct slice_batch){ 1, kind.len > 0, &update, &kind, false, 0 });
}

static inline void tell_page_of_kind(uint32_t conn, struct bytes kind)
{
	tell_batch(conn, (struct slice_batch){ 0, kind.len > 0, NULL, &kind, true, 1 });
}

/* The slice of number 4, with shop/web at address 2. The core has passed it on. */
static inline struct paper with_web(void)
{
	struct paper paper = paper_of(4, block_of(4, 0));

	write_pod(&paper, 2, "shop/web", kind_of("web"));
	tell(link_a, signed_by(4, &paper, WHOLE), kind_of("web"));
	CHECK_STR(app_at(paper.head.block, 2), "web");
	heard.n = 0;
	return paper;
}

static inline void set_own(uint32_t offset, const char *name, struct bytes bytes)
{
	const struct held_identity *kind =
		bytes.len ? identity_hold(door.core->policy.policies, bytes) : NULL;

	slices_set_own(&door.core->policy, ip_in(block_of(DOOR_SELF, 0), offset), name, kind);
	identity_release(door.core->policy.policies, kind);
}

static inline bool is_shunned(uint32_t conn)
{
	return door_sent(&door, conn, MESSAGE_BYE) && door_said(&door, "a forged slice of node-4");
}
