/* SPDX-License-Identifier: Apache-2.0 */
/* Assembles the report for `weftctl status` and its warnings. It also answers readiness checks and
 * weft-kube. */
#include "core/status/private.h"

#include "base/text.h"

Weft__Local__Counter *report_new_counter(struct status_ctx *ctx, const char *name, uint32_t code,
					 uint64_t value)
{
	Weft__Local__Counter *counter = OUT_NEW(ctx->out, counter);

	counter->name = name;
	counter->code = code;
	counter->value = value;
	return counter;
}

struct prefix report_range(const struct status_ctx *ctx)
{
	return ctx->view->version ? ctx->view->config.range : ctx->settings->range;
}

/* ---- faults and warnings */

static void add_warning(struct status_ctx *ctx, Weft__Local__Status *report,
			const Weft__Local__Fault *fault, const char *text)
{
	Weft__Local__Warning *warning;

	if (report->n_warnings == REPORT_MAX)
		return;
	if (!report->warnings)
		report->warnings = out_list(ctx->out, REPORT_MAX);
	warning = report->warnings[report->n_warnings++] = OUT_NEW(ctx->out, warning);
	warning->code = fault->code;
	warning->text = text;
	warning->what = fault->what;
}

void report_warn(struct status_ctx *ctx, Weft__Local__Status *report, enum fault_code code,
		 const char *text)
{
	if (text && *text)
		add_warning(ctx, report, fault_draft_complete(ctx, (struct fault_draft){ code }),
			    text);
}

static bool has_fault(const Weft__Local__Status *report, const Weft__Local__Fault *fault)
{
	for (size_t i = 0; i < report->n_faults; i++)
		if (report->faults[i]->code == fault->code &&
		    strcmp(report->faults[i]->node, fault->node) == 0)
			return true;
	return false;
}

/* Each kind of fault has a level in weft/faults.h. The list is sorted by that level, so that a
 * cause appears before its symptoms. */
void report_add(struct status_ctx *ctx, Weft__Local__Status *report, struct fault_draft draft)
{
	const struct fault_row *row = fault_row(draft.code);
	Weft__Local__Fault *fault = fault_draft_complete(ctx, draft);
	size_t at = report->n_faults;

	if (!fault->since_s && draft.code == ctx->route->faults.cause.cause)
		fault->since_s = (uint64_t)ctx->route->faults.cause.minute * 60;
	if (draft.harmless || row->level >= IS_WARNING) {
		add_warning(ctx, report, fault,
			    out_text(ctx->out, "%s: %s; %s", draft.why ?: fault->what, row->effect,
				     fault->next));
		return;
	}
	if (at == REPORT_MAX || (row->level != IS_PATH && has_fault(report, fault)))
		return;
	if (!report->faults)
		report->faults = out_list(ctx->out, REPORT_MAX);
	for (; at > 0 && fault_row(report->faults[at - 1]->code)->level > row->level; at--)
		report->faults[at] = report->faults[at - 1];
	report->faults[at] = fault;
	report->n_faults++;
}

/* ---- sections of the report: pods, keys, ledger, kernel and addresses */

static const char *underlay_warn_of_pods(struct status_ctx *ctx)
{
	unsigned n = 0;

	for (size_t i = 0; ctx->node->last_mtu != 0 && i < ctx->ipam->pods.n; i++)
		n += ctx->ipam->pods.items[i]->mtu > ctx->node->last_mtu;
	if (n == 0)
		return NULL;
	return out_text(ctx->out,
			"%u pod%s here with an MTU above the tunnel's %u: pods learn the lower "
			"MTU by ICMP, but occasionally lose a large packet; recreate pods that "
			"ignore ICMP",
			n, plural(n), ctx->node->last_mtu);
}

static const char *underlay_warn_of_family(struct status_ctx *ctx)
{
	const struct member *first = NULL;
	unsigned n = 0;

	for (size_t i = 0; ctx->node->underlay.have && i < ctx->member->members.n; i++) {
		const struct member *member =
			ctx->member->members.slots[ctx->member->members.ring[i]];

		if (paths_lack_family(ctx->route, member) && n++ == 0)
			first = member;
	}
	if (!first)
		return NULL;
	return out_text(ctx->out,
			"%.64s%s an %s underlay and this node has %s, so their pods do not reach "
			"each other: give all nodes a --node-ip of one family, or add a public "
			"node with both",
			ledger_member(ctx->view, &first->uid)->name,
			n > 1 ? " and others have" : " has", ip_family_name(first->vtep_len),
			ip_family_name(ctx->node->underlay_len));
}

/* A pod may be older than this process, so its age is computed from its saved wall-clock creation
 * time. */
