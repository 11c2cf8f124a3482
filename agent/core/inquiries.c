/* SPDX-License-Identifier: Apache-2.0 */
#include "core/inquiries.h"

#include "base/vec.h"
#include "core/state.h"

static bool is_behind(const struct inquiry_agent *agent, const struct link *link)
{
	return uid_eq(&agent->uid, &link->uid) && boot_eq(&agent->boot, &link->boot);
}

static void end_idle_inquiries(struct inquiries *all, struct instant now)
{
	for (size_t i = all->n; i-- > 0;)
		if (instant_diff_ms(now, all->items[i].asked_at) > INQUIRY_IDLE_MS)
			all->items[i] = all->items[--all->n];
}

void inquiries_heard(struct core *core, const struct link *link)
{
	end_idle_inquiries(&core->inquiries, core->out.now);
	for (size_t i = 0; i < core->inquiries.n; i++) {
		struct inquiry *inquiry = &core->inquiries.items[i];

		inquiry->alive |= is_behind(&inquiry->sought, link);
		if (link->dialled && endpoint_eq(&link->remote, &inquiry->place))
			inquiry->answers = (struct inquiry_agent){ link->uid, link->boot };
	}
}

/* NULL: there are too many. */
static struct inquiry *inquiry_of(struct core *core, const struct peer_row *row)
{
	struct inquiries *all = &core->inquiries;

	end_idle_inquiries(all, core->out.now);
	for (size_t i = 0; i < all->n; i++)
		if (all->items[i].epoch == row->epoch)
			return &all->items[i];
	if (all->n == INQUIRIES_MAX)
		return NULL;
	all->items = vec_reserve(all->items, &all->cap, all->n + 1, sizeof(*all->items));
	all->items[all->n] = (struct inquiry){
		.epoch = row->epoch,
		.sought = { row->uid, row->boot },
		.asked_at = core->out.now,
		.dial_at = core->out.now,
	};
	return &all->items[all->n++];
}

/* The first record may be old, and may name another place: the search begins again. */
static void read_record(struct inquiry *inquiry, const struct member *member)
{
	if (inquiry->has_record) {
		inquiry->alive |= member->incarnation != inquiry->incarnation ||
				  member->version != inquiry->version;
		return;
	}
	inquiry->has_record = true;
	inquiry->incarnation = member->incarnation;
	inquiry->version = member->version;
	inquiry->answers = (struct inquiry_agent){ 0 };
	inquiry->silent_ms = 0;
}

/* Silence counts only while the accusation stands. The dial has one turn before that. */
static void search_session(struct core *core, struct inquiry *inquiry, int64_t passed_ms)
{
	uint32_t slot = members_find(&core->members, &inquiry->sought.uid);

	if (instant_reached(core->out.now, inquiry->dial_at)) {
		inquiry->dial_at = instant_add_ms(core->out.now, INQUIRY_DIAL_MS);
		(void)dial_probe_at(core, &inquiry->place);
	}
	if (slot == MEMBER_NONE || core->members.slots[slot]->accusation ||
	    MUTANT(&core->settings, MUTANT_NO_ACCUSATION))
		inquiry->silent_ms += passed_ms < INQUIRY_STEP_MS ? passed_ms : INQUIRY_STEP_MS;
	else if (passed_ms > 0 && accusations_make(core, slot))
		gossip_spread(core, slot, NULL);
}

static enum found find_session(struct core *core, const struct link *link,
			       const struct peer_row *row)
{
	const struct member *member = members_by_uid(&core->members, &row->uid);
	struct endpoint place = member && member->control_ip_len ? members_control(member)
								 : row->endpoint;
	struct inquiry *inquiry;
	int64_t passed_ms;

	if (uid_eq(&row->uid, &core->settings.uid))
		return FOUND_ALIVE;
	/* The link is as good as a dial, so a power cut costs the keeper none. */
	if (endpoint_eq(&link->listens, &place) && (link->dialled || link->from_listener))
		return FOUND_ITSELF;
	inquiry = inquiry_of(core, row);
	if (!inquiry)
		return FOUND_NOTHING;
	passed_ms = instant_diff_ms(core->out.now, inquiry->asked_at);
	inquiry->asked_at = core->out.now;
	inquiry->place = place;
	if (member)
		read_record(inquiry, member);
	if (inquiry->alive)
		return FOUND_ALIVE;
	if (is_behind(&inquiry->answers, link))
		return FOUND_ITSELF;
	search_session(core, inquiry, passed_ms);
	return inquiry->silent_ms < INQUIRY_SILENCE_MS ? FOUND_NOTHING : FOUND_AWAY;
}

bool inquiries_stamp(struct core *core, const struct link *link, struct command *command)
{
	const struct peer_row *row = ledger_contested_row(&core->view, command);

	if (!row)
		return true;
	/* Kubernetes has no proof yet (protocol.md 2.1): only a reboot in place counts there. */
	if (core->settings.platform) {
		if (uid_eq(&row->uid, &link->uid) && endpoint_eq(&row->endpoint, &link->listens))
			command->observed.found = FOUND_ITSELF;
		return true;
	}
	command->observed.found = find_session(core, link, row);
	return command->observed.found != FOUND_NOTHING;
}
