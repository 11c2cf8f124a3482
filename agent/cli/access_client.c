/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl client add`, `list` and `remove`, which manage WireGuard clients. A client's private key
 * exists only in this process and in what it prints. */
#include <poll.h>
#include <qrencode.h>
#include <sodium.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/talk.h"
#include "core/ledger/ledger.h"

#define BASE64 sodium_base64_VARIANT_ORIGINAL

enum { TEXT_KEY_MAX = 45, CONFIRM_MS = 15000, POLL_MS = 500 };

/* ---- querying the node that serves a client, meaning the node at which its tunnel ends */

static const Weft__Local__QueryNode *find_answer(const Weft__Local__Query *query, const char *node)
{
	for (size_t i = 0; query && i < query->n_nodes; i++)
		if (query->nodes[i]->answered && strcmp(query->nodes[i]->name, node) == 0)
			return query->nodes[i];
	return NULL;
}

/* Returns the time of the client's last handshake, or NULL if `node` does not serve the client. */
static const uint32_t *find_handshake(const Weft__Local__QueryNode *node, const char *address)
{
	for (size_t i = 0; node && node->hub && i < node->hub->n_client_ip; i++)
		if (strcmp(text_ip4(TEXT_BUF(IP4), node->hub->client_ip[i]), address) == 0)
			return &node->hub->client_handshake_s[i];
	return NULL;
}

/* Polls the node that the client connects to, until it has added the client's WireGuard peer (if
 * `serves` is true) or removed it (if false). Gives up on a fault or after 15 seconds (CONFIRM_MS).
 * Returns the node's last answer, or NULL if the node did not answer. */
static const Weft__Local__QueryNode *await_node(const struct call *call,
						const Weft__Local__Client *client, bool serves)
{
	bool is_here = strcmp(client_ask_status(call, 0)->name, client->node) == 0;
	int64_t end_ms = talk_now_ms() + CONFIRM_MS;

	for (;;) {
		const Weft__Local__QueryNode *node = access_ask_node(call, client->node, is_here);
		bool is_served = find_handshake(node, client->address);

		if ((node && (is_served == serves || *node->fault)) || talk_now_ms() > end_ms)
			return node;
		poll(NULL, 0, POLL_MS);
	}
}

static const Weft__Local__Client *find_client(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);

	for (size_t i = 0; i < status->n_clients; i++)
		if (strcmp(status->clients[i]->name, call->arg) == 0)
			return status->clients[i];
	die(call, EXIT_FAILED, "there is no client %s; see 'weftctl client list'", call->arg);
}

/* ---- `weftctl client add`: creating a client's key and configuration */

static struct access_entry read_name(const struct call *call)
{
	struct access_entry entry = { ACCESS_CLIENT, .client.has_exit = call->exit };
	struct err err = { 0 };

	if (text_parse_word(call->arg, entry.client.name, ACCESS_NAME_MAX, TEXT_SMALL "-",
			    "a name of lower-case letters, digits and '-'", &err) < 0)
		die(call, EXIT_USAGE, "%s", err.text);
	return entry;
}

static const char *key_text(struct arena *arena, const uint8_t key[static 32])
{
	return sodium_bin2base64(arena_alloc(arena, TEXT_KEY_MAX), TEXT_KEY_MAX, key, 32, BASE64);
}

/* Parses --public-key or generates a key pair. Returns the text for the PrivateKey line of the
 * client's configuration, which is a placeholder if the user supplied the public key. */
static const char *choose_key(const struct call *call, struct wg_pk *ret)
{
	const char *given = call->public_key;
	uint8_t secret[32];
	size_t len = 0;

	if (sodium_init() < 0)
		abort();
	if (!given) {
		crypto_box_keypair(ret->b, secret);
		return key_text(call->arena, secret);
	}
	if (call->qr)
		die(call, EXIT_USAGE, "a QR code must hold the private key, so omit --public-key");
	if (sodium_base642bin(ret->b, sizeof(ret->b), given, strlen(given), NULL, &len, NULL,
			      BASE64) < 0 ||
	    len != sizeof(ret->b))
		die(call, EXIT_USAGE, "--public-key: expected a key as 'wg pubkey' prints it");
	return "PUT THE PRIVATE KEY HERE";
}

static const char *endpoint_text(const struct call *call, const Weft__Local__Hub *hub)
{
	const char *host = call->endpoint ?: hub->host, *colon = strrchr(host, ':');
	uint8_t ip6[16], len;

	if (!call->endpoint && !text_parse_ip(host, ip6, &len))
		die(call, EXIT_FAILED,
		    "the agent reports no address for its clients: remove the "
		    "client, and add it again with --endpoint");
	if (text_parse_ip6(host, ip6, NULL) == 0)
		return arena_printf(call->arena, "[%s]:%u", host, hub->port);
	return colon && !strchr(colon, ']') ? host
					    : arena_printf(call->arena, "%s:%u", host, hub->port);
}

static const char *dns_line(struct arena *arena, const struct access_entry *client,
			    uint32_t address)
{
	char network[NAME_LEN_MAX + 1];
	const char *line = arena_printf(arena, "DNS = %s",
					text_ip4(TEXT_BUF(IP4), access_name_server(address)));

	for (const char *list = client->scopes; access_next_scope(&list, network);)
		line = print_list_add(arena, line, "%s.weft", network);
	return arena_printf(arena, "%s\n", line);
}

static const char *prefix_text(struct arena *arena, struct ip_prefix prefix)
{
	return arena_printf(arena, "%s/%u", text_ip(TEXT_BUF(IP), prefix.ip.b, prefix.ip.len),
			    prefix.len);
}

/* What the file of a client in Kubernetes has in addition. */
struct cluster_lines {
	const char *dns, *services;
};

/* Weft may not read Services, so the kubectl plugin passes the address of the cluster's DNS. Nearly
 * all installers give it the tenth address of the range. */
static struct cluster_lines find_cluster_lines(const struct call *call,
					       const struct access_entry *client)
{
	enum { DNS_OFFSET = 10 };
	const Weft__Local__Status *status = client_ask_status(call, 0);
	struct cluster_lines lines = { 0 };
	const char *list = client->scopes;
	char scope[NAME_LEN_MAX + 1];
	struct ip dns = { 0 };

	if (call->dns && !text_parse_ip(call->dns, dns.b, &dns.len))
		die(call, EXIT_USAGE, "--dns %.80s: expected an IP address", call->dns);
	for (size_t i = 0; i < status->n_service_ranges; i++) {
		struct ip_prefix range = { 0 };

		if (!text_parse_network(status->service_ranges[i], range.ip.b, &range.ip.len,
					&range.len) ||
		    (range.ip.len == 16 && !*status->range6))
			continue;
		lines.services = print_list_add(call->arena, lines.services, "%s",
						prefix_text(call->arena, range));
		if (!dns.len) {
			dns = range.ip;
			dns.b[dns.len - 1] += DNS_OFFSET;
		}
	}
	if (!lines.services)
		die(call, EXIT_FAILED,
		    "the cluster's Service range is unknown: --namespace needs Kubernetes 1.33 or "
		    "later, and a working weft-kube");
	lines.dns = arena_printf(call->arena, "DNS = %s", text_ip(TEXT_BUF(IP), dns.b, dns.len));
	while (access_next_scope(&list, scope))
		lines.dns = print_list_add(call->arena, lines.dns, "%s.svc.cluster.local",
					   scope + strlen(SCOPE_NAMESPACE));
	lines.dns = arena_printf(call->arena, "%s, svc.cluster.local\n", lines.dns);
	return lines;
}

/* wg-quick runs a PostUp line of this file as root, so no text of the agent may get into it. We
 * take only numbers and keys from the agent, and format them ourselves. */
static const char *format_file(const struct call *call, const struct access_entry *added,
			       const char *private_key, const Weft__Local__Hub *hub,
			       struct cluster_lines cluster)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	struct ledger ledger = { .config = *ledger_fetch(call).config };
	struct prefix48 prefix6 = ledger_prefix6(&ledger);
	struct prefix range = ledger.config.range;
	uint32_t address = (entries_find(&ledger.config, added) ?: added)->client.address;
	struct arena *arena = call->arena;
	const char *own, *dns = cluster.dns, *allowed = prefix_text(arena, ip_prefix_from4(range));

	own = prefix_text(arena, ip_prefix_of_host(ip_from4(address)));
	if (*status->range6) {
		struct ip_prefix ip6 = ip_prefix_of_host(ip6_of(prefix6, range, address));

		own = print_list_add(arena, own, "%s", prefix_text(arena, ip6));
		allowed = print_list_add(arena, allowed, "%s",
					 prefix_text(arena, ip6_of_blocks(prefix6, range, range)));
	}
	if (cluster.services)
		allowed = print_list_add(arena, allowed, "%s", cluster.services);
	FOR_EACH_ENTRY (route, &ledger.config)
		if (route->kind == ACCESS_ROUTE && entries_share_scope(route, added))
			allowed = print_list_add(arena, allowed, "%s",
						 access_allowed_ips(arena, route->route.prefix));
	/* IPv6 too, even if pods have none, so that nothing leaves the laptop another way. */
	if (added->client.has_exit)
		allowed = "0.0.0.0/0, ::/0";
	if (!dns)
		dns = hub->has_names ? dns_line(arena, added, address) : "";
	return arena_printf(arena,
			    "[Interface]\nPrivateKey = %s\nAddress = %s\n%sMTU = %d\n\n"
			    "[Peer]\nPublicKey = %s\nEndpoint = %s\nAllowedIPs = %s\n"
			    "PersistentKeepalive = 25\n",
			    private_key, own, dns, CLIENT_MTU, key_text(arena, hub->key.data),
			    endpoint_text(call, hub), allowed);
}

static bool is_dark(const QRcode *code, int x, int y)
{
	return x >= 0 && y >= 0 && x < code->width && y < code->width &&
	       (code->data[y * code->width + x] & 1);
}

/* Draws a QR code with half-block characters, two rows per line of text. The colours are set
 * explicitly, since scanners expect dark on light. */
static bool print_qr_code(const char *text)
{
	enum { MARGIN = 4 };
	static const char *const halves[] = { " ", "\u2580", "\u2584", "\u2588" };
	QRcode *code = QRcode_encodeString8bit(text, 0, QR_ECLEVEL_L);

	if (!code)
		return false;
	for (int y = -MARGIN; y < code->width + MARGIN; y += 2) {
		fputs("\033[30;107m", stdout);
		for (int x = -MARGIN; x < code->width + MARGIN; x++)
			fputs(halves[is_dark(code, x, y) + 2 * is_dark(code, x, y + 1)], stdout);
		puts("\033[0m");
	}
	QRcode_free(code);
	return true;
}

static void print_file(const struct call *call, const Weft__Local__Client *client, const char *file)
{
	cJSON *json = call->json ? json_of(&client->base) : NULL;
	struct stat out;

	/* The output contains a private key, and a shell redirection usually creates a
	 * world-readable file. If we are writing to an empty file, make it private first. */
	if (fstat(STDOUT_FILENO, &out) == 0 && S_ISREG(out.st_mode) && out.st_size == 0)
		(void)fchmod(STDOUT_FILENO, 0600);
	if (json) {
		json_text(json, "file", file);
		json_end(call, json);
	} else if (!call->qr || !print_qr_code(file)) {
		fputs(file, stdout);
	}
}

static enum exit_status run_add(const struct call *call)
{
	struct access_entry entry = read_name(call);
	const char *private_key = choose_key(call, &entry.client.key);
	const Weft__Local__QueryNode *node;
	const Weft__Local__Client *client;
	struct cluster_lines cluster = { 0 };
	struct rows rows;

	access_read_scopes(call, &entry);
	if (call->dns && !call->ns)
		die(call, EXIT_USAGE, "--dns goes only with --namespace");
	if (call->endpoint && call->endpoint[strspn(call->endpoint, TEXT_ALNUM ".-:[]")])
		die(call, EXIT_USAGE, "--endpoint %.80s: expected HOST or HOST:PORT",
		    call->endpoint);
	if (access_is_of_namespaces(&entry))
		cluster = find_cluster_lines(call, &entry);
	rows = ledger_fetch(call);
	entry.nodes[entry.n_nodes++] =
		access_find_node(call, &rows, call->node ?: client_ask_status(call, 0)->name);
	access_note_empty_networks(call, &entry);
	access_add(call, &entry);
	client = find_client(call);
	node = await_node(call, client, true);
	if (!node || !find_handshake(node, client->address)) {
		access_remove(call, &entry);
		die(call, EXIT_FAILED, "%s cannot serve the client, so it was not added: %s",
		    client->node,
		    !node          ? "its agent does not answer"
		    : *node->fault ? node->fault
				   : "see 'weftctl status' there");
	}
	print_file(call, client, format_file(call, &entry, private_key, node->hub, cluster));
	if (fflush(stdout) != 0)
		/* The output failed, and it held the only copy of the private key. Nobody could
		 * connect as this client, so remove it again. */
		access_remove(call, &entry);
	else if (!call->json)
		print_line(stderr,
			   "%s has the address %s, and connects to %s; allow UDP %u into %s",
			   client->name, client->address, endpoint_text(call, node->hub),
			   node->hub->port, client->node);
	(void)access_agree_advise(call, &rows, &entry);
	return EXIT_OK;
}

const struct verb verb_client_add = {
	.name = "client add",
	.arg = "NAME",
	.options = { "network", "namespace", "node", "endpoint", "dns", "exit", "public-key",
		     "qr" },
	.summary = "give a laptop or phone access over WireGuard",
	.help = "Adds a client and prints its configuration for wg-quick or the WireGuard app.\n"
		"Run this on a manager. The client can reach only the containers and routes of\n"
		"the networks that you specify. In Kubernetes, it can reach the pods, Services\n"
		"and routes of the namespaces that you specify.\n\n"
		"Weft does not store the client's private key, so the configuration cannot be\n"
		"shown again.\n\n"
		"Options:\n"
		"  --network NAME    A container network that the client may reach. Can be\n"
		"                    repeated.\n"
		"  --namespace NS    A Kubernetes namespace that the client may reach, or several\n"
		"                    with commas. For policies, the client is a pod of the first.\n"
		"  --node NODE       The node that the client connects to. The default is this\n"
		"                    node.\n"
		"  --endpoint HOST   The address or name at which the client reaches that node,\n"
		"                    as HOST or HOST:PORT.\n"
		"  --dns ADDRESS     With --namespace, the address of the cluster's DNS Service.\n"
		"                    'kubectl weft' looks it up. The default is the tenth address\n"
		"                    of the Service range.\n"
		"  --exit            Also send the client's traffic for the internet through that\n"
		"                    node.\n"
		"  --public-key KEY  Use the client's existing public key instead of generating a\n"
		"                    key pair. You then add the private key to the configuration\n"
		"                    yourself.\n"
		"  --qr              Print the configuration as a QR code for a phone.\n",
	.run = run_add,
};

/* ---- client list and client remove */

static const char *format_handshake(struct arena *arena, const Weft__Local__QueryNode *node,
				    const uint32_t *at_s)
{
	int64_t age_s = at_s ? time(NULL) - *at_s : 0;

	if (!at_s)
		return node ? "its node cannot serve it" : "its node does not answer";
	if (*at_s == 0)
		return "none yet";
	return arena_printf(arena, "%s ago",
			    print_format_age(TEXT_BUF(AGE),
					     age_s > 0 ? (uint64_t)age_s * 1000 : 0));
}

static enum exit_status run_list(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	const Weft__Local__Query *query = client_query_ask(
		call, WEFT__LOCAL__QUERY_ASK__TOPIC__CLIENTS, status->n_clients == 0, NULL);
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;
	cJSON *list = json ? cJSON_AddArrayToObject(json, "clients") : NULL;
	struct table table = { call->arena };

	for (size_t i = 0; i < status->n_clients; i++) {
		const Weft__Local__Client *client = status->clients[i];
		const Weft__Local__QueryNode *node = find_answer(query, client->node);
		const uint32_t *at_s = find_handshake(node, client->address);

		if (json) {
			cJSON *item = json_of(&client->base);

			cJSON_AddBoolToObject(item, "served", at_s != NULL);
			json_u64(item, "last_handshake_s", at_s ? *at_s : 0);
			cJSON_AddItemToArray(list, item);
			continue;
		}
		print_table_cell(&table, "CLIENT", "%s", client->name);
		print_table_cell(&table, "ADDRESS", "%s", client->address);
		print_table_cell(&table, "NODE", "%s", client->node);
		print_table_cell(&table, "NETWORKS", "%s", client->networks);
		print_table_cell(&table, "LAST HANDSHAKE", "%s",
				 format_handshake(call->arena, node, at_s));
	}
	if (json)
		json_end(call, json);
	else if (status->n_clients > 0)
		print_table_end(&table);
	else
		show_line("there are no clients; see 'weftctl client add --help'");
	return EXIT_OK;
}

const struct verb verb_client_list = {
	.name = "client list",
	.summary = "list the clients and when each last connected",
	.help = "Shows each WireGuard client's address, node and networks, and the time of its\n"
		"last handshake. A connected client performs a handshake about every two minutes.\n"
		"The times are reset when the node reboots.\n",
	.run = run_list,
};

static enum exit_status run_remove(const struct call *call)
{
	struct access_entry entry = read_name(call);
	const Weft__Local__Client *client = find_client(call);
	const Weft__Local__QueryNode *node;

	access_remove(call, &entry);
	node = await_node(call, client, false);
	if (!node || find_handshake(node, client->address))
		die(call, EXIT_FAILED,
		    "%s is removed, but %s has not confirmed that it is cut off\n"
		    "  next: start the agent there, or run 'weftctl forget %s'",
		    client->name, client->node, client->node);
	if (call->json)
		json_end(call, json_with("removed", client->name));
	else
		show_line("%s is removed, and its connections are cut", client->name);
	return EXIT_OK;
}

const struct verb verb_client_remove = {
	.name = "client remove",
	.arg = "NAME",
	.summary = "revoke a client's access",
	.help = "Removes a WireGuard client and cuts its connections. Run this on a manager. The\n"
		"command returns once the node that served the client has removed its key.\n",
	.run = run_remove,
};
