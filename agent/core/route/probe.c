/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures reachability, round-trip time and MTU of the paths to the peers (protocol.md 2.13). A
 * path is probed in rounds: we send datagrams of one or more sizes, and wait a second for the
 * answers. Missing answers prove no fault, because the peer's agent may be down while its kernel
 * forwards. Only a direction test (probe_direction.c) declares a path unreachable.
 *
 * The state follows from the last rounds, so every move is legal:
 *
 *   UNKNOWN --answers--> REACHABLE, SLOW or SMALL --3 rounds lost--> SILENT --test--> UNREACHABLE
 *                          ^---------------------- an answer -----------+----------------+
 */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"

enum { SEARCH_PARTS = 8 }; /* four rounds find one size among 4,096 */

void paths_init(struct paths *paths)
{
	paths->due = paths->review_at = paths->announce_at = instant_never();
}

void paths_done(struct paths *paths)
{
	free(paths->items);
	free(paths->responders);
	free(paths->found);
}

void paths_start(struct route_ctx *ctx, const struct start *start)
{
	struct prefix range = ctx->settings->range;
	struct paths *paths = &ctx->paths;

	for (size_t i = 0; i < start->n_routes; i++) {
		struct prefix dst = start->routes[i].dst;
		uint16_t mtu = start->routes[i].mtu;

		if (mtu == 0 || mtu == node_pod_mtu(&ctx->node->underlay) || dst.len < range.len ||
		    dst.len > BLOCK_LEN || !prefix_has(range, dst.ip))
			continue;
		if (!paths->found) {
			paths->n_found = UINT32_C(1) << (BLOCK_LEN - range.len);
			paths->found = xcalloc(paths->n_found, sizeof(*paths->found));
		}
		for (uint32_t block = 0; block < UINT32_C(1) << (BLOCK_LEN - dst.len); block++)
			paths->found[(dst.ip - range.ip) / BLOCK_SIZE + block] = mtu;
	}
}

/* ---- the state */

static enum path_state state_of(const struct path *path)
{
	if (path->unreachable)
		return PATH_UNREACHABLE;
	if (path->n_lost == PATH_ROUNDS)
		return PATH_SILENT;
	if (!path->measured)
		return PATH_UNKNOWN;
	if (path->mtu)
		return PATH_SMALL;
	return path->n_slow == PATH_ROUNDS ? PATH_SLOW : PATH_REACHABLE;
}

static void log_path(struct route_ctx *ctx, const struct path *path, const struct path *was)
{
	static const char *const lost[] = {
		[UNREACHABLE_IN] = "its packets do not reach this node",
		[UNREACHABLE_OUT] = "this node's packets do not reach it",
		[UNREACHABLE_BOTH] = "packets pass in neither direction"
	};
	const char *name = ledger_member(ctx->view, &path->uid)->name;
	struct out *out = ctx->out;

	if (path->state == PATH_UNREACHABLE)
		out_event(out, TRACE_WARN, "path to %s is unreachable: %s -> run 'weftctl status'",
			  name, lost[path->unreachable]);
	else if (path->state == PATH_SMALL)
		out_event(out, TRACE_WARN,
			  "path to %s carries %u bytes, not %u -> run 'weftctl status'", name,
			  path->mtu, path->full);
	else if (path->state == PATH_SLOW)
		out_event(out, TRACE_INFO, "path to %s is slow (%u ms) -> shown by 'weftctl peers'",
			  name, path->rtt_us / 1000);
	else if (path->state == PATH_SILENT)
		(was->unreachable ? out_event : out_log)(
			out, was->unreachable ? TRACE_INFO : TRACE_DEBUG,
			"%s answers no probe, and its agent may be away -> its path is not judged",
			name);
	else if (was->unreachable || (was->mtu && !path->mtu) || was->state == PATH_SLOW)
		out_event(out, TRACE_INFO, "path to %s works again -> its fault is withdrawn",
			  name);
}

static void evaluate_path(struct route_ctx *ctx, struct path *path, const struct path *was)
{
	path->state = state_of(path);
	if (path->state != was->state) {
		path->since = ctx->out->now;
		path->minute = ctx->out->minute;
	}
	if (path->state != was->state || path->unreachable != was->unreachable ||
	    path->mtu != was->mtu) {
		log_path(ctx, path, was);
		route_member_changed(ctx, &path->uid);
	}
	path_faults_measured(ctx, path);
}

static void remove_path(struct route_ctx *ctx, size_t at)
{
	struct paths *paths = &ctx->paths;
	struct uid uid = paths->items[at].uid;

	VEC_REMOVE(paths->items, paths->n, at);
	route_member_changed(ctx, &uid);
	path_faults_measured(ctx, NULL);
}

