/* SPDX-License-Identifier: Apache-2.0 */
/* The move from Weave Net: shows migrate_plan's next step, and switches this node's runtime. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/json.h"
#include "cli/migrate_plan.h"
#include "cli/print.h"
#include "weft/migration.h"

enum { ROWS_MAX = 10 };

struct move {
	Weft__Local__Answer *status, *survey; /* owned */
	struct doctor_report report;          /* its arena has all texts */
	struct migrate_facts facts;
	struct plan plan;
};

static void move_done(struct move *move)
{
	client_answer_freep(&move->status);
	client_answer_freep(&move->survey);
	if (move->facts.status)
		doctor_report_done(&move->report);
}

/* False: the reason has been printed. */
static bool read_move(const struct call *call, bool here, struct move *ret)
{
	struct doctor_agent agent = { .end = TALK_ANSWERED };

	ret->survey = survey_ask(call, WEFT__LOCAL__SURVEY_ASK__TOPIC__STATE, here, NULL);
	ret->status = ret->survey ? client_ask_status(call, WITH_PEERS) : NULL;
	if (!ret->status)
		return false;
	agent.status = ret->status->status;
	ret->facts = (struct migrate_facts){ agent.status, ret->survey->survey,
					     doctor_migration(&agent, &ret->report), call->yes };
	ret->plan = migrate_plan(&ret->facts, &ret->report.arena);
	return true;
}

/* ---- weftctl migrate */

static const char *stage_word(const Weft__Local__SurveyNode *node)
{
	if (!migrate_is_known(node))
		return "unknown";
	if (node->weave_stage == MIGRATION_BLOCKED)
		return "blocked";
	if (node->weave_stage == MIGRATION_SWITCHED)
		return node->weave_pods ? "switched" : "moved";
	return node->weave_stage == MIGRATION_WEAVE ? "on Weave" : "done";
}

static void add_row(struct table *table, const Weft__Local__SurveyNode *node)
{
	table_cell(table, "%s", node->name);
	table_cell(table, "%s", stage_word(node));
	table_tone(table, !migrate_is_known(node) ? SHOW_BAD
			  : migrate_is_due(node)  ? SHOW_PLAIN
						  : SHOW_GOOD);
	table_cell(table, migrate_is_known(node) ? "%u" : "-", node->weave_pods);
	table_cell(table, migrate_is_known(node) ? "%u" : "-", node->pods);
}

/* Of many nodes: this one, and the first of those that still need something. */
static void print_nodes(const Weft__Local__Survey *survey)
{
	struct table table = { 0 };
	size_t n = 0;

	table_column(&table, "NODE", 40, TABLE_LEFT);
	table_column(&table, "STAGE", 0, TABLE_LEFT);
	table_column(&table, "WEAVE'S PODS", 0, TABLE_RIGHT);
	table_column(&table, "WEFT'S PODS", 0, TABLE_RIGHT);
	for (size_t i = 0; i < survey->n_nodes && n < ROWS_MAX; i++) {
		const Weft__Local__SurveyNode *node = survey->nodes[i];

		if (i > 0 && survey->n_nodes > ROWS_MAX && migrate_is_known(node) &&
		    !migrate_is_due(node))
			continue;
		add_row(&table, node);
		n++;
	}
	table_end(&table);
	if (n < survey->n_nodes)
		show_line("and %zu more; '-o json' lists all", survey->n_nodes - n);
}

/* The commands are one for the shell: pasted together, a failed drain stops the rest. */
static void print_step(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_cautions; i++)
		show_wrapped("caution: ", "", "%s", plan->cautions[i]);
	show_tone(SHOW_STRONG);
	show_wrapped(plan->step == PLAN_REPAIR || plan->step == PLAN_PROXY ? "first: " : "next: ",
		     "", "%s", plan->what);
	show_tone(SHOW_PLAIN);
	if (plan->n_commands)
		show_wrapped("", "", "run on %s:", plan->where);
	for (size_t i = 0; i < plan->n_commands; i++)
		if (strchr(plan->commands[i], '\'')) /* a line must not end within quotes */
			show_line("  %s", plan->commands[i]);
		else
			show_wrapped("  ", " \\", "%s%s", plan->commands[i],
				     i + 1 < plan->n_commands ? " &&" : "");
	if (plan->then)
		show_wrapped("then: ", "", "%s", plan->then);
}

