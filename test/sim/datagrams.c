/* SPDX-License-Identifier: Apache-2.0 */
#include "datagrams.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/private.h"
#include "links.h"
#include "net_conn.h"
#include "node.h"
#include "plan.h"
#include "relays.h"
#include "traffic.h"
#include "watch.h"
#include "wire/peer/peer.h"
#include "wireguard.h"

enum { POLL_MS = 250, TUNNEL_HEADERS = 50, WG_HEADERS = 60, ETHERNET_HEADER = 14 };
/* The mirror returns a full segment and six small ones. */
enum { TCP_TEST_BYTES = 2 * (1514 + 6 * 120), FULL = 1450 };

struct datagrams *datagrams_new(const struct world *world)
{
	struct datagrams *datagrams = xcalloc(1, sizeof(*datagrams));
	size_t n = (size_t)world->n_nodes * world->n_nodes;

	datagrams->links = xcalloc(n, sizeof(*datagrams->links));
	datagrams->relays = xcalloc(64 * 64, sizeof(*datagrams->relays));
	datagrams->busy_blocks = xcalloc(world->n_nodes, sizeof(*datagrams->busy_blocks));
	return datagrams;
}

void datagrams_free(struct world *world)
{
	struct datagrams *datagrams = world->datagrams;

	for (uint32_t i = 0; i < world->n_nodes; i++)
		bitmap_done(&datagrams->busy_blocks[i]);
	free(datagrams->busy_blocks);
	free(datagrams->links);
	free(datagrams->relays);
	for (size_t i = 0; i < ARRAY_SIZE(datagrams->nexthops); i++)
		free(datagrams->nexthops[i].items);
	free(datagrams->flying);
	free(datagrams);
}

void datagrams_limit(struct world *world, uint32_t from, uint32_t to, uint16_t largest)
{
	link_of(world, from, to)->too_large = largest == DATAGRAMS_ALL ? 0 : largest + 1;
}

void datagrams_mend_all(struct world *world)
{
	world->datagrams->loss.per_mille = world->datagrams->no_tcp = 0;
	for (uint32_t i = 0; i < world->n_nodes * world->n_nodes; i++)
		world->datagrams->links[i] = (struct link){ 0 };
}

void datagrams_lose(struct world *world, struct node *node, const struct step *step)
{
	uint16_t largest = step->value & 1 ? 0 : (uint16_t)(step->value % 1400);

	if (world->checker->udp_lost_ms < world->now_ms + step->value)
		world->checker->udp_lost_ms = world->now_ms + step->value;
	for (uint32_t from = 0; step->value & 2 && from < world->n_nodes; from++)
		datagrams_limit(world, from, node->index, largest);
	datagrams_limit(world, node->index, step->other, largest);
}

void datagrams_heal(struct world *world, struct node *node)
{
	for (uint32_t other = 0; other < world->n_nodes; other++) {
		datagrams_limit(world, other, node->index, DATAGRAMS_ALL);
		datagrams_limit(world, node->index, other, DATAGRAMS_ALL);
	}
}

static const struct node *receiver_of(const struct world *world, const struct node *from,
				      uint32_t ip)
{
	for (const struct node *to = world->nodes; to < world->nodes + world->n_nodes; to++)
		if (to->host_up && to->kernel.overlay_ip == ip &&
		    kernel_leads_to(&from->kernel, ip, to->ip))
			return to;
	return NULL;
}

static uint32_t now_us(const struct world *world)
{
	return (uint32_t)(world->now_ms * 1000);
}

static void launch(struct world *world, const struct node *to, int64_t delay_ms,
		   const struct flying *datagram)
{
	struct datagrams *datagrams = world->datagrams;
	size_t slot = datagrams->first_free;

	while (slot < datagrams->n && datagrams->flying[slot].len)
		slot++;
	if (slot == datagrams->n)
		datagrams->flying = vec_reserve(datagrams->flying, &datagrams->cap, ++datagrams->n,
						sizeof(*datagram));
	datagrams->flying[slot] = *datagram;
	datagrams->first_free = slot + 1;
	world_push(world, delay_ms,
		   (struct task){ .kind = TASK_DATAGRAM,
				  .node = to->index,
				  .life = to->life,
				  .a = (uint32_t)slot });
}

static bool loss_applies(struct loss loss, const struct node *from, const struct node *to)
{
	return (!loss.from || loss.from == from->index + 1) &&
	       (!loss.to || loss.to == to->index + 1);
}

bool datagrams_loss_applies(struct loss loss, const struct node *from, const struct node *to)
{
	return loss_applies(loss, from, to) || (loss.and_back && loss_applies(loss, to, from));
}

