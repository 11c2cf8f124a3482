/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `wire_samples write` prints samples of what agents send to each other and to a shared store, one
 * on each line: KIND TYPE HEX. `wire_samples check` reads such lines, and lists those that this
 * build does not understand.
 */
#include <sodium.h>
#include <stdio.h>

#include "wire/disk/disk.h"

#include "lib/conn_pair.h"
#include "lib/wire_messages.h"

enum { SAMPLE_MAX = 16384, MESSAGE_LEN_MAX = 1500, SAMPLES_OF_A_TYPE = 8 };

struct sample {
	unsigned type;
	struct bytes bytes;
	struct arena *arena; /* for whatever the decoder allocates */
};

static const struct sign_pk token_key = { { 7 } };

static void print_sample(const char *kind, unsigned type, struct bytes sample)
{
	char hex[2 * SAMPLE_MAX + 1];

	printf("%s %u %s\n", kind, type, sodium_bin2hex(hex, sizeof(hex), sample.data, sample.len));
}

static void write_messages(struct prng *prng, enum message_type type)
{
	for (int n = 0; n < SAMPLES_OF_A_TYPE;) {
		SCOPED_ARENA(arena);
		struct message message;
		struct bytes packed;

		random_message(prng, &arena, type, &message);
		packed = peer_encode(&message, &arena);
		if (packed.len > 0 && packed.len <= MESSAGE_LEN_MAX) {
			print_sample("message", type, packed);
			n++;
		}
	}
}

static bool check_message(const struct sample *sample)
{
	struct message message;

	return peer_decode(sample->type, sample->bytes, sample->arena, &message,
			   &(struct err){ 0 }) &&
	       bytes_equal(sample->bytes, peer_encode(&message, sample->arena));
}

/* The sample is what the dialling side sends: preamble, handshake and one encrypted frame. */
static void write_connection(void)
{
	struct end ends[2];

	ends_begin(ends, KEY_A, KEY_A);
	ends_exchange(ends);
	end_send(&ends[0], &(struct message){ .type = MESSAGE_PING });
	print_sample("connection", 0, (struct bytes){ ends[0].sent, ends[0].n_sent });
	ends_done(ends);
}

static bool check_connection(const struct sample *sample)
{
	struct end ends[2];

	ends_begin(ends, KEY_A, KEY_A);
	for (size_t i = 0; i < sample->bytes.len; i++)
		end_receive(&ends[1], sample->bytes.data + i, 1);
	ends_done(ends);
	return ends[1].secured && ends[1].n_messages == 1;
}

/* Sends the same request each time. `buf` receives it. */
static struct bytes begin_join(struct join *joiner, uint8_t buf[static JOIN_REQUEST_LEN])
{
	struct writer w = writer_to(buf, JOIN_REQUEST_LEN);

	*joiner = (struct join){ .random = { { 0, 1 } } };
	join_write_request(joiner, &(struct join_request){ "n2", .ticket.by = token_key }, &w);
	return writer_bytes(&w);
}

/* The answer can be decrypted only after an identical request, so it stands for both. */
static void write_join(void)
{
	uint8_t request[JOIN_REQUEST_LEN], answer[JOIN_ANSWER_LEN];
	struct join joiner, member = { .random = { { 0, 2 } } };
	struct writer w = writer_to(answer, sizeof(answer));
	struct join_request received;

	if (!join_read_request(&member, &token_key, begin_join(&joiner, request), &received) ||
	    !join_write_offer(&member, &(struct join_offer){ .settings = "WEFT_NAMES=on\n" }, &w))
		abort();
	print_sample("join", 0, writer_bytes(&w));
}

static bool check_join(const struct sample *sample)
{
	uint8_t request[JOIN_REQUEST_LEN];
	struct join_offer offer;
	struct join joiner;

	begin_join(&joiner, request);
	return sample->bytes.len == JOIN_ANSWER_LEN &&
	       join_read_offer(&joiner, sample->bytes, &offer) &&
	       strcmp(offer.settings, "WEFT_NAMES=on\n") == 0;
}

/* Datagrams have no field numbers, so only known values reveal two fields that were swapped. */
static struct bytes sample_datagram(enum datagram_type type, uint8_t ret[static DATAGRAM_HEAD_LEN])
{
	struct datagram d = { type, .sender = 7, .cookie = 0xabcdef, .mac_key = { 5 } };

	if (type == DATAGRAM_PROBE)
		d.probe = (struct datagram_probe){ 1, 2, { PATH_KIND_RELAYED, 5 }, 4, true };
	else if (type == DATAGRAM_ANSWER)
		d.answer = (struct datagram_answer){ .number = 1, .stamp_us = 2, .missing = 3 };
	else if (type == DATAGRAM_RELAY)
		d.relay =
			(struct datagram_relay){ .far_end = 1, .number = 2, .mtu = 3, .proof = 4 };
	else if (type == DATAGRAM_TRANSPORT_ASK || type == DATAGRAM_TRANSPORT_ANSWER)
		d.transport = (struct datagram_transport){ .attempt_id = 2, .asked = 1 };
	else
		d.seen_at = endpoint_at(ip_from4(1), 2);
	return (struct bytes){ ret, peer_datagram_encode(&d, ret) };
}

