/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the data for `weftctl flows`. While recording is on, nftables rules make the kernel
 * report each new flow over NFLOG, and periodic conntrack dumps find connections that are already
 * open. Both go to the core, which keeps the recording. This file also saves the recording to
 * disk. */
#include "daemon/daemon.h"

#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/ledger/ledger.h"
#include "io/ruleset/ruleset.h"
#include "wire/ctl/ctl.h"
#include "wire/peer/peer.h"

#define FILE_NAME "flows"

enum {
	TICK_MS = 1000,
	BATCH = 64,
	READS_MAX = 256, /* the limit on NFLOG reads per iteration of the event loop */
	BUFFER_BYTES = 4 << 20,
	/* Conntrack is dumped often at first, because a connection cannot be attributed to pods
	 * that we have not learnt about yet. The interval then doubles up to DUMP_MS. It is
	 * extended if dumps would take more than 1/DUMP_SHARE of a CPU. */
	DUMP_MS = 32000,
	DUMP_SHARE = 100,
	SAVE_NEWS_MS = 5000,
	SAVE_TIMES_MS = 300000,
};

struct agent_flows {
	uint64_t begun_in; /* the ledger version that last turned recording on or off */
	bool is_on, listens, has_rules, is_busy;
	struct loop_timer timer;
	struct netlink log;
	struct loop_watch watch;
	/* How many reports the kernel had counted at the last tick, and how many have been received
	 * or written off as lost. */
	uint64_t n_due, n_settled;
	struct instant dump_at, saved_at;
	int64_t dump_pause_ms;
	uint64_t saved_version;
	struct bytes inherited; /* the previous agent's file, until we know whether it is needed */
	struct flows_job {      /* a dump or a save; the worker thread owns it while `is_busy` */
		struct arena arena;
		struct bytes file; /* the content to save; empty for a dump */
		bool dumps;
		struct prefix range;
		struct conntrack_flows found;
		int64_t took_ms;
		struct err err;
	} job;
};

static void tell_core(struct agent *agent, struct flow_news news)
{
	if (agent->end == AGENT_RUNNING)
		agent_event(agent, &(struct event){ .type = EVENT_FLOWS, .flows = &news });
}

/* Collects several flows, to pass them to the core in one event. */
struct batch {
	struct agent *agent;
	size_t n;
	struct sighting items[BATCH];
};

static void flush_batch(struct batch *batch)
{
	tell_core(batch->agent, (struct flow_news){ batch->n, batch->items });
	batch->n = 0;
}

static void add_to_batch(struct batch *batch, struct flow flow, enum sighting_kind kind)
{
	if (protocol_name(flow.protocol) && flow.port != 0)
		batch->items[batch->n++] = (struct sighting){ flow, kind };
	if (batch->n == BATCH)
		flush_batch(batch);
}

/* ---- receiving the kernel's NFLOG reports of new flows */

static void on_reports(void *arg)
{
	struct agent *agent = arg;
	struct netlink_cursor cursor = { &agent->flows->log, READS_MAX };
	struct batch batch = { agent };

	while (netlink_next(&cursor)) {
		char prefix[NFT_NAME_SIZE];
		struct bytes packet = nflog_read(cursor.message, prefix);
		bool is_answer = strcmp(prefix, FLOWS_ANSWER) == 0;
		struct flow flow;

		if (!packet_flow(packet, is_answer, &flow))
			continue;
		agent->flows->n_settled++;
		add_to_batch(&batch, flow, is_answer ? SEEN_ANSWERED : SEEN_ASKING);
	}
	flush_batch(&batch);
}

static bool listen_to_reports(struct agent *agent, struct err *err)
{
	struct agent_flows *flows = agent->flows;

	if (nflog_open(&flows->log, FLOWS_LOG_GROUP, err) < 0)
		return false;
	(void)setsockopt(flows->log.fd, SOL_SOCKET, SO_RCVBUFFORCE, &(int){ BUFFER_BYTES },
			 sizeof(int));
	if (loop_watch_init(&agent->loop, &flows->watch, flows->log.fd, on_reports, agent, err) ==
	    0)
		return true;
	netlink_close(&flows->log);
	return false;
}

/* Returns the number of lost reports: those that the kernel had counted at the last tick, but that
 * have still not arrived. Nobody has listened to the reports from before the first check. */
static uint64_t check_rules(struct agent *agent, struct err *err)
{
	struct ruleset *ruleset = dataplane_ruleset(agent->kernel);
	struct agent_flows *flows = agent->flows;
	uint64_t missed = flows->n_due - MIN(flows->n_due, flows->n_settled);
	bool had_rules = flows->has_rules;

	flows->n_settled += missed;
	flows->has_rules = ruleset_count_flows(ruleset, &flows->n_due);
	if (flows->has_rules && !had_rules) {
		flows->n_settled = flows->n_due;
		ruleset_forget_flows(ruleset);
	}
	(void)features_check(ruleset_settings(ruleset), SUBJECT_FLOWS, err);
	return missed;
}

/* ---- dumping conntrack and saving the recording, on a worker thread */

static void run_job(void *arg)
{
	struct agent *agent = arg;
	struct flows_job *job = &agent->flows->job;
	uint64_t begun_ns = uv_hrtime();

	if (job->dumps)
		(void)conntrack_running(job->range, &job->found, &job->err);
	else
		(void)file_replace(&agent->claim.state, FILE_NAME, job->file, &job->err);
	job->took_ms = (int64_t)(uv_hrtime() - begun_ns) / 1000000;
}