static uint64_t pod_age_ms(const struct status_ctx *ctx, const struct pod *pod)
{
	uint64_t made_at_s = pod->made_at_s, wall_s = ctx->out->wall_s;

	if (made_at_s && wall_s >= made_at_s)
		return (wall_s - made_at_s) * 1000;
	return (uint64_t)instant_diff_ms(ctx->out->now, pod->since);
}

/* A pod is "foreign" if this node no longer owns the address block that the pod's address came
 * from. The pod keeps running but is isolated, because the block's new owner may assign the same
 * address to another pod. */
static bool is_foreign(const struct status_ctx *ctx, const struct pod *pod)
{
	return pod->state == POD_UP && !ipam_may_own(ctx->ipam, pod->ip);
}

const char *report_foreign_pods(struct status_ctx *ctx)
{
	unsigned n = 0;

	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		n += is_foreign(ctx, ctx->ipam->pods.items[i]);
	if (n == 0)
		return NULL;
	return out_text(ctx->out, "%u pod%s here with an address outside this node's blocks", n,
			plural(n));
}

static void fill_host_ports(struct status_ctx *ctx, const struct pod *pod, Weft__Local__Pod *ret)
{
	ret->n_ports = pod->caps.n_ports;
	ret->ports = out_list(ctx->out, ret->n_ports);
	for (size_t i = 0; i < ret->n_ports; i++) {
		const struct host_port *port = &pod->caps.ports[i];
		Weft__Local__HostPort *shown = ret->ports[i] = OUT_NEW(ctx->out, host_port);

		shown->host_ip = report_text_ip(ctx, port->host_ip);
		shown->protocol = protocol_name(port->protocol) ?: "";
		shown->port = port->port;
		shown->pod_port = port->pod_port;
	}
}

static Weft__Local__Pod *describe_pod(struct status_ctx *ctx, const struct pod *pod)
{
	Weft__Local__Pod *ret = OUT_NEW(ctx->out, pod);
	bool has_old_prefix = !prefix48_is_none(pod->prefix6) &&
			      !pod_is_under(pod, ctx->ipam->ipv6.prefix);

	ret->container_id = pod->container_id;
	ret->ifname = pod->ifname;
	ret->host_if = out_text(ctx->out, "%s", pod->host_if);
	ret->pod = pod->name;
	ret->netns = pod->netns;
	ret->state = is_foreign(ctx, pod) ? POD_IS_FOREIGN : pod_status_of(pod);
	ret->since_ms = pod_age_ms(ctx, pod);
	ret->ip = report_text_ip4(ctx, pod->ipv6_only ? 0 : pod->ip);
	ret->ip6 = report_text_ip(ctx, ipv6_of_pod(ctx->ipam, pod));
	ret->ip6_routed = *ret->ip6 && !has_old_prefix;
	ret->no_default_route = pod->caps.no_default_route;
	ret->mtu = pod->mtu;
	ret->mac = report_text_mac(ctx, pod_mac(pod));
	ret->ingress_bits_per_s = pod->caps.ingress.bits_per_s;
	ret->egress_bits_per_s = pod->caps.egress.bits_per_s;
	fill_host_ports(ctx, pod, ret);
	return ret;
}

static void fill_pods(struct status_ctx *ctx, Weft__Local__Status *report)
{
	report->n_pods = ctx->ipam->pods.n;
	report->pods = out_list(ctx->out, report->n_pods);
	for (size_t i = 0; i < report->n_pods; i++)
		report->pods[i] = describe_pod(ctx, ctx->ipam->pods.items[i]);
}

static void fill_holders(struct status_ctx *ctx, Weft__Local__Status *report)
{
	report->n_holders = ctx->ipam->holders.n;
	report->holders = arena_array(&ctx->out->arena, report->n_holders, sizeof(uint64_t));
	for (size_t i = 0; i < report->n_holders; i++)
		report->holders[i] = ctx->ipam->holders.items[i].holder;
}

/* Lists the keys of the cluster secret, and warns about any problems with them. */
static void fill_keys(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct status_key *keys;

	if (ctx->member->keys.trouble[0])
		report_warn(ctx, report, FAULT_SECRET, ctx->member->keys.trouble);
	else if (ctx->member->keys.ids.n == 0 && !ctx->settings->range_is_open)
		report_warn(
			ctx, report, FAULT_SECRET,
			"weft-kube has not read the Secret weft yet: this node cannot connect to "
			"other nodes");
	report->n_keys = keys_report(ctx->member, &keys);
	report->keys = out_list(ctx->out, report->n_keys);
	for (size_t i = 0; i < report->n_keys; i++) {
		Weft__Local__Key *key = report->keys[i] = OUT_NEW(ctx->out, key);

		key->id = text_key_id(out_alloc(ctx->out, TEXT_KEY_ID_MAX), keys[i].id);
		key->here = keys[i].here;
		key->nodes_with = keys[i].nodes_with;
		key->nodes_without = keys[i].nodes_without;
		key->differs_on = keys[i].differs_on ?: "";
	}
}

