/* SPDX-License-Identifier: Apache-2.0 */
#include "kernel.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "checker.h"
#include "mutant.h"
#include "node.h"
#include "reach.h"
#include "relays.h"
#include "tenants.h"
#include "wireguard.h"
#include "work.h"

enum { DATAPLANE_PASS_MS = 60000 };

void kernel_done(struct dataplane *kernel)
{
	free(kernel->ends);
	free(kernel->ops);
	free(kernel->fdb);
	free(kernel->neigh);
	free(kernel->routes);
	free(kernel->members);
	sieve_clear(&kernel->sieve);
}

/* ---- host veths */

static struct kernel_end *by_name(struct dataplane *kernel, const char *host_if)
{
	for (size_t i = 0; i < kernel->n_ends; i++)
		if (strcmp(kernel->ends[i].seen.host_if, host_if) == 0)
			return &kernel->ends[i];
	return NULL;
}

struct kernel_end *kernel_find(struct node *node, const char *container_id, const char *ifname)
{
	for (size_t i = 0; i < node->kernel.n_ends; i++) {
		struct host_veth *seen = &node->kernel.ends[i].seen;

		if (strcmp(seen->container_id, container_id) == 0 &&
		    strcmp(seen->ifname, ifname) == 0)
			return &node->kernel.ends[i];
	}
	return NULL;
}

static void end_remove(struct dataplane *kernel, const char *host_if)
{
	struct kernel_end *end = by_name(kernel, host_if);

	if (!end)
		return;
	kernel->n_isolated -= end->isolated;
	vec_close_gap(kernel->ends, kernel->n_ends--, (size_t)(end - kernel->ends), sizeof(*end));
}

static struct kernel_end *end_add(struct dataplane *kernel, const struct attach_pod *wire)
{
	struct kernel_end end = { .seen.ip = wire->ip,
				  .seen.mtu = wire->mtu,
				  .is_client = wire->is_client };
	const char *slash = strchr(wire->alias, '/');

	assert(slash);
	memcpy(end.seen.host_if, wire->host_if, sizeof(end.seen.host_if));
	snprintf(end.seen.container_id, sizeof(end.seen.container_id), "%.*s",
		 (int)(slash - wire->alias), wire->alias);
	snprintf(end.seen.ifname, sizeof(end.seen.ifname), "%s", slash + 1);
	kernel->ends =
		vec_reserve(kernel->ends, &kernel->cap_ends, kernel->n_ends + 1, sizeof(end));
	kernel->ends[kernel->n_ends] = end;
	return &kernel->ends[kernel->n_ends++];
}

void kernel_end_goes(struct world *world, struct node *node, const char *container_id,
		     const char *ifname, const char *why)
{
	struct kernel_end *end = kernel_find(node, container_id, ifname);

	if (!end)
		return;
	world_line(world, node->index, false, "!", why);
	end_remove(&node->kernel, end->seen.host_if);
	checker_use_changed(world, node);
}

bool kernel_has_labels(const struct world *world, const struct kernel_end *end)
{
	return !end->unreachable && !end->is_adopted && (end->is_listed || !world->climate.shared);
}

struct host_veths kernel_dump(const struct node *node)
{
	struct host_veths ret = { .n = node->kernel.n_ends };
	struct host_veth *ends = xcalloc(ret.n + 1, sizeof(*ends));

	for (size_t i = 0; i < ret.n; i++)
		ends[i] = node->kernel.ends[i].seen;
	ret.ends = ends;
	return ret;
}

/* ---- wiring */

static int wire_error(struct world *world, struct node *node, const struct kernel_op *op,
		      const char **ret_text)
{
	*ret_text = "";
	if (!op->detach && !op->wire.is_client && !work_client_here(world, node, op->wire.client)) {
		*ret_text = "the client is gone and its namespace with it";
		return EBADF;
	}
	if (!op->detach && !op->wire.replace && by_name(&node->kernel, op->wire.host_if)) {
		*ret_text = "the interface exists";
		return EEXIST;
	}
	if (!world->quiet && world_chance(world, RNG_KERNEL, world->climate.kernel_percent)) {
		*ret_text = "no buffer space";
		return ENOBUFS;
	}
	return 0;
}

