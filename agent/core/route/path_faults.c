/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the faults that this node announces in its member record (protocol.md 2.13). Each new
 * record is flooded to all nodes, so a path fault is left out if either node already reports that
 * all its paths are broken, or if many records already list faults.
 *
 * A peer is "silent" if it does not answer probes. That alone is not a fault, because its agent may
 * simply be stopped.
 */
#include "core/route/private.h"

struct path_fault path_fault_of(const struct peer *peer)
{
	return (struct path_fault){
		.peer = peer->uid,
		.minute = peer->verdict.minute,
		.unreachable = peer->verdict.unreachable,
		.mtu = peer->verdict.state == PATH_SMALL ? peer->verdict.size : 0,
		.loss_percent = peer->verdict.is_lossy ? peer->route.outward.named : 0,
		.no_tcp = peer->verdict.unreachable ? peer->verdict.cut
						    : peer->verdict.state == PATH_NO_TCP,
	};
}

uint8_t path_faults_unexplained(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct member *member = members_by_uid(&ctx->member->members, &peer->uid);
	unsigned known = ctx->faults.unreachable_from_all;

	if (member && member->unreachable_from_all & UNREACHABLE_IN)
		known |= UNREACHABLE_OUT;
	if (member && member->unreachable_from_all & UNREACHABLE_OUT)
		known |= UNREACHABLE_IN;
	return (uint8_t)(peer->verdict.unreachable & ~known);
}

/*
 * Whether to report that this node itself is cut off in this direction. One broken path may be the
 * fault of either end, so at least two must be broken and none may work. Silent peers are ignored.
 *
 * A path that has not been measured yet may work, so we wait for its result before we first report
 * the fault. It is no reason to withdraw a fault that we already report.
 */
static bool is_unreachable_from_all(const struct route_ctx *ctx, enum unreachable direction)
{
	bool stands = ctx->faults.unreachable_from_all & direction;
	size_t n = 0;

	for (size_t i = 0; i < ctx->peers.n; i++) {
		const struct peer *peer = ctx->peers.items[i];

		if (peer->verdict.unreachable & direction)
			n++;
		else if (peer->verdict.state != PATH_SILENT &&
			 !(peer->verdict.state == PATH_UNKNOWN && stands))
			return false;
	}
	return n >= 2;
}

static void evaluate_self(struct route_ctx *ctx)
{
	static const char *const facts[] = {
		[UNREACHABLE_IN] = "this node receives no packets from any other node",
		[UNREACHABLE_OUT] = "no other node receives this node's packets",
		[UNREACHABLE_BOTH] = "no packets pass between this node and the others",
	};
	struct path_faults *faults = &ctx->faults;
	uint8_t unreachable = (is_unreachable_from_all(ctx, UNREACHABLE_IN) ? UNREACHABLE_IN : 0) |
			      (is_unreachable_from_all(ctx, UNREACHABLE_OUT) ? UNREACHABLE_OUT : 0);

	if (unreachable == faults->unreachable_from_all)
		return;
	if (!faults->unreachable_from_all)
		faults->unreachable_minute = ctx->out->minute;
	faults->unreachable_from_all = unreachable;
	if (unreachable)
		out_event(ctx->out, TRACE_WARN,
			  "%s -> reported as this node's fault; see 'weftctl status'",
			  facts[unreachable]);
	else
		out_event(ctx->out, TRACE_INFO,
			  "this node is no longer cut off from all the others -> its fault is "
			  "withdrawn");
}

static void plan_record(struct route_ctx *ctx)
{
	struct path_faults *faults = &ctx->faults;
	struct instant allowed = instant_add_ms(faults->announced_at, PATH_FAULTS_PAUSE_MS);

	faults->announce_at = instant_min(faults->announce_at, instant_max(ctx->out->now, allowed));
}

void path_faults_set_cause(struct route_ctx *ctx, struct path_fault cause)
{
	struct path_fault *old = &ctx->faults.cause;

	if ((cause.cause == old->cause && uid_eq(&cause.peer, &old->peer)) ||
	    (!old->cause && ctx->member->members.n_with_faults >= PATH_FAULTS_RECORDS_MAX))
		return;
	*old = cause;
	plan_record(ctx);
}

void path_faults_measured(struct route_ctx *ctx, struct peer *peer)
{
	struct path_faults *faults = &ctx->faults;

	if (peer || faults->unreachable_from_all)
		evaluate_self(ctx);
	if (peer && !peer->verdict.is_faulty)
		peer->verdict.announced = false;
	else if (peer && ctx->member->members.n_with_faults < PATH_FAULTS_RECORDS_MAX)
		peer->verdict.announced |= !peer->verdict.unreachable ||
					   path_faults_unexplained(ctx, peer);
	if (faults->n_announced || faults->unreachable_from_all ||
	    (peer && peer->verdict.announced))
		plan_record(ctx);
}

static bool faults_equal(const struct path_fault *a, const struct path_fault *b)
{
	return uid_eq(&a->peer, &b->peer) && a->unreachable == b->unreachable && a->mtu == b->mtu &&
	       a->cause == b->cause && a->loss_percent == b->loss_percent && a->no_tcp == b->no_tcp;
}

/* Returns true if this changes the record. */
static bool put_fault(struct path_faults *faults, size_t at, struct path_fault fault)
{
	bool differs = at >= faults->n_announced || !faults_equal(&faults->announced[at], &fault);

	faults->announced[at] = fault;
	return differs;
}

void path_faults_run(struct route_ctx *ctx)
{
	struct path_faults *faults = &ctx->faults;
	bool changed = false;
	size_t n = 0;

	if (!instant_reached(ctx->out->now, faults->announce_at))
		return;
	faults->announce_at = instant_never();
	if (faults->cause.cause)
		changed = put_fault(faults, n++, faults->cause);
	if (faults->unreachable_from_all)
		changed |=
			put_fault(faults, n++,
				  (struct path_fault){ .unreachable = faults->unreachable_from_all,
						       .minute = faults->unreachable_minute });
	for (size_t i = 0; i < ctx->peers.n && n < PATH_FAULTS_MAX; i++) {
		const struct peer *peer = ctx->peers.items[i];
		struct path_fault fault = path_fault_of(peer);

		fault.unreachable &= (uint8_t)~faults->unreachable_from_all;
		if (peer->verdict.announced && (fault.unreachable || !peer->verdict.unreachable))
			changed |= put_fault(faults, n++, fault);
	}
	if (!changed && n == faults->n_announced)
		return;
	faults->n_announced = n;
	faults->announced_at = ctx->out->now;
	gossip_self_changed(ctx->member);
}
