/* SPDX-License-Identifier: Apache-2.0 */
#include "core/route/probe_direction.h"

#include "base/vec.h"
#include "core/node/node.h"

static void send_trial(struct core *core, struct link *link, struct trial_message trial)
{
	struct message *message = out_alloc(&core->out, sizeof(*message));

	message->type = MESSAGE_TRIAL;
	message->trial = trial;
	link_send(link, message, &core->out);
}

/* ---- the asker */

static void end_trial(struct core *core, struct path *path, int64_t pause_ms)
{
	path->trial = (struct path_trial){ .at = instant_add_ms(core->out.now, pause_ms) };
}

void path_trials_void(struct core *core, struct path *path)
{
	if (path->trial.state != TRIAL_NONE)
		end_trial(core, path, TRIAL_AGAIN_MS);
}

static void ask_peer(struct core *core, struct path *path, const struct path_ends *ends,
		     struct link *link)
{
	path->trial = (struct path_trial){ .state = TRIAL_ASKED,
					   .number = ++core->paths.n_trials,
					   .at = instant_add_ms(core->out.now, TRIAL_PATIENCE_MS) };
	send_trial(core, link,
		   (struct trial_message){ .number = path->trial.number,
					   .token = path_ends_token(core, &path->uid),
					   .ends = path_ends_hash(core, ends) });
}

/* In a large cluster, thousands would dial a node whose fault is known already. */
static bool may_dial(const struct core *core, const struct member *member)
{
	const struct paths *paths = &core->paths;
	size_t n_dials = 0;

	for (size_t i = 0; i < paths->n; i++)
		n_dials += paths->items[i].trial.state == TRIAL_DIALLING;
	if (paths_are_sampled(core) && (member->torn_from_all || paths->torn_from_all))
		return false;
	return n_dials < TRIAL_DIALS_MAX && dial_is_candidate(core, member);
}

void path_trials_advance(struct core *core, struct path *path, const struct path_ends *ends)
{
	struct link *link = links_up_with(&core->links, &path->uid);
	struct endpoint control = members_control(ends->member);
	struct path_trial *trial = &path->trial;
	bool is_time = instant_reached(core->out.now, trial->at);

	if (trial->result != TRIAL_VOID) {
		path->torn = (trial->heard ? 0 : TORN_IN) |
			     (trial->result == TRIAL_HEARD ? 0 : TORN_OUT);
		end_trial(core, path,
			  link && link_is_lasting(link) ? TRIAL_AGAIN_MS : TRIAL_AGAIN_DIALLED_MS);
	} else if (trial->state == TRIAL_ASKED) {
		if (is_time || !link)
			path_trials_void(core, path);
	} else if (trial->state == TRIAL_DIALLING) {
		if (link)
			ask_peer(core, path, ends, link);
		else if (is_time || !links_to(&core->links, &control))
			end_trial(core, path, TRIAL_AGAIN_DIALLED_MS);
	} else if (is_time && !ends->member->accusation) {
		if (link) {
			ask_peer(core, path, ends, link);
		} else if (may_dial(core, ends->member)) {
			(void)dial_probe(core, ends->member);
			trial->state = TRIAL_DIALLING;
			trial->at = instant_add_ms(core->out.now, TRIAL_PATIENCE_MS);
		}
	}
}

void path_trials_answered(struct core *core, struct path *path, const struct trial_message *answer)
{
	if (path->trial.state != TRIAL_ASKED || answer->number != path->trial.number)
		return;
	path->trial.result = answer->result;
	if (answer->result == TRIAL_VOID)
		path_trials_void(core, path);
}

/* ---- the other side */

static struct path_watch *find_watch(const struct paths *paths, const struct uid *uid)
{
	for (size_t i = 0; i < paths->n_watches; i++)
		if (uid_eq(&paths->watches[i].uid, uid))
			return &paths->watches[i];
	return NULL;
}

void path_trials_asked(struct core *core, struct link *link, const struct trial_message *question)
{
	struct paths *paths = &core->paths;
	struct path_ends ends;

	if (find_watch(paths, &link->uid) || paths->n_watches == PATHS_MAX ||
	    !path_ends_find(core, &link->uid, &ends) ||
	    path_ends_hash(core, &ends) != question->ends) {
		if (instant_is_never(link->blocked_since))
			send_trial(core, link,
				   (struct trial_message){ .number = question->number,
							   .answer = true });
		return;
	}
	*VEC_PUSH(paths->watches, paths->n_watches, paths->cap_watches) =
		(struct path_watch){ .uid = link->uid,
				     .link = link->id,
				     .number = question->number,
				     .token = question->token,
				     .due = core->out.now };
	paths->due = core->out.now;
}

void path_trials_probed(struct core *core, const struct datagram *probe)
{
	struct path_watch *watch = find_watch(&core->paths, &probe->sender);

	if (watch && watch->token == probe->token)
		watch->heard = true;
}

/* Its time has come. False: it is over. A beacon also opens our own stateful firewall. */
static bool advance_watch(struct core *core, struct path_watch *watch)
{
	struct trial_message answer = { .number = watch->number, .answer = true };
	struct link *link = links_find(&core->links, watch->link);
	struct path_ends ends;

	if (!link || link->state != LINK_UP)
		return false;
	if (instant_diff_ms(core->out.now, watch->due) <= PATH_LATE_MS &&
	    path_ends_find(core, &watch->uid, &ends)) {
		struct datagram beacon = { .type = DATAGRAM_BEACON, .token = watch->token };

		if (watch->n_beacons++ < TRIAL_BEACONS) {
			path_ends_send(core, &ends, beacon);
			path_ends_send(core, &ends, beacon);
			watch->due = instant_add_ms(core->out.now, PATH_ROUND_MS);
			return true;
		}
		answer.result = watch->heard ? TRIAL_HEARD : TRIAL_NOT_HEARD;
	}
	send_trial(core, link, answer);
	return false;
}

void path_trials_watch(struct core *core)
{
	struct paths *paths = &core->paths;

	for (size_t i = paths->n_watches; i-- > 0;)
		if (instant_reached(core->out.now, paths->watches[i].due) &&
		    !advance_watch(core, &paths->watches[i]))
			paths->watches[i] = paths->watches[--paths->n_watches];
}
