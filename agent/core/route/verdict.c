/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Classifies the route to a peer for the status report. Missing answers do not prove a fault,
 * because the peer's agent may be down while its kernel keeps forwarding. Only a direction test can
 * declare a route unreachable.
 *
 * In a direction test (direction_test.c), we ask the peer's agent over TCP whether our probes
 * arrive. In the diagram, SMALL means that the path has a reduced MTU.
 *
 *   UNKNOWN --answers--> REACHABLE, LOSSY, --3 s without--> SILENT --test--> UNREACHABLE
 *                        NO_TCP or SMALL <------- answers -----+----------------+
 */
#include "core/route/private.h"

/* A route stays unreachable until history.c has decided from the answered probes whether it is
 * lossy or healthy. At about 2% loss the evidence favours neither, so we stop waiting for that
 * decision after this many probes. */
enum { DECIDED_PROBES = 400 };

const struct path_verdict *verdict_find(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct peer *peer = peers_find(&ctx->peers, uid);

	return peer ? &peer->verdict : NULL;
}

static bool is_loss_decided(const struct path_history *route)
{
	return !route->outward.score || route->outward.named ||
	       route->outward.episode.sent >= DECIDED_PROBES;
}

bool verdict_is_unsettled(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct path_history *route = &peer->route;

	if (peer->prober.is_silent)
		return peer->direction_test.state != DIRECTION_TEST_NONE ||
		       !route_is_past(ctx, peer->prober.hurries_until);
	if (peer->tcp.is_wanted || (peer->tcp.n_failed && !peer->tcp.is_lost))
		return true;
	return !route->has_answered || history_is_overdue(route, ctx->out->now) ||
	       doubt_is_pursued(ctx, peer) || history_doubts_mtu(route);
}

/* On a private network, a low MTU is a mistake that the operator can correct. On the internet it is
 * a property of somebody's line, and there is nothing to do once the route has adapted to it. */
static enum path_state state_of(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct path_history *route = &peer->route;

	if (peer->verdict.unreachable)
		return PATH_UNREACHABLE;
	if (peer->prober.is_silent)
		return PATH_SILENT;
	if (!route->sizes.measured && peer->verdict.state == PATH_UNKNOWN)
		return PATH_UNKNOWN;
	if (route->sizes.measured && route->sizes.mtu && !paths_cross_internet(ctx, &peer->uid))
		return PATH_SMALL;
	if (peer->tcp.is_lost)
		return PATH_NO_TCP;
	return route->outward.named ? PATH_LOSSY : PATH_REACHABLE;
}

/* A very lossy route goes silent now and then. That is no improvement, so we go on reporting the
 * loss, unless the peer's agent is reported down. */
static bool is_lossy(const struct peer *peer, const struct member *member)
{
	if (peer->verdict.state == PATH_SILENT)
		return peer->route.outward.named && !member->suspicion;
	return peer->verdict.state == PATH_LOSSY;
}

/* On a relayed path, loss or a reduced MTU is a fault of one of the relay's links, and the nodes on
 * that link report it. */
static bool is_faulty(const struct peer *peer)
{
	enum path_state state = peer->verdict.state;

	if (peer->verdict.is_lossy || state == PATH_SMALL)
		return !peer_is_relayed(peer);
	return state == PATH_NO_TCP || state == PATH_UNREACHABLE;
}

static void log_fault(struct route_ctx *ctx, const struct peer *peer, uint16_t full)
{
	static const char *const lost[] = {
		[UNREACHABLE_IN] = "its packets do not reach this node",
		[UNREACHABLE_OUT] = "this node's packets do not reach it",
		[UNREACHABLE_BOTH] = "packets pass in neither direction"
	};
	const struct path_verdict *verdict = &peer->verdict;
	const char *what = "carries no TCP";

	if (verdict->state == PATH_UNREACHABLE)
		what = out_text(ctx->out, "is unreachable: %s", lost[verdict->unreachable]);
	else if (verdict->state == PATH_SMALL)
		what = out_text(ctx->out, "carries %u bytes, not %u", verdict->size, full);
	else if (verdict->is_lossy)
		what = out_text(ctx->out, "loses %u%% of its packets", peer->route.outward.named);
	out_event(ctx->out, TRACE_WARN, "path to %s %s -> run 'weftctl status'",
		  node_name_of(ctx->node, &peer->uid), what);
}

static void log_change(struct route_ctx *ctx, const struct peer *peer, bool was_faulty,
		       uint16_t full)
{
	const char *name = node_name_of(ctx->node, &peer->uid);

	if (peer->verdict.is_faulty)
		log_fault(ctx, peer, full);
	else if (peer->verdict.state == PATH_SILENT)
		(was_faulty ? out_event : out_log)(
			ctx->out, was_faulty ? TRACE_INFO : TRACE_DEBUG,
			"%s does not answer probes, and its agent may be down -> path state "
			"unknown",
			name);
	else if (was_faulty)
		out_event(ctx->out, TRACE_INFO, "path to %s works again -> its fault is withdrawn",
			  name);
}

void verdict_update(struct route_ctx *ctx, struct peer *peer, const struct member *member)
{
	uint16_t full = paths_full_size(ctx, member, &peer->paths[peer->chosen]);
	struct path_verdict *verdict = &peer->verdict, was = *verdict;

	/* Even an almost dead path delivers a probe occasionally, so a single answer does not clear
	 * "unreachable": we wait until the loss has been measured. While no answers arrive, we
	 * clear it only if the peer's agent is reported down, which would explain the silence
	 * without a broken path. */
	if (peer->prober.is_silent ? member->suspicion != NULL : is_loss_decided(&peer->route))
		verdict->unreachable = 0;
	verdict->state = state_of(ctx, peer);
	verdict->is_lossy = is_lossy(peer, member);
	verdict->is_faulty = is_faulty(peer);
	verdict->rtt_us = peer->route.rtt_us;
	verdict->size = peer->route.sizes.mtu ?: full;
	verdict->loss_percent = history_outward_percent(&peer->route);
	if (verdict->state != was.state) {
		verdict->since = ctx->out->now;
		verdict->minute = ctx->out->minute;
	}
	if (verdict->state != was.state || verdict->size != was.size) {
		log_change(ctx, peer, was.is_faulty, full);
		route_member_changed(ctx, &peer->uid);
	}
	if (verdict->state != was.state || was.is_faulty || verdict->is_faulty)
		path_faults_measured(ctx, peer);
}
