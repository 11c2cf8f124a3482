/* SPDX-License-Identifier: Apache-2.0 */
#include "stage.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/vec.h"
#include "core/private.h"
#include "wire/disk/disk.h"
#include "wire/peer/peer.h"

#define SECRET   "1111111111111111111111111111111111111111111111111111111111111111"
#define FIRST_IP UINT32_C(0xac120001) /* 172.18.0.1 */

struct rope {
	struct end {
		uint32_t number, conn;
	} ends[2];
};

struct due {
	uint32_t number;
	struct event event;
};

/* ---- the linker (--wrap) leads signatures here, to be timed apart */

static double signatures_ms;
static uint64_t n_verified;

int verify_really(const uint8_t *, const uint8_t *, unsigned long long,
		  const uint8_t *) __asm__("__real_crypto_sign_verify_detached");
int verify_timed(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		 const uint8_t *key) __asm__("__wrap_crypto_sign_verify_detached");

double stage_cpu_ms(void)
{
	struct timespec at;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &at);
	return (double)at.tv_sec * 1e3 + (double)at.tv_nsec / 1e6;
}

int verify_timed(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		 const uint8_t *key)
{
	double began_ms = stage_cpu_ms();
	int result = verify_really(signature, text, len, key);

	signatures_ms += stage_cpu_ms() - began_ms;
	n_verified++;
	return result;
}

/* ---- numbers */

struct endpoint stage_endpoint(uint32_t number)
{
	uint32_t ip = FIRST_IP + number;

	return (struct endpoint){ { 172, 18, (uint8_t)(ip >> 8), (uint8_t)ip }, 4, STAGE_PORT };
}

static struct uid uid_of(const struct stage *stage, uint32_t number)
{
	uint32_t key[8] = { number };

	return identity_uid(number ? (const uint8_t *)key : stage->leader.public_key);
}

static struct sign_key key_of(uint32_t number)
{
	uint32_t seed[8] = { number };

	return sign_key_from_seed((const uint8_t *)seed);
}

static void write_name(char name[static NAME_LEN_MAX + 1], uint32_t number)
{
	snprintf(name, NAME_LEN_MAX + 1, "worker-%05u.example", number);
}

static struct admission admission_of(struct uid uid)
{
	struct sign_key token = join_token_key(&(struct join_token){ 0 });

	return (struct admission){ .ticket = tokens_sign_ticket(&token, &uid),
				   .first_token.key = token.pk };
}

static struct message hello_of(const struct stage *stage, uint32_t number, uint32_t to,
			       enum conn_want want)
{
	const struct ledger *view = &stage->cores[stage->cores[0] ? 0 : to]->node.view;
	struct message message = { .type = MESSAGE_HELLO };

	message.hello = (struct hello){ .cluster = view->config.cluster,
					.term_pk = view->config.term_pk,
					.uid = uid_of(stage, number),
					.incarnation = 1,
					.nonce = number,
					.listen = stage_endpoint(number),
					.range = view->config.range,
					.block_len = BLOCK_LEN,
					.want = want,
					.ledger_version = view->version };
	if (!ledger_member(view, &message.hello.uid))
		message.hello.ticket = admission_of(message.hello.uid).ticket;
	write_name(message.hello.name, number);
	return message;
}

/* ---- links */

static struct event *queue_event(struct stage *stage, struct end to, enum event_type type)
{
	struct event event = {
		.type = type,
		.conn = { .conn = to.conn, .key_id = stage->keyring.ids.id[0], .reason = "closed" }
	};

	assert(stage->n_due < 100000 && "a core acts without end, and no time passes");
	stage->due =
		vec_reserve(stage->due, &stage->cap_due, stage->n_due + 1, sizeof(*stage->due));
	stage->due[stage->n_due] = (struct due){ to.number, event };
	return &stage->due[stage->n_due++].event;
}

/* Returns the bytes of its frame. */
static double queue_message(struct stage *stage, struct end to, const struct message *message)
{
	struct message *copy = arena_alloc(&stage->arena, sizeof(*copy));
	struct bytes body = peer_encode(message, &stage->arena);

	if (!peer_decode(message->type, body, &stage->arena, copy, NULL))
		abort();
	queue_event(stage, to, EVENT_CONN_MESSAGE)->conn.message = copy;
	if (message->type == MESSAGE_FEED && to.number < STAGE_CORES)
		stage->costs[to.number].feed_bytes_in += (double)body.len;
	if (message->type >= MESSAGE_SLICES && to.number < STAGE_CORES)
		stage_count_slices(&stage->costs[to.number], message, body.len);
	return (double)(4 + 2 + body.len + WIRE_SEAL_LEN);
}

