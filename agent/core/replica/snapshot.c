/* SPDX-License-Identifier: Apache-2.0 */
#include "core/replica/snapshot.h"

#include "core/node/node.h"

enum { REST_LEAST_MS = 30000, REST_PER_ROW_MS = 60 };

static int64_t wait_ms(const struct core *core)
{
	if (core->view.version > 0)
		return BACKUP_BEHIND_MS;
	return core->settings.platform ? BACKUP_SHARED_MS : BACKUP_ALONE_MS;
}

bool core_wants_backup(const struct core *core, struct instant now)
{
	bool no_object = core->platform.head_read && core->platform.head.term == 0;

	return !core->backup.done && !core->stopping &&
	       GUARD(backup_without_object, !core->settings.platform || no_object) &&
	       instant_diff_ms(now, core->started_at) >= wait_ms(core);
}

const struct ledger *core_backup(const struct core *core)
{
	/* Agents that start together are short of CPU. */
	if (!core->backup.done || core->view.version == 0 ||
	    instant_diff_ms(core->out.now, core->started_at) < REST_LEAST_MS / 2 ||
	    ledger_is_keeper(&core->view, &core->settings.uid))
		return NULL;
	return &core->view;
}

int64_t core_backup_rest_ms(const struct core *core)
{
	return core->backup.done ? REST_LEAST_MS + REST_PER_ROW_MS * (int64_t)core->view.n_peers
				 : 1000;
}

/* NULL, or why not. */
static const char *why_unfit(struct core *core, const struct feed *feed)
{
	const struct ledger_config *config = feed->rows.config;

	if (feed->want)
		return "it is damaged";
	if (feed->complete && !GUARD(backup_not_behind, feed->upto >= core->trust.least_version))
		return "this node has seen a newer version since it booted";
	if (!config)
		return NULL;
	if (!GUARD(backup_of_term, sign_pk_eq(&config->term_pk, &core->trust.term_pk)))
		return "it is of another term";
	if (config->shared && !core->settings.platform)
		return "the ledger is in Kubernetes";
	return feeds_why_foreign(core, config);
}

bool backup_read(struct core *core, const struct feed *feed)
{
	struct backup *backup = &core->backup;
	enum intake_result result = INTAKE_OLD;
	const char *why = NULL;

	backup->intake.full = true;
	if (feed && feed->upto > core->view.version) {
		why = why_unfit(core, feed);
		result = why ? INTAKE_REFUSED : intake_feed(&backup->intake, &core->view, feed);
	}
	if (result == INTAKE_MORE)
		return false;
	backup->done = true;
	intake_restart(&backup->intake, 0);
	if (result == INTAKE_SHOWN)
		out_trace(&core->out, TRACE_WARN,
			  "no linked node has ledger version %llu -> using this node's backup",
			  (unsigned long long)core->view.version);
	else if (result != INTAKE_OLD)
		out_trace(&core->out, TRACE_WARN, "the backup of the ledger: %s -> ignored",
			  why ? why : "it is damaged");
	return result == INTAKE_SHOWN;
}

void backup_run(struct core *core, bool has_session)
{
	struct backup *backup = &core->backup;

	if (core->view.version == 0)
		backup->starved_at = core->out.now;
	backup->done = backup->done || !core_in_cluster(core) || !keeper_is_silent(core->keeper) ||
		       has_session;
}

bool core_backups_may_follow(const struct core *core)
{
	struct instant at = core->backup.starved_at;

	return instant_diff_ms(at, core->started_at) >= BACKUP_BEHIND_MS &&
	       instant_diff_ms(core->out.now, at) < BACKUP_SPREAD_MS;
}
