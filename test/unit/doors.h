/* SPDX-License-Identifier: Apache-2.0 */
/* One core through its door, among peers that the test plays: they greet, tell of members and show
 * a ledger that the test keeps with ledgers.h. Files are stored and pods are wired at once. What
 * the core asked for stays here until door_forget(). It is number 5 and runs at endpoint_of(5). */
#pragma once

#include "base/xalloc.h"
#include "core/core.h"
#include "core/member/private.h"
#include "core/private.h"
#include "inspect.h"
#include "ledgers.h"
#include "record_copy.h"
#include "want_lists.h"
#include "wire/disk/disk.h"
#include "wire/peer/peer.h"

enum { DOOR_SELF = 5, DOOR_MEMBERS_MAX = 16, DOOR_ALL_STORES = (1 << STORE_FILE_COUNT) - 1 };

struct door_sent {
	uint32_t conn;
	struct message message; /* of a DELTA: see below; the rows of a FEED are gone */
	size_t n_members;
	struct member_update members[DOOR_MEMBERS_MAX];
};

struct door_dial {
	uint32_t conn;
	struct endpoint to;
};

struct door {
	struct core *core;
	struct instant now;
	int64_t wall_offset_ms;
	struct config settings;
	struct ledger ledger;    /* what the peers show */
	uint32_t accepted;       /* the last link that a peer dialled */
	uint64_t key_id;         /* of the peers' handshakes */
	unsigned refused_stores; /* a bit for each store_file whose disk is full */
	unsigned lost_stores;    /* likewise for each that cannot be read at the start */
	bool refuse_wires, refuse_unwires;
	bool slow_kernel; /* the test answers wires and unwires itself */
	bool no_address;  /* yet, at the next start */
	size_t n_routes;  /* that the kernel has at the next start */
	const struct found_route *routes;
	uint32_t slow; /* the link whose peer reads nothing; all others read at once */
	const struct call_answer *(*serve)(const struct store_call *call); /* NULL: no answer */
	void (*overhear)(uint32_t conn,
			 const struct message *message); /* each, while it is whole */

	size_t n_sent, n_dials, n_stores, n_forwards, n_wires, n_unwires, n_answers;
	size_t n_new_identities;
	size_t n_records[STORE_FILE_COUNT]; /* in each file now */
	struct door_sent *sent;             /* owned; the first 256 */
	struct door_dial dials[64];
	enum store_file stores[64]; /* which file, in order */
	struct forward forward;     /* the last one */
	struct want_peers listed;   /* its peers */
	struct forward pods;        /* only the wanted pods: their array is owned */
	struct answer answer;       /* the last one; what it points to lives until the next step */
	struct k8s_answer k8s;      /* the last that there was */
	struct attach_pod wire;     /* likewise */
	uint64_t question;          /* the first in the last answer; 0: none */
	uint32_t hung_up[64];
	size_t n_hung_up, n_saved;
	struct record saved[256]; /* of all logs but leader.log, for the next life */
	struct arena saved_arena; /* what they point to */
	struct filter filter;     /* the last one */
	bool wired_unfiltered;    /* a WIRE came before the FILTER of its step */
	char said[8192];          /* decisions, each with a newline */
	unsigned n_errors;        /* of them, since the beginning */
};

static inline void door_step(struct door *door, struct event event);

/* ---- what it asked for */

static inline void door_forget(struct door *door)
{
	door->n_sent = door->n_dials = door->n_stores = door->n_forwards = 0;
	door->n_wires = door->n_unwires = door->n_answers = door->n_hung_up = 0;
	door->said[0] = '\0';
}

static inline struct member_update door_decoded(struct member_update update)
{
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	CHECK(member_codec.decode(update.raw, &arena, &update.body, NULL));
	arena_done(&arena);
	return update;
}

static inline void door_keep_sent(struct door *door, const struct action *action)
{
	const struct message *message = action->send.message;
	struct door_sent *sent = &door->sent[door->n_sent];

	if (door->overhear)
		door->overhear(action->send.conn, message);
	if (door->n_sent == 256)
		return;
	door->n_sent++;
	sent->conn = action->send.conn;
	sent->message = *message;
	sent->n_members = 0;
	if (message->type == MESSAGE_DELTA)
		for (size_t i = 0; i < message->delta.n_members && i < DOOR_MEMBERS_MAX; i++)
			sent->members[sent->n_members++] = door_decoded(message->delta.members[i]);
}

