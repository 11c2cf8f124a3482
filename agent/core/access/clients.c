/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maintains a pod for each WireGuard client that the ledger assigns to this node. The pod has a
 * host veth, a record and labels like any other, so policies, DNS names and diagnostics can treat
 * clients as ordinary pods. It has no container runtime, so this file attaches and detaches it.
 */
#include "core/access/private.h"

#include <sodium/crypto_scalarmult.h>

#include "base/siphash.h"
#include "core/api/mutants.h"
#include "core/api/query_result.h"

#define CLIENT_IFNAME "wg"

enum { RETRY_MS = 2000, DNS_PORT = 53 };

static bool is_our_client(const struct access_ctx *ctx, const struct access_entry *entry)
{
	return entry->kind == ACCESS_CLIENT && access_has_node(entry, &ctx->settings->uid) &&
	       blocks_of_ip(&ctx->ipam->blocks, entry->client.address);
}

static bool has_client(const struct access_ctx *ctx, const struct own_block *block)
{
	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (is_our_client(ctx, entry) &&
		    blocks_of_ip(&ctx->ipam->blocks, entry->client.address) == block)
			return true;
	return false;
}

/* The reservations are saved with our list of blocks. After a reboot, our saved copy of the ledger
 * may be older than that list and lack the newest client, so it must not undo them. */
void clients_reserve_blocks(struct access_ctx *ctx)
{
	for (size_t i = 0; session_has_ledger(ctx->ipam) && i < ctx->ipam->blocks.n; i++) {
		struct own_block *block = ctx->ipam->blocks.own[i];
		bool is_for_clients = has_client(ctx, block);

		ctx->ipam->persist.changed |= block->is_for_clients != is_for_clients;
		block->is_for_clients = is_for_clients;
	}
}

/* ---- the clients' pods */

static struct bytes identity_of(struct access_ctx *ctx, const struct access_entry *client)
{
	struct label labels[3 + NAME_LEN_MAX];
	bool has_namespace = access_is_of_namespaces(client);
	const char *list = client->scopes, *ns = DEFAULT_NAMESPACE;
	char network[NAME_LEN_MAX + 1];
	size_t n = 0;

	/* For policies, a client with several namespaces is a pod of the first. */
	if (has_namespace && access_next_scope(&list, network))
		ns = out_text(ctx->out, "%s", network + strlen(SCOPE_NAMESPACE));
	while (!has_namespace && access_next_scope(&list, network)) {
		if (n == 0)
			labels[n++] =
				(struct label){ LABEL_NETWORK, out_text(ctx->out, "%s", network) };
		labels[n++] = (struct label){ out_text(ctx->out, LABEL_MEMBER "%s", network), "" };
	}
	labels[n++] =
		(struct label){ out_text(ctx->out, LABEL_NAME "%s", client->client.name), "" };
	labels[n++] = (struct label){ LABEL_CLIENT, "" };
	return identity_pack(&(struct pod_identity){ ns, { n, labels } }, &ctx->out->arena);
}

/* Hashes the client's key and networks into a number that is stored with its pod. If a client is
 * replaced by another with the same name, the numbers differ and we recreate the pod. The result is
 * never 0, because 0 marks a pod that was recovered from the kernel after its record was lost. */
static uint64_t number_of(const struct access_entry *client)
{
	return siphash24(client->client.key.b, client->scopes, strlen(client->scopes)) | 1;
}

static struct pod *pod_of(const struct access_ctx *ctx, const struct access_entry *client)
{
	char id[sizeof(CLIENT_ID) + ACCESS_NAME_MAX] = CLIENT_ID;

	memcpy(id + strlen(CLIENT_ID), client->client.name, strlen(client->client.name));
	return pods_find(&ctx->ipam->pods, id, CLIENT_IFNAME);
}

static bool is_wanted(const struct access_ctx *ctx, const struct pod *pod)
{
	const struct access_entry *client = entries_client_at(&ctx->view->config, pod->ip);

	return client && is_our_client(ctx, client) && pod_of(ctx, client) == pod &&
	       pod->number == number_of(client);
}

