/* SPDX-License-Identifier: Apache-2.0 */
/* A container that comes back gets its address again, and nobody else gains by that. */
#include "core/private.h"

#include "lib/harness.h"

enum { APP = 1, DB = 2, OTHERS = 100 };

static void start_alone(struct harness *h)
{
	harness_init_alone(h);
	harness_start(h);
	harness_wait(h, 60000);
}

static struct answer send_request(struct harness *h, enum request_type type, const char *id,
				  const char *name, uint64_t holder)
{
	static uint32_t client = 7000;

	client++;
	struct request request = { .type = type,
				   .client = client,
				   .pod = {
					   .ifname = "eth0", .number = client, .holder = holder } };

	strcpy(request.pod.container_id, id);
	strcpy(request.pod.pod, name);
	h->answer = (struct answer){ .code = ANSWER_FAILED };
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return h->answer;
}

static uint32_t start(struct harness *h, const char *id, uint64_t holder)
{
	struct answer answer = send_request(h, REQUEST_ADD, id, "", holder);

	return answer.code == ANSWER_OK ? answer.pod.ip : 0;
}

static uint32_t start_and_stop(struct harness *h, uint64_t holder)
{
	uint32_t ip = start(h, "brief", holder);

	harness_request(h, REQUEST_DEL, "brief");
	return ip;
}

TEST(only_the_holder_skips_the_quarantine)
{
	struct harness h;
	uint32_t ip;

	start_alone(&h);
	REQUIRE((ip = start_and_stop(&h, APP)));
	CHECK(start_and_stop(&h, DB) != ip);
	CHECK(start_and_stop(&h, 0) != ip);
	CHECK(start(&h, "app", APP) == ip);
	CHECK(start(&h, "twin", APP) != ip);
	harness_done(&h);
}

TEST(holders_outlive_the_agent)
{
	struct harness h;
	uint32_t ip;

	start_alone(&h);
	REQUIRE((ip = start_and_stop(&h, APP)));
	harness_restart(&h);
	harness_wait(&h, 1000);
	CHECK(start(&h, "app", APP) == ip);
	harness_done(&h);
}

TEST(pods_without_a_holder_leave_a_remembered_address_alone)
{
	struct harness h;
	uint32_t ip;

	start_alone(&h);
	REQUIRE((ip = start_and_stop(&h, APP)));
	for (int i = 0; i < 2 * BLOCK_SIZE; i++) {
		harness_wait(&h, QUARANTINE_MS);
		CHECK(start_and_stop(&h, 0) != ip);
	}
	harness_done(&h);
}

TEST(remembered_addresses_are_taken_in_the_order_of_their_last_use)
{
	struct harness h;
	uint32_t app, db, size;

	start_alone(&h);
	size = blocks_count(&h.core->ipam.blocks).size;
	app = start(&h, "app", APP);
	db = start_and_stop(&h, DB);
	for (uint32_t i = 0; i < size - 2; i++) {
		harness_wait(&h, QUARANTINE_MS);
		CHECK(start_and_stop(&h, OTHERS + i));
	}
	harness_request(&h, REQUEST_DEL, "app");
	harness_wait(&h, QUARANTINE_MS);
	CHECK(start_and_stop(&h, 0) == db);
	CHECK(start(&h, "db", DB) != db); /* which is now in another's quarantine */
	CHECK(start(&h, "app", APP) == app);
	CHECK(blocks_count(&h.core->ipam.blocks).size == size);
	harness_done(&h);
}

TEST(docker_names_the_holder_later)
{
	struct harness h;
	uint32_t ip;

	start_alone(&h);
	ip = start(&h, "first", 0);
	CHECK(send_request(&h, REQUEST_UPDATE, "first", "app", APP).code == ANSWER_OK);
	harness_request(&h, REQUEST_DEL, "first");
	CHECK(start(&h, "second", APP) == ip);
	CHECK(send_request(&h, REQUEST_UPDATE, "second", "db", DB).code == ANSWER_TRY_LATER);
	harness_request(&h, REQUEST_DEL, "second");
	CHECK(start(&h, "third", APP) != ip);
	harness_done(&h);
}
