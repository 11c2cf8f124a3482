/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects two agents with the same identity, and decides which may use it (protocol.md 2.7). A node
 * is identified only by its key, so cloning a disk creates two agents that would assign the same
 * addresses.
 *
 * As in IPv6's duplicate address detection, the identity is tentative after a boot, until the
 * neighbours have sent their ledger and their record of this node. That record usually dates from
 * this machine's previous boot. If it has a different address, we raise a suspicion against it,
 * which only a running agent can refute. If both agents are running, the one with the oldest pod
 * keeps the identity. In a tie, the author of the newest record keeps it.
 *
 * A machine that boots without an address cannot ask anyone. Its pods start nevertheless, because
 * Docker and podman never retry a start that failed at boot. The check is only postponed: other
 * nodes accept no packets from a clone's pods until it has published its record.
 */
#include "base/text.h"
#include "core/api/mutants.h"
#include "core/member/private.h"

enum {
	ASK_DIALS_MS = CONN_CONNECT_MS + 1000,
	/* How often an agent that has yielded its identity checks whether the other agent is still
	 * running. */
	CHALLENGE_MS = 15000,
	/* How long the other agent must be silent before we take the identity back. This is longer
	 * than an upgrade takes, so that we do not take over from an agent that is only
	 * restarting. */
	DUPLICATE_SILENCE_MS = 30000,
	WARN_MS = 2 * CHALLENGE_MS,
};

static struct instant address_is_late_at(const struct member_ctx *ctx)
{
	return instant_add_ms(ctx->node->started_at, DUPLICATE_ID_ADDRESS_MS);
}

static enum id_state current_state(const struct member_ctx *ctx)
{
	const struct duplicate_id *id = &ctx->duplicate_id;

	if (!id->asking || id->contest != ID_OURS)
		return id->contest;
	if (node_in_cluster(ctx->node) && !ctx->node->underlay.have &&
	    instant_reached(ctx->out->now, address_is_late_at(ctx)))
		return ID_UNCHECKED;
	return ID_TENTATIVE;
}

static void update_state(struct member_ctx *ctx)
{
	enum id_state state = current_state(ctx);

	if (state == ctx->node->id_state)
		return;
	ctx->node->id_state = state;
	if (state == ID_DUPLICATE)
		out_event(ctx->out, TRACE_ERR, "%s -> no pods here; run 'weftctl status'",
			  duplicate_id_warning(ctx));
	gossip_self_changed(ctx);
	ctx->hooks->id_state_changed(ctx->top);
}

void duplicate_id_start(struct member_ctx *ctx, bool continues)
{
	ctx->duplicate_id = (struct duplicate_id){
		.asking = RULE(boot_asks_first, !continues),
		.asking_since = ctx->out->now,
	};
	ctx->node->id_state = ctx->duplicate_id.asking ? ID_TENTATIVE : ID_OURS;
}

/* ---- confirming after a boot that no other machine has our identity */

static bool has_shown_all(const struct member_ctx *ctx, const struct conn *conn)
{
	if (conn->state != CONN_UP || !conn->placed || !ledger_member(ctx->view, &conn->uid))
		return false;
	return GUARD(boot_awaits_record,
		     conn->members_digest == ctx->members.digest ||
			     members_by_uid(&ctx->members, &ctx->settings->uid));
}

/* Dials the address that the ledger lists for this node, if it differs from our current one. If
 * this machine is a clone, that finds the original even when no third node is running. */
static void dial_old_address(struct member_ctx *ctx)
{
	const struct peer_row *row = ledger_member(ctx->view, &ctx->settings->uid);
	struct endpoint own = node_listen(ctx->node);

	if (row && row->endpoint.ip_len == own.ip_len && !endpoint_eq(&row->endpoint, &own))
		dial_offered(ctx, &row->endpoint);
}

static bool has_asked_enough(const struct member_ctx *ctx)
{
	int64_t asked_ms = instant_diff_ms(ctx->out->now, ctx->duplicate_id.asking_since);
	bool is_member = ledger_member(ctx->view, &ctx->settings->uid) != NULL;
	bool shown = false;

	if (asked_ms >= DUPLICATE_ID_ASK_MS)
		return true;
	if (ctx->view->version == 0)
		return false;
	if (is_member ? ctx->view->n_attached == 1 : !ctx->node->started_in_cluster)
		return true;
	FOR_EACH_CONN (conn, &ctx->conns) {
		if (conn->state == CONN_UP &&
		    RULE(boot_awaits_ledger, conn->has_version > ctx->view->version))
			return false;
		if (conn->state < CONN_UP && asked_ms < ASK_DIALS_MS)
			return false;
		if (has_shown_all(ctx, conn))
			shown = true;
	}
	return shown || ctx->view->n_attached == 0;
}

/* ---- deciding which of two agents with the same key keeps the identity */

static bool has_older_pod(const struct member_body *a, const struct member_body *b)
{
	return a->oldest_pod_s > 0 && (b->oldest_pod_s == 0 || a->oldest_pod_s < b->oldest_pod_s);
}

