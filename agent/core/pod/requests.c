/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles CNI's ADD, CHECK and DEL: decides whether a request must wait, and what the answer is.
 * Every request gets exactly one answer. An ADD waits at most five seconds (POD_WAIT_MS), and only
 * for a new block, for the end of an address's quarantine, or for network policy data. After a
 * boot, it also waits until the node has checked its identity (POD_BOOT_WAIT_MS).
 */
#include "core/pod/private.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"

void pod_requests_done(struct pod_requests *requests)
{
	for (size_t i = 0; i < requests->n_pending_adds; i++)
		pod_caps_free(&requests->pending_add[i].request.pod.caps);
	for (size_t i = 0; i < requests->n_waiting; i++)
		pod_caps_free(&requests->waiting[i].pod.caps);
	free(requests->pending_add);
	free(requests->waiting);
	*requests = (struct pod_requests){ 0 };
}

/* A queued request outlives the current step, so it needs its own copy of the CNI capabilities. */
static struct request hold_request(const struct request *request)
{
	struct request held = *request;

	held.pod.caps = pod_caps_copy(&request->pod.caps);
	return held;
}

/* Moves the request's capabilities into the step's arena, so the caller need not free them. */
static struct request release_request(struct pod_ctx *ctx, struct request *held)
{
	struct request request = *held;

	request.pod.caps = pod_caps_copy_into(&ctx->out->arena, &held->pod.caps);
	pod_caps_free(&held->pod.caps);
	return request;
}

static struct request remove_pending_add(struct pod_ctx *ctx, size_t at)
{
	struct pod_requests *all = &ctx->pod_requests;
	struct request request = release_request(ctx, &all->pending_add[at].request);

	VEC_REMOVE(all->pending_add, all->n_pending_adds, at);
	return request;
}

/* ---- requests that must wait for another operation on the same pod */

static bool is_for(const struct request *request, const struct pod *pod)
{
	return strcmp(request->pod.container_id, pod->container_id) == 0 &&
	       strcmp(request->pod.ifname, pod->ifname) == 0;
}

static void wait_on(struct pod_ctx *ctx, const struct pod *pod, const struct request *request)
{
	struct pod_requests *all = &ctx->pod_requests;
	size_t n = 0;

	for (size_t i = 0; i < all->n_waiting; i++)
		n += is_for(&all->waiting[i], pod);
	if (n == POD_WAITERS_MAX) {
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER,
			      "send one request at a time",
			      "%d requests for this pod are waiting already", POD_WAITERS_MAX);
		return;
	}
	*VEC_PUSH(all->waiting, all->n_waiting, all->cap_waiting) = hold_request(request);
}

static size_t take_waiting(struct pod_ctx *ctx, const struct pod *pod,
			   struct request ret[static POD_WAITERS_MAX])
{
	struct pod_requests *all = &ctx->pod_requests;
	size_t n = 0, kept = 0;

	for (size_t i = 0; i < all->n_waiting; i++) {
		if (is_for(&all->waiting[i], pod))
			ret[n++] = release_request(ctx, &all->waiting[i]);
		else
			all->waiting[kept++] = all->waiting[i];
	}
	all->n_waiting = kept;
	return n;
}

void pod_requests_refuse_waiting(struct pod_ctx *ctx, const struct pod *pod, const char *why)
{
	struct request waiting[POD_WAITERS_MAX];
	size_t n = take_waiting(ctx, pod, waiting);

	for (size_t i = 0; i < n; i++)
		answer_refuse(ctx->node, waiting[i].client, ANSWER_FAILED, "the runtime will retry",
			      "%s", why);
}

void pod_requests_wake(struct pod_ctx *ctx, struct pod *pod, bool gone)
{
	struct request awake[POD_WAITERS_MAX];
	size_t n = take_waiting(ctx, pod, awake);

	if (gone)
		pods_remove(&ctx->ipam->pods, pod);
	for (size_t i = 0; i < n; i++) {
		if (awake[i].type == REQUEST_ADD)
			pod_requests_add(ctx, &awake[i]);
		else
			pod_requests_del(ctx, &awake[i]);
	}
}

