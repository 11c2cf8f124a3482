/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends and checks HELLO (protocol.md 2.2). We accept a connection if the peer is in our cluster or
 * in none yet, is not this agent itself, and has no better connection with us.
 *
 * An incoming connection also needs a free slot. There are separate pools of slots for three
 * classes: ordinary gossip connections, connections from peers behind NAT, and command connections.
 */
#include "core/member/private.h"

#include "base/text.h"

static const struct uuid *own_cluster(const struct member_ctx *ctx)
{
	return node_in_cluster(ctx->node) ? &ctx->node->cluster : &ctx->settings->adopted;
}

void hello_secured(struct member_ctx *ctx, struct conn *conn, const struct sign_pk *term_pk)
{
	struct message *message = conn_send_new(conn, MESSAGE_HELLO, ctx->out);
	struct hello *hello = &message->hello;

	hello->cluster = *own_cluster(ctx);
	hello->term_pk = *term_pk;
	hello->uid = ctx->settings->uid;
	memcpy(hello->name, ctx->settings->name, sizeof(hello->name));
	hello->incarnation = ctx->gossip.incarnation;
	hello->nonce = ctx->settings->nonce;
	hello->listen = node_listen(ctx->node);
	hello->seen = endpoint_ip(&conn->remote);
	hello->behind_nat = node_is_behind_nat(ctx->node);
	hello->tunnel_port = ctx->settings->vxlan_port;
	hello->range = ctx->settings->range;
	hello->block_len = ctx->settings->block_len;
	hello->want = conn->dialled ? conn->want : CONN_WANT_UNKNOWN;
	memcpy(hello->agent_version, ctx->settings->facts.agent_version,
	       sizeof(hello->agent_version));
	hello->ledger_version = ctx->view->version;
	hello->ticket = ctx->settings->admission.ticket;
	conn_move(conn, CONN_HELLO, ctx->out->now);
}

/* Returns an error message if the peer uses different ports, or NULL. All nodes need the same
 * ports, because a node's firewall rules assume that its peers use the same numbers, and because
 * VXLAN sends to the port on which it listens. */
static const char *other_port(struct member_ctx *ctx, const struct hello *hello)
{
	const struct config *own = ctx->settings;
	bool tunnel = hello->listen.port == 0 || hello->listen.port == own->port;
	uint16_t theirs = tunnel ? hello->tunnel_port : hello->listen.port;
	uint16_t ours = tunnel ? own->vxlan_port : own->port;

	if (theirs == 0 || theirs == ours)
		return NULL;
	return out_text(ctx->out, "its %s is %u, ours %u: start both with the same value",
			tunnel ? "--vxlan-port" : "--port", theirs, ours);
}

/* Returns true if what looks like NAT on our side may really be a load balancer in front of the
 * peer, which also rewrites our source address. The sign of this is that the address we dialled is
 * not the one that the peer declares as its own. */
static bool may_be_balanced(const struct conn *conn)
{
	return conn->translated && conn_is_elsewhere(conn, &conn->remote);
}

static void bypass_balancer(struct member_ctx *ctx, const struct conn *conn)
{
	struct conn *direct = dial_probe_at(ctx, &conn->declares);

	if (direct) {
		direct->meant = conn->uid;
		/* `refused` keeps the close from being recorded as a failed dial. */
		direct->bypasses = direct->refused = true;
	}
}

/* Records whether we are behind NAT. A load balancer in front of the peer also rewrites our source
 * address, so we mistake it for NAT at first. Once we have had an untranslated connection to a
 * member (`lan_proven`), we ignore connections that may pass through a load balancer. */
static void set_nat_seen(struct member_ctx *ctx, const struct conn *conn)
{
	bool was = node_is_behind_nat(ctx->node);

	if (may_be_balanced(conn) && ctx->node->lan_proven)
		return;
	ctx->node->nat_seen = conn->translated;
	if (was == node_is_behind_nat(ctx->node))
		return;
	gossip_self_changed(ctx);
	out_event(ctx->out, TRACE_INFO, "%s sees this node at %s -> %s", conn->name,
		  text_ip(TEXT_BUF(IP), conn->seen.b, conn->seen.len),
		  was ? "no longer behind NAT" : "behind NAT, so all its packets are encrypted");
}

void hello_view_changed(struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns) {
		/* Only the leader and --peer nodes are trusted to report that we are behind NAT. A
		 * new node learns who the leader is only when the ledger arrives, so apply now a
		 * report that we ignored when the connection opened. */
		if (conn->translated && ledger_is_leader(ctx->view, &conn->uid))
			set_nat_seen(ctx, conn);
	}
}

