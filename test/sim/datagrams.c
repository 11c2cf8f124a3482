/* SPDX-License-Identifier: Apache-2.0 */
#include "datagrams.h"

#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/status.h"
#include "core/private.h"
#include "net_conn.h"
#include "node.h"
#include "plan.h"
#include "relays.h"
#include "wire/peer/peer.h"
#include "wireguard.h"

enum { POLL_MS = 250, TUNNEL_HEADERS = 50, WG_HEADERS = 60, ETHERNET_HEADER = 14 };
/* Two full segments, six empty ones, and the second question and answer of real agents. */
enum { TCP_TEST_BYTES = 2 * 1514 + 8 * 136 };

struct datagrams *datagrams_new(const struct world *world)
{
	struct datagrams *datagrams = xcalloc(1, sizeof(*datagrams));
	size_t n = (size_t)world->n_nodes * world->n_nodes;

	datagrams->largest = memset(xcalloc(n, sizeof(uint16_t)), 0xff, n * sizeof(uint16_t));
	datagrams->relays = xcalloc(64 * 64, sizeof(*datagrams->relays));
	return datagrams;
}

void datagrams_free(struct datagrams *datagrams)
{
	free(datagrams->largest);
	free(datagrams->relays);
	free(datagrams->flying);
	free(datagrams);
}

void datagrams_limit(struct world *world, uint32_t from, uint32_t to, uint16_t largest)
{
	world->datagrams->largest[from * world->n_nodes + to] = largest;
}

void datagrams_mend_all(struct world *world)
{
	world->datagrams->loss.per_mille = world->datagrams->no_tcp = 0;
	for (uint32_t i = 0; i < world->n_nodes * world->n_nodes; i++)
		world->datagrams->largest[i] = DATAGRAMS_ALL;
}

void datagrams_lose(struct world *world, struct node *node, const struct step *step)
{
	uint16_t largest = step->value & 1 ? 0 : (uint16_t)(step->value % 1400);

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
				      const struct datagram *datagram)
{
	for (const struct node *to = world->nodes; to < world->nodes + world->n_nodes; to++)
		if (to->core && to->kernel.overlay_ip == datagram->to_ip &&
		    kernel_leads_to(&from->kernel, datagram->to_ip, to->ip))
			return to;
	return NULL;
}

static uint32_t now_us(const struct world *world)
{
	return (uint32_t)(world->now_ms * 1000);
}

static uint32_t store_datagram(struct datagrams *datagrams, const struct datagram *datagram)
{
	size_t slot = datagrams->first_free;

	while (slot < datagrams->n && datagrams->flying[slot].type)
		slot++;
	if (slot == datagrams->n)
		datagrams->flying = vec_reserve(datagrams->flying, &datagrams->cap, ++datagrams->n,
						sizeof(*datagram));
	datagrams->flying[slot] = *datagram;
	datagrams->first_free = slot + 1;
	return (uint32_t)slot;
}

static bool loss_applies(struct loss loss, const struct node *from, const struct node *to)
{
	return (!loss.from || loss.from == from->index + 1) &&
	       (!loss.to || loss.to == to->index + 1);
}

static unsigned count_survivors(struct world *world, const struct node *from, const struct node *to,
				unsigned n, size_t size)
{
	struct loss loss = world->datagrams->loss;
	bool applies =
		loss.per_mille && (size > 1000 || !loss.only_large) &&
		(loss_applies(loss, from, to) || (loss.and_back && loss_applies(loss, to, from)));
	unsigned n_left = 0;

	while (n--)
		n_left += !world_chance(world, RNG_NET, world->datagrams->loss_percent) &&
			  !(applies && world_choose(world, RNG_NET, 1000) < loss.per_mille);
	return n_left;
}

/* Returns how many of these packets get from one machine to the next. */
static unsigned cross(struct world *world, const struct node *from, const struct node *to,
		      unsigned n, size_t size, int64_t *delay_ms)
{
	size_t pair = from->index * world->n_nodes + to->index;

	if (!net_passes(world, from->index, to->index) || size > world->datagrams->largest[pair])
		return 0;
	*delay_ms += world->net->latency_ms[pair];
	return count_survivors(world, from, to, n, size);
}

/* Repeats arrive as one event, which saves much time. */
void datagrams_send(struct world *world, struct node *node, const struct datagram *datagram)
{
	struct datagrams *datagrams = world->datagrams;
	const struct node *to = receiver_of(world, node, datagram), *hop;
	uint8_t head[DATAGRAM_HEAD_LEN];
	size_t len = peer_datagram_encode(datagram, head);
	int64_t delay_ms = datagrams->delay_ms;
	size_t size = len + DATAGRAM_SIZE_MIN - DATAGRAM_HEAD_LEN;
	struct datagram decoded, sent = *datagram;
	unsigned n = datagram->repeats + 1U;

	datagrams->n_sent++;
	datagrams->n_bytes += n * (size + TUNNEL_HEADERS + ETHERNET_HEADER);
	if (sent.type == DATAGRAM_TCP_ASK) {
		sent.size = 40000; /* the daemon's port */
		(void)peer_datagram_encode(&sent, head);
		datagrams->n_bytes += TCP_TEST_BYTES;
	}
	if (!peer_datagram_decode((struct bytes){ head, sizeof(head) }, len, &decoded))
		world_violation(world, "wire", "n%u sends a bad datagram", node->index + 1);
	if (world->failed || !to)
		return;
	if (!datagram->underlay.ip_len && datagrams->route_taken.from &&
	    loss_applies(datagrams->route_taken, node, to))
		return;
	hop = datagram->underlay.ip_len ? to : relays_first_hop(world, node, to);
	if (datagram->underlay.ip_len && mac_is_zero(&datagram->vxlan_to))
		decoded.underlay = endpoint_at(ip_from4(node->ip), datagram->underlay.port);
	decoded.came_by = wireguard_carries(world, node, to, datagram->leaves_by);
	if (decoded.came_by == TRANSPORT_NONE || !hop ||
	    size + (decoded.came_by == TRANSPORT_TUNNEL ? TUNNEL_HEADERS : WG_HEADERS) > to->mtu)
		return;
	n = cross(world, node, hop, n, size, &delay_ms);
	if (hop != to)
		n = cross(world, hop, to, n, size, &delay_ms);
	if (n == 0)
		return;
	decoded.repeats = (uint8_t)(n - 1);
	decoded.tcp_passed =
		datagrams->no_tcp != node->index + 1 && datagrams->no_tcp != to->index + 1 &&
		datagrams->largest[to->index * world->n_nodes + node->index] == DATAGRAMS_ALL;
	decoded.from_ip = datagram->from_ip;
	decoded.to_ip = datagram->to_ip;
	if (decoded.type == DATAGRAM_PROBE)
		decoded.stamp_us = now_us(world);
	world_push(world, delay_ms,
		   (struct task){ .kind = TASK_DATAGRAM,
				  .node = to->index,
				  .life = to->life,
				  .a = store_datagram(datagrams, &decoded) });
}

void datagrams_task(struct world *world, const struct task *task)
{
	struct datagrams *datagrams = world->datagrams;
	struct datagram datagram = datagrams->flying[task->a];
	struct node *node = &world->nodes[task->node];

	datagrams->flying[task->a].type = 0;
	if (task->a < datagrams->first_free)
		datagrams->first_free = task->a;
	datagram.backlog = datagrams->backlog;
	datagram.rtt_us = now_us(world) - datagram.stamp_us;
	if (task->life == node->life)
		node_feed(world, node,
			  &(struct event){ .type = EVENT_DATAGRAM, .datagram = &datagram });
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
