/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages this node's WireGuard key and device (see wg.c). A key is written to wg.log before the
 * kernel or any peer sees it, so a restarted agent continues with the newest key. The log is in
 * /run, so a key never survives a reboot.
 *
 * Peers learn the public key from our member record.
 *
 * `weftctl rotate-key` replaces the key in place. Routes and nftables rules do not change, so until
 * a peer has learnt the new key, packets are lost rather than sent unencrypted.
 */
#include "core/route/private.h"

#include <assert.h>
#include <sodium/crypto_generichash.h>
#include <sodium/crypto_sign_ed25519.h>
#include <stdlib.h>

enum {
	STORE_AGAIN_MS = 5000,
	/* If a working WireGuard device fails, we wait this long for it to recover before we
	 * withdraw our key from our member record. Withdrawing the key makes every peer that must
	 * encrypt to us remove its routes to us. */
	DEVICE_GRACE_MS = 30000,
	LINGER_MIN_MS = 1000,
	LINGER_MAX_MS = 600000,
	NAMES_MAX = 3,
};

static bool has_key(const struct record_wg *record)
{
	return !uid_is_zero(&record->uid);
}

/* Call this when our key or device changes. It republishes our member record, which carries the
 * public key, and reconsiders for each peer whether we can encrypt to it. */
static void self_changed(struct route_ctx *ctx)
{
	gossip_self_changed(ctx->member);
	wg_pairs_review(ctx);
}

static void device_changed(struct route_ctx *ctx, struct wg_own_device *device)
{
	device->serial = route_next_serial(ctx);
	route_node_changed(ctx);
}

/* ---- generating, storing and restoring our key */

/* Each rotation mixes in new randomness, so an attacker who has once read our memory cannot predict
 * later keys. */
static void draw_seed(const struct route_ctx *ctx, struct bytes random, uint8_t ret[static 32])
{
	struct statement input;

	sign_statement_begin(&input, "weft wireguard seed", &(struct uuid){ 0 });
	sign_statement_add_bytes(&input, random.data, random.len);
	(void)crypto_generichash(ret, 32, input.b, input.len, ctx->settings->wg_seed,
				 sizeof(ctx->settings->wg_seed));
}

/* Builds the data that a node signs with its WireGuard key to prove that it owns the key. It
 * includes no cluster ID, because a new node creates its key before it joins a cluster. */
void wg_key_statement(const struct uid *uid, struct statement *ret)
{
	sign_statement_begin(ret, "weft wireguard 1", &(struct uuid){ 0 });
	sign_statement_add_bytes(ret, uid->b, sizeof(uid->b));
}

static void use_key(struct route_ctx *ctx)
{
	struct sign_key key = sign_key_from_seed(ctx->wg.key.seed);
	struct wg_own_device *device = &ctx->wg.device;
	struct statement statement;

	wg_key_statement(&ctx->settings->uid, &statement);
	device->claim = (struct wg_claim){ key.pk, sign_statement(&key, &statement),
					   ctx->settings->wg_port };
	/* These conversions cannot fail for a key that was made from a seed. */
	if (crypto_sign_ed25519_sk_to_curve25519(device->secret_key, (const uint8_t *)&key) != 0 ||
	    crypto_sign_ed25519_pk_to_curve25519(device->pk.b, key.pk.b) != 0)
		abort();
	if (device->wanted)
		device_changed(ctx, device);
}

static void store_key(struct route_ctx *ctx, const struct record_wg *key)
{
	assert(!has_key(&ctx->wg.storing));
	ctx->wg.storing = *key;
	*out_store(ctx->out, STORE_WG, WG_KEY_TAG, true, 1) =
		(struct record){ .type = RECORD_WG, .wg = *key };
}

static void store_first_key(struct route_ctx *ctx)
{
	struct record_wg first = { .boot = ctx->settings->boot, .uid = ctx->settings->uid };

	draw_seed(ctx, bytes_of("first"), first.seed);
	store_key(ctx, &first);
}

bool wg_key_installed(const struct route_ctx *ctx)
{
	return ctx->node->kernel.serial >= ctx->wg.device.serial;
}

