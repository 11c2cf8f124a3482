/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/readdress.h"

#include "base/text.h"
#include "core/node/node.h"

enum { LOOK_MS = 1000 };

/* NULL: there is no search. */
static const struct peer_row *sought_row(const struct core *core)
{
	struct endpoint here = core_listen(core);
	const struct peer_row *row;

	if (!keeper_is_active(core->keeper) || core->view.config.shared || core->moved.cleared)
		return NULL;
	row = ledger_member(&core->view, &core->settings.uid);
	if (!row || boot_eq(&row->boot, &core->settings.boot) || endpoint_eq(&row->endpoint, &here))
		return NULL;
	return row;
}

bool moved_holds(const struct core *core)
{
	return sought_row(core) != NULL;
}

const char *moved_advice(struct core *core)
{
	const struct endpoint *by = &core->moved.told_by;
	char at[TEXT_ENDPOINT_MAX];

	if (!moved_holds(core) || !core->underlay.have)
		return NULL;
	if (by->ip_len == 0)
		return "the keeper has booted at a new address and checks that it is no copy, for "
		       "15 s with a link to another node; if all others are gone, run 'weftctl "
		       "keeper take' here";
	text_endpoint(at, by->ip, by->ip_len, by->port);
	return out_text(&core->out,
			"%s says that this keeper also runs elsewhere. On a copy run 'weftd "
			"--reset=force'; if the original is gone and this lasts, 'weftctl keeper "
			"take'",
			at);
}

void moved_met(struct core *core, const struct link *link, const struct hello *hello)
{
	if (!moved_holds(core) || boot_eq(&hello->boot, &core->settings.boot) ||
	    MUTANT(copy_ignores_original))
		return;
	core->moved.copy = true;
	core->moved.told_by = link->remote;
}

void moved_refused(struct core *core, const struct link *link)
{
	struct moved *moved = &core->moved;

	if (!moved_holds(core) || moved->copy || !ledger_member(&core->view, &link->uid) ||
	    MUTANT(copy_ignores_members))
		return;
	if (moved->told_by.ip_len == 0)
		moved->first_told_at = core->out.now;
	moved->told_by = link->listens;
	moved->silent_ms = 0;
	moved->copy = instant_diff_ms(core->out.now, moved->first_told_at) >= MOVED_TWIN_MS;
}

/* It counts looks, not time: a frozen agent hears nothing. */
void moved_run(struct core *core)
{
	struct moved *moved = &core->moved;
	const struct peer_row *row = sought_row(core);

	if (!row || !instant_reached(core->out.now, moved_deadline(core)))
		return;
	moved->look_at = instant_add_ms(core->out.now, LOOK_MS);
	if (instant_reached(core->out.now, moved->dial_at)) {
		moved->dial_at = instant_add_ms(core->out.now, INQUIRY_DIAL_MS);
		(void)dial_probe_at(core, &row->endpoint);
	}
	if (GUARD(moved_keeper_is_linked, !core_may_be_cut_off(core, &row->uid)))
		moved->silent_ms += LOOK_MS;
	else
		moved->silent_ms = 0;
	moved->cleared = moved->silent_ms > INQUIRY_SILENCE_MS;
}

/* A known copy dials no more: a second meeting would raise the original's alarm
 * (node/duplicate_id.c). */
struct instant moved_deadline(const struct core *core)
{
	if (!moved_holds(core) || core->moved.copy || !core->underlay.have || core->keys.ids.n == 0)
		return instant_never();
	return instant_max(core->moved.look_at, core->out.now);
}
