/* SPDX-License-Identifier: Apache-2.0 */
/*
 * This node's WireGuard key and device (wg.c). A key is in wg.log before the kernel or a peer sees
 * it, so a restarted agent continues with the newest one. The log is in /run: a key lasts one boot
 * at most.
 *
 * `weftctl rotate-key` replaces the key in place. Routes and nftables rules stay as they are, so
 * until a peer has learnt the new key, packets are lost, but none travels in clear.
 */
#include "core/route/private.h"

#include <assert.h>
#include <sodium/crypto_generichash.h>
#include <sodium/crypto_sign_ed25519.h>
#include <stdlib.h>

#include "base/siphash.h"

enum {
	STORE_AGAIN_MS = 5000,
	DEVICE_GRACE_MS = 30000, /* a device that worked gets this long to come back */
	LINGER_MIN_MS = 1000,
	LINGER_MAX_MS = 600000,
	NAMES_MAX = 3,
};

static bool has_key(const struct record_wg *record)
{
	return !uid_is_zero(&record->uid);
}

/* Call this when our key or device changes: our record and all pairs depend on them. */
static void self_changed(struct route_ctx *ctx)
{
	gossip_self_changed(ctx->member);
	pairs_review(ctx);
}

static void device_changed(struct route_ctx *ctx, struct transport_device *device)
{
	device->serial = route_next_serial(ctx);
	route_node_changed(ctx);
}

/* ---- the key */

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

static void use_key(struct route_ctx *ctx)
{
	struct sign_key key = sign_key_from_seed(ctx->transports.key.seed);
	struct transport_device *device = &ctx->transports.device;
	struct statement statement;

	transports_key_statement(&ctx->settings->uid, &statement);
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
	assert(!has_key(&ctx->transports.storing));
	ctx->transports.storing = *key;
	*out_store(ctx->out, STORE_WG, TRANSPORT_KEYS_TAG, true, 1) =
		(struct record){ .type = RECORD_WG, .wg = *key };
}

static void store_first_key(struct route_ctx *ctx)
{
	struct record_wg first = { .boot = ctx->settings->boot, .uid = ctx->settings->uid };

	draw_seed(ctx, bytes_of("first"), first.seed);
	first.series = siphash24(first.seed, &first.uid, sizeof(first.uid));
	store_key(ctx, &first);
}

bool transport_keys_installed(const struct route_ctx *ctx)
{
	return ctx->node->kernel.serial >= ctx->transports.device.serial;
}

void transport_keys_start(struct route_ctx *ctx, bool in_use)
{
	struct transports *transports = &ctx->transports;

	transports->grace_until = transports->keys_due = instant_never();
	transports->store_at = ctx->out->now;
	if (!uid_eq(&transports->key.uid, &ctx->settings->uid) ||
	    !boot_eq(&transports->key.boot, &ctx->settings->boot)) {
		transports->key = (struct record_wg){ 0 };
		return;
	}
	use_key(ctx);
	if (!in_use)
		return;
	/* A first record without the key would make the peers remove us. */
	transports->shown = !MUTANT(wg_restart_hides_keys);
	transports->device.wanted = true;
	transports->device.until = instant_never();
	transports->device.linger_ms = LINGER_MIN_MS;
}

/* ---- rotation */

/* Until the ledger has arrived, we do not know which pairs use WireGuard. */
static bool knows_pairs(const struct transports *transports)
{
	return transports->view_version > 0;
}

static const char *name_unacked(struct route_ctx *ctx)
{
	const struct transports *transports = &ctx->transports;
	const char *names = "";
	unsigned n = 0;

	for (size_t i = 0; i < transports->n; i++)
		if (transports->pairs[i].key_unacked && ++n <= NAMES_MAX)
			names = out_text(ctx->out, "%s%s%.40s", names, n > 1 ? ", " : "",
					 node_name_of(ctx->node, &transports->pairs[i].uid));
	return n > NAMES_MAX ? out_text(ctx->out, "%s and %u more", names, n - NAMES_MAX) : names;
}

static void begin_rotation(struct route_ctx *ctx, const struct request *request)
{
	struct record_wg next = ctx->transports.key;

	ctx->transports.client = request->client;
	draw_seed(ctx, (struct bytes){ request->random, sizeof(request->random) }, next.seed);
	store_key(ctx, &next);
}

void transport_keys_rotate(struct route_ctx *ctx, const struct request *request)
{
	struct transports *transports = &ctx->transports;

	if (transports->trouble)
		answer_refuse(ctx->node, request->client, ANSWER_FAILED, transports_no_wg(ctx),
			      "this node has no WireGuard device, so it has no key to replace");
	else if (!transports->shown)
		answer_refuse(ctx->node, request->client, ANSWER_FAILED,
			      "run 'weftctl set encrypt all' to encrypt",
			      "this node encrypts nothing, so it has no key to replace");
	else if (!knows_pairs(transports))
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER,
			      "run 'weftctl status' to see why",
			      "this node has no ledger yet, so no peer would learn a new key");
	else if (transports->client || has_key(&transports->storing))
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER,
			      "run 'weftctl peers' to see how far it is",
			      "the key is being replaced already");
	else
		begin_rotation(ctx, request);
}

