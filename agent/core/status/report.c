/* SPDX-License-Identifier: Apache-2.0 */
/* Assembles the status report and its warnings, and answers weft-kube and readiness checks. */
#include "core/status/private.h"

#include "base/text.h"

static const char *underlay_warn_of_pods(struct status_ctx *ctx)
{
	unsigned n = 0;

	for (size_t i = 0; ctx->node->last_mtu != 0 && i < ctx->pods->n; i++)
		n += ctx->pods->items[i]->mtu > ctx->node->last_mtu;
	if (n == 0)
		return NULL;
	return out_text(ctx->out,
			"%u pod%s here with an MTU above the tunnel's %u: ICMP tells a pod, at the "
			"price of a large packet now and then; recreate pods that ignore ICMP",
			n, plural(n), ctx->node->last_mtu);
}

static const char *underlay_warn_of_family(struct status_ctx *ctx)
{
	const struct member *first = NULL;
	unsigned n = 0;

	for (size_t i = 0; ctx->node->underlay.have && i < ctx->members->n; i++) {
		const struct member *member = ctx->members->slots[ctx->members->ring[i]];

		if (member->vtep_len > 0 && member->vtep_len != ctx->node->underlay_len && n++ == 0)
			first = member;
	}
	if (!first)
		return NULL;
	return out_text(ctx->out,
			"%.64s%s an %s underlay and this node has %s, so their pods do not reach "
			"each other: give all nodes a --node-ip of one family",
			ledger_member(ctx->view, &first->uid)->name,
			n > 1 ? " and others have" : " has", ip_family_name(first->vtep_len),
			ip_family_name(ctx->node->underlay_len));
}

/* A pod may be older than this process, so its age comes from the wall clock in its record. */
static uint64_t pod_age_ms(const struct status_ctx *ctx, const struct pod *pod, uint64_t wall_s)
{
	uint64_t made_at_s = pod->made_at_s;

	if (made_at_s && wall_s >= made_at_s)
		return (wall_s - made_at_s) * 1000;
	return (uint64_t)instant_diff_ms(ctx->out->now, pod->since);
}

/* A pod is foreign if this node has lost its block. The pod keeps running but is isolated, because
 * the new owner may assign its address again. */
static bool is_foreign(const struct status_ctx *ctx, const struct pod *pod)
{
	return pod->state == POD_UP && !ipam_may_own(ctx->ipam, pod->ip);
}

const char *report_foreign_pods(struct status_ctx *ctx)
{
	unsigned n = 0;

	for (size_t i = 0; i < ctx->pods->n; i++)
		n += is_foreign(ctx, ctx->pods->items[i]);
	if (n == 0)
		return NULL;
	return out_text(ctx->out, "%u pod%s here with an address outside this node's blocks", n,
			plural(n));
}

static void fill_pods(struct status_ctx *ctx, struct status_report *report, uint64_t wall_s)
{
	struct status_pod *pods = out_alloc(ctx->out, (ctx->pods->n + 1) * sizeof(*pods));

	for (size_t i = 0; i < ctx->pods->n; i++) {
		const struct pod *pod = ctx->pods->items[i];
		struct status_pod *ret = &pods[report->n_pods++];

		*ret = (struct status_pod){
			.container_id = pod->container_id,
			.ifname = pod->ifname,
			.pod = pod->name,
			.netns = pod->netns,
			.state = is_foreign(ctx, pod) ? POD_IS_FOREIGN : pod_status_of(pod),
			.ip = pod->ipv6_only ? 0 : pod->ip,
			.ip6 = ipv6_of_pod(ctx->ipam, pod),
			.no_default_route = pod->caps.no_default_route,
			.ip6_dead = !prefix48_is_none(pod->prefix6) &&
				    !pod_is_under(pod, ctx->ipv6->prefix),
			.mtu = pod->mtu,
			.mac = pod_mac(pod),
			.ingress_bits_per_s = pod->caps.ingress.bits_per_s,
			.egress_bits_per_s = pod->caps.egress.bits_per_s,
			.n_ports = pod->caps.n_ports,
			.ports = pod_caps_copy_into(&ctx->out->arena, &pod->caps).ports,
			.since_ms = pod_age_ms(ctx, pod, wall_s),
		};
		memcpy(ret->host_if, pod->host_if, sizeof(ret->host_if));
		report->pods_up += pod->state == POD_UP && pod->has_veth;
	}
	report->pods = pods;
}

