/* SPDX-License-Identifier: Apache-2.0 */
/* Logs: there and back, and whatever is cut or flipped gives a prefix or "lost", never anything
 * else. That is tried at every byte and every bit. */
#include "wire/disk/disk.h"
#include "wire/k8s/objects.h"

#include "base/crc32c.h"

#include "lib/check.h"
#include "lib/wire_messages.h"

static const uint64_t seed = 7172;

/* ---- random records and their comparison */

static void random_node(struct prng *prng, struct record_node *node)
{
	random_bytes(prng, node->term_pk.b, sizeof(node->term_pk.b));
	node->obeys_store = prng_below(prng, 2);
	node->tunnel_mtu = (uint32_t)prng_below(prng, 65536);
	node->term = prng_u64(prng);
	random_bytes(prng, node->cluster.b, sizeof(node->cluster.b));
	node->range = random_prefix(prng);
	node->block_len = (uint8_t)prng_below(prng, 33);
	node->confirmed_in = random_u64(prng);
	node->seq = random_u64(prng);
	node->n_blocks = prng_below(prng, prng_below(prng, 4) ? 4 : OWN_BLOCKS_MAX + 1);
	for (size_t i = 0; i < node->n_blocks; i++)
		node->blocks[i] = (uint32_t)prng_below(prng, BLOCKS_MAX);
	node->for_clients = random_bool(prng) ? random_u64(prng) : 0;
}

static void random_leader(struct prng *prng, struct arena *arena, struct record_leader *leader)
{
	random_bytes(prng, leader->term_seed, sizeof(leader->term_seed));
	leader->write = random_u64(prng);
	leader->whole = random_bool(prng);
	leader->last = random_bool(prng);
	leader->base_version = random_u64(prng);
	leader->version = random_u64(prng);
	if (random_bool(prng))
		random_rows(prng, arena, &leader->rows);
}

static void random_pod(struct prng *prng, struct record_pod *pod, bool whole)
{
	random_string(prng, pod->container_id, 1, CONTAINER_ID_MAX, '!');
	random_string(prng, pod->ifname, 1, IFNAME_LEN_MAX, '!');
	pod->ip = random_u32(prng);
	if (!whole) {
		pod->freed_at.ms = (int64_t)random_u64(prng);
		return;
	}
	pod->number = random_u64(prng);
	random_string(prng, pod->pod, 0, POD_NAME_MAX, ' ');
	random_string(prng, pod->netns, 0, NETNS_PATH_MAX, ' ');
	pod->mtu = random_u32(prng);
	pod->made_at_s = random_u64(prng);
	if (pod->number % 2)
		random_string(prng, pod->uid, 0, POD_UID_MAX, '!');
	if (pod->mtu % 2)
		pod->identity = bytes_of("any bytes");
	if (pod->made_at_s % 2)
		pod->prefix6 = (struct prefix48){ { 0xfd, 1, 2, 3, 4, (uint8_t)pod->mtu } };
}

static void random_caps(struct prng *prng, struct arena *arena, struct record_pod *pod)
{
	struct pod_caps *caps = &pod->caps;
	struct host_port *ports = arena_array(arena, 3, sizeof(*ports));

	caps->network = arena_printf(arena, "n%u", random_u32(prng));
	random_bytes(prng, caps->mac.b, sizeof(caps->mac.b));
	caps->no_default_route = random_bool(prng);
	caps->ingress = (struct rate_limit){ random_u64(prng), 1 };
	caps->egress = (struct rate_limit){ 2, random_u64(prng) };
	caps->n_ports = (size_t)prng_below(prng, 4);
	caps->ports = ports;
	for (uint8_t i = 0; i < caps->n_ports; i++) {
		ports[i].host_ip.len = (uint8_t)(4 * i * i);
		random_bytes(prng, ports[i].host_ip.b, ports[i].host_ip.len);
		ports[i].protocol = random_bool(prng) ? PROTOCOL_TCP : PROTOCOL_SCTP;
		ports[i].port = (uint16_t)(random_u32(prng) | 1);
		ports[i].pod_port = (uint16_t)(random_u32(prng) | 1);
	}
}

