/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl test` checks all nodes and the paths between them, or only this node and one other. It
 * does so with queries: the local agent asks every node for its state and its probe results. A path
 * is "unsettled" while its probes have not yet given a definite result.
 *
 * With --pods, the test also sends packets from a pod to "targets": each other node, and one pod on
 * each.
 */
#include <arpa/inet.h>
#include <cJSON.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netdb.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cli/echo.h"
#include "cli/print.h"
#include "cni-shim/netns.h"
#include "cni-shim/talk.h"
#include "weft/test.h"

/* ---- counting and reporting the results of checks */

/* The score counts the checks that passed, failed or were skipped. All parts of the test add to it,
 * and print their messages as they go. */

enum { SIZES = 2 }; /* each path is probed with small and with full-size packets */

struct test_score {
	size_t passed, failed, untested;
	/* `messages` counts the failure messages so far. `unnamed` counts failed checks that got no
	 * message of their own, for example because the limit on the number of messages was
	 * reached; they are summed up in one line at the end. */
	size_t messages, unnamed;
	size_t silent_nodes;     /* nodes that did not answer but are not known to be down */
	cJSON *failures, *notes; /* the arrays for -o json; NULL if the output is text */
};

enum { SENTENCE_SIZE = 2048 };

/* Reports n failed checks in one message. `next` is a command to run on `node`, or NULL. */
__attribute__((format(printf, 5, 6))) static void test_fail(struct test_score *score, size_t n,
							    const char *node, const char *next,
							    const char *format, ...)
{
	char text[SENTENCE_SIZE];
	va_list args;
	cJSON *item;

	va_start(args, format);
	(void)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	score->failed += n;
	score->messages++;
	if (!score->failures) {
		print_colour(SHOW_BAD);
		show_wrapped("FAILED      ", "", "%s", text);
		print_colour(SHOW_PLAIN);
		if (next)
			show_wrapped("            ", " \\", "next, on %s: %s", node, next);
		return;
	}
	item = json_with("node", node);
	json_text(item, "what", text);
	json_u64(item, "checks", n);
	json_text(item, "next", next);
	cJSON_AddItemToArray(score->failures, item);
}

/* Reports why n checks were skipped. */
__attribute__((format(printf, 3, 4))) static void test_skip(struct test_score *score, size_t n,
							    const char *format, ...)
{
	char text[SENTENCE_SIZE];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	score->untested += n;
	if (score->notes)
		cJSON_AddItemToArray(score->notes, cJSON_CreateString(text));
	else
		show_wrapped("not tested  ", "", "%s", text);
}

/* Prints a hint for the user. Hints are omitted from JSON output. */
static void test_note(const struct test_score *score, const char *text)
{
	if (score->notes)
		return;
	show_wrapped("note        ", "", "%s", text);
	(void)fflush(stdout);
}

/* ---- checking the nodes and the paths between them */

/* weftctl sends no test packets for these checks. The agents probe each other continually, so we
 * only query each node for its state and its latest results. */

enum {
	/* The time within which every path is probed again: the probe interval, plus one round of
	 * probes, plus a margin of 1 s (protocol.md 2.13). */
	FRESH_S = 12,
	SETTLE_S = 20,
	MESSAGES_MAX = 12,
};

static bool is_in_doubt(const Weft__Local__QueryNode *node, size_t i)
{
	return !query_path_is_unreachable(node->path_state[i]) &&
	       (node->path_state[i] == QUERY_PATH_SILENT || node->path_unsettled[i]);
}

static size_t find_node(const struct call *call, const Weft__Local__Query *query)
{
	size_t at = 0;

	while (at < query->n_nodes && strcmp(query->nodes[at]->name, call->arg) != 0)
		at++;
	if (at == 0)
		die(call, EXIT_FAILED, "%s is this node\n  next: name another node, or none",
		    call->arg);
	if (at == query->n_nodes)
		die(call, EXIT_FAILED,
		    "no node is called '%s'\n  next: 'weftctl peers' lists the nodes", call->arg);
	return at;
}

/* For `weftctl test NODE`, the list of nodes is cut down to two. This marks all of `node`'s paths
 * as unmeasured, except the path to the other of the two. That node has index `peer` in the full
 * list, and `new_peer` in the short one. */
static void keep_path(Weft__Local__QueryNode *node, size_t peer, uint32_t new_peer)
{
	for (size_t i = 0; i < node->n_path_peer; i++) {
		if (node->path_peer[i] != peer)
			node->path_state[i] = QUERY_PATH_UNKNOWN;
		node->path_peer[i] = new_peer;
	}
}

/* Queries all nodes. If the user specified a node, the result is reduced to that node and ours. */
static const Weft__Local__Query *ask_nodes(const struct call *call, const char *measure)
{
	Weft__Local__Query *all =
		client_query_ask(call, WEFT__LOCAL__QUERY_ASK__TOPIC__STATE, false, measure);
	Weft__Local__Query *pair;
	size_t peer;

	if (!call->arg)
		return all;
	peer = find_node(call, all);
	pair = arena_alloc(call->arena, sizeof(*pair));
	*pair = *all;
	pair->n_nodes = 2;
	pair->nodes = arena_array(call->arena, 2, sizeof(Weft__Local__QueryNode *));
	pair->nodes[0] = all->nodes[0];
	pair->nodes[1] = all->nodes[peer];
	keep_path(pair->nodes[0], peer, 1);
	keep_path(pair->nodes[1], 0, 0);
	return pair;
}

/* Returns true if the results are final, and false if it is worth querying again. */
static bool is_settled(const struct call *call, const Weft__Local__Query *query)
{
	size_t n_answered = 0, n_measured = 0, n_final = 0;

	for (size_t at = 0; at < query->n_nodes; at++) {
		const Weft__Local__QueryNode *node = query->nodes[at];

		if (node->answered && node->state != AGENT_IS_READY)
			return false;
		n_answered += node->answered != 0;
		for (size_t i = 0; i < node->n_path_peer; i++)
			if (node->path_state[i] && query->nodes[node->path_peer[i]]->answered) {
				n_measured++;
				n_final += !is_in_doubt(node, i);
			}
	}
	if (n_final == n_answered * (n_answered - 1))
		return true;
	/* In a large cluster the agents probe a changing sample of paths, so we would never get a
	 * final result for all of them. Accept the results that we have, unless the user asked
	 * about one node and its paths are still unsettled. */
	return query->sampled && n_measured && (!call->arg || n_final == n_measured);
}

static void judge_node(const Weft__Local__QueryNode *node, struct test_score *score)
{
	if (!client_query_is_down(node) && !client_query_is_broken(node))
		score->passed += node->answered != 0;
	else if (score->messages >= MESSAGES_MAX)
		score->unnamed++;
	else if (client_query_is_down(node))
		test_fail(score, 1, node->name, "systemctl status weftd", "%s has been down for %s",
			  node->name, print_format_age(TEXT_BUF(AGE), node->liveness_ms));
	else if (*node->fault)
		test_fail(score, 1, node->name, "weftctl doctor", "%s says: %s", node->name,
			  node->fault);
	else
		test_fail(score, 1, node->name, "weftctl doctor", "%s is not ready (%s)%s%s",
			  node->name, agent_state_name(node->state),
			  *node->detail ? ", and says: " : "", node->detail);
}

/* Scores those of the node's paths that are in `state`, and returns their number. If the peer
 * reports a fault and this node does not, the failed path is counted but gets no message here,
 * which would send the user to the healthy end. */
static size_t judge_paths(const Weft__Local__Query *query, const Weft__Local__QueryNode *node,
			  enum query_path_state state, struct test_score *score)
{
	static const char *const verbs[QUERY_PATH_STATES] = {
		[QUERY_PATH_UNREACHABLE_IN] = "receives no packets from",
		[QUERY_PATH_UNREACHABLE_OUT] = "cannot reach",
		[QUERY_PATH_UNREACHABLE] = "cannot exchange packets with",
		[QUERY_PATH_SILENT] = "gets no reply to its probes from",
		[QUERY_PATH_SMALL] = "loses large packets to",
		[QUERY_PATH_NO_TCP] = "exchanges UDP, but no TCP, with",
		[QUERY_PATH_LOSSY] = "loses packets to",
	};
	size_t n = 0, failed = state == QUERY_PATH_SMALL ? 1 : verbs[state] ? SIZES : 0;
	struct client_query_names peers = { 0 };

	for (size_t i = 0; i < node->n_path_peer; i++) {
		const Weft__Local__QueryNode *peer = query->nodes[node->path_peer[i]];

		/* Probes are answered by the peer's agent. If it did not answer our query either,
		 * it may just be stopped while the path still works, so leave a silent or unsettled
		 * path unscored. */
		if (node->path_state[i] != state || (is_in_doubt(node, i) && !peer->answered))
			continue;
		n++;
		if (failed && score->messages < MESSAGES_MAX && (*node->fault || !*peer->fault))
			client_query_names_add(&peers, peer->name);
	}
	score->passed += n * (SIZES - failed);
	score->unnamed += (n - peers.n) * failed;
	if (peers.n)
		test_fail(score, peers.n * failed, node->name, "weftctl status", "%s %s %s",
			  node->name, verbs[state],
			  client_query_names_text(TEXT_BUF(NAMES), &peers));
	return n;
}

static void show_gaps(const struct call *call, const Weft__Local__Query *query, size_t measured,
		      struct test_score *score)
{
	size_t all = query->n_nodes * (query->n_nodes - 1), gaps = all - measured;
	struct client_query_names silent = { 0 };
	const char *why = "their nodes are unavailable or not ready";

	for (size_t i = 0; i < query->n_nodes; i++)
		if (!query->nodes[i]->answered && !client_query_is_down(query->nodes[i]))
			client_query_names_add(&silent, query->nodes[i]->name);
	score->silent_nodes = silent.n;
	if (silent.n)
		test_skip(score, silent.n, "%s did not answer",
			  client_query_names_text(TEXT_BUF(NAMES), &silent));
	if (query->sampled)
		why = "in a cluster this large, each node probes a sample; 'weftctl test NODE' "
		      "measures the path from the node where it runs";
	/* If no path to the requested node was measured, nothing has failed, but nothing was tested
	 * either. Count the node as not answering, so that we exit with status 1 rather than 0. */
	if (call->arg && !measured && !silent.n && !score->failed)
		score->silent_nodes = 1;
	if (gaps)
		test_skip(score, gaps * SIZES, "%zu of %zu paths: %s", gaps, all, why);
	if (query->n_nodes == 1)
		test_skip(score, 0, "paths: there are no other nodes");
}

static void test_paths(const struct call *call, struct test_score *score)
{
	const Weft__Local__Query *query;
	size_t measured = 0;
	int64_t until_ms;

	/* The agents' current probe results may predate a fault or a repair. Wait until every path
	 * has been probed again, and so has a fresh result or is marked as unsettled. */
	if (ask_nodes(call, call->arg)->n_nodes > 1) {
		test_note(score, arena_printf(call->arena,
					      "waiting %d s, until each path has been probed "
					      "again",
					      FRESH_S));
		sleep(FRESH_S); /* weft-tidy: nothing tells us when the probes have finished */
	}
	client_free_answers(call);
	until_ms = talk_now_ms() + SETTLE_S * 1000;
	for (unsigned round = 0;; round++) {
		query = ask_nodes(call, NULL);
		if (is_settled(call, query) || talk_now_ms() >= until_ms)
			break;
		client_free_answers(call);
		if (round == 1 && isatty(STDERR_FILENO))
			fprintf(stderr,
				"weftctl: some paths are not measured yet -> waiting up to %d s\n",
				SETTLE_S);
		sleep(1); /* weft-tidy: agents do not announce probe results, so we must poll */
	}
	for (size_t i = 0; i < query->n_nodes; i++)
		judge_node(query->nodes[i], score);
	for (size_t i = 0; i < query->n_nodes; i++)
		for (enum query_path_state state = QUERY_PATH_UNKNOWN + 1;
		     state < QUERY_PATH_STATES; state++)
			measured += judge_paths(query, query->nodes[i], state, score);
	if (score->unnamed)
		test_fail(score, score->unnamed, query->nodes[0]->name, "weftctl status --all",
			  "%zu more checks, on other nodes", score->unnamed);
	show_gaps(call, query, measured, score);
}

/* ---- creating a temporary pod from which to send test packets */

/*
 * Temporarily attaches this process as a pod.
 *
 * The kernel removes our network namespace when we exit, but the agent would keep the pod's address
 * reserved for five minutes while it waits for a CNI DEL. We therefore fork a child that waits for
 * this process to exit, even by Ctrl-C or kill -9, and then sends the DEL.
 */

struct temp_pod {
	pid_t child; /* the clean-up process, or 0 */
	int pipe;    /* our end of a pipe; closing it makes the child detach the pod */
	char *id;
	Weft__Local__Answer *answer; /* the reply to CNI ADD, with the pod's address */
};

static Weft__Local__Answer *ask_cni(struct temp_pod *temp, const struct call *call, const int *fds)
{
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;

	cni.container_id = temp->id;
	cni.ifname = (char *)(uintptr_t) "eth0";
	if (fds)
		cni.netns = arena_printf(call->arena, "/proc/%d/ns/net", (int)getpid());
	return client_ask_cni(call, &cni, fds);
}

static int start_child(struct temp_pod *temp, const struct call *call)
{
	int ends[2], error;
	pid_t child;
	char byte;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	fflush(stdout);
	child = fork();
	error = errno;
	if (child == 0) {
		signal(SIGTERM, SIG_IGN);
		signal(SIGHUP, SIG_IGN);
		close(ends[1]);
		while (read(ends[0], &byte, 1) < 0 && errno == EINTR)
			continue;
		_exit(ask_cni(temp, call, NULL) ? EXIT_OK : EXIT_FAILED);
	}
	close(ends[0]);
	if (child < 0) {
		close(ends[1]);
		return -error;
	}
	/* Give the child its own process group, so that Ctrl-C does not kill it before it can
	 * detach the pod. If the child did this itself, it might not run until after we had
	 * attached the pod. */
	(void)setpgid(child, child);
	temp->child = child;
	temp->pipe = ends[1];
	return 0;
}

/* Moves this process into a new network namespace and attaches it as a pod. On success, returns 0
 * and sets temp->answer->pod. Returns -EIO if the agent did not attach the namespace, and another
 * negative errno if it could not be created. */
static int temp_pod_enter(struct temp_pod *temp, const struct call *call)
{
	char why[NETNS_WHY_SIZE];
	int fds[TALK_FDS_MAX], result;

	temp->id = arena_printf(call->arena, "plain-" WEFT_TEST_NAME "-%016" PRIx64, talk_number());
	if (unshare(CLONE_NEWNET) < 0)
		return -errno;
	result = start_child(temp, call);
	if (result == 0)
		result = netns_open("/proc/self/ns/net", &fds[0], why);
	if (result < 0)
		return result;
	result = netns_route_socket(fds[0], &fds[1], why);
	if (result == 0) {
		temp->answer = ask_cni(temp, call, fds);
		result = temp->answer && temp->answer->pod ? 0 : -EIO;
		close(fds[1]);
	}
	close(fds[0]);
	return result;
}

/* Tells the child to detach the pod, and waits for it. This is safe to call even if
 * temp_pod_enter() failed or was never called. */
static void temp_pod_leave(struct temp_pod *temp)
{
	if (temp->child == 0)
		return;
	close(temp->pipe);
	while (waitpid(temp->child, NULL, 0) < 0 && errno == EINTR)
		continue;
}

/* ---- testing from a pod to other nodes and their pods */

/* `weftctl test --pods` sends its packets from a pod. Unlike the agents' probes, they pass through
 * the host's FORWARD chains, and so reveal firewall rules that drop only pod traffic. We use the
 * pod that weftctl runs in, or else a temporary one. The agent chooses the targets, because it
 * knows the other nodes' pods and which of them the policies let us reach. */

#define SERVICE_NAME  "kubernetes.default.svc"

#define AWAIT_KUBECTL "WEFT_AWAIT_KUBECTL"

/*
 * In Kubernetes, the agent's container lacks the privilege to create a temporary pod. We then
 * suggest POD_COMMAND, which runs the test in a real pod with the agent's socket mounted.
 *
 * We print long commands with a backslash and a newline at spaces, but inside single quotes the
 * shell would keep the backslash and corrupt the JSON. BREAK provides a safe place to wrap: it
 * closes the single quotes, adds a space in double quotes, and reopens them.
 */
#define BREAK "'\" \"'"
#define POD_COMMAND                                                                             \
	"kubectl -n %s run " WEFT_TEST_NAME " --rm -i --restart=Never --image=$(kubectl -n "    \
	"%s get ds weft -o 'jsonpath={.spec.template.spec.containers[0].image}') "              \
	"--override-type=strategic --overrides='{\"spec\":{\"nodeName\":" BREAK "\"%s\"," BREAK \
	"\"containers\":[{\"name\":\"" WEFT_TEST_NAME "\"," BREAK                               \
	"\"volumeMounts\":[{\"name\":\"run\",\"mountPath\":\"/run/weft\"}]}]," BREAK            \
	"\"volumes\":[{\"name\":\"run\",\"hostPath\":{\"path\":\"/run/weft\"}}]}}' "            \
	"--env=" AWAIT_KUBECTL "=1 --command -- weftctl test --pods </dev/null"

enum { KUBECTL_MS = 30000, CONNECT_S = 5, PING_HEADERS = 28, PING6_HEADERS = 48 };
enum { CHECKS = 2 }; /* Each target counts as two checks: full-size pings, and TCP. */
/* A target passes if it leaves at most SEGMENTS_LOST_MAX TCP segments unanswered. A firewall's ICMP
 * rejections look like answers to us, but the kernel's rate limit allows only a few. Up to
 * SEGMENTS_REJECTED_MAX answers therefore suggest a firewall rather than a lossy path. */
enum { SEGMENTS_LOST_MAX = 2, SEGMENTS_REJECTED_MAX = 10 };

struct target {
	const Weft__Local__Peer *peer;
	const char *from; /* our pod's address in the target's IP family */
	bool is_pod;
	const char *address;
};

struct plan {
	const struct call *call;
	struct test_score *score;
	const Weft__Local__Status *status;
	const Weft__Local__Pod *pod;
	bool kubernetes;
	/* The numbers of targets skipped because a node's address is unknown, it has no pods, a
	 * policy refuses the test, or a firewall blocks TCP. */
	size_t n_unknown, n_empty, n_refused, n_closed;
	size_t n;
	struct target *targets;
	struct echo *echoes; /* the test packets and reply counts for each target */
};

/* ---- choosing the nodes and pods to send test packets to */

/* Asks the agent for the target's address, and whether policies let us reach it. On failure, prints
 * the reason and returns NULL. */
static Weft__Local__Answer *ask_target(const struct plan *plan, const struct target *target)
{
	Weft__Local__ExplainAsk ask = WEFT__LOCAL__EXPLAIN_ASK__INIT;
	Weft__Local__FlowAsk flow = WEFT__LOCAL__FLOW_ASK__INIT;

	flow.from = (char *)(uintptr_t)target->from; /* safe: protobuf-c only reads the string */
	flow.to = target->peer->overlay_ip;
	flow.protocol = strchr(target->from, ':') ? (int)IPPROTO_ICMPV6 : IPPROTO_ICMP;
	ask.flow = &flow;
	ask.any_pod = target->is_pod;
	return client_try(plan->call, REQUEST(EXPLAIN, .explain = &ask), CLIENT_SHOW_MS);
}

static bool add_target(struct plan *plan, struct target target)
{
	Weft__Local__Answer *answer = ask_target(plan, &target);
	const Weft__Local__Explanation *result = answer ? answer->explanation : NULL;
	struct echo *echo = &plan->echoes[plan->n];

	if (!result || !doctor_parse_ip(target.from, &echo->from) ||
	    !doctor_parse_ip(result->to->address, &echo->to))
		return false;
	plan->kubernetes = result->kubernetes;
	if (target.is_pod && result->to->type != END_POD) {
		plan->n_empty++;
	} else if (result->verdict != VERDICT_ALLOWED) {
		plan->n_refused++;
	} else {
		target.address = result->to->address;
		echo->len = (uint16_t)(plan->pod->mtu -
				       (echo->to.len == 16 ? PING6_HEADERS : PING_HEADERS));
		/* A plain machine is closed to other nodes' pods, except for pings. */
		echo->only_pings = !target.is_pod && !plan->kubernetes;
		plan->targets[plan->n++] = target;
	}
	return true;
}

static bool add_node(struct plan *plan, const Weft__Local__Peer *peer)
{
	const char *froms[] = { plan->pod->ip,
				peer->ipv6 && plan->pod->ip6_routed ? plan->pod->ip6 : "" };

	if (peer->connection == PEER_CONN_SELF || peer->state == LIVENESS_LEFT)
		return true;
	if (plan->call->arg && strcmp(peer->name, plan->call->arg) != 0)
		return true;
	if (!*peer->overlay_ip) {
		plan->n_unknown++;
		return true;
	}
	for (size_t i = *froms[0] ? 0 : 1; i < 2 && *froms[i]; i++)
		if (!add_target(plan, (struct target){ .peer = peer,
						       .from = froms[i],
						       .is_pod = false }) ||
		    !add_target(plan,
				(struct target){ .peer = peer, .from = froms[i], .is_pod = true }))
			return false;
	return true;
}

/* ---- scoring the replies from each target */

static bool has_vanished(const struct plan *plan, const struct target *target)
{
	Weft__Local__Answer *answer = ask_target(plan, target);

	return answer && strcmp(answer->explanation->to->address, target->address) != 0;
}

/* Returns a command for the user to investigate a failed target. It sends from the node's address,
 * because the temporary pod will be gone by then. If our full-size pings were lost, the small
 * packets of `weftctl trace` might not reproduce the fault, so the command runs a large ping and
 * traces that. */
static const char *trace_command(const struct plan *plan, const struct echo *echo,
				 const struct target *target)
{
	const char *to = target->address;
	const char *from = echo->to.len == 16 ? plan->status->overlay_ip6
					      : plan->status->overlay_ip;

	if (!echo->pings)
		return arena_printf(
			plan->call->arena,
			"ping -w 5 -s %d -I %s %s >/dev/null & weftctl trace %s %s icmp --watch",
			echo->len, from, to, from, to);
	if (echo->segments > SEGMENTS_REJECTED_MAX)
		return arena_printf(plan->call->arena, "weftctl test %s", target->peer->name);
	return arena_printf(plan->call->arena, "weftctl trace %s %s", from, to);
}

/* Scores one target. `all_silent` means that no target answered, in which case the cause is most
 * likely on this node. */
static void evaluate_target(struct plan *plan, size_t index, bool all_silent)
{
	const struct target *target = &plan->targets[index];
	const struct echo *echo = &plan->echoes[index];
	const char *what = target->is_pod ? "a pod on " : "", *node = plan->status->name;
	const char *next = all_silent ? "weftctl doctor" : trace_command(plan, echo, target);
	unsigned lost = echo->only_pings ? 0 : ECHO_SEGMENTS - echo->segments;
	size_t checks = echo->only_pings ? 1 : CHECKS;

	if (echo->pings && lost <= SEGMENTS_LOST_MAX) {
		plan->score->passed += checks;
	} else if (target->is_pod && has_vanished(plan, target)) {
		test_skip(plan->score, CHECKS, "pod %s was removed during the test",
			  target->address);
	} else if (!echo->pings) {
		test_fail(plan->score, checks, node, next,
			  "%s%s (%s) does not answer %u bytes from a pod on %s", what,
			  target->peer->name, target->address, plan->pod->mtu, node);
	} else if (!target->is_pod && !echo->datagrams && echo->segments <= SEGMENTS_REJECTED_MAX) {
		plan->score->passed++;
		/* The node answers pings, but neither TCP nor UDP. That suggests its own firewall
		 * rather than a broken path, so count TCP as not tested. */
		plan->n_closed++;
	} else {
		plan->score->passed++;
		test_fail(plan->score, 1, node, next,
			  "%s%s (%s) does not answer %u of %d TCP segments from a pod on %s", what,
			  target->peer->name, target->address, lost, ECHO_SEGMENTS, node);
	}
}

static void evaluate_targets(struct plan *plan)
{
	struct test_score *score = plan->score;
	size_t failed_before = score->failed;
	bool all_silent = true;

	for (size_t i = 0; i < plan->n; i++)
		all_silent = all_silent && !plan->echoes[i].pings && !plan->echoes[i].datagrams;
	for (size_t i = 0; i < plan->n; i++)
		evaluate_target(plan, i, all_silent);
	if (score->failed > failed_before && !all_silent)
		test_note(score, "if the node's packets arrive, trace from one of its pods");
	if (plan->n_closed)
		test_skip(score, plan->n_closed,
			  "TCP to nodes that answer only pings, as behind a firewall");
	if (plan->n_unknown)
		test_skip(score, plan->n_unknown * CHECKS, "nodes whose address is not known");
	if (plan->n_empty)
		test_skip(score, plan->n_empty * CHECKS, "pods, on nodes that have none");
	if (plan->n_refused)
		test_skip(score, plan->n_refused * CHECKS,
			  "pods and nodes that network policies do not let this test reach");
}

static void reach_nodes(struct plan *plan)
{
	const Weft__Local__Status *status = plan->status;
	/* Each peer has up to four targets: the node and one pod, over IPv4 and IPv6. */
	size_t capacity = 4 * status->n_peers + 1;
	int result;

	plan->targets = arena_array(plan->call->arena, capacity, sizeof(*plan->targets));
	plan->echoes = arena_array(plan->call->arena, capacity, sizeof(*plan->echoes));
	for (size_t i = 0; i < status->n_peers; i++)
		if (!add_node(plan, status->peers[i])) {
			test_fail(plan->score, 1, status->name, "weftctl status",
				  "pods were not tested: the agent found no target on %s",
				  status->peers[i]->name);
			return;
		}
	result = echo_all(plan->echoes, plan->n);
	if (result < 0)
		test_fail(plan->score, 1, status->name, NULL,
			  "pods were not tested: no ICMP socket (%s). It needs CAP_NET_RAW, or the "
			  "sysctl net.ipv4.ping_group_range",
			  strerror(-result));
	else
		evaluate_targets(plan);
}

/* ---- testing a Kubernetes Service and the cluster's DNS */

/* Tries to open a TCP connection. Returns 0 or an errno. */
static int connect_to(const struct addrinfo *to)
{
	int fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0), error = 0;
	struct timeval timeout = { CONNECT_S };

	if (fd < 0)
		return errno;
	if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) < 0 ||
	    connect(fd, to->ai_addr, to->ai_addrlen) < 0)
		error = errno == EINPROGRESS ? ETIMEDOUT : errno;
	close(fd);
	return error;
}

/* Checks that this pod can connect to a Service and resolve its name. We use the API server's
 * Service, "kubernetes", because it exists in every cluster. */
static void reach_service(struct plan *plan, const char *host, const char *port)
{
	struct addrinfo hints = { .ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM }, *found;
	const char *node = plan->status->name;
	int error = EINVAL;

	if (getaddrinfo(host, port, &hints, &found) == 0) {
		error = connect_to(found);
		freeaddrinfo(found);
	}
	if (error)
		test_fail(plan->score, 1, node, "weftctl doctor",
			  "a pod on %s cannot reach the Service kubernetes (%s): %s", node, host,
			  strerror(error));
	else
		plan->score->passed++;
	hints.ai_flags = 0;
	setenv("RES_OPTIONS", "timeout:2 attempts:2", 0);
	error = getaddrinfo(SERVICE_NAME, port, &hints, &found);
	if (error) {
		test_fail(plan->score, 1, node,
			  "kubectl -n kube-system get pods -l k8s-app=kube-dns -o wide",
			  "a pod on %s cannot resolve " SERVICE_NAME ": %s", node,
			  gai_strerror(error));
		return;
	}
	freeaddrinfo(found);
	plan->score->passed++;
}

/* ---- finding or creating the pod that sends the test packets */

/* Returns the pod in which this process runs, or NULL outside a pod. Connecting a UDP socket to the
 * node makes the kernel choose our source address, which we look up in the agent's list of pods. */
static const Weft__Local__Pod *find_own_pod(const Weft__Local__Status *status,
					    const char *overlay_ip)
{
	struct addrinfo hints = { .ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_DGRAM }, *to;
	char own[INET6_ADDRSTRLEN] = "";
	int fd;

	if (getaddrinfo(overlay_ip, "9", &hints, &to) != 0)
		return NULL;
	fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (connect(fd, to->ai_addr, to->ai_addrlen) == 0 &&
	    getsockname(fd, to->ai_addr, &to->ai_addrlen) == 0)
		(void)getnameinfo(to->ai_addr, to->ai_addrlen, own, sizeof(own), NULL, 0,
				  NI_NUMERICHOST);
	close(fd);
	freeaddrinfo(to);
	for (size_t i = 0; *own && i < status->n_pods; i++)
		if (strcmp(pod_address(status->pods[i]), own) == 0)
			return status->pods[i];
	return NULL;
}

static void fail_without_pod(struct plan *plan, int error)
{
	const char *node = plan->status->name;
	const char *command = arena_printf(plan->call->arena, POD_COMMAND, client_namespace(),
					   client_namespace(),
					   node[strspn(node, TEXT_SMALL "-.")] ? "NODE" : node);

	if (error == EIO)
		test_fail(plan->score, 1, node, "weftctl status", "no pod can be attached on %s",
			  node);
	else
		test_fail(plan->score, 1, node,
			  getenv(SERVICE_HOST) ? command
			  : error == EPERM     ? "sudo weftctl test --pods"
					       : NULL,
			  "pods were not tested: weftctl cannot create a network namespace here "
			  "(%s)",
			  strerror(error));
}

/* Runs the tests for --pods. This may leave the process in another network namespace. */
static void test_pods(const struct call *call, struct test_score *score)
{
	_cleanup_(temp_pod_leave) struct temp_pod temp = { 0 };
	const char *host = getenv(SERVICE_HOST), *port = getenv(SERVICE_PORT);
	struct plan plan = { .call = call,
			     .score = score,
			     .status = client_ask_status(call, WITH_PEERS | WITH_PODS) };
	int result = 0;

	plan.pod = find_own_pod(plan.status, plan.status->overlay_ip)
			   ?: find_own_pod(plan.status, plan.status->overlay_ip6);
	if (!plan.pod)
		result = temp_pod_enter(&temp, call);
	if (result < 0) {
		fail_without_pod(&plan, -result);
		return;
	}
	if (temp.answer)
		plan.pod = temp.answer->pod;
	reach_nodes(&plan);
	if (host && port && !temp.answer)
		reach_service(&plan, host, port);
	else if (plan.kubernetes)
		test_skip(score, 2,
			  "a Service and DNS can only be tested from a Kubernetes pod. In one of "
			  "Weft's pods, 'weftctl test --pods' prints the command that starts one");
}

/* ---- running `weftctl test` and printing the totals */

static void print_score(const struct call *call, const struct test_score *score, cJSON *json)
{
	if (json) {
		json_u64(json, "passed", score->passed);
		json_u64(json, "failed", score->failed);
		json_u64(json, "not_tested", score->untested);
		json_u64(json, "nodes_not_tested", score->silent_nodes);
		json_end(call, json);
		return;
	}
	print_colour(score->failed ? SHOW_BAD : score->untested ? SHOW_WARN : SHOW_GOOD);
	if (score->silent_nodes)
		show_line("%zu passed, %zu failed, %zu node%s not tested", score->passed,
			  score->failed, score->silent_nodes, plural(score->silent_nodes));
	else
		show_line("%zu passed, %zu failed", score->passed, score->failed);
	print_colour(SHOW_PLAIN);
}

static enum exit_status run_test(const struct call *call)
{
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;
	struct test_score score = { 0 };

	if (json) {
		score.failures = cJSON_AddArrayToObject(json, "failures");
		score.notes = cJSON_AddArrayToObject(json, "notes");
	}
	/* In the test pod that POD_COMMAND starts, wait for kubectl to attach, because it would
	 * miss any earlier output. Once attached, kubectl closes our standard input. */
	if (getenv(AWAIT_KUBECTL))
		(void)poll(&(struct pollfd){ STDIN_FILENO, POLLIN }, 1, KUBECTL_MS);
	test_paths(call, &score);
	if (call->pods)
		test_pods(call, &score);
	else if (!score.failed && !score.silent_nodes)
		test_note(&score, "only nodes were tested; 'weftctl test --pods' also tests pods");
	print_score(call, &score, json);
	if (score.failed)
		return EXIT_NOT_READY;
	return score.silent_nodes ? EXIT_FAILED : EXIT_OK;
}

const struct verb verb_test = {
	.name = "test",
	.arg = "[NODE]",
	.summary = "test all nodes and paths, or the path to one node",
	.help = "Asks every node whether it is healthy and whether its probes reach the other\n"
		"nodes. Each node counts as one check, and each path as two: one with small\n"
		"packets and one with full-size packets. The test waits 12 seconds so that every\n"
		"path is probed again, and up to 20 seconds more if a node is not ready or a\n"
		"result is still uncertain.\n\n"
		"Lines that begin with \"not tested\" list what was skipped, such as nodes that\n"
		"did not answer. In a cluster of more than 30 nodes, each node probes only a\n"
		"sample of its paths.\n\n"
		"If you give a NODE, only this node, NODE and the paths between them are tested.\n"
		"The path to NODE is probed even if it is not in the sample.\n\n"
		"The exit status is 3 if a check fails. Otherwise it is 1 if a node did not\n"
		"answer, and 0 if all nodes did.\n\n"
		"Options:\n"
		"  --pods  Also test from a temporary pod. It sends full-size pings and 50 TCP\n"
		"          segments (to port 9) to every other node and to one pod on each. At\n"
		"          most two segments may be lost. A node outside Kubernetes gets only\n"
		"          the pings. In Kubernetes, a Service and DNS are tested too. The\n"
		"          agent's container may not create a pod, so if you run the test there,\n"
		"          it prints a kubectl command that does.\n",
	.options = { "pods" },
	.run = run_test,
};
