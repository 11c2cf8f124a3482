/* SPDX-License-Identifier: Apache-2.0 */
#include "core/policy/enforce.h"

#include "base/vec.h"
#include "core/node/node.h"
#include "core/node/reply.h"
#include "core/policy/endpoints.h"
#include "core/policy/labels.h"
#include "core/policy/store.h"

static bool has_begun(const struct core *core)
{
	return core->catalog->log.enforces;
}

static bool has_policies(const struct core *core)
{
	return policies_count(core->policies, OBJECT_POLICY) > 0;
}

static bool labels_are_known(const struct core *core)
{
	return !core->settings.platform || core->labelling->whole;
}

/* ---- new pods */

bool enforce_admits(const struct core *core, struct answer *ret_why)
{
	if (core->settings.policy_off || GUARD(policies_before_pods, catalog_is_usable(core)))
		return true;
	if (core->settings.platform)
		answer_say(ret_why, ANSWER_TRY_LATER,
			   "read the log of weft-kube, which runs beside this agent",
			   "the network policies have not come from the API server yet");
	else
		answer_say(ret_why, ANSWER_TRY_LATER, "run 'weftctl policy load FILE' again",
			   "this node has lost its network policies");
	return false;
}

bool enforce_has_work(const struct core *core)
{
	return !core->settings.policy_off && has_policies(core);
}

/* ---- the facts about own pods */

const char *enforce_namespace_in(struct core *core, const char *name)
{
	const char *slash = strchr(name, '/');

	return slash ? out_text(&core->out, "%.*s", (int)(slash - name), name) : "";
}

/* Of a pod from before the start, other nodes may know more than its namespace. */
static void put_on_sheet(struct core *core, const struct pod *pod, const char *ns)
{
	const struct held_kind *unlabelled = NULL;

	if (!pod->kind && (!pod->earlier || labels_are_known(core)))
		unlabelled = kind_hold_unlabelled(core->policies, ns);
	sheets_set_own(core, pod->ip, pod->name[0] ? pod->name : pod->container_id,
		       pod->kind ? pod->kind : unlabelled);
	kind_release(core->policies, unlabelled);
}

bool enforce_is_open(const struct core *core, const struct pod *pod)
{
	return core->settings.policy_off || (pod->kept && !has_begun(core));
}

void enforce_pod(struct core *core, struct pod *pod)
{
	struct enforcing *enforcing = core->enforcing;
	const char *ns = pod->kind ? pod->kind->ns : enforce_namespace_in(core, pod->name);
	struct local_pod local = { pod->host_if, pod->ip, ns, pod->kind };

	if (pod->state == POD_RECORDING || pod->state == POD_FREEING)
		return;
	/* The address may be another node's by now, and its pod must not get this one's rights. */
	if (!core_may_own(core, pod->ip) && !core->settings.keep_lost) {
		enforce_pod_gone(core, pod);
		return;
	}
	enforcing->keeps |= pod->kept;
	local.open = enforce_is_open(core, pod);
	/* Also an open one: the last process may have given it a chain before it noted that. */
	local.held = pod->kept && (!local.open || enforce_has_work(core));
	policies_set_local(core->policies, &local);
	put_on_sheet(core, pod, local.ns);
}

void enforce_pod_gone(struct core *core, const struct pod *pod)
{
	policies_remove_local(core->policies, pod->host_if);
	sheets_set_own(core, pod->ip, NULL, NULL);
}

void enforce_all_pods(struct core *core)
{
	for (size_t i = 0; i < core->pods.n; i++)
		enforce_pod(core, core->pods.items[i]);
}

void enforce_start(struct core *core)
{
	struct enforcing *enforcing = core->enforcing;

	enforcing->sheets_until = instant_never();
	for (size_t i = 0; i < core->pods.n; i++)
		core->pods.items[i]->kept = !core->settings.policy_off && !MUTANT(no_hold);
}

/* ---- kept pods */

/* NULL: only sheets may be missing. A node that has begun has its pods' kinds in /run, so a list
 * of pods that never comes does not keep it from following the policies. */
static const char *missing_fact(const struct core *core)
{
	if (!has_begun(core) && core->view.version == 0)
		return "the cluster's ledger has not arrived";
	if (!catalog_is_fresh(core))
		return core->settings.platform
			       ? "policies and namespaces have not come from the API server"
			       : "this node has lost its policies";
	return has_begun(core) || labels_are_known(core)
		       ? NULL
		       : "this node's pods have not come from the API server";
}

