/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of `weftctl doctor` for the paths to other nodes: the underlay, this host's firewall,
 * the tunnel and the MTU.
 *
 * The firewall checks send nothing. They read the host's rules, and work out what would happen to a
 * simulated test packet.
 */
#include <net/if.h>
#include <netinet/in.h> /* must precede the linux/ headers */

#include <linux/if.h>

#include "doctor/private.h"
#include "doctor/watch.h"
#include "io/firewall/firewall.h"
#include "weft/net.h"

enum {
	TARGETS_SHOWN = 3,
	ETHERNET_MTU = 1500,
	VAGRANT_ADDRESS = 0x0a00020f, /* 10.0.2.15, the default in QEMU and VirtualBox guests */
	OTHER_VXLAN_PORT = 8472,      /* the Linux default, used by flannel and Cilium */
};

static bool is_unreachable(const Weft__Local__Fault *fault)
{
	return fault->code >= FAULT_DEAF && fault->code <= FAULT_UNREACHABLE;
}

/* ---- the underlay */

static bool is_working_nic(const struct rtnl_link *link)
{
	if (doctor_link_is_ours(link) || streq(link->kind, "bridge") || streq(link->kind, "vxlan"))
		return false;
	return (link->flags & IFF_UP) && !(link->flags & (IFF_LOOPBACK | IFF_NOARP));
}

/* Returns an IPv4 address of a NIC other than the underlay's, or an empty address. */
static struct ip find_other_address(const struct doctor_ctx *ctx)
{
	for (size_t l = 0; l < ctx->links.n; l++) {
		const struct rtnl_link *link = &ctx->links.items[l];

		if (link->ifindex == ctx->underlay.ifindex || !is_working_nic(link))
			continue;
		for (size_t i = 0; i < ctx->addresses.n; i++) {
			const struct rtnl_address *address = &ctx->addresses.items[i];

			if (address->ifindex == link->ifindex && address->ip.len == 4 &&
			    address->scope == RT_SCOPE_UNIVERSE &&
			    (!ctx->range.len || !prefix_has(ctx->range, ip_to4(&address->ip))))
				return address->ip;
		}
	}
	return (struct ip){ 0 };
}

/* In Kubernetes the kubelet chooses the node's address, so it must be changed there. */
static void propose_address(struct doctor_ctx *ctx, const char *fact, struct ip ip)
{
	struct finding finding = { .fact = fact,
				   .effect = "the other nodes cannot reach this node's pods" };

	if (ip.len == 0)
		finding.advice = "assign this host an address that the other nodes can reach";
	else if (ctx->options.config.k8s)
		finding.advice = FMT("start this node's kubelet with --node-ip=%s", FMT_IP(ip));
	else
		finding.command = doctor_set_command(ctx, "WEFT_NODE_IP", FMT_IP(ip));
	*doctor_add(ctx) = finding;
}

const char *check_underlay(struct doctor_ctx *ctx)
{
	const struct underlay *underlay = &ctx->underlay;
	struct ip other = find_other_address(ctx);
	const char *duplicate = doctor_claim(ctx, FAULT_SAME_ADDRESS);

	if (!underlay->have) {
		struct underlay free_choice = collect_underlay(ctx, (struct ip){ 0 }, NULL);

		doctor_claim(ctx, FAULT_NO_UNDERLAY);
		propose_address(ctx, FMT("%s", underlay->text), free_choice.ip);
	} else if (duplicate) {
		propose_address(ctx, duplicate, other);
	} else if (ip_to4(&underlay->ip) == VAGRANT_ADDRESS && !underlay->advertised.len &&
		   other.len) {
		propose_address(
			ctx,
			FMT("the tunnel uses 10.0.2.15 on %s, which is the same on every Vagrant "
			    "machine",
			    underlay->dev),
			other);
	}
	return FMT("%s", ctx->status ? ctx->status->underlay_reason : underlay->text);
}

/* ---- this host's firewall */

static bool is_inner(const struct firewall_packet *packet)
{
	return streq(packet->dev, WEFT_TUNNEL_NAME) || streq(packet->dev, WEFT_WG_NAME);
}

/* Two nodes that encrypt their traffic do not need the VXLAN port, and two that do not encrypt do
 * not need the WireGuard port. */
static bool is_needed(const struct doctor_ctx *ctx, const struct firewall_packet *packet,
		      const struct doctor_node *node)
{
	if (packet->protocol != IPPROTO_UDP)
		return true;
	if (streq(packet->dev, WEFT_WG_NAME) || packet->port == ctx->options.config.wg_port)
		return node->pair != PAIR_IS_PLAIN;
	return node->pair != PAIR_IS_ENCRYPTED && ctx->options.config.encrypt != ENCRYPT_ALL;
}

