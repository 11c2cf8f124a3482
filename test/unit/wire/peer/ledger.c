/* SPDX-License-Identifier: Apache-2.0 */
/* The ledger's rows: columns agree, references stay inside, the future is refused. */
#include "wire/peer/pb.h"
#include "wire/peer/peer.h"

#include "lib/check.h"
#include "lib/protobuf.h"
#include "lib/wire_messages.h"

static bool read_rows(const Weft__Peer__Rows *from, struct arena *arena, struct rows *ret,
		      struct err *err)
{
	*ret = (struct rows){ 0 };
	return pb_read(&(struct pb_decoder){ arena, err }, &rows_table, from, ret);
}

/* Rows as a peer might send them: columns, each of its own length. */
struct columns {
	size_t n_owner, n_block, n_ref, n_state, n_weak, n_changed;
	uint32_t block, ref, state;
};

static void put_column(struct writer *w, uint32_t field, size_t n, uint32_t value)
{
	uint8_t room[4 * FEED_BLOCKS_MAX];
	struct writer column = writer_to(room, sizeof(room));

	for (size_t i = 0; i < n; i++)
		pb_varint(&column, value);
	pb_message(w, field, &column);
}

static bool take(const struct columns *columns, struct rows *ret, struct arena *arena,
		 struct err *err)
{
	static const uint8_t owner[16] = { 1 };
	uint8_t room[65536], outer[65536];
	struct writer blocks = writer_to(room, sizeof(room)),
		      rows = writer_to(outer, sizeof(outer));
	const Weft__Peer__Rows *unpacked;

	for (size_t i = 0; i < columns->n_owner; i++)
		pb_bytes(&blocks, 1, owner, sizeof(owner));
	put_column(&blocks, 2, columns->n_block, columns->block);
	put_column(&blocks, 3, columns->n_ref, columns->ref);
	put_column(&blocks, 4, columns->n_state, columns->state);
	put_column(&blocks, 5, columns->n_weak, 1);
	put_column(&blocks, 6, columns->n_changed, 5);
	put_column(&blocks, 7, columns->n_block, EVIDENCE_GRANTED);
	put_column(&blocks, 8, columns->n_block, 9);
	pb_message(&rows, 3, &blocks);
	unpacked = protobuf_unpack(&weft__peer__rows__descriptor, &peer_limits, writer_bytes(&rows),
				   arena, err);
	return unpacked && read_rows(unpacked, arena, ret, err);
}

static void refused(const struct columns *columns)
{
	struct arena arena;
	struct rows rows;
	struct err err = { 0 };

	arena_init(&arena, 1 << 20);
	CHECK(!take(columns, &rows, &arena, &err));
	CHECK_SCREEN(err.text);
	arena_done(&arena);
}

TEST(columns_must_agree)
{
	refused(&(struct columns){ 1, 2, 1, 2, 2, 2, 0, 0, 0 });
	refused(&(struct columns){ 1, 2, 2, 1, 2, 2, 0, 0, 0 });
	refused(&(struct columns){ 1, 2, 2, 2, 1, 2, 0, 0, 0 });
	refused(&(struct columns){ 1, 2, 2, 2, 2, 3, 0, 0, 0 });
	refused(&(struct columns){ 1, 0, 2, 2, 2, 2, 0, 0, 0 });
}

TEST(values_are_bounded)
{
	refused(&(struct columns){ 1, 2, 2, 2, 2, 2, BLOCKS_MAX, 0, 0 });
	refused(&(struct columns){ 1, 2, 2, 2, 2, 2, 0, 2, 0 });
	refused(&(struct columns){ 0, 2, 2, 2, 2, 2, 0, 1, 0 });
	refused(&(struct columns){ 1, 2, 2, 2, 2, 2, 0, 0, 4 });
}

TEST(good_columns_are_taken)
{
	struct columns columns = { 1, 3, 3, 3, 3, 3, 77, 1, BLOCK_OWNED };
	struct arena arena;
	struct rows rows;
	struct err err = { 0 };

	arena_init(&arena, 1 << 20);
	REQUIRE(take(&columns, &rows, &arena, &err));
	REQUIRE(rows.n_blocks == 3);
	CHECK_UINT(rows.blocks[2].block, 77);
	CHECK_INT(rows.blocks[2].row.state, BLOCK_OWNED);
	CHECK_UINT(rows.blocks[2].row.owner.b[0], 1);
	CHECK(rows.blocks[2].row.weak);
	CHECK_UINT(rows.blocks[2].row.changed, 5);
	arena_done(&arena);
}

