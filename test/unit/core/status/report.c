/* SPDX-License-Identifier: Apache-2.0 */
/* The core's facts stand where weftctl looks for them, and the long lists only on request. */
#include "base/text.h"
#include "core/private.h"
#include "lib/neighbours.h"

static struct harness harness;

static void start_with_pod_and_peer(void)
{
	harness_init_alone(&harness);
	harness_start(&harness);
	harness_wait(&harness, 10000);
	harness_request(&harness, REQUEST_ADD, "abc");
	harness_receive_member(&harness, harness_join(&harness, 6), member_update_of(6, 1, 1));
}

TEST(node_is_described)
{
	const Weft__Local__Status *status;

	start_with_pod_and_peer();
	status = harness_status(&harness);
	CHECK_STR(status->name, "node-5");
	CHECK_STR(status->leader, "node-5");
	CHECK(status->is_leader && status->state == AGENT_IS_READY);
	REQUIRE(status->uid.len == sizeof(struct uid));
	CHECK_MEM(status->uid.data, &harness.settings.uid, sizeof(struct uid));
	CHECK_UINT(status->cluster_uuid.len, sizeof(struct uuid));
	CHECK_STR(status->range, "10.32.0.0/20");
	CHECK_STR(status->range6, "");
	CHECK_STR(status->underlay, "192.0.2.5");
	CHECK_UINT(status->members, 2);
	CHECK_UINT(status->pods_up, 1);
	CHECK_UINT(status->blocks_total - status->blocks_free, status->blocks_own);
	harness_done(&harness);
}

TEST(kernel_counters_keep_their_places)
{
	const Weft__Local__Kernel *kernel;

	start_with_pod_and_peer();
	harness.core->node.kernel_repaired[DRIFT_ROUTE] = 30;
	harness.core->node.kernel_repaired[DRIFT_TABLE] = 2;
	for (unsigned reason = 0; reason < DROP_REASONS; reason++)
		harness.core->node.kernel.dropped[reason] = 40 + reason;
	kernel = report_gather(&harness.core->status, &(struct status_request){ 0 })->kernel;
	CHECK_UINT(kernel->repaired, 32);
	CHECK_STR(kernel->repairs[DRIFT_ROUTE]->name, "route");
	CHECK_UINT(kernel->repairs[DRIFT_ROUTE]->value, 30);
	CHECK_UINT(kernel->spoofed_packets, 40 + DROP_SPOOFED);
	CHECK_UINT(kernel->forged_packets, 40 + DROP_FORGED);
	CHECK_UINT(kernel->not_node_packets, 40 + DROP_NOT_NODE);
	CHECK_UINT(kernel->stranger_packets, 40 + DROP_STRANGER);
	CHECK_UINT(kernel->loopback_packets, 40 + DROP_LOOPBACK);
	CHECK_UINT(kernel->not_owner_packets, 40 + DROP_NOT_OWNER);
	harness_done(&harness);
}

TEST(rows_are_described)
{
	const Weft__Local__Status *status;
	const Weft__Local__Peer *peer;

	start_with_pod_and_peer();
	peer = peer_status(&harness, 6);
	CHECK_STR(peer->name, "node-6");
	CHECK_STR(peer->underlay, "192.0.2.6");
	CHECK_INT(peer->connection, PEER_CONN_ACCEPTED);
	CHECK_STR(peer->facts[0]->name, "agent_version");
	status = harness_message(&harness)->status;
	REQUIRE(status->n_pods == 1);
	CHECK_STR(status->pods[0]->container_id, "abc");
	CHECK_STR(status->pods[0]->ifname, "eth0");
	CHECK_STR(status->pods[0]->ip, text_ip4(TEXT_BUF(IP4), harness.wire.ip));
	CHECK_STR(status->pods[0]->ip6, "");
	for (size_t i = 0; i < status->n_blocks; i++)
		CHECK_STR(status->blocks[i]->owner, status->blocks[i]->own ? "node-5" : "");
	harness_done(&harness);
}

TEST(each_list_is_filled_only_on_request)
{
	start_with_pod_and_peer();
	for (unsigned bits = 0; bits < 8; bits++) {
		struct status_request request = { .with_peers = bits & 1,
						  .with_blocks = bits & 2,
						  .with_pods = bits & 4 };
		const Weft__Local__Status *status = report_gather(&harness.core->status, &request);

		CHECK((status->n_peers > 0) == request.with_peers);
		CHECK((status->n_blocks > 0) == request.with_blocks);
		CHECK((status->n_pods > 0) == request.with_pods);
	}
	harness_done(&harness);
}

TEST(new_agent_leaves_the_unknown_empty)
{
	const Weft__Local__Status *status;

	harness_init(&harness);
	harness_start(&harness);
	status = harness_status(&harness);
	CHECK_STR(status->overlay_ip, "");
	CHECK_STR(status->leader, "");
	CHECK_STR(status->kernel->last_error, "");
	CHECK_UINT(status->cluster_uuid.len, 0);
	harness_done(&harness);
}
