/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Follows a packet through this node's nftables rules, for `weftctl trace`.
 *
 * During a capture, a temporary table marks a few packets of one flow by setting their nftrace
 * flag. The kernel then sends us a report for each rule that they match, in any program's table. We
 * follow one packet of the flow, and one tunnel packet that encapsulates such a packet.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "base/array.h"
#include "io/trace/trace.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <stdio.h>

#include "base/bytes.h"
#include "io/firewall/firewall.h"
#include "io/nft/nft.h"
#include "io/ruleset/ruleset.h"

/* ---- marking packets */

/*
 * Writes table inet weft_trace, which sets nftrace on a few packets of one flow. It has no forward
 * chain, so it does not trigger the agent's check of other programs' forward chains
 * (firewall/firewall.c).
 *
 * The kernel removes the table when the socket that created it closes, even after kill -9. Before
 * Linux 5.12 tables have no owner, so it can remain until the agent next starts, but a timeout
 * stops its rules from matching.
 */

#define NFT_CAPTURE_TABLE "weft_trace"

/* The purpose of a chain in our table. PACKET and TUNNEL chains mark packets. POSTROUTING and INPUT
 * chains run last in their hooks, so a packet that reaches them has not been dropped. SPOILT
 * finds packets that would not get through a healthy host either. */
enum nft_capture_role {
	NFT_CAPTURE_PACKET,
	NFT_CAPTURE_TUNNEL,
	NFT_CAPTURE_SPOILT,
	NFT_CAPTURE_POSTROUTING,
	NFT_CAPTURE_INPUT,
	NFT_CAPTURE_NONE,
};

#define GATE "trace_enabled"

enum {
	GATE_MS = 20000, /* marking stops after this time, which is longer than any capture */
	MARKS_PER_SECOND = 5,
	FIRST = -1000000, /* a chain priority that runs before any firewall's */
	BEHIND_CONNTRACK = -199,
	BEHIND_DNAT = -99, /* runs just after DNAT has translated a Service's address to a pod's */
	LAST = INT32_MAX - 1, /* runs after everything except conntrack's confirmation */
	TYPE_NFPROTO = 2,
};

static const struct chain {
	const char *name;
	enum nft_capture_role role;
	uint32_t hook;
	int32_t priority;
} chains[] = {
	{ "mark_packet_in", NFT_CAPTURE_PACKET, NF_INET_PRE_ROUTING, FIRST },
	{ "mark_packet_out", NFT_CAPTURE_PACKET, NF_INET_LOCAL_OUT, FIRST },
	{ "mark_after_dnat_in", NFT_CAPTURE_PACKET, NF_INET_PRE_ROUTING, BEHIND_DNAT },
	{ "mark_after_dnat_out", NFT_CAPTURE_PACKET, NF_INET_LOCAL_OUT, BEHIND_DNAT },
	{ "mark_tunnel_in", NFT_CAPTURE_TUNNEL, NF_INET_PRE_ROUTING, FIRST },
	{ "mark_tunnel_out", NFT_CAPTURE_TUNNEL, NF_INET_LOCAL_OUT, FIRST },
	{ "spoilt_packets", NFT_CAPTURE_SPOILT, NF_INET_PRE_ROUTING, BEHIND_CONNTRACK },
	{ "end_of_postrouting", NFT_CAPTURE_POSTROUTING, NF_INET_POST_ROUTING, LAST },
	{ "end_of_input", NFT_CAPTURE_INPUT, NF_INET_LOCAL_IN, LAST },
};

enum { N_CHAINS = ARRAY_SIZE(chains) };

static enum nft_capture_role nft_capture_role_of(const char *chain)
{
	for (size_t i = 0; i < N_CHAINS; i++)
		if (strcmp(chains[i].name, chain) == 0)
			return chains[i].role;
	return NFT_CAPTURE_NONE;
}

/* ---- the rules that match and mark the traced flow */

static void match_bytes(struct nftnl_rule *rule, uint32_t offset, const void *data, uint32_t len)
{
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, offset, len, NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, data, len);
}