/* ---- ADD: checking readiness and assigning an address */

static const char *no_further_block(const struct pod_ctx *ctx, char text[static TEXT_LEN_MAX + 1])
{
	if (ctx->ipam->blocks.n >= ledger_max_blocks(ctx->view))
		return answer_format_block_limit(ctx->node, text);
	if (ledger_is_full(ctx->view) && ctx->ipam->session.state == SESSION_ATTACHED)
		return "the range is full; unused blocks come back within 2 minutes, or see "
		       "'weftctl range --help'";
	if (!node_in_cluster(ctx->node))
		return "no cluster found yet";
	if (ctx->view->version == 0 && !ctx->ipam->session.why[0])
		return "no connected peer has the ledger";
	return ctx->ipam->session.why[0] ? ctx->ipam->session.why
					 : "the leader has not granted one yet";
}

static void explain_no_address(const struct pod_ctx *ctx, struct answer *ret)
{
	struct blocks_counts counts = blocks_count(&ctx->ipam->blocks);
	char text[TEXT_LEN_MAX + 1];
	const char *why = no_further_block(ctx, text);

	if (session_obstacle(ctx->ipam))
		answer_set(ret, ANSWER_TRY_LATER, "run 'weftctl status' on this node",
			   "this node is not assigning new addresses: %s",
			   session_obstacle(ctx->ipam));
	else if (ctx->ipam->session.state == SESSION_LEFT)
		answer_set(ret, ANSWER_TRY_LATER, "run 'weftctl status' on this node", "%s", why);
	else if (ctx->ipam->session.leave_wanted)
		answer_set(ret, ANSWER_TRY_LATER, "'weftctl leave' shows what it is waiting for",
			   "this node is leaving the cluster, and accepts no new pods");
	else if (counts.confirmed == 0)
		answer_set(ret, ANSWER_TRY_LATER,
			   "run 'weftctl status' on this node to see what it is waiting for",
			   "this node has no block of addresses yet: %s", why);
	else
		answer_set(ret, ANSWER_TRY_LATER,
			   "run 'weftctl ipam' to see which node owns how much",
			   "no free address: %u in use and %u quarantined of %u in %u block%s; no "
			   "further block: %s",
			   counts.used, counts.quarantined, counts.size, counts.confirmed,
			   plural(counts.confirmed), why);
}

static void explain_no_underlay(const struct pod_ctx *ctx, struct answer *ret)
{
	answer_set(ret, ANSWER_TRY_LATER,
		   "a pod would reach only this node; the agent retries by itself",
		   "this node has no address that other nodes can reach: %s",
		   ctx->node->underlay.text);
}

/* Returns false if an ADD must fail at once, because waiting for an address would not help. */
static bool serves(const struct pod_ctx *ctx, struct answer *ret_why)
{
	if (ctx->node->stopping)
		answer_set(ret_why, ANSWER_TRY_LATER, "retry once it is running again",
			   "the agent is stopping");
	else if (ctx->settings->gossip_only)
		answer_set(ret_why, ANSWER_FAILED, "start weftd without this flag",
			   "weftd runs with --data-plane=off: this node serves no pods");
	else if (!ctx->node->underlay.have && ctx->node->last_mtu == 0)
		explain_no_underlay(ctx, ret_why);
	else if (k8s_is_another(ctx->node))
		answer_set(
			ret_why, ANSWER_TRY_LATER, "run 'weftctl status' on this node for more",
			"%s belongs to a different cluster than this node, and the same addresses "
			"may be in use there",
			ctx->settings->etcd ? "etcd" : "the ConfigMap");
	else if (ctx->node->id_state == ID_DUPLICATE)
		explain_no_address(ctx, ret_why);
	else if (ctx->ipam->pods.n >= PODS_MAX)
		answer_set(ret_why, ANSWER_TRY_LATER, "delete some of them",
			   "%d pods are attached here, which is the limit", PODS_MAX);
	else
		return true;
	return false;
}