TEST(each_owner_is_named_once)
{
	struct block_change blocks[FEED_BLOCKS_MAX] = { 0 };
	struct rows rows = { .n_blocks = FEED_BLOCKS_MAX, .blocks = blocks }, back;
	Weft__Peer__Rows *given;
	struct arena arena;
	struct err err = { 0 };

	for (uint32_t i = 0; i < FEED_BLOCKS_MAX; i++) {
		blocks[i].block = i;
		blocks[i].row.state = BLOCK_OWNED;
		/* three owners whose hashes meet, and nobody */
		blocks[i].row.owner.b[15] = (uint8_t)(i % 4);
	}
	arena_init(&arena, ARENA_UNLIMITED);
	given = pb_build(&rows_table, &rows, &arena);
	CHECK_UINT(given->blocks->n_owner, 3);
	REQUIRE(read_rows(given, &arena, &back, &err));
	CHECK(same_rows(&rows, &back));
	arena_done(&arena);
}

TEST(peers_are_bounded)
{
	struct peer_row row = {
		.status = PEER_ATTACHED, .name = "n", .node_ref = "", .uid.b = { 1 }
	};
	struct rows rows = { .n_peers = 1, .peers = &row }, back;
	Weft__Peer__Rows *given;
	struct arena arena;
	struct err err = { 0 };
	uint8_t room[65] = { 0 };

	arena_init(&arena, ARENA_UNLIMITED);
	given = pb_build(&rows_table, &rows, &arena);
	CHECK(read_rows(given, &arena, &back, &err));
	given->peers[0]->status = 4;
	CHECK(!read_rows(given, &arena, &back, &err));
	CHECK_SCREEN(err.text);
	given->peers[0]->status = PEER_STATUS_UNKNOWN;
	CHECK(!read_rows(given, &arena, &back, &err));

	given = pb_build(&rows_table, &rows, &arena);
	given->peers[0]->node_ref = protobuf_borrow_bytes(room, 65);
	CHECK(!read_rows(given, &arena, &back, &err));
	CHECK_SCREEN(err.text);
	arena_done(&arena);
}

TEST(config_is_bounded)
{
	struct ledger_config config = { .cluster.b = { 1 }, .leader.b = { 1 } };
	struct rows rows = { .config = &config }, back;
	Weft__Peer__Rows *given;
	struct arena arena;
	struct err err = { 0 };

	arena_init(&arena, ARENA_UNLIMITED);
	given = pb_build(&rows_table, &rows, &arena);
	CHECK(read_rows(given, &arena, &back, &err));
	given->config->leader.len = 0;
	CHECK(!read_rows(given, &arena, &back, &err));
	CHECK_SCREEN(err.text);
	given = pb_build(&rows_table, &rows, &arena);
	given->config->cluster_uuid.len = 0;
	CHECK(!read_rows(given, &arena, &back, &err));
	CHECK_SCREEN(err.text);
	CHECK(read_rows(&(Weft__Peer__Rows)WEFT__PEER__ROWS__INIT, &arena, &back, &err));
	CHECK(!back.config && back.n_peers == 0 && back.n_blocks == 0);
	arena_done(&arena);
}

static bool decode_entry(const struct writer *entry, struct arena *arena, struct command *ret)
{
	static const uint8_t sender[16] = { 1 };
	uint8_t inner[128], outer[256];
	struct writer change = writer_to(inner, sizeof(inner));
	struct writer command = writer_to(outer, sizeof(outer));

	pb_message(&change, 1, entry);
	pb_bytes(&command, 1, sender, sizeof(sender));
	pb_message(&command, WEFT__PEER__COMMAND__OP_ACCESS, &change);
	*ret = (struct command){ 0 };
	return pb_decode(&command_table, writer_bytes(&command), arena, ret, NULL);
}

/* The kinds share a union, in which a client's name would otherwise be read as a route's prefix. */
TEST(an_entry_has_the_fields_of_one_kind)
{
	uint8_t room[64];
	struct writer entry = writer_to(room, sizeof(room));
	struct command command;
	SCOPED_ARENA(arena);

	CHECK(!decode_entry(&entry, &arena, &command));
	pb_string(&entry, 99, "a kind of a later release");
	CHECK(!decode_entry(&entry, &arena, &command));
	pb_string(&entry, WEFT__PEER__ACCESS_ENTRY__KIND_CLIENT, "\x0a\x06laptop");
	REQUIRE(decode_entry(&entry, &arena, &command));
	CHECK_STR(command.access.entry.client.name, "laptop");
	pb_string(&entry, WEFT__PEER__ACCESS_ENTRY__KIND_ROUTE, "");
	REQUIRE(decode_entry(&entry, &arena, &command));
	CHECK_INT(command.access.entry.kind, ACCESS_ROUTE);
	CHECK_UINT(command.access.entry.route.prefix.ip.b[0], 0);
}

/* They are nested more deeply than anything else. */
TEST(published_ports_pass_in_a_feed)
{
	struct access_entry entry = { ACCESS_PORTS, .ports = { "web", 1, { { .first = 80 } } } };
	struct ledger_config config = { .leader.b = { 1 }, .n_access = 1, .access = &entry };
	struct feed feed = { .rows.config = &config }, back = { 0 };
	SCOPED_ARENA(arena);

	REQUIRE(pb_decode(&feed_table, pb_encode(&feed_table, &feed, &arena), &arena, &back, NULL));
	CHECK_UINT(back.rows.config->access->ports.ranges->first, 80);
}
