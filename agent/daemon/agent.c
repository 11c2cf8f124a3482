/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts and stops the modules of the agent, and runs its event loop.
 *
 * Each action of the core is passed to the module that executes it.
 */
#include "daemon/daemon.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
#include <malloc.h>

#include "io/os/instance_lock.h"

/* The time limit for shutting down. Peers need a moment to read our last message, but the next
 * agent on this node cannot start until we release our locks. */
enum { STOP_MS = 900 };
/* The time limit for leaving the cluster. A leader must first hand over the ledger, and just after
 * starting it may wait 10 s for the other nodes before it can do so. */
enum { LEAVE_MS = 20000, LEAVE_POLL_MS = 50 };

/* ---- executing the actions that the core returns */

static void end_run(struct agent *agent, enum agent_end how)
{
	agent->end = how;
	if (agent->has_loop)
		loop_stop(&agent->loop);
}

static void die(struct agent *agent, const char *reason)
{
	log_line(agent->log, LOG_ERR, "%s -> the agent stops, pods keep their network", reason);
	agent_systemd_stopping(agent, reason);
	err_refuse(&agent->fatal, EINVAL, "%s", reason);
	end_run(agent, AGENT_DIED);
}

static void dial(struct agent *agent, const struct action *action)
{
	if (action->dial.through)
		agent_conns_dial_through(agent, action->dial.conn, action->dial.through,
					 &action->dial.uid);
	else
		agent_conns_dial(agent, action->dial.conn, &action->dial.to);
}

static void execute(struct agent *agent, const struct action *action)
{
	switch (action->type) {
	case ACTION_DIAL:
		dial(agent, action);
		break;
	case ACTION_SEND:
		agent_conns_send(agent, action->send.conn, action->send.message);
		break;
	case ACTION_TCP_TEST:
		agent_probes_test_tcp(agent, &action->tcp_test);
		break;
	case ACTION_DATAGRAM:
		agent_probes_send(agent, action->datagram);
		break;
	case ACTION_HANGUP:
		agent_conns_hangup(agent, action->hangup.conn, action->hangup.drain_ms,
				   action->hangup.reason);
		break;
	case ACTION_STORE:
		agent_wal_store(agent, action);
		break;
	case ACTION_CALL:
		agent_ctl_call(agent, action->call);
		break;
	case ACTION_ATTACH:
		agent_conntrack_cancel_purge(agent, action->wire->ip);
		agent_dataplane_attach(agent, agent_ctl_caller(agent, action->wire->client),
				       action->wire);
		break;
	case ACTION_DETACH:
		agent_dataplane_detach(agent, action->detach.job, action->detach.host_if);
		break;
	case ACTION_PURGE:
		agent_conntrack_purge(agent, action->purge_ip, action->purge_prefix6,
				      action->purge_remote);
		break;
	case ACTION_ANSWER:
		agent_ctl_answer(agent, action->answer);
		break;
	case ACTION_FORWARD:
		agent_dataplane_forward(agent, action->forward);
		break;
	case ACTION_ACCESS:
		agent_access_want(agent, action->access);
		break;
	case ACTION_FILTER:
		agent_filter(agent, action->filter);
		break;
	case ACTION_CAPTURE:
		agent_capture(agent, &action->capture);
		break;
	case ACTION_TRACE:
		agent_events_log_decision(agent, action->trace.level, action->trace.of_nodes,
					  action->trace.text);
		break;
	case ACTION_NEW_IDENTITY:
		agent_identity_renew(agent);
		break;
	case ACTION_DIE:
		die(agent, action->die);
		break;
	case ACTION_TYPE_COUNT:
		assert(false && "not an action");
	}
}

/* ---- callbacks of the event loop */

static void begin_stop(struct agent *agent)
{
	agent->end = AGENT_STOPPING;
	tcp_close_listener(&agent->tcp);
	agent_ctl_close_listeners(agent);
	agent_event(agent, &(struct event){ .type = EVENT_STOP });
	loop_timer_start(&agent->stop_timer, STOP_MS);
	loop_soon(&agent->loop);
}

static void on_turn(void *arg)
{
	struct agent *agent = arg;

	agent_identity_pin_cluster(agent);
	tcp_turn(&agent->tcp);
	loop_begin_task(&agent->loop, "updating the kernel");
	agent_dataplane_turn(agent);
	agent_access_turn(agent);
	agent_flows_turn(agent);
	loop_begin_task(&agent->loop, "writing the CNI configuration");
	agent_cni_install_turn(agent);
	loop_begin_task(&agent->loop, "finishing a turn");
	agent_names_turn(agent);
	agent_snapshot_turn(agent);
	log_flush(agent->log);
	if (agent->end == AGENT_STOPPING && agent_conns_count(agent) == 0 &&
	    loop_working(&agent->loop) == 0)
		end_run(agent, AGENT_STOPPED);
	loop_wake_at(&agent->loop, core_deadline(agent->core));
}

