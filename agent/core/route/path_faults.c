/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the faults that this node announces in its member record (protocol.md 2.13). Each new
 * record is flooded to the whole cluster. So a path's fault is left out if one of its two nodes
 * already reports it as its own, or if many records list faults.
 */
#include "core/route/private.h"

struct path_fault path_fault_of(const struct path *path)
{
	return (struct path_fault){
		.peer = path->uid,
		.minute = path->minute,
		.unreachable = path->unreachable,
		.mtu = path->state == PATH_SMALL ? path->mtu : 0,
		.loss_percent = path->state == PATH_LOSSY ? path->loss.named : 0,
		.no_tcp = path->unreachable ? path->cut : path->state == PATH_NO_TCP,
	};
}

uint8_t path_faults_unexplained(const struct route_ctx *ctx, const struct path *path)
{
	const struct member *member = members_by_uid(&ctx->member->members, &path->uid);
	unsigned known = ctx->paths.unreachable_from_all;

	if (member && member->unreachable_from_all & UNREACHABLE_IN)
		known |= UNREACHABLE_OUT;
	if (member && member->unreachable_from_all & UNREACHABLE_OUT)
		known |= UNREACHABLE_IN;
	return (uint8_t)(path->unreachable & ~known);
}

/* One broken path may be the fault of either end, so we blame this node only if at least two paths
 * are broken and none works. Silent peers are ignored. A path that is not measured yet may work, so
 * it delays this verdict, but does not withdraw it. */
static bool is_unreachable_from_all(const struct paths *paths, enum unreachable direction)
{
	bool stands = paths->unreachable_from_all & direction;
	size_t n = 0;

	for (size_t i = 0; i < paths->n; i++) {
		const struct path *path = &paths->items[i];

		if (path->unreachable & direction)
			n++;
		else if (path->state != PATH_SILENT && !(path->state == PATH_UNKNOWN && stands))
			return false;
	}
	return n >= 2;
}

static void evaluate_self(struct route_ctx *ctx)
{
	static const char *const facts[] = {
		[UNREACHABLE_IN] = "this node hears no other node",
		[UNREACHABLE_OUT] = "no other node hears this node",
		[UNREACHABLE_BOTH] = "this node and the others do not hear each other",
	};
	struct paths *paths = &ctx->paths;
	uint8_t unreachable =
		(is_unreachable_from_all(paths, UNREACHABLE_IN) ? UNREACHABLE_IN : 0) |
		(is_unreachable_from_all(paths, UNREACHABLE_OUT) ? UNREACHABLE_OUT : 0);

	if (unreachable == paths->unreachable_from_all)
		return;
	if (!paths->unreachable_from_all)
		paths->unreachable_minute = ctx->out->minute;
	paths->unreachable_from_all = unreachable;
	if (unreachable)
		out_event(ctx->out, TRACE_WARN,
			  "%s -> reported as this node's fault; see 'weftctl status'",
			  facts[unreachable]);
	else
		out_event(ctx->out, TRACE_INFO,
			  "not all paths of this node are unreachable any more -> its fault is "
			  "withdrawn");
}

static void plan_record(struct route_ctx *ctx, struct instant at)
{
	struct paths *paths = &ctx->paths;

	at = instant_max(at, instant_add_ms(paths->announced_at, PATH_FAULTS_PAUSE_MS));
	paths->announce_at = instant_min(paths->announce_at, at);
	paths->due = instant_min(paths->due, at);
}

void path_faults_set_cause(struct route_ctx *ctx, struct path_fault cause)
{
	struct path_fault *old = &ctx->paths.cause;

	if ((cause.cause == old->cause && uid_eq(&cause.peer, &old->peer)) ||
	    (!old->cause && ctx->member->members.n_with_faults >= PATH_FAULTS_RECORDS_MAX))
		return;
	*old = cause;
	plan_record(ctx, ctx->out->now);
}

void path_faults_measured(struct route_ctx *ctx, struct path *path)
{
	struct paths *paths = &ctx->paths;

	if (path || paths->unreachable_from_all)
		evaluate_self(ctx);
	if (path && !path_is_faulty(path))
		path->announced = false;
	else if (path && ctx->member->members.n_with_faults < PATH_FAULTS_RECORDS_MAX)
		path->announced |= !path->unreachable || path_faults_unexplained(ctx, path);
	if (paths->n_announced || paths->unreachable_from_all || (path && path->announced))
		plan_record(ctx, ctx->out->now);
}

static bool faults_equal(const struct path_fault *a, const struct path_fault *b)
{
	return uid_eq(&a->peer, &b->peer) && a->unreachable == b->unreachable && a->mtu == b->mtu &&
	       a->cause == b->cause && a->loss_percent == b->loss_percent && a->no_tcp == b->no_tcp;
}

/* Returns true if this changes the record. */
static bool put_fault(struct paths *paths, size_t at, struct path_fault fault)
{
	bool differs = at >= paths->n_announced || !faults_equal(&paths->announced[at], &fault);

	paths->announced[at] = fault;
	return differs;
}

void path_faults_run(struct route_ctx *ctx)
{
	struct paths *paths = &ctx->paths;
	bool changed = false;
	size_t n = 0;

	if (!instant_reached(ctx->out->now, paths->announce_at))
		return;
	paths->announce_at = instant_never();
	if (paths->cause.cause)
		changed = put_fault(paths, n++, paths->cause);
	if (paths->unreachable_from_all)
		changed |=
			put_fault(paths, n++,
				  (struct path_fault){ .unreachable = paths->unreachable_from_all,
						       .minute = paths->unreachable_minute });
	for (size_t i = 0; i < paths->n && n < PATH_FAULTS_MAX; i++) {
		const struct path *path = &paths->items[i];
		struct path_fault fault = path_fault_of(path);

		fault.unreachable &= (uint8_t)~paths->unreachable_from_all;
		if (path->announced && (fault.unreachable || !path->unreachable))
			changed |= put_fault(paths, n++, fault);
	}
	if (!changed && n == paths->n_announced)
		return;
	paths->n_announced = n;
	paths->announced_at = ctx->out->now;
	gossip_self_changed(ctx->member);
}
