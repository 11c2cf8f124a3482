/* SPDX-License-Identifier: Apache-2.0 */
/* The status lists the cluster's clients and routes, and says when a route has no gateway. */
#include "lib/cluster.h"

enum { GATEWAY = 2 };

static struct cluster cluster;

static void add_entry(struct access_entry entry)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	command.access.entry = entry;
	must_apply(&cluster.harness.ledger, command);
	cluster_send_ledger(&cluster);
}

TEST(clients_and_routes_are_listed)
{
	struct access_entry route = { ACCESS_ROUTE, "shop", 1, { uid_of(GATEWAY) } };
	struct access_entry client = {
		ACCESS_CLIENT, "shop", 1, { uid_of(1) }, .client.name = "laptop"
	};
	struct harness *h = &cluster.harness;
	const Weft__Local__Status *status;

	route.route.prefix = (struct ip_prefix){ ip_from4(0xc0a80000), 16 };
	cluster_init_ready(&cluster);
	harness_attach(h, cluster.leader, GATEWAY, GATEWAY);
	add_entry(route);
	add_entry(client);
	status = harness_status(h);
	REQUIRE(status->n_clients == 1 && status->n_routes == 1);
	CHECK_STR(status->clients[0]->name, "laptop");
	CHECK_STR(status->routes[0]->prefix, "192.168.0.0/16");
	CHECK_STR(status->routes[0]->through, "node-2");

	forget_node(&h->ledger, GATEWAY);
	cluster_send_ledger(&cluster);
	CHECK(harness_has_fault(h, FAULT_NO_GATEWAY));
	harness_done(h);
}
