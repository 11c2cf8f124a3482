/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when policies take effect on this node's pods, and emits the filter (policy.md 5). A new
 * pod is filtered from its first packet. A pod that is already running when the agent starts, or
 * when the first policy arrives, is "kept" as it is until all inputs are known. Rules built from
 * partial information could break connections that the policies allow.
 *
 * If this node has enforced policies before, a kept pod is held: it retains the chains that it has
 * in the kernel. Otherwise it is "open", and no policy applies to it.
 *
 * core.c, pod/lifecycle.c and labels.c call this module. status/report_policy.c reports what it is
 * waiting for.
 *
 * The filter's inputs are the policies, the labels of local pods, and the other nodes' endpoint
 * slices.
 */
#include "core/policy/private.h"

#include "base/vec.h"

static bool has_begun(const struct policy_ctx *ctx)
{
	return ctx->store.log.enforces;
}

static bool has_policies(const struct policy_ctx *ctx)
{
	return acl_count(ctx->policies, OBJECT_POLICY) > 0;
}

static bool labels_are_known(const struct policy_ctx *ctx)
{
	return !ctx->settings->k8s || ctx->labelling.whole;
}

/* ---- deciding whether a new pod may start */

static bool awaits_first_slices(const struct policy_ctx *ctx)
{
	return enforce_has_work(ctx) && !has_begun(ctx) && slices_are_arriving(ctx);
}

bool enforce_admits(const struct policy_ctx *ctx, bool at_once, struct answer *ret_why)
{
	if (at_once && RULE(first_policy_refuses, awaits_first_slices(ctx))) {
		answer_set(ret_why, ANSWER_TRY_LATER, "retry in a few seconds",
			   "the network policies are waiting for the pod list of %s",
			   slices_missing(ctx));
		return false;
	}
	if (ctx->settings->policy_off || GUARD(policies_before_pods, policy_store_is_usable(ctx)))
		return true;
	if (ctx->settings->k8s)
		answer_set(ret_why, ANSWER_TRY_LATER,
			   "read the log of weft-kube, which runs beside this agent",
			   "the network policies have not come from the API server yet");
	else
		answer_set(ret_why, ANSWER_TRY_LATER, "run 'weftctl policy apply FILE' again",
			   "this node has lost its network policies");
	return false;
}

bool enforce_has_work(const struct policy_ctx *ctx)
{
	return !ctx->settings->policy_off && has_policies(ctx);
}

/* ---- passing local pods to the filter and to our endpoint slices */

const char *enforce_namespace_in(struct policy_ctx *ctx, const char *name)
{
	const char *slash = strchr(name, '/');

	return slash ? out_text(ctx->out, "%.*s", (int)(slash - name), name) : "";
}

/* Adds the pod's multicast groups to its identity as labels, which is how other nodes learn them.
 * Returns NULL if the identity would be too large. */
static const struct held_identity *hold_with_groups(struct policy_ctx *ctx, const struct pod *pod,
						    const struct held_identity *plain)
{
	SCOPED_ARENA(arena);
	struct pod_identity identity = *identity_unpack(plain, &arena);
	size_t n = identity.labels.n;
	struct label *labels = arena_array(&arena, n + pod->n_groups, sizeof(*labels));

	for (size_t i = 0; i < n; i++)
		labels[i] = identity.labels.items[i];
	for (size_t i = 0; i < pod->n_groups; i++)
		labels[n++] = (struct label){ arena_printf(&arena, LABEL_GROUP "%s",
							   text_ip4(TEXT_BUF(IP4),
								    pod->groups[i].address)),
					      "" };
	identity.labels = (struct labels){ n, labels };
	return identity_hold(ctx->policies, identity_pack(&identity, &arena));
}

/*
 * Announces the pod to other nodes in our endpoint slice. If its labels are unknown, we announce an
 * identity with only its namespace.
 *
 * A pod that predates this agent process is an exception, because other nodes may still have its
 * real labels. An identity without labels would overwrite their copy, and their policies would stop
 * allowing the pod's traffic. We therefore announce no identity for it until the API server has
 * listed our pods.
 */
static void put_on_slice(struct policy_ctx *ctx, const struct pod *pod,
			 const struct local_pod *local)
{
	const struct held_identity *instead = NULL;

	if (!local->identity && (!pod->earlier || labels_are_known(ctx)))
		instead = identity_hold_unlabelled(ctx->policies, local->ns);
	else if (local->identity && pod->n_groups > 0)
		instead = hold_with_groups(ctx, pod, local->identity);
	slices_set_own(ctx, pod->ip, pod_title(pod), instead ?: local->identity);
	identity_release(ctx->policies, instead);
}

static void remove_pod(struct policy_ctx *ctx, const struct pod *pod)
{
	acl_remove_local(ctx->policies, pod->host_if);
	slices_set_own(ctx, pod->ip, NULL, NULL);
}

