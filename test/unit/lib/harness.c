/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/harness.h"

#include "core/private.h"

void harness_clear(struct harness *h)
{
	h->n_sent = h->n_dials = h->n_stores = h->n_forwards = 0;
	h->n_wires = h->n_unwires = h->n_answers = h->n_hung_up = 0;
	h->log[0] = '\0';
}

struct member_update decode_member(struct member_update update)
{
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	CHECK(member_codec.decode(update.raw, &arena, &update.body, NULL));
	arena_done(&arena);
	return update;
}

static void record_send(struct harness *h, const struct action *action)
{
	const struct message *message = action->send.message;
	struct sent_message *sent = &h->sent[h->n_sent];

	if (h->on_send)
		h->on_send(action->send.conn, message);
	if (h->n_sent == 256)
		return;
	h->n_sent++;
	sent->conn = action->send.conn;
	sent->message = *message;
	sent->n_members = 0;
	if (message->type == MESSAGE_DELTA)
		for (size_t i = 0; i < message->delta.n_members && i < SENT_MEMBERS_MAX; i++)
			sent->members[sent->n_members++] = decode_member(message->delta.members[i]);
}

static const void *replace_copy(const void *old, const void *items, size_t size)
{
	free((void *)(uintptr_t)old);
	return xmemdup(items ? items : "", size);
}

static void record_forward(struct harness *h, const struct forward *forward)
{
	h->n_forwards++;
	if (!forward->peers_only) {
		h->pods.n_pods = forward->n_pods;
		h->pods.pods = replace_copy(h->pods.pods, forward->pods,
					    forward->n_pods * sizeof(*forward->pods));
	}
	h->forward = *forward;
	h->forward.pods = NULL;
	want_peers_done(&h->listed);
	h->listed = want_peers_of(forward);
}

/* `wire` is NULL for an UNWIRE. */
static void record_pod(struct harness *h, const char *host_if, const struct attach_pod *wire)
{
	struct want_pod *pods = (struct want_pod *)(uintptr_t)h->pods.pods;
	size_t *n = &h->pods.n_pods;

	for (size_t i = 0; i < *n; i++)
		if (strcmp(pods[i].host_if, host_if) == 0)
			pods[i] = pods[--*n];
	if (!wire)
		return;
	h->pods.pods = pods = xrealloc(pods, ++*n, sizeof(*pods));
	pods[*n - 1] = attach_pod_want(wire);
}

static bool is_store_full(const struct harness *h, enum store_file file)
{
	return (h->refused_stores & (1u << file)) != 0;
}

void empty_policy_log(struct harness *h)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_saved; i++)
		if (h->saved[i].type != RECORD_OBJECT && h->saved[i].type != RECORD_POLICY)
			h->saved[n++] = h->saved[i];
	h->n_saved = n;
}

static void record_store(struct harness *h, const struct action *action)
{
	if (h->n_stores < 64)
		h->stores[h->n_stores++] = action->store.file;
	if (is_store_full(h, action->store.file))
		return;
	if (action->store.replace)
		h->n_records[action->store.file] = 0;
	if (action->store.replace && action->store.file == STORE_POLICY)
		empty_policy_log(h);
	h->n_records[action->store.file] += action->store.n;
	for (size_t i = 0; i < action->store.n && h->n_saved < 256; i++)
		if (action->store.records[i].type != RECORD_LEADER)
			h->saved[h->n_saved++] =
				record_copy(&h->saved_arena, action->store.records[i]);
}

static void record_answer(struct harness *h, const struct answer *answer)
{
	const Weft__Local__KubeAnswer *k8s;
	_cleanup_(freep) uint8_t *packed = NULL;

	h->answer = *answer;
	h->n_answers++;
	k8s = harness_message(h)->kube;
	h->question = k8s && k8s->n_questions ? k8s->questions[0]->id : 0;
	if (!k8s)
		return;
	packed = xmalloc(weft__local__kube_answer__get_packed_size(k8s));
	weft__local__kube_answer__free_unpacked(h->k8s, NULL);
	h->k8s = weft__local__kube_answer__unpack(NULL, weft__local__kube_answer__pack(k8s, packed),
						  packed);
}