static void warn_of_keys(struct status_ctx *ctx, struct status_report *report)
{
	if (ctx->keys->trouble[0])
		report_warn(ctx, report, FAULT_SECRET, ctx->keys->trouble);
	else if (ctx->keys->ids.n == 0)
		report_warn(ctx, report, FAULT_SECRET,
			    "weft-kube has not read the Secret weft yet: this node connects with "
			    "no other");
	for (size_t i = 0; i < report->n_keys; i++)
		if (report->keys[i].id == KEY_ID_NONE && !report->keys[i].here)
			report_add(ctx, report,
				   (struct status_fault){ FAULT_NO_AUTH,
							  report->keys[i].differs_on });
}

static void fill_warnings(struct status_ctx *ctx, struct status_report *report)
{
	const char *ipv6[IPV6_WARNINGS_MAX];

	report_warn(ctx, report, FAULT_UNCONFINED, ctx->settings->unconfined ?: "");
	report_warn(ctx, report, FAULT_RELOAD, ctx->node->peers_error);
	report_warn(ctx, report, FAULT_CNI_PROGRAM, ctx->node->runtime_error);
	report_warn(ctx, report, ctx->node->runtime_warning_code, ctx->node->runtime_warning);
	if (k8s_is_another(ctx->node))
		report_warn(ctx, report, FAULT_OTHER_CLUSTER,
			    out_text(ctx->out,
				     "%s names another cluster than this node's: no new pods here "
				     "until one of the two is removed",
				     ctx->settings->etcd ? "etcd" : "the ConfigMap"));
	warn_of_keys(ctx, report);
	report_pairs(ctx, report);
	report_k8s(ctx, report);
	report_leader(ctx, report);
	report_enforce(ctx, report);
	report_warn(ctx, report, FAULT_ORPHANS, orphans_warning(ctx->policy));
	for (size_t i = 0, n = ipv6_warnings(ctx->ipam, ipv6); i < n; i++)
		report_warn(ctx, report, FAULT_IPV6, ipv6[i]);
	report_warn(ctx, report, FAULT_UNDERLAY, underlay_warn_of_family(ctx));
	report_warn(ctx, report, FAULT_UNDERLAY, underlay_warn_of_pods(ctx));
	if (ctx->view->n_taken && 5 * ctx->view->n_taken >= 4 * ctx->view->n_blocks)
		report_add(ctx, report, (struct status_fault){ FAULT_RANGE_LOW });
	if (ctx->out->counters[METRIC_FALSE_LEDGER_COPIES])
		report_add(ctx, report, (struct status_fault){ FAULT_FALSE_LEDGER });
	if (ctx->node->kernel.dropped[DROP_SPOOFED])
		report_add(ctx, report, (struct status_fault){ FAULT_SPOOFING });
}

static void fill_ledger(struct status_ctx *ctx, struct status_report *report)
{
	const struct ledger *view = ctx->view;

	report->cluster = ctx->node->cluster;
	report->cluster_name = ctx->settings->cluster_name;
	report->ledger_version = view->version;
	report->leader = view->version ? node_name_of(ctx->node, ledger_leader(view)) : NULL;
	report->is_leader = ledger_writer_is_active(ctx->node->writer);
	report->leader_path = report->is_leader    ? "this node"
			      : view->version == 0 ? "not known yet"
			      : conns_up_with(ctx->conns, ledger_leader(view))
				      ? "connected"
				      : "no connection now; dialled when needed";
	report->blocks_total = view->version ? ledger_block_count(&view->config) : 0;
	report->blocks_free = view->n_blocks - view->n_taken;
}

static void fill_counters(struct status_ctx *ctx, struct status_report *report)
{
	struct status_counter *counters = out_alloc(ctx->out, METRIC_COUNT * sizeof(*counters));

	for (enum metric_id id = 0; id < METRIC_COUNT; id++)
		if (metric_table[id].key)
			counters[report->n_counters++] =
				(struct status_counter){ metric_table[id].key,
							 ctx->out->counters[id] };
	report->counters = counters;
}

