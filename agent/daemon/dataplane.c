/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when io/dataplane updates the kernel. Audits run every minute, after a failure, and when
 * netlink reports drift.
 *
 * This file also attaches, checks and detaches the interfaces of pods.
 *
 * The desired state comes from the core in ACTION_FORWARD. A pod with a bandwidth limit may also
 * have an ifb device for traffic shaping.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "io/dataplane/dataplane.h"
#include "io/netlink/netlink.h"
#include "io/ruleset/ruleset.h"

enum {
	DEBOUNCE_MS = 50, /* Netlink events come in bursts, so wait and handle them together. */
	AUDIT_MS = 60000,
	RETRY_FIRST_MS = 1000,
	/* The longest retry interval while another program uses a tunnel's UDP port. We have to
	 * poll, because the kernel sends no event when the port becomes free. */
	RETRY_TUNNEL_MS = 4000,
	/* How long counters read from the kernel are reused to answer status requests. */
	FRESH_MS = 1000,
	/* After an audit, pause for nine times as long as it took. If another program keeps
	 * changing our state, audits then take about a tenth of our time, and still repair each
	 * change within a second. */
	PAUSE_PER_AUDIT = 9,
	PAUSE_MAX_MS = 300,
};

struct agent_dataplane {
	struct loop_watch watch;
	struct loop_timer debounce_timer, pause_timer, audit_timer, tick_timer;
	struct dataplane_notices news; /* netlink events that are not handled yet */
	bool pass_due;                 /* run a pass in this iteration of the loop */
	struct instant passed_at;
	struct instant timed_at; /* when the timer last started an audit */
	/* The earliest time at which drift may trigger another audit. */
	struct instant paused_until;
	struct removal *removals; /* a list of the veth deletions that worker threads are running */
	uint64_t retry_ms;        /* the current retry interval, or 0 if the last pass succeeded */
	char failure[TEXT_LEN_MAX + 1]; /* the last failure that was logged */
};

int agent_dataplane_open(struct agent *agent, struct err *err)
{
	agent->dataplane = arena_alloc(&agent->parts, sizeof(*agent->dataplane));
	agent->dataplane->timed_at = loop_now();
	return dataplane_new(agent->log, &agent->kernel, err);
}

/* ---- scheduling and running passes and audits */

static void plan_pass(struct agent *agent)
{
	struct agent_dataplane *k = agent->dataplane;
	enum dataplane_due due = dataplane_due(agent->kernel);
	int64_t wait_ms = instant_diff_ms(k->paused_until, loop_now());

	if (due == DATAPLANE_DUE_AUDIT && wait_ms > 0) {
		loop_timer_start(&k->pause_timer, (uint64_t)wait_ms);
	} else if (due != DATAPLANE_DUE_NOTHING) {
		k->pass_due = true;
		loop_soon(&agent->loop);
	}
}

static void plan_audit(struct agent_dataplane *k, const struct kernel_report *report)
{
	uint64_t most_ms = report->no_tunnel || report->wg_trouble == WG_PORT_TAKEN
				   ? RETRY_TUNNEL_MS
				   : AUDIT_MS;
	bool fine = report->failed == 0 && report->wg_trouble == WG_NO_TROUBLE;
	/* Count from the last audit that the timer started. That audit checks more than one
	 * triggered by drift, for example it rescans the host veths. If every audit restarted the
	 * interval, frequent drift would postpone those checks for ever. */
	int64_t left_ms = AUDIT_MS - instant_diff_ms(loop_now(), k->timed_at);

	k->retry_ms = fine ? 0 : k->retry_ms ? k->retry_ms * 2 : RETRY_FIRST_MS;
	if (k->retry_ms > most_ms)
		k->retry_ms = most_ms;
	loop_timer_start(&k->audit_timer,
			 k->retry_ms ? k->retry_ms : (uint64_t)(left_ms > 0 ? left_ms : 0));
}

