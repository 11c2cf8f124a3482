/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/migrate_plan.h"

#include <string.h>

#include "base/firewall_hint.h"
#include "weft/migration.h"

#define SAY(...) arena_printf(arena, __VA_ARGS__)

#define KUBECTL  "a machine with kubectl"

/* The nodes that have answered, by what they are. */
struct census {
	struct survey_names unfit; /* also those that have not */
	struct survey_names due, without_weave, blocked;
	size_t n_begun, n_with_weave;
	const Weft__Local__SurveyNode *next;
};

bool migrate_is_known(const Weft__Local__SurveyNode *node)
{
	return node->answered && node->weave_stage != MIGRATION_UNKNOWN &&
	       node->weave_stage < MIGRATION_STAGES;
}

bool migrate_is_due(const Weft__Local__SurveyNode *node)
{
	return node->weave_stage == MIGRATION_WEAVE || node->weave_stage == MIGRATION_BLOCKED ||
	       node->weave_pods > 0;
}

/* A node that is half moved comes first. Every node must name the same one. */
static bool comes_before(const Weft__Local__SurveyNode *a, const Weft__Local__SurveyNode *b)
{
	if (a->weave_stage != b->weave_stage)
		return a->weave_stage == MIGRATION_SWITCHED;
	return strverscmp(a->name, b->name) < 0;
}

static struct census count_nodes(const Weft__Local__Survey *survey)
{
	struct census census = { 0 };

	for (size_t i = 0; i < survey->n_nodes; i++) {
		const Weft__Local__SurveyNode *node = survey->nodes[i];

		if (!migrate_is_known(node) || survey_is_broken(node))
			survey_names_add(&census.unfit, node->name);
		if (!migrate_is_known(node))
			continue;
		census.n_begun += node->weave_stage == MIGRATION_SWITCHED;
		census.n_with_weave += node->weave_stage != MIGRATION_NONE;
		if (node->weave_stage == MIGRATION_NONE)
			survey_names_add(&census.without_weave, node->name);
		if (node->weave_stage == MIGRATION_BLOCKED)
			survey_names_add(&census.blocked, node->name);
		if (!migrate_is_due(node))
			continue;
		survey_names_add(&census.due, node->name);
		if (!census.next || comes_before(node, census.next))
			census.next = node;
	}
	return census;
}

static void add_command(struct plan *plan, const char *command)
{
	plan->commands[plan->n_commands++] = command;
}

static void add_cautions(const struct migrate_facts *facts, const struct census *census,
			 struct plan *plan, struct arena *arena)
{
	const Weft__Local__Enforcing *enforcing = facts->status->enforcing;
	uint32_t policies = enforcing ? enforcing->policies : 0;
	uint32_t rule = facts->status->encryption ? facts->status->encryption->rule : ENCRYPT_OFF;
	char names[SURVEY_NAMES_SIZE];

	if (policies)
		plan->cautions[plan->n_cautions++] = SAY(
			"there %s %u network %s. Until all nodes have moved, an isolated pod "
			"loses its allowed connections with pods of the other network, also DNS. "
			"docs/migrate/weave.md shows how to keep them",
			policies == 1 ? "is" : "are", policies,
			policies == 1 ? "policy" : "policies");
	if (facts->here.weave_encrypts && rule < ENCRYPT_UNTRUSTED)
		plan->cautions[plan->n_cautions++] =
			"Weave Net encrypts pods' traffic between nodes. To keep that, first set "
			"WEFT_ENCRYPT=all on all nodes: see docs/guides/encryption.md";
	if (census->without_weave.n)
		plan->cautions[plan->n_cautions++] =
			SAY("Weave Net is missing on %s: pods there do not reach Weave's pods",
			    survey_names_text(names, &census->without_weave));
}

/* Why no node may move now; or NULL. Pods cross between the networks on their own node, so every
 * node needs both. A silent node may have any number of Weave's pods. */
static const char *find_obstacle(const struct migrate_facts *facts, const struct census *census,
				 struct arena *arena)
{
	const Weft__Local__Status *status = facts->status;
	char names[SURVEY_NAMES_SIZE];

	if (census->unfit.n)
		return SAY("Weft is silent, too old, not ready or broken on %s",
			   survey_names_text(names, &census->unfit));
	if (status->n_faults)
		return status->faults[0]->what;
	for (size_t i = 0; i < status->n_warnings; i++)
		if (status->warnings[i]->code == WARNING_K8S_NO_AGENT)
			return status->warnings[i]->text;
	return NULL;
}

const char *migrate_why_not_weft(const struct doctor_migration *here, struct arena *arena)
{
	if (!here->conf_dir[0])
		return "the agent has no WEFT_CNI_CONF_DIR, so it cannot see or choose the "
		       "network of new pods: set it, and restart the agent";
	if (here->first)
		return SAY("%s chooses the network of new pods, and Weft cannot switch it",
			   here->first);
	return SAY("Weft's CNI configuration is missing in %s, or is not the first there",
		   here->conf_dir);
}

static bool plan_repair(const struct migrate_facts *facts, const struct census *census,
			struct plan *plan, struct arena *arena)
{
	const struct doctor_migration *here = &facts->here;
	char names[SURVEY_NAMES_SIZE];