static const struct object *random_object(struct prng *prng, struct arena *arena)
{
	struct object *object = arena_alloc(arena, sizeof(*object));
	const char *json = arena_printf(arena, "{\"kind\":\"%s\",\"metadata\":{\"name\":\"n%u\"}}",
					random_bool(prng) ? "Namespace" : "NetworkPolicy",
					random_u32(prng));

	REQUIRE(objects_decode(bytes_of(json), false, arena, object, NULL));
	object->gone = random_bool(prng);
	return object;
}

static struct record_holders random_holders(struct prng *prng, struct arena *arena)
{
	size_t n = prng_below(prng, 5);
	struct held_address *items = arena_array(arena, n + 1, sizeof(*items));

	for (size_t i = 0; i < n; i++) {
		items[i].holder = i % 2 ? random_u64(prng) : 0;
		items[i].ip = (uint32_t)random_u64(prng);
	}
	return (struct record_holders){ n, items };
}

static enum record_type random_type(struct prng *prng, enum store_file file)
{
	switch (file) {
	case STORE_NODE:
		return RECORD_NODE;
	case STORE_LEADER:
		return RECORD_LEADER;
	case STORE_POLICY:
		return random_bool(prng) ? RECORD_POLICY : RECORD_OBJECT;
	case STORE_PODS:
		return (enum record_type)(RECORD_ALLOC + prng_below(prng, 4));
	case STORE_WG:
		return RECORD_WG;
	case STORE_HOLDERS:
		return RECORD_HOLDERS;
	case STORE_AGREED:
		return RECORD_AGREED;
	case STORE_FILE_COUNT:
		break;
	}
	abort();
}

static void random_agreed(struct prng *prng, struct arena *arena, struct record_agreed *ret)
{
	size_t n = 1 + prng_below(prng, 4);
	struct clause *clauses = arena_array(arena, n, sizeof(*clauses));

	random_bytes(prng, clauses, n * sizeof(*clauses));
	*ret = (struct record_agreed){ .version = random_u64(prng), .n = n, .clauses = clauses };
	random_bytes(prng, &ret->cluster, sizeof(ret->cluster));
	strcpy(ret->exit_scopes, random_bool(prng) ? "shop,blog" : "");
}

static void random_record(struct prng *prng, struct arena *arena, enum store_file file,
			  struct record *record)
{
	memset(record, 0, sizeof(*record));
	record->type = random_type(prng, file);
	switch (record->type) {
	case RECORD_NODE:
		random_node(prng, &record->node);
		break;
	case RECORD_LEADER:
		random_leader(prng, arena, &record->leader);
		break;
	case RECORD_ALLOC:
	case RECORD_FREE:
		random_pod(prng, &record->pod, record->type == RECORD_ALLOC);
		if (record->type == RECORD_ALLOC)
			random_caps(prng, arena, &record->pod);
		break;
	case RECORD_WG:
		random_bytes(prng, &record->wg, sizeof(record->wg));
		break;
	case RECORD_HOLDERS:
		record->holders = random_holders(prng, arena);
		break;
	case RECORD_AGREED:
		random_agreed(prng, arena, &record->agreed);
		break;
	case RECORD_VIEW:
		record->view_version = random_u64(prng);
		if (record->view_version % 2)
			record->view_prefix6 = (struct prefix48){ { 0x20, 1, 2, 3, 4, 5 } };
		break;
	case RECORD_OBJECT:
		record->object = random_object(prng, arena);
		break;
	case RECORD_POLICY:
	case RECORD_POLICY_MARK:
		record->policy = (struct record_policy){ prng_below(prng, 2), prng_below(prng, 2) };
		break;
	case RECORD_CHECKPOINT:
		random_bytes(prng, record->checkpoint.boot.b, 16);
		random_bytes(prng, record->checkpoint.uid.b, 16);
		record->checkpoint.valid_until.ms = (int64_t)random_u64(prng);
		random_node(prng, &record->checkpoint.node);
		break;
	}
}

static bool same_node(const struct record_node *a, const struct record_node *b)
{
	return SAME_BYTES(cluster) && SAME_BYTES(term_pk) && SAME(term) && SAME(obeys_store) &&
	       SAME(tunnel_mtu) && same_prefix(a->range, b->range) && SAME(block_len) &&
	       SAME(seq) && SAME(confirmed_in) && SAME(for_clients) &&
	       same_blocks(a->blocks, a->n_blocks, b->blocks, b->n_blocks);
}

