/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of `weftctl peers`. */
#include <stdlib.h>

#include "core/api/status.h"
#include "core/node/node.h"
#include "core/status/report.h"

static void show_body(const struct member_body *body, struct status_peer *peer)
{
	peer->endpoint = body->control;
	peer->vtep_ip = body->vtep_ip;
	peer->node_ip = body->node_ip;
	peer->vtep_mac = uid_mac(&peer->uid);
	peer->mtu = body->mtu;
	peer->ipv6 = body->ipv6;
	peer->facts = body->facts;
}

static void show_self(struct core *core, struct status_peer *peer)
{
	struct member_body body;

	gossip_own_body(core, &body);
	show_body(&body, peer);
	peer->incarnation = core->gossip.incarnation;
	peer->state = core->session.state == SESSION_LEFT ? LIVENESS_LEFT : LIVENESS_SELF;
	peer->link = PEER_CONN_SELF;
}

static void show_liveness(struct core *core, const struct member *member, struct status_peer *peer)
{
	const struct peer_row *helper = detector_path_fault(core, &member->uid);
	bool other_family = core->underlay.have && member->vtep_len &&
			    member->vtep_len != core->underlay_len;

	peer->state = accusations_liveness(core, member, core->out.now);
	peer->since_ms = (uint64_t)instant_diff_ms(core->out.now, member->since);
	peer->tcp_blocked = helper && !member->accusation && !other_family;
	if (member->accusation)
		peer->why = out_text(&core->out, "%s could not reach its agent; its routes stay",
				     gossip_row(core, &member->accusation->accuser)->name);
	else if (other_family)
		peer->why = out_text(&core->out, "other family: its underlay is %s, this node's %s",
				     ip_family_name(member->vtep_len),
				     ip_family_name(core->underlay_len));
	else if (helper)
		peer->why = out_text(&core->out,
				     "path fault: this node cannot reach its agent, but %s can; "
				     "check TCP %u between the two nodes",
				     helper->name, core->settings.port);
}

static void show_path(const struct core *core, const struct path *path, struct status_peer *peer)
{
	if (!path || path->state == PATH_UNKNOWN)
		return;
	peer->path = path_code(path);
	peer->path_since_ms = (uint64_t)instant_diff_ms(core->out.now, path->since);
	if (path->state == PATH_TORN || path->state == PATH_SILENT)
		return;
	peer->rtt_us = path->rtt_us;
	peer->path_mtu = path->mtu ? path->mtu : path->full;
}

static void show_direct(struct core *core, const struct member_body *body, struct status_peer *peer)
{
	const struct direct_peer *direct = direct_find(&core->direct, &peer->uid);

	peer->direct = direct && direct->on;
	if (!core->settings.direct || peer->direct || *peer->why ||
	    lanes_lane_to(core, &peer->uid) != LANE_TUNNEL)
		return;
	if (direct)
		peer->why = "no direct route yet: it needs answers without the tunnel; rp_filter=1 "
			    "or a cloud's address check drops them";
	else if (mac_is_zero(&body->card))
		peer->why = "no direct route: it has --direct=never, NAT or no Ethernet";
}

static void show_member(struct core *core, const struct member *member, struct status_peer *peer)
{
	const struct link *up = links_up_with(&core->links, &member->uid);
	struct member_body body;

	gossip_body(core, member, &body);
	if (!core_owns_address(core, &member->uid, body.node_ip))
		body.node_ip = 0;
	show_body(&body, peer);
	peer->incarnation = member->incarnation;
	peer->link = !up ? PEER_CONN_NONE : up->dialled ? PEER_CONN_DIALLED : PEER_CONN_ACCEPTED;
	if (!up && links_count(&core->links, LINK_UP, true) < LINK_DIALLED_WANTED)
		peer->why = "no link: retrying every few seconds; its routes stay";
	peer->clock_known = up && up->clock_known;
	peer->clock_ahead_s = peer->clock_known ? up->clock_ahead_s : 0;
	show_liveness(core, member, peer);
	show_direct(core, &body, peer);
	show_path(core, paths_find(&core->paths, &member->uid), peer);
}