static const char *name_firewall(struct doctor_ctx *ctx, const struct firewall_packet *packet)
{
	char title[FIREWALL_TITLE_MAX];

	if (packet->tool == HINT_UFW || packet->tool == HINT_FIREWALLD)
		return packet->tool == HINT_UFW ? "ufw" : "firewalld";
	if (packet->tool == HINT_IPTABLES_LEGACY)
		return FMT("chain %s of iptables-legacy", packet->chain.name);
	return FMT("chain %s", firewall_chain_title(title, &packet->chain));
}

/* Reports that the firewall drops packets[0], and suggests a rule that opens the port. Any other
 * test packets that this rule would admit are marked as not dropped (HINT_UNKNOWN), so that the
 * caller does not report the same problem for every node. */
static void report_drop(struct doctor_ctx *ctx, struct firewall_packet *packets, size_t n,
			const char *effect)
{
	const struct firewall_packet first = *packets;
	const char *firewall = name_firewall(ctx, &first);
	struct firewall_hint_chain chain = { .tool = first.tool,
					     .family = firewall_chain_family(&first.chain),
					     .table = first.chain.table,
					     .name = first.chain.name };
	struct firewall_hint_port port = { .outbound = first.outbound,
					   .tcp = first.protocol == IPPROTO_TCP,
					   .udp = first.protocol == IPPROTO_UDP,
					   .number = first.port };
	bool inner = is_inner(&first); /* the packet travels inside the tunnel */
	char command[HINT_MAX];
	size_t nodes = 0;

	for (struct firewall_packet *packet = packets; packet < packets + n; packet++) {
		bool has_same_cause = packet->tool == first.tool &&
				      packet->outbound == first.outbound &&
				      streq(name_firewall(ctx, packet), firewall);

		if (!has_same_cause)
			continue;
		if (firewall_hint_net_widen(&port.peers, packet->there.b, packet->there.len) ||
		    inner) {
			packet->tool = HINT_UNKNOWN;
			nodes++;
		}
	}
	/* Inside the tunnel, nodes use addresses from the pod range. Those can change, so allow the
	 * whole range. */
	if (inner)
		port.peers.bits = ctx->range.len;
	firewall_hint_open_port(command, &chain, &port);
	*doctor_add(ctx) = (struct finding){
		.fact = FMT("%s drops %s %u %s %s%s", firewall, port.tcp ? "TCP" : "UDP",
			    port.number, port.outbound ? "to" : "from", FMT_IP(first.there),
			    nodes > 1 ? " and other nodes" : ""),
		.code = port.tcp ? FAULT_PORT_CLOSED
			: inner  ? FAULT_NONE
				 : FAULT_UDP_BLOCKED,
		.effect = effect,
		.advice = *command ? NULL : "open this port to all nodes in that firewall",
		.command = *command ? FMT("%s", command) : NULL,
	};
}

/* Evaluates the firewall for a packet like `model`, to and from each node. Returns true if any of
 * them is dropped. */
static bool check_port(struct doctor_ctx *ctx, struct firewall_packet model, const char *effect)
{
	struct firewall_packet *packets =
		arena_array(ctx->report.arena, 2 * ctx->n_nodes, sizeof(*packets));
	bool inner = is_inner(&model), dropped = false;
	struct err err = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < 2 * ctx->n_nodes; i++) {
		const struct doctor_node *node = &ctx->nodes[i / 2];

		model.outbound = i % 2;
		model.there = node->ip;
		if (inner &&
		    (!node->peer || !doctor_parse_ip(node->peer->overlay_ip, &model.there)))
			continue;
		if (model.there.len == model.here.len && is_needed(ctx, &model, node))
			packets[n++] = model;
	}
	if (ctx->why_no_rules)
		doctor_unseen(ctx, ctx->why_no_rules);
	else if (firewall_ports_check(&ctx->netfilter, packets, n, &err) < 0)
		doctor_unseen(ctx, FMT_ERR(&err));
	for (size_t i = 0; i < n; i++)
		if (packets[i].tool != HINT_UNKNOWN) {
			report_drop(ctx, packets + i, n - i, effect);
			dropped = true;
		}
	return dropped;
}

static struct firewall_packet packet_to(const struct doctor_ctx *ctx, uint8_t protocol,
					uint16_t port)
{
	struct firewall_packet packet = { .protocol = protocol,
					  .untracked = protocol == IPPROTO_UDP,
					  .port = port,
					  .here = ctx->underlay.ip,
					  .ifindex = ctx->underlay.ifindex };

	memcpy(packet.dev, ctx->underlay.dev, sizeof(packet.dev));
	return packet;
}