/* Returns why the peer and this node cannot be in the same cluster, or NULL. */
static const char *mismatch(struct member_ctx *ctx, const struct hello *hello)
{
	char ours[TEXT_PREFIX_MAX], theirs[TEXT_PREFIX_MAX];
	const struct uuid *meant = k8s_cluster(ctx->node);
	const char *port = other_port(ctx, hello);

	if (!node_in_cluster(ctx->node) && meant && !uuid_is_zero(&hello->cluster) &&
	    !uuid_eq(&hello->cluster, meant))
		return out_text(ctx->out, "it belongs to another cluster, not the one in %s",
				ctx->settings->etcd ? "etcd" : "the ConfigMap");
	if (!uuid_is_zero(&hello->cluster) && !uuid_is_zero(own_cluster(ctx)) &&
	    !uuid_eq(&hello->cluster, own_cluster(ctx)))
		return HELLO_OTHER_CLUSTER;
	if (port)
		return port;
	if (hello->range.ip == ctx->settings->range.ip &&
	    hello->block_len == ctx->settings->block_len)
		return NULL;
	text_prefix(ours, ctx->settings->range.ip, ctx->settings->range.len);
	text_prefix(theirs, hello->range.ip, hello->range.len);
	return out_text(ctx->out,
			"its --range is %s in /%u blocks, ours is %s in /%u: start both with the "
			"same --range",
			theirs, hello->block_len, ours, ctx->settings->block_len);
}

/* Chooses between two connections with the same peer (protocol.md 2.2). The one dialled by the node
 * with the smaller uid is kept, so that both sides agree. The newer one is kept if the same side
 * dialled both, or if the peer has restarted. */
static bool newcomer_stays(const struct member_ctx *ctx, const struct conn *old,
			   const struct conn *conn)
{
	bool ours_is_smaller = uid_cmp(&ctx->settings->uid, &conn->uid) < 0;

	if (old->incarnation != conn->incarnation)
		return conn->incarnation > old->incarnation;
	if (old->proxied != conn->proxied)
		return old->proxied;
	if (old->dialled == conn->dialled)
		return true;
	return conn->dialled == ours_is_smaller;
}

/* Returns another connection with the same peer, or NULL. Two machines that share a key each keep
 * their connection, so that they find out about each other (duplicate_id.c). */
static struct conn *twin_of(const struct member_ctx *ctx, const struct conn *conn)
{
	FOR_EACH_CONN (old, &ctx->conns) {
		if (old == conn || !old->greeted || old->state == CONN_DRAIN)
			continue;
		if (uid_eq(&old->uid, &conn->uid) && !conn_is_elsewhere(old, &conn->declares))
			return old;
	}
	return NULL;
}

/* Returns the number of slots for this connection's class. Each class has a separate pool. */
static size_t places_of(const struct conn *conn)
{
	if (conn->want == CONN_WANT_HIGH && conn_is_elsewhere(conn, &conn->listens))
		return CONN_ACCEPTED_NAT;
	return conn->want == CONN_WANT_COMMAND ? CONN_COMMAND_PLACES : CONN_ACCEPTED_HARD;
}

/* Counts the accepted connections of one class, which is identified by its result from
 * places_of(). */
static size_t accepted(const struct conns *conns, size_t places, const struct conn *except)
{
	size_t n = 0;

	FOR_EACH_CONN (conn, conns)
		n += conn != except && !conn->dialled && conn->state == CONN_UP &&
		     places_of(conn) == places;
	return n;
}

/* Suggests other members to a peer for which we have no slot. We take consecutive members in uid
 * order from a random position. Uids are hashes, so this is a random sample. */
static void draw_alternatives(struct member_ctx *ctx, const struct conn *conn, struct bye *bye)
{
	const struct members *members = &ctx->members;
	size_t start = members->n ? (size_t)prng_below(&ctx->node->prng, members->n) : 0;

	if (conn->standing == STANDING_STRANGER)
		return;
	for (size_t i = 0; i < members->n && bye->n_try_instead < TRY_INSTEAD_MAX; i++) {
		const struct member *member =
			members->slots[members->ring[(start + i) % members->n]];

		if (dial_is_candidate(ctx, member) && member->control_ip_len &&
		    !uid_eq(&member->uid, &conn->uid))
			bye->try_instead[bye->n_try_instead++] = members_control(member);
	}
}

