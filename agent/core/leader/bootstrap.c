/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creates the cluster (protocol.md 3.7). On plain Linux that happens at the first start after
 * `weftctl init`. In Kubernetes the holder of the leader Lease does it, if neither the ConfigMap
 * nor any other Node has a ledger. Until this node is in a cluster, this file also provides the
 * status message that says what it is waiting for.
 */
#include "core/leader/private.h"

/* ---- the status message of a node that is not yet in a cluster */

static void k8s_waiting_for(const struct leader_ctx *ctx, char text[static TEXT_LEN_MAX + 1])
{
	const struct k8s *k8s = &ctx->node->k8s;

	if (k8s->trouble[0])
		text_line(text, "%s", k8s->trouble);
	else if (k8s->no_range[0])
		text_line(text, "%s", k8s->no_range);
	else if (!k8s->told)
		text_line(text, "waiting for weft-kube, which runs beside this agent, to list "
				"the cluster's nodes");
	else if (!k8s_may_lead(ctx->node) && !k8s->head.term)
		text_line(text, "waiting for Weft's pods on the control-plane nodes");
	else if (ctx->member->keys.ids.n == 0)
		text_line(text, "%s",
			  ctx->member->keys.trouble[0]
				  ? ctx->member->keys.trouble
				  : "waiting for weft-kube to read the Secret weft");
	else if (!k8s->whole.number)
		text_line(text, "waiting for the API server's list of nodes");
	else if (ctx->node->k8s.head.term)
		text_line(text,
			  "%s keeps the ledger: waiting to reach it or another node of the "
			  "cluster, or for the next leader",
			  ctx->node->k8s.head.node);
	else if (ctx->lease.held)
		text_line(text, "asking the other nodes whether a Weft cluster exists; waiting "
				"up to 30 s for those that do not answer");
	else if (ctx->lease.holder[0])
		text_line(text, "%s is creating the cluster: waiting for its ledger",
			  ctx->lease.holder);
	else
		text_line(text,
			  "waiting for a node that Kubernetes lists to take the Lease weft-leader");
}

void bootstrap_waiting_for(const struct leader_ctx *ctx, char text[static TEXT_LEN_MAX + 1])
{
	text[0] = '\0';
	if (node_in_cluster(ctx->node))
		return;
	if (member_is_offered_cluster(ctx->member) && ctx->node->k8s.head.term)
		text_line(text, "a cluster exists already: waiting for the ledger that %s names",
			  ctx->settings->etcd ? "etcd" : k8s_ledger_name(ctx->node));
	else if (member_is_offered_cluster(ctx->member))
		text_line(text,
			  "a cluster exists already: waiting for its ledger, which %s must "
			  "confirm; this node must be able to dial them, and they must agree",
			  ctx->settings->k8s ? "the nodes that Kubernetes lists"
					     : "the nodes named by --peer");
	else if (ctx->node->logs_lost)
		text_line(text,
			  "the logs of this node's earlier cluster cannot be read, "
			  "so it will not create a new one: waiting to reach the "
			  "other nodes; to abandon that cluster, use '%s'",
			  node_reset_name(ctx->node));
	else if (ctx->settings->k8s)
		k8s_waiting_for(ctx, text);
	else if (ctx->node->creating)
		text_line(text, "creating the cluster: waiting for the disk");
	else
		text_line(text, "no cluster found yet: WEFT_PEER must name one of its nodes; if "
				"none is left, run 'weftd --reset'");
}

/* ---- creating the cluster */

/* `weftctl recover` replaces a compromised cluster with a new one, which inherits only the settings
 * that the operator has confirmed. No keys or counters are carried over, so nothing that an
 * attacker has signed remains valid. weftctl has already removed the access entries that must not
 * be inherited. */
static void inherit_settings(struct ledger_config *config, const struct ledger_config *old)
{
	struct prefix48 prefix6 = ledger_prefix6(&(struct ledger){ .config = *old });

	memcpy(config->ula48, prefix6.b, sizeof(config->ula48));
	config->max_blocks = old->max_blocks;
	config->encrypt = old->encrypt;
	config->policies = old->policies;
	config->policies_in = 1;
	config->flows = old->flows;
	config->flows_in = old->flows ? 1 : 0;
	config->access = old->access;
	config->n_access = old->n_access;
}

static void create_cluster(struct leader_ctx *ctx, const char *why)
{
	struct ledger_config config = { .number = 1 };
	struct promotion own = { .uid = ctx->settings->uid,
				 .key = ctx->settings->sign_key.pk,
				 .since = 1 };
	struct token token = ctx->settings->admission.first_token;

	config.cluster = ctx->settings->new_cluster;
	config.shared = ctx->settings->k8s;
	config.leader = ctx->settings->uid;
	config.encrypt = ctx->settings->encrypt;
	config.range = ctx->settings->range;
	config.block_len = ctx->settings->block_len;
	memcpy(config.ula48, ctx->settings->v6_prefix.b, sizeof(config.ula48));
	config.promotions = &own;
	config.n_promotions = ctx->settings->k8s ? 0 : 1;
	token.made_in = 1;
	token.maker = ctx->settings->uid;
	config.tokens = &token;
	config.n_tokens = sign_pk_is_zero(&token.key) ? 0 : 1;
	if (ctx->settings->predecessor)
		inherit_settings(&config, ctx->settings->predecessor->config);
	ctx->node->creating = true;
	out_log(ctx->out, TRACE_INFO, "%s -> creating a cluster here", why);
	ledger_writer_create_cluster(ctx->node->writer, &config, ctx->settings->predecessor,
				     ctx->settings->term_seed, ctx->out);
}

static bool may_create(const struct leader_ctx *ctx)
{
	bool cluster_exists = node_in_cluster(ctx->node) || ctx->node->logs_lost ||
			      member_is_offered_cluster(ctx->member);
	bool has_range_and_secret = !ctx->settings->range_is_open && ctx->member->keys.ids.n > 0;

	if (ctx->node->creating || ctx->node->stopping)
		return false;
	return !cluster_exists && has_range_and_secret;
}

bool bootstrap_try_shared(struct leader_ctx *ctx)
{
	if (!may_create(ctx) || RULE(create_after_asking, !dial_k8s_asked(ctx->member)))
		return false;
	create_cluster(ctx, "neither the API server nor another node has a ledger");
	return true;
}

void bootstrap_try(struct leader_ctx *ctx)
{
	if (ctx->settings->init && may_create(ctx))
		create_cluster(ctx,
			       ctx->settings->predecessor ? "weftctl recover" : "weftctl init");
}