void record_action(struct harness *h, const struct action *action)
{
	size_t len = strlen(h->log);

	if (action->type == ACTION_SEND)
		record_send(h, action);
	else if (action->type == ACTION_DIAL && h->n_dials < 64)
		h->dials[h->n_dials++] =
			(struct dial_attempt){ action->dial.conn, action->dial.to };
	else if (action->type == ACTION_STORE)
		record_store(h, action);
	else if (action->type == ACTION_HANGUP && h->n_hung_up < 64)
		h->hung_up[h->n_hung_up++] = action->hangup.conn;
	else if (action->type == ACTION_FORWARD)
		record_forward(h, action->forward);
	else if (action->type == ACTION_TRACE) {
		snprintf(h->log + len, sizeof(h->log) - len, "%s\n", action->trace.text);
		h->n_errors += action->trace.level == TRACE_ERR;
	} else if (action->type == ACTION_DIE)
		snprintf(h->log + len, sizeof(h->log) - len, "dies: %s\n", action->die);
	else if (action->type == ACTION_ANSWER)
		record_answer(h, action->answer);
	else if (action->type == ACTION_ATTACH)
		h->wire = *action->wire;
	if (action->type == ACTION_ATTACH)
		record_pod(h, action->wire->host_if, action->wire);
	if (action->type == ACTION_DETACH)
		record_pod(h, action->detach.host_if, NULL);
	h->died |= action->type == ACTION_DIE;
	h->n_new_identities += action->type == ACTION_NEW_IDENTITY;
	h->n_wires += action->type == ACTION_ATTACH;
	h->n_unwires += action->type == ACTION_DETACH;
}

struct event answer_to(const struct harness *h, const struct action *action)
{
	if (action->type == ACTION_SEND && action->send.conn != h->slow)
		return (struct event){ .type = EVENT_CONN_WRITABLE,
				       .conn.conn = action->send.conn };
	if (action->type == ACTION_STORE)
		return (struct event){
			.type = EVENT_STORED,
			.stored = { .tag = action->store.tag,
				    .error = is_store_full(h, action->store.file) ? 28 : 0,
				    .text = "no space left" }
		};
	if (action->type == ACTION_CALL)
		return (struct event){ .type = EVENT_CALLED, .called = h->serve(action->call) };
	if (action->type == ACTION_ATTACH && !h->slow_kernel)
		return (struct event){ .type = EVENT_POD_ATTACHED,
				       .pod = { .job = action->wire->job,
						.error = h->refuse_wires ? 17 : 0,
						.text = "eth0 exists" } };
	if (action->type == ACTION_DETACH && !h->slow_kernel)
		return (struct event){ .type = EVENT_POD_DETACHED,
				       .pod = { .job = action->detach.job,
						.error = h->refuse_unwires ? 1 : 0,
						.text = "not permitted" } };
	return (struct event){ .type = EVENT_TYPE_COUNT };
}

void harness_step(struct harness *h, struct event event)
{
	const struct actions *actions;
	struct event *answers;
	bool wired = false, has_report = false;
	size_t n = 0;

	event.now = h->now;
	event.wall_offset_ms = h->wall_offset_ms;
	actions = core_step(h->core, &event);
	answers = xcalloc(actions->n + 1, sizeof(*answers));
	for (size_t i = 0; i < actions->n; i++) {
		record_action(h, &actions->items[i]);
		wired |= actions->items[i].type == ACTION_ATTACH;
		has_report |= actions->items[i].type == ACTION_ANSWER && harness_message(h)->trace;
		if (actions->items[i].type == ACTION_ACCESS)
			h->access = actions->items[i].access;
		if (actions->items[i].type == ACTION_FILTER) {
			h->filter = *actions->items[i].filter;
			h->wired_unfiltered |= wired;
		}
		answers[n] = answer_to(h, &actions->items[i]);
		n += answers[n].type != EVENT_TYPE_COUNT;
	}
	/* Another step would free a trace's report before the test has read it. */
	for (size_t i = 0; i < n && !has_report; i++)
		harness_step(h, answers[i]);
	free(answers);
}