static struct conn *random_conn(struct member_ctx *ctx, const struct conn *except)
{
	size_t start = (size_t)prng_below(&ctx->node->prng, ctx->conns.n);

	for (size_t i = 0; i < ctx->conns.n; i++) {
		struct conn *conn = ctx->conns.items[(start + i) % ctx->conns.n];

		if (conn != except && !conn->dialled && conn->state == CONN_UP &&
		    conn->want == CONN_WANT_LOW)
			return conn;
	}
	return NULL;
}

static bool displace_conn(struct member_ctx *ctx, const struct uid *newcomer,
			  const struct conn *except)
{
	struct conn *displaced = random_conn(ctx, except);

	if (!displaced || !conns_add_displacer(&ctx->conns, newcomer, ctx->out->now))
		return false;
	conn_bye(displaced, BYE_REBALANCE,
		 "it needs the connection slot for a peer with fewer connections", ctx->out);
	return true;
}

/* Returns true if this command connection may be evicted. It gets a short grace period, or many
 * agents that join at once would evict each other before any of them had sent a command. */
static bool is_idle_command_conn(const struct conn *conn, struct instant now)
{
	if (conn->dialled || conn->state != CONN_UP || conn->want != CONN_WANT_COMMAND)
		return false;
	return conn->n_unanswered == 0 &&
	       instant_reached(now, instant_add_ms(conn->commanded_at, CONN_COMMAND_GRACE_MS));
}

static bool reclaim_command_place(struct member_ctx *ctx)
{
	struct conn *longest = NULL;

	FOR_EACH_CONN (conn, &ctx->conns) {
		if (is_idle_command_conn(conn, ctx->out->now) &&
		    (!longest || instant_after(longest->commanded_at, conn->commanded_at)))
			longest = conn;
	}
	if (!longest)
		return false;
	conn_bye(longest, BYE_REBALANCE, "it needs the connection slot for another node's command",
		 ctx->out);
	return true;
}

/* Returns how many of the slots in its class this connection may fill. */
static size_t places_open_to(const struct conn *conn)
{
	switch (conn->want) {
	case CONN_WANT_HIGH:
	case CONN_WANT_COMMAND:
		return places_of(conn);
	case CONN_WANT_UNKNOWN:
	case CONN_WANT_LOW:
		break;
	}
	return CONN_ACCEPTED_SOFT;
}

/* Returns true if there is a slot for this incoming connection once `old` (which may be NULL) is
 * closed. If the peer has too few connections, another peer may be evicted to make room. */
static bool find_place(struct member_ctx *ctx, const struct conn *conn, const struct conn *old)
{
	size_t taken = accepted(&ctx->conns, places_of(conn), old);
	size_t places = places_open_to(conn);
	bool unjoined = unjoined_include(ctx, conn);

	if (unjoined && !unjoined_claim_address(ctx, conn))
		return false;
	if (taken < places || (conn->want == CONN_WANT_COMMAND && reclaim_command_place(ctx)))
		return true;
	if (unjoined)
		return false;
	return unjoined_make_room(ctx, conn, taken - places) ||
	       (conn->want == CONN_WANT_HIGH && displace_conn(ctx, &conn->uid, old));
}

static bool admit(struct member_ctx *ctx, struct conn *conn, const struct conn *old)
{
	if (conn->dialled || find_place(ctx, conn, old))
		return true;
	draw_alternatives(ctx, conn,
			  conn_bye(conn, BYE_FULL, "no room for another connection", ctx->out));
	return false;
}

/* Keeps only one connection with each peer. The old one is closed only after the new one has a
 * slot, so that we cannot lose both. Returns false if `conn` was closed. */
static bool keep_one(struct member_ctx *ctx, struct conn *conn)
{
	struct conn *old = twin_of(ctx, conn);
	enum bye_reason reason;

	if (!old)
		return admit(ctx, conn, NULL);
	reason = old->dialled == conn->dialled || old->incarnation != conn->incarnation
			 ? BYE_SUPERSEDED
			 : BYE_DUPLICATE;
	if (!newcomer_stays(ctx, old, conn)) {
		conn_bye(conn, reason, "there is another connection already", ctx->out);
		return false;
	}
	if (!admit(ctx, conn, old))
		return false;
	conn_bye(old, reason, "a newer connection replaces it", ctx->out);
	return true;
}

