/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports the faults whose root cause this node can see for itself: in its kernel, in the host
 * checks of `weftctl doctor`, and in its connections. The most serious one is published in our
 * member record, so that other nodes can explain the symptoms that they measure.
 */
#include "core/status/private.h"

#include "base/text.h"

enum {
	/* A reinstalled machine returns with the same name but a new ID, and its old ID may still
	 * look alive for a while. To avoid a false alarm, we report two nodes with the same name
	 * only after the newcomer has been connected for this long. */
	REPLACED_MS = 20000,
	PATH_JUDGED_MS = 30000,
	/* How long a connection attempt with a wrong secret stays in the status. This is longer
	 * than the other host's retry interval. */
	WRONG_KEY_SHOWN_MS = 25000,
};

static void add_own(struct status_ctx *ctx, Weft__Local__Status *report, enum fault_code code,
		    const char *why, const char *command)
{
	if (why && *why)
		report_add(ctx, report,
			   (struct fault_draft){ .code = code,
						 .node = ctx->settings->name,
						 .why = why,
						 .command = command });
}

static void add_kernel(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct kernel_report *kernel = &ctx->node->kernel;
	const char *no_ipv6 = ipv6_trouble(ctx->ipam), *self = ctx->settings->name;

	if (kernel->failed)
		add_own(ctx, report, kernel->cause ?: FAULT_KERNEL,
			*kernel->conflict.fact ? kernel->conflict.fact : kernel->text,
			kernel->conflict.command);
	add_own(ctx, report, FAULT_OVERLAP, kernel->overlap.fact, NULL);
	add_own(ctx, report, FAULT_FIREWALL, kernel->firewall.fact, kernel->firewall.command);
	add_own(ctx, report, FAULT_NO_MODULE, kernel->lacks.fact, kernel->lacks.command);
	/* IPv6 cannot work until the ledger has arrived with the cluster's prefix. The status
	 * already reports a missing ledger, so do not add a second fault for IPv6. */
	if (!no_ipv6 || ctx->view->version == 0)
		return;
	if (no_ipv6 == kernel->no_ipv6.text && *kernel->no_ipv6.command)
		add_own(ctx, report, FAULT_NO_IPV6, kernel->no_ipv6.fact, kernel->no_ipv6.command);
	else
		report_add(ctx, report,
			   (struct fault_draft){
				   .code = FAULT_NO_IPV6,
				   .node = self,
				   .next = no_ipv6,
				   .what = !ipv6_exceeds_mtu(ctx->ipam)
						   ? NULL
						   : out_text(ctx->out,
							      "%s has no IPv6 to other nodes, even "
							      "for running pods",
							      self) });
}

/* ---- the input and the findings of the checks on this host's configuration */

static bool is_failing(const struct status_ctx *ctx, const struct uid *uid)
{
	const struct path_verdict *path = verdict_find(ctx->route, uid);

	if (relay_name_to(ctx->route, uid) && !paths_are_apart(ctx->route, uid))
		return true;
	if (!path || path_code(path) == QUERY_PATH_UNKNOWN)
		return false;
	return path_code(path) < QUERY_PATH_REACHABLE &&
	       suspicions_presence(ctx->member, uid) < LIVENESS_OFF;
}

void report_causes_host_view(const struct status_ctx *ctx, struct host_view *ret)
{
	*ret = (struct host_view){
		.range = ctx->settings->range_is_open ? (struct prefix){ 0 } : ctx->settings->range,
		.prefix6 = ctx->ipam->ipv6.prefix,
		.tcp_fails = dial_back_fails(ctx->member) || targets_all_missed(ctx),
		.has_visitors = ctx->access->want.front.n_publications > 0,
	};
	for (; ret->n_pods < ctx->ipam->pods.n && ret->n_pods < HOST_PODS_MAX; ret->n_pods++)
		ret->pods[ret->n_pods] = ctx->ipam->pods.items[ret->n_pods]->ip;
	for (size_t i = 0; i < ctx->route->peers.n && ret->n_peers < HOST_PEERS_MAX; i++) {
		const struct uid *uid = &ctx->route->peers.items[i]->uid;

		if (ret->tcp_fails || is_failing(ctx, uid))
			ret->peers[ret->n_peers++] = (struct host_peer){
				*uid, members_underlay_ip(&ctx->member->members, uid),
				wg_transport_to(ctx->route, uid) == TRANSPORT_WG,
				is_failing(ctx, uid)
			};
	}
}