void harness_init(struct harness *h)
{
	*h = (struct harness){ .now = { .ms = 5000 }, .ledger = ledger_of(20) };
	h->sent = xcalloc(256, sizeof(*h->sent));
	h->core = core_new(&rows_codec);
	arena_init(&h->saved_arena, ARENA_UNLIMITED);
	h->settings = (struct config){
		.uid = uid_of(SELF),
		.sign_key = sign_key_of(SELF),
		.member_codec = &member_codec,
		.query_codec = &query_codec,
		.unpack_policies = packed_policies_decode,
		.incarnation = 3,
		.nonce = 7,
		.seed = 1,
		.boot = boot_of(SELF),
		.vtep_mac = { { 2, 0, 0, 0, 0, SELF } },
		.name = "node-5",
		.facts.agent_version = "test",
		.trusted = { .n = 1, .items = { { ip_from4(0xc0000200), 16 } } },
		.range = { .ip = 0x0a200000, .len = 20 },
		.block_len = 26,
		.port = 6785,
		.vxlan_port = 6785,
		.first_blocks = 1,
		.policy_off = true, /* enforcing.h and slices.h switch it on */
		.keys = { 1, { 0 } },
	};
}

void harness_init_alone(struct harness *h)
{
	harness_init(h);
	h->settings.init = true;
	h->settings.admission.first_token =
		(struct token){ .key = sign_key_of(TOKEN_KEY).pk, .makes_manager = true };
	memcpy(h->settings.term_seed, sign_key_of(TERM_KEY).seed, 32);
	h->settings.new_cluster.b[0] = 0xc1;
}

static void harness_stop(struct harness *h)
{
	char text[256] = "";

	CHECK(core_inspect_sound(h->core, text));
	CHECK_STR(text, "");
	core_free(h->core);
}

void harness_done(struct harness *h)
{
	harness_stop(h);
	ledger_done(&h->ledger);
	free(h->sent);
	weft__local__kube_answer__free_unpacked(h->k8s, NULL);
	arena_done(&h->saved_arena);
	want_peers_done(&h->listed);
	free((void *)(uintptr_t)h->pods.pods);
}

void harness_was_member(struct harness *h)
{
	struct record record = { .type = RECORD_NODE };

	record.node.cluster = h->ledger.config.cluster;
	record.node.term = h->ledger.config.term;
	record.node.term_pk = h->ledger.config.term_pk;
	record.node.range = h->settings.range;
	record.node.block_len = BLOCK_LEN;
	record.node.tunnel_mtu = 1450;
	record.node.known_at.own = ip_from4(0xc0000200 + SELF);
	harness_step(h, (struct event){ .type = EVENT_SAVED, .saved = &record });
}

void harness_start(struct harness *h)
{
	struct start start = {
		.settings = &h->settings,
		.n_routes = h->n_routes,
		.routes = h->routes,
		.underlay = { .have = !h->no_address,
			      .ip = ip_from4(0xc0000200 + SELF),
			      .ifindex = 2,
			      .dev = "eth0",
			      .mtu = 1500,
			      .text = "it reaches the peers" },
	};

	for (size_t file = 0; file < STORE_FILE_COUNT; file++)
		start.store_lost[file] = (h->lost_stores & (1u << file)) != 0;
	harness_step(h, (struct event){ .type = EVENT_START, .start = &start });
}

void harness_restart(struct harness *h)
{
	struct harness *dead = xmemdup(h, sizeof(*h));

	harness_stop(dead);
	h->core = core_new(&rows_codec);
	h->settings.incarnation++;
	h->settings.nonce++;
	harness_clear(h);
	h->n_saved = 0;
	for (size_t i = 0; i < dead->n_saved; i++) {
		h->saved[h->n_saved++] = dead->saved[i];
		harness_step(h, (struct event){ .type = EVENT_SAVED, .saved = &dead->saved[i] });
	}
	free(dead);
	harness_start(h);
}

void harness_wait(struct harness *h, int64_t ms)
{
	struct instant until = instant_add_ms(h->now, ms);

	for (;;) {
		struct instant at = core_deadline(h->core);

		if (instant_after(at, until))
			break;
		if (instant_after(at, h->now))
			h->now = at;
		harness_step(h, (struct event){ .type = EVENT_TIME });
	}
	h->now = until;
	harness_step(h, (struct event){ .type = EVENT_TIME });
}

void harness_receive(struct harness *h, uint32_t conn, const struct message *message)
{
	harness_step(h, (struct event){ .type = EVENT_CONN_MESSAGE,
					.conn = { .conn = conn, .message = message } });
}

