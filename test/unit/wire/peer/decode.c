/* SPDX-License-Identifier: Apache-2.0 */
/* Messages that a peer may not send, and those that it may, though this agent does not know
 * them. */
#include "wire/peer/peer.h"

#include "base/array.h"
#include "base/text.h"
#include "core/api/query_result.h"
#include "lib/check.h"
#include "lib/protobuf.h"

static const uint8_t some_uid[16] = { 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16 };

struct probe {
	uint8_t room[70000];
	struct writer w;
	struct arena arena;
	struct message message;
	struct err err;
};

static void probe_begin(struct probe *p)
{
	p->w = writer_to(p->room, sizeof(p->room));
	p->err = (struct err){ 0 };
	arena_init(&p->arena, 1 << 20);
}

static bool probe_decode(struct probe *p, enum message_type type)
{
	REQUIRE(!p->w.broken);
	return peer_decode(type, writer_bytes(&p->w), &p->arena, &p->message, &p->err);
}

static void refused(struct probe *p, enum message_type type)
{
	CHECK(!probe_decode(p, type));
	CHECK_SCREEN(p->err.text);
	arena_done(&p->arena);
}

/* The caller looks at p->message, then ends the arena. */
static void accepted(struct probe *p, enum message_type type)
{
	if (!CHECK(probe_decode(p, type)))
		printf("  %s\n", p->err.text);
}

static void hello_begin(struct probe *p)
{
	probe_begin(p);
	pb_bytes(&p->w, 2, some_uid, 16);
	pb_string(&p->w, 3, "node-1");
}

static void put_endpoint(struct writer *w, uint32_t field, size_t ip_len, uint32_t port)
{
	uint8_t room[64];
	struct writer inner = writer_to(room, sizeof(room));
	static const uint8_t ip[32] = { 10 };

	pb_bytes(&inner, 1, ip, ip_len);
	pb_number(&inner, 2, port);
	pb_message(w, field, &inner);
}

TEST(hello_needs_uid_and_name)
{
	static const uint8_t zero[16];
	struct probe p;

	hello_begin(&p);
	accepted(&p, MESSAGE_HELLO);
	CHECK_STR(p.message.hello.name, "node-1");
	CHECK_MEM(p.message.hello.uid.b, some_uid, 16);
	arena_done(&p.arena);

	probe_begin(&p);
	refused(&p, MESSAGE_HELLO);
	probe_begin(&p);
	pb_bytes(&p.w, 2, some_uid, 15);
	refused(&p, MESSAGE_HELLO);
	probe_begin(&p);
	pb_bytes(&p.w, 2, zero, 16);
	refused(&p, MESSAGE_HELLO);
	probe_begin(&p);
	pb_bytes(&p.w, 2, some_uid, 16);
	refused(&p, MESSAGE_HELLO);
	for (const char *const *name = (const char *[]){ "node 1", "n4;$(id)", "--force", NULL };
	     *name; name++) {
		probe_begin(&p);
		pb_bytes(&p.w, 2, some_uid, 16);
		pb_string(&p.w, 3, *name);
		refused(&p, MESSAGE_HELLO);
	}
}

TEST(hello_is_bounded)
{
	struct probe p;

	hello_begin(&p);
	pb_bytes(&p.w, 1, some_uid, 8);
	refused(&p, MESSAGE_HELLO);
	hello_begin(&p);
	put_endpoint(&p.w, 8, 5, 1);
	refused(&p, MESSAGE_HELLO);
	hello_begin(&p);
	put_endpoint(&p.w, 8, 4, 0);
	refused(&p, MESSAGE_HELLO);
	hello_begin(&p);
	put_endpoint(&p.w, 8, 16, 65536);
	refused(&p, MESSAGE_HELLO);
	hello_begin(&p);
	pb_number(&p.w, 10, 33);
	refused(&p, MESSAGE_HELLO);
	hello_begin(&p);
	pb_number(&p.w, 9, 0x0a200001);
	pb_number(&p.w, 10, 12);
	refused(&p, MESSAGE_HELLO);
	hello_begin(&p);
	pb_number(&p.w, 11, 33);
	refused(&p, MESSAGE_HELLO);
	hello_begin(&p);
	pb_number(&p.w, 16, 65536);
	refused(&p, MESSAGE_HELLO);
	hello_begin(&p);
	pb_string(&p.w, 13, "12345678901234567890123456789012");
	refused(&p, MESSAGE_HELLO);
}

