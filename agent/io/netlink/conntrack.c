/* SPDX-License-Identifier: Apache-2.0 */
/* Dumps the conntrack table, to delete stale flows or to list the offloaded ones. */
#include "io/netlink/netlink.h"

#include <errno.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "base/vec.h"
#include "base/xalloc.h"

enum { CTNETLINK = NFNL_SUBSYS_CTNETLINK << 8, DELETIONS_MAX = 64 /* in one batch */ };

struct purge {
	size_t n;
	const struct conntrack_address *addresses;
	struct prefix48 prefix6;
	const struct port_mappings *ports;
	const struct conntrack_moves *moves;
	uint8_t family; /* of the running dump */
	struct netlink_batch deletions;
	struct err failure;
};

/* Returns an IPv4 address as it is, and converts a pod's IPv6 address to its IPv4 address. Returns
 * 0 for any other. */
static uint32_t ip4_of(struct ip address, struct prefix48 prefix6)
{
	if (address.len == 16 &&
	    (prefix48_is_none(prefix6) || memcmp(address.b, prefix6.b, sizeof(prefix6.b)) != 0))
		return 0;
	return address.len ? ip_last4(&address) : 0;
}

/* `answers` says that the address is the server of a flow without a handshake, such as UDP. */
static bool is_freed(const struct purge *purge, struct ip address, bool answers)
{
	uint32_t ip = ip4_of(address, purge->prefix6);
	size_t at = VEC_LOWER_BOUND(purge->n, i, purge->addresses[i].ip < ip);

	if (at == purge->n || purge->addresses[at].ip != ip)
		return false;
	return !purge->addresses[at].reused && (answers || !purge->addresses[at].remote);
}

struct tuple {
	struct ip ip;
	uint8_t protocol;
	uint16_t port;
	struct ip to_ip;
	uint16_t to_port;
};

static struct tuple decode_tuple(const struct nlattr *tuple)
{
	const struct nlattr *parts[CTA_TUPLE_MAX + 1], *ips[CTA_IP_MAX + 1];
	const struct nlattr *ports[CTA_PROTO_MAX + 1];

	attr_nested(tuple, parts, CTA_TUPLE_MAX + 1);
	attr_nested(parts[CTA_TUPLE_IP], ips, CTA_IP_MAX + 1);
	attr_nested(parts[CTA_TUPLE_PROTO], ports, CTA_PROTO_MAX + 1);
	return (struct tuple){
		.ip = attr_ip(ips[ips[CTA_IP_V4_SRC] ? CTA_IP_V4_SRC : CTA_IP_V6_SRC]),
		.protocol = attr_u8(ports[CTA_PROTO_NUM], 0),
		.port = attr_be16(ports[CTA_PROTO_SRC_PORT], 0),
		.to_ip = attr_ip(ips[ips[CTA_IP_V4_DST] ? CTA_IP_V4_DST : CTA_IP_V6_DST]),
		.to_port = attr_be16(ports[CTA_PROTO_DST_PORT], 0)
	};
}

/* Returns true if a flow goes to a hostPort but was not translated, and so ends at the node.
 * Translated flows stay, because they may belong to a Service. Those to the port's previous pod are
 * deleted with that pod's address. */
static bool misses_pod(const struct port_mappings *ports, struct tuple client, struct tuple server)
{
	struct port_mapping key = { .ip = client.to_ip,
				    .protocol = client.protocol,
				    .port = client.to_port };

	return ip_eq(&server.ip, &client.to_ip) && server.port == client.to_port &&
	       port_mappings_find(ports, &key);
}

static bool is_stranded(const struct conntrack_moves *moves, struct tuple server)
{
	uint32_t pod = ip4_of(server.ip, moves->prefix6);
	size_t behind = VEC_LOWER_BOUND(moves->n, i, moves->runs[i].ip <= pod);

	return behind > 0 && prefix_has(moves->runs[behind - 1], pod) &&
	       !prefix_has(moves->range, ip4_of(server.to_ip, moves->prefix6));
}

static bool is_stale(const struct purge *purge, struct tuple client, struct tuple server)
{
	bool handshake = server.protocol == PROTOCOL_TCP || server.protocol == PROTOCOL_SCTP;

	return is_freed(purge, client.ip, false) || is_freed(purge, client.to_ip, false) ||
	       is_freed(purge, server.ip, !handshake) || is_freed(purge, server.to_ip, false) ||
	       misses_pod(purge->ports, client, server) || is_stranded(purge->moves, server);
}