/* Returns where the peer can be dialled. It uses the connection's remote address, because a peer
 * behind NAT puts its private address in the HELLO, and we could not reach that. */
static struct endpoint where_it_listens(const struct member_ctx *ctx, const struct conn *conn,
					const struct hello *hello)
{
	struct endpoint at = conn->remote;

	/* A peer that has no address yet sends no port either. All nodes use the same port
	 * (decisions.md 1), so assume ours. */
	at.port = hello->listen.port ? hello->listen.port : ctx->settings->port;
	return at;
}

static void learn(struct member_ctx *ctx, struct conn *conn, const struct hello *hello)
{
	struct ip remote = endpoint_ip(&conn->remote);

	conn->uid = hello->uid;
	conn->ticket = hello->ticket;
	memcpy(conn->name, hello->name, sizeof(conn->name));
	conn->incarnation = hello->incarnation;
	conn->listens = where_it_listens(ctx, conn, hello);
	conn->declares = hello->listen;
	conn->in_tunnel = remote.len == 4 &&
			  node_owns_address(ctx->node, &conn->uid, ip_to4(&remote));
	conn->is_direct = !conn->proxied && !conn->in_tunnel && ip_eq(&hello->seen, &conn->local);
	duplicate_id_mark_conns(ctx, &conn->uid);
	conn->has_version = hello->ledger_version;
	if (!conn->dialled)
		conn->want = conn->proxied ? CONN_WANT_COMMAND : hello->want;
}

static void refuse(struct member_ctx *ctx, struct conn *conn, const struct hello *hello,
		   const char *why)
{
	struct endpoint at = conn->dialled ? conn->remote : where_it_listens(ctx, conn, hello);

	/* Record that the peer's cluster or settings differ from ours. For an incoming connection,
	 * that is useful only while we are still looking for our cluster. */
	if (conn->dialled || !node_in_cluster(ctx->node))
		dial_mismatched(ctx, &at, why);
	conn->refused = true;
	out_log(ctx->out, TRACE_ERR, "%s: %s -> not connected, retrying in 5 min", hello->name,
		why);
	conn_bye(conn, BYE_CLUSTER_MISMATCH, why, ctx->out);
}

/* Closes the connection, and returns false, if the peer is not the member that we meant to dial. */
static bool keep_if_meant(struct member_ctx *ctx, struct conn *conn)
{
	if (uid_is_zero(&conn->meant) || uid_eq(&conn->meant, &conn->uid))
		return true;
	dial_taken_over(ctx, &conn->remote);
	out_log(ctx->out, TRACE_DEBUG,
		"%s answers at the address of another member -> connection closed", conn->name);
	conn_bye(conn, BYE_SUPERSEDED, "the dial was meant for another agent", ctx->out);
	return false;
}

bool hello_check(struct member_ctx *ctx, struct conn *conn, const struct hello *hello)
{
	const char *why;

	if (conn->state != CONN_HELLO || conn->greeted) {
		conn_bye(conn, BYE_PROTOCOL, "an unexpected greeting", ctx->out);
		return false;
	}
	if (uid_eq(&hello->uid, &ctx->settings->uid) && hello->nonce == ctx->settings->nonce) {
		if (conn->dialled)
			dial_is_self(ctx, &conn->remote);
		conn->refused = true;
		conn_bye(conn, BYE_SELF, "the agent dialled itself", ctx->out);
		return false;
	}
	if (conns_bans(&ctx->conns, &hello->uid, ctx->out->now)) {
		conn_bye(conn, BYE_PROTOCOL, "banned for sending forged data in the last 10 min",
			 ctx->out);
		return false;
	}
	why = mismatch(ctx, hello);
	if (why) {
		refuse(ctx, conn, hello, why);
		return false;
	}
	learn(ctx, conn, hello);
	return strangers_check(ctx, conn);
}

static bool shows_new_outer_address(const struct member_ctx *ctx, const struct conn *conn)
{
	const struct node_ctx *node = ctx->node;
	struct ip outer = endpoint_ip(&node->outer);

	if (node->underlay.advertised.len || ip_eq(&conn->seen, &outer))
		return false;
	if (!ip_eq(&conn->seen, &conn->local))
		return true;
	/* If a peer outside our network sees our untranslated address, the public address that we
	 * had recorded is no longer valid. */
	return outer.len && !node_is_behind_nat(node) && conn_is_elsewhere(conn, &conn->listens);
}

