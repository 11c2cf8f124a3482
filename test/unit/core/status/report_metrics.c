/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers that are too slow for real agents; test/system/status/test_metrics.py has the others. */
#include "core/private.h"

#include "lib/neighbours.h"

static struct harness harness;

#define NO_SAMPLE UINT64_MAX

static uint64_t sample(enum metric_id id, const char *label)
{
	const struct scrape *scrape = harness_request(&harness, REQUEST_METRICS, "").metrics;
	uint64_t value = NO_SAMPLE;

	for (size_t i = 0; i < scrape->n; i++)
		if (scrape->items[i].id == id &&
		    (!label || strcmp(scrape->items[i].labels[0], label) == 0))
			value = scrape->items[i].value;
	return value;
}

static void suspect(uint32_t conn, unsigned target, unsigned reporter)
{
	struct member_update update = member_update_of(target, 1, 1);
	struct suspicion suspicion = { .reporter = uid_of(reporter) };
	struct sign_key key = sign_key_of(reporter);
	struct statement statement;

	suspicion.key = key.pk;
	update.suspicion = &suspicion;
	suspicions_statement(&update, &harness.ledger.config.cluster, &statement);
	suspicion.signature = sign_statement(&key, &statement);
	harness_receive_member(&harness, conn, update);
}

TEST(blocks_are_unreachable_while_their_owner_is_away)
{
	uint32_t conn;

	harness_init(&harness);
	harness_start(&harness);
	conn = accept_peer(&harness, 2);
	harness_attach(&harness, conn, 2, 3);
	must_apply(&harness.ledger, acquire_of(3, 1, 2));
	harness_attach(&harness, conn, 2, 3);
	harness_receive_member(&harness, conn, member_update_of(2, 1, 1));
	CHECK_UINT(sample(METRIC_PEERS, "alive"), 1);
	CHECK_UINT(sample(METRIC_PEERS, "unheard"), 1);
	CHECK_UINT(sample(METRIC_BLOCKS, "owned"), 2);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL),
		   200000000 / harness.ledger.n_blocks);
	harness_receive_member(&harness, conn, member_update_of(3, 1, 1));
	CHECK_UINT(sample(METRIC_PEERS, "unheard"), 0);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL), 0);
	suspect(conn, 3, 2);
	CHECK_UINT(sample(METRIC_PEERS, "suspect"), 1);
	CHECK_UINT(sample(METRIC_PEERS_LONGEST_DOWN_SECONDS, NULL), 0);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL), 0);
	harness_wait(&harness, 6000);
	CHECK_UINT(sample(METRIC_PEERS, "alive"), 1);
	CHECK_UINT(sample(METRIC_PEERS, "down"), 1);
	CHECK_UINT(sample(METRIC_PEERS_LONGEST_DOWN_SECONDS, NULL), 6);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL),
		   200000000 / harness.ledger.n_blocks);
	harness_receive_member(&harness, conn, member_update_of(3, 2, 1));
	CHECK_UINT(sample(METRIC_PEERS, "alive"), 2);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL), 0);
	harness_done(&harness);
}

TEST(a_node_without_a_cluster)
{
	harness_init(&harness);
	harness_start(&harness);
	harness_request(&harness, REQUEST_ADD, "pod");
	CHECK(!sample(METRIC_READY, NULL));
	CHECK_UINT(sample(METRIC_LEADER, "unknown"), 1);
	CHECK_UINT(sample(METRIC_PEERS, "alive") + sample(METRIC_PEERS, "unheard"), 0);
	CHECK_UINT(sample(METRIC_BLOCKS, NULL), NO_SAMPLE);
	CHECK_UINT(sample(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL), NO_SAMPLE);
	CHECK_UINT(sample(METRIC_DROPPED_PACKETS, "spoofed"), NO_SAMPLE);
	CHECK_UINT(sample(METRIC_WEAVE_PENDING_ALLOCATES, NULL), 1);
	CHECK_UINT(sample(METRIC_WEAVE_PENDING_CLAIMS, NULL), 0);
	harness_wait(&harness, 6000);
	CHECK_UINT(sample(METRIC_WEAVE_PENDING_ALLOCATES, NULL), 0);
	harness_done(&harness);
}

/* An alert picks the most likely root cause with `weft_fault == 1`. */
TEST(the_first_fault_has_the_value_one)
{
	const Weft__Local__Status *status;
	const char *name;
	uint32_t conn;

	harness_init(&harness);
	harness_start(&harness);
	conn = accept_peer(&harness, 2);
	harness_attach(&harness, conn, 2, 3);
	harness_receive_member(&harness, conn, member_update_of(3, 1, 1));
	suspect(conn, 3, 2);
	harness_wait(&harness, 6000);
	status = harness_status(&harness);
	REQUIRE(status->n_faults > 0);
	name = fault_code_name(status->faults[0]->code);
	CHECK_UINT(sample(METRIC_FAULT, name), 1);
	harness_done(&harness);
}

TEST(a_refused_connection_is_counted)
{
	struct hello stranger;

	harness_init_alone(&harness);
	harness_start(&harness);
	harness_join(&harness, 2);
	CHECK_UINT(sample(METRIC_CONNS_REFUSED, NULL), 0);
	stranger = harness_hello(&harness, 3);
	stranger.cluster.b[0] ^= 1;
	harness_accept(&harness, stranger);
	CHECK_UINT(sample(METRIC_CONNS_REFUSED, NULL), 1);
	harness_done(&harness);
}
