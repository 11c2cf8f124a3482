/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of tenants.h. P1 and P2 read the policies by themselves, without core/acl/acl. */
#include "core/private.h"
#include "node.h"
#include "tenants.h"

enum { MAY_PASS = 1, MAY_FAIL = 2 };

/* One end of a flow, as the kernel of `pod` judges it. */
struct side {
	const struct tenant_pod *pod, *peer;
	enum direction direction;
	uint16_t port;
};

struct values {
	uint32_t own_app, peer_app, peer_team;
};

static bool is_any_or(uint32_t wanted, uint32_t value)
{
	return wanted == 0 || wanted == value;
}

static bool state_allows(const struct tenant_state *state, const struct side *side,
			 struct values values)
{
	bool isolated = false;

	for (uint32_t i = side->pod->ns; i < TENANT_POLICIES; i += TENANT_SPACES) {
		const struct tenant_policy *it = &state->policies[i];

		if (!it->exists || it->direction != side->direction ||
		    !is_any_or(it->subject, values.own_app))
			continue;
		isolated = true;
		if (is_any_or(it->port, side->port) && is_any_or(it->app, values.peer_app) &&
		    (it->own_namespace ? side->peer->ns == side->pod->ns
				       : is_any_or(it->team, values.peer_team)))
			return true;
	}
	return !isolated;
}

/* Bits: the values of the label of `pod` by which the kernel of `judged` may go. A pod whose label
 * nobody was told must get no more than with any value. */
static uint32_t possible_apps(const struct tenant_pod *pod, const struct tenant_pod *judged)
{
	bool current = !judged->held && (pod->current_at >> judged->node & 1);

	return 1U << (pod->told ? pod->told : pod->app) | (current ? 0 : pod->former);
}

static unsigned possible_ends(const struct tenants *tenants, const struct side *side)
{
	uint32_t own_apps = possible_apps(side->pod, side->pod);
	uint32_t peer_apps = possible_apps(side->peer, side->pod), teams = 0;
	uint64_t states = side->pod->states;
	unsigned ends = 0;

	for (size_t s = 0; s < tenants->n_states; s++)
		if (states >> s & 1)
			teams |= 1U << tenants->states[s].teams[side->peer->ns];
	for (uint32_t i = 0; i < TENANT_VALUES * TENANT_VALUES * TENANT_VALUES; i++) {
		struct values values = { 1 + i % TENANT_VALUES,
					 1 + i / TENANT_VALUES % TENANT_VALUES,
					 1 + i / TENANT_VALUES / TENANT_VALUES };

		if (!(own_apps >> values.own_app & peer_apps >> values.peer_app &
		      teams >> values.peer_team & 1))
			continue;
		for (size_t s = 0; s < tenants->n_states; s++)
			if (states >> s & 1)
				ends |= state_allows(&tenants->states[s], side, values) ? MAY_PASS
											: MAY_FAIL;
	}
	return ends;
}

/* While gossip is cut the tunnel may still work (policy.md 5). */
static bool former_pod_may_pass(const struct tenants *tenants, struct side side)
{
	const struct tenant_pod *peer = side.peer;

	if (!side.pod->held && (peer->seen_at >> side.pod->node & 1))
		return false;
	for (side.peer = tenants->pods; side.peer < tenants->pods + tenants->n_pods; side.peer++)
		if (side.peer->ip == peer->ip && side.peer->deleted &&
		    side.peer->node != side.pod->node && (possible_ends(tenants, &side) & MAY_PASS))
			return true;
	return false;
}

static void break_rule(struct world *world, const char *rule, const struct side *side, bool passes)
{
	world_violation(world, rule, "n%u %s the %s of %s %s %s, port %u", side->pod->node + 1,
			passes ? "passes" : "refuses",
			side->direction == INGRESS ? "ingress" : "egress", side->pod->name,
			side->direction == INGRESS ? "from" : "to", side->peer->name, side->port);
}

static void check_side(struct world *world, const struct side *side, const char *host_if,
		       const struct policies *truth)
{
	const struct sieve *sieve = &world->nodes[side->pod->node].kernel.sieve;
	bool passes = sieve_passes(sieve, host_if, side->direction, side->peer->ip, side->port);
	const struct tenant_pod *from = side->direction == INGRESS ? side->peer : side->pod;
	const struct tenant_pod *to = side->direction == INGRESS ? side->pod : side->peer;
	unsigned ends = possible_ends(world->tenants, side);
	struct evaluation evaluation;
	struct arena arena;

	if (passes && !(ends & MAY_PASS) && !former_pod_may_pass(world->tenants, *side))
		break_rule(world, "P1", side, passes);
	if (!passes && !(ends & MAY_FAIL) && from->rested && to->rested && !from->deleted &&
	    !to->deleted && !(side->peer->run_lost && from->node != to->node))
		break_rule(world, "P2", side, passes);
	if (!truth)
		return;
	arena_init(&arena, ARENA_UNLIMITED);
	acl_evaluate(truth,
		     &(struct flow){ ip_from4(from->ip), ip_from4(to->ip), PROTOCOL_TCP,
				     side->port },
		     false, &arena, &evaluation);
	if (evaluation.sides[side->direction].allowed != passes)
		break_rule(world, "P3", side, passes);
	arena_done(&arena);
}

