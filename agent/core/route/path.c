/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures reachability, round-trip time and MTU of the paths to the peers (protocol.md 2.13). A
 * path is probed in rounds: we send datagrams of one or more sizes, and wait a second for the
 * answers. Missing answers prove no fault, because the peer's agent may be down while its kernel
 * forwards. Only a direction test (direction_test.c) declares a path unreachable.
 *
 * The state follows from the last rounds, so every move is legal:
 *
 *   UNKNOWN --answers--> REACHABLE, LOSSY, --3 rounds lost--> SILENT --test--> UNREACHABLE
 *                        NO_TCP or SMALL <------- answers -------+----------------+
 */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"

enum {
	SEARCH_PARTS = 8, /* four rounds find one size among 4,096 */
	/* A round in doubt sends so many probes of each size. Random loss hits all sizes alike, so
	 * a search begins only after many small probes have passed, and no large one. */
	COPIES = 4,
	COPIES_LOSSY = 16,
	SMALL_ANSWERS_MIN = 2 * COPIES,
	/* A full queue looks like an MTU hole for seconds, so a slow path needs more evidence. */
	CONGESTED_TRAINS = 20,
	QUEUED_US = 50000,
	SMALL_ANSWERS_QUEUED = 16 * COPIES_LOSSY,
	PATHS_FEW = 7, /* so many paths must cost less than 5 KB/s */
	ETHERNET_MTU = 1500,
};

void paths_init(struct paths *paths)
{
	paths->due = paths->review_at = paths->announce_at = instant_never();
}

void paths_done(struct paths *paths)
{
	free(paths->items);
	free(paths->responders);
	free(paths->trains);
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
	if (path->tcp.lost)
		return PATH_NO_TCP;
	return path->loss.named ? PATH_LOSSY : PATH_REACHABLE;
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
	else if (path->state == PATH_LOSSY)
		out_event(out, TRACE_WARN,
			  "path to %s loses %u%% of its packets -> run 'weftctl status'", name,
			  path->loss.named);
	else if (path->state == PATH_NO_TCP)
		out_event(out, TRACE_WARN, "path to %s carries no TCP -> run 'weftctl status'",
			  name);
	else if (path->state == PATH_SILENT)
		(was->unreachable ? out_event : out_log)(
			out, was->unreachable ? TRACE_INFO : TRACE_DEBUG,
			"%s answers no probe, and its agent may be away -> its path is not judged",
			name);
	else if (path_is_faulty(was) || (was->mtu && !path->mtu))
		out_event(out, TRACE_INFO, "path to %s works again -> its fault is withdrawn",
			  name);
}