static void on_due(void *arg)
{
	agent_event(arg, &(struct event){ .type = EVENT_TIME });
}

static void on_stop_timer(void *arg)
{
	end_run(arg, AGENT_STOPPED);
}

static void on_stop(void *arg, const char *signal)
{
	struct agent *agent = arg;

	agent_systemd_stopping(agent, "the agent is stopped; pods keep their network");
	if (agent->end != AGENT_RUNNING) {
		end_run(agent, AGENT_STOPPED); /* A second signal stops the agent at once. */
		return;
	}
	log_line(agent->log, LOG_INFO, "%s -> the agent stops, pods keep their network", signal);
	begin_stop(agent);
}

static void on_slow(void *arg, const struct turn_time *time)
{
	struct agent *agent = arg;

	log_line(agent->log, LOG_WARN,
		 "the agent did not respond for %lld ms; for %lld ms it was %s -> continuing",
		 (long long)time->total_ms, (long long)time->longest_ms, time->longest);
}

static const struct loop_owner loop_owner = {
	.turn = on_turn,
	.due = on_due,
	.stop = on_stop,
	.slow = on_slow,
};

/* ---- start and stop */

/* Reads the host's existing veths and routes, and starts the core with them. */
static int start_core(struct agent *agent, struct start *start, struct err *err)
{
	struct host_fault closed[AGENT_PORTS];
	struct found_route *routes = NULL;
	int result;

	start->settings = &agent->config;
	start->underlay = agent->underlay;
	/* Open the local socket before listing the pods' veths. While no agent listens, the CNI
	 * program deletes a stopped pod's veth by itself. If that happened just after we read the
	 * list, the core would start with a pod that no longer exists. */
	result = agent_ctl_open(agent, err);
	if (result < 0)
		return result;
	if (!agent->config.gossip_only)
		result = veth_list_read(agent->kernel, &start->host_veths, err);
	if (result < 0)
		return err_wrap(err, "find the pods that run here");
	if (!agent->config.gossip_only)
		result = route_list_read(agent->kernel, &routes, &start->n_routes, err);
	if (result < 0)
		return result;
	start->routes = routes;
	start->found_filter = !agent->config.gossip_only && dataplane_found_filter(agent->kernel);
	/* Listen before we connect to any peer, because the peer may connect back. */
	for (size_t i = agent_ports_open(agent, closed); i-- > 0;)
		log_line(agent->log, LOG_WARN, "%s -> started without that port, trying again",
			 closed[i].fact);
	agent_event(agent, &(struct event){ .type = EVENT_START, .start = start });
	free(routes);
	if (agent->end == AGENT_DIED)
		return err_refuse(err, EINVAL, "cannot start");
	agent_snapshot_read(agent);
	agent_seeds_start(agent);
	return 0;
}

static void on_another(void *arg)
{
	instance_lock_accept(((const struct agent *)arg)->claim.network);
}

static int open_parts(struct agent *agent, struct err *err)
{
	struct ip only_ip = agent->config.gossip_only ? agent->options->node_ip : (struct ip){ 0 };
	int result = loop_init(&agent->loop, &loop_owner, agent, err);
	void *keys;

	if (result < 0)
		return result;
	agent->has_loop = true;
	loop_timer_init(&agent->loop, &agent->stop_timer, on_stop_timer, agent);
	if (agent->claim.network >= 0)
		result = loop_watch_init(&agent->loop, &agent->claim_watch, agent->claim.network,
					 on_another, agent, err);
	if (result < 0)
		return result;
	agent_cni_install_open(agent);
	agent_conntrack_open(agent);
	agent_watch_open(agent);
	agent_filter_open(agent);
	agent_capture_open(agent);
	agent_attempts_open(agent);
	agent_access_open(agent);
	agent_flows_open(agent);
	agent_secret_watch(agent);
	agent_seeds_open(agent);
	agent_metrics_open(agent);
	agent_names_open(agent);
	agent_snapshot_open(agent);
	agent_systemd_open(agent);
	agent_probes_init(agent);
	tcp_init(&agent->tcp, &agent->loop, only_ip, &agent_conns_tcp_owner, agent);
	agent_conns_open(agent);
	result = agent_dataplane_watch(agent, err);
	if (result == 0)
		result = agent_ebpf_open(agent, err);
	if (result == 0)
		result = agent_reload_open(agent, err);
	agent->core = core_new(&rows_codec);
	for (size_t i = 0; (keys = core_key_block(agent->core, i)); i++)
		agent_confine_lock_memory(agent, keys, malloc_usable_size(keys));
	return result;
}

