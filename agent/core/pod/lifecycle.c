/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves a pod through its states, from CNI ADD to DEL (see the diagram in ipam/pods.c). It starts
 * each file write or kernel operation, and handles the result. requests.c calls it for requests,
 * and core.c for results.
 *
 * Pods are saved in pods.log in /run, with an ALLOC record when they get an address and a FREE
 * record when they release it. The host veth's interface alias identifies the pod, so we can adopt
 * a pod whose record was lost.
 */
#include "core/pod/private.h"

#include <stdlib.h>

#include "base/text.h"
#include "weft/net.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "weft/host_veth.h"

void lifecycle_record(struct pod_ctx *ctx, const struct record_pod *record, uint32_t client)
{
	struct pod *pod = pods_insert(&ctx->ipam->pods, record, POD_RECORDING, ctx->out->now);

	pod->client = client;
	pod->tag = pods_log(ctx->ipam, RECORD_ALLOC, pod);
	if (MUTANT(answer_first))
		lifecycle_answer(ctx, pod, client);
}

struct attach_pod *lifecycle_describe(struct pod_ctx *ctx, const struct pod *pod)
{
	struct attach_pod *attach = out_alloc(ctx->out, sizeof(*attach));
	struct prefix range = ctx->settings->range;

	memcpy(attach->host_if, pod->host_if, sizeof(attach->host_if));
	memcpy(attach->pod_if, pod->ifname, strlen(pod->ifname)); /* the buffer is already zeroed */
	pod_alias(pod, attach->alias);
	attach->ip = pod->ip;
	attach->overlay_ip = blocks_overlay_ip(&ctx->ipam->blocks);
	attach->ip6 = ipv6_of_pod(ctx->ipam, pod);
	attach->overlay_ip6 = ip6_of(pod->prefix6, range, attach->overlay_ip);
	attach->range6 = ip6_of_blocks(pod->prefix6, range, range);
	attach->ipv6_only = pod->ipv6_only;
	attach->is_client = pod_is_client(pod);
	attach->mtu = pod->mtu;
	attach->host_mac = pod_host_mac();
	attach->pod_mac = pod_mac(pod);
	attach->caps = pod_caps_copy_into(&ctx->out->arena, &pod->caps);
	return attach;
}

void lifecycle_attach(struct pod_ctx *ctx, struct pod *pod)
{
	struct attach_pod *attach = lifecycle_describe(ctx, pod);

	pod_become(&ctx->ipam->pods, pod, POD_ATTACHING, ctx->out->now);
	pod->job = attach->job = ctx->ipam->pods.next_job++;
	attach->client = pod->client;
	attach->replace = pod->earlier;
	ctx->hooks->changed(ctx->top, pod);
	route_pod_attached(ctx->route, pod->ip);
	out_add(ctx->out, ACTION_ATTACH)->wire = attach;
}

/* Asks io/ to remove a veth. Returns the job number that will identify the result. */
static uint32_t detach_host_veth(struct pod_ctx *ctx, const char *host_if)
{
	struct action *action = out_add(ctx->out, ACTION_DETACH);

	action->detach.job = ctx->ipam->pods.next_job++;
	memcpy(action->detach.host_if, host_if, sizeof(action->detach.host_if));
	return action->detach.job;
}

void lifecycle_detach(struct pod_ctx *ctx, struct pod *pod)
{
	pod_become(&ctx->ipam->pods, pod, POD_DETACHING, ctx->out->now);
	/* A container may keep running on its other networks, and all its interfaces share the same
	 * access rights. Update their filter rules now, so that the container has lost access to
	 * this network when the DEL returns. */
	ctx->hooks->changed(ctx->top, pod);
	pod->job = detach_host_veth(ctx, pod->host_if);
}

static void quarantine_address(struct pod_ctx *ctx, uint32_t ip)
{
	struct instant from = ctx->out->now;

	if (MUTANT(no_rest))
		from = instant_add_ms(from, -QUARANTINE_MS);
	if (MUTANT(rest_pressed))
		from = instant_add_ms(from, -QUARANTINE_MIN_MS);
	pods_quarantine(&ctx->ipam->pods, &ctx->ipam->blocks, ip, from);
}

/* Deletes the conntrack entries of a freed address, so that the next pod does not inherit its
 * connections. If we have lost the address's block, a pod on another node may have the address by
 * now, so we leave the entries alone rather than break that pod's connections. */
