/* SPDX-License-Identifier: Apache-2.0 */
#include "api.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "checker.h"
#include "core/private.h"
#include "node.h"
#include "tenants.h"
#include "traits.h"
#include "wire/peer/peer.h"

enum { TICK_MS = 1000, LATE_MS = 3 * CALL_TIMEOUT_MS };

struct api_flight { /* a call on its way there, then its answer on the way back */
	struct store_call call;
	struct call_answer answer;
	struct ledger value; /* written or read */
};

struct api *api_new(const struct world *world)
{
	struct api *api = xcalloc(1, sizeof(*api));

	api->nodes = xcalloc(world->n_nodes, sizeof(*api->nodes));
	api->list = 1;
	return api;
}

static void end_flight(struct api *api, size_t at)
{
	if (api->flights[at])
		ledger_done(&api->flights[at]->value);
	free(api->flights[at]);
	api->flights[at] = NULL;
}

void api_free(struct api *api)
{
	for (size_t i = 0; i < api->n_flights; i++)
		end_flight(api, i);
	ledger_done(&api->ledger.value);
	ledger_done(&api->ledger_backup.value);
	free(api->flights);
	free(api->nodes);
	free(api);
}

static bool reaches_api(const struct world *world, const struct node *node)
{
	return !world->api->away && !world->api->nodes[node->index].cut && !node->no_underlay;
}

static int64_t way_ms(struct world *world)
{
	return 1 + (int64_t)world_choose(world, RNG_API, world->climate.latency_max_ms / 4);
}

static bool flakes(struct world *world, const struct node *node)
{
	return world->api->nodes[node->index].flaky && world_chance(world, RNG_API, 15);
}

/* ---- weft-kube's news */

static void review_nodes(struct world *world)
{
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		struct api_node *listed = &world->api->nodes[i];
		const char *name = listed->deleted ? "" : world->nodes[i].name;

		if (listed->ip == world->nodes[i].ip && strcmp(listed->name, name) == 0)
			continue;
		snprintf(listed->name, sizeof(listed->name), "%s", name);
		listed->ip = world->nodes[i].ip;
		world->api->list++;
	}
}

static struct k8s_node *list_nodes(const struct world *world, struct k8s_news *news)
{
	struct k8s_node *nodes = xcalloc(world->n_nodes, sizeof(*nodes));

	for (uint32_t i = 0; i < world->n_nodes; i++) {
		memcpy(nodes[news->n].name, world->api->nodes[i].name, sizeof(nodes->name));
		nodes[news->n].ip = world->api->nodes[i].ip;
		news->n += !world->api->nodes[i].deleted;
	}
	news->list = world->api->list;
	news->first = news->last = true;
	news->nodes = nodes;
	return nodes;
}

/* Without tenants, Kubernetes has no namespace, policy or pod. */
static void tell_objects(struct k8s_news *news, bool lacks_them)
{
	static const struct object_list lists[OBJECT_TYPES] = {
		{ OBJECT_NAMESPACE, 1, true, true },
		{ OBJECT_POLICY, 1, true, true },
		{ OBJECT_POD, 1, true, true },
	};

	if (news->trouble[0]) {
		news->stale_ms = 10000;
		return;
	}
	news->n_lists = lacks_them ? OBJECT_TYPES : 0;
	news->lists = lists;
}

bool api_is_ready(const struct world *world, const struct node *node, const char *container_id)
{
	uint32_t phase =
		traits_of(world, container_id).phase + world->api->nodes[node->index].phase;

	return !world->climate.shared || phase % 4 != 3;
}

static void list_pods(const struct world *world, struct node *node, struct arena *arena,
		      struct k8s_news *news)
{
	struct object *pods = arena_array(arena, node->kernel.n_ends + 1, sizeof(*pods));
	struct object_list list = { OBJECT_POD, 1, true, true, .objects = pods };

	for (size_t i = 0; i < node->kernel.n_ends; i++) {
		struct kernel_end *end = &node->kernel.ends[i];
		const char *id = end->seen.container_id;
		const struct pod_identity *identity = traits_identity(world, id, arena);

		end->is_listed = true;
		pods[list.n++] = (struct object){
			.type = OBJECT_POD,
			.ns = identity->ns,
			.name = arena_strdup(arena, traits_of(world, id).name),
			.pod = { .uid = "",
				 .identity = identity,
				 .is_unready = !api_is_ready(world, node, id) },
		};
	}
	news->lists = arena_memdup(arena, &list, sizeof(list));
	news->n_lists = 1;
}