bool enforce_is_open(const struct policy_ctx *ctx, const struct pod *pod)
{
	return ctx->settings->policy_off || (pod->kept && !has_begun(ctx));
}

static void follow_pod(struct policy_ctx *ctx, const struct pod *pod)
{
	const struct held_identity *of_container = NULL;
	struct enforcing *enforcing = &ctx->enforcing;
	const char *ns = pod->identity ? pod->identity->ns : enforce_namespace_in(ctx, pod->name);
	struct local_pod local = {
		.host_if = pod->host_if, .ip = pod->ip, .ns = ns, .identity = pod->identity
	};

	if (pod->state == POD_RECORDING || pod->state == POD_FREEING)
		return;
	/* This node has lost the pod's block, so the address may now belong to a pod on another
	 * node. Remove our pod from the filter and the slice, or that pod would inherit its
	 * permissions. */
	if (!ipam_may_own(ctx->ipam, pod->ip)) {
		remove_pod(ctx, pod);
		return;
	}
	if (pod->kept)
		enforcing->keeps = true;
	local.open = enforce_is_open(ctx, pod);
	/* A kept pod is open if we have no record of enforcing policies. If policies exist, though,
	 * the previous agent may have installed chains and died before recording that. Hold the pod
	 * too, so that we do not remove those chains and leave it unprotected. */
	local.held = pod->kept && (!local.open || enforce_has_work(ctx));
	if (containers_include(pod) && !pod_is_client(pod))
		local.identity = of_container = containers_hold_identity(ctx, pod);
	acl_set_local(ctx->policies, &local);
	put_on_slice(ctx, pod, &local);
	identity_release(ctx->policies, of_container);
}

static void follow_siblings(struct policy_ctx *ctx, const struct pod *pod)
{
	if (!containers_include(pod))
		return;
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		const struct pod *other = ctx->ipam->pods.items[i];

		if (other != pod && containers_are_same(pod, other))
			follow_pod(ctx, other);
	}
}

void enforce_pod(struct policy_ctx *ctx, struct pod *pod)
{
	follow_pod(ctx, pod);
	follow_siblings(ctx, pod);
}

void enforce_pod_gone(struct policy_ctx *ctx, const struct pod *pod)
{
	remove_pod(ctx, pod);
	follow_siblings(ctx, pod);
}

void enforce_all_pods(struct policy_ctx *ctx)
{
	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		follow_pod(ctx, ctx->ipam->pods.items[i]);
}

void enforce_start(struct policy_ctx *ctx)
{
	ctx->enforcing.slices_until = instant_never();
	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		ctx->ipam->pods.items[i]->kept = RULE(kept_at_start, !ctx->settings->policy_off);
}

/* ---- giving kept pods their new rules once all inputs are known */

/* Returns which of the filter's inputs is missing, apart from slices, or NULL. A node that has
 * enforced policies before has saved its pods' labels in /run, so it need not wait for the API
 * server to list its pods. */
static const char *missing_fact(const struct policy_ctx *ctx)
{
	if (!has_begun(ctx) && ctx->view->version == 0)
		return "the cluster's ledger has not arrived";
	if (!policy_store_is_fresh(ctx))
		return ctx->settings->k8s
			       ? "policies and namespaces have not come from the API server"
			       : "this node has lost its policies";
	return has_begun(ctx) || labels_are_known(ctx)
		       ? NULL
		       : "this node's pods have not come from the API server";
}

const char *enforce_obstacle(struct policy_ctx *ctx)
{
	const char *node;

	if (ctx->settings->policy_off)
		return "weftd runs with --policy=off";
	if (!ctx->enforcing.keeps)
		return NULL;
	if (missing_fact(ctx))
		return missing_fact(ctx);
	node = slices_missing(ctx);
	return node ? out_text(ctx->out, "the pods of %s are not known", node)
		    : "the labels of some of this node's pods are not known";
}

static void release_pods(struct policy_ctx *ctx)
{
	bool all = labels_are_known(ctx) || !has_policies(ctx);

	ctx->enforcing.keeps = false;
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		struct pod *pod = ctx->ipam->pods.items[i];

		if (pod->kept && (all || pod->identity)) {
			pod->kept = false;
			enforce_pod(ctx, pod);
		}
		if (pod->kept)
			ctx->enforcing.keeps = true;
	}
}

/* Returns true if some pods are still kept, and all inputs except perhaps the slices are known. It
 * is false on a node that has no policies and was not enforcing any, where the pods would be
 * unfiltered either way. */
static bool may_release(const struct policy_ctx *ctx)
{
	return ctx->enforcing.keeps && !instant_is_never(ctx->enforcing.slices_until) &&
	       (has_begun(ctx) || has_policies(ctx));
}

