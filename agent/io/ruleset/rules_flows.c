/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules that report who talks to whom, while `weftctl set flows on` is in force
 * (docs/internals/flows.md). They never drop a packet. They inspect only a flow's first packets,
 * until conntrack marks it as assured, and later packets cost one comparison.
 *
 * A flow is reported through NFLOG, and then remembered in a set so that it is not reported again.
 */
#include "io/ruleset/rows.h"

static const struct chain_row chains[] = {
	{ { "flows_by_protocol" } },
	{ { "flows_asked" } },
	{ { "flows_answered" } },
	{ { 0 } },
};

/* clang-format off */
static const struct row rows[] = {
	{ "flows_prerouting", "the first packets of a flow", ALWAYS,
	  { { CT_STATUS, IPS_ASSURED, NOT }, { GOTO, .name = "flows_by_protocol" } } },
	{ "flows_output", "the first packets of a flow", ALWAYS,
	  { { CT_STATUS, IPS_ASSURED, NOT }, { GOTO, .name = "flows_by_protocol" } } },

	/* Without the SYN, the RST from a closed port would make a refused connection look
	 * answered. */
	{ "flows_by_protocol", "a protocol that policies know", ALWAYS,
	  { { TCP_WITH, TH_SYN }, { GOTO, .name = "flows_asked" } } },
	{ "flows_by_protocol", "a protocol that policies know", ALWAYS,
	  { { L4PROTO, IPPROTO_UDP }, { GOTO, .name = "flows_asked" } } },
	{ "flows_by_protocol", "a protocol that policies know", ALWAYS,
	  { { L4PROTO, IPPROTO_SCTP }, { GOTO, .name = "flows_asked" } } },

	{ "flows_asked", "from the server", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { GOTO, .name = "flows_answered" } } },
	{ "flows_asked", "reported lately", DUAL,
	  { { FLOW_IN, NFT_ASKED_FLOWS }, { ACCEPT } } },
	{ "flows_asked", "each pod has its own limit", DUAL,
	  { { SADDR, RANGE }, { COUNT, NFT_REPORTED }, { LIMIT_BY_SADDR, NFT_ASKING_CLIENTS },
	    { REPORT_FLOW, NFT_ASKED_FLOWS } } },
	{ "flows_asked", "the outside clients of a pod share one", DUAL,
	  { { SADDR, RANGE, NOT }, { DADDR, RANGE }, { COUNT, NFT_REPORTED },
	    { LIMIT_BY_DADDR, NFT_ASKED_SERVERS }, { REPORT_FLOW, NFT_ASKED_FLOWS } } },

	{ "flows_answered", "reported lately", DUAL,
	  { { FLOW_IN, NFT_ANSWERED_FLOWS }, { ACCEPT } } },
	{ "flows_answered", "each pod has its own limit", DUAL,
	  { { DADDR, RANGE }, { COUNT, NFT_REPORTED }, { LIMIT_BY_DADDR, NFT_ANSWERED_CLIENTS },
	    { REPORT_FLOW, NFT_ANSWERED_FLOWS } } },
	{ "flows_answered", "the outside clients of a pod share one", DUAL,
	  { { DADDR, RANGE, NOT }, { SADDR, RANGE }, { COUNT, NFT_REPORTED },
	    { LIMIT_BY_SADDR, NFT_ANSWERING_SERVERS }, { REPORT_FLOW, NFT_ANSWERED_FLOWS } } },
	{ 0 },
};
/* clang-format on */

const struct subject rules_flows = {
	"flows_", "the recording of flows", PART(CONNTRACK) | PART(LOG), rows, .chains = chains,
};