/* A pod's token is the name of its node. */
static void tell_agent(struct world *world, struct node *node, bool with_pods)
{
	struct api_node *own = &world->api->nodes[node->index];
	struct k8s_news news = { .takes_calls = true,
				 .jwt = bytes_of(node->name),
				 .n_findings = own->n_findings,
				 .findings = own->findings };
	struct request request = { REQUEST_K8S, API_CLIENT, .k8s = &news };
	struct k8s_node *nodes = NULL;
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	review_nodes(world);
	news.host_ip = ip_from4_or_none(own->own_ip);
	if (world->climate.labels)
		news.services.v4 = ip_prefix_from4(API_SERVICES);
	if (world->climate.homes)
		news.role = node->home.number ? ROLE_WORKER : ROLE_CONTROL_PLANE;
	if (!reaches_api(world, node))
		snprintf(news.trouble, sizeof(news.trouble), "the API server is away");
	else if (own->list != world->api->list && !own->list_is_stuck)
		nodes = list_nodes(world, &news);
	tell_objects(&news, !world->tenants && own->list != world->api->list);
	if (world->tenants && !news.stale_ms)
		tenants_tell(world, node, &arena, &news);
	if (with_pods)
		list_pods(world, node, &arena, &news);
	own->n_findings = 0;
	node_feed(world, node, &(struct event){ .type = EVENT_REQUEST, .request = &request });
	free(nodes);
	arena_done(&arena);
}

void api_list_pods(struct world *world)
{
	for (uint32_t i = 0; i < world->n_nodes; i++)
		tell_agent(world, &world->nodes[i], true);
}

void api_change_readiness(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	world->api->nodes[node->index].phase++;
	if (world->climate.shared && node_is_awake(world, node) && reaches_api(world, node))
		tell_agent(world, node, true);
}

static void tell_later(struct world *world, const struct node *node, int64_t ms, bool repeat)
{
	world_push(world, ms,
		   (struct task){ .kind = TASK_API_NEWS,
				  .node = node->index,
				  .life = node->life,
				  .a = repeat });
}

void api_tell_once(struct world *world, const struct node *node, int64_t ms)
{
	tell_later(world, node, ms, false);
}

void api_agent_started(struct world *world, const struct node *node)
{
	if (world->tenants)
		tenants_agent_started(world->tenants, node);
	world->api->nodes[node->index].list = 0;
	world->api->nodes[node->index].n_findings = 0;
	if (world->climate.shared)
		tell_later(world, node, way_ms(world), true);
}

#define NODE_UID "uid-%u"

static struct k8s_result find_node(const struct world *world, const Weft__Local__Question *question)
{
	struct bytes jwt = { question->jwt.data, question->jwt.len };
	struct bytes name = jwt.len ? jwt : bytes_of(question->node);
	struct k8s_result finding = { .id = question->id, .result = FINDING_NO };

	snprintf(finding.node, sizeof(finding.node), "%.*s", (int)name.len, name.data);
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		if (strcmp(world->api->nodes[i].name, finding.node) != 0)
			continue;
		finding.result = FINDING_YES;
		/* The leader applies its limits per Node UID. Without one, all nodes share them. */
		snprintf(finding.ref, sizeof(finding.ref), NODE_UID, i + 1);
	}
	return finding;
}

bool api_admits_new_key(const struct world *world, const struct node *node)
{
	const struct chosen_value *value = &checker_chosen(world->checker)->value;
	char ref[sizeof(NODE_UID) + 10];
	size_t n = 1; /* the present key, which may be about to join */

	snprintf(ref, sizeof(ref), NODE_UID, node->index + 1);
	for (const struct peer_row *row = value->peers; row < value->peers + value->n_peers; row++)
		n += row->status == PEER_ATTACHED && !uid_eq(&row->uid, &node->uid) &&
		     strcmp(row->node_ref, ref) == 0;
	return n < JWT_REVIEW_IDENTITIES_MAX;
}

void api_answered(struct world *world, const struct node *node,
		  const Weft__Local__KubeAnswer *answer)
{
	struct api_node *own = &world->api->nodes[node->index];

	own->list = answer->list;
	for (size_t i = 0; i < answer->n_questions; i++)
		if (reaches_api(world, node) && !flakes(world, node))
			own->findings[own->n_findings++] = find_node(world, answer->questions[i]);
	if (own->n_findings > 0)
		tell_later(world, node, 2 * way_ms(world), false);
}

/* ---- the two objects */

static struct revision revision_of(uint64_t number)
{
	struct revision revision = { "" };

	if (number)
		snprintf(revision.text, sizeof(revision.text), "%" PRIu64, number);
	return revision;
}

static bool compare_and_set(struct api *api, uint64_t *revision, struct api_flight *flight)
{
	if (strcmp(revision_of(*revision).text, flight->call.replaces.text) != 0) {
		flight->answer.result = CALL_CHANGED;
		return false;
	}
	*revision = ++api->revision;
	flight->answer.revision = revision_of(*revision);
	return true;
}

static void serve_lease(struct api *api, const struct node *node, struct api_flight *flight)
{
	if (api->nodes[node->index].fooled) {
		snprintf(flight->answer.holder, sizeof(flight->answer.holder), "%s", node->name);
		flight->answer.revision = revision_of(++api->revision);
	} else if (flight->call.type == CALL_READ_LEASE) {
		memcpy(flight->answer.holder, api->lease.holder, sizeof(api->lease.holder));
		flight->answer.revision = revision_of(api->lease.revision);
	} else if (compare_and_set(api, &api->lease.revision, flight)) {
		snprintf(api->lease.holder, sizeof(api->lease.holder), "%s", node->name);
	}
}