static bool same_leader(const struct record_leader *a, const struct record_leader *b)
{
	return SAME(write) && SAME_BYTES(term_seed) && SAME(whole) && SAME(last) &&
	       SAME(base_version) && SAME(version) && same_rows(&a->rows, &b->rows);
}

static bool same_pod(const struct record_pod *a, const struct record_pod *b)
{
	return SAME_STRING(container_id) && SAME_STRING(ifname) && SAME(ip) && SAME(number) &&
	       SAME_STRING(pod) && SAME_STRING(netns) && SAME(mtu) && SAME(made_at_s) &&
	       SAME_BYTES(prefix6) && SAME(freed_at.ms) && SAME_STRING(uid) &&
	       bytes_equal(a->identity, b->identity);
}

static bool same_caps(const struct pod_caps *a, const struct pod_caps *b)
{
	return SAME_STRING(network) && SAME_BYTES(mac) && SAME(no_default_route) &&
	       SAME(ingress.bits_per_s) && SAME(ingress.burst_bits) && SAME(egress.bits_per_s) &&
	       SAME(egress.burst_bits) && SAME(n_ports) &&
	       memcmp(a->ports, b->ports, a->n_ports * sizeof(*a->ports)) == 0;
}

static bool same_holders(const struct record_holders *a, const struct record_holders *b)
{
	for (size_t i = 0; SAME(n) && i < a->n; i++)
		if (!SAME(items[i].holder) || !SAME(items[i].ip))
			return false;
	return SAME(n);
}

static bool same_record(const struct record *a, const struct record *b)
{
	if (!SAME(type))
		return false;
	switch (a->type) {
	case RECORD_NODE:
		return same_node(&a->node, &b->node);
	case RECORD_LEADER:
		return same_leader(&a->leader, &b->leader);
	case RECORD_FREE:
		return same_pod(&a->pod, &b->pod);
	case RECORD_ALLOC:
		return same_pod(&a->pod, &b->pod) && same_caps(&a->pod.caps, &b->pod.caps);
	case RECORD_WG:
		return SAME_BYTES(wg);
	case RECORD_HOLDERS:
		return same_holders(&a->holders, &b->holders);
	case RECORD_AGREED:
		return SAME_BYTES(agreed.cluster) && SAME(agreed.version) &&
		       SAME_STRING(agreed.exit_scopes) && SAME(agreed.n) &&
		       memcmp(a->agreed.clauses, b->agreed.clauses,
			      a->agreed.n * sizeof(struct clause)) == 0;
	case RECORD_VIEW:
		return SAME(view_version) && SAME_BYTES(view_prefix6);
	case RECORD_OBJECT:
		return SAME(object->type) && SAME(object->gone) && SAME_STRING(object->ns) &&
		       SAME_STRING(object->name) &&
		       (a->object->gone || bytes_equal(a->object->source, b->object->source));
	case RECORD_POLICY:
	case RECORD_POLICY_MARK:
		return SAME(policy.enforces) && SAME(policy.complete);
	case RECORD_CHECKPOINT:
		return SAME_BYTES(checkpoint.boot) && SAME_BYTES(checkpoint.uid) &&
		       SAME(checkpoint.valid_until.ms) &&
		       same_node(&a->checkpoint.node, &b->checkpoint.node);
	}
	return false;
}

/* ---- a log of some records */

enum { LOG_RECORDS = 5 };

struct log {
	enum store_file file;
	size_t n;
	struct record records[LOG_RECORDS];
	size_t ends[LOG_RECORDS + 1]; /* the header's, then each record's */
	size_t len;
	uint8_t *bytes;
	struct arena arena;
};

static void log_make(struct log *log, struct prng *prng, enum store_file file, size_t n)
{
	log->file = file;
	log->n = n;
	log->bytes = malloc((n + 1) * WIRE_RECORD_MAX);
	arena_init(&log->arena, ARENA_UNLIMITED);
	log->len = log->ends[0] = wire_records_header(file, log->bytes, WIRE_RECORD_MAX);
	for (size_t i = 0; i < n; i++) {
		random_record(prng, &log->arena, file, &log->records[i]);
		log->len += wire_record_encode(&log->records[i], log->bytes + log->len,
					       WIRE_RECORD_MAX);
		log->ends[i + 1] = log->len;
	}
}

static void log_done(struct log *log)
{
	arena_done(&log->arena);
	free(log->bytes);
}