static void print_json(const struct move *move)
{
	static const char *const steps[] = {
		"repair", "accept", "proxy", "move", "remove", "done"
	};
	const struct plan *plan = &move->plan;
	cJSON *json = cJSON_CreateObject(), *nodes;

	json_text(json, "step", steps[plan->step]);
	json_text(json, "node", plan->node);
	json_text(json, "what", plan->what);
	json_text(json, "where", plan->where);
	json_texts(json, "commands", (char *const *)(uintptr_t)plan->commands, plan->n_commands);
	json_text(json, "then", plan->then);
	json_texts(json, "cautions", (char *const *)(uintptr_t)plan->cautions, plan->n_cautions);
	nodes = cJSON_AddArrayToObject(json, "nodes");
	for (size_t i = 0; i < move->facts.survey->n_nodes; i++) {
		const Weft__Local__SurveyNode *node = move->facts.survey->nodes[i];
		cJSON *item = json_with("name", node->name);

		json_text(item, "stage", stage_word(node));
		json_u64(item, "weave_pods", node->weave_pods);
		json_u64(item, "weft_pods", node->pods);
		cJSON_AddItemToArray(nodes, item);
	}
	json_end(json);
}

static enum exit_status run_migrate(const struct call *call)
{
	_cleanup_(move_done) struct move move = { 0 };

	if (!read_move(call, false, &move))
		return EXIT_FAILED;
	if (call->json) {
		print_json(&move);
	} else {
		show_line("%zu of %zu nodes have moved from Weave Net", move.plan.n_moved,
			  move.facts.survey->n_nodes);
		puts("");
		print_nodes(move.facts.survey);
		puts("");
		print_step(&move.plan);
	}
	return move.plan.step == PLAN_REPAIR ? EXIT_NOT_READY : EXIT_OK;
}

/* ---- weftctl migrate switch, weftctl migrate back */

static enum exit_status refuse(const char *why, const char *next)
{
	char *text = xstrdup(why);

	for (char *c = text; *c; c++) /* it may quote a peer */
		if (*c < ' ' || *c > '~')
			*c = '?';
	fprintf(stderr, "weftctl: nothing is changed: %s\n  next: %s\n", text, next);
	free(text);
	return EXIT_FAILED;
}

/* By rename: a runtime never reads half a file, and containerd ignores one that is only made. */
static bool write_switch(const char *path, const char *conflist, const char *name_at,
			 struct arena *arena)
{
	char *made = arena_printf(arena, "%s.XXXXXX", path);
	int fd = mkostemp(made, O_CLOEXEC), error;
	bool done;

	if (fd < 0)
		return false;
	done = dprintf(fd, "%.*s\"" MIGRATION_NETWORK "\"%s", (int)(name_at - conflist), conflist,
		       name_at + strlen("\"weft\"")) > 0 &&
	       fchmod(fd, 0644) == 0 && fsync(fd) == 0 && rename(made, path) == 0;
	error = errno;
	close(fd);
	if (!done)
		unlink(made);
	errno = error;
	return done;
}

/* A survey makes the agent read the directory, so that its status agrees at once. */
static enum exit_status conclude(const struct call *call, const char *network)
{
	_cleanup_(move_done) struct move move = { 0 };

	if (!read_move(call, true, &move))
		return EXIT_FAILED;
	if (call->json) {
		cJSON *json = json_with("node", move.facts.status->name);

		json_text(json, "stage", stage_word(move.facts.survey->nodes[0]));
		json_end(json);
	} else {
		show_wrapped("", "", "new pods on %s go to %s; running pods stay where they are",
			     move.facts.status->name, network);
	}
	return EXIT_OK;
}