static void purge_connections(struct pod_ctx *ctx, uint32_t ip)
{
	if (ipam_may_own(ctx->ipam, ip))
		pods_purge_address(ctx->ipam, ip, false);
}

/* The previous agent process may have exited before it deleted the conntrack entries of recently
 * freed addresses, so delete them again. */
static void purge_quarantined(struct pod_ctx *ctx)
{
	for (size_t i = 0; i < ctx->ipam->blocks.n; i++) {
		const struct own_block *block = ctx->ipam->blocks.own[i];

		for (uint64_t map = block->quarantined; map; map &= map - 1)
			purge_connections(ctx, block->base + (uint32_t)__builtin_ctzll(map));
	}
}

static void address_freed(struct pod_ctx *ctx, struct pod *pod, int error, const char *text)
{
	const char *ip = ipv6_pod_address_text(ctx->ipam, pod);

	/* Free the address even if the FREE record could not be written. If the address is reused,
	 * a restarted agent will infer from the new ALLOC record that the old pod is gone. */
	if (error)
		out_log(ctx->out, TRACE_WARN, "%s -> %s freed without a record", text, ip);
	quarantine_address(ctx, pod->ip);
	purge_connections(ctx, pod->ip);
	ctx->out->counters[METRIC_PODS_DETACHED]++;
	out_log(ctx->out, TRACE_INFO, "ipalloc: %s of %s freed -> quarantined for %d s", ip,
		pod->container_id, QUARANTINE_MS / 1000);
	if (pod->failure)
		answer_refuse(ctx->node, pod->client, ANSWER_FAILED, "", "%s", pod->failure);
	else
		answer_done(ctx->node, pod->client);
	pod_requests_wake(ctx, pod, true);
}

static void unrecorded(struct pod_ctx *ctx, struct pod *pod, const char *text)
{
	ctx->node->failed_store = STORE_PODS;
	text_line(ctx->node->trouble, "%s", text);
	blocks_untake(&ctx->ipam->blocks, pod->ip);
	answer_refuse(ctx->node, pod->client, ANSWER_IO,
		      "free some space on the file system that holds the agent's --run directory",
		      "the pod's address cannot be recorded: %s", text);
	pod_requests_wake(ctx, pod, true);
}

void lifecycle_stored(struct pod_ctx *ctx, uint64_t tag, int error, const char *text)
{
	/* After any failed write, pods.log no longer matches the table, and must be rewritten.
	 * Only that rewrite or a new pod's record shows that there is room again, because a shorter
	 * record may still fit into the file's last page. */
	if (error)
		ctx->ipam->pods.rewrite_at = instant_add_ms(ctx->out->now, POD_REWRITE_MS);
	else if (instant_is_never(ctx->ipam->pods.rewrite_at))
		node_clear_store_error(ctx->node, STORE_PODS);
	for (struct pod *pod = ctx->ipam->pods.busy; pod; pod = pod->next_busy) {
		if (pod->tag != tag)
			continue;
		pod->tag = 0;
		if (pod->state == POD_FREEING) {
			address_freed(ctx, pod, error, text);
		} else if (error) {
			unrecorded(ctx, pod, text);
		} else {
			node_clear_store_error(ctx->node, STORE_PODS);
			lifecycle_attach(ctx, pod);
		}
		return;
	}
}

static void attach_failed(struct pod_ctx *ctx, struct pod *pod, const char *text)
{
	pod->failure = xstrdup(out_text(ctx->out, "cannot attach %s: %s", pod->ifname, text));
	/* The failed attach may have left a veth behind, or an earlier agent process may have
	 * created one for this pod. Remove it before freeing the address. */
	lifecycle_detach(ctx, pod);
}

static void give_up_ipv6(struct pod_ctx *ctx, struct pod *pod)
{
	out_log(ctx->out, TRACE_WARN,
		"the sysctl disable_ipv6 is set in %s or at its host veth -> the pod gets "
		"only IPv4",
		pod->container_id);
	pod->prefix6 = (struct prefix48){ 0 };
	(void)pods_log(ctx->ipam, RECORD_ALLOC, pod);
	route_node_changed(ctx->route);
}

