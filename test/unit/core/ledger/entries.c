/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ledger/ledger.h"

#include <stdio.h>

#include "lib/ledgers.h"

enum { NODE = 2 };

static struct ledger ledger_with_node(void)
{
	struct ledger ledger = ledger_of(16);

	must_apply(&ledger, attach_of(1, "n1"));
	must_apply(&ledger, attach_of(NODE, "n2"));
	return ledger;
}

static struct command add_client(uint8_t number)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);
	struct access_entry *entry = &command.access.entry;

	*entry = (struct access_entry){ ACCESS_CLIENT, "shop", 1, { uid_of(NODE) } };
	snprintf(entry->client.name, sizeof(entry->client.name), "client%u", number);
	entry->client.key.b[0] = number;
	return command;
}

static struct command add_route(uint8_t len, unsigned gateway)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	command.access.entry =
		(struct access_entry){ ACCESS_ROUTE, "shop", 1, { uid_of(gateway) } };
	command.access.entry.route.prefix = (struct ip_prefix){ ip_from4(0xc0a80000), len };
	return command;
}

static struct command open_host(unsigned node)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	command.access.entry = (struct access_entry){ ACCESS_HOST, "shop", 1, { uid_of(node) } };
	return command;
}

TEST(an_open_host_is_one_entry_that_goes_with_its_node)
{
	struct command open = open_host(NODE), of_stranger = open_host(99), of_two = open;
	struct ledger ledger = ledger_with_node();

	of_two.access.entry.nodes[of_two.access.entry.n_nodes++] = uid_of(1);
	CHECK_INT(apply_command(&ledger, of_two, false).outcome, OUTCOME_DENIED);
	CHECK_INT(apply_command(&ledger, of_stranger, false).outcome, OUTCOME_DENIED);
	must_apply(&ledger, open);
	strcpy(open.access.entry.scopes, "blog");
	must_apply(&ledger, open);
	REQUIRE(ledger.config.n_access == 1);
	CHECK_STR(ledger.config.access->scopes, "blog");
	CHECK(!entries_find(&ledger.config, &of_stranger.access.entry));
	forget_node(&ledger, NODE);
	CHECK_UINT(ledger.config.n_access, 0);
	ledger_done(&ledger);
}

TEST(clients_share_no_address_and_no_block_with_pods)
{
	struct ledger ledger = ledger_with_node();
	uint32_t of_pods = must_apply(&ledger, acquire_of(NODE, 1, 1)).blocks[0];
	uint32_t n_before = owned_by(&ledger, NODE);

	for (unsigned i = 0; i < ACCESS_ENTRIES_MAX; i++)
		must_apply(&ledger, add_client((uint8_t)i));
	FOR_EACH_ENTRY (client, &ledger.config) {
		CHECK(entries_client_at(&ledger.config, client->client.address) == client);
		CHECK(!prefix_has(ledger_block_prefix(&ledger, of_pods), client->client.address));
	}
	CHECK(owned_by(&ledger, NODE) == n_before + 3);
	CHECK(apply_command(&ledger, add_client(200), false).outcome == OUTCOME_DENIED);
	check_ledger(&ledger);
	ledger_done(&ledger);
}

TEST(a_name_and_a_key_belong_to_one_client)
{
	struct ledger ledger = ledger_with_node();
	struct command same_name = add_client(1), same_key = add_client(2);

	must_apply(&ledger, add_client(1));
	same_name.access.entry.client.key.b[0] = 2;
	same_key.access.entry.client.key.b[0] = 1;
	CHECK(apply_command(&ledger, same_name, false).outcome == OUTCOME_DENIED);
	CHECK(apply_command(&ledger, same_key, false).outcome == OUTCOME_DENIED);
	ledger_done(&ledger);
}

TEST(a_repeated_command_keeps_the_client)
{
	struct ledger ledger = ledger_with_node();
	uint32_t address;

	must_apply(&ledger, add_client(1));
	address = ledger.config.access[0].client.address;
	must_apply(&ledger, add_client(1));
	CHECK(ledger.config.n_access == 1 && ledger.config.access[0].client.address == address);
	check_ledger(&ledger);
	ledger_done(&ledger);
}

TEST(overlapping_routes_need_the_same_gateways)
{
	struct ledger ledger = ledger_with_node();

	must_apply(&ledger, add_route(16, NODE));
	CHECK(apply_command(&ledger, add_route(24, 1), false).outcome == OUTCOME_DENIED);
	must_apply(&ledger, add_route(24, NODE));
	ledger_done(&ledger);
}

TEST(a_client_and_an_open_host_need_a_plain_machine)
{
	struct ledger ledger = ledger_of(16);
	struct command kubernetes_node = attach_of(NODE, "n2");

	memcpy(kubernetes_node.attach.node_ref, "ref", 4);
	must_apply(&ledger, attach_of(1, "n1"));
	must_apply(&ledger, kubernetes_node);
	CHECK(apply_command(&ledger, add_client(1), false).outcome == OUTCOME_DENIED);
	CHECK(apply_command(&ledger, open_host(NODE), false).outcome == OUTCOME_DENIED);
	ledger_done(&ledger);
}

TEST(a_client_needs_a_node_that_may_have_another_block)
{
	struct ledger ledger = ledger_with_node();

	for (uint64_t seq = 1; owned_by(&ledger, NODE) < ledger_max_blocks(&ledger); seq++)
		must_apply(&ledger, acquire_of(NODE, seq, 1));
	CHECK(apply_command(&ledger, add_client(1), false).outcome == OUTCOME_DENIED);
	ledger_done(&ledger);
}

TEST(large_entries_fill_the_list_sooner)
{
	struct ledger ledger = ledger_with_node();
	struct command route = add_route(24, NODE);

	memset(route.access.entry.scopes, 'a', 174); /* 256 bytes with the rest of the entry */
	for (; ledger.config.n_access < 64; route.access.entry.route.prefix.ip.b[2]++)
		must_apply(&ledger, route);
	CHECK(apply_command(&ledger, route, false).outcome == OUTCOME_DENIED);
	ledger_done(&ledger);
}

TEST(no_route_leads_to_link_local_addresses)
{
	struct ledger ledger = ledger_with_node();
	struct command route = add_route(16, NODE);

	route.access.entry.route.prefix.ip = (struct ip){ { 169, 254 }, 4 };
	CHECK(apply_command(&ledger, route, false).outcome == OUTCOME_DENIED);
	ledger_done(&ledger);
}

TEST(routes_and_the_pod_range_never_overlap)
{
	struct ledger ledger = ledger_with_node();
	struct command route = add_route(24, NODE), grow = command_of(1, 0, COMMAND_RANGE);

	route.access.entry.route.prefix.ip = (struct ip){ { 10, 32, 7 }, 4 };
	CHECK(apply_command(&ledger, route, false).outcome == OUTCOME_DENIED);
	route.access.entry.route.prefix.ip = (struct ip){ { 10, 33, 7 }, 4 };
	must_apply(&ledger, route);
	grow.range = (struct prefix){ ledger.config.range.ip, 15 };
	CHECK(apply_command(&ledger, grow, false).outcome == OUTCOME_DENIED);
	ledger_done(&ledger);
}

TEST(a_forgotten_node_takes_its_clients_but_leaves_its_routes)
{
	struct ledger ledger = ledger_with_node();

	must_apply(&ledger, add_client(1));
	must_apply(&ledger, add_route(24, NODE));
	forget_node(&ledger, NODE);
	CHECK(ledger.config.n_access == 1 && ledger.config.access->kind == ACCESS_ROUTE);
	check_ledger(&ledger);
	ledger_done(&ledger);
}