static struct nlmsghdr *set_family(uint8_t family, struct nlmsghdr *message)
{
	((struct nfgenmsg *)mnl_nlmsg_get_payload(message))->nfgen_family = family;
	return message;
}

static void copy_attr(struct nlmsghdr *message, const struct nlattr *attr)
{
	if (attr)
		mnl_attr_put(message, attr->nla_type, mnl_attr_get_payload_len(attr),
			     mnl_attr_get_payload(attr));
}

static void visit_entry(void *arg, const struct nlmsghdr *entry)
{
	struct purge *purge = arg;
	const struct nlattr *attrs[CTA_MAX + 1];
	struct nlmsghdr *message;

	attr_table(entry, sizeof(struct nfgenmsg), attrs, CTA_MAX + 1);
	if (!attrs[CTA_TUPLE_ORIG]) /* a deletion without it empties the table */
		return;
	if (!is_stale(purge, decode_tuple(attrs[CTA_TUPLE_ORIG]),
		      decode_tuple(attrs[CTA_TUPLE_REPLY])))
		return;
	message = set_family(purge->family,
			     netlink_batch_add(&purge->deletions, CTNETLINK | IPCTNL_MSG_CT_DELETE,
					       0, sizeof(struct nfgenmsg), netlink_name_text,
					       "a connection"));
	copy_attr(message, attrs[CTA_TUPLE_ORIG]);
	copy_attr(message, attrs[CTA_ZONE]);
	copy_attr(message, attrs[CTA_ID]);
	netlink_batch_tolerate(&purge->deletions, ENOENT);
	if (purge->deletions.n == DELETIONS_MAX)
		(void)netlink_batch_run(&purge->deletions, &purge->failure);
}

/* Asks only for flows of this protocol, or with 0 for those that are not assured. */
static void put_filter(struct nlmsghdr *request, uint8_t protocol)
{
	enum { FILTER_PROTO_NUM = 1 << 3 }; /* net/netfilter/nf_internals.h */
	struct nlattr *outer, *inner;

	if (protocol == 0) {
		attr_put_be32(request, CTA_STATUS, 0);
		attr_put_be32(request, CTA_STATUS_MASK, IPS_ASSURED);
		return;
	}
	outer = mnl_attr_nest_start(request, CTA_FILTER);
	mnl_attr_put_u32(request, CTA_FILTER_ORIG_FLAGS, FILTER_PROTO_NUM);
	mnl_attr_nest_end(request, outer);
	outer = mnl_attr_nest_start(request, CTA_TUPLE_ORIG);
	inner = mnl_attr_nest_start(request, CTA_TUPLE_PROTO);
	mnl_attr_put_u8(request, CTA_PROTO_NUM, protocol);
	mnl_attr_nest_end(request, inner);
	mnl_attr_nest_end(request, outer);
}

/* Pods of other nodes concern only flows without a handshake, but no filter says "not TCP". These
 * three protocols are the only such flows that conntrack ever calls assured. */
static int purge_family(struct purge *purge, struct netlink *reader, uint8_t family)
{
	static const uint8_t protocols[] = { IPPROTO_UDP, IPPROTO_UDPLITE, IPPROTO_GRE, 0 };
	bool filters = purge->ports->n == 0 && purge->moves->n == 0;
	int result = 0;

	purge->family = family;
	for (size_t i = 0; i < purge->n; i++)
		if (!purge->addresses[i].remote)
			filters = false;
	for (size_t i = 0; result == 0 && i < (filters ? sizeof(protocols) : 1); i++) {
		uint32_t buffer[16] = { 0 };
		struct nlmsghdr *request = netlink_request(buffer, CTNETLINK | IPCTNL_MSG_CT_GET,
							   sizeof(struct nfgenmsg));

		if (filters)
			put_filter(request, protocols[i]);
		result = netlink_dump(reader, set_family(family, request), visit_entry, NULL, purge,
				      &purge->failure);
	}
	return result < 0 ? result : netlink_batch_run(&purge->deletions, &purge->failure);
}

int conntrack_purge(size_t n, const struct conntrack_address *addresses, struct prefix48 prefix6,
		    const struct port_mappings *ports, const struct conntrack_moves *moves,
		    struct err *err)
{
	struct netlink reader = NETLINK_CLOSED, writer = NETLINK_CLOSED;
	struct purge purge = {
		.n = n, .addresses = addresses, .prefix6 = prefix6, .ports = ports, .moves = moves
	};
	bool ipv6 = !prefix48_is_none(prefix6) || !prefix48_is_none(moves->prefix6);