static bool check_datagram(const struct sample *sample)
{
	return peer_datagram_decode(sample->bytes, sample->bytes.len, &(struct datagram){ 0 }) &&
	       bytes_equal(sample->bytes,
			   sample_datagram(sample->type, (uint8_t[DATAGRAM_HEAD_LEN]){ 0 }));
}

/* The ledger as Kubernetes and etcd store it. */
static void write_stored_ledger(struct prng *prng)
{
	struct ledger_head head = { .node = "n1", .term = 2, .version = 3 };
	SCOPED_ARENA(arena);
	struct rows rows;

	do
		random_rows(prng, &arena, &rows);
	while (!rows.config || rows.n_peers != 2 || rows.n_blocks != 2);
	print_sample("ledger-rows", 0, configmap_value_encode(&rows, &arena));
	print_sample("ledger-head", 0, bytes_of(configmap_head_encode(&head, &arena)));
}

static bool check_ledger_rows(const struct sample *sample)
{
	struct rows rows;

	return configmap_value_decode(sample->bytes, sample->arena, &rows, NULL) == 0 &&
	       rows.config && rows.n_peers == 2 && rows.n_blocks == 2;
}

static bool check_ledger_head(const struct sample *sample)
{
	struct ledger_head head;

	return configmap_head_decode((const char *)sample->bytes.data, &head, NULL) == 0 &&
	       head.term == 2 && head.version == 3 && strcmp(head.node, "n1") == 0;
}

/* `freeze` takes the next three kinds from a real cluster. */
static bool check_pods_log(const struct sample *sample)
{
	enum wire_records_result result;
	struct wire_records reader;
	struct record record;
	bool has_pod = false;

	wire_records_init(&reader, STORE_PODS, sample->bytes);
	while ((result = wire_records_next(&reader, &record)) == WIRE_RECORDS_ONE)
		has_pod |= record.type == RECORD_ALLOC && strstr(record.pod.pod, "web");
	wire_records_done(&reader);
	return has_pod && result == WIRE_RECORDS_END;
}

static bool check_flows(const struct sample *sample)
{
	struct recording recording;

	return recording_decode(sample->bytes, sample->arena, &recording) && recording.n_edges > 0;
}

static bool check_saved_ledger(const struct sample *sample)
{
	struct feed feed;

	return packed_ledger_decode(sample->bytes, sample->arena, &feed) && feed.rows.n_peers == 2;
}

static bool check_line(const char *line)
{
	static const struct {
		const char *name;
		bool (*check)(const struct sample *sample);
	} kinds[] = {
		{ "message", check_message },
		{ "connection", check_connection },
		{ "join", check_join },
		{ "datagram", check_datagram },
		{ "ledger-rows", check_ledger_rows },
		{ "ledger-head", check_ledger_head },
		{ "pods-log", check_pods_log },
		{ "flows", check_flows },
		{ "saved-ledger", check_saved_ledger },
	};
	uint8_t sample[SAMPLE_MAX + 1] = { 0 }; /* the last byte terminates a sample that is text */
	SCOPED_ARENA(arena);
	char kind[16];
	unsigned type;
	size_t len;
	int at;

	if (sscanf(line, "%15s %u %n", kind, &type, &at) != 2 ||
	    sodium_hex2bin(sample, SAMPLE_MAX, line + at, strlen(line + at), "\n", &len, NULL) < 0)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (strcmp(kinds[i].name, kind) == 0)
			return kinds[i].check(&(struct sample){ type, { sample, len }, &arena });
	return false;
}

static void write_all(void)
{
	uint8_t head[DATAGRAM_HEAD_LEN];
	struct prng prng;

	prng_seed(&prng, 1);
	for (size_t i = 0; i < N_TYPES; i++)
		write_messages(&prng, all_types[i]);
	for (enum datagram_type type = DATAGRAM_PROBE; type <= DATAGRAM_ENDPOINT_ANSWER; type++)
		print_sample("datagram", type, sample_datagram(type, head));
	write_connection();
	write_join();
	write_stored_ledger(&prng);
}

int main(int argc, char **argv)
{
	char line[3 * SAMPLE_MAX];

	if (argc != 2 || sodium_init() < 0)
		return 2;
	if (strcmp(argv[1], "write") == 0) {
		write_all();
		return 0;
	}
	while (fgets(line, sizeof(line), stdin))
		if (!check_line(line))
			fputs(line, stdout);
	return 0;
}
