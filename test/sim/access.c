/* SPDX-License-Identifier: Apache-2.0 */
#include "access.h"

#include <stdio.h>

#include "api.h"
#include "checker.h"
#include "core/private.h"
#include "leader_faults.h"
#include "owner.h"
#include "rights.h"

enum {
	POLL_MS = 1000,
	QUERY_MS = 10000, /* as in daemon/querier.c */
	COMMAND_TRIES = 30,
};

const struct want_access *access_want(const struct node *node)
{
	static const struct want_access unknown;

	return node->access ?: &unknown;
}

/* ---- the operator */

static const struct ledger_config *newest_config(const struct world *world)
{
	return &checker_chosen(world->checker)->value.config;
}

static void type_change(struct world *world, struct node *node, struct access_entry entry,
			bool removes)
{
	owner_type(world, node,
		   (struct command){ .op = COMMAND_ACCESS, .access = { entry, removes } });
}

static void toggle_entry(struct world *world, struct node *node, struct access_entry entry)
{
	type_change(world, node, entry, entries_find(newest_config(world), &entry) != NULL);
}

/* Takes one of `n` choices out of a step's value. */
static uint32_t take_choice(uint32_t *value, uint32_t n)
{
	uint32_t choice = *value % n;

	*value /= n;
	return choice;
}

/* No pod of Kubernetes is on the network shop, whatever its labels claim. */
static const char *take_scope(const struct world *world, uint32_t *value)
{
	static const char *const scopes[2][4] = {
		{ "weft", "shop", "blog", "vault" },
		{ "weft", "namespace/staging", "namespace/testing", "shop" },
	};

	return scopes[world->climate.shared][take_choice(value, 4)];
}

static const char *take_scopes(uint32_t *value)
{
	static const char *const lists[] = { "weft", "namespace/staging", "shop,namespace/testing",
					     "blog,vault" };

	return lists[take_choice(value, 4)];
}

/* The entry's nodes are the step's first, and then its second if `has_standby`. */
static struct access_entry entry_at(const struct world *world, enum access_kind kind,
				    const struct step *step, bool has_standby)
{
	struct access_entry entry = { kind, .n_nodes = 1,
				      .nodes = { world->nodes[step->node].uid } };

	if (has_standby && step->other != step->node)
		entry.nodes[entry.n_nodes++] = world->nodes[step->other].uid;
	return entry;
}

void access_toggle_client(struct world *world, struct node *node, const struct step *step)
{
	static const char *const lists[2][3] = {
		{ "weft", "shop", "shop,blog" },
		{ "namespace/staging", "namespace/testing", "namespace/testing,namespace/staging" },
	};
	struct access_entry entry = entry_at(world, ACCESS_CLIENT, step, false);
	uint32_t value = step->value;

	snprintf(entry.client.name, sizeof(entry.client.name), "c%u",
		 take_choice(&value, KERNEL_CLIENTS_MAX));
	strcpy(entry.scopes, lists[world->climate.shared][take_choice(&value, 3)]);
	entry.client.has_exit = take_choice(&value, 2);
	world_random_bytes(world, RNG_WORK, &entry.client.key, sizeof(entry.client.key));
	toggle_entry(world, node, entry);
}

/* A route that begins with another gateway is replaced. The last prefix is a partner's. */
void access_toggle_route(struct world *world, struct node *node, const struct step *step)
{
	static const struct ip prefixes[] = { { { 192, 168, 0 }, 4 },
					      { { 192, 168, 1 }, 4 },
					      { { 198, 51, 100 }, 4 } };
	struct access_entry route = entry_at(world, ACCESS_ROUTE, step, true);
	const struct access_entry *old;
	uint32_t value = step->value;

	route.route.prefix = (struct ip_prefix){ prefixes[take_choice(&value, 3)], 24 };
	strcpy(route.scopes, take_scopes(&value));
	old = entries_find(newest_config(world), &route);
	type_change(world, node, route, old && uid_eq(&old->nodes[0], &node->uid));
}

void access_toggle_host(struct world *world, struct node *node, const struct step *step)
{
	struct access_entry host = entry_at(world, ACCESS_HOST, step, false);
	uint32_t value = step->value;

	strcpy(host.scopes, take_scopes(&value));
	if (step->other != step->node)
		host.host = (struct access_host){ 1, { world->nodes[step->other].uid } };
	toggle_entry(world, node, host);
}

