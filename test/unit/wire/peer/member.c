/* SPDX-License-Identifier: Apache-2.0 */
/* These tests fail when peer.proto or struct facts has a field that the codec lacks. */
#include "wire/peer/peer.h"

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

static void put_some_value(struct writer *writer, const ProtobufCFieldDescriptor *field)
{
	if (field->descriptor == &weft__peer__path_fault__descriptor)
		pb_string(writer, field->id,
			  "\x0a\x10klmnopqrstuvwxyz\x10\x02\x18\x63\x20\x07\x28\x01");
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

TEST(the_largest_body_fits)
{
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
	body.relays.len = RELAYED_PEERS_MAX * RELAY_ENTRY_LEN;
	body.relays.data = arena_alloc(&arena, body.relays.len);
	body.node_ip.len = 16;
	body.unreached = (struct bytes){ body.relays.data, UNREACHED_MAX * UNREACHED_LEN };
	CHECK(member_codec.encode(&body, &arena).len <= MEMBER_BODY_MAX);
	arena_done(&arena);
}
