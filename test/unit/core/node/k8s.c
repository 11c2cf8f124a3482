/* SPDX-License-Identifier: Apache-2.0 */
/* News from the platform, through a core's door: which node may create the cluster, and which are
 * asked first.
 */
#include "core/private.h"

#include "platforms.h"

static const char *detail(struct door *door)
{
	return door_ask(door, REQUEST_STATUS, "").status->detail;
}

static void dials_fail(struct door *door, size_t n)
{
	for (size_t i = 0; i < n && i < door->n_dials; i++)
		door_close(door, door->dials[i].conn);
}

/* It dialled that node, where an agent in no cluster answers, which then goes. */
static void says_none(struct door *door, unsigned number)
{
	size_t at = 0;

	while (at < door->n_dials && door->dials[at].to.ip[3] != number)
		at++;
	REQUIRE(at < door->n_dials);
	door_reach(door, door->dials[at].conn, door_hello_of(door, number));
	door_close(door, door->dials[at].conn);
}

TEST(alone_it_creates_at_once)
{
	struct uid self = uid_of(DOOR_SELF);
	struct door door;

	start(&door, 0);
	tell(&door, &(struct k8s_news){ .trouble = "the API server is away" });
	CHECK_UINT(door.k8s.list, 0);
	CHECK_STR(detail(&door), "the API server is away");
	tell_nodes(&door, 5, 11, 0);
	CHECK_UINT(door.k8s.list, 5);
	CHECK(!door.k8s.ready && door.k8s.detail[0]);
	CHECK_MEM(&door.k8s.uid, &self, sizeof(self));
	CHECK(!created(&door));
	offer_store(&door);
	CHECK(created(&door));
	REQUIRE(core_inspect_view(door.core)->n_peers == 1);
	CHECK_STR(core_inspect_view(door.core)->peers[0].node_ref, "ref-of-5");
	wait(&door, 0);
	CHECK(uuid_eq(&door.k8s.cluster, &cluster));
	CHECK(door.k8s.ready);
	door_done(&door);
}

TEST(others_are_asked_first)
{
	struct door door;

	start_among(&door, 2);
	CHECK_UINT(door.n_dials, 2);
	CHECK(!dial_k8s_asked(&door.core->member));
	offer_store(&door);
	CHECK(!created(&door));
	/* Nobody is there yet: agents that start may have a cluster on their disks. */
	dials_fail(&door, SIZE_MAX);
	wait(&door, K8S_WAIT_MS - 1000);
	CHECK(!created(&door));
	wait(&door, 1000);
	CHECK(created(&door));
	door_done(&door);
}

/* Two clusters on one range: what one gives may be in use in the other. */
TEST(another_cluster_stops_new_pods)
{
	struct answer refused;
	struct door door;

	start_alone(&door);
	wait(&door, 0);
	CHECK(door.k8s.ready);
	api.ledger.head.cluster.b[0]++;
	door_wait(&door, LEASE_RENEW_MS);
	api.n_calls[CALL_WRITE_LEASE] = 0;
	door_wait(&door, LEASE_DURATION_MS);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEASE], 0);
	wait(&door, 0);
	CHECK(!door.k8s.ready);
	CHECK(strstr(door.k8s.detail, "another cluster") != NULL);
	refused = door_ask(&door, REQUEST_ADD, "a");
	CHECK_INT(refused.code, ANSWER_TRY_LATER);
	CHECK(strstr(refused.text, "another cluster") != NULL);
	api.ledger.head.cluster = cluster;
	door_wait(&door, LEASE_RENEW_MS);
	wait(&door, 0);
	CHECK(door.k8s.ready);
	door_done(&door);
}

