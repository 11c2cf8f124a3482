/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds a path that passes UDP but not TCP, as with a broken checksum offload (protocol.md 2.13).
 * The daemon opens a connection when it sends TCP_ASK, and the peer's daemon does so when it sends
 * TCP_READY. With each TCP_READY we learn whether the peer's kernel has acknowledged our data.
 *
 * Only answered questions count against TCP, and one unanswered question starts the count again. So
 * a stall, a restart, loss or a cut never looks like this fault.
 */
#include "core/route/private.h"

enum {
	ASKS_PER_CONNECTION = 5, /* a second apart, so the kernel has retransmitted twice */
	ASKS_MAX = 3 * ASKS_PER_CONNECTION,
};

/* A connection that is under way may have passed before the fault began, so we begin another. One
 * that is already failing goes on, or a stream of requests could delay the verdict for ever. */
void path_tcp_measure(struct route_ctx *ctx, struct path_tcp *tcp)
{
	bool is_failing = tcp->n_in_vain > 1 && !tcp->asked;

	if (!tcp->wanted && !is_failing)
		*tcp = (struct path_tcp){ .due = ctx->out->now, .lost = tcp->lost, .wanted = true };
}

void path_tcp_ask(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	struct path_tcp *tcp = &path->tcp;

	/* Full segments are lost in an MTU hole too, and that has its own verdict. */
	bool pauses = path->mtu || path->n_odd || path->n_lost;

	if (tcp->asked || pauses)
		tcp->n_in_vain = 0;
	if (tcp->asked || path->mtu)
		tcp->wanted = false; /* no result may ever come */
	tcp->lost &= !path->mtu;
	tcp->asked = !pauses;
	tcp->due = instant_add_ms(ctx->out->now,
				  pauses && tcp->wanted ? PATH_ROUND_MS : PATH_FAULTY_PERIOD_MS);
	if (pauses)
		return;
	if (tcp->n_in_vain % ASKS_PER_CONNECTION == 0)
		tcp->number = ++ctx->paths.n_tests;
	path_ends_send(ctx, ends,
		       (struct datagram){ DATAGRAM_TCP_ASK, .token = ends->token,
					  .stamp_us = tcp->number });
}

void path_tcp_ready(struct route_ctx *ctx, struct path *path, const struct datagram *ready)
{
	struct path_tcp *tcp = &path->tcp;

	if (!tcp->asked || ready->stamp_us != tcp->number)
		return;
	tcp->asked = false;
	tcp->n_in_vain = ready->tcp_passed ? 0 : tcp->n_in_vain + 1;
	if (ready->tcp_passed || tcp->n_in_vain > 1)
		tcp->wanted = false;
	tcp->lost = !ready->tcp_passed && (tcp->lost || tcp->n_in_vain >= ASKS_MAX);
	tcp->due = instant_add_ms(ctx->out->now,
				  ready->tcp_passed ? PATH_TCP_PERIOD_MS : PATH_ROUND_MS);
}
