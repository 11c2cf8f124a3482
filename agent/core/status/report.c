/* SPDX-License-Identifier: Apache-2.0 */
#include "core/status/report.h"

#include <assert.h>

#include "base/err.h"
#include "base/text.h"
#include "core/api/status.h"
#include "core/node/node.h"
#include "core/node/underlay.h"
#include "core/policy/labels.h"
#include "core/policy/orphans.h"
#include "core/policy/store.h"
#include "core/status/health.h"

static const char *underlay_warn_of_pods(struct core *core)
{
	unsigned n = 0;

	for (size_t i = 0; core->last_mtu != 0 && i < core->pods.n; i++)
		n += core->pods.items[i]->mtu > core->last_mtu;
	if (n == 0)
		return NULL;
	return out_text(&core->out,
			"%u pod%s here with an MTU above the tunnel's %u: ICMP tells a pod, at the "
			"price of a large packet now and then; recreate pods that ignore ICMP",
			n, n == 1 ? "" : "s", core->last_mtu);
}

static const char *underlay_warn_of_family(struct core *core)
{
	const struct member *first = NULL;
	unsigned n = 0;

	for (size_t i = 0; core->underlay.have && i < core->members.n; i++) {
		const struct member *member = core->members.slots[core->members.ring[i]];

		if (member->vtep_len > 0 && member->vtep_len != core->underlay_len && n++ == 0)
			first = member;
	}
	if (!first)
		return NULL;
	return out_text(&core->out,
			"%.64s%s an %s underlay and this node has %s, so their pods do not reach "
			"each other: give all nodes a --node-ip of one family",
			gossip_row(core, &first->uid)->name, n > 1 ? " and others have" : " has",
			ip_family_name(first->vtep_len), ip_family_name(core->underlay_len));
}

/* A pod is older than this process; its record's wall clock is good enough for people. */
static uint64_t pod_age_ms(const struct core *core, const struct pod *pod, uint64_t wall_s)
{
	uint64_t made_at_s = pod->made_at_s;

	if (made_at_s && wall_s >= made_at_s)
		return (wall_s - made_at_s) * 1000;
	return (uint64_t)instant_diff_ms(core->out.now, pod->since);
}

/* Kept because it runs, but isolated: the owner of the block may give its address. */
static bool is_foreign(const struct core *core, const struct pod *pod)
{
	return pod->state == POD_UP && !core_may_own(core, pod->ip);
}

static void warn_of_foreign(struct core *core, struct status_report *report)
{
	const char *them;
	unsigned n = 0;

	for (size_t i = 0; i < core->pods.n; i++)
		n += is_foreign(core, core->pods.items[i]);
	them = n == 1 ? "it" : "them";
	if (n)
		report_warn(
			report, WARNING_FOREIGN_PODS,
			out_text(
				&core->out,
				"%u pod%s here with an address outside this node's blocks: nothing "
				"can reach %s; recreate %s ('weftctl pods' says which)",
				n, n == 1 ? "" : "s", them, them));
}

/* Two machines behind NATs of one kind, say: the kernel would send tunnel packets to itself. */
static void warn_of_same_address(struct core *core, struct status_report *report)
{
	struct ip own = core_address(core);

	for (size_t i = 0; i < core->members.n; i++) {
		const struct member *member = core->members.slots[core->members.ring[i]];
		struct ip theirs = members_vtep(member);

		if (!core->underlay.have || !ip_eq(&theirs, &own) ||
		    !links_up_with(&core->links, &member->uid))
			continue;
		report_warn(
			report, WARNING_SAME_ADDRESS,
			out_text(
				&core->out,
				"%s has this node's own address %s, so no packet reaches its pods: "
				"start both nodes with --node-ip and an address of their own",
				gossip_row(core, &member->uid)->name,
				text_ip(TEXT_BUF(IP), own.b, own.len)));
		return;
	}
}

static void fill_pods(struct core *core, struct status_report *report, uint64_t wall_s)
{
	struct status_pod *pods = out_alloc(&core->out, (core->pods.n + 1) * sizeof(*pods));

	for (size_t i = 0; i < core->pods.n; i++) {
		const struct pod *pod = core->pods.items[i];
		struct status_pod *ret = &pods[report->n_pods++];

		*ret = (struct status_pod){
			.container_id = pod->container_id,
			.ifname = pod->ifname,
			.pod = pod->name,
			.netns = pod->netns,
			.state = is_foreign(core, pod) ? POD_IS_FOREIGN : pod_status_of(pod),
			.ip = pod->ip,
			.ip6 = ipv6_of_pod(core, pod),
			.no_default_route = pod->extras.no_default_route,
			.ip6_dead = !prefix48_is_none(pod->prefix6) &&
				    !pod_is_under(pod, core->ipv6.prefix),
			.mtu = pod->mtu,
			.mac = pod_mac(pod),
			.ingress_bits_per_s = pod->extras.ingress.bits_per_s,
			.egress_bits_per_s = pod->extras.egress.bits_per_s,
			.n_ports = pod->extras.n_ports,
			.ports = extras_copy_into(&core->out.arena, &pod->extras).ports,
			.since_ms = pod_age_ms(core, pod, wall_s),
		};
		memcpy(ret->host_if, pod->host_if, sizeof(ret->host_if));
		report->pods_up += pod->state == POD_UP && pod->has_end;
	}
	report->pods = pods;
}