struct hello harness_hello(const struct harness *h, unsigned number)
{
	struct hello hello = {
		.uid = uid_of(number),
		.incarnation = 1,
		.nonce = 100 * number,
		.listen = endpoint_of(number),
		.tunnel_port = h->settings.vxlan_port,
		.range = h->settings.range,
		.block_len = 26,
		.want = CONN_WANT_LOW,
		.agent_version = "test",
	};

	snprintf(hello.name, sizeof(hello.name), "node-%u", number);
	return hello;
}

void harness_handshake(struct harness *h, uint32_t conn, struct hello hello)
{
	struct event event = { EVENT_CONN_SECURED, .conn = { conn } };

	harness_step(h, event);
	if (h->settings.init && sign_pk_is_zero(&hello.ticket.by))
		hello.ticket = ticket_of(hello.uid);
	harness_receive(h, conn, &(struct message){ .type = MESSAGE_HELLO, .hello = hello });
}

uint32_t harness_accept(struct harness *h, struct hello hello)
{
	uint32_t conn = CONN_ACCEPTED_BIT | ++h->accepted;
	struct endpoint from = hello.listen;

	from.port = 999; /* who dials does not come from where it listens */
	harness_step(h, (struct event){ .type = EVENT_CONN_ACCEPTED,
					.conn = { .conn = conn, .from = from } });
	harness_handshake(h, conn, hello);
	return conn;
}

void harness_connect(struct harness *h, uint32_t conn, struct hello hello)
{
	harness_step(h, (struct event){ .type = EVENT_CONN_CONNECTED, .conn.conn = conn });
	harness_handshake(h, conn, hello);
}

void harness_close(struct harness *h, uint32_t conn)
{
	harness_step(h, (struct event){ .type = EVENT_CONN_CLOSED,
					.conn = { .conn = conn, .reason = "reset" } });
}

struct member_update member_update_of(unsigned number, uint64_t incarnation, uint64_t version)
{
	return (struct member_update){
		.uid = uid_of(number),
		.incarnation = incarnation,
		.version = version,
		.body = { .nonce = 100 * number,
			  .control = endpoint_of(number),
			  .vtep_ip = ip_from4(0xc0000200 + number),
			  .mtu = 1500 },
	};
}

void harness_sign(const struct harness *h, struct member_update *update, struct arena *arena)
{
	const struct ledger *view = core_inspect_view(h->core);
	const struct peer_row *row = ledger_peer_by_uid(view, &update->uid);
	struct sign_key key = sign_key_of((unsigned)update->uid.b[2] << 8 | update->uid.b[3]);
	struct statement statement;

	if (row && !update->body.epoch)
		update->body.epoch = row->epoch;
	if (!update->raw.len)
		update->raw = member_codec.encode(&update->body, arena);
	members_statement(update, &view->config.cluster, &statement);
	update->signature = sign_statement(&key, &statement);
}

void harness_receive_member(struct harness *h, uint32_t conn, struct member_update update)
{
	struct message message = { .type = MESSAGE_DELTA,
				   .delta = { .n_members = 1, .members = &update } };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	harness_sign(h, &update, &arena);
	harness_receive(h, conn, &message);
	arena_done(&arena);
}

void harness_receive_ledger(struct harness *h, uint32_t conn, uint64_t after)
{
	struct message message = { .type = MESSAGE_FEED };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	sign_as_leader(&h->ledger);
	do {
		ledger_feed_next(&h->ledger, after, after, 16384, &arena, &message.feed);
		after = message.feed.cursor;
		harness_receive(h, conn, &message);
	} while (!message.feed.complete);
	arena_done(&arena);
}

void harness_receive_ping(struct harness *h, uint32_t conn)
{
	struct ping ping = { .ledger_version = h->core->node.view.version,
			     .ledger_digest = h->core->node.view.digest,
			     .members_digest = h->core->member.members.digest };

	harness_receive(h, conn, &(struct message){ .type = MESSAGE_PING, .ping = ping });
}

void harness_attach(struct harness *h, uint32_t conn, unsigned first, unsigned last)
{
	for (unsigned number = first; number <= last; number++)
		if (!row_by_number(&h->ledger, number))
			must_apply(&h->ledger, attach_of(number, harness_hello(h, number).name));
	harness_receive_ledger(h, conn, core_inspect_view(h->core)->version);
}

