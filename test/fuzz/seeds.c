/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the binary seeds in corpus/: fuzz_seeds CORPUS. They are in the tree because a fuzzer that
 * begins with good input gets far in seconds; this program says where they came from and makes them
 * anew when a format changes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "proto/local.pb-c.h"
#include "wire/disk/disk.h"
#include "wire/peer/peer.h"
#include "wire/util/compress.h"

#include "lib/cni_configs.h"
#include "lib/conn_pair.h"
#include "lib/packets.h"
#include "lib/wire_messages.h"

enum { SEED = 3, SEED_MAX = 1 << 16 };

static const char *corpus;

static void save(const char *target, const char *name, const void *data, size_t len)
{
	char path[1024];
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s/%s%s", corpus, target, name,
		 strchr(name, '.') ? "" : ".bin");
	file = fopen(path, "wb");
	if (!file || fwrite(data, 1, len, file) != len || fclose(file) != 0) {
		perror(path);
		exit(1);
	}
}

static const char *type_name(enum message_type type)
{
	switch (type) {
	case MESSAGE_HELLO:
		return "hello";
	case MESSAGE_BYE:
		return "bye";
	case MESSAGE_HELPER:
		return "helper";
	case MESSAGE_STREAM:
		return "stream";
	case MESSAGE_DIRECTION_TEST:
		return "direction_test";
	case MESSAGE_CAPTURE:
		return "watch";
	case MESSAGE_QUERY:
		return "query";
	case MESSAGE_QUERY_ANSWERS:
		return "query-answers";
	case MESSAGE_PING:
		return "ping";
	case MESSAGE_DELTA:
		return "delta";
	case MESSAGE_DIGEST:
		return "digest";
	case MESSAGE_WANT_MEMBERS:
		return "want-members";
	case MESSAGE_SLICES:
		return "slices";
	case MESSAGE_SLICE_DIGEST:
		return "slice-digest";
	case MESSAGE_WANT_SLICES:
		return "want-slices";
	case MESSAGE_FEED:
		return "feed";
	case MESSAGE_COMMAND:
		return "command";
	case MESSAGE_REPLY:
		return "reply";
	}
	return "unknown";
}

/* Small enough for a tree, with something in it. */
static struct bytes small_message(struct prng *prng, struct arena *arena, enum message_type type)
{
	struct message message;
	struct bytes packed;

	do {
		random_message(prng, arena, type, &message);
		packed = peer_encode(&message, arena);
	} while (packed.len > 1200 || (type == MESSAGE_DELTA && message.delta.n_members < 2) ||
		 (type == MESSAGE_SLICES &&
		  (!message.slices.n_slices || !message.slices.n_identities)) ||
		 (type == MESSAGE_COMMAND && message.command.op != COMMAND_ATTACH) ||
		 (type == MESSAGE_FEED &&
		  (!message.feed.rows.config || message.feed.rows.n_peers < 1 ||
		   message.feed.rows.n_blocks < 2)));
	return packed;
}

static void query_body(struct arena *arena)
{
	struct query_path path = { 0x0a200001, 200, 1450, QUERY_PATH_REACHABLE, true };
	struct query_event event = { 5000, 2, EVENT_RING_WARN, "unreachable -> shown" };
	struct query_facts facts = { AGENT_IS_READY, "deaf", "waits", "full", 1,   2, 3, 4,
				     .n_paths = 1,   &path,  1,       &event, 6000 };
	struct bytes packed = query_codec.encode(&facts, arena);
	uint8_t body[SEED_MAX] = { 0 };

	memcpy(body + 1, packed.data, packed.len);
	save("peer_decode", "query-body", body, packed.len + 1);
}

static void save_message(const char *name, const struct message *message, struct arena *arena)
{
	struct bytes packed = peer_encode(message, arena);
	uint8_t body[SEED_MAX] = { 0 };

	while (all_types[body[0]] != message->type)
		body[0]++;
	memcpy(body + 1, packed.data, packed.len);
	save("peer_decode", name, body, packed.len + 1);
}

