/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file's leader that boots at another address may be a copy, and no other node judges its ATTACH
 * (protocol.md 3.3). So it searches for its own last session; catch_up.c holds it meanwhile. A liar
 * can prolong that search, but cannot begin one.
 */
#include "core/leader/private.h"

#include "base/text.h"

enum { LOOK_MS = 1000 };

/* NULL: there is no search. */
static const struct peer_row *sought_row(const struct leader_ctx *ctx)
{
	struct endpoint here = node_listen(ctx->node);
	const struct peer_row *row;

	if (!leader_is_active(ctx->node->leader) || ctx->view->config.shared || ctx->moved.cleared)
		return NULL;
	row = ledger_member(ctx->view, &ctx->settings->uid);
	if (!row || boot_eq(&row->boot, &ctx->settings->boot) || endpoint_eq(&row->endpoint, &here))
		return NULL;
	return row;
}

bool readdress_holds(const struct leader_ctx *ctx)
{
	return sought_row(ctx) != NULL;
}

const char *readdress_advice(struct leader_ctx *ctx)
{
	const struct endpoint *by = &ctx->moved.told_by;
	char at[TEXT_ENDPOINT_MAX];

	if (!readdress_holds(ctx) || !ctx->node->underlay.have)
		return NULL;
	if (by->ip_len == 0)
		return "the leader has booted at a new address and checks that it is no copy, for "
		       "15 s with a connection to another node; if all others are gone, run "
		       "'weftctl leader take' here";
	text_endpoint(at, by->ip, by->ip_len, by->port);
	return out_text(ctx->out,
			"%s says that this leader also runs elsewhere. On a copy run 'weftd "
			"--reset=force'; if the original is gone and this lasts, 'weftctl leader "
			"take'",
			at);
}

void readdress_met(struct leader_ctx *ctx, const struct conn *conn, const struct hello *hello)
{
	if (!readdress_holds(ctx) || boot_eq(&hello->boot, &ctx->settings->boot) ||
	    MUTANT(copy_ignores_original))
		return;
	ctx->moved.copy = true;
	ctx->moved.told_by = conn->remote;
}

void readdress_refused(struct leader_ctx *ctx, const struct conn *conn)
{
	struct moved *moved = &ctx->moved;

	if (!readdress_holds(ctx) || moved->copy || !ledger_member(ctx->view, &conn->uid) ||
	    MUTANT(copy_ignores_members))
		return;
	if (moved->told_by.ip_len == 0)
		moved->first_told_at = ctx->out->now;
	moved->told_by = conn->listens;
	moved->silent_ms = 0;
	moved->copy = instant_diff_ms(ctx->out->now, moved->first_told_at) >= READDRESS_TWIN_MS;
}

/* It counts looks, not time: a frozen agent hears nothing. */
void readdress_run(struct leader_ctx *ctx)
{
	struct moved *moved = &ctx->moved;
	const struct peer_row *row = sought_row(ctx);

	if (!row || !instant_reached(ctx->out->now, readdress_deadline(ctx)))
		return;
	moved->look_at = instant_add_ms(ctx->out->now, LOOK_MS);
	if (instant_reached(ctx->out->now, moved->dial_at)) {
		moved->dial_at = instant_add_ms(ctx->out->now, SESSION_CHECK_DIAL_MS);
		(void)dial_probe_at(ctx->member, &row->endpoint);
	}
	if (GUARD(moved_leader_is_linked, !leader_may_be_cut_off(ctx, &row->uid)))
		moved->silent_ms += LOOK_MS;
	else
		moved->silent_ms = 0;
	moved->cleared = moved->silent_ms > SESSION_CHECK_SILENCE_MS;
}

/* A known copy dials no more: a second meeting would raise the original's alarm
 * (node/duplicate_id.c). */
struct instant readdress_deadline(const struct leader_ctx *ctx)
{
	if (!readdress_holds(ctx) || ctx->moved.copy || !ctx->node->underlay.have ||
	    ctx->keys->ids.n == 0)
		return instant_never();
	return instant_max(ctx->moved.look_at, ctx->out->now);
}
