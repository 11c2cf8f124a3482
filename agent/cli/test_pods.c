/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl test --pods`: sends from a pod, so its packets pass the forward hooks that the agents'
 * probes do not. The pod is the one that weftctl runs in, or else a temporary namespace. The agent
 * chooses the targets, because it knows other nodes' pods and the policies. */
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/echo.h"
#include "cli/test.h"
#include "cli/test_netns.h"
#include "weft/test.h"

/* Kubernetes sets these in every container. */
#define SERVICE_HOST  "KUBERNETES_SERVICE_HOST"
#define SERVICE_PORT  "KUBERNETES_SERVICE_PORT"
#define SERVICE_NAME  "kubernetes.default.svc"

#define AWAIT_KUBECTL "WEFT_AWAIT_KUBECTL"

/* No blank stands inside quotes, so a line may end at any. The agent's container may make no
 * namespace, and this pod needs no privilege but the agent's socket. */
#define POD_COMMAND                                                                              \
	"kubectl -n weft run " WEFT_TEST_NAME " --rm -i --restart=Never --image=$(kubectl -n "   \
	"weft get ds weft -o 'jsonpath={.spec.template.spec.containers[0].image}') "             \
	"--override-type=strategic --overrides='{\"spec\":{\"nodeName\":\"%s\",\"containers\":"  \
	"[{\"name\":\"" WEFT_TEST_NAME "\",\"volumeMounts\":[{\"name\":\"run\",\"mountPath\":"   \
	"\"/run/weft\"}]}],\"volumes\":[{\"name\":\"run\",\"hostPath\":{\"path\":\"/run/weft\"}" \
	"}]}}' --env=" AWAIT_KUBECTL "=1 --command -- weftctl test --pods </dev/null"

enum { SMALL, FULL, SIZES };
enum { KUBECTL_MS = 30000, TRACE_SIZE = 256, PING_HEADERS = 28, PING6_HEADERS = 48 };

struct target {
	const Weft__Local__Peer *peer;
	const char *from; /* our pod's address in its family */
	bool is_pod;
	char address[TEXT_IP_MAX];
};

struct plan {
	const struct call *call;
	struct test_tally *tally;
	const Weft__Local__Status *status;
	const Weft__Local__Pod *pod;
	bool kubernetes;
	size_t n_unknown, n_empty, n_refused; /* targets that are left out */
	size_t n;
	struct target *targets;
	struct echo *echoes; /* SIZES for each target */
};

/* ---- the targets */

/* NULL: the agent has not answered, and that has been printed. */
static Weft__Local__Answer *ask_target(const struct plan *plan, const struct target *target)
{
	Weft__Local__Explain flow = WEFT__LOCAL__EXPLAIN__INIT;

	flow.from = (char *)(uintptr_t)target->from; /* packing does not write */
	flow.to = target->peer->node_ip;
	flow.protocol = strchr(target->from, ':') ? (int)IPPROTO_ICMPV6 : IPPROTO_ICMP;
	flow.any_pod = target->is_pod;
	return client_ask(plan->call, REQUEST(EXPLAIN, .explain = &flow), CLIENT_SHOW_MS);
}

static bool add_target(struct plan *plan, struct target target)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = ask_target(plan, &target);
	const Weft__Local__Explanation *said = answer ? answer->explanation : NULL;
	struct echo echo = { .six = strchr(target.from, ':'), .size = ECHO_SMALL };
	int family = echo.six ? AF_INET6 : AF_INET;

	if (!said || inet_pton(family, said->to->address, echo.ip) != 1)
		return false;
	plan->kubernetes = said->kubernetes;
	if (target.is_pod && said->to->type != END_POD) {
		plan->n_empty++;
	} else if (said->verdict != VERDICT_ALLOWED) {
		plan->n_refused++;
	} else {
		snprintf(target.address, sizeof(target.address), "%s", said->to->address);
		plan->echoes[plan->n * SIZES + SMALL] = echo;
		if (plan->pod->mtu > ECHO_SMALL)
			echo.size = plan->pod->mtu < UINT16_MAX ? (uint16_t)plan->pod->mtu
								: UINT16_MAX;
		plan->echoes[plan->n * SIZES + FULL] = echo;
		plan->targets[plan->n++] = target;
	}
	return true;
}

static bool add_node(struct plan *plan, const Weft__Local__Peer *peer)
{
	const char *froms[] = { plan->pod->ip,
				peer->ipv6 && plan->pod->ip6_routed ? plan->pod->ip6 : "" };

	if (peer->link == PEER_CONN_SELF || peer->state == LIVENESS_LEFT)
		return true;
	if (!*peer->node_ip) {
		plan->n_unknown++;
		return true;
	}
	for (size_t i = 0; i < 2 && *froms[i]; i++)
		if (!add_target(plan, (struct target){ peer, froms[i], false }) ||
		    !add_target(plan, (struct target){ peer, froms[i], true }))
			return false;
	return true;
}

/* ---- the results */

static bool has_vanished(const struct plan *plan, const struct target *target)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = ask_target(plan, target);

	return answer && strcmp(answer->explanation->to->address, target->address) != 0;
}

/* The test's pod is gone by then, so the node sends. --send has no large packet. */
static void word_trace(char ret[static TRACE_SIZE], const struct plan *plan, size_t index)
{
	const struct echo *echoes = &plan->echoes[index * SIZES];
	const char *from = echoes->six ? plan->status->node_ip6 : plan->status->node_ip;
	const char *to = plan->targets[index].address;

	if (echoes[SMALL].answered)
		snprintf(ret, TRACE_SIZE,
			 "ping -w 5 -s %d -I %s %s >/dev/null & weftctl trace %s %s icmp",
			 echoes[FULL].size - (echoes->six ? PING6_HEADERS : PING_HEADERS), from, to,
			 from, to);
	else
		snprintf(ret, TRACE_SIZE, "weftctl trace %s %s --send", from, to);
}

/* If nothing answers, the cause is most likely on this node. */
static void judge_target(struct plan *plan, size_t index, bool all_silent)
{
	const struct target *target = &plan->targets[index];
	const struct echo *echoes = &plan->echoes[index * SIZES];
	const char *what = target->is_pod ? "a pod on " : "";
	char trace[TRACE_SIZE];

	if (!(echoes[SMALL].answered && echoes[FULL].answered) && target->is_pod &&
	    has_vanished(plan, target)) {
		test_skip(plan->tally, SIZES, "pod %s was removed during the test",
			  target->address);
		return;
	}
	word_trace(trace, plan, index);
	for (size_t size = 0; size < SIZES; size++)
		if (echoes[size].answered)
			plan->tally->passed++;
		else
			test_fail(plan->tally, 1, plan->status->name,
				  all_silent ? "weftctl doctor" : trace,
				  "%s%s (%s) does not answer %u bytes from a pod on %s", what,
				  target->peer->name, target->address, echoes[size].size,
				  plan->status->name);
}

static void judge_targets(struct plan *plan)
{
	struct test_tally *tally = plan->tally;
	size_t failed_before = tally->failed;
	bool all_silent = true;

	for (size_t i = 0; i < plan->n * SIZES; i++)
		all_silent = all_silent && !plan->echoes[i].answered;
	for (size_t i = 0; i < plan->n; i++)
		judge_target(plan, i, all_silent);
	if (tally->failed > failed_before && !all_silent)
		test_note(tally,
			  "in these traces the node sends, past its own forward rules. If the "
			  "packet arrives, send and trace it from one of the node's pods");
	if (plan->n_unknown)
		test_skip(tally, plan->n_unknown * SIZES, "nodes whose address is not known");
	if (plan->n_empty)
		test_skip(tally, plan->n_empty * SIZES, "pods, on nodes that have none");
	if (plan->n_refused)
		test_skip(tally, plan->n_refused * SIZES,
			  "pods and nodes that network policies keep this test from");
}

static void reach_nodes(struct plan *plan)
{
	const Weft__Local__Status *status = plan->status;
	size_t room = 4 * status->n_peers + 1; /* a node and a pod, in two families */
	_cleanup_(freep) void *targets = xcalloc(room, sizeof(*plan->targets));
	_cleanup_(freep) void *echoes = xcalloc(room * SIZES, sizeof(*plan->echoes));
	int result;

	plan->targets = targets;
	plan->echoes = echoes;
	for (size_t i = 0; i < status->n_peers; i++)
		if (!add_node(plan, status->peers[i])) {
			test_fail(plan->tally, 1, status->name, "weftctl status",
				  "pods were not tested: the agent names no target on %s",
				  status->peers[i]->name);
			return;
		}
	result = echo_all(plan->echoes, plan->n * SIZES);
	if (result < 0)
		test_fail(plan->tally, 1, status->name, NULL,
			  "pods were not tested: no ICMP socket (%s). It needs CAP_NET_RAW, or the "
			  "sysctl net.ipv4.ping_group_range",
			  strerror(-result));
	else
		judge_targets(plan);
}

/* ---- Kubernetes */

/* 0, or an errno. */
static int connect_to(const struct addrinfo *to)
{
	int fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0), error = 0;
	struct timeval patience = { ECHO_SECONDS };

	if (fd < 0)
		return errno;
	if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience)) < 0 ||
	    connect(fd, to->ai_addr, to->ai_addrlen) < 0)
		error = errno == EINPROGRESS ? ETIMEDOUT : errno;
	close(fd);
	return error;
}

/* The API server's is the one Service that every cluster has. */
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
		test_fail(plan->tally, 1, node, "weftctl doctor",
			  "a pod on %s does not reach the Service kubernetes (%s): %s", node, host,
			  strerror(error));
	else
		plan->tally->passed++;
	hints.ai_flags = 0;
	setenv("RES_OPTIONS", "timeout:2 attempts:2", 0);
	error = getaddrinfo(SERVICE_NAME, port, &hints, &found);
	if (error) {
		test_fail(plan->tally, 1, node,
			  "kubectl -n kube-system get pods -l k8s-app=kube-dns -o wide",
			  "a pod on %s cannot resolve " SERVICE_NAME ": %s", node,
			  gai_strerror(error));
		return;
	}
	freeaddrinfo(found);
	plan->tally->passed++;
}

/* ---- the pod */

/* NULL: this process is in none of the agent's pods. */
static const Weft__Local__Pod *find_own_pod(const Weft__Local__Status *status)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = htons(9) };
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	char own[INET_ADDRSTRLEN] = "";

	if (fd < 0)
		return NULL;
	if (inet_pton(AF_INET, status->node_ip, &address.sin_addr) == 1 &&
	    connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
	    getsockname(fd, (struct sockaddr *)&address, &(socklen_t){ sizeof(address) }) == 0)
		inet_ntop(AF_INET, &address.sin_addr, own, sizeof(own));
	close(fd);
	for (size_t i = 0; *own && i < status->n_pods; i++)
		if (strcmp(status->pods[i]->ip, own) == 0)
			return status->pods[i];
	return NULL;
}

static void fail_without_place(struct plan *plan, int error)
{
	const char *node = plan->status->name;
	char command[sizeof(POD_COMMAND) + 256];

	snprintf(command, sizeof(command), POD_COMMAND,
		 node[strspn(node, TEXT_SMALL "-.")] ? "NODE" : node);
	if (error == EIO)
		test_fail(plan->tally, 1, node, "weftctl status", "no pod can be attached on %s",
			  node);
	else
		test_fail(plan->tally, 1, node,
			  getenv(SERVICE_HOST) ? command
			  : error == EPERM     ? "sudo weftctl test --pods"
					       : NULL,
			  "pods were not tested: weftctl may make no network namespace here (%s)",
			  strerror(error));
}

/* kubectl misses what a pod prints before it has attached. Then it closes our input. */
void test_pods_await_kubectl(void)
{
	if (getenv(AWAIT_KUBECTL))
		(void)poll(&(struct pollfd){ STDIN_FILENO, POLLIN }, 1, KUBECTL_MS);
}

void test_pods(const struct call *call, struct test_tally *tally)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	_cleanup_(test_place_leave) struct test_place place = { 0 };
	const char *host = getenv(SERVICE_HOST), *port = getenv(SERVICE_PORT);
	struct plan plan = { call, tally };
	int result = 0;

	answer = client_ask_status(call, WITH_PEERS | WITH_PODS);
	if (!answer) {
		test_fail(tally, 1, "", NULL, "pods were not tested: the agent does not answer");
		return;
	}
	plan.status = answer->status;
	plan.pod = find_own_pod(plan.status);
	if (!plan.pod)
		result = test_place_enter(&place, call);
	if (result < 0) {
		fail_without_place(&plan, -result);
		return;
	}
	if (place.answer)
		plan.pod = place.answer->pod;
	reach_nodes(&plan);
	if (host && port && !place.answer)
		reach_service(&plan, host, port);
	else if (plan.kubernetes)
		test_skip(
			tally, 2,
			"a Service and DNS need a pod of Kubernetes. 'kubectl -n weft exec ds/weft "
			"-- weftctl test --pods' prints the command that starts one");
}
