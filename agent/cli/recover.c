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

static void confirm(const struct call *call, const struct rows *old)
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
	print_line(stderr,
		   "If a thief has changed these, correct them afterwards with 'weftctl set' and");
	print_line(stderr, "'weftctl policy apply --prune', before you go on to the other nodes.");
	if (!call->yes)
		client_confirm(call, "Recover the cluster with these settings and policies?");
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

/* A thief may have added any entry, so none outlives a stolen manager. If the manager was only
 * lost, we drop what depended on that machine. That includes all clients, whose addresses are in
 * blocks that the new cluster gives to whichever node asks first. */
static bool is_inherited(const struct ledger_config *old, const struct access_entry *entry,
			 bool may_be_stolen)
{
	if (may_be_stolen || entries_needs_block(entry))
		return false;
	return entry->n_nodes != 1 || !access_has_node(entry, &old->leader);
}

/* Encodes the old ledger without the access entries that are not inherited, and lists those. */
static struct bytes pack_predecessor(const struct call *call, struct feed old, bool may_be_stolen)
{
	struct ledger_config kept = *old.rows.config, dropped = { 0 };
	struct access_entry *keeps = arena_array(call->arena, kept.n_access, sizeof(*keeps));
	struct access_entry *drops = arena_array(call->arena, kept.n_access, sizeof(*drops));

	kept.n_access = 0;
	FOR_EACH_ENTRY (entry, old.rows.config)
		if (is_inherited(old.rows.config, entry, may_be_stolen))
			keeps[kept.n_access++] = *entry;
		else
			drops[dropped.n_access++] = *entry;
	kept.access = keeps;
	dropped.access = drops;
	ledger_print_access(&dropped,
			    "These are not carried over. Add them again if you still need them:");
	old.rows.config = &kept;
	return packed_ledger_encode(&old, call->arena);
}

enum exit_status recover_from(const struct call *call, struct enrolment *e, struct bytes saved,
			      const char *address)
{
	struct feed old = ledger_decode(call, saved, "the ledger");
	struct prefix range = old.rows.config->range;
	struct join_token token = token_draw();
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;
	struct call started = *call;
	enum exit_status status;

	e->admission.predecessor = pack_predecessor(call, old, call->verb == &verb_recover);
	leave_old_cluster(e);
	enrol_set(e, "WEFT_RANGE", text_prefix(TEXT_BUF(PREFIX), range.ip, range.len));
	e->admission.first_token = token_row(call, &token);
	e->admission.first_token.terms = enrol_terms(e);
	enrol_create(e);
	join_token_pin(&token, &e->admission.cluster, &e->admission.managers,
		       &e->admission.first_token.terms);
	status = join_start_node(&started, e, json);
	if (!json)
		show_line("Within an hour, run this on each other node that you want to keep:");
	token_print("recover", address ?: e->address, &token, json);
	if (json)
		json_end(call, json);
	return status;
}

static enum exit_status become_manager(const struct call *call, struct enrolment *e)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_PEERS);
	struct bytes file = ledger_fetch_file(call);
	struct feed old = ledger_decode(call, file, "the agent's answer");
	const char *address = status->n_peers && *status->peers[0]->endpoint
				      ? status->peers[0]->endpoint
				      : status->underlay;

	confirm(call, &old.rows);
	/* The agent detects its own address from the route to a node in WEFT_PEER. Recovery clears
	 * that setting, after which the agent might pick an address other than the one that we tell
	 * the other nodes to join. Write the current choice into the settings. */
	if (e->options.n_peers > 0 && !e->options.advertise.len && *status->underlay)
		enrol_set_address(e, status->underlay);
	return recover_from(call, e, file, arena_strdup(call->arena, address));
}

static enum exit_status run_recover(const struct call *call)
{
	struct enrolment e;

	if (call->arg && !call->args[1])
		die(call, EXIT_USAGE, "'recover' needs the token that the new manager has printed");
	if (!enrol_begin(call, &e, call->arena) && !call->arg)
		die(call, EXIT_FAILED, "this machine is in no cluster: run it on a remaining node");
	if (e.identity.node)
		die(call, EXIT_FAILED,
		    "Kubernetes has no managers to recover: delete the stolen Node");
	if (!call->arg)
		return become_manager(call, &e);
	leave_old_cluster(&e);
	return join_cluster(call, &e, token_read(call, call->args[1]));
}

const struct verb verb_recover = {
	.name = "recover",
	.arg = "[ADDRESS] [TOKEN]",
	.options = { "yes" },
	.summary = "regain control if a manager is stolen",
	.help = "First run this without arguments on the node that should become the new manager.\n"
		"The other nodes must be able to reach that node. The command asks you to confirm\n"
		"the cluster's settings and policies, and then prints a second command, with an\n"
		"ADDRESS and a TOKEN. Run that on every other node that you want to keep.\n\n"
		"All previous managers lose their role, all previous tokens become invalid, and\n"
		"nodes on which you do not run the second command are shut out.\n\n"
		"Running pods keep their addresses. However, pods on a recovered node cannot\n"
		"reach those on a node that you have not recovered yet.\n\n"
		"All clients, routes and multicast networks are dropped. If your manager was lost\n"
		"rather than stolen, see 'weftctl help ledger restore' instead.\n\n"
		"Options:\n"
		"  --yes  Do not ask for confirmation.\n",
	.run = run_recover,
};
