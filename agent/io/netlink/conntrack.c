/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and changes the kernel's connection tracking table. We delete entries that have become
 * stale (a "purge"), such as those of a removed pod, and collect traffic statistics.
 */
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
#include "weft/marks.h"

enum { CTNETLINK = NFNL_SUBSYS_CTNETLINK << 8, DELETIONS_MAX = 64 /* the most sent at once */ };

struct purge {
	size_t n;
	const struct conntrack_address *addresses;
	struct prefix48 prefix6;
	const struct port_mappings *ports;
	const struct conntrack_moves *moves;
	struct conntrack_asked *asked;
	struct conntrack_judge judge;
};

struct deletion {
	struct purge purge;
	uint8_t family; /* the address family being dumped */
	struct netlink_batch batch;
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

static const struct conntrack_address *find_address(const struct purge *purge, struct ip address)
{
	uint32_t ip = ip4_of(address, purge->prefix6);
	size_t at = VEC_LOWER_BOUND(purge->n, i, purge->addresses[i].ip < ip);

	return at < purge->n && purge->addresses[at].ip == ip ? &purge->addresses[at] : NULL;
}

/* Returns true if a flow must be deleted because the pod at `address` has gone. `answers` is true
 * if that address is the server of a connectionless flow, such as UDP. For pods on other nodes,
 * only such flows are deleted. */
static bool is_freed(const struct purge *purge, struct ip address, bool answers)
{
	const struct conntrack_address *freed = find_address(purge, address);

	return freed && !freed->reused && (answers || !freed->remote);
}

static struct conntrack_tuple decode_tuple(const struct nlattr *tuple)
{
	const struct nlattr *parts[CTA_TUPLE_MAX + 1], *ips[CTA_IP_MAX + 1];
	const struct nlattr *ports[CTA_PROTO_MAX + 1];

	attr_nested(tuple, parts, CTA_TUPLE_MAX + 1);
	attr_nested(parts[CTA_TUPLE_IP], ips, CTA_IP_MAX + 1);
	attr_nested(parts[CTA_TUPLE_PROTO], ports, CTA_PROTO_MAX + 1);
	return (struct conntrack_tuple){
		.ip = attr_ip(ips[ips[CTA_IP_V4_SRC] ? CTA_IP_V4_SRC : CTA_IP_V6_SRC]),
		.protocol = attr_u8(ports[CTA_PROTO_NUM], 0),
		.port = attr_be16(ports[CTA_PROTO_SRC_PORT], 0),
		.to_ip = attr_ip(ips[ips[CTA_IP_V4_DST] ? CTA_IP_V4_DST : CTA_IP_V6_DST]),
		.to_port = attr_be16(ports[CTA_PROTO_DST_PORT], 0)
	};
}

/* Returns true if a flow goes to a pod's host port but has no DNAT, typically
 * because it began before the port was mapped. Until we delete its entry, it keeps reaching the
 * node instead of the pod. Flows with DNAT are kept, because they may belong to a Service. If they
 * lead to a pod that used to have the port, they are deleted when its address is freed. */
static bool misses_pod(const struct port_mappings *ports, struct conntrack_tuple client,
		       struct conntrack_tuple server)
{
	struct port_mapping key = { .ip = client.to_ip,
				    .protocol = client.protocol,
				    .port = client.to_port };

	return ip_eq(&server.ip, &client.to_ip) && server.port == client.to_port &&
	       port_mappings_find(ports, &key);
}

/* A container that gets its address back keeps its flows, except at a host port that it no longer
 * has. A UDP client could otherwise go on using that port for ever. The host ports that it does
 * have are among the new ones. */
static bool outlives_port(const struct purge *purge, struct conntrack_tuple client,
			  struct conntrack_tuple server)
{
	const struct conntrack_address *address = find_address(purge, server.ip);
	struct port_mapping key = { .ip = client.to_ip,
				    .protocol = client.protocol,
				    .port = client.to_port };

	return address && address->reused && !ip_eq(&server.ip, &client.to_ip) &&
	       !port_mappings_find(purge->ports, &key);
}

static bool is_stranded(const struct conntrack_moves *moves, struct conntrack_tuple server)
{
	uint32_t pod = ip4_of(server.ip, moves->prefix6);
	size_t behind = VEC_LOWER_BOUND(moves->n, i, moves->runs[i].ip <= pod);

	return behind > 0 && prefix_has(moves->runs[behind - 1], pod) &&
	       !prefix_has(moves->range, ip4_of(server.to_ip, moves->prefix6));
}

static bool has_handshake(uint8_t protocol)
{
	return protocol == PROTOCOL_TCP || protocol == PROTOCOL_SCTP;
}

static bool is_stale(const struct purge *purge, struct conntrack_tuple client,
		     struct conntrack_tuple server)
{
	bool handshake = has_handshake(server.protocol);