static struct rope *find_rope(const struct stage *stage, struct end near, struct end *ret_far)
{
	for (size_t i = 0; i < stage->n_ropes; i++)
		for (int side = 0; side < 2; side++) {
			*ret_far = stage->ropes[i].ends[!side];
			if (memcmp(&stage->ropes[i].ends[side], &near, sizeof(near)) == 0)
				return &stage->ropes[i];
		}
	return NULL;
}

static uint32_t tie_rope(struct stage *stage, struct end dialler, struct endpoint from, uint32_t to)
{
	struct end listener = { to, CONN_ACCEPTED_BIT | (uint32_t)++stage->serial };
	struct endpoint listens = stage_endpoint(to);

	stage->ropes = vec_reserve(stage->ropes, &stage->cap_ropes, stage->n_ropes + 1,
				   sizeof(*stage->ropes));
	stage->ropes[stage->n_ropes++] = (struct rope){ { dialler, listener } };
	queue_event(stage, listener, EVENT_CONN_ACCEPTED)->conn.from = from;
	queue_event(stage, dialler, EVENT_CONN_CONNECTED);
	queue_event(stage, dialler, EVENT_CONN_SECURED)->conn.local = endpoint_ip(&from);
	queue_event(stage, listener, EVENT_CONN_SECURED)->conn.local = endpoint_ip(&listens);
	return listener.conn;
}

static void cut_rope(struct stage *stage, struct end near)
{
	struct end far;
	struct rope *rope = find_rope(stage, near, &far);

	queue_event(stage, near, EVENT_CONN_CLOSED);
	if (!rope)
		return;
	queue_event(stage, far, EVENT_CONN_CLOSED);
	*rope = stage->ropes[--stage->n_ropes];
}

/* Played members relay nothing, so a core must not close its link to the leader as surplus,
 * and must dial its --peer again if that link is lost. */
static void keep_leaders_link(struct stage *stage, uint32_t number)
{
	struct uid leader = uid_of(stage, 0);
	struct conn *link = conns_up_with(&stage->cores[number]->member.conns, &leader);
	struct endpoint peer = stage_endpoint(0);

	if (link)
		link->since = stage->now;
	else if (number > 0)
		dial_target(&stage->cores[number]->member.dial, &peer)->known = false;
}

static void send_message(struct stage *stage, struct end near, const struct message *message)
{
	struct end far;

	if (!find_rope(stage, near, &far))
		return;
	stage->costs[near.number].bytes_out += queue_message(stage, far, message);
	queue_event(stage, near, EVENT_CONN_WRITABLE);
	if (far.number == STAGE_OUTSIDE)
		stage->outside(stage->arg, message);
	if (far.number < STAGE_CORES || !(far.conn & CONN_ACCEPTED_BIT))
		return;
	if (message->type == MESSAGE_HELLO) {
		struct message hello = hello_of(stage, far.number, near.number, CONN_WANT_UNKNOWN);

		hello.hello.ledger_version = message->hello.ledger_version;
		(void)queue_message(stage, near, &hello);
	} else if (message->type == MESSAGE_PING) {
		(void)queue_message(stage, near, message);
		keep_leaders_link(stage, near.number);
	}
}

/* ---- real cores */

static bool is_reachable(const struct stage *stage, uint32_t number)
{
	return number >= STAGE_CORES || (stage->cores[number] && !stage->hosts[number].cut_off);
}

static void store_records(struct stage_host *host, const struct action *action)
{
	struct stage_file *file = &host->files[action->store.file];

	file->data = vec_reserve(file->data, &file->cap, WIRE_RECORDS_HEADER_LEN, 1);
	if (action->store.replace || file->len == 0)
		file->len = wire_records_header(action->store.file, file->data, file->cap);
	for (size_t i = 0; i < action->store.n; i++) {
		file->data = vec_reserve(file->data, &file->cap, file->len + WIRE_RECORD_MAX, 1);
		file->len += wire_record_encode(&action->store.records[i], file->data + file->len,
						WIRE_RECORD_MAX);
	}
}

/* Nobody dials a real weftd, so after a while it asks to be dialled back. If that failed, it would
 * rightly report that its port is closed. The stage fakes this dial: it reports success, and opens
 * no socket. status/test_drill_cuts.py tests a port that is really closed. */
