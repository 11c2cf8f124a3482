/* SPDX-License-Identifier: Apache-2.0 */
/* The answer to `weftctl who`. The ledger names a block's owner; its sheet names the pod. */
#include "core/status/report.h"

#include "core/api/status.h"
#include "core/node/node.h"
#include "core/policy/endpoints.h"

static const char *const evidence_words[EVIDENCE_COUNT] = {
	[EVIDENCE_NONE] = "",
	[EVIDENCE_GRANTED] = "granted",
	[EVIDENCE_INHERITED] = "inherited",
	[EVIDENCE_HELD] = "held",
	[EVIDENCE_RELEASED] = "released",
	[EVIDENCE_LEFT] = "left",
	[EVIDENCE_FORGOTTEN] = "forgotten",
	[EVIDENCE_DISPLACED] = "displaced",
	[EVIDENCE_NODE_GONE] = "node-deleted",
};

static const char *state_in_own_block(const struct core *core, const struct own_block *own,
				      uint32_t ip)
{
	uint64_t bit = UINT64_C(1) << ip % BLOCK_SIZE;

	if (ip == blocks_node_ip(&core->blocks))
		return "node";
	if (own->used & bit)
		return "used";
	if (own->resting & bit)
		return "resting";
	return own->reserved & bit ? "reserved" : "unused";
}

static const char *state_elsewhere(const struct status_report *report, uint32_t ip)
{
	for (size_t i = 0; i < report->n_peers; i++)
		if (report->peers[i].node_ip == ip)
			return "node";
	return blocks_is_reserved(report->range, ip) ? "reserved" : "elsewhere";
}

static const struct status_block *piece_with(const struct status_report *report, uint32_t ip)
{
	for (size_t i = 0; i < report->n_blocks; i++)
		if (prefix_has(report->blocks[i].prefix, ip))
			return &report->blocks[i];
	return NULL;
}

uint32_t report_address_asked(const struct core *core, const struct request *request)
{
	struct ip twin =
		ip6_of(ledger_prefix6(&core->view), core->settings.range, request->address);

	return request->address6.len == 0 || core->view.version == 0 ||
			       ip_eq(&request->address6, &twin)
		       ? request->address
		       : 0;
}

struct status_address report_address(struct core *core, const struct status_report *report,
				     uint32_t ip)
{
	const struct status_block *piece = piece_with(report, ip);
	uint32_t block = (ip - report->range.ip) / BLOCK_SIZE;
	const struct own_block *own = blocks_find(&core->blocks, block);
	struct status_address address = { .owner = "", .evidence = "" };

	if (!piece) {
		address.state = prefix_has(report->range, ip) ? "unknown" : "outside";
		return address;
	}
	address.block = (struct prefix){ ip & prefix_mask(BLOCK_LEN), BLOCK_LEN };
	address.owner = piece->owner;
	address.pod = sheets_name_of(core, ip);
	if (block < core->view.n_blocks) {
		address.since_version = core->view.blocks[block].changed;
		address.since_s = UINT64_C(60) * core->view.blocks[block].minute;
		address.evidence = evidence_words[core->view.blocks[block].evidence];
	}
	if (own)
		address.state = state_in_own_block(core, own, ip);
	else if (strcmp(piece->owner, report->name) == 0)
		address.state = "unconfirmed";
	else
		address.state = piece->owner[0] ? state_elsewhere(report, ip) : piece->state;
	return address;
}