static const char *switch_path(struct move *move)
{
	return arena_printf(&move->report.arena, "%s/" MIGRATION_CONF_NAME,
			    move->facts.here.conf_dir);
}

static enum exit_status refuse_path(struct move *move, const char *verb)
{
	const char *why = strerror(errno);

	return refuse(arena_printf(&move->report.arena, "cannot %s %s: %s", verb, switch_path(move),
				   why),
		      "fix this, and run the command again as root");
}

static enum exit_status run_switch(const struct call *call)
{
	_cleanup_(move_done) struct move move = { 0 };
	const struct doctor_migration *here = &move.facts.here;
	const char *name_at;

	if (!read_move(call, false, &move))
		return EXIT_FAILED;
	if (here->to_weft)
		return conclude(call, "Weft");
	if (here->first || !here->conf_dir[0])
		return refuse(migrate_why_not_weft(here, &move.report.arena),
			      "run 'weftctl migrate'");
	name_at = here->conflist ? strstr(here->conflist, "\"weft\"") : NULL;
	if (!name_at)
		return refuse("Weft's own CNI configuration is missing", "run 'weftctl doctor'");
	if (move.plan.step != PLAN_MOVE)
		return refuse(move.plan.step == PLAN_ACCEPT ? move.plan.cautions[0]
							    : move.plan.what,
			      "run 'weftctl migrate'");
	if (!write_switch(switch_path(&move), here->conflist, name_at, &move.report.arena))
		return refuse_path(&move, "write");
	return conclude(call, "Weft");
}

static enum exit_status run_back(const struct call *call)
{
	_cleanup_(move_done) struct move move = { 0 };

	if (!read_move(call, true, &move))
		return EXIT_FAILED;
	if (!move.facts.here.weave_runs || !move.facts.here.weave_has_conflist)
		return refuse("Weave Net does not run here, or has no CNI configuration",
			      "start it on all nodes first");
	if (move.facts.here.first)
		return refuse(migrate_why_not_weft(&move.facts.here, &move.report.arena),
			      "run 'weftctl migrate'");
	if (unlink(switch_path(&move)) < 0 && errno != ENOENT)
		return refuse_path(&move, "remove");
	return conclude(call, "Weave Net");
}

const struct verb verb_migrate = {
	.name = "migrate",
	.options = VERB_YES,
	.summary = "move from Weave Net: all nodes, and the next command",
	.help = "Asks all nodes, and changes nothing. Run the commands that it prints, and ask\n"
		"again. A node is 'on Weave', then 'switched' (new pods go to Weft), 'moved'\n"
		"(Weave has no pod there), and 'done' (Weave is removed). Weave must stay on all\n"
		"nodes until all have moved. The exit status is 3 while something must be\n"
		"repaired first, such as a 'blocked' node: Weft cannot choose the network of\n"
		"its new pods. docs/migrate/weave.md has the procedure and its limits.\n\n"
		"  --yes  accept the cautions, and kube-proxy's clusterCIDR as it is\n",
	.run = run_migrate,
};

const struct verb verb_migrate_switch = {
	.name = "migrate switch",
	.options = VERB_YES,
	.summary = "give this node's new pods to Weft",
	.help = "Writes " MIGRATION_CONF_NAME ", which sorts before Weave Net's CNI\n"
		"configuration. Running pods stay where they are. It refuses while 'weftctl\n"
		"migrate' names something that comes first.\n\n"
		"  --yes  accept the cautions, and kube-proxy's clusterCIDR as it is\n",
	.run = run_switch,
};

const struct verb verb_migrate_back = {
	.name = "migrate back",
	.summary = "give this node's new pods to Weave Net again",
	.help = "Undoes 'weftctl migrate switch', as long as Weave Net runs here. Running pods\n"
		"stay where they are.\n",
	.run = run_back,
};
