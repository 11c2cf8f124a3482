/* SPDX-License-Identifier: Apache-2.0 */
/*
 * placement PEERS MOST: counts the routes to each peer in the default range (protocol.md 3.4).
 * The peers join one by one, with two blocks; one in five then needs up to MOST. In each round of
 * churn every peer is replaced or changes its need, on average. Blocks come from ledger_apply(),
 * routes from core/route/nexthop.
 */
#include <assert.h>
#include <stdio.h>

#include "base/prng.h"
#include "base/xalloc.h"
#include "core/ledger/ledger.h"
#include "core/route/private.h"
#include "wire/peer/peer.h"

enum { FIRST_GRANT = 2, ROUNDS = 4, EXPIRE_STEPS = 32 };

struct owner {
	struct uid uid;
	uint32_t n, blocks[OWN_BLOCKS_USUAL];
};

struct cluster {
	struct ledger ledger;
	struct prng prng;
	uint32_t n, most;
	struct owner *peers;
};

static struct reply apply_as(struct ledger *ledger, const struct uid *uid, struct command command)
{
	const struct peer_row *row = ledger_peer_by_uid(ledger, uid);
	struct reply reply;

	command.uid = *uid;
	command.seq = row ? row->last_seq + 1 : 1;
	command.observed.members = (uint32_t)ledger->n_attached;
	command.observed.cooled = ledger->version;
	(void)ledger_apply(ledger, &command, &reply);
	assert(reply.outcome == OUTCOME_OK);
	return reply;
}

/* As an agent does: one block at a time, and the newest goes first. */
static void change_need(struct cluster *cluster, struct owner *peer)
{
	uint64_t need = FIRST_GRANT;

	if (prng_below(&cluster->prng, 5) == 0)
		need += 1 + prng_below(&cluster->prng, cluster->most - FIRST_GRANT);
	while (peer->n < need) {
		struct command acquire = { .op = COMMAND_ACQUIRE,
					   .acquire.count = peer->n ? 1 : FIRST_GRANT };
		struct reply reply = apply_as(&cluster->ledger, &peer->uid, acquire);

		for (size_t i = 0; i < reply.n_blocks; i++)
			peer->blocks[peer->n++] = reply.blocks[i];
	}
	while (peer->n > need) {
		struct command release = { .op = COMMAND_RELEASE,
					   .blocks = { 1, { peer->blocks[--peer->n] } } };

		(void)apply_as(&cluster->ledger, &peer->uid, release);
	}
}

static void replace_peer(struct cluster *cluster, struct owner *peer)
{
	struct command attach = { .op = COMMAND_ATTACH };

	if (peer->n)
		(void)apply_as(&cluster->ledger, &peer->uid,
			       (struct command){ .op = COMMAND_LEAVE });
	peer->n = 0;
	for (size_t i = 0; i < sizeof(peer->uid.b); i++)
		peer->uid.b[i] = (uint8_t)prng_u64(&cluster->prng);
	snprintf(attach.attach.name, sizeof(attach.attach.name), "n%td", peer - cluster->peers);
	(void)apply_as(&cluster->ledger, &peer->uid, attach);
}

static void expire_blocks(struct ledger *ledger)
{
	for (uint32_t block = 0; block < ledger->n_blocks;) {
		struct command expire = { .op = COMMAND_EXPIRE };

		for (; block < ledger->n_blocks && expire.blocks.n < COMMAND_BLOCKS_MAX; block++)
			if (ledger->blocks[block].state == BLOCK_COOLING)
				expire.blocks.block[expire.blocks.n++] = block;
		(void)apply_as(ledger, ledger_leader(ledger), expire);
	}
}

static size_t count_routes(const struct ledger *ledger, const struct owner *peer)
{
	struct want_nexthop nexthop;
	struct forward forward;
	struct nexthops nexthops;
	size_t n = 0;

	nexthops_init(&nexthops, ledger_leader(ledger), ledger->config.range);
	nexthops_set_peer(&nexthops, &peer->uid, ip_from4(1));
	for (uint32_t i = 0; i < peer->n; i++)
		nexthops_set_block(&nexthops, peer->blocks[i], &peer->uid);
	nexthops_export(&nexthops, &forward);
	for (size_t cursor = 0; forward.nexthops.next(&nexthops, &cursor, &nexthop);)
		n += nexthop.run.len > 0;
	nexthops_done(&nexthops);
	return n;
}

static void print_routes(const struct cluster *cluster)
{
	size_t blocks = 0, routes = 0, least = 0, above_two = 0, worst = 0;

	for (const struct owner *peer = cluster->peers; peer < cluster->peers + cluster->n;
	     peer++) {
		size_t n = count_routes(&cluster->ledger, peer);

		blocks += peer->n;
		routes += n;
		least += (size_t)__builtin_popcount(peer->n);
		above_two += n > 2;
		worst = n > worst ? n : worst;
	}
	printf("{\"blocks\": %zu, \"routes\": %zu, \"least_possible\": %zu, "
	       "\"peers_above_two\": %zu, \"worst\": %zu}\n",
	       blocks, routes, least, above_two, worst);
}

int main(int argc, char **argv)
{
	struct ledger_config config = {
		.leader = { { 1 } }, .term = 1, .range = { 0x0a200000, 12 }, .block_len = BLOCK_LEN
	};
	struct cluster cluster = { 0 };

	assert(argc == 3);
	cluster.n = (uint32_t)strtoul(argv[1], NULL, 10);
	cluster.most = (uint32_t)strtoul(argv[2], NULL, 10);
	assert(cluster.most > FIRST_GRANT && cluster.most <= OWN_BLOCKS_USUAL);
	cluster.peers = xcalloc(cluster.n, sizeof(*cluster.peers));
	prng_seed(&cluster.prng, 1);
	cluster.ledger.codec = &rows_codec;
	ledger_create(&cluster.ledger, &config);
	for (uint32_t step = 0; step < (1 + ROUNDS) * cluster.n; step++) {
		struct owner *peer =
			&cluster.peers[step < cluster.n ? step
							: prng_below(&cluster.prng, cluster.n)];

		if (peer->n == 0 || prng_below(&cluster.prng, 2) == 0)
			replace_peer(&cluster, peer);
		change_need(&cluster, peer);
		if (step % EXPIRE_STEPS == 0)
			expire_blocks(&cluster.ledger);
	}
	print_routes(&cluster);
	ledger_done(&cluster.ledger);
	free(cluster.peers);
	return 0;
}
