/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the web page's JSON documents directly into a buffer of fixed size. */
#include "wire/ctl/ctl.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "core/api/explanation.h"
#include "core/api/page.h"
#include "core/api/query_result.h"
#include "core/api/status.h"

/* These limits are far above the size of any real item. */
enum { PIECE_MAX = 128, STRING_MAX = 600, ITEM_MAX = 12 << 10 };
enum { OUTLINE_PATHS = 4096 }; /* reachable paths: 4 per cell of a 32 by 32 matrix */

__attribute__((format(printf, 2, 3))) static void add_raw(struct writer *json, const char *format,
							  ...)
{
	char piece[PIECE_MAX];
	va_list args;

	va_start(args, format);
	vsnprintf(piece, sizeof(piece), format, args);
	va_end(args);
	writer_put(json, piece, strlen(piece));
}

/* Appends the raw JSON `before`, and then `text` as a string. NULL becomes "". */
static void add_string(struct writer *json, const char *before, const char *text)
{
	add_raw(json, "%s\"", before);
	for (size_t i = 0; text && text[i] && i < STRING_MAX; i++) {
		if (text[i] == '"' || text[i] == '\\')
			writer_u8(json, '\\');
		writer_u8(json, text[i] >= ' ' && text[i] <= '~' ? (uint8_t)text[i] : '?');
	}
	writer_u8(json, '"');
}

static const char *comma(size_t n_before)
{
	return n_before ? "," : "";
}

static const char *json_bool(bool value)
{
	return value ? "true" : "false";
}

static bool item_fits(const struct writer *json)
{
	return json->room - json->len >= ITEM_MAX;
}

/* ---- the status */

static void add_fault(struct writer *json, const struct status_fault *fault)
{
	add_string(json, "{\"what\":", fault->what);
	add_string(json, ",\"node\":", fault->node);
	add_raw(json, ",\"symptom\":%s", json_bool(fault_row(fault->kind)->level == IS_PATH));
	add_string(json, ",\"effect\":", fault_row(fault->kind)->effect);
	add_string(json, ",\"next\":", fault->next);
	add_string(json, ",\"check\":", fault->check);
	add_string(json, ",\"witness\":", fault->witness);
	add_raw(json, ",\"since_s\":%" PRIu64 "}", fault->since_s);
}

static void add_trace(struct writer *json, const struct overview *overview)
{
	const struct trace_report *trace = overview->trace;

	add_string(json, ",\"trace\":{\"from\":", trace->from.node);
	add_string(json, ",\"to\":", trace->to.node);
	add_string(json, ",\"next\":", trace->next);
	add_string(json, ",\"next_node\":", trace->next_node);
	add_raw(json, ",\"at_s\":%" PRId64 ",\"hops\":[", overview->traced_s);
	for (size_t i = 0; i < trace->n_hops && item_fits(json); i++) {
		add_raw(json, "%s{\"result\":\"%s\"", comma(i),
			hop_result_name(trace->hops[i].result));
		add_string(json, ",\"node\":", trace->hops[i].node);
		add_string(json, ",\"text\":", trace->hops[i].text);
		add_string(json, ",\"detail\":", trace->hops[i].detail);
		add_raw(json, "}");
	}
	add_raw(json, "]}");
}

void page_json_status(struct writer *json, const struct answer *answer)
{
	const struct status_report *status = answer->status;
	const struct query_report *query = answer->query;

	add_string(json, "{\"node\":", status->name);
	add_string(json, ",\"cluster\":", status->cluster_name);
	add_string(json, ",\"version\":", status->agent_version);
	add_string(json, ",\"leader\":", status->leader);
	add_string(json, ",\"encrypt\":", encrypt_rule_name(status->encryption.rule));
	add_string(json, ",\"health\":", health_state_name(status->health));
	add_string(json, ",\"query\":",
		   query->too_large  ? "too large"
		   : query->isolated ? "isolated"
		   : query->pending  ? "pending"
				     : "done");
	add_raw(json, ",\"warnings\":%zu,\"more_faults\":%s,\"verdict\":", status->n_warnings,
		json_bool(status->more_faults));
	add_fault(json, &status->verdict);
	if (query->overview->trace)
		add_trace(json, query->overview);
	add_raw(json, ",\"faults\":[");
	for (size_t i = 0; i < status->n_faults && item_fits(json); i++) {
		add_raw(json, "%s", comma(i));
		add_fault(json, &status->faults[i]);
	}
	add_raw(json, "]}\n");
}

/* ---- the nodes */

/* [prefix, used, quarantined]: masks in hex, or null if the block's pods are not known. */
static void add_blocks(struct writer *json, const struct overview_node *node)
{
	add_raw(json, ",\"pods\":%u,\"n_blocks\":%u,\"blocks\":[", node->pods, node->n_blocks);
	for (size_t i = 0; i < node->n_blocks && i < OVERVIEW_BLOCKS; i++) {
		const struct overview_block *block = &node->blocks[i];

		add_raw(json, "%s[\"%s\",", comma(i),
			text_prefix(TEXT_BUF(PREFIX), block->ip, BLOCK_LEN));
		if (block->known)
			add_raw(json, "\"%" PRIx64 "\",\"%" PRIx64 "\"]", block->used,
				block->quarantined);
		else
			add_raw(json, "null]");
	}
	add_raw(json, "]");
}

struct outline {
	size_t reachable_max;             /* paths of each node */
	const struct query_path *slowest; /* the slowest reachable path; always included */
};

static struct outline plan_outline(const struct query_report *query)
{
	struct outline outline = { OUTLINE_PATHS / query->n_rows + 1 };

