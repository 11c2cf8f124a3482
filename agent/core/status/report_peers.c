/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the table for `weftctl peers`, with one row for each node. */
#include "core/status/private.h"

static void add_fact(struct status_ctx *ctx, Weft__Local__Peer *peer, const char *name,
		     const char *value)
{
	Weft__Local__Fact *fact = peer->facts[peer->n_facts++] = OUT_NEW(ctx->out, fact);

	fact->name = name;
	fact->value = out_text(ctx->out, "%s", value);
}

/* Lists a node's agent and kernel versions. For a node that we have not heard from, the fields are
 * present but empty. */
static void show_facts(struct status_ctx *ctx, const struct facts *facts, Weft__Local__Peer *peer)
{
	enum { FACTS = 2 };

	peer->facts = out_list(ctx->out, FACTS);
	add_fact(ctx, peer, "agent_version", facts->agent_version);
	add_fact(ctx, peer, "kernel_version", facts->kernel_version);
	assert(peer->n_facts == FACTS);
}

static void show_body(struct status_ctx *ctx, const struct uid *uid, const struct member_body *body,
		      Weft__Local__Peer *peer)
{
	peer->endpoint = report_text_endpoint(ctx, &body->control);
	peer->underlay = report_text_ip(ctx, body->vtep_ip);
	peer->overlay_ip = report_text_ip4(ctx, body->overlay_ip);
	peer->vtep_mac = report_text_mac(ctx, uid_mac(uid));
	peer->mtu = body->mtu;
	peer->ipv6 = body->ipv6;
	peer->behind_nat = body->behind_nat;
	show_facts(ctx, &body->facts, peer);
}

static void show_self(struct status_ctx *ctx, Weft__Local__Peer *peer)
{
	struct member_body body;

	gossip_own_body(ctx->member, &body);
	show_body(ctx, &ctx->settings->uid, &body, peer);
	peer->incarnation = ctx->member->gossip.incarnation;
	peer->state = ctx->ipam->session.state == SESSION_LEFT ? LIVENESS_LEFT : LIVENESS_SELF;
	peer->connection = PEER_CONN_SELF;
}

static void show_liveness(struct status_ctx *ctx, const struct member *member,
			  Weft__Local__Peer *peer)
{
	const struct peer_row *helper =
		paths_are_apart(ctx->route, &member->uid)
			? NULL
			: failure_detector_path_fault(ctx->member, &member->uid);
	bool other_family = paths_lack_family(ctx->route, member);

	peer->state = suspicions_liveness(ctx->member, member, ctx->out->now);
	if (suspicions_presence(ctx->member, &member->uid) == LIVENESS_REMOVED)
		peer->state = LIVENESS_REMOVED;
	peer->since_ms = (uint64_t)instant_diff_ms(ctx->out->now, member->since);
	peer->tcp_blocked = helper && !member->suspicion;
	if (member->suspicion)
		peer->why = out_text(ctx->out, "%s could not reach its agent; its routes stay",
				     ledger_member(ctx->view, &member->suspicion->reporter)->name);
	else if (other_family)
		peer->why = out_text(ctx->out,
				     "different address family: its underlay is %s, this node's %s",
				     ip_family_name(member->vtep_len),
				     ip_family_name(ctx->node->underlay_len));
	else if (helper)
		peer->why = out_text(ctx->out,
				     "path fault: this node cannot reach its agent, but %s can; "
				     "check TCP %u between the two nodes",
				     helper->name, ctx->settings->port);
}

static void show_path(const struct status_ctx *ctx, const struct path_verdict *path,
		      Weft__Local__Peer *peer)
{
	if (!path || path->state == PATH_UNKNOWN)
		return;
	peer->path = path_code(path);
	peer->path_since_ms = (uint64_t)instant_diff_ms(ctx->out->now, path->since);
	if (path->state == PATH_UNREACHABLE || path->state == PATH_SILENT)
		return;
	peer->loss_percent = path->loss_percent;
	peer->rtt_us = path->rtt_us;
	peer->path_mtu = path->size;
}

