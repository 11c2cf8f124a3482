/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Authenticates the probes and other UDP datagrams between this agent and a peer. A "channel" holds
 * the keys for one peer. Each direction has its own key for the message authentication code (MAC).
 * It is derived by X25519 from the two nodes' signing keys in the ledger, and from the random nonce
 * that each agent picks at startup and publishes in its member record. No other member can compute
 * the key, and no handshake is needed, which matters because the link between the two nodes may be
 * broken.
 */
#include "core/route/private.h"

#include <sodium/crypto_generichash.h>
#include <sodium/crypto_scalarmult.h>
#include <sodium/crypto_sign_ed25519.h>
#include <sodium/utils.h>

#include "base/siphash.h"
#include "base/vec.h"

enum { DIAL_PAUSE_MS = 2000 };
/* The channels to nodes that probe us, but that we do not probe, are discarded when the table has
 * this many more entries than we have probed peers. */
enum { CHANNELS_SPARE = 256 };

static void derive_key(const struct route_ctx *ctx, const uint8_t shared[static 32], uint64_t from,
		       uint64_t to, uint8_t ret[static 16])
{
	struct statement statement;

	sign_statement_begin(&statement, "weft datagram 1", &ctx->node->cluster);
	sign_statement_add_u64(&statement, from);
	sign_statement_add_u64(&statement, to);
	crypto_generichash(ret, 16, statement.b, statement.len, shared, 32);
}

static struct channel open_channel(const struct route_ctx *ctx, const struct path_ends *ends)
{
	struct channel channel = { ends->member->uid, ends->peer_nonce };
	const struct peer_row *row = ledger_member(ctx->view, &channel.uid);
	uint8_t ours[32], theirs[32], shared[32];

	crypto_sign_ed25519_sk_to_curve25519(ours, (const uint8_t *)&ctx->settings->sign_key);
	/* If the peer's public key is invalid, derive the keys from our own secret, so that nobody
	 * can authenticate as that peer. */
	if (crypto_sign_ed25519_pk_to_curve25519(theirs, row->sign_pk.b) != 0 ||
	    crypto_scalarmult(shared, ours, theirs) != 0)
		memcpy(shared, ours, sizeof(shared));
	derive_key(ctx, shared, ctx->settings->nonce, channel.nonce, channel.send_key);
	derive_key(ctx, shared, channel.nonce, ctx->settings->nonce, channel.receive_key);
	sodium_memzero(ours, sizeof(ours));
	sodium_memzero(shared, sizeof(shared));
	return channel;
}

struct channel *channel_to(struct route_ctx *ctx, const struct path_ends *ends)
{
	struct channels *all = &ctx->channels;
	const struct uid *uid = &ends->member->uid;
	size_t at;

	if (all->n > ctx->peers.n + CHANNELS_SPARE)
		for (size_t i = all->n; i-- > 0;)
			if (!peers_find(&ctx->peers, &all->items[i].uid))
				VEC_REMOVE(all->items, all->n, i);
	at = VEC_LOWER_BOUND(all->n, i, uid_cmp(&all->items[i].uid, uid) < 0);
	if (at == all->n || !uid_eq(&all->items[at].uid, uid))
		*VEC_INSERT(all->items, all->n, all->cap, at) = open_channel(ctx, ends);
	else if (all->items[at].nonce != ends->peer_nonce)
		all->items[at] = open_channel(ctx, ends);
	return &all->items[at];
}

void channel_send(struct route_ctx *ctx, const struct path_ends *ends, struct datagram datagram)
{
	const struct peer *peer = peers_find(&ctx->peers, &ends->member->uid);
	struct ip remote = endpoint_ip(&datagram.remote);
	bool is_to_relay = prefix_has(ctx->settings->range, ip_to4(&remote));

	/* VIA_ROUTE normally follows the same route as pod traffic. If that traffic can bypass the
	 * tunnel (native routing), force the datagram through the tunnel anyway: the native path is
	 * probed separately, and IPv6 traffic still depends on the tunnel. */
	if (datagram.via == VIA_ROUTE && peer && peer->paths[SLOT_NATIVE].kind)
		datagram.via = VIA_TUNNEL;
	datagram.sender = path_ends_block_of(ctx, ends->own_ip);
	datagram.cookie = ends->peer_nonce & DATAGRAM_COOKIE_MASK;
	datagram.from_ip = ends->own_ip;
	datagram.to_ip = ends->peer_ip;
	datagram.local = is_to_relay ? ip_from4(ends->own_ip)
				     : node_source_ip(ctx->node, remote.len);
	if (remote.len && !datagram.local.len)
		return;
	datagram.to_mac = uid_mac(&ends->member->uid);
	memcpy(datagram.mac_key, channel_to(ctx, ends)->send_key, sizeof(datagram.mac_key));
	out_add(ctx->out, ACTION_DATAGRAM)->datagram =
		arena_memdup(&ctx->out->arena, &datagram, sizeof(datagram));
}

/* A datagram that fails authentication may mean that the peer restarted with a new nonce while we
 * were disconnected. Connect now to get its new record, rather than waiting for the reconnection
 * backoff. */
static void fetch_record(struct route_ctx *ctx, const struct member *member)
{
	if (conns_up_with(&ctx->member->conns, &member->uid) ||
	    !route_is_past(ctx, ctx->channels.dial_at))
		return;
	ctx->channels.dial_at = route_in_ms(ctx, DIAL_PAUSE_MS);
	(void)dial_probe(ctx->member, member);
}

bool channel_accept(struct route_ctx *ctx, const struct datagram *datagram, struct path_ends *ret)
{
	const struct member *sender = path_ends_member_of(ctx, datagram->sender);
	struct bytes covered = datagram->covered;

	if (!sender || !path_ends_find(ctx, &sender->uid, ret))
		return false;
	if (GUARD(datagram_has_mac, datagram->mac == siphash24(channel_to(ctx, ret)->receive_key,
							       covered.data, covered.len)))
		return true;
	fetch_record(ctx, sender);
	return false;
}