void wg_key_start(struct route_ctx *ctx, bool in_use)
{
	struct wg *wg = &ctx->wg;

	wg->grace_until = wg->key_due = instant_never();
	wg->store_at = ctx->out->now;
	if (!uid_eq(&wg->key.uid, &ctx->settings->uid) ||
	    !boot_eq(&wg->key.boot, &ctx->settings->boot)) {
		wg->key = (struct record_wg){ 0 };
		return;
	}
	use_key(ctx);
	if (!in_use)
		return;
	/* The agent has restarted while WireGuard carries traffic. Publish the key in our very
	 * first member record: peers that saw a record without it would remove us from their
	 * WireGuard devices, and interrupt that traffic. */
	wg->shown = RULE(wg_restart_shows_keys, true);
	wg->device.wanted = true;
	wg->device.until = instant_never();
	wg->device.linger_ms = LINGER_MIN_MS;
}

/* ---- replacing our key for `weftctl rotate-key` */

/* Until the ledger has arrived, we do not know which pairs use WireGuard. */
static bool knows_pairs(const struct wg *wg)
{
	return wg->view_version > 0;
}

static const char *name_unacked(struct route_ctx *ctx)
{
	const struct wg *wg = &ctx->wg;
	const char *names = "";
	unsigned n = 0;

	for (size_t i = 0; i < wg->n; i++)
		if (wg_pair_may_lack_our_key(&wg->pairs[i]) && ++n <= NAMES_MAX)
			names = out_text(ctx->out, "%s%s%.40s", names, n > 1 ? ", " : "",
					 node_name_of(ctx->node, &wg->pairs[i].uid));
	return n > NAMES_MAX ? out_text(ctx->out, "%s and %u more", names, n - NAMES_MAX) : names;
}

static void begin_rotation(struct route_ctx *ctx, const struct request *request)
{
	struct record_wg next = ctx->wg.key;

	ctx->wg.client = request->client;
	draw_seed(ctx, (struct bytes){ request->random, sizeof(request->random) }, next.seed);
	store_key(ctx, &next);
}

void wg_key_rotate(struct route_ctx *ctx, const struct request *request)
{
	struct wg *wg = &ctx->wg;

	if (wg->trouble)
		answer_refuse(ctx->node, request->client, ANSWER_FAILED, wg_trouble_text(ctx),
			      "this node has no WireGuard device, so it has no key to replace");
	else if (!wg->shown)
		answer_refuse(ctx->node, request->client, ANSWER_FAILED,
			      "run 'weftctl set encrypt all' to encrypt",
			      "this node encrypts nothing, so it has no key to replace");
	else if (!knows_pairs(wg))
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER,
			      "run 'weftctl status' to see why",
			      "this node has no ledger yet, so no peer would learn a new key");
	else if (wg->client || has_key(&wg->storing))
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER,
			      "run 'weftctl peers' to see the progress",
			      "a key rotation is already in progress");
	else
		begin_rotation(ctx, request);
}

void wg_key_client_gone(struct route_ctx *ctx, uint32_t client)
{
	if (ctx->wg.client == client)
		ctx->wg.client = 0;
}

/* Replies to `weftctl rotate-key` once all peers have the new key, or after a timeout. */
static void follow_rotation(struct route_ctx *ctx)
{
	struct wg *wg = &ctx->wg;
	struct answer *answer;

	if (wg->n_unacked > 0 && !instant_reached(ctx->out->now, wg->answer_at)) {
		wg->key_due = instant_min(wg->key_due, wg->answer_at);
		return;
	}
	answer = answer_new(ctx->node, wg->client, ANSWER_WITH_NOTHING);
	if (wg->n_unacked > 0)
		text_line(answer->text,
			  "the key is replaced, but these nodes may still accept the old key, and "
			  "are cut off from this node until they learn the new one: %s",
			  name_unacked(ctx));
	else
		text_line(answer->text, "the key is replaced, and no pair uses the old one");
	wg->client = 0;
}

static void store_failed(struct route_ctx *ctx, const char *text)
{
	struct wg *wg = &ctx->wg;

	if (!wg->store_failed)
		out_log(ctx->out, TRACE_ERR, "%s -> no new WireGuard key is used; retrying", text);
	answer_refuse(ctx->node, wg->client, ANSWER_IO,
		      "make room in /run, and run the command again", "cannot store the key: %s",
		      text);
	wg->client = 0;
	wg->store_at = instant_add_ms(ctx->out->now, STORE_AGAIN_MS);
}

