/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The main loop of weft-etcd, which reads and writes the ledger and the leader's lease on the
 * agent's behalf. Each call from the agent becomes one etcd transaction. If an etcd server (a
 * "member") fails or is slow, the transaction is also sent to the next one.
 */
#include "kube/etcd.h"

#include <inttypes.h>

#include "base/array.h"
#include "kube/api.h"
#include "kube/call.h"
#include "kube/push.h"
#include "wire/k8s/etcd.h"

enum {
	NEXT_MEMBER_MS = 500,
	AGAIN_MS = 1000, /* the retry interval once every member has been tried */
	TRIES_MAX = URL_LIST_MAX + CALL_REQUEST_MS / AGAIN_MS,
	/* How often we send the agent an empty update. The agent tracks the time since our last
	 * update to tell whether weft-etcd is running. */
	TICK_MS = 1000,
	TXN_COUNT = 2, /* one transaction for the ledger, and one for the lease */
};

struct txn {
	bool open;
	struct kube_call call;
	struct arena arena; /* storage for this struct's strings */
	const char *prefix, *revision, *body;
	size_t n_keys; /* the number of keys expected in the response */
	size_t first_member, n_tries, n_running;
	int64_t next_ms, until_ms;
	char *failure;
	size_t failure_rank;
};

struct etcd {
	const struct url_list *members;
	size_t preferred;
	struct api api; /* the HTTP client, with a slot for each attempt of each transaction */
	struct push push;
	struct txn txns[TXN_COUNT];
};

static size_t slot_of(const struct etcd *etcd, const struct txn *txn, size_t attempt)
{
	return attempt * TXN_COUNT + (size_t)(txn - etcd->txns);
}

static void stop_requests(struct etcd *etcd, struct txn *txn)
{
	txn->open = false;
	for (size_t i = 0; i < TRIES_MAX; i++)
		api_stop(&etcd->api, slot_of(etcd, txn, i));
}

static void encode_txn(struct txn *txn, const Weft__Local__Call *call, const char *node)
{
	bool has_value = call->type == WEFT__LOCAL__CALL__TYPE__READ_LEDGER ||
			 call->type == WEFT__LOCAL__CALL__TYPE__WRITE_LEDGER;
	size_t n = has_value ? ETCD_KEY_COUNT : ETCD_VALUE;
	struct bytes values[ETCD_KEY_COUNT] = { 0 };

	if (!call_writes(&txn->call)) {
		txn->n_keys = n;
		txn->body = etcd_read_encode(txn->prefix, n, &txn->arena);
		return;
	}
	/* Each write stores a unique revision string. If the response contains that string, we know
	 * that our write took effect rather than another node's. The call's random ID serves as the
	 * revision. */
	txn->revision = arena_printf(&txn->arena, "%016" PRIx64, call->id);
	values[ETCD_REVISION] = bytes_of(txn->revision);
	values[ETCD_HEAD] = bytes_of(has_value ? call->head : node);
	if (has_value)
		values[ETCD_VALUE] = call_compress_value(call->value, &txn->arena);
	txn->call.stored_bytes = (uint32_t)values[ETCD_VALUE].len;
	txn->n_keys = 1;
	txn->body = etcd_write_encode(txn->prefix, call->replaces, values, n, &txn->arena);
}

static void open_txn(void *arg, const Weft__Local__Call *call)
{
	struct etcd *etcd = arg;
	bool of_lease = call_is_of_lease(call->type);
	struct txn *txn = &etcd->txns[of_lease];

	if (!call_is_valid(call))
		return;
	stop_requests(etcd, txn);
	arena_done(&txn->arena);
	*txn = (struct txn){ .open = true,
			     .call = { call->id, call->type },
			     .first_member = etcd->preferred,
			     .until_ms = talk_now_ms() + CALL_REQUEST_MS };
	arena_init(&txn->arena, ARENA_UNLIMITED);
	txn->prefix = arena_printf(&txn->arena, "/weft/%s/%s", etcd->api.context->namespace,
				   of_lease ? "lease" : "ledger");
	encode_txn(txn, call, etcd->push.agent.name);
}

/* Sends the transaction's result to the agent. `stored` is NULL if it failed. */
static void answer_agent(struct etcd *etcd, struct txn *txn, struct k8s_stored *stored)
{
	Weft__Local__Called to = WEFT__LOCAL__CALLED__INIT;

	to.id = txn->call.id;
	to.type = txn->call.type;
	to.stored_bytes = txn->call.stored_bytes;
	if (!stored) {
		to.text = txn->failure;
	} else if (txn->revision && strcmp(txn->revision, stored->version) != 0) {
		to.result = WEFT__LOCAL__CALLED__RESULT__CHANGED;
	} else {
		to.result = WEFT__LOCAL__CALLED__RESULT__DONE;
		to.revision = stored->version;
		if (call_is_of_lease(to.type))
			to.holder = stored->holder;
		else
			to.head = stored->head;
		if (stored->value.len > 0)
			to.value = call_expand_value(stored->value, &txn->arena);
	}
	txn->open = false;
	push_result(&etcd->push, &to);
}