/* Two commands in three leave out `via` once there is a front node. */
static struct access_entry front_entry(const struct world *world, enum access_kind kind,
				       const struct step *step, uint32_t *value)
{
	struct access_entry entry = entry_at(world, kind, step, true);

	strcpy(entry.scopes, take_scope(world, value));
	if (take_choice(value, 3) > 0 && entries_front(newest_config(world)))
		entry.n_nodes = 0;
	return entry;
}

void access_toggle_exit(struct world *world, struct node *node, const struct step *step)
{
	uint32_t value = step->value;
	struct access_entry exit = front_entry(world, ACCESS_EXIT, step, &value);
	const struct access_entry *old = entries_find(newest_config(world), &exit);

	type_change(world, node, exit, old && strstr(old->scopes, exit.scopes));
}

/* Each pair of a scope and a target has ports of its own. */
void access_toggle_ports(struct world *world, struct node *node, const struct step *step)
{
	uint32_t value = step->value;
	struct access_entry entry = front_entry(world, ACCESS_PORTS, step, &value);
	uint32_t target = take_choice(&value, RIGHTS_TARGETS);
	uint16_t first = (uint16_t)(1000 * (1 + step->value % 4) + 100 * target);

	strcpy(entry.ports.target, rights_targets[target]);
	entry.ports.n = 2;
	entry.ports.ranges[0] = (struct port_range){ PROTOCOL_TCP, first, first, 80 };
	entry.ports.ranges[1] = (struct port_range){ PROTOCOL_UDP, first, first + 9, first };
	toggle_entry(world, node, entry);
}

void access_toggle_multicast(struct world *world, struct node *node, const struct step *step)
{
	static const char *const scopes[] = { "weft", "namespace/staging", "namespace/testing",
					      "shop", "blog" };
	struct access_entry multicast = { ACCESS_MULTICAST };

	strcpy(multicast.scopes, scopes[step->value % 5]);
	toggle_entry(world, node, multicast);
}

void access_change_node_address(struct world *world, struct node *node, const struct step *step)
{
	uint32_t own = 10 + node->index;
	const uint32_t addresses[ADDRESS_COUNT] = {
		[ADDRESS_OF_UNDERLAY] = node->ip,
		[ADDRESS_UNIQUE] = 0xac140000 + own,
		[ADDRESS_POPULAR] = 0xac140101,
		[ADDRESS_OF_FIRST_NODE] = world->nodes[0].ip,
		[ADDRESS_IN_ROUTE] = 0xc0a80000 + own,
		[ADDRESS_IN_HOME_LAN] = HOME_LAN.ip + own,
		[ADDRESS_BESIDE_FIRST_NODE] = (world->nodes[0].ip | 0xffff) - own,
		[ADDRESS_PUBLIC] = 0xcb007200 + own,
		[ADDRESS_OF_POD] = world->range.ip + own,
		[ADDRESS_OF_SERVICE] = API_SERVICES.ip + own,
	};

	world->api->nodes[node->index].own_ip = addresses[step->value % ADDRESS_COUNT];
}

static bool has_agreed(const struct node *node, const struct access_entry *offer)
{
	const struct agreements *all = &node->core->access.agreements;
	struct clause clauses[ENTRY_CLAUSES_MAX];
	size_t n = entries_list_clauses(offer, clauses), n_found = 0;

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < all->n; k++)
			n_found += memcmp(&clauses[i], &all->clauses[k], sizeof(*clauses)) == 0;
	return n_found == n;
}

/* The node's root agrees to one offer each time, without the refused network. */
static void agree_to_next(struct world *world, struct node *node)
{
	struct command command = { .op = COMMAND_ACCESS };
	struct access_entry *offer = &command.access.entry;
	struct request request = { .type = REQUEST_AGREE, .command = &command };

	FOR_EACH_ENTRY (entry, &node->core->node.view.config) {
		const char *refused = strstr(entry->scopes, REFUSED_NETWORK);

		if (node->core->node.settings.k8s || !entries_is_offer_of(entry, &node->uid) ||
		    (refused && entry->kind == ACCESS_CLIENT))
			continue;
		*offer = *entry;
		if (refused)
			offer->scopes[refused - entry->scopes] = '\0';
		if (refused && refused[strlen(REFUSED_NETWORK)])
			strcat(offer->scopes, refused + strlen(REFUSED_NETWORK ","));
		if (!has_agreed(node, offer))
			return node_feed(world, node,
					 &(struct event){ .type = EVENT_REQUEST,
							  .request = &request });
	}
}

