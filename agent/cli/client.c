/* SPDX-License-Identifier: Apache-2.0 */
/* Sends weftctl's requests to the agent. If no answer comes, it prints why and what to do next. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <poll.h>

#include "base/array.h"
#include "base/firewall_hint.h"
#include "base/vec.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/talk.h"
#include "weft/paths.h"

static const char look_at_log[] = "journalctl -u weftd -n 50, or the log of this node's weft pod";

const char *client_namespace(void)
{
	return getenv("WEFT_NAMESPACE")
		       ?: "$(kubectl get clusterrolebinding weft -o 'jsonpath={..namespace}')";
}

static void explain_unreachable(const struct call *call, const char *socket, int error)
{
	char obstacle[TALK_OBSTACLE_SIZE];

	if (talk_obstacle(obstacle))
		failure_report(call, "cannot-start",
			       "the agent cannot start: %s\n"
			       "  next: fix this problem; the agent retries automatically",
			       obstacle);
	else if (error == EACCES || error == EPERM)
		failure_report(call, "not-root",
			       "only root may talk to the agent (%s)\n  next: use sudo", socket);
	else if (error != ENOENT && error != ECONNREFUSED)
		failure_report(call, "not-running", "cannot reach the agent at %s (%s)\n  next: %s",
			       socket, talk_reason(error), look_at_log);
	else if (doctor_machine_is_new())
		failure_report(call, "not-running", DOCTOR_IS_NEW "\n  next: " DOCTOR_INIT_OR_JOIN);
	else
		failure_report(
			call, "not-running",
			"the agent is not running on this node: tried %s (%s)\n%s"
			"  next: weftctl doctor, which works without the agent\n"
			"  also: systemctl status weftd, or kubectl get pods -A -o wide | grep "
			"weft",
			socket, talk_reason(error),
			strcmp(socket, WEFT_SOCKET_PATH) == 0
				? ""
				: "  note: the usual socket is " WEFT_SOCKET_PATH "\n");
}

static void report_slow(const struct talk *talk)
{
	show_error("the agent at %s does not answer -> waiting up to %d s", talk->socket,
		   talk->total_ms / 1000);
}

/* Tells the user that a change is still in progress. The agent may, for example, be waiting for a
 * block of addresses. */
static void report_busy(const struct talk *talk)
{
	show_error("not done yet -> waiting up to %d s; 'weftctl status' shows what this node is "
		   "waiting for",
		   talk->total_ms / 1000);
}

static void explain_no_answer(const struct call *call, enum talk_end end, const struct talk *talk,
			      int error)
{
	if (end == TALK_UNREACHABLE)
		explain_unreachable(call, talk->socket, error);
	else if (end == TALK_HUNG_UP)
		failure_report(call, "no-answer",
			       "the agent at %s closed the connection %d times without an "
			       "answer\n  next: %s",
			       talk->socket, TALK_TRIES, look_at_log);
	else if (end == TALK_SILENT)
		failure_report(call, "no-answer",
			       "the agent at %s did not answer within %d s\n"
			       "  next: check whether it is stopped or stuck, and restart it;\n"
			       "        a restart does not interrupt pod traffic",
			       talk->socket, talk->total_ms / 1000);
	else
		failure_report(call, "no-answer",
			       "cannot parse the answer from the agent at %s\n"
			       "  next: compare weftctl --version with weftd --version",
			       talk->socket);
}

static void report_unknown_outcome(const struct call *call, const Weft__Local__Request *request)
{
	const char *verb = request->what_case == WEFT__LOCAL__REQUEST__WHAT_LEADER ? "leader"
			   : call->verb == &verb_forget                            ? "peers"
										   : "status";

	failure_report(call, "outcome-unknown",
		       "the request was sent, but its outcome is unknown\n"
		       "  next: when the agent answers again, check with 'weftctl %s'",
		       verb);
}

/* In Kubernetes, the agent may refuse a command and identify a node where it would succeed. This
 * prints a `kubectl exec` line that repeats the command in Weft's pod on that node. There it will
 * have no terminal and cannot see our files, so we add --yes and pass any file on standard
 * input. */
static void advise_kubectl(const struct call *call, const char *node)
{
	bool has_file = call->verb == &verb_policy_apply && strcmp(call->arg, "-") != 0;

	fprintf(stderr,
		"  next: kubectl -n %s exec -i -c weftd $(kubectl -n %s get pod -o name "
		"--field-selector spec.nodeName=%s) -- weftctl %s%s",
		client_namespace(), client_namespace(),
		firewall_hint_is_plain(node) ? node : "LEADER", call->verb->name,
		has_file ? " - <" : "");
	for (char *const *word = call->args; *word; word++)
		fprintf(stderr, " %s", *word);
	for (const char *const *option = call->verb->options; *option; option++)
		if (strcmp(*option, "yes") == 0)
			fputs(" --yes", stderr);
	fputs(call->prune ? " --prune\n" : "\n", stderr);
}