/* An old agent that was forgotten would otherwise take each new node into its own cluster. */
TEST(joins_the_cluster_that_is_named)
{
	struct hello old, right;
	struct door door;
	uint32_t conn;

	start_among(&door, 2);
	offer_kept_store(&door, cluster);
	old = door_hello_of(&door, 11);
	old.cluster = (struct uuid){ { 0x77 } };
	conn = door_accept(&door, old);
	CHECK_STR(door_bye_text(&door, conn), "it belongs to another cluster than the ConfigMap "
					      "names");
	right = door_hello_of(&door, 12);
	right.cluster = cluster;
	conn = door_accept(&door, right);
	CHECK(!door_sent(&door, conn, MESSAGE_BYE));
	door_done(&door);
}

/* No ADD can come: it is not ready, and says why. */
TEST(an_unfit_host_is_not_ready)
{
	struct door door;

	start_alone(&door);
	door_step(&door, (struct event){ .type = EVENT_RUNTIME,
					 .runtime = { .trouble = "no room in /opt/cni/bin",
						      .warning = "" } });
	wait(&door, 0);
	CHECK(!door.k8s.ready);
	CHECK_STR(door.k8s.detail, "no room in /opt/cni/bin");
	door_step(&door, (struct event){ .type = EVENT_RUNTIME, .runtime = { "", "another" } });
	wait(&door, 0);
	CHECK(door.k8s.ready);
	door_done(&door);
}

TEST(without_the_lease_it_waits)
{
	struct door door;

	start_among(&door, 1);
	says_none(&door, 11);
	snprintf(api.lease.holder, sizeof(api.lease.holder), "node-11");
	api_touch(&api.lease);
	offer_store(&door);
	door_wait(&door, LEASE_DURATION_MS - 1);
	CHECK(strstr(detail(&door), "node-11 creates the cluster") != NULL);
	door_wait(&door, 2000);
	CHECK(created(&door));
	door_done(&door);
}

TEST(lost_logs_create_nothing)
{
	static const enum store_file logs[] = { STORE_NODE, STORE_LEADER };
	struct door door;

	for (size_t i = 0; i < 2; i++) {
		start(&door, 1u << logs[i]);
		tell_nodes(&door, 5, 11, 0);
		offer_store(&door);
		CHECK(!created(&door) && strstr(detail(&door), "cannot be read"));
		door_done(&door);
	}
}

TEST(lists_are_kept_apart)
{
	struct k8s_node late = node_of(19);
	struct k8s_news part = { .list = 6, .first = true, .n = 1, .nodes = &late };
	struct door door;

	start(&door, 0);
	tell_gone(&door, 5, "node-11"); /* of a list whose beginning went to an earlier life */
	CHECK_UINT(door.k8s.list, 0);
	tell_nodes(&door, 5, 11, 1);
	CHECK_UINT(door.k8s.list, 5);
	tell_gone(&door, 5, "node-11");
	CHECK_UINT(door.k8s.list, 5);
	CHECK(dial_k8s_asked(&door.core->member)); /* nobody is left to be asked */
	dials_fail(&door, SIZE_MAX);
	tell(&door, &part);
	CHECK_UINT(door.k8s.list, 5);
	part.first = false;
	part.last = true;
	part.n = 0;
	tell(&door, &part);
	CHECK_UINT(door.k8s.list, 6);
	door_done(&door);
}

/* weft-kube ended in the middle of a list; the next one begins another. */
TEST(a_list_that_was_cut_off_is_forgotten)
{
	struct k8s_node late = node_of(19);
	struct k8s_news part = { .list = 6, .first = true, .n = 1, .nodes = &late };
	struct door door;

	start(&door, 0);
	tell(&door, &part);
	tell_nodes(&door, 7, 11, 0);
	CHECK_UINT(door.k8s.list, 7);
	CHECK(dial_k8s_asked(&door.core->member)); /* nobody is there to be asked */
	CHECK_UINT(door.n_dials, 0);
	door_done(&door);
}

/* Without the Lease two links are enough: gossip tells of the rest. */
TEST(only_the_creator_asks_all)
{
	struct door door;
	size_t n = 0;

	start_among(&door, 20);
	for (int holds = 0; holds < 2; holds++) {
		for (int i = 0; i < 40; i++, wait(&door, 1))
			for (; n < door.n_dials; n++) {
				CHECK(!created(&door));
				door_reach(&door, door.dials[n].conn,
					   door_hello_of(&door, door.dials[n].to.ip[3]));
			}
		CHECK(holds ? n == 20 : n <= DIAL_IN_FLIGHT_MAX + 1);
		offer_store(&door);
	}
	CHECK(created(&door));
	door_done(&door);
}

