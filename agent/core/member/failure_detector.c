/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/failure_detector.h"

#include "base/fsm.h"
#include "core/api/ratelimit.h"
#include "core/node/node.h"

static const unsigned may_become[DOUBT_STATE_COUNT] = {
	[DOUBT_WAITING] = MAY(DOUBT_ASKING),
	[DOUBT_ASKING] = MAY(DOUBT_PATH_FAULT),
	[DOUBT_PATH_FAULT] = MAY(DOUBT_WAITING),
};

static void move_doubt(struct core *core, struct doubt *doubt, enum doubt_state next, int64_t ms)
{
	STATE_MOVE(may_become, doubt->state, next);
	doubt->until = instant_add_ms(core->out.now, ms);
}

/* ---- local health */

void detector_start(struct core *core)
{
	core->detector.mute_until = instant_add_ms(core->out.now, DETECTOR_MUTE_MS);
}

static int64_t stretch_ms(const struct core *core, int64_t ms)
{
	return ms * (1 + core->detector.health);
}

static void worsen_health(struct core *core)
{
	core->detector.health += core->detector.health < DETECTOR_HEALTH_MAX;
	core->detector.health_at = core->out.now;
}

static void review_health(struct core *core)
{
	struct detector *detector = &core->detector;
	bool lags = false;

	while (detector->health > 0 &&
	       instant_diff_ms(core->out.now, detector->health_at) >= DETECTOR_HEALTH_MS) {
		detector->health--;
		detector->health_at = instant_add_ms(detector->health_at, DETECTOR_HEALTH_MS);
	}
	for (size_t i = 0; i < core->links.n; i++)
		lags |= instant_diff_ms(core->out.now, core->links.items[i]->ping_at) >
			DETECTOR_LAG_MS;
	if (lags)
		worsen_health(core);
}

/* Guests do not count: anybody with the secret can open and drop their links in any number. */
static bool is_member_link(const struct core *core, const struct link *link)
{
	return (link->state == LINK_UP || link->lost) && !link->doubted &&
	       gossip_row(core, &link->uid);
}

static bool is_lasting_member_link(const struct core *core, const struct link *link)
{
	return is_member_link(core, link) && link->want != LINK_WANT_COMMAND;
}

/* An address counts once: a liar with many names would mute us by dropping their links. */
static size_t count_neighbours(const struct core *core)
{
	struct link *const *links = core->links.items;
	size_t n = 0;

	for (size_t i = 0; i < core->links.n; i++) {
		bool counts = is_lasting_member_link(core, links[i]);

		for (size_t j = 0; counts && j < i; j++)
			counts = !endpoint_eq(&links[j]->listens, &links[i]->listens) ||
				 !is_lasting_member_link(core, links[j]);
		n += counts;
	}
	return n;
}

/* The loss of an only link says nothing about us: in a cluster of two it is the normal sign. */
static void count_loss(struct core *core)
{
	struct detector *detector = &core->detector;
	size_t left = count_neighbours(core);

	if (instant_reached(core->out.now, detector->losses_until)) {
		detector->losses_until = instant_add_ms(core->out.now, DETECTOR_HEALTH_MS);
		detector->links_before = left + 1;
	}
	if (detector->links_before < 2 || 2 * left >= detector->links_before)
		return;
	detector->links_before = 0;
	detector->mute_until = instant_add_ms(core->out.now, DETECTOR_MUTE_MS);
	worsen_health(core);
}

/* ---- doubts */

/* detector->n: there is none. */
static size_t find_doubt(const struct detector *detector, const struct uid *uid)
{
	size_t at = 0;

	while (at < detector->n && !uid_eq(&detector->doubts[at].uid, uid))
		at++;
	return at;
}

static void end_doubt(struct detector *detector, size_t at)
{
	detector->doubts[at] = detector->doubts[--detector->n];
}

static bool may_accuse(const struct core *core, const struct member *member)
{
	return member && !member->accusation && dial_is_candidate(core, member) &&
	       gossip_row(core, &core->settings.uid) &&
	       instant_reached(core->out.now, core->detector.mute_until);
}