static inline const void *door_copy(const void *old, const void *items, size_t size)
{
	free((void *)(uintptr_t)old);
	return xmemdup(items ? items : "", size);
}

static inline void door_keep_forward(struct door *door, const struct forward *forward)
{
	door->n_forwards++;
	if (!forward->peers_only) {
		door->pods.n_pods = forward->n_pods;
		door->pods.pods = door_copy(door->pods.pods, forward->pods,
					    forward->n_pods * sizeof(*forward->pods));
	}
	door->forward = *forward;
	door->forward.pods = NULL;
	want_peers_done(&door->listed);
	door->listed = want_peers_of(forward);
}

/* `wire` is NULL for an UNWIRE. */
static inline void door_keep_pod(struct door *door, const char *host_if,
				 const struct attach_pod *wire)
{
	struct want_pod *pods = (struct want_pod *)(uintptr_t)door->pods.pods;
	size_t *n = &door->pods.n_pods;

	for (size_t i = 0; i < *n; i++)
		if (strcmp(pods[i].host_if, host_if) == 0)
			pods[i] = pods[--*n];
	if (!wire)
		return;
	door->pods.pods = pods = xrealloc(pods, ++*n, sizeof(*pods));
	pods[*n - 1] = attach_pod_want(wire);
}

static inline bool door_refuses(const struct door *door, enum store_file file)
{
	return (door->refused_stores & (1u << file)) != 0;
}

static inline void door_lose_policy_log(struct door *door)
{
	size_t n = 0;

	for (size_t i = 0; i < door->n_saved; i++)
		if (door->saved[i].type != RECORD_OBJECT && door->saved[i].type != RECORD_POLICY)
			door->saved[n++] = door->saved[i];
	door->n_saved = n;
}

static inline void door_keep_store(struct door *door, const struct action *action)
{
	if (door->n_stores < 64)
		door->stores[door->n_stores++] = action->store.file;
	if (door_refuses(door, action->store.file))
		return;
	if (action->store.replace)
		door->n_records[action->store.file] = 0;
	if (action->store.replace && action->store.file == STORE_POLICY)
		door_lose_policy_log(door);
	door->n_records[action->store.file] += action->store.n;
	for (size_t i = 0; i < action->store.n && door->n_saved < 256; i++)
		if (action->store.records[i].type != RECORD_LEADER)
			door->saved[door->n_saved++] =
				record_copy(&door->saved_arena, action->store.records[i]);
}

static inline void door_keep(struct door *door, const struct action *action)
{
	size_t len = strlen(door->said);

	if (action->type == ACTION_SEND)
		door_keep_sent(door, action);
	else if (action->type == ACTION_DIAL && door->n_dials < 64)
		door->dials[door->n_dials++] =
			(struct door_dial){ action->dial.conn, action->dial.to };
	else if (action->type == ACTION_STORE)
		door_keep_store(door, action);
	else if (action->type == ACTION_HANGUP && door->n_hung_up < 64)
		door->hung_up[door->n_hung_up++] = action->hangup.conn;
	else if (action->type == ACTION_FORWARD)
		door_keep_forward(door, action->forward);
	else if (action->type == ACTION_TRACE) {
		snprintf(door->said + len, sizeof(door->said) - len, "%s\n", action->trace.text);
		door->n_errors += action->trace.level == TRACE_ERR;
	} else if (action->type == ACTION_DIE)
		snprintf(door->said + len, sizeof(door->said) - len, "dies: %s\n", action->die);
	else if (action->type == ACTION_ANSWER) {
		door->answer = *action->answer;
		if (action->answer->k8s)
			door->k8s = *action->answer->k8s;
		door->question = action->answer->k8s && door->k8s.n_questions
					 ? door->k8s.questions[0].id
					 : 0;
		door->n_answers++;
	} else if (action->type == ACTION_ATTACH)
		door->wire = *action->wire;
	if (action->type == ACTION_ATTACH)
		door_keep_pod(door, action->wire->host_if, action->wire);
	if (action->type == ACTION_DETACH)
		door_keep_pod(door, action->detach.host_if, NULL);
	door->n_new_identities += action->type == ACTION_NEW_IDENTITY;
	door->n_wires += action->type == ACTION_ATTACH;
	door->n_unwires += action->type == ACTION_DETACH;
}

