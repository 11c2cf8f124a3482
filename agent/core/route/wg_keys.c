/* SPDX-License-Identifier: Apache-2.0 */
/*
 * This node's two WireGuard keys and devices (wg.c). A key is in wg.log before it is used, so a
 * restart finds the keys that the kernel has. The log is in /run: a key lasts one boot at most.
 * `weftctl rotate-key` replaces each key while no pair uses it:
 *
 *   NONE --asked--> LEAVING --no pair on weft-wg, or --force: new first key--> RETURNING
 *     ^-------timeout--------+                                                     |
 *     ^-----------------------------------no pair on the detour: new second key----+
 */
#include "core/route/private.h"

#include <sodium/crypto_generichash.h>
#include <sodium/crypto_sign_ed25519.h>
#include <stdlib.h>

#include "weft/net.h"

enum {
	STORE_AGAIN_MS = 5000,
	DEVICE_GRACE_MS = 30000, /* a device that worked gets this long to come back */
	LINGER_MIN_MS = 1000,
	LINGER_MAX_MS = 600000,
	NAMES_MAX = 3,
};

static bool has_keys(const struct record_wg *record)
{
	return !uid_is_zero(&record->uid);
}

/* Call this when our keys or devices change: our record and all pairs depend on them. */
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

/* ---- keys */

/* Each rotation mixes in new randomness, so an attacker who has once read our memory cannot predict
 * later keys. */
static void draw_seed(struct route_ctx *ctx, uint8_t ret[static 32])
{
	struct statement input;

	sign_statement_begin(&input, "weft wireguard seed", &(struct uuid){ 0 });
	sign_statement_add_u64(&input, ++ctx->transports.n_seeds);
	sign_statement_add_bytes(&input, ctx->transports.entropy, sizeof(ctx->transports.entropy));
	(void)crypto_generichash(ret, 32, input.b, input.len, ctx->settings->wg_seed,
				 sizeof(ctx->settings->wg_seed));
}

static void use_key(struct route_ctx *ctx, size_t index)
{
	struct sign_key key = sign_key_from_seed(ctx->transports.keys.seeds[index]);
	struct transport_device *device = &ctx->transports.devices[index];
	struct statement statement;

	transports_key_statement(&ctx->settings->uid, &statement);
	device->claim = (struct wg_claim){ key.pk, sign_statement(&key, &statement),
					   ctx->settings->wg_ports[index] };
	/* These conversions cannot fail for a key that was made from a seed. */
	if (crypto_sign_ed25519_sk_to_curve25519(device->secret_key, (const uint8_t *)&key) != 0 ||
	    crypto_sign_ed25519_pk_to_curve25519(device->pk.b, key.pk.b) != 0)
		abort();
	if (device->wanted)
		device_changed(ctx, device);
}

static void store_keys(struct route_ctx *ctx, const struct record_wg *keys)
{
	ctx->transports.storing = *keys;
	*out_store(ctx->out, STORE_WG, TRANSPORT_KEYS_TAG, true, 1) =
		(struct record){ .type = RECORD_WG, .wg = *keys };
}

static bool seeds_differ(const struct record_wg *a, const struct record_wg *b, size_t index)
{
	return memcmp(a->seeds[index], b->seeds[index], sizeof(a->seeds[index])) != 0;
}

bool transport_keys_unsettled(const struct route_ctx *ctx, enum transport transport)
{
	const struct transports *transports = &ctx->transports;
	size_t index = transport - TRANSPORT_WG;

	return transport_is_wg(transport) &&
	       (ctx->node->kernel.serial < transports->devices[index].serial ||
		(has_keys(&transports->storing) &&
		 seeds_differ(&transports->storing, &transports->keys, index)));
}

void transport_keys_start(struct route_ctx *ctx, bool in_use)
{
	struct transports *transports = &ctx->transports;

	transports->grace_until = transports->keys_due = instant_never();
	transports->store_at = ctx->out->now;
	if (!uid_eq(&transports->keys.uid, &ctx->settings->uid) ||
	    !boot_eq(&transports->keys.boot, &ctx->settings->boot)) {
		transports->keys = (struct record_wg){ 0 };
		return;
	}
	for (size_t i = 0; i < WG_DEVICES; i++)
		use_key(ctx, i);
	if (!in_use)
		return;
	/* A first record without the keys would make the peers remove us. */
	transports->shown = !MUTANT(wg_restart_hides_keys);
	transports->devices[0].wanted = true;
	transports->devices[0].until = instant_never();
	transports->devices[0].linger_ms = LINGER_MIN_MS;
}

