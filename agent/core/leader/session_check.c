/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader looks for a session before an ATTACH may end it (protocol.md 3.3): it dials where the
 * session was last heard of, and suspects it. commands.c answers BUSY meanwhile. The repeated
 * ATTACH drives the search instead of a timer, so a frozen or cut-off leader counts no silence.
 */
#include "core/leader/private.h"

#include "base/vec.h"

static bool is_behind(const struct session_check_agent *agent, const struct conn *conn)
{
	return uid_eq(&agent->uid, &conn->uid) && boot_eq(&agent->boot, &conn->boot);
}

static void end_idle_session_checks(struct session_checks *all, struct instant now)
{
	for (size_t i = all->n; i-- > 0;)
		if (instant_diff_ms(now, all->items[i].asked_at) > SESSION_CHECK_IDLE_MS)
			all->items[i] = all->items[--all->n];
}

static bool had_rival(const struct session_checks *all, uint64_t epoch)
{
	for (size_t i = 0; i < all->n_rivalries; i++)
		if (all->rivalries[i].epoch == epoch)
			return true;
	return false;
}

static void note_alive(struct leader_ctx *ctx, struct session_check *session_check)
{
	struct session_checks *all = &ctx->session_checks;

	session_check->alive = true;
	if (had_rival(all, session_check->epoch))
		return;
	for (size_t i = all->n_rivalries; i-- > 0;) {
		const struct peer_row *row = ledger_member(ctx->view, &all->rivalries[i].uid);

		if (!row || row->epoch != all->rivalries[i].epoch)
			all->rivalries[i] = all->rivalries[--all->n_rivalries];
	}
	*VEC_PUSH(all->rivalries, all->n_rivalries, all->cap_rivalries) =
		(struct rivalry){ session_check->sought.uid, session_check->epoch };
}

void session_checks_heard(struct leader_ctx *ctx, const struct conn *conn)
{
	end_idle_session_checks(&ctx->session_checks, ctx->out->now);
	for (size_t i = 0; i < ctx->session_checks.n; i++) {
		struct session_check *session_check = &ctx->session_checks.items[i];

		if (is_behind(&session_check->sought, conn))
			note_alive(ctx, session_check);
		if (conn->dialled && endpoint_eq(&conn->remote, &session_check->place))
			session_check->answers =
				(struct session_check_agent){ conn->uid, conn->boot };
	}
}

/* NULL: there are too many. */
static struct session_check *session_check_of(struct leader_ctx *ctx, const struct peer_row *row)
{
	struct session_checks *all = &ctx->session_checks;

	end_idle_session_checks(all, ctx->out->now);
	for (size_t i = 0; i < all->n; i++)
		if (all->items[i].epoch == row->epoch)
			return &all->items[i];
	if (all->n == SESSION_CHECKS_MAX)
		return NULL;
	VEC_RESERVE(all->items, all->cap, all->n + 1);
	all->items[all->n] = (struct session_check){
		.epoch = row->epoch,
		.sought = { row->uid, row->boot },
		.asked_at = ctx->out->now,
		.dial_at = ctx->out->now,
	};
	return &all->items[all->n++];
}

void session_checks_twin_refused(struct leader_ctx *ctx, const struct conn *conn)
{
	const struct peer_row *row = ledger_member(ctx->view, &conn->uid);

	if (leader_is_active(ctx->node->leader) && row && !boot_eq(&row->boot, &conn->boot))
		(void)session_check_of(ctx, row);
}

/* A record may be late, and may name another place: the search begins again. */
static void read_record(struct leader_ctx *ctx, struct session_check *session_check,
			const struct member *member)
{
	if (session_check->n_records > 0 && member->incarnation == session_check->incarnation &&
	    member->version == session_check->version)
		return;
	if (++session_check->n_records == SESSION_CHECK_RECORDS_ALIVE)
		note_alive(ctx, session_check);
	session_check->incarnation = member->incarnation;
	session_check->version = member->version;
	session_check->answers = (struct session_check_agent){ 0 };
	session_check->silent_ms = 0;
}

/* Silence counts only while the suspicion stands. The dial has one turn before that. */
static void search_session(struct leader_ctx *ctx, struct session_check *session_check, bool proven,
			   int64_t passed_ms)
{
	uint32_t slot = members_find(ctx->members, &session_check->sought.uid);

	if (instant_reached(ctx->out->now, session_check->dial_at)) {
		session_check->dial_at = instant_add_ms(ctx->out->now, SESSION_CHECK_DIAL_MS);
		(void)dial_probe_at(ctx->member, &session_check->place);
	}
	/* When all nodes are replaced there is no third member; the API server stands for one. */
	if (!proven && leader_may_be_cut_off(ctx, &session_check->sought.uid))
		session_check->silent_ms = 0;
	else if (slot == MEMBER_NONE || ctx->members->slots[slot]->suspicion ||
		 MUTANT(no_suspicion))
		session_check->silent_ms +=
			passed_ms < SESSION_CHECK_STEP_MS ? passed_ms : SESSION_CHECK_STEP_MS;
	else if (passed_ms > 0 && suspicions_make(ctx->member, slot))
		gossip_spread(ctx->member, slot, NULL);
}