void access_remove_all(struct world *world)
{
	const struct ledger_config *config = newest_config(world);

	if (config->n_access == 0)
		return;
	for (size_t n = config->n_access + COMMAND_TRIES; n > 0 && config->n_access > 0; n--) {
		type_change(world, leader_of(world), config->access[0], true);
		world_run_until(world, world->now_ms + POLL_MS);
	}
	if (config->n_access > 0)
		world_violation(world, "A4", "the ledger keeps an entry that was removed");
	access_expect_settled(world);
}

/* ---- the pods */

void access_request_client_address(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	FOR_EACH_ENTRY (entry, newest_config(world)) {
		node = entry->kind == ACCESS_CLIENT ? node_by_uid(world, &entry->nodes[0]) : NULL;
		if (node && node->host_up && !node->wants_leave && !node->left)
			work_add_exact(world, node, NULL, entry->client.address);
	}
}

/* The kernel passes on only the IGMP reports of pods for which multicast is set up. */
static bool is_listener(const struct node *node, uint32_t ip)
{
	const struct want_access *want = access_want(node);

	for (size_t i = 0; i < want->n_multicasts; i++)
		for (size_t k = 0; k < want->multicasts[i].n_pods; k++)
			if (want->multicasts[i].pods[k].ip == ip)
				return true;
	return false;
}

/* The report is lost if the agent does not run. */
static void report_group(struct world *world, struct node *node, size_t pod, uint32_t group)
{
	const struct kernel_end *end = &node->kernel.ends[pod];
	struct event event = { .type = EVENT_MEMBERSHIP,
			       .membership = { end->seen.ip, ACCESS_FIRST_GROUP + group,
					       .has_left = !(end->groups >> group & 1) } };

	if (node_is_awake(world, node) && !end->isolated && is_listener(node, end->seen.ip))
		node_feed(world, node, &event);
}

/* One pod in four joins the group, or leaves it. */
void access_toggle_group(struct world *world, struct node *node, const struct step *step)
{
	uint32_t group = step->value % ACCESS_GROUPS;

	for (size_t pod = 0; pod < node->kernel.n_ends; pod += 4) {
		node->kernel.ends[pod].groups ^= 1U << group;
		report_group(world, node, pod, group);
	}
}

static void answer_query(struct world *world, struct node *node)
{
	for (size_t pod = 0; pod < node->kernel.n_ends; pod++)
		for (uint32_t group = 0; group < ACCESS_GROUPS; group++)
			if (pod < node->kernel.n_ends && node->kernel.ends[pod].groups >> group & 1)
				report_group(world, node, pod, group);
}

/* ---- the twin of daemon/access.c */

static size_t count_ranges(const struct want_front *front)
{
	size_t n = 0;

	for (size_t i = 0; i < front->n_publications; i++)
		for (size_t k = 0; k < front->publications[i].n_ports; k++)
			n += front->publications[i].is_offered[k];
	return n;
}

/* Tells the agent which of the Nodes' addresses lie in its host's own LAN, and a front node that no
 * program uses a port. */
static void report_host(struct world *world, struct node *node)
{
	const struct want_nodes *want = &access_want(node)->nodes;
	const struct want_front *front = &access_want(node)->front;
	struct ports_in_use in_use = { access_want(node)->serial };
	struct access_report report = { 0 };
	struct access_news news = { &report };
	uint64_t sum = 0;

	for (size_t i = 0; i < want->n; i++) {
		uint32_t address = ip_to4(&want->items[i].prefix.ip);

		if (home_lan_has(node, address))
			sum += report.shadowed[report.n_shadowed++] = address;
	}
	if (front->opens_ports && (front->is_undecided || front->n_open < count_ranges(front)))
		news.in_use = &in_use;
	if (sum == node->kernel.shadowed && !news.in_use)
		return;
	node->kernel.shadowed = sum;
	node_feed(world, node, &(struct event){ .type = EVENT_ACCESS, .access = &news });
}

void access_poll(struct world *world)
{
	for (struct node *node = world->nodes; node < world->nodes + world->n_nodes; node++) {
		world->choices.actor = node->index + 1;
		if (node_is_awake(world, node))
			report_host(world, node);
		if (newest_config(world)->n_access == 0)
			continue;
		if (node_is_awake(world, node))
			agree_to_next(world, node);
		if (world->now_ms % QUERY_MS < POLL_MS)
			answer_query(world, node);
		access_check_node(world, node);
	}
}