static void warn_of_ipv6(struct core *core, struct status_report *report)
{
	const char *texts[IPV6_WARNINGS_MAX];
	size_t n = ipv6_warnings(core, texts);

	for (size_t i = 0; i < n; i++)
		report_warn(report, WARNING_IPV6, texts[i]);
}

static void warn_of_keys(struct core *core, struct status_report *report)
{
	if (core->keys.trouble[0])
		report_warn(report, WARNING_SECRET, core->keys.trouble);
	else if (core->keys.ids.n == 0)
		report_warn(report, WARNING_SECRET,
			    "weft-kube has not read the Secret weft yet: this node links with no "
			    "other");
	for (size_t i = 0; i < report->n_keys; i++)
		if (report->keys[i].id == KEY_ID_NONE && !report->keys[i].here)
			report_warn(
				report, WARNING_NO_AUTH,
				out_text(&core->out,
					 "%s accepts links without authentication, so any host can "
					 "join there: remove the line 'none' from its secret",
					 report->keys[i].differs_on));
}

static void fill_warnings(struct core *core, struct status_report *report)
{
	report->warnings = out_alloc(&core->out, WARNINGS_MAX * sizeof(*report->warnings));
	if (clone_alarm(core))
		report_warn(report, WARNING_DUPLICATE_IDENTITY,
			    "another agent runs with this node's identity: this node gives no new "
			    "addresses");
	report_warn(report, WARNING_DISK, core->trouble);
	report_warn(report, WARNING_RELOAD, core->peers_trouble);
	report_warn(report, WARNING_CNI_PROGRAM, core->runtime_trouble);
	report_warn(report, core->runtime_warning_code, core->runtime_warning);
	if (platform_is_another(core))
		report_warn(
			report, WARNING_OTHER_CLUSTER,
			"the ConfigMap names another cluster than this node's: no new pods here "
			"until one of the two is removed");
	warn_of_keys(core, report);
	report_pairs(core, report);
	report_k8s(core, report);
	report_warn(report, WARNING_OTHER_CLUSTER, adopt_warning(core));
	report_warn(report, WARNING_LEADER, health_lost_keeper(core));
	report_keeper(core, report);
	report_enforce(core, report);
	warn_of_foreign(core, report);
	report_warn(report, WARNING_ORPHANS, orphans_warning(core));
	warn_of_ipv6(core, report);
	warn_of_same_address(core, report);
	report_warn(report, WARNING_UNDERLAY, underlay_warn_of_family(core));
	report_warn(report, WARNING_UNDERLAY, underlay_warn_of_pods(core));
	if (core->settings.probe_port_refused)
		report_warn(
			report, WARNING_PROBE_PORT,
			out_text(&core->out,
				 "UDP port %u could not be opened, so this node's paths are not "
				 "measured: free it ('ss -uap' names its user) and restart weftd",
				 probe_port_beside(core->settings.vxlan_port)));
	if (core->kernel.failed)
		report_warn(report, core->kernel.cause, core->kernel.text);
	if (core->out.counters[METRIC_FALSE_LEDGER_COPIES])
		report_warn(report, WARNING_FALSE_LEDGER,
			    "a peer sent a false copy of the ledger; it was ignored");
	if (core->kernel.dropped[DROP_SPOOFED])
		report_warn(
			report, WARNING_SPOOFING,
			"pods sent packets from addresses that are not theirs; the packets were "
			"dropped");
}

static void fill_ledger(struct core *core, struct status_report *report)
{
	const struct ledger *view = &core->view;

	report->cluster = core->cluster;
	report->cluster_name = core->settings.cluster_name;
	report->ledger_version = view->version;
	report->keeper = view->version ? core_name_of(core, ledger_keeper(view)) : NULL;
	report->is_keeper = keeper_is_active(core->keeper);
	report->keeper_path = report->is_keeper    ? "this node"
			      : view->version == 0 ? "not known yet"
			      : links_up_with(&core->links, ledger_keeper(view))
				      ? "linked"
				      : "no link now; dialled when needed";
	report->blocks_total = view->version ? ledger_block_count(&view->config) : 0;
	report->blocks_free = view->n_blocks - view->n_taken;
}

static void fill_counters(struct core *core, struct status_report *report)
{
	struct status_counter *counters = out_alloc(&core->out, METRIC_COUNT * sizeof(*counters));

	for (enum metric_id id = 0; id < METRIC_COUNT; id++)
		if (metric_table[id].key)
			counters[report->n_counters++] =
				(struct status_counter){ metric_table[id].key,
							 core->out.counters[id] };
	report->counters = counters;
}

