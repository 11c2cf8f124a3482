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

static void *member_of(ProtobufCMessage *message, unsigned offset)
{
	return (char *)message + offset;
}

static bool is_alternative(const ProtobufCFieldDescriptor *field)
{
	return field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF;
}

/* Returns a message with default values, and with one item in each of its lists of messages. */
static ProtobufCMessage *new_message(const ProtobufCMessageDescriptor *type, struct arena *arena)
{
	ProtobufCMessage *message = arena_alloc(arena, type->sizeof_message);

	protobuf_c_message_init(type, message);
	for (unsigned i = 0; i < type->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &type->fields[i];
		void *item;

		if (field->label != PROTOBUF_C_LABEL_REPEATED ||
		    field->type != PROTOBUF_C_TYPE_MESSAGE)
			continue;
		item = new_message(field->descriptor, arena);
		*(void **)member_of(message, field->offset) =
			arena_memdup(arena, &item, sizeof(item));
		*(size_t *)member_of(message, field->quantifier_offset) = 1;
	}
	return message;
}

/* Makes `field` the case of its oneof. */
static void choose_case(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
			struct arena *arena)
{
	REQUIRE(field->type == PROTOBUF_C_TYPE_MESSAGE);
	*(uint32_t *)member_of(message, field->quantifier_offset) = field->id;
	*(void **)member_of(message, field->offset) = new_message(field->descriptor, arena);
}

/* Adds one entry of each kind that peer.proto describes. */
static void add_entries(struct ledger_config *config, struct arena *arena)
{
	const ProtobufCMessageDescriptor *type = &weft__peer__access_entry__descriptor;
	struct access_entry *entries = arena_array(arena, type->n_fields, sizeof(*entries));
	struct command command = command_of(1, 0, COMMAND_ACCESS);
	Weft__Peer__Command *sent;

	command.access.entry = (struct access_entry){ 0, "shop", 1, { uid_of(1) } };
	sent = pb_build(&command_table, &command, arena);
	config->access = entries;
	for (unsigned i = 0; i < type->n_fields; i++) {
		struct command received = { 0 };

		if (!is_alternative(&type->fields[i]))
			continue;
		choose_case(&sent->access->entry->base, &type->fields[i], arena);
		REQUIRE(pb_read(&(struct pb_decoder){ arena }, &command_table, sent, &received));
		if (received.access.entry.kind == ACCESS_HOST)
			received.access.entry.host = (struct access_host){ 1, { uid_of(2) } };
		entries[config->n_access++] = received.access.entry;
	}
}

/* Has at least one item in each list, and so one message of each type. */
static struct ledger ledger_with_everything(void)
{
	static const struct promotion promotion = { .since = 1, .sponsor.by = { { 1 } } };
	static const struct token token = { .made_in = 1 };
	struct ledger ledger = ledger_of(16);
	struct ledger_config config;
	SCOPED_ARENA(arena);

	must_apply(&ledger, attach_of(1, "n1"));
	must_apply(&ledger, acquire_of(1, 2, 1));
	config = ledger.config;
	config.term_sponsor = promotion.sponsor;
	config.n_promotions = config.n_tokens = 1;
	config.promotions = &promotion;
	config.tokens = &token;
	add_entries(&config, &arena);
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

static void forge_case(struct forger *forger, ProtobufCMessage *message,
		       const ProtobufCFieldDescriptor *field)
{
	size_t size = message->descriptor->sizeof_message;
	const void *original = arena_memdup(&forger->arena, message, size);

	choose_case(message, field, &forger->arena);
	send_rows(forger);
	memcpy(message, original, size);
}

static void forge_message(struct forger *forger, ProtobufCMessage *message);

/* Forges every item of a list of messages, and the first item of any other list. */
static void forge_field(struct forger *forger, ProtobufCMessage *message,
			const ProtobufCFieldDescriptor *field)
{
	const void *quantifier = member_of(message, field->quantifier_offset);
	void *value = member_of(message, field->offset);
	size_t n_items = 1;

	if (field->label == PROTOBUF_C_LABEL_REPEATED) {
		n_items = *(const size_t *)quantifier;
		value = *(void **)value;
	}
	REQUIRE(n_items > 0);
	forger->n_sent = forger->n_accepted = 0;
	if (is_alternative(field) && *(const uint32_t *)quantifier != field->id) {
		forge_case(forger, message, field);
	} else if (field->type != PROTOBUF_C_TYPE_MESSAGE) {
		forge_value(forger, field->type, value);
	} else {
		for (size_t i = 0; i < n_items; i++)
			forge_message(forger, ((ProtobufCMessage **)value)[i]);
		return;
	}
	if (!CHECK(forger->n_sent > 0 && forger->n_accepted == 0))
		printf("%s.%s: %zu of %zu forgeries were accepted\n",
		       message->descriptor->short_name, field->name, forger->n_accepted,
		       forger->n_sent);
}

static void forge_message(struct forger *forger, ProtobufCMessage *message)
{
	REQUIRE(message);
	for (unsigned i = 0; i < message->descriptor->n_fields; i++)
		forge_field(forger, message, &message->descriptor->fields[i]);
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