static uint8_t choose_flow(struct world *world)
{
	return world->options.story ? (uint8_t)world_choose(world, RNG_NET, LINK_FLOWS) : 0;
}

/* The MSS fits the routes of both nodes. */
static uint16_t segment_size(const struct node *from, const struct node *to, uint16_t most)
{
	const struct want_nexthops *nexthops = &from->kernel.want.nexthops;
	struct mac mac = uid_mac(&to->uid);
	struct want_nexthop nexthop;

	if (from->core && from->kernel.has_want &&
	    nexthops->by_mac(nexthops->nexthops, &mac, &nexthop) && nexthop.mtu &&
	    nexthop.mtu < most)
		return nexthop.mtu;
	return most;
}

static bool carries_tcp(struct world *world, const struct node *client, const struct node *server)
{
	uint16_t size = segment_size(client, server, segment_size(server, client, FULL));
	struct packet there = { size, choose_flow(world), .is_tcp = true, .is_resent = true };
	struct packet back = { size, choose_flow(world), .is_tcp = true, .is_resent = true };
	uint32_t no_tcp = world->datagrams->no_tcp;

	return no_tcp != client->index + 1 && no_tcp != server->index + 1 &&
	       relays_follow_route(world, client, server, VIA_ROUTE, &there) != TRANSPORT_NONE &&
	       relays_follow_route(world, server, client, VIA_ROUTE, &back) != TRANSPORT_NONE;
}

bool datagrams_request(struct world *world, const struct node *client, const struct node *server)
{
	bool works = carries_tcp(world, client, server);

	traffic_note(world, client, server);
	if (works)
		traffic_note(world, server, client);
	return works;
}

void datagrams_test_tcp(struct world *world, struct node *node, struct tcp_test test)
{
	const struct node *to = receiver_of(world, node, test.peer_ip);

	world->datagrams->n_bytes += TCP_TEST_BYTES;
	test.passed = to && carries_tcp(world, node, to);
	launch(world, node, test.passed ? 50 : test.timeout_ms, &(struct flying){ 1, .tcp = test });
}

static bool follow_datagram(struct world *world, const struct node *from, const struct node *to,
			    const struct datagram *datagram, struct packet *packet,
			    struct flying *ret)
{
	enum transport transport;

	ret->via = datagram->via == VIA_BARE ? VIA_BARE : VIA_TUNNEL;
	if (datagram->via == VIA_BARE)
		return relays_follow_udp(world, from, to, datagram->remote, packet, &ret->source);
	if (datagram->via == VIA_WRAPPED)
		return relays_follow_vxlan(world, from, to, datagram->remote, packet);
	transport = relays_follow_route(world, from, to, datagram->via, packet);
	if (transport == TRANSPORT_WG)
		ret->via = VIA_WG;
	return transport != TRANSPORT_NONE;
}

void datagrams_send(struct world *world, struct node *node, const struct datagram *datagram)
{
	struct datagrams *datagrams = world->datagrams;
	const struct node *to = receiver_of(world, node, datagram->to_ip);
	struct packet packet = { datagram->size ?: DATAGRAM_SIZE_MIN, choose_flow(world),
				 datagram->ttl, .age_ms = datagrams->delay_ms };
	struct datagram stamped = *datagram;
	struct flying flying = { 0 };

	if (datagram->type == DATAGRAM_PROBE)
		stamped.probe.stamp_us = now_us(world);
	flying.len = peer_datagram_encode(&stamped, flying.head);
	datagrams->n_sent++;
	datagrams->n_bytes += flying.len + DATAGRAM_SIZE_MIN - DATAGRAM_HEAD_LEN + TUNNEL_HEADERS +
			      ETHERNET_HEADER;
	if (to && follow_datagram(world, node, to, datagram, &packet, &flying) && to->core &&
	    datagram->size + (flying.via == VIA_TUNNEL ? TUNNEL_HEADERS : WG_HEADERS) <=
		    (int)to->mtu)
		launch(world, to, packet.age_ms, &flying);
}

void datagrams_task(struct world *world, const struct task *task)
{
	struct datagrams *datagrams = world->datagrams;
	struct flying flying = datagrams->flying[task->a];
	struct node *node = &world->nodes[task->node];
	struct datagram datagram;

	datagrams->flying[task->a].len = 0;
	if (task->a < datagrams->first_free)
		datagrams->first_free = task->a;
	if (task->life != node->life)
		return;
	if (flying.tcp.number) {
		node_feed(world, node,
			  &(struct event){ .type = EVENT_TCP_TESTED, .tcp_test = flying.tcp });
		return;
	}
	if (!peer_datagram_decode((struct bytes){ flying.head, sizeof(flying.head) }, flying.len,
				  &datagram))
		world_violation(world, "wire", "n%u gets a bad datagram", node->index + 1);
	datagram.via = flying.via;
	datagram.remote = flying.source;
	datagram.backlog = datagrams->backlog || datagrams->slow_reader == node->index + 1;
	datagram.received_us = now_us(world);
	node_feed(world, node, &(struct event){ .type = EVENT_DATAGRAM, .datagram = &datagram });
}