static void match_packet(struct nftnl_rule *rule, const struct chain *chain,
			 const struct want_capture *want)
{
	const struct flow *flow = &want->flow;
	uint16_t port = htons(want->public_port ?: flow->port);

	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, ip_prefix_of_host(flow->from));
	if (want->public_port || (want->is_masqueraded && chain->priority == FIRST))
		nft_match_local_destination(rule);
	else
		nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, ip_prefix_of_host(flow->to));
	if (flow->protocol)
		nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, flow->protocol);
	if (port)
		match_bytes(rule, want->answer ? SPORT : DPORT, &port, sizeof(port));
	if (want->only_openings && flow->protocol == PROTOCOL_TCP)
		nft_match_tcp_flags(rule, want->answer ? TH_SYN | TH_RST : TH_SYN, NFT_CMP_NEQ, 0);
}

/* Matches VXLAN packets that carry the flow. The nftrace flag does not cross the tunnel, so we
 * inspect the inner header, assuming that it has no IP options. */
static void match_tunnel(struct nftnl_rule *rule, const struct want_capture *want)
{
	const struct flow *flow = &want->flow;
	bool six = flow->to.len == 16;
	uint16_t port = htons(flow->port);

	nft_match_udp_port(rule, DPORT, want->tunnel_port);
	match_bytes(rule, VXLAN_INNER_IP + (six ? IP6_SADDR : IP_SADDR), flow->from.b,
		    flow->from.len);
	match_bytes(rule, VXLAN_INNER_IP + (six ? IP6_DADDR : IP_DADDR), flow->to.b, flow->to.len);
	if (flow->protocol)
		match_bytes(rule, VXLAN_INNER_IP + (six ? 6 : 9), &flow->protocol, 1);
	if (port)
		match_bytes(rule, VXLAN_INNER_IP + (six ? 40u : 20u) + (want->answer ? 0u : DPORT),
			    &port, sizeof(port));
}

static void match_wireguard(struct nftnl_rule *rule, const struct want_capture *want)
{
	nft_match_prefix(rule, want->wg_sends ? IP_DADDR : IP_SADDR, NFT_CMP_EQ,
			 ip_prefix_of_host(want->wg_peer));
	nft_match_udp_port(rule, want->wg_sends ? SPORT : DPORT, want->wg_port);
}

static void mark_some(struct nftnl_rule *rule)
{
	struct nftnl_expr *expr;

	nft_load_meta(rule, NFT_META_NFPROTO, NFT_REG_1);
	nft_look_up(rule, GATE, false);
	nft_limit(rule, MARKS_PER_SECOND, MARKS_PER_SECOND);
	expr = nft_add_expr(rule, "immediate");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_IMM_DREG, NFT_REG_1);
	nftnl_expr_set_u8(expr, NFTNL_EXPR_IMM_DATA, 1);
	expr = nft_add_expr(rule, "meta");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_META_KEY, NFT_META_NFTRACE);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_META_SREG, NFT_REG_1);
}

/* ---- creating and removing the temporary table */

static struct nlmsghdr *put_object(struct netlink_batch *batch, uint16_t what, const char *name)
{
	struct nlmsghdr *message = nft_put_message(
		batch, what, what == NFT_MSG_DELTABLE ? 0 : NLM_F_CREATE | NLM_F_EXCL, NFPROTO_INET,
		name);

	return nft_put_names(message, NFT_CAPTURE_TABLE, NULL);
}

static void put_gate(struct netlink_batch *batch)
{
	static const uint8_t families[] = { NFPROTO_IPV4, NFPROTO_IPV6 };
	struct nlmsghdr *message = put_object(batch, NFT_MSG_NEWSET, "its set");
	struct nlattr *list;

	mnl_attr_put_strz(message, NFTA_SET_NAME, GATE);
	attr_put_be32(message, NFTA_SET_FLAGS, NFT_SET_TIMEOUT);
	attr_put_be64(message, NFTA_SET_TIMEOUT, GATE_MS);
	attr_put_be32(message, NFTA_SET_KEY_TYPE, TYPE_NFPROTO);
	attr_put_be32(message, NFTA_SET_KEY_LEN, 1);
	attr_put_be32(message, NFTA_SET_ID, 1);
	message = put_object(batch, NFT_MSG_NEWSETELEM, "its set's elements");
	mnl_attr_put_strz(message, NFTA_SET_ELEM_LIST_SET, GATE);
	list = mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS);
	for (size_t i = 0; i < sizeof(families); i++) {
		struct nlattr *element = mnl_attr_nest_start(message, NFTA_LIST_ELEM);

		nft_put_value(message, NFTA_SET_ELEM_KEY, &families[i], 1);
		mnl_attr_nest_end(message, element);
	}
	mnl_attr_nest_end(message, list);
}

