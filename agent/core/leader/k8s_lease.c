/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/k8s_lease.h"

#include "core/node/node.h"

/* Every member is dialled by its predecessor. With few nodes our own dials may reach them all. */
static bool is_reachable(const struct core *core)
{
	size_t dialled = links_count(&core->links, LINK_UP, true);

	return links_count(&core->links, LINK_UP, false) > 0 || dialled >= platform_nodes(core) ||
	       (dialled > 0 && dialled < LINK_DIALLED_WANTED);
}

/* Such a keeper is still better than none: it may be the last node. */
static bool is_poor_keeper(const struct core *core)
{
	return !GUARD(lease_reachable,
		      instant_diff_ms(core->out.now, core->lease.dialled_at) < LEASE_HIDDEN_MS) ||
	       !GUARD(lease_writes_work, !shared_is_failing(core));
}

static bool names_us(const struct core *core)
{
	return strcmp(core->lease.holder, core->settings.name) == 0;
}

static int64_t patience_ms(const struct core *core)
{
	if (names_us(core) || !GUARD(lease_holder_gone, platform_lists(core, core->lease.holder)) ||
	    !GUARD(lease_for_stranded, !shared_is_stranded(core)))
		return 0;
	return is_poor_keeper(core) ? LEASE_POOR_TAKE_MS : LEASE_DURATION_MS;
}

static void write_lease(struct core *core)
{
	calls_open(core, &core->lease.call, CALL_WRITE_LEASE)->replaces = core->lease.revision;
}

void lease_give_up(struct core *core, int64_t ms)
{
	core->lease.held = false;
	core->lease.not_before = instant_add_ms(core->out.now, ms);
}

/* A watch lasts until one renewal is seen. The rest after it grows with the cluster, so the load
 * on the API server does not. */
static int64_t draw_rest_ms(struct core *core)
{
	return LEASE_READ_MS +
	       (int64_t)prng_below(&core->prng, 1 + (uint64_t)shared_rest_span_ms(core));
}

static void lease_read(struct core *core, const struct call_answer *answer, bool watched)
{
	struct lease *lease = &core->lease;
	bool same = revision_eq(&lease->revision, &answer->revision);

	/* Its holder could not renew it either while the API server was away. */
	if (!same || !GUARD(lease_outage_is_no_silence, lease->current))
		lease->since = core->out.now;
	if (!same && watched && lease->current && !MUTANT(lease_no_rest))
		lease->rest_ms = draw_rest_ms(core);
	lease->revision = answer->revision;
	if (strcmp(lease->holder, answer->holder) != 0)
		lease->holder_since = core->out.now;
	memcpy(lease->holder, answer->holder, sizeof(lease->holder));
	if (lease->held && lease->holder[0] && !names_us(core)) {
		out_trace(&core->out, TRACE_WARN, "%s has taken the Lease -> giving way",
			  lease->holder);
		lease_give_up(core, LEASE_DURATION_MS);
	}
	if (shared_may_keep(core) && instant_reached(core->out.now, lease->not_before) &&
	    GUARD(lease_ran_out, instant_diff_ms(core->out.now, lease->since) >= patience_ms(core)))
		write_lease(core);
}

static void lease_written(struct core *core, const struct call_answer *answer)
{
	struct lease *lease = &core->lease;

	lease->taken = !lease->held && lease->holder[0] && !names_us(core);
	lease->quiet_since = lease->since;
	if (lease->taken)
		out_trace(&core->out, TRACE_INFO, "the keeper %s %s -> Lease taken", lease->holder,
			  shared_is_stranded(core)              ? "lacks the term of this node"
			  : platform_lists(core, lease->holder) ? "does not renew its Lease"
								: "has no Node any more");
	lease->held = instant_reached(core->out.now, lease->not_before);
	lease->revision = answer->revision;
	lease->since = core->out.now;
	memcpy(lease->holder, core->settings.name, sizeof(lease->holder));
}

void lease_answered(struct core *core, const struct call_answer *answer)
{
	struct lease *lease = &core->lease;
	bool watched = lease->rest_ms == LEASE_READ_MS;

	/* A frozen process has heard no member either. */
	lease->current &= GUARD(lease_sleep_is_no_silence,
				instant_diff_ms(core->out.now, lease->answered_at) <=
					lease->rest_ms + CALL_PATIENCE_MS);
	lease->answered_at = core->out.now;
	lease->rest_ms = LEASE_READ_MS;
	if (answer->result == CALL_DONE && lease->call.type == CALL_READ_LEASE)
		lease_read(core, answer, watched);
	else if (answer->result == CALL_DONE)
		lease_written(core, answer);
	else if (!lease->held)
		lease->rest_ms = draw_rest_ms(core);
	lease->current = answer->result == CALL_DONE;
}

/* Most listed nodes may be dead, or not allowed to take the Lease. */
static bool misses_keeper(const struct core *core)
{
	const struct member *keeper = members_by_uid(&core->members, ledger_keeper(&core->view));

	return !keeper || keeper->accusation || shared_is_behind(core);
}

struct instant lease_deadline(const struct core *core)
{
	const struct lease *lease = &core->lease;
	int64_t wait_ms = lease->rest_ms;

	if (lease->call.id)
		return lease->call.until;
	if (lease->held && lease->current)
		wait_ms = is_poor_keeper(core) ? LEASE_POOR_RENEW_MS : LEASE_RENEW_MS;
	else if (wait_ms > LEASE_MISSED_MS && misses_keeper(core))
		wait_ms %= LEASE_MISSED_MS;
	return instant_add_ms(lease->answered_at, wait_ms);
}

void lease_run(struct core *core)
{
	struct lease *lease = &core->lease;

	if (lease->rest_ms == 0 || is_reachable(core))
		lease->dialled_at = core->out.now;
	if (lease->held && !shared_may_keep(core))
		lease_give_up(core, 0);
	if (lease->call.id || !instant_reached(core->out.now, lease_deadline(core)))
		return;
	if (lease->held && lease->current)
		write_lease(core);
	else
		(void)calls_open(core, &lease->call, CALL_READ_LEASE);
}