	plan->step = PLAN_REPAIR;
	plan->where = "this node";
	plan->what = find_obstacle(facts, census, arena);
	if (plan->what) {
		add_command(plan, "weftctl status --all");
	} else if (facts->survey->nodes[0]->weave_stage == MIGRATION_BLOCKED ||
		   (census->next && here->first)) {
		plan->what = migrate_why_not_weft(here, arena);
	} else if (census->blocked.n) {
		plan->where = SAY("%s", survey_names_text(names, &census->blocked));
		plan->what = SAY(
			"Weft cannot choose the network of new pods on %s; the command says why",
			plan->where);
		add_command(plan, "weftctl migrate");
	} else if (!here->kube && here->weave_peers > census->n_with_weave) {
		plan->what = SAY("Weave Net has %zu hosts, and Weft runs on only %zu of them",
				 here->weave_peers, census->n_with_weave);
		plan->then = "install Weft on the others, or stop Weave there";
		add_command(plan, "weave status peers");
	} else if (census->next && here->weave_runs && !here->weave_has_address) {
		plan->what = "Weave's bridge has no address, so Weft's pods cannot reach Weave's";
		plan->where = "every node";
		if (here->kube)
			plan->then = "wait until Weave's pod on this node is ready";
		else
			add_command(plan, "weave expose");
	}
	return plan->what != NULL;
}

/* A node chooses its name, and root pastes our commands. */
static void plan_move(const struct migrate_facts *facts, const struct census *census,
		      struct plan *plan, struct arena *arena)
{
	const char *name = cure_is_plain(census->next->name) ? census->next->name : "NODE";
	const char *verb = facts->accepted ? "weftctl migrate switch --yes"
					   : "weftctl migrate switch";
	bool switched = census->next->weave_stage == MIGRATION_SWITCHED;

	plan->step = PLAN_MOVE;
	plan->node = census->next->name;
	plan->what = SAY(switched ? "recreate Weave's last pods on %s" : "move %s", plan->node);
	if (!facts->here.kube) {
		plan->where = plan->node;
		plan->then = SAY("recreate the pods of %s, one after the other", plan->node);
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
		add_command(plan, "kubectl -n weft rollout status daemonset/weft");
	add_command(plan, SAY("kubectl drain %s --ignore-daemonsets", name));
	if (!switched)
		add_command(plan, SAY("kubectl -n weft exec -c weftd $(kubectl -n weft get pod -o "
				      "name --field-selector spec.nodeName=%s) -- %s",
				      name, verb));
	add_command(plan, SAY("kubectl delete pod -A --field-selector "
			      "spec.nodeName=%s,spec.hostNetwork=false",
			      name));
	add_command(plan, SAY("kubectl uncordon %s", name));
}

static void plan_remove(const struct migrate_facts *facts, struct plan *plan)
{
	plan->step = PLAN_REMOVE;
	plan->what = "remove Weave Net, which has no pod any more";
	if (!facts->here.kube) {
		plan->where = "every node";
		if (!facts->here.weave_peers)
			plan->cautions[plan->n_cautions++] =
				"hosts without Weft are not listed. Where Weave Net still runs, "
				"look for them with 'weave status peers' first";
		if (facts->here.weave_runs)
			add_command(plan, "weave stop");
		add_command(plan, "weftd --clean=weave");
		return;
	}
	plan->where = KUBECTL ", in the directory of weft.yaml";
	add_command(plan, "kubectl -n weft rollout status daemonset/weft");
	add_command(plan, "kubectl -n kube-system delete daemonset weave-net --ignore-not-found "
			  "--cascade=foreground");
	add_command(plan, "kubectl apply -f clean-weave.yaml");
	add_command(plan, "kubectl -n weft-clean rollout status daemonset/weft-clean");
	add_command(plan, "kubectl delete -f clean-weave.yaml");
}

struct plan migrate_plan(const struct migrate_facts *facts, struct arena *arena)
{
	struct census census = count_nodes(facts->survey);
	const struct finding *proxy = &facts->here.proxy;
	struct plan plan = { 0 };

	for (size_t i = 0; i < facts->survey->n_nodes; i++)
		plan.n_moved += migrate_is_known(facts->survey->nodes[i]) &&
				!migrate_is_due(facts->survey->nodes[i]);
	if (census.next)
		add_cautions(facts, &census, &plan, arena);
	if (plan_repair(facts, &census, &plan, arena))
		return plan;
	if (census.next && proxy->command && !facts->accepted) {
		plan.step = PLAN_PROXY;
		plan.what = SAY("%s: %s", proxy->fact, proxy->effect);
		plan.where = KUBECTL;
		plan.then = "the command is for kubeadm. To go on without it, run 'weftctl migrate "
			    "--yes'";
		add_command(&plan, proxy->command);
	} else if (plan.n_cautions && !census.n_begun && !facts->accepted) {
		plan.step = PLAN_ACCEPT;
		plan.what = "read the cautions; if you accept them, ask again with --yes";
		add_command(&plan, "weftctl migrate --yes");
	} else if (census.next) {
		plan_move(facts, &census, &plan, arena);
	} else if (census.n_with_weave) {
		plan_remove(facts, &plan);
	} else {
		plan.step = PLAN_DONE;
		plan.what = "nothing: no node uses Weave Net";
		plan.where = NULL;
	}
	return plan;
}