/* A pod can send from the moment at which it has a host veth. */
static const char *host_end_of(struct world *world, struct tenant_pod *pod)
{
	const struct kernel_end *end = kernel_find(&world->nodes[pod->node], pod->name, "eth0");

	if (end && pod->ip != end->seen.ip) {
		const struct tenant_node *node = &world->tenants->nodes[pod->node];

		pod->ip = end->seen.ip;
		pod->former = 0;
		pod->states = node->latest ? node->latest : node->heard;
	}
	return end ? end->seen.host_if : NULL;
}

static void check_all_sides(struct world *world, const struct policies *truth)
{
	struct tenants *tenants = world->tenants;
	const char *ends[TENANT_PODS_MAX];
	size_t n = tenants->n_pods;

	for (size_t i = 0; i < n; i++)
		ends[i] = host_end_of(world, &tenants->pods[i]);
	for (size_t pair = 0; pair < n * n; pair++) {
		size_t own = pair / n, other = pair % n;

		for (unsigned i = 0;
		     own != other && ends[own] && ends[other] && i < DIRECTIONS * TENANT_PORTS;
		     i++) {
			struct side side = { &tenants->pods[own], &tenants->pods[other],
					     i % DIRECTIONS, (uint16_t)(1 + i / DIRECTIONS) };

			check_side(world, &side, ends[own], truth);
		}
	}
}

void flows_check(struct world *world)
{
	if (world->tenants)
		check_all_sides(world, NULL);
}

/* True: less is possible than before. */
static bool follow_own_pod(const struct tenants *tenants, const struct node *node,
			   struct tenant_pod *pod)
{
	const struct pod *recorded = pods_by_ip(&node->core->ipam.pods, pod->ip);
	uint64_t latest = tenants->nodes[node->index].latest;
	struct tenant_pod before = *pod;

	pod->held &= !recorded || recorded->kept;
	if (latest)
		pod->current_at |= 1U << node->index;
	if (latest && !pod->held)
		pod->states = latest;
	return pod->held != before.held || pod->states != before.states ||
	       pod->current_at != before.current_at;
}

/* Likewise. A value that the label has had before may be from an old slice. */
static bool follow_remote_pod(const struct node *node, struct tenant_pod *pod)
{
	uint32_t bit = 1U << node->index, seen = pod->seen_at, current = pod->current_at;
	const char *name = current & bit ? NULL : slices_name_of(&node->core->policy, pod->ip);
	const struct held_identity *kind;
	const char *app;

	if (!name || !acl_know(node->core->policy.policies, pod->ip) ||
	    strcmp(strchr(name, '/') ? strchr(name, '/') + 1 : name, pod->name) != 0)
		return false;
	pod->seen_at |= bit;
	kind = acl_identity_at(node->core->policy.policies, pod->ip);
	app = kind && kind->n_labels == 1 ? identity_label(kind, "app") : NULL;
	if (app && !(pod->former >> pod->told & 1) && (uint32_t)(app[0] - '0') == pod->told)
		pod->current_at |= bit;
	return pod->seen_at != seen || pod->current_at != current;
}

void flows_check_step(struct world *world, const struct node *node)
{
	struct tenants *tenants = world->tenants;
	bool narrowed = false;

	if (!tenants || !node->core || !node->core->node.started)
		return;
	for (size_t i = 0; i < tenants->n_pods; i++) {
		struct tenant_pod *pod = &tenants->pods[i];

		if (pod->ip)
			narrowed |= pod->node == node->index ? follow_own_pod(tenants, node, pod)
							     : follow_remote_pod(node, pod);
	}
	if (narrowed)
		flows_check(world);
}

void flows_check_at_rest(struct world *world)
{
	const struct tenants *tenants = world->tenants;
	const struct tenant_state *state = &tenants->states[tenants->n_states - 1];
	struct policies *truth = acl_new();
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	for (uint32_t i = 0; i < TENANT_SPACES + TENANT_POLICIES; i++) {
		struct object object = i < TENANT_SPACES
					       ? tenants_namespace(state, i, &arena)
					       : tenants_policy(state, i - TENANT_SPACES, &arena);

		(void)acl_put(truth, &object);
	}
	for (const struct tenant_pod *pod = tenants->pods; pod < tenants->pods + tenants->n_pods;
	     pod++)
		if (!pod->deleted)
			acl_set_remote(
				truth, pod->ip,
				identity_hold(truth,
					      identity_pack(tenants_pod(pod, &arena).pod.identity,
							    &arena)));
	check_all_sides(world, truth);
	acl_free(truth);
	arena_done(&arena);
}