	return is_freed(purge, client.ip, false) || is_freed(purge, client.to_ip, false) ||
	       is_freed(purge, server.ip, !handshake) || is_freed(purge, server.to_ip, false) ||
	       (!handshake && outlives_port(purge, client, server)) ||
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

/* The labels are a bitmap of longs. */
static bool has_label(const struct nlattr *labels, unsigned label)
{
	struct bytes bytes = attr_bytes(labels);
	size_t at = label / (8 * sizeof(long)) * sizeof(long);
	unsigned long word = 0;

	if (at + sizeof(word) <= bytes.len)
		memcpy(&word, (const uint8_t *)bytes.data + at, sizeof(word));
	return word >> label % (8 * sizeof(long)) & 1;
}

static bool is_purged(struct purge *purge, const struct conntrack_entry *entry)
{
	uint32_t pod = ip4_of(entry->server.ip, purge->prefix6);

	if (!has_handshake(entry->server.protocol) && prefix_has(purge->asked->range, pod))
		purge->asked->by_address[pod % ASKED_ADDRESSES] = true;
	return is_stale(purge, entry->client, entry->server) ||
	       (purge->judge.is_stale && purge->judge.is_stale(purge->judge.arg, entry));
}

static void visit_entry(void *arg, const struct nlmsghdr *entry)
{
	struct deletion *deletion = arg;
	const struct nlattr *attrs[CTA_MAX + 1];
	struct nlmsghdr *message;

	attr_table(entry, sizeof(struct nfgenmsg), attrs, CTA_MAX + 1);
	if (!attrs[CTA_TUPLE_ORIG]) /* a deletion without a tuple would flush the whole table */
		return;
	if (!is_purged(&deletion->purge,
		       &(struct conntrack_entry){ decode_tuple(attrs[CTA_TUPLE_ORIG]),
						  decode_tuple(attrs[CTA_TUPLE_REPLY]),
						  has_label(attrs[CTA_LABELS], CT_LABEL_VISIT),
						  has_label(attrs[CTA_LABELS], CT_LABEL_EXIT) }))
		return;
	message = set_family(deletion->family,
			     netlink_batch_add(&deletion->batch, CTNETLINK | IPCTNL_MSG_CT_DELETE,
					       0, sizeof(struct nfgenmsg), netlink_name_text,
					       "a connection"));
	copy_attr(message, attrs[CTA_TUPLE_ORIG]);
	copy_attr(message, attrs[CTA_ZONE]);
	copy_attr(message, attrs[CTA_ID]);
	netlink_batch_tolerate(&deletion->batch, ENOENT);
	if (deletion->batch.n == DELETIONS_MAX)
		(void)netlink_batch_run(&deletion->batch, &deletion->failure);
}

/* Deletes the stale entries of one address family. We dump all protocols, even if only
 * connectionless flows can be stale. The kernel's dump filter cannot express "not TCP", and a dump
 * per protocol would walk the whole table each time. */
static int delete_in_family(struct deletion *deletion, struct netlink *reader, uint8_t family)
{
	uint32_t buffer[16] = { 0 };
	struct nlmsghdr *request =
		netlink_request(buffer, CTNETLINK | IPCTNL_MSG_CT_GET, sizeof(struct nfgenmsg));
	int result;

	deletion->family = family;
	result = netlink_dump(reader, set_family(family, request), visit_entry, NULL, deletion,
			      &deletion->failure);
	return result < 0 ? result : netlink_batch_run(&deletion->batch, &deletion->failure);
}

static int delete_entries(struct deletion deletion, bool ipv6, struct err *err)
{
	struct netlink reader = NETLINK_CLOSED, writer = NETLINK_CLOSED;

	deletion.batch.nl = &writer;
	if (netlink_open(&reader, NETLINK_NETFILTER, &deletion.failure) == 0 &&
	    netlink_open(&writer, NETLINK_NETFILTER, &deletion.failure) == 0 &&
	    delete_in_family(&deletion, &reader, AF_INET) == 0 && ipv6)
		(void)delete_in_family(&deletion, &reader, AF_INET6);
	netlink_batch_done(&deletion.batch);
	netlink_close(&writer);
	netlink_close(&reader);
	*err = deletion.failure;
	return -err->code;
}

int conntrack_purge(size_t n, const struct conntrack_address *addresses, struct prefix48 prefix6,
		    const struct port_mappings *ports, const struct conntrack_moves *moves,
		    struct conntrack_judge judge, struct conntrack_asked *asked, struct err *err)
{
	struct purge purge = { n, addresses, prefix6, ports, moves, asked, judge };
	bool ipv6 = judge.is_stale || !prefix48_is_none(prefix6) ||
		    !prefix48_is_none(moves->prefix6);