/* A stranger or a pod chooses these fields, and must not get a node blamed with them. An answer may
 * be invalid because a rule has hidden its request from conntrack. */
static void put_spoilt_rules(struct netlink_batch *batch, const struct chain *chain, bool answer)
{
	static const struct {
		uint32_t offset, op;
		uint8_t value;
	} tests[] = {
		{ 0, NFT_CMP_NEQ, 0x45 }, /* IP options */
		{ 2, NFT_CMP_GT, 4 },     /* 1,280 bytes or more, which may not fit the tunnel */
		{ 8, NFT_CMP_LT, 3 },     /* a TTL that ends on the way */
	};

	for (size_t i = 0; i < ARRAY_SIZE(tests) + !answer; i++) {
		struct nftnl_rule *rule =
			nft_new_rule(NFPROTO_INET, NFT_CAPTURE_TABLE, chain->name);

		if (i < ARRAY_SIZE(tests)) {
			nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, tests[i].offset, 1,
					 NFT_REG_1);
			nft_compare(rule, tests[i].op, &tests[i].value, 1);
		} else {
			nft_match_ct_bits(rule, NFT_CT_STATE, NF_CT_STATE_INVALID_BIT, true);
		}
		nft_verdict(rule, NF_ACCEPT, NULL);
		nft_put_rule(batch, rule, "a rule with ct");
		nftnl_rule_free(rule);
	}
}

static void put_chain(struct netlink_batch *batch, const struct chain *chain,
		      const struct want_capture *want)
{
	struct ruleset_chain_kind base = { .name = chain->name,
					   .type = "filter",
					   .hook = chain->hook,
					   .priority = chain->priority };
	struct nftnl_rule *rule;

	if (chain->role == NFT_CAPTURE_SPOILT && !want->only_openings)
		return;
	ruleset_put_chain(batch, NFPROTO_INET, NFT_CAPTURE_TABLE, &base);
	if (chain->role == NFT_CAPTURE_SPOILT)
		return put_spoilt_rules(batch, chain, want->answer);
	/* The postrouting and input chains normally get a rule that detects replies, which we
	 * ignore because they do not show whether a new connection would pass. Omit the rule if we
	 * were asked to trace replies. Also omit it when tracing Weft's path probes: both nodes
	 * send from the same port, so conntrack takes one node's probes for replies, and we would
	 * ignore them all. */
	if (chain->role > NFT_CAPTURE_TUNNEL &&
	    (want->answer || (want->flow.protocol == PROTOCOL_UDP &&
			      want->flow.port == probe_port_beside(want->tunnel_port))))
		return;
	rule = nft_new_rule(NFPROTO_INET, NFT_CAPTURE_TABLE, chain->name);
	if (chain->role == NFT_CAPTURE_TUNNEL && want->wg_port)
		match_wireguard(rule, want);
	else if (chain->role == NFT_CAPTURE_TUNNEL)
		match_tunnel(rule, want);
	else if (chain->role == NFT_CAPTURE_PACKET)
		match_packet(rule, chain, want);
	else
		nft_match_direction(rule, IP_CT_DIR_REPLY);
	if (chain->role <= NFT_CAPTURE_TUNNEL)
		mark_some(rule);
	else
		nft_verdict(rule, NF_ACCEPT, NULL);
	nft_put_rule(batch, rule, "a rule with limit, nftrace or ct");
	nftnl_rule_free(rule);
}

static int write_table(struct netlink *nl, const struct want_capture *want, uint32_t flags,
		       struct err *err)
{
	struct netlink_batch batch = nft_begin(nl, NFT_ANY_GENERATION);

	attr_put_be32(put_object(&batch, NFT_MSG_NEWTABLE, "the table"), NFTA_TABLE_FLAGS, flags);
	put_gate(&batch);
	for (size_t i = 0; i < N_CHAINS; i++)
		put_chain(&batch, &chains[i], want);
	return nft_commit(&batch, err);
}

static int nft_capture_install(struct netlink *nl, const struct want_capture *want, struct err *err)
{
	nftrace_sweep(nl);
	if (write_table(nl, want, TABLE_OWNED, &(struct err){ 0 }) == 0 ||
	    write_table(nl, want, 0, err) == 0)
		return 0;
	return err_wrap(err, "create table inet " NFT_CAPTURE_TABLE);
}

