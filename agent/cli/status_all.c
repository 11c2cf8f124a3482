/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl status --all`: a row for every node, trouble first. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/faults.h"
#include "cli/print.h"
#include "cli/query.h"

enum { SENTENCE_SIZE = SURVEY_NAMES_SIZE + 100, SCREEN_ROWS = 20 };

/* The worst first. */
enum rank { RANK_BROKEN, RANK_DOWN, RANK_SILENT, RANK_BAD_PATHS, RANK_WARNS, RANK_WELL, RANKS };

struct row {
	const Weft__Local__SurveyNode *node;
	enum rank rank;
	size_t n_paths[SURVEY_PATH_WHOLE + 1];
	size_t n_good, n_torn, n_measured;
};

struct all {
	const Weft__Local__Survey *survey;
	struct row *rows; /* owned; one for each node */
	struct survey_names ranked[RANKS];
};

static struct row row_of(const Weft__Local__SurveyNode *node)
{
	struct row row = { .node = node, .rank = RANK_WELL };

	for (size_t i = 0; i < node->n_path_state; i++) {
		uint32_t state = node->path_state[i];

		row.n_paths[state]++;
		row.n_good += state >= SURVEY_PATH_SLOW;
		row.n_torn += survey_path_is_torn(state);
		row.n_measured += state != SURVEY_PATH_UNKNOWN;
	}
	if (!node->answered)
		row.rank = survey_is_down(node) ? RANK_DOWN : RANK_SILENT;
	else if (survey_is_broken(node))
		row.rank = RANK_BROKEN;
	else if (row.n_torn || row.n_paths[SURVEY_PATH_SMALL])
		row.rank = RANK_BAD_PATHS;
	else if (node->warnings)
		row.rank = RANK_WARNS;
	return row;
}

static int row_order(const void *a, const void *b)
{
	const struct row *left = a, *right = b;

	if (left->rank != right->rank)
		return left->rank < right->rank ? -1 : 1;
	return strverscmp(left->node->name, right->node->name);
}

static struct all rank_nodes(const Weft__Local__Survey *survey)
{
	struct all all = { .survey = survey, .rows = xcalloc(survey->n_nodes, sizeof(struct row)) };

	for (size_t i = 0; i < survey->n_nodes; i++)
		all.rows[i] = row_of(survey->nodes[i]);
	qsort(all.rows, survey->n_nodes, sizeof(struct row), row_order);
	for (size_t i = 0; i < survey->n_nodes; i++)
		survey_names_add(&all.ranked[all.rows[i].rank], all.rows[i].node->name);
	return all;
}

/* ---- the verdict */

/* For a cluster in which this node knows of no fault. Silence is neither good nor bad news. */
static enum health_state judge_rows(const struct all *all, char text[static SENTENCE_SIZE])
{
	static const struct {
		const char *one, *many;
		enum health_state health;
	} sentences[RANK_WELL] = {
		[RANK_BROKEN] = { "is not well", "are not well", HEALTH_BROKEN },
		[RANK_DOWN] = { "is down", "are down", HEALTH_BROKEN },
		[RANK_SILENT] = { "did not answer", "did not answer", HEALTH_UNSURE },
		[RANK_BAD_PATHS] = { "has faulty paths", "have faulty paths", HEALTH_BROKEN },
		[RANK_WARNS] = { "has warnings", "have warnings", HEALTH_UNSURE },
	};
	enum rank rank = all->rows[0].rank;
	char names[SURVEY_NAMES_SIZE];

	if (rank == RANK_SILENT && all->ranked[RANK_BAD_PATHS].n)
		rank = RANK_BAD_PATHS;
	if (rank == RANK_WELL)
		return HEALTH_WELL;
	snprintf(text, SENTENCE_SIZE, "%s %s", survey_names_text(names, &all->ranked[rank]),
		 all->ranked[rank].n == 1 ? sentences[rank].one : sentences[rank].many);
	return sentences[rank].health;
}

/* ---- text */

static void put_state(struct table *table, const struct row *row)
{
	const Weft__Local__SurveyNode *node = row->node;
	char age[SHOW_AGE_SIZE];

	if (node->answered)
		table_cell(table, "%s", *node->fault ? "broken" : agent_state_name(node->state));
	else if (node->liveness == LIVENESS_ALIVE)
		table_cell(table, "no answer");
	else if (node->liveness == LIVENESS_UNHEARD)
		table_cell(table, "%s", liveness_name(node->liveness));
	else
		table_cell(table, "%s %s", liveness_name(node->liveness),
			   show_age(age, node->liveness_ms));
	if (row->rank <= RANK_SILENT)
		table_tone(table, row->rank == RANK_SILENT ? SHOW_WARN : SHOW_BAD);
}

static void put_paths(struct table *table, const struct row *row)
{
	_cleanup_(freep) char *list = NULL;
	size_t n_small = row->n_paths[SURVEY_PATH_SMALL];
	size_t n_silent = row->n_paths[SURVEY_PATH_SILENT];

	if (row->n_torn)
		list = show_list_add(list, "%zu torn", row->n_torn);
	if (n_small)
		list = show_list_add(list, "%zu small", n_small);
	if (n_silent)
		list = show_list_add(list, "%zu silent", n_silent);
	if (row->n_good)
		list = show_list_add(list, "%zu whole", row->n_good);
	table_cell(table, "%s", list ? list : "-");
	if (row->n_torn || n_small)
		table_tone(table, SHOW_BAD);
}

static void put_row(struct table *table, const struct row *row)
{
	const Weft__Local__SurveyNode *node = row->node;

	table_cell(table, "%s", node->name);
	put_state(table, row);
	put_paths(table, row);
	if (node->answered) {
		table_cell(table, "%u", node->pods);
		table_cell(table, "%u", node->addresses_free);
	} else {
		table_cell(table, "-");
		table_cell(table, "-");
	}
	table_cell(table, "%s", *node->version ? node->version : "-");
	table_cell(table, "%s", *node->underlay ? node->underlay : "-");
	if (*node->fault)
		table_note(table, "%s", node->fault);
	if (*node->detail)
		table_note(table, "%s", node->detail);
	if (node->warnings && strcmp(node->warning, node->detail) != 0)
		table_note(table, "warning%s: %s", node->warnings > 1 ? " (one of several)" : "",
			   node->warning);
}

/* Below a long table, whose head has left the screen. */
static void print_summary(const struct all *all)
{
	static const char *const labels[RANK_WELL] = { "not well", "down", "no answer", "bad paths",
						       "warnings" };
	char names[SURVEY_NAMES_SIZE];

	puts("");
	for (size_t rank = 0; rank < RANK_WELL; rank++)
		if (all->ranked[rank].n)
			show_paragraph(labels[rank], "%s",
				       survey_names_text(names, &all->ranked[rank]));
	show_paragraph("well", "%zu of %zu nodes", all->ranked[RANK_WELL].n, all->survey->n_nodes);
}

static void print_rows(const struct all *all)
{
	struct table table = { 0 };

	table_column(&table, "NODE", 24, TABLE_LEFT);
	table_column(&table, "STATE", 0, TABLE_LEFT);
	table_column(&table, "PATHS", 0, TABLE_LEFT);
	table_column(&table, "PODS", 0, TABLE_RIGHT);
	table_column(&table, "FREE", 0, TABLE_RIGHT);
	table_column(&table, "VERSION", 12, TABLE_LEFT);
	table_column(&table, "ADDRESS", 0, TABLE_LEFT);
	for (size_t i = 0; i < all->survey->n_nodes; i++)
		put_row(&table, &all->rows[i]);
	table_end(&table);
	if (all->survey->isolated)
		show_wrapped("note: ", "", "this node is no member, or has no link to one");
	else if (all->ranked[RANK_SILENT].n)
		show_wrapped("note: ", "",
			     "a node that does not answer may be well: its agent may be older, "
			     "busy or restarting. Run 'weftctl status' there");
	if (all->survey->sampled)
		show_wrapped("note: ", "",
			     "with so many nodes, each measures a sample of its paths");
	if (all->survey->n_nodes > SCREEN_ROWS)
		print_summary(all);
}

/* ---- JSON */

static cJSON *json_of_row(const struct all *all, const struct row *row)
{
	const Weft__Local__SurveyNode *node = row->node;
	cJSON *json = json_of(&node->base), *paths = cJSON_AddArrayToObject(json, "paths");

	for (size_t i = 0; i < node->n_path_peer; i++) {
		cJSON *path = json_with("peer", all->survey->nodes[node->path_peer[i]]->name);

		json_text(path, "path", survey_path_state_name(node->path_state[i]));
		json_u64(path, "path_mtu", node->path_size[i]);
		json_u64(path, "rtt_us", node->path_rtt_us[i]);
		cJSON_AddItemToArray(paths, path);
	}
	return json;
}

/* `verdict`: NULL if it is that of the status. */
static void print_json(const struct all *all, const Weft__Local__Status *status,
		       const char *verdict, enum health_state health)
{
	cJSON *json = cJSON_CreateObject(), *nodes;

	faults_add_json(json, status);
	if (verdict) {
		cJSON_ReplaceItemInObject(json, "verdict", cJSON_CreateString(verdict));
		cJSON_ReplaceItemInObject(json, "health",
					  cJSON_CreateString(health == HEALTH_BROKEN ? "broken"
										     : "unsure"));
	}
	json_text(json, "node", status->name);
	cJSON_AddBoolToObject(json, "sampled", all->survey->sampled);
	nodes = cJSON_AddArrayToObject(json, "nodes");
	for (size_t i = 0; i < all->survey->n_nodes; i++)
		cJSON_AddItemToArray(nodes, json_of_row(all, &all->rows[i]));
	json_end(json);
}

enum exit_status status_all_run(const struct call *call, const Weft__Local__Status *status)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer =
		survey_ask(call, WEFT__LOCAL__SURVEY_ASK__TOPIC__STATE, false, NULL);
	enum health_state health = faults_health(status), of_rows;
	char verdict[SENTENCE_SIZE];
	bool rows_decide;
	struct all all;

	if (!answer)
		return EXIT_FAILED;
	all = rank_nodes(answer->survey);
	of_rows = judge_rows(&all, verdict);
	rows_decide = health != HEALTH_BROKEN && of_rows != HEALTH_WELL;
	if (rows_decide)
		health = of_rows;
	if (call->json) {
		print_json(&all, status, rows_decide ? verdict : NULL, health);
	} else if (rows_decide) {
		show_tone(health == HEALTH_BROKEN ? SHOW_BAD : SHOW_WARN);
		show_wrapped("", "", "%s", verdict);
		show_tone(SHOW_PLAIN);
		show_paragraph("next", "run 'weftctl status' there");
		puts("");
		print_rows(&all);
	} else {
		faults_print(status, NULL);
		print_rows(&all);
	}
	free(all.rows);
	return health == HEALTH_BROKEN ? EXIT_NOT_READY : EXIT_OK;
}
