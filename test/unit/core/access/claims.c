/* SPDX-License-Identifier: Apache-2.0 */
/* Which published ports a front node opens, and which it leaves to its own programs. */
#include "lib/slices.h"

static const struct want_front *front(void)
{
	return &harness.access->front;
}

static void publish(uint8_t protocol, uint16_t first, uint16_t last)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	command.access.entry = (struct access_entry){
		ACCESS_PORTS,
		"shop",
		1,
		{ uid_of(SELF) },
		.ports = { "web", 1, { { protocol, first, last, first } } },
	};
	must_apply(&harness.ledger, command);
	receive_ledger_news();
	harness_agree(&harness, &command.access.entry, false);
}

static void report(struct ports_in_use in_use)
{
	static const struct access_report nothing;
	struct access_news news = { &nothing, &in_use };

	harness_step(&harness, (struct event){ .type = EVENT_ACCESS, .access = &news });
	bitmap_done(&in_use.tcp);
	bitmap_done(&in_use.udp);
}

/* The host's programs listen on the ports from `first` to `last`. Nothing does if `first` is 0. */
static void report_servers(uint8_t protocol, uint16_t first, uint16_t last)
{
	struct ports_in_use in_use = { harness.access->serial };

	for (uint32_t port = first; first && port <= last; port++)
		bitmap_set(protocol == PROTOCOL_TCP ? &in_use.tcp : &in_use.udp, port);
	report(in_use);
}

static bool spares_only(uint16_t port)
{
	return front()->spared.n == 1 && front()->spared.items[0].first == port;
}

static bool says_taken(void)
{
	return harness_has_fault(&harness, FAULT_PUBLISHED_TAKEN);
}

TEST(a_range_opens_only_after_a_fresh_look_at_the_sockets)
{
	uint64_t before;

	begin_slices();
	publish(PROTOCOL_UDP, 9, 9);
	report_servers(PROTOCOL_UDP, 0, 0);
	before = harness.access->serial;
	publish(PROTOCOL_TCP, 20, 23);
	report((struct ports_in_use){ before });
	CHECK(front()->n_open == 1 && front()->version < harness.ledger.config.changed);
	report_servers(PROTOCOL_UDP, 22, 22);
	CHECK(front()->n_open == 2 && front()->spared.n == 0 && !says_taken());
	CHECK_UINT(front()->version, harness.ledger.config.changed);
	end_slices();
}

TEST(whoever_comes_first_keeps_a_port)
{
	begin_slices();
	publish(PROTOCOL_TCP, 20, 23);
	report_servers(PROTOCOL_TCP, 23, 24);
	CHECK(front()->n_open == 1 && spares_only(23) && says_taken());
	report_servers(PROTOCOL_TCP, 20, 23);
	CHECK(spares_only(23));
	report_servers(PROTOCOL_TCP, 0, 0);
	CHECK(front()->spared.n == 0 && !says_taken());
	report_servers(PROTOCOL_TCP, 23, 23);
	CHECK(front()->spared.n == 0 && says_taken());
	end_slices();
}

TEST(a_restarted_agent_learns_from_the_kernel_who_came_first)
{
	const struct port_range open = { PROTOCOL_TCP, 20, 23 }, spared = { PROTOCOL_TCP, 22, 22 };
	struct ports_in_use in_use = { .open = { 1, &open }, .spared = { 1, &spared } };

	begin_slices();
	publish(PROTOCOL_TCP, 20, 23);
	harness.core->access.claims.is_decided = false; /* as at the start */
	in_use.serial = harness.access->serial;
	bitmap_set(&in_use.tcp, 21);
	bitmap_set(&in_use.tcp, 22);
	report(in_use);
	CHECK(!front()->is_undecided && front()->n_open == 1 && spares_only(22));
	end_slices();
}

TEST(a_tunnels_port_is_spared_without_a_socket)
{
	uint16_t port;

	begin_slices();
	port = harness.settings.vxlan_port;
	publish(PROTOCOL_UDP, port - 1, port);
	report_servers(PROTOCOL_UDP, 0, 0);
	CHECK(front()->n_open == 1 && spares_only(port));
	end_slices();
}

TEST(a_later_udp_client_is_no_rival)
{
	begin_slices();
	publish(PROTOCOL_UDP, 32767, 32768);
	report_servers(PROTOCOL_UDP, 0, 0);
	report_servers(PROTOCOL_UDP, 32768, 32768);
	CHECK(!says_taken());
	report_servers(PROTOCOL_UDP, 32767, 32767);
	CHECK(says_taken());
	end_slices();
}

TEST(a_range_with_too_many_servers_stays_closed)
{
	begin_slices();
	publish(PROTOCOL_TCP, 1000, 2000);
	report_servers(PROTOCOL_TCP, 1000, 1000 + SPARED_PORTS_MAX);
	CHECK(front()->n_open == 0 && front()->spared.n == 0 && says_taken());
	report_servers(PROTOCOL_TCP, 1001, 1000 + SPARED_PORTS_MAX);
	CHECK(front()->n_open == 1 && front()->spared.n == SPARED_PORTS_MAX);
	end_slices();
}

/* `weftctl publish` waits for this version, whatever else has changed in the ledger. */
TEST(the_version_follows_a_change_that_opens_nothing)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	begin_slices();
	publish(PROTOCOL_TCP, 20, 23);
	report_servers(PROTOCOL_TCP, 0, 0);
	command.access.entry = (struct access_entry){ ACCESS_MULTICAST, "shop" };
	must_apply(&harness.ledger, command);
	receive_ledger_news();
	report_servers(PROTOCOL_TCP, 0, 0);
	CHECK_UINT(front()->version, harness.ledger.config.changed);
	end_slices();
}