/* Removes a leftover trace table. We check first that it exists, because a failed nftables
 * transaction is slow: it waits for an RCU grace period. */
void nftrace_sweep(struct netlink *nl)
{
	uint32_t buffer[16] = { 0 };
	struct nlmsghdr *request = nft_request(buffer, NFT_MSG_GETTABLE, NFPROTO_INET);
	struct netlink_batch batch;

	mnl_attr_put_strz(request, NFTA_TABLE_NAME, NFT_CAPTURE_TABLE);
	if (netlink_ask(nl, request, NULL, NULL, &(struct err){ 0 }) < 0)
		return;
	batch = nft_begin(nl, NFT_ANY_GENERATION);
	put_object(&batch, NFT_MSG_DELTABLE, "the table");
	(void)nft_commit(&batch, &(struct err){ 0 });
}

/* ---- starting and ending a capture */

enum { DATAGRAMS_MAX = 2048 }; /* the most netlink datagrams that nftrace_read() reads per call */

struct report {
	const struct nlmsghdr *message;
	const struct nlattr *at[NFTA_TRACE_POLICY + 1];
	char table[FIREWALL_NAME_MAX + 1], chain[FIREWALL_NAME_MAX + 1];
};

int nftrace_open(struct nftrace *capture, const struct want_capture *want, struct err *err)
{
	static const int group = NFNLGRP_NFTRACE;
	int result;

	*capture = (struct nftrace){ .nl = NETLINK_CLOSED, .reports = NETLINK_CLOSED };
	capture->legacy = firewall_legacy_has(FIREWALL_V4, "") ||
			  firewall_legacy_has(FIREWALL_V6, "");
	result = netlink_open(&capture->reports, NETLINK_NETFILTER, err);
	if (result == 0)
		result = netlink_subscribe(&capture->reports, 1, &group, err);
	if (result == 0)
		result = netlink_open(&capture->nl, NETLINK_NETFILTER, err);
	if (result == 0)
		result = nft_capture_install(&capture->nl, want, err);
	if (result < 0) {
		netlink_close(&capture->nl);
		netlink_close(&capture->reports);
	}
	return result;
}

void nftrace_close(struct nftrace *capture)
{
	nftrace_sweep(&capture->nl);
	netlink_close(&capture->nl);
	netlink_close(&capture->reports);
}

/* ---- decoding the kernel's trace reports */

/* Copies the packet's IP and transport headers from a report. The kernel includes them only in the
 * first report from each base chain, so other reports leave `header` unchanged. */
static void read_header(const struct report *report, struct nftrace_header *header)
{
	struct bytes network = attr_bytes(report->at[NFTA_TRACE_NETWORK_HEADER]);
	struct bytes transport = attr_bytes(report->at[NFTA_TRACE_TRANSPORT_HEADER]);
	struct writer w = writer_to(header->data, sizeof(header->data));

	if (!network.data)
		return;
	writer_put(&w, network.data, network.len);
	writer_put(&w, transport.data, transport.len);
	header->len = w.len;
}

static void read_device(const struct nlattr *attr, char name[static IF_NAMESIZE])
{
	uint32_t index = attr_be32(attr, 0);

	if (index && !if_indextoname(index, name))
		snprintf(name, IF_NAMESIZE, "#%u", index);
}

/* Returns true if the report says that a rule matched. We also require a rule handle, because some
 * kernels use the same report type, without a handle, for the end of a chain. */
static bool is_rule(const struct report *report)
{
	return attr_be32(report->at[NFTA_TRACE_TYPE], 0) == NFT_TRACETYPE_RULE &&
	       report->at[NFTA_TRACE_RULE_HANDLE];
}

static bool is_drop(const struct report *report)
{
	uint32_t code = attr_be32(
		report->at[NFTA_TRACE_POLICY],
		attr_be32(netlink_attr_in(report->at[NFTA_TRACE_VERDICT], NFTA_VERDICT_CODE),
			  NF_ACCEPT));

	return (code & NF_VERDICT_MASK) == NF_DROP;
}