static struct endpoint place_of(const struct leader_ctx *ctx, const struct peer_row *row)
{
	const struct member *member = members_by_uid(ctx->members, &row->uid);

	return member && member->control_ip_len ? members_control(member) : row->endpoint;
}

/* A machine may run on after its Node was replaced. A replayed token has the old Node. */
static bool has_new_node(const struct peer_row *row, const struct command *command)
{
	return command->observed.name_proven &&
	       GUARD(rival_has_new_node, strcmp(row->node_ref, command->attach.node_ref) != 0);
}

static enum found find_session(struct leader_ctx *ctx, const struct conn *conn,
			       const struct peer_row *row, const struct command *command)
{
	const struct member *member = members_by_uid(ctx->members, &row->uid);
	struct endpoint place = place_of(ctx, row);
	bool proven = command->observed.name_proven;
	bool same_node = proven || uid_eq(&row->uid, &conn->uid);
	struct session_check *session_check;
	int64_t passed_ms;

	if (uid_eq(&row->uid, &ctx->settings->uid))
		return FOUND_ALIVE;
	/* The connection is as good as a dial, so a power cut costs the leader none. */
	if (same_node && endpoint_eq(&conn->listens, &place) &&
	    (conn->dialled || conn->from_listener))
		return FOUND_ITSELF;
	session_check = session_check_of(ctx, row);
	if (!session_check)
		return FOUND_NOTHING;
	passed_ms = instant_diff_ms(ctx->out->now, session_check->asked_at);
	session_check->asked_at = ctx->out->now;
	session_check->place = place;
	if (member)
		read_record(ctx, session_check, member);
	if (session_check->alive)
		return FOUND_ALIVE;
	/* Another uid also waits for silence: two machines of one image may share an address. */
	if (same_node && is_behind(&session_check->answers, conn))
		return FOUND_ITSELF;
	search_session(ctx, session_check, proven, passed_ms);
	if (session_check->silent_ms < SESSION_CHECK_SILENCE_MS)
		return FOUND_NOTHING;
	if (had_rival(&ctx->session_checks, row->epoch) && !has_new_node(row, command))
		return FOUND_RIVALLED;
	return is_behind(&session_check->answers, conn) ? FOUND_ITSELF : FOUND_AWAY;
}

bool session_checks_stamp(struct leader_ctx *ctx, const struct conn *conn, struct command *command)
{
	const struct peer_row *row = ledger_contested_row(ctx->view, command);

	if (!row)
		return true;
	command->observed.found = find_session(ctx, conn, row, command);
	return command->observed.found != FOUND_NOTHING;
}

/* readdress.c has searched for a file's leader. */
void session_checks_stamp_own(const struct leader_ctx *ctx, struct command *command)
{
	const struct peer_row *row = ledger_contested_row(ctx->view, command);
	struct endpoint place = row ? place_of(ctx, row) : command->observed.endpoint;

	if (GUARD(leader_in_place, endpoint_eq(&place, &command->observed.endpoint)))
		command->observed.found = FOUND_ITSELF;
	else
		command->observed.found = FOUND_AWAY;
}

static bool is_third(const struct leader_ctx *ctx, const struct peer_row *row,
		     const struct uid *sought)
{
	return row && row->status == PEER_ATTACHED && !uid_eq(&row->uid, sought) &&
	       !uid_eq(&row->uid, &ctx->settings->uid);
}

/* All nodes may have lost their disks: a new uid with a member's name and address counts for it. */
static const struct peer_row *row_behind(const struct leader_ctx *ctx, const struct conn *conn)
{
	const struct peer_row *row = ledger_peer(ctx->view, conn->name);

	return row && endpoint_eq(&row->endpoint, &conn->listens)
		       ? row
		       : ledger_member(ctx->view, &conn->uid);
}

/* A member counts with any boot: all nodes may have come back with new addresses. */
bool leader_may_be_cut_off(const struct leader_ctx *ctx, const struct uid *sought)
{
	FOR_EACH_CONN (conn, ctx->conns) {
		if (conn->state == CONN_UP && is_third(ctx, row_behind(ctx, conn), sought) &&
		    instant_diff_ms(ctx->out->now, conn->heard) <= SESSION_CHECK_WITNESS_MS)
			return false;
	}
	for (size_t i = 0; i < ctx->view->n_peers; i++)
		if (is_third(ctx, &ctx->view->peers[i], sought))
			return true;
	return false;
}