static bool has_family(const struct pod_ctx *ctx, struct answer *ret_why)
{
	if (!ctx->settings->ipv6_only || !prefix48_is_none(ipv6_for_new_pod(ctx->ipam)))
		return true;
	answer_set(ret_why, ANSWER_TRY_LATER, "run 'weftctl status' on this node to see why",
		   "pods get only IPv6, which does not work on this node");
	ret_why->cause = FAULT_NO_IPV6;
	return false;
}

/* Whether one more ADD can get an address before it times out. Quarantined addresses count, because
 * their quarantine is shortened when no other address is free. */
static bool has_address(const struct pod_ctx *ctx)
{
	struct blocks_counts counts = blocks_count(&ctx->ipam->blocks);

	return !ctx->ipam->session.leave_wanted &&
	       counts.free + counts.quarantined > ctx->pod_requests.n_pending_adds;
}

_Static_assert((int)QUARANTINE_MIN_MS <= (int)POD_WAIT_MS, "an ADD can wait out a quarantine");

/* Whether this node is likely to get another block while an ADD waits. */
static bool block_may_come(const struct pod_ctx *ctx)
{
	const struct session *session = &ctx->ipam->session;

	if (ctx->node->stopping || session->leave_wanted)
		return false;
	if (session->state == SESSION_DENIED || session->state == SESSION_LEFT)
		return false;
	return ctx->ipam->blocks.n < ledger_max_blocks(ctx->view) ||
	       blocks_count(&ctx->ipam->blocks).confirmed < ctx->ipam->blocks.n;
}

/* During a burst of ADDs, the addresses run out briefly until the next block arrives. We stay ready
 * meanwhile, or the runtime would report the whole node as NotReady. */
static bool awaits_block(const struct pod_ctx *ctx)
{
	const struct pod_requests *requests = &ctx->pod_requests;
	bool ran_short_lately = requests->short_with > 0 &&
				instant_diff_ms(ctx->out->now, requests->short_since) < POD_WAIT_MS;

	if (ctx->ipam->session.state != SESSION_ATTACHED || !ran_short_lately)
		return false;
	return block_may_come(ctx) && !ledger_is_full(ctx->view);
}

bool pod_requests_ready(const struct pod_ctx *ctx, struct answer *ret_why)
{
	ret_why->cause = FAULT_NONE;
	if (!serves(ctx, ret_why)) {
		ret_why->cause = ctx->node->underlay.have ? FAULT_NONE : FAULT_NO_UNDERLAY;
	} else if (!ctx->node->underlay.have) {
		/* We report "not ready", so that a scheduler prefers other nodes, but still attach
		 * pods. As on a bridge, they reach each other until the address arrives. */
		explain_no_underlay(ctx, ret_why);
		ret_why->cause = FAULT_NO_UNDERLAY;
	} else if (ctx->node->runtime_error[0]) {
		answer_set(ret_why, ANSWER_TRY_LATER,
			   "the runtime sends no ADD until this is fixed", "%s",
			   ctx->node->runtime_error);
		ret_why->cause = FAULT_CNI_PROGRAM;
	} else if (ctx->node->kernel.no_table[0]) {
		answer_set(ret_why, ANSWER_TRY_LATER,
			   "Weft needs Linux 5.10 or later; the agent retries by itself",
			   "Weft's nftables rules are not installed: %s",
			   ctx->node->kernel.no_table);
	} else if (ctx->node->kernel.no_tunnel) {
		answer_set(ret_why, ANSWER_TRY_LATER, "fix this; the agent retries by itself",
			   "there is no tunnel to other nodes: %s", ctx->node->kernel.text);
		ret_why->cause = ctx->node->kernel.cause;
	} else if (wg_cut_off(&ctx->route->wg)) {
		/* This node must encrypt but WireGuard does not work, so its traffic is blocked.
		 * Reporting "not ready" halts a rolling update to --encrypt=all here, before it
		 * cuts off the remaining nodes too. */
		answer_set(ret_why, ANSWER_TRY_LATER, "fix this; the agent retries by itself",
			   "this node must encrypt, and cannot: %s",
			   ctx->route->wg.trouble ? wg_trouble_text(ctx->route)
						  : "its device is not up yet");
		ret_why->cause = FAULT_NO_WIREGUARD;
	} else if (ctx->node->trouble[0] && ctx->node->failed_store == STORE_PODS) {
		/* The last write of a pod's record failed. We report "not ready" but still attempt
		 * ADDs, and the first that is recorded clears the error. */
		answer_set(ret_why, ANSWER_IO, "check the agent's --run directory", "%s",
			   ctx->node->trouble);
	} else if ((has_address(ctx) || awaits_block(ctx)) && !ctx->ipam->blocks.paused) {
		return has_family(ctx, ret_why) && ctx->hooks->admits(ctx->top, false, ret_why);
	} else {
		explain_no_address(ctx, ret_why);
		ret_why->cause = blocks_count(&ctx->ipam->blocks).confirmed ? FAULT_NO_ADDRESS
									    : FAULT_NONE;
	}
	return false;
}