static void fill_warnings(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const char *ipv6[IPV6_WARNINGS_MAX];

	report_warn(ctx, report, FAULT_UNCONFINED, ctx->settings->unconfined ?: "");
	report_warn(ctx, report, FAULT_RELOAD, ctx->node->peers_error);
	report_warn(ctx, report, FAULT_CNI_PROGRAM, ctx->node->runtime_error);
	report_warn(ctx, report, ctx->node->runtime_warning_code, ctx->node->runtime_warning);
	if (k8s_is_another(ctx->node))
		report_warn(
			ctx, report, FAULT_OTHER_CLUSTER,
			out_text(ctx->out,
				 "%s belongs to a different cluster than this node: no new pods "
				 "here until one of the two is removed",
				 ctx->settings->etcd ? "etcd" : "the ConfigMap"));
	fill_keys(ctx, report);
	report_pairs(ctx, report);
	report_k8s(ctx, report);
	report_leader(ctx, report);
	report_policy(ctx, report);
	report_warn(ctx, report, FAULT_ORPHANS, orphans_warning(ctx->policy));
	for (size_t i = 0, n = ipv6_warnings(ctx->ipam, ipv6); i < n; i++)
		report_warn(ctx, report, FAULT_IPV6, ipv6[i]);
	report_warn(ctx, report, FAULT_UNDERLAY, underlay_warn_of_family(ctx));
	report_warn(ctx, report, FAULT_UNDERLAY, underlay_warn_of_pods(ctx));
	if (ctx->view->n_taken && 5 * ctx->view->n_taken >= 4 * ctx->view->n_blocks)
		report_add(ctx, report, (struct fault_draft){ FAULT_RANGE_LOW });
	if (ctx->out->counters[METRIC_FALSE_LEDGER_COPIES])
		report_add(ctx, report, (struct fault_draft){ FAULT_FALSE_LEDGER });
	if (ctx->node->kernel.dropped[DROP_SPOOFED])
		report_add(ctx, report, (struct fault_draft){ FAULT_SPOOFING });
}

static void fill_ledger(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct ledger *view = ctx->view;

	if (!uuid_is_zero(&ctx->node->cluster))
		report->cluster_uuid =
			out_bytes(ctx->out, &ctx->node->cluster, sizeof(struct uuid));
	report->cluster_name = ctx->settings->cluster_name;
	report->ledger_version = view->version;
	report->leader = view->version ? node_name_of(ctx->node, ledger_leader(view)) : "";
	report->is_leader = ledger_writer_is_active(ctx->node->writer);
	report->leader_path = report->is_leader    ? "this node"
			      : view->version == 0 ? "not known yet"
			      : conns_up_with(&ctx->member->conns, ledger_leader(view))
				      ? "connected"
				      : "no connection now; dialled when needed";
	report->blocks_total = view->version ? ledger_block_count(&view->config) : 0;
	report->blocks_free = view->n_blocks - view->n_taken;
}

static void fill_counters(struct status_ctx *ctx, Weft__Local__Status *report)
{
	report->counters = out_list(ctx->out, METRIC_COUNT);
	for (enum metric_id id = 0; id < METRIC_COUNT; id++)
		if (metric_table[id].key)
			report->counters[report->n_counters++] = report_new_counter(
				ctx, metric_table[id].key, 0, ctx->out->counters[id]);
}

static void fill_kernel(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct kernel_report *last_pass = &ctx->node->kernel;
	Weft__Local__Kernel *kernel = report->kernel = OUT_NEW(ctx->out, kernel);

	kernel->passes = ctx->node->kernel_passes;
	kernel->repairs = out_list(ctx->out, DRIFT_KINDS);
	for (enum drift_kind kind = 0; kind < DRIFT_KINDS; kind++) {
		uint64_t n = ctx->node->kernel_repaired[kind];

		kernel->repairs[kernel->n_repairs++] =
			report_new_counter(ctx, drift_kind_name(kind), kind, n);
		kernel->repaired += n;
	}
	kernel->wanted = last_pass->wanted;
	kernel->failed = last_pass->failed;
	kernel->last_error = last_pass->text;
	kernel->lacks_mirror = last_pass->lacks_mirror;
	kernel->fast_path = last_pass->fast_path;
	kernel->spoofed_packets = last_pass->dropped[DROP_SPOOFED];
	kernel->forged_packets = last_pass->dropped[DROP_FORGED];
	kernel->not_node_packets = last_pass->dropped[DROP_NOT_NODE];
	kernel->stranger_packets = last_pass->dropped[DROP_STRANGER];
	kernel->loopback_packets = last_pass->dropped[DROP_LOOPBACK];
	kernel->not_owner_packets = last_pass->dropped[DROP_NOT_OWNER];
	kernel->outsider_packets = last_pass->dropped[DROP_OUTSIDER];
	kernel->transit_packets = last_pass->dropped[DROP_TRANSIT];
}

