/* SPDX-License-Identifier: Apache-2.0 */
/* The answer to `weftctl who`. The ledger names a block's owner; its sheet names the pod. */
#include "core/status/report.h"

#include "core/api/status.h"
#include "core/node/node.h"
#include "core/policy/endpoints.h"

static enum address_state state_in_own_block(const struct core *core, const struct own_block *own,
					     uint32_t ip)
{
	uint64_t bit = UINT64_C(1) << ip % BLOCK_SIZE;

	if (ip == blocks_node_ip(&core->blocks))
		return ADDRESS_IS_NODE;
	if (own->used & bit)
		return ADDRESS_IS_USED;
	if (own->resting & bit)
		return ADDRESS_IS_RESTING;
	return own->reserved & bit ? ADDRESS_IS_RESERVED : ADDRESS_IS_UNUSED;
}

static enum address_state state_elsewhere(const struct status_report *report, uint32_t ip)
{
	for (size_t i = 0; i < report->n_peers; i++)
		if (report->peers[i].node_ip == ip)
			return ADDRESS_IS_NODE;
	return blocks_is_reserved(report->range, ip) ? ADDRESS_IS_RESERVED : ADDRESS_IS_ELSEWHERE;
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
	struct status_address address = { .owner = "" };

	if (!piece) {
		address.state = prefix_has(report->range, ip) ? ADDRESS_IS_UNKNOWN
							      : ADDRESS_IS_OUTSIDE;
		return address;
	}
	address.block = (struct prefix){ ip & prefix_mask(BLOCK_LEN), BLOCK_LEN };
	address.owner = piece->owner;
	address.pod = sheets_name_of(core, ip);
	if (block < core->view.n_blocks) {
		address.since_version = core->view.blocks[block].changed;
		address.since_s = UINT64_C(60) * core->view.blocks[block].minute;
		address.evidence = core->view.blocks[block].evidence;
	}
	if (own)
		address.state = state_in_own_block(core, own, ip);
	else if (strcmp(piece->owner, report->name) == 0)
		address.state = ADDRESS_IS_UNCONFIRMED;
	else if (piece->owner[0])
		address.state = state_elsewhere(report, ip);
	else
		address.state = piece->state == BLOCK_FREE ? ADDRESS_IS_FREE : ADDRESS_IS_COOLING;
	return address;
}