/* How many of the log's records come out of these bytes, in order and unchanged. -1: lost. -2: it
 * gave something else. */
static int read_back(const struct log *log, struct bytes bytes, size_t *ret_good_len)
{
	enum wire_records_result result;
	struct wire_records reader;
	struct record record;
	int n = 0;

	wire_records_init(&reader, log->file, bytes);
	while ((result = wire_records_next(&reader, &record)) == WIRE_RECORDS_ONE) {
		if ((size_t)n >= log->n || !same_record(&log->records[n], &record)) {
			n = -2;
			break;
		}
		n++;
	}
	if (result == WIRE_RECORDS_LOST)
		n = reader.err.code && *reader.err.text ? -1 : -2;
	/* both ends stay */
	if (n >= -1 && wire_records_next(&reader, &record) != result)
		n = -2;
	*ret_good_len = reader.good_len;
	wire_records_done(&reader);
	return n;
}

static int records_before(const struct log *log, size_t at)
{
	int n = 0;

	while ((size_t)n < log->n && log->ends[n + 1] <= at)
		n++;
	return n;
}

static void check_cut(const struct log *log, size_t len)
{
	int n = records_before(log, len), got;
	uint8_t *copy = malloc(len ? len : 1); /* of exactly this length, for the sanitizer */
	size_t good_len;

	memcpy(copy, log->bytes, len);
	got = read_back(log, (struct bytes){ copy, len }, &good_len);
	if (!CHECK_INT(got, n))
		printf("  file %d cut to %zu of %zu bytes\n", log->file, len, log->len);
	CHECK_UINT(good_len, len < log->ends[0] ? 0 : log->ends[n]);
	free(copy);
}

/* In the last record: it is cut off. Anywhere else: what follows cannot be trusted. */
static void check_flip(const struct log *log, size_t bit)
{
	size_t at = bit / 8, good_len;
	int n = records_before(log, at), got;
	int expected = at >= log->ends[0] && (size_t)n == log->n - 1 ? n : -1;

	log->bytes[at] ^= (uint8_t)(1 << bit % 8);
	got = read_back(log, (struct bytes){ log->bytes, log->len }, &good_len);
	log->bytes[at] ^= (uint8_t)(1 << bit % 8);
	if (!CHECK_INT(got, expected))
		printf("  file %d bit %zu of %zu bytes\n", log->file, bit, log->len);
}

TEST(all_records_come_back)
{
	struct prng prng;

	prng_seed(&prng, seed);
	for (int run = 0; run < 200; run++) {
		struct log log;
		size_t good_len;

		log_make(&log, &prng, (enum store_file)prng_below(&prng, STORE_FILE_COUNT),
			 prng_below(&prng, LOG_RECORDS + 1));
		CHECK_INT(read_back(&log, (struct bytes){ log.bytes, log.len }, &good_len),
			  (int)log.n);
		CHECK_UINT(good_len, log.len);
		log_done(&log);
	}
}

TEST(cuts_and_flips)
{
	struct prng prng;

	printf("seed %" PRIu64 "\n", seed);
	prng_seed(&prng, seed);
	for (int file = 0; file < STORE_FILE_COUNT; file++)
		for (int run = 0; run < 4;) {
			struct log log;

			log_make(&log, &prng, (enum store_file)file,
				 1 + prng_below(&prng, LOG_RECORDS));
			if (log.len > 4000) { /* another: every bit of it would take too long */
				log_done(&log);
				continue;
			}
			for (size_t len = 0; len <= log.len; len++)
				check_cut(&log, len);
			for (size_t bit = 0; bit < 8 * log.len; bit++)
				check_flip(&log, bit);
			log_done(&log);
			run++;
		}
}

/* A file grown by a crash before its data came: zeroes, or old bytes of something else. */
TEST(garbage_at_the_end_is_cut)
{
	static const uint8_t zeroes[5000];
	struct log log;
	struct prng prng;
	size_t good_len, with;

	prng_seed(&prng, seed);
	log_make(&log, &prng, STORE_PODS, 3);
	memcpy(log.bytes + log.len, zeroes, sizeof(zeroes));
	with = log.len + sizeof(zeroes);
	CHECK_INT(read_back(&log, (struct bytes){ log.bytes, with }, &good_len), 3);
	CHECK_UINT(good_len, log.len);
	random_bytes(&prng, log.bytes + log.len, sizeof(zeroes));
	CHECK_INT(read_back(&log, (struct bytes){ log.bytes, with }, &good_len), 3);
	log_done(&log);
}

