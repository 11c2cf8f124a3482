/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ipam/range.h"

#include "base/text.h"
#include "core/node/node.h"
#include "core/node/reply.h"

static const char *range_text(struct core *core, struct prefix range)
{
	return out_text(&core->out, "%s", text_prefix(TEXT_BUF(PREFIX), range.ip, range.len));
}

const char *range_start(struct core *core)
{
	const struct record_node *node = &core->durable.node;
	bool was_member = !uuid_is_zero(&node->cluster);
	struct prefix flag = core->settings.range, range = was_member ? node->range : flag;
	const char *text = range_text(core, range);

	if (was_member && node->block_len != BLOCK_LEN)
		return out_text(&core->out,
				"this node's disk belongs to a cluster with /%u blocks, this "
				"agent supports only /%u: run the version that wrote it, or "
				"remove Weft from this node first (weftd --reset; its pods "
				"lose their network)",
				node->block_len, BLOCK_LEN);
	if (range.ip != flag.ip || range.len < RANGE_LEN_MIN || range.len > BLOCK_LEN)
		return out_text(&core->out,
				"this node's disk belongs to a cluster with --range %s, but weftd "
				"was started with %s: use %s, or remove Weft from this node first "
				"(weftd --reset; its pods lose their network)",
				text, range_text(core, flag), text);
	if (range.len != flag.len)
		out_trace(&core->out, TRACE_WARN,
			  "--range is %s, but the cluster has %s -> flag ignored; only "
			  "'weftctl range' changes the range",
			  range_text(core, flag), text);
	core->settings.range = range;
	out_trace(&core->out, TRACE_INFO, "ipalloc: pods on all nodes get addresses from %s", text);
	return NULL;
}

bool range_view_changed(struct core *core)
{
	struct prefix range = core->view.config.range;

	if (range.len == core->settings.range.len)
		return false;
	/* The view is old, or its store went back. Pods beyond its end must count as lost. */
	if (range.len > core->settings.range.len &&
	    !GUARD(range_stays, core->durable.node.confirmed_in == 0))
		return false;
	out_trace(&core->out, TRACE_INFO, "ipalloc: the ledger has the range %s -> it replaces %s",
		  range_text(core, range), range_text(core, core->settings.range));
	core->settings.range = range;
	blocks_set_range(&core->blocks, range);
	return true;
}

/* Each node drops the links and tunnel packets of an address in the range. */
static const char *find_covered_node(const struct core *core, struct prefix range)
{
	for (size_t i = 0; i < core->view.n_peers; i++) {
		const struct peer_row *row = &core->view.peers[i];
		struct ip ip = members_underlay_ip(&core->members, &row->uid);

		if (ip.len == 0)
			ip = endpoint_ip(&row->endpoint);
		if (row->status == PEER_ATTACHED && prefix_has(range, ip_to4(&ip)))
			return row->name;
	}
	return NULL;
}

void range_request(struct core *core, uint32_t client, struct prefix range)
{
	struct command command = {
		.uid = core->settings.uid, .seq = client, .op = COMMAND_RANGE, .range = range
	};
	const char *covered = find_covered_node(core, range);

	if (!GUARD(range_covers_no_node, !covered))
		answer_refuse(core, client, ANSWER_FAILED, "choose a smaller range",
			      "%s contains the underlay address of %s", range_text(core, range),
			      covered);
	else if (core->range_client || !keeper_submit(core->keeper, 0, &command, &core->out))
		answer_refuse(core, client, ANSWER_TRY_LATER, "try again", "the keeper is busy");
	else
		core->range_client = client;
}

void range_client_gone(struct core *core, uint32_t client)
{
	if (core->range_client != client)
		return;
	keeper_withdraw(core->keeper, COMMAND_RANGE, client);
	core->range_client = 0;
}

void range_publish_limit(struct core *core)
{
	struct command command;

	if (core->view.config.max_blocks == core->settings.max_blocks ||
	    !keeper_is_active(core->keeper) ||
	    !instant_reached(core->out.now, core->limit_not_before))
		return;
	core->limit_not_before = instant_add_ms(core->out.now, KEEPER_RETRY_MS);
	command = (struct command){ .uid = core->settings.uid,
				    .op = COMMAND_LIMIT,
				    .max_blocks = core->settings.max_blocks };
	(void)keeper_submit(core->keeper, 0, &command, &core->out);
}
