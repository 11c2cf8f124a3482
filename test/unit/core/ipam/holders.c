/* SPDX-License-Identifier: Apache-2.0 */
/* A container that comes back gets its address again, and nobody else gains by that. */
#include "core/private.h"

#include "base/vec.h"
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

static void lose_pods_log(struct harness *h)
{
	for (size_t i = h->n_saved; i-- > 0;)
		if (h->saved[i].type == RECORD_ALLOC || h->saved[i].type == RECORD_FREE ||
		    h->saved[i].type == RECORD_CHECKPOINT)
			VEC_REMOVE(h->saved, h->n_saved, i);
}

/* Docker starts the container without saying which it is, and names it afterwards. Returns its new
 * address. */
static uint32_t return_after_power_cut(struct harness *h, const char *id, uint64_t holder)
{
	uint32_t ip;

	lose_pods_log(h);
	harness_restart(h);
	harness_wait(h, 60000);
	ip = start(h, id, 0);
	CHECK(send_request(h, REQUEST_UPDATE, id, id, holder).code == ANSWER_OK);
	return ip;
}

/* Returns how many new containers come and go until one has this address, or `most`. */
static uint32_t count_until_taken(struct harness *h, uint32_t ip, uint32_t most)
{
	static uint64_t holder = OTHERS;
	uint32_t n = 0;

	for (; n < most && start_and_stop(h, holder++) != ip; n++) {
		harness_wait(h, QUARANTINE_MS);
		lose_pods_log(h); /* because the harness has room for only so many records */
	}
	return n;
}

TEST(address_from_before_a_reboot_is_kept_from_others_while_its_holder_runs)
{
	struct harness h;
	uint32_t old, new, size;

	start_alone(&h);
	size = blocks_count(&h.core->ipam.blocks).size;
	old = start(&h, "app", APP);
	REQUIRE((new = return_after_power_cut(&h, "app", APP)) != old);
	CHECK(count_until_taken(&h, old, 2 * size) == 2 * size);
	harness_request(&h, REQUEST_DEL, "app");
	CHECK(start(&h, "app", APP) == new);
	harness_request(&h, REQUEST_DEL, "app");
	CHECK(count_until_taken(&h, old, size) < size);
	harness_done(&h);
}

TEST(address_from_two_reboots_ago_goes_after_all_that_were_never_used)
{
	struct harness h;
	uint32_t oldest, size;

	start_alone(&h);
	size = blocks_count(&h.core->ipam.blocks).size;
	oldest = start(&h, "app", APP);
	CHECK(return_after_power_cut(&h, "app", APP));
	CHECK(return_after_power_cut(&h, "app", APP));
	CHECK(count_until_taken(&h, oldest, size) == size - 3);
	harness_done(&h);
}

TEST(address_that_its_holder_had_taken_back_is_not_the_first_to_go_after_a_reboot)
{
	struct harness h;
	uint32_t old;

	start_alone(&h);
	old = start_and_stop(&h, APP);
	count_until_taken(&h, 0, blocks_count(&h.core->ipam.blocks).size - 1);
	REQUIRE(start(&h, "app", APP) == old);
	CHECK(return_after_power_cut(&h, "db", DB) != old);
	harness_done(&h);
}
