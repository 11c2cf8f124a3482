/* SPDX-License-Identifier: Apache-2.0 */
/* These tests fail when peer.proto or struct facts has a field that the codec lacks. */
#include "wire/peer/peer.h"

#include "base/array.h"
#include "lib/check.h"
#include "proto/peer.pb-c.h"
#include "lib/protobuf.h"

TEST(the_table_covers_struct_facts)
{
	size_t offset = 0;

	for (size_t i = 0; i < n_fact_fields; i++) {
		CHECK_UINT(fact_fields[i].offset, offset);
		offset += fact_fields[i].size;
	}
	CHECK_UINT(offset, sizeof(struct facts));
}

static void put_relay(struct writer *writer, const char *to, const char *via, const char *reason)
{
	pb_string(writer, 26, to);
	pb_string(writer, 27, via);
	pb_string(writer, 28, reason);
}

static void put_some_value(struct writer *writer, const ProtobufCFieldDescriptor *field)
{
	if (field->descriptor == &weft__peer__path_fault__descriptor)
		pb_string(writer, field->id,
			  "\x0a\x10klmnopqrstuvwxyz\x10\x02\x18\x63\x20\x07\x28\x01");
	else if (field->descriptor == &weft__peer__unreached__descriptor)
		pb_string(writer, field->id, "\x0dwxyz\x10\x02");
	else if (strncmp(field->name, "relay_", strlen("relay_")) == 0)
		put_relay(writer, "ab", "cd", "\x01\x03");
	else if (field->label == PROTOBUF_C_LABEL_REPEATED)
		pb_string(writer, field->id, "12345678");
	else if (field->descriptor == &weft__peer__endpoint__descriptor)
		pb_string(writer, field->id, "\x0a\x04wxyz\x10\x07");
	else if (strcmp(field->name, "nic") == 0)
		pb_string(writer, field->id, "tuvwxy");
	else if (strcmp(field->name, "wg") == 0)
		pb_string(writer, field->id, "\x01\x01");
	else if (strcmp(field->name, "vtep_ip6") == 0)
		pb_string(writer, field->id, "klmnopqrstuvwxyz");
	else if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_BYTES)
		pb_string(writer, field->id, "wxyz");
	else if (field->type == PROTOBUF_C_TYPE_FIXED64)
		pb_fixed64(writer, field->id, 1);
	else if (field->type == PROTOBUF_C_TYPE_FIXED32)
		pb_fixed32(writer, field->id, 1);
	else
		pb_number(writer, field->id, 1);
}

TEST(each_field_of_the_proto_comes_back)
{
	const ProtobufCMessageDescriptor *message = &weft__peer__member_body__descriptor;
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	for (unsigned i = 0; i < message->n_fields; i++) {
		uint8_t room[64];
		struct writer writer = writer_to(room, sizeof(room));
		struct member_body body;
		struct bytes raw;

		put_some_value(&writer, &message->fields[i]);
		raw = (struct bytes){ room, writer.len };
		if (!CHECK(member_codec.decode(raw, &arena, &body, NULL) &&
			   bytes_equal(raw, member_codec.encode(&body, &arena))))
			printf("  MemberBody.%s\n", message->fields[i].name);
	}
	arena_done(&arena);
}

TEST(faults_are_bounded)
{
	struct path_fault faults[PATH_FAULTS_MAX + 1];
	struct member_body body = { .n_faults = PATH_FAULTS_MAX, .faults = faults }, back;
	struct arena arena;
	struct bytes raw;

	memset(&body.facts.agent_version, 'a', sizeof(body.facts.agent_version) - 1);
	memset(&body.facts.kernel_version, 'k', sizeof(body.facts.kernel_version) - 1);
	for (size_t i = 0; i <= PATH_FAULTS_MAX; i++)
		faults[i] =
			(struct path_fault){ { { 1 } }, UINT32_MAX, UINT16_MAX, UNREACHABLE_BOTH };
	faults[0].mtu = 0;
	faults[0].unreachable = 4;
	arena_init(&arena, ARENA_UNLIMITED);
	raw = member_codec.encode(&body, &arena);
	CHECK(raw.len < MEMBER_BODY_MAX - 256);
	REQUIRE(member_codec.decode(raw, &arena, &back, NULL));
	CHECK_UINT(back.n_faults, PATH_FAULTS_MAX - 1); /* without the unknown kind */
	body.n_faults++;
	CHECK(!member_codec.decode(member_codec.encode(&body, &arena), &arena, &back, NULL));
	arena_done(&arena);
}