/* Wants and reasons from the future are unknown ones, not errors. */
TEST(unknown_enums_are_unknown)
{
	struct probe p;

	hello_begin(&p);
	pb_number(&p.w, 12, 77);
	accepted(&p, MESSAGE_HELLO);
	CHECK_INT(p.message.hello.want, CONN_WANT_UNKNOWN);
	arena_done(&p.arena);

	for (uint64_t reason = 13; reason != 0; reason = reason == 13 ? UINT64_MAX : 0) {
		probe_begin(&p);
		pb_number(&p.w, 1, reason);
		accepted(&p, MESSAGE_BYE);
		CHECK_INT(p.message.bye.reason, BYE_UNKNOWN);
		arena_done(&p.arena);
	}
	probe_begin(&p);
	pb_number(&p.w, 2, 9);
	accepted(&p, MESSAGE_REPLY);
	CHECK_INT(p.message.reply.outcome, OUTCOME_UNKNOWN);
	arena_done(&p.arena);
}

TEST(unknown_commands_are_unknown)
{
	static const uint32_t ops[] = { 13, 17, 18, 19, 29 };
	struct probe p;

	for (size_t i = 0; i < ARRAY_SIZE(ops); i++) {
		probe_begin(&p);
		pb_bytes(&p.w, 1, some_uid, 16);
		pb_bytes(&p.w, ops[i], NULL, 0);
		accepted(&p, MESSAGE_COMMAND);
		CHECK_INT(p.message.command.op, COMMAND_UNKNOWN);
		arena_done(&p.arena);
	}
	probe_begin(&p);
	pb_bytes(&p.w, 1, some_uid, 16);
	pb_number(&p.w, 14, 0);
	accepted(&p, MESSAGE_COMMAND);
	CHECK_INT(p.message.command.op, COMMAND_UNKNOWN);
	arena_done(&p.arena);
}

static void put_body(struct writer *w)
{
	pb_string(w, 1, "node-2");
	pb_number(w, 2, 1);
	pb_bytes(w, 6, "\x0a\x00\x00\x02", 4);
	pb_bytes(w, 8, "\x02\x00\x00\x00\x00\x09", 6);
	pb_number(w, 9, 1450);
}

static void delta_of(struct probe *p, const struct writer *body)
{
	uint8_t room[4096];
	struct writer member = writer_to(room, sizeof(room));

	probe_begin(p);
	pb_bytes(&member, 1, some_uid, 16);
	pb_number(&member, 2, 3);
	pb_number(&member, 3, 4);
	pb_message(&member, 4, body);
	pb_message(&p->w, 1, &member);
}

/* A relay that knows less passes on all it was told. */
TEST(unknown_fields_survive_a_relay)
{
	uint8_t room[512];
	struct writer body = writer_to(room, sizeof(room));
	struct message relayed;
	struct probe p;
	struct bytes out;
	struct err err = { 0 };

	put_body(&body);
	pb_string(&body, 200, "from the future");
	pb_number(&body, 201, 42);
	delta_of(&p, &body);
	accepted(&p, MESSAGE_DELTA);
	REQUIRE(p.message.delta.n_members == 1);
	CHECK_UINT(ip_to4(&p.message.delta.members[0].body.vtep_ip), 0x0a000002);

	out = peer_encode(&p.message, &p.arena);
	REQUIRE(peer_decode(MESSAGE_DELTA, out, &p.arena, &relayed, &err));
	CHECK_UINT(relayed.delta.members[0].raw.len, body.len);
	CHECK_MEM(relayed.delta.members[0].raw.data, room, body.len);
	arena_done(&p.arena);
}

/* Its relay may be honest and of another version, so the frame is accepted. */
static void body_is_unread(const struct writer *body)
{
	struct member_body decoded;
	struct err err = { 0 };
	struct probe p;

	delta_of(&p, body);
	accepted(&p, MESSAGE_DELTA);
	REQUIRE(p.message.delta.n_members == 1);
	CHECK_UINT(p.message.delta.members[0].body.epoch, 0);
	CHECK(!member_codec.decode(p.message.delta.members[0].raw, &p.arena, &decoded, &err));
	CHECK_SCREEN(err.text);
	arena_done(&p.arena);
}

static void refuse_body(uint32_t field, const void *data, size_t len)
{
	uint8_t room[4096];
	struct writer body = writer_to(room, sizeof(room));

	pb_number(&body, 3, 1);
	pb_bytes(&body, field, data, len);
	body_is_unread(&body);
}

