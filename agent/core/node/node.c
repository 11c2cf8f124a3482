/* SPDX-License-Identifier: Apache-2.0 */
/* Accessors for the state of this node, shared by several subsystems. */
#include "core/node/node.h"

#include "weft/net.h"

void node_init(struct node_ctx *ctx, const struct rows_codec *codec)
{
	out_init(&ctx->out);
	ctx->view.codec = codec;
	ctx->writer = ledger_writer_new(&ctx->settings.sign_key, codec);
}

void node_done(struct node_ctx *ctx)
{
	ledger_writer_free(ctx->writer);
	ledger_done(&ctx->view);
	k8s_done(&ctx->k8s);
	out_done(&ctx->out);
}

bool node_in_cluster(const struct node_ctx *ctx)
{
	return !uuid_is_zero(&ctx->cluster);
}

bool node_is_only_manager(const struct node_ctx *ctx)
{
	return managers_count(&ctx->view.config) == 1 &&
	       managers_include(&ctx->view.config, &ctx->settings.uid);
}

const char *node_leader_advice(struct node_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view.config;
	const struct uid *deputy = NULL;

	for (size_t i = 0; i < config->n_promotions; i++)
		if (!config->promotions[i].until &&
		    !ledger_is_leader(&ctx->view, &config->promotions[i].uid))
			deputy = &config->promotions[i].uid;
	if (managers_allow(config, &ctx->settings.uid))
		return "run 'weftctl leader move --force'";
	if (!deputy)
		return "restore its backup, or run 'weftctl recover' here";
	return out_text(&ctx->out, "run 'weftctl leader move --force' on %.64s",
			node_name_of(ctx, deputy));
}

bool node_is_behind_nat(const struct node_ctx *ctx)
{
	return ctx->nat_seen && ctx->underlay.advertised.len == 0;
}

bool node_has_moved(const struct node_ctx *ctx)
{
	struct ip own = node_underlay_ip(ctx);

	return own.len && ctx->known_at.own.len && !ip_eq(&own, &ctx->known_at.own);
}

void node_clear_store_error(struct node_ctx *ctx, enum store_file file)
{
	if (ctx->failed_store == file)
		ctx->trouble[0] = '\0';
}

struct ip node_underlay_ip(const struct node_ctx *ctx)
{
	const struct underlay *underlay = &ctx->underlay;

	if (!underlay->have)
		return (struct ip){ 0 };
	return underlay->advertised.len > 0 ? underlay->advertised : underlay->ip;
}

struct ip node_source_ip(const struct node_ctx *ctx, uint8_t ip_len)
{
	const struct underlay *underlay = &ctx->underlay;

	if (underlay->ip.len == ip_len)
		return underlay->ip;
	return underlay->other_ip.len == ip_len ? underlay->other_ip : (struct ip){ 0 };
}

struct endpoint node_listen(const struct node_ctx *ctx)
{
	if (!ctx->underlay.have) /* messages cannot carry a port without an address */
		return (struct endpoint){ 0 };
	return endpoint_at(node_underlay_ip(ctx), ctx->settings.port);
}

uint32_t node_transport_mtu(uint32_t underlay_mtu, uint8_t ip_len, enum transport transport)
{
	uint32_t headers = transport == TRANSPORT_WG ? WEFT_WG_OVERHEAD : WEFT_TUNNEL_OVERHEAD;

	if (ip_len == 16)
		headers += 20; /* the outer header of IPv6 is longer than that of IPv4 */
	return underlay_mtu > headers ? underlay_mtu - headers : 0;
}

uint32_t node_pod_mtu(const struct underlay *underlay)
{
	return node_transport_mtu(underlay->mtu, underlay->ip.len, TRANSPORT_TUNNEL);
}

const struct peer_row *node_own_row(const struct node_ctx *ctx)
{
	const struct peer_row *row = ledger_member(&ctx->view, &ctx->settings.uid);

	return ctx->id_state == ID_OURS ? row : NULL;
}

const char *node_name_of(const struct node_ctx *ctx, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(&ctx->view, uid);

	return row ? row->name : "(unknown)";
}

bool node_owns_address(const struct node_ctx *ctx, const struct uid *uid, uint32_t ip)
{
	return ledger_owns(&ctx->view, uid, (ip - ctx->view.config.range.ip) / BLOCK_SIZE);
}

bool node_update_floor(struct node_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view.config;
	struct floor *floor = &ctx->floor;
	bool has_rule = config->encrypt_in == floor->encrypt_in
				? config->encrypt > floor->encrypt
				: config->encrypt_in > floor->encrypt_in;
	bool has_policies = config->policies_in > floor->policies_in;

	if (GUARD(floor_stays, has_rule)) {
		floor->encrypt = (enum encrypt_rule)config->encrypt;
		floor->encrypt_in = config->encrypt_in;
	}
	if (has_policies)
		floor->policies_in = config->policies_in;
	return has_rule || has_policies;
}

const char *node_reset_name(const struct node_ctx *ctx)
{
	return ctx->settings.k8s ? "reset.yaml" : "weftd --reset";
}
