/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects the faults of paths and of other nodes from our probes and from the member records. A
 * record describes only its own node's paths, so a report that n3 receives nothing comes from n3
 * itself.
 *
 * A "symptom" is a fault on the path from one node to another. Symptoms that share a node are
 * grouped into one message. A fault is "unconfirmed" if only other nodes report it.
 */
#include "core/status/private.h"

enum { FAULTS_SHOWN = 8, SYMPTOMS_MAX = 256 };

/* A fault of one path. The names point into the ledger, so `==` compares them. */
struct symptom {
	const char *from, *to;
	/* The reporting node, or NULL if we or several nodes report the fault. */
	const char *witness;
	enum fault_code
		code; /* set to FAULT_NONE once the symptom has been merged into a message */
	uint32_t minute;
	uint16_t mtu;
	uint32_t loss_percent;
	bool ours, both_ways, no_tcp;
};

struct fault_list {
	struct status_ctx *ctx;
	Weft__Local__Status *report;
	struct fault_draft *faults;
	size_t n, n_symptoms;
	struct symptom *symptoms;
	size_t n_deaf, n_mute;
	bool added_all_unreachable;
	bool unconfirmed; /* whether the faults now being added are unconfirmed */
	/* For each entry of `faults`, whether only other nodes report it. */
	bool is_unconfirmed[FAULTS_SHOWN];
};

/* When the list is full, our own measurements replace unconfirmed reports, so that lying peers
 * cannot hide a real fault. */
static void add_fault(struct fault_list *found, struct fault_draft fault)
{
	uint64_t now_s = (uint64_t)found->ctx->out->minute * 60;
	size_t at = found->n;

	if (fault.since_s > now_s)
		fault.since_s = now_s;
	if (at < FAULTS_SHOWN) {
		found->n++;
	} else {
		found->report->more_faults = true;
		while (at > 0 && !found->is_unconfirmed[at - 1])
			at--;
		if (found->unconfirmed || at-- == 0)
			return;
	}
	found->faults[at] = fault;
	found->is_unconfirmed[at] = found->unconfirmed;
}

/* ---- faults that a node reports about itself */

/* Adds a root cause from another node's record. The record has neither the evidence nor the fix, so
 * the hint usually sends the user to that node. */
static void add_cause(struct fault_list *found, const char *finder, const struct path_fault *cause)
{
	struct status_ctx *ctx = found->ctx;
	bool of_peer = !uid_is_zero(&cause->peer);
	bool is_promise = cause->cause >= FAULT_BREAKS_NAMES && cause->cause <= FAULT_BREAKS_PORT;
	struct fault_draft fault = {
		.code = cause->cause,
		.node = of_peer ? node_name_of(ctx->node, &cause->peer) : finder,
		.witness = of_peer ? finder : NULL,
		.next = (of_peer && !is_promise) || cause->cause == FAULT_NO_FILES
				? NULL
				: out_text(ctx->out, "run 'weftctl status' on %s", finder),
		.check = is_promise ? out_text(ctx->out, "run 'weftctl doctor' on %s", finder)
				    : NULL,
		.since_s = (uint64_t)cause->minute * 60,
	};

	/* A record can contain any fault code, so we filter them. A node may blame a peer only for
	 * what it can see from outside, such as a duplicate name or a traced packet.
	 * About itself it may report faults, but not warnings. */
	if (is_promise && ctx->promise.code &&
	    strcmp(fault.node, node_name_of(ctx->node, &ctx->promise.node)) == 0)
		return; /* our own finding is probably of the same cause, and says more */
	if (of_peer ? is_promise ||
			      (fault.code >= FAULT_NAME_IN_USE && fault.code <= FAULT_WRONG_SECRET)
		    : fault_row(fault.code)->level <= IS_ABSENCE)
		add_fault(found, fault);
}

static uint8_t unreachable_from_all(const struct status_ctx *ctx, const struct member *member)
{
	if (uid_eq(&member->uid, &ctx->settings->uid))
		return ctx->route->faults.unreachable_from_all;
	return member->suspicion ? 0 : member->unreachable_from_all;
}

