/* SPDX-License-Identifier: Apache-2.0 */
/* An insider lies about members (protocol.md 2.11). Its victim must keep its pod's traffic. */
#include <inttypes.h>

#include "core/private.h"
#include "inspect.h"
#include "network.h"
#include "script.h"

enum { WITNESS = 1, VICTIM = 2, RELAY = 3, LIAR = 4 };

static void expect_that(struct world *world, bool holds, const char *otherwise)
{
	if (!holds)
		world_violation(world, "V13", "%s", otherwise);
}

static const struct member *record_at(struct world *world, uint32_t holder, uint32_t origin)
{
	static const struct member none;
	const struct member *member = members_by_uid(core_inspect_members(nth(world, holder)->core),
						     &nth(world, origin)->uid);

	expect_that(world, member != NULL, "a member's record is missing");
	return member ? member : &none;
}

static uint32_t liar_address_at(struct world *world, uint32_t n)
{
	struct ip ip = members_vtep(record_at(world, n, LIAR));

	return ip_to4(&ip);
}

static void begin_story(struct world *world)
{
	start_all(world);
	add(world, VICTIM, "web");
	pass(world, 10000);
	expect_up(world, VICTIM, "web", true);
}

static void pass_unharmed(struct world *world, int ms)
{
	struct node *victim = nth(world, VICTIM);

	for (; ms > 0 && !world->failed; ms -= 10) {
		uint32_t ip = work_find(victim, "web")->ip;

		pass(world, 10);
		expect_that(world,
			    kernel_leads_to(&nth(world, WITNESS)->kernel, ip, victim->ip) &&
				    kernel_leads_to(&nth(world, RELAY)->kernel, ip, victim->ip),
			    "packets for the victim's pod go elsewhere");
	}
}

/* The next record of `origin`, with the addresses of the node `at`. */
static struct member_update next_record(struct world *world, uint32_t origin, uint32_t at)
{
	const struct member *member = record_at(world, RELAY, origin);
	uint32_t ip = nth(world, at)->ip;

	return (struct member_update){
		.uid = member->uid,
		.incarnation = member->incarnation,
		.version = member->version + 1,
		.body = { .epoch = gossip_epoch(&nth(world, RELAY)->core->member, member),
			  .control = net_endpoint(ip),
			  .vtep_ip = ip_from4(ip) },
	};
}

/* Signed with the liar's key. Returns the number of links that carried it. */
static uint32_t send_record(struct world *world, uint32_t to, struct member_update update)
{
	return liar_send_record(world, nth(world, LIAR), nth(world, to), update);
}

static void lie_to(struct world *world, uint32_t to, struct member_update update)
{
	expect_that(world, send_record(world, to, update) == 1,
		    "the liar has no connection for its lie");
}

static void tell_forged_record(struct world *world)
{
	begin_story(world);
	lie_to(world, RELAY, next_record(world, VICTIM, LIAR));
	pass_unharmed(world, 30000);
	expect_that(world, send_record(world, RELAY, next_record(world, VICTIM, LIAR)) == 0,
		    "the forger has a connection again");
}

static bool copy_name(struct world *world, struct node *liar, const struct node *to,
		      struct message *message, void *context)
{
	if (message->type == MESSAGE_HELLO) {
		strcpy(message->hello.name, nth(world, VICTIM)->name);
		message->hello.listen = net_endpoint(nth(world, VICTIM)->ip);
	}
	return liar_withhold_records(world, liar, to, message, context);
}

/* No message names a MAC. The nearest lie is a uid that gives the victim's. */
static void tell_copied_identity(struct world *world)
{
	struct member_update same_mac;

	begin_story(world);
	liar_rewrite(nth(world, LIAR), copy_name, NULL);
	net_reset_between(world, LIAR - 1, RELAY - 1);
	pass_unharmed(world, 5000);
	same_mac = next_record(world, VICTIM, LIAR);
	same_mac.uid.b[15] ^= 1;
	lie_to(world, RELAY, same_mac);
	lie_to(world, RELAY, next_record(world, LIAR, VICTIM));
	pass_unharmed(world, 5000);
	expect_that(world, liar_address_at(world, WITNESS) == nth(world, VICTIM)->ip,
		    "the copied address has not arrived");
	lie_to(world, RELAY, next_record(world, LIAR, LIAR));
	pass_unharmed(world, 5000);
}

