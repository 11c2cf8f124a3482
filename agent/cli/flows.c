/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl flows`, which lists the recorded connections between workloads. `weftctl policy try`
 * prints the same table. */
#include "cli/flows.h"

#include <stdlib.h>
#include <time.h>

#include "base/siphash.h"
#include "cli/print.h"

static const char *const verdicts[EDGE_STATES] = {
	[EDGE_REFUSED] = "refused",
	[EDGE_UNANSWERED] = "unanswered",
	[EDGE_ANSWERED] = "allowed",
};

/* ---- selecting flows by workload, namespace, network and verdict */

bool flows_is_network_of(const struct label *label, const char *scope)
{
	const char *network =
		begins_with(label->key, LABEL_MEMBER) ? label->key + strlen(LABEL_MEMBER) : "";

	return strcmp(network, scope) == 0 ||
	       (begins_with(network, scope) && network[strlen(scope)] == '_');
}

bool flows_is_in_scope(const struct flow_party *party, const char *scope)
{
	for (size_t i = 0; party->labels && i < party->labels->n; i++)
		if (flows_is_network_of(&party->labels->items[i], scope))
			return true;
	return party->labels && strcmp(party->workload->scope, scope) == 0;
}

static bool is_asked_for(const struct call *call, const struct flow_party *party)
{
	bool is_in_scope = call->ns ? flows_is_in_scope(party, call->ns) : call->networks.n == 0;

	for (size_t i = 0; i < call->networks.n; i++)
		is_in_scope |= flows_is_in_scope(party, call->networks.items[i]);
	return is_in_scope && (!call->arg || flows_is_in_scope(party, call->arg) ||
			       strcmp(party->title, call->arg) == 0 ||
			       strcmp(party->workload->name, call->arg) == 0);
}

static struct flow_list fetch_filtered(const struct call *call)
{
	struct flow_list list = flows_fetch(call);
	size_t n = 0;

	flows_fetch_merge(&list);
	for (size_t i = 0; i < list.n; i++) {
		const struct flow_row *row = &list.rows[i];

		if ((is_asked_for(call, row->from) || is_asked_for(call, row->to)) &&
		    (!call->verdict || strcmp(call->verdict, verdicts[row->edge.state]) == 0))
			list.rows[n++] = *row;
	}
	list.n = n;
	return list;
}

/* ---- printing flows as a table or as JSON */

const char *flows_format_verdict(struct arena *arena, const struct edge *edge)
{
	if (!*edge->policy || edge->state == EDGE_UNANSWERED)
		return verdicts[edge->state];
	return arena_printf(arena, "%s by %s", verdicts[edge->state],
			    begins_with(edge->policy, DEFAULT_NAMESPACE "/")
				    ? strchr(edge->policy, '/') + 1
				    : edge->policy);
}

const char *flows_format_coverage(struct arena *arena, const struct flow_list *list)
{
	struct client_query_names silent = { 0 };
	const char *gaps = "";

	for (size_t i = 0; i < list->n_silent; i++)
		client_query_names_add(&silent, list->silent[i]);
	if (silent.n > 0)
		gaps = arena_printf(arena, "; %s did not answer",
				    client_query_names_text(TEXT_BUF(NAMES), &silent));
	if (list->missed > 0)
		gaps = arena_printf(arena, "%s; missed %llu flow%s", gaps,
				    (unsigned long long)list->missed, plural(list->missed));
	if (list->trouble)
		gaps = arena_printf(arena, "%s; %s", gaps, list->trouble);
	return arena_printf(arena, "watched for %s on %zu node%s%s",
			    print_format_age(TEXT_BUF(AGE), list->watched_s * 1000ULL),
			    list->n_nodes, plural(list->n_nodes),
			    *gaps ? gaps : "; nothing was missed");
}

static cJSON *json_of_row(const struct flow_row *row)
{
	cJSON *json = json_with("from", row->from->title);

	json_text(json, "from_type", end_type_name(row->from->workload->type));
	json_text(json, "to", row->to->title);
	json_text(json, "to_type", end_type_name(row->to->workload->type));
	json_text(json, "protocol", protocol_name(row->edge.protocol));
	json_u64(json, "port", row->edge.port);
	json_text(json, "verdict", verdicts[row->edge.state]);
	json_text(json, "policy", row->edge.policy);
	json_u64(json, "first_s", row->edge.first_s);
	json_u64(json, "last_s", row->edge.last_s);
	return json;
}

static void print_json(const struct call *call, const struct flow_list *list)
{
	cJSON *json = cJSON_CreateObject(), *flows = cJSON_AddArrayToObject(json, "flows");

	for (size_t i = 0; i < list->n; i++)
		cJSON_AddItemToArray(flows, json_of_row(&list->rows[i]));
	json_u64(json, "watched_s", list->watched_s);
	json_u64(json, "missed", list->missed);
	json_texts(json, "silent", list->silent, list->n_silent);
	json_text(json, "trouble", list->trouble ?: "");
	json_end(call, json);
}

static void add_age(struct table *table, const char *heading, uint32_t at_s)
{
	int64_t age_s = time(NULL) - at_s;

	print_table_cell(table, heading, "%s",
			 print_format_age(TEXT_BUF(AGE), age_s > 0 ? (uint64_t)age_s * 1000 : 0));
}

void flows_print(const struct call *call, const struct flow_list *list)
{
	struct table table = { call->arena };

	if (call->json) {
		print_json(call, list);
		return;
	}
	for (size_t i = 0; i < list->n; i++) {
		const struct edge *edge = &list->rows[i].edge;
		struct cell *verdict;

		print_table_cell(&table, "FROM", "%s", list->rows[i].from->title)->width_max = 18;
		print_table_cell(&table, "TO", "%s", list->rows[i].to->title)->width_max = 18;
		print_table_cell(&table, "PORT", "%s/%u", protocol_name(edge->protocol),
				 edge->port);
		add_age(&table, "LAST", edge->last_s);
		verdict = print_table_cell(&table, "VERDICT", "%s",
					   flows_format_verdict(call->arena, edge));
		verdict->colour = edge->state == EDGE_REFUSED ? SHOW_BAD : SHOW_PLAIN;
		verdict->width_max = 18;
	}
	if (list->n > 0)
		print_table_end(&table);
	show_sentence("%s", flows_format_coverage(call->arena, list));
}

/* ---- --follow: polling for flows and printing the new ones */

struct follower {
	size_t n, cap;
	/* A sorted, heap-allocated array with a hash of each flow in the previous poll, so that we
	 * do not print those flows again. */
	uint64_t *printed;
	size_t n_silent;
};

/* Prints a flow unless the previous poll already had it. A refused flow is printed again whenever
 * it recurs. */
static void follow_row(const struct call *call, const struct flow_row *row,
		       const struct follower *before, struct follower *now)
{
	const struct edge *edge = &row->edge;
	const char *line = arena_printf(call->arena, "%s -> %s %s/%u: %s", row->from->title,
					row->to->title, protocol_name(edge->protocol), edge->port,
					flows_format_verdict(call->arena, edge));
	uint64_t hash = siphash24((const uint8_t[16]){ 0 }, line, strlen(line)) +
			(edge->state == EDGE_REFUSED ? edge->last_s : 0);
	size_t at = VEC_LOWER_BOUND(now->n, i, now->printed[i] < hash);
	char clock[16];

	*VEC_INSERT(now->printed, now->n, now->cap, at) = hash;
	at = VEC_LOWER_BOUND(before->n, i, before->printed[i] < hash);
	if (at < before->n && before->printed[at] == hash)
		return;
	strftime(clock, sizeof(clock), "%T", localtime(&(time_t){ edge->last_s }));
	if (call->json)
		json_write(call, json_of_row(row), true);
	else
		show_line("%s %s", clock, line);
}

static void follow(const struct call *call, const Weft__Local__Status *status, bool was_away,
		   void *state)
{
	struct flow_list list = fetch_filtered(call);
	struct follower *before = state, now = { .n_silent = list.n_silent };

	(void)status, (void)was_away;
	for (size_t i = 0; i < list.n; i++)
		follow_row(call, &list.rows[i], before, &now);
	if (now.n_silent != before->n_silent)
		show_error("%s", flows_format_coverage(call->arena, &list));
	free(before->printed);
	*before = now;
	flows_fetch_done(&list);
}

static enum exit_status run_follow(const struct call *call)
{
	struct follower follower = { 0 };
	enum exit_status status = client_watch(*call, follow, &follower);

	free(follower.printed);
	return status;
}

static enum exit_status run_flows(const struct call *call)
{
	struct flow_list list;

	for (size_t i = 0; call->verdict && strcmp(call->verdict, verdicts[i]) != 0;)
		if (++i == EDGE_STATES)
			die(call, EXIT_USAGE, "--verdict: expected allowed, refused or unanswered");
	if (call->watch)
		return run_follow(call);
	list = fetch_filtered(call);
	if (list.n == 0 && !call->json)
		show_line("no matching flow has been recorded");
	flows_print(call, &list);
	flows_fetch_done(&list);
	return EXIT_OK;
}

const struct verb verb_flows = {
	.name = "flows",
	.arg = "[WORKLOAD]",
	.options = { "namespace", "network", "verdict", "follow" },
	.summary = "show which workloads have connected to which",
	.help = "Lists the connections that have been recorded across the cluster, or only those\n"
		"to or from WORKLOAD. Turn recording on first, with 'weftctl set flows on'.\n\n"
		"Each row summarises all connections from one workload to another on one port.\n"
		"LAST says how long ago the latest of them was seen.\n\n"
		"Options:\n"
		"  --namespace NS  Show only flows to or from this namespace.\n"
		"  --network NAME  Show only flows to or from this container network or Compose\n"
		"                  project. Can be repeated.\n"
		"  --verdict WORD  Show only flows that were allowed, refused or unanswered.\n"
		"  -f              Keep running, and print new flows and repeated refusals.\n",
	.run = run_flows,
};
