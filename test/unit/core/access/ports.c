/* SPDX-License-Identifier: Apache-2.0 */
/* Which containers get the visitors of a published port. */
#include "lib/slices.h"

enum { HOME = 4, OFFSET = 2 };

static struct bytes identity_on(const char *network)
{
	struct label label = { LABEL_NETWORK, network };

	return identity_pack(&(struct pod_identity){ DEFAULT_NAMESPACE, { 1, &label } }, &scratch);
}

/* Starts the container "web" on that node, and returns its address. */
static uint32_t run_web(unsigned number, const char *network)
{
	struct peer_slice peer = peer_slice_of(number, block_of(number, 0));

	write_pod(&peer, OFFSET, "web", identity_on(network));
	receive_slice(link_a, signed_by(number, &peer, WHOLE), identity_on(network));
	return ip_in(peer.head.block, OFFSET);
}

static void publish_web_via(unsigned front, unsigned standby)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	command.access.entry = (struct access_entry){
		ACCESS_PORTS,
		"shop",
		2,
		{ uid_of(front), uid_of(standby) },
		.ports = { "web", 1, { { PROTOCOL_TCP, 443, 443, 443 } } },
	};
	must_apply(&harness.ledger, command);
	receive_ledger_news();
}

static void suspect(unsigned number)
{
	struct member_update update = member_update_of(number, 1, 1);
	struct sign_key key = sign_key_of(2);
	struct suspicion suspicion = { uid_of(2), key.pk };
	struct statement statement;

	update.suspicion = &suspicion;
	suspicions_statement(&update, &harness.ledger.config.cluster, &statement);
	suspicion.signature = sign_statement(&key, &statement);
	harness_receive_member(&harness, link_a, update);
}

static const struct want_publication *publication_after(int seconds)
{
	for (int i = 0; i < seconds; i++) {
		harness_receive_ping(&harness, link_a);
		harness_wait(&harness, 1000);
	}
	REQUIRE(harness.access->front.n_publications == 1);
	return harness.access->front.publications;
}

static bool is_only(struct address_list list, uint32_t address)
{
	return list.n == 1 && list.items[0] == address;
}

TEST(a_namesake_on_another_network_is_no_target)
{
	const struct want_publication *publication;
	uint32_t web;

	begin_slices();
	publish_web_via(SELF, 3);
	web = run_web(HOME, "shop");
	run_web(3, "blog");
	publication = publication_after(1);
	CHECK(is_only(publication->chosen, web) && is_only(publication->kept, web));
	end_slices();
}

/* The home's kernel forwards packets without its agent. */
TEST(a_silent_node_gets_visitors_unless_another_has_a_target)
{
	struct uid home = uid_of(HOME);
	uint32_t web;

	begin_slices();
	publish_web_via(SELF, 3);
	web = run_web(HOME, "shop");
	suspect(HOME);
	CHECK(is_only(publication_after(30)->chosen, web));
	CHECK(ports_is_down(&harness.core->access, &(struct named_pod){ .node = &home }));
	CHECK(!harness_has_fault(&harness, FAULT_NO_TARGET));
	web = run_web(2, "shop");
	CHECK(is_only(publication_after(1)->chosen, web));
	end_slices();
}

TEST(a_standby_takes_over_from_a_silent_front_node)
{
	begin_slices();
	publish_web_via(HOME, SELF);
	publication_after(1);
	CHECK(harness.access->front.node.state != GATEWAY_HERE);
	suspect(HOME);
	publication_after(30);
	CHECK(harness.access->front.node.state == GATEWAY_HERE);
	end_slices();
}