/* Returns a port check's success message, `well`. The rules tell us only about this host's
 * firewall; a block elsewhere shows up only in the agent's connections and probes. If no agent is
 * running, we therefore report the check as incomplete rather than passed. */
static const char *end_port_check(struct doctor_ctx *ctx, bool dropped, const char *well)
{
	if (!ctx->status && !dropped && !ctx->why_no_rules)
		return doctor_unseen(ctx, "the network beyond this host can be checked only with "
					  "a running agent");
	return ctx->n_nodes ? well : "no other node is known";
}

/* ---- the TCP connections between agents */

static void report_link(struct doctor_ctx *ctx, const char *node, const char *why, bool silent)
{
	*doctor_add(ctx) = (struct finding){
		.fact = FMT("no connection to %s: %s", node, why),
		.effect = "the two agents cannot exchange updates directly",
		.advice = silent ? FMT("if the command finds nothing, allow TCP %u between the "
				       "machines (check your security groups)",
				       ctx->options.config.port)
				 : NULL,
		.command = silent ? "weftctl doctor" : NULL,
		.where = node,
	};
}

const char *check_tcp(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;
	uint16_t port = ctx->options.config.port;
	bool dropped = check_port(ctx, packet_to(ctx, IPPROTO_TCP, port),
				  "agents cannot open connections in this direction");
	bool refused = doctor_add_own(ctx, FAULT_REFUSED) ||
		       doctor_add_own(ctx, FAULT_WRONG_SECRET);
	size_t shown = 0;

	for (size_t i = 0; status && i < status->n_targets && shown < TARGETS_SHOWN; i++) {
		const Weft__Local__Target *target = status->targets[i];
		bool silent = target->state == TARGET_NO_ANSWER;

		if (silent ? dropped : refused)
			continue;
		report_link(ctx, target->target, target->why, silent);
		shown++;
	}
	for (size_t i = 0; status && !dropped && i < status->n_peers && shown < TARGETS_SHOWN; i++)
		if (status->peers[i]->tcp_blocked) {
			report_link(ctx, status->peers[i]->name, status->peers[i]->why, true);
			shown++;
		}
	return end_port_check(ctx, dropped,
			      FMT("port %u is open, and all expected connections are up", port));
}

/* ---- the tunnel */

/* Checks whether pod traffic that arrives on `device` is dropped before any forward chain, for
 * example by a rule against private source addresses. If `device` is NULL, the test packet comes
 * from a local pod's veth. Its addresses are at the end of the pod range, where they are unlikely
 * to match a rule meant for one particular pod. */
static bool check_arrivals(struct doctor_ctx *ctx, const char *device)
{
	const struct rtnl_link *tunnel = device ? rtnl_link_named(&ctx->links, device) : NULL;
	uint32_t last = prefix_last(ctx->range);
	struct firewall_packet packet = { .forwarded = true,
					  .protocol = IPPROTO_TCP,
					  .port = FIREWALL_PORT,
					  .here = ip_from4(last - 2),
					  .there = ip_from4(last - 1),
					  .ifindex = tunnel ? tunnel->ifindex : INT32_MAX };
	struct firewall_hint_net range = { .ip_len = 4, .bits = ctx->range.len };
	struct firewall_hint_chain chain;
	char command[HINT_MAX];
	struct err err = { 0 };

	strcpy(packet.dev, device ?: "wf000000000000");
	/* If the rules cannot be read, check_port() has already reported why. */
	if (ctx->why_no_rules || firewall_ports_check(&ctx->netfilter, &packet, 1, &err) < 0 ||
	    packet.tool == HINT_UNKNOWN)
		return false;
	chain = (struct firewall_hint_chain){ .tool = packet.tool,
					      .family = firewall_chain_family(&packet.chain),
					      .table = packet.chain.table,
					      .name = packet.chain.name };
	memcpy(range.ip, packet.there.b, range.ip_len);
	firewall_hint_open_device(command, &chain, &range, device);
	*doctor_add(ctx) = (struct finding){
		.fact = FMT("%s drops packets from %s that enter by %s",
			    name_firewall(ctx, &packet), doctor_prefix(ctx, ctx->range),
			    device ?: "a pod's veth"),
		.code = tunnel   ? FAULT_UDP_BLOCKED
			: device ? FAULT_NONE
				 : FAULT_FIREWALL,
		.effect = "pods on other nodes cannot reach pods on this node",
		.advice = *command ? NULL : "allow these packets in that firewall",
		.command = *command ? FMT("%s", command) : NULL,
	};
	return true;
}

