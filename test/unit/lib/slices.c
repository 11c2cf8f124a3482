/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/slices.h"

struct arena scratch;
struct wire_log wire_log;

static void record_sent(uint32_t conn, const struct message *message)
{
	struct sent_slices *item = &wire_log.items[wire_log.n];
	struct bytes packed;

	if (message->type < MESSAGE_SLICES)
		return;
	REQUIRE(wire_log.n++ < sizeof(wire_log.items) / sizeof(*item));
	packed = peer_encode(message, &scratch);
	CHECK(packed.len < 65000);
	*item = (struct sent_slices){ .conn = conn, .bytes = packed.len };
	REQUIRE(peer_decode(message->type, packed, &scratch, &item->message, NULL));
}

size_t count_sent(uint32_t conn, enum message_type type)
{
	size_t n = 0;

	for (size_t i = 0; i < wire_log.n; i++)
		n += wire_log.items[i].conn == conn && wire_log.items[i].message.type == type;
	return n;
}

const struct message *last_sent(uint32_t conn, enum message_type type)
{
	for (size_t i = wire_log.n; i-- > 0;)
		if (wire_log.items[i].conn == conn && wire_log.items[i].message.type == type)
			return &wire_log.items[i].message;
	REQUIRE(count_sent(conn, type) > 0);
	abort();
}

const struct slice_update *last_slice(uint32_t conn)
{
	const struct slice_batch *batch = &last_sent(conn, MESSAGE_SLICES)->slices;

	REQUIRE(batch->n_slices > 0);
	return &batch->slices[batch->n_slices - 1];
}

void run_timers(void)
{
	harness_step(&harness, (struct event){ .type = EVENT_TIME });
}

void receive_ledger_news(void)
{
	harness_receive_ledger(&harness, link_a, core_inspect_view(harness.core)->version);
}

static void grant_blocks(unsigned number, uint32_t count)
{
	const struct peer_row *row = row_by_number(&harness.ledger, number);

	REQUIRE(row);
	must_apply(&harness.ledger, acquire_of(number, row->last_seq + 1, count));
}

uint32_t block_of(unsigned number, unsigned nth)
{
	struct uid uid = uid_of(number);

	for (uint32_t i = 0; i < harness.ledger.n_blocks; i++)
		if (harness.ledger.blocks[i].state == BLOCK_OWNED &&
		    uid_eq(&harness.ledger.blocks[i].owner, &uid) && nth-- == 0)
			return i;
	abort();
}

uint32_t ip_in(uint32_t block, uint32_t offset)
{
	return harness.settings.range.ip + block * BLOCK_SIZE + offset;
}

void begin_slices_alone(void)
{
	arena_init(&scratch, ARENA_UNLIMITED);
	wire_log.n = 0;
	harness_init(&harness);
	harness.settings.policy_off = false;
	harness.settings.names = true;
	harness.on_send = record_sent;
	harness_start(&harness);
	harness.core->policy.slices->no_pods_yet = false; /* as after a restart */
}

void meet_neighbours(unsigned without_record)
{
	link_a = harness_accept(&harness, harness_hello(&harness, 2));
	link_b = harness_accept(&harness, harness_hello(&harness, 3));
	for (unsigned number = 2; number <= 9; number++)
		must_apply(&harness.ledger,
			   attach_of(number, harness_hello(&harness, number).name));
	while (row_by_number(&harness.ledger, 2)->last_seq < OWN_BLOCKS_USUAL)
		grant_blocks(2, 1);
	for (unsigned number = 3; number <= SELF; number++)
		grant_blocks(number, 1);
	receive_ledger_news();
	harness_receive_ping(&harness, link_a);
	for (unsigned number = 2; number <= 9; number++)
		if (number != SELF && number != without_record)
			harness_receive_member(&harness, link_a, member_update_of(number, 1, 1));
	harness_wait(&harness, 100);
}

void begin_slices(void)
{
	begin_slices_alone();
	meet_neighbours(0);
	wire_log.n = 0;
}

void end_slices(void)
{
	harness_done(&harness);
	arena_done(&scratch);
}