void datagrams_forge(struct world *world, struct node *signer, const struct node *from,
		     struct node *to, struct datagram datagram)
{
	struct route_ctx *route = &signer->core->route;
	uint8_t head[DATAGRAM_HEAD_LEN];
	struct path_ends ends;
	size_t len;

	if (!path_ends_find(route, &to->uid, &ends))
		abort();
	datagram.sender = path_ends_block_of(route, from->kernel.overlay_ip);
	memcpy(datagram.mac_key, channel_to(route, &ends)->send_key, sizeof(datagram.mac_key));
	len = peer_datagram_encode(&datagram, head);
	(void)peer_datagram_decode((struct bytes){ head, sizeof(head) }, len, &datagram);
	node_feed(world, to, &(struct event){ .type = EVENT_DATAGRAM, .datagram = &datagram });
}

static Weft__Local__Status faults_of(struct node *node)
{
	Weft__Local__Status report = WEFT__LOCAL__STATUS__INIT;

	if (node->core) {
		report_causes(&node->core->status, &report);
		report_faults(&node->core->status, &report);
	}
	return report;
}

Weft__Local__Fault datagrams_verdict(struct node *node)
{
	Weft__Local__Status report = faults_of(node);

	return report.n_faults ? *report.faults[0] : (Weft__Local__Fault)WEFT__LOCAL__FAULT__INIT;
}

bool datagrams_has_fault(struct node *node, enum fault_code code)
{
	Weft__Local__Status report = faults_of(node);

	for (size_t i = 0; i < report.n_faults; i++)
		if (report.faults[i]->code == code)
			return true;
	return false;
}

/* A full range and isolated pods outlast the faults of a world. Other rules judge them. */
static bool is_true(const struct world *world, const Weft__Local__Fault *fault)
{
	for (uint32_t i = 0; *fault->node && i < world->n_nodes; i++) {
		struct core *core = world->nodes[i].core;

		if (!core || strcmp(core->node.settings.name, fault->node) != 0)
			continue;
		if (fault->code == FAULT_NOT_READY)
			return health_agent_state(&core->status) != AGENT_IS_READY;
		return fault->code == FAULT_FOREIGN_PODS && report_foreign_pods(&core->status);
	}
	return false;
}

static const char *false_fault(const struct world *world, struct node *node)
{
	Weft__Local__Status report = faults_of(node);

	for (size_t i = 0; i < report.n_faults; i++)
		if (!is_true(world, report.faults[i]))
			return report.faults[i]->what;
	return "";
}

/* A machine was replaced, and this node has no suspicion of its old agent yet. */
static bool trusts_a_dead_member(const struct world *world, const struct node *node)
{
	const struct members *members = &node->core->member.members;

	for (size_t i = 0; i < members->n; i++) {
		bool known = members->slots[i]->suspicion;

		for (uint32_t j = 0; j < world->n_nodes; j++)
			known |= uid_eq(&world->nodes[j].uid, &members->slots[i]->uid);
		if (!known)
			return true;
	}
	return false;
}

/* A dead member's faults end with its suspicion, and detectors are mute after a storm. */
void datagrams_expect_no_fault(struct world *world, int64_t within_ms)
{
	enum { WITHDRAWAL_MS = 3000 }; /* for the record of a node that has blamed a dead member */
	int64_t excused_until_ms = 0;

	for (uint32_t i = 0; world->climate.probes && i < world->n_nodes && !world->failed;) {
		const char *verdict = false_fault(world, &world->nodes[i]);

		if (*verdict && trusts_a_dead_member(world, &world->nodes[i]))
			excused_until_ms = world->now_ms + WITHDRAWAL_MS;
		if (!*verdict) {
			i++;
		} else if (within_ms <= -DETECTOR_MUTE_MS ||
			   (within_ms <= 0 && world->now_ms >= excused_until_ms)) {
			world_violation(world, "L5", "n%u says: %s", i + 1, verdict);
		} else {
			world_run_until(world, world->now_ms + POLL_MS);
			within_ms -= POLL_MS;
			i = 0;
		}
	}
}
