/* SPDX-License-Identifier: Apache-2.0 */
/* Follows a marked packet through the kernel's nftrace reports. */
#include <netinet/in.h> /* before the kernel's own */

#include "io/trace/trace.h"

#include <linux/netfilter.h>
#include <net/if.h>
#include <stdio.h>

#include "io/firewall/eval.h"
#include "io/netlink/netlink.h"
#include "io/nft/nft.h"
#include "io/ruleset/schema.h"

enum { DATAGRAMS_MAX = 2048 }; /* in one call */

struct report {
	const struct nlmsghdr *message;
	const struct nlattr *at[NFTA_TRACE_POLICY + 1];
	char table[FIREWALL_NAME_MAX + 1], chain[FIREWALL_NAME_MAX + 1];
};

int nft_capture_open(struct nft_capture *capture, const struct want_capture *want, struct err *err)
{
	static const int group = NFNLGRP_NFTRACE;
	int result;

	*capture = (struct nft_capture){ .nl = NETLINK_CLOSED, .reports = NETLINK_CLOSED };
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

void nft_capture_close(struct nft_capture *capture)
{
	nft_capture_sweep(&capture->nl);
	netlink_close(&capture->nl);
	netlink_close(&capture->reports);
}

/* ---- parts of a report */

static void append_header(struct nft_capture_header *header, const struct nlattr *attr)
{
	size_t len = attr ? mnl_attr_get_payload_len(attr) : 0;

	if (len == 0 || len > sizeof(header->data) - header->len)
		return;
	memcpy(header->data + header->len, mnl_attr_get_payload(attr), len);
	header->len += len;
}

/* Only the first report from each base chain has the headers. */
static void read_header(const struct report *report, struct nft_capture_header *header)
{
	if (!report->at[NFTA_TRACE_NETWORK_HEADER])
		return;
	header->len = 0;
	append_header(header, report->at[NFTA_TRACE_NETWORK_HEADER]);
	append_header(header, report->at[NFTA_TRACE_TRANSPORT_HEADER]);
}

static void read_device(const struct nlattr *attr, char name[static IF_NAMESIZE])
{
	uint32_t index = attr_be32(attr, 0);

	if (index && !if_indextoname(index, name))
		snprintf(name, IF_NAMESIZE, "#%u", index);
}

/* Some kernels report the end of a chain as a rule without a handle. */
static bool is_rule(const struct report *report)
{
	return attr_be32(report->at[NFTA_TRACE_TYPE], 0) == NFT_TRACETYPE_RULE &&
	       report->at[NFTA_TRACE_RULE_HANDLE];
}

static bool is_drop(const struct report *report)
{
	uint32_t code = attr_be32(
		report->at[NFTA_TRACE_POLICY],
		attr_be32(attr_in(report->at[NFTA_TRACE_VERDICT], NFTA_VERDICT_CODE), NF_ACCEPT));

	return (code & NF_VERDICT_MASK) == NF_DROP;
}

static void decode_rule(void *arg, const struct nlmsghdr *message)
{
	struct nft_followed *followed = arg;
	struct sighting *seen = &followed->sighting;

	nft_format_rule(seen->rule, nft_attr(message, NFTA_RULE_EXPRESSIONS),
			followed->last.data[0] >> 4 == 6);
	firewall_rule_comment(message, seen->comment, sizeof(seen->comment));
}

static void ask_for_rule(struct netlink *nl, const struct report *report,
			 struct nft_followed *followed)
{
	uint32_t buffer[FIREWALL_NAME_MAX] = { 0 };
	struct nlmsghdr *request = nft_request_in(
		buffer, NFT_MSG_GETRULE, nft_family(report->message), report->table, report->chain);

	attr_put_be64(request, NFTA_RULE_HANDLE, followed->sighting.handle);
	(void)netlink_ask(nl, request, decode_rule, followed, &(struct err){ 0 });
}

static void note_drop(struct nft_capture *capture, const struct report *report,
		      struct nft_followed *followed)
{
	static const char *const families[] = {
		[NFPROTO_INET] = "inet",     [NFPROTO_IPV4] = "ip",  [NFPROTO_NETDEV] = "netdev",
		[NFPROTO_BRIDGE] = "bridge", [NFPROTO_IPV6] = "ip6",
	};
	struct sighting *seen = &followed->sighting;
	uint8_t family = nft_family(report->message);
	struct nft_name name;

	seen->fate = FATE_DROPPED;
	memcpy(seen->out, followed->out, sizeof(seen->out));
	if (family <= NFPROTO_IPV6 && families[family])
		snprintf(seen->family, sizeof(seen->family), "%s", families[family]);
	attr_text(report->at[NFTA_TRACE_TABLE], seen->table, sizeof(seen->table));
	attr_text(report->at[NFTA_TRACE_CHAIN], seen->chain, sizeof(seen->chain));
	if (!report->at[NFTA_TRACE_POLICY])
		seen->handle = attr_be64(report->at[NFTA_TRACE_RULE_HANDLE], 0);
	if (seen->handle)
		ask_for_rule(&capture->nl, report, followed);
	if (nft_is_ours(report->message) && nft_name_parse(report->chain, &name) &&
	    name.role < NFT_ROLE_PEERS) {
		followed->chain = name.id;
		followed->direction = (enum direction)((int)name.role % DIRECTIONS);
	}
}

/* A disabled ufw leaves its chains behind, but no longer jumps to those of the user. */
static void note_chain(const struct report *report, struct nft_followed *followed)
{
	struct sighting *seen = &followed->sighting;
	char target[sizeof("ufw6-user-")];

	if (report->at[NFTA_TRACE_NETWORK_HEADER]) {
		attr_text(report->at[NFTA_TRACE_CHAIN], seen->base_chain, sizeof(seen->base_chain));
		seen->met_ufw = false;
		followed->out[0] = '\0';
		read_device(report->at[NFTA_TRACE_OIF], followed->out);
	}
	attr_text(attr_in(report->at[NFTA_TRACE_VERDICT], NFTA_VERDICT_CHAIN), target,
		  sizeof(target));
	seen->met_ufw |= strncmp(target, "ufw", 3) == 0 && strstr(target, "-user-");
}

/* ---- packets */

/* Starts to follow a marked packet, unless an earlier one has already reached a verdict. The kernel
 * may use the same trace id for a packet and for the tunnel packet that carries it. */
static void note_mark(const struct report *report, uint32_t id, struct nft_followed *followed,
		      struct nft_followed *other)
{
	if (other->id == id)
		other->id = 0;
	if (followed->sighting.fate > FATE_SEEN || followed->id == id)
		return;
	*followed = (struct nft_followed){ .id = id, .sighting.fate = FATE_SEEN };
	read_device(report->at[NFTA_TRACE_IIF], followed->sighting.in);
	read_header(report, &followed->first);
	followed->last = followed->first;
}

/* The only rule of these chains matches replies. We forget those, because they say nothing about a
 * new connection. A packet that leaves by lo is not finished: it still passes prerouting and
 * input. */
static void note_last_chain(const struct report *report, enum nft_capture_role role,
			    struct nft_followed *followed)
{
	char out[IF_NAMESIZE] = "";

	read_device(report->at[NFTA_TRACE_OIF], out);
	if (is_rule(report)) {
		*followed = (struct nft_followed){ 0 };
	} else if (role == NFT_CAPTURE_LOCAL || (*out && strcmp(out, "lo") != 0)) {
		followed->sighting.fate = role == NFT_CAPTURE_LEFT ? FATE_LEFT : FATE_LOCAL;
		memcpy(followed->sighting.out, out, sizeof(out));
	}
}

static void decode_report(struct nft_capture *capture, const struct nlmsghdr *message)
{
	struct report report = { message };
	enum nft_capture_role role = NFT_CAPTURE_NONE;
	struct nft_followed *followed;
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
	if (id != followed->id || followed->sighting.fate != FATE_SEEN)
		return;
	read_header(&report, &followed->last);
	note_chain(&report, followed);
	if (is_drop(&report))
		note_drop(capture, &report, followed);
	else if (role == NFT_CAPTURE_LEFT || role == NFT_CAPTURE_LOCAL)
		note_last_chain(&report, role, followed);
}

bool nft_capture_read(struct nft_capture *capture)
{
	struct netlink_cursor cursor = { &capture->reports, DATAGRAMS_MAX };

	while (netlink_next(&cursor))
		if (cursor.message->nlmsg_type == NFT_TYPE(NFT_MSG_TRACE))
			decode_report(capture, cursor.message);
	capture->lossy |= cursor.error != 0;
	return cursor.budget >= 0;
}