static void open_doubt(struct core *core, const struct uid *uid, int64_t wait_ms)
{
	const struct member *member = members_by_uid(&core->members, uid);
	struct detector *detector = &core->detector;
	size_t at = find_doubt(detector, uid);

	if (!may_accuse(core, member))
		return;
	if (at < detector->n) {
		struct doubt *doubt = &detector->doubts[at];

		if (doubt->state == DOUBT_PATH_FAULT &&
		    instant_diff_ms(doubt->until, core->out.now) <= DETECTOR_PATH_FAULT_MS)
			move_doubt(core, doubt, DOUBT_WAITING, wait_ms);
		return;
	}
	for (size_t i = 0; detector->n == DETECTOR_DOUBTS_MAX && i < detector->n; i++)
		if (detector->doubts[i].state == DOUBT_PATH_FAULT)
			end_doubt(detector, i);
	if (detector->n < DETECTOR_DOUBTS_MAX)
		detector->doubts[detector->n++] = (struct doubt){
			.uid = *uid,
			.incarnation = member->incarnation,
			.version = member->version,
			.until = instant_add_ms(core->out.now, wait_ms),
		};
}

static void doubt_link(struct core *core, struct link *link, int64_t wait_ms)
{
	bool counts = is_lasting_member_link(core, link);

	link->doubted = true;
	if (counts)
		count_loss(core);
	open_doubt(core, &link->uid, wait_ms);
}

/* A link that has missed a PING may have died together with the doubted one. */
static bool can_help(const struct core *core, const struct link *link)
{
	return link->state == LINK_UP && is_member_link(core, link) &&
	       instant_diff_ms(core->out.now, link->heard) < 2 * LINK_PING_MS;
}

static void ask_helpers(struct core *core, struct doubt *doubt)
{
	size_t n = core->links.n, start = n ? (size_t)prng_below(&core->prng, n) : 0;

	doubt->n_asked = doubt->n_no = 0;
	for (size_t i = 0; i < n && doubt->n_asked < DETECTOR_HELPERS; i++) {
		struct link *link = core->links.items[(start + i) % n];

		if (!can_help(core, link))
			continue;
		doubt->helpers[doubt->n_asked++] = link->id;
		probes_send(core, link, (struct helper){ .target = doubt->uid });
	}
	move_doubt(core, doubt, DOUBT_ASKING, stretch_ms(core, DETECTOR_ASK_MS));
}

static void count_answer(struct core *core, const struct link *link, const struct helper *answer)
{
	size_t at = find_doubt(&core->detector, &answer->target);
	struct doubt *doubt = core->detector.doubts + at;

	if (at == core->detector.n || doubt->state != DOUBT_ASKING)
		return;
	for (size_t i = 0; i < doubt->n_asked; i++) {
		if (doubt->helpers[i] != link->id)
			continue;
		doubt->helpers[i] = 0;
		if (answer->reachable) {
			doubt->reached_by = link->uid;
			/* Shown for twice as long, so that the next failed dial finds it. */
			move_doubt(core, doubt, DOUBT_PATH_FAULT, 2 * DETECTOR_PATH_FAULT_MS);
		} else if (++doubt->n_no == doubt->n_asked) {
			doubt->until = core->out.now;
		}
	}
}

static void accuse_member(struct core *core, const struct uid *uid)
{
	uint32_t slot = members_find(&core->members, uid);

	if (accusations_make(core, slot))
		gossip_spread(core, slot, NULL);
}

/* Its time has come. False: the doubt is over. */
static bool advance_doubt(struct core *core, struct doubt *doubt)
{
	const struct member *member = members_by_uid(&core->members, &doubt->uid);

	if (doubt->state == DOUBT_PATH_FAULT || !may_accuse(core, member) ||
	    member->incarnation != doubt->incarnation || member->version != doubt->version)
		return false;
	if (doubt->state == DOUBT_WAITING) {
		if (pace_admit(&core->detector.paced, DETECTOR_BURST, core->out.now))
			ask_helpers(core, doubt);
		else
			doubt->until = pace_due(core->detector.paced, DETECTOR_BURST);
		return true;
	}
	if (doubt->n_asked > 0 && doubt->n_no == 0)
		worsen_health(core);
	else if (doubt->n_asked > 0 || core->view.n_attached <= DETECTOR_ALONE_MAX)
		accuse_member(core, &doubt->uid);
	return false;
}