static void member_with_keys(struct arena *arena)
{
	struct member_update update = { .uid = { { 1 } }, .incarnation = 1, .version = 1 };
	struct message message = { .type = MESSAGE_DELTA, .delta = { 1, &update } };

	update.body.wg = (struct member_wg){ ENCRYPT_ALL, .key.port = 6786 };
	update.body.n_relays = update.body.n_unreached = 1;
	update.body.relays = &(struct relay_entry){ 1, 2, RELAY_REASON_LOSS };
	update.body.unreached = &(struct unreached){ 0x0a200001, NODE_IN_ROUTE };
	update.raw = member_codec.encode(&update.body, arena);
	save_message("member-with-keys", &message, arena);
}

static void entries(struct arena *arena)
{
	static const struct access_entry all[] = {
		{ ACCESS_CLIENT, "shop", 1, { { { 1 } } }, .client = { "laptop", { { 1 } }, 2 } },
		{ ACCESS_ROUTE,
		  "shop",
		  1,
		  { { { 1 } } },
		  .route = { { { { 192, 168 }, 4 }, 16 } } },
		{ ACCESS_MULTICAST, "shop", .multicast = { 1 } },
		{ ACCESS_HOST, "shop", 1, { { { 1 } } } },
		{ ACCESS_EXIT, "shop", 1, { { { 1 } } } },
		{ ACCESS_PORTS, "shop", .ports = { "web", 1, { { PROTOCOL_TCP, 80, 80, 8080 } } } },
	};
	struct ledger_config config = { .leader.b = { 1 },
					.n_access = ARRAY_SIZE(all),
					.access = all };
	struct message message = { .type = MESSAGE_FEED, .feed.rows.config = &config };

	save_message("feed-with-entries", &message, arena);
}

static void peers(struct prng *prng)
{
	uint8_t body[SEED_MAX], stream[SEED_MAX];
	struct writer w = writer_to(stream, sizeof(stream));
	struct framing conn;
	struct arena arena;

	conn_begin(&conn, "weft");
	writer_be16(&w, 7); /* preamble and all, in pieces of eight */
	writer_put(&w, conn_preamble(&conn).data, WIRE_PREAMBLE_LEN);
	framing_done(&conn);
	arena_init(&arena, ARENA_UNLIMITED);
	for (size_t i = 0; i < N_TYPES; i++) {
		struct bytes packed = small_message(prng, &arena, all_types[i]);

		body[0] = (uint8_t)i;
		memcpy(body + 1, packed.data, packed.len);
		save("peer_decode", type_name(all_types[i]), body, packed.len + 1);
		/* A HELLO would end the connection, because its uid has not been proved. */
		if (packed.len > 400 || all_types[i] == MESSAGE_HELLO)
			continue;
		writer_be32(&w, (uint32_t)packed.len + 2);
		writer_u8(&w, (uint8_t)all_types[i]);
		writer_u8(&w, 0);
		writer_put(&w, packed.data, packed.len);
	}
	query_body(&arena);
	member_with_keys(&arena);
	entries(&arena);
	save("conn", "from-the-preamble", stream, w.len);
	memmove(stream + 2, stream + 2 + WIRE_PREAMBLE_LEN, w.len - 2 - WIRE_PREAMBLE_LEN);
	stream[0] = 1;
	save("conn", "after-it", stream, w.len - WIRE_PREAMBLE_LEN);
	save("handshake", "noise", "\x60\0" KEY_A, 2 + sizeof(KEY_A));
	save("keyring", "keys", "# old\n" KEY_A KEY_B, 6 + 2 * strlen(KEY_A));
	save("conn", "http", "\0\xffGET / HTTP/1.1\r\nHost: a\r\n\r\n", 29);
	arena_done(&arena);
}

