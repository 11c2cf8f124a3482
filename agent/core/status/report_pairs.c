/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports the encryption state between this node and each peer, with a reason and a hint if it is
 * not the wanted state. A pair counts as encrypted only if neither node can send unencrypted
 * traffic to the other.
 */
#include "core/status/private.h"

/* The peers that share one encryption state: their number, and the first as an example. */
struct group {
	uint32_t n;
	const struct uid *first;
};

static enum pair_state state_of(const struct wg_facts *facts)
{
	if (facts->key_unacked)
		return facts->blocker == BLOCKER_MOVING ? PAIR_IS_CHANGING : PAIR_IS_CUT;
	if (facts->sealed && facts->transport == TRANSPORT_WG)
		return facts->wanted == TRANSPORT_TUNNEL ? PAIR_IS_CHANGING : PAIR_IS_ENCRYPTED;
	if (facts->blocker == BLOCKER_MOVING)
		return PAIR_IS_CHANGING;
	if (facts->transport == TRANSPORT_NONE)
		return PAIR_IS_CUT;
	if (facts->must_encrypt)
		return PAIR_IS_EXPOSED;
	return facts->blocker == BLOCKER_NO_ANSWER ? PAIR_IS_CHANGING : PAIR_IS_PLAIN;
}

static uint32_t count_others(const struct status_ctx *ctx)
{
	return (uint32_t)ctx->view->n_attached - !!ledger_member(ctx->view, &ctx->settings->uid);
}

bool report_pairs_count(const struct status_ctx *ctx, struct pair_counts *ret)
{
	const struct wg *wg = &ctx->route->wg;
	uint32_t others;

	*ret = (struct pair_counts){ 0 };
	if (wg->n == 0 && ctx->route->wg.rule == ENCRYPT_AUTO)
		return false;
	for (size_t i = 0; i < wg->n; i++) {
		struct wg_facts facts;

		wg_facts(ctx->route, &wg->pairs[i].uid, &facts);
		ret->in_state[state_of(&facts)]++;
		ret->n_unable += facts.trouble != WG_NO_TROUBLE;
	}
	others = count_others(ctx);
	if (others > wg->n)
		ret->in_state[PAIR_IS_PLAIN] += others - (uint32_t)wg->n;
	return true;
}

/* ---- explaining why a pair is not in its wanted state, and how to fix it */

static unsigned port_of(const struct status_ctx *ctx, enum transport transport)
{
	return transport == TRANSPORT_WG ? ctx->settings->wg_port : ctx->settings->vxlan_port;
}

/* Returns why the pair has not reached its wanted state, or NULL. */
static const char *reason_of(struct status_ctx *ctx, const struct wg_facts *facts, const char *name)
{
	static const char *const errors[] = {
		[WG_NO_TROUBLE] = "cannot set up WireGuard",
		[WG_NO_MODULE] = "has no WireGuard in its kernel",
		[WG_PORT_TAKEN] = "cannot open WireGuard's port",
		[WG_REFUSED] = "cannot set up WireGuard",
	};
	struct out *out = ctx->out;

	switch (facts->blocker) {
	case BLOCKER_NONE:
	case BLOCKER_MOVING:
		break;
	case BLOCKER_NO_ANSWER:
		return out_text(out, "%s does not answer on UDP %u", name,
				port_of(ctx, facts->wanted));
	case BLOCKER_UNHEARD:
		return out_text(out, "%s has not been heard of", name);
	case BLOCKER_OWN_ERROR:
		return out_text(out, "%s %s", ctx->settings->name, errors[ctx->route->wg.trouble]);
	case BLOCKER_OWN_KERNEL:
		return out_text(out, "the kernel of %s refuses the change", ctx->settings->name);
	case BLOCKER_PEER_ERROR:
		return out_text(out, "%s %s", name, errors[facts->trouble]);
	case BLOCKER_NO_KEY:
		return out_text(out, "%s has published no key, and still sends unencrypted", name);
	case BLOCKER_FALSE_KEY:
		return out_text(out, "%s publishes a key that is not its own", name);
	}
	return NULL;
}

/* Returns advice on fixing the pair's encryption, or NULL if there is nothing more specific than
 * running `weftctl doctor`. */
static const char *hint_of(struct status_ctx *ctx, const struct wg_facts *facts, const char *name)
{
	struct out *out = ctx->out;

	if (facts->blocker == BLOCKER_OWN_ERROR && wg_trouble_text(ctx->route)[0])
		return out_text(out, "%s", wg_trouble_text(ctx->route));
	if (facts->blocker == BLOCKER_NO_KEY)
		return out_text(out, "start the agent on %s", name);
	if (facts->blocker == BLOCKER_FALSE_KEY)
		return out_text(out, "treat %s as compromised: see 'weftctl help forget'", name);
	if (facts->blocker == BLOCKER_NO_ANSWER)
		return out_text(out,
				"check that its agent runs, and allow UDP %u between %s and %s",
				port_of(ctx, facts->wanted), ctx->settings->name, name);
	return NULL;
}

/* Adds one message for the whole group, giving the reason that applies to its first pair. */
static void add_group(struct status_ctx *ctx, Weft__Local__Status *report, struct group group,
		      enum fault_code code, const char *effect)
{
	const char *self = ctx->settings->name, *name, *more;
	struct fault_draft fault = { code };
	struct wg_facts facts;