static bool is_hopeless(const struct pod_ctx *ctx, const struct request *request)
{
	struct answer why;

	return request->pod.ip && !static_ip_may_come(ctx, request->pod.ip, &why);
}

static void refuse_no_address(struct pod_ctx *ctx, const struct request *request)
{
	uint32_t ip = request->pod.ip;
	char text[TEXT_LEN_MAX + 1];
	struct answer why;

	if (has_address(ctx) && !ctx->hooks->admits(ctx->top, true, &why)) {
		answer_refuse_as(ctx->node, request->client, &why);
		return;
	}
	if (!ip || ctx->ipam->blocks.paused)
		explain_no_address(ctx, &why);
	else if (serves(ctx, &why) && static_ip_may_come(ctx, ip, &why))
		answer_set(&why, ANSWER_TRY_LATER, "run 'weftctl status' on this node",
			   "this node cannot assign %s yet: %s", text_ip4(TEXT_BUF(IP4), ip),
			   blocks_of_ip(&ctx->ipam->blocks, ip) ? "its block is not ready for use"
								: no_further_block(ctx, text));
	answer_refuse_as(ctx->node, request->client, &why);
}

/* Returns true if the ADD must wait for policy data. A pod must not start before the policies are
 * known, or it would run unfiltered. It waits for its own labels only while `patient` is true.
 * Starting without them is safe, because every policy in its namespace then isolates the pod. */
static bool lacks_policy_data(const struct pod_ctx *ctx, const struct request *request,
			      bool patient)
{
	struct answer why;

	return !ctx->hooks->admits(ctx->top, true, &why) ||
	       (RULE(wait_for_labels, patient) &&
		ctx->hooks->labels_may_come(ctx->top, &request->pod));
}

static struct instant labels_deadline(const struct pending_add *pending_add)
{
	return instant_add_ms(pending_add->since, LABELS_WAIT_MS);
}

static bool take_address(struct pod_ctx *ctx, const struct request *request, uint32_t *ret_ip)
{
	uint32_t fixed = request->pod.ip;

	*ret_ip = holders_address_of(&ctx->ipam->holders, request->pod.holder);
	if ((!fixed || fixed == *ret_ip) && holders_alloc_again(ctx->ipam, *ret_ip))
		return true;
	if (!fixed)
		return holders_alloc(ctx->ipam, ret_ip);
	*ret_ip = fixed;
	return !static_ip_is_for_clients(ctx, fixed) &&
	       blocks_alloc_exact(&ctx->ipam->blocks, ctx->out->now, fixed);
}

_Static_assert(DUPLICATE_ID_ADDRESS_MS + DUPLICATE_ID_ASK_MS < POD_BOOT_WAIT_MS,
	       "an ADD can wait out the check after a boot");

static int64_t longest_wait_ms(const struct pod_ctx *ctx)
{
	bool is_checking = ctx->node->id_state == ID_TENTATIVE && ctx->ipam->blocks.n > 0;

	return is_checking ? POD_BOOT_WAIT_MS : POD_WAIT_MS;
}

