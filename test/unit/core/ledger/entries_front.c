/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ledger/ledger.h"

#include "lib/ledgers.h"

static struct ledger ledger_of_three(void)
{
	struct ledger ledger = ledger_of(16);

	must_apply(&ledger, attach_of(1, "n1"));
	must_apply(&ledger, attach_of(2, "n2"));
	must_apply(&ledger, attach_of(3, "n3"));
	return ledger;
}

/* `nodes` has a digit for each node. */
static struct command change_of(struct access_entry entry, const char *nodes)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	for (; *nodes; nodes++)
		entry.nodes[entry.n_nodes++] = uid_of((unsigned)(*nodes - '0'));
	command.access.entry = entry;
	return command;
}

static struct command publish(const char *target, uint16_t first, uint16_t last, const char *nodes)
{
	struct access_entry entry = { ACCESS_PORTS, "shop", .ports.n = 1,
				      .ports.ranges = { { PROTOCOL_TCP, first, last, first } } };

	strcpy(entry.ports.target, target);
	return change_of(entry, nodes);
}

static struct command exit_of(const char *scopes, const char *nodes)
{
	struct access_entry entry = { ACCESS_EXIT };

	strcpy(entry.scopes, scopes);
	return change_of(entry, nodes);
}

static struct command removal(struct command command)
{
	command.access.removes = true;
	return command;
}

static bool is_denied(struct ledger *ledger, struct command command)
{
	uint64_t version = ledger->version;

	return apply_command(ledger, command, false).outcome == OUTCOME_DENIED &&
	       ledger->version == version;
}

TEST(a_port_has_one_target)
{
	struct ledger ledger = ledger_of_three();
	struct command udp = publish("game", 85, 85, "");

	udp.access.entry.ports.ranges->protocol = PROTOCOL_UDP;
	must_apply(&ledger, publish("web", 80, 90, "1"));
	must_apply(&ledger, publish("web", 443, 443, ""));
	must_apply(&ledger, publish("web", 80, 90, ""));
	must_apply(&ledger, udp);
	CHECK(is_denied(&ledger, publish("web", 90, 91, "")));
	CHECK(is_denied(&ledger, publish("mail", 443, 443, "")));
	CHECK(is_denied(&ledger, publish("mail", 26, 25, "")));
	CHECK(is_denied(&ledger, removal(publish("", 80, 80, ""))));
	CHECK_UINT(ledger.config.access->ports.n, 2);
	must_apply(&ledger, removal(publish("", 80, 90, "")));
	must_apply(&ledger, removal(publish("", 443, 443, "")));
	REQUIRE(ledger.config.n_access == 1);
	CHECK_STR(ledger.config.access->ports.target, "game");
	ledger_done(&ledger);
}

TEST(an_entry_is_complete_and_bounded)
{
	struct ledger ledger = ledger_of_three();
	char scope[NAME_LEN_MAX + 1] = "";

	CHECK(is_denied(&ledger, publish("", 80, 80, "1")));
	CHECK(is_denied(&ledger, publish("web", 80, 80, "4")));
	for (uint16_t port = 1; port <= PORT_RANGES_MAX; port++)
		must_apply(&ledger, publish("web", port, port, "1"));
	CHECK(is_denied(&ledger, publish("web", 80, 80, "")));
	must_apply(&ledger, exit_of(memset(scope, 'a', NAME_LEN_MAX - 4), ""));
	CHECK(is_denied(&ledger, exit_of("shop", "")));
	ledger_done(&ledger);
}

TEST(an_exit_keeps_its_networks)
{
	struct ledger ledger = ledger_of_three();

	must_apply(&ledger, exit_of("mail,shop", "1"));
	must_apply(&ledger, exit_of("shop,blog", ""));
	CHECK_STR(ledger.config.access->scopes, "mail,shop,blog");
	CHECK(is_denied(&ledger, removal(exit_of("wiki", ""))));
	must_apply(&ledger, removal(exit_of("shop", "")));
	CHECK_STR(ledger.config.access->scopes, "mail,blog");
	must_apply(&ledger, removal(exit_of("", "")));
	CHECK_UINT(ledger.config.n_access, 0);
	ledger_done(&ledger);
}

TEST(all_entries_move_together)
{
	struct ledger ledger = ledger_of_three();

	CHECK(is_denied(&ledger, exit_of("shop", "")));
	must_apply(&ledger, exit_of("shop", "1"));
	must_apply(&ledger, exit_of("shop", "2"));
	CHECK(is_denied(&ledger, publish("web", 80, 80, "3")));
	must_apply(&ledger, publish("web", 80, 80, "32"));
	FOR_EACH_ENTRY (entry, &ledger.config)
		CHECK(entry->n_nodes == 2 && uid_eq(entry->nodes, &(struct uid[]){ uid_of(3) }[0]));
	ledger_done(&ledger);
}

/* Without its entry, the network would leave by its own line. */
TEST(an_exit_outlives_its_node)
{
	struct ledger ledger = ledger_of_three();

	must_apply(&ledger, exit_of("shop", "2"));
	forget_node(&ledger, 2);
	CHECK_UINT(ledger.config.n_access, 1);
	must_apply(&ledger, publish("web", 80, 80, "3"));
	ledger_done(&ledger);
}
