/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl migrate` and its subcommands, which guide a migration from Weave Net.
 *
 * Both networks run side by side while the nodes migrate one at a time. A node is "switched" once
 * its new pods use Weft, and has "moved" once none of its pods uses Weave Net. The plan describes
 * the operator's next step. Its cautions are warnings that the operator must accept with --yes.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/firewall_hint.h"
#include "base/text.h"
#include "cli/enrol.h"
#include "cli/print.h"
#include "doctor/doctor.h"
#include "io/os/cni_install.h"
#include "io/os/files.h"
#include "io/weave/clean.h"
#include "weft/migration.h"

/* ---- working out the operator's next step */

/* The next step of the migration is derived from the current state of the nodes. No progress is
 * stored, so an interrupted step is simply offered again. */

enum { PLAN_ITEMS_MAX = 6 };

struct migrate_facts {
	const Weft__Local__Status *status;
	const Weft__Local__Query *query;
	struct doctor_migration here;
	bool accepted; /* the operator has accepted the cautions with --yes */
};

enum plan_step { PLAN_REPAIR, PLAN_ACCEPT, PLAN_PROXY, PLAN_MOVE, PLAN_REMOVE, PLAN_DONE };

struct plan {
	enum plan_step step;
	size_t n_moved;
	const char *node;  /* the node to move, for PLAN_MOVE */
	const char *what;  /* describes the step in one sentence */
	const char *where; /* where to run the commands */
	const char *then;  /* what to do by hand after the commands, or NULL */
	size_t n_cautions, n_commands;
	const char *cautions[PLAN_ITEMS_MAX];
	/* The commands to run in order, stopping at the first failure. */
	const char *commands[PLAN_ITEMS_MAX];
};

#define FMT(...) arena_printf(arena, __VA_ARGS__)

#define KUBECTL  "a machine with kubectl"

/* The nodes, counted by their stage of the migration. */
struct counts {
	struct client_query_names unhealthy; /* nodes that are broken or did not answer */
	struct client_query_names pending, without_weave, blocked;
	size_t n_moved, n_begun, n_with_weave;
	const Weft__Local__QueryNode *next;
};

static bool migrate_is_known(const Weft__Local__QueryNode *node)
{
	return node->answered && node->weave_stage != MIGRATION_UNKNOWN &&
	       node->weave_stage < MIGRATION_STAGES;
}

/* True if the node still has pods on Weave Net, or may put new pods there. */
static bool migrate_is_pending(const Weft__Local__QueryNode *node)
{
	return node->weave_stage == MIGRATION_WEAVE || node->weave_stage == MIGRATION_BLOCKED ||
	       node->weave_pods > 0;
}

/* Returns true if node `a` should migrate before `b`. A switched node is half done, so we finish it
 * before starting another. Ties are broken by name, so that the command proposes the same node
 * wherever it runs. */
static bool comes_before(const Weft__Local__QueryNode *a, const Weft__Local__QueryNode *b)
{
	if (a->weave_stage != b->weave_stage)
		return a->weave_stage == MIGRATION_SWITCHED;
	return strverscmp(a->name, b->name) < 0;
}

static struct counts count_nodes(const Weft__Local__Query *query)
{
	struct counts counts = { 0 };

	for (size_t i = 0; i < query->n_nodes; i++) {
		const Weft__Local__QueryNode *node = query->nodes[i];

		if (!migrate_is_known(node) || client_query_is_broken(node))
			client_query_names_add(&counts.unhealthy, node->name);
		if (!migrate_is_known(node))
			continue;
		counts.n_moved += !migrate_is_pending(node);
		counts.n_begun += node->weave_stage == MIGRATION_SWITCHED;
		counts.n_with_weave += node->weave_stage != MIGRATION_NONE;
		if (node->weave_stage == MIGRATION_NONE)
			client_query_names_add(&counts.without_weave, node->name);
		if (node->weave_stage == MIGRATION_BLOCKED)
			client_query_names_add(&counts.blocked, node->name);
		if (!migrate_is_pending(node))
			continue;
		client_query_names_add(&counts.pending, node->name);
		if (!counts.next || comes_before(node, counts.next))
			counts.next = node;
	}
	return counts;
}

static void add_command(struct plan *plan, const char *command)
{
	plan->commands[plan->n_commands++] = command;
}

static void add_cautions(struct arena *arena, const struct migrate_facts *facts,
			 const struct counts *counts, struct plan *plan)
{
	const Weft__Local__Enforcing *enforcing = facts->status->enforcing;
	uint32_t policies = enforcing ? enforcing->policies : 0;
	uint32_t rule = facts->status->encryption ? facts->status->encryption->rule : ENCRYPT_AUTO;

	if (policies)
		plan->cautions[plan->n_cautions++] = FMT(
			"there %s %u network %s. Until all nodes have moved, an isolated pod "
			"loses its allowed connections with pods of the other network, also DNS. "
			"docs/migrate/weave.md shows how to keep them",
			policies == 1 ? "is" : "are", policies,
			policies == 1 ? "policy" : "policies");
	if (facts->here.weave_encrypts && rule != ENCRYPT_ALL)
		plan->cautions[plan->n_cautions++] =
			"Weave Net encrypts pods' traffic between nodes. To keep that, first set "
			"WEFT_ENCRYPT=all on all nodes: see docs/guides/encryption.md";
	if (counts->without_weave.n)
		plan->cautions[plan->n_cautions++] =
			FMT("Weave Net is missing on %s: pods there cannot reach Weave's pods",
			    client_query_names_text(TEXT_BUF(NAMES), &counts->without_weave));
}

/* Returns why it is unsafe to continue the migration, or NULL. Traffic between a Weave pod and a
 * Weft pod changes networks on the sender's node, so pods on a node where Weft does not work could
 * not reach the migrated pods. A node that did not answer also stops us, because we cannot tell
 * whether its pods still need Weave Net. */
static const char *find_obstacle(struct arena *arena, const struct migrate_facts *facts,
				 const struct counts *counts)
{
	const Weft__Local__Status *status = facts->status;

	if (counts->unhealthy.n)
		return FMT("Weft is unresponsive, not ready or broken on %s",
			   client_query_names_text(TEXT_BUF(NAMES), &counts->unhealthy));
	if (status->n_faults)
		return status->faults[0]->what;
	for (size_t i = 0; i < status->n_warnings; i++)
		if (status->warnings[i]->code == FAULT_K8S_NO_AGENT)
			return status->warnings[i]->text;
	return NULL;
}

/* Returns the reason why this node's new pods do not go to Weft. */
static const char *migrate_why_not_weft(struct arena *arena, const struct doctor_migration *here)
{
	if (!here->conf_dir[0])
		return "the agent has no WEFT_CNI_CONF_DIR, so it cannot see or choose the "
		       "network of new pods: set it, and restart the agent";
	if (here->first)
		return FMT("%s chooses the network of new pods, and Weft cannot switch it",
			   here->first);
	return FMT("Weft's CNI configuration is missing in %s, or is not the first there",
		   here->conf_dir);
}

static bool plan_repair(struct arena *arena, const struct migrate_facts *facts,
			const struct counts *counts, struct plan *plan)
{
	const struct doctor_migration *here = &facts->here;

	plan->step = PLAN_REPAIR;
	plan->where = "this node";
	plan->what = find_obstacle(arena, facts, counts);
	if (plan->what) {
		add_command(plan, "weftctl status --all");
	} else if (facts->query->nodes[0]->weave_stage == MIGRATION_BLOCKED ||
		   (counts->next && here->first)) {
		plan->what = migrate_why_not_weft(arena, here);
	} else if (counts->blocked.n) {
		plan->where = arena_strdup(arena, client_query_names_text(TEXT_BUF(NAMES),
									  &counts->blocked));
		plan->what = FMT(
			"Weft cannot choose the network of new pods on %s; run the command below "
			"to see why",
			plan->where);
		add_command(plan, "weftctl migrate");
	} else if (!here->kube && here->weave_peers > counts->n_with_weave) {
		plan->what = FMT("Weave Net has %zu hosts, and Weft runs on only %zu of them",
				 here->weave_peers, counts->n_with_weave);
		plan->then = "install Weft on the others, or stop Weave there";
		add_command(plan, "weave status peers");
	} else if (counts->next && here->weave_runs && !here->weave_has_address) {
		plan->what = "Weave's bridge has no address, so Weft's pods cannot reach Weave's";
		plan->where = "every node";
		if (here->kube)
			plan->then = "wait until Weave's pod on this node is ready";
		else
			add_command(plan, "weave expose");
	}
	return plan->what != NULL;
}

/* Plans the migration of the next node. The operator pastes these commands into a root shell, so a
 * node name with special characters is replaced by "NODE". */
static void plan_move(struct arena *arena, const struct migrate_facts *facts,
		      const struct counts *counts, struct plan *plan)
{
	const char *name = firewall_hint_is_plain(counts->next->name) ? counts->next->name : "NODE";
	const char *verb = facts->accepted ? "weftctl migrate switch --yes"
					   : "weftctl migrate switch";
	bool switched = counts->next->weave_stage == MIGRATION_SWITCHED;

	plan->step = PLAN_MOVE;
	plan->node = counts->next->name;
	plan->what = FMT(switched ? "recreate Weave's last pods on %s" : "move %s", plan->node);
	if (!facts->here.kube) {
		plan->where = plan->node;
		plan->then = FMT("recreate the pods of %s, one after the other", plan->node);
		if (!switched)
			add_command(plan, verb);
		return;
	}
	plan->where = KUBECTL;
	if (switched)
		plan->then =
			"if Weave's pods remain, they are static pods: restart those, or reboot "
			"the node";
	else
		add_command(plan,
			    FMT("kubectl -n %s rollout status daemonset/weft", client_namespace()));
	add_command(plan, FMT("kubectl drain %s --ignore-daemonsets", name));
	if (!switched)
		add_command(plan, FMT("kubectl -n %s exec -c weftd $(kubectl -n %s get pod -o "
				      "name --field-selector spec.nodeName=%s) -- %s",
				      client_namespace(), client_namespace(), name, verb));
	add_command(plan, FMT("kubectl delete pod -A --field-selector "
			      "spec.nodeName=%s,spec.hostNetwork=false",
			      name));
	add_command(plan, FMT("kubectl uncordon %s", name));
}

static void plan_remove(struct arena *arena, const struct migrate_facts *facts, struct plan *plan)
{
	plan->step = PLAN_REMOVE;
	plan->what = "remove Weave Net, which no pod uses any more";
	if (!facts->here.kube) {
		plan->where = "every node";
		if (!facts->here.weave_peers)
			plan->cautions[plan->n_cautions++] =
				"hosts without Weft are not listed. Where Weave Net still runs, "
				"look for them with 'weave status peers' first";
		if (facts->here.weave_runs)
			add_command(plan, "weave stop");
		add_command(plan, "weftctl migrate clean");
		return;
	}
	plan->where = KUBECTL ", in the directory of weft.yaml";
	add_command(plan, FMT("kubectl -n %s rollout status daemonset/weft", client_namespace()));
	add_command(plan, "kubectl -n kube-system delete daemonset weave-net --ignore-not-found "
			  "--cascade=foreground");
	add_command(plan, "kubectl apply -f clean-weave.yaml");
	add_command(plan, "kubectl -n weft-clean rollout status daemonset/weft-clean");
	add_command(plan, "kubectl delete -f clean-weave.yaml");
}

/* Works out the next step. The plan's strings are in the arena, or point into `facts`. */
static struct plan migrate_plan(struct arena *arena, const struct migrate_facts *facts)
{
	struct counts counts = count_nodes(facts->query);
	const struct finding *proxy = &facts->here.proxy;
	struct plan plan = { .n_moved = counts.n_moved };

	if (counts.next)
		add_cautions(arena, facts, &counts, &plan);
	if (plan_repair(arena, facts, &counts, &plan))
		return plan;
	if (counts.next && proxy->command && !facts->accepted) {
		plan.step = PLAN_PROXY;
		plan.what = FMT("%s: %s", proxy->fact, fault_row(proxy->code)->effect);
		plan.where = KUBECTL;
		plan.then = "the command is for kubeadm. To go on without it, run 'weftctl migrate "
			    "--yes'";
		add_command(&plan, proxy->command);
	} else if (plan.n_cautions && !counts.n_begun && !facts->accepted) {
		plan.step = PLAN_ACCEPT;
		plan.what = "read the cautions; if you accept them, run this again with --yes";
		add_command(&plan, "weftctl migrate --yes");
	} else if (counts.next) {
		plan_move(arena, facts, &counts, &plan);
	} else if (counts.n_with_weave) {
		plan_remove(arena, facts, &plan);
	} else {
		plan.step = PLAN_DONE;
		plan.what = "nothing: no node uses Weave Net";
		plan.where = NULL;
	}
	return plan;
}

/* ---- collecting the migration state from the agents and this host */

enum { ROWS_MAX = 10 };

/* Collects the migration state of all nodes, or only of this node if `here` is set. */
static struct migrate_facts read_facts(const struct call *call, bool here)
{
	const Weft__Local__Query *query =
		client_query_ask(call, WEFT__LOCAL__QUERY_ASK__TOPIC__STATE, here, NULL);
	struct doctor_agent agent = { .end = TALK_ANSWERED,
				      .status = client_ask_status(call, WITH_PEERS) };

	return (struct migrate_facts){ .status = agent.status,
				       .query = query,
				       .here = doctor_migration(&agent, call->arena),
				       .accepted = call->yes };
}

/* ---- `weftctl migrate`: printing the progress and the next step */

static const char *stage_name(const Weft__Local__QueryNode *node)
{
	if (!migrate_is_known(node))
		return "unknown";
	if (node->weave_stage == MIGRATION_BLOCKED)
		return "blocked";
	if (node->weave_stage == MIGRATION_SWITCHED)
		return node->weave_pods ? "switched" : "moved";
	return node->weave_stage == MIGRATION_WEAVE ? "on Weave" : "done";
}

static void add_row(struct table *table, const Weft__Local__QueryNode *node)
{
	print_table_cell(table, "NODE", "%s", node->name)->width_max = 40;
	print_table_cell(table, "STAGE", "%s", stage_name(node))->colour =
		!migrate_is_known(node)    ? SHOW_BAD
		: migrate_is_pending(node) ? SHOW_PLAIN
					   : SHOW_GOOD;
	print_table_cell(table, ">WEAVE'S PODS", migrate_is_known(node) ? "%u" : "-",
			 node->weave_pods);
	print_table_cell(table, ">WEFT'S PODS", migrate_is_known(node) ? "%u" : "-", node->pods);
}

/* In a large cluster, shows only this node and the first nodes that have not moved yet. */
static void print_nodes(struct arena *arena, const Weft__Local__Query *query)
{
	struct table table = { arena };
	size_t n = 0;

	for (size_t i = 0; i < query->n_nodes && n < ROWS_MAX; i++) {
		const Weft__Local__QueryNode *node = query->nodes[i];

		if (i > 0 && query->n_nodes > ROWS_MAX && migrate_is_known(node) &&
		    !migrate_is_pending(node))
			continue;
		add_row(&table, node);
		n++;
	}
	print_table_end(&table);
	if (n < query->n_nodes)
		show_line("and %zu more; '-o json' lists all", query->n_nodes - n);
}

/* Prints the next step. Its commands are joined by "&&", so that if `kubectl drain` fails, the
 * shell does not go on to delete the node's pods. */
static void print_step(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_cautions; i++)
		show_wrapped("caution: ", "", "%s", plan->cautions[i]);
	print_colour(SHOW_STRONG);
	show_wrapped(plan->step == PLAN_REPAIR || plan->step == PLAN_PROXY ? "first: " : "next: ",
		     "", "%s", plan->what);
	print_colour(SHOW_PLAIN);
	if (plan->n_commands)
		show_wrapped("", "", "run on %s:", plan->where);
	for (size_t i = 0; i < plan->n_commands; i++)
		/* Wrapping inserts a backslash and a newline, which the shell would take literally
		 * inside single quotes. Print a command that has such quotes on one line. */
		if (strchr(plan->commands[i], '\''))
			show_line("  %s", plan->commands[i]);
		else
			show_wrapped("  ", " \\", "%s%s", plan->commands[i],
				     i + 1 < plan->n_commands ? " &&" : "");
	if (plan->then)
		show_wrapped("then: ", "", "%s", plan->then);
}

static void print_json(const struct call *call, const struct plan *plan,
		       const Weft__Local__Query *query)
{
	static const char *const steps[] = {
		"repair", "accept", "proxy", "move", "remove", "done"
	};
	cJSON *json = cJSON_CreateObject(), *nodes;

	json_text(json, "step", steps[plan->step]);
	json_text(json, "node", plan->node);
	json_text(json, "what", plan->what);
	json_text(json, "where", plan->where);
	json_texts(json, "commands", (char *const *)(uintptr_t)plan->commands, plan->n_commands);
	json_text(json, "then", plan->then);
	json_texts(json, "cautions", (char *const *)(uintptr_t)plan->cautions, plan->n_cautions);
	nodes = cJSON_AddArrayToObject(json, "nodes");
	for (size_t i = 0; i < query->n_nodes; i++) {
		const Weft__Local__QueryNode *node = query->nodes[i];
		cJSON *item = json_with("name", node->name);

		json_text(item, "stage", stage_name(node));
		json_u64(item, "weave_pods", node->weave_pods);
		json_u64(item, "weft_pods", node->pods);
		cJSON_AddItemToArray(nodes, item);
	}
	json_end(call, json);
}

static enum exit_status run_migrate(const struct call *call)
{
	struct migrate_facts facts = read_facts(call, false);
	struct plan plan = migrate_plan(call->arena, &facts);

	if (call->json) {
		print_json(call, &plan, facts.query);
	} else if (plan.step == PLAN_DONE) {
		show_line("nothing to do: no node uses Weave Net");
	} else {
		show_line("%zu of %zu nodes do not need Weave Net", plan.n_moved,
			  facts.query->n_nodes);
		puts("");
		print_nodes(call->arena, facts.query);
		puts("");
		print_step(&plan);
	}
	return plan.step == PLAN_REPAIR ? EXIT_NOT_READY : EXIT_OK;
}

/* ---- weftctl migrate switch, weftctl migrate back */

#define RETRY_AS_ROOT "fix this, and run the command again as root"

static _Noreturn void refuse(const struct call *call, const char *why, const char *next)
{
	char *text = xstrdup(why);

	/* The reason may quote another node, so replace any control characters in it. */
	text_copy_printable(text, why, strlen(why));
	die(call, EXIT_FAILED,
	    "nothing was changed: %s\n"
	    "  next: %s",
	    text, next);
}

/* Reports which network new pods now use. Querying the agent also makes it read the CNI directory
 * again, so its status is up to date at once. */
static enum exit_status print_switched(const struct call *call, const char *network)
{
	const Weft__Local__QueryNode *self =
		client_query_ask(call, WEFT__LOCAL__QUERY_ASK__TOPIC__STATE, true, NULL)->nodes[0];

	if (call->json) {
		cJSON *json = json_with("node", self->name);

		json_text(json, "stage", stage_name(self));
		json_end(call, json);
	} else {
		show_wrapped("", "", "new pods on %s go to %s; running pods stay where they are",
			     self->name, network);
	}
	return EXIT_OK;
}

static enum exit_status run_switch(const struct call *call)
{
	struct migrate_facts facts = read_facts(call, false);
	struct plan plan = migrate_plan(call->arena, &facts);
	const struct doctor_migration *here = &facts.here;
	const char *name_at, *text;
	struct bytes file = { 0 };
	struct err err = { 0 };

	if (plan.step == PLAN_DONE)
		refuse(call, "no node uses Weave Net", "run 'weftctl status'");
	if (here->to_weft)
		return print_switched(call, "Weft");
	if (here->first || !here->conf_dir[0])
		refuse(call, migrate_why_not_weft(call->arena, here), "run 'weftctl migrate'");
	/* As root, we copy Weft's CNI configuration to a name that sorts before Weave's. The
	 * directory's path comes from the less privileged agent. If compromised, it could change a
	 * symlink between our read and write, and have its own file copied elsewhere. chdir()
	 * prevents that by resolving the path only once. */
	if (chdir(here->conf_dir) == 0)
		(void)file_read_public(CNI_CONF_NAME, UINT16_MAX, &file, NULL);
	text = file.len ? arena_printf(call->arena, "%.*s", (int)file.len, file.data) : "";
	bytes_free(file);
	name_at = strstr(text, "\"weft\"");
	if (!name_at)
		refuse(call, "Weft's own CNI configuration is missing", "run 'weftctl doctor'");
	if (plan.step != PLAN_MOVE)
		refuse(call, plan.step == PLAN_ACCEPT ? plan.cautions[0] : plan.what,
		       "run 'weftctl migrate'");
	text = arena_printf(call->arena, "%.*s\"" MIGRATION_NETWORK "\"%s", (int)(name_at - text),
			    text, name_at + strlen("\"weft\""));
	/* enrol_write_file() renames a temporary file into place. That matters here: containerd
	 * reloads its CNI configuration after a rename, but not when a file is merely created. */
	if (enrol_write_file(call->arena, "./" MIGRATION_CONF_NAME, bytes_of(text), 0644, &err) < 0)
		refuse(call, ERR_TEXT(&err), RETRY_AS_ROOT);
	return print_switched(call, "Weft");
}

static enum exit_status run_back(const struct call *call)
{
	struct migrate_facts facts = read_facts(call, true);
	const char *path =
		arena_printf(call->arena, "%s/" MIGRATION_CONF_NAME, facts.here.conf_dir);

	if (!facts.here.weave_runs || !facts.here.weave_has_conflist)
		refuse(call, "Weave Net does not run here, or has no CNI configuration",
		       "start it on all nodes first");
	if (facts.here.first)
		refuse(call, migrate_why_not_weft(call->arena, &facts.here),
		       "run 'weftctl migrate'");
	if (unlink(path) < 0 && errno != ENOENT)
		refuse(call, arena_printf(call->arena, "cannot remove %s: %m", path),
		       RETRY_AS_ROOT);
	return print_switched(call, "Weave Net");
}

const struct verb verb_migrate = {
	.name = "migrate",
	.options = { "yes" },
	.summary = "show the migration's progress and the next step",
	.help = "Guides you through a migration from Weave Net. The command queries all nodes and\n"
		"prints the commands for the next step, but changes nothing itself. Run those\n"
		"commands, and then run 'weftctl migrate' again. Each node is in one of these\n"
		"stages:\n\n"
		"  on Weave  New pods use Weave Net.\n"
		"  switched  New pods use Weft, but some older pods still use Weave Net.\n"
		"  moved     No pod on the node uses Weave Net.\n"
		"  done      Weave Net has been removed from the node.\n"
		"  blocked   Weft cannot control which network new pods use.\n\n"
		"Keep Weave Net on all nodes until every node has moved. The exit status is 3 if\n"
		"you have to repair something first, such as a blocked node. See\n"
		"docs/migrate/weave.md for the full procedure and its limits.\n\n"
		"Options:\n"
		"  --yes  Accept the cautions, and continue without changing kube-proxy's\n"
		"         clusterCIDR.\n",
	.run = run_migrate,
};

const struct verb verb_migrate_switch = {
	.name = "migrate switch",
	.options = { "yes" },
	.summary = "make new pods on this node use Weft",
	.help = "Writes the CNI configuration " MIGRATION_CONF_NAME ", which sorts before\n"
		"Weave Net's and so takes precedence. Running pods stay on their current network.\n"
		"The command refuses to switch while 'weftctl migrate' reports something that\n"
		"must be done first.\n\n"
		"Options:\n"
		"  --yes  Accept the cautions, and continue without changing kube-proxy's\n"
		"         clusterCIDR.\n",
	.run = run_switch,
};

const struct verb verb_migrate_back = {
	.name = "migrate back",
	.summary = "make new pods on this node use Weave Net again",
	.help = "Undoes 'weftctl migrate switch'. Weave Net must still be running on this node.\n"
		"Running pods stay on their current network.\n",
	.run = run_back,
};

static enum exit_status run_clean(const struct call *call)
{
	char root[256] = "";
	struct err err = { 0 };

	if (call->json)
		die(call, EXIT_USAGE, "migrate clean prints no JSON: use its exit status");
	if (call->host_root && text_parse_path(call->host_root, root, sizeof(root) - 1, &err) < 0)
		die(call, EXIT_USAGE, "--host-root: %s", err.text);
	if (call->watch)
		return weave_clean_watch() ? EXIT_OK : EXIT_FAILED;
	return weave_clean_run(root, call->force) ? EXIT_OK : EXIT_FAILED;
}

const struct verb verb_migrate_clean = {
	.name = "migrate clean",
	.summary = "remove what Weave Net has left on this node",
	.help = "Removes Weave Net's interfaces, CNI files and database, stops its masquerading,\n"
		"and reports each step on standard error. Its other iptables rules are harmless\n"
		"and disappear at the next reboot. The command works without an agent, and is\n"
		"safe to repeat. If the CNI files are in unusual directories, set\n"
		"$WEFT_CNI_CONF_DIR and $WEFT_CNI_BIN_DIR.\n\n"
		"Run it only when no pod in the whole cluster uses Weave Net, because this node\n"
		"reaches such pods through Weave's bridge. It refuses to remove anything while\n"
		"Weave Net is running or has pods on this node.\n\n"
		"If Weave Net ran outside Kubernetes or with NO_MASQ_LOCAL=0, stop its\n"
		"masquerading yourself with 'iptables -t nat -F WEAVE'. Until you do, external\n"
		"clients appear to pods in Weave's range with the node's address, so a policy\n"
		"that allows the node also allows those clients.\n\n"
		"Options:\n"
		"  --force          Clean up even if pods on this node still use Weave Net. They\n"
		"                   lose their network.\n"
		"  --host-root DIR  When running in a container, the directory where the host's\n"
		"                   root file system is mounted.\n"
		"  --watch          Remove nothing. Keep running, and fail if Weave's bridge\n"
		"                   reappears.\n",
	.options = { "force", "watch", "host-root" },
	.run = run_clean,
};
