/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The verdict of `weftctl status`: what is broken, the nearest trouble first. It is worked out
 * from our own kernel and paths, and from the faults in the members' records. A record speaks of
 * its own paths alone, so a sentence about "the others" comes from the node that it blames.
 */
#include "core/status/private.h"

#include <string.h>

#include "base/text.h"

enum { FAULTS_SHOWN = 8, ARROWS_MAX = 256 };

/* One direction of one path. Names are the ledger's, so equal names are equal pointers. */
struct arrow {
	const char *from, *to;
	const char *witness; /* NULL: both ends, or this node */
	enum { ARROW_UNREACHABLE, ARROW_UNREACHABLE_BOTH, ARROW_SMALL, ARROW_SHOWN } kind;
	uint32_t minute;
	uint16_t mtu;
	bool ours;
};

struct fault_list {
	struct status_ctx *ctx;
	struct status_report *report;
	struct status_fault *faults;
	size_t n_arrows;
	struct arrow *arrows;
	size_t n_deaf, n_mute;
	bool said_all_unreachable;
	bool hearsay;                  /* of the faults that are added now */
	bool is_hearsay[FAULTS_SHOWN]; /* nothing that this node measures confirms it */
};

/* On a full screen our own measurements displace hearsay, so that no liars can hide them. */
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
		while (at > 0 && !found->is_hearsay[at - 1])
			at--;
		if (found->hearsay || at-- == 0)
			return;
	}
	found->faults[at] = fault;
	found->is_hearsay[at] = found->hearsay;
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

/* A connection to this node (NULL: any) that ends elsewhere than its tunnel is said to. */
static struct status_nat find_nat(struct status_ctx *ctx, const char *name)
{
	for (size_t i = 0; i < ctx->conns->n; i++) {
		const struct conn *conn = ctx->conns->items[i];
		struct ip seen = endpoint_ip(&conn->remote), told;

		if (conn->state != CONN_UP || (name && strcmp(conn->name, name) != 0))
			continue;
		told = members_underlay_ip(ctx->members, &conn->uid);
		if (told.len == seen.len && !ip_eq(&told, &seen))
			return (struct status_nat){
				.node = conn->name,
				.seen = seen,
				.text = out_text(
					ctx->out,
					"%s names the address %s, but this node sees it at %s",
					conn->name, text_ip(TEXT_BUF(IP), told.b, told.len),
					text_ip(TEXT_BUF(IP), seen.b, seen.len)),
			};
	}
	return (struct status_nat){ 0 };
}

static const char *doubt_address(struct status_ctx *ctx, const char *name,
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

/* A node that names a wrong address gets no packets, and peers drop its own as a stranger's. Its
 * connections still work. `doubt` may be NULL. */
static const char *advise_both_ways(struct status_ctx *ctx, const char *doubt, const char *where)
{
	const char *udp = advise_udp(ctx, where);

	return doubt ? out_text(ctx->out, "%s, %s", doubt, udp)
		     : out_text(ctx->out, "%s. Behind NAT, check --advertise, too", udp);
}

/* ---- nodes that blame themselves */

static void add_kernel_fault(struct fault_list *found, const char *name,
			     enum kernel_trouble trouble, uint32_t minute, const char *next)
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
			  .kind = codes[trouble],
			  .node = name,
			  .what = out_text(out, "%s %s", name, facts[trouble]),
			  .next = next ? next : out_text(out, "run 'weftctl status' on %s", name),
			  .since_s = (uint64_t)minute * 60 });
}

/* A node that waits for its ledger says so in its state. */
static void add_ipv6_fault(struct fault_list *found)
{
	struct status_ctx *ctx = found->ctx;
	const char *fact = ipv6_exceeds_mtu(ctx->ipam)
				   ? "has no IPv6 to other nodes, also for running pods"
				   : "gives new pods no IPv6 address";

	if (found->report->ipv6_trouble && ctx->view->version > 0)
		add_fault(found, (struct status_fault){ .kind = FAULT_NO_IPV6,
							.node = ctx->settings->name,
							.what = out_text(ctx->out, "%s %s",
									 ctx->settings->name, fact),
							.next = found->report->ipv6_trouble });
}

static void add_policy_fault(struct fault_list *found)
{
	struct status_ctx *ctx = found->ctx;
	const char *obstacle = found->report->enforcing.obstacle;

	if (obstacle)
		add_fault(found,
			  (struct status_fault){
				  .kind = FAULT_NO_POLICY,
				  .node = ctx->settings->name,
				  .what = out_text(ctx->out,
						   "%s does not enforce its network policies yet",
						   ctx->settings->name),
				  .next = out_text(ctx->out,
						   "it begins by itself when this is over: %s",
						   obstacle) });
}

