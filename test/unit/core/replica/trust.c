/* SPDX-License-Identifier: Apache-2.0 */
/* A newcomer's first ledger. Its sources are the numbers 11 to 13. */
#include "core/replica/replica.h"

#include "platforms.h"

enum { NO_KEY = 0, OTHER_KEY = 66 };

static void start_with_sources(struct door *door)
{
	struct endpoint peers[] = { endpoint_of(11), endpoint_of(12), endpoint_of(13) };

	door_init(door);
	door->settings.n_peers = 3;
	door->settings.peers = peers;
	door_start(door);
	door->settings.n_peers = 0;
}

static uint32_t dial_to(const struct door *door, unsigned number)
{
	struct endpoint endpoint = endpoint_of(number);
	size_t i = 0;

	while (i < door->n_dials && !endpoint_eq(&door->dials[i].to, &endpoint))
		i++;
	REQUIRE(i < door->n_dials);
	return door->dials[i].conn;
}

static void answer(struct door *door, unsigned source, unsigned number, unsigned key)
{
	struct hello hello = door_hello_of(door, number);

	if (key != NO_KEY) {
		hello.cluster = door->ledger.config.cluster;
		hello.term_pk = sign_key_of(key).pk;
	}
	door_reach(door, dial_to(door, source), hello);
}

/* This number dials, and shows the ledger. */
static bool accepts_from(struct door *door, unsigned number)
{
	door_show(door, door_accept(door, door_hello_of(door, number)), 0);
	return core_inspect_view(door->core)->version > 0;
}

static void two_sources_confirm_even_if_they_are_full(void)
{
	struct door door;

	start_with_sources(&door);
	answer(&door, 11, 11, TERM_KEY);
	door_close(&door, dial_to(&door, 11));
	CHECK(!accepts_from(&door, 12)); /* not at our dial */
	answer(&door, 13, 13, TERM_KEY);
	CHECK(door_sent(&door, CONN_ACCEPTED_BIT | 1, MESSAGE_FEED) != NULL);
	CHECK(accepts_from(&door, 20));
	door_done(&door);
}

static void one_source_is_enough_when_the_others_know_nothing(void)
{
	struct door door;

	start_with_sources(&door);
	answer(&door, 11, 11, NO_KEY);
	answer(&door, 12, 12, NO_KEY);
	door_close(&door, dial_to(&door, 13));
	CHECK(!accepts_from(&door, 20));
	door_show(&door, dial_to(&door, 11), 0);
	CHECK_UINT(core_inspect_view(door.core)->version, 1);
	door_done(&door);
}

static void one_agent_at_two_addresses_waits_for_a_silent_source(void)
{
	struct door door;

	start_with_sources(&door);
	answer(&door, 11, 11, TERM_KEY);
	answer(&door, 12, 11, TERM_KEY);
	CHECK(!accepts_from(&door, 20));
	door_wait(&door, TRUST_SILENCE_MS - 1);
	CHECK(!accepts_from(&door, 21));
	door_wait(&door, 1);
	CHECK(accepts_from(&door, 22));
	door_done(&door);
}

static void sources_that_disagree_decide_nothing(void)
{
	struct door door;

	start_with_sources(&door);
	answer(&door, 11, 11, TERM_KEY);
	answer(&door, 12, 12, OTHER_KEY);
	answer(&door, 13, 13, NO_KEY);
	CHECK(!accepts_from(&door, 20));
	door_wait(&door, TRUST_SILENCE_MS);
	CHECK(!accepts_from(&door, 21));
	door_done(&door);
}

static void the_platform_names_sources_and_key(void)
{
	for (int by_store = 0; by_store < 2; by_store++) {
		struct door door;

		start(&door, 0);
		CHECK(!accepts_from(&door, 20));
		tell_nodes(&door, 5, 11, 3);
		answer(&door, 11, 11, TERM_KEY);
		CHECK(!accepts_from(&door, 21));
		if (by_store)
			offer_kept_store(&door, door.ledger.config.cluster);
		else
			answer(&door, 12, 12, TERM_KEY);
		CHECK(accepts_from(&door, 22));
		door_done(&door);
	}
}

static void no_sources_overrule_the_store(void)
{
	for (int away = 0; away < 2; away++) {
		struct door door;

		start_among(&door, 3);
		answer(&door, 11, 11, TERM_KEY);
		answer(&door, 12, 12, TERM_KEY);
		api.failing = away ? ~0u : 0;
		door.ledger.config.term_pk = sign_key_of(OTHER_KEY).pk;
		offer_kept_store(&door, door.ledger.config.cluster);
		door.ledger.config.term_pk = sign_key_of(TERM_KEY).pk;
		CHECK(!accepts_from(&door, 20));
		door_done(&door);
	}
}

static void no_cluster_is_founded_beside_an_unconfirmed_one(void)
{
	struct door door;

	start_among(&door, 0);
	CHECK(!accepts_from(&door, 20));
	offer_store(&door);
	CHECK(!founded(&door));
	door_done(&door);
}

int main(void)
{
	RUN(two_sources_confirm_even_if_they_are_full);
	RUN(one_source_is_enough_when_the_others_know_nothing);
	RUN(one_agent_at_two_addresses_waits_for_a_silent_source);
	RUN(sources_that_disagree_decide_nothing);
	RUN(the_platform_names_sources_and_key);
	RUN(no_sources_overrule_the_store);
	RUN(no_cluster_is_founded_beside_an_unconfirmed_one);
	return check_report();
}