void client_free_answers(const struct call *call)
{
	while (call->answers->n > 0)
		weft__local__answer__free_unpacked(call->answers->items[--call->answers->n], NULL);
}

static bool has_valid_columns(const Weft__Local__Query *query)
{
	for (size_t i = 0; i < query->n_nodes; i++) {
		const Weft__Local__QueryNode *node = query->nodes[i];
		size_t n = node->n_path_peer;

		if (node->n_path_state != n || node->n_path_size != n || node->n_path_rtt_us != n ||
		    node->n_path_unsettled != n || node->n_path_loss != n)
			return false;
		while (n-- > 0)
			if (node->path_peer[n] >= query->n_nodes ||
			    (unsigned)node->path_state[n] > QUERY_PATH_REACHABLE)
				return false;
	}
	return query->n_nodes > 0;
}

/* A result is in the field of Answer that has the same name as the field of Request. Returns false
 * if there is such a field, and the agent has not set it. */
static bool has_result(const Weft__Local__Request *request, const Weft__Local__Answer *answer)
{
	const ProtobufCFieldDescriptor *asked = protobuf_c_message_descriptor_get_field(
		request->base.descriptor, request->what_case);
	const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field_by_name(
		answer->base.descriptor, asked->name);
	const ProtobufCMessage *result;

	if (!field || field->type != PROTOBUF_C_TYPE_MESSAGE)
		return true;
	memcpy(&result, (const char *)answer + field->offset, sizeof(void *));
	return result != NULL;
}

/* Checks that the answer contains the submessages that the request calls for. Protobuf allows any
 * of them to be absent, and the commands would then dereference a NULL pointer. */
static bool is_complete(const Weft__Local__Request *request, const Weft__Local__Answer *answer)
{
	const Weft__Local__Explanation *flow = answer->explanation;

	switch (request->what_case) {
	case WEFT__LOCAL__REQUEST__WHAT_STATUS:
		return answer->status && (answer->status->address || !request->status->address);
	case WEFT__LOCAL__REQUEST__WHAT_EXPLAIN:
		return flow && flow->from && flow->to && flow->egress && flow->ingress;
	case WEFT__LOCAL__REQUEST__WHAT_TRACE:
		return answer->trace && answer->trace->from && answer->trace->to;
	case WEFT__LOCAL__REQUEST__WHAT_QUERY:
		return answer->query && has_valid_columns(answer->query);
	default:
		return has_result(request, answer);
	}
}

/* Returns the error code that -o json reports for a refused request. "try-later" does not say what
 * is wrong, so if the agent is not ready, we fetch its status and use the code of the fault shown
 * there. */
static const char *refusal_code(const struct call *call, const Weft__Local__Answer *answer)
{
	const Weft__Local__Status *status;

	if (answer->fault || !answer->try_later || !call->json)
		return answer->fault ? fault_code_name(answer->fault) : "rejected";
	status = client_poll_status(call, 0, CLIENT_SHOW_MS).status;
	return status && status->verdict && status->state != AGENT_IS_READY
		       ? fault_code_name(status->verdict->code)
		       : "try-later";
}

static Weft__Local__Answer *send_request(const struct call *call,
					 const Weft__Local__Request *request, const int *fds,
					 size_t n_fds, int total_ms)
{
	bool is_long = total_ms == CLIENT_TRACE_MS || total_ms >= CLIENT_QUERY_MS;
	bool reached = false;
	/* We fail at once if no agent is listening. The CNI plugin
	 * waits for a restarting agent, but a user can simply repeat the command. */
	struct talk talk = {
		.socket = call->socket,
		.total_ms = total_ms,
		.slow = total_ms == CLIENT_CHANGE_MS ? report_busy : report_slow,
		.slow_ms = is_long ? total_ms : CLIENT_SLOW_MS,
		.reached = &reached,
	};
	Weft__Local__Answer *answer = NULL;
	enum talk_end end;
	int error = 0;

	while ((end = talk_ask(&talk, request, fds, n_fds, &answer, &error)) == TALK_ANSWERED &&
	       answer->again) {
		*VEC_PUSH(call->answers->items, call->answers->n, call->answers->cap) = answer;
		(void)poll(NULL, 0, CLIENT_AGAIN_MS);
	}
	if (end != TALK_ANSWERED) {
		explain_no_answer(call, end, &talk, error);
		if (reached && (total_ms == CLIENT_CHANGE_MS || total_ms == CLIENT_ROTATE_MS))
			report_unknown_outcome(call, request);
		return NULL;
	}
	*VEC_PUSH(call->answers->items, call->answers->n, call->answers->cap) = answer;
	if (answer->exit_code == 0 && is_complete(request, answer))
		return answer;
	if (answer->exit_code == 0)
		explain_no_answer(call, TALK_GARBLED, &talk, 0);
	else
		failure_report(call, refusal_code(call, answer), "%s",
			       *answer->error ? answer->error
					      : "the agent refused and gave no reason");
	if (*answer->run_on)
		advise_kubectl(call, answer->run_on);
	return NULL;
}