static void add_node_fault(struct fault_list *found, const char *name, uint8_t unreachable,
			   uint32_t minute)
{
	struct status_ctx *ctx = found->ctx;
	struct fault_draft fault = { .node = name, .since_s = (uint64_t)minute * 60 };
	size_t n = ctx->member->members.n;
	/* If no other node can receive, the one healthy node seems unable to send. Likewise, it
	 * seems unable to receive if no other node can send. Do not blame that node. */
	bool only_seems_deaf = unreachable == UNREACHABLE_IN && found->n_mute == n - 1;
	bool only_seems_mute = unreachable == UNREACHABLE_OUT && found->n_deaf == n - 1;

	if (!unreachable || only_seems_deaf || only_seems_mute)
		return;
	if (found->n_deaf == n) {
		if (found->added_all_unreachable)
			return;
		found->added_all_unreachable = true;
		fault.code = FAULT_ALL_UNREACHABLE;
		fault.node = NULL;
	} else if (unreachable == UNREACHABLE_IN) {
		fault.code = FAULT_DEAF;
		fault.to = name;
	} else if (unreachable == UNREACHABLE_OUT) {
		fault.code = FAULT_MUTE;
		fault.from = name;
	} else {
		fault.code = FAULT_CUT_OFF;
		fault.to = name;
	}
	add_fault(found, fault);
}

/* ---- faults on the path between two nodes, and how they are grouped */

static void add_symptom(struct fault_list *found, struct symptom symptom)
{
	for (size_t i = 0; i < found->n_symptoms; i++) {
		struct symptom *known = &found->symptoms[i];
		bool same = known->from == symptom.from && known->to == symptom.to;
		bool reverse = known->from == symptom.to && known->to == symptom.from;
		bool same_pair = same || reverse;

		if (!same_pair || known->code != symptom.code || symptom.mtu)
			continue;
		known->witness = known->witness == symptom.witness ? symptom.witness : NULL;
		if (reverse)
			known->both_ways = true;
		known->loss_percent = (known->loss_percent + symptom.loss_percent) / 2;
		return;
	}
	if (found->n_symptoms < SYMPTOMS_MAX)
		found->symptoms[found->n_symptoms++] = symptom;
	else
		found->report->more_faults = true;
}

static void add_path_fault(struct fault_list *found, const struct member *origin,
			   const struct path_fault *fault)
{
	const struct status_ctx *ctx = found->ctx;
	const struct member *peer = members_by_uid(&ctx->member->members, &fault->peer);
	bool ours = uid_eq(&origin->uid, &ctx->settings->uid);
	const char *name = node_name_of(ctx->node, &origin->uid);
	struct symptom out = { .from = name,
			       .witness = ours ? NULL : name,
			       .minute = fault->minute,
			       .ours = ours,
			       .code = FAULT_UNREACHABLE,
			       .no_tcp = fault->no_tcp };
	struct symptom in = out;
	uint8_t near = unreachable_from_all(ctx, origin), far;

	/* Probes are answered by the peer's agent. If the peer is suspected, its agent may simply
	 * be stopped while its kernel still forwards, so the lost probes do not prove a fault. */
	if (!peer || peer->suspicion || peer == origin)
		return;
	far = unreachable_from_all(ctx, peer);
	in.from = out.to = node_name_of(ctx->node, &peer->uid);
	in.to = name;
	if (fault->unreachable & UNREACHABLE_IN && !(near & UNREACHABLE_IN) &&
	    !(far & UNREACHABLE_OUT))
		add_symptom(found, in);
	if (!fault->unreachable) {
		out.code = fault->mtu      ? FAULT_SMALL_PACKETS
			   : fault->no_tcp ? FAULT_TCP_LOST
					   : FAULT_PACKET_LOSS;
		out.loss_percent = fault->loss_percent;
		out.mtu = fault->mtu;
	}
	if (fault->unreachable != UNREACHABLE_IN && !(near & UNREACHABLE_OUT) &&
	    !(far & UNREACHABLE_IN))
		add_symptom(found, out);
}

/* The symptoms of one kind that end at the same node (`inward`), or begin there. */
struct group {
	const struct symptom *first;
	bool inward;
};

/* Returns the far end of the symptom's path if it belongs to the group, or NULL. For packet loss
 * and TCP failures the symptom's direction is ignored. The two directions are detected at different
 * times, and one fault would otherwise be split over several messages. */
