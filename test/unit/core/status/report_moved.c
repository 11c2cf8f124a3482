/* SPDX-License-Identifier: Apache-2.0 */
/* The advice of a cloud machine behind one-to-one NAT that hears nobody after a restart.
 * test/system/member/test_new_address.py has a machine that knows its address. */
#include "core/private.h"
#include "lib/harness.h"

static struct harness harness;

static void restart_behind_nat(void)
{
	struct event accepted = { EVENT_CONN_ACCEPTED,
				  .conn = { CONN_ACCEPTED_BIT | 99, .from = endpoint_of(6) } };
	struct event secured = { EVENT_CONN_SECURED, .conn = { accepted.conn.conn } };
	struct message greeting = { MESSAGE_HELLO };

	harness_init(&harness);
	harness_was_member(&harness);
	harness_start(&harness);
	harness_attach(&harness, harness_accept(&harness, harness_hello(&harness, 7)), SELF, 7);
	secured.conn.local = harness.core->node.underlay.ip;
	greeting.hello = harness_hello(&harness, 6);
	greeting.hello.seen = (struct ip){ { 203, 0, 113, 10 }, 4 };
	harness_step(&harness, accepted);
	harness_step(&harness, secured);
	harness_receive(&harness, accepted.conn.conn, &greeting);
	harness_restart(&harness);
	CHECK(!strstr(harness_status(&harness)->verdict->next, "weftctl join"));
	harness_wait(&harness, 15000);
}

TEST(a_new_public_address_is_only_a_possibility)
{
	restart_behind_nat();
	CHECK(!harness_has_fault(&harness, FAULT_MOVED));
	CHECK(strstr(harness_status(&harness)->verdict->next, "203.0.113.10"));
	CHECK_SCREEN(harness_status(&harness)->verdict->next);
	harness_done(&harness);
}

TEST(a_new_private_address_is_not_for_the_others)
{
	struct underlay underlay;

	restart_behind_nat();
	underlay = harness.core->node.underlay;
	underlay.ip = (struct ip){ { 172, 31, 0, 9 }, 4 };
	harness_step(&harness, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
	CHECK_INT(harness_status(&harness)->verdict->code, FAULT_MOVED);
	CHECK_STR(harness_status(&harness)->verdict->detail, "PUBLIC_ADDRESS");
	harness_done(&harness);
}