const char *enforce_obstacle(struct core *core)
{
	const char *node;

	if (core->settings.policy_off)
		return "weftd runs with --policy=off";
	if (!core->enforcing->keeps)
		return NULL;
	if (missing_fact(core))
		return missing_fact(core);
	node = sheets_missing(core);
	return node ? out_text(&core->out, "the pods of %s are not known", node)
		    : "the labels of some of this node's pods are not known";
}

static void release_pods(struct core *core)
{
	bool all = labels_are_known(core) || !has_policies(core);

	core->enforcing->keeps = false;
	for (size_t i = 0; i < core->pods.n; i++) {
		struct pod *pod = core->pods.items[i];

		if (pod->kept && (all || pod->kind)) {
			pod->kept = false;
			enforce_pod(core, pod);
		}
		core->enforcing->keeps |= pod->kept;
	}
}

/* Without policies a kept pod is as open as a judged one, so nothing is worth a look. */
static bool may_release(const struct core *core)
{
	return core->enforcing->keeps && !instant_is_never(core->enforcing->sheets_until) &&
	       (has_begun(core) || has_policies(core));
}

/* Each look reads all blocks, so not each step has one. */
static void look_at_kept(struct core *core)
{
	struct enforcing *enforcing = core->enforcing;
	bool late = instant_reached(core->out.now, enforcing->sheets_until);
	const char *node;

	if (!may_release(core) || !instant_reached(core->out.now, enforcing->look_at))
		return;
	enforcing->look_at = instant_add_ms(core->out.now, ENFORCE_LOOK_MS);
	node = has_policies(core) && !enforcing->sheets_over ? sheets_missing(core) : NULL;
	if (node && !late && !MUTANT(no_wait_for_sheets))
		return;
	if (node)
		out_trace(&core->out, TRACE_WARN,
			  "the pods of %s are not known after %d s -> policies act without them",
			  node, ENFORCE_SHEETS_MS / 1000);
	else if (!enforcing->sheets_over && has_policies(core))
		out_trace(&core->out, TRACE_INFO,
			  "policies and all pods are known -> enforced for running pods");
	enforcing->sheets_over = true;
	release_pods(core);
}

/* ---- each step */

/* It says whether the next process should hold the pods that it finds. */
static void note_begun(struct core *core)
{
	const struct enforcing *enforcing = core->enforcing;

	if (core->settings.policy_off)
		catalog_log_enforces(core, false);
	else if ((has_begun(core) || core->view.version > 0) && !enforcing->keeps &&
		 catalog_is_usable(core))
		catalog_log_enforces(core, has_policies(core));
}

void enforce_run(struct core *core)
{
	struct enforcing *enforcing = core->enforcing;

	if (core->forwarding.node_changed || core->forwarding.blocks_changed)
		enforce_all_pods(core); /* one may have been adopted, or have lost its block */
	if (!core->settings.policy_off && instant_is_never(enforcing->sheets_until) &&
	    !missing_fact(core))
		enforcing->sheets_until = instant_add_ms(core->out.now, ENFORCE_SHEETS_MS);
	look_at_kept(core);
	note_begun(core);
	catalog_log_run(core);
}

struct instant enforce_deadline(const struct core *core)
{
	const struct enforcing *enforcing = core->enforcing;
	bool looks = may_release(core) && (!enforcing->sheets_over || labels_are_known(core));

	return instant_min(catalog_log_deadline(core),
			   looks ? enforcing->look_at : instant_never());
}

void enforce_emit(struct core *core)
{
	struct actions *actions = &core->out.actions;
	struct filter *filter;
	size_t at = 0;

	if (!core->started || !policies_changed(core->policies))
		return;
	filter = out_alloc(&core->out, sizeof(*filter));
	policies_lend(core->policies, &core->out.arena, filter);
	while (at < actions->n && GUARD(filter_before_wire, actions->items[at].type != ACTION_WIRE))
		at++;
	*VEC_INSERT(actions->items, actions->n, actions->cap, at) =
		(struct action){ .type = ACTION_FILTER, .filter = filter };
}