/* ---- rounds */

static uint16_t search_step(const struct path *path, unsigned part)
{
	return (uint16_t)(path->passes +
			  (unsigned)(path->fails - path->passes) * part / SEARCH_PARTS);
}

/* Send the largest probe first. When the peer answers a small one, the larger ones have then either
 * arrived or been lost. */
static void begin_round(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	path->full = ends->full;
	path->in_round = true;
	path->due = instant_add_ms(ctx->out->now, PATH_ROUND_MS);
	if (path->fails > path->full)
		path->fails = 0;
	if (path->n_lost < PATH_ROUNDS) {
		path_send_probe(ctx, ends, VIA_ROUTE, path->full);
		for (unsigned part = SEARCH_PARTS - 1; path->fails && part > 0; part--)
			if (search_step(path, part) > search_step(path, part - 1))
				path_send_probe(ctx, ends, VIA_ROUTE, search_step(path, part));
		if (!path->fails && path->mtu && path->mtu < path->full) {
			path_send_probe(ctx, ends, VIA_ROUTE, path->mtu + 1);
			path_send_probe(ctx, ends, VIA_ROUTE, path->mtu);
		}
	}
	if (path->n_lost || path->n_odd || path->mtu)
		path_send_probe(ctx, ends, VIA_ROUTE, DATAGRAM_SIZE_MIN);
	if (path->n_lost)
		path_send_probe(ctx, ends, VIA_ROUTE, DATAGRAM_SIZE_MIN);
}

static void narrow_search(struct path *path)
{
	uint16_t passes = path->best > path->passes ? path->best : path->passes;
	uint16_t fails = path->fails > passes ? path->fails : path->full;

	for (unsigned part = SEARCH_PARTS - 1; part > 0; part--)
		if (search_step(path, part) > passes)
			fails = search_step(path, part);
	path->passes = passes;
	path->fails = fails;
	if (fails - passes > 1)
		return;
	path->mtu = passes;
	path->measured = true;
	path->fails = 0;
	path->n_odd = 0;
}

static uint8_t count_round(uint8_t n)
{
	return n < PATH_ROUNDS ? n + 1 : n;
}

static void count_answered(struct path *path)
{
	path->n_lost = path->unreachable = 0;
	path->trial = (struct direction_test){ 0 };
	path->rtt_us = path->best_rtt_us;
	path->n_slow = path->rtt_us >= PATH_SLOW_US ? count_round(path->n_slow) : 0;
	if (path->best >= path->full) {
		path->mtu = path->fails = 0;
		path->n_odd = 0;
		path->measured = true;
	} else if (path->fails) {
		narrow_search(path);
	} else {
		path->n_odd = path->best == path->mtu ? 0 : count_round(path->n_odd);
		path->measured |= path->best == path->mtu;
		if (path->n_odd == PATH_ROUNDS) {
			path->passes = path->best;
			path->fails = path->full;
		}
	}
}

static void count_lost(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	path->n_lost = count_round(path->n_lost);
	if (path->n_lost < PATH_ROUNDS)
		return;
	path->fails = 0;
	path->n_odd = path->n_slow = 0;
	if (ends->member->suspicion)
		path->unreachable = 0;
	direction_test_advance(ctx, path, ends);
}

/* A faulty path stays in the sample until it works again, unless the peer already reports the fault
 * as its own. */
static bool stays_in_sample(const struct route_ctx *ctx, const struct path *path)
{
	if (path->wanted)
		return true;
	if (path->unreachable)
		return ctx->paths.unreachable_from_all || path_faults_unexplained(ctx, path);
	return path->mtu || path_is_unsettled(path);
}

/* Ten paths are probed in the same second, so that the agent wakes up less often. */
static struct instant next_round(const struct route_ctx *ctx, const struct path *path)
{
	int64_t period_ms = path->unreachable || path->mtu ? PATH_FAULTY_PERIOD_MS : PATH_PERIOD_MS;
	int64_t at_ms = instant_diff_ms(ctx->out->now, ctx->node->started_at) + PATH_PERIOD_MS -
			path->second * 1000;

	if (path_is_unsettled(path))
		return ctx->out->now;
	if (path->n_slow % PATH_ROUNDS)
		return instant_add_ms(ctx->out->now, PATH_ROUND_MS);
	if (paths_are_sampled(ctx) && !stays_in_sample(ctx, path))
		return instant_add_ms(ctx->out->now, PATH_PERIOD_MS);
	return instant_add_ms(ctx->out->now, period_ms - at_ms % period_ms);
}