void lifecycle_attached(struct pod_ctx *ctx, uint32_t job, int error, const char *text,
			bool ipv4_only)
{
	struct pod *pod = pods_by_job(&ctx->ipam->pods, job);

	if (!pod || pod->state != POD_ATTACHING)
		return;
	if (error) {
		out_log(ctx->out, TRACE_WARN, "attaching %s failed: %s -> undone, ADD refused",
			pod->container_id, text);
		attach_failed(ctx, pod, text);
		return;
	}
	if (ipv4_only && pod->ipv6_only) {
		attach_failed(ctx, pod, "pods get only IPv6, and the sysctl disable_ipv6 is set");
		return;
	}
	if (ipv4_only && hostports_find_family(&pod->caps, 16)) {
		attach_failed(ctx, pod, "a hostIP is IPv6, and the sysctl disable_ipv6 is set");
		return;
	}
	if (!pod->client && !pod_is_client(pod)) { /* nobody awaits the ADD any more, so undo it */
		lifecycle_detach(ctx, pod);
		return;
	}
	if (ipv4_only)
		give_up_ipv6(ctx, pod);
	pod->has_veth = true;
	pod_become(&ctx->ipam->pods, pod, POD_UP, ctx->out->now);
	pod->earlier = false;
	ctx->out->counters[METRIC_PODS_ATTACHED]++;
	out_log(ctx->out, TRACE_INFO, "ipalloc: %s given to %s%s%s on %s",
		ipv6_pod_address_text(ctx->ipam, pod), pod->container_id, pod->name[0] ? " " : "",
		pod->name, pod->host_if);
	if (!pod_is_client(pod)) /* no runtime has asked for a WireGuard client's pod */
		STEP(answer_first, lifecycle_answer(ctx, pod, pod->client));
	pod->client = 0;
	pod_requests_wake(ctx, pod, false);
}

static void foreign_detached(struct pod_ctx *ctx, uint32_t job, int error, const char *text)
{
	struct pods *pods = &ctx->ipam->pods;

	for (size_t i = 0; i < pods->n_left; i++) {
		struct foreign_veth left = pods->left[i];

		if (left.job != job)
			continue;
		pods->left[i].job = pods->left[i].client = 0;
		if (!error)
			VEC_REMOVE(pods->left, pods->n_left, i);
		route_node_changed(ctx->route);
		if (error)
			answer_refuse(ctx->node, left.client, ANSWER_FAILED,
				      "the runtime will retry", "cannot remove %s: %s",
				      left.end.host_if, text);
		else
			answer_done(ctx->node, left.client);
		return;
	}
}

void lifecycle_detached(struct pod_ctx *ctx, uint32_t job, int error, const char *text)
{
	struct pod *pod = pods_by_job(&ctx->ipam->pods, job);
	const char *why;

	if (!pod)
		foreign_detached(ctx, job, error, text);
	if (!pod || pod->state != POD_DETACHING)
		return;
	if (!error) {
		pod_become(&ctx->ipam->pods, pod, POD_FREEING, ctx->out->now);
		ctx->hooks->removed(ctx->top, pod);
		pod->tag = pods_log(ctx->ipam, RECORD_FREE, pod);
		return;
	}
	out_log(ctx->out, TRACE_ERR, "%s cannot be removed: %s -> its address stays in use",
		pod->host_if, text);
	why = out_text(ctx->out, "cannot remove %s: %s", pod->host_if, text);
	answer_refuse(ctx->node, pod->client, ANSWER_FAILED, "the runtime will retry", "%s", why);
	pod->client = 0;
	free(pod->failure);
	pod->failure = NULL;
	route_node_changed(ctx->route);
	pod_become(&ctx->ipam->pods, pod, POD_UP, ctx->out->now);
	ctx->hooks->changed(ctx->top, pod);
	/* Fail the requests that are queued for this pod. A queued ADD starts by removing the old
	 * pod, so resuming it would repeat this failing removal for ever. */
	pod_requests_refuse_waiting(ctx, pod, why);
}

static void check_lost_veths(struct pod_ctx *ctx)
{
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		struct pod *pod = ctx->ipam->pods.items[i];

		if (!pod_lost_veth(pod)) {
			pod->no_veth_until = instant_never();
		} else if (instant_is_never(pod->no_veth_until)) {
			out_log(ctx->out, TRACE_INFO,
				"host veth %s of %s is gone without a DEL -> if the pod still "
				"runs, recreate it",
				pod->host_if, pod_title(pod));
			pod_give_up_at(&ctx->ipam->pods, pod,
				       instant_add_ms(ctx->out->now, POD_NO_VETH_MS));
		}
	}
}

