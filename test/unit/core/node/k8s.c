/* SPDX-License-Identifier: Apache-2.0 */
/* News from the platform: which node may create the cluster, and which are
 * asked first.
 */
#include "core/private.h"

#include "lib/fake_kube.h"

static const char *detail(struct harness *h)
{
	return harness_status(h)->detail;
}

static void dials_fail(struct harness *h, size_t n)
{
	for (size_t i = 0; i < n && i < h->n_dials; i++)
		harness_close(h, h->dials[i].conn);
}

/* It dialled that node, where an agent in no cluster answers, which then goes. */
static void says_none(struct harness *h, unsigned number)
{
	size_t at = 0;

	while (at < h->n_dials && h->dials[at].to.ip[3] != number)
		at++;
	REQUIRE(at < h->n_dials);
	harness_connect(h, h->dials[at].conn, harness_hello(h, number));
	harness_close(h, h->dials[at].conn);
}

TEST(alone_it_creates_at_once)
{
	struct uid self = uid_of(SELF);
	struct harness h;

	fake_kube_start(&h, 0);
	fake_kube_send(&h, &(struct k8s_news){ .trouble = "the API server is away" });
	CHECK_UINT(h.k8s->list, 0);
	CHECK_STR(detail(&h), "the API server is away");
	fake_kube_send_nodes(&h, 5, 11, 0);
	CHECK_UINT(h.k8s->list, 5);
	CHECK(!h.k8s->ready && h.k8s->detail[0]);
	CHECK_MEM(h.k8s->uid.data, &self, sizeof(self));
	CHECK_UINT(h.k8s->cluster.len, 0);
	CHECK(!is_leader(&h));
	fake_kube_offer_store(&h);
	CHECK(is_leader(&h));
	REQUIRE(core_inspect_view(h.core)->n_peers == 1);
	CHECK_STR(core_inspect_view(h.core)->peers[0].node_ref, "ref-of-5");
	fake_kube_wait(&h, 0);
	CHECK_MEM(h.k8s->cluster.data, &kube_cluster, sizeof(kube_cluster));
	CHECK(h.k8s->ready);
	harness_done(&h);
}

TEST(others_are_asked_first)
{
	struct harness h;

	fake_kube_start_among(&h, 2);
	CHECK_UINT(h.n_dials, 2);
	CHECK(!dial_k8s_asked(&h.core->member));
	fake_kube_offer_store(&h);
	CHECK(!is_leader(&h));
	/* Nobody is there yet: agents that start may have a cluster on their disks. */
	dials_fail(&h, SIZE_MAX);
	fake_kube_wait(&h, K8S_WAIT_MS - 1000);
	CHECK(!is_leader(&h));
	fake_kube_wait(&h, 1000);
	CHECK(is_leader(&h));
	harness_done(&h);
}

/* Two clusters on one range: what one gives may be in use in the other. */
TEST(another_cluster_stops_new_pods)
{
	struct answer refused;
	struct harness h;

	fake_kube_start_alone(&h);
	fake_kube_wait(&h, 0);
	CHECK(h.k8s->ready);
	api.ledger.head.cluster.b[0]++;
	harness_wait(&h, LEASE_RENEW_MS);
	api.n_calls[CALL_WRITE_LEASE] = 0;
	harness_wait(&h, LEASE_DURATION_MS);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEASE], 0);
	fake_kube_wait(&h, 0);
	CHECK(!h.k8s->ready);
	CHECK_SCREEN(h.k8s->detail);
	refused = harness_request(&h, REQUEST_ADD, "a");
	CHECK_INT(refused.code, ANSWER_TRY_LATER);
	CHECK_SCREEN(refused.text);
	api.ledger.head.cluster = kube_cluster;
	harness_wait(&h, LEASE_RENEW_MS);
	fake_kube_wait(&h, 0);
	CHECK(h.k8s->ready);
	harness_done(&h);
}

/* An old agent that was forgotten would otherwise take each new node into its own cluster. */
TEST(joins_the_cluster_that_is_named)
{
	struct hello old, right;
	struct harness h;
	uint32_t conn;

	fake_kube_start_among(&h, 2);
	fake_kube_offer_used_store(&h, kube_cluster);
	old = harness_hello(&h, 11);
	old.cluster = (struct uuid){ { 0x77 } };
	conn = harness_accept(&h, old);
	CHECK_SCREEN(harness_bye(&h, conn)->text);
	right = harness_hello(&h, 12);
	right.cluster = kube_cluster;
	conn = harness_accept(&h, right);
	CHECK(!harness_last_sent(&h, conn, MESSAGE_BYE));
	harness_done(&h);
}

