/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl recover`, for when a manager has been stolen or all managers are lost (protocol.md
 * 3.17).
 *
 * With a stolen manager's key, a thief can sign any change to the ledger, so we do not try to
 * repair it. Instead, one node creates a new cluster with the old settings, and the others join it.
 * They keep their identity keys, and request their old address blocks so that running pods keep
 * their addresses.
 */
#include <sodium.h>
#include <unistd.h>

#include "base/vec.h"
#include "cli/enrol.h"
#include "cli/print.h"
#include "cli/yaml.h"
#include "core/ledger/ledger.h"
#include "wire/disk/disk.h"

static void show_policies(const struct call *call, struct bytes packed)
{
	struct load_request load = { 0 };
	cJSON *objects;

	if (packed.len && !packed_policies_decode(packed, call->arena, &load)) {
		print_line(stderr, "Its policies cannot be read: apply yours again afterwards.");
		return;
	}
	print_line(stderr,
		   load.n ? "It has these policies:" : "It has no policies, so all pods are open.");
	objects = cJSON_CreateArray();
	for (size_t i = 0; i < load.n; i++)
		cJSON_AddItemToArray(
			objects, cJSON_ParseWithLength((const char *)load.objects[i].source.data,
						       load.objects[i].source.len));
	yaml_write(stderr, objects);
	cJSON_Delete(objects);
}

static void show_settings(const struct call *call, const struct rows *old, bool is_stolen)
{
	const struct ledger_config *config = old->config;

	print_line(stderr, "This node becomes the only manager, and all tokens become invalid.");
	print_line(
		stderr,
		"These nodes are in the cluster. Only those where you run the next command stay:");
	for (size_t i = 0; i < old->n_peers; i++) {
		const struct peer_row *row = &old->peers[i];

		if (row->status == PEER_ATTACHED)
			print_line(stderr, "  %-20s %s", row->name,
				   text_ip(TEXT_BUF(IP), row->endpoint.ip, row->endpoint.ip_len));
	}
	print_line(stderr, "The cluster has the range %s, encrypt %s and max-blocks %u.",
		   text_prefix(TEXT_BUF(PREFIX), config->range.ip, config->range.len),
		   encrypt_rule_name(config->encrypt), ledger_setting(config, SETTING_MAX_BLOCKS));
	show_policies(call, config->policies);
	if (!is_stolen)
		return;
	print_line(stderr,
		   "If a thief has changed these, correct them afterwards with 'weftctl set' and");
	print_line(stderr, "'weftctl policy apply --prune', before you go on to the other nodes.");
}

/* Clears WEFT_PEER, which may point to stolen machines, and WEFT_STORE, because etcd holds the old
 * ledger and a thief may have credentials for it. */
static void leave_old_cluster(struct enrolment *e)
{
	e->changes_cluster = true;
	enrol_set(e, "WEFT_PEER", "");
	if (!e->options.config.etcd)
		return;
	print_line(stderr, "note: WEFT_STORE is cleared, because the ledger is a file again");
	enrol_set(e, "WEFT_STORE", "");
}

/* ---- which entries the new cluster inherits */

struct recovery {
	struct feed old;
	bool is_stolen;
	const struct uid *gone; /* the old leader, unless that is this node */
	struct ledger_config kept, dropped;
};

/* --yes alone chooses the answer that is safe in both cases. */
static bool ask_if_stolen(const struct call *call)
{
	char line[16];

	if (call->lost || call->yes)
		return !call->lost;
	if (!isatty(STDIN_FILENO))
		return true;
	fprintf(stderr, "Was the manager lost, or may it be stolen or broken into? [lost/stolen] ");
	if (!fgets(line, sizeof(line), stdin) ||
	    (strcmp(line, "lost\n") != 0 && strcmp(line, "stolen\n") != 0))
		die(call, EXIT_FAILED, "expected 'lost' or 'stolen', so nothing was changed");
	return strcmp(line, "stolen\n") == 0;
}

/* Takes the machine out of a list of gateways. Returns false if it is the only node. */
static bool do_without(struct access_entry *entry, const struct uid *gone)
{
	for (size_t i = 0; gone && i < entry->n_nodes; i++)
		if (uid_eq(&entry->nodes[i], gone)) {
			if (entry->n_nodes == 1)
				return false;
			VEC_REMOVE(entry->nodes, entry->n_nodes, i);
		}
	return true;
}

/* A thief may have added any entry, and a client's address is in a block that the new cluster gives
 * to whichever node asks first. The exit always stays, even without a node, because its networks
 * would otherwise leave by their own lines. */
static void sort_entries(const struct call *call, struct recovery *r)
{
	const struct ledger_config *old = r->old.rows.config;
	struct access_entry *keeps = arena_array(call->arena, old->n_access, sizeof(*keeps));
	struct access_entry *drops = arena_array(call->arena, old->n_access, sizeof(*drops));

	r->kept = *old;
	r->kept.n_access = 0;
	r->kept.access = keeps;
	r->dropped.access = drops;
	FOR_EACH_ENTRY (entry, old) {
		struct access_entry rest = *entry;
		bool works = do_without(&rest, r->gone) && !entries_needs_block(entry) &&
			     (!r->is_stolen || entry->kind == ACCESS_EXIT);

		if (works || entry->kind == ACCESS_EXIT)
			keeps[r->kept.n_access++] = rest;
		if (!works)
			drops[r->dropped.n_access++] = *entry;
	}
}

static void show_entries(const struct call *call, const struct recovery *r)
{
	const struct access_entry *exit =
		entries_find(&r->kept, &(struct access_entry){ ACCESS_EXIT });

	if (exit && r->is_stolen && !(r->gone && access_has_node(exit, r->gone)))
		ledger_print_access(
			call, &r->kept, &r->old.rows, r->gone,
			"The exit is kept. Correct it afterwards if it is the thief's:");
	ledger_print_access(
		call, &r->dropped, &r->old.rows, r->gone,
		r->is_stolen
			? "These are not carried over. Afterwards, repeat those that are yours:"
			: "These are not carried over. Afterwards, repeat those that you need:");
	if (exit && r->gone && access_has_node(exit, r->gone))
		print_line(stderr, "Until the exit has a new node, %s cannot reach the internet.",
			   exit->scopes);
	else if (!exit && r->is_stolen)
		print_line(stderr, "There is no exit. If you had one, the thief has removed it.");
}

/* ---- the new manager */

/* `address` is where the other nodes can reach this one. If it is NULL, it is detected. */
static enum exit_status become_manager(const struct call *call, struct enrolment *e,
				       struct recovery r, const char *address)
{
	struct prefix range = r.old.rows.config->range;
	struct join_token token = token_draw();
	cJSON *json;
	struct call started = *call;
	enum exit_status status;

	r.is_stolen = ask_if_stolen(call);
	sort_entries(call, &r);
	show_settings(call, &r.old.rows, r.is_stolen);
	show_entries(call, &r);
	if (!call->yes)
		client_confirm(call, "Recover the cluster with these settings and policies?");
	r.old.rows.config = &r.kept;
	e->admission.predecessor = packed_ledger_encode(&r.old, call->arena);
	leave_old_cluster(e);
	enrol_set(e, "WEFT_RANGE", text_prefix(TEXT_BUF(PREFIX), range.ip, range.len));
	e->admission.first_token = token_row(call, &token);
	e->admission.first_token.terms = enrol_terms(e);
	enrol_create(e);
	join_token_pin(&token, &e->admission.cluster, &e->admission.managers,
		       &e->admission.first_token.terms);
	json = call->json ? cJSON_CreateObject() : NULL;
	status = join_start_node(&started, e, json);
	if (!json)
		show_line("Within an hour, run this on each other node that you want to keep:");
	token_print("recover", address ?: e->address, &token, json);
	if (json)
		json_end(call, json);
	return status;
}

static enum exit_status recover_survivor(const struct call *call, struct enrolment *e)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_PEERS);
	struct recovery r = { ledger_decode(call, ledger_fetch_file(call), "the agent's answer") };
	const char *address = status->n_peers && *status->peers[0]->endpoint
				      ? status->peers[0]->endpoint
				      : status->underlay;

	r.gone = strcmp(status->leader, status->name) != 0 ? &r.old.rows.config->leader : NULL;
	/* The agent detects its own address from the route to a node in WEFT_PEER. Recovery clears
	 * that setting, after which the agent might pick an address other than the one that we tell
	 * the other nodes to join. Write the current choice into the settings. */
	if (e->options.n_peers > 0 && !e->options.advertise.len && *status->underlay)
		enrol_set_address(e, status->underlay);
	return become_manager(call, e, r, arena_strdup(call->arena, address));
}

static enum exit_status recover_from_file(const struct call *call, struct enrolment *e)
{
	struct recovery r = { ledger_decode(call, cli_read_file(call, WEFT_LEDGER_MAX),
					    call->arg) };

	r.gone = &r.old.rows.config->leader;
	return become_manager(call, e, r, NULL);
}

static enum exit_status run_recover(const struct call *call)
{
	bool has_token = call->arg && call->args[1];
	struct enrolment e;
	bool is_node;

	if (call->arg && !has_token && strcmp(call->arg, "-") != 0 && access(call->arg, F_OK) != 0)
		die(call, EXIT_USAGE,
		    "there is no file %.80s; an address needs the token that the new manager has "
		    "printed",
		    call->arg);
	is_node = enrol_begin(call, &e, call->arena);
	if (e.identity.node)
		die(call, EXIT_FAILED,
		    "Kubernetes has no managers to recover: delete the stolen Node");
	if (has_token) {
		leave_old_cluster(&e);
		return join_cluster(call, &e, token_read(call, call->args[1]));
	}
	if (is_node && call->arg)
		die(call, EXIT_FAILED,
		    "this machine is a node, and has its own ledger\n  next: weftctl recover");
	if (!is_node && !call->arg)
		die(call, EXIT_FAILED,
		    "this machine is in no cluster\n  next: run 'weftctl ledger save FILE' on a "
		    "remaining node, and 'weftctl recover FILE' here");
	return is_node ? recover_survivor(call, &e) : recover_from_file(call, &e);
}

const struct verb verb_recover = {
	.name = "recover",
	.arg = "[FILE|ADDRESS] [TOKEN]",
	.options = { "lost", "yes" },
	.summary = "appoint a new manager if yours is lost or stolen",
	.help = "If the manager is only lost, and you have a second one, run 'weftctl leader move\n"
		"--force' there instead. If you have a backup of its /etc/weft and /var/lib/weft,\n"
		"put both back on a new machine, and run 'systemctl restart weftd'.\n\n"
		"Otherwise run this on a remaining node that the others can reach. Or run it on a\n"
		"new machine, with a FILE that 'weftctl ledger save' has written on any node. It\n"
		"asks whether the manager was lost or stolen, shows what it will keep, and prints\n"
		"a second command, with an ADDRESS and a TOKEN. Run that on every other node that\n"
		"you want to keep. All previous managers and tokens become invalid.\n\n"
		"Running pods keep their addresses. However, pods on a recovered node cannot\n"
		"reach those on a node that you have not recovered yet.\n\n"
		"Settings, policies and the exit are kept. After a loss, so are the routes and\n"
		"published ports that did not use that machine. The rest is shown as commands.\n\n"
		"Options:\n"
		"  --lost  Do not ask: the manager is lost, and nobody else has it.\n"
		"  --yes   Do not ask anything. Without --lost, the manager counts as stolen.\n",
	.run = run_recover,
};
