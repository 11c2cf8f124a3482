/* SPDX-License-Identifier: Apache-2.0 */
/* Provides the UDP and TCP sockets with which the core probes the paths to other nodes. Idle paths
 * are hardly probed, so this file also tells the core which paths carry pod traffic. */
#include "daemon/daemon.h"

#include "io/os/tcp_probe.h"
#include "io/os/udp.h"
#include "io/ruleset/ruleset.h"
#include "wire/peer/peer.h"

enum { TRAFFIC_MS = 1000 };

struct agent_probes {
	struct udp udp; /* the probe socket; open if config.probe_port is set */
	/* The socket for probes outside the tunnel over IPv6. It is open if udp6.six is set. */
	struct udp udp6;
	struct tcp_probes tcp;
	struct loop_timer traffic;
};

/* Returns a timestamp in microseconds, because the core's millisecond clock is too coarse for
 * round-trip times. It may wrap around, since only differences are used. */
static uint32_t stamp_now_us(void)
{
	return (uint32_t)(uv_hrtime() / 1000);
}

static void on_datagram(void *arg, const struct udp_datagram *received)
{
	struct agent *agent = arg;
	struct datagram datagram;

	if (agent->end != AGENT_RUNNING ||
	    !peer_datagram_decode(received->head, received->len, &datagram))
		return;
	if (datagram.via == VIA_BARE)
		datagram.remote = received->remote;
	else if (dataplane_transport_of(agent->kernel, received->ifindex) == TRANSPORT_WG)
		datagram.via = VIA_WG;
	datagram.backlog = received->backlog;
	datagram.received_us = stamp_now_us();
	agent_event(agent, &(struct event){ .type = EVENT_DATAGRAM, .datagram = &datagram });
}

static void on_tcp_tested(void *arg, const struct tcp_test *test)
{
	struct agent *agent = arg;

	agent_ebpf_check_note(agent, test);
	if (agent->end == AGENT_RUNNING)
		agent_event(agent, &(struct event){ .type = EVENT_TCP_TESTED, .tcp_test = *test });
}

void agent_probes_test_tcp(struct agent *agent, const struct tcp_test *test)
{
	tcp_probes_start(&agent->probes->tcp, test);
}

static void report_traffic(void *arg)
{
	struct agent *agent = arg;
	struct bitmap blocks = { 0 };

	if (agent->end != AGENT_RUNNING)
		return;
	ruleset_read_busy_blocks(dataplane_ruleset(agent->kernel), &blocks);
	if (bitmap_any(&blocks))
		agent_event(agent, &(struct event){ EVENT_TRAFFIC, .busy_blocks = &blocks });
	bitmap_done(&blocks);
	loop_timer_start(&agent->probes->traffic, TRAFFIC_MS);
}

void agent_probes_init(struct agent *agent)
{
	agent->probes = arena_alloc(&agent->parts, sizeof(*agent->probes));
	agent->probes->udp = (struct udp){ .port = probe_port_beside(agent->config.vxlan_port),
					   .received = on_datagram,
					   .arg = agent };
	agent->probes->tcp = (struct tcp_probes){ agent->probes->udp.port, on_tcp_tested, agent };
	tcp_probes_init(&agent->probes->tcp, &agent->loop);
	loop_timer_init(&agent->loop, &agent->probes->traffic, report_traffic, agent);
}

int agent_probes_open_udp(struct agent *agent, struct err *err)
{
	if (agent->config.probe_port || agent->config.gossip_only)
		return 0;
	if (udp_open(&agent->probes->udp, &agent->loop, agent->config.nonce & DATAGRAM_COOKIE_MASK,
		     err) == 0)
		agent->config.probe_port = agent->probes->udp.port;
	loop_timer_start_if_idle(&agent->probes->traffic, TRAFFIC_MS);
	return -err->code;
}

void agent_probes_close(struct agent *agent)
{
	struct agent_probes *probes = agent->probes;

	if (agent->config.probe_port)
		udp_close(&probes->udp);
	if (probes && probes->udp6.six)
		udp_close(&probes->udp6);
	if (probes)
		tcp_probes_done(&probes->tcp);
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
	udp->six = udp_open(udp, &agent->loop, agent->config.nonce & DATAGRAM_COOKIE_MASK,
			    &(struct err){ 0 }) == 0;
}

void agent_probes_send(struct agent *agent, const struct datagram *datagram)
{
	struct agent_probes *probes = agent->probes;
	struct datagram stamped = *datagram;
	uint8_t head[DATAGRAM_WRAPPED_LEN] = { 0 };
	struct udp_datagram sent = { datagram->local, datagram->remote, .ttl = datagram->ttl,
				     .head = { head, sizeof(head) } };

	if ((agent->underlay.ip.len == 16 || agent->underlay.other_ip.len == 16) &&
	    !probes->udp6.six)
		open_udp6(agent);
	if (datagram->type == DATAGRAM_PROBE)
		stamped.probe.stamp_us = stamp_now_us();
	if (datagram->via == VIA_WRAPPED) {
		sent.len = peer_datagram_wrap(&stamped, &agent->config, head);
		udp_send_like_vxlan(&sent);
		return;
	}
	sent.len = peer_datagram_encode(&stamped, head);
	if (datagram->via == VIA_BARE) {
		udp_send_like_wireguard(sent.remote.ip_len == 16 && probes->udp6.six ? &probes->udp6
										     : &probes->udp,
					&sent);
		return;
	}
	sent.local = ip_from4(datagram->from_ip);
	sent.remote = endpoint_at(ip_from4(datagram->to_ip), agent->config.probe_port);
	if (datagram->via == VIA_ROUTE || (sent.ifindex = find_device(agent, datagram->via)) != 0)
		udp_send(&probes->udp, &sent);
}