static void wait_for_address(struct pod_ctx *ctx, const struct request *request)
{
	struct pod_requests *all = &ctx->pod_requests;

	if ((!has_address(ctx) && !block_may_come(ctx)) || all->n_pending_adds >= PODS_MAX ||
	    is_hopeless(ctx, request)) {
		refuse_no_address(ctx, request);
		return;
	}
	*VEC_PUSH(all->pending_add, all->n_pending_adds, all->cap_pending_adds) =
		(struct pending_add){ .request = hold_request(request),
				      .since = ctx->out->now,
				      .until =
					      instant_add_ms(ctx->out->now, longest_wait_ms(ctx)) };
}

static void add_again(struct pod_ctx *ctx, struct pod *pod, const struct request *request)
{
	/* A retry carries the same request number as the ADD that created the pod. While a pod has
	 * no veth, though, another pod can take its host ports. If that has happened, treat the
	 * retry as a new ADD, so that it has to claim the ports again. */
	bool repeated = pod->number == request->pod.number && pod->number != 0 &&
			(pod->has_veth || pod->caps.n_ports == request->pod.caps.n_ports);

	if (pod->state != POD_UP) {
		wait_on(ctx, pod, request);
	} else if (!repeated && !pod->has_veth) {
		/* This is a new ADD for a pod that we still have on record but whose veth is gone.
		 * Queue the ADD, and handle it once the old record has been freed. */
		wait_on(ctx, pod, request);
		lifecycle_detach(ctx, pod);
	} else if (!repeated) {
		answer_refuse(ctx->node, request->client, ANSWER_DUPLICATE,
			      "the runtime must send DEL before it sends ADD again",
			      "%s of this pod has an address already: %s on %s",
			      request->pod.ifname, ipv6_pod_address_text(ctx->ipam, pod),
			      pod->host_if);
	} else if (!pod->earlier && pod->has_veth) {
		lifecycle_answer(ctx, pod, request->client);
	} else {
		/* This ADD is a retry: the previous agent died before it answered. We do not know
		 * how far that agent got, so attach the pod again. */
		pod->earlier = true;
		/* After a restart, existing pods keep their old filter rules for a while (`kept`).
		 * A pod without a veth has never run, so give it fresh rules like any new pod. */
		if (!pod->has_veth)
			pod->kept = false;
		pod->client = request->client;
		lifecycle_attach(ctx, pod);
	}
}

static void add_new(struct pod_ctx *ctx, const struct request *request, uint32_t ip)
{
	const struct pod_request *asked = &request->pod;
	struct record_pod record = {
		.ip = ip,
		.prefix6 = ipv6_for_new_pod(ctx->ipam),
		.ipv6_only = ctx->settings->ipv6_only,
		.number = asked->number,
		.mtu = wg_pod_mtu(ctx->route),
		.made_at_s = asked->wall_s,
		.caps = asked->caps,
	};
	struct answer why;

	if (!has_family(ctx, &why) || !hostports_claim(ctx, asked, &why)) {
		blocks_untake(&ctx->ipam->blocks, ip);
		answer_refuse_as(ctx->node, request->client, &why);
		return;
	}
	holders_set(&ctx->ipam->holders, ip, asked->holder);
	memcpy(record.container_id, asked->container_id, sizeof(record.container_id));
	memcpy(record.ifname, asked->ifname, sizeof(record.ifname));
	memcpy(record.pod, asked->pod, sizeof(record.pod));
	memcpy(record.netns, asked->netns, sizeof(record.netns));
	ctx->hooks->add_labels(ctx->top, request, &record);
	lifecycle_record(ctx, &record, request->client);
}

void pod_requests_add(struct pod_ctx *ctx, const struct request *request)
{
	struct pod *pod =
		pods_find(&ctx->ipam->pods, request->pod.container_id, request->pod.ifname);
	struct answer why;
	uint32_t ip;

	if (pod && !ctx->node->stopping)
		add_again(ctx, pod, request);
	else if (!serves(ctx, &why) || !static_ip_ip6_fits(ctx, &request->pod, &why))
		answer_refuse_as(ctx->node, request->client, &why);
	else if (ctx->ipam->session.leave_wanted || ctx->pod_requests.n_pending_adds ||
		 lacks_policy_data(ctx, request, true) || !take_address(ctx, request, &ip))
		wait_for_address(ctx, request);
	else
		add_new(ctx, request, ip);
}

