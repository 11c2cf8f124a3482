/* SPDX-License-Identifier: Apache-2.0 */
/* A node that passes the leader's ledger on cannot change any field of it. The fields come from
 * protobuf-c's description of peer.proto, so a new one is tried without a change to this file. */
#include "core/ledger/private.h"

#include "base/xalloc.h"
#include "lib/ledgers.h"
#include "wire/peer/pb.h"
#include "wire/peer/peer.h"

struct forger {
	struct arena arena;
	struct feed feed;       /* the whole ledger, as the leader has signed it */
	Weft__Peer__Rows *rows; /* the feed's rows, in which one field at a time is changed */
	size_t n_sent;          /* the forgeries of the current field that got past the decoder */
	size_t n_accepted;
};

/* Has at least one item in each list, and so one message of each type. */
static struct ledger ledger_with_everything(void)
{
	static const struct promotion promotion = { .since = 1, .sponsor.by = { { 1 } } };
	static const struct token token = { .made_in = 1 };
	static const struct access_entry entry = { ACCESS_PORTS,
						   "shop",
						   .n_nodes = 1,
						   .nodes = { { { 1 } } },
						   .target = "web",
						   .n_ports = 1,
						   .ports = { { PROTOCOL_TCP, 443, 443, 443 } } };
	struct ledger ledger = ledger_of(16);
	struct ledger_config config;

	must_apply(&ledger, attach_of(1, "n1"));
	must_apply(&ledger, acquire_of(1, 2, 1));
	config = ledger.config;
	config.term_sponsor = promotion.sponsor;
	config.n_promotions = config.n_tokens = config.n_access = 1;
	config.promotions = &promotion;
	config.tokens = &token;
	config.access = &entry;
	ledger_put_config(&ledger, &config);
	ledger_rehash(&ledger);
	sign_as_leader(&ledger);
	return ledger;
}

static void send_rows(struct forger *forger)
{
	_cleanup_(receiver_done) struct ledger_receiver receiver = { 0 };
	_cleanup_(ledger_done) struct ledger copy = { &rows_codec };
	struct pb_decoder decoder = { &forger->arena, &(struct err){ 0 } };
	struct feed feed = forger->feed;

	feed.rows = (struct rows){ 0 };
	if (!pb_read(&decoder, &rows_table, forger->rows, &feed.rows))
		return;
	forger->n_sent++;
	forger->n_accepted += receiver_feed(&receiver, &copy, &feed) == RECEIVER_APPLIED;
}

static void forge_number(struct forger *forger, uint8_t *number, size_t n_bits)
{
	for (size_t bit = 0; bit < n_bits; bit++) {
		number[bit / 8] ^= (uint8_t)(1 << bit % 8);
		send_rows(forger);
		number[bit / 8] ^= (uint8_t)(1 << bit % 8);
	}
}

/* Changes each byte in turn. An empty field gets every length that a key or address may have. */
static void forge_bytes(struct forger *forger, ProtobufCBinaryData *bytes)
{
	ProtobufCBinaryData original = *bytes;
	uint8_t forged[64];

	REQUIRE(original.len <= sizeof(forged));
	for (size_t at = 0; at < (original.len ?: sizeof(forged)); at++) {
		memset(forged, 'a', sizeof(forged));
		if (original.len > 0)
			memcpy(forged, original.data, original.len);
		forged[at] ^= 2;
		*bytes = (ProtobufCBinaryData){ original.len ?: at + 1, forged };
		send_rows(forger);
	}
	*bytes = original;
}

static void forge_text(struct forger *forger, char **text)
{
	char *original = *text;

	*text = arena_printf(&forger->arena, "%sx", original);
	send_rows(forger);
	*text = original;
}

static void forge_value(struct forger *forger, ProtobufCType type, void *value)
{
	if (type == PROTOBUF_C_TYPE_BYTES)
		forge_bytes(forger, value);
	else if (type == PROTOBUF_C_TYPE_STRING)
		forge_text(forger, value);
	else if (type == PROTOBUF_C_TYPE_BOOL)
		forge_number(forger, value, 1);
	else
		forge_number(forger, value, type == PROTOBUF_C_TYPE_UINT64 ? 64 : 32);
}

/* Returns the field's value, or the first item of a list. */
static void *value_of(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
	void *value = (char *)message + field->offset;
	void *n_items = (char *)message + field->quantifier_offset;

	if (field->label != PROTOBUF_C_LABEL_REPEATED)
		return value;
	REQUIRE(*(size_t *)n_items > 0);
	return *(void **)value;
}

static void forge_message(struct forger *forger, ProtobufCMessage *message)
{
	REQUIRE(message);
	for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
		void *value = value_of(message, field);

		if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
			forge_message(forger, *(ProtobufCMessage **)value);
			continue;
		}
		forger->n_sent = forger->n_accepted = 0;
		forge_value(forger, field->type, value);
		if (!CHECK(forger->n_sent > 0 && forger->n_accepted == 0))
			printf("%s.%s: %zu of %zu forgeries were accepted\n",
			       message->descriptor->short_name, field->name, forger->n_accepted,
			       forger->n_sent);
	}
}

TEST(the_signature_covers_every_field)
{
	_cleanup_(ledger_done) struct ledger ledger = ledger_with_everything();
	struct forger forger = { .arena.limit = ARENA_UNLIMITED };

	ledger_feed_next(&ledger, 0, 0, 1 << 20, &forger.arena, &forger.feed);
	forger.rows = pb_build(&rows_table, &forger.feed.rows, &forger.arena);
	send_rows(&forger);
	REQUIRE(forger.n_accepted == 1);
	forge_message(&forger, &forger.rows->base);
	arena_done(&forger.arena);
}