struct bytes identity_in(const char *ns, const char *app, size_t size)
{
	char *filling = memset(arena_alloc(&scratch, size + 1), 'x', size);
	struct label labels[] = { { "app", app }, { "filling", filling } };

	return identity_pack(&(struct pod_identity){ .ns = ns, .labels = { 2, labels } }, &scratch);
}

struct bytes identity_sized(const char *app, size_t size)
{
	return identity_in("shop", app, size);
}

struct bytes identity_of(const char *app)
{
	return identity_sized(app, 0);
}

struct identity_id id_of(struct bytes kind)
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

bool holds_identity(struct bytes bytes)
{
	struct identity_id id = id_of(bytes);
	const struct held_identity *kind = identity_hold_id(harness.core->policy.policies, &id);

	identity_release(harness.core->policy.policies, kind);
	return kind != NULL;
}

const char *app_at(uint32_t block, uint32_t offset)
{
	const struct held_identity *kind =
		acl_identity_at(harness.core->policy.policies, ip_in(block, offset));

	return kind ? identity_label(kind, "app") : "-";
}

bool block_is_known(uint32_t block)
{
	struct filter filter;

	acl_export(harness.core->policy.policies, &scratch, &filter);
	return filter.knows(filter.state, ip_in(block, 2));
}

struct peer_slice peer_slice_of(unsigned number, uint32_t block)
{
	return (struct peer_slice){ .head = { .block = block,
					      .owner = uid_of(number),
					      .granted = harness.ledger.blocks[block].changed,
					      .incarnation = 1 } };
}

void write_pod(struct peer_slice *peer, uint32_t offset, const char *name, struct bytes kind)
{
	peer->head.used |= offset_bit(offset);
	peer->draft.at[offset] = (struct slice_entry){ .name = name };
	if (kind.len > 0)
		peer->draft.at[offset].identity = id_of(kind);
}

struct slice_update signed_by(unsigned number, struct peer_slice *peer, uint64_t given)
{
	struct slice_entry *entries = arena_array(&scratch, BLOCK_SIZE, sizeof(*entries));
	struct sign_key key = sign_key_of(number);
	struct statement statement;
	size_t n = 0;

	peer->head.version++;
	peer->head.hash = slice_hash(peer->head.used, &peer->draft);
	slice_statement(&peer->head, &harness.ledger.config.cluster, &statement);
	peer->head.signature = sign_statement(&key, &statement);
	FOR_EACH_OFFSET (offset, given & peer->head.used)
		entries[n++] = peer->draft.at[offset];
	return (struct slice_update){ peer->head, given & peer->head.used, entries };
}

void receive_batch(uint32_t conn, struct slice_batch batch)
{
	harness_receive(&harness, conn,
			&(struct message){ .type = MESSAGE_SLICES, .slices = batch });
}

void receive_slice(uint32_t conn, struct slice_update update, struct bytes kind)
{
	receive_batch(conn, (struct slice_batch){ 1, kind.len > 0, &update, &kind, false, 0 });
}

void receive_identity_page(uint32_t conn, struct bytes kind)
{
	receive_batch(conn, (struct slice_batch){ 0, kind.len > 0, NULL, &kind, true, 1 });
}

struct peer_slice with_web(void)
{
	struct peer_slice peer = peer_slice_of(4, block_of(4, 0));

	write_pod(&peer, 2, "shop/web", identity_of("web"));
	receive_slice(link_a, signed_by(4, &peer, WHOLE), identity_of("web"));
	CHECK_STR(app_at(peer.head.block, 2), "web");
	wire_log.n = 0;
	return peer;
}

void set_own_pod(uint32_t offset, const char *name, struct bytes bytes)
{
	const struct held_identity *kind =
		bytes.len ? identity_hold(harness.core->policy.policies, bytes) : NULL;

	slices_set_own(&harness.core->policy, ip_in(block_of(SELF, 0), offset), name, kind);
	identity_release(harness.core->policy.policies, kind);
}

bool is_shunned(uint32_t conn)
{
	return harness_last_sent(&harness, conn, MESSAGE_BYE) &&
	       harness_logged(&harness, "node-4") &&
	       harness_bye(&harness, conn)->reason == BYE_PROTOCOL;
}
