/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/fake_kube.h"

void fake_kube_send(struct harness *h, const struct k8s_news *news)
{
	struct request request = { .type = REQUEST_K8S, .client = 3, .k8s = news };

	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

void fake_kube_wait(struct harness *h, int64_t ms)
{
	h->now = instant_add_ms(h->now, ms);
	fake_kube_send(h, &(struct k8s_news){ 0 });
}

struct k8s_node node_of(unsigned number)
{
	struct k8s_node node = { .ip = 0xc0000200 + number };

	snprintf(node.name, sizeof(node.name), "node-%u", number);
	snprintf(node.ref, sizeof(node.ref), "ref-of-%u", number);
	return node;
}

void fake_kube_send_nodes(struct harness *h, uint64_t list, unsigned first, unsigned n)
{
	struct k8s_node nodes[40] = { node_of(SELF) };
	struct k8s_news news = {
		.list = list, .first = true, .last = true, .n = n + 1, .nodes = nodes
	};

	REQUIRE(n < 40);
	for (unsigned i = 0; i < n; i++)
		nodes[i + 1] = node_of(first + i);
	fake_kube_send(h, &news);
}

void fake_kube_delete_node(struct harness *h, uint64_t list, const char *name)
{
	struct k8s_node node = { .gone = true };
	struct k8s_news news = { .list = list, .n = 1, .nodes = &node };

	snprintf(node.name, sizeof(node.name), "%s", name);
	fake_kube_send(h, &news);
}

struct fake_api api;

void api_touch(struct call_answer *object)
{
	snprintf(object->revision.text, sizeof(object->revision.text), "%u", ++api.n_writes);
}

enum call_result api_write(struct call_answer *object, const struct store_call *call)
{
	if (strcmp(object->revision.text, call->replaces.text) != 0)
		return CALL_CHANGED;
	api_touch(object);
	snprintf(object->holder, sizeof(object->holder), "node-5");
	if (object == &api.lease)
		return CALL_DONE;
	object->head = call->head;
	ledger_done(&api.value);
	api.value.codec = &rows_codec;
	REQUIRE(ledger_load_rows(&api.value, 0, call->head.version, &call->rows));
	arena_reset(&api.arena);
	ledger_all_rows(&api.value, &api.arena, &object->rows);
	return CALL_DONE;
}

static const struct call_answer *api_serve(const struct store_call *call)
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

void fake_kube_offer_store(struct harness *h)
{
	fake_kube_send(h, &(struct k8s_news){ .takes_calls = true });
}

void fake_kube_offer_used_store(struct harness *h, struct uuid of)
{
	api.ledger.head =
		(struct ledger_head){ of, uid_of(11), "node-11", 1, 1, h->ledger.config.term_pk };
	snprintf(api.lease.holder, sizeof(api.lease.holder), "node-11");
	api_touch(&api.ledger);
	api_touch(&api.lease);
	fake_kube_offer_store(h);
}

bool is_leader(const struct harness *h)
{
	return ledger_is_leader(core_inspect_view(h->core), &h->settings.uid);
}

void fake_kube_serve_store(struct harness *h)
{
	ledger_done(&api.value);
	arena_done(&api.arena);
	api = (struct fake_api){ 0 };
	arena_init(&api.arena, ARENA_UNLIMITED);
	h->serve = api_serve;
}

void fake_kube_start(struct harness *h, unsigned lost_stores)
{
	harness_init(h);
	fake_kube_serve_store(h);
	h->settings.new_cluster = kube_cluster;
	h->settings.k8s = true;
	h->lost_stores = lost_stores;
	harness_start(h);
}

void fake_kube_start_among(struct harness *h, unsigned others)
{
	fake_kube_start(h, 0);
	fake_kube_send_nodes(h, 5, 11, others);
}

void fake_kube_start_alone(struct harness *h)
{
	fake_kube_start_among(h, 0);
	fake_kube_offer_store(h);
	CHECK(is_leader(h));
}
