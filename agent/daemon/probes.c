/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and receives the UDP datagrams with which the core tests the paths to other nodes. */
#include "daemon/daemon.h"

#include "wire/peer/peer.h"

/* The core's clock has milliseconds, which is too coarse for a round trip. This stamp may wrap,
 * because only differences are used. */
static uint32_t stamp_now_us(void)
{
	return (uint32_t)(uv_hrtime() / 1000);
}

static void on_datagram(void *arg, const struct udp_datagram *received)
{
	struct agent *agent = arg;
	struct datagram datagram;

	if (agent->end != AGENT_RUNNING ||
	    !datagram_decode(received->head, received->len, &datagram))
		return;
	datagram.from_ip = received->from_ip;
	datagram.to_ip = received->to_ip;
	datagram.came_by = kernel_transport_of(agent->kernel, received->ifindex);
	datagram.rtt_us = stamp_now_us() - datagram.stamp_us;
	agent_event(agent, &(struct event){ .type = EVENT_DATAGRAM, .datagram = &datagram });
}

void agent_probes_open(struct agent *agent)
{
	struct config *config = &agent->config;
	struct err err = { 0 };

	if (config->gossip_only)
		return;
	agent->udp = (struct udp){ .port = probe_port_beside(config->vxlan_port),
				   .received = on_datagram,
				   .arg = agent };
	config->probe_port_refused = udp_open(&agent->udp, &agent->loop, config->nonce, &err) < 0;
	if (config->probe_port_refused)
		log_line(agent->log, LOG_WARN, "%s -> this node's paths are not measured",
			 ERR_TEXT(&err));
	else
		config->probe_port = agent->udp.port;
}

static uint32_t find_device(const struct agent *agent, enum datagram_via via)
{
	if (via == VIA_LINK)
		return agent->underlay.ifindex;
	return kernel_transport_index(agent->kernel, via == VIA_WG       ? TRANSPORT_WG
						     : via == VIA_DETOUR ? TRANSPORT_DETOUR
									 : TRANSPORT_TUNNEL);
}

void agent_datagram(struct agent *agent, const struct datagram *datagram)
{
	struct datagram stamped = *datagram;
	uint8_t head[DATAGRAM_HEAD_LEN];
	struct udp_datagram sent = { .from_ip = datagram->from_ip,
				     .to_ip = datagram->to_ip,
				     .head = { head, sizeof(head) } };

	if (datagram->leaves_by != VIA_ROUTE) {
		sent.ifindex = find_device(agent, datagram->leaves_by);
		if (sent.ifindex == 0)
			return;
	}
	if (datagram->type == DATAGRAM_PROBE)
		stamped.stamp_us = stamp_now_us();
	sent.len = datagram_encode(&stamped, head);
	udp_send(&agent->udp, &sent);
}
