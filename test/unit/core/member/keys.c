/* SPDX-License-Identifier: Apache-2.0 */
/* The door's links and its first secret are those of --secret-file=none. */
#include "core/member/private.h"

#include "doors.h"

static const struct key_ids both = { 2, { KEY_ID_NONE, 7 } }, new_alone = { 1, { 7 } };

static void set_keys(struct door *door, const struct key_ids *ids)
{
	door_step(door, (struct event){ .type = EVENT_KEYS, .keys = { ids, "" } });
}

TEST(links_end_with_their_key)
{
	for (int put_back = 0; put_back < 2; put_back++) {
		struct door door;

		door_init(&door);
		door_start(&door);
		for (unsigned peer = 1; peer <= 3; peer++)
			(void)door_accept(&door, door_hello_of(&door, peer));
		set_keys(&door, &new_alone);
		CHECK_UINT(door_count_sent(&door, MESSAGE_BYE), 0);
		if (put_back)
			set_keys(&door, &both);
		door_wait(&door, KEYS_RETIRE_MS);
		CHECK_UINT(door_count_sent(&door, MESSAGE_BYE), put_back ? 0 : 3);
		door_done(&door);
	}
}

TEST(a_handshake_that_outlives_its_key_gets_no_hello)
{
	struct door door;

	door_init(&door);
	door_start(&door);
	set_keys(&door, &new_alone);
	(void)door_accept(&door, door_hello_of(&door, 1));
	CHECK_UINT(door.n_sent, 0);
	CHECK_UINT(door.n_hung_up, 1);
	door_done(&door);
}

TEST(without_a_key_nothing_is_dialled_or_created)
{
	struct endpoint peer = endpoint_of(1);
	struct door door;

	door_init_alone(&door);
	door.settings.keys.n = 0;
	door.settings.n_peers = 1;
	door.settings.peers = &peer;
	door_start(&door);
	door_wait(&door, 60000);
	CHECK(door.n_dials == 0 && !door_said(&door, "creating"));
	set_keys(&door, &new_alone);
	CHECK(door.n_dials == 1 && door_said(&door, "creating"));
	door_done(&door);
}

TEST(a_node_that_is_not_heard_of_has_no_key)
{
	const struct status_report *status;
	struct door door;

	door_init(&door);
	door_start(&door);
	door_attach(&door, door_accept(&door, door_hello_of(&door, 1)), 1, 1);
	status = door_ask(&door, REQUEST_STATUS, "").status;
	REQUIRE(status && status->n_keys == 1);
	CHECK_UINT(status->keys[0].nodes_without, 1);
	CHECK_STR(status->keys[0].differs_on, "node-1");
	door_done(&door);
}