static void records(struct prng *prng)
{
	static const struct {
		const char *name;
		enum store_file file;
		enum record_type type;
	} kinds[] = {
		{ "node", STORE_NODE, RECORD_NODE },
		{ "leader", STORE_LEADER, RECORD_LEADER },
		{ "alloc", STORE_PODS, RECORD_ALLOC },
		{ "free", STORE_PODS, RECORD_FREE },
		{ "checkpoint", STORE_PODS, RECORD_CHECKPOINT },
		{ "object", STORE_POLICY, RECORD_OBJECT },
		{ "wg", STORE_WG, RECORD_WG },
		{ "holders", STORE_HOLDERS, RECORD_HOLDERS },
		{ "agreed", STORE_AGREED, RECORD_AGREED },
	};

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		static uint8_t buf[WIRE_RECORD_MAX + 64];
		struct record record = { .type = kinds[i].type };
		struct rows *rows = &record.leader.rows;
		struct object object = { OBJECT_NAMESPACE, "", "a" };
		struct host_port port = { ip_from4(1), 6, 80, 8080 };
		struct held_address held = { 1, 2 };
		struct clause clause = { { 1 } };
		uint8_t file = (uint8_t)(kinds[i].file + (kinds[i].file >= STORE_WG ? 4 : 0));
		struct arena arena;
		char name[64];
		size_t len = 1;

		arena_init(&arena, ARENA_UNLIMITED);
		if (kinds[i].type == RECORD_LEADER) {
			do
				random_rows(prng, &arena, rows);
			while (!rows->config || rows->n_peers < 1 || rows->n_peers > 3);
		} else if (kinds[i].type == RECORD_OBJECT) {
			object.source =
				bytes_of("{\"kind\":\"Namespace\",\"metadata\":{\"name\":\"a\"}}");
			record.object = &object;
		} else if (kinds[i].type == RECORD_HOLDERS) {
			record.holders = (struct record_holders){ 1, &held };
		} else if (kinds[i].type == RECORD_AGREED) {
			record.agreed = (struct record_agreed){ { { 1 } }, 2, "shop", 1, &clause };
		} else if (store_is_in_run(kinds[i].file) && kinds[i].type != RECORD_CHECKPOINT &&
			   kinds[i].type != RECORD_WG) {
			strcpy(record.pod.container_id, "0123abcd");
			strcpy(record.pod.ifname, "eth0");
			strcpy(record.pod.pod, "default/web-0");
			record.pod.caps = (struct pod_caps){ "weft", .n_ports = 1, .ports = &port };
		}
		buf[0] = file;
		len += wire_records_header(kinds[i].file, buf + len, 64);
		for (int n = 0; n < (kinds[i].type == RECORD_LEADER ? 1 : 2); n++)
			len += wire_record_encode(&record, buf + len, sizeof(buf) - len);
		save("records", kinds[i].name, buf, len);
		/* the same body, for the way behind the CRC */
		snprintf(name, sizeof(name), "%s-body", kinds[i].name);
		len = wire_record_encode(&record, buf + 64, sizeof(buf) - 64) - 9;
		buf[0] = file | 4;
		buf[1] = (uint8_t)kinds[i].type;
		buf[2] = (uint8_t)(len >> 8);
		buf[3] = (uint8_t)len;
		memmove(buf + 4, buf + 64 + 5, len);
		save("records", name, buf, len + 4);
		arena_done(&arena);
	}
}

static void identities(void)
{
	static const uint8_t random[32] = { 1, 2, 3 };
	struct identity identity;
	uint8_t file[IDENTITY_FILE_MAX];

	identity_make(&identity, random);
	identity.incarnation = 7;
	save("identity", "good", file, identity_encode(&identity, file));
}

static void ask(const char *name, const Weft__Local__Request *request)
{
	uint8_t packed[SEED_MAX];

	save("local", name, packed, weft__local__request__pack(request, packed));
}