TEST(the_columns_of_relays_must_agree)
{
	static const char *const columns[][3] = { { "ab", "c", "ef" },
						  { "ab", "cd", "e" },
						  { "a", "cd", "ef" } };
	SCOPED_ARENA(arena);

	for (size_t i = 0; i < ARRAY_SIZE(columns); i++) {
		uint8_t room[64];
		struct writer writer = writer_to(room, sizeof(room));

		put_relay(&writer, columns[i][0], columns[i][1], columns[i][2]);
		CHECK(!member_codec.decode(writer_bytes(&writer), &arena,
					   &(struct member_body){ 0 }, NULL));
	}
}

TEST(the_reasons_of_a_later_release_are_tolerated)
{
	uint8_t room[64];
	struct writer writer = writer_to(room, sizeof(room));
	struct member_body body;
	SCOPED_ARENA(arena);

	pb_string(&writer, 18, "\x0dwxyz\x10\x63");
	put_relay(&writer, "a", "b", "\x63");
	REQUIRE(member_codec.decode(writer_bytes(&writer), &arena, &body, NULL));
	CHECK(body.n_unreached == 1 && body.unreached->overlay_ip == 0);
	CHECK(body.n_relays == 1 && body.relays->reason == RELAY_REASON_CUT);
}

TEST(the_largest_body_fits)
{
	struct relay_entry relays[RELAYED_PEERS_MAX];
	struct unreached unreached[UNREACHED_MAX];
	struct path_fault faults[PATH_FAULTS_MAX];
	struct member_body body;
	struct arena arena;

	memset(&body, 0x7e, sizeof(body));
	body.ipv6 = body.answers_probes = true;
	body.control.ip_len = body.vtep_ip.len = 16;
	body.keys.n = KEY_IDS_MAX;
	body.wg.rule = ENCRYPT_ALL;
	body.wg.trouble = WG_REFUSED;
	body.facts.agent_version[sizeof(body.facts.agent_version) - 1] = '\0';
	body.facts.kernel_version[sizeof(body.facts.kernel_version) - 1] = '\0';
	for (size_t i = 0; i < PATH_FAULTS_MAX; i++)
		faults[i] =
			(struct path_fault){ { { 1 } }, UINT32_MAX, UINT16_MAX, UNREACHABLE_BOTH };
	body.n_faults = PATH_FAULTS_MAX;
	body.faults = faults;
	arena_init(&arena, ARENA_UNLIMITED);
	body.uses_relays = body.is_relay = body.behind_nat = true;
	body.outer = body.control;
	for (size_t i = 0; i < RELAYED_PEERS_MAX; i++)
		relays[i] = (struct relay_entry){ UINT16_MAX, UINT16_MAX, RELAY_REASONS - 1 };
	body.n_relays = RELAYED_PEERS_MAX;
	body.relays = relays;
	body.node_ip.len = 16;
	for (size_t i = 0; i < UNREACHED_MAX; i++)
		unreached[i] = (struct unreached){ UINT32_MAX, NODE_IN_OWN_LAN };
	body.n_unreached = UNREACHED_MAX;
	body.unreached = unreached;
	body.n_waiting = WAITING_OFFERS_MAX;
	body.waiting = (uint32_t[WAITING_OFFERS_MAX]){ 0 };
	CHECK(member_codec.encode(&body, &arena).len <= MEMBER_BODY_MAX);
	arena_done(&arena);
}