static void end_round(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	struct path was = *path;

	if (path->best)
		count_answered(path);
	else
		count_lost(ctx, path, ends);
	path->in_round = false;
	path->best = 0;
	path->wanted = path->wanted && (path->round_is_old || path_is_unsettled(path));
	path->due = path->round_is_old ? ctx->out->now : next_round(ctx, path);
	path->round_is_old = false;
	evaluate_path(ctx, path, &was);
}

/* Handles the path's timer. Returns false if the peer cannot be probed any more. */
static bool advance_path(struct route_ctx *ctx, struct path *path)
{
	struct path_ends ends;

	if (!path_ends_find(ctx, &path->uid, &ends))
		return false;
	/* After our own stall the answers may still wait in the socket: the round is repeated. */
	if (instant_diff_ms(ctx->out->now, path->due) > PATH_LATE_MS)
		direction_test_abort(ctx, path);
	else if (path->in_round)
		end_round(ctx, path, &ends);
	if (instant_reached(ctx->out->now, path->due))
		begin_round(ctx, path, &ends);
	return true;
}

/* ---- choosing the peers to probe */

static void add_path(struct route_ctx *ctx, size_t ring_at, size_t *n_added)
{
	const struct members *members = ctx->members;
	const struct uid *uid = &members->slots[members->ring[ring_at]]->uid;
	struct paths *paths = &ctx->paths;
	int64_t wait_ms = PATH_FIRST_MS + (int64_t)(*n_added / PATHS_PER_SECOND) * 1000;
	struct path_ends ends;
	struct path *path;

	if (paths->n == PATHS_MAX || paths_find(paths, uid) || !path_ends_find(ctx, uid, &ends))
		return;
	path = paths_add(paths, uid);
	path->since = ctx->out->now;
	path->due = instant_add_ms(ctx->out->now, wait_ms);
	++*n_added;
}

/* The sample always includes our successor in the ring of uids, so every node is probed by some
 * node. Uids are hashes, so consecutive members from a random position are a random sample. */
static void draw_sample(struct route_ctx *ctx)
{
	const struct members *members = ctx->members;
	size_t start = (size_t)prng_below(&ctx->node->prng, members->n), n_added = 0;

	for (size_t i = ctx->paths.n; i-- > 0;)
		if (!stays_in_sample(ctx, &ctx->paths.items[i]))
			remove_path(ctx, i);
	add_path(ctx, members_ring_after(members, &ctx->settings->uid), &n_added);
	for (size_t i = 1; i < PATHS_SAMPLE; i++)
		add_path(ctx, (start + i) % members->n, &n_added);
}

/* A new path keeps its initial delay, because the peer's kernel may not have a route to us yet. */
bool paths_measure(struct route_ctx *ctx, const struct uid *uid)
{
	struct paths *paths = &ctx->paths;
	struct path *path = paths_find(paths, uid);
	struct path_ends ends;

	if (!path_ends_find(ctx, uid, &ends) || (!path && paths->n == PATHS_MAX))
		return false;
	if (!path) {
		path = paths_add(paths, uid);
		path->since = path->due = ctx->out->now;
	} else if (!path->in_round && path->state != PATH_UNKNOWN) {
		path->due = ctx->out->now;
	}
	if (path->trial.state == TRIAL_NONE)
		path->trial.at = ctx->out->now;
	/* A round that is under way may have lost its probes before a repair. Requests that overlap
	 * share one result, so that a stream of them cannot delay it for ever. */
	path->round_is_old |= path->in_round && !path->wanted;
	path->wanted = true;
	paths->due = instant_min(paths->due, path->due);
	return true;
}

static void review_paths(struct route_ctx *ctx)
{
	struct paths *paths = &ctx->paths;
	size_t n_added = 0;

	paths->reviewed_at = ctx->out->now;
	paths->review_at = instant_never();
	if (paths_are_sampled(ctx)) {
		draw_sample(ctx);
		paths->review_at = instant_add_ms(ctx->out->now, PATH_PERIOD_MS);
		return;
	}
	for (size_t i = 0; i < ctx->members->n; i++)
		add_path(ctx, i, &n_added);
}

static void plan_review(struct route_ctx *ctx)
{
	struct paths *paths = &ctx->paths;

	if (paths->members_digest == ctx->members->digest &&
	    paths->view_version == ctx->view->version)
		return;
	paths->members_digest = ctx->members->digest;
	paths->view_version = ctx->view->version;
	if (instant_is_never(paths->review_at))
		paths->review_at = instant_add_ms(paths->reviewed_at, PATH_ROUND_MS);
	paths->due = instant_min(paths->due, paths->review_at);
}

