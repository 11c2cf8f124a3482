/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl ipam`, `who` and `range`, which show how pod addresses are allocated, and enlarge the
 * range. */
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/array.h"
#include "base/err.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/print.h"

enum { BAR_CELLS = 64, OWNERS_SHOWN = 10 };

/* `weftctl ipam` draws the range as a bar, in which one character can cover many blocks. If those
 * blocks are of different kinds, the kind that comes last in this list is shown. */
enum kind { KIND_FREE, KIND_OTHERS, KIND_COOLING, KIND_OWN, KIND_COUNT };

static const char marks[KIND_COUNT] = { '.', '=', '~', '#' };

struct usage {
	uint32_t blocks[KIND_COUNT];
	enum kind cells[BAR_CELLS];
	/* `used` counts the addresses in use on this node. `unconfirmed` counts the blocks that it
	 * cannot use for new pods yet, because since the agent started, it has not seen the ledger
	 * confirm that it still owns them. */
	uint32_t used, unconfirmed;
	uint32_t down; /* the number of blocks owned by nodes that are down */
	uint32_t lost; /* the number of local pods in blocks that this node no longer owns */
};

static enum kind kind_of(const Weft__Local__Block *block)
{
	if (block->own)
		return KIND_OWN;
	if (block->state == BLOCK_FREE)
		return KIND_FREE;
	return block->state == BLOCK_COOLING ? KIND_COOLING : KIND_OTHERS;
}

static bool is_down(const Weft__Local__Peer *peer)
{
	return peer->state == LIVENESS_DOWN;
}

/* Counts the blocks and fills in the bar. This relies on the agent listing all blocks of the range,
 * in order and without gaps. */
static struct usage count_usage(const Weft__Local__Status *status)
{
	uint64_t at = 0, total = status->blocks_total;
	struct usage usage = { 0 };

	for (size_t i = 0; i < status->n_blocks; i++) {
		const Weft__Local__Block *block = status->blocks[i];
		enum kind kind = kind_of(block);
		uint64_t cell = total ? at * BAR_CELLS / total : BAR_CELLS;

		at += block->count;
		for (; cell < BAR_CELLS && cell * total < at * BAR_CELLS; cell++)
			if (kind > usage.cells[cell])
				usage.cells[cell] = kind;
		usage.blocks[kind] += block->count;
		usage.used += block->used;
		usage.unconfirmed += block->own && !block->confirmed;
	}
	for (size_t i = 0; i < status->n_peers; i++)
		if (is_down(status->peers[i]))
			usage.down += status->peers[i]->blocks;
	for (size_t i = 0; i < status->n_pods; i++)
		usage.lost += status->pods[i]->state == POD_IS_FOREIGN;
	return usage;
}

static int owner_rank(const Weft__Local__Peer *peer)
{
	return peer->connection == PEER_CONN_SELF ? 0 : is_down(peer) ? 1 : 2;
}

static int owner_cmp(const void *a, const void *b)
{
	const Weft__Local__Peer *left = a, *right = b;

	if (owner_rank(left) != owner_rank(right))
		return owner_rank(left) - owner_rank(right);
	if (left->blocks != right->blocks)
		return left->blocks > right->blocks ? -1 : 1;
	return strcmp(left->name, right->name);
}

static void print_owners(struct arena *arena, const Weft__Local__Status *status)
{
	Weft__Local__Peer *owners = xcalloc(status->n_peers + 1, sizeof(*owners));
	struct table table = { arena };
	size_t n = 0, rest = 0;

	for (size_t i = 0; i < status->n_peers; i++)
		if (status->peers[i]->blocks)
			owners[n++] = *status->peers[i];
	qsort(owners, n, sizeof(*owners), owner_cmp);
	for (size_t i = 0; i < n && i < OWNERS_SHOWN; i++) {
		print_table_cell(&table, "OWNER", "%s", owners[i].name)->width_max = 48;
		print_table_cell(&table, "STATE", "%s", liveness_name(owners[i].state));
		print_table_cell(&table, ">BLOCKS", "%u", owners[i].blocks);
		print_table_cell(&table, ">SHARE", "%.2f%%",
				 100.0 * owners[i].blocks / status->blocks_total);
	}
	print_table_end(&table);
	for (size_t i = OWNERS_SHOWN; i < n; i++)
		rest += owners[i].blocks;
	if (rest)
		show_line("and %zu more with %zu block%s: weftctl ipam -o json lists them",
			  n - OWNERS_SHOWN, rest, plural(rest));
	free(owners);
}

static void print_own(const Weft__Local__Status *status, const struct usage *usage)
{
	uint32_t n = usage->blocks[KIND_OWN];

	print_paragraph("# here", "%u block%s; addresses: %u in use, %u quarantined, %u free", n,
			plural(n), usage->used, status->addresses_quarantined,
			status->addresses_free);
	if (usage->unconfirmed)
		print_paragraph("", "%u block%s unconfirmed: not yet used for new pods",
				usage->unconfirmed, plural(usage->unconfirmed));
	if (usage->lost)
		print_paragraph("  lost",
				"%u pod%s in blocks that this node no longer owns: weftctl pods",
				usage->lost, plural(usage->lost));
}

static void print_blocks(struct arena *arena, const Weft__Local__Status *status)
{
	struct usage usage = count_usage(status);
	const uint32_t *n = usage.blocks;
	char bar[BAR_CELLS + 1] = "";

	if (status->blocks_total == 0) {
		show_line("%s%sthis node has no ledger yet; run 'weftctl status'", status->range,
			  *status->range ? ": " : "");
		print_own(status, &usage);
		return;
	}
	for (size_t i = 0; i < BAR_CELLS; i++)
		bar[i] = marks[usage.cells[i]];
	show_line("%s in %u blocks of /%u, at ledger version %s", status->range,
		  status->blocks_total, status->block_len,
		  print_format_version(TEXT_BUF(VERSION), status->ledger_version));
	printf("\n  [%s]\n", bar);
	print_own(status, &usage);
	print_paragraph("= others", "%u block%s, %u on nodes that are down", n[KIND_OTHERS],
			plural(n[KIND_OTHERS]), usage.down);
	print_paragraph("~ cooling", "%u block%s", n[KIND_COOLING], plural(n[KIND_COOLING]));
	print_paragraph(". free", "%u block%s, %.2f%% of the range", n[KIND_FREE],
			plural(n[KIND_FREE]), 100.0 * n[KIND_FREE] / status->blocks_total);
	if (n[KIND_FREE] == 0)
		print_paragraph("",
				"nodes return unused blocks at once; see 'weftctl range --help'");
	puts("");
	print_owners(arena, status);
}

static void add_owners(cJSON *json, const Weft__Local__Status *status)
{
	cJSON *owners = cJSON_AddArrayToObject(json, "owners");

	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];
		cJSON *item;

		if (peer->blocks == 0)
			continue;
		item = json_with("name", peer->name);
		json_text(item, "state", liveness_name(peer->state));
		json_u64(item, "blocks", peer->blocks);
		cJSON_AddItemToArray(owners, item);
	}
}

static void print_blocks_json(const struct call *call, const Weft__Local__Status *status)
{
	cJSON *json = cJSON_CreateObject();
	struct usage usage = count_usage(status);

	json_text(json, "node", status->name);
	json_text(json, "range", status->range);
	json_u64(json, "block_len", status->block_len);
	json_u64(json, "blocks_own", status->blocks_own);
	json_u64(json, "blocks_free", status->blocks_free);
	json_u64(json, "blocks_total", status->blocks_total);
	json_u64(json, "blocks_cooling", usage.blocks[KIND_COOLING]);
	json_u64(json, "blocks_down", usage.down);
	json_u64(json, "addresses_used", usage.used);
	json_u64(json, "addresses_free", status->addresses_free);
	json_u64(json, "addresses_quarantined", status->addresses_quarantined);
	json_u64(json, "addresses_lost", usage.lost);
	add_owners(json, status);
	json_field(json, &status->base, &status->blocks);
	json_end(call, json);
}

static enum exit_status run_ipam(const struct call *call)
{
	const Weft__Local__Status *status =
		client_ask_status(call, WITH_BLOCKS | WITH_PEERS | WITH_PODS);

	if (call->json)
		print_blocks_json(call, status);
	else
		print_blocks(call->arena, status);
	return EXIT_OK;
}

const struct verb verb_ipam = {
	.name = "ipam",
	.summary = "show how the address range is divided among nodes",
	.help = "The pod address range is divided into blocks of 64 addresses, and each node\n"
		"assigns addresses from the blocks that it owns. To avoid immediate reuse, a\n"
		"released address is \"quarantined\" for a while, and a released block is\n"
		"\"cooling\".\n\n"
		"The bar is a map of the range. Each character can cover many blocks, and is\n"
		"marked if any of them is in use. The table lists up to ten owners: this node,\n"
		"then nodes that are down, then those with the most blocks. Use -o json to see\n"
		"all owners and blocks.\n\n"
		"After the agent starts, its blocks are \"unconfirmed\" until the cluster's\n"
		"ledger shows that the node still owns them. No new addresses are assigned from\n"
		"an unconfirmed block.\n",
	.run = run_ipam,
};

/* ---- `weftctl who`: looking up the pod and node behind an address */

static const char *const states[] = {
	[ADDRESS_IS_USED] = "in use on this node",
	[ADDRESS_IS_QUARANTINED] =
		"quarantined: it was released recently, and will be reusable shortly",
	[ADDRESS_IS_UNUSED] = "unused, in a block of this node",
	[ADDRESS_IS_RESERVED] = "reserved: no pod gets it",
	[ADDRESS_IS_UNCONFIRMED] = "in a block that this node cannot use now; run 'weftctl status'",
	[ADDRESS_IS_NODE] = "a node's own address",
	[ADDRESS_IS_ELSEWHERE] = "in a block of another node",
	[ADDRESS_IS_COOLING] = "cooling: its block will be free within ten minutes",
	[ADDRESS_IS_FREE] = "free: no node owns its block",
	[ADDRESS_IS_UNKNOWN] = "not known: this node has no ledger yet; run 'weftctl status'",
	[ADDRESS_IS_OUTSIDE] = "outside Weft's range",
};

static const char *const reasons[EVIDENCE_COUNT] = {
	[EVIDENCE_GRANTED] = "its owner asked the leader for a block",
	[EVIDENCE_HELD] = "its owner came back with pods that use this block",
	[EVIDENCE_RELEASED] = "its last owner released it",
	[EVIDENCE_LEFT] = "its last owner left the cluster",
	[EVIDENCE_FORGOTTEN] = "an operator ran 'weftctl forget' for its last owner",
	[EVIDENCE_NODE_GONE] =
		"its last owner was deleted from Kubernetes, and did not respond for 5 min",
	[EVIDENCE_AGED] = "its last owner was down for longer than the setting reclaim-after",
	[EVIDENCE_RECOVERED] = "it was in use before an operator ran 'weftctl recover'",
};

static const Weft__Local__Pod *pod_with(const Weft__Local__Status *status, const char *ip)
{
	uint8_t ip6[16];
	char usual[TEXT_IP_MAX];

	if (text_parse_ip6(ip, ip6, NULL) == 0)
		ip = text_ip(usual, ip6, sizeof(ip6));
	for (size_t i = 0; i < status->n_pods; i++)
		if (strcmp(status->pods[i]->ip, ip) == 0 || strcmp(status->pods[i]->ip6, ip) == 0)
			return status->pods[i];
	return NULL;
}

static void print_address(const Weft__Local__Status *status, const char *ip, bool silent)
{
	const Weft__Local__Address *address = status->address;
	const Weft__Local__Pod *pod = pod_with(status, ip);
	time_t since = (time_t)address->since_s;
	char date[64] = "";
	struct tm parts;

	if (since && gmtime_r(&since, &parts))
		(void)strftime(date, sizeof(date), "%Y-%m-%d %H:%M UTC, ", &parts);
	if (*address->pod && !pod)
		show_sentence("%s is the %s %s on %s", ip, cli_pod_word(status), address->pod,
			      address->owner);
	else
		show_sentence("%s is %s", ip,
			      address->state < ARRAY_SIZE(states) ? states[address->state]
								  : "not known");
	if (*address->block)
		print_paragraph("block", "%s", address->block);
	else if (*status->range)
		print_paragraph("range", "%s%s%s", status->range, *status->range6 ? " and " : "",
				status->range6);
	if (*address->owner)
		print_paragraph("owner", "%s", address->owner);
	if (address->since_version)
		print_paragraph("since", "%sledger version %s (now %s)", date,
				print_format_version(TEXT_BUF(VERSION), address->since_version),
				print_format_version(TEXT_BUF(VERSION), status->ledger_version));
	if (address->evidence != EVIDENCE_NONE && address->evidence < EVIDENCE_COUNT)
		print_paragraph("evidence", "%s", reasons[address->evidence]);
	if (pod)
		print_paragraph("pod here", "%s on %s, %s for %s (host veth %s)",
				*pod->pod ? pod->pod : pod->container_id, pod->ifname,
				pod_status_name(pod->state),
				print_format_age(TEXT_BUF(AGE), pod->since_ms), pod->host_if);
	if (address->state == ADDRESS_IS_ELSEWHERE && !*address->pod)
		print_paragraph("pod", "%s",
				silent ? "not known: the owner does not answer" : "none");
}

static void print_address_json(const struct call *call, const Weft__Local__Status *status,
			       const char *ip)
{
	const Weft__Local__Pod *pod = pod_with(status, ip);
	cJSON *json = json_of(&status->address->base);

	json_text(json, "node", status->name);
	json_text(json, "address", ip);
	json_u64(json, "ledger_version", status->ledger_version);
	cJSON_AddItemToObject(json, "pod", pod ? json_of(&pod->base) : cJSON_CreateNull());
	json_end(call, json);
}

/* Parses an IPv4 or IPv6 address for a lookup. The last four bytes of a pod's IPv6 address are its
 * IPv4 address, so we look that up, and the agent verifies the other bytes. */
static int parse_address(const char *text, uint8_t ip6[static 16], Weft__Local__StatusAsk *ask,
			 struct err *err)
{
	int result;

	if (!strchr(text, ':'))
		return text_parse_ip4(text, &ask->address, err);
	result = text_parse_ip6(text, ip6, err);
	ask->address6 = (ProtobufCBinaryData){ 16, ip6 };
	for (size_t i = 12; i < 16; i++)
		ask->address = ask->address << 8 | ip6[i];
	return result;
}

/* Tells an address from a pod name. Names never contain a colon, and hardly ever consist only of
 * digits and dots. */
static bool looks_like_address(const char *word)
{
	return strchr(word, ':') || word[strspn(word, "0123456789./")] == '\0';
}

/* Looks up a pod, node or address. We reuse the request behind `weftctl policy explain`, whose
 * answer describes both ends of a connection: we ask about a ping from `name` to itself, and ignore
 * the policy verdict. */
static Weft__Local__Explanation *resolve(const struct call *call, const char *name, bool ask_nodes)
{
	Weft__Local__ExplainAsk ask = WEFT__LOCAL__EXPLAIN_ASK__INIT;
	Weft__Local__FlowAsk flow = WEFT__LOCAL__FLOW_ASK__INIT;

	flow.from = flow.to = name;
	flow.protocol = IPPROTO_ICMP;
	ask.flow = &flow;
	ask.ask_nodes = ask_nodes;
	return client_ask(call, REQUEST(EXPLAIN, .explain = &ask), CLIENT_TRACE_MS)->explanation;
}

/* Asks the node that owns `ip` which pod has it, and stores the name in address->pod. Returns false
 * if that node does not answer. `address` and `told` belong to different protobuf messages, so we
 * swap their strings: copying the pointer would cause a double free. */
static bool ask_owner(const struct call *call, const char *ip, Weft__Local__Address *address)
{
	Weft__Local__Explanation *told = resolve(call, ip, true);
	const char *empty = address->pod;

	address->pod = told->to->name;
	told->to->name = empty;
	return told->to->type != END_UNKNOWN;
}

static enum exit_status run_who(const struct call *call)
{
	Weft__Local__Answer *answer;
	Weft__Local__StatusAsk ask = WEFT__LOCAL__STATUS_ASK__INIT;
	const char *ip = looks_like_address(call->arg)
				 ? call->args[0]
				 : resolve(call, call->args[0], false)->from->address;
	bool silent = false;
	struct err err = { 0 };
	uint8_t ip6[16] = { 0 };

	if (parse_address(ip, ip6, &ask, &err) < 0)
		die(call, EXIT_USAGE, "%s", err.text);
	ask.pods = true;
	answer = client_ask(call, REQUEST(STATUS, .status = &ask), CLIENT_SHOW_MS);
	if (!answer->status->address)
		die(call, EXIT_FAILED, "no pod has the address %s", ip);
	if (answer->status->address->state == ADDRESS_IS_ELSEWHERE &&
	    !*answer->status->address->pod)
		silent = !ask_owner(call, ip, answer->status->address);
	if (call->json)
		print_address_json(call, answer->status, ip);
	else
		print_address(answer->status, ip, silent);
	return EXIT_OK;
}

const struct verb verb_who = {
	.name = "who",
	.arg = "ADDRESS|POD",
	.summary = "look up the pod and node that an address belongs to",
	.help = "Shows which pod has an address, which node owns the surrounding address block,\n"
		"and when and why the block last changed owner. You can run it on any node.\n\n"
		"Instead of an address, you can give a pod as namespace/name, a pod name that is\n"
		"unique in the cluster, a network namespace attached with 'weftctl attach', or a\n"
		"node name.\n\n"
		"With -o json, \"state\" is used, quarantined, unused, reserved or unconfirmed\n"
		"for an address in one of this node's blocks, and node for a node's own\n"
		"address. For any other address it is elsewhere, cooling, free, outside or\n"
		"unknown. The \"pod\" object is filled in only on the node where the pod runs.\n",
	.run = run_who,
};

/* ---- `weftctl range`: enlarging the pod address range */

static bool is_larger(const char *range, const char *old)
{
	uint32_t ip, old_ip;
	uint8_t len, old_len;

	return text_parse_prefix(range, &ip, &len, NULL) == 0 &&
	       text_parse_prefix(old, &old_ip, &old_len, NULL) == 0 && ip == old_ip &&
	       len < old_len;
}

static void confirm_range(const struct call *call, const Weft__Local__Status *status)
{
	if (call->yes || !is_larger(call->arg, status->range))
		/* If the new range is not larger, there is nothing to confirm: the agent will
		 * reject the request and explain why. */
		return;
	fprintf(stderr,
		"The range grows from %s to %s. It can never shrink.\n"
		"It must not include any Service, or any host that nodes or pods talk to.\n",
		status->range, call->arg);
	client_confirm(call, "Enlarge the range?");
}

static enum exit_status run_range(const struct call *call)
{
	confirm_range(call, client_ask_status(call, 0));
	client_ask(call, REQUEST(RANGE, .range = (char *)(uintptr_t)call->arg), CLIENT_CHANGE_MS);
	if (call->json)
		json_end(call, json_with("range", call->arg));
	else
		show_line("the range is now %s; all agents apply it without a restart", call->arg);
	return EXIT_OK;
}

const struct verb verb_range = {
	.name = "range",
	.arg = "PREFIX",
	.options = { "yes" },
	.summary = "enlarge the pod address range",
	.help = "Enlarges the range to PREFIX, which must start at the same address as the\n"
		"current range and can be as large as a /12. Pods keep their addresses, and\n"
		"traffic is not interrupted. A range can never shrink.\n\n"
		"First widen any firewall rules that mention the range, and kube-proxy's\n"
		"clusterCIDR. Weft checks that the new range does not overlap any node's address\n"
		"or this node's routes.\n\n"
		"A pod whose default route belongs to another network has a route to the old\n"
		"range only. Recreate such pods so that they can reach the new addresses.\n\n"
		"Options:\n"
		"  --yes  Do not ask for confirmation.\n",
	.run = run_range,
};