static void look_at_kept(struct policy_ctx *ctx)
{
	struct enforcing *enforcing = &ctx->enforcing;
	bool late = instant_reached(ctx->out->now, enforcing->slices_until);
	const char *node;

	if (!may_release(ctx))
		return;
	node = has_policies(ctx) && !enforcing->slices_over ? slices_unknown(ctx) : NULL;
	if (node && RULE(wait_for_slices, slices_missing(ctx) && !late))
		return;
	if (node)
		out_log(ctx->out, TRACE_WARN,
			"the pods of %s are not known after %d s -> enforcing policies without "
			"them",
			node, ENFORCE_SLICES_MS / 1000);
	else if (!enforcing->slices_over && has_policies(ctx))
		out_log(ctx->out, TRACE_INFO,
			"policies and all pods are known -> enforced for running pods");
	enforcing->slices_over = true;
	release_pods(ctx);
}

/* ---- work after each event */

static bool knows_all_facts(struct policy_ctx *ctx)
{
	if (!has_begun(ctx) && ctx->view->version == 0)
		return false;
	return !awaits_first_slices(ctx) && policy_store_is_usable(ctx);
}

/* Saves whether this node enforces policies. After a restart, this tells the agent whether running
 * pods have rules that it must preserve. */
static void note_begun(struct policy_ctx *ctx)
{
	const struct enforcing *enforcing = &ctx->enforcing;

	if (ctx->settings->policy_off)
		policy_store_log_enforces(ctx, false);
	else if (knows_all_facts(ctx) && !enforcing->keeps)
		policy_store_log_enforces(ctx, has_policies(ctx));
}

/* Handles the arrival of the first policy, or the removal of the last. When the first arrives, we
 * may not have the other nodes' slices yet, and rules built without them would block peers that the
 * policy allows. Running pods therefore stay unfiltered while we wait for the slices. */
static void follow_first_policy(struct policy_ctx *ctx)
{
	struct enforcing *enforcing = &ctx->enforcing;

	enforcing->had_work = enforce_has_work(ctx);
	if (enforcing->had_work && !has_begun(ctx) &&
	    RULE(first_policy_waits, slices_missing(ctx))) {
		enforcing->slices_until = instant_never();
		enforcing->slices_over = false;
		for (size_t i = 0; i < ctx->ipam->pods.n; i++)
			if (ctx->ipam->pods.items[i]->state == POD_UP)
				ctx->ipam->pods.items[i]->kept = true;
	}
	enforce_all_pods(ctx);
}

void enforce_run(struct policy_ctx *ctx)
{
	struct enforcing *enforcing = &ctx->enforcing;

	if (enforcing->had_work != enforce_has_work(ctx))
		follow_first_policy(ctx);
	if (ctx->route->forwarding.node_changed || ctx->route->forwarding.blocks_changed)
		/* The change may be an unrecorded pod found in the kernel, which needs rules, or a
		 * lost block, whose pods must leave the filter. Recheck every pod. */
		enforce_all_pods(ctx);
	if (!ctx->settings->policy_off && instant_is_never(enforcing->slices_until) &&
	    !missing_fact(ctx))
		enforcing->slices_until = instant_add_ms(ctx->out->now, ENFORCE_SLICES_MS);
	look_at_kept(ctx);
	note_begun(ctx);
	policy_store_log_run(ctx);
}

struct instant enforce_deadline(const struct policy_ctx *ctx)
{
	const struct enforcing *enforcing = &ctx->enforcing;
	bool looks = may_release(ctx) && !enforcing->slices_over;

	return instant_min(instant_min(policy_store_log_deadline(ctx), acl_deadline(ctx->policies)),
			   looks ? enforcing->slices_until : instant_never());
}

static bool has_isolated_pod(const struct policy_ctx *ctx)
{
	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		if (!ipam_may_own(ctx->ipam, ctx->ipam->pods.items[i]->ip))
			return true;
	return false;
}

void enforce_emit(struct policy_ctx *ctx)
{
	struct filter *filter;

	/* Passing the time makes core/acl limit how often it recompiles an expensive namespace. We
	 * do so only in Kubernetes, where an untrusted tenant could otherwise keep the agent busy
	 * by changing policies. */
	if (ctx->settings->k8s)
		acl_set_time(ctx->policies, ctx->out->now);
	if (!ctx->node->started || !acl_changed(ctx->policies))
		return;
	ctx->enforcing.n_filters++;
	filter = out_alloc(ctx->out, sizeof(*filter));
	acl_export(ctx->policies, &ctx->out->arena, filter);
	/* An isolated pod has left the filter, but loses its routes only later. The filter closes a
	 * pod that it does not know, so it must stay even if that was its last one. */
	filter->needed = filter->needed || has_isolated_pod(ctx);
	out_add(ctx->out, ACTION_FILTER)->filter = filter;
	STEP(filter_before_wire, out_advance_before_attach(ctx->out));
}