static void fill_node(struct core *core, struct status_report *report)
{
	struct blocks_counts counts = blocks_count(&core->blocks);

	report->agent_version = core->settings.facts.agent_version;
	report->name = core->settings.name;
	report->uid = core->settings.uid;
	report->auth_none = key_ids_have(&core->keys.ids, KEY_ID_NONE);
	report->n_keys = keys_report(core, &report->keys);
	report->port = core->settings.port;
	report->pid = core->settings.pid;
	report->state = health_agent_state(core);
	report->detail = health_detail(core, &report->detail_code);
	report->uptime_ms = (uint64_t)instant_diff_ms(core->out.now, core->started_at);
	report->range = core->view.version ? core->view.config.range : core->settings.range;
	report->block_len = core->settings.block_len;
	report->ipv6 = core->settings.ipv6;
	report->prefix6 = core->ipv6.prefix;
	report->ipv6_trouble = ipv6_trouble(core);
	report->epoch = core->session.epoch;
	report->node_ip = blocks_node_ip(&core->blocks);
	report->underlay_dev = core->underlay.dev;
	report->underlay_reason = core->underlay.text;
	report->underlay_ip = core_address(core);
	report->mtu = lanes_pod_mtu(core);
	report->members =
		(uint32_t)core->members.n + !members_by_uid(&core->members, &core->settings.uid);
	report->links_up = (uint32_t)(links_count(&core->links, LINK_UP, true) +
				      links_count(&core->links, LINK_UP, false));
	report->blocks_own = (uint32_t)core->blocks.n;
	report->addresses_free = counts.free;
	report->addresses_resting = counts.resting;
	report->kernel_passes = core->kernel_passes;
	memcpy(report->kernel_repaired, core->kernel_repaired, sizeof(report->kernel_repaired));
	memcpy(report->dropped, core->kernel.dropped, sizeof(report->dropped));
	report->fast_path = core->kernel.fast_path;
	report->kernel_wanted = core->kernel.wanted;
	report->kernel_failed = core->kernel.failed;
	report->kernel_text = core->kernel.text;
}

const struct status_report *report_gather(struct core *core, const struct request *request)
{
	struct status_report *report = out_alloc(&core->out, sizeof(*report));

	fill_node(core, report);
	fill_ledger(core, report);
	fill_warnings(core, report);
	report_faults(core, report);
	report_verdict(core, report);
	fill_counters(core, report);
	report->n_targets = targets_missed(core, &report->targets);
	if (!request->brief) {
		report_peers(core, report);
		report_blocks(core, report);
	}
	report->address = report_address(core, report, report_address_asked(core, request));
	fill_pods(core, report, request->pod.wall_s);
	return report;
}

void report_status(struct core *core, const struct request *request)
{
	struct answer *answer = out_alloc(&core->out, sizeof(*answer));

	answer->client = request->client;
	answer->status = report_gather(core, request);
	out_add(&core->out, ACTION_ANSWER)->answer = answer;
}

static void fill_questions(struct core *core, struct platform_answer *answer)
{
	struct platform_question *asked = out_alloc(&core->out, QUESTIONS_MAX * sizeof(*asked));
	size_t n = reclaims_ask(core, asked);

	answer->n_questions = n + reviews_ask(core, QUESTIONS_MAX - RECLAIM_QUESTIONS, asked + n);
	answer->questions = asked;
}

static void fill_lost(struct core *core, struct platform_answer *answer)
{
	const char *names = "";
	unsigned n = 0;

	for (size_t i = 0; i < core->pods.n; i++) {
		const struct pod *pod = core->pods.items[i];

		if (is_foreign(core, pod) && n++ < PLATFORM_NAMED)
			names = out_text(&core->out, "%s %s", names,
					 *pod->name ? pod->name : pod->container_id);
	}
	if (n)
		text_line(answer->lost,
			  "recreate %u pod%s whose address this node has lost "
			  "('weftctl pods' lists all):%s",
			  n, n == 1 ? "" : "s", names);
}

void report_platform(struct core *core, uint32_t client)
{
	struct platform_answer *platform = out_alloc(&core->out, sizeof(*platform));
	struct answer *answer = out_alloc(&core->out, sizeof(*answer)), why;

	platform->uid = core->settings.uid;
	memcpy(platform->name, core->settings.name, sizeof(platform->name));
	platform->cluster = core->cluster;
	platform->list = platform_list_held(core);
	platform->object_lists[OBJECT_NAMESPACE] = core->catalog->lists[OBJECT_NAMESPACE].whole;
	platform->object_lists[OBJECT_POLICY] = core->catalog->lists[OBJECT_POLICY].whole;
	platform->object_lists[OBJECT_POD] = core->labelling->whole;
	platform->ready = pod_requests_ready(core, &why);
	if (!platform->ready)
		text_line(platform->detail, "%s", why.text);
	answer->client = client;
	fill_questions(core, platform);
	fill_lost(core, platform);
	answer->platform = platform;
	out_add(&core->out, ACTION_ANSWER)->answer = answer;
}

void report_ready(struct core *core, uint32_t client)
{
	struct answer *answer = out_alloc(&core->out, sizeof(*answer));

	(void)pod_requests_ready(core, answer);
	answer->client = client;
	out_add(&core->out, ACTION_ANSWER)->answer = answer;
}