/* Number 11 dials us, after we had dialled it in vain: it is reached, and left in peace. */
TEST(who_dialled_us_is_not_dialled_for_ever)
{
	struct hello hello;
	struct door door;
	size_t dials;

	start(&door, 0);
	offer_store(&door);
	tell_nodes(&door, 5, 11, 1);
	dials_fail(&door, SIZE_MAX);
	wait(&door, K8S_WAIT_MS);
	CHECK(created(&door));
	dials_fail(&door, SIZE_MAX);
	hello = door_hello_of(&door, 11);
	hello.cluster = cluster;
	door_accept(&door, hello);
	dials_fail(&door, SIZE_MAX);
	dials = door.n_dials;
	for (int i = 0; i < 8; i++) {
		wait(&door, 1000);
		dials_fail(&door, SIZE_MAX);
	}
	CHECK_UINT(door.n_dials, dials);
	door_done(&door);
}

/* Number 11 said that there is no cluster and is listed no more: that is no word of number 12's. */
TEST(who_is_listed_no_more_does_not_count)
{
	struct door door;

	start_among(&door, 2);
	says_none(&door, 11);
	tell_nodes(&door, 6, 12, 1);
	CHECK(!dial_k8s_asked(&door.core->member));
	offer_store(&door);
	CHECK(!created(&door));
	says_none(&door, 12);
	CHECK(created(&door));
	door_done(&door);
}

/* Nor does a dial to 11 that failed: 12 has just come, and may be starting. */
TEST(who_failed_and_is_listed_no_more_does_not_count)
{
	struct door door;

	start_among(&door, 1);
	dials_fail(&door, SIZE_MAX);
	wait(&door, K8S_WAIT_MS - 1);
	dials_fail(&door, SIZE_MAX);
	door_forget(&door);
	tell_nodes(&door, 6, 12, 1);
	wait(&door, 1);
	CHECK(!dial_k8s_asked(&door.core->member));
	dials_fail(&door, SIZE_MAX);
	wait(&door, 0);
	CHECK(dial_k8s_asked(&door.core->member));
	door_done(&door);
}

/* An answer from an address minutes ago is forgotten when no Node has that address. */
TEST(who_comes_back_late_is_asked_anew)
{
	struct door door;

	start_among(&door, 2);
	says_none(&door, 11);
	tell_gone(&door, 5, "node-11");
	for (int i = 0; i < 2; i++)
		wait(&door, DIAL_FORGET_MS);
	door_forget(&door);
	tell_nodes(&door, 6, 11, 1);
	CHECK(!dial_k8s_asked(&door.core->member));
	says_none(&door, 11);
	wait(&door, 0);
	CHECK(dial_k8s_asked(&door.core->member));
	door_done(&door);
}

TEST(a_node_is_dialled_in_our_family)
{
	struct k8s_node nodes[] = { node_of(DOOR_SELF), node_of(11), node_of(12) };
	struct underlay six = { .have = true, .ip = { { 0xfd, [15] = 5 }, 16 }, .mtu = 1500 };
	struct door door;

	nodes[1].ip6[0] = nodes[2].ip6[0] = 0xfd;
	nodes[2].ip = 0;
	start(&door, 0);
	tell(&door,
	     &(struct k8s_news){ .list = 1, .first = true, .last = true, .n = 3, .nodes = nodes });
	CHECK_UINT(k8s_ip_of(&door.core->node, "node-11").len, 4);
	CHECK_UINT(k8s_ip_of(&door.core->node, "node-12").len, 16);
	door_step(&door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &six });
	CHECK_UINT(k8s_ip_of(&door.core->node, "node-11").len, 16);
	door_done(&door);
}