bool duplicate_id_yields_to(struct member_ctx *ctx, const struct member_body *theirs)
{
	struct duplicate_id *id = &ctx->duplicate_id;
	bool starting = id->asking ||
			instant_diff_ms(ctx->out->now, id->asking_since) < DUPLICATE_ID_ASK_MS;
	/* A record may predate its author's pods. A clone that has started pods without asking
	 * would then seem to have the oldest, so we first let the author publish a fresh record. */
	bool may_be_stale = id->asking && id->contest == ID_OURS;
	struct member_body ours;

	gossip_own_body(ctx, &ours);
	if ((starting && endpoint_eq(&ours.control, &theirs->control)) ||
	    (!may_be_stale && GUARD(oldest_pod_wins, has_older_pod(&ours, theirs)))) {
		id->contest = ID_OURS;
	} else {
		id->contest = id->contest == ID_OURS ? ID_TENTATIVE : ID_DUPLICATE;
		id->rival = theirs->control;
		id->challenge_at = instant_add_ms(ctx->out->now,
						  id->contest == ID_DUPLICATE ? CHALLENGE_MS : 0);
		ctx->out->counters[METRIC_DUPLICATE_IDENTITIES] += id->contest == ID_DUPLICATE;
	}
	update_state(ctx);
	return id->contest != ID_OURS;
}

void duplicate_id_challenged(struct member_ctx *ctx)
{
	ctx->duplicate_id.warn_until = instant_add_ms(ctx->out->now, WARN_MS);
	ctx->out->counters[METRIC_DUPLICATE_IDENTITIES]++;
}

static struct instant contest_ends_at(const struct duplicate_id *id)
{
	return instant_add_ms(id->challenge_at, id->contest == ID_DUPLICATE ? DUPLICATE_SILENCE_MS
									    : SUSPICIONS_REFUTE_MS);
}

static void run_contest(struct member_ctx *ctx)
{
	struct duplicate_id *id = &ctx->duplicate_id;

	if (!instant_reached(ctx->out->now, id->challenge_at))
		return;
	/* We take the identity if the other agent fails to refute our suspicion in time. Restart
	 * that timer if the suspicion is only being raised now, or if we are the known duplicate
	 * and have no connection. The silence then proves nothing, and both agents could end up
	 * assigning the same addresses. */
	if (suspicions_challenge(ctx, &ctx->settings->uid) == 0 ||
	    (id->contest == ID_DUPLICATE &&
	     RULE(duplicate_is_linked, conns_count_all(&ctx->conns, CONN_UP) == 0)))
		id->challenge_at = ctx->out->now;
	if (instant_reached(ctx->out->now, contest_ends_at(id)))
		id->contest = ID_OURS;
}

void duplicate_id_run(struct member_ctx *ctx)
{
	struct duplicate_id *id = &ctx->duplicate_id;

	if (id->asking && (!ctx->node->underlay.have || !node_in_cluster(ctx->node)))
		id->can_ask = false;
	else if (id->asking && !id->can_ask) {
		id->can_ask = true;
		id->asking_since = ctx->out->now;
		dial_old_address(ctx);
	}
	if (id->asking && id->can_ask && has_asked_enough(ctx))
		id->asking = false;
	if (id->contest != ID_OURS)
		run_contest(ctx);
	update_state(ctx);
}

struct instant duplicate_id_deadline(const struct member_ctx *ctx)
{
	const struct duplicate_id *id = &ctx->duplicate_id;
	struct instant at = instant_never();

	if (id->asking && id->can_ask) {
		struct instant dials_end_at = instant_add_ms(id->asking_since, ASK_DIALS_MS);

		at = instant_min(out_lazy_deadline(ctx->out, dials_end_at),
				 instant_add_ms(id->asking_since, DUPLICATE_ID_ASK_MS));
	}
	if (id->asking && !ctx->node->underlay.have &&
	    !instant_reached(ctx->out->now, address_is_late_at(ctx)))
		at = instant_min(at, address_is_late_at(ctx));
	if (id->contest != ID_OURS) {
		at = instant_min(at, out_lazy_deadline(ctx->out, id->challenge_at));
		at = instant_min(at, contest_ends_at(id));
	}
	return at;
}

/* ---- detecting clones among our peers */

void duplicate_id_mark_conns(struct member_ctx *ctx, const struct uid *uid)
{
	FOR_EACH_CONN (conn, &ctx->conns) {
		const struct member *member;
		struct endpoint control;

		if (!uid_eq(&conn->uid, uid))
			continue;
		member = members_by_uid(&ctx->members, uid);
		control = member ? members_control(member) : conn->declares;
		if (!conn->is_copy)
			conn->copy_since = ctx->out->now;
		conn->is_copy = uid_eq(uid, &ctx->settings->uid) ||
				conn_is_elsewhere(conn, &control);
	}
}

static const char *address_text(struct member_ctx *ctx, const struct endpoint *at)
{
	char text[TEXT_ENDPOINT_MAX];

	text_endpoint(text, at->ip, at->ip_len, at->port);
	return out_text(ctx->out, "%s", text);
}

const char *duplicate_id_warning(struct member_ctx *ctx)
{
	if (ctx->node->id_state == ID_DUPLICATE)
		return out_text(ctx->out, "the node at %s has this node's identity, and keeps it",
				address_text(ctx, &ctx->duplicate_id.rival));
	FOR_EACH_CONN (conn, &ctx->conns)
		if (conn->is_copy && instant_diff_ms(conn->heard, conn->copy_since) > CONN_DEAD_MS)
			return out_text(ctx->out, "the machine at %s is a copy of %.64s",
					address_text(ctx, &conn->declares),
					node_name_of(ctx->node, &conn->uid));
	if (instant_after(ctx->duplicate_id.warn_until, ctx->out->now))
		return "a copy of this node is running, but serves no pods; "
		       "run 'weftctl status' on other nodes to find it";
	return NULL;
}