TEST(a_torn_record_that_contains_a_huge_length_is_cut)
{
	static const uint8_t torn[16] = { 0, 0xff, 0xff, 0xff, 0xff, RECORD_ALLOC };
	struct log log;
	struct prng prng;
	size_t good_len;

	prng_seed(&prng, seed);
	log_make(&log, &prng, STORE_PODS, 3);
	memcpy(log.bytes + log.len, torn, sizeof(torn));
	CHECK_INT(read_back(&log, (struct bytes){ log.bytes, log.len + sizeof(torn) }, &good_len),
		  3);
	log_done(&log);
}

static void expect_lost(enum store_file file, const void *data, size_t len)
{
	struct wire_records reader;
	struct record record;

	wire_records_init(&reader, file, (struct bytes){ data, len });
	CHECK_INT(wire_records_next(&reader, &record), WIRE_RECORDS_LOST);
	CHECK_SCREEN(reader.err.text);
	wire_records_done(&reader);
}

TEST(other_files_are_lost)
{
	uint8_t buf[256];
	struct record record = { .type = RECORD_CHECKPOINT };
	size_t len = wire_records_header(STORE_PODS, buf, sizeof(buf));

	expect_lost(STORE_NODE, buf, len);
	expect_lost(STORE_NODE, "#!/bin/sh\n", 10);
	expect_lost(STORE_NODE, "x", 1);
	buf[7] = 5;
	expect_lost(STORE_PODS, buf, len);

	/* a good record of another file, alone: too odd to be cut off */
	len = wire_records_header(STORE_NODE, buf, sizeof(buf));
	len += wire_record_encode(&record, buf + len, sizeof(buf) - len);
	expect_lost(STORE_NODE, buf, len);
}

/* A body that this agent does not write, under a good CRC, alone in its file. */
static size_t log_of_body(enum store_file file, uint8_t type, const void *body, size_t body_len,
			  uint8_t buf[static 1024])
{
	struct writer w = writer_to(buf, 1024);

	w.len = wire_records_header(file, buf, 1024);
	writer_be32(&w, (uint32_t)body_len);
	writer_u8(&w, type);
	writer_put(&w, body, body_len);
	writer_be32(&w, crc32c(0, buf + WIRE_RECORDS_HEADER_LEN, 5 + body_len));
	REQUIRE(!w.broken);
	return w.len;
}

static void refuse_body(enum store_file file, uint8_t type, const void *body, size_t body_len)
{
	uint8_t buf[1024];

	expect_lost(file, buf, log_of_body(file, type, body, body_len, buf));
}

TEST(nonsense_is_lost)
{
	uint8_t zeroes[600] = { 0 };

	/* a string with a 0 in it, one that is too long, one beyond the end */
	refuse_body(STORE_PODS, RECORD_FREE, "\0\2a\0\0\1e\1\2\3\4\0\0\0\0\0\0\0\0", 19);
	zeroes[1] = CONTAINER_ID_MAX + 1;
	memset(zeroes + 2, 'a', CONTAINER_ID_MAX + 1);
	refuse_body(STORE_PODS, RECORD_FREE, zeroes, CONTAINER_ID_MAX + 17);
	refuse_body(STORE_PODS, RECORD_FREE,
		    "\xff\xff"
		    "a",
		    3);
	memset(zeroes, 0, sizeof(zeroes));
	zeroes[79] = 1; /* one block promised, none there */
	refuse_body(STORE_NODE, RECORD_NODE, zeroes, 80);
	zeroes[79] = 0;
	zeroes[52] = 33; /* length of the range */
	refuse_body(STORE_NODE, RECORD_NODE, zeroes, 80);
	zeroes[52] = 0;
	zeroes[8] = 4; /* unknown flag */
	refuse_body(STORE_LEADER, RECORD_LEADER, zeroes, 57);
	zeroes[8] = 0;
	zeroes[57] = 0x0a; /* rows: a config that reaches beyond the end */
	zeroes[58] = 1;
	refuse_body(STORE_LEADER, RECORD_LEADER, zeroes, 59);
}