int agent_start(struct agent *agent, struct setup *setup, struct log *log, struct err *err)
{
	struct start start = { 0 };
	int result;

	*agent = (struct agent){
		.setup = setup, .options = &setup->options, .log = log, .claim = CLAIM_NONE
	};
	agent->config = setup->options.config;
	arena_init(&agent->parts, ARENA_UNLIMITED);
	agent_confine_lock_memory(agent, agent, sizeof(*agent));
	agent_events_open(agent, execute);
	result = agent_secret_read(agent, err);
	if (result == 0)
		result = claim_for_agent(agent, err);
	if (result == 0)
		result = agent_confine(agent, err);
	if (result == 0)
		result = agent_dataplane_open(agent, err);
	if (result == 0) {
		agent_seeds_read_cache(agent, &start.cache);
		result = agent_host_inspect(agent, err);
	}
	if (result == 0)
		result = open_parts(agent, err);
	if (result == 0)
		result = agent_identity_load(agent, err);
	if (result == 0)
		result = agent_wal_replay(agent, &start, err);
	if (result == 0)
		result = start_core(agent, &start, err);
	return result;
}

int agent_run(struct agent *agent)
{
	loop_run(&agent->loop);
	if (loop_working(&agent->loop) > 0 && !agent->has_new_identity) {
		/* Exit without waiting for a worker thread that is stuck in I/O, because the next
		 * agent cannot start until our locks are released. */
		if (agent->end == AGENT_STOPPED)
			log_line(agent->log, LOG_WARN,
				 "a disk, kernel or DNS operation is stuck -> stopping without "
				 "waiting for it");
		_exit(agent->end == AGENT_DIED);
	}
	return agent->end == AGENT_DIED;
}

/* Asks the core to leave the cluster for `weftd --reset`. A newly started core rejects the request
 * until it has found its cluster, so we repeat it until it succeeds or time runs out. */
static void on_leave_timer(void *arg)
{
	struct request request = { .type = REQUEST_LEAVE, .client = AGENT_LEAVE_CLIENT };
	struct agent *agent = arg;

	if (agent->end != AGENT_RUNNING)
		return;
	if (agent->leave.state == LEAVE_DONE || instant_reached(loop_now(), agent->leave.until)) {
		begin_stop(agent);
	} else if (agent->leave.state == LEAVE_UNASKED) {
		agent->leave.state = LEAVE_ASKED;
		agent_event(agent, &(struct event){ .type = EVENT_REQUEST, .request = &request });
	}
	loop_timer_start(&agent->leave.timer, LEAVE_POLL_MS);
}

bool agent_run_to_leave(struct setup *setup, struct log *log)
{
	struct agent agent;

	if (agent_start(&agent, setup, log, &(struct err){ 0 }) == 0) {
		agent.leave.until = instant_add_ms(loop_now(), LEAVE_MS);
		loop_timer_init(&agent.loop, &agent.leave.timer, on_leave_timer, &agent);
		loop_timer_start(&agent.leave.timer, LEAVE_POLL_MS);
		loop_run(&agent.loop);
	}
	agent_done(&agent);
	return agent.leave.state == LEAVE_DONE;
}

void agent_done(struct agent *agent)
{
	agent->end = agent->end == AGENT_DIED ? AGENT_DIED : AGENT_STOPPED;
	agent_ctl_done(agent);
	if (agent->conns)
		tcp_done(&agent->tcp);
	agent_probes_close(agent);
	agent_attempts_close(agent);
	agent_capture_close(agent);
	agent_ebpf_close(agent);
	if (agent->has_loop)
		loop_done(&agent->loop); /* No callbacks run after this point. */
	if (agent->conns)
		tcp_free(&agent->tcp);
	agent_reload_close(agent);
	agent_filter_close(agent);
	agent_flows_close(agent);
	agent_querier_close(agent);
	agent_wal_close(agent);
	agent_conntrack_close(agent);
	agent_watch_close(agent);
	agent_conns_free(agent);
	agent_ctl_free(agent);
	agent_seeds_free(agent);
	agent_secret_free(agent);
	agent_events_close(agent);
	core_free(agent->core);
	dataplane_free(agent->kernel);
	claim_release(&agent->claim);
	arena_done(&agent->parts);
}