static const char *name_address(struct status_ctx *ctx, uint32_t ip)
{
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		const struct pod *pod = ctx->ipam->pods.items[i];

		if (pod->ip == ip)
			return *pod->name ? pod->name : pod->container_id;
	}
	return slices_name_of(ctx->policy, ip) ?: "no pod of this node";
}

static bool is_harmless(const struct status_ctx *ctx, const struct host_fault *found)
{
	uint32_t first = ctx->settings->range.ip;

	if (found->code == FAULT_NAMES)
		return ctx->ipam->pods.n == 0 || ctx->settings->k8s;
	if (found->code != FAULT_IP_RULE || found->covers.len == 0)
		return found->code == FAULT_CLUSTER_CIDR &&
		       acl_count(ctx->policy->policies, OBJECT_POLICY) == 0;
	for (uint32_t i = (found->covers.ip - first) / BLOCK_SIZE;
	     i < ctx->view->n_blocks && i <= (prefix_last(found->covers) - first) / BLOCK_SIZE; i++)
		if (ctx->view->blocks[i].state == BLOCK_OWNED)
			return false;
	return true;
}

static void add_host(struct status_ctx *ctx, Weft__Local__Status *report,
		     const struct host_fault *found)
{
	struct fault_draft fault = {
		.code = found->code,
		.node = uid_is_zero(&found->peer) ? ctx->settings->name
						  : node_name_of(ctx->node, &found->peer),
		.why = found->fact,
		.command = found->command,
		.harmless = is_harmless(ctx, found),
	};

	if (found->code == FAULT_FLOOD) /* report_ports() knows for how long */
		return;
	if (found->visitor.entries)
		fault.why = out_text(ctx->out, "%s; the visitor %s has %u", fault.why,
				     report_ports_source(ctx, found->visitor.source),
				     found->visitor.entries);
	for (size_t i = 0; i < CONNTRACK_USERS && found->users[i].entries; i++)
		fault.why = out_text(ctx->out, "%s; %s (%s) has %u", fault.why,
				     name_address(ctx, found->users[i].ip),
				     text_ip4(TEXT_BUF(IP4), found->users[i].ip),
				     found->users[i].entries);
	report_add(ctx, report, fault);
}

/* ---- conflicts with other machines over addresses, names and secrets */

/* Whether a member that has our own address is evidently running: it can be reached, or it reports
 * faults. If it does neither, it may be a dead machine whose address DHCP has reassigned to us,
 * which is no address conflict. */
static bool shows_life(struct status_ctx *ctx, const struct member *member)
{
	bool complains = member->has_faults &&
			 suspicions_presence(ctx->member, &member->uid) == LIVENESS_ALIVE;

	return complains || conns_up_with(&ctx->member->conns, &member->uid) ||
	       failure_detector_path_fault(ctx->member, &member->uid);
}

/* Looks for another node with our underlay address. Nodes separated by NAT are skipped, because
 * they may legitimately have the same private address. */
static const char *find_same_address(struct status_ctx *ctx)
{
	struct ip own = node_underlay_ip(ctx->node);

	for (size_t i = 0; own.len && i < ctx->member->members.n; i++) {
		const struct member *member = ctx->member->members.slots[i];
		struct ip theirs = members_vtep(member);
		bool has_our_address = ip_eq(&theirs, &own) &&
				       !uid_eq(&member->uid, &ctx->settings->uid);

		if (has_our_address && !nat_separates(ctx->route, &member->uid) &&
		    shows_life(ctx, member))
			return out_text(ctx->out, "%s has this node's own address %s",
					node_name_of(ctx->node, &member->uid),
					report_text_ip(ctx, own));
	}
	return NULL;
}

/* Reports a peer that connects from an address other than the one it advertises, which suggests
 * NAT. A machine with two addresses may connect from either, so NAT is blamed only if probes have
 * been failing since it connected. */
