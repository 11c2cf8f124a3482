/* SPDX-License-Identifier: Apache-2.0 */
/* The sockets with which the core tests the paths to other nodes, and the search for the paths
 * that carry traffic. */
#include "daemon/daemon.h"

#include "io/netlink/netlink.h"
#include "io/os/tcp_probe.h"
#include "io/os/udp.h"
#include "io/ruleset/ruleset.h"
#include "wire/peer/peer.h"

/* A large conntrack table is dumped less often, but before the core forgets the last result. */
enum { PAUSE_PER_DUMP = 30, PAUSE_MAX_MS = 25000 };
enum { NEW_FLOWS_MS = 1000 };

struct agent_probes {
	struct udp udp;  /* open if config.probe_port is set */
	struct udp udp6; /* for direct echoes on an IPv6 underlay; open if `six` is set */
	struct tcp_probes tcp;
	bool has_tcp;
	struct conntrack_traffic traffic;
	struct instant dumped_at, may_dump_at;
	struct loop_timer new_flows;
};

/* The core's clock has milliseconds, which is too coarse for a round trip. This stamp may wrap,
 * because only differences are used. */
static uint32_t stamp_now_us(void)
{
	return (uint32_t)(uv_hrtime() / 1000);
}

static bool has_tcp_passed(struct agent *agent, const struct datagram *ready)
{
	struct tcp_probe want = { .own_ip = ready->to_ip,
				  .peer_ip = ready->from_ip,
				  .number = ready->stamp_us,
				  .peer_port = agent->config.probe_port };
	struct tcp_probe *probe = tcp_probe_find(&agent->probes->tcp, want);

	return probe && tcp_probe_advance(probe);
}

/* Opens our end of the connection that this TCP_ASK or TCP_READY announces. */
static bool connect_tcp(struct agent *agent, struct datagram *datagram)
{
	bool asks = datagram->type == DATAGRAM_TCP_ASK;
	uint16_t port = agent->config.probe_port;
	struct tcp_probe want = { .own_ip = datagram->from_ip,
				  .peer_ip = datagram->to_ip,
				  .number = datagram->stamp_us,
				  .own_port = asks ? 0 : port,
				  .peer_port = asks ? port : datagram->size };
	struct tcp_probe *probe = tcp_probe_connect(&agent->probes->tcp, want);

	if (probe && asks) {
		datagram->size = probe->own_port;
		(void)tcp_probe_advance(probe);
	}
	return probe != NULL;
}

static void on_datagram(void *arg, const struct udp_datagram *received)
{
	struct agent *agent = arg;
	struct ip from = endpoint_ip(&received->remote);
	struct datagram datagram;

	if (agent->end != AGENT_RUNNING ||
	    !peer_datagram_decode(received->head, received->len, &datagram))
		return;
	datagram.from_ip = ip_to4(&from);
	datagram.to_ip = ip_to4(&received->local);
	if (from.len == 16 || ip_eq(&received->local, &agent->underlay.ip))
		datagram.underlay = received->remote;
	datagram.came_by = dataplane_transport_of(agent->kernel, received->ifindex);
	datagram.backlog = received->backlog;
	datagram.rtt_us = stamp_now_us() - datagram.stamp_us;
	datagram.tcp_passed = datagram.type == DATAGRAM_TCP_READY &&
			      has_tcp_passed(agent, &datagram);
	agent_event(agent, &(struct event){ .type = EVENT_DATAGRAM, .datagram = &datagram });
}

static void report_new_flows(void *arg)
{
	struct agent *agent = arg;
	struct bitmap blocks = { 0 };

	if (agent->end != AGENT_RUNNING)
		return;
	ruleset_read_new_flows(dataplane_ruleset(agent->kernel), &blocks);
	ebpf_find_traffic(agent->ebpf_programs, &blocks);
	if (bitmap_any(&blocks))
		agent_event(agent, &(struct event){ EVENT_TRAFFIC, .busy_blocks = &blocks });
	bitmap_done(&blocks);
	loop_timer_start(&agent->probes->new_flows, NEW_FLOWS_MS);
}

void agent_probes_init(struct agent *agent)
{
	agent->probes = arena_alloc(&agent->parts, sizeof(*agent->probes));
	agent->probes->udp = (struct udp){ .port = probe_port_beside(agent->config.vxlan_port),
					   .received = on_datagram,
					   .arg = agent };
	loop_timer_init(&agent->loop, &agent->probes->new_flows, report_new_flows, agent);
}

int agent_probes_open_udp(struct agent *agent, struct err *err)
{
	if (agent->config.probe_port || agent->config.gossip_only)
		return 0;
	if (udp_open(&agent->probes->udp, &agent->loop, agent->config.nonce, err) == 0)
		agent->config.probe_port = agent->probes->udp.port;
	return -err->code;
}