Weft__Local__Answer *client_try(const struct call *call, const Weft__Local__Request *request,
				int total_ms)
{
	return send_request(call, request, NULL, 0, total_ms);
}

Weft__Local__Answer *client_ask(const struct call *call, const Weft__Local__Request *request,
				int total_ms)
{
	Weft__Local__Answer *answer = client_try(call, request, total_ms);

	if (!answer)
		cli_exit(call, EXIT_FAILED);
	return answer;
}

Weft__Local__Answer *client_ask_cni(const struct call *call, Weft__Local__Cni *cni, const int *fds)
{
	/* Casting away const is safe, because protobuf-c only reads the string. */
	cni->command = (char *)(uintptr_t)(fds ? "ADD" : "DEL");
	cni->number = talk_number();
	cni->plain = true;
	return send_request(call, REQUEST(CNI, .cni = cni), fds, fds ? TALK_FDS_MAX : 0,
			    CLIENT_CHANGE_MS);
}

static Weft__Local__StatusAsk status_ask_for(unsigned lists)
{
	Weft__Local__StatusAsk ask = WEFT__LOCAL__STATUS_ASK__INIT;

	ask.by_operator = true;
	ask.peers = (lists & WITH_PEERS) != 0;
	ask.blocks = (lists & WITH_BLOCKS) != 0;
	ask.pods = (lists & WITH_PODS) != 0;
	ask.objects = (lists & WITH_OBJECTS) != 0;
	ask.containers = (lists & WITH_CONTAINERS) != 0;
	return ask;
}

/* Sorts this node first, then the others in natural order (n2 before n10). */
static int peer_order(const void *a, const void *b)
{
	const Weft__Local__Peer *const *left = a, *const *right = b;
	int self =
		((*right)->connection == PEER_CONN_SELF) - ((*left)->connection == PEER_CONN_SELF);

	return self ? self : strverscmp((*left)->name, (*right)->name);
}

static int pod_order(const void *a, const void *b)
{
	const Weft__Local__Pod *const *left = a, *const *right = b;

	return strverscmp((*left)->ip, (*right)->ip);
}

Weft__Local__Status *client_ask_status(const struct call *call, unsigned lists)
{
	Weft__Local__StatusAsk ask = status_ask_for(lists);
	Weft__Local__Status *status =
		client_ask(call, REQUEST(STATUS, .status = &ask), CLIENT_SHOW_MS)->status;

	if (status->n_peers > 1)
		qsort(status->peers, status->n_peers, sizeof(status->peers[0]), peer_order);
	if (status->n_pods > 1)
		qsort(status->pods, status->n_pods, sizeof(status->pods[0]), pod_order);
	return status;
}

struct doctor_agent client_poll_status(const struct call *call, unsigned lists, int total_ms)
{
	struct talk talk = { .socket = call->socket, .total_ms = total_ms };
	Weft__Local__StatusAsk ask = status_ask_for(lists);
	Weft__Local__Answer *answer = NULL;
	int error = 0;
	enum talk_end end =
		talk_ask(&talk, REQUEST(STATUS, .status = &ask), NULL, 0, &answer, &error);

	if (end != TALK_ANSWERED)
		return (struct doctor_agent){
			end, error,
			.obstacle = talk_obstacle(arena_alloc(call->arena, TALK_OBSTACLE_SIZE))
		};
	*VEC_PUSH(call->answers->items, call->answers->n, call->answers->cap) = answer;
	return (struct doctor_agent){ .end = answer->status ? end : TALK_GARBLED,
				      .error = 0,
				      .status = answer->status };
}