static void evaluate_path(struct route_ctx *ctx, struct path *path, const struct path *was)
{
	/* One answer ends no fault, because an almost dead path gives one now and then. */
	if (!path->n_lost && path_loss_is_decided(&path->loss))
		path->unreachable = 0;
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

static void send_large_probes(struct route_ctx *ctx, const struct path *path,
			      const struct path_ends *ends, bool with_steps)
{
	path_ends_send_probe(ctx, ends, VIA_ROUTE, path->full);
	for (unsigned part = SEARCH_PARTS - 1; with_steps && path->fails && part > 0; part--)
		if (search_step(path, part) > search_step(path, part - 1))
			path_ends_send_probe(ctx, ends, VIA_ROUTE, search_step(path, part));
	if (!path->fails && path->mtu && path->mtu < path->full) {
		path_ends_send_probe(ctx, ends, VIA_ROUTE, path->mtu + 1);
		path_ends_send_probe(ctx, ends, VIA_ROUTE, path->mtu);
	}
}

/* The sizes alternate, and the largest comes first. So an agent that stalls, or a queue that
 * overflows, does not favour the small ones. */
static void begin_round(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	int copies = !path_is_unsettled(path) ? 1 : path->loss.score ? COPIES_LOSSY : COPIES;

	path->full = ends->full;
	path->in_round = true;
	path->due = instant_add_ms(ctx->out->now, PATH_ROUND_MS);
	if (path->fails > path->full)
		path->fails = 0;
	for (int copy = 0; copy < copies; copy++) {
		if (path->n_lost < PATH_ROUNDS)
			send_large_probes(ctx, path, ends, copy < copies / 2);
		if (path->n_lost || path->n_odd || path->mtu)
			path_ends_send_probe(ctx, ends, VIA_ROUTE, DATAGRAM_SIZE_MIN);
	}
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
	path->n_lost = 0;
	path->direction_test = (struct direction_test){ 0 };
	path->rtt_us = path->best_rtt_us;
	if (path->best >= path->full) {
		path->mtu = path->fails = 0;
		path->n_odd = 0;
		path->measured = true;
	} else if (path->fails) {
		narrow_search(path);
	} else {
		path->n_odd = path->best == path->mtu ? 0 : count_round(path->n_odd);
		path->measured |= path->best == path->mtu;
		if (path->n_odd == PATH_ROUNDS &&
		    path->n_small >=
			    (path->rtt_us < QUEUED_US ? SMALL_ANSWERS_MIN : SMALL_ANSWERS_QUEUED)) {
			path->passes = path->best;
			path->fails = path->full;
		}
	}
}

static void count_lost(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	/* One more outage of a flapping or congested link is no news. */
	if (path->n_lost && path->state == PATH_LOSSY &&
	    (!instant_reached(ctx->out->now, path->loss.held_until) ||
	     (path->loss.large && path->loss.n_unreported < CONGESTED_TRAINS)))
		return;
	path->n_lost = count_round(path->n_lost);
	if (path->n_lost < PATH_ROUNDS)
		return;
	path->fails = 0;
	path->n_odd = 0;
	if (path->unreachable || (path->state == PATH_SILENT &&
				  instant_diff_ms(ctx->out->now, path->since) > PATH_TRAIN_MS))
		path->loss = (struct path_loss){ .due = path->loss.due };
	path->tcp = (struct path_tcp){ .due = path->tcp.due };
	if (ends->member->suspicion)
		path->unreachable = 0;
	direction_test_advance(ctx, path, ends);
}

/* A faulty path stays in the sample until it works again, unless the peer already reports the fault
 * as its own. */
static bool stays_in_sample(const struct route_ctx *ctx, const struct path *path)
{
	if (path->wanted || !instant_reached(ctx->out->now, path->sampled_until))
		return true;
	if (path->unreachable)
		return ctx->paths.unreachable_from_all || path_faults_unexplained(ctx, path);
	return path->mtu || path->announced || path_is_unsettled(path) ||
	       (!path_is_faulty(path) && (path->loss.score || path->tcp.n_in_vain));
}

/* Jumbo probes are sent less often, so that they cost no more than ordinary ones. */
static int64_t healthy_period_ms(const struct paths *paths, const struct path *path)
{
	size_t allowed = paths->n <= PATHS_FEW ? PATHS_FEW : PATHS_ALL_MAX;
	size_t n = paths->n < allowed ? paths->n : allowed;

	return PATH_PERIOD_MS * (int64_t)(1 + n * path->full / (allowed * ETHERNET_MTU));
}

/* Ten paths are probed in the same second, so that the agent wakes up less often. */
static struct instant next_round(const struct route_ctx *ctx, const struct path *path)
{
	int64_t period_ms = path->unreachable || path->mtu ? PATH_FAULTY_PERIOD_MS : PATH_PERIOD_MS;
	int64_t at_ms = instant_diff_ms(ctx->out->now, ctx->node->started_at) + PATH_PERIOD_MS -
			path->second * 1000;

	if (path_is_unsettled(path))
		return ctx->out->now;
	if (!path->n_lost && !path->mtu)
		period_ms = healthy_period_ms(&ctx->paths, path);
	return instant_add_ms(ctx->out->now, period_ms - at_ms % period_ms);
}

static void end_round(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	struct path was = *path;

	if (path->best && path->unreachable && path->n_lost == PATH_ROUNDS)
		path_loss_doubt(ctx, &path->loss);
	/* A full probe was lost. Trains of them tell loss from an MTU hole, in which none arrives.
	 * A stalled peer answers late. */
	if (path->measured && path->best && path->best_rtt_us < PATH_ROUND_MS * 1000 &&
	    (path->best >= path->full ? path->n_lost || path->n_odd || path->mtu
				      : path->n_odd == 1 && !path->mtu))
		path_loss_doubt_large(ctx, &path->loss);
	if (path->best)
		count_answered(path);
	else
		count_lost(ctx, path, ends);
	path->in_round = false;
	path->best = 0;
	if (!path->n_odd)
		path->n_small = 0;
	path->wanted = path->wanted && (path->round_is_old || path_is_unsettled(path));
	path->due = path->round_is_old ? ctx->out->now : next_round(ctx, path);
	path->round_is_old = false;
	evaluate_path(ctx, path, &was);
}

static bool path_answers(const struct path *path)
{
	return path->measured && path->n_lost < PATH_ROUNDS;
}

static struct instant path_deadline(const struct path *path)
{
	struct instant at = instant_min(path->due, path->echo_at);

	return path_answers(path) ? instant_min(at, instant_min(path->loss.due, path->tcp.due))
				  : at;
}

/* Handles the path's timers. Returns false if the peer cannot be probed any more. */
static bool advance_path(struct route_ctx *ctx, struct path *path)
{
	struct path_ends ends;

	if (!path_ends_find(ctx, &path->uid, &ends))
		return false;
	if (instant_is_never(path->echo_at) ? relay_echo_watches(ctx, path, ends.member)
					    : instant_reached(ctx->out->now, path->echo_at))
		relay_echo_heartbeat(ctx, path, &ends);
	if (path_answers(path) && instant_reached(ctx->out->now, path->loss.due))
		path_loss_send(ctx, path, &ends);
	if (path_answers(path) && instant_reached(ctx->out->now, path->tcp.due))
		path_tcp_ask(ctx, path, &ends);
	if (!instant_reached(ctx->out->now, path->due))
		return true;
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

/* Returns the peer's path, or NULL if it can have none. */
static struct path *add_path(struct route_ctx *ctx, const struct uid *uid, size_t *n_added)
{
	struct path *path = paths_find(&ctx->paths, uid);
	struct path_ends ends;

	if (path || ctx->paths.n == PATHS_MAX || !path_ends_find(ctx, uid, &ends))
		return path;
	return paths_add(ctx, uid,
			 PATH_FIRST_MS + (int64_t)((*n_added)++ / PATHS_PER_SECOND) * 1000);
}

static const struct uid *uid_in_ring(const struct members *members, size_t at)
{
	return &members->slots[members->ring[at % members->n]]->uid;
}

/* The sample always includes our successor in the ring of uids, so every node is probed by some
 * node. Uids are hashes, so consecutive members from a random position are a random sample. */
static void draw_sample(struct route_ctx *ctx)
{
	const struct members *members = &ctx->member->members;
	size_t start = (size_t)prng_below(&ctx->node->prng, members->n), n_added = 0;
	size_t n_idle = 0, n_healthy = 0;

	for (size_t i = ctx->paths.n; i-- > 0;) {
		const struct path *path = &ctx->paths.items[i];

		if (!stays_in_sample(ctx, path)) {
			remove_path(ctx, i);
		} else if (!path->busy) {
			n_idle++;
			n_healthy += !path_is_faulty(path);
		}
	}
	add_path(ctx, uid_in_ring(members, members_ring_after(members, &ctx->settings->uid)),
		 &n_added);
	for (size_t i = 0; i < PATHS_ALL_MAX; i++)
		if (n_healthy + n_added < PATHS_SAMPLE && n_idle + n_added < PATHS_ALL_MAX)
			add_path(ctx, uid_in_ring(members, start + i), &n_added);
	out_add(ctx->out, ACTION_FIND_TRAFFIC)->traffic_range = ctx->settings->range;
}

/* If there are too many such peers, their paths expire, and others get a turn. */
void paths_follow_traffic(struct route_ctx *ctx, const struct bitmap *blocks)
{
	uint32_t n = ctx->view->n_blocks, start = (uint32_t)prng_below(&ctx->node->prng, n + 1);
	size_t n_added = 0;

	for (uint32_t i = 0; i < n && ctx->paths.n < PATHS_BUSY_MAX; i++) {
		uint32_t block = (start + i) % n;
		struct path *path;

		if (!bitmap_test(blocks, block))
			continue;
		path = add_path(ctx, &ctx->view->blocks[block].owner, &n_added);
		if (path) {
			if (!path->busy && instant_is_never(path->echo_at))
				path->echo_at = ctx->paths.due = ctx->out->now;
			path->busy = true;
			path->sampled_until = instant_add_ms(ctx->out->now, PATH_SAMPLED_MS);
		}
	}
}

/* A new path keeps its initial delay, because the peer's kernel may not have a route to us yet. */
void paths_measure(struct route_ctx *ctx, const struct uid *uid)
{
	struct paths *paths = &ctx->paths;
	struct path *path = paths_find(paths, uid);
	struct path_ends ends;

	if (!path_ends_find(ctx, uid, &ends) || (!path && paths->n == PATHS_MAX))
		return;
	if (!path)
		path = paths_add(ctx, uid, 0);
	else if (!path->in_round && path->state != PATH_UNKNOWN)
		path->due = ctx->out->now;
	if (path->direction_test.state == DIRECTION_TEST_NONE)
		path->direction_test.at = ctx->out->now;
	/* A round that is under way may have lost its probes before a repair. Requests that overlap
	 * share one result, so that a stream of them cannot delay it for ever. */
	path->round_is_old |= path->in_round && !path->wanted;
	path->wanted = true;
	path->sampled_until = instant_add_ms(ctx->out->now, PATH_SAMPLED_MS);
	path_loss_doubt(ctx, &path->loss);
	path_tcp_measure(ctx, &path->tcp);
	paths->due = instant_min(paths->due, path_deadline(path));
}

void paths_rerouted(struct route_ctx *ctx, const struct uid *uid)
{
	struct path *path = paths_find(&ctx->paths, uid);

	if (!path)
		return;
	path->loss = (struct path_loss){ .due = path->loss.due };
	path->n_lost = path->n_odd = 0;
	path->in_round = false;
	path->due = ctx->paths.due = ctx->out->now;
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
	for (size_t i = 0; i < ctx->member->members.n; i++)
		add_path(ctx, uid_in_ring(&ctx->member->members, i), &n_added);
}

static void plan_review(struct route_ctx *ctx)
{
	struct paths *paths = &ctx->paths;

	if (paths->members_digest == ctx->member->members.digest &&
	    paths->view_version == ctx->view->version)
		return;
	paths->members_digest = ctx->member->members.digest;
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
		if (instant_reached(ctx->out->now, path_deadline(&paths->items[i])) &&
		    !advance_path(ctx, &paths->items[i]))
			remove_path(ctx, i);
	direction_test_respond(ctx);
	path_faults_run(ctx);
	paths->due = instant_min(paths->review_at, paths->announce_at);
	for (size_t i = 0; i < paths->n; i++)
		paths->due = instant_min(paths->due, path_deadline(&paths->items[i]));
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
	path->n_small += answer->size == DATAGRAM_SIZE_MIN && path->n_lost < PATH_ROUNDS;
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

	if (path && (datagram->type == DATAGRAM_ANSWER || datagram->type == DATAGRAM_REPORT))
		relay_echo_path_works(ctx, path);
	if (datagram->type == DATAGRAM_PROBE) {
		answer.type = DATAGRAM_ANSWER;
		path_ends_send(ctx, ends, answer);
		direction_test_probed(ctx, datagram);
	} else if (datagram->type == DATAGRAM_TCP_ASK) {
		answer.type = DATAGRAM_TCP_READY;
		path_ends_send(ctx, ends, answer);
	} else if (path && datagram->type == DATAGRAM_ANSWER) {
		if (datagram->token == ends->token)
			count_answer(ctx, path, ends, datagram);
	} else if (path) {
		struct path was = *path;

		if (datagram->type == DATAGRAM_REPORT)
			path_loss_reported(ctx, path, datagram);
		else if (datagram->token == ends->token)
			path_tcp_ready(ctx, path, datagram);
		evaluate_path(ctx, path, &was);
		ctx->paths.due = instant_min(ctx->paths.due, path_deadline(path));
	}
}

/* A beacon is too short to name its sender. It has our token if it belongs to a direction test. */
void paths_beacon(struct route_ctx *ctx, const struct datagram *beacon)
{
	uint32_t block = (beacon->from_ip - ctx->settings->range.ip) / BLOCK_SIZE;
	struct path *path;

	if (block >= ctx->view->n_blocks)
		return;
	path = paths_find(&ctx->paths, &ctx->view->blocks[block].owner);
	if (path && beacon->token == path_ends_token(ctx, &path->uid))
		path->direction_test.heard = true;
	else
		path_loss_beacon(ctx, block, beacon);
}

/* ---- the table of paths */

struct path *paths_find(const struct paths *paths, const struct uid *uid)
{
	return VEC_FIND(paths->items, paths->n, i, uid_cmp(&paths->items[i].uid, uid));
}

/* The first train and the first TCP test are spread out, so that they make no burst. */
struct path *paths_add(struct route_ctx *ctx, const struct uid *uid, int64_t wait_ms)
{
	struct paths *paths = &ctx->paths;
	size_t at = VEC_LOWER_BOUND(paths->n, i, uid_cmp(&paths->items[i].uid, uid) < 0);
	struct instant due = instant_add_ms(ctx->out->now, wait_ms);
	int64_t spread_ms = (int64_t)(path_ends_token(ctx, uid) % 32 + 1) * 1000;
	struct path path = {
		.uid = *uid,
		.since = ctx->out->now,
		.sampled_until = instant_add_ms(ctx->out->now, PATH_SAMPLED_MS),
		.due = due,
		.echo_at = instant_never(),
		.second = (uint8_t)(paths->n / PATHS_PER_SECOND % (PATH_PERIOD_MS / 1000)),
		.loss.due = instant_add_ms(due, spread_ms % PATH_TRAIN_MS),
		.tcp.due = instant_add_ms(due, spread_ms),
	};

	*VEC_INSERT(paths->items, paths->n, paths->cap, at) = path;
	paths->due = instant_min(paths->due, due);
	return &paths->items[at];
}

/* An MTU that the peer's record explains was not measured, so it needs no entry in the table. */
void paths_resume(struct route_ctx *ctx, const struct uid *uid, const struct member_body *body)
{
	struct paths *paths = &ctx->paths;
	uint32_t block = (body->overlay_ip - ctx->settings->range.ip) / BLOCK_SIZE;
	uint16_t mtu;

	if (block >= paths->n_found || !node_owns_address(ctx->node, uid, body->overlay_ip))
		return;
	mtu = paths->found[block];
	paths->found[block] = 0;
	if (mtu == 0 ||
	    mtu >= node_transport_mtu(body->mtu, body->vtep_ip.len, wg_transport_to(ctx, uid)) ||
	    paths->n == PATHS_MAX || paths_find(paths, uid))
		return;
	paths_add(ctx, uid, PATH_FIRST_MS)->mtu = mtu;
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
	return ctx->member->members.n > PATHS_ALL_MAX + 1;
}