	for (size_t i = 0; i < ports->n; i++)
		if (ports->items[i].ip.len == 16)
			ipv6 = true;
	purge.deletions.nl = &writer;
	if (netlink_open(&reader, NETLINK_NETFILTER, &purge.failure) == 0 &&
	    netlink_open(&writer, NETLINK_NETFILTER, &purge.failure) == 0 &&
	    purge_family(&purge, &reader, AF_INET) == 0 && ipv6)
		(void)purge_family(&purge, &reader, AF_INET6);
	netlink_batch_done(&purge.deletions);
	netlink_close(&writer);
	netlink_close(&reader);
	*err = purge.failure;
	return -err->code;
}

/* Reads the flows of both families that have these status bits. */
static int dump_flows(uint32_t status, netlink_visit visit, void *arg, struct err *err)
{
	struct netlink reader = NETLINK_CLOSED;
	uint32_t buffer[16];
	struct nlmsghdr *request =
		netlink_request(buffer, CTNETLINK | IPCTNL_MSG_CT_GET, sizeof(struct nfgenmsg));
	int result = netlink_open(&reader, NETLINK_NETFILTER, err);

	/* Kernels before 5.15 ignore this filter. */
	if (status)
		attr_put_be32(request, CTA_STATUS, status);
	if (result == 0)
		result = netlink_dump(&reader, request, visit, NULL, arg, err);
	netlink_close(&reader);
	return result;
}

/* ---- blocks with traffic */

/* A pod's IPv6 address ends with its IPv4 address. A chance match only costs some probes. */
static void note_blocks(void *arg, const struct nlmsghdr *entry)
{
	struct conntrack_traffic *traffic = arg;
	const struct nlattr *attrs[CTA_MAX + 1];

	attr_table(entry, sizeof(struct nfgenmsg), attrs, CTA_MAX + 1);
	for (int way = CTA_TUPLE_ORIG; way <= CTA_TUPLE_REPLY; way++) {
		struct tuple from = decode_tuple(attrs[way]);
		uint32_t ip = from.ip.len ? ip_last4(&from.ip) : 0;

		if (prefix_has(traffic->range, ip) && from.port != traffic->ignored_port &&
		    from.to_port != traffic->ignored_port)
			bitmap_set(&traffic->blocks, (ip - traffic->range.ip) / BLOCK_SIZE);
	}
}

int conntrack_find_traffic(struct conntrack_traffic *traffic, struct err *err)
{
	return dump_flows(0, note_blocks, traffic, err);
}

/* ---- flows in a flowtable */

/* The sources of the two tuples are the addresses that the rules see: after DNAT, before SNAT. */
static void decode_offloaded(void *arg, const struct nlmsghdr *entry)
{
	struct conntrack_flows *flows = arg;
	const struct nlattr *attrs[CTA_MAX + 1];
	struct tuple client, server;

	attr_table(entry, sizeof(struct nfgenmsg), attrs, CTA_MAX + 1);
	if (!(attr_be32(attrs[CTA_STATUS], 0) & IPS_OFFLOAD))
		return;
	client = decode_tuple(attrs[CTA_TUPLE_ORIG]);
	server = decode_tuple(attrs[CTA_TUPLE_REPLY]);
	*VEC_PUSH(flows->items, flows->n, flows->cap) = (struct flow){
		.from = client.ip, .to = server.ip, .protocol = server.protocol, .port = server.port
	};
}

int conntrack_offloaded(struct conntrack_flows *flows, struct err *err)
{
	return dump_flows(IPS_OFFLOAD, decode_offloaded, flows, err);
}

/* ---- who fills the table */

struct census {
	struct prefix range;
	struct prefix48 prefix6;
	uint32_t *entries; /* for each address of the range; untouched pages cost no memory */
};

/* A flow counts for its client, or for its server if the client is no pod. */
static void count_entry(void *arg, const struct nlmsghdr *entry)
{
	struct census *census = arg;
	const struct nlattr *attrs[CTA_MAX + 1];
	uint32_t ip;

	attr_table(entry, sizeof(struct nfgenmsg), attrs, CTA_MAX + 1);
	ip = ip4_of(decode_tuple(attrs[CTA_TUPLE_ORIG]).ip, census->prefix6);
	if (!prefix_has(census->range, ip))
		ip = ip4_of(decode_tuple(attrs[CTA_TUPLE_REPLY]).ip, census->prefix6);
	if (prefix_has(census->range, ip))
		census->entries[ip - census->range.ip]++;
}