/* The event that answers an action at once; EVENT_TYPE_COUNT: none does. */
static inline struct event door_answer(const struct door *door, const struct action *action)
{
	if (action->type == ACTION_SEND && action->send.conn != door->slow)
		return (struct event){ .type = EVENT_CONN_WRITABLE,
				       .conn.conn = action->send.conn };
	if (action->type == ACTION_STORE)
		return (struct event){
			.type = EVENT_STORED,
			.stored = { .tag = action->store.tag,
				    .error = door_refuses(door, action->store.file) ? 28 : 0,
				    .text = "no space left" }
		};
	if (action->type == ACTION_CALL)
		return (struct event){ .type = EVENT_CALLED, .called = door->serve(action->call) };
	if (action->type == ACTION_ATTACH && !door->slow_kernel)
		return (struct event){ .type = EVENT_POD_ATTACHED,
				       .pod = { .job = action->wire->job,
						.error = door->refuse_wires ? 17 : 0,
						.text = "eth0 exists" } };
	if (action->type == ACTION_DETACH && !door->slow_kernel)
		return (struct event){ .type = EVENT_POD_DETACHED,
				       .pod = { .job = action->detach.job,
						.error = door->refuse_unwires ? 1 : 0,
						.text = "not permitted" } };
	return (struct event){ .type = EVENT_TYPE_COUNT };
}

/* Actions are copied out first: what answers them is itself a step. */
static inline void door_step(struct door *door, struct event event)
{
	const struct actions *actions;
	struct event *answers;
	bool wired = false, has_report = false;
	size_t n = 0;

	event.now = door->now;
	event.wall_offset_ms = door->wall_offset_ms;
	actions = core_step(door->core, &event);
	answers = xcalloc(actions->n + 1, sizeof(*answers));
	for (size_t i = 0; i < actions->n; i++) {
		door_keep(door, &actions->items[i]);
		wired |= actions->items[i].type == ACTION_ATTACH;
		has_report |= actions->items[i].type == ACTION_ANSWER && door->answer.trace;
		if (actions->items[i].type == ACTION_FILTER) {
			door->filter = *actions->items[i].filter;
			door->wired_unfiltered |= wired;
		}
		answers[n] = door_answer(door, &actions->items[i]);
		n += answers[n].type != EVENT_TYPE_COUNT;
	}
	/* Another step would free a trace's report before the test has read it. */
	for (size_t i = 0; i < n && !has_report; i++)
		door_step(door, answers[i]);
	free(answers);
}

/* ---- its life */

static inline void door_init(struct door *door)
{
	*door = (struct door){ .now = { .ms = 5000 }, .ledger = ledger_of(20) };
	door->sent = xcalloc(256, sizeof(*door->sent));
	door->core = core_new();
	arena_init(&door->saved_arena, ARENA_UNLIMITED);
	door->settings = (struct config){
		.uid = uid_of(DOOR_SELF),
		.sign_key = sign_key_of(DOOR_SELF),
		.member_codec = &member_codec,
		.query_codec = &query_codec,
		.unpack_policies = packed_policies_decode,
		.incarnation = 3,
		.nonce = 7,
		.seed = 1,
		.boot = boot_of(DOOR_SELF),
		.vtep_mac = { { 2, 0, 0, 0, 0, DOOR_SELF } },
		.name = "node-5",
		.facts.agent_version = "test",
		.range = { .ip = 0x0a200000, .len = 20 },
		.block_len = 26,
		.port = 6785,
		.vxlan_port = 6785,
		.first_blocks = 1,
		.policy_off = true, /* enforcers.h and slices.h switch it on */
		.keys = { 1, { KEY_ID_NONE } },
	};
}

/* Will create a cluster of its own, as its only leader. */
static inline void door_init_alone(struct door *door)
{
	door_init(door);
	door->settings.init = true;
	memcpy(door->settings.term_seed, sign_key_of(TERM_KEY).seed, 32);
	door->settings.new_cluster.b[0] = 0xc1;
}

static inline void door_end_life(struct door *door)
{
	char text[256] = "";

	CHECK(core_inspect_sound(door->core, text));
	CHECK_STR(text, "");
	core_free(door->core);
}

static inline void door_done(struct door *door)
{
	door_end_life(door);
	ledger_done(&door->ledger);
	free(door->sent);
	arena_done(&door->saved_arena);
	want_peers_done(&door->listed);
	free((void *)(uintptr_t)door->pods.pods);
}