void wg_key_stored(struct route_ctx *ctx, int error, const char *text)
{
	struct wg *wg = &ctx->wg;
	struct record_wg stored = wg->storing;
	bool is_rotation = has_key(&wg->key);

	wg->storing = (struct record_wg){ 0 };
	if (error)
		store_failed(ctx, text);
	wg->store_failed = error != 0;
	if (error)
		return;
	wg->key = stored;
	use_key(ctx);
	if (!is_rotation)
		return;
	wg->answer_at = instant_add_ms(ctx->out->now, wg_timeout_ms(ctx));
	wg_pairs_key_replaced(ctx);
	self_changed(ctx);
	out_event(ctx->out, TRACE_INFO, "a new WireGuard key was requested -> key replaced");
}

/* ---- creating and removing the WireGuard device */

/* Creates the WireGuard device when it is needed, and removes it after a delay when it is not. Our
 * key is published while the device exists, so each change sends a new member record to all nodes.
 * A peer could provoke that every second by switching encryption on and off, so the delay doubles
 * whenever the device is needed again soon after its removal. */
static void keep_device(struct route_ctx *ctx, struct wg_own_device *device, bool needed)
{
	struct instant now = ctx->out->now;

	if (needed && !device->wanted) {
		bool soon = device->linger_ms &&
			    instant_diff_ms(now, device->until) < LINGER_MAX_MS;

		device->linger_ms = soon ? device->linger_ms * 2 : LINGER_MIN_MS;
		if (device->linger_ms > LINGER_MAX_MS)
			device->linger_ms = LINGER_MAX_MS;
		device->wanted = true;
		device_changed(ctx, device);
	}
	if (needed)
		device->until = instant_never();
	if (needed || !device->wanted)
		return;
	if (instant_is_never(device->until))
		device->until = instant_add_ms(now, device->linger_ms);
	if (instant_reached(now, device->until)) {
		device->wanted = false;
		device_changed(ctx, device);
	} else {
		ctx->wg.key_due = instant_min(ctx->wg.key_due, device->until);
	}
}

static void show_key(struct route_ctx *ctx, bool shown, enum wg_trouble trouble)
{
	struct wg *wg = &ctx->wg;

	wg->grace_until = instant_never();
	if (shown == wg->shown && trouble == wg->trouble)
		return;
	wg->shown = shown;
	wg->trouble = trouble;
	if (trouble)
		out_event(ctx->out, TRACE_WARN, "%s -> this node cannot encrypt",
			  wg_trouble_text(ctx));
	self_changed(ctx);
}

static void follow_kernel(struct route_ctx *ctx)
{
	const struct kernel_report *kernel = &ctx->node->kernel;
	struct wg *wg = &ctx->wg;

	if (!wg->device.wanted) {
		show_key(ctx, false, WG_NO_TROUBLE);
	} else if (kernel->wg_up) {
		show_key(ctx, true, WG_NO_TROUBLE);
	} else if (kernel->wg_trouble) {
		if (instant_is_never(wg->grace_until))
			wg->grace_until = instant_add_ms(ctx->out->now, DEVICE_GRACE_MS);
		if (!wg->shown || instant_reached(ctx->out->now, wg->grace_until))
			show_key(ctx, false, kernel->wg_trouble);
		wg->key_due = instant_min(wg->key_due, wg->grace_until);
	}
}

void wg_key_run(struct route_ctx *ctx)
{
	struct wg *wg = &ctx->wg;
	struct wg_own_device *device = &wg->device;
	bool is_asked_for = wg->rule != ENCRYPT_AUTO || wg->n_asking > 0;
	bool may_be_in_use = device->n_open > 0 || (device->wanted && !knows_pairs(wg));
	bool needed = is_asked_for || may_be_in_use;
	bool is_storing = has_key(&wg->storing);

	wg->key_due = instant_never();
	if (has_key(&wg->key)) {
		keep_device(ctx, device, needed);
		follow_kernel(ctx);
		if (wg->client && !is_storing)
			follow_rotation(ctx);
		return;
	}
	show_key(ctx, false, needed && wg->store_failed ? WG_REFUSED : WG_NO_TROUBLE);
	if (!needed || is_storing)
		return;
	if (instant_reached(ctx->out->now, wg->store_at))
		store_first_key(ctx);
	else
		wg->key_due = wg->store_at;
}