/* Checks whether the firewall drops packets as they arrive from local pods. The agent's probes run
 * between nodes and never cross a pod's veth, so they cannot detect this. */
const char *check_veths(struct doctor_ctx *ctx)
{
	check_arrivals(ctx, NULL);
	return NULL;
}

/* Finds firewall rules that drop the packets of individual pods. One extra test packet from an
 * arbitrary pod address serves as a control. If it is dropped too, the chain drops all pod traffic,
 * which the agent reports elsewhere. */
const char *check_banned_pods(struct doctor_ctx *ctx)
{
	const struct host_view *view = &ctx->watch->view;
	struct firewall_packet *packets =
		arena_array(ctx->report.arena, view->n_pods + 1, sizeof(*packets));
	uint32_t last = prefix_last(ctx->range), tunnel = if_nametoindex(WEFT_TUNNEL_NAME);

	for (size_t i = 0; i <= view->n_pods; i++)
		packets[i] = (struct firewall_packet){
			.forwarded = true,
			.from_pod = true,
			.protocol = IPPROTO_TCP,
			.port = FIREWALL_PORT,
			.here = ip_from4(last - 2),
			.there = ip_from4(i < view->n_pods ? view->pods[i] : last - 1),
			.ifindex = tunnel,
			.dev = WEFT_TUNNEL_NAME
		};
	firewall_ports_check(&ctx->netfilter, packets, view->n_pods + 1, &(struct err){ 0 });
	for (size_t i = 0; i < view->n_pods && packets[view->n_pods].tool == HINT_UNKNOWN; i++)
		if (packets[i].tool != HINT_UNKNOWN)
			*doctor_add(ctx) =
				(struct finding){ .code = FAULT_FIREWALL,
						  .fact = FMT("%s drops packets from the pod %s",
							      name_firewall(ctx, &packets[i]),
							      FMT_IP(packets[i].there)) };
	return NULL;
}

/* Checks whether the firewall drops the agent's probes inside the tunnel. Both nodes send probes,
 * so a stateful firewall often accepts them as replies even though no rule opens their port. Our
 * simulation would still report a drop, so we run it only when a path really is unreachable. */
static bool check_probes(struct doctor_ctx *ctx, const char *device)
{
	const struct rtnl_link *tunnel = rtnl_link_named(&ctx->links, device);
	struct firewall_packet packet = { .protocol = IPPROTO_UDP,
					  .port = probe_port_beside(ctx->options.config.vxlan_port),
					  .ifindex = tunnel ? tunnel->ifindex : 0 };

	strcpy(packet.dev, device);
	return !ctx->why_no_rules && doctor_parse_ip(ctx->status->overlay_ip, &packet.here) &&
	       check_port(ctx, packet,
			  "Weft's probes are lost and paths appear unreachable, although pod "
			  "traffic may still get through");
}

static bool check_wireguard(struct doctor_ctx *ctx)
{
	bool dropped = check_port(ctx, packet_to(ctx, IPPROTO_UDP, ctx->options.config.wg_port),
				  "WireGuard cannot carry pods' packets between these nodes");

	return check_arrivals(ctx, WEFT_WG_NAME) || dropped;
}

/* Changing the VXLAN port is suggested only if no path works. Agents with different ports reject
 * each other, so a change would break the working paths. */
static void report_unreachable(struct doctor_ctx *ctx, const Weft__Local__Fault *fault, bool ours)
{
	struct finding *finding = doctor_add_fault(ctx, fault);
	unsigned port = ctx->options.config.vxlan_port;

	if (fault->code == FAULT_ALL_UNREACHABLE) {
		finding->advice =
			FMT("%s. If that is not possible (as with VMware NSX), the command "
			    "switches to another port",
			    fault->next);
		finding->command = doctor_set_command(
			ctx, "WEFT_VXLAN_PORT",
			FMT("%u", port == OTHER_VXLAN_PORT ? port + 10 : OTHER_VXLAN_PORT));
		finding->where = "every node";
	} else if ((ours || fault->code == FAULT_UNREACHABLE) &&
		   firewall_hint_is_plain(fault->from) && firewall_hint_is_plain(fault->to)) {
		finding->command = FMT("weftctl trace %s %s", fault->from, fault->to);
		finding->where = streq(fault->from, ctx->status->name) ? NULL : fault->from;
	}
}

