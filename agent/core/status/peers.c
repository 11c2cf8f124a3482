/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of `weftctl peers`. */
#include "core/status/private.h"

static void show_body(const struct member_body *body, struct status_peer *peer)
{
	peer->endpoint = body->control;
	peer->vtep_ip = body->vtep_ip;
	peer->node_ip = body->node_ip;
	peer->vtep_mac = uid_mac(&peer->uid);
	peer->mtu = body->mtu;
	peer->ipv6 = body->ipv6;
	peer->behind_nat = body->behind_nat;
	peer->facts = body->facts;
}

static void show_self(struct status_ctx *ctx, struct status_peer *peer)
{
	struct member_body body;

	gossip_own_body(ctx->member, &body);
	show_body(&body, peer);
	peer->incarnation = ctx->gossip->incarnation;
	peer->state = ctx->session->state == SESSION_LEFT ? LIVENESS_LEFT : LIVENESS_SELF;
	peer->conn = PEER_CONN_SELF;
}

static void show_liveness(struct status_ctx *ctx, const struct member *member,
			  struct status_peer *peer)
{
	const struct peer_row *helper =
		nat_separates(ctx->route, &member->uid)
			? NULL
			: failure_detector_path_fault(ctx->member, &member->uid);
	bool other_family = ctx->node->underlay.have && member->vtep_len &&
			    member->vtep_len != ctx->node->underlay_len;

	peer->state = suspicions_liveness(ctx->member, member, ctx->out->now);
	if (suspicions_presence(ctx->member, &member->uid) == LIVENESS_REMOVED)
		peer->state = LIVENESS_REMOVED;
	peer->since_ms = (uint64_t)instant_diff_ms(ctx->out->now, member->since);
	peer->tcp_blocked = helper && !member->suspicion && !other_family;
	if (member->suspicion)
		peer->why = out_text(ctx->out, "%s could not reach its agent; its routes stay",
				     ledger_member(ctx->view, &member->suspicion->reporter)->name);
	else if (other_family)
		peer->why = out_text(ctx->out, "other family: its underlay is %s, this node's %s",
				     ip_family_name(member->vtep_len),
				     ip_family_name(ctx->node->underlay_len));
	else if (helper)
		peer->why = out_text(ctx->out,
				     "path fault: this node cannot reach its agent, but %s can; "
				     "check TCP %u between the two nodes",
				     helper->name, ctx->settings->port);
}

static void show_path(const struct status_ctx *ctx, const struct path *path,
		      struct status_peer *peer)
{
	if (!path || path->state == PATH_UNKNOWN)
		return;
	peer->path = path_code(path);
	peer->path_since_ms = (uint64_t)instant_diff_ms(ctx->out->now, path->since);
	if (path->state == PATH_UNREACHABLE || path->state == PATH_SILENT)
		return;
	peer->loss_percent = path_loss_percent(&path->loss);
	peer->rtt_us = path->rtt_us;
	peer->path_mtu = path->mtu ? path->mtu : path->full;
}

static void show_native(struct status_ctx *ctx, const struct member_body *body,
			struct status_peer *peer)
{
	const struct native_routing_peer *native =
		native_routing_find(ctx->native_routing, &peer->uid);

	peer->native = native && native->on;
	if (!ctx->settings->native_routing || peer->native || *peer->why ||
	    wg_transport_to(ctx->route, &peer->uid) != TRANSPORT_TUNNEL)
		return;
	if (native)
		peer->why = "no native route yet: it needs answers without the tunnel; rp_filter=1 "
			    "or a cloud's address check drops them";
	else if (mac_is_zero(&body->nic))
		peer->why = "no native route: it has --native-routing=off, NAT or no Ethernet";
}

static void show_member(struct status_ctx *ctx, const struct member *member,
			struct status_peer *peer)
{
	const struct conn *up = conns_up_with(ctx->conns, &member->uid);
	struct member_body body;

	gossip_body(ctx->member, member, &body);
	if (!node_owns_address(ctx->node, &member->uid, body.node_ip))
		body.node_ip = 0;
	show_body(&body, peer);
	peer->incarnation = member->incarnation;
	peer->conn = !up ? PEER_CONN_NONE : up->dialled ? PEER_CONN_DIALLED : PEER_CONN_ACCEPTED;
	if (!up && !nat_separates(ctx->route, &member->uid) &&
	    conns_count(ctx->conns, CONN_UP, true) < CONN_DIALLED_WANTED)
		peer->why = "no connection: retrying every few seconds; its routes stay";
	peer->clock_known = up && up->clock_known;
	peer->clock_ahead_s = peer->clock_known ? up->clock_ahead_s : 0;
	show_liveness(ctx, member, peer);
	show_native(ctx, &body, peer);
	peer->relay = relay_name_to(ctx->route, &member->uid);
	show_path(ctx, paths_find(ctx->paths, &member->uid), peer);
}

static struct status_peer peer_of(struct status_ctx *ctx, const struct uid *uid, const char *name)
{
	const struct member *member = members_by_uid(ctx->members, uid);
	struct status_peer peer = {
		.uid = *uid,
		.name = name,
		.why = "",
		.since_ms = (uint64_t)instant_diff_ms(ctx->out->now, ctx->node->started_at),
	};

	if (uid_eq(uid, &ctx->settings->uid)) {
		show_self(ctx, &peer);
	} else if (member) {
		show_member(ctx, member, &peer);
		report_pair(ctx, &peer);
	} else if (ledger_member(ctx->view, uid)) {
		peer.state = LIVENESS_UNHEARD;
		peer.why = "in the ledger, but no peer has mentioned it since this agent started";
		report_pair(ctx, &peer);
	} else {
		peer.state = LIVENESS_LEFT;
		peer.since_ms = (uint64_t)instant_diff_ms(
			ctx->out->now,
			failure_detector_left_at(ctx->member, ledger_peer_by_uid(ctx->view, uid)));
	}
	return peer;
}

/* Counts the owned blocks of each ledger row. Adjacent blocks mostly have the same owner, so the
 * last lookup is reused. */
static uint32_t *count_blocks_of_rows(struct status_ctx *ctx)
{
	uint32_t *counts = out_alloc(ctx->out, (ctx->view->n_peers + 1) * sizeof(*counts));
	const struct peer_row *row = NULL;

	for (uint32_t block = 0; block < ctx->view->n_blocks; block++) {
		const struct block_row *of = &ctx->view->blocks[block];

		if (of->state != BLOCK_OWNED)
			continue;
		if (!row || !uid_eq(&row->uid, &of->owner))
			row = ledger_peer_by_uid(ctx->view, &of->owner);
		if (row)
			counts[row - ctx->view->peers]++;
	}
	return counts;
}

void report_peers(struct status_ctx *ctx, struct status_report *report)
{
	const struct ledger *view = ctx->view;
	struct status_peer *peers = out_alloc(ctx->out, (view->n_peers + 1) * sizeof(*peers));
	const uint32_t *counts = count_blocks_of_rows(ctx);

	for (size_t i = 0; i < view->n_peers; i++) {
		peers[i] = peer_of(ctx, &view->peers[i].uid, view->peers[i].name);
		peers[i].epoch = view->peers[i].epoch;
		peers[i].n_blocks = counts[i];
	}
	report->n_peers = view->n_peers;
	if (!ledger_peer_by_uid(view, &ctx->settings->uid))
		peers[report->n_peers++] = peer_of(ctx, &ctx->settings->uid, ctx->settings->name);
	report->peers = peers;
}
