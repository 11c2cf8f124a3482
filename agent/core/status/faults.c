/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the faults that `weftctl status` shows, those of this node first. The sources are our own
 * kernel and probes, and the faults in the members' gossip records. A record describes only its own
 * node's paths. So a claim such as "n3 does not hear the others" always comes from n3 itself.
 */
#include "core/status/private.h"

#include <string.h>

#include "base/text.h"

enum { FAULTS_SHOWN = 8, EDGES_MAX = 256 };

/* One faulty direction of a path. The names point into the ledger, so `==` compares them. */
struct edge {
	const char *from, *to;
	const char *witness; /* the only node that reports it, unless that is us */
	enum { EDGE_UNREACHABLE, EDGE_UNREACHABLE_BOTH, EDGE_SMALL, EDGE_SHOWN } kind;
	uint32_t minute;
	uint16_t mtu;
	bool ours;
};

struct fault_list {
	struct status_ctx *ctx;
	struct status_report *report;
	struct status_fault *faults;
	size_t n_edges;
	struct edge *edges;
	size_t n_deaf, n_mute;
	bool added_all_unreachable;
	bool unconfirmed;                  /* applies to the faults that are added next */
	bool is_unconfirmed[FAULTS_SHOWN]; /* only other nodes report this fault */
};

/* When the list is full, our own measurements replace unconfirmed reports. So lying peers cannot
 * hide a real fault. */