/* Before its start: it was in this cluster before, so it accepts the ledger from any peer. */
static inline void door_was_member(struct door *door)
{
	struct record record = { .type = RECORD_NODE };

	record.node.cluster = door->ledger.config.cluster;
	record.node.term = door->ledger.config.term;
	record.node.term_pk = door->ledger.config.term_pk;
	record.node.range = door->settings.range;
	record.node.block_len = BLOCK_LEN;
	door_step(door, (struct event){ .type = EVENT_SAVED, .saved = &record });
}

static inline void door_start(struct door *door)
{
	struct start start = {
		.settings = &door->settings,
		.n_routes = door->n_routes,
		.routes = door->routes,
		.underlay = { .have = !door->no_address,
			      .ip = ip_from4(0xc0000200 + DOOR_SELF),
			      .ifindex = 2,
			      .dev = "eth0",
			      .mtu = 1500,
			      .text = "it reaches the peers" },
	};

	for (size_t file = 0; file < STORE_FILE_COUNT; file++)
		start.store_lost[file] = (door->lost_stores & (1u << file)) != 0;
	door_step(door, (struct event){ .type = EVENT_START, .start = &start });
}

/* The process was killed; its next life reads what this one stored, and starts. */
static inline void door_again(struct door *door)
{
	struct door *dead = xmemdup(door, sizeof(*door));

	door_end_life(dead);
	door->core = core_new();
	door->settings.incarnation++;
	door->settings.nonce++;
	door_forget(door);
	door->n_saved = 0;
	for (size_t i = 0; i < dead->n_saved; i++) {
		door->saved[door->n_saved++] = dead->saved[i];
		door_step(door, (struct event){ .type = EVENT_SAVED, .saved = &dead->saved[i] });
	}
	free(dead);
	door_start(door);
}

/* Nothing but time passes, and each deadline in it is kept. */
static inline void door_wait(struct door *door, int64_t ms)
{
	struct instant until = instant_add_ms(door->now, ms);

	for (;;) {
		struct instant at = core_deadline(door->core);

		if (instant_after(at, until))
			break;
		if (instant_after(at, door->now))
			door->now = at;
		door_step(door, (struct event){ .type = EVENT_TIME });
	}
	door->now = until;
	door_step(door, (struct event){ .type = EVENT_TIME });
}

/* ---- peers */

static inline void door_hear(struct door *door, uint32_t conn, const struct message *message)
{
	door_step(door, (struct event){ .type = EVENT_CONN_MESSAGE,
					.conn = { .conn = conn, .message = message } });
}

static inline struct hello door_hello_of(const struct door *door, unsigned number)
{
	struct hello hello = {
		.uid = uid_of(number),
		.incarnation = 1,
		.nonce = 100 * number,
		.listen = endpoint_of(number),
		.tunnel_port = door->settings.vxlan_port,
		.range = door->settings.range,
		.block_len = 26,
		.want = CONN_WANT_LOW,
		.agent_version = "test",
	};

	snprintf(hello.name, sizeof(hello.name), "node-%u", number);
	return hello;
}

static inline void door_greet(struct door *door, uint32_t conn, struct hello hello)
{
	struct event event = { EVENT_CONN_SECURED, .conn = { conn, .key_id = door->key_id } };

	door_step(door, event);
	door_hear(door, conn, &(struct message){ .type = MESSAGE_HELLO, .hello = hello });
}

/* A peer dials; returns the link. */
static inline uint32_t door_accept(struct door *door, struct hello hello)
{
	uint32_t conn = CONN_ACCEPTED_BIT | ++door->accepted;
	struct endpoint from = hello.listen;

	from.port = 999; /* who dials does not come from where it listens */
	door_step(door, (struct event){ .type = EVENT_CONN_ACCEPTED,
					.conn = { .conn = conn, .from = from } });
	door_greet(door, conn, hello);
	return conn;
}

/* A peer answers the link that the core dialled. */
static inline void door_reach(struct door *door, uint32_t conn, struct hello hello)
{
	door_step(door, (struct event){ .type = EVENT_CONN_CONNECTED, .conn.conn = conn });
	door_greet(door, conn, hello);
}

static inline void door_close(struct door *door, uint32_t conn)
{
	door_step(door, (struct event){ .type = EVENT_CONN_CLOSED,
					.conn = { .conn = conn, .reason = "reset" } });
}

