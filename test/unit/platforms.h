/* SPDX-License-Identifier: Apache-2.0 */
/* The test plays weft-kube and tells a core (doors.h) about Kubernetes: its nodes, which are this
 * one and others from number 11 on, and its shared store. */
#pragma once

#include "core/api/status.h"
#include "core/private.h"
#include "doors.h"

static const struct uuid cluster = { { 7 } };

static inline void tell(struct door *door, const struct k8s_news *news)
{
	struct request request = { .type = REQUEST_K8S, .client = 3, .k8s = news };

	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

/* Time passes in one go, then weft-kube says that nothing is new. */
static inline void wait(struct door *door, int64_t ms)
{
	door->now = instant_add_ms(door->now, ms);
	tell(door, &(struct k8s_news){ 0 });
}

static inline struct k8s_node node_of(unsigned number)
{
	struct k8s_node node = { .ip = 0xc0000200 + number };

	snprintf(node.name, sizeof(node.name), "node-%u", number);
	snprintf(node.ref, sizeof(node.ref), "ref-of-%u", number);
	return node;
}

/* This node, and n others from this number on. */
static inline void tell_nodes(struct door *door, uint64_t list, unsigned first, unsigned n)
{
	struct k8s_node nodes[40] = { node_of(DOOR_SELF) };
	struct k8s_news news = {
		.list = list, .first = true, .last = true, .n = n + 1, .nodes = nodes
	};

	REQUIRE(n < 40);
	for (unsigned i = 0; i < n; i++)
		nodes[i + 1] = node_of(first + i);
	tell(door, &news);
}

static inline void tell_gone(struct door *door, uint64_t list, const char *name)
{
	struct k8s_node node = { .gone = true };
	struct k8s_news news = { .list = list, .n = 1, .nodes = &node };

	snprintf(node.name, sizeof(node.name), "%s", name);
	tell(door, &news);
}

/* The API server, which answers at once. */
static struct fake_api {
	struct call_answer ledger, lease; /* as a read finds them; no revision: absent */
	struct call_answer answers[2];
	struct ledger value;
	struct arena arena;
	unsigned n_writes, n_calls[CALL_WRITE_LEASE + 1];
	unsigned failing, silent; /* a bit for each call_type; a silent call still acts */
} api;

static inline void api_touch(struct call_answer *object)
{
	snprintf(object->revision.text, sizeof(object->revision.text), "%u", ++api.n_writes);
}

static inline enum call_result api_write(struct call_answer *object, const struct store_call *call)
{
	if (strcmp(object->revision.text, call->replaces.text) != 0)
		return CALL_CHANGED;
	api_touch(object);
	snprintf(object->holder, sizeof(object->holder), "node-5");
	if (object == &api.lease)
		return CALL_DONE;
	object->head = call->head;
	ledger_done(&api.value);
	REQUIRE(ledger_load_rows(&api.value, 0, call->head.version, &call->rows));
	arena_reset(&api.arena);
	ledger_all_rows(&api.value, &api.arena, &object->rows);
	return CALL_DONE;
}

static inline const struct call_answer *api_serve(const struct store_call *call)
{
	bool of_lease = call->type >= CALL_READ_LEASE;
	struct call_answer *object = of_lease ? &api.lease : &api.ledger;
	struct call_answer *answer = &api.answers[of_lease];
	enum call_result result = api.failing >> call->type & 1 ? CALL_FAILED : CALL_DONE;

	api.n_calls[call->type]++;
	if (result && (call->type == CALL_WRITE_LEDGER || call->type == CALL_WRITE_LEASE))
		result = api_write(object, call);
	*answer = *object;
	answer->id = call->id;
	answer->result = result;
	snprintf(answer->text, sizeof(answer->text), "connection refused");
	return api.silent >> call->type & 1 ? NULL : answer;
}

static inline void offer_store(struct door *door)
{
	tell(door, &(struct k8s_news){ .takes_calls = true });
}

/* Number 11 has the Lease, and keeps a ledger of this cluster there. */
static inline void offer_kept_store(struct door *door, struct uuid of)
{
	api.ledger.head = (struct ledger_head){ of, uid_of(11), "node-11",
						1,  1,          door->ledger.config.term_pk };
	snprintf(api.lease.holder, sizeof(api.lease.holder), "node-11");
	api_touch(&api.ledger);
	api_touch(&api.lease);
	offer_store(door);
}

static inline bool created(const struct door *door)
{
	return ledger_is_leader(core_inspect_view(door->core), &door->settings.uid);
}

static inline void start(struct door *door, unsigned lost_stores)
{
	ledger_done(&api.value);
	arena_done(&api.arena);
	api = (struct fake_api){ 0 };
	arena_init(&api.arena, ARENA_UNLIMITED);
	door_init(door);
	door->serve = api_serve;
	door->settings.new_cluster = cluster;
	door->settings.k8s = true;
	door->lost_stores = lost_stores;
	door_start(door);
}

static inline void start_among(struct door *door, unsigned others)
{
	start(door, 0);
	tell_nodes(door, 5, 11, others);
}

static inline void start_alone(struct door *door)
{
	start_among(door, 0);
	offer_store(door);
	CHECK(created(door));
}