static void end_job(void *arg)
{
	struct agent *agent = arg;
	struct agent_flows *flows = agent->flows;
	struct flows_job *job = &flows->job;
	struct batch batch = { agent };

	for (size_t i = 0; i < job->found.n; i++)
		add_to_batch(&batch, job->found.items[i], SEEN_IN_CONNTRACK);
	flush_batch(&batch);
	if (job->err.code && !job->dumps)
		flows->saved_version = 0;
	if (job->dumps) {
		tell_core(agent, (struct flow_news){ .missed = job->found.n_left_out });
		flows->dump_at = instant_add_ms(loop_now(), MAX(flows->dump_pause_ms,
								job->took_ms * DUMP_SHARE));
		flows->dump_pause_ms = MIN(2 * flows->dump_pause_ms, DUMP_MS);
	}
	if (job->err.code)
		log_limited(agent->log, LOG_PODS, LOG_WARN, "flows: %s -> retrying",
			    ERR_TEXT(&job->err));
	free(job->found.items);
	arena_done(&job->arena);
	malloc_trim(0);
	flows->is_busy = false;
}

static void begin_due_job(struct agent *agent)
{
	struct agent_flows *flows = agent->flows;
	uint64_t version = core_flows_version(agent->core);
	int64_t save_ms = version != flows->saved_version ? SAVE_NEWS_MS : SAVE_TIMES_MS;
	bool dumps = instant_reached(loop_now(), flows->dump_at);

	if (!dumps && instant_diff_ms(loop_now(), flows->saved_at) < save_ms)
		return;
	flows->job = (struct flows_job){ .dumps = dumps, .range = agent->range };
	arena_init(&flows->job.arena, ARENA_UNLIMITED);
	if (!dumps) {
		flows->job.file = recording_encode(core_flows(agent->core), &flows->job.arena);
		flows->saved_version = version;
		flows->saved_at = loop_now();
	}
	flows->is_busy = true;
	if (dumps)
		loop_work(&agent->loop, run_job, end_job, agent);
	else
		loop_work_on_disk(&agent->loop, run_job, end_job, agent);
}

/* Offers the core the previous agent's recording. */
static void pass_on_inherited(struct agent *agent, struct bytes file)
{
	struct recording saved;
	SCOPED_ARENA(arena);

	if (recording_decode(file, &arena, &saved))
		tell_core(agent, (struct flow_news){ .saved = &saved });
	else
		log_line(agent->log, LOG_WARN,
			 "the recorded flows cannot be read -> starting a new recording");
}

static void remove_file(void *arg)
{
	const struct agent *agent = arg;

	unlinkat(agent->claim.state.fd, FILE_NAME, 0);
}

static void on_removed(void *arg)
{
	(void)arg; /* If the file stays, the core ignores it, because its recording has ended. */
}

/* ---- turning recording on and off */

static void on_tick(void *arg)
{
	struct agent *agent = arg;
	struct agent_flows *flows = agent->flows;
	struct flow_news news = { .watched_s = flows->has_rules };
	struct err err = { 0 };

	if (!flows->is_on || agent->end != AGENT_RUNNING)
		return;
	flows->listens = flows->listens || listen_to_reports(agent, &err);
	if (flows->listens)
		news.missed = check_rules(agent, &err);
	news.trouble = err.code ? ERR_TEXT(&err) : "";
	tell_core(agent, news);
	if (!flows->is_busy)
		begin_due_job(agent);
	loop_timer_start(&flows->timer, TICK_MS);
}

void agent_flows_turn(struct agent *agent)
{
	const struct ledger *ledger = core_snapshot(agent->core);
	struct agent_flows *flows = agent->flows;

	if (ledger->config.flows_in == flows->begun_in || flows->is_busy ||
	    agent->config.gossip_only || agent->end != AGENT_RUNNING)
		return;
	flows->begun_in = ledger->config.flows_in;
	flows->is_on = ledger->config.flows;
	flows->has_rules = false;
	flows->n_due = 0;
	if (flows->is_on && flows->inherited.data)
		pass_on_inherited(agent, flows->inherited);
	bytes_free(flows->inherited);
	flows->inherited = (struct bytes){ 0 };
	if (!flows->is_on) {
		loop_work_on_disk(&agent->loop, remove_file, on_removed, agent);
		return;
	}
	flows->dump_pause_ms = TICK_MS;
	flows->dump_at = instant_add_ms(loop_now(), TICK_MS / 2);
	on_tick(agent);
	loop_soon(&agent->loop);
}

void agent_flows_open(struct agent *agent)
{
	agent->flows = arena_alloc(&agent->parts, sizeof(*agent->flows));
	loop_timer_init(&agent->loop, &agent->flows->timer, on_tick, agent);
	(void)file_read(&agent->claim.state, FILE_NAME, RECORDING_BYTES_MAX,
			&agent->flows->inherited, &(struct err){ 0 });
}

void agent_flows_close(struct agent *agent)
{
	struct agent_flows *flows = agent->flows;
	SCOPED_ARENA(arena);

	if (!flows)
		return;
	bytes_free(flows->inherited);
	if (flows->listens)
		netlink_close(&flows->log);
	if (flows->is_on && agent->end == AGENT_STOPPED)
		(void)file_replace(&agent->claim.state, FILE_NAME,
				   recording_encode(core_flows(agent->core), &arena),
				   &(struct err){ 0 });
}
