/* SPDX-License-Identifier: Apache-2.0 */
/* The core passes on the API server's port as weft-kube reports it, and assumes none. */
#include "lib/cluster.h"
#include "lib/fake_kube.h"

TEST(the_port_is_the_last_that_was_reported)
{
	struct command exit = command_of(1, 0, COMMAND_ACCESS);
	static struct cluster cluster;
	struct harness *h = &cluster.harness;

	exit.access.entry = (struct access_entry){ ACCESS_EXIT, "shop", 1, { uid_of(1) } };
	cluster_init_ready(&cluster);
	must_apply(&h->ledger, exit);
	cluster_send_ledger(&cluster);
	REQUIRE(h->access->front.has_entries);
	CHECK_UINT(h->access->api_port, 0);
	fake_kube_send(h, &(struct k8s_news){ .api_port = 16443 });
	CHECK_UINT(h->access->api_port, 16443);
	fake_kube_send(h, &(struct k8s_news){ 0 }); /* a new weft-kube, which has yet to ask */
	CHECK_UINT(h->access->api_port, 16443);
	harness_done(h);
}
