/* SPDX-License-Identifier: Apache-2.0 */
/* Rules that the simulator's stories seldom need. */
#include "base/xalloc.h"
#include "core/private.h"
#include "core/route/private.h"
#include "lib/cluster.h"

static struct cluster cluster;
static struct route_ctx *ctx;

/* Returns the leader as a peer. */
static struct peer *begin(void)
{
	struct peer *peer;

	cluster_init_ready(&cluster);
	harness_receive_member(&cluster.harness, cluster.leader, member_update_of(1, 1, 1));
	ctx = &cluster.harness.core->route;
	peer = xcalloc(1, sizeof(*peer));
	peer->uid = uid_of(1);
	REQUIRE(ctx->peers.n == 0);
	*VEC_PUSH(ctx->peers.items, ctx->peers.n, ctx->peers.cap) = peer;
	return peer;
}

TEST(a_relayed_peer_is_no_relay)
{
	struct peer *relay = begin();
	struct uid far = uid_of(9);

	ctx->node->settings.uses_relays = true;
	for (size_t i = 0; i < ctx->member->members.n; i++)
		ctx->member->members.slots[i]->is_relay = true;
	CHECK(relay_fits(ctx, &far, &relay->uid));
	relay->chosen = SLOT_RELAY;
	relay->paths[SLOT_RELAY].kind = PATH_KIND_RELAYED;
	CHECK(!relay_fits(ctx, &far, &relay->uid));
	harness_done(&cluster.harness);
}

static uint32_t probe_after(struct peer *peer, int64_t ms)
{
	struct prober *prober = &peer->prober;

	ctx->out->now = route_in_ms(ctx, ms);
	*VEC_PUSH(prober->unanswered, prober->n, prober->cap) =
		(struct sent_probe){ { prober->number, DATAGRAM_SIZE_MIN },
				     SLOT_ROUTE,
				     .at = ctx->out->now,
				     .overtaken_at = instant_never() };
	history_add_sent(&peer->route, ctx->out->now);
	return prober->number++;
}

static void answer_probe(struct peer *peer, uint32_t number)
{
	struct path_ends ends = { members_by_uid(&ctx->member->members, &peer->uid) };

	probe_answered(ctx, &ends, &(struct datagram){ DATAGRAM_ANSWER, .answer.number = number });
}

TEST(an_overtaken_probe_gets_another_round_trip)
{
	struct peer *peer = begin();

	probe_after(peer, 0);
	answer_probe(peer, probe_after(peer, 900));
	CHECK(!peer->prober.unanswered->is_lost);
	answer_probe(peer, probe_after(peer, 100));
	CHECK(peer->prober.unanswered->is_lost);
	harness_done(&cluster.harness);
}

/* An earlier probe would be lost before the kernels have their routes, and count as a fault. */
TEST(the_first_probe_waits_for_the_routes)
{
	struct uid uid = uid_of(2);
	struct peer *peer;

	begin();
	peer = peers_sample(ctx, &uid, PROBE_FIRST_MS);
	CHECK_INT(instant_diff_ms(peer->prober.due, ctx->out->now), PROBE_FIRST_MS);
	harness_done(&cluster.harness);
}