static void add_nat(struct status_ctx *ctx, Weft__Local__Status *report, const struct conn *conn)
{
	struct ip seen = endpoint_ip(&conn->remote),
		  named = members_underlay_ip(&ctx->member->members, &conn->uid);
	const struct path_verdict *path = verdict_find(ctx->route, &conn->uid);
	bool is_translated = named.len == seen.len && !ip_eq(&named, &seen);
	bool never_worked = path && path->unreachable == UNREACHABLE_BOTH &&
			    instant_diff_ms(path->since, conn->since) < PATH_JUDGED_MS;

	if (is_translated && never_worked && !nat_separates(ctx->route, &conn->uid))
		report_add(
			ctx, report,
			(struct fault_draft){
				.code = FAULT_BEHIND_NAT,
				.node = conn->name,
				.detail = report_text_ip(ctx, seen),
				.why = out_text(
					ctx->out,
					"%s advertises the address %s, but this node sees it at %s",
					conn->name, report_text_ip(ctx, named),
					report_text_ip(ctx, seen)) });
}

static void add_same_name(struct status_ctx *ctx, Weft__Local__Status *report,
			  const struct conn *conn)
{
	const struct peer_row *row = ledger_peer(ctx->view, conn->name);
	bool is_name_taken = row && row->status == PEER_ATTACHED && !uid_eq(&row->uid, &conn->uid);

	if (is_name_taken && trust_is_alive(ctx->replica, &row->uid) &&
	    instant_diff_ms(ctx->out->now, conn->since) >= REPLACED_MS)
		report_add(
			ctx, report,
			(struct fault_draft){
				.code = FAULT_NAME_IN_USE,
				.node = conn->name,
				.why = out_text(ctx->out, "the second is at %s",
						report_text_ip(ctx, endpoint_ip(&conn->remote))) });
}

static bool is_lost(struct status_ctx *ctx, const struct uid *uid)
{
	return !trust_is_alive(ctx->replica, uid) ||
	       (is_failing(ctx, uid) && !conns_up_with(&ctx->member->conns, uid));
}

/* Reports connections that failed because the two sides have different cluster secrets. Any
 * unrelated host can cause such a failure, so it is normally just a warning. It is a fault if it
 * cuts us off from a member or leaves us without any connection. */
static void add_wrong_secret(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct wrong_key *last = &ctx->member->conns.wrong_key;
	struct fault_draft fault = { .code = FAULT_WRONG_SECRET,
				     .node = ctx->settings->name,
				     .harmless = true };
	const Weft__Local__Target *first;
	size_t n = targets_refusing(ctx, &first);

	if (n) {
		report_add(ctx, report,
			   (struct fault_draft){
				   .code = first->state == TARGET_WRONG_SECRET ? FAULT_WRONG_SECRET
									       : FAULT_REFUSED,
				   .node = fault.node,
				   .peer = n > 1 && first->state != TARGET_WRONG_SECRET
						   ? out_text(ctx->out, "%s and %zu more",
							      first->target, n - 1)
						   : first->target,
				   .why = out_text(ctx->out, "%s %s", first->target, first->why) });
		return;
	}
	if (!last->ip.len || instant_diff_ms(ctx->out->now, last->at) > WRONG_KEY_SHOWN_MS)
		return;
	fault.peer = report_text_ip(ctx, last->ip);
	fault.next = "that host is not a member: if it is yours, join it again; otherwise block it";
	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];
		struct ip ip = endpoint_ip(&row->endpoint);

		if (row->status == PEER_ATTACHED && ip_eq(&ip, &last->ip) &&
		    is_lost(ctx, &row->uid))
			fault = (struct fault_draft){ .code = FAULT_WRONG_SECRET,
						      .node = row->name,
						      .peer = ctx->settings->name };
	}
	report_add(ctx, report, fault);
}

static const char *append_if_public(struct status_ctx *ctx, const char *list, struct ip ip)
{
	if (!wg_is_public(ctx->settings, ip))
		return list;
	return out_text(ctx->out, "%s%s%s/%d", list, *list ? "," : "",
			text_ip(TEXT_BUF(IP), ip.b, ip.len), 8 * ip.len);
}

/* Reports that public addresses require encryption, but WireGuard does not work here. The hint
 * offers to declare the addresses trusted, which exempts them from encryption. It lists the current
 * nodes' addresses one by one, so that a node which joins later still encrypts. */
