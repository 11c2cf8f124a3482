/* SPDX-License-Identifier: Apache-2.0 */
/* Installs the temporary table that marks the packets of one flow for tracing. */
#include <netinet/in.h> /* before the kernel's own */

#include "io/trace/trace.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>

#include "io/netlink/netlink.h"
#include "io/nft/nft.h"
#include "io/ruleset/diff.h"

#define GATE "armed"

enum {
	TABLE_OWNED = 2, /* NFT_TABLE_F_OWNER */
	GATE_MS = 20000, /* longer than any capture */
	MARKS_PER_SECOND = 5,
	FIRST = -500,         /* before table inet weft */
	BEHIND_DNAT = -99,    /* DNAT has replaced a Service's address by a pod's */
	LAST = INT32_MAX - 1, /* only conntrack's confirmation follows */
	INNER_AT = 30,        /* behind the headers of UDP, VXLAN and Ethernet */
	TYPE_NFPROTO = 2,
};

static const struct chain {
	const char *name;
	enum nft_capture_role role;
	uint32_t hook;
	int32_t priority;
} chains[] = {
	{ "packet_in", NFT_CAPTURE_PACKET, NF_INET_PRE_ROUTING, FIRST },
	{ "packet_out", NFT_CAPTURE_PACKET, NF_INET_LOCAL_OUT, FIRST },
	{ "service_in", NFT_CAPTURE_PACKET, NF_INET_PRE_ROUTING, BEHIND_DNAT },
	{ "service_out", NFT_CAPTURE_PACKET, NF_INET_LOCAL_OUT, BEHIND_DNAT },
	{ "tunnel_in", NFT_CAPTURE_TUNNEL, NF_INET_PRE_ROUTING, FIRST },
	{ "tunnel_out", NFT_CAPTURE_TUNNEL, NF_INET_LOCAL_OUT, FIRST },
	{ "left", NFT_CAPTURE_LEFT, NF_INET_POST_ROUTING, LAST },
	{ "local", NFT_CAPTURE_LOCAL, NF_INET_LOCAL_IN, LAST },
};

enum { N_CHAINS = sizeof(chains) / sizeof(chains[0]) };

enum nft_capture_role nft_capture_role_of(const char *chain)
{
	for (size_t i = 0; i < N_CHAINS; i++)
		if (strcmp(chains[i].name, chain) == 0)
			return chains[i].role;
	return NFT_CAPTURE_NONE;
}

/* ---- rules */

static void match_bytes(struct nftnl_rule *rule, uint32_t offset, const void *data, uint32_t len)
{
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, offset, len, NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, data, len);
}

static void match_packet(struct nftnl_rule *rule, const struct flow *flow)
{
	uint16_t port = htons(flow->port);

	nft_match_ip(rule, IP_SADDR, &flow->from);
	nft_match_ip(rule, IP_DADDR, &flow->to);
	if (flow->protocol)
		nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, flow->protocol);
	if (port)
		match_bytes(rule, DPORT, &port, sizeof(port));
}

/* The trace mark does not cross the tunnel, so we match the inner header. We assume that it has no
 * IP options. */
static void match_tunnel(struct nftnl_rule *rule, const struct want_capture *want)
{
	const struct flow *flow = &want->flow;
	bool six = flow->to.len == 16;
	uint16_t port = htons(flow->port);

	nft_match_udp_port(rule, DPORT, want->tunnel_port);
	match_bytes(rule, INNER_AT + (six ? IP6_SADDR : IP_SADDR), flow->from.b, flow->from.len);
	match_bytes(rule, INNER_AT + (six ? IP6_DADDR : IP_DADDR), flow->to.b, flow->to.len);
	if (flow->protocol)
		match_bytes(rule, INNER_AT + (six ? 6 : 9), &flow->protocol, 1);
	if (port)
		match_bytes(rule, INNER_AT + (six ? 40 : 20) + DPORT, &port, sizeof(port));
}

static void match_wireguard(struct nftnl_rule *rule, const struct want_capture *want)
{
	nft_match_ip(rule, want->wg_sends ? IP_DADDR : IP_SADDR, &want->wg_peer);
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

/* ---- the table */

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

static void put_chain(struct netlink_batch *batch, const struct chain *chain,
		      const struct want_capture *want)
{
	struct nft_chain_kind base = { chain->name, "filter", chain->hook, chain->priority };
	struct nftnl_rule *rule;

	nft_put_chain(batch, NFT_CAPTURE_TABLE, &base);
	/* Both nodes send probes from that port, so conntrack sees those of one node as replies. We
	 * must not ignore them. */
	if (chain->role > NFT_CAPTURE_TUNNEL && want->flow.protocol == PROTOCOL_UDP &&
	    want->flow.port == probe_port_beside(want->tunnel_port))
		return;
	rule = nft_new_rule(NFPROTO_INET, NFT_CAPTURE_TABLE, chain->name);
	if (chain->role == NFT_CAPTURE_TUNNEL && want->wg_port)
		match_wireguard(rule, want);
	else if (chain->role == NFT_CAPTURE_TUNNEL)
		match_tunnel(rule, want);
	else if (chain->role == NFT_CAPTURE_PACKET)
		match_packet(rule, &want->flow);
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

int nft_capture_install(struct netlink *nl, const struct want_capture *want, struct err *err)
{
	nft_capture_sweep(nl);
	if (write_table(nl, want, TABLE_OWNED, &(struct err){ 0 }) == 0 ||
	    write_table(nl, want, 0, err) == 0)
		return 0;
	return err_wrap(err, "make table inet " NFT_CAPTURE_TABLE);
}

/* Checks first that the table exists, because a rejected transaction costs an RCU grace period. */
void nft_capture_sweep(struct netlink *nl)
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