static void add_fault(struct fault_list *found, struct status_fault fault)
{
	uint64_t now_s = (uint64_t)found->ctx->out->minute * 60;
	size_t at = found->report->n_faults;

	if (fault.since_s > now_s)
		fault.since_s = now_s;
	if (at < FAULTS_SHOWN) {
		found->report->n_faults++;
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

/* Probes end in the host's INPUT chain, which pods' packets do not pass. */
static const char *advise_udp(struct status_ctx *ctx, const char *where)
{
	return out_text(ctx->out,
			"allow UDP %s %s (host firewalls, security groups). If pods do reach each "
			"other, only Weft's probes are dropped: allow UDP %u between the nodes' "
			"addresses in the range",
			report_pairs_ports(ctx), where,
			probe_port_beside(ctx->settings->vxlan_port));
}

/* Looks for a peer whose connection comes from another address than the one that it announces for
 * its tunnel. `name` selects one peer, and NULL means any. */
static struct status_nat find_nat(struct status_ctx *ctx, const char *name)
{
	FOR_EACH_CONN (conn, ctx->conns) {
		struct ip seen = endpoint_ip(&conn->remote), announced;

		if (conn->state != CONN_UP || (name && strcmp(conn->name, name) != 0))
			continue;
		announced = members_underlay_ip(ctx->members, &conn->uid);
		if (announced.len == seen.len && !ip_eq(&announced, &seen))
			return (struct status_nat){
				.node = conn->name,
				.seen = seen,
				.text = out_text(
					ctx->out,
					"%s names the address %s, but this node sees it at %s",
					conn->name,
					text_ip(TEXT_BUF(IP), announced.b, announced.len),
					text_ip(TEXT_BUF(IP), seen.b, seen.len)),
			};
	}
	return (struct status_nat){ 0 };
}

static const char *advise_address(struct status_ctx *ctx, const char *name,
				  struct status_nat *ret_nat)
{
	const struct ip *outer = &ctx->node->underlay.advertised;

	*ret_nat = find_nat(ctx, name);
	if (ret_nat->node)
		return out_text(ctx->out,
				"%s: correct --advertise (behind NAT) or --node-ip there. "
				"If the address is right",
				ret_nat->text);
	if (outer->len == 0 || (name && strcmp(name, ctx->settings->name) != 0))
		return NULL;
	return out_text(ctx->out,
			"check --advertise %s: other nodes must reach this node there, and see its "
			"packets come from there. If they do",
			text_ip(TEXT_BUF(IP), outer->b, outer->len));
}

/* A node that announces a wrong address gets no tunnel packets, and peers drop those that it sends.
 * Its TCP connections still work. `advice` is about that address, and may be NULL. */
static const char *advise_both_ways(struct status_ctx *ctx, const char *advice, const char *where)
{
	const char *udp = advise_udp(ctx, where);

	return advice ? out_text(ctx->out, "%s, %s", advice, udp)
		      : out_text(ctx->out, "%s. Behind NAT, check --advertise, too", udp);
}

/* ---- faults that a node reports about itself */

static void add_kernel_fault(struct fault_list *found, const char *name, enum kernel_error error,
			     uint32_t minute, const char *next)
{
	static const enum fault_code codes[] = {
		[KERNEL_NO_TUNNEL] = FAULT_NO_TUNNEL,
		[KERNEL_FIREWALL] = FAULT_FIREWALL,
		[KERNEL_LACKS] = FAULT_NO_MODULE,
		[KERNEL_REFUSES] = FAULT_KERNEL,
	};
	static const char *const facts[] = {
		[KERNEL_NO_TUNNEL] = "has no tunnel",
		[KERNEL_FIREWALL] = "drops pods' packets in its firewall",
		[KERNEL_LACKS] = "lacks a kernel module",
		[KERNEL_REFUSES] = "cannot set up all that pods need in its kernel",
	};
	struct out *out = found->ctx->out;

	add_fault(found,
		  (struct status_fault){
			  .kind = codes[error],
			  .node = name,
			  .what = out_text(out, "%s %s", name, facts[error]),
			  .next = next ? next : out_text(out, "run 'weftctl status' on %s", name),
			  .since_s = (uint64_t)minute * 60 });
}

static void add_own_fault(struct fault_list *found, enum fault_code kind, const char *fact,
			  const char *next)
{
	const char *name = found->ctx->settings->name;
	const char *what = out_text(found->ctx->out, "%s %s", name, fact);

	add_fault(found, (struct status_fault){ kind, .node = name, .what = what, .next = next });
}

static uint8_t unreachable_from_all(const struct status_ctx *ctx, const struct member *member)
{
	if (uid_eq(&member->uid, &ctx->settings->uid))
		return ctx->paths->unreachable_from_all;
	return member->suspicion ? 0 : member->unreachable_from_all;
}

static void add_node_fault(struct fault_list *found, const char *name, uint8_t unreachable,
			   uint32_t minute)
{
	struct status_ctx *ctx = found->ctx;
	struct status_fault fault = { .node = name, .since_s = (uint64_t)minute * 60 };
	size_t n = ctx->members->n;

	/* If all other nodes fail to receive, the one healthy node seems unable to send, and the
	 * reverse. Do not blame that node. */
	if (!unreachable || (unreachable == UNREACHABLE_IN && found->n_mute == n - 1) ||
	    (unreachable == UNREACHABLE_OUT && found->n_deaf == n - 1))
		return;
	if (found->n_deaf == n) {
		if (found->added_all_unreachable)
			return;
		found->added_all_unreachable = true;
		fault.kind = FAULT_ALL_UNREACHABLE;
		fault.node = NULL;
		fault.what = "no node hears another";
		fault.next = advise_both_ways(ctx, advise_address(ctx, NULL, &fault.nat),
					      "between all nodes");
	} else if (unreachable == UNREACHABLE_IN) {
		fault.kind = FAULT_DEAF;
		fault.to = name;
		fault.what = out_text(ctx->out, "%s does not hear the others", name);
		fault.next = advise_udp(ctx, out_text(ctx->out, "into %s", name));
	} else if (unreachable == UNREACHABLE_OUT) {
		fault.kind = FAULT_MUTE;
		fault.from = name;
		fault.what = out_text(ctx->out, "%s is not heard by the others", name);
		fault.next = advise_udp(ctx, out_text(ctx->out, "out of %s", name));
	} else {
		fault.kind = FAULT_CUT_OFF;
		fault.to = name;
		fault.what = out_text(ctx->out, "%s and the others do not hear each other", name);
		fault.next = advise_both_ways(ctx, advise_address(ctx, name, &fault.nat),
					      out_text(ctx->out, "into and out of %s", name));
	}
	add_fault(found, fault);
}

/* ---- single paths */

static void add_edge(struct fault_list *found, struct edge edge)
{
	for (size_t i = 0; i < found->n_edges; i++) {
		struct edge *known = &found->edges[i];

		if (known->kind == EDGE_SMALL || edge.kind == EDGE_SMALL)
			continue;
		if (known->from == edge.from && known->to == edge.to) {
			known->witness = known->witness == edge.witness ? edge.witness : NULL;
			return;
		}
		if (known->from == edge.to && known->to == edge.from)
			known->kind = edge.kind = EDGE_UNREACHABLE_BOTH;
	}
	if (found->n_edges < EDGES_MAX)
		found->edges[found->n_edges++] = edge;
	else
		found->report->more_faults = true;
}

static void add_path_fault(struct fault_list *found, const struct member *origin,
			   const struct path_fault *fault)
{
	const struct status_ctx *ctx = found->ctx;
	const struct member *peer = members_by_uid(ctx->members, &fault->peer);
	bool ours = uid_eq(&origin->uid, &ctx->settings->uid);
	const char *name = node_name_of(ctx->node, &origin->uid);
	struct edge out = {
		.from = name, .witness = ours ? NULL : name, .minute = fault->minute, .ours = ours
	};
	struct edge in = out;
	uint8_t near = unreachable_from_all(ctx, origin), far;

	/* A path to a suspected peer says nothing new: that agent may simply be stopped. */
	if (!peer || peer->suspicion || peer == origin)
		return;
	far = unreachable_from_all(ctx, peer);
	in.from = out.to = node_name_of(ctx->node, &peer->uid);
	in.to = name;
	if (fault->unreachable & UNREACHABLE_IN && !(near & UNREACHABLE_IN) &&
	    !(far & UNREACHABLE_OUT))
		add_edge(found, in);
	if (!fault->unreachable) {
		out.kind = EDGE_SMALL;
		out.mtu = fault->mtu;
	}
	if ((fault->unreachable & UNREACHABLE_OUT || out.mtu) && !(near & UNREACHABLE_OUT) &&
	    !(far & UNREACHABLE_IN))
		add_edge(found, out);
}

/* The edges of one kind that end at the same node (`inward`), or begin there. */
struct group {
	const struct edge *first;
	bool inward;
};

static bool is_in_group(struct group group, const struct edge *edge)
{
	return edge->kind == group.first->kind &&
	       (group.inward ? edge->to == group.first->to : edge->from == group.first->from);
}

/* A group that begins with our own measurement wins over any other. */
static struct group largest_group(const struct fault_list *found)
{
	struct group largest = { 0 };
	size_t most = 0;

	for (size_t i = 0; i < 2 * found->n_edges; i++) {
		struct group group = { &found->edges[i / 2], i % 2 == 0 };
		size_t n = group.first->ours ? EDGES_MAX : 0;

		if (group.first->kind == EDGE_SHOWN)
			continue;
		for (size_t j = 0; j < found->n_edges; j++)
			n += is_in_group(group, &found->edges[j]);
		if (n > most) {
			most = n;
			largest = group;
		}
	}
	return largest;
}

/* Merges the group into one edge between its node and a list of names, and marks it as shown. */
static struct edge merge_group(struct fault_list *found, struct group group)
{
	struct out *out = found->ctx->out;
	struct edge first = *group.first, sum = first;
	const char *names[3] = { "", "", "" }, **list = group.inward ? &sum.from : &sum.to;
	size_t n = 0;

	group.first = &first;
	for (size_t i = 0; i < found->n_edges; i++) {
		struct edge *edge = &found->edges[i];

		if (is_in_group(group, edge)) {
			if (n++ < 3)
				names[n - 1] = group.inward ? edge->from : edge->to;
			sum.minute = edge->minute < sum.minute ? edge->minute : sum.minute;
			sum.mtu = edge->mtu < sum.mtu ? edge->mtu : sum.mtu;
			sum.witness = edge->witness == sum.witness ? sum.witness : NULL;
			edge->kind = EDGE_SHOWN;
		} else if (first.kind == EDGE_UNREACHABLE_BOTH &&
			   edge->kind == EDGE_UNREACHABLE_BOTH &&
			   (group.inward ? edge->from == first.to : edge->to == first.from)) {
			edge->kind = EDGE_SHOWN;
		}
	}
	if (n == 2)
		*list = out_text(out, "%s and %s", names[0], names[1]);
	else if (n == 3)
		*list = out_text(out, "%s, %s and %s", names[0], names[1], names[2]);
	else if (n > 3)
		*list = out_text(out, "%s, %s and %zu others", names[0], names[1], n - 2);
	return sum;
}

static void add_group(struct fault_list *found, struct group group)
{
	struct status_ctx *ctx = found->ctx;
	struct out *out = ctx->out;
	struct edge sum = merge_group(found, group);
	const char *node = group.inward ? sum.to : sum.from;
	const char *others = group.inward ? sum.from : sum.to;
	struct status_fault fault = { .kind = FAULT_UNREACHABLE,
				      .node = node,
				      .witness = sum.witness,
				      .since_s = (uint64_t)sum.minute * 60 };
	uint32_t carried = sum.mtu + ctx->node->underlay.mtu - node_pod_mtu(&ctx->node->underlay);

	found->unconfirmed = !sum.ours;
	if (sum.kind != EDGE_SMALL) { /* a trace sends a small packet, which would pass */
		fault.from = group.first->from;
		fault.to = group.first->to;
	}
	if (sum.kind == EDGE_SMALL) {
		fault.kind = FAULT_SMALL_PACKETS;
		fault.what = out_text(out, "packets above %u bytes from %s do not reach %s",
				      sum.mtu, sum.from, sum.to);
		fault.next = out_text(out,
				      "the network carries %u bytes there, less than the nodes' "
				      "interfaces claim: repair it, or set the MTU of the underlay "
				      "interface on %s to %u",
				      carried, node, carried);
	} else if (sum.kind == EDGE_UNREACHABLE_BOTH) {
		const char *advice = advise_address(ctx, node, &fault.nat);

		fault.what = out_text(out, "%s neither hears nor is heard by %s", node, others);
		fault.next = advise_both_ways(
			ctx, advice ? advice : advise_address(ctx, others, &fault.nat),
			out_text(out, "between %s and %s", node, others));
	} else {
		fault.what = out_text(out, "%s %s %s", node,
				      group.inward ? "does not hear" : "is not heard by", others);
		fault.next = advise_udp(ctx, out_text(out, "from %s to %s", sum.from, sum.to));
	}
	add_fault(found, fault);
}

/* ---- the sources */

static void add_own_paths(struct fault_list *found)
{
	const struct status_ctx *ctx = found->ctx;
	const struct member *self = members_by_uid(ctx->members, &ctx->settings->uid);
	const struct paths *paths = ctx->paths;

	if (!self)
		return;
	add_node_fault(found, node_name_of(ctx->node, &self->uid), paths->unreachable_from_all,
		       paths->unreachable_minute);
	for (size_t i = 0; i < paths->n; i++) {
		const struct path *path = &paths->items[i];

		if (path->state == PATH_UNREACHABLE || path->state == PATH_SMALL)
			add_path_fault(found, self,
				       &(struct path_fault){ .peer = path->uid,
							     .minute = path->minute,
							     .mtu = path->mtu,
							     .unreachable = path->unreachable });
	}
}

static void add_record(struct fault_list *found, const struct member *member)
{
	const char *name = node_name_of(found->ctx->node, &member->uid);
	const struct path *path = paths_find(found->ctx->paths, &member->uid);
	struct path_fault kernel = { 0 };
	struct member_body body;
	SCOPED_ARENA(arena);
	uint32_t minute = 0;

	gossip_whole_body(found->ctx->member, member, &arena, &body);
	for (size_t i = 0; i < body.n_faults; i++)
		if (body.faults[i].kernel)
			kernel = body.faults[i];
		else if (uid_is_zero(&body.faults[i].peer))
			minute = body.faults[i].minute;
		else
			add_path_fault(found, member, &body.faults[i]);
	/* The peer's report counts as confirmed if our own path to it is unreachable. */
	found->unconfirmed = !path || path->state != PATH_UNREACHABLE;
	if (found->unconfirmed && found->report->more_faults &&
	    found->report->n_faults == FAULTS_SHOWN)
		return;
	if (kernel.kernel)
		add_kernel_fault(found, name, kernel.kernel, kernel.minute, NULL);
	add_node_fault(found, name, member->unreachable_from_all, minute);
}

void report_faults(struct status_ctx *ctx, struct status_report *report)
{
	const struct members *members = ctx->members;
	struct fault_list found = {
		.ctx = ctx,
		.report = report,
		.faults = out_alloc(ctx->out, FAULTS_SHOWN * sizeof(struct status_fault)),
		.edges = out_alloc(ctx->out, EDGES_MAX * sizeof(struct edge)),
	};

	report->faults = found.faults;
	for (size_t i = 0; i < members->n; i++) {
		uint8_t unreachable = unreachable_from_all(ctx, members->slots[i]);

		found.n_deaf += (unreachable & UNREACHABLE_IN) != 0;
		found.n_mute += (unreachable & UNREACHABLE_OUT) != 0;
	}
	for (enum kernel_error error = KERNEL_NO_TUNNEL; error <= KERNEL_REFUSES; error++)
		if (*path_faults_kernel_text(ctx->route, error))
			add_kernel_fault(&found, ctx->settings->name, error,
					 ctx->paths->kernel_minute,
					 path_faults_kernel_text(ctx->route, error));
	for (size_t i = 0; i < sizeof(report->encryption.faults) / sizeof(struct status_fault); i++)
		if (report->encryption.faults[i].what)
			add_fault(&found, report->encryption.faults[i]);
	/* A node without a ledger has no IPv6 yet either, but its state already explains that. */
	if (report->ipv6_trouble && ctx->view->version > 0)
		add_own_fault(&found, FAULT_NO_IPV6,
			      ipv6_exceeds_mtu(ctx->ipam)
				      ? "has no IPv6 to other nodes, also for running pods"
				      : "gives new pods no IPv6 address",
			      report->ipv6_trouble);
	if (report->enforcing.obstacle)
		add_own_fault(&found, FAULT_NO_POLICY, "does not enforce its network policies yet",
			      out_text(ctx->out, "it begins by itself when this is over: %s",
				       report->enforcing.obstacle));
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
}
