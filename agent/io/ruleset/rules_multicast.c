/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules that copy multicast packets to their listeners, at the ingress of each link
 * (access/copier.c has the picture), and those that guard the UDP port of the copies between nodes.
 */
#include "io/ruleset/rows.h"

#include "weft/net.h"

enum { REPORTS_PER_S = 100, OVERSIZED_PER_S = 2000 };

/* ---- the lists */

/* Returns NULL unless this node serves the scope. */
static const struct rtnl_link *device_of(const struct ruleset_settings *settings,
					 const struct want_multicast *scope)
{
	char name[IFNAME_LEN_MAX + 1];

	snprintf(name, sizeof(name), WEFT_MULTICAST_LINK "%05u", scope->vni);
	return scope->n_pods > 0 ? rtnl_link_named(settings->links, name) : NULL;
}

static struct instance *add_link(struct instances *list, const struct want_multicast *scope,
				 const struct rtnl_link *at, const struct rtnl_link *to)
{
	struct instance *it = instances_add_device(list, at->name);

	it->to_ifindex = to->ifindex;
	it->number = scope->vni;
	it->mtu = scope->mtu;
	return it;
}

void rules_each_scope(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->n_multicasts; i++) {
		const struct want_multicast *scope = &settings->access->multicasts[i];
		const struct rtnl_link *device = device_of(settings, scope);

		if (device)
			add_link(list, scope, device, device)->group = GROUP_ALL_HOSTS;
	}
}

/* A pod of a scope that this node serves, with the two links. */
struct member_pod {
	const struct want_multicast *scope;
	const struct want_listener *pod;
	const struct rtnl_link *device, *veth;
};

static void visit_pods(const struct ruleset_settings *settings,
		       void (*add)(struct instances *list, struct member_pod member),
		       struct instances *list)
{
	for (size_t i = 0; i < settings->access->n_multicasts; i++) {
		struct member_pod member = { &settings->access->multicasts[i] };

		member.device = device_of(settings, member.scope);
		for (size_t k = 0; member.device && k < member.scope->n_pods; k++) {
			member.pod = &member.scope->pods[k];
			member.veth = rtnl_link_named(settings->links, member.pod->host_if);
			if (member.veth)
				add(list, member);
		}
	}
}

static void add_sender(struct instances *list, struct member_pod member)
{
	add_link(list, member.scope, member.veth, member.device)->prefix =
		ip_prefix_of_host(ip_from4(member.pod->ip));
}

static void add_large_sender(struct instances *list, struct member_pod member)
{
	if (member.pod->mtu > member.scope->mtu)
		add_sender(list, member);
}

static struct instance *add_copy(struct instances *list, struct member_pod member, uint32_t group)
{
	struct instance *it = add_link(list, member.scope, member.device, member.veth);

	it->group = group;
	return it;
}

static void add_listener(struct instances *list, struct member_pod member)
{
	for (size_t i = 0; i < member.pod->groups.n; i++)
		add_copy(list, member, member.pod->groups.items[i])->prefix =
			ip_prefix_of_host(ip_from4(member.pod->ip));
}

static void add_queried(struct instances *list, struct member_pod member)
{
	add_copy(list, member, GROUP_ALL_HOSTS);
}

void rules_each_sender(const struct ruleset_settings *settings, struct instances *list)
{
	visit_pods(settings, add_sender, list);
}

static void each_large_sender(const struct ruleset_settings *settings, struct instances *list)
{
	visit_pods(settings, add_large_sender, list);
}

static void each_listener(const struct ruleset_settings *settings, struct instances *list)
{
	visit_pods(settings, add_listener, list);
}

static void each_queried(const struct ruleset_settings *settings, struct instances *list)
{
	visit_pods(settings, add_queried, list);
}

/* ---- the chains and rules */

static const struct chain_row chains[] = {
	{ { "multicast_check_size_#" }, WIRING, rules_each_scope },
	{ { "multicast_deliver_#" }, WIRING, rules_each_scope },
	{ { 0 } },
};

