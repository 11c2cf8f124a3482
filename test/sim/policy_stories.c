/* SPDX-License-Identifier: Apache-2.0 */
/* Network policy in a whole cluster. The rules of tenants.h judge these stories. */
#include "api.h"
#include "core/private.h"
#include "network.h"
#include "script.h"
#include "tenants.h"

enum { WEB = 1, DB, JOB, POLL_MS = 500, HEALING_MS = 90000 };

static uint32_t below(struct world *world, size_t n)
{
	return (uint32_t)world_choose(world, RNG_PLAN, n);
}

static const char *unrest(const struct world *world)
{
	for (const struct node *node = world->nodes; node < world->nodes + world->n_nodes; node++) {
		if (!node->core || !core_ready(node->core) || !work_settled(node))
			return "a node is not ready, or a pod is not up";
		if (world->tenants->nodes[node->index].n_changes != world->tenants->n_changes ||
		    world->tenants->nodes[node->index].half)
			return "weft-kube has not told all changes";
		if (node->core->policy.slices->state != SLICES_IDLE &&
		    (slices_missing(&node->core->policy) ||
		     node->core->policy.slices->digest !=
			     world->nodes[0].core->policy.slices->digest))
			return "a slice is missing";
		if (node->core->policy.enforcing.keeps &&
		    acl_count(node->core->policy.policies, OBJECT_POLICY))
			return "a pod is held";
	}
	return NULL;
}

static void rest(struct world *world)
{
	int64_t from_ms = world->now_ms;

	if (world->failed)
		return;
	world_say(world, 0, "all faults end");
	net_mend_all(world);
	world->api->away = false;
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		world->api->nodes[n - 1].cut = false;
		nth(world, n)->kill_after = 0;
		if (!nth(world, n)->core)
			start(world, n);
	}
	do {
		pass(world, POLL_MS);
	} while (!world->failed && unrest(world) && world->now_ms - from_ms < HEALING_MS);
	expect(world, !unrest(world), unrest(world));
	flows_check_at_rest(world);
	tenants_rest(world->tenants);
}

static void set_policy(struct world *world, uint32_t i, struct tenant_policy it)
{
	world_say(world, 0, "policy ns%u/np%u: %s app=%u, peers in %s %u with app=%u, port %u",
		  i % TENANT_SPACES, i,
		  !it.exists                ? "none for"
		  : it.direction == INGRESS ? "ingress of"
					    : "egress of",
		  it.subject, it.own_namespace ? "its namespace, not team" : "team", it.team,
		  it.app, it.port);
	tenants_change(world)->policies[i] = it;
}

static struct tenant_pod *start_pod(struct world *world, uint32_t n, uint32_t app)
{
	struct tenant_pod *pod = tenants_add_pod(world, n - 1, 0, app);

	add(world, n, pod->name);
	return pod;
}

/* ---- scripted */

/* DB is open to WEB on port 1 and, by a policy at the list's other end, to JOB on port 2. */
static void begin_shop(struct world *world)
{
	tenants_begin(world);
	set_policy(world, 0,
		   (struct tenant_policy){ true, DB, INGRESS, true, .app = WEB, .port = 1 });
	set_policy(world, 4,
		   (struct tenant_policy){ true, DB, INGRESS, true, .app = JOB, .port = 2 });
	rest(world);
	start_pod(world, 1, WEB);
	start_pod(world, 3, JOB);
	rest(world);
	start_pod(world, 2, DB);
	rest(world);
}

static void cut_off(struct world *world, uint32_t n)
{
	for (uint32_t other = 0; other < world->n_nodes; other++)
		net_cut(world, other, n - 1, other != n - 1);
}

/* The ADD comes before the announcement. */
static void tell_first_connection(struct world *world)
{
	begin_shop(world);
	for (int i = 0; i < 8; i++) {
		const struct tenant_pod *pod = start_pod(world, 3, WEB);

		while (!world->failed && !work_settled(nth(world, 3)))
			pass(world, 1);
		expect_up(world, 3, pod->name, true);
		pass(world, 20);
		flows_check_at_rest(world);
		rest(world);
	}
}

/* The slices are back before the second half of the policies. */
static void tell_restarts(struct world *world)
{
	begin_shop(world);
	for (int i = 0; i < 8; i++) {
		node_kill(world, nth(world, 2), "killed with -9");
		rest(world);
	}
}