/* ---- checking and updating an attached pod */

static void answer_checked(struct pod_ctx *ctx, const struct pod *pod, uint32_t client)
{
	struct attach_pod *attach = lifecycle_describe(ctx, pod);

	if (!pod->ipv6_only && !pod_is_under(pod, ctx->ipam->ipv6.prefix))
		attach->ip6 = (struct ip){ 0 }; /* that prefix is no longer routed: skip IPv6 */
	answer_new(ctx->node, client, ANSWER_WITH_CHECK)->check = attach;
}

void pod_requests_check(struct pod_ctx *ctx, const struct request *request)
{
	const struct pod *pod =
		pods_find(&ctx->ipam->pods, request->pod.container_id, request->pod.ifname);

	if (!pod || pod->state != POD_UP || !pod->has_veth)
		answer_refuse(ctx->node, request->client, ANSWER_FAILED, "recreate the pod",
			      "%s of this pod is not attached", request->pod.ifname);
	else if (!ipam_may_own(ctx->ipam, pod->ip))
		answer_refuse(ctx->node, request->client, ANSWER_FAILED, "recreate the pod",
			      "this node has lost the block of %s",
			      ipv6_pod_address_text(ctx->ipam, pod));
	else
		answer_checked(ctx, pod, request->client);
}

/* Docker's driver works out who is asking for an address before Docker says so. If it was wrong,
 * the container must not start with an address that may be in another's quarantine. */
static bool was_mistaken(const struct pod_ctx *ctx, const struct pod *pod, uint64_t holder)
{
	uint64_t expected = holders_at(&ctx->ipam->holders, pod->ip);

	return !*pod->name && expected && holder && expected != holder;
}

/* Updates an attached pod, because Docker supplies a container's name and ports only after the ADD
 * (plugin/docker.h). The port mappings are installed before the answer is sent. */
void pod_requests_update(struct pod_ctx *ctx, const struct request *request)
{
	const struct pod_request *asked = &request->pod;
	struct pod *pod = pods_find(&ctx->ipam->pods, asked->container_id, asked->ifname);
	struct record_pod labelled = { 0 };
	struct answer why;

	answer_set(&why, ANSWER_FAILED, "restart the container", "it is not attached");
	if (!pod || pod->state != POD_UP ||
	    (!asked->pod[0] && !hostports_change(ctx, pod, asked, &why))) {
		answer_refuse_as(ctx->node, request->client, &why);
		return;
	}
	if (asked->pod[0] && was_mistaken(ctx, pod, asked->holder)) {
		holders_set(&ctx->ipam->holders, pod->ip, 0);
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER, "start it again",
			      "%s was taken for another container", asked->pod);
		return;
	}
	if (asked->pod[0]) {
		holders_set(&ctx->ipam->holders, pod->ip, asked->holder);
		ctx->hooks->add_labels(ctx->top, request, &labelled);
		pods_rename(&ctx->ipam->pods, pod, asked->pod, asked->netns, labelled.identity);
	}
	ctx->hooks->changed(ctx->top, pod);
	(void)pods_log(ctx->ipam, RECORD_ALLOC, pod);
	answer_checked(ctx, pod, request->client);
}

/* ---- DEL: removing a pod */

void pod_requests_del(struct pod_ctx *ctx, const struct request *request)
{
	struct pod_requests *all = &ctx->pod_requests;
	struct pod *pod =
		pods_find(&ctx->ipam->pods, request->pod.container_id, request->pod.ifname);

	/* A DEL cancels a waiting ADD, which would otherwise attach the pod afterwards. */
	for (size_t i = 0; i < all->n_pending_adds; i++) {
		const struct pod_request *waiting = &all->pending_add[i].request.pod;

		if (strcmp(waiting->container_id, request->pod.container_id) != 0 ||
		    strcmp(waiting->ifname, request->pod.ifname) != 0)
			continue;
		answer_refuse(ctx->node, remove_pending_add(ctx, i--).client, ANSWER_TRY_LATER, "",
			      "a DEL for this pod arrived while the ADD was waiting");
	}
	if (!pod) {
		if (!lifecycle_remove_foreign(ctx, request))
			answer_done(ctx->node, request->client);
	} else if (pod->state != POD_UP) {
		wait_on(ctx, pod, request);
	} else {
		pod->client = request->client;
		lifecycle_detach(ctx, pod);
	}
}