/* A container is a pod on each of its networks, and counts once. A laptop does not count. */
static bool is_counted(const struct status_ctx *ctx, const struct pod *pod)
{
	const struct held_identity *identity = acl_identity_at(ctx->policy->policies, pod->ip);

	return pod->state == POD_UP && pod->has_veth && !pod_is_client(pod) &&
	       !(identity && identity_label(identity, LABEL_ADDRESS));
}

static void fill_addresses(struct status_ctx *ctx, Weft__Local__Status *report)
{
	struct blocks_counts counts = blocks_count(&ctx->ipam->blocks);
	struct prefix range = report_range(ctx);
	struct prefix48 prefix6 = ctx->ipam->ipv6.prefix;
	struct ip_prefix range6 = ip6_of_blocks(prefix6, range, range);
	uint32_t overlay_ip = blocks_overlay_ip(&ctx->ipam->blocks);

	if (!ctx->settings->range_is_open)
		report->range = report_text_prefix(ctx, range);
	if (!prefix48_is_none(prefix6))
		report->range6 =
			out_text(ctx->out, "%s/%u", report_text_ip(ctx, range6.ip), range6.len);
	report->overlay_ip = report_text_ip4(ctx, overlay_ip);
	report->overlay_ip6 = report_text_ip(ctx, ip6_of(prefix6, range, overlay_ip));
	report->block_len = ctx->settings->block_len;
	report->blocks_own = (uint32_t)ctx->ipam->blocks.n;
	report->addresses_free = counts.free;
	report->addresses_quarantined = counts.quarantined;
	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		report->pods_up += is_counted(ctx, ctx->ipam->pods.items[i]);
}

static void fill_node(struct status_ctx *ctx, Weft__Local__Status *report)
{
	enum fault_code detail_code;

	report->agent_version = ctx->settings->facts.agent_version;
	report->name = ctx->settings->name;
	report->uid = out_bytes(ctx->out, &ctx->settings->uid, sizeof(struct uid));
	report->ipv6_only = ctx->settings->ipv6_only;
	report->names = ctx->settings->names;
	report->port = ctx->settings->port;
	report->page_port = ctx->settings->metrics_port;
	report->k8s_namespace = ctx->settings->k8s ? ctx->settings->k8s_namespace : "";
	report->pid = ctx->settings->pid;
	report->state = health_agent_state(ctx);
	report->detail = health_detail(ctx, &detail_code);
	report->detail_code = detail_code;
	report->uptime_ms = (uint64_t)instant_diff_ms(ctx->out->now, ctx->node->started_at);
	report->epoch = node_own_row(ctx->node) ? node_own_row(ctx->node)->epoch : 0;
	report->underlay_dev = ctx->node->underlay.dev;
	report->underlay_reason = ctx->node->underlay.text;
	report->underlay = report_text_ip(ctx, node_underlay_ip(ctx->node));
	report->mtu = wg_pod_mtu(ctx->route);
	report->members = (uint32_t)ctx->member->members.n +
			  !members_by_uid(&ctx->member->members, &ctx->settings->uid);
	report->connections_up = (uint32_t)conns_count_all(&ctx->member->conns, CONN_UP);
}

static void add_objects(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct policies *policies = ctx->policy->policies;
	size_t n = acl_count(policies, OBJECT_NAMESPACE) + acl_count(policies, OBJECT_POLICY);

	report->objects = out_alloc(ctx->out, n * sizeof(*report->objects));
	for (enum object_type type = OBJECT_NAMESPACE; type <= OBJECT_POLICY; type++)
		for (size_t i = 0; i < acl_count(policies, type); i++) {
			struct bytes json = acl_at(policies, type, i)->source;

			report->objects[report->n_objects++] = (ProtobufCBinaryData){
				json.len, arena_memdup(&ctx->out->arena, json.data, json.len)
			};
		}
}

