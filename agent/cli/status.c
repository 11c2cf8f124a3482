/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl status`, for this node or with --all for every node. */
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/talk.h"
#include "proto/local.pb-c.h"
#include "weft/codes.h"

/* ---- the verdict, which comes first */

enum { SENTENCE_SIZE = 2048, TODAY_S = 20 * 3600 };

/* "n17 does not hear the others since 03:12", in local time. */
static const char *sentence_of(char text[static SENTENCE_SIZE], const Weft__Local__Fault *fault)
{
	time_t since_s = (time_t)fault->since_s;
	char since[64] = "";
	struct tm local;

	if (since_s > 0 && localtime_r(&since_s, &local)) {
		if (time(NULL) - since_s < TODAY_S)
			strftime(since, sizeof(since), " since %H:%M", &local);
		else
			strftime(since, sizeof(since), " since %Y-%m-%d %H:%M", &local);
	}
	snprintf(text, SENTENCE_SIZE, "%s%s%s%s", fault->what, since,
		 *fault->witness ? ", says " : "", fault->witness);
	return text;
}

/* Returns NULL if the status has neither a verdict nor a fault. */
static const Weft__Local__Fault *first_fault(const Weft__Local__Status *status)
{
	if (status->verdict)
		return status->verdict;
	return status->n_faults ? status->faults[0] : NULL;
}

static enum health_state faults_health(const Weft__Local__Status *status)
{
	if (status->state != AGENT_IS_READY || status->n_faults)
		return HEALTH_BROKEN;
	return status->health == HEALTH_UNSURE ? HEALTH_UNSURE : HEALTH_WELL;
}

static void print_verdict(const Weft__Local__Status *status, const Weft__Local__Fault *verdict)
{
	enum health_state health = faults_health(status);
	char text[SENTENCE_SIZE];

	if (health == HEALTH_BROKEN)
		show_tone(SHOW_BAD);
	else
		show_tone(health == HEALTH_UNSURE || status->n_warnings || status->auth_none
				  ? SHOW_WARN
				  : SHOW_GOOD);
	show_line("%s", sentence_of(text, verdict));
	show_tone(SHOW_PLAIN);
	if (*verdict->next)
		show_paragraph(verdict->kind == FAULT_NOT_READY ? "why" : "next", "%s",
			       verdict->next);
	if (*verdict->check)
		show_paragraph("check", "%s", verdict->check);
}

/* Faults of paths mostly share their hint with the first one. */
static bool has_own_hint(const Weft__Local__Fault *fault)
{
	return fault_is_of_kernel(fault->kind) || fault->kind == FAULT_DOWN ||
	       fault->kind == FAULT_NO_ENCRYPTION;
}

/* `if_well`: a line below a verdict that is well; or NULL. */
static void faults_print(const Weft__Local__Status *status, const char *if_well)
{
	const Weft__Local__Fault *verdict = first_fault(status);
	char text[SENTENCE_SIZE];

	if (!verdict)
		return;
	print_verdict(status, verdict);
	if (if_well && faults_health(status) == HEALTH_WELL)
		show_wrapped("  ", "", "%s", if_well);
	for (size_t i = 0; i < status->n_faults; i++) {
		const Weft__Local__Fault *fault = status->faults[i];

		if (i == 0 && fault->kind == verdict->kind)
			continue;
		show_paragraph("also", "%s", sentence_of(text, fault));
		if (*fault->next && (i == 0 || has_own_hint(fault)))
			show_paragraph("next", "%s", fault->next);
	}
	if (status->more_faults)
		show_paragraph("", "and more: run 'weftctl peers' on these nodes");
	puts("");
}

static void faults_add_json(cJSON *json, const Weft__Local__Status *status)
{
	const Weft__Local__Fault *verdict = first_fault(status);
	char text[SENTENCE_SIZE];

	json_text(json, "verdict", verdict ? sentence_of(text, verdict) : "");
	json_text(json, "health", health_state_name(faults_health(status)));
	json_field(json, &status->base, &status->faults);
	cJSON_AddBoolToObject(json, "more_faults", status->more_faults);
}

/* ---- a row for every node, the worst first */

enum { SUMMARY_SIZE = QUERY_NAMES_SIZE + 100, SCREEN_ROWS = 20 };

/* The worst first. */
enum rank { RANK_BROKEN, RANK_DOWN, RANK_SILENT, RANK_BAD_PATHS, RANK_WARNS, RANK_WELL, RANKS };

struct row {
	const Weft__Local__QueryNode *node;
	enum rank rank;
	size_t n_paths[QUERY_PATH_REACHABLE + 1];
	size_t n_good, n_unreachable, n_measured;
};

struct all {
	const Weft__Local__Query *query;
	struct row *rows; /* owned; one for each node */
	struct query_names ranked[RANKS];
};

static struct row row_of(const Weft__Local__QueryNode *node)
{
	struct row row = { .node = node, .rank = RANK_WELL };

	for (size_t i = 0; i < node->n_path_state; i++) {
		uint32_t state = node->path_state[i];

		row.n_paths[state]++;
		row.n_good += state >= QUERY_PATH_SLOW;
		row.n_unreachable += query_path_is_unreachable(state);
		row.n_measured += state != QUERY_PATH_UNKNOWN;
	}
	if (!node->answered)
		row.rank = query_is_down(node) ? RANK_DOWN : RANK_SILENT;
	else if (query_is_broken(node))
		row.rank = RANK_BROKEN;
	else if (row.n_unreachable || row.n_paths[QUERY_PATH_SMALL])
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
		query_names_add(&all.ranked[all.rows[i].rank], all.rows[i].node->name);
	return all;
}

/* For a cluster in which this node knows of no fault. Silence is neither good nor bad news. */
static enum health_state judge_rows(const struct all *all, char text[static SUMMARY_SIZE])
{
	static const struct {
		const char *one, *many;
		enum health_state health;
	} sentences[RANK_WELL] = {
		[RANK_BROKEN] = { "is not well", "are not well", HEALTH_BROKEN },
		[RANK_DOWN] = { "is down", "are down", HEALTH_BROKEN },
		[RANK_SILENT] = { "did not answer", "did not answer", HEALTH_UNSURE },
		[RANK_BAD_PATHS] = { "has faulty paths", "have faulty paths", HEALTH_BROKEN },
		[RANK_WARNS] = { "has warnings", "have warnings", HEALTH_UNSURE },
	};
	enum rank rank = all->rows[0].rank;
	char names[QUERY_NAMES_SIZE];

	if (rank == RANK_SILENT && all->ranked[RANK_BAD_PATHS].n)
		rank = RANK_BAD_PATHS;
	if (rank == RANK_WELL)
		return HEALTH_WELL;
	snprintf(text, SUMMARY_SIZE, "%s %s", query_names_text(names, &all->ranked[rank]),
		 all->ranked[rank].n == 1 ? sentences[rank].one : sentences[rank].many);
	return sentences[rank].health;
}

static void put_state(struct table *table, const struct row *row)
{
	const Weft__Local__QueryNode *node = row->node;
	char age[SHOW_AGE_SIZE];

	if (node->answered)
		table_cell(table, "%s", *node->fault ? "broken" : agent_state_name(node->state));
	else if (node->liveness == LIVENESS_ALIVE)
		table_cell(table, "no answer");
	else if (node->liveness == LIVENESS_UNHEARD)
		table_cell(table, "%s", liveness_name(node->liveness));
	else
		table_cell(table, "%s %s", liveness_name(node->liveness),
			   show_age(age, node->liveness_ms));
	if (row->rank <= RANK_SILENT)
		table_tone(table, row->rank == RANK_SILENT ? SHOW_WARN : SHOW_BAD);
}

static void put_paths(struct table *table, const struct row *row)
{
	_cleanup_(freep) char *list = NULL;
	size_t n_small = row->n_paths[QUERY_PATH_SMALL];
	size_t n_silent = row->n_paths[QUERY_PATH_SILENT];

	if (row->n_unreachable)
		list = show_list_add(list, "%zu unreachable", row->n_unreachable);
	if (n_small)
		list = show_list_add(list, "%zu small", n_small);
	if (n_silent)
		list = show_list_add(list, "%zu silent", n_silent);
	if (row->n_good)
		list = show_list_add(list, "%zu reachable", row->n_good);
	table_cell(table, "%s", list ? list : "-");
	if (row->n_unreachable || n_small)
		table_tone(table, SHOW_BAD);
}

static void put_row(struct table *table, const struct row *row)
{
	const Weft__Local__QueryNode *node = row->node;

	table_cell(table, "%s", node->name);
	put_state(table, row);
	put_paths(table, row);
	if (node->answered) {
		table_cell(table, "%u", node->pods);
		table_cell(table, "%u", node->addresses_free);
	} else {
		table_cell(table, "-");
		table_cell(table, "-");
	}
	table_cell(table, "%s", *node->version ? node->version : "-");
	table_cell(table, "%s", *node->underlay ? node->underlay : "-");
	if (*node->fault)
		table_note(table, "%s", node->fault);
	if (*node->detail)
		table_note(table, "%s", node->detail);
	if (node->warnings && strcmp(node->warning, node->detail) != 0)
		table_note(table, "warning%s: %s", node->warnings > 1 ? " (one of several)" : "",
			   node->warning);
}

/* Below a long table, whose head has left the screen. */
static void print_summary(const struct all *all)
{
	static const char *const labels[RANK_WELL] = { "not well", "down", "no answer", "bad paths",
						       "warnings" };
	char names[QUERY_NAMES_SIZE];

	puts("");
	for (size_t rank = 0; rank < RANK_WELL; rank++)
		if (all->ranked[rank].n)
			show_paragraph(labels[rank], "%s",
				       query_names_text(names, &all->ranked[rank]));
	show_paragraph("well", "%zu of %zu nodes", all->ranked[RANK_WELL].n, all->query->n_nodes);
}

static void print_rows(const struct all *all)
{
	struct table table = { 0 };

	table_column(&table, "NODE", 24, TABLE_LEFT);
	table_column(&table, "STATE", 0, TABLE_LEFT);
	table_column(&table, "PATHS", 0, TABLE_LEFT);
	table_column(&table, "PODS", 0, TABLE_RIGHT);
	table_column(&table, "FREE", 0, TABLE_RIGHT);
	table_column(&table, "VERSION", 12, TABLE_LEFT);
	table_column(&table, "ADDRESS", 0, TABLE_LEFT);
	for (size_t i = 0; i < all->query->n_nodes; i++)
		put_row(&table, &all->rows[i]);
	table_end(&table);
	if (all->query->isolated)
		show_wrapped("note: ", "", "this node is no member, or has no connection to one");
	else if (all->ranked[RANK_SILENT].n)
		show_wrapped("note: ", "",
			     "a node that does not answer may be well: its agent may be "
			     "busy or restarting. Run 'weftctl status' there");
	if (all->query->sampled)
		show_wrapped("note: ", "",
			     "with so many nodes, each measures a sample of its paths");
	if (all->query->n_nodes > SCREEN_ROWS)
		print_summary(all);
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
		cJSON_AddItemToArray(paths, path);
	}
	return json;
}

/* `verdict`: NULL if it is that of the status. */
static void print_all_json(const struct all *all, const Weft__Local__Status *status,
			   const char *verdict, enum health_state health)
{
	cJSON *json = cJSON_CreateObject(), *nodes;

	faults_add_json(json, status);
	if (verdict) {
		cJSON_ReplaceItemInObject(json, "verdict", cJSON_CreateString(verdict));
		cJSON_ReplaceItemInObject(json, "health",
					  cJSON_CreateString(health == HEALTH_BROKEN ? "broken"
										     : "unsure"));
	}
	json_text(json, "node", status->name);
	cJSON_AddBoolToObject(json, "sampled", all->query->sampled);
	nodes = cJSON_AddArrayToObject(json, "nodes");
	for (size_t i = 0; i < all->query->n_nodes; i++)
		cJSON_AddItemToArray(nodes, json_of_row(all, &all->rows[i]));
	json_end(json);
}

static enum exit_status status_all_run(const struct call *call, const Weft__Local__Status *status)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer =
		query_ask(call, WEFT__LOCAL__QUERY_ASK__TOPIC__STATE, false, NULL);
	enum health_state health = faults_health(status), of_rows;
	char verdict[SUMMARY_SIZE];
	bool rows_decide;
	struct all all;

	if (!answer)
		return EXIT_FAILED;
	all = rank_nodes(answer->query);
	of_rows = judge_rows(&all, verdict);
	rows_decide = health != HEALTH_BROKEN && of_rows != HEALTH_WELL;
	if (rows_decide)
		health = of_rows;
	if (call->json) {
		print_all_json(&all, status, rows_decide ? verdict : NULL, health);
	} else if (rows_decide) {
		show_tone(health == HEALTH_BROKEN ? SHOW_BAD : SHOW_WARN);
		show_wrapped("", "", "%s", verdict);
		show_tone(SHOW_PLAIN);
		show_paragraph("next", "run 'weftctl status' there");
		puts("");
		print_rows(&all);
	} else {
		faults_print(status, NULL);
		print_rows(&all);
	}
	free(all.rows);
	return health == HEALTH_BROKEN ? EXIT_NOT_READY : EXIT_OK;
}

/* ---- this node */

/* PAIR_STATES counts all pairs. */
static uint64_t count_of(const Weft__Local__Encryption *encryption, enum pair_state state)
{
	uint64_t n = 0;

	for (size_t i = 0; i < encryption->n_pairs; i++)
		if (state == PAIR_STATES || encryption->pairs[i]->code == state)
			n += encryption->pairs[i]->value;
	return n;
}

static void print_others(const Weft__Local__Encryption *encryption)
{
	static const char *const words[PAIR_STATES] = {
		[PAIR_IS_PLAIN] = "in clear, as both nodes allow",
		[PAIR_IS_CHANGING] = "changing",
		[PAIR_IS_FALLBACK] = "in CLEAR, because 'prefer' failed",
		[PAIR_IS_EXPOSED] = "in CLEAR against the rule",
		[PAIR_IS_CUT] = "CUT OFF",
	};
	bool troubled = false;

	for (enum pair_state i = PAIR_IS_PLAIN; i < PAIR_STATES; i++) {
		uint64_t n = words[i] ? count_of(encryption, i) : 0;

		if (n)
			show_paragraph("", "%ju %s", (uintmax_t)n, words[i]);
		troubled = troubled || (n && i != PAIR_IS_PLAIN);
	}
	if (troubled)
		show_paragraph("", "'weftctl peers' names these nodes");
}

/* Some node asks this one for encryption. Else nothing is printed. */
static bool encryption_is_on(const Weft__Local__Encryption *encryption)
{
	return encryption &&
	       (encryption->rule != ENCRYPT_OFF ||
		count_of(encryption, PAIR_IS_PLAIN) != count_of(encryption, PAIR_STATES));
}

static void encryption_print(const Weft__Local__Encryption *encryption)
{
	_cleanup_(freep) char *rules = NULL;
	uint64_t all = encryption ? count_of(encryption, PAIR_STATES) : 0;

	if (!encryption_is_on(encryption))
		return;
	for (size_t i = 0; i < encryption->n_encrypted_by; i++)
		if (encryption->encrypted_by[i]->value)
			rules = show_list_add(rules, "%ju by '%s'",
					      (uintmax_t)encryption->encrypted_by[i]->value,
					      encryption->encrypted_by[i]->name);
	show_paragraph("encrypted", "%ju of %ju %s with this node%s%s",
		       (uintmax_t)count_of(encryption, PAIR_IS_ENCRYPTED), (uintmax_t)all,
		       all == 1 ? "pair" : "pairs", rules ? ": " : "", rules ? rules : "");
	print_others(encryption);
	show_paragraph("", "--encrypt=%s here; packets to nodes' own addresses stay in clear",
		       encrypt_rule_name(encryption->rule));
	if (*encryption->key)
		show_paragraph("WireGuard", "UDP %u, key %s", encryption->port, encryption->key);
	if (encryption->rotates)
		show_paragraph("", "the key is being replaced; %u of the peers must still follow",
			       encryption->awaited);
}

enum { UUID_LEN = 16, TARGETS_SHOWN = 5, WAIT_POLL_MS = 250 };

/* With its dashes; "" when there is none. */
static const char *uuid_text(char *text, const ProtobufCBinaryData *uuid)
{
	return uuid->len == UUID_LEN ? text_uuid(text, uuid->data) : "";
}

/* The agent has sorted them, the most useful first. */
static void print_targets(const Weft__Local__Status *status)
{
	size_t shown = status->n_targets < TARGETS_SHOWN ? status->n_targets : TARGETS_SHOWN;
	char age[SHOW_AGE_SIZE];
	int width = 0;

	for (size_t i = 0; i < shown; i++) {
		int len = (int)strlen(status->targets[i]->target);

		width = len > width ? len : width;
	}
	for (size_t i = 0; i < shown; i++) {
		const Weft__Local__Target *target = status->targets[i];
		bool aged = target->since_ms > 0;

		show_paragraph(i ? "" : "dialling", "%-*s  %s%s%s%s", width, target->target,
			       target->why, aged ? " (for " : "",
			       aged ? show_age(age, target->since_ms) : "", aged ? ")" : "");
	}
	if (shown < status->n_targets)
		show_paragraph("", "and %zu more: weftctl status -o json lists them",
			       status->n_targets - shown);
}

/* This line says who may join: only the verdict matters more. */
static void print_head(const Weft__Local__Status *status)
{
	if (status->auth_none)
		show_line("weft %s: %s   auth=NONE (any host that reaches TCP %u can join: for "
			  "labs only)",
			  status->name, agent_state_name(status->state), status->port);
	else
		show_line("weft %s: %s   auth=secret", status->name,
			  agent_state_name(status->state));
	if (*status->detail &&
	    !(status->verdict && strcmp(status->verdict->next, status->detail) == 0))
		show_paragraph("", "%s", status->detail);
	print_targets(status);
}

static void print_node(const Weft__Local__Status *status)
{
	char age[SHOW_AGE_SIZE];

	show_paragraph("agent", "weftd %s, pid %u, up %s", status->agent_version, status->pid,
		       show_age(age, status->uptime_ms));
	if (*status->node_ip)
		show_paragraph("node", "%s is this node's own address in the range",
			       status->node_ip);
	else
		show_paragraph("node",
			       "no address in the range yet: it comes with the first block");
	if (*status->underlay)
		show_paragraph("underlay", "%s; MTU of pods %u",
			       *status->underlay_reason ? status->underlay_reason
							: status->underlay,
			       status->mtu);
	else
		show_paragraph("underlay", "none%s%s", *status->underlay_reason ? ": " : "",
			       status->underlay_reason);
}

static void print_leader(const Weft__Local__Status *status)
{
	if (!status->leader[0])
		show_paragraph("ledger", "not known yet");
	else if (!status->is_leader)
		show_paragraph("ledger", "version %ju, kept by %s (%s)",
			       (uintmax_t)status->ledger_version, status->leader,
			       status->leader_path);
	else
		show_paragraph("ledger", "version %ju, kept by this node alone",
			       (uintmax_t)status->ledger_version);
	if (status->keeping && status->keeping->state == LEADER_IS_ASKING)
		show_paragraph("",
			       "changes wait up to 30 s for the other nodes to show their ledger");
}

static void print_keys(const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_keys; i++) {
		const Weft__Local__Key *key = status->keys[i];
		const char *label = i ? "" : "secret";
		uint32_t differing = key->here ? key->nodes_without : key->nodes_with;

		if (status->ledger_version == 0)
			show_paragraph(label, "key %s is on this node; others are not known",
				       key->id);
		else if (differing == 0)
			show_paragraph(label, "key %s is on all nodes", key->id);
		else
			show_paragraph(label, "key %s is on %u of %u nodes: %s on %s%s", key->id,
				       key->nodes_with, key->nodes_with + key->nodes_without,
				       key->here ? "not seen" : "not here, but", key->differs_on,
				       differing > 1 ? " and others" : "");
	}
}

static void print_cluster(const Weft__Local__Status *status)
{
	char uuid[TEXT_UUID_MAX], blocks[64];

	show_paragraph("range", "%s in blocks of /%u", status->range, status->block_len);
	if (*status->range6)
		show_paragraph("IPv6", "%s in blocks of /64%s%s", status->range6,
			       *status->node_ip6 ? "; this node has " : "", status->node_ip6);
	if (*uuid_text(uuid, &status->cluster_uuid))
		show_paragraph("cluster", "%s%s%s, epoch %llu of this node", status->cluster_name,
			       *status->cluster_name ? " " : "", uuid,
			       (unsigned long long)status->epoch);
	else
		show_paragraph("cluster", "none yet");
	print_keys(status);
	print_leader(status);
	show_paragraph("members", "%u, connected to %u of them", status->members,
		       status->connections_up);
	show_paragraph("pods", "%u", status->pods_up);
	snprintf(blocks, sizeof(blocks), "; %u of %u blocks are free", status->blocks_free,
		 status->blocks_total);
	show_paragraph("addresses", "%u free, %u quarantined, in %u %s of this node%s",
		       status->addresses_free, status->addresses_quarantined, status->blocks_own,
		       status->blocks_own == 1 ? "block" : "blocks",
		       status->blocks_total ? blocks : "");
}

static void print_policies(const Weft__Local__Enforcing *enforcing)
{
	char age[SHOW_AGE_SIZE];

	if (!enforcing || (enforcing->policies == 0 && enforcing->stale_ms == 0))
		return;
	show_paragraph("policies", "%u, %s", enforcing->policies,
		       policy_state_name(enforcing->state));
	if (enforcing->stale_ms)
		show_paragraph("", "as last heard: the API server has been away for %s",
			       show_age(age, enforcing->stale_ms));
	if (enforcing->unknown_pods)
		show_paragraph("", "%u %s here with unknown labels", enforcing->unknown_pods,
			       enforcing->unknown_pods == 1 ? "pod" : "pods");
}

/* A zero needs no line. */
static void print_dropped(uint64_t packets, const char *whose)
{
	if (packets)
		show_paragraph("dropped", "%ju %s %s", (uintmax_t)packets,
			       packets == 1 ? "packet" : "packets", whose);
}

static void print_fast_path(uint32_t state)
{
	static const char *const words[] = {
		[FAST_PATH_FLOWTABLE] = "yes: the kernel's flowtable",
		[FAST_PATH_OFF] = "no: --fast-path=off",
		[FAST_PATH_NO_FLOWTABLE] =
			"no: the kernel has no flowtable (module nft_flow_offload)",
		[FAST_PATH_OLD_KERNEL] = "no: it needs Linux 5.14",
		[FAST_PATH_EBPF] = "yes: eBPF (weft-fast) and the kernel's flowtable",
		[FAST_PATH_EBPF_ABSENT] = "the flowtable only: weft-fast does not run; start it",
		[FAST_PATH_EBPF_NOT_PERMITTED] = "the flowtable only: weft-fast needs CAP_BPF, "
						 "CAP_PERFMON and CAP_NET_ADMIN; see its log",
		[FAST_PATH_EBPF_REFUSED] = "the flowtable only: the programs of weft-fast were "
					   "rejected; see 'weftctl events'",
		[FAST_PATH_EBPF_UNDERLAY] =
			"the flowtable only: eBPF needs an underlay with IPv4 on Ethernet",
		[FAST_PATH_EBPF_SYSCTL] = "the flowtable only: eBPF needs the sysctl "
					  "net.ipv4.ip_forward_update_priority=1",
	};

	if (state != FAST_PATH_UNKNOWN && state < sizeof(words) / sizeof(words[0]))
		show_paragraph("fast path", "%s", words[state]);
}

static void print_kernel(const Weft__Local__Status *status)
{
	const Weft__Local__Kernel *kernel = status->kernel;

	if (!kernel)
		return;
	show_paragraph("kernel", "%u kernel objects managed, %ju repaired in %ju checks",
		       kernel->wanted, (uintmax_t)kernel->repaired, (uintmax_t)kernel->passes);
	if (kernel->failed)
		show_paragraph("", "%u REFUSED: %s", kernel->failed, kernel->last_error);
	print_fast_path(kernel->fast_path);
	print_dropped(kernel->spoofed_packets, "from pods, with a source address not their own");
	print_dropped(kernel->forged_packets, "from outside, with a source address in the range");
	print_dropped(kernel->not_node_packets,
		      "to Weft's ports from pods, other containers or by a Service");
	print_dropped(
		kernel->stranger_packets,
		encryption_is_on(status->encryption)
			? "in clear from encrypted peers, or to the tunnel from unknown hosts"
			: "to the tunnel from unknown hosts: a NAT between nodes, a new address?");
	print_dropped(kernel->loopback_packets, "from outside to 127.0.0.0/8");
}

/* "connections_opened 3" reads better as "connections opened 3". */
static void print_counters(const Weft__Local__Status *status)
{
	_cleanup_(freep) char *list = NULL;

	for (size_t i = 0; i < status->n_counters; i++)
		if (status->counters[i]->value)
			list = show_list_add(list, "%s %ju", status->counters[i]->name,
					     (uintmax_t)status->counters[i]->value);
	for (char *at = list; at && *at; at++)
		if (*at == '_')
			*at = ' ';
	if (list)
		show_paragraph("counters", "%s", list);
}

static void print_status(const Weft__Local__Status *status)
{
	faults_print(status, "paths are probed every 10 s; if a connection fails: "
			     "weftctl trace FROM TO PORT");
	print_head(status);
	puts("");
	print_node(status);
	print_cluster(status);
	encryption_print(status->encryption);
	print_policies(status->enforcing);
	print_kernel(status);
	print_counters(status);
	for (size_t i = 0; i < status->n_warnings; i++) {
		show_tone(SHOW_WARN);
		show_paragraph("WARNING", "%s", status->warnings[i]->text);
		show_tone(SHOW_PLAIN);
	}
}

static void print_status_json(const Weft__Local__Status *status)
{
	cJSON *json = json_of(&status->base);
	char uuid[TEXT_UUID_MAX];

	faults_add_json(json, status);
	json_text(json, "auth", status->auth_none ? "none" : "secret");
	json_text(json, "cluster_uuid", uuid_text(uuid, &status->cluster_uuid));
	json_end(json);
}

/* Returns the first answer that is well. NULL: the time is over, or waiting is of no use. */
static Weft__Local__Answer *wait_until_well(const struct call *call)
{
	int64_t end_ms = talk_now_ms() + (int64_t)call->wait_s * 1000, left_ms;

	while ((left_ms = end_ms - talk_now_ms()) > 0) {
		struct doctor_agent agent;
		Weft__Local__Answer *answer = client_try_status(
			call, 0, (int)(left_ms < CLIENT_SHOW_MS ? left_ms : CLIENT_SHOW_MS),
			&agent);

		if (doctor_agent_is_closed(&agent) ||
		    (answer && faults_health(answer->status) == HEALTH_WELL))
			return answer;
		client_answer_freep(&answer);
		poll(NULL, 0, WAIT_POLL_MS);
	}
	return NULL;
}

static enum exit_status run_status(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = wait_until_well(call);

	if (!answer)
		answer = client_ask_status(call, 0);
	if (!answer)
		return EXIT_FAILED;
	if (call->all)
		return status_all_run(call, answer->status);
	if (call->json)
		print_status_json(answer->status);
	else
		print_status(answer->status);
	return faults_health(answer->status) == HEALTH_BROKEN ? EXIT_NOT_READY : EXIT_OK;
}

const struct verb verb_status = {
	.name = "status",
	.summary = "is all well? If not: what is broken, and what to do",
	.help = "The first line says whether all is well. If not, it says what is broken, on any\n"
		"node, and since when; \"next\" says what to do, and \"check\" names the commands\n"
		"that show more. Then a line says whether the agent can serve pods (\"ready\")\n"
		"and who may join the cluster. \"dialling\" lists nodes that this one should\n"
		"have a connection to, each with the reason why it has none.\n\n"
		"The exit status is 0 when nothing is known to be broken, 3 when something is,\n"
		"1 when no agent answers.\n\n"
		"--wait returns as soon as all is well and the paths are measured. It also waits\n"
		"for an agent to start. When its time is over, it shows the state as it is.\n\n"
		"--all asks every node, and shows one row for each, the worst first. PATHS is\n"
		"what its probes find, FREE the unused addresses in its blocks. \"no answer\"\n"
		"alone proves nothing, and leaves the exit status 0.\n",
	.options = VERB_ALL | VERB_WAIT,
	.run = run_status,
};