static void add_pair_faults(struct fault_list *found)
{
	const struct status_encryption *encryption = &found->report->encryption;

	for (size_t i = 0; i < sizeof(encryption->faults) / sizeof(encryption->faults[0]); i++)
		if (encryption->faults[i].what)
			add_fault(found, encryption->faults[i]);
}

/* The record of an agent that is away may be old. */
static const struct member *witness_of(const struct status_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(ctx->members, uid);

	return member && !member->suspicion ? member : NULL;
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

	/* The one healthy node among deaf ones is heard by nobody, too. */
	if (!unreachable || (unreachable == UNREACHABLE_IN && found->n_mute == n - 1) ||
	    (unreachable == UNREACHABLE_OUT && found->n_deaf == n - 1))
		return;
	if (found->n_deaf == n) {
		if (found->said_all_unreachable)
			return;
		found->said_all_unreachable = true;
		fault.kind = FAULT_ALL_UNREACHABLE;
		fault.node = NULL;
		fault.what = "no node hears another";
		fault.next = advise_both_ways(ctx, doubt_address(ctx, NULL, &fault.nat),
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
		fault.next = advise_both_ways(ctx, doubt_address(ctx, name, &fault.nat),
					      out_text(ctx->out, "into and out of %s", name));
	}
	add_fault(found, fault);
}

/* ---- single paths */

static void add_arrow(struct fault_list *found, struct arrow arrow)
{
	for (size_t i = 0; i < found->n_arrows; i++) {
		struct arrow *known = &found->arrows[i];

		if (known->kind == ARROW_SMALL || arrow.kind == ARROW_SMALL)
			continue;
		if (known->from == arrow.from && known->to == arrow.to) {
			known->witness = known->witness == arrow.witness ? arrow.witness : NULL;
			return;
		}
		if (known->from == arrow.to && known->to == arrow.from)
			known->kind = arrow.kind = ARROW_UNREACHABLE_BOTH;
	}
	if (found->n_arrows < ARROWS_MAX)
		found->arrows[found->n_arrows++] = arrow;
	else
		found->report->more_faults = true;
}

static void add_path_fault(struct fault_list *found, const struct member *origin,
			   const struct path_fault *fault)
{
	const struct status_ctx *ctx = found->ctx;
	const struct member *peer = witness_of(ctx, &fault->peer);
	bool ours = uid_eq(&origin->uid, &ctx->settings->uid);
	const char *name = node_name_of(ctx->node, &origin->uid);
	struct arrow out = {
		.from = name, .witness = ours ? NULL : name, .minute = fault->minute, .ours = ours
	};
	struct arrow in = out;
	uint8_t near = unreachable_from_all(ctx, origin), far;

	if (!peer || peer == origin)
		return;
	far = unreachable_from_all(ctx, peer);
	in.from = out.to = node_name_of(ctx->node, &peer->uid);
	in.to = name;
	if (fault->unreachable & UNREACHABLE_IN && !(near & UNREACHABLE_IN) &&
	    !(far & UNREACHABLE_OUT))
		add_arrow(found, in);
	if (!fault->unreachable) {
		out.kind = ARROW_SMALL;
		out.mtu = fault->mtu;
	}
	if ((fault->unreachable & UNREACHABLE_OUT || out.mtu) && !(near & UNREACHABLE_OUT) &&
	    !(far & UNREACHABLE_IN))
		add_arrow(found, out);
}

/* The arrows of one kind that end at one node, or begin there. */
struct bundle {
	const struct arrow *first;
	bool inward;
};

static bool is_in_bundle(struct bundle bundle, const struct arrow *arrow)
{
	return arrow->kind == bundle.first->kind &&
	       (bundle.inward ? arrow->to == bundle.first->to : arrow->from == bundle.first->from);
}

/* Our own measurements come first. */
static struct bundle largest_bundle(const struct fault_list *found)
{
	struct bundle largest = { 0 };
	size_t most = 0;

	for (size_t i = 0; i < 2 * found->n_arrows; i++) {
		struct bundle bundle = { &found->arrows[i / 2], i % 2 == 0 };
		size_t n = bundle.first->ours ? ARROWS_MAX : 0;

		if (bundle.first->kind == ARROW_SHOWN)
			continue;
		for (size_t j = 0; j < found->n_arrows; j++)
			n += is_in_bundle(bundle, &found->arrows[j]);
		if (n > most) {
			most = n;
			largest = bundle;
		}
	}
	return largest;
}

/* Sums the bundle up as one arrow between its node and a list of names. */
static struct arrow take_bundle(struct fault_list *found, struct bundle bundle)
{
	struct out *out = found->ctx->out;
	struct arrow first = *bundle.first, sum = first;
	const char *names[3] = { "", "", "" }, **list = bundle.inward ? &sum.from : &sum.to;
	size_t n = 0;

	bundle.first = &first;
	for (size_t i = 0; i < found->n_arrows; i++) {
		struct arrow *arrow = &found->arrows[i];

		if (is_in_bundle(bundle, arrow)) {
			if (n++ < 3)
				names[n - 1] = bundle.inward ? arrow->from : arrow->to;
			sum.minute = arrow->minute < sum.minute ? arrow->minute : sum.minute;
			sum.mtu = arrow->mtu < sum.mtu ? arrow->mtu : sum.mtu;
			sum.witness = arrow->witness == sum.witness ? sum.witness : NULL;
			arrow->kind = ARROW_SHOWN;
		} else if (first.kind == ARROW_UNREACHABLE_BOTH &&
			   arrow->kind == ARROW_UNREACHABLE_BOTH &&
			   (bundle.inward ? arrow->from == first.to : arrow->to == first.from)) {
			arrow->kind = ARROW_SHOWN;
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

static void add_bundle(struct fault_list *found, struct bundle bundle)
{
	struct status_ctx *ctx = found->ctx;
	struct out *out = ctx->out;
	struct arrow sum = take_bundle(found, bundle);
	const char *node = bundle.inward ? sum.to : sum.from;
	const char *others = bundle.inward ? sum.from : sum.to;
	struct status_fault fault = { .kind = FAULT_UNREACHABLE,
				      .node = node,
				      .witness = sum.witness,
				      .since_s = (uint64_t)sum.minute * 60 };
	uint32_t carried = sum.mtu + ctx->node->underlay.mtu - node_pod_mtu(&ctx->node->underlay);

	found->hearsay = !sum.ours;
	if (sum.kind != ARROW_SMALL) { /* the packet of a trace is small */
		fault.from = bundle.first->from;
		fault.to = bundle.first->to;
	}
	if (sum.kind == ARROW_SMALL) {
		fault.kind = FAULT_SMALL_PACKETS;
		fault.what = out_text(out, "packets above %u bytes from %s do not reach %s",
				      sum.mtu, sum.from, sum.to);
		fault.next = out_text(out,
				      "the network carries %u bytes there, less than the nodes' "
				      "interfaces claim: repair it, or set the MTU of the underlay "
				      "interface on %s to %u",
				      carried, node, carried);
	} else if (sum.kind == ARROW_UNREACHABLE_BOTH) {
		const char *doubt = doubt_address(ctx, node, &fault.nat);

		fault.what = out_text(out, "%s neither hears nor is heard by %s", node, others);
		fault.next = advise_both_ways(
			ctx, doubt ? doubt : doubt_address(ctx, others, &fault.nat),
			out_text(out, "between %s and %s", node, others));
	} else {
		fault.what = out_text(out, "%s %s %s", node,
				      bundle.inward ? "does not hear" : "is not heard by", others);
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
	struct arena arena;
	uint32_t minute = 0;

	arena_init(&arena, ARENA_UNLIMITED);
	gossip_whole_body(found->ctx->member, member, &arena, &body);
	for (size_t i = 0; i < body.n_faults; i++)
		if (body.faults[i].kernel)
			kernel = body.faults[i];
		else if (uid_is_zero(&body.faults[i].peer))
			minute = body.faults[i].minute;
		else
			add_path_fault(found, member, &body.faults[i]);
	arena_done(&arena);
	/* A peer's word about itself stands for our unreachable path to it. */
	found->hearsay = !path || path->state != PATH_UNREACHABLE;
	if (found->hearsay && found->report->more_faults && found->report->n_faults == FAULTS_SHOWN)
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
		.arrows = out_alloc(ctx->out, ARROWS_MAX * sizeof(struct arrow)),
	};

	report->faults = found.faults;
	for (size_t i = 0; i < members->n; i++) {
		found.n_deaf += (unreachable_from_all(ctx, members->slots[i]) & UNREACHABLE_IN) !=
				0;
		found.n_mute += (unreachable_from_all(ctx, members->slots[i]) & UNREACHABLE_OUT) !=
				0;
	}
	for (enum kernel_trouble trouble = KERNEL_NO_TUNNEL; trouble <= KERNEL_REFUSES; trouble++)
		if (*path_faults_kernel_text(ctx->route, trouble))
			add_kernel_fault(&found, ctx->settings->name, trouble,
					 ctx->paths->kernel_minute,
					 path_faults_kernel_text(ctx->route, trouble));
	add_pair_faults(&found);
	add_ipv6_fault(&found);
	add_policy_fault(&found);
	add_own_paths(&found);
	for (size_t i = 0; i < members->n; i++) {
		const struct member *member = members->slots[members->ring[i]];

		if (member->has_faults && !member->suspicion &&
		    !uid_eq(&member->uid, &ctx->settings->uid))
			add_record(&found, member);
	}
	for (size_t i = 0; i <= FAULTS_SHOWN; i++) {
		struct bundle bundle = largest_bundle(&found);

		if (!bundle.first)
			break;
		add_bundle(&found, bundle);
	}
}