const struct peer_row *detector_path_fault(const struct core *core, const struct uid *uid)
{
	size_t at = find_doubt(&core->detector, uid);

	return at < core->detector.n ? gossip_row(core, &core->detector.doubts[at].reached_by)
				     : NULL;
}

/* ---- events */

void detector_message(struct core *core, struct link *link, const struct message *message)
{
	size_t at = find_doubt(&core->detector, &link->uid);

	if (at < core->detector.n)
		end_doubt(&core->detector, at);
	if (message->type == MESSAGE_BYE && message->bye.reason == BYE_LEAVING) {
		open_doubt(core, &link->uid, stretch_ms(core, DETECTOR_RESTART_MS));
		return;
	}
	link->doubted = false;
	probes_heard(core, &link->uid);
	if (message->type != MESSAGE_HELPER || link->state != LINK_UP)
		return;
	if (message->helper.answer)
		count_answer(core, link, &message->helper);
	else
		probes_asked(core, link, &message->helper.target);
}

void detector_link_closed(struct core *core, struct link *link)
{
	const struct uid *missed = dial_missed(core, link);

	if (link->state == LINK_UP || link->lost)
		doubt_link(core, link, stretch_ms(core, DETECTOR_RESTART_MS));
	else if (missed)
		open_doubt(core, missed, 0);
}

static struct instant silent_at(const struct core *core, const struct link *link)
{
	if (link->state != LINK_UP || link->doubted)
		return instant_never();
	return instant_add_ms(link->heard, stretch_ms(core, DETECTOR_SILENT_MS));
}

void detector_run(struct core *core)
{
	struct detector *detector = &core->detector;

	review_health(core);
	if (!uid_is_zero(&core->dial.supplanted))
		open_doubt(core, &core->dial.supplanted, 0);
	core->dial.supplanted = (struct uid){ 0 };
	for (size_t i = 0; i < core->links.n; i++)
		if (instant_reached(core->out.now, silent_at(core, core->links.items[i])))
			doubt_link(core, core->links.items[i], 0);
	for (size_t i = detector->n; i-- > 0;)
		if (instant_reached(core->out.now, detector->doubts[i].until) &&
		    !advance_doubt(core, &detector->doubts[i]))
			end_doubt(detector, i);
	probes_run(core);
}

struct instant detector_deadline(const struct core *core)
{
	struct instant at = probes_deadline(&core->probes);

	for (size_t i = 0; i < core->links.n; i++)
		at = instant_min(at, silent_at(core, core->links.items[i]));
	for (size_t i = 0; i < core->detector.n; i++)
		at = instant_min(at, core->detector.doubts[i].until);
	return at;
}

/* ---- rows that end */

void detector_view_changed(struct core *core)
{
	struct detector *detector = &core->detector;
	bool any_left = detector->view_generation != core->view.generation;

	if (any_left) {
		accusations_row_changed(core, NULL);
	} else {
		struct ledger_walk walk = ledger_walk_after(&core->view, detector->view_version);

		while (ledger_walk_next(&core->view, &walk)) {
			if (!walk.peer)
				continue;
			accusations_row_changed(core, &walk.peer->uid);
			any_left |= walk.peer->status != PEER_ATTACHED;
		}
	}
	if (any_left) {
		size_t at = detector->n_leaves++ % DETECTOR_LEAVES_MAX;

		detector->leaves[at].version = core->view.version;
		detector->leaves[at].at = core->out.now;
	}
	detector->view_version = core->view.version;
	detector->view_generation = core->view.generation;
}

struct instant detector_left_at(const struct core *core, const struct peer_row *row)
{
	struct instant at = core->out.now;

	for (size_t i = 0; i < DETECTOR_LEAVES_MAX; i++)
		if (core->detector.leaves[i].version >= row->changed)
			at = instant_min(at, core->detector.leaves[i].at);
	return at;
}
