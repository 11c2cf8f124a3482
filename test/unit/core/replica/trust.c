/* SPDX-License-Identifier: Apache-2.0 */
/* A newcomer's first ledger. */
#include "core/replica/replica.h"

#include "lib/fake_kube.h"

enum { OTHER_KEY = 66 };

/* This number dials, and shows the ledger. */
static bool accepts_from(struct harness *h, unsigned number)
{
	harness_receive_ledger(h, harness_accept(h, harness_hello(h, number)), 0);
	return core_inspect_view(h->core)->version > 0;
}

TEST(a_newcomer_waits_for_weft_kube)
{
	for (int by_store = 0; by_store < 2; by_store++) {
		struct harness h;

		fake_kube_start(&h, 0);
		CHECK(!accepts_from(&h, 20));
		fake_kube_send_nodes(&h, 5, 11, 3);
		if (by_store)
			fake_kube_offer_used_store(&h, h.ledger.config.cluster);
		CHECK(accepts_from(&h, 22));
		harness_done(&h);
	}
}

TEST(no_neighbour_overrules_the_store)
{
	for (int away = 0; away < 2; away++) {
		struct harness h;

		fake_kube_start_among(&h, 3);
		api.failing = away ? ~0u : 0;
		h.ledger.config.term_pk = sign_key_of(OTHER_KEY).pk;
		fake_kube_offer_used_store(&h, h.ledger.config.cluster);
		h.ledger.config.term_pk = sign_key_of(TERM_KEY).pk;
		CHECK(!accepts_from(&h, 20));
		harness_done(&h);
	}
}

TEST(no_cluster_is_created_beside_an_unconfirmed_one)
{
	struct harness h;

	fake_kube_start(&h, 0);
	CHECK(!accepts_from(&h, 20));
	fake_kube_send_nodes(&h, 5, 11, 0);
	fake_kube_offer_store(&h);
	CHECK(!is_leader(&h));
	harness_done(&h);
}