static const char *peer_in_group(struct group group, const struct symptom *symptom)
{
	const char *node = group.inward ? group.first->to : group.first->from;
	bool partial = symptom->code == FAULT_PACKET_LOSS || symptom->code == FAULT_TCP_LOST;
	bool any_way = partial || symptom->both_ways;

	if (symptom->code != group.first->code ||
	    (!partial && symptom->both_ways != group.first->both_ways))
		return NULL;
	if (symptom->to == node && (any_way || group.inward))
		return symptom->from;
	return symptom->from == node && (any_way || !group.inward) ? symptom->to : NULL;
}

/* Returns the group with the most symptoms. Groups that start with one of our own measurements take
 * priority. In a tie, the receiving node is blamed. */
static struct group largest_group(const struct fault_list *found)
{
	struct group largest = { 0 };
	size_t most = 0;

	for (size_t i = 0; i < 2 * found->n_symptoms; i++) {
		struct group group = { &found->symptoms[i / 2], i % 2 == 0 };
		size_t n = group.first->ours ? SYMPTOMS_MAX : 0;

		if (group.first->code == FAULT_NONE)
			continue;
		for (size_t j = 0; j < found->n_symptoms; j++)
			n += peer_in_group(group, &found->symptoms[j]) != NULL;
		if (n > most) {
			most = n;
			largest = group;
		}
	}
	return largest;
}

/* Merges the group into one symptom, from or to the shared node, whose other end is a list of
 * names. The original symptoms are marked as reported. */
static struct symptom merge_group(struct fault_list *found, struct group group)
{
	struct out *out = found->ctx->out;
	struct symptom first = *group.first, sum = first;
	const char *names[3] = { "", "", "" }, **list = group.inward ? &sum.from : &sum.to;
	size_t n = 0, percents = 0;

	group.first = &first;
	for (size_t i = 0; i < found->n_symptoms; i++) {
		struct symptom *symptom = &found->symptoms[i];
		const char *peer = peer_in_group(group, symptom);

		if (!peer)
			continue;
		if (n++ < 3)
			names[n - 1] = peer;
		sum.minute = symptom->minute < sum.minute ? symptom->minute : sum.minute;
		sum.mtu = symptom->mtu < sum.mtu ? symptom->mtu : sum.mtu;
		sum.witness = symptom->witness == sum.witness ? sum.witness : NULL;
		if (symptom->both_ways || (peer == symptom->from) != group.inward)
			sum.both_ways = true;
		percents += symptom->loss_percent;
		sum.loss_percent = (uint32_t)(percents / n);
		symptom->code = FAULT_NONE;
	}
	if (n == 2)
		*list = out_text(out, "%s and %s", names[0], names[1]);
	else if (n == 3)
		*list = out_text(out, "%s, %s and %s", names[0], names[1], names[2]);
	else if (n > 3)
		*list = out_text(out, "%s, %s and %zu others", names[0], names[1], n - 2);
	return sum;
}

static bool is_behind_nat(const struct status_ctx *ctx, const char *name)
{
	const struct peer_row *row = ledger_peer(ctx->view, name);
	const struct member *member = row ? members_by_uid(&ctx->member->members, &row->uid) : NULL;

	return member && member->behind_nat;
}