/* Version 0.2 accepts 64 fields that it does not know, and closes the link above that. */
TEST(a_body_has_at_most_64_unknown_fields)
{
	uint8_t room[1024];
	struct writer body = writer_to(room, sizeof(room));

	pb_number(&body, 3, 1);
	for (int i = 0; i < 65; i++)
		pb_string(&body, 200, "");
	body_is_unread(&body);
}

TEST(member_bodies_are_bounded)
{
	uint8_t room[4096], filler[2000] = { 0 };
	struct writer body = writer_to(room, sizeof(room));
	struct probe p;

	refuse_body(6, "\xe0\x00\x00\x01", 4);
	refuse_body(6, "\x7f\x00\x00\x01", 4);
	refuse_body(6, "\x00\x00\x00\x00", 4);
	refuse_body(6, "\xff\xff\xff\xff", 4);
	refuse_body(7, "\xff\x02zzzzzzzzzzzzzz", 16);
	refuse_body(7, "\xfe\x80zzzzzzzzzzzzzz", 16);
	refuse_body(7, "\0\0\0\0\0\0\0\0\0\0\xff\xffzzzz", 16);
	refuse_body(7, "zzzz", 4);
	refuse_body(19, "\xe0\x00\x00\x01", 4);
	refuse_body(6, "\x0a\x00\x00", 3);
	refuse_body(50, "zzzzz", 5);

	pb_bytes(&body, 1000, filler, MEMBER_BODY_MAX + 4);
	delta_of(&p, &body);
	refused(&p, MESSAGE_DELTA);

	body = writer_to(room, sizeof(room));
	put_body(&body);
	pb_bytes(&body, 1000, filler, MEMBER_BODY_MAX - body.len - 4);
	CHECK_UINT(body.len, MEMBER_BODY_MAX);
	delta_of(&p, &body);
	accepted(&p, MESSAGE_DELTA);
	arena_done(&p.arena);

	body = writer_to(room, sizeof(room));
	pb_string(&body, 1, "node-2");
	pb_number(&body, 9, 65536);
	body_is_unread(&body);
}

TEST(delta_counts_are_bounded)
{
	uint8_t room[64], bodies[16];
	struct writer body = writer_to(bodies, sizeof(bodies)),
		      member = writer_to(room, sizeof(room));
	struct probe p;

	pb_string(&body, 1, "n");
	pb_bytes(&member, 1, some_uid, 16);
	pb_message(&member, 4, &body);
	probe_begin(&p);
	for (int i = 0; i < DELTA_MEMBERS_MAX; i++)
		pb_message(&p.w, 1, &member);
	accepted(&p, MESSAGE_DELTA);
	CHECK_UINT(p.message.delta.n_members, DELTA_MEMBERS_MAX);
	arena_done(&p.arena);
	probe_begin(&p);
	for (int i = 0; i <= DELTA_MEMBERS_MAX; i++)
		pb_message(&p.w, 1, &member);
	refused(&p, MESSAGE_DELTA);
}

TEST(blocks_are_bounded)
{
	uint8_t room[256];
	struct writer list = writer_to(room, sizeof(room));
	struct probe p;

	probe_begin(&p);
	pb_number(&p.w, 5, BLOCKS_MAX);
	refused(&p, MESSAGE_REPLY);
	probe_begin(&p);
	for (int i = 0; i <= GRANT_BLOCKS_MAX; i++)
		pb_number(&p.w, 5, 1);
	refused(&p, MESSAGE_REPLY);

	for (int i = 0; i <= COMMAND_BLOCKS_MAX; i++)
		pb_number(&list, 1, 1);
	probe_begin(&p);
	pb_bytes(&p.w, 1, some_uid, 16);
	pb_message(&p.w, 12, &list);
	refused(&p, MESSAGE_COMMAND);

	list.len = 0;
	for (int i = 0; i <= OWN_BLOCKS_MAX; i++)
		pb_number(&list, 10, 1);
	probe_begin(&p);
	pb_message(&p.w, 10, &list);
	refused(&p, MESSAGE_COMMAND);
}

TEST(knows_its_types)
{
	unsigned n = 0;

	for (unsigned type = 0; type < 256; type++)
		n += peer_knows((uint8_t)type);
	CHECK_UINT(n, 18);
	CHECK(!peer_knows(0) && peer_knows(MESSAGE_HELPER) && peer_knows(MESSAGE_REPLY) &&
	      !peer_knows(20));
	CHECK(peer_is_critical(MESSAGE_COMMAND) && !peer_is_critical(MESSAGE_PING));
	CHECK(!peer_is_critical(MESSAGE_QUERY) && !peer_is_critical(MESSAGE_QUERY_ANSWERS));
}