uint32_t harness_join(struct harness *h, unsigned number)
{
	struct hello hello = harness_hello(h, number);
	struct message message = { .type = MESSAGE_COMMAND,
				   .command = attach_of(number, hello.name) };
	uint32_t conn = harness_accept(h, hello);

	harness_receive(h, conn, &message);
	return conn;
}

const struct sent_message *harness_last_sent(const struct harness *h, uint32_t conn,
					     enum message_type type)
{
	for (size_t i = h->n_sent; i-- > 0;)
		if (h->sent[i].conn == conn && h->sent[i].message.type == type)
			return &h->sent[i];
	return NULL;
}

size_t harness_count_sent(const struct harness *h, enum message_type type)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_sent; i++)
		n += h->sent[i].message.type == type;
	return n;
}

const struct bye *harness_bye(const struct harness *h, uint32_t conn)
{
	const struct sent_message *bye = harness_last_sent(h, conn, MESSAGE_BYE);

	REQUIRE(bye != NULL);
	return &bye->message.bye;
}

bool harness_bans(const struct harness *h, unsigned number)
{
	struct uid uid = uid_of(number);

	return conns_bans(&h->core->member.conns, &uid, h->now);
}

bool harness_logged(const struct harness *h, const char *value)
{
	return strstr(h->log, value) != NULL;
}

const char *harness_log_about(const struct harness *h, const char *value)
{
	static char lines[sizeof(h->log)];

	lines[0] = '\0';
	for (const char *line = h->log, *end; (end = strchr(line, '\n')); line = end + 1)
		if (memmem(line, (size_t)(end - line), value, strlen(value)))
			strncat(lines, line, (size_t)(end - line) + 1);
	return lines;
}

bool harness_has_fault(struct harness *h, enum fault_code code)
{
	const Weft__Local__Status *status = harness_status(h);

	for (size_t i = 0; i < status->n_warnings; i++)
		if (status->warnings[i]->code == code)
			return true;
	for (size_t i = 0; i < status->n_faults; i++)
		if (status->faults[i]->code == code)
			return true;
	return false;
}

const char *harness_warnings(struct harness *h, enum fault_code code)
{
	const Weft__Local__Status *status = harness_status(h);
	static char texts[4096];

	texts[0] = '\0';
	for (size_t i = 0; i < status->n_warnings; i++) {
		size_t len = strlen(texts);

		if (status->warnings[i]->code == code)
			snprintf(texts + len, sizeof(texts) - len, "%s\n",
				 status->warnings[i]->text);
	}
	return texts;
}

struct answer harness_request_numbered(struct harness *h, enum request_type type, const char *id,
				       uint64_t number)
{
	static uint32_t client;
	struct request request = { .type = type, .client = ++client };

	if (type == REQUEST_STATUS) {
		request.status.with_peers = request.status.with_blocks = true;
		request.status.with_pods = true;
	} else if (*id) {
		request.pod.number = number;
		snprintf(request.pod.container_id, sizeof(request.pod.container_id), "%s", id);
		snprintf(request.pod.ifname, sizeof(request.pod.ifname), "eth0");
	}
	h->n_answers = 0;
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return h->answer;
}

struct answer harness_request(struct harness *h, enum request_type type, const char *id)
{
	static uint64_t number = 1000;

	return harness_request_numbered(h, type, id, ++number);
}

const Weft__Local__Answer *harness_message(const struct harness *h)
{
	static const Weft__Local__Answer none = WEFT__LOCAL__ANSWER__INIT;

	return h->answer.type == ANSWER_WITH_MESSAGE ? h->answer.message : &none;
}

const Weft__Local__Status *harness_status(struct harness *h)
{
	(void)harness_request(h, REQUEST_STATUS, "");
	return harness_message(h)->status;
}

void harness_agree(struct harness *h, const struct access_entry *entry, bool withdraws)
{
	struct command command = { .op = COMMAND_ACCESS, .access = { *entry, withdraws } };
	struct request request = { REQUEST_AGREE, .client = 77, .command = &command };

	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

enum answer_code harness_set(struct harness *h, enum setting_id id, uint32_t value)
{
	struct request request = { REQUEST_SET, .client = 77, .set = { id, value } };

	h->n_answers = 0;
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	harness_wait(h, 1);
	return h->answer.code;
}