void conntrack_top_users(struct prefix range, struct prefix48 prefix6,
			 struct conntrack_user ret[static CONNTRACK_USERS])
{
	uint32_t n = UINT32_C(1) << (32 - range.len);
	struct census census = { .range = range,
				 .prefix6 = prefix6,
				 .entries = xcalloc(n, sizeof(uint32_t)) };

	(void)dump_flows(IPS_CONFIRMED, count_entry, &census, &(struct err){ 0 });
	for (size_t rank = 0; rank < CONNTRACK_USERS; rank++) {
		uint32_t top = 0;

		for (uint32_t i = 0; i < n; i++)
			top = census.entries[i] > census.entries[top] ? i : top;
		ret[rank] = (struct conntrack_user){ range.ip + top, census.entries[top] };
		census.entries[top] = 0;
	}
	free(census.entries);
}

/* ---- for the eBPF programs */

static void visit_answer(void *arg, const struct nlmsghdr *entry)
{
	const struct conntrack_visitor *visitor = arg;
	struct tuple t =
		decode_tuple(netlink_attr_find(entry, sizeof(struct nfgenmsg), CTA_TUPLE_REPLY));
	struct conntrack_entry answer = { .ips = { t.ip, t.to_ip },
					  .ports = { t.port, t.to_port },
					  .protocol = t.protocol };

	visitor->visit(visitor->arg, &answer);
}

int conntrack_each_answer(struct conntrack_visitor *visitor, struct err *err)
{
	return dump_flows(0, visit_answer, visitor, err);
}

static void put_tuple(struct nlmsghdr *message, const struct conntrack_entry *entry, bool reply)
{
	struct nlattr *tuple = mnl_attr_nest_start(message, CTA_TUPLE_ORIG + reply);
	struct nlattr *part = mnl_attr_nest_start(message, CTA_TUPLE_IP);
	bool six = entry->ips[0].len == 16;

	set_family(six ? AF_INET6 : AF_INET, message);
	attr_put_ip(message, six ? CTA_IP_V6_SRC : CTA_IP_V4_SRC, &entry->ips[reply]);
	attr_put_ip(message, six ? CTA_IP_V6_DST : CTA_IP_V4_DST, &entry->ips[!reply]);
	mnl_attr_nest_end(message, part);
	part = mnl_attr_nest_start(message, CTA_TUPLE_PROTO);
	mnl_attr_put_u8(message, CTA_PROTO_NUM, entry->protocol);
	mnl_attr_put_u16(message, CTA_PROTO_SRC_PORT, htobe16(entry->ports[reply]));
	mnl_attr_put_u16(message, CTA_PROTO_DST_PORT, htobe16(entry->ports[!reply]));
	mnl_attr_nest_end(message, part);
	mnl_attr_nest_end(message, tuple);
}

void conntrack_put_entry(struct netlink_batch *batch, const struct conntrack_entry *entry,
			 uint32_t timeout_s)
{
	struct nf_ct_tcp_flags liberal = { IP_CT_TCP_FLAG_BE_LIBERAL, IP_CT_TCP_FLAG_BE_LIBERAL };
	struct nlmsghdr *message;
	struct nlattr *info, *tcp;

	message = netlink_batch_add(batch, CTNETLINK | IPCTNL_MSG_CT_DELETE, 0,
				    sizeof(struct nfgenmsg), netlink_name_text, "a connection");
	put_tuple(message, entry, true);
	netlink_batch_tolerate(batch, ENOENT);
	message = netlink_batch_add(batch, CTNETLINK | IPCTNL_MSG_CT_NEW, NLM_F_CREATE | NLM_F_EXCL,
				    sizeof(struct nfgenmsg), netlink_name_text, "a connection");
	put_tuple(message, entry, false);
	put_tuple(message, entry, true);
	attr_put_be32(message, CTA_TIMEOUT, timeout_s);
	attr_put_be32(message, CTA_STATUS, IPS_CONFIRMED | IPS_SEEN_REPLY | IPS_ASSURED);
	info = mnl_attr_nest_start(message, CTA_PROTOINFO); /* UDP ignores it. */
	tcp = mnl_attr_nest_start(message, CTA_PROTOINFO_TCP);
	mnl_attr_put_u8(message, CTA_PROTOINFO_TCP_STATE, TCP_CONNTRACK_ESTABLISHED);
	mnl_attr_put(message, CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, sizeof(liberal), &liberal);
	mnl_attr_put(message, CTA_PROTOINFO_TCP_FLAGS_REPLY, sizeof(liberal), &liberal);
	mnl_attr_nest_end(message, tcp);
	mnl_attr_nest_end(message, info);
}