/* DB's node gets new policies while it has no slices, and holds a pod whose set is new. */
static void tell_restart_alone(struct world *world)
{
	begin_shop(world);
	node_kill(world, nth(world, 2), "killed with -9");
	set_policy(world, 0,
		   (struct tenant_policy){ true, DB, INGRESS, false, .app = WEB, .port = 1 });
	cut_off(world, 2);
	start(world, 2);
	pass(world, 10000);
	start_pod(world, 2, DB);
	pass(world, 2000);
	rest(world);
}

/* DB's node has policies, but none isolates its pod until its agent is gone. */
static void tell_first_chain(struct world *world)
{
	struct tenant_pod *db;

	begin_shop(world);
	db = &world->tenants->pods[2];
	tenants_relabel(world, db, JOB);
	rest(world);
	node_kill(world, nth(world, 2), "killed with -9");
	tenants_relabel(world, db, DB);
	cut_off(world, 2);
	start(world, 2);
	pass(world, 10000);
	rest(world);
}

/* The kernel keeps WEB's address for a held pod, in a set that no policy names any more. */
static void tell_reuse_in_hold(struct world *world)
{
	struct tenant_pod *web;

	begin_shop(world);
	web = start_pod(world, 2, WEB);
	rest(world);
	node_kill(world, nth(world, 2), "killed with -9");
	set_policy(world, 0,
		   (struct tenant_policy){ true, DB, INGRESS, false, .app = WEB, .port = 1 });
	cut_off(world, 2);
	start(world, 2);
	pass(world, 5000);
	del(world, 2, web->name);
	tenants_delete_pod(world, web);
	pass(world, 1000);
	work_add_exact(world, nth(world, 2), tenants_add_pod(world, 1, 0, JOB)->name, web->ip);
	pass(world, 10000);
	expect(world, web[1].ip == web->ip && world->tenants->pods[2].held,
	       "the address was not given again during the hold");
	rest(world);
}

static void end_all_policies(struct world *world)
{
	for (uint32_t i = 0; i < TENANT_POLICIES; i++)
		set_policy(world, i, (struct tenant_policy){ 0 });
	rest(world);
}

/* WEB's address goes to a JOB while no slices spread. DB's node hears of the pods late. */
static void tell_first_policy(struct world *world)
{
	struct tenant_pod *web, *db;

	begin_shop(world);
	end_all_policies(world);
	pass(world, SLICES_DEMAND_MS + 5000);
	web = &world->tenants->pods[0];
	del(world, 1, web->name);
	tenants_delete_pod(world, web);
	pass(world, 1000);
	work_add_exact(world, nth(world, 1), tenants_add_pod(world, 0, 0, JOB)->name, web->ip);
	start_pod(world, 3, WEB);
	rest(world);
	cut_off(world, 2);
	set_policy(world, 0,
		   (struct tenant_policy){ true, DB, INGRESS, true, .app = WEB, .port = 1 });
	while (!world->failed && !enforce_has_work(&nth(world, 2)->core->policy))
		pass(world, 10);
	db = start_pod(world, 2, DB);
	pass(world, SLICES_GATHER_MS - 500);
	expect_up(world, 2, db->name, false);
	rest(world);
}

static void tell_foreign_word(struct world *world)
{
	begin_shop(world);
	expect(world, claim_block(world, 2, 1) == 1, "the liar has no connection");
	rest(world);
}

/* ---- random */

static struct tenant_pod *any_pod(struct world *world)
{
	struct tenants *tenants = world->tenants;

	return tenants->n_pods > 0 ? &tenants->pods[below(world, tenants->n_pods)] : NULL;
}

static uint32_t any_selector(struct world *world)
{
	return below(world, 3) ? 1 + below(world, TENANT_VALUES) : 0;
}

static void change_policy(struct world *world, uint32_t i)
{
	struct tenant_policy it = { .exists = below(world, 4) > 0 };

	it.subject = any_selector(world);
	it.direction = below(world, DIRECTIONS);
	it.own_namespace = below(world, 2);
	it.team = any_selector(world);
	it.app = any_selector(world);
	it.port = below(world, TENANT_PORTS + 1);
	set_policy(world, i, it);
}

/* With `wish` it asks for the address of a pod that has just gone. */
static void add_any_pod(struct world *world, struct node *node, uint32_t wish)
{
	uint32_t ns = below(world, TENANT_SPACES), app = 1 + below(world, TENANT_VALUES);
	const struct tenant_pod *pod = tenants_add_pod(world, node->index, ns, app);

	pass(world, below(world, 300));
	work_add_exact(world, node, pod->name, wish);
}