/* No ADD can come: it is not ready, and says why. */
TEST(an_unfit_host_is_not_ready)
{
	struct harness h;

	fake_kube_start_alone(&h);
	harness_step(&h, (struct event){ .type = EVENT_RUNTIME,
					 .runtime = { .trouble = "no room in /opt/cni/bin",
						      .warning = "" } });
	fake_kube_wait(&h, 0);
	CHECK(!h.k8s->ready);
	CHECK_STR(h.k8s->detail, "no room in /opt/cni/bin");
	harness_step(&h, (struct event){ .type = EVENT_RUNTIME, .runtime = { "", "another" } });
	fake_kube_wait(&h, 0);
	CHECK(h.k8s->ready);
	harness_done(&h);
}

TEST(without_the_lease_it_waits)
{
	struct harness h;

	fake_kube_start_among(&h, 1);
	says_none(&h, 11);
	snprintf(api.lease.holder, sizeof(api.lease.holder), "node-11");
	api_touch(&api.lease);
	fake_kube_offer_store(&h);
	harness_wait(&h, LEASE_DURATION_MS - 1);
	CHECK_SCREEN(detail(&h));
	harness_wait(&h, 2000);
	CHECK(is_leader(&h));
	harness_done(&h);
}

TEST(lost_logs_create_nothing)
{
	static const enum store_file logs[] = { STORE_NODE, STORE_LEADER };
	struct harness h;

	for (size_t i = 0; i < 2; i++) {
		fake_kube_start(&h, 1u << logs[i]);
		fake_kube_send_nodes(&h, 5, 11, 0);
		fake_kube_offer_store(&h);
		CHECK(!is_leader(&h));
		CHECK_SCREEN(detail(&h));
		harness_done(&h);
	}
}

TEST(lists_are_kept_apart)
{
	struct k8s_node late = node_of(19);
	struct k8s_news part = { .list = 6, .first = true, .n = 1, .nodes = &late };
	struct harness h;

	fake_kube_start(&h, 0);
	fake_kube_delete_node(&h, 5,
			      "node-11"); /* of a list whose beginning went to an earlier life */
	CHECK_UINT(h.k8s->list, 0);
	fake_kube_send_nodes(&h, 5, 11, 1);
	CHECK_UINT(h.k8s->list, 5);
	fake_kube_delete_node(&h, 5, "node-11");
	CHECK_UINT(h.k8s->list, 5);
	CHECK(dial_k8s_asked(&h.core->member)); /* nobody is left to be asked */
	dials_fail(&h, SIZE_MAX);
	fake_kube_send(&h, &part);
	CHECK_UINT(h.k8s->list, 5);
	part.first = false;
	part.last = true;
	part.n = 0;
	fake_kube_send(&h, &part);
	CHECK_UINT(h.k8s->list, 6);
	harness_done(&h);
}

/* weft-kube ended in the middle of a list; the next one begins another. */
TEST(a_list_that_was_cut_off_is_forgotten)
{
	struct k8s_node late = node_of(19);
	struct k8s_news part = { .list = 6, .first = true, .n = 1, .nodes = &late };
	struct harness h;

	fake_kube_start(&h, 0);
	fake_kube_send(&h, &part);
	fake_kube_send_nodes(&h, 7, 11, 0);
	CHECK_UINT(h.k8s->list, 7);
	CHECK(dial_k8s_asked(&h.core->member)); /* nobody is there to be asked */
	CHECK_UINT(h.n_dials, 0);
	harness_done(&h);
}

/* Without the Lease two links are enough: gossip tells of the rest. */
TEST(only_the_creator_asks_all)
{
	struct harness h;
	size_t n = 0;

	fake_kube_start_among(&h, 20);
	for (int holds = 0; holds < 2; holds++) {
		for (int i = 0; i < 40; i++, fake_kube_wait(&h, 1))
			for (; n < h.n_dials; n++) {
				CHECK(!is_leader(&h));
				harness_connect(&h, h.dials[n].conn,
						harness_hello(&h, h.dials[n].to.ip[3]));
			}
		CHECK(holds ? n == 20 : n <= DIAL_IN_FLIGHT_MAX + 1);
		fake_kube_offer_store(&h);
	}
	CHECK(is_leader(&h));
	harness_done(&h);
}