	for (size_t i = 0; i < ports->n; i++)
		if (ports->items[i].ip.len == 16)
			ipv6 = true;
	return delete_entries((struct deletion){ purge }, ipv6, err);
}

/* Reads the flows of both families that have these status bits. */
static int dump_flows(uint32_t status, netlink_visit visit, void *arg, struct err *err)
{
	struct netlink reader = NETLINK_CLOSED;
	uint32_t buffer[16];
	struct nlmsghdr *request =
		netlink_request(buffer, CTNETLINK | IPCTNL_MSG_CT_GET, sizeof(struct nfgenmsg));
	int result = netlink_open(&reader, NETLINK_NETFILTER, err);

	/* Kernels before 5.15 ignore this filter, so `visit` may also get flows without the
	 * bits. */
	if (status)
		attr_put_be32(request, CTA_STATUS, status);
	if (result == 0)
		result = netlink_dump(&reader, request, visit, NULL, arg, err);
	netlink_close(&reader);
	return result;
}

/* ---- the fate of one attempt */

static void note_answer(void *ret, const struct nlmsghdr *entry)
{
	const struct nlattr *attrs[CTA_MAX + 1], *tcp;

	attr_table(entry, sizeof(struct nfgenmsg), attrs, CTA_MAX + 1);
	tcp = netlink_attr_in(attrs[CTA_PROTOINFO], CTA_PROTOINFO_TCP);
	*(bool *)ret = attr_be32(attrs[CTA_STATUS], 0) & IPS_SEEN_REPLY &&
		       attr_u8(netlink_attr_in(tcp, CTA_PROTOINFO_TCP_STATE), 0) !=
			       TCP_CONNTRACK_SYN_RECV;
}

int conntrack_is_answered(struct netlink *netfilter, const struct conntrack_tuple *client)
{
	uint32_t buffer[32] = { 0 };
	struct nlmsghdr *request =
		set_family(AF_INET, netlink_request(buffer, CTNETLINK | IPCTNL_MSG_CT_GET,
						    sizeof(struct nfgenmsg)));
	struct nlattr *tuple = mnl_attr_nest_start(request, CTA_TUPLE_ORIG);
	struct nlattr *part = mnl_attr_nest_start(request, CTA_TUPLE_IP);
	bool is_answered = false;
	int result;

	mnl_attr_put(request, CTA_IP_V4_SRC, 4, client->ip.b);
	mnl_attr_put(request, CTA_IP_V4_DST, 4, client->to_ip.b);
	mnl_attr_nest_end(request, part);
	part = mnl_attr_nest_start(request, CTA_TUPLE_PROTO);
	mnl_attr_put_u8(request, CTA_PROTO_NUM, client->protocol);
	mnl_attr_put_u16(request, CTA_PROTO_SRC_PORT, htons(client->port));
	mnl_attr_put_u16(request, CTA_PROTO_DST_PORT, htons(client->to_port));
	mnl_attr_nest_end(request, part);
	mnl_attr_nest_end(request, tuple);
	result = netlink_ask(netfilter, request, note_answer, &is_answered, &(struct err){ 0 });
	/* A packet that was dropped leaves no entry, and nor does one that was refused. */
	return result < 0 && result != -ENOENT ? result : is_answered;
}

/* ---- the pods and the visitor with the most conntrack entries */

enum { SUSPECTS = 32 };

struct census {
	struct prefix range;
	struct prefix48 prefix6;
	/* The number of conntrack entries for each address in the range. The array is large, but
	 * the pages that we never write to use no memory. */
	uint32_t *entries;
	struct conntrack_visitor suspects[SUSPECTS];
};

/* Counts as Misra and Gries do, in a fixed space: a source that finds no place takes one entry from
 * each of the others. A count is thus too low by at most a 33rd of all visits. */
static void count_visit(struct census *census, struct ip from)
{
	struct ip_prefix source = { from, from.len == 4 ? 32 : 64 };
	struct conntrack_visitor *all = census->suspects, *unused = NULL;

	source.ip = ip_prefix_first(source);
	for (size_t i = 0; i < SUSPECTS; i++)
		if (all[i].entries == 0) {
			unused = &all[i];
		} else if (ip_prefix_eq(all[i].source, source)) {
			all[i].entries++;
			return;
		}
	for (size_t i = 0; !unused && i < SUSPECTS; i++)
		all[i].entries--;
	if (unused)
		*unused = (struct conntrack_visitor){ source, 1 };
}

/* An entry is attributed to its client if that is a pod or a visitor, and else to its server. */
static void count_entry(void *arg, const struct nlmsghdr *entry)
{
	struct census *census = arg;
	const struct nlattr *attrs[CTA_MAX + 1];
	struct ip client;
	uint32_t ip;

	attr_table(entry, sizeof(struct nfgenmsg), attrs, CTA_MAX + 1);
	client = decode_tuple(attrs[CTA_TUPLE_ORIG]).ip;
	if (has_label(attrs[CTA_LABELS], CT_LABEL_VISIT))
		return count_visit(census, client);
	ip = ip4_of(client, census->prefix6);
	if (!prefix_has(census->range, ip))
		ip = ip4_of(decode_tuple(attrs[CTA_TUPLE_REPLY]).ip, census->prefix6);
	if (prefix_has(census->range, ip))
		census->entries[ip - census->range.ip]++;
}

void conntrack_top_users(struct prefix range, struct prefix48 prefix6,
			 struct conntrack_user ret[static CONNTRACK_USERS],
			 struct conntrack_visitor *ret_visitor)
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
	*ret_visitor = (struct conntrack_visitor){ 0 };
	for (size_t i = 0; i < SUSPECTS; i++)
		if (census.suspects[i].entries > ret_visitor->entries)
			*ret_visitor = census.suspects[i];
	free(census.entries);
}

/* ---- listing established connections, for flow recording */

enum { RUNNING_MAX = 32768, RUNNING_OF_POD_MAX = 1024, RUNNING_OF_OUTSIDE_MAX = 2048 };

struct running {
	struct prefix range;
	struct conntrack_flows *flows; /* the result, kept sorted */
	size_t n_from_outside;
};

static int compare_flows(const struct flow *a, const struct flow *b)
{
	int order = memcmp(&a->from, &b->from, sizeof(a->from));

	order = order ?: memcmp(&a->to, &b->to, sizeof(a->to));
	return order ?: (a->protocol << 16 | a->port) - (b->protocol << 16 | b->port);
}

/* Returns true if the list may take another flow from this client. Each pod has its own limit, so
 * that it cannot crowd out the others, and all outside clients share one. The list is sorted by
 * client, so a pod is at its limit if the RUNNING_OF_POD_MAX entries before `end` are all its
 * own. */
static bool has_room_for(struct running *search, const struct ip *client)
{
	struct conntrack_flows *flows = search->flows;
	size_t end = VEC_LOWER_BOUND(flows->n, i,
				     memcmp(&flows->items[i].from, client, sizeof(*client)) <= 0);

	if (!prefix_has(search->range, ip_last4(client)))
		return search->n_from_outside++ < RUNNING_OF_OUTSIDE_MAX;
	if (flows->n < RUNNING_MAX &&
	    (end < RUNNING_OF_POD_MAX ||
	     !ip_eq(&flows->items[end - RUNNING_OF_POD_MAX].from, client)))
		return true;
	flows->n_left_out++;
	return false;
}

/* UDP has no state, and counts as established. */
static bool is_established(const struct nlattr *info)
{
	const struct nlattr *protocols[CTA_PROTOINFO_MAX + 1], *tcp[CTA_PROTOINFO_TCP_MAX + 1];

	attr_nested(info, protocols, CTA_PROTOINFO_MAX + 1);
	attr_nested(protocols[CTA_PROTOINFO_TCP], tcp, CTA_PROTOINFO_TCP_MAX + 1);
	return attr_u8(tcp[CTA_PROTOINFO_TCP_STATE], TCP_CONNTRACK_ESTABLISHED) ==
	       TCP_CONNTRACK_ESTABLISHED;
}

static void decode_running(void *arg, const struct nlmsghdr *entry)
{
	struct running *search = arg;
	struct conntrack_flows *flows = search->flows;
	const struct nlattr *attrs[CTA_MAX + 1];
	struct conntrack_tuple server;
	struct flow flow;
	size_t at;

	attr_table(entry, sizeof(struct nfgenmsg), attrs, CTA_MAX + 1);
	if (!(attr_be32(attrs[CTA_STATUS], 0) & IPS_SEEN_REPLY) ||
	    !is_established(attrs[CTA_PROTOINFO]))
		return;
	server = decode_tuple(attrs[CTA_TUPLE_REPLY]);
	flow = (struct flow){ decode_tuple(attrs[CTA_TUPLE_ORIG]).ip, server.ip, server.protocol,
			      server.port };
	if (!flow.from.len || !flow.to.len ||
	    (!prefix_has(search->range, ip_last4(&flow.from)) &&
	     !prefix_has(search->range, ip_last4(&flow.to))))
		return;
	at = VEC_LOWER_BOUND(flows->n, i, compare_flows(&flows->items[i], &flow) < 0);
	if ((at == flows->n || compare_flows(&flows->items[at], &flow) != 0) &&
	    has_room_for(search, &flow.from))
		*VEC_INSERT(flows->items, flows->n, flows->cap, at) = flow;
}

int conntrack_running(struct prefix range, struct conntrack_flows *flows, struct err *err)
{
	return dump_flows(IPS_SEEN_REPLY, decode_running, &(struct running){ range, flows }, err);
}
