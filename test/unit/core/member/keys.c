/* SPDX-License-Identifier: Apache-2.0 */
/* The harness's first secret has one key, with the id 0, and all its links use that key. */
#include "core/member/private.h"

#include "lib/harness.h"

static const struct key_ids both = { 2, { 0, 7 } }, new_alone = { 1, { 7 } };

static void set_keys(struct harness *h, const struct key_ids *ids)
{
	harness_step(h, (struct event){ .type = EVENT_KEYS, .keys = { ids, "" } });
}

TEST(links_end_with_their_key)
{
	for (int put_back = 0; put_back < 2; put_back++) {
		struct harness h;

		harness_init(&h);
		harness_start(&h);
		for (unsigned peer = 1; peer <= 3; peer++)
			(void)harness_accept(&h, harness_hello(&h, peer));
		set_keys(&h, &new_alone);
		CHECK_UINT(harness_count_sent(&h, MESSAGE_BYE), 0);
		if (put_back)
			set_keys(&h, &both);
		harness_wait(&h, KEYS_RETIRE_MS);
		CHECK_UINT(harness_count_sent(&h, MESSAGE_BYE), put_back ? 0 : 3);
		harness_done(&h);
	}
}

TEST(a_handshake_that_outlives_its_key_gets_no_hello)
{
	struct harness h;

	harness_init(&h);
	harness_start(&h);
	set_keys(&h, &new_alone);
	(void)harness_accept(&h, harness_hello(&h, 1));
	CHECK_UINT(h.n_sent, 0);
	CHECK_UINT(h.n_hung_up, 1);
	harness_done(&h);
}

TEST(without_a_key_nothing_is_dialled_or_created)
{
	struct endpoint peer = endpoint_of(1);
	struct harness h;

	harness_init_alone(&h);
	h.settings.keys.n = 0;
	h.settings.n_peers = 1;
	h.settings.peers = &peer;
	harness_start(&h);
	harness_wait(&h, 60000);
	CHECK(h.n_dials == 0 && h.n_records[STORE_LEADER] == 0);
	set_keys(&h, &new_alone);
	CHECK(h.n_dials == 1 && h.n_records[STORE_LEADER] > 0);
	harness_done(&h);
}

TEST(a_node_that_is_not_heard_of_has_no_key)
{
	const Weft__Local__Status *status;
	struct harness h;

	harness_init(&h);
	harness_start(&h);
	harness_attach(&h, harness_accept(&h, harness_hello(&h, 1)), 1, 1);
	status = harness_status(&h);
	REQUIRE(status && status->n_keys == 1);
	CHECK_UINT(status->keys[0]->nodes_without, 1);
	CHECK_STR(status->keys[0]->differs_on, "node-1");
	harness_done(&h);
}