void paths_run(struct route_ctx *ctx)
{
	struct paths *paths = &ctx->paths;

	if (ctx->settings->probe_port)
		plan_review(ctx);
	if (!instant_reached(ctx->out->now, paths->due))
		return;
	if (instant_reached(ctx->out->now, paths->review_at))
		review_paths(ctx);
	for (size_t i = paths->n; i-- > 0;)
		if (instant_reached(ctx->out->now, paths->items[i].due) &&
		    !advance_path(ctx, &paths->items[i]))
			remove_path(ctx, i);
	direction_test_respond(ctx);
	path_faults_run(ctx);
	paths->due = instant_min(paths->review_at, paths->announce_at);
	for (size_t i = 0; i < paths->n; i++)
		paths->due = instant_min(paths->due, paths->items[i].due);
	for (size_t i = 0; i < paths->n_responders; i++)
		paths->due = instant_min(paths->due, paths->responders[i].due);
}

/* ---- received datagrams */

/* A late answer counts too, because a round trip may take longer than a round. */
static void count_answer(struct route_ctx *ctx, struct path *path, const struct path_ends *ends,
			 const struct datagram *answer)
{
	if (!path->in_round && !path->n_lost)
		return;
	if (!path->best || answer->rtt_us < path->best_rtt_us)
		path->best_rtt_us = answer->rtt_us;
	if (answer->size > path->best)
		path->best = answer->size;
	if (!path->in_round)
		path->due = ctx->out->now;
	else if (path->best >= path->full)
		end_round(ctx, path, ends);
	ctx->paths.due = ctx->out->now;
}

void paths_datagram(struct route_ctx *ctx, const struct path_ends *ends,
		    const struct datagram *datagram)
{
	struct path *path = paths_find(&ctx->paths, &datagram->sender);
	struct datagram answer = *datagram;

	if (datagram->type == DATAGRAM_PROBE) {
		answer.type = DATAGRAM_ANSWER;
		path_ends_send(ctx, ends, answer);
		direction_test_probed(ctx, datagram);
	} else if (path && datagram->token == ends->token) {
		if (datagram->type == DATAGRAM_ANSWER)
			count_answer(ctx, path, ends, datagram);
		else
			path->trial.heard = true;
	}
}

/* ---- the table of paths */

struct path *paths_find(const struct paths *paths, const struct uid *uid)
{
	return VEC_FIND(paths->items, paths->n, i, uid_cmp(&paths->items[i].uid, uid));
}

struct path *paths_add(struct paths *paths, const struct uid *uid)
{
	size_t at = VEC_LOWER_BOUND(paths->n, i, uid_cmp(&paths->items[i].uid, uid) < 0);

	*VEC_INSERT(paths->items, paths->n, paths->cap, at) = (struct path){ .uid = *uid };
	paths->items[at].second =
		(uint8_t)((paths->n - 1) / PATHS_PER_SECOND % (PATH_PERIOD_MS / 1000));
	return &paths->items[at];
}

/* An MTU that the peer's record explains was not measured, so it needs no entry in the table. */
void paths_resume(struct route_ctx *ctx, const struct uid *uid, const struct member_body *body)
{
	struct paths *paths = &ctx->paths;
	uint32_t block = (body->node_ip - ctx->settings->range.ip) / BLOCK_SIZE;
	struct path *path;
	uint16_t mtu;

	if (block >= paths->n_found || !node_owns_address(ctx->node, uid, body->node_ip))
		return;
	mtu = paths->found[block];
	paths->found[block] = 0;
	if (mtu == 0 ||
	    mtu >= node_transport_mtu(body->mtu, body->vtep_ip.len,
				      transports_transport_to(ctx, uid)) ||
	    paths->n == PATHS_MAX || paths_find(paths, uid))
		return;
	path = paths_add(paths, uid);
	path->mtu = mtu;
	path->since = ctx->out->now;
	path->due = instant_add_ms(ctx->out->now, PATH_FIRST_MS);
	paths->due = instant_min(paths->due, path->due);
}

uint16_t paths_mtu(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct path *path = paths_find(&ctx->paths, uid);

	if (!path || !path->mtu)
		return 0;
	return path->mtu > PATH_MTU_MIN ? path->mtu : PATH_MTU_MIN;
}

bool paths_are_sampled(const struct route_ctx *ctx)
{
	return ctx->members->n > PATHS_ALL_MAX + 1;
}