static void change_any_fact(struct world *world, struct node *node)
{
	struct tenant_pod *pod = any_pod(world);
	uint32_t what = below(world, 8), value = 1 + below(world, TENANT_VALUES);

	if (what < 3) {
		change_policy(world, below(world, TENANT_POLICIES));
	} else if (what == 3) {
		world_say(world, 0, "ns%u has team=%u", node->index % TENANT_SPACES, value);
		tenants_change(world)->teams[node->index % TENANT_SPACES] = value;
	} else if (!pod || pod->deleted || (what > 5 && world->tenants->n_pods < 10)) {
		add_any_pod(world, node, 0);
	} else if (what == 4) {
		tenants_relabel(world, pod, value);
	} else {
		del(world, pod->node + 1, pod->name);
		tenants_delete_pod(world, pod);
		if (value == 1)
			add_any_pod(world, &world->nodes[pod->node], pod->ip);
	}
}

static void reboot(struct world *world, struct node *node)
{
	struct tenants *tenants = world->tenants;

	node_crash(world, node, false);
	for (size_t i = 0; i < tenants->n_pods; i++)
		if (tenants->pods[i].node == node->index)
			tenants_delete_pod(world, &tenants->pods[i]);
	node_boot(world, node);
}

/* Other nodes take its pods for new ones until their labels are back (policy.md 5). */
static void lose_labels(struct world *world, struct node *node)
{
	node_lose_run(world, node);
	for (size_t i = 0; i < world->tenants->n_pods; i++)
		world->tenants->pods[i].run_lost |= world->tenants->pods[i].node == node->index;
}

static void strike_any_fault(struct world *world, struct node *node)
{
	uint32_t what = below(world, 15), side = below(world, (size_t)1 << world->n_nodes);

	if (what < 4) {
		node_kill(world, node, "killed with -9");
	} else if (what < 7) {
		node->kill_after = 1 + below(world, 20);
	} else if (what < 10) {
		world_say(world, 0, "the nodes %#x are cut off from the others", side);
		for (uint32_t a = 0; a < world->n_nodes; a++)
			for (uint32_t b = 0; b < world->n_nodes; b++)
				net_cut(world, a, b, (side >> a ^ side >> b) & 1);
	} else if (what < 12) {
		world_say(world, node->index, "its way to the API server is cut or mended");
		world->api->nodes[node->index].cut ^= true;
	} else if (what == 12) {
		world_say(world, 0, "the API server goes or returns");
		world->api->away ^= true;
	} else if (what == 13) {
		reboot(world, node);
	} else {
		lose_labels(world, node);
	}
}

/* A round is shorter than a hold's wait for slices: after that wait, P2 is not promised. */
static void tell_random_policies(struct world *world)
{
	tenants_begin(world);
	for (uint32_t i = below(world, 4) ? 0 : TENANT_POLICIES; i < TENANT_POLICIES; i++)
		change_policy(world, i);
	rest(world);
	for (uint32_t i = 0; i < 8; i++)
		add_any_pod(world, &world->nodes[i % world->n_nodes], 0);
	for (int round = 0; round < 12 && !world->failed; round++) {
		if (below(world, 5) == 0) { /* The demand ends before this round, or during it. */
			end_all_policies(world);
			pass(world, SLICES_DEMAND_MS - 10000 + below(world, 20000));
		}
		rest(world);
		for (uint32_t n = 4 + below(world, 12); n > 0 && !world->failed; n--) {
			struct node *node = &world->nodes[below(world, world->n_nodes)];

			if (!node->core && below(world, 4) > 0)
				node_start(world, node);
			else if (below(world, 2))
				strike_any_fault(world, node);
			else
				change_any_fact(world, node);
			pass(world, below(world, below(world, 2) ? 100 : 4000));
		}
	}
	rest(world);
}

const struct story policy_stories[] = {
	{ "the-first-connection",
	  "a new pod is closed when it is wired, and admitted when it starts", 3,
	  tell_first_connection },
	{ "restarts-under-policies", "no flow is cut, and none is let through", 3, tell_restarts },
	{ "a-restart-without-slices", "running flows go on while their policy changes", 3,
	  tell_restart_alone },
	{ "a-first-chain-without-slices", "an open pod stays open while it is held", 3,
	  tell_first_chain },
	{ "an-address-reused-in-a-hold", "its new pod does not get the former pod's rights", 3,
	  tell_reuse_in_hold },
	{ "the-first-policy", "it cuts no allowed flow, and knows no former pod", 3,
	  tell_first_policy },
	{ "a-word-for-a-foreign-pod", "no kernel believes it", 4, tell_foreign_word },
	{ "random-policies",
	  "policies, labels, partitions and restarts; another world for each seed", 5,
	  tell_random_policies },
	{ 0 },
};