static void call(const char *name, const char *command, const char *config)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;

	cni.command = (char *)(uintptr_t)command;
	cni.container_id = (char *)(uintptr_t) "0123abcd";
	cni.netns = (char *)(uintptr_t) "/var/run/netns/cni-1";
	cni.ifname = (char *)(uintptr_t) "eth0";
	cni.args = (char *)(uintptr_t) "IgnoreUnknown=1;K8S_POD_NAMESPACE=a;K8S_POD_NAME=b";
	cni.config = (ProtobufCBinaryData){ strlen(config), (uint8_t *)(uintptr_t)config };
	cni.number = 42;
	cni.plain = !*config;
	request.version = 1;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CNI;
	request.cni = &cni;
	ask(name, &request);
}

static void questions(void)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__StatusAsk status = WEFT__LOCAL__STATUS_ASK__INIT;
	Weft__Local__Leave leave = WEFT__LOCAL__LEAVE__INIT;
	Weft__Local__LeaderChange leader = WEFT__LOCAL__LEADER_CHANGE__INIT;

	call("add", "ADD", containerd_add);
	call("del", "DEL", containerd_del);
	call("attach", "ADD", "");
	call("detach", "DEL", "");
	status.peers = status.pods = true;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_STATUS;
	request.status = &status;
	ask("status", &request);
	leave.confirmed = true;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_RANGE;
	request.range = (char[]){ "10.32.0.0/14" };
	ask("range", &request);
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_LEAVE;
	request.leave = &leave;
	ask("leave", &request);
	leader.force = true;
	leader.successor = (char *)(uintptr_t) "n2";
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_LEADER;
	request.leader = &leader;
	ask("leader", &request);
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_ROTATE_KEY;
	request.rotate_key = &(Weft__Local__RotateKey)WEFT__LOCAL__ROTATE_KEY__INIT;
	ask("rotate", &request);
}

static void objects(void)
{
	static char json[] =
		"{\"apiVersion\":\"v1\",\"kind\":\"Namespace\",\"metadata\":{\"name\":\"a\"}}";
	Weft__Local__Object object = WEFT__LOCAL__OBJECT__INIT, *one = &object;
	Weft__Local__ObjectList list = WEFT__LOCAL__OBJECT_LIST__INIT, *lists = &list;
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Load load = WEFT__LOCAL__LOAD__INIT;
	Weft__Local__Kube kube = WEFT__LOCAL__KUBE__INIT;
	uint8_t packed[SEED_MAX];

	object.json = (ProtobufCBinaryData){ strlen(json), (uint8_t *)json };
	load.n_objects = list.n_objects = kube.n_objects = 1;
	load.objects = list.objects = &one;
	list.type = WEFT__LOCAL__OBJECT_LIST__TYPE__NAMESPACES;
	kube.objects = &lists;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_LOAD;
	request.load = &load;
	ask("load", &request);
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_KUBE;
	request.kube = &kube;
	save("local_kube", "objects", packed, weft__local__request__pack(&request, packed));
	call("labels", "ADD",
	     "{\"cniVersion\":\"1.0.0\",\"name\":\"n\",\"args\":{\"cni\":{\"namespace\":\"a\","
	     "\"labels\":[{\"key\":\"a\",\"value\":\"b\"}],"
	     "\"ports\":[{\"name\":\"http\",\"containerPort\":80}]}}}");
}

static void stored_ledger(struct prng *prng)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Called called = WEFT__LOCAL__CALLED__INIT;
	uint8_t packed[SEED_MAX];
	struct arena arena;
	struct bytes value;
	struct rows rows;

	arena_init(&arena, ARENA_UNLIMITED);
	do
		random_rows(prng, &arena, &rows);
	while (!rows.config || rows.n_peers != 2 || rows.n_blocks != 2);
	value = configmap_value_encode(&rows, &arena);
	called.type = WEFT__LOCAL__CALL__TYPE__READ_LEDGER;
	called.result = WEFT__LOCAL__CALLED__RESULT__DONE;
	called.revision = arena_strdup(&arena, "7");
	called.head = configmap_head_encode(&(struct ledger_head){ .node = "n1" }, &arena);
	called.value = (ProtobufCBinaryData){ value.len, (uint8_t *)(uintptr_t)value.data };
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CALLED;
	request.called = &called;
	save("local_kube", "ledger", packed, weft__local__request__pack(&request, packed));
	arena_done(&arena);
}