static void decode_rule(void *arg, const struct nlmsghdr *message)
{
	struct nftrace_followed *followed = arg;
	struct packet_trace *seen = &followed->packet_trace;

	trace_print_rule(seen, nft_attr(message, NFTA_RULE_EXPRESSIONS),
			 followed->last.data[0] >> 4 == 6);
	firewall_rule_comment(message, seen->comment, sizeof(seen->comment));
	seen->tests_source |= seen->rule_is_partial || strstr(seen->rule, "saddr");
}

static void ask_for_rule(struct netlink *nl, const struct report *report,
			 struct nftrace_followed *followed)
{
	uint32_t buffer[FIREWALL_NAME_MAX] = { 0 };
	struct nlmsghdr *request = nft_request_in(
		buffer, NFT_MSG_GETRULE, nft_family(report->message), report->table, report->chain);

	attr_put_be64(request, NFTA_RULE_HANDLE, attr_be64(report->at[NFTA_TRACE_RULE_HANDLE], 0));
	(void)netlink_ask(nl, request, decode_rule, followed, &(struct err){ 0 });
}

static void note_drop(struct nftrace *capture, const struct report *report,
		      struct nftrace_followed *followed)
{
	static const char *const families[] = {
		[NFPROTO_INET] = "inet",     [NFPROTO_IPV4] = "ip",  [NFPROTO_NETDEV] = "netdev",
		[NFPROTO_BRIDGE] = "bridge", [NFPROTO_IPV6] = "ip6",
	};
	struct packet_trace *seen = &followed->packet_trace;
	uint8_t family = nft_family(report->message);
	struct ruleset_name name;

	seen->verdict = PACKET_IS_DROPPED;
	memcpy(seen->out, followed->out, sizeof(seen->out));
	if (family <= NFPROTO_IPV6 && families[family])
		snprintf(seen->family, sizeof(seen->family), "%s", families[family]);
	attr_text(report->at[NFTA_TRACE_TABLE], seen->table, sizeof(seen->table));
	attr_text(report->at[NFTA_TRACE_CHAIN], seen->chain, sizeof(seen->chain));
	if (!report->at[NFTA_TRACE_POLICY])
		seen->handle = attr_be64(report->at[NFTA_TRACE_RULE_HANDLE], 0);
	if (seen->handle)
		ask_for_rule(&capture->nl, report, followed);
	if (nft_is_ours(report->message) && ruleset_name_parse(report->chain, &name) &&
	    name.role < NFT_ROLE_SELECTED_PODS) {
		followed->chain = name.id;
		followed->direction = (enum direction)((int)name.role % DIRECTIONS);
	}
}

/* Records which base chain the packet is in, and whether the ufw firewall manages that chain. ufw
 * counts as active only if the packet jumps to one of its "-user-" chains, because a disabled ufw
 * leaves its other chains behind. */
static void note_chain(const struct report *report, struct nftrace_followed *followed)
{
	struct packet_trace *seen = &followed->packet_trace;
	char target[sizeof("ufw6-user-")];

	if (report->at[NFTA_TRACE_NETWORK_HEADER]) {
		attr_text(report->at[NFTA_TRACE_CHAIN], seen->base_chain, sizeof(seen->base_chain));
		seen->met_ufw = false;
		followed->out[0] = '\0';
		read_device(report->at[NFTA_TRACE_OIF], followed->out);
	}
	attr_text(netlink_attr_in(report->at[NFTA_TRACE_VERDICT], NFTA_VERDICT_CHAIN), target,
		  sizeof(target));
	if (strncmp(target, "ufw", 3) == 0 && strstr(target, "-user-"))
		seen->met_ufw = true;
}

/* A blocklist may test the source in one rule, and drop in another chain. */
static void note_jump(struct nftrace *capture, const struct report *report,
		      struct nftrace_followed *followed)
{
	struct nftrace_followed jump = { .last = followed->last };

	if (report->at[NFTA_TRACE_NETWORK_HEADER])
		followed->packet_trace.tests_source = false; /* a new base chain begins */
	if (!is_rule(report) || nft_is_ours(report->message) ||
	    !netlink_attr_in(report->at[NFTA_TRACE_VERDICT], NFTA_VERDICT_CHAIN))
		return;
	ask_for_rule(&capture->nl, report, &jump);
	followed->packet_trace.tests_source |= jump.packet_trace.tests_source;
}

/* A packet that has arrived is routed once, and has an output device from then on. One from the
 * host is routed again whenever its mark changes. */