static void add_group(struct fault_list *found, struct group group)
{
	struct status_ctx *ctx = found->ctx;
	struct out *out = ctx->out;
	struct symptom sum = merge_group(found, group);
	const char *node = group.inward ? sum.to : sum.from;
	const char *others = group.inward ? sum.from : sum.to;
	const char *where = sum.both_ways ? out_text(out, "between %s and %s", node, others)
					  : out_text(out, "from %s to %s", sum.from, sum.to);
	struct fault_draft fault = { .code = sum.code,
				     .peer = others,
				     .node = node,
				     .witness = sum.witness,
				     .since_s = (uint64_t)sum.minute * 60 };
	uint32_t carried = sum.mtu + ctx->node->underlay.mtu - node_pod_mtu(&ctx->node->underlay);

	found->unconfirmed = !sum.ours;
	/* If `from` and `to` are set, the status suggests running `weftctl trace` between them. We
	 * set them only if all packets are lost, because on a path that loses just some, the traced
	 * packet may get through. */
	if (sum.code == FAULT_UNREACHABLE) {
		fault.from = group.first->from;
		fault.to = group.first->to;
		if (is_behind_nat(ctx, fault.from) && is_behind_nat(ctx, fault.to))
			fault.next = "both are behind NAT, so they need a public node with "
				     "WEFT_BE_RELAY=on";
	}
	if (sum.code == FAULT_SMALL_PACKETS) {
		fault.what = out_text(out, "packets above %u bytes from %s do not reach %s",
				      sum.mtu, sum.from, sum.to);
		fault.detail = out_text(out, "%u", carried);
	} else if (sum.code == FAULT_PACKET_LOSS) {
		fault.what =
			out_text(out, "%u%% of the packets %s are lost", sum.loss_percent, where);
	} else if (sum.code == FAULT_TCP_LOST) {
		fault.detail = out_text(out, "%u", probe_port_beside(ctx->settings->vxlan_port));
	} else if (sum.both_ways) {
		fault.what = out_text(out, "%s cannot exchange packets with %s", node, others);
		fault.detail = sum.no_tcp
				       ? out_text(out, "and TCP %u %s", ctx->settings->port, where)
				       : where;
	} else {
		fault.what = out_text(out, "%s %s %s", node,
				      group.inward ? "receives no packets from" : "cannot reach",
				      others);
		fault.detail = where;
	}
	add_fault(found, fault);
}

/* ---- reading our own probe results and the member records */

static void add_own_paths(struct fault_list *found)
{
	const struct status_ctx *ctx = found->ctx;
	const struct member *self = members_by_uid(&ctx->member->members, &ctx->settings->uid);
	const struct path_faults *own = &ctx->route->faults;

	if (!self)
		return;
	add_node_fault(found, node_name_of(ctx->node, &self->uid), own->unreachable_from_all,
		       own->unreachable_minute);
	for (size_t i = 0; i < ctx->route->peers.n; i++) {
		const struct peer *peer = ctx->route->peers.items[i];
		struct path_fault fault = path_fault_of(peer);

		if (peer->verdict.is_faulty)
			add_path_fault(found, self, &fault);
	}
}

static void add_record(struct fault_list *found, const struct member *member)
{
	const char *name = node_name_of(found->ctx->node, &member->uid);
	const struct path_verdict *path = verdict_find(found->ctx->route, &member->uid);
	struct path_fault cause = { 0 };
	struct member_body body;
	SCOPED_ARENA(arena);
	uint32_t minute = 0;

	gossip_whole_body(found->ctx->member, member, &arena, &body);
	for (size_t i = 0; i < body.n_faults; i++)
		if (body.faults[i].cause)
			cause = body.faults[i];
		else if (uid_is_zero(&body.faults[i].peer))
			minute = body.faults[i].minute;
		else
			add_path_fault(found, member, &body.faults[i]);
	/* The peer's report counts as confirmed if our own path to it is unreachable. */
	found->unconfirmed = !path || path->state != PATH_UNREACHABLE;
	if (found->unconfirmed && found->report->more_faults && found->n == FAULTS_SHOWN)
		return;
	if (cause.cause)
		add_cause(found, name, &cause);
	add_node_fault(found, name, member->unreachable_from_all, minute);
}

void report_faults(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct members *members = &ctx->member->members;
	struct fault_list found = {
		.ctx = ctx,
		.report = report,
		.faults = out_alloc(ctx->out, FAULTS_SHOWN * sizeof(struct fault_draft)),
		.symptoms = out_alloc(ctx->out, SYMPTOMS_MAX * sizeof(struct symptom)),
	};

	for (size_t i = 0; i < members->n; i++) {
		uint8_t unreachable = unreachable_from_all(ctx, members->slots[i]);

		found.n_deaf += (unreachable & UNREACHABLE_IN) != 0;
		found.n_mute += (unreachable & UNREACHABLE_OUT) != 0;
	}
	add_own_paths(&found);
	for (size_t i = 0; i < members->n; i++) {
		const struct member *member = members->slots[members->ring[i]];

		if (member->has_faults && !member->suspicion &&
		    !uid_eq(&member->uid, &ctx->settings->uid))
			add_record(&found, member);
	}
	for (size_t i = 0; i <= FAULTS_SHOWN; i++) {
		struct group group = largest_group(&found);

		if (!group.first)
			break;
		add_group(&found, group);
	}
	for (size_t i = 0; i < found.n; i++)
		report_add(ctx, report, found.faults[i]);
}