Weft__Local__Status *report_gather(struct status_ctx *ctx, const struct status_request *asked)
{
	Weft__Local__Status *report = OUT_NEW(ctx->out, status);

	fill_node(ctx, report);
	fill_addresses(ctx, report);
	fill_kernel(ctx, report);
	fill_ledger(ctx, report);
	report_causes(ctx, report);
	fill_warnings(ctx, report);
	report_faults(ctx, report);
	report_relays(ctx, report);
	report_access(ctx, report);
	report_moved(ctx, report);
	report_verdict(ctx, report);
	report_moved_unseen(ctx, report);
	fill_counters(ctx, report);
	report->n_targets = targets_missed(ctx, &report->targets);
	if (asked->with_peers) {
		report_peers(ctx, report);
		report->n_seeds = targets_seeds(ctx, &report->seeds);
	}
	if (asked->with_blocks)
		report_ipam_blocks(ctx, report);
	if (asked->with_pods)
		fill_pods(ctx, report);
	if (asked->with_holders)
		fill_holders(ctx, report);
	if (asked->with_containers)
		report_containers(ctx, report);
	if (asked->with_objects)
		add_objects(ctx, report);
	if (asked->all_pods)
		report_ipam_all_pods(ctx, report, asked->first_block);
	report->address = report_ipam_address(ctx, asked);
	return report;
}

void report_status(struct status_ctx *ctx, const struct request *request)
{
	Weft__Local__Status *report = report_gather(ctx, &request->status);

	answer_message(ctx->node, request->client)->status = report;
}

static void fill_questions(struct status_ctx *ctx, Weft__Local__KubeAnswer *answer)
{
	Weft__Local__Question **asked = answer->questions = out_list(ctx->out, QUESTIONS_MAX);
	size_t n = node_gc_ask(ctx->leader, asked);

	answer->n_questions =
		n + jwt_review_ask(ctx->leader, QUESTIONS_MAX - NODE_GC_QUESTIONS, asked + n);
}

static const char *describe_lost(struct status_ctx *ctx)
{
	const char *names = "";
	unsigned n = 0;

	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		const struct pod *pod = ctx->ipam->pods.items[i];

		if (is_foreign(ctx, pod) && n++ < K8S_NAMED)
			names = out_text(ctx->out, "%s %s", names,
					 *pod->name ? pod->name : pod->container_id);
	}
	if (n == 0)
		return "";
	return out_text(ctx->out,
			"recreate %u pod%s whose address this node has lost "
			"('weftctl pods' lists all):%s",
			n, plural(n), names);
}

void report_to_kube(struct status_ctx *ctx, uint32_t client)
{
	Weft__Local__KubeAnswer *k8s = OUT_NEW(ctx->out, kube_answer);
	struct answer why;

	k8s->uid = out_bytes(ctx->out, &ctx->settings->uid, sizeof(struct uid));
	k8s->name = ctx->settings->name;
	if (!uuid_is_zero(&ctx->node->cluster))
		k8s->cluster = out_bytes(ctx->out, &ctx->node->cluster, sizeof(struct uuid));
	k8s->lacks_range = ctx->settings->range_is_open;
	k8s->list = k8s_list_held(ctx->node);
	k8s->namespaces = ctx->policy->store.lists[OBJECT_NAMESPACE].whole;
	k8s->policies = ctx->policy->store.lists[OBJECT_POLICY].whole;
	k8s->pods = ctx->policy->labelling.whole;
	/* A node that has run out of addresses still counts as ready. Otherwise weft-kube would
	 * mark its Node as NetworkUnavailable, and load balancers would stop sending traffic to it
	 * although its running pods work. */
	k8s->ready = pod_requests_ready(ctx->pod, &why) || why.cause == FAULT_NO_ADDRESS;
	if (!k8s->ready)
		k8s->detail = out_printable(ctx->out, health_detail(ctx, &why.cause));
	fill_questions(ctx, k8s);
	k8s->lost = out_printable(ctx->out, describe_lost(ctx));
	answer_message(ctx->node, client)->kube = k8s;
}

void report_ready(struct status_ctx *ctx, uint32_t client)
{
	struct answer *answer = out_alloc(ctx->out, sizeof(*answer));

	/* An unready pod stops a rollout, before it has taken weft-kube from all nodes. */
	if (pod_requests_ready(ctx->pod, answer) && ctx->node->k8s.is_misconfigured) {
		*answer = (struct answer){ .code = ANSWER_NOT_READY };
		text_line(answer->text, "weft-kube: %s", ctx->node->k8s.trouble);
	}
	answer->client = client;
	out_add(ctx->out, ACTION_ANSWER)->answer = answer;
}
