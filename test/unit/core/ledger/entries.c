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
	snprintf(entry->name, sizeof(entry->name), "client%u", number);
	entry->key.b[0] = number;
	return command;
}

static struct command add_route(uint8_t len, unsigned gateway)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	command.access.entry =
		(struct access_entry){ ACCESS_ROUTE, "shop", 1, { uid_of(gateway) } };
	command.access.entry.prefix = (struct ip_prefix){ ip_from4(0xc0a80000), len };
	return command;
}

TEST(clients_share_no_address_and_no_block_with_pods)
{
	struct ledger ledger = ledger_with_node();
	uint32_t of_pods = must_apply(&ledger, acquire_of(NODE, 1, 1)).blocks[0];
	uint32_t n_before = owned_by(&ledger, NODE);

	for (unsigned i = 0; i < ACCESS_ENTRIES_MAX; i++)
		must_apply(&ledger, add_client((uint8_t)i));
	FOR_EACH_ENTRY (client, &ledger.config) {
		CHECK(entries_client_at(&ledger.config, client->address) == client);
		CHECK(!prefix_has(ledger_block_prefix(&ledger, of_pods), client->address));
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
	same_name.access.entry.key.b[0] = 2;
	same_key.access.entry.key.b[0] = 1;
	CHECK(apply_command(&ledger, same_name, false).outcome == OUTCOME_DENIED);
	CHECK(apply_command(&ledger, same_key, false).outcome == OUTCOME_DENIED);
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
