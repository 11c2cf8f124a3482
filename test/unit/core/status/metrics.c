/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers that take too long with real agents; test/system/status/test_metrics.py has the others. */
#include "core/private.h"

#include "neighbours.h"

static struct door door;

#define NO_SAMPLE UINT64_MAX

static uint64_t sample(enum metric_id id, const char *label)
{
	struct scrape scrape = { 0 };
	uint64_t value = NO_SAMPLE;

	report_metrics(&door.core->status, &scrape);
	for (size_t i = 0; i < scrape.n; i++)
		if (scrape.items[i].id == id &&
		    (!label || strcmp(scrape.items[i].labels[0], label) == 0))
			value = scrape.items[i].value;
	free(scrape.items);
	return value;
}

static void suspect(uint32_t conn, unsigned target, unsigned reporter)
{
	struct member_update update = door_member_of(target, 1, 1);
	struct suspicion suspicion = { .reporter = uid_of(reporter) };
	struct sign_key key = sign_key_of(reporter);
	struct statement statement;

	suspicion.key = key.pk;
	update.suspicion = &suspicion;
	suspicions_statement(&update, &door.ledger.config.cluster, &statement);
	suspicion.signature = sign_statement(&key, &statement);
	door_tell(&door, conn, update);
}

TEST(blocks_are_unreachable_while_their_owner_is_away)
{
	uint32_t conn;

	door_init(&door);
	door_start(&door);
	conn = linked(&door, 2);
	door_attach(&door, conn, 2, 3);
	must(&door.ledger, acquire_of(3, 1, 2));
	door_attach(&door, conn, 2, 3);
	door_tell(&door, conn, door_member_of(2, 1, 1));
	CHECK_UINT(sample(METRIC_PEERS, "alive"), 1);
	CHECK_UINT(sample(METRIC_PEERS, "unheard"), 1);
	CHECK_UINT(sample(METRIC_BLOCKS, "owned"), 2);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL),
		   200000000 / door.ledger.n_blocks);
	door_tell(&door, conn, door_member_of(3, 1, 1));
	CHECK_UINT(sample(METRIC_PEERS, "unheard"), 0);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL), 0);
	suspect(conn, 3, 2);
	CHECK_UINT(sample(METRIC_PEERS, "suspect"), 1);
	CHECK_UINT(sample(METRIC_PEERS_LONGEST_DOWN_SECONDS, NULL), 0);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL), 0);
	door_wait(&door, 6000);
	CHECK_UINT(sample(METRIC_PEERS, "alive"), 1);
	CHECK_UINT(sample(METRIC_PEERS, "down"), 1);
	CHECK_UINT(sample(METRIC_PEERS_LONGEST_DOWN_SECONDS, NULL), 6);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL),
		   200000000 / door.ledger.n_blocks);
	door_tell(&door, conn, door_member_of(3, 2, 1));
	CHECK_UINT(sample(METRIC_PEERS, "alive"), 2);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL), 0);
	door_done(&door);
}

TEST(a_node_without_a_cluster)
{
	door_init(&door);
	door_start(&door);
	door_ask(&door, REQUEST_ADD, "pod");
	CHECK(!sample(METRIC_READY, NULL));
	CHECK_UINT(sample(METRIC_LEADER, "unknown"), 1);
	CHECK_UINT(sample(METRIC_PEERS, "alive") + sample(METRIC_PEERS, "unheard"), 0);
	CHECK_UINT(sample(METRIC_BLOCKS, NULL), NO_SAMPLE);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL), NO_SAMPLE);
	CHECK_UINT(sample(METRIC_DROPPED_PACKETS, "spoofed"), NO_SAMPLE);
	CHECK_UINT(sample(METRIC_WEAVE_PENDING_ALLOCATES, NULL), 1);
	CHECK_UINT(sample(METRIC_WEAVE_PENDING_CLAIMS, NULL), 0);
	door_wait(&door, 6000);
	CHECK_UINT(sample(METRIC_WEAVE_PENDING_ALLOCATES, NULL), 0);
	door_done(&door);
}
