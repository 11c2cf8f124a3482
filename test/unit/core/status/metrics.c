/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers that take too long with real agents; test/rig/test_metrics.py has the others. */
#include "core/status/metrics.h"

#include "neighbours.h"

static struct door door;

static const struct gauges *gauges(void)
{
	static struct gauges read;

	gauges_read(door.core, &read);
	return &read;
}

static void accuse(uint32_t link, unsigned target, unsigned accuser)
{
	struct member_update update = door_member_of(target, 1, 1);
	struct accusation accusation = { .accuser = uid_of(accuser) };
	struct sign_key key = sign_key_of(accuser);
	struct statement statement;

	accusation.key = key.pk;
	update.accusation = &accusation;
	accusations_statement(&update, &door.ledger.config.cluster, &statement);
	accusation.signature = sign_statement(&key, &statement);
	door_tell(&door, link, update);
}

static void blocks_are_unreachable_while_their_owner_is_away(void)
{
	uint32_t link;

	door_init(&door);
	door_start(&door);
	link = linked(&door, 2);
	door_attach(&door, link, 2, 3);
	must(&door.ledger, acquire_of(3, epoch_of(&door.ledger, 3), 1, 2));
	door_attach(&door, link, 2, 3);
	door_tell(&door, link, door_member_of(2, 1, 1));
	CHECK_UINT(gauges()->peers.alive, 1);
	CHECK_UINT(gauges()->peers.unheard, 1);
	CHECK_UINT(gauges()->blocks.owned, 2);
	CHECK_UINT(gauges()->blocks.unreachable, 2);
	door_tell(&door, link, door_member_of(3, 1, 1));
	CHECK_UINT(gauges()->peers.unheard, 0);
	CHECK_UINT(gauges()->blocks.unreachable, 0);
	accuse(link, 3, 2);
	CHECK_UINT(gauges()->peers.suspect, 1);
	CHECK_UINT(gauges()->peers.longest_down_ms, 0);
	CHECK_UINT(gauges()->blocks.unreachable, 0);
	door_wait(&door, 6000);
	CHECK_UINT(gauges()->peers.alive, 1);
	CHECK_UINT(gauges()->peers.down, 1);
	CHECK_UINT(gauges()->peers.longest_down_ms, 6000);
	CHECK_UINT(gauges()->blocks.unreachable, 2);
	door_tell(&door, link, door_member_of(3, 2, 1));
	CHECK_UINT(gauges()->peers.alive, 2);
	CHECK_UINT(gauges()->blocks.unreachable, 0);
	door_done(&door);
}

static void a_node_without_a_cluster(void)
{
	door_init(&door);
	door_start(&door);
	door_ask(&door, REQUEST_ADD, "pod");
	CHECK(!gauges()->ready);
	CHECK_STR(gauges()->keeper, "unknown");
	CHECK_UINT(gauges()->peers.alive + gauges()->peers.unheard, 0);
	CHECK_UINT(gauges()->blocks.all, 0);
	CHECK_UINT(gauges()->addresses.awaited, 1);
	CHECK_UINT(gauges()->addresses.awaited_exact, 0);
	door_wait(&door, 6000);
	CHECK_UINT(gauges()->addresses.awaited, 0);
	door_done(&door);
}

int main(void)
{
	RUN(blocks_are_unreachable_while_their_owner_is_away);
	RUN(a_node_without_a_cluster);
	return check_report();
}