static void carry_out(struct world *world, struct node *node, struct kernel_op *op)
{
	op->done = true;
	op->error = wire_error(world, node, op, &op->text);
	if (op->error)
		return;
	end_remove(&node->kernel, op->wire.host_if);
	if (!op->detach) {
		sieve_add_pod(&node->kernel.sieve, op->wire.ip);
		end_add(&node->kernel, &op->wire)->isolated = op->isolated;
		node->kernel.n_isolated += op->isolated;
	}
	checker_use_changed(world, node);
	flows_check(world);
}

static void submit_op(struct world *world, struct node *node, struct kernel_op op)
{
	struct dataplane *kernel = &node->kernel;

	op.id = ++kernel->next_op;
	if (world->options.story || world_chance(world, RNG_KERNEL, 60))
		carry_out(world, node, &op);
	kernel->ops = vec_reserve(kernel->ops, &kernel->cap_ops, kernel->n_ops + 1, sizeof(op));
	kernel->ops[kernel->n_ops++] = op;
	world_push(world, world->options.story ? 1 : (int64_t)world_choose(world, RNG_KERNEL, 6),
		   (struct task){ .kind = TASK_KERNEL_POD,
				  .node = node->index,
				  .life = node->life,
				  .a = op.id });
}

void kernel_wire(struct world *world, struct node *node, const struct attach_pod *wire)
{
	submit_op(world, node, (struct kernel_op){ .job = wire->job, .wire = *wire });
}

void kernel_unwire(struct world *world, struct node *node, uint32_t job, const char *host_if)
{
	struct kernel_op op = { .job = job, .detach = true };

	snprintf(op.wire.host_if, sizeof(op.wire.host_if), "%s", host_if);
	submit_op(world, node, op);
}

static void op_task(struct world *world, struct node *node, uint32_t id)
{
	struct dataplane *kernel = &node->kernel;
	struct event event = { .type = EVENT_POD_ATTACHED };
	size_t at = 0;
	struct kernel_op op;

	while (at < kernel->n_ops && kernel->ops[at].id != id)
		at++;
	assert(at < kernel->n_ops);
	if (!kernel->ops[at].done)
		carry_out(world, node, &kernel->ops[at]);
	op = kernel->ops[at];
	vec_close_gap(kernel->ops, kernel->n_ops--, at, sizeof(op));
	if (op.detach)
		event.type = EVENT_POD_DETACHED;
	event.pod.job = op.job;
	event.pod.error = op.error;
	event.pod.text = op.text;
	node_feed(world, node, &event);
}

void kernel_filter(struct world *world, struct node *node, const struct filter *filter)
{
	if (!world->tenants)
		return;
	sieve_follow(&node->kernel.sieve, filter);
	flows_check(world);
}

/* ---- want against have */

static void install_want(struct world *world, struct node *node);

static void pass_task(struct world *world, struct node *node, bool own_accord)
{
	struct kernel_report report = { .wanted = (uint32_t)node->kernel.n_routes };
	struct event event = { .type = EVENT_KERNEL };
	uint32_t life = node->life;

	if (node->kernel.want_waits)
		install_want(world, node);
	node->kernel.pass_wanted = false;
	wireguard_pass(world, node, &report);
	event.kernel = &report;
	node_feed(world, node, &event);
	if (!own_accord || node->life != life || !node->core)
		return;
	event = (struct event){ .type = EVENT_HOST_VETHS };
	event.host_veths = kernel_dump(node);
	node_feed(world, node, &event);
	free((void *)(uintptr_t)event.host_veths.ends);
	if (node->life == life && node->core)
		kernel_pass_later(world, node, DATAPLANE_PASS_MS);
}

void kernel_task(struct world *world, const struct task *task)
{
	struct node *node = &world->nodes[task->node];

	if (task->life != node->life || !node->core)
		return;
	if (task->kind == TASK_KERNEL_POD)
		op_task(world, node, task->a);
	else
		pass_task(world, node, task->a != 0);
}

void kernel_pass_later(struct world *world, struct node *node, int64_t delay_ms)
{
	world_push(world, delay_ms,
		   (struct task){ .kind = TASK_KERNEL_PASS,
				  .node = node->index,
				  .life = node->life,
				  .a = 1 });
}

/* ---- entries, told apart as the kernel does, and sorted like the want */

struct table {
	const void *have, *want;
	size_t n_have, n_want, size;
	int (*cmp)(const void *a, const void *b);
	bool *spared; /* owned; for each that we have */
};