	for (size_t i = 0; i < query->overview->n_rows; i++) {
		const struct query_facts *facts = query->rows[query->overview->first_row + i].facts;

		for (size_t p = 0; facts && p < facts->n_paths; p++)
			if (facts->paths[p].state == QUERY_PATH_REACHABLE &&
			    (!outline.slowest || facts->paths[p].rtt_us > outline.slowest->rtt_us))
				outline.slowest = &facts->paths[p];
	}
	return outline;
}

/* Writes each path as [peer's row, microseconds], with its state, size and loss added unless it is
 * simply reachable. Returns how many reachable paths an outline omits. All nodes list their peers
 * in the same order, so the sample is shifted by `row` to cover all columns. */
static size_t add_paths(struct writer *json, const struct query_facts *facts, size_t row,
			const struct outline *outline)
{
	size_t n_reachable = 0, n_added = 0, n_left_out = 0;

	for (size_t i = 0; facts && i < facts->n_paths; i++)
		n_reachable += facts->paths[i].state == QUERY_PATH_REACHABLE;
	add_raw(json, "[");
	for (size_t i = 0; facts && i < facts->n_paths && i < QUERY_PATHS_MAX; i++) {
		const struct query_path *path = &facts->paths[i];
		bool reachable = path->state == QUERY_PATH_REACHABLE;

		if (outline && path->state == QUERY_PATH_UNKNOWN)
			continue;
		if (outline && reachable && path != outline->slowest &&
		    (row + i) * outline->reachable_max % n_reachable >= outline->reachable_max) {
			n_left_out++;
			continue;
		}
		add_raw(json, "%s[%u,%u", comma(n_added++), path->peer, path->rtt_us);
		if (!reachable || path->loss_percent)
			add_raw(json, ",\"%s\",%u,%u", query_path_state_name(path->state),
				path->size, (unsigned)path->loss_percent);
		add_raw(json, "]");
	}
	add_raw(json, "]");
	return n_left_out;
}

/* In an outline most nodes are [name, pods], and with an answer [name, pods, paths, left out]. */
static void add_node(struct writer *json, const struct query_report *query, size_t at,
		     const struct outline *outline)
{
	const struct overview_node *node = &query->overview->nodes[at - query->overview->first_row];
	const struct query_row *row = &query->rows[at];
	const struct ip *ip = &row->underlay;

	if (outline && !node->among_fullest && !node->relay && row->liveness == LIVENESS_ALIVE) {
		add_string(json, "[", row->name);
		add_raw(json, ",%u%s", node->pods, row->facts ? "," : "");
		if (row->facts)
			add_raw(json, ",%zu", add_paths(json, row->facts, at, outline));
		add_raw(json, "]");
		return;
	}
	add_string(json, "{\"name\":", row->name);
	add_string(json, ",\"state\":", liveness_name(row->liveness));
	add_string(json, ",\"address\":", ip->len ? text_ip(TEXT_BUF(IP), ip->b, ip->len) : "");
	add_string(json, ",\"version\":", row->version);
	add_string(json, ",\"encrypt\":", encrypt_rule_name(row->encrypt));
	if (node->relay)
		add_string(json, ",\"relay\":", node->relay);
	add_blocks(json, node);
	add_raw(json, ",\"answered\":%s,\"paths\":", json_bool(row->facts));
	add_raw(json, ",\"left_out\":%zu}", add_paths(json, row->facts, at, outline));
}

/* The page loads the nodes in parts. This checksum tells it whether the rows changed in between. */
static uint32_t sum_of_rows(const struct query_report *query)
{
	uint32_t sum = 0;

	for (size_t i = 0; i < query->n_rows; i++)
		sum = crc32c(sum, query->rows[i].name, strlen(query->rows[i].name) + 1);
	return sum;
}

void page_json_nodes(struct writer *json, const struct answer *answer, bool outline)
{
	const struct status_report *status = answer->status;
	const struct overview *overview = answer->query->overview;
	struct outline plan = plan_outline(answer->query);

	outline &= answer->query->n_rows > OVERVIEW_ROWS;
	add_raw(json, "{\"count\":%zu,\"rows\":%u,\"range\":\"%s\"", answer->query->n_rows,
		sum_of_rows(answer->query),
		text_prefix(TEXT_BUF(PREFIX), status->range.ip, status->range.len));
	add_raw(json, ",\"blocks_total\":%u,\"blocks_free\":%u,\"outline\":%s,\"nodes\":[",
		status->blocks_total, status->blocks_free, json_bool(outline));
	for (size_t i = 0; i < overview->n_rows && item_fits(json); i++) {
		add_raw(json, "%s", comma(i));
		add_node(json, answer->query, overview->first_row + i, outline ? &plan : NULL);
	}
	add_raw(json, "]}\n");
}

/* ---- the events */

void page_json_events(struct writer *json, const struct event_ring *event_ring, int64_t offset_ms)
{
	size_t n = 0;

	add_raw(json, "{\"events\":[");
	for (size_t i = event_ring ? event_ring->n : 0; i-- > 0 && n < PAGE_EVENTS_MAX;) {
		const struct event_ring_line *line = event_ring->lines[i];

		if (!line->of_nodes)
			continue;
		add_raw(json, "%s{\"at_s\":%" PRId64 ",\"times\":%u,\"warning\":%s", comma(n++),
			(line->at.ms + offset_ms) / 1000, line->count,
			json_bool(line->level == EVENT_RING_WARN || line->level == EVENT_RING_ERR));
		add_string(json, ",\"text\":", line->text);
		add_raw(json, "}");
	}
	add_raw(json, "]}\n");
}
