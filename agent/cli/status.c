/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl status`, for this node or with --all for every node.
 *
 * The output starts with the verdict, one sentence that says either that all is well or what is
 * broken. With --all, the local agent queries every node, and each gets a row in a table.
 */
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/array.h"
#include "base/crc32c.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/talk.h"
#include "proto/local.pb-c.h"
#include "weft/codes.h"

/* ---- printing the verdict and the list of faults */

enum { TEXT_SENTENCE_MAX = 2048, TODAY_S = 20 * 3600 };

/* Formats a fault with the local time at which it began, as in "n17 is down since 03:12". */
static const char *format_fault(char text[static TEXT_SENTENCE_MAX],
				const Weft__Local__Fault *fault)
{
	time_t since_s = (time_t)fault->since_s;
	int first_len = (int)strcspn(fault->what, ";"); /* what follows is a remark */
	char since[64] = "";
	struct tm local;

	if (since_s > 0 && localtime_r(&since_s, &local)) {
		if (time(NULL) - since_s < TODAY_S)
			strftime(since, sizeof(since), " since %H:%M", &local);
		else
			strftime(since, sizeof(since), " since %Y-%m-%d %H:%M", &local);
	}
	snprintf(text, TEXT_SENTENCE_MAX, "%.*s%s%s%s%s", first_len, fault->what, since,
		 *fault->witness ? ", says " : "", fault->witness, fault->what + first_len);
	return text;
}

/* Prints a fault's cause, effect and remedy. A command is not wrapped, so that the user can paste
 * it. */
static void print_advice(const Weft__Local__Fault *fault, bool with_effect)
{
	if (*fault->why)
		print_paragraph("why", "%s", fault->why);
	if (*fault->effect && with_effect)
		print_paragraph("so", "%s", fault->effect);
	if (*fault->command)
		show_line("  next       %s", fault->next);
	else if (*fault->next)
		print_paragraph("next", "%s", fault->next);
}

static void print_verdict(const Weft__Local__Status *status, const Weft__Local__Fault *verdict)
{
	enum health_state health = status->health;

	if (health == HEALTH_BROKEN)
		print_colour(SHOW_BAD);
	else
		print_colour(health == HEALTH_UNSURE || status->n_warnings ? SHOW_WARN : SHOW_GOOD);
	show_sentence("%s", format_fault(TEXT_BUF(SENTENCE), verdict));
	print_colour(SHOW_PLAIN);
	print_advice(verdict, health == HEALTH_BROKEN);
	if (*verdict->check)
		print_paragraph("check", "%s", verdict->check);
}

static void faults_print(const Weft__Local__Status *status)
{
	const Weft__Local__Fault *verdict = status->verdict;

	if (!verdict)
		return;
	print_verdict(status, verdict);
	for (size_t i = 0; i < status->n_faults; i++) {
		const Weft__Local__Fault *fault = status->faults[i];

		if (i == 0 && fault->code == verdict->code)
			continue;
		print_paragraph("also", "%s", format_fault(TEXT_BUF(SENTENCE), fault));
		/* A failing path is usually a symptom of the fault listed above it, and its generic
		 * advice would contradict the specific advice given there. */
		if (i == 0 || fault_row(fault->code)->level != IS_PATH)
			print_advice(fault, false);
	}
	if (status->more_faults)
		print_paragraph("", "and more: run 'weftctl peers' on these nodes");
	puts("");
}

static void faults_add_json(cJSON *json, const Weft__Local__Status *status)
{
	const Weft__Local__Fault *own = status->verdict;

	json_text(json, "verdict", own ? format_fault(TEXT_BUF(SENTENCE), own) : NULL);
	json_text(json, "code", own ? fault_code_name(own->code) : NULL);
	json_text(json, "health", health_state_name(status->health));
	json_field(json, &status->base, &status->faults);
	cJSON_AddBoolToObject(json, "more_faults", status->more_faults);
}

/* ---- `weftctl status --all`: a table with a row for every node, least healthy first */

enum { SCREEN_ROWS = 20 };

/* How healthy a node is, from worst to best. */
enum rank { RANK_BROKEN, RANK_DOWN, RANK_BAD_PATHS, RANK_SILENT, RANK_WARNS, RANK_WELL, RANKS };

struct row {
	const Weft__Local__QueryNode *node;
	enum rank rank;
	size_t n_paths[QUERY_PATH_REACHABLE + 1];
	size_t n_faulty;
};

struct all {
	const Weft__Local__Query *query;
	struct row *rows; /* one row for each node; freed by status_all_run() */
	struct client_query_names ranked[RANKS];
};

static struct row row_of(const Weft__Local__QueryNode *node)
{
	struct row row = { .node = node, .rank = RANK_WELL };

	for (size_t i = 0; i < node->n_path_state; i++) {
		uint32_t state = node->path_state[i];

		row.n_paths[query_path_is_unreachable(state) ? QUERY_PATH_UNREACHABLE : state]++;
		row.n_faulty += query_path_is_faulty(state);
	}
	if (node->liveness == LIVENESS_OFF || node->liveness == LIVENESS_REMOVED)
		return row;
	if (!node->answered)
		row.rank = client_query_is_down(node) ? RANK_DOWN : RANK_SILENT;
	else if (client_query_is_broken(node))
		row.rank = RANK_BROKEN;
	else if (row.n_faulty)
		row.rank = RANK_BAD_PATHS;
	else if (node->warnings)
		row.rank = RANK_WARNS;
	return row;
}

static int row_order(const void *a, const void *b)
{
	const struct row *left = a, *right = b;

	if (left->rank != right->rank)
		return left->rank < right->rank ? -1 : 1;
	return strverscmp(left->node->name, right->node->name);
}

static struct all rank_nodes(const Weft__Local__Query *query)
{
	struct all all = { .query = query, .rows = xcalloc(query->n_nodes, sizeof(struct row)) };

	for (size_t i = 0; i < query->n_nodes; i++)
		all.rows[i] = row_of(query->nodes[i]);
	qsort(all.rows, query->n_nodes, sizeof(struct row), row_order);
	for (size_t i = 0; i < query->n_nodes; i++)
		client_query_names_add(&all.ranked[all.rows[i].rank], all.rows[i].node->name);
	return all;
}

/* Builds a verdict from the least healthy nodes in the table. This is used when the local agent
 * knows of no fault, but some node's row shows a problem. A missing answer alone does not count as
 * broken. */
static enum health_state evaluate_rows(struct arena *arena, const struct all *all,
				       Weft__Local__Fault *ret)
{
	static const char *const sentences[RANK_WELL][2] = {
		[RANK_BROKEN] = { "is not healthy", "are not healthy" },
		[RANK_DOWN] = { "is down", "are down" },
		[RANK_SILENT] = { "did not answer", "did not answer" },
		[RANK_BAD_PATHS] = { "has faulty paths", "have faulty paths" },
		[RANK_WARNS] = { "has warnings", "have warnings" },
	};
	enum rank rank = all->rows[0].rank;

	/* Other nodes report their faults only as text, so we have a code for -o json only if a
	 * node is down. Otherwise use the enum's end marker, FAULT_CODES, which prints as
	 * "unknown". */
	ret->code = rank == RANK_DOWN ? FAULT_DOWN : FAULT_CODES;
	ret->next = arena_strdup(arena, "run 'weftctl status' there");
	ret->what = arena_printf(arena, "%s %s",
				 client_query_names_text(TEXT_BUF(NAMES), &all->ranked[rank]),
				 sentences[rank][all->ranked[rank].n > 1]);
	return rank < RANK_SILENT ? HEALTH_BROKEN : HEALTH_UNSURE;
}

static const char *format_state(struct arena *arena, const Weft__Local__QueryNode *node)
{
	if (node->answered)
		return *node->fault ? "broken" : agent_state_name(node->state);
	if (node->liveness == LIVENESS_ALIVE)
		return "no answer";
	if (node->liveness == LIVENESS_UNHEARD)
		return liveness_name(node->liveness);
	return arena_printf(arena, "%s %s", liveness_name(node->liveness),
			    print_format_age(TEXT_BUF(AGE), node->liveness_ms));
}

static void add_paths(struct table *table, const struct row *row)
{
	char *list = NULL;

	for (unsigned state = QUERY_PATH_UNREACHABLE; state < QUERY_PATH_STATES; state++)
		if (row->n_paths[state])
			list = print_list_add(table->arena, list, "%zu %s", row->n_paths[state],
					      query_path_state_name(state));
	print_table_cell(table, "PATHS", "%s", list ? list : "-")->colour =
		row->n_faulty ? SHOW_BAD : SHOW_PLAIN;
}

static void add_row(struct table *table, const struct row *row, bool has_containers)
{
	static const enum print_colour colours[RANKS] = { SHOW_BAD, SHOW_BAD, SHOW_PLAIN,
							  SHOW_WARN };
	const Weft__Local__QueryNode *node = row->node;

	print_table_cell(table, "NODE", "%s", node->name)->width_max = 20;
	print_table_cell(table, "STATE", "%s", format_state(table->arena, node))->colour =
		colours[row->rank];
	add_paths(table, row);
	print_table_cell(table, has_containers ? ">CONTAINERS" : ">PODS",
			 node->answered ? "%u" : "-", node->pods);
	print_table_cell(table, ">FREE", node->answered ? "%u" : "-", node->addresses_free);
	print_table_cell(table, "VERSION", "%s", *node->version ? node->version : "-")->width_max =
		12;
	print_table_cell(table, "ADDRESS", "%s", *node->underlay ? node->underlay : "-");
	if (*node->fault)
		print_table_note(table, "it says: %s", node->fault);
	if (*node->detail)
		print_table_note(table, "it says: %s", node->detail);
	if (node->warnings && strcmp(node->warning, node->detail) != 0)
		print_table_note(table, "it warns%s: %s",
				 node->warnings > 1 ? " (one of several)" : "", node->warning);
}

static void print_rows(struct arena *arena, const struct all *all, bool has_containers)
{
	struct table table = { arena };

	for (size_t i = 0; i < all->query->n_nodes; i++)
		add_row(&table, &all->rows[i], has_containers);
	print_table_end(&table);
	if (all->query->isolated)
		show_wrapped("note: ", "",
			     "this node has not joined a cluster, or is not connected to any "
			     "other node");
	else if (all->ranked[RANK_SILENT].n)
		show_wrapped("note: ", "",
			     "a node that does not answer may still be healthy: its agent may be "
			     "busy or restarting. Run 'weftctl status' there");
	if (all->query->sampled)
		show_wrapped("note: ", "",
			     "in a cluster this large, each node measures a sample of its paths");
	/* In a long table the worst rows have scrolled off the screen, so end with a summary. */
	if (all->query->n_nodes > SCREEN_ROWS)
		show_line("%zu of %zu nodes are healthy", all->ranked[RANK_WELL].n,
			  all->query->n_nodes);
}

static cJSON *json_of_row(const struct all *all, const struct row *row)
{
	const Weft__Local__QueryNode *node = row->node;
	cJSON *json = json_of(&node->base), *paths = cJSON_AddArrayToObject(json, "paths");

	for (size_t i = 0; i < node->n_path_peer; i++) {
		cJSON *path = json_with("peer", all->query->nodes[node->path_peer[i]]->name);

		json_text(path, "path", query_path_state_name(node->path_state[i]));
		json_u64(path, "path_mtu", node->path_size[i]);
		json_u64(path, "rtt_us", node->path_rtt_us[i]);
		json_u64(path, "loss_percent", node->path_loss[i]);
		cJSON_AddItemToArray(paths, path);
	}
	return json;
}

static void print_all_json(const struct call *call, const struct all *all,
			   const Weft__Local__Status *status)
{
	cJSON *json = cJSON_CreateObject(), *nodes;

	faults_add_json(json, status);
	json_text(json, "node", status->name);
	cJSON_AddBoolToObject(json, "sampled", all->query->sampled);
	nodes = cJSON_AddArrayToObject(json, "nodes");
	for (size_t i = 0; i < all->query->n_nodes; i++)
		cJSON_AddItemToArray(nodes, json_of_row(all, &all->rows[i]));
	json_end(call, json);
}

static enum exit_status status_all_run(const struct call *call, const Weft__Local__Status *status)
{
	const Weft__Local__Query *query =
		client_query_try(call, WEFT__LOCAL__QUERY_ASK__TOPIC__STATE, false, NULL);
	Weft__Local__Fault verdict = WEFT__LOCAL__FAULT__INIT;
	Weft__Local__Status whole = *status;
	struct all all;

	if (!query)
		return EXIT_FAILED;
	all = rank_nodes(query);
	if (status->health != HEALTH_BROKEN && all.rows[0].rank != RANK_WELL) {
		whole.health = evaluate_rows(call->arena, &all, &verdict);
		whole.verdict = &verdict;
	}
	if (call->json) {
		print_all_json(call, &all, &whole);
	} else {
		faults_print(&whole);
		print_rows(call->arena, &all, status->names);
	}
	free(all.rows);
	return whole.health == HEALTH_BROKEN ? EXIT_NOT_READY : EXIT_OK;
}

/* ---- `weftctl status` without --all: the details of the local node */

uint64_t status_count_pairs(const Weft__Local__Encryption *encryption, enum pair_state state)
{
	uint64_t n = 0;

	for (size_t i = 0; i < encryption->n_pairs; i++)
		if (state == PAIR_STATES || encryption->pairs[i]->code == state)
			n += encryption->pairs[i]->value;
	return n;
}

/* True if this node or one of its peers asks for encryption. */
static bool encryption_is_on(const Weft__Local__Encryption *encryption)
{
	return encryption && (encryption->rule != ENCRYPT_AUTO ||
			      status_count_pairs(encryption, PAIR_IS_PLAIN) !=
				      status_count_pairs(encryption, PAIR_STATES));
}

/* Lists the ports that the user must open in a firewall. If this node has no peers yet, we include
 * WireGuard's port, because nodes that join later may need encryption. */
static const char *ports_text(struct arena *arena, const Weft__Local__Status *status)
{
	const Weft__Local__Encryption *encryption = status->encryption;
	bool needs_vxlan = encryption->rule != ENCRYPT_ALL;
	bool needs_wg = encryption_is_on(encryption) ||
			!status_count_pairs(encryption, PAIR_STATES);

	if (needs_vxlan && needs_wg)
		return arena_printf(arena, "TCP %u, UDP %u and %u", status->port,
				    status->vxlan_port, encryption->port);
	return arena_printf(arena, "TCP %u, UDP %u", status->port,
			    needs_wg ? encryption->port : status->vxlan_port);
}

static void encryption_print_summary(struct arena *arena, const Weft__Local__Status *status)
{
	const Weft__Local__Encryption *encryption = status->encryption;
	uintmax_t all = encryption ? status_count_pairs(encryption, PAIR_STATES) : 0;
	const char *what = all ? "not encrypted (private network)"
			       : "encrypted only across public networks";

	if (!encryption)
		return;
	if (all == 0 && encryption->rule == ENCRYPT_ALL)
		what = encryption->trouble ? "must be encrypted, which is not possible here"
					   : "encrypted with all other nodes";
	else if (encryption_is_on(encryption))
		what = arena_printf(arena, "encrypted with %ju of %ju other node%s",
				    (uintmax_t)status_count_pairs(encryption, PAIR_IS_ENCRYPTED),
				    all, plural(all));
	print_paragraph("traffic", "%s; ports: %s", what, ports_text(arena, status));
}

static void encryption_print(struct arena *arena, const Weft__Local__Status *status, bool verbose)
{
	const Weft__Local__Encryption *encryption = status->encryption;

	encryption_print_summary(arena, status);
	if (!encryption_is_on(encryption))
		return;
	for (enum pair_state i = PAIR_IS_PLAIN; i < PAIR_STATES; i++) {
		uintmax_t n = status_count_pairs(encryption, i);

		if (n && i != PAIR_IS_ENCRYPTED && (verbose || i != PAIR_IS_PLAIN))
			print_paragraph("", "%ju %s: see 'weftctl peers'", n, pair_state_name(i));
	}
	if (!verbose)
		return;
	print_paragraph("",
			"the rule here is '%s'; packets to nodes' own addresses stay unencrypted",
			encrypt_rule_name(encryption->rule));
	if (*encryption->key)
		print_paragraph("WireGuard", "UDP %u, key %s", encryption->port, encryption->key);
}

enum { UUID_LEN = 16, TARGETS_SHOWN = 5, WAIT_POLL_MS = 250 };

/* Formats the cluster's UUID. Returns "" if the node has no cluster yet. */
static const char *uuid_text(char *text, const ProtobufCBinaryData *uuid)
{
	return uuid->len == UUID_LEN ? text_uuid(text, uuid->data) : "";
}

/* Lists the addresses of other nodes that the agent has failed to connect to. The agent puts the
 * most informative failures first, so we show only the first TARGETS_SHOWN. */
static void print_targets(struct arena *arena, const Weft__Local__Status *status)
{
	size_t shown = status->n_targets < TARGETS_SHOWN ? status->n_targets : TARGETS_SHOWN;
	int width = 0;

	for (size_t i = 0; i < shown; i++)
		width = MAX(width, (int)strlen(status->targets[i]->target));
	for (size_t i = 0; i < shown; i++) {
		const Weft__Local__Target *target = status->targets[i];

		print_paragraph(
			i ? "" : "dialling", "%-*s  %s%s", width, target->target, target->why,
			target->since_ms
				? arena_printf(arena, " (for %s)",
					       print_format_age(TEXT_BUF(AGE), target->since_ms))
				: "");
	}
	if (shown < status->n_targets)
		print_paragraph("", "and %zu more: weftctl status -o json lists them",
				status->n_targets - shown);
}

static void print_obstacles(struct arena *arena, const Weft__Local__Status *status)
{
	if (*status->detail &&
	    !(status->verdict && strcmp(status->verdict->why, status->detail) == 0))
		print_paragraph("", "%s", status->detail);
	print_targets(arena, status);
}

/* "containers" is too long for a label, so it follows the number. */
static const char *unit_of_pods(const Weft__Local__Status *status)
{
	return !status->names ? "" : status->pods_up == 1 ? " container" : " containers";
}

static void print_own_name(const Weft__Local__Status *status)
{
	print_paragraph("this node", "%s%s%s", print_format_node(TEXT_BUF(NODE), status->name),
			*status->underlay ? " at " : "", status->underlay);
}

/* Prints this node's address, its pods and the leader, for the status without -v. Keep this short:
 * the whole status, including the verdict, encryption and policies, should fit in 8 lines of 80
 * columns. */
static void print_brief(const Weft__Local__Status *status)
{
	const char *range = status->ipv6_only && *status->range6 ? "" : status->range;

	print_own_name(status);
	if (*status->range)
		print_paragraph(status->names ? "running" : "pods", "%u%s here, in %s%s%s",
				status->pods_up, unit_of_pods(status), range,
				*range && *status->range6 ? " and " : "", status->range6);
	if (*status->leader)
		print_paragraph("leader", "%.67s",
				status->is_leader ? "this node" : status->leader);
	if (*status->leader && status->election && status->election->any_may_lead)
		print_paragraph("", "any node may lead: the cluster has no control-plane Node");
}

static void print_node(const Weft__Local__Status *status)
{
	print_paragraph("this node", "%s: %s", status->name, agent_state_name(status->state));
	print_paragraph("agent", "weftd %s, pid %u, up %s", status->agent_version, status->pid,
			print_format_age(TEXT_BUF(AGE), status->uptime_ms));
	if (*status->overlay_ip)
		print_paragraph("address", "%s is this node's own address in the range",
				status->overlay_ip);
	if (*status->underlay)
		print_paragraph("underlay", "%s; MTU of pods %u",
				*status->underlay_reason ? status->underlay_reason
							 : status->underlay,
				status->mtu);
	else
		print_paragraph("underlay", "none%s%s", *status->underlay_reason ? ": " : "",
				status->underlay_reason);
}

static void print_leader(const Weft__Local__Status *status)
{
	if (*status->leader)
		print_paragraph("ledger", "version %s, kept by %s (%s)",
				print_format_version(TEXT_BUF(VERSION), status->ledger_version),
				status->leader, status->leader_path);
	if (status->election && status->election->state == LEADER_IS_ASKING)
		print_paragraph("", "changes are paused until the other nodes report their copy of "
				    "the ledger");
}

static void print_keys(const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_keys; i++) {
		const Weft__Local__Key *key = status->keys[i];
		const char *label = i ? "" : "secret";
		uint32_t differing = key->here ? key->nodes_without : key->nodes_with;

		if (status->ledger_version == 0)
			print_paragraph(label, "key %s is on this node; others are not known",
					key->id);
		else if (differing == 0)
			print_paragraph(label, "key %s is on all nodes", key->id);
		else
			print_paragraph(label, "key %s is on %u of %u nodes: %s on %s%s", key->id,
					key->nodes_with, key->nodes_with + key->nodes_without,
					key->here ? "not seen" : "not here, but", key->differs_on,
					differing > 1 ? " and others" : "");
	}
}

static void print_cluster(const Weft__Local__Status *status)
{
	char uuid[TEXT_UUID_MAX], blocks[64];

	if (*status->range)
		print_paragraph("range", "%s in blocks of /%u", status->range, status->block_len);
	if (*status->range6)
		print_paragraph("IPv6", "%s in blocks of /64%s%s", status->range6,
				*status->overlay_ip6 ? "; this node has " : "",
				status->overlay_ip6);
	if (*uuid_text(uuid, &status->cluster_uuid))
		print_paragraph("cluster", "%s%s%s, epoch %llu of this node", status->cluster_name,
				*status->cluster_name ? " " : "", uuid,
				(unsigned long long)status->epoch);
	print_keys(status);
	print_leader(status);
	print_paragraph("nodes", "%u, connected to %u of them", status->members,
			status->connections_up);
	print_paragraph(status->names ? "running" : "pods", "%u%s", status->pods_up,
			unit_of_pods(status));
	snprintf(blocks, sizeof(blocks), "; %u of %u blocks are free", status->blocks_free,
		 status->blocks_total);
	print_paragraph("addresses", "%u free, %u quarantined, in %u %s of this node%s",
			status->addresses_free, status->addresses_quarantined, status->blocks_own,
			status->blocks_own == 1 ? "block" : "blocks",
			status->blocks_total ? blocks : "");
}

static void print_policies(const Weft__Local__Enforcing *enforcing)
{
	if (enforcing && enforcing->plain_machines)
		print_paragraph("plain",
				"%u %s outside Kubernetes. Such machines enforce only the "
				"policies from 'weftctl policy apply', and Nodes only those from "
				"kubectl",
				enforcing->plain_machines,
				enforcing->plain_machines == 1 ? "machine is" : "machines are");
	if (!enforcing || (enforcing->policies == 0 && enforcing->stale_ms == 0))
		return;
	print_paragraph("policies", "%u, %s", enforcing->policies,
			policy_state_name(enforcing->state));
	if (enforcing->stale_ms)
		print_paragraph("", "possibly outdated: the API server has been unreachable for %s",
				print_format_age(TEXT_BUF(AGE), enforcing->stale_ms));
	if (enforcing->unknown_pods)
		print_paragraph("", "%u %s here with unknown labels", enforcing->unknown_pods,
				enforcing->unknown_pods == 1 ? "pod" : "pods");
}

static void print_dropped(uint64_t packets, const char *whose)
{
	if (packets)
		print_paragraph("dropped", "%ju %s %s", (uintmax_t)packets,
				packets == 1 ? "packet" : "packets", whose);
}

static void print_fast_path(uint32_t state)
{
	static const char *const texts[] = {
		[FAST_PATH_OFF] = "no: WEFT_FAST_PATH=off",
		[FAST_PATH_NOT_LOADED] = "no: weft-fast has not loaded it; is it running?",
		[FAST_PATH_EBPF] = "yes: eBPF (weft-fast)",
		[FAST_PATH_EBPF_NOT_PERMITTED] = "no: weft-fast needs CAP_BPF, "
						 "CAP_PERFMON and CAP_NET_ADMIN; see its log",
		[FAST_PATH_EBPF_REFUSED] = "no: the kernel refuses it; see 'weftctl events'",
		[FAST_PATH_EBPF_FAILED] = "no: packets were lost with it; see 'weftctl events'",
		[FAST_PATH_EBPF_IPSEC] = "no: it would bypass the IPsec policies of this host",
		[FAST_PATH_EBPF_NO_SYSCTLS] = "no: weft-fast cannot set conntrack's sysctls; "
					      "see its log",
	};

	if (state != FAST_PATH_UNKNOWN && state < ARRAY_SIZE(texts))
		print_paragraph("fast path", "%s", texts[state]);
}

static void print_kernel(const Weft__Local__Status *status)
{
	const Weft__Local__Kernel *kernel = status->kernel;

	if (!kernel)
		return;
	print_paragraph("kernel", "%u kernel objects managed, %ju repaired in %ju checks",
			kernel->wanted, (uintmax_t)kernel->repaired, (uintmax_t)kernel->passes);
	if (kernel->failed)
		print_paragraph("", "%u REFUSED: %s", kernel->failed, kernel->last_error);
	print_fast_path(kernel->fast_path);
	if (kernel->lacks_mirror)
		print_paragraph("not tested",
				"whether TCP reaches this node's pods: that needs a veth, "
				"nft_nat, and nftables' rewriting of headers");
	print_dropped(kernel->spoofed_packets, "from pods, with a source address not their own");
	print_dropped(kernel->forged_packets, "from outside, with a source address in the range");
	print_dropped(kernel->not_node_packets,
		      "to Weft's ports from pods, containers, local programs or by a Service");
	print_dropped(
		kernel->stranger_packets,
		encryption_is_on(status->encryption)
			? "sent unencrypted by peers that must encrypt, or to the tunnel "
			  "from unknown hosts"
			: "to the tunnel from unknown hosts: a NAT between nodes, a new address?");
	print_dropped(kernel->loopback_packets, "from outside to 127.0.0.0/8");
	print_dropped(kernel->not_owner_packets, "from nodes, with a source address not their own");
	print_dropped(kernel->outsider_packets, "to pods, from outside WEFT_ALLOW_FROM");
	print_dropped(kernel->transit_packets, "from hosts that use this node as their router");
}

/* Prints the non-zero counters, with spaces instead of underscores in their names. */
static void print_counters(struct arena *arena, const Weft__Local__Status *status)
{
	char *list = NULL;

	for (size_t i = 0; i < status->n_counters; i++)
		if (status->counters[i]->value)
			list = print_list_add(arena, list, "%s %ju", status->counters[i]->name,
					      (uintmax_t)status->counters[i]->value);
	for (char *at = list; at && *at; at++)
		if (*at == '_')
			*at = ' ';
	if (list)
		print_paragraph("counters", "%s", list);
}

/* The verdict then lists what the node takes with it, and the rest of the cluster is no news. */
static bool lacks_node(const Weft__Local__Status *status)
{
	uint32_t code = status->verdict ? status->verdict->code : FAULT_NONE;

	return code == FAULT_DOWN || code == FAULT_SILENT || code == FAULT_NO_PUBLIC_NODE ||
	       code == FAULT_LEADER_MISSING;
}

static void print_warnings(const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_warnings; i++) {
		print_colour(SHOW_WARN);
		print_paragraph("WARNING", "%s", status->warnings[i]->text);
		print_colour(SHOW_PLAIN);
	}
}

static void print_status(struct arena *arena, const Weft__Local__Status *status, bool verbose)
{
	faults_print(status);
	if (!verbose && lacks_node(status)) {
		print_own_name(status);
		print_targets(arena, status);
		print_warnings(status);
		return;
	}
	if (verbose) {
		print_node(status);
		print_cluster(status);
		print_kernel(status);
		print_counters(arena, status);
	} else {
		print_brief(status);
	}
	encryption_print(arena, status, verbose);
	print_policies(*status->range ? status->enforcing : NULL);
	access_print_status(arena, status);
	if (verbose || status->health != HEALTH_WELL)
		print_obstacles(arena, status);
	print_warnings(status);
}

static void print_status_json(const struct call *call, const Weft__Local__Status *status)
{
	cJSON *json = json_of(&status->base);
	char uuid[TEXT_UUID_MAX];

	faults_add_json(json, status);
	json_text(json, "cluster_uuid", uuid_text(uuid, &status->cluster_uuid));
	json_end(call, json);
}

/* Polls until the agent reports that all is well, and returns that status. Returns NULL after the
 * timeout, or if we lack permission to use the socket. */
const Weft__Local__Status *status_wait_well(const struct call *call, int64_t seconds)
{
	int64_t end_ms = talk_now_ms() + seconds * 1000, left_ms;

	while ((left_ms = end_ms - talk_now_ms()) > 0) {
		struct doctor_agent agent =
			client_poll_status(call, 0, (int)MIN(left_ms, CLIENT_SHOW_MS));

		if (doctor_access_denied(&agent) ||
		    (agent.status && agent.status->health == HEALTH_WELL))
			return agent.status;
		client_free_answers(call);
		poll(NULL, 0, WAIT_POLL_MS);
	}
	return NULL;
}

enum exit_status status_print_verdict(const struct call *call, cJSON *json)
{
	const Weft__Local__Status *well = status_wait_well(call, call->wait_s);
	const Weft__Local__Status *status = well ? well : client_ask_status(call, 0);

	if (json) {
		faults_add_json(json, status);
	} else {
		faults_print(status);
		encryption_print_summary(call->arena, status);
	}
	if (well || status->state == AGENT_IS_READY)
		return EXIT_OK;
	show_error("this node is not ready, but weftd keeps trying: %s", status->detail);
	return EXIT_NOT_READY;
}

static enum exit_status show_status(const struct call *call, const Weft__Local__Status *status)
{
	if (call->all)
		return status_all_run(call, status);
	if (call->json)
		print_status_json(call, status);
	else
		print_status(call->arena, status, call->verbose);
	return status->health == HEALTH_BROKEN ? EXIT_NOT_READY : EXIT_OK;
}

/* Prints the status again if it has changed, without clearing the screen. `state` points to a
 * checksum of the status that was last printed. */
static void show_change(const struct call *call, const Weft__Local__Status *status, bool was_away,
			void *state)
{
	const char *verdict = status->verdict ? status->verdict->what : "";
	uint32_t *last = state, sum = crc32c(status->pods_up, verdict, strlen(verdict) + 1);
	char now[32];

	for (size_t i = 0; i < status->n_faults; i++)
		sum = crc32c(sum, status->faults[i]->what, strlen(status->faults[i]->what));
	if (sum == *last && !was_away && !call->all)
		return;
	if (!call->json)
		printf("%s--- %s", *last ? "\n" : "", ctime_r(&(time_t){ time(NULL) }, now));
	*last = sum;
	(void)show_status(call, status);
}

static enum exit_status run_status(const struct call *call)
{
	const Weft__Local__Status *well = status_wait_well(call, call->wait_s);

	if (call->watch)
		return client_watch(*call, show_change, &(uint32_t){ 0 });
	return show_status(call, well ? well : client_ask_status(call, 0));
}

const struct verb verb_status = {
	.name = "status",
	.summary = "show whether all is well, and what to do if not",
	.help = "The first line says whether the cluster is healthy. If it is not, the line\n"
		"says what is broken, on which node and since when. The lines below it are\n"
		"labelled:\n\n"
		"  why       the evidence for the fault\n"
		"  so        the effect on your applications\n"
		"  next      what to do about it\n"
		"  check     commands that show more detail\n"
		"  also      another fault\n"
		"  dialling  addresses that this node cannot connect to, with the reason\n\n"
		"With --all, the PATHS column summarises each node's probes of the other nodes,\n"
		"and FREE is the number of addresses that the node can still assign from its\n"
		"current blocks. A node shown as \"no answer\" may just be busy or restarting, so\n"
		"that alone does not count as a fault.\n\n"
		"The exit status is 0 if nothing is known to be broken, 3 if something is, and 1\n"
		"if the local agent does not answer.\n\n"
		"Options:\n"
		"  --all           Query every node and show a row for each, worst first.\n"
		"  --wait SECONDS  Wait until the agent is running, the paths are measured and\n"
		"                  all is well. If the time runs out, show the current status.\n"
		"  --watch         Keep running, even across a restart of the agent, and print\n"
		"                  the status again whenever the faults change, or what runs\n"
		"                  here. With --all, print it every 10 seconds.\n"
		"  -v              Also show details of the agent, its keys, the address ledger,\n"
		"                  the fast path and the counters.\n",
	.options = { "all", "wait", "watch", "verbose" },
	.run = run_status,
};
