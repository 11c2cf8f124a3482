/* SPDX-License-Identifier: Apache-2.0 */
/* A manager's entry opens this node only as far as the node's own root has agreed. */
#include "lib/slices.h"

static struct access_entry route_for(const char *scopes, uint8_t len)
{
	struct access_entry route = { ACCESS_ROUTE, "", 1, { uid_of(SELF) } };

	strcpy(route.scopes, scopes);
	route.route.prefix = (struct ip_prefix){ ip_from4(0xc0a80000), len };
	return route;
}

static void manager_writes(struct access_entry entry, bool removes)
{
	struct command command = command_of(1, 0, COMMAND_ACCESS);

	command.access = (struct access_change){ entry, removes };
	must_apply(&harness.ledger, command);
	receive_ledger_news();
}

static bool waits(void)
{
	return harness_has_fault(&harness, FAULT_WAITING);
}

static void root_agrees(struct access_entry entry)
{
	harness_agree(&harness, &entry, false);
}

/* The guests are the only part of an offer whose effect shows without any pod. */
static struct access_entry host_for(unsigned first, unsigned last)
{
	struct access_entry host = { ACCESS_HOST, "", 1, { uid_of(SELF) } };

	host.host.n_guests = 0;
	for (unsigned guest = first; guest <= last; guest++)
		host.host.guests[host.host.n_guests++] = uid_of(guest);
	return host;
}

static void begin(void)
{
	begin_slices();
	for (unsigned number = 3; number <= 4; number++) {
		struct member_update update = member_update_of(number, 1, 2);

		update.body.overlay_ip = ip_in(block_of(number, 0), BLOCK_NODE_OFFSET);
		harness_receive_member(&harness, link_a, update);
	}
}

TEST(an_offer_waits_for_root)
{
	begin();
	manager_writes(host_for(3, 3), false);
	CHECK(waits() && harness.access->open_to.n == 0);
	root_agrees(host_for(3, 3));
	CHECK(!waits() && harness.access->open_to.n > 0);
	end_slices();
}

TEST(what_a_manager_adds_waits_while_the_rest_goes_on)
{
	size_t agreed;

	begin();
	manager_writes(host_for(3, 3), false);
	root_agrees(host_for(3, 3));
	agreed = harness.access->open_to.n;
	manager_writes(host_for(3, 4), false);
	CHECK(waits() && harness.access->open_to.n == agreed);
	root_agrees(host_for(3, 4));
	CHECK(!waits() && harness.access->open_to.n > agreed);
	manager_writes(host_for(4, 4), false);
	CHECK(!waits());
	end_slices();
}

TEST(root_agrees_to_what_it_saw_and_not_to_what_came_since)
{
	begin();
	manager_writes(route_for("shop,blog", 24), false);
	root_agrees(route_for("shop", 24));
	CHECK(waits());
	manager_writes(route_for("shop", 24), false);
	CHECK(!waits());
	manager_writes(route_for("shop", 16), false);
	CHECK(waits());
	end_slices();
}

TEST(nobody_agrees_in_advance)
{
	begin();
	root_agrees(route_for("shop", 24));
	manager_writes(route_for("shop", 24), false);
	CHECK(waits());
	end_slices();
}

TEST(a_removed_offer_cannot_be_revived)
{
	begin();
	manager_writes(route_for("shop", 24), false);
	root_agrees(route_for("shop", 24));
	manager_writes(route_for("shop", 24), true);
	manager_writes(route_for("shop", 24), false);
	CHECK(waits());
	end_slices();
}

TEST(root_can_withdraw)
{
	struct access_entry host = host_for(3, 3);

	begin();
	manager_writes(host, false);
	root_agrees(host);
	harness_agree(&harness, &host, true);
	CHECK(waits() && harness.access->open_to.n == 0);
	end_slices();
}

TEST(a_full_disk_is_told_and_tried_again)
{
	begin();
	manager_writes(host_for(3, 3), false);
	harness.refused_stores = 1 << STORE_AGREED;
	root_agrees(host_for(3, 3));
	CHECK_INT(harness.answer.code, ANSWER_FAILED);
	harness.refused_stores = 0;
	harness_wait(&harness, 6000);
	CHECK_UINT(harness.n_records[STORE_AGREED], 1);
	harness.n_errors = 0;
	end_slices();
}

TEST(a_command_for_another_node_agrees_to_nothing)
{
	struct access_entry elsewhere = route_for("shop", 24);

	begin();
	manager_writes(route_for("shop", 24), false);
	elsewhere.nodes[0] = uid_of(3);
	root_agrees(elsewhere);
	CHECK(waits());
	end_slices();
}

TEST(each_published_port_needs_its_own_agreement)
{
	struct access_entry entry = {
		ACCESS_PORTS,
		"shop",
		1,
		{ uid_of(SELF) },
		.ports = { "web", 1, { { PROTOCOL_TCP, 80, 80, 80 } } },
	};

	begin();
	manager_writes(entry, false);
	root_agrees(entry);
	entry.ports.ranges[0] = (struct port_range){ PROTOCOL_TCP, 445, 445, 80 };
	manager_writes(entry, false);
	CHECK(waits() && harness.access->front.publications->is_offered[0] &&
	      !harness.access->front.publications->is_offered[1]);
	end_slices();
}