static bool is_dial_back(struct stage *stage, struct end near)
{
	const struct conn *conn = conns_find(&stage->cores[near.number]->member.conns, near.conn);

	return conn && conn->dialled_for;
}

static void carry_out(struct stage *stage, uint32_t number, const struct action *action)
{
	assert(action->type != ACTION_DIE);
	if (action->type == ACTION_DIAL) {
		struct end near = { number, action->dial.conn };
		const uint8_t *ip = action->dial.to.ip;
		uint32_t to = ip[2] * 256U + ip[3] - 1;

		if (ip[0] == 172 && is_reachable(stage, number) && is_reachable(stage, to))
			(void)tie_rope(stage, near, stage_endpoint(number), to);
		else if (ip[0] != 172 && is_dial_back(stage, near))
			queue_event(stage, near, EVENT_CONN_CONNECTED);
		else
			cut_rope(stage, near);
	} else if (action->type == ACTION_SEND) {
		send_message(stage, (struct end){ number, action->send.conn },
			     action->send.message);
	} else if (action->type == ACTION_HANGUP) {
		cut_rope(stage, (struct end){ number, action->hangup.conn });
	} else if (action->type == ACTION_STORE) {
		store_records(&stage->hosts[number], action);
		*queue_event(stage, (struct end){ number }, EVENT_STORED) =
			(struct event){ .type = EVENT_STORED, .stored.tag = action->store.tag };
	}
	stage->costs[number].forwards += action->type == ACTION_FORWARD;
}

/* The agent asks for the deadline after each step, so that counts too. */
static void step_core(struct stage *stage, uint32_t number, struct event event)
{
	struct cost *cost = &stage->costs[number];
	const struct actions *actions;
	double ms = stage_cpu_ms();

	signatures_ms = 0;
	n_verified = 0;
	event.now = stage->now;
	actions = core_step(stage->cores[number], &event);
	(void)core_deadline(stage->cores[number]);
	ms = stage_cpu_ms() - ms - signatures_ms;
	cost->all_ms += ms;
	cost->signatures_ms += signatures_ms;
	cost->news_ms += n_verified ? ms : 0;
	if (event.type == EVENT_CONN_MESSAGE && event.conn.message->type == MESSAGE_FEED)
		cost->feeds_ms += ms;
	for (size_t i = 0; i < actions->n; i++)
		carry_out(stage, number, &actions->items[i]);
}

static void deliver_all(struct stage *stage)
{
	for (size_t i = 0; i < stage->n_due; i++)
		if (stage->due[i].number < STAGE_CORES && stage->cores[stage->due[i].number])
			step_core(stage, stage->due[i].number, stage->due[i].event);
	stage->n_due = 0;
	arena_reset(&stage->arena);
}

void stage_pass(struct stage *stage, int64_t ms)
{
	for (; ms > 0; ms -= 5) {
		stage->now = instant_add_ms(stage->now, ms < 5 ? ms : 5);
		for (uint32_t i = 0; i < STAGE_CORES; i++)
			if (stage->cores[i] &&
			    instant_reached(stage->now, core_deadline(stage->cores[i])))
				step_core(stage, i, (struct event){ .type = EVENT_TIME });
		deliver_all(stage);
	}
}

static bool agrees(const struct core *core, const struct core *leader)
{
	return core_ready(core) && !leader->leader.catch_up.asking &&
	       hash_eq(&core->node.view.root, &leader->node.view.root) &&
	       core->member.members.digest == leader->member.members.digest &&
	       core->policy.slices->digest == leader->policy.slices->digest &&
	       core->member.members.n == core->node.view.n_peers;
}

void stage_agree(struct stage *stage)
{
	struct instant limit = instant_add_ms(stage->now, 60000);

	for (uint32_t i = 0; i < STAGE_CORES;) {
		const struct core *core = stage->cores[i];

		if (!is_reachable(stage, i++) || agrees(core, stage->cores[0]))
			continue;
		if (instant_reached(stage->now, limit)) {
			fprintf(stderr,
				"%s disagrees: ready %d, version %llu, %zu rows, %zu records\n",
				core->node.settings.name, core_ready(core),
				(unsigned long long)core->node.view.version,
				core->node.view.n_peers, core->member.members.n);
			abort();
		}
		stage_pass(stage, 10);
		i = 0;
	}
}