static void tell_many_truths(struct world *world)
{
	begin_story(world);
	liar_rewrite(nth(world, LIAR), liar_withhold_records, NULL);
	for (uint32_t n = WITNESS; n <= RELAY; n++)
		lie_to(world, n, next_record(world, LIAR, n));
	pass_unharmed(world, 1000);
	for (uint32_t n = VICTIM; n <= RELAY; n++)
		expect_that(world, liar_address_at(world, n) == liar_address_at(world, WITNESS),
			    "two nodes keep two bodies of one version");
}

static void tell_flood(struct world *world)
{
	unsigned n_changes = 0;

	begin_story(world);
	liar_rewrite(nth(world, LIAR), liar_withhold_records, NULL);
	for (int i = 0; i < 400 && !world->failed; i++) {
		uint64_t version = record_at(world, WITNESS, LIAR)->version;

		lie_to(world, RELAY, next_record(world, LIAR, LIAR));
		pass_unharmed(world, 50);
		n_changes += record_at(world, WITNESS, LIAR)->version != version;
	}
	/* Eight at once, one a second, and by repair one for each PING of two links. */
	if (n_changes < 20 || n_changes > 8 + 20 + 14)
		world_violation(world, "quiet", "%u of 400 statements in 20 s are passed on",
				n_changes);
}

static void tell_invented_identities(struct world *world)
{
	begin_story(world);
	for (int i = 0; i < 500 && !world->failed; i++) {
		struct member_update update = next_record(world, LIAR, LIAR);

		world_random_bytes(world, RNG_IDS, update.uid.b, sizeof(update.uid.b));
		lie_to(world, RELAY, update);
		pass_unharmed(world, 10);
	}
	expect_that(world, core_inspect_members(nth(world, RELAY)->core)->n == world->n_nodes,
		    "an invented identity is kept");
}

static void tell_false_digests(struct world *world)
{
	struct message ping = { .type = MESSAGE_PING, .ping.members_digest = 1 };
	struct message digest = { .type = MESSAGE_DIGEST, .digest = { 1, (uint64_t[]){ 1 } } };
	uint64_t bytes;

	begin_story(world);
	ping.ping.ledger_version = core_inspect_view(nth(world, LIAR)->core)->version;
	ping.ping.ledger_digest = core_inspect_view(nth(world, LIAR)->core)->digest;
	bytes = world->counters.bytes;
	for (int i = 0; i < 200; i++) {
		expect_that(world,
			    liar_send(world, nth(world, LIAR), nth(world, RELAY),
				      i % 2 ? &ping : &digest) == 1,
			    "the liar has no connection for its lie");
		pass_unharmed(world, 50);
	}
	bytes = world->counters.bytes - bytes;
	if (bytes > 200 * 250)
		world_violation(world, "quiet", "200 false digests cost %" PRIu64 " bytes", bytes);
}

const struct story member_lies[] = {
	{ "a-forged-record", "no node keeps it, and the forger loses its connection", 4,
	  tell_forged_record },
	{ "a-copied-name-address-and-mac", "their owner keeps its traffic", 4,
	  tell_copied_identity },
	{ "three-bodies-of-one-version", "all nodes keep the same one", 4, tell_many_truths },
	{ "a-flood-of-records", "about one a second is passed on", 4, tell_flood },
	{ "invented-identities", "no node keeps one", 4, tell_invented_identities },
	{ "false-member-digests", "each costs 250 bytes at most", 4, tell_false_digests },
	{ 0 },
};