/* One pod, at address 2. */
static void put_slice(struct probe *p, uint32_t block, uint64_t used, const char *name, size_t len)
{
	static const uint8_t zeroes[64];
	uint8_t room[1024];
	struct writer slice = writer_to(room, sizeof(room));

	probe_begin(p);
	pb_number(&slice, 1, block);
	pb_bytes(&slice, 2, some_uid, 16);
	pb_bytes(&slice, 3, zeroes, 16);
	pb_number(&slice, 7, used);
	pb_bytes(&slice, 9, zeroes, 32);
	pb_bytes(&slice, 10, zeroes, 64);
	pb_number(&slice, 11, 4);
	if (name)
		pb_bytes(&slice, 12, name, len);
	pb_bytes(&slice, 13, zeroes, 16);
	pb_message(&p->w, 1, &slice);
}

TEST(slices_are_bounded)
{
	static const uint8_t ids[16 * (FRAME_IDENTITIES_MAX + 1)];
	static struct probe p;
	char name[POD_NAME_MAX + 1];

	memset(name, 'n', sizeof(name));
	put_slice(&p, 0, 4, name, POD_NAME_MAX);
	accepted(&p, MESSAGE_SLICES);
	arena_done(&p.arena);
	put_slice(&p, 0, 4, name, POD_NAME_MAX + 1);
	refused(&p, MESSAGE_SLICES);
	put_slice(&p, 0, 4, "a\nb", 3);
	refused(&p, MESSAGE_SLICES);
	put_slice(&p, 0, 4, "a\0b", 3);
	refused(&p, MESSAGE_SLICES);
	put_slice(&p, 0, 4, NULL, 0);
	refused(&p, MESSAGE_SLICES);
	put_slice(&p, 0, 8, "a", 1);
	refused(&p, MESSAGE_SLICES);
	put_slice(&p, BLOCKS_MAX, 4, "a", 1);
	refused(&p, MESSAGE_SLICES);
	probe_begin(&p);
	pb_number(&p.w, 1, 7);
	refused(&p, MESSAGE_WANT_SLICES);
	probe_begin(&p);
	pb_bytes(&p.w, 4, ids, 15);
	refused(&p, MESSAGE_WANT_SLICES);
	probe_begin(&p);
	for (int i = 0; i <= FRAME_IDENTITIES_MAX; i++)
		pb_bytes(&p.w, 4, ids, sizeof(struct identity_id));
	refused(&p, MESSAGE_WANT_SLICES);
}

static void query_with_topic(struct probe *p, uint64_t topic)
{
	probe_begin(p);
	pb_bytes(&p->w, 1, some_uid, sizeof(some_uid));
	pb_number(&p->w, 5, topic);
}

/* Agents forward a query whatever its topic, so the next agent must accept what this one did. */
TEST(an_unknown_value_of_an_enum_survives_forwarding)
{
	static struct probe p;
	struct message next;

	query_with_topic(&p, UINT32_MAX);
	accepted(&p, MESSAGE_QUERY);
	REQUIRE(peer_decode(MESSAGE_QUERY, peer_encode(&p.message, &p.arena), &p.arena, &next,
			    &p.err));
	CHECK_UINT(next.query.topic, UINT32_MAX);
	arena_done(&p.arena);
}

TEST(an_enum_is_not_truncated_to_a_known_value)
{
	static struct probe p;

	query_with_topic(&p, (UINT64_C(1) << 32) + QUERY_OF_STATE);
	CHECK(!probe_decode(&p, MESSAGE_QUERY));
	arena_done(&p.arena);
}

TEST(each_path_of_an_answer_says_whether_it_is_settled)
{
	struct query_path paths[] = { { 1, .state = QUERY_PATH_SMALL, .unsettled = true },
				      { 2, .state = QUERY_PATH_REACHABLE } };
	struct query_facts facts = query_no_facts(), back;
	SCOPED_ARENA(arena);

	facts.paths = paths;
	facts.n_paths = ARRAY_SIZE(paths);
	REQUIRE(query_codec.decode(query_codec.encode(&facts, &arena), &arena, &back, NULL));
	REQUIRE(back.n_paths == 2);
	CHECK(back.paths[0].state == QUERY_PATH_SMALL && back.paths[0].unsettled);
	CHECK(back.paths[1].state == QUERY_PATH_REACHABLE && !back.paths[1].unsettled);
}