static void serve_ledger(struct world *world, const struct node *node, struct api_flight *flight)
{
	struct api_ledger *ledger = &world->api->ledger;

	if (flight->call.type != CALL_WRITE_LEDGER) {
		flight->answer.revision = revision_of(ledger->revision);
		flight->answer.head = ledger->head;
		if (flight->call.type == CALL_READ_LEDGER)
			ledger_copy(&flight->value, &ledger->value);
	} else if (compare_and_set(world->api, &ledger->revision, flight)) {
		ledger->head = flight->call.head;
		ledger_copy(&ledger->value, &flight->value);
		checker_shared(world, node, &ledger->value);
	}
}

static void copy_ledger(struct api_ledger *to, const struct api_ledger *from)
{
	to->revision = from->revision;
	to->head = from->head;
	ledger_copy(&to->value, &from->value);
}

void api_backup(struct world *world)
{
	copy_ledger(&world->api->ledger_backup, &world->api->ledger);
	world->api->lease_backup = world->api->lease;
}

/* The API servers are stopped for it, so no earlier request is still on its way. */
static void drop_requests(struct api *api)
{
	for (size_t i = 0; i < api->n_flights; i++)
		if (api->flights[i])
			api->flights[i]->call.id = 0;
}

void api_restore(struct world *world)
{
	world_say(world, 0, "etcd is restored from its backup");
	copy_ledger(&world->api->ledger, &world->api->ledger_backup);
	world->api->lease = world->api->lease_backup;
	drop_requests(world->api);
}

void api_delete_ledger(struct world *world)
{
	world_say(world, 0, "the ledger object is deleted");
	copy_ledger(&world->api->ledger, &(struct api_ledger){ 0 });
	drop_requests(world->api);
}

/* ---- calls and answers on their way */

static void send_flight(struct world *world, const struct node *node, struct task task, int64_t ms)
{
	if (flakes(world, node))
		ms += (int64_t)world_choose(world, RNG_API, LATE_MS);
	if (flakes(world, node))
		end_flight(world->api, task.a);
	else
		world_push(world, ms + way_ms(world), task);
}

void api_call(struct world *world, const struct node *node, const struct store_call *call)
{
	struct task task = { .kind = TASK_API_CALL, .node = node->index, .life = node->life };
	struct api_flight *flight = xcalloc(1, sizeof(*flight));
	struct api *api = world->api;
	bool writes = call->type == CALL_WRITE_LEDGER;

	while (task.a < api->n_flights && api->flights[task.a])
		task.a++;
	api->n_flights += task.a == api->n_flights;
	api->flights = vec_reserve(api->flights, &api->cap_flights, api->n_flights,
				   sizeof(struct api_flight *));
	api->flights[task.a] = flight;
	api->n_calls[call->type]++;
	flight->call = *call;
	flight->answer = (struct call_answer){ .id = call->id, .result = CALL_DONE };
	flight->value.codec = &rows_codec;
	if (writes && !ledger_load_rows(&flight->value, 0, call->head.version, &call->rows))
		world_violation(world, "records", "%s writes rows that cannot be read", node->name);
	send_flight(world, node, task, writes ? api->write_ms : 0);
}

static void call_arrives(struct world *world, const struct node *node, struct task task)
{
	struct api_flight *flight = world->api->flights[task.a];
	bool forbidden = flight->call.type == CALL_WRITE_LEASE
				 ? world->api->nodes[node->index].barred
				 : flight->call.type == CALL_WRITE_LEDGER &&
					   world->api->refuses_writes;

	if (!reaches_api(world, node) || !flight->call.id || forbidden) {
		flight->answer.result = CALL_FAILED;
		snprintf(flight->answer.text, sizeof(flight->answer.text), "connection refused");
	} else if (flight->call.type >= CALL_READ_LEASE) {
		serve_lease(world->api, node, flight);
	} else {
		serve_ledger(world, node, flight);
	}
	task.kind = TASK_API_ANSWER;
	send_flight(world, node, task, 0);
}

static void answer_arrives(struct world *world, struct node *node, const struct task *task)
{
	struct api_flight *flight = world->api->flights[task->a];
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	if (flight->call.type == CALL_READ_LEDGER && flight->value.version > 0)
		ledger_all_rows(&flight->value, &arena, &flight->answer.rows);
	if (task->life == node->life)
		node_feed(world, node,
			  &(struct event){ .type = EVENT_CALLED, .called = &flight->answer });
	arena_done(&arena);
	if (flakes(world, node))
		send_flight(world, node, *task, 0);
	else
		end_flight(world->api, task->a);
}

void api_task(struct world *world, const struct task *task)
{
	struct node *node = &world->nodes[task->node];

	if (task->kind == TASK_API_CALL) {
		call_arrives(world, node, *task);
	} else if (task->kind == TASK_API_ANSWER) {
		answer_arrives(world, node, task);
	} else if (task->life == node->life && node->core) {
		if (task->a)
			tell_later(world, node, TICK_MS, true);
		tell_agent(world, node, false);
	}
}
