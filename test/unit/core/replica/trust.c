/* SPDX-License-Identifier: Apache-2.0 */
/* A newcomer's first ledger. */
#include "core/replica/replica.h"

#include "platforms.h"

enum { OTHER_KEY = 66 };

/* This number dials, and shows the ledger. */
static bool accepts_from(struct door *door, unsigned number)
{
	door_show(door, door_accept(door, door_hello_of(door, number)), 0);
	return core_inspect_view(door->core)->version > 0;
}

TEST(a_newcomer_waits_for_weft_kube)
{
	for (int by_store = 0; by_store < 2; by_store++) {
		struct door door;

		start(&door, 0);
		CHECK(!accepts_from(&door, 20));
		tell_nodes(&door, 5, 11, 3);
		if (by_store)
			offer_kept_store(&door, door.ledger.config.cluster);
		CHECK(accepts_from(&door, 22));
		door_done(&door);
	}
}

TEST(no_neighbour_overrules_the_store)
{
	for (int away = 0; away < 2; away++) {
		struct door door;

		start_among(&door, 3);
		api.failing = away ? ~0u : 0;
		door.ledger.config.term_pk = sign_key_of(OTHER_KEY).pk;
		offer_kept_store(&door, door.ledger.config.cluster);
		door.ledger.config.term_pk = sign_key_of(TERM_KEY).pk;
		CHECK(!accepts_from(&door, 20));
		door_done(&door);
	}
}

TEST(no_cluster_is_created_beside_an_unconfirmed_one)
{
	struct door door;

	start(&door, 0);
	CHECK(!accepts_from(&door, 20));
	tell_nodes(&door, 5, 11, 0);
	offer_store(&door);
	CHECK(!created(&door));
	door_done(&door);
}