static const char *explain_reply(const struct context *context, const struct reply *reply,
				 struct arena *arena)
{
	const char *files[] = { context->ca_file, context->cert_file, context->key_file };
	size_t n_files = api_has_client_cert(context) ? ARRAY_SIZE(files) : 1;
	char text[KUBE_TEXT_MAX + 1];

	if (reply->end == REPLY_ANSWERED) {
		etcd_error_decode(reply->body, text);
		return arena_printf(arena, "%s (HTTP %u)", text, reply->code);
	}
	for (size_t i = 0; i < n_files; i++) {
		ssize_t n = files[i] ? api_read_file(files[i], text, 1) : 0;

		if (n < 0)
			return arena_printf(arena, "weft-etcd cannot read %s: %s", files[i],
					    strerror((int)-n));
	}
	if (reply->end == REPLY_NO_CA)
		return arena_printf(arena, "%s holds no certificate", context->ca_file);
	return *reply->text ? reply->text : "no complete answer in time";
}

static void on_reply(void *arg, size_t slot, const struct reply *reply)
{
	struct etcd *etcd = arg;
	struct txn *txn = &etcd->txns[slot % TXN_COUNT];
	size_t member = (txn->first_member + slot / TXN_COUNT) % etcd->members->n;
	/* Report the most useful error: one from etcd itself is better than a connection error.
	 * Ties go to the first member, so that the same problem always yields the same text. */
	size_t rank = member + (reply->end == REPLY_ANSWERED ? 0 : URL_LIST_MAX);
	struct k8s_stored stored;
	struct err err = { 0 };

	txn->n_running--;
	if (!txn->open)
		return;
	if (request_succeeded(reply) &&
	    etcd_stored_decode(reply->body, txn->n_keys, &txn->arena, &stored, &err) == 0) {
		etcd->preferred = member;
		answer_agent(etcd, txn, &stored);
		return;
	}
	if (txn->n_tries < etcd->members->n)
		txn->next_ms = 0;
	if (txn->failure && rank >= txn->failure_rank)
		return;
	txn->failure_rank = rank;
	txn->failure = arena_printf(
		&txn->arena, "etcd at %s: %s %s: %s", etcd->members->urls[member],
		txn->revision ? "write" : "read", txn->prefix,
		err.code ? err.text : explain_reply(etcd->api.context, reply, &txn->arena));
	txn->failure[strnlen(txn->failure, KUBE_TEXT_MAX)] = '\0';
}

/* Starts the next attempt or gives up, as appropriate. We retry even a member whose response is
 * still outstanding: if it forwarded our request to a dead etcd leader, it will never respond. */
static void run_txn(struct etcd *etcd, struct txn *txn, int64_t now_ms)
{
	size_t member = (txn->first_member + txn->n_tries) % etcd->members->n;
	struct request request = { .method = "POST",
				   .url = etcd->members->urls[member],
				   .path = ETCD_TXN_PATH,
				   .body = txn->body,
				   .type = "application/json",
				   .answer_max = KUBE_ANSWER_MAX,
				   .limit_ms = txn->until_ms - now_ms };

	if (!txn->open) {
		stop_requests(etcd, txn);
	} else if (txn->n_running == 0 &&
		   (txn->n_tries >= etcd->members->n || request.limit_ms <= 0)) {
		answer_agent(etcd, txn, NULL);
	} else if (now_ms >= txn->next_ms) {
		txn->next_ms =
			now_ms + (txn->n_tries + 1 < etcd->members->n ? NEXT_MEMBER_MS : AGAIN_MS);
		if (request.limit_ms <= 0 || txn->n_tries == TRIES_MAX)
			return;
		txn->n_running++;
		api_start(&etcd->api, slot_of(etcd, txn, txn->n_tries++), &request);
	}
}

void etcd_serve(const struct context *context, const struct url_list *members, const char *socket)
{
	static const struct push_owner push_owner = { .call = open_txn };
	static const struct api_owner api_owner = { .ended = on_reply };
	static const struct push_input no_news = { .common = { .failure = "", .jwt = "" } };
	struct etcd etcd = {
		.members = members,
		.push = { socket, context->log, &push_owner, &etcd, .wait_fd = -1,
			  .calls_only = true },
	};
	int64_t tick_ms = 0, wake_ms;

	api_init(&etcd.api, context, (size_t)TXN_COUNT * TRIES_MAX, &api_owner, &etcd);
	for (;;) {
		api_run(&etcd.api);
		push_fetch_call(&etcd.push);
		if (talk_now_ms() >= tick_ms) {
			push_update(&etcd.push, &no_news);
			tick_ms = talk_now_ms() + TICK_MS;
		}
		wake_ms = tick_ms;
		for (struct txn *txn = etcd.txns; txn < etcd.txns + TXN_COUNT; txn++) {
			run_txn(&etcd, txn, talk_now_ms());
			if (txn->open && txn->next_ms < wake_ms)
				wake_ms = txn->next_ms;
		}
		api_wait(&etcd.api, etcd.push.wait_fd, -1, wake_ms - talk_now_ms());
	}
}