static void run_pass(struct agent *agent)
{
	struct agent_dataplane *k = agent->dataplane;
	struct kernel_report report = { 0 };
	struct instant begin = loop_now();
	bool audited;

	/* When the underlay device is deleted, the kernel deletes our tunnel with it. Handle the
	 * underlay change first, or the pass would blame the missing tunnel on another program. */
	if (k->news.underlay && agent->end == AGENT_RUNNING)
		agent_dataplane_check_underlay(agent);
	if (agent->end >= AGENT_STOPPED)
		/* Our copy of the desired state points to the core's live table of next hops. A
		 * stopped agent discards the ACTION_FORWARD that announces a change to that table,
		 * so a pass could write a mixture of old and new state. */
		return;
	k->pass_due = false;
	if (agent->options->ebpf)
		ebpf_prepare_rules(agent->kernel);
	ebpf_before_pass(agent->ebpf_programs);
	audited = dataplane_pass(agent->kernel, &report);
	if (agent->options->ebpf)
		ebpf_prepare_devices(agent->kernel);
	ebpf_after_pass(agent->ebpf_programs, audited);
	report.fast_path = agent_ebpf_path(agent);
	report.ipvs = agent->config.k8s &&
		      veth_link_index(dataplane_route_socket(agent->kernel), "kube-ipvs0") != 0;
	k->passed_at = loop_now();
	if (audited) {
		int64_t pause_ms = instant_diff_ms(k->passed_at, begin) * PAUSE_PER_AUDIT;

		k->paused_until = instant_add_ms(k->passed_at,
						 pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
		malloc_trim(0); /* Return the memory of the audit's freed arrays to the system. */
	}
	if (audited || (report.failed > 0 && k->retry_ms == 0))
		plan_audit(k, &report);
	plan_pass(agent);
	agent_event(agent, &(struct event){ .type = EVENT_KERNEL, .kernel = &report });
}

static void on_pause_timer(void *arg)
{
	plan_pass(arg);
}

static void scan_host_veths(struct agent *agent);

void agent_dataplane_audit(struct agent *agent)
{
	dataplane_audit(agent->kernel);
	plan_pass(agent);
}

static void on_audit_timer(void *arg)
{
	struct agent *agent = arg;

	if (!agent->config.gossip_only && agent->end == AGENT_RUNNING)
		scan_host_veths(agent);
	agent->dataplane->timed_at = loop_now();
	agent_dataplane_audit(agent);
}

/* Runs at most one pass per iteration of the loop, however many actions the core has sent. We ask
 * again whether anything is due, because attaching a pod may have written the pending changes since
 * the pass was scheduled. */
void agent_dataplane_turn(struct agent *agent)
{
	struct agent_dataplane *k = agent->dataplane;

	if ((k->pass_due || ruleset_filter_is_due(dataplane_ruleset(agent->kernel))) &&
	    dataplane_due(agent->kernel) != DATAPLANE_DUE_NOTHING && agent->end == AGENT_RUNNING) {
		if (dataplane_read_ahead(agent->kernel))
			loop_soon(&agent->loop);
		else
			run_pass(agent);
	}
	if (agent->end == AGENT_RUNNING)
		agent_conntrack_after_pass(agent);
}

/* Applies pending policy rules first, so that the status never reports a policy as enforced before
 * it is. */
void agent_dataplane_refresh(struct agent *agent)
{
	if (agent->config.gossip_only ||
	    (!ruleset_filter_is_due(dataplane_ruleset(agent->kernel)) &&
	     instant_diff_ms(loop_now(), agent->dataplane->passed_at) < FRESH_MS))
		return;
	(void)dataplane_check_access(agent->kernel);
	run_pass(agent);
	agent_access_turn(agent);
}

/* Handles a change of the cluster's pod range. The underlay address must lie outside it. */
static void follow_range(struct agent *agent, struct prefix range)
{
	agent->range = range;
	agent->dataplane->news.underlay = true;
	loop_timer_start(&agent->dataplane->debounce_timer, DEBOUNCE_MS);
}

void agent_dataplane_forward(struct agent *agent, const struct forward *forward)
{
	agent->awaits_range = forward->config->range_is_open;
	if (agent->config.gossip_only || agent->awaits_range)
		return; /* Withhold the desired state, so that passes leave the kernel untouched. */
	if (!prefix_eq(forward->range, agent->range))
		follow_range(agent, forward->range);
	/* A range that is free on this node may be in use on others, whose agents then never create
	 * the cluster. Our route and rules for that range would cut this node off from their pods.
	 * The first ledger brings a full update, so nothing that is withheld here gets lost. */
	if (agent->config.k8s && uuid_is_zero(core_cluster(agent->core)))
		return;
	dataplane_want(agent->kernel, forward);
	agent_ebpf_listen(agent);
	plan_pass(agent);
}

void agent_dataplane_want_access(struct agent *agent, const struct want_access *want)
{
	dataplane_want_access(agent->kernel, want);
	plan_pass(agent);
}

static bool report_deleted_veth(struct agent *agent, uint32_t ifindex);

/* ---- netlink events */

struct underlay_config agent_dataplane_underlay_hints(const struct agent *agent)
{
	return (struct underlay_config){
		.node_ip = agent->options->node_ip,
		.advertise = agent->advertised && !agent->options->advertise.len &&
					     agent->options->node_ip.len != 16 &&
					     agent->host_ip.len != 16
				     ? ip_from4(agent->advertised)
				     : agent->options->advertise,
		.iface = agent->options->iface,
		.of_node = agent->host_ip,
		.n_peers = agent->n_peers,
		.peers = agent->peers,
		.last_ip_len = agent->cache_ip_len,
		.present = agent->underlay.ip,
		.range = agent->range,
	};
}

void agent_dataplane_check_underlay(struct agent *agent)
{
	struct underlay *was = &agent->underlay, is;
	struct underlay_config wish = agent_dataplane_underlay_hints(agent);

	agent->dataplane->news.underlay = false;
	host_underlay(dataplane_route_socket(agent->kernel), &wish, &is);
	if (is.have == was->have && ip_eq(&is.ip, &was->ip) && is.ifindex == was->ifindex &&
	    is.mtu == was->mtu && mac_eq(&is.nic, &was->nic) && is.link_len == was->link_len &&
	    is.carrier_changes == was->carrier_changes && ip_eq(&is.advertised, &was->advertised) &&
	    ip_eq(&is.other_ip, &was->other_ip) && strcmp(is.dev, was->dev) == 0)
		return;
	*was = is;
	agent_event(agent, &(struct event){ .type = EVENT_UNDERLAY, .underlay = was });
}

static void scan_host_veths(struct agent *agent)
{
	struct event event = { .type = EVENT_HOST_VETHS };
	struct err err = { 0 };

	if (veth_list_read(agent->kernel, &event.host_veths, &err) < 0)
		log_line(agent->log, LOG_WARN,
			 "the pods' interfaces cannot be read: %s -> retrying at the next change",
			 ERR_TEXT(&err));
	else
		agent_event(agent, &event);
}

static void on_kernel_events(void *arg);

static void on_debounce_timer(void *arg)
{
	struct agent *agent = arg;
	struct dataplane_notices news;

	on_kernel_events(agent); /* Learn the ifindex of a host veth that was just created. */
	news = agent->dataplane->news;
	agent->dataplane->news = (struct dataplane_notices){ 0 };
	if (agent->end != AGENT_RUNNING)
		return;
	if (news.underlay)
		agent_dataplane_check_underlay(agent);
	if (news.underlay && agent_access_wanted(agent)->n_routes > 0)
		/* An interface has changed, and may lead to a LAN for which this node is the
		 * gateway. Audit now, so that forwarding to it is set up. */
		dataplane_audit(agent->kernel);
	if (news.pods && !agent->config.gossip_only)
		scan_host_veths(agent);
	plan_pass(agent);
}

static void on_kernel_events(void *arg)
{
	struct agent *agent = arg;
	struct dataplane_notices *all = &agent->dataplane->news, news;

	if (agent->end >= AGENT_STOPPED)
		return;
	dataplane_events(agent->kernel, &news);
	for (size_t i = 0; i < news.n_gone; i++)
		if (!report_deleted_veth(agent, news.gone[i]))
			news.pods = true;
	all->drift = all->drift || news.drift;
	all->underlay = all->underlay || news.underlay;
	all->pods = all->pods || news.pods;
	if (all->drift || all->underlay || all->pods)
		loop_timer_start_if_idle(&agent->dataplane->debounce_timer, DEBOUNCE_MS);
}

static void on_tick_timer(void *arg)
{
	struct agent *agent = arg;
	bool has_access = dataplane_check_access(agent->kernel);

	loop_timer_start(&agent->dataplane->tick_timer, NFT_TICK_MS);
	agent_filter_tick(agent);
	if (agent->end == AGENT_RUNNING &&
	    (ruleset_tick(dataplane_ruleset(agent->kernel)) || has_access))
		run_pass(agent);
}

int agent_dataplane_watch(struct agent *agent, struct err *err)
{
	struct agent_dataplane *k = agent->dataplane;
	int result = loop_watch_init(&agent->loop, &k->watch, dataplane_events_fd(agent->kernel),
				     on_kernel_events, agent, err);

	if (result < 0)
		return result;
	loop_timer_init(&agent->loop, &k->debounce_timer, on_debounce_timer, agent);
	loop_timer_init(&agent->loop, &k->pause_timer, on_pause_timer, agent);
	loop_timer_init(&agent->loop, &k->audit_timer, on_audit_timer, agent);
	loop_timer_init(&agent->loop, &k->tick_timer, on_tick_timer, agent);
	loop_timer_start(&k->tick_timer, NFT_TICK_MS);
	return 0;
}

/* ---- attaching, checking and detaching pods */

static struct veth_sockets sockets_of(struct agent *agent)
{
	return (struct veth_sockets){
		.route = dataplane_route_socket(agent->kernel),
		.ruleset = dataplane_ruleset(agent->kernel),
		.range = agent->range,
		.expects_ebpf = agent->options->ebpf,
	};
}

static bool previous_lacks(const struct cni_previous *previous, struct ip ip)
{
	for (size_t i = 0; i < previous->n_ips; i++)
		if (ip_eq(&previous->ips[i], &ip))
			return false;
	return previous->n_ips > 0;
}

int agent_dataplane_check_pod(struct agent *agent, struct agent_caller caller,
			      const struct local_request *asked, const struct attach_pod *pod,
			      struct err *err)
{
	struct veth_sockets sockets = sockets_of(agent);
	struct veth_check check = { .pod = pod,
				    .netns_fd = -1,
				    .route_fd = -1,
				    .mac = asked->previous.mac,
				    .has_packet_socket = asked->has_packet_socket };
	struct ip ip = attach_pod_ip(pod);
	int fds[LOCAL_FDS_MAX];
	size_t n;

	if (asked->request.type == REQUEST_UPDATE)
		return asked->request.pod.caps.n_ports
			       ? dataplane_open_ports(agent->kernel, pod, err)
			       : 0;
	if (previous_lacks(&asked->previous, ip))
		return err_refuse(err, EINVAL,
				  "%s of the pod has %s, which prevResult does not list",
				  pod->pod_if, text_ip(TEXT_BUF(IP), ip.b, ip.len));
	if (local_server_fds(caller.server, caller.id, fds, &n) && n == LOCAL_FDS_MAX &&
	    netlink_is_route(fds[1])) {
		check.netns_fd = fds[0];
		check.route_fd = fds[1];
	}
	if (dataplane_check_ports(agent->kernel, pod->host_if, err) < 0)
		return -err->code;
	return veth_check(&sockets, &check, err);
}

/* Attaches a pod. This runs on the main thread, because handing the job to a worker thread would
 * take longer than doing it. */
void agent_dataplane_attach(struct agent *agent, struct agent_caller caller,
			    const struct attach_pod *pod)
{
	struct veth_sockets sockets = sockets_of(agent);
	struct event event = { .type = EVENT_POD_ATTACHED, .pod.job = pod->job };
	struct err err = { 0 };
	int fds[LOCAL_FDS_MAX];
	int result = 0;
	size_t n;

	dataplane_want_pod(agent->kernel, pod);
	if (pod->is_client)
		result = veth_attach_client(&sockets, pod, &err);
	else if (!local_server_fds(caller.server, caller.id, fds, &n) || n != LOCAL_FDS_MAX)
		err_set(&err, ECANCELED, "the runtime closed the connection");
	else if ((result = veth_attach(&sockets, pod, fds[0], fds[1], &err)) >= 0 &&
		 !local_server_fds(caller.server, caller.id, fds, &n))
		err_set(&err, ECANCELED, "the runtime closed the connection too early");
	if (err.code == 0 && pod->caps.n_ports > 0)
		(void)dataplane_open_ports(agent->kernel, pod, &err);
	ebpf_sync(agent->ebpf_programs);
	event.pod.ipv4_only = result == VETH_IPV4_ONLY;
	event.pod.error = err.code;
	event.pod.text = ERR_TEXT(&err);
	agent_event(agent, &event);
}

struct removal {
	struct removal *next;
	struct agent *agent;
	uint32_t job;
	/* The host veth's ifindex at the time of the request, or 0 if it did not exist. We delete
	 * by index, because the name may belong to another link by the time the worker runs. */
	uint32_t ifindex;
	uint32_t ifb; /* the ifindex of the pod's ifb device, or 0 */
	char host_if[IFNAME_LEN_MAX + 1];
	bool reported;  /* the core knows that the host veth is gone */
	struct err err; /* the result of the deletion, set by the worker thread */
};

static void detach_run(void *arg)
{
	struct removal *removal = arg;

	if (removal->ifindex != 0)
		(void)veth_detach_link(removal->ifindex, removal->host_if, &removal->err);
	if (removal->ifb != 0 && removal->err.code == 0)
		(void)veth_detach_link(removal->ifb, "its ifb", &removal->err);
}

static void report_detached(struct removal *removal)
{
	struct event event = { .type = EVENT_POD_DETACHED };

	if (removal->reported)
		return;
	removal->reported = true;
	event.pod.job = removal->job;
	event.pod.error = removal->err.code;
	event.pod.text = ERR_TEXT(&removal->err);
	agent_event(removal->agent, &event);
}

/*
 * Handles netlink's notification that a host veth was deleted. Returns false if this agent did not
 * delete it.
 *
 * The notification arrives about 20 ms before the deleting call returns, because that call waits
 * for RCU. We can already answer the DEL, since the veth's name is free and the pod's address will
 * not be reused for a while. If the pod has an ifb device, the answer must wait, or the next ADD
 * could reuse that device just before our worker deletes it.
 */
static bool report_deleted_veth(struct agent *agent, uint32_t ifindex)
{
	bool ours = false;

	for (struct removal *u = agent->dataplane->removals; u; u = u->next)
		if (u->ifindex == ifindex) {
			if (u->ifb == 0)
				report_detached(u);
			ours = true;
		}
	return ours;
}

static void detach_done(void *arg)
{
	struct removal *removal = arg, **at = &removal->agent->dataplane->removals;

	/* Read netlink's notification of the deletion while `removal` is still in the list.
	 * Afterwards, it would look as if another program had deleted the veth. */
	on_kernel_events(removal->agent);
	while (*at != removal)
		at = &(*at)->next;
	*at = removal->next;
	report_detached(removal);
	free(removal);
}

void agent_dataplane_detach(struct agent *agent, uint32_t job, const char *host_if)
{
	struct removal *removal = xcalloc(1, sizeof(*removal));

	removal->ifindex = veth_of(agent->kernel, host_if);
	removal->ifb = bandwidth_ifb_of(agent->kernel, host_if);
	dataplane_forget_pod(agent->kernel, host_if);
	/* Delay the pass, so that one pass serves many DELs. */
	loop_timer_start_if_idle(&agent->dataplane->debounce_timer, DEBOUNCE_MS);
	removal->agent = agent;
	removal->next = agent->dataplane->removals;
	agent->dataplane->removals = removal;
	removal->job = job;
	memcpy(removal->host_if, host_if, sizeof(removal->host_if));
	loop_work(&agent->loop, detach_run, detach_done, removal);
}