static void texts(void)
{
	static const char all_verbs[] =
		"{\"cniVersion\":\"1.1.0\",\"name\":\"a\",\"prevResult\":{\"interfaces\":[{"
		"\"name\":\"eth0\",\"sandbox\":\"/a\",\"mac\":\"02:00:00:00:00:01\"}],"
		"\"ips\":[{\"address\":\"10.32.0.2/32\",\"interface\":0}]},"
		"\"cni.dev/valid-attachments\":[{\"containerID\":\"a\",\"ifname\":\"eth0\"}]}";
	static const char network[] =
		"{\"cniVersion\":\"1.1.0\",\"name\":\"a\",\"defaultRoute\":false,\"dns\":{"
		"\"domain\":\"a\",\"nameservers\":[\"fe80::1%a\"],\"search\":[\"b\"]},"
		"\"runtimeConfig\":{\"mac\":\"02:00:00:00:00:01\",\"aliases\":{\"a\":[]}}}";
	static const char environment[] = "\1"
					  "0123abcd\0eth0\0K8S_POD_NAME=b;K8S_POD_NAMESPACE=a";

	save("cni", "containerd-add.json", containerd_add, strlen(containerd_add));
	save("cni", "containerd-del.json", containerd_del, strlen(containerd_del));
	save("cni", "podman-add.json", podman_add, strlen(podman_add));
	save("cni", "all-verbs.json", all_verbs, strlen(all_verbs));
	save("cni", "network.json", network, strlen(network));
	save("cni", "environment", environment, sizeof(environment));
}

static void datagrams(void)
{
	struct datagram probe = { .type = DATAGRAM_PROBE, .cookie = 1, .size = DATAGRAM_SIZE_MIN };
	uint8_t head[DATAGRAM_HEAD_LEN];

	save("datagram", "probe.bin", head, peer_datagram_encode(&probe, head));
}

static void lies(struct prng *prng)
{
	uint8_t bytes[200];

	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(i % 10 < 7 ? prng_u64(prng) : 0); /* one change in each */
	save("live", "twenty-lies.bin", bytes, sizeof(bytes));
}

static void seed_recording(void)
{
	struct workload web = { END_POD, "shop", "web", bytes_of("labels"), ip_from4(1) };
	struct workload host = { END_OUTSIDE, "", "0.0.0.2", .ip = ip_from4(2), .number = 1 };
	struct edge edge = { &web, &host, (char[]){ "shop/web" }, 1, 2, 80, PROTOCOL_TCP };
	struct recording one = { .n_workloads = 2, 1, (struct workload *[]){ &web, &host }, &edge };
	SCOPED_ARENA(scratch);
	struct reader r = compress_undo(recording_encode(&one, &scratch), 1024, &scratch);
	struct bytes plain = reader_bytes(&r, r.left);

	save("recording", "one-edge", plain.data, plain.len);
}

int main(int argc, char **argv)
{
	struct prng prng;

	if (argc != 2) {
		fprintf(stderr, "usage: fuzz_seeds CORPUS, a directory with one for each target\n");
		return 2;
	}
	corpus = argv[1];
	prng_seed(&prng, SEED);
	peers(&prng);
	records(&prng);
	identities();
	questions();
	objects();
	stored_ledger(&prng);
	texts();
	datagrams();
	seed_recording();
	save("igmp", "report", igmp_report, sizeof(igmp_report));
	save("igmp", "datagram", group_datagram, sizeof(group_datagram));
	save("packet", "ipv4", packet4, sizeof(packet4));
	save("packet", "ipv6", packet6, sizeof(packet6));
	lies(&prng);
	return 0;
}
