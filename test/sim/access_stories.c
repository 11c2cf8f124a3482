/* SPDX-License-Identifier: Apache-2.0 */
/* Stories that use each verb of access.h, and leave the judgement to its rules. The gate has too
 * few random worlds to meet all of these situations. */
#include "access.h"
#include "api.h"
#include "checker.h"
#include "reach.h"
#include "script.h"

enum { PODS = 40, COMMAND_MS = 500, SILENT_MS = 60000 };

typedef void verb_fn(struct world *world, struct node *node, const struct step *step);

static void play(struct world *world, verb_fn *verb, uint32_t n, uint32_t other, uint32_t value)
{
	verb(world, nth(world, n),
	     &(struct step){ .node = n - 1, .other = other - 1, .value = value });
	pass(world, COMMAND_MS);
}

static void settle(struct world *world)
{
	if (world->climate.shared)
		api_list_pods(world);
	access_expect_settled(world);
}

static void begin(struct world *world, uint32_t n_pods)
{
	world->climate.labels = world->climate.probes = 1;
	reach_poll(world);
	start_all(world);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		expect_serves(world, n, SILENT_MS);
	for (uint32_t i = 0; i < n_pods * world->n_nodes; i++, pass(world, 10))
		work_add(world, &world->nodes[i % world->n_nodes], NULL);
	pass(world, 1000);
}

/* n2 is the front node and the first gateway, and n3 its standby. */
static void add_all_entries(struct world *world, size_t n_expected)
{
	for (uint32_t i = 0; i < 3; i++) {
		play(world, access_toggle_client, 2 + i, 1, i < 2 ? 4 * i : 17);
		play(world, access_toggle_route, 2, 3, i + 3 * (1 + i));
		play(world, access_toggle_host, 1 + i, 1, 1 + i);
		play(world, access_toggle_multicast, 1, 1, 1 + 3 * i / 2 + i % 2);
		play(world, access_toggle_group, 2 + i, 1, i);
	}
	play(world, access_toggle_exit, 2, 3, 1);
	play(world, access_toggle_exit, 2, 3, 3);
	for (uint32_t i = 0; i < 12; i++)
		play(world, access_toggle_ports, 2, 3, i % 4 + 12 * (i / 4));
	expect(world, checker_chosen(world->checker)->value.config.n_access == n_expected,
	       "an entry was refused");
	settle(world);
}

static void stop_and_restart(struct world *world, uint32_t n)
{
	node_stop(world, nth(world, n));
	pass(world, SILENT_MS);
	settle(world);
	start(world, n);
	settle(world);
}

static void tell_containers(struct world *world)
{
	world->range.ip = 0xc6120000; /* 198.18.0.0, which looks like the internet */
	begin(world, PODS);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		play(world, work_connect_networks, n, 1, 0);
	add_all_entries(world, 25);
	stop_and_restart(world, 2);
	node_lose_run(world, nth(world, 4));
	start(world, 4);
	play(world, access_toggle_multicast, 1, 1, 0);
	play(world, access_toggle_exit, 2, 3, 0);
	settle(world);
	for (uint32_t n = 2; n <= 3; n++) {
		host_off(world, n);
		forget(world, n);
		pass(world, COMMAND_MS);
		settle(world);
	}
	access_remove_all(world);
}

static void tell_kubernetes(struct world *world)
{
	world->climate.shared = 1;
	begin(world, PODS);
	settle(world);
	add_all_entries(world, 22);
	play(world, api_change_readiness, 4, 1, 0);
	settle(world);
	stop_and_restart(world, 4);
	access_remove_all(world);
}

/* n1 is a cloud machine, n2 and n4 share a home, and n3 is in another. */
static void tell_nodes(struct world *world)
{
	world->climate.shared = world->climate.relays = 1;
	world->climate.homes = 3;
	nth(world, 1)->ip = 0xac1f0005; /* 172.31.0.5 */
	homes_begin(world);
	begin(world, 1);
	settle(world);
	expect(world, access_want(nth(world, 1))->nodes.n == 3,
	       "the cloud does not reach the homes");
	play(world, access_toggle_route, 4, 4, 0);
	for (enum node_address address = 0; address < ADDRESS_COUNT; address++) {
		play(world, access_change_node_address, 3, 1, address);
		play(world, access_change_node_address, 4, 1, address);
		pass(world, 5000);
		settle(world);
	}
	play(world, access_change_node_address, 1, 1, ADDRESS_UNIQUE);
	play(world, access_change_node_address, 3, 1, ADDRESS_OF_UNDERLAY);
	stop_and_restart(world, 3);
	/* The ledger keeps its former self, with the same address, for several minutes. */
	host_off(world, 3);
	node_install_anew(world, nth(world, 3));
	host_on(world, 3);
	pass(world, SILENT_MS);
	settle(world);
	node_move(world, nth(world, 3), 0x64400009); /* 100.64.0.9 is not private */
	play(world, access_change_node_address, 3, 1, ADDRESS_OF_UNDERLAY);
	pass(world, SILENT_MS);
	settle(world);
}

const struct story access_stories[] = {
	{ "access-containers", "each kind of entry, while front nodes stop and are forgotten", 4,
	  tell_containers },
	{ "access-kubernetes", "the same for namespaces, with pods that are not ready", 4,
	  tell_kubernetes },
	{ "access-nodes", "Nodes in homes take each kind of address", 4, tell_nodes },
	{ 0 },
};