void transport_keys_client_gone(struct route_ctx *ctx, uint32_t client)
{
	if (ctx->transports.client == client)
		ctx->transports.client = 0;
}

/* Answers the client once all peers have the new key, or have had enough time. */
static void follow_rotation(struct route_ctx *ctx)
{
	struct transports *transports = &ctx->transports;
	struct answer *answer;

	if (transports->n_unacked > 0 && !instant_reached(ctx->out->now, transports->answer_at)) {
		transports->keys_due = instant_min(transports->keys_due, transports->answer_at);
		return;
	}
	answer = answer_new(ctx->node, transports->client);
	if (transports->n_unacked > 0)
		text_line(answer->text,
			  "the key is replaced, but these nodes may still accept the old key, and "
			  "are cut off from this node until they learn the new one: %s",
			  name_unacked(ctx));
	else
		text_line(answer->text, "the key is replaced, and no pair uses the old one");
	transports->client = 0;
}

static void store_failed(struct route_ctx *ctx, const char *text)
{
	struct transports *transports = &ctx->transports;

	if (!transports->store_failed)
		out_log(ctx->out, TRACE_ERR, "%s -> no new WireGuard key is used; retrying", text);
	answer_refuse(ctx->node, transports->client, ANSWER_IO,
		      "make room in /run, and run the command again", "cannot store the key: %s",
		      text);
	transports->client = 0;
	transports->store_at = instant_add_ms(ctx->out->now, STORE_AGAIN_MS);
}

void transport_keys_stored(struct route_ctx *ctx, int error, const char *text)
{
	struct transports *transports = &ctx->transports;
	struct record_wg stored = transports->storing;
	bool is_rotation = has_key(&transports->key);

	transports->storing = (struct record_wg){ 0 };
	if (error)
		store_failed(ctx, text);
	transports->store_failed = error != 0;
	if (error)
		return;
	transports->key = stored;
	use_key(ctx);
	if (!is_rotation)
		return;
	transports->answer_at = instant_add_ms(ctx->out->now, transports_timeout_ms(ctx));
	pairs_key_replaced(ctx);
	self_changed(ctx);
	out_event(ctx->out, TRACE_INFO, "a new WireGuard key was asked for -> key replaced");
}

/* ---- the device */

/* Damps flapping: a member can change its rule every second. If a device is needed again soon after
 * its removal, it lingers twice as long the next time, and so does the key in our record. */
static void keep_device(struct route_ctx *ctx, struct transport_device *device, bool needed)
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
		ctx->transports.keys_due = instant_min(ctx->transports.keys_due, device->until);
	}
}

static void show_key(struct route_ctx *ctx, bool shown, enum wg_trouble trouble)
{
	struct transports *transports = &ctx->transports;

	transports->grace_until = instant_never();
	if (shown == transports->shown && trouble == transports->trouble)
		return;
	transports->shown = shown;
	transports->trouble = trouble;
	if (trouble)
		out_event(ctx->out, TRACE_WARN, "%s -> this node cannot encrypt",
			  transports_no_wg(ctx));
	self_changed(ctx);
}

static void follow_kernel(struct route_ctx *ctx)
{
	const struct kernel_report *kernel = &ctx->node->kernel;
	struct transports *transports = &ctx->transports;

	if (!transports->device.wanted) {
		show_key(ctx, false, WG_NO_TROUBLE);
	} else if (kernel->wg_up) {
		show_key(ctx, true, WG_NO_TROUBLE);
	} else if (kernel->wg_trouble) {
		if (instant_is_never(transports->grace_until))
			transports->grace_until = instant_add_ms(ctx->out->now, DEVICE_GRACE_MS);
		if (!transports->shown || instant_reached(ctx->out->now, transports->grace_until))
			show_key(ctx, false, kernel->wg_trouble);
		transports->keys_due = instant_min(transports->keys_due, transports->grace_until);
	}
}

void transport_keys_run(struct route_ctx *ctx)
{
	struct transports *transports = &ctx->transports;
	struct transport_device *device = &transports->device;
	bool is_asked_for = transports->wg_policy.rule != ENCRYPT_OFF || transports->n_asking > 0;
	bool may_be_in_use = device->n_open > 0 || (device->wanted && !knows_pairs(transports));
	bool needed = is_asked_for || may_be_in_use;
	bool is_storing = has_key(&transports->storing);

	transports->keys_due = instant_never();
	if (has_key(&transports->key)) {
		keep_device(ctx, device, needed);
		follow_kernel(ctx);
		if (transports->client && !is_storing)
			follow_rotation(ctx);
		return;
	}
	show_key(ctx, false, needed && transports->store_failed ? WG_REFUSED : WG_NO_TROUBLE);
	if (!needed || is_storing)
		return;
	if (instant_reached(ctx->out->now, transports->store_at))
		store_first_key(ctx);
	else
		transports->keys_due = transports->store_at;
}