	if (group.n == 0)
		return;
	wg_facts(ctx->route, group.first, &facts);
	fault.node = name = node_name_of(ctx->node, group.first);
	if (facts.blocker == BLOCKER_OWN_ERROR || facts.blocker == BLOCKER_OWN_KERNEL)
		fault.node = self;
	if (code == FAULT_ENCRYPTION && fault.node == self && *wg_trouble_text(ctx->route))
		fault.code = FAULT_NO_WIREGUARD;
	more = group.n > 1 ? out_text(ctx->out, " (and %u more)", group.n - 1) : "";
	fault.what = out_text(ctx->out, "%s and %s%s %s: %s", self, name, more, effect,
			      reason_of(ctx, &facts, name) ?: "cause unknown");
	fault.next = hint_of(ctx, &facts, name);
	report_add(ctx, report, fault);
}

/* Finds the pairs of nodes that are stuck while turning encryption on or off, and groups them by
 * their current state. Peers that we have never heard from are skipped, because report_verdict.c
 * reports them. */
static void group_stalled_pairs(const struct status_ctx *ctx,
				struct group groups[static PAIR_STATES])
{
	for (size_t i = 0; i < ctx->route->wg.n; i++) {
		const struct uid *uid = &ctx->route->wg.pairs[i].uid;
		struct wg_facts facts;
		struct group *group;

		wg_facts(ctx->route, uid, &facts);
		if (facts.blocker == BLOCKER_NONE || facts.blocker == BLOCKER_MOVING ||
		    facts.blocker == BLOCKER_UNHEARD)
			continue;
		group = &groups[state_of(&facts) == PAIR_IS_ENCRYPTED ? PAIR_IS_CHANGING
								      : state_of(&facts)];
		if (group->n++ == 0)
			group->first = uid;
	}
}

static void fill_counts(struct status_ctx *ctx, Weft__Local__Encryption *ret)
{
	struct pair_counts counts;

	if (!report_pairs_count(ctx, &counts))
		counts.in_state[PAIR_IS_PLAIN] = count_others(ctx);
	ret->pairs = out_list(ctx->out, PAIR_STATES);
	for (enum pair_state state = PAIR_IS_PLAIN; state < PAIR_STATES; state++)
		ret->pairs[ret->n_pairs++] = report_new_counter(ctx, pair_state_name(state), state,
								counts.in_state[state]);
	ret->unable_peers = counts.n_unable;
}

void report_pairs(struct status_ctx *ctx, Weft__Local__Status *report)
{
	Weft__Local__Encryption *ret = report->encryption = OUT_NEW(ctx->out, encryption);
	struct group groups[PAIR_STATES] = { 0 };

	ret->rule = ctx->route->wg.rule;
	ret->port = ctx->settings->wg_port;
	report->vxlan_port = ctx->settings->vxlan_port;
	if (ctx->route->wg.shown)
		ret->key = report_text_wg_key(ctx, &ctx->route->wg.device.pk);
	ret->trouble = ctx->node->kernel.wg_trouble ?: ctx->route->wg.trouble;
	ret->trouble_text = wg_trouble_text(ctx->route);
	ret->trouble_command = ctx->node->kernel.no_wg.command;
	fill_counts(ctx, ret);
	group_stalled_pairs(ctx, groups);
	add_group(ctx, report, groups[PAIR_IS_EXPOSED], FAULT_IN_CLEAR,
		  "must encrypt, but still send unencrypted traffic");
	add_group(ctx, report, groups[PAIR_IS_CUT], FAULT_NO_ENCRYPTION,
		  "must encrypt, and are cut off");
	add_group(ctx, report, groups[PAIR_IS_CHANGING], FAULT_ENCRYPTION,
		  "cannot finish changing their encryption");
	/* Warn that WireGuard cannot be set up on this node, unless some pair needs it. In that
	 * case the messages added above already give this error as their reason. */
	if (!(ctx->route->wg.trouble && ctx->route->wg.n_asking))
		report_warn(ctx, report, FAULT_NO_WIREGUARD, ret->trouble_text);
}

void report_pairs_of_peer(struct status_ctx *ctx, const struct uid *uid, Weft__Local__Peer *peer)
{
	struct wg_facts facts;

	wg_facts(ctx->route, uid, &facts);
	peer->encryption = state_of(&facts);
	peer->wireguard_key = report_text_wg_key(ctx, &facts.pk);
	peer->encryption_why = reason_of(ctx, &facts, peer->name) ?: "";
}

const char *report_pairs_ports(struct status_ctx *ctx)
{
	const struct config *settings = ctx->settings;
	struct pair_counts pairs;
	uint32_t *in_state = pairs.in_state;

	if (!report_pairs_count(ctx, &pairs) || !in_state[PAIR_IS_ENCRYPTED])
		return out_text(ctx->out, "%u", settings->vxlan_port);
	if (in_state[PAIR_IS_PLAIN] + in_state[PAIR_IS_CHANGING] == 0)
		return out_text(ctx->out, "%u", settings->wg_port);
	return out_text(ctx->out, "%u and %u", settings->vxlan_port, settings->wg_port);
}