enum exit_status client_watch(struct call call, client_watcher *show, void *state)
{
	/* With --all, every poll costs each node some work, so poll less often. */
	int pause_ms = call.all ? 10000 : 1000;
	/* We sleep by calling poll() on standard output. If that is a pipe whose reader exits, as
	 * `grep -m1` does, poll() reports POLLERR and we stop watching. */
	struct pollfd output = { .fd = STDOUT_FILENO };
	bool away = false;

	do {
		struct doctor_agent agent;
		struct talk talk = { .socket = call.socket, .total_ms = CLIENT_SHOW_MS };
		SCOPED_ARENA(arena);

		call.arena = &arena;
		agent = client_poll_status(&call, 0, CLIENT_SHOW_MS);
		call.outcome->json_is_due = call.json;
		if (agent.status) {
			show(&call, agent.status, away, state);
		} else if (!away) {
			explain_no_answer(&call, agent.end, &talk, agent.error);
			failure_print_json(&call);
		}
		if (doctor_access_denied(&agent))
			return EXIT_FAILED;
		away = !agent.status;
		client_free_answers(&call);
	} while (fflush(stdout) == 0 && poll(&output, 1, pause_ms) <= 0);
	return EXIT_OK;
}

bool client_agrees(const struct call *call, const char *question)
{
	char line[8];

	if (!isatty(STDIN_FILENO))
		die(call, EXIT_FAILED,
		    "cannot ask for confirmation without a terminal\n"
		    "  next: run it again with --yes");
	fprintf(stderr, "%s [y/N] ", question);
	return fgets(line, sizeof(line), stdin) &&
	       (strcmp(line, "y\n") == 0 || strcmp(line, "yes\n") == 0);
}

void client_confirm(const struct call *call, const char *question)
{
	if (!client_agrees(call, question))
		die(call, EXIT_FAILED, "nothing was changed");
}

/* ---- asking all nodes */

Weft__Local__Query *client_query_try(const struct call *call, Weft__Local__QueryAsk__Topic topic,
				     bool here, const char *measure)
{
	Weft__Local__QueryAsk ask = WEFT__LOCAL__QUERY_ASK__INIT;
	Weft__Local__Answer *answer;

	ask.topic = topic;
	ask.here = here;
	if (measure)
		ask.measure = (char *)(uintptr_t)measure;
	answer = client_try(call, REQUEST(QUERY, .query = &ask), CLIENT_QUERY_MS);
	return answer ? answer->query : NULL;
}

Weft__Local__Query *client_query_ask(const struct call *call, Weft__Local__QueryAsk__Topic topic,
				     bool here, const char *measure)
{
	Weft__Local__Query *query;

	/* If the local agent is hung, the query would take 100 s to time out. Request the status
	 * first, which detects the same problem in 5 s. */
	client_ask_status(call, 0);
	query = client_query_try(call, topic, here, measure);
	if (!query)
		cli_exit(call, EXIT_FAILED);
	return query;
}

bool client_query_is_down(const Weft__Local__QueryNode *node)
{
	return !node->answered && node->liveness == LIVENESS_DOWN;
}

bool client_query_is_broken(const Weft__Local__QueryNode *node)
{
	return node->answered && (*node->fault || node->state != AGENT_IS_READY);
}

const char *client_query_rtt(char text[static TEXT_RTT_MAX], uint32_t rtt_us)
{
	if (rtt_us < 10000)
		snprintf(text, TEXT_RTT_MAX, "%u.%02u ms", rtt_us / 1000, rtt_us % 1000 / 10);
	else
		snprintf(text, TEXT_RTT_MAX, "%u ms", rtt_us / 1000);
	return text;
}

void client_query_names_add(struct client_query_names *names, const char *name)
{
	for (size_t i = 0; i <= names->n && i < ARRAY_SIZE(names->first); i++)
		if (i == names->n || strverscmp(name, names->first[i]) < 0) {
			const char *later = names->first[i];

			names->first[i] = name;
			name = later;
		}
	names->n++;
}

const char *client_query_names_text(char text[static TEXT_NAMES_MAX],
				    const struct client_query_names *names)
{
	const char *const *first = names->first;

	if (names->n <= 1)
		snprintf(text, TEXT_NAMES_MAX, "%s", names->n ? first[0] : "no node");
	else if (names->n == 2)
		snprintf(text, TEXT_NAMES_MAX, "%s and %s", first[0], first[1]);
	else if (names->n == 3)
		snprintf(text, TEXT_NAMES_MAX, "%s, %s and %s", first[0], first[1], first[2]);
	else
		snprintf(text, TEXT_NAMES_MAX, "%s, %s, %s and %zu more", first[0], first[1],
			 first[2], names->n - 3);
	return text;
}