static bool attach_client(struct access_ctx *ctx, const struct access_entry *client)
{
	struct record_pod record = {
		.container_id = CLIENT_ID,
		.ifname = CLIENT_IFNAME,
		.ip = client->client.address,
		.prefix6 = ipv6_for_new_pod(ctx->ipam),
		.number = number_of(client),
		.mtu = CLIENT_MTU,
		.made_at_s = ctx->out->wall_s,
		.caps = { .network = CLIENT_ID, .mac = pod_host_mac() },
	};

	if (!enforce_admits(ctx->policy, true, &(struct answer){ 0 }) ||
	    !blocks_alloc_exact(&ctx->ipam->blocks, ctx->out->now, client->client.address))
		return false;
	memcpy(record.container_id + strlen(CLIENT_ID), client->client.name,
	       sizeof(client->client.name));
	memcpy(record.pod, client->client.name, sizeof(client->client.name));
	record.identity = identity_of(ctx, client);
	lifecycle_record(ctx->pod, &record, 0);
	return true;
}

/* Attaches and detaches pods to match the clients in the ledger. Retries are delayed, so that a
 * failure to create a veth cannot cause a busy loop. A change in the ledger is handled
 * immediately. */
void clients_run(struct access_ctx *ctx)
{
	bool has_tried = false;

	if (ctx->clients_version == ctx->view->config.changed &&
	    !instant_reached(ctx->out->now, ctx->retry_clients_at))
		return;
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		struct pod *pod = ctx->ipam->pods.items[i];

		if (pod->state == POD_UP && pod_is_client(pod) &&
		    (!pod->has_veth || !is_wanted(ctx, pod))) {
			lifecycle_detach(ctx->pod, pod);
			has_tried = true;
		}
	}
	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (is_our_client(ctx, entry) && !pod_of(ctx, entry) && attach_client(ctx, entry))
			has_tried = true;
	ctx->clients_version = ctx->view->config.changed;
	ctx->retry_clients_at =
		instant_add_ms(ctx->out->now, has_tried ? RETRY_MS : ACCESS_PAUSE_MS);
}

/* ---- the clients' WireGuard device */

static uint16_t hub_port(const struct access_ctx *ctx)
{
	return probe_port_beside(ctx->settings->wg_port);
}

/* Derives the private key of the WireGuard device that clients connect to. Its public key is in the
 * clients' configuration files, so unlike the key used between nodes it must never change. */
static void derive_hub_key(const struct access_ctx *ctx, uint8_t ret[static 32])
{
	static const uint8_t purpose[] = "weft clients' hub 1";
	const struct sign_key *own = &ctx->settings->sign_key;

	crypto_generichash(ret, 32, purpose, sizeof(purpose), own->seed, sizeof(own->seed));
}

/* Stores the node's addresses in the pod range, and returns their number. */
static size_t list_host(const struct access_ctx *ctx, const struct uid *node,
			struct ip_prefix ret[static 2])
{
	struct ip ip = ip_from4_or_none(flow_node_address(ctx->policy, node));

	if (ip.len == 0)
		return 0;
	ret[0] = ip_prefix_of_host(ip);
	ret[1] = ip_prefix_of_host(flow_end_twin(ctx->policy, &ip, 16));
	return ret[1].ip.len > 0 ? 2 : 1;
}

static struct want_client want_client(struct access_ctx *ctx, const struct access_entry *client,
				      const struct pod *pod)
{
	const struct ledger_config *config = &ctx->view->config;
	struct ip_prefix *routes = arena_array(&ctx->arena, 2 * config->n_access, sizeof(*routes));
	struct want_client want = { .ip = pod->ip,
				    .key = client->client.key,
				    .routes = routes,
				    .has_exit = client->client.has_exit &&
						agreements_allow(ctx, client) };

	memcpy(want.host_if, pod->host_if, sizeof(want.host_if));
	FOR_EACH_ENTRY (entry, config) {
		struct access_entry agreed = agreements_narrow(ctx, entry);

		if (entry->kind == ACCESS_ROUTE &&
		    GUARD(client_route_in_scope, entries_share_scope(&agreed, client)))
			routes[want.n_routes++] = entry->route.prefix;
		if (entry->kind == ACCESS_HOST &&
		    GUARD(client_host_in_scope, entries_share_scope(&agreed, client)))
			want.n_routes += list_host(ctx, &entry->nodes[0], routes + want.n_routes);
	}
	if (ctx->settings->k8s)
		want.pods = scope_list_cluster(ctx, client);
	return want;
}