/* Number 11 dials us, after we had dialled it in vain: it is reached, and left in peace. */
TEST(a_node_that_dialled_us_is_not_dialled_for_ever)
{
	struct hello hello;
	struct harness h;
	size_t dials;

	fake_kube_start(&h, 0);
	fake_kube_offer_store(&h);
	fake_kube_send_nodes(&h, 5, 11, 1);
	dials_fail(&h, SIZE_MAX);
	fake_kube_wait(&h, K8S_WAIT_MS);
	CHECK(is_leader(&h));
	dials_fail(&h, SIZE_MAX);
	hello = harness_hello(&h, 11);
	hello.cluster = kube_cluster;
	harness_accept(&h, hello);
	dials_fail(&h, SIZE_MAX);
	dials = h.n_dials;
	for (int i = 0; i < 8; i++) {
		fake_kube_wait(&h, 1000);
		dials_fail(&h, SIZE_MAX);
	}
	CHECK_UINT(h.n_dials, dials);
	harness_done(&h);
}

/* Number 11 said that there is no cluster and is listed no more: that is no word of number 12's. */
TEST(an_unlisted_node_does_not_count)
{
	struct harness h;

	fake_kube_start_among(&h, 2);
	says_none(&h, 11);
	fake_kube_send_nodes(&h, 6, 12, 1);
	CHECK(!dial_k8s_asked(&h.core->member));
	fake_kube_offer_store(&h);
	CHECK(!is_leader(&h));
	says_none(&h, 12);
	CHECK(is_leader(&h));
	harness_done(&h);
}

/* Nor does a dial to 11 that failed: 12 has just come, and may be starting. */
TEST(an_unlisted_node_that_failed_does_not_count)
{
	struct harness h;

	fake_kube_start_among(&h, 1);
	dials_fail(&h, SIZE_MAX);
	fake_kube_wait(&h, K8S_WAIT_MS - 1);
	dials_fail(&h, SIZE_MAX);
	harness_clear(&h);
	fake_kube_send_nodes(&h, 6, 12, 1);
	fake_kube_wait(&h, 1);
	CHECK(!dial_k8s_asked(&h.core->member));
	dials_fail(&h, SIZE_MAX);
	fake_kube_wait(&h, 0);
	CHECK(dial_k8s_asked(&h.core->member));
	harness_done(&h);
}

/* An answer from an address minutes ago is forgotten when no Node has that address. */
TEST(a_node_that_returns_late_is_asked_again)
{
	struct harness h;

	fake_kube_start_among(&h, 2);
	says_none(&h, 11);
	fake_kube_delete_node(&h, 5, "node-11");
	for (int i = 0; i < 2; i++)
		fake_kube_wait(&h, DIAL_FORGET_MS);
	harness_clear(&h);
	fake_kube_send_nodes(&h, 6, 11, 1);
	CHECK(!dial_k8s_asked(&h.core->member));
	says_none(&h, 11);
	fake_kube_wait(&h, 0);
	CHECK(dial_k8s_asked(&h.core->member));
	harness_done(&h);
}

TEST(a_node_is_dialled_in_our_family)
{
	struct k8s_node nodes[] = { node_of(SELF), node_of(11), node_of(12) };
	struct underlay six = { .have = true, .ip = { { 0xfd, [15] = 5 }, 16 }, .mtu = 1500 };
	struct harness h;

	nodes[1].ip6[0] = nodes[2].ip6[0] = 0xfd;
	nodes[2].ip = 0;
	fake_kube_start(&h, 0);
	fake_kube_send(&h,
		       &(struct k8s_news){
			       .list = 1, .first = true, .last = true, .n = 3, .nodes = nodes });
	CHECK_UINT(k8s_ip_of(&h.core->node, "node-11").len, 4);
	CHECK_UINT(k8s_ip_of(&h.core->node, "node-12").len, 16);
	harness_step(&h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &six });
	CHECK_UINT(k8s_ip_of(&h.core->node, "node-11").len, 16);
	harness_done(&h);
}