int agent_probes_open_tcp(struct agent *agent, struct err *err)
{
	struct agent_probes *probes = agent->probes;

	if (!probes->has_tcp && agent->config.probe_port)
		probes->has_tcp =
			tcp_probes_open(&probes->tcp, &agent->loop, probes->udp.port, err) == 0;
	return -err->code;
}

void agent_probes_close(struct agent *agent)
{
	struct agent_probes *probes = agent->probes;

	if (agent->config.probe_port)
		udp_close(&probes->udp);
	if (probes && probes->udp6.six)
		udp_close(&probes->udp6);
	if (probes && probes->has_tcp)
		tcp_probes_close(&probes->tcp);
}

static uint32_t find_device(const struct agent *agent, enum datagram_via via)
{
	if (via == VIA_LINK)
		return agent->underlay.ifindex;
	return dataplane_transport_index(agent->kernel,
					 via == VIA_WG ? TRANSPORT_WG : TRANSPORT_TUNNEL);
}

static void open_udp6(struct agent *agent)
{
	struct udp *udp = &agent->probes->udp6;

	*udp = (struct udp){
		.port = agent->config.probe_port, .six = true, .received = on_datagram, .arg = agent
	};
	udp->six = udp_open(udp, &agent->loop, agent->config.nonce, &(struct err){ 0 }) == 0;
}

static void send_on_underlay(struct agent *agent, const struct datagram *echo)
{
	struct udp *udp = agent->probes->udp6.six && echo->underlay.ip_len == 16
				  ? &agent->probes->udp6
				  : &agent->probes->udp;
	struct udp_datagram sent = { agent->underlay.ip, echo->underlay };
	uint8_t room[DATAGRAM_WRAPPED_LEN];

	sent.head = mac_is_zero(&echo->vxlan_to)
			    ? (struct bytes){ room, peer_datagram_encode(echo, room) }
			    : peer_datagram_wrap(echo, &agent->config, room);
	udp_send(udp, &sent);
}

void agent_probes_send(struct agent *agent, const struct datagram *datagram)
{
	struct datagram stamped = *datagram;
	uint8_t head[DATAGRAM_HEAD_LEN];
	struct udp_datagram sent = { .local = ip_from4(datagram->from_ip),
				     .remote = endpoint_at(ip_from4(datagram->to_ip),
							   agent->config.probe_port),
				     .head = { head, sizeof(head) } };

	if (agent->underlay.ip.len == 16 && !agent->probes->udp6.six)
		open_udp6(agent);
	if (datagram->underlay.ip_len) {
		send_on_underlay(agent, datagram);
		return;
	}
	if (datagram->leaves_by != VIA_ROUTE) {
		sent.ifindex = find_device(agent, datagram->leaves_by);
		if (sent.ifindex == 0)
			return;
	}
	if (datagram->type == DATAGRAM_PROBE)
		stamped.stamp_us = stamp_now_us();
	if ((datagram->type == DATAGRAM_TCP_ASK || datagram->type == DATAGRAM_TCP_READY) &&
	    !(agent->probes->has_tcp && connect_tcp(agent, &stamped)))
		return;
	sent.len = peer_datagram_encode(&stamped, head);
	if (sent.len < sent.head.len)
		sent.head.len = sent.len;
	udp_change_flow(&agent->probes->udp);
	for (int i = 0; i <= datagram->repeats; i++)
		udp_send(&agent->probes->udp, &sent);
}

/* ---- traffic */

/* Without conntrack's netlink module only the random sample is probed. conntrack.c logs that. */
static void dump_traffic(void *arg)
{
	struct agent *agent = arg;

	(void)conntrack_find_traffic(&agent->probes->traffic, &(struct err){ 0 });
}

static void report_traffic(void *arg)
{
	struct agent *agent = arg;
	struct agent_probes *probes = agent->probes;
	int64_t pause_ms = PAUSE_PER_DUMP * instant_diff_ms(loop_now(), probes->dumped_at);

	probes->may_dump_at = instant_add_ms(probes->dumped_at,
					     pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
	ebpf_find_traffic(agent->ebpf_programs, &probes->traffic.blocks);
	agent_event(arg, &(struct event){ EVENT_TRAFFIC, .busy_blocks = &probes->traffic.blocks });
	bitmap_done(&probes->traffic.blocks);
}

void agent_probes_find_traffic(struct agent *agent, struct prefix range)
{
	struct agent_probes *probes = agent->probes;

	if (agent->config.uses_relays)
		loop_timer_start_if_idle(&probes->new_flows, NEW_FLOWS_MS);
	if (!instant_reached(loop_now(), probes->may_dump_at))
		return;
	probes->dumped_at = loop_now();
	probes->may_dump_at = instant_never();
	probes->traffic = (struct conntrack_traffic){ range, agent->config.probe_port };
	loop_work(&agent->loop, dump_traffic, report_traffic, agent);
}