/* ---- rotation */

static const char *name_awaited(struct route_ctx *ctx)
{
	const struct transports *transports = &ctx->transports;
	const char *names = "";
	unsigned n = 0;

	for (size_t i = 0; i < transports->n; i++)
		if (transports_rotation_awaits(transports, &transports->pairs[i]) &&
		    ++n <= NAMES_MAX)
			names = out_text(ctx->out, "%s%s%.40s", names, n > 1 ? ", " : "",
					 node_name_of(ctx->node, &transports->pairs[i].uid));
	return n > NAMES_MAX ? out_text(ctx->out, "%s and %u more", names, n - NAMES_MAX) : names;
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
	else if (transports->client || transports->asked || transports->keys.leaving ||
		 has_keys(&transports->storing))
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER,
			      "run 'weftctl status' to see how far it is",
			      "the key is being replaced already");
	else {
		transports->client = request->client;
		transports->asked = true;
		transports->force = request->force;
		memcpy(transports->entropy, request->random, sizeof(transports->entropy));
	}
}

void transport_keys_client_gone(struct route_ctx *ctx, uint32_t client)
{
	if (ctx->transports.client == client)
		ctx->transports.client = 0;
}

static void answer_rotated(struct route_ctx *ctx)
{
	struct transports *transports = &ctx->transports;
	const char *names;
	struct answer *answer;

	if (!transports->client)
		return;
	names = name_awaited(ctx);
	answer = answer_new(ctx->node, transports->client);
	if (transports->left_behind[0])
		text_line(answer->text,
			  "the key is replaced, but these nodes still accept the old key, and are "
			  "cut off from this node until they learn the new one: %s",
			  transports->left_behind);
	else if (names[0])
		text_line(answer->text,
			  "the key is replaced; the key of " WEFT_DETOUR_NAME
			  " follows when these nodes no longer use it: %s",
			  names);
	else
		text_line(answer->text, "the key is replaced, and no pair uses the old one");
	transports->client = 0;
}

static void refuse_rotation(struct route_ctx *ctx)
{
	struct transports *transports = &ctx->transports;

	if (ctx->node->kernel.wg_trouble && !ctx->node->kernel.wg_up[1]) {
		out_event(ctx->out, TRACE_WARN, "%s -> the old key stays", transports_no_wg(ctx));
		answer_refuse(ctx->node, transports->client, ANSWER_FAILED, transports_no_wg(ctx),
			      "the key stays, because this node cannot make " WEFT_DETOUR_NAME);
	} else {
		out_event(ctx->out, TRACE_WARN,
			  "%s did not follow the change of key -> the old key stays",
			  transports->left_behind);
		answer_refuse(
			ctx->node, transports->client, ANSWER_FAILED,
			out_text(ctx->out,
				 "check that their agents run and that UDP %u may pass, or cut "
				 "them off until then with 'weftctl rotate-key --force'",
				 ctx->settings->wg_ports[1]),
			"the key stays, because these nodes did not follow: %s",
			transports->left_behind);
	}
	transports->client = 0;
	transports->left_behind[0] = '\0';
}