static struct status_peer peer_of(struct core *core, const struct uid *uid, const char *name)
{
	const struct member *member = members_by_uid(&core->members, uid);
	struct status_peer peer = {
		.uid = *uid,
		.name = name,
		.why = "",
		.since_ms = (uint64_t)instant_diff_ms(core->out.now, core->started_at),
	};

	if (uid_eq(uid, &core->settings.uid)) {
		show_self(core, &peer);
	} else if (member) {
		show_member(core, member, &peer);
		report_pair(core, &peer);
	} else if (gossip_row(core, uid)) {
		peer.state = LIVENESS_UNHEARD;
		peer.why = "in the ledger, but no peer has mentioned it since this agent started";
		report_pair(core, &peer);
	} else {
		peer.state = LIVENESS_LEFT;
		peer.since_ms = (uint64_t)instant_diff_ms(
			core->out.now,
			detector_left_at(core, ledger_peer_by_uid(&core->view, uid)));
	}
	return peer;
}

/* Owned blocks by row of the ledger; one walk, and neighbours mostly have one owner. */
static uint32_t *count_blocks_of_rows(struct core *core)
{
	uint32_t *counts = out_alloc(&core->out, (core->view.n_peers + 1) * sizeof(*counts));
	const struct peer_row *row = NULL;

	for (uint32_t block = 0; block < core->view.n_blocks; block++) {
		const struct block_row *of = &core->view.blocks[block];

		if (of->state != BLOCK_OWNED)
			continue;
		if (!row || !uid_eq(&row->uid, &of->owner))
			row = ledger_peer_by_uid(&core->view, &of->owner);
		if (row)
			counts[row - core->view.peers]++;
	}
	return counts;
}

static int underlay_cmp(const void *a, const void *b)
{
	const struct status_peer *left = *(struct status_peer *const *)a;
	const struct status_peer *right = *(struct status_peer *const *)b;
	int order = ip_cmp(&left->vtep_ip, &right->vtep_ip);

	return order ? order : uid_cmp(&left->uid, &right->uid);
}

/* No node can tell which of them is right, so all keep their entries (protocol.md 2.7). */
static void flag_shared_addresses(struct core *core, struct status_peer *peers, size_t n)
{
	struct status_peer **sorted = out_alloc(&core->out, n * sizeof(struct status_peer *));

	for (size_t i = 0; i < n; i++)
		sorted[i] = &peers[i];
	qsort(sorted, n, sizeof(struct status_peer *), underlay_cmp);
	for (size_t i = 0; i < n; i++) {
		struct status_peer *peer = sorted[i];
		size_t other = i > 0 && ip_eq(&sorted[i - 1]->vtep_ip, &peer->vtep_ip) ? i - 1
										       : i + 1;

		if (peer->vtep_ip.len && other < n &&
		    ip_eq(&sorted[other]->vtep_ip, &peer->vtep_ip))
			peer->why = out_text(&core->out, "%s names the same address%s%s",
					     sorted[other]->name, *peer->why ? "; " : "",
					     peer->why);
	}
}

void report_peers(struct core *core, struct status_report *report)
{
	const struct ledger *view = &core->view;
	struct status_peer *peers = out_alloc(&core->out, (view->n_peers + 1) * sizeof(*peers));
	const uint32_t *counts = count_blocks_of_rows(core);

	for (size_t i = 0; i < view->n_peers; i++) {
		peers[i] = peer_of(core, &view->peers[i].uid, view->peers[i].name);
		peers[i].epoch = view->peers[i].epoch;
		peers[i].n_blocks = counts[i];
	}
	report->n_peers = view->n_peers;
	if (!ledger_peer_by_uid(view, &core->settings.uid))
		peers[report->n_peers++] = peer_of(core, &core->settings.uid, core->settings.name);
	flag_shared_addresses(core, peers, report->n_peers);
	report->peers = peers;
}