#define TABLE(kernel, list, name, compare)                                                    \
	{                                                                                     \
		.have = (kernel)->name, .n_have = (kernel)->n_##name, .want = (list).name,    \
		.n_want = (list).n_##name, .size = sizeof(*(kernel)->name), .cmp = (compare), \
		.spared = xcalloc((kernel)->n_##name + 1, sizeof(bool))                       \
	}

static const void *spare_entry(struct table *table, const void *key)
{
	const char *found =
		table->n_have ? bsearch(key, table->have, table->n_have, table->size, table->cmp)
			      : NULL;

	if (found)
		table->spared[(size_t)(found - (const char *)table->have) / table->size] = true;
	return found;
}

static bool route_is_kept(const struct want_route *route, const struct want_peers *want)
{
	size_t at =
		VEC_LOWER_BOUND(want->n_keep, i, prefix_last(want->keep[i].dst) < route->dst.ip);

	for (; at < want->n_keep && want->keep[at].dst.ip <= prefix_last(route->dst); at++)
		if (want->keep[at].via == route->via)
			return true;
	return false;
}

/* What the kernel holds after a pass: what is wanted, and what was spared. Ends the table. */
static void *merge_table(struct table *table, bool spare_all, size_t *ret_n)
{
	size_t size = table->size, h = 0, w = 0, n = 0;
	char *items = xcalloc(table->n_have + table->n_want + 1, size);
	const char *have = table->have, *want = table->want;

	while (h < table->n_have || w < table->n_want) {
		int order = h == table->n_have   ? 1
			    : w == table->n_want ? -1
						 : table->cmp(have + h * size, want + w * size);

		if (order >= 0)
			memcpy(items + n++ * size, want + w++ * size, size);
		else if (spare_all || table->spared[h])
			memcpy(items + n++ * size, have + h * size, size);
		h += order <= 0;
	}
	free((void *)(uintptr_t)have);
	free(table->spared);
	*ret_n = n;
	return items;
}

void kernel_install(struct world *world, struct node *node, const struct want_peers *list)
{
	struct dataplane *kernel = &node->kernel;
	struct table routes = TABLE(kernel, *list, routes, route_cmp);
	struct table neighs = TABLE(kernel, *list, neigh, address_cmp);
	struct table fdbs = TABLE(kernel, *list, fdb, fdb_cmp);
	struct table members = TABLE(kernel, *list, members, address_cmp);
	bool whole = kernel->want.peers_known;

	for (size_t i = 0; i < kernel->n_routes; i++) {
		bool kept = routes.spared[i] = route_is_kept(&kernel->routes[i], list);
		const struct want_neigh *neigh = kept ? spare_entry(&neighs, &kernel->routes[i].via)
						      : NULL;
		const struct want_fdb *fdb = neigh ? spare_entry(&fdbs, &neigh->mac) : NULL;

		if (fdb)
			(void)spare_entry(&members, &fdb->dst);
	}
	kernel->routes = merge_table(&routes, !whole, &kernel->n_routes);
	kernel->neigh = merge_table(&neighs, !whole, &kernel->n_neigh);
	kernel->fdb = merge_table(&fdbs, !whole, &kernel->n_fdb);
	kernel->members = merge_table(&members, !whole, &kernel->n_members);
	if (kernel->want.overlay_ip || kernel->want.overlay_ip_lost)
		kernel->overlay_ip = kernel->want.overlay_ip;
	kernel->want_waits = false;
	kernel->want_moved = true;
	kernel->want_whole = whole;
	checker_use_changed(world, node);
}

static void install_want(struct world *world, struct node *node)
{
	struct want_peers list = want_peers_of(&node->kernel.want);

	reach_check(world, node);
	kernel_install(world, node, &list);
	reach_check(world, node);
	want_peers_done(&list);
}

/* A pod that is being deleted is not listed, and so gets no route back. */
static void isolate_pods(struct dataplane *kernel, const struct forward *forward)
{
	for (size_t i = 0; i < forward->n_pods; i++) {
		struct kernel_end *end = by_name(kernel, forward->pods[i].host_if);

		for (size_t at = 0; at < kernel->n_ops; at++)
			if (kernel->ops[at].wire.ip == forward->pods[i].ip)
				kernel->ops[at].isolated = forward->pods[i].isolated;
		if (end) {
			kernel->n_isolated -= end->isolated;
			end->isolated = forward->pods[i].isolated;
			kernel->n_isolated += end->isolated;
		}
	}
}

/* In a small world each want is installed and judged. A large one paces its passes. */
void kernel_forward(struct world *world, struct node *node, const struct forward *forward)
{
	struct dataplane *kernel = &node->kernel;
	bool is_paced = forward->peers_only && world->n_nodes > WORLD_SMALL;
	int64_t delay_ms;

	/* weftd reads its saved ledger before its first pass. */
	if (!forward->peers_only && (forward->peers_known || world->now_ms > node->started_ms))
		isolate_pods(kernel, forward);
	kernel->want = *forward;
	kernel->has_want = true;
	relays_install(world, node, forward);
	kernel->want_waits = is_paced || kernel->agent_is_loading;
	if (!kernel->want_waits)
		install_want(world, node);
	if (kernel->pass_wanted)
		return;
	kernel->pass_wanted = true;
	delay_ms = world->options.story ? 1 : (int64_t)world_choose(world, RNG_KERNEL, 20);
	if (world->wireguard)
		delay_ms += (int64_t)world_choose(world, RNG_KERNEL, world->wireguard->pass_ms);
	world_push(
		world, is_paced ? world->n_nodes : delay_ms,
		(struct task){ .kind = TASK_KERNEL_PASS, .node = node->index, .life = node->life });
}

void kernel_agent_loaded(struct world *world, struct node *node)
{
	node->kernel.agent_is_loading = false;
	if (node->kernel.want_waits)
		install_want(world, node);
}

/* ---- where a packet goes */

static bool better(const struct want_route *a, const struct want_route *b)
{
	return !b || a->dst.len > b->dst.len || (a->dst.len == b->dst.len && a->metric < b->metric);
}

const struct mac *kernel_neighbour(const struct dataplane *kernel, uint32_t via)
{
	size_t at = VEC_LOWER_BOUND(kernel->n_neigh, i, kernel->neigh[i].ip < via);

	return at < kernel->n_neigh && kernel->neigh[at].ip == via ? &kernel->neigh[at].mac : NULL;
}

bool kernel_leads_to(const struct dataplane *kernel, uint32_t ip, uint32_t underlay)
{
	const struct want_route *routes = kernel->routes, *best = NULL;
	size_t at = VEC_LOWER_BOUND(kernel->n_routes, i, routes[i].dst.ip <= ip);
	const struct want_fdb *fdb = NULL;
	const struct mac *mac;

	while (at-- > 0 && (!best || routes[at].dst.ip == best->dst.ip))
		if (prefix_has(routes[at].dst, ip) && better(&routes[at], best))
			best = &routes[at];
	mac = best && best->via ? kernel_neighbour(kernel, best->via) : NULL;
	if (mac)
		fdb = bsearch(mac, kernel->fdb, kernel->n_fdb, sizeof(*fdb), fdb_cmp);
	return fdb && fdb->dst == underlay;
}

/* ---- deaths */

/* A wiring that was under way may have stopped between making the interface and naming it. */
void kernel_process_died(struct world *world, struct node *node)
{
	struct dataplane *kernel = &node->kernel;

	for (size_t i = 0; i < kernel->n_ops; i++) {
		struct kernel_op *op = &kernel->ops[i];
		struct kernel_end *end;

		if (op->done || op->detach || by_name(kernel, op->wire.host_if) ||
		    !world_chance(world, RNG_KERNEL, 30))
			continue;
		end = end_add(kernel, &op->wire);
		end->unreachable = true;
		end->seen.container_id[0] = end->seen.ifname[0] = '\0';
		end->seen.ip = 0;
	}
	kernel->n_ops = kernel->shadowed = 0;
	kernel->pass_wanted = kernel->want_waits = kernel->want_moved = kernel->has_want = false;
}

void kernel_run_lost(struct node *node)
{
	for (size_t i = 0; i < node->kernel.n_ends; i++)
		node->kernel.ends[i].is_adopted = true;
	node->kernel.n_clients = 0; /* they are attached anew */
}

void kernel_host_died(struct node *node)
{
	struct dataplane *kernel = &node->kernel;

	kernel->n_ends = kernel->n_ops = kernel->n_fdb = kernel->n_neigh = kernel->n_routes =
		kernel->n_members = 0;
	kernel->n_isolated = kernel->n_clients = 0;
	kernel->overlay_ip = 0;
	sieve_clear(&kernel->sieve);
	kernel->pass_wanted = false;
}