/* clang-format off */
static const struct row rows[] = {
	/* This runs before chain `from_pods`, so it checks the pod's source address itself. */
	{ "multicast_from_*", "the pod sends to a group, and may exceed a listener's MTU", ALWAYS,
	  { { DADDR, GROUPS }, { L4PROTO, IPPROTO_UDP }, { SADDR, ITS }, { SET_PRIVILEGED },
	    { COPY_TO_IT }, { GOTO, .name = "multicast_check_size_#" } }, each_large_sender },
	{ "multicast_from_*", "the pod sends to a group", ALWAYS,
	  { { DADDR, GROUPS }, { L4PROTO, IPPROTO_UDP }, { SADDR, ITS }, { SET_PRIVILEGED },
	    { COPY_TO_IT }, { GOTO, .name = "multicast_deliver_#" } }, rules_each_sender },
	{ "multicast_from_*", "the pod joins or leaves a group", ALWAYS,
	  { { DADDR, GROUPS }, { L4PROTO, IPPROTO_IGMP }, { SADDR, ITS },
	    { COPY_TO_AGENT, REPORTS_PER_S }, { DROP } }, rules_each_sender },

	{ "multicast_scope_#", "from another node", ALWAYS,
	  { { DADDR, GROUPS }, { L4PROTO, IPPROTO_UDP },
	    { GOTO, .name = "multicast_check_size_#" } }, rules_each_scope },
	{ "multicast_scope_#", "our agent asks for groups", ALWAYS,
	  { { DADDR, GROUPS }, { L4PROTO, IPPROTO_IGMP }, { SADDR, OVERLAY_IP }, { SET_MACS },
	    { COPY_TO_IT } }, each_queried },
	{ "multicast_scope_#", "that query opens the host's firewall to the other nodes", ALWAYS,
	  { { DADDR, GROUPS }, { L4PROTO, IPPROTO_IGMP }, { SADDR, OVERLAY_IP }, { SET_MACS },
	    { COPY_TO_IT } }, rules_each_scope },
	{ "multicast_scope_#", "nothing else", ALWAYS,
	  { { DROP } }, rules_each_scope },

	/* The kernel cannot fragment a copied packet. The agent does, and injects the fragments
	 * through the scope's VXLAN device. */
	{ "multicast_check_size_#", "it fits all listeners", ALWAYS,
	  { { FITS_ITS_MTU }, { GOTO, .name = "multicast_deliver_#" } }, rules_each_scope },
	{ "multicast_check_size_#", "the agent fragments it", ALWAYS,
	  { { COPY_TO_AGENT, OVERSIZED_PER_S } }, rules_each_scope },
	{ "multicast_check_size_#", "too large", ALWAYS,
	  { { DROP } }, rules_each_scope },

	{ "multicast_deliver_#", "a listener", ALWAYS,
	  { { DADDR, ITS_GROUP }, { SADDR, ITS, NOT }, { SET_MACS }, { COPY_TO_IT } },
	  each_listener },
	{ "multicast_deliver_#", "all copies are made", ALWAYS,
	  { { DROP } }, rules_each_scope },

	/* Anyone who can reach the port can inject packets into any scope. The receiving node
	 * accepts only packets from a node's overlay address. A node's ordinary programs and
	 * masqueraded containers can also send from that address, so the sending node has to block
	 * those. */
	{ "multicast_input", "multicast between nodes", ALWAYS,
	  { { UDP_DPORT, COPIES }, { SADDR, RANGE }, { FROM_OVERLAY_IP }, { DADDR, RANGE },
	    { TO_OVERLAY_IP }, { CT_STATUS, IPS_NAT_MASK, NOT }, { ACCEPT } } },
	{ "multicast_input", "closed to all others", ALWAYS,
	  { { UDP_DPORT, COPIES }, { DROP } } },
	{ "multicast_forward", "closed to forwarded packets", ALWAYS,
	  { { UDP_DPORT, COPIES }, { DADDR, RANGE }, { TO_OVERLAY_IP }, { DROP } } },
	{ "multicast_output", "closed to this host's programs", ALWAYS,
	  { { UDP_DPORT, COPIES }, { DADDR, RANGE }, { TO_OVERLAY_IP }, { UNPRIVILEGED },
	    { DROP } } },
	/* A stateful firewall then treats other nodes' packets as replies to the IGMP queries that
	 * we send. Newer kernels give a VXLAN device at least two source ports. */
	{ "multicast_output", "one source port", ALWAYS,
	  { { UDP_DPORT, COPIES }, { DADDR, RANGE }, { TO_OVERLAY_IP },
	    { RESTORE_SPORT, COPIES } } },
	{ 0 },
};
/* clang-format on */

const struct subject rules_multicast = {
	"multicast_", "multicast",      PART(CONNTRACK) | PART(REWRITE) | PART(LOG) | PART(COPY),
	rows,         .chains = chains,
};