static void fill_node(struct status_ctx *ctx, struct status_report *report)
{
	struct blocks_counts counts = blocks_count(ctx->blocks);

	report->agent_version = ctx->settings->facts.agent_version;
	report->name = ctx->settings->name;
	report->uid = ctx->settings->uid;
	report->ipv6_only = ctx->settings->ipv6_only;
	report->names = ctx->settings->names;
	report->auth_none = key_ids_have(&ctx->keys->ids, KEY_ID_NONE);
	report->n_keys = keys_report(ctx->member, &report->keys);
	report->port = ctx->settings->port;
	report->pid = ctx->settings->pid;
	report->state = health_agent_state(ctx);
	report->detail = health_detail(ctx, &report->detail_code);
	report->uptime_ms = (uint64_t)instant_diff_ms(ctx->out->now, ctx->node->started_at);
	report->range = ctx->view->version ? ctx->view->config.range : ctx->settings->range;
	report->block_len = ctx->settings->block_len;
	report->prefix6 = ctx->ipv6->prefix;
	report->epoch = node_own_row(ctx->node) ? node_own_row(ctx->node)->epoch : 0;
	report->node_ip = blocks_node_ip(ctx->blocks);
	report->underlay_dev = ctx->node->underlay.dev;
	report->underlay_reason = ctx->node->underlay.text;
	report->underlay_ip = node_underlay_ip(ctx->node);
	report->mtu = wg_pod_mtu(ctx->route);
	report->members =
		(uint32_t)ctx->members->n + !members_by_uid(ctx->members, &ctx->settings->uid);
	report->connections_up = (uint32_t)conns_count_all(ctx->conns, CONN_UP);
	report->blocks_own = (uint32_t)ctx->blocks->n;
	report->addresses_free = counts.free;
	report->addresses_quarantined = counts.quarantined;
	report->kernel_passes = ctx->node->kernel_passes;
	memcpy(report->kernel_repaired, ctx->node->kernel_repaired,
	       sizeof(report->kernel_repaired));
	report->kernel = ctx->node->kernel;
}

const struct status_report *report_gather(struct status_ctx *ctx, const struct request *request)
{
	struct status_report *report = out_alloc(ctx->out, sizeof(*report));

	fill_node(ctx, report);
	fill_ledger(ctx, report);
	report_causes(ctx, report);
	fill_warnings(ctx, report);
	report_faults(ctx, report);
	report_relays(ctx, report);
	report_verdict(ctx, report);
	fill_counters(ctx, report);
	report->n_targets = targets_missed(ctx, &report->targets);
	if (!request->brief) {
		report_peers(ctx, report);
		report_blocks(ctx, report);
	}
	if (request->all_pods)
		report_all_pods(ctx, report, request->first_block);
	report->address = report_address(ctx, report, request);
	fill_pods(ctx, report, request->pod.wall_s);
	return report;
}

void report_status(struct status_ctx *ctx, const struct request *request)
{
	const struct status_report *report = report_gather(ctx, request);

	answer_new(ctx->node, request->client)->status = report;
}

static void fill_questions(struct status_ctx *ctx, struct k8s_answer *answer)
{
	struct k8s_question *asked = out_alloc(ctx->out, QUESTIONS_MAX * sizeof(*asked));
	size_t n = node_gc_ask(ctx->leader, asked);

	answer->n_questions =
		n + token_review_ask(ctx->leader, QUESTIONS_MAX - NODE_GC_QUESTIONS, asked + n);
	answer->questions = asked;
}

static void fill_lost(struct status_ctx *ctx, struct k8s_answer *answer)
{
	const char *names = "";
	unsigned n = 0;

	for (size_t i = 0; i < ctx->pods->n; i++) {
		const struct pod *pod = ctx->pods->items[i];

		if (is_foreign(ctx, pod) && n++ < K8S_NAMED)
			names = out_text(ctx->out, "%s %s", names,
					 *pod->name ? pod->name : pod->container_id);
	}
	if (n)
		text_line(answer->lost,
			  "recreate %u pod%s whose address this node has lost "
			  "('weftctl pods' lists all):%s",
			  n, plural(n), names);
}

void report_k8s_answer(struct status_ctx *ctx, uint32_t client)
{
	struct k8s_answer *k8s = out_alloc(ctx->out, sizeof(*k8s));
	struct answer why;

	k8s->uid = ctx->settings->uid;
	memcpy(k8s->name, ctx->settings->name, sizeof(k8s->name));
	k8s->cluster = ctx->node->cluster;
	k8s->list = k8s_list_held(ctx->node);
	k8s->object_lists[OBJECT_NAMESPACE] = ctx->store->lists[OBJECT_NAMESPACE].whole;
	k8s->object_lists[OBJECT_POLICY] = ctx->store->lists[OBJECT_POLICY].whole;
	k8s->object_lists[OBJECT_POD] = ctx->labelling->whole;
	/* Load balancers avoid a Node with NetworkUnavailable, but a full node's pods work. */
	k8s->ready = pod_requests_ready(ctx->pod, &why) || why.cause == FAULT_NO_ADDRESS;
	if (!k8s->ready)
		text_line(k8s->detail, "%s", why.text);
	fill_questions(ctx, k8s);
	fill_lost(ctx, k8s);
	answer_new(ctx->node, client)->k8s = k8s;
}

void report_ready(struct status_ctx *ctx, uint32_t client)
{
	struct answer *answer = out_alloc(ctx->out, sizeof(*answer));

	(void)pod_requests_ready(ctx->pod, answer);
	answer->client = client;
	out_add(ctx->out, ACTION_ANSWER)->answer = answer;
}