static void cut_ropes(struct stage *stage, uint32_t number)
{
	for (size_t i = stage->n_ropes; i-- > 0;) {
		const struct end *ends = stage->ropes[i].ends;

		if (ends[0].number == number || ends[1].number == number)
			cut_rope(stage, ends[ends[1].number == number]);
	}
	deliver_all(stage);
}

void stage_kill(struct stage *stage, uint32_t number)
{
	core_free(stage->cores[number]);
	stage->cores[number] = NULL;
	cut_ropes(stage, number);
}

void stage_cut_off(struct stage *stage, uint32_t number, bool cut_off)
{
	stage->hosts[number].cut_off = cut_off;
	if (cut_off)
		cut_ropes(stage, number);
}

void stage_link(struct stage *stage, uint32_t number, uint32_t to)
{
	struct endpoint at = stage_endpoint(to);
	struct conns *links = &stage->cores[number]->member.conns;
	struct end near = { number, ++links->last_id };

	conns_add(links, near.conn, true, &at, stage->now)->want = CONN_WANT_HIGH;
	(void)tie_rope(stage, near, stage_endpoint(number), to);
	deliver_all(stage);
}

void stage_promote(struct stage *stage, const char *name)
{
	struct command command = { .op = COMMAND_ROLE, .role.manager = true };
	struct request request = { .type = REQUEST_COMMAND, .command = &command };

	snprintf(command.role.name, sizeof(command.role.name), "%s", name);
	step_core(stage, 0, (struct event){ .type = EVENT_REQUEST, .request = &request });
	stage_pass(stage, 100);
}