static void add_public_network(struct status_ctx *ctx, Weft__Local__Status *report)
{
	enum { LIST_LEN_MAX = 100 };
	const char *list = append_if_public(ctx, "", node_underlay_ip(ctx->node));
	const struct wg *wg = &ctx->route->wg;

	for (size_t i = 0; i < wg->n && strlen(list) <= LIST_LEN_MAX; i++)
		list = append_if_public(
			ctx, list, members_underlay_ip(&ctx->member->members, &wg->pairs[i].uid));
	report_add(ctx, report,
		   (struct fault_draft){ .code = FAULT_PUBLIC_NETWORK,
					 .node = ctx->settings->name,
					 .why = wg_trouble_text(ctx->route),
					 .detail = strlen(list) > LIST_LEN_MAX ? "PREFIXES"
									       : list });
}

static void add_bypass(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const char *evidence = bypass_evidence(ctx->policy);

	if (evidence && health_agent_state(ctx) == AGENT_IS_READY)
		report_add(ctx, report,
			   (struct fault_draft){ .code = FAULT_NOT_CALLED,
						 .node = ctx->settings->name,
						 .why = evidence,
						 .detail = ctx->policy->bypass.directories });
}

void report_causes(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const char *self = ctx->settings->name, *refusal = shared_store_refusal(ctx->leader);
	const char *copy = duplicate_id_warning(ctx->member);

	if (copy)
		report_add(ctx, report,
			   (struct fault_draft){ .code = FAULT_DUPLICATE_IDENTITY,
						 .node = self,
						 .why = copy,
						 .harmless = ctx->node->id_state != ID_DUPLICATE });
	if (ctx->ipam->session.name_in_use && ctx->ipam->session.state != SESSION_NONE)
		add_own(ctx, report, FAULT_NAME_IN_USE, ctx->ipam->session.why, NULL);
	add_kernel(ctx, report);
	add_own(ctx, report, FAULT_DISK, ctx->node->trouble, NULL);
	for (size_t i = 0; i < ctx->n_host_faults; i++)
		add_host(ctx, report, &ctx->host_faults[i]);
	add_own(ctx, report, FAULT_SAME_ADDRESS, find_same_address(ctx), NULL);
	if (node_is_behind_nat(ctx->node) && ctx->route->wg.trouble)
		add_own(ctx, report, FAULT_BEHIND_NAT, "it must therefore encrypt, and cannot",
			ctx->route->wg.trouble == WG_NO_MODULE ? "modprobe wireguard" : NULL);
	if (ctx->route->wg.trouble && wg_is_needed_by_default(ctx->route))
		add_public_network(ctx, report);
	if (!ctx->settings->k8s && targets_moved_on(ctx))
		report_add(ctx, report,
			   (struct fault_draft){ FAULT_MOVED_ON, ctx->settings->name,
						 .peer = targets_moved_on(ctx) });
	add_wrong_secret(ctx, report);
	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->state != CONN_UP || conn->is_copy)
			continue;
		add_nat(ctx, report, conn);
		add_same_name(ctx, report, conn);
	}
	if (refusal)
		report_add(ctx, report,
			   (struct fault_draft){
				   .code = FAULT_STORE_REFUSES, .node = self, .detail = refusal });
	if (ctx->member->conns.flaps.n >= 3 &&
	    instant_diff_ms(ctx->out->now, ctx->member->conns.flaps.at) < CONN_FLAP_MS)
		report_add(
			ctx, report,
			(struct fault_draft){
				.code = FAULT_FLAPPING,
				.node = self,
				.peer = node_name_of(ctx->node, &ctx->member->conns.flaps.peer) });
	if (dial_back_fails(ctx->member))
		report_add(ctx, report, (struct fault_draft){ FAULT_PORT_CLOSED, self });
	add_own(ctx, report, FAULT_POLICY_BUDGET,
		acl_excess(ctx->policy->policies, &ctx->out->arena), NULL);
	add_own(ctx, report, FAULT_FOREIGN_PODS, report_foreign_pods(ctx), NULL);
	add_bypass(ctx, report);
	report_promises(ctx, report);
}