static void note_firewall_mark(const struct report *report, struct nftrace_followed *followed)
{
	if (!*followed->out || !*followed->packet_trace.in)
		followed->mark = attr_be32(report->at[NFTA_TRACE_MARK], 0);
}

/* ---- following a marked packet to its verdict */

/* Starts to follow a marked packet, unless an earlier one has already reached a verdict. The kernel
 * may use the same trace id for a packet and for the tunnel packet that carries it. `other` tracks
 * the other of those two, and gives up the id so that later reports are not attributed to it. */
static void note_mark(const struct report *report, uint32_t id, struct nftrace_followed *followed,
		      struct nftrace_followed *other)
{
	if (other->id == id)
		other->id = 0;
	if (followed->packet_trace.verdict > PACKET_IS_SEEN || followed->id == id)
		return;
	*followed = (struct nftrace_followed){ .id = id, .packet_trace.verdict = PACKET_IS_SEEN };
	read_device(report->at[NFTA_TRACE_IIF], followed->packet_trace.in);
	read_header(report, &followed->first);
	followed->last = followed->first;
}

/* Handles a packet that has reached our chain at the end of postrouting or input. The only rule
 * there matches replies, which we stop following because they say nothing about new connections. A
 * packet that leaves through lo is not finished yet, since it still passes prerouting and input. */
static void note_last_chain(const struct report *report, enum nft_capture_role role,
			    struct nftrace_followed *followed)
{
	char out[IF_NAMESIZE] = "";

	read_device(report->at[NFTA_TRACE_OIF], out);
	if (is_rule(report)) {
		*followed = (struct nftrace_followed){ 0 };
	} else if (role == NFT_CAPTURE_INPUT || (*out && strcmp(out, "lo") != 0)) {
		followed->packet_trace.verdict = role == NFT_CAPTURE_POSTROUTING ? PACKET_IS_LEFT
										 : PACKET_IS_LOCAL;
		memcpy(followed->packet_trace.out, out, sizeof(out));
	}
}

static void decode_report(struct nftrace *capture, const struct nlmsghdr *message)
{
	struct report report = { message };
	enum nft_capture_role role = NFT_CAPTURE_NONE;
	struct nftrace_followed *followed;
	uint32_t id;

	attr_table(message, sizeof(struct nfgenmsg), report.at, NFTA_TRACE_POLICY + 1);
	attr_text(report.at[NFTA_TRACE_TABLE], report.table, sizeof(report.table));
	attr_text(report.at[NFTA_TRACE_CHAIN], report.chain, sizeof(report.chain));
	id = attr_u32(report.at[NFTA_TRACE_ID], 0);
	if (nft_family(message) == NFPROTO_INET && strcmp(report.table, NFT_CAPTURE_TABLE) == 0)
		role = nft_capture_role_of(report.chain);
	if (is_rule(&report) && role == NFT_CAPTURE_PACKET)
		note_mark(&report, id, &capture->packet, &capture->tunnel);
	if (is_rule(&report) && role == NFT_CAPTURE_TUNNEL)
		note_mark(&report, id, &capture->tunnel, &capture->packet);
	followed = id == capture->tunnel.id ? &capture->tunnel : &capture->packet;
	if (id != followed->id || followed->packet_trace.verdict != PACKET_IS_SEEN)
		return;
	read_header(&report, &followed->last);
	note_chain(&report, followed);
	note_jump(capture, &report, followed);
	note_firewall_mark(&report, followed);
	if (role == NFT_CAPTURE_SPOILT && is_rule(&report) && followed == &capture->packet) {
		*followed = (struct nftrace_followed){ .id = id }; /* no later chain takes it up */
		capture->lossy = true; /* so that its absence proves nothing */
	} else if (is_drop(&report)) {
		note_drop(capture, &report, followed);
	} else if (role == NFT_CAPTURE_POSTROUTING || role == NFT_CAPTURE_INPUT) {
		note_last_chain(&report, role, followed);
	}
}

bool nftrace_read(struct nftrace *capture)
{
	struct netlink_cursor cursor = { &capture->reports, DATAGRAMS_MAX };

	while (netlink_next(&cursor))
		if (cursor.message->nlmsg_type == NFT_TYPE(NFT_MSG_TRACE))
			decode_report(capture, cursor.message);
	if (cursor.error != 0)
		capture->lossy = true;
	return cursor.budget >= 0;
}