static void advance_rotation(struct route_ctx *ctx)
{
	struct transports *transports = &ctx->transports;
	struct record_wg next = transports->keys;
	bool is_over, all_left = GUARD(wg_all_have_left, transports->devices[0].n_open == 0);

	if (!transports->has_timeout)
		transports->timeout_at = instant_add_ms(ctx->out->now, transports_timeout_ms(ctx));
	transports->has_timeout = true;
	is_over = instant_reached(ctx->out->now, transports->timeout_at);
	if (transports->asked) {
		next.leaving = true;
		next.force = transports->force;
	} else if (next.leaving && (all_left || is_over)) {
		text_line(transports->left_behind, "%s", name_awaited(ctx));
		if (all_left || next.force) {
			draw_seed(ctx, next.seeds[0]);
			next.returning = true;
		}
		next.leaving = next.force = false;
	} else if (!next.leaving && transports->devices[1].n_open == 0) {
		draw_seed(ctx, next.seeds[1]);
		next.returning = false;
	} else {
		if (is_over)
			answer_rotated(ctx);
		else
			transports->keys_due =
				instant_min(transports->keys_due, transports->timeout_at);
		return;
	}
	store_keys(ctx, &next);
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
	struct record_wg was = transports->keys, is = transports->storing;

	transports->storing = (struct record_wg){ 0 };
	transports->asked = false;
	if (error)
		store_failed(ctx, text);
	transports->store_failed = error != 0;
	if (error)
		return;
	transports->keys = is;
	transports->has_timeout = false;
	for (size_t i = 0; i < WG_DEVICES; i++)
		if (seeds_differ(&was, &is, i))
			use_key(ctx, i);
	if (!has_keys(&was))
		return;
	if (seeds_differ(&was, &is, 0))
		pairs_key_replaced(transports);
	self_changed(ctx);
	if (is.leaving)
		out_event(
			ctx->out, TRACE_INFO,
			"a new WireGuard key was asked for -> all pairs move to " WEFT_DETOUR_NAME);
	else if (!was.leaving)
		answer_rotated(ctx);
	else if (!seeds_differ(&was, &is, 0))
		refuse_rotation(ctx);
	else if (transports->left_behind[0])
		out_event(ctx->out, TRACE_WARN,
			  "%s did not follow the change of key -> replaced by force",
			  transports->left_behind);
	else
		out_event(ctx->out, TRACE_INFO,
			  "no pair uses the old WireGuard key -> replaced; all pairs move back");
}

/* ---- devices */

/* Damps flapping: a member can change its rule every second. If a device is needed again soon after
 * its removal, it lingers twice as long the next time, and so do the keys in our record. */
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

static void show_keys(struct route_ctx *ctx, bool shown, enum wg_trouble trouble)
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

	if (!transports->devices[0].wanted) {
		show_keys(ctx, false, WG_NO_TROUBLE);
	} else if (kernel->wg_up[0]) {
		show_keys(ctx, true, WG_NO_TROUBLE);
	} else if (kernel->wg_trouble) {
		if (instant_is_never(transports->grace_until))
			transports->grace_until = instant_add_ms(ctx->out->now, DEVICE_GRACE_MS);
		if (!transports->shown || instant_reached(ctx->out->now, transports->grace_until))
			show_keys(ctx, false, kernel->wg_trouble);
		transports->keys_due = instant_min(transports->keys_due, transports->grace_until);
	}
}

void transport_keys_run(struct route_ctx *ctx)
{
	struct transports *transports = &ctx->transports;
	struct transport_device *devices = transports->devices;
	/* Until the ledger has arrived, we do not know which pairs use which key. */
	bool knows_pairs = transports->view_version > 0;
	bool rotates =
		(transports->asked || transports->keys.leaving || transports->keys.returning) &&
		GUARD(wg_knows_pairs, knows_pairs);
	bool needed = transports->wg_policy.rule != ENCRYPT_OFF || transports->n_asking > 0 ||
		      devices[0].n_open > 0 || devices[1].n_open > 0 ||
		      (!knows_pairs && devices[0].wanted);

	transports->keys_due = instant_never();
	if (has_keys(&transports->keys)) {
		keep_device(ctx, &devices[0], needed);
		keep_device(ctx, &devices[1], devices[1].n_open > 0);
		follow_kernel(ctx);
	} else {
		show_keys(ctx, false,
			  needed && transports->store_failed ? WG_REFUSED : WG_NO_TROUBLE);
	}
	if (has_keys(&transports->storing) || !(has_keys(&transports->keys) ? rotates : needed))
		return;
	if (!instant_reached(ctx->out->now, transports->store_at)) {
		transports->keys_due = instant_min(transports->keys_due, transports->store_at);
	} else if (has_keys(&transports->keys)) {
		advance_rotation(ctx);
	} else {
		struct record_wg first = { .boot = ctx->settings->boot, .uid = ctx->settings->uid };

		for (size_t i = 0; i < WG_DEVICES; i++)
			draw_seed(ctx, first.seeds[i]);
		store_keys(ctx, &first);
	}
}