const char *check_tunnel(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;
	uint16_t port = ctx->options.config.vxlan_port;
	bool dropped = check_port(ctx, packet_to(ctx, IPPROTO_UDP, port),
				  "pods on this node and on those nodes cannot reach each other");
	bool probed = false, measured = false, encrypts = doctor_encrypts(ctx);

	dropped = check_arrivals(ctx, WEFT_TUNNEL_NAME) || dropped;
	dropped = (encrypts && check_wireguard(ctx)) || dropped;
	for (size_t i = 0; status && i < status->n_faults; i++) {
		const Weft__Local__Fault *fault = status->faults[i];
		bool ours = !*fault->node || streq(fault->node, status->name);

		if (!is_unreachable(fault))
			continue;
		doctor_claim(ctx, fault->code);
		if (!dropped && !probed)
			dropped = check_probes(ctx, WEFT_TUNNEL_NAME) ||
				  (encrypts && check_probes(ctx, WEFT_WG_NAME));
		probed = true;
		if (!dropped || !ours)
			report_unreachable(ctx, fault, ours);
	}
	for (size_t i = 0; status && i < status->n_peers; i++)
		measured = measured || status->peers[i]->path_mtu > 0;
	if (status && status->members > 1 && !measured && !dropped && !probed)
		return doctor_unseen(ctx, "no path has been measured yet");
	return end_port_check(
		ctx, dropped,
		encrypts ? "the required UDP ports are open, and no path is unreachable"
			 : FMT("UDP %u is open, and no path is unreachable", port));
}

/* ---- MTU */

/* Suggests lowering an interface's MTU. A path uses the smaller MTU of its two ends, so changing
 * either is enough. `far` is the node to change, or NULL for this one. */
static void propose_mtu(struct doctor_ctx *ctx, const char *fact, const char *effect, uint32_t mtu,
			const char *far)
{
	struct finding finding = { .fact = fact, .effect = effect };
	const char *dev = ctx->status->underlay_dev;
	struct ip own;

	finding.advice = "fix the network if you can. Otherwise lower the MTU, make that "
			 "permanent in the host's network configuration, and recreate that "
			 "node's pods";
	finding.where = far;
	if (far && doctor_parse_ip(ctx->status->underlay, &own))
		finding.command =
			FMT("sh -c 'ip link set $(ip route get %s | grep -o \"dev [^ ]*\") "
			    "mtu %u'",
			    FMT_IP(own), mtu);
	else if (!far && firewall_hint_is_plain(dev))
		finding.command = FMT("ip link set dev %s mtu %u", dev, mtu);
	*doctor_add(ctx) = finding;
}

const char *check_mtu(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;
	const Weft__Local__Peer *worst = NULL;
	uint32_t own = 0, largest = 0, n_small = 0, n_reachable = 0;

	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];
		bool small = peer->path == QUERY_PATH_SMALL;

		if (peer->connection == PEER_CONN_SELF)
			own = peer->mtu;
		else if (peer->mtu > largest)
			largest = peer->mtu;
		n_small += small;
		n_reachable += !small && peer->path_mtu > 0;
		if (small && (!worst || peer->path_mtu < worst->path_mtu))
			worst = peer;
	}
	if (worst) {
		uint32_t carried = worst->path_mtu + own - status->mtu;

		/* `carried` is the largest underlay packet that gets through: the measured path MTU
		 * plus the overhead by which the pods' MTU is below this node's. On a node with
		 * WireGuard that is WireGuard's overhead, too much for a path over VXLAN. */
		if (status->encryption && *status->encryption->key &&
		    worst->encryption != PAIR_IS_ENCRYPTED)
			carried -= WEFT_WG_OVERHEAD - WEFT_TUNNEL_OVERHEAD;
		doctor_claim(ctx, FAULT_SMALL_PACKETS);
		propose_mtu(ctx,
			    FMT("the network carries only %u bytes to %s%s, but the interfaces "
				"have a larger MTU",
				carried, worst->name, n_small > 1 ? " and others" : ""),
			    "pods that ignore ICMP lose their large packets", carried,
			    n_small == 1 && n_reachable > 0 ? worst->name : NULL);
	} else if (own > ETHERNET_MTU && largest > 0 && largest < own) {
		propose_mtu(ctx,
			    FMT("%s has MTU %u, but no other node has more than %u",
				status->underlay_dev, own, largest),
			    "pods here that ignore ICMP lose their large packets", largest, NULL);
	} else if (n_reachable == 0 && status->members > 1) {
		return doctor_unseen(ctx, "no path has been measured yet");
	}
	return FMT("pods have MTU %u, and all measured paths carry their full MTU", status->mtu);
}