/* ---- clients that disconnect */

void pod_requests_client_gone(struct pod_ctx *ctx, uint32_t client)
{
	struct pod_requests *all = &ctx->pod_requests;
	struct pods *pods = &ctx->ipam->pods;

	for (struct pod *pod = pods->busy; pod; pod = pod->next_busy)
		if (pod->client == client)
			pod->client = 0;
	/* Drop the client's queued requests, except for a DEL: the pod's veth and address must be
	 * released even if nobody waits for the answer. */
	for (size_t i = 0; i < all->n_waiting; i++) {
		if (all->waiting[i].client != client)
			continue;
		all->waiting[i].client = 0;
		if (all->waiting[i].type == REQUEST_DEL)
			continue;
		pod_caps_free(&all->waiting[i].pod.caps);
		VEC_REMOVE(all->waiting, all->n_waiting, i--);
	}
	for (size_t i = 0; i < pods->n_left; i++)
		if (pods->left[i].client == client)
			pods->left[i].client = 0;
	for (size_t i = 0; i < all->n_pending_adds; i++)
		if (all->pending_add[i].request.client == client)
			(void)remove_pending_add(ctx, i--);
}

/* ---- retrying and timing out the ADDs that are waiting */

static void retry_pending_adds(struct pod_ctx *ctx)
{
	struct pod_requests *all = &ctx->pod_requests;

	for (size_t i = 0; i < all->n_pending_adds; i++) {
		struct request request = all->pending_add[i].request;
		bool late = ctx->ipam->session.leave_wanted ||
			    instant_reached(ctx->out->now, all->pending_add[i].until);
		struct pod *known =
			pods_find(&ctx->ipam->pods, request.pod.container_id, request.pod.ifname);
		bool patient =
			!instant_reached(ctx->out->now, labels_deadline(&all->pending_add[i]));
		bool may_add = !known && !ctx->ipam->session.leave_wanted;
		uint32_t ip;
		bool has = may_add && !lacks_policy_data(ctx, &request, patient) &&
			   take_address(ctx, &request, &ip);

		if (!known && !has && !late && !is_hopeless(ctx, &request))
			continue;
		request = remove_pending_add(ctx, i--);
		if (known)
			pod_requests_add(ctx, &request);
		else if (has)
			add_new(ctx, &request, ip);
		else
			refuse_no_address(ctx, &request);
	}
}

void pod_requests_run(struct pod_ctx *ctx)
{
	struct pod_requests *all = &ctx->pod_requests;
	uint32_t short_with;

	blocks_end_quarantine(&ctx->ipam->blocks, ctx->out->now);
	retry_pending_adds(ctx);
	short_with = has_address(ctx) ? 0 : blocks_count(&ctx->ipam->blocks).confirmed;
	if (short_with != all->short_with)
		all->short_since = ctx->out->now;
	all->short_with = short_with;
}

struct instant pod_requests_deadline(const struct pod_ctx *ctx)
{
	const struct pod_requests *requests = &ctx->pod_requests;
	struct instant at = blocks_quarantine_deadline(&ctx->ipam->blocks);

	for (size_t i = 0; i < requests->n_pending_adds; i++) {
		const struct pending_add *pending_add = &requests->pending_add[i];

		at = instant_min(at, pending_add->until);
		if (!instant_reached(ctx->out->now, labels_deadline(pending_add)))
			at = instant_min(at, labels_deadline(pending_add));
	}
	/* When no other address is free, a waiting ADD may take one after a shortened quarantine
	 * (QUARANTINE_MIN_MS). No timer marks that moment, so poll twice a second. */
	if (requests->n_pending_adds)
		at = instant_min(at, instant_add_ms(ctx->out->now, 500));
	return at;
}