void stage_move_leader(struct stage *stage, const char *successor)
{
	struct request request = { .type = REQUEST_LEADER, .leader.successor = successor };

	stage_promote(stage, successor); /* only a manager may lead */
	step_core(stage, 0, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

static void recall_file(struct stage *stage, uint32_t number, enum store_file which)
{
	const struct stage_file *file = &stage->hosts[number].files[which];
	struct wire_records reader;
	struct record record;

	wire_records_init(&reader, which, (struct bytes){ file->data, file->len });
	while (wire_records_next(&reader, &record) == WIRE_RECORDS_ONE)
		(void)core_step(stage->cores[number], &(struct event){ .type = EVENT_SAVED,
								       .now = stage->now,
								       .saved = &record });
	assert(reader.good_len == file->len);
	wire_records_done(&reader);
}

void stage_start(struct stage *stage, uint32_t number)
{
	uint32_t starts = stage->hosts[number].starts++;
	struct endpoint leader = stage_endpoint(0);
	struct config settings = {
		.uid = uid_of(stage, number),
		.sign_key = key_of(number),
		.member_codec = &member_codec,
		.query_codec = &query_codec,
		.incarnation = starts + 1,
		.nonce = starts * STAGE_CORES + number + 1,
		.seed = number,
		.facts = { .agent_version = "0.2.0", .kernel_version = "6.8.0-51-generic" },
		.new_cluster = { { 1 } },
		.boot = { { 1 } },
		.range = { 0x0a200000, 12 },
		.block_len = BLOCK_LEN,
		.port = STAGE_PORT,
		.vxlan_port = STAGE_PORT,
		.first_blocks = 1,
		.keys = stage->keyring.ids,
		.init = number == 0,
		.n_peers = number > 0,
		.peers = &leader,
	};
	struct start start = {
		.settings = &settings,
		.underlay = { .have = true, .ip = ip_from4(FIRST_IP + number), .mtu = 1500 }
	};

	settings.admission = admission_of(settings.uid);
	write_name(settings.name, number);
	stage->cores[number] = core_new(&rows_codec);
	for (int file = 0; file < STORE_FILE_COUNT; file++)
		recall_file(stage, number, (enum store_file)file);
	step_core(stage, number, (struct event){ .type = EVENT_START, .start = &start });
	deliver_all(stage);
}

void stage_init(struct stage *stage)
{
	*stage = (struct stage){ .now = { .ms = 1000000 } };
	arena_init(&stage->arena, ARENA_UNLIMITED);
	identity_make(&stage->leader, (const uint8_t[32]){ 1 });
	if (keyring_decode(bytes_of(SECRET), "weft", &stage->keyring, NULL) < 0)
		abort();
	stage_start(stage, 0);
}

void stage_done(struct stage *stage)
{
	for (int i = 0; i < STAGE_CORES; i++) {
		core_free(stage->cores[i]);
		for (int file = 0; file < STORE_FILE_COUNT; file++)
			free(stage->hosts[i].files[file].data);
	}
	free(stage->ropes);
	free(stage->due);
	arena_done(&stage->arena);
}

/* ---- played members */

uint32_t stage_connect(struct stage *stage, uint32_t number, struct endpoint from)
{
	uint32_t link = tie_rope(stage, (struct end){ number }, from, 0);

	deliver_all(stage);
	return link;
}

void stage_send(struct stage *stage, uint32_t link, const struct message *message)
{
	(void)queue_message(stage, (struct end){ 0, link }, message);
	deliver_all(stage);
}

void stage_close(struct stage *stage, uint32_t link)
{
	cut_rope(stage, (struct end){ 0, link });
	deliver_all(stage);
}

static void send_command(struct stage *stage, uint32_t link, uint32_t number, enum command_op op)
{
	const struct ledger *view = &stage->cores[0]->node.view;
	struct message message = { .type = MESSAGE_COMMAND,
				   .command = { .uid = uid_of(stage, number), .op = op } };
	struct command *command = &message.command;
	const struct peer_row *row = ledger_peer_by_uid(view, &command->uid);
	uint64_t version = view->version;

	command->seq = row ? row->last_seq + 1 : 1;
	if (op == COMMAND_ATTACH) {
		command->attach.sign_pk = key_of(number).pk;
		write_name(command->attach.name, number);
	} else {
		assert(row);
		command->acquire.count = 1;
	}
	stage_send(stage, link, &message);
	assert(view->version > version);
}

static void send_record(struct stage *stage, uint32_t link, uint32_t number, bool moved)
{
	const struct core *leader = stage->cores[0];
	struct member_update update = { .uid = uid_of(stage, number),
					.incarnation = 1,
					.version = ++stage->serial };
	const struct peer_row *row = ledger_peer_by_uid(&leader->node.view, &update.uid);
	uint64_t digest = leader->member.members.digest;
	struct sign_key key = key_of(number);
	struct statement statement;

	assert(row);
	gossip_own_body(&leader->member, &update.body);
	update.body.epoch = row->epoch;
	update.body.nonce = row->changed;
	update.body.control = stage_endpoint(number);
	update.body.vtep_ip = ip_from4(FIRST_IP + number + (moved ? 1 << 16 : 0));
	update.raw = member_codec.encode(&update.body, &stage->arena);
	members_statement(&update, &leader->node.cluster, &statement);
	update.signature = sign_statement(&key, &statement);
	stage_send(stage, link,
		   &(struct message){ .type = MESSAGE_DELTA,
				      .delta = { .n_members = 1, .members = &update } });
	assert(leader->member.members.digest != digest);
}

void stage_play(struct stage *stage, uint32_t number, unsigned what)
{
	struct message hello = hello_of(stage, number, 0, CONN_WANT_COMMAND);
	const struct conn *held = conns_up_with(&stage->cores[0]->member.conns, &hello.hello.uid);
	bool dials = !held;
	uint32_t link = dials ? stage_connect(stage, number, hello.hello.listen) : held->id;

	if (stage->pods_each > 0) { /* Slices spread only while some node needs them. */
		stage->cores[0]->node.settings.names = true;
		(void)slices_demand(&stage->cores[0]->policy, 0);
	}
	if (dials)
		stage_send(stage, link, &hello);
	if (what & PLAY_ATTACH)
		send_command(stage, link, number, COMMAND_ATTACH);
	if (what & PLAY_ACQUIRE)
		send_command(stage, link, number, COMMAND_ACQUIRE);
	if (what & PLAY_SAY)
		send_record(stage, link, number, what & PLAY_MOVED);
	if (stage->pods_each > 0 && (what & (PLAY_ATTACH | PLAY_ACQUIRE | PLAY_PODS)))
		stage_send_slices(stage, link, number, &hello.hello.uid, key_of(number));
	if (dials)
		stage_close(stage, link);
}

struct query_answer stage_answer(struct stage *stage, uint32_t number,
				 const struct query_question *question)
{
	struct uid uid = uid_of(stage, number);

	return stage_make_answer(stage, number, &uid, key_of(number), question);
}

void stage_join(struct stage *stage, uint32_t first, uint32_t end)
{
	for (uint32_t number = first; number < end; number++) {
		stage_play(stage, number, PLAY_JOIN);
		stage_pass(stage, 10);
	}
}
