/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out whether other nodes can connect to this one (protocol.md 2.6). A node whose port is
 * blocked can still dial out, and so appears healthy. If a node has no incoming connection, it
 * therefore asks a connected peer to dial it back. That peer just opens a TCP connection, and
 * reports the result.
 *
 * With a public IPv6 address, a blocked port is normal: it is what every home's router does in
 * place of NAT. Such a node counts as behind NAT, so that others do not rely on reaching it.
 */
#include "core/member/private.h"

/* A test costs a kilobyte, so one that changes nothing is repeated only after SETTLED_MS. */
enum { FIRST_MS = 10000, AGAIN_MS = 6000, SETTLED_MS = 120000, FAILURES = 3 };

static bool may_have_home_firewall(const struct member_ctx *ctx)
{
	return ctx->node->underlay.ip.len == 16 && ip_is_public(&ctx->node->underlay.ip);
}

static void count_failures(struct member_ctx *ctx, uint32_t failures)
{
	bool is_closed = failures >= FAILURES;

	ctx->dial_back.failures = failures;
	if (!may_have_home_firewall(ctx) || ctx->node->nat_seen == is_closed ||
	    (failures > 0 && !is_closed))
		return;
	ctx->node->nat_seen = is_closed;
	gossip_self_changed(ctx);
	out_event(ctx->out, TRACE_INFO, "other nodes %s",
		  is_closed ? "cannot connect to this one -> treated as if it were behind NAT"
			    : "can connect to this one -> no longer behind a firewall");
}

static bool is_dialled_from_outside(const struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns)
		if (conn->state == CONN_UP && !conn->dialled && !conn->in_tunnel &&
		    !(conn->proxied && may_have_home_firewall(ctx)))
			return true;
	return false;
}

void dial_back_run(struct member_ctx *ctx)
{
	struct dial_back *test = &ctx->dial_back;
	struct conn *conn;

	if (!instant_reached(ctx->out->now, test->due))
		return;
	test->due = instant_add_ms(ctx->out->now,
				   node_is_behind_nat(ctx->node) ? SETTLED_MS : AGAIN_MS);
	if (is_dialled_from_outside(ctx)) {
		count_failures(ctx, 0);
		return;
	}
	if (ctx->conns.n == 0 || !node_own_row(ctx->node) ||
	    (node_is_behind_nat(ctx->node) && !may_have_home_firewall(ctx))) {
		test->failures = 0;
		return;
	}
	conn = ctx->conns.items[test->turn++ % ctx->conns.n];
	if (conn->state != CONN_UP || conn->is_copy ||
	    instant_diff_ms(ctx->out->now, conn->since) < FIRST_MS)
		return;
	test->asked = conn->id;
	indirect_ping_send(ctx, conn, (struct helper){ .target = ctx->settings->uid });
}

struct instant dial_back_deadline(const struct member_ctx *ctx)
{
	return ctx->conns.n > 0 ? out_lazy_deadline(ctx->out, ctx->dial_back.due) : instant_never();
}

void dial_back_answered(struct member_ctx *ctx, const struct conn *conn, bool reached)
{
	struct dial_back *test = &ctx->dial_back;

	if (conn->id != test->asked)
		return;
	test->asked = 0;
	count_failures(ctx, reached ? 0 : test->failures + 1);
	if (reached)
		test->due = instant_add_ms(ctx->out->now, SETTLED_MS);
}

void dial_back_excuse(struct member_ctx *ctx)
{
	ctx->dial_back.failures = 0;
}

bool dial_back_fails(const struct member_ctx *ctx)
{
	return ctx->dial_back.failures >= FAILURES && !node_is_behind_nat(ctx->node);
}

/* ---- dialling a peer back at its request */

void dial_back_start(struct member_ctx *ctx, const struct conn *asker, const struct member *member)
{
	struct endpoint control = members_control(member);
	struct conn *conn = dial_probe_at(ctx, &control);

	if (conn) {
		conn->dialled_for = asker->id;
		conn->refused = true; /* so that closing it is not recorded as a failed dial */
	}
}

void dial_back_end(struct member_ctx *ctx, struct conn *conn, bool reached)
{
	struct conn *asker = conns_find(&ctx->conns, conn->dialled_for);

	conn->dialled_for = 0;
	if (asker && asker->state == CONN_UP)
		indirect_ping_send(ctx, asker,
				   (struct helper){ .target = asker->uid,
						    .answer = true,
						    .reachable = reached });
	if (reached)
		conn_close(conn, "its port is open", ctx->out);
}