/*
 * Detects NAT by comparing our address with the one at which the peer sees us. A false report would
 * force all our traffic into or out of encryption, so only the leader and the --peer nodes are
 * trusted on this. A peer that is itself behind NAT may be on our LAN and see us untranslated, so
 * it cannot prove that our NAT is gone.
 *
 * This also records our public address. Any peer may supply it while we know none, but only a
 * member or a trusted peer may change it.
 */
static void notice_nat(struct member_ctx *ctx, struct conn *conn, const struct hello *hello)
{
	struct node_ctx *node = ctx->node;
	struct ip seen = hello->seen, outer = endpoint_ip(&node->outer);
	bool differs = !ip_eq(&seen, &conn->local), may_correct;
	bool trusted =
		conn->dialled &&
		GUARD(nat_from_trusted, ledger_is_leader(ctx->view, &conn->uid) ||
						dial_target(&ctx->dial, &conn->remote)->configured);

	if (seen.len != 4 || conn->local.len != 4 || !ip_is_host(&seen) ||
	    !ip_eq(&conn->local, &node->underlay.ip))
		return;
	conn->translated = differs && conn->dialled;
	conn->seen = seen;
	may_correct = trusted || !outer.len || ledger_member(ctx->view, &conn->uid);
	if (may_correct && shows_new_outer_address(ctx, conn)) {
		node->outer = endpoint_at(seen, ctx->settings->wg_port);
		gossip_self_changed(ctx);
	}
	if (trusted && may_be_balanced(conn) && !node->lan_proven)
		bypass_balancer(ctx, conn);
	if (conn->bypasses && uid_eq(&conn->uid, &conn->meant))
		trusted = true;
	if (trusted && (differs || !hello->behind_nat))
		set_nat_seen(ctx, conn);
}

bool hello_accept(struct member_ctx *ctx, struct conn *conn, const struct hello *hello)
{
	struct ip from = endpoint_ip(&conn->remote);

	if (ip_eq(&from, &ctx->conns.wrong_key.ip))
		ctx->conns.wrong_key = (struct wrong_key){ 0 };
	conn->greeted = true;
	if (!conn->proxied)
		dial_greeted(ctx, conn, hello);
	if (conn->standing != STANDING_STRANGER)
		notice_nat(ctx, conn, hello);
	if (!keep_if_meant(ctx, conn) || !keep_one(ctx, conn))
		return false;
	conn_move(conn, CONN_UP, ctx->out->now);
	ctx->out->counters[METRIC_CONNS_OPENED]++;
	out_log(ctx->out, TRACE_INFO, "connection to %s up (%s)", conn->name,
		conn->proxied   ? "through a neighbour"
		: conn->dialled ? "we dialled"
				: "it dialled");
	return true;
}

void hello_bye(struct member_ctx *ctx, struct conn *conn, const struct bye *bye)
{
	static const enum trace_level level[BYE_REASON_COUNT] = {
		[BYE_CLUSTER_MISMATCH] = TRACE_ERR,
		[BYE_STRANGER] = TRACE_PEER,
		[BYE_PROTOCOL] = TRACE_PEER,
		[BYE_LEAVING] = TRACE_INFO,
		[BYE_SLOW] = TRACE_WARN,
	};

	/* If we have rejected the peer too, for example for mismatched settings, our own reason has
	 * already been logged. */
	if (conn->refused)
		return;
	out_log(ctx->out, bye->reason < BYE_REASON_COUNT ? level[bye->reason] : TRACE_DEBUG,
		"%s closed the connection: %s", conn_label(conn, ctx->out),
		bye->text[0] ? bye->text : "no reason given");
	if (bye->reason == BYE_STRANGER && conn->standing != STANDING_STRANGER)
		ctx->conns.called_stranger = true;
	if (bye->reason == BYE_CLUSTER_MISMATCH && conn->dialled)
		dial_mismatched(ctx, &conn->remote,
				out_text(ctx->out, "it rejected this node: %s", bye->text));
	if (conn->dialled && conn->want != CONN_WANT_COMMAND &&
	    (bye->reason == BYE_FULL || bye->reason == BYE_REBALANCE))
		dial_full(ctx, &conn->remote);
	for (size_t i = 0; conn->dialled && bye->reason == BYE_FULL && i < bye->n_try_instead; i++)
		dial_offered(ctx, &bye->try_instead[i]);
	if (conn->state == CONN_DRAIN)
		return;
	conn_close(conn, out_text(ctx->out, "it closed the connection: %s", bye->text), ctx->out);
}