static bool adoptable(const struct pod_ctx *ctx, const struct host_veth *end)
{
	char expected[IFNAME_LEN_MAX + 1];

	if (!end->container_id[0] || !end->ip || !prefix_has(ctx->settings->range, end->ip))
		return false;
	host_veth_name(end->container_id, end->ifname, expected);
	return strcmp(expected, end->host_if) == 0 && !pods_by_ip(&ctx->ipam->pods, end->ip);
}

static void adopt(struct pod_ctx *ctx, const struct host_veth *end)
{
	struct record_pod record = { .ip = end->ip, .prefix6 = end->prefix6, .mtu = end->mtu };
	struct pod *pod;

	memcpy(record.container_id, end->container_id, sizeof(record.container_id));
	memcpy(record.ifname, end->ifname, sizeof(record.ifname));
	record.ipv6_only = end->ipv6_only;
	pod = pods_insert(&ctx->ipam->pods, &record, POD_UP, ctx->out->now);
	pod->earlier = pod->has_veth = true;
	route_node_changed(ctx->route);
	blocks_use(&ctx->ipam->blocks, end->ip);
	(void)pods_log(ctx->ipam, RECORD_ALLOC, pod);
	out_log(ctx->out, TRACE_WARN, "pod %s on %s has %s but no record -> adopted",
		end->container_id, end->host_if, ipv6_pod_address_text(ctx->ipam, pod));
}

void lifecycle_adopt_foreign(struct pod_ctx *ctx)
{
	struct pods *pods = &ctx->ipam->pods;

	for (size_t i = pods->n_left; i-- > 0;) {
		if (pods->left[i].job || !adoptable(ctx, &pods->left[i].end))
			continue;
		adopt(ctx, &pods->left[i].end);
		VEC_REMOVE(pods->left, pods->n_left, i);
	}
	check_lost_veths(ctx);
}

static void log_foreign_veth(struct pod_ctx *ctx, const struct host_veth *end)
{
	out_log(ctx->out, TRACE_WARN,
		"%s of container %s (%s) belongs to another range or another agent -> left alone "
		"until its pod is deleted",
		end->host_if, end->container_id,
		end->ip ? text_ip4(TEXT_BUF(IP4), end->ip) : "no address");
}

/* Replaces the list of foreign veths with `found`, and takes ownership of it. The array needs spare
 * space for the old entries, because those still being removed are appended to it. A new veth is
 * logged. A known veth that was found without an address keeps the one last seen. */
static void keep_foreign(struct pod_ctx *ctx, struct foreign_veth *found, size_t n)
{
	struct pods *pods = &ctx->ipam->pods;
	size_t n_found = n;
	bool same = true;

	for (size_t i = 0; i < n_found; i++) {
		const struct foreign_veth *known = pods_find_foreign(pods, found[i].end.host_if);
		uint32_t ip = found[i].end.ip;

		same = same && known && (ip == 0 || ip == known->end.ip);
		if (!known) {
			log_foreign_veth(ctx, &found[i].end);
			continue;
		}
		found[i] = *known;
		found[i].end.ip = ip ? ip : known->end.ip;
	}
	/* Keep the entry of a deleted veth until io/ reports the removal, because a client is
	 * waiting for that result. */
	for (size_t i = 0; i < pods->n_left; i++) {
		bool listed = false;

		for (size_t k = 0; k < n_found && !listed; k++)
			listed = strcmp(found[k].end.host_if, pods->left[i].end.host_if) == 0;
		if (pods->left[i].job && !listed)
			found[n++] = pods->left[i];
	}
	same = same && n == pods->n_left;
	free(pods->left);
	pods->left = found;
	pods->n_left = n;
	if (!same)
		route_node_changed(ctx->route);
}

bool lifecycle_remove_foreign(struct pod_ctx *ctx, const struct request *request)
{
	char host_if[IFNAME_LEN_MAX + 1];
	struct foreign_veth *left;

	host_veth_name(request->pod.container_id, request->pod.ifname, host_if);
	left = pods_find_foreign(&ctx->ipam->pods, host_if);
	if (!left)
		return false;
	if (left->job) {
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER,
			      "the runtime will retry", "%s is being removed", host_if);
		return true;
	}
	left->client = request->client;
	left->job = detach_host_veth(ctx, host_if);
	return true;
}

/* Finds the pod that a veth belongs to. The container id in the veth's alias allows a fast lookup,
 * but the alias may have been lost. Unless that lookup finds a pod with this interface name, we
 * search all pods for the name. */