static inline struct member_update door_member_of(unsigned number, uint64_t incarnation,
						  uint64_t version)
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

/* As its origin would. Without an epoch the body gets that of the row which the core shows. */
static inline void door_sign(const struct door *door, struct member_update *update,
			     struct arena *arena)
{
	const struct ledger *view = core_inspect_view(door->core);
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

static inline void door_tell(struct door *door, uint32_t conn, struct member_update update)
{
	struct message message = { .type = MESSAGE_DELTA,
				   .delta = { .n_members = 1, .members = &update } };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	door_sign(door, &update, &arena);
	door_hear(door, conn, &message);
	arena_done(&arena);
}

/* All that the ledger has, or what is newer than `after`. */
static inline void door_show(struct door *door, uint32_t conn, uint64_t after)
{
	struct message message = { .type = MESSAGE_FEED };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	sign_as_leader(&door->ledger);
	do {
		ledger_feed_next(&door->ledger, after, after, 16384, &arena, &message.feed);
		after = message.feed.cursor;
		door_hear(door, conn, &message);
	} while (!message.feed.complete);
	arena_done(&arena);
}

/* A PING which says that the peer has our ledger and our records. */
static inline void door_agree(struct door *door, uint32_t conn)
{
	struct ping ping = { .ledger_version = door->core->node.view.version,
			     .ledger_digest = door->core->node.view.digest,
			     .members_digest = door->core->member.members.digest };

	door_hear(door, conn, &(struct message){ .type = MESSAGE_PING, .ping = ping });
}

/* These numbers get a row if they have none, and the core is shown the ledger. */
static inline void door_attach(struct door *door, uint32_t conn, unsigned first, unsigned last)
{
	for (unsigned number = first; number <= last; number++)
		if (!row_by_number(&door->ledger, number))
			must(&door->ledger, attach_of(number, door_hello_of(door, number).name));
	door_show(door, conn, core_inspect_view(door->core)->version);
}

/* A peer dials a core that is the leader, and attaches there; returns the link. */
static inline uint32_t door_join(struct door *door, unsigned number)
{
	struct hello hello = door_hello_of(door, number);
	struct message message = { .type = MESSAGE_COMMAND,
				   .command = attach_of(number, hello.name) };
	uint32_t conn = door_accept(door, hello);

	door_hear(door, conn, &message);
	return conn;
}

/* The last message of this type over this link; NULL: none since door_forget(). */
static inline const struct door_sent *door_sent(const struct door *door, uint32_t conn,
						enum message_type type)
{
	for (size_t i = door->n_sent; i-- > 0;)
		if (door->sent[i].conn == conn && door->sent[i].message.type == type)
			return &door->sent[i];
	return NULL;
}

/* How many of this type, over whichever link. */
static inline size_t door_count_sent(const struct door *door, enum message_type type)
{
	size_t n = 0;

	for (size_t i = 0; i < door->n_sent; i++)
		n += door->sent[i].message.type == type;
	return n;
}

static inline const char *door_bye_text(const struct door *door, uint32_t conn)
{
	const struct door_sent *bye = door_sent(door, conn, MESSAGE_BYE);

	REQUIRE(bye != NULL);
	return bye->message.bye.text;
}

static inline bool door_said(const struct door *door, const char *words)
{
	return strstr(door->said, words) != NULL;
}

/* A runtime that asks once more does so with the same number. */
static inline struct answer door_ask_numbered(struct door *door, enum request_type type,
					      const char *id, uint64_t number)
{
	static uint32_t client;
	struct request request = { .type = type, .client = ++client, .pod.number = number };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "%s", id);
	snprintf(request.pod.ifname, sizeof(request.pod.ifname), "eth0");
	door->n_answers = 0;
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return door->answer;
}

static inline struct answer door_ask(struct door *door, enum request_type type, const char *id)
{
	static uint64_t number = 1000;

	return door_ask_numbered(door, type, id, ++number);
}

/* `weftctl set`. The result is valid if the core is a leader that stores at once. */
static inline enum answer_code door_set(struct door *door, enum setting_id id, uint32_t value)
{
	struct request request = { REQUEST_SET, .client = 77, .set = { id, value } };

	door->n_answers = 0;
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	door_wait(door, 1);
	return door->answer.code;
}
