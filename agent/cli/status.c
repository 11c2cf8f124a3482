/* SPDX-License-Identifier: Apache-2.0 */
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "cli/client.h"
#include "cli/encryption.h"
#include "cli/faults.h"
#include "cli/json.h"
#include "cli/print.h"
#include "cli/query.h"
#include "cni-shim/talk.h"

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

		show_paragraph(i ? "" : "no link to", "%-*s  %s%s%s%s", width, target->target,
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

static void print_keeper(const Weft__Local__Status *status)
{
	if (!status->keeper[0])
		show_paragraph("ledger", "not known yet");
	else if (!status->is_keeper)
		show_paragraph("ledger", "version %ju, kept by %s (%s)",
			       (uintmax_t)status->ledger_version, status->keeper,
			       status->keeper_path);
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
	print_keeper(status);
	show_paragraph("members", "%u, linked to %u of them", status->members, status->links_up);
	show_paragraph("pods", "%u", status->pods_up);
	snprintf(blocks, sizeof(blocks), "; %u of %u blocks are free", status->blocks_free,
		 status->blocks_total);
	show_paragraph("addresses", "%u free, %u resting, in %u %s of this node%s",
		       status->addresses_free, status->addresses_resting, status->blocks_own,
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

/* "links_opened 3" reads better as "links opened 3". */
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
		"and who may join the cluster. \"no link to\" lists nodes that this one should\n"
		"have a link to, each with the reason why it has none.\n\n"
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