static struct pod *pod_of_veth(const struct pods *pods, const struct host_veth *end)
{
	struct pod *pod = pods_find(pods, end->container_id, end->ifname);

	return pod && strcmp(pod->host_if, end->host_if) == 0 ? pod
							      : pods_by_host_if(pods, end->host_if);
}

/* Reconciles the pod records with the veths in the kernel. A record without a host veth waits for
 * its DEL. A host veth without a record is adopted if possible. Otherwise it is kept as a foreign
 * veth if its alias identifies a pod, and removed if it has no alias. */
void lifecycle_host_veths(struct pod_ctx *ctx, const struct host_veths *found)
{
	struct foreign_veth *left = xcalloc(found->n + ctx->ipam->pods.n_left + 1, sizeof(*left));
	size_t n_left = 0;

	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		if (ctx->ipam->pods.items[i]->state == POD_UP)
			ctx->ipam->pods.items[i]->has_veth = false;
	for (size_t i = 0; i < found->n; i++) {
		const struct host_veth *end = &found->ends[i];
		struct pod *pod = pod_of_veth(&ctx->ipam->pods, end);

		if (pod) {
			if (pod->state == POD_UP)
				pod->has_veth = true;
		} else if (adoptable(ctx, end)) {
			adopt(ctx, end);
		} else if (end->container_id[0]) {
			left[n_left++] = (struct foreign_veth){ .end = *end };
		} else {
			out_log(ctx->out, TRACE_WARN,
				"%s has no record and no alias that names its pod -> removed",
				end->host_if);
			(void)detach_host_veth(ctx, end->host_if);
		}
	}
	keep_foreign(ctx, left, n_left);
	hostports_review(ctx, found);
	check_lost_veths(ctx);
}

void lifecycle_start(struct pod_ctx *ctx, const struct host_veths *found)
{
	lifecycle_host_veths(ctx, found);
	ipv6_start(ctx->ipam);
	purge_quarantined(ctx);
	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		if (!ctx->ipam->pods.items[i]->has_veth)
			pod_give_up_at(&ctx->ipam->pods, ctx->ipam->pods.items[i],
				       instant_add_ms(ctx->out->now, POD_NO_VETH_EARLIER_MS));
	if (ctx->ipam->pods.n || ctx->ipam->pods.log_records)
		out_log(ctx->out, TRACE_INFO,
			"%zu pod%s recorded before this agent started -> kept", ctx->ipam->pods.n,
			plural(ctx->ipam->pods.n));
}

/* ---- freeing pods whose DEL never came, and answering an ADD */

void lifecycle_run(struct pod_ctx *ctx)
{
	if (!instant_reached(ctx->out->now, ctx->ipam->pods.no_veth_until))
		return;
	ctx->ipam->pods.no_veth_until = instant_never();
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		struct pod *pod = ctx->ipam->pods.items[i];

		if (!instant_reached(ctx->out->now, pod->no_veth_until)) {
			pod_give_up_at(&ctx->ipam->pods, pod, pod->no_veth_until);
			continue;
		}
		out_log(ctx->out, TRACE_INFO,
			"%s no longer has an interface -> its address is freed", pod->container_id);
		pod->client = 0;
		lifecycle_detach(ctx, pod);
	}
}

void lifecycle_answer(struct pod_ctx *ctx, const struct pod *pod, uint32_t client)
{
	struct added_pod *ok = &answer_new(ctx->node, client, ANSWER_WITH_POD)->pod;
	uint32_t overlay_ip = blocks_overlay_ip(&ctx->ipam->blocks);

	memcpy(ok->host_if, pod->host_if, sizeof(ok->host_if));
	ok->ip = pod->ipv6_only ? 0 : pod->ip;
	ok->ipv6_first = ctx->settings->ipv6_first;
	ok->ip6 = ip6_of(pod->prefix6, ctx->settings->range, pod->ip);
	if (ctx->settings->names)
		ok->name_server = pod->ipv6_only
					  ? ip6_of(pod->prefix6, ctx->settings->range, overlay_ip)
					  : ip_from4(WEFT_POD_GATEWAY);
	ok->mtu = pod->mtu;
	ok->host_mac = pod_host_mac();
	ok->pod_mac = pod_mac(pod);
	if (!pod->caps.no_default_route)
		return;
	ok->range = ip_prefix_from4(ctx->settings->range);
	ok->range6 = ip6_of_blocks(pod->prefix6, ctx->settings->range, ctx->settings->range);
}