/* Other pods of that namespace may forward port 53 to any Service, as k3s's load balancer does. */
static bool is_cluster_dns(const struct held_identity *identity)
{
	return identity &&
	       GUARD(dns_in_kube_system,
		     scope_has_interface(SCOPE_NAMESPACE "kube-system", identity)) &&
	       GUARD(dns_by_label, strstr(identity_label(identity, "k8s-app") ?: "", "dns"));
}

static struct address_list list_cluster_dns(struct access_ctx *ctx)
{
	struct scope_addresses found = { 0 };

	for (struct named_pod pod = { 0 }; names_next_pod(ctx->policy, &pod);)
		if (is_cluster_dns(pod.identity))
			*VEC_PUSH(found.items, found.n, found.cap) = pod.ip;
	return scope_finish_list(&found, &ctx->arena);
}

void clients_want(struct access_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;
	struct want_client *clients = arena_array(&ctx->arena, config->n_access, sizeof(*clients));
	struct want_access *want = &ctx->want;

	FOR_EACH_ENTRY (entry, config) {
		const struct pod *pod = is_our_client(ctx, entry) ? pod_of(ctx, entry) : NULL;

		if (pod && is_wanted(ctx, pod) && pod->identity && scope_identity_of(ctx, pod))
			clients[want->n_clients++] = want_client(ctx, entry, pod);
	}
	want->clients = clients;
	want->hub = (struct want_wg_device){ .port = hub_port(ctx), .mtu = CLIENT_MTU };
	if (want->n_clients == 0)
		return;
	derive_hub_key(ctx, want->hub.secret_key);
	want->is_kubernetes = ctx->settings->k8s;
	if (want->is_kubernetes)
		want->dns_pods = list_cluster_dns(ctx);
}

/* ---- information about clients for weftctl */

void clients_describe(struct access_ctx *ctx, struct query_facts *ret)
{
	const struct access_report *report = ctx->report;
	struct ip outer = endpoint_ip(&ctx->node->outer);
	uint8_t secret[32];

	if (!report)
		return;
	ret->fault = out_text(ctx->out, "%.*s", QUERY_TEXT_MAX, report->error[ACCESS_PART_CLIENTS]);
	ret->n_clients = report->n_handshakes;
	if (ret->n_clients == 0)
		return;
	ret->has_names = ctx->settings->names;
	ret->clients = report->handshakes;
	ret->hub = endpoint_at(outer.len ? outer : node_underlay_ip(ctx->node), hub_port(ctx));
	derive_hub_key(ctx, secret);
	crypto_scalarmult_base(ret->hub_key.b, secret);
}

static bool is_pod_of(struct access_ctx *ctx, const struct access_entry *scopes, struct ip ip)
{
	return scope_may_use(ctx, scopes, ip_to4(&ip));
}

bool clients_refuse_inbound(struct access_ctx *ctx, const struct flow *flow)
{
	struct ip from = flow_end_twin(ctx->policy, &flow->from, 4);
	struct ip to = flow_end_twin(ctx->policy, &flow->to, 4);
	const struct access_entry *client = entries_client_at(&ctx->view->config, ip_to4(&to));

	return client && access_is_of_namespaces(client) && !is_pod_of(ctx, client, from) &&
	       ip_to4(&from) != flow_node_address(ctx->policy, &client->nodes[0]);
}

bool clients_refuse(struct access_ctx *ctx, const struct flow *flow)
{
	const struct ledger_config *config = &ctx->view->config;
	struct ip from = flow_end_twin(ctx->policy, &flow->from, 4);
	struct ip to = flow_end_twin(ctx->policy, &flow->to, 4);
	const struct access_entry *client = entries_client_at(config, ip_to4(&from));

	if (!client)
		return false;
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_ROUTE && ip_prefix_has(entry->route.prefix, &flow->to) &&
		    entries_share_scope(entry, client))
			return false;
	if (!prefix_has(config->range, ip_to4(&to)))
		return !client->client.has_exit || !front_is_internet(ctx, &flow->to);
	if (access_is_of_namespaces(client))
		return !is_pod_of(ctx, client, to) &&
		       !(flow->port == DNS_PORT &&
			 is_cluster_dns(acl_identity_at(ctx->policy->policies, ip_to4(&to))));
	if (ip_to4(&to) % BLOCK_SIZE != BLOCK_NODE_OFFSET)
		return false;
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_HOST && entries_share_scope(entry, client) &&
		    flow_node_address(ctx->policy, &entry->nodes[0]) == ip_to4(&to))
			return false;
	return true;
}