static void show_native(struct status_ctx *ctx, const struct uid *uid,
			const struct member_body *body, Weft__Local__Peer *peer)
{
	const struct peer *probed = peers_find(&ctx->route->peers, uid);

	peer->native = probed && probed->chosen == SLOT_NATIVE;
	if (!ctx->settings->native_routing || peer->native)
		return;
	if (*peer->why || wg_transport_to(ctx->route, uid) != TRANSPORT_TUNNEL)
		return;
	if (probed && probed->paths[SLOT_NATIVE].kind)
		peer->why = "no native route yet: probes must first pass without the tunnel; "
			    "rp_filter=1 or a cloud's source address check may be dropping them";
	else if (mac_is_zero(&body->nic))
		peer->why = "no native route: it has --native-routing=off, NAT or no Ethernet";
}

static void show_member(struct status_ctx *ctx, const struct member *member,
			Weft__Local__Peer *peer)
{
	const struct conn *up = conns_up_with(&ctx->member->conns, &member->uid);
	struct member_body body;

	gossip_body(ctx->member, member, &body);
	if (!node_owns_address(ctx->node, &member->uid, body.overlay_ip))
		body.overlay_ip = 0;
	show_body(ctx, &member->uid, &body, peer);
	peer->incarnation = member->incarnation;
	peer->connection = !up           ? PEER_CONN_NONE
			   : up->dialled ? PEER_CONN_DIALLED
					 : PEER_CONN_ACCEPTED;
	if (!up && !paths_are_apart(ctx->route, &member->uid) &&
	    conns_count(&ctx->member->conns, CONN_UP, true) < CONN_DIALLED_WANTED)
		peer->why = "no connection: retrying every few seconds; its routes stay";
	peer->clock_known = up && up->clock_known;
	peer->clock_ahead_s = peer->clock_known ? up->clock_ahead_s : 0;
	show_liveness(ctx, member, peer);
	show_native(ctx, &member->uid, &body, peer);
	peer->relay = relay_name_to(ctx->route, &member->uid) ?: "";
	show_path(ctx, verdict_find(ctx->route, &member->uid), peer);
}

static Weft__Local__Peer *peer_of(struct status_ctx *ctx, const struct uid *uid, const char *name)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	Weft__Local__Peer *peer = OUT_NEW(ctx->out, peer);

	peer->name = name;
	peer->uid = out_bytes(ctx->out, uid, sizeof(*uid));
	peer->since_ms = (uint64_t)instant_diff_ms(ctx->out->now, ctx->node->started_at);
	if (uid_eq(uid, &ctx->settings->uid)) {
		show_self(ctx, peer);
	} else if (member) {
		show_member(ctx, member, peer);
		report_pairs_of_peer(ctx, uid, peer);
	} else if (ledger_member(ctx->view, uid)) {
		peer->state = LIVENESS_UNHEARD;
		peer->why = "in the ledger, but no peer has mentioned it since this agent started";
		report_pairs_of_peer(ctx, uid, peer);
	} else {
		peer->state = LIVENESS_LEFT;
		peer->since_ms = (uint64_t)instant_diff_ms(
			ctx->out->now,
			failure_detector_left_at(ctx->member, ledger_peer_by_uid(ctx->view, uid)));
	}
	if (!peer->facts) {
		peer->vtep_mac = report_text_mac(ctx, (struct mac){ 0 });
		show_facts(ctx, &(struct facts){ 0 }, peer);
	}
	return peer;
}

/* Counts the blocks that each node in the ledger owns. Adjacent blocks mostly have the same owner,
 * so the last lookup is reused. */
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

void report_peers(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct ledger *view = ctx->view;
	Weft__Local__Peer **peers = out_list(ctx->out, view->n_peers + 1);
	const uint32_t *counts = count_blocks_of_rows(ctx);

	for (size_t i = 0; i < view->n_peers; i++) {
		peers[i] = peer_of(ctx, &view->peers[i].uid, view->peers[i].name);
		peers[i]->epoch = view->peers[i].epoch;
		peers[i]->manager = managers_include(&view->config, &view->peers[i].uid);
		if (tokens_find(&view->config, view->peers[i].token))
			peers[i]->token = out_text(ctx->out, "%08x", view->peers[i].token);
		peers[i]->blocks = counts[i];
	}
	report->n_peers = view->n_peers;
	if (!ledger_peer_by_uid(view, &ctx->settings->uid))
		peers[report->n_peers++] = peer_of(ctx, &ctx->settings->uid, ctx->settings->name);
	report->peers = peers;
}
