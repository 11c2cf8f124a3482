/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the core which of the attempts that our rules have sampled got an answer
 * (docs/internals/promises.md). A sample is judged when we read it for the second time, so that its
 * answer has had time to come. */
#include "daemon/daemon.h"

#include <stdlib.h>

#include "base/vec.h"
#include "io/ruleset/ruleset.h"

struct agent_attempts {
	struct loop_timer timer;
	struct ruleset_samples earlier;
};

static bool has_flow(const struct ruleset_samples *samples, enum ruleset_set map,
		     const struct conntrack_tuple *flow, bool with_client_port)
{
	for (size_t i = 0; i < samples->n; i++) {
		const struct conntrack_tuple *other = &samples->items[i].tuple;

		if (samples->items[i].map == map && ip_eq(&other->ip, &flow->ip) &&
		    ip_eq(&other->to_ip, &flow->to_ip) &&
		    (!with_client_port || other->port == flow->port))
			return true;
	}
	return false;
}

/* Returns a negative number if it is not the time to tell. Conntrack sees a DNS answer before most
 * firewalls do, and no client acknowledges one, so those have samples of their own. */
static int is_answered(const struct agent_attempts *attempts, const struct ruleset_samples *now,
		       const struct ruleset_sample *sample, struct netlink *conntrack)
{
	if (sample->map == NFT_ANSWERS ||
	    !has_flow(&attempts->earlier, sample->map, &sample->tuple, true))
		return -1;
	if (sample->tuple.protocol == PROTOCOL_UDP)
		return has_flow(now, NFT_ANSWERS, &sample->tuple, false);
	return conntrack_is_answered(conntrack, &sample->tuple);
}

static void judge_samples(void *arg)
{
	struct agent *agent = arg;
	struct agent_attempts *attempts = agent->attempts;
	struct netlink conntrack = NETLINK_CLOSED;
	struct ruleset_samples now = { 0 };
	struct attempt *judged;
	SCOPED_ARENA(arena);
	size_t n = 0;

	if (agent->end != AGENT_RUNNING)
		return;
	ruleset_read_samples(dataplane_ruleset(agent->kernel), &now);
	judged = arena_array(&arena, now.n, sizeof(*judged));
	if (now.n > 0)
		(void)netlink_open(&conntrack, NETLINK_NETFILTER, &(struct err){ 0 });
	for (size_t i = 0; i < now.n && conntrack.fd >= 0; i++) {
		const struct conntrack_tuple *tuple = &now.items[i].tuple;
		int result = is_answered(attempts, &now, &now.items[i], &conntrack);

		if (result >= 0)
			judged[n++] = (struct attempt){ { tuple->ip, tuple->to_ip, tuple->protocol,
							  tuple->to_port },
							now.items[i].map == NFT_VISITS,
							result };
	}
	netlink_close(&conntrack);
	free(attempts->earlier.items);
	attempts->earlier = now;
	if (n > 0)
		agent_event(agent, &(struct event){ EVENT_ATTEMPTS, .attempts = { n, judged } });
	loop_timer_start(&attempts->timer, SAMPLES_READ_MS);
}

void agent_attempts_open(struct agent *agent)
{
	agent->attempts = arena_alloc(&agent->parts, sizeof(*agent->attempts));
	loop_timer_init(&agent->loop, &agent->attempts->timer, judge_samples, agent);
	if (!agent->config.gossip_only)
		loop_timer_start(&agent->attempts->timer, SAMPLES_READ_MS);
}

void agent_attempts_close(struct agent *agent)
{
	if (agent->attempts)
		free(agent->attempts->earlier.items);
}
