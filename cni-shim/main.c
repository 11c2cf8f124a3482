/* SPDX-License-Identifier: Apache-2.0 */
/*
 * weft, the CNI plugin that a container runtime executes for every pod. It forwards its environment
 * and stdin to the agent, and prints the agent's answer. For ADD and CHECK, it also passes
 * descriptors for the pod's network namespace and for a netlink socket inside it.
 *
 * The plugin itself implements only what must work without the agent: VERSION, DEL, a basic CHECK
 * and validation of the environment. It parses no JSON and starts no processes. Runtimes kill a
 * plugin that takes too long, and any cleanup is then the agent's job.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/array.h"
#include "weft/limits.h"
#include "weft/version.h"

#include "env.h"
#include "host_veth.h"
#include "hung.h"
#include "loopback.h"
#include "netns.h"
#include "reply.h"
#include "talk.h"
#include "weft/codes.h"

enum {
	/* How long ADD waits for an agent to start listening. An upgrade of the agent takes a
	 * second or two. The runtime would wait for minutes, but a clear error after a few seconds
	 * is more useful. */
	REACH_MS = 4000,
	QUEUE_MS = 4000, /* how long to retry while the agent's listen queue is full */
	TOTAL_MS = 30000,
	/* containerd calls STATUS without a timeout, while holding a lock that all other CNI calls
	 * on the node need, so we must answer quickly. But if we give up too soon, the node becomes
	 * NotReady, and Kubernetes eventually evicts its pods. We therefore wait STATUS_HUNG_MS for
	 * an agent that is stopped or asleep, and STATUS_TOTAL_MS for one that is busy. */
	STATUS_HUNG_MS = 60,
	STATUS_TOTAL_MS = 900,
	/* When CRI-O starts, it runs CHECK on one pod after another. A hung agent delays it by this
	 * timeout for every pod, so the timeout is short. */
	CHECK_TOTAL_MS = 2000,
};

static const char versions_json[] = "{\"cniVersion\":\"" CNI_VERSION_NEWEST "\","
				    "\"supportedVersions\":[\"" CNI_VERSIONS("\",\"") "\"]}\n";

/* Prints a short description for anyone who runs the program by hand. */
static int print_about(void)
{
	fprintf(stderr,
		CNI_ABOUT
		" v%s\n"
		"CNI protocol versions supported: %s\n"
		"This program is run by a container runtime. To manage Weft, use weftctl.\n",
		WEFT_VERSION, CNI_VERSIONS(", "));
	return EXIT_SUCCESS;
}

/* The specification says that the reply should repeat the input's cniVersion. Like the reference
 * implementation, we report our newest version instead, which avoids parsing stdin. */
static int run_version(const struct env *env, struct problem *problem)
{
	(void)env;
	(void)problem;
	return reply_write(versions_json, sizeof(versions_json) - 1) ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* Reads stdin to its end. The caller frees the buffer. */
static bool read_config(ProtobufCBinaryData *ret, struct problem *ret_problem)
{
	/* Allocating the maximum is cheap, because untouched pages use no memory. The extra byte
	 * lets us detect input that is too long. */
	uint8_t *data = malloc(WEFT_CONFIG_MAX + 1);
	size_t len;

	if (!data)
		abort();
	len = fread(data, 1, WEFT_CONFIG_MAX + 1, stdin);
	if (!ferror(stdin) && len <= WEFT_CONFIG_MAX) {
		*ret = (ProtobufCBinaryData){ .len = len, .data = data };
		return true;
	}
	if (ferror(stdin))
		reply_set_problem(ret_problem, CNI_IO, "cannot read the configuration on stdin: %s",
				  strerror(errno));
	else
		reply_set_problem(ret_problem, CNI_BAD_CONFIG,
				  "the configuration on stdin is longer than %d bytes",
				  WEFT_CONFIG_MAX);
	free(data);
	return false;
}

/* Describes why the agent did not answer. `code` is the CNI error code to report if the agent is
 * not running or is too slow. */
static void explain_failure(enum talk_end end, const struct talk *talk, int error,
			    enum cni_code code, struct problem *ret)
{
	switch (end) {
	case TALK_ANSWERED:
		return;
	case TALK_UNREACHABLE:
		reply_set_problem(ret, code, "the agent is not running on this node");
		reply_advise(ret,
			     "%.150s cannot be reached (%s): look at this node's weft pod, or at "
			     "'systemctl status weftd'",
			     talk->socket, talk_reason(error));
		return;
	case TALK_HUNG_UP:
		reply_set_problem(ret, code, "the agent on this node hung up without an answer");
		break;
	case TALK_SILENT:
		reply_set_problem(ret, code, "the agent on this node did not answer within %d ms",
				  talk->total_ms);
		break;
	case TALK_GARBLED:
		reply_set_problem(ret, CNI_FAILED, "the agent's answer cannot be read");
		break;
	}
	reply_advise(ret, "look at the log of this node's weft pod, or at 'journalctl -u weftd'");
}

/* Prints the agent's output unchanged. If a failure or an ADD comes without output, we report an
 * error of our own, because the runtime would only say "unexpected end of JSON input". */
static int print_answer(const Weft__Local__Answer *answer, const char *command,
			struct problem *problem)
{
	bool needs_output = answer->exit_code != 0 || strcmp(command, "ADD") == 0;

	if (needs_output && answer->output.len == 0) {
		reply_set_problem(problem, CNI_FAILED,
				  "the agent on this node answered %s without %s", command,
				  answer->exit_code ? "a reason" : "a result");
		if (answer->error)
			reply_advise(problem, "%.300s", answer->error);
		return EXIT_FAILURE;
	}
	if (!reply_write(answer->output.data, answer->output.len))
		/* The runtime has closed our stdout, so we cannot report anything. We need not undo
		 * an ADD, because the runtime follows a failed ADD with a DEL. */
		return EXIT_FAILURE;
	/* Pass on the agent's exit code only if it fits into the 8 bits of an exit status. A code
	 * of 256 would be truncated to 0, and look like success. */
	return answer->exit_code >= 0 && answer->exit_code < 256 ? answer->exit_code : EXIT_FAILURE;
}

/* One request and its answer. */
struct call {
	struct talk talk;
	ProtobufCBinaryData config; /* the configuration from stdin; never freed, as we exit soon */
	bool config_too_long, has_packet_socket;
	int64_t began_ms;
	Weft__Local__Answer *answer;
	enum talk_end end;
	int error;
};

static void ask_agent(struct call *call, const struct env *env, const int *fds, size_t n_fds)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;

	/* Cast const away for protobuf-c's struct. Serialising does not modify the strings. */
	cni.command = (char *)(uintptr_t)env->command;
	cni.container_id = (char *)(uintptr_t)(env->container_id ? env->container_id : "");
	cni.netns = (char *)(uintptr_t)(env->netns ? env->netns : "");
	cni.ifname = (char *)(uintptr_t)(env->ifname ? env->ifname : "");
	cni.args = (char *)(uintptr_t)(env->args ? env->args : "");
	cni.config = call->config;
	cni.config_too_long = call->config_too_long;
	cni.has_packet_socket = call->has_packet_socket;
	cni.began_ms = call->began_ms;
	cni.number = talk_number();
	request.version = WEFT_LOCAL_VERSION;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CNI;
	request.cni = &cni;
	call->end = talk_ask(&call->talk, &request, fds, n_fds, &call->answer, &call->error);
}

static int finish_call(const struct call *call, const struct env *env, struct problem *problem)
{
	if (call->end == TALK_ANSWERED)
		return print_answer(call->answer, env->command, problem);
	explain_failure(call->end, &call->talk, call->error, CNI_TRY_LATER, problem);
	return EXIT_FAILURE;
}

static bool refuse_own_netns(const struct env *env, struct problem *ret_problem)
{
	if (!env->netns || env->netns_override || !netns_is_own(env->netns))
		return false;
	reply_set_problem(
		ret_problem, CNI_BAD_NETNS,
		"plugin's netns and netns from CNI_NETNS should not be the same: '%.200s' is "
		"the node's own",
		env->netns);
	return true;
}

/* Opens the pod's namespace and a route socket inside it. Both stay open until the process
 * exits. */
static bool enter_pod(const struct env *env, int ret_fds[static TALK_FDS_MAX],
		      struct problem *ret_problem)
{
	char why[NETNS_WHY_SIZE];

	if (refuse_own_netns(env, ret_problem))
		return false;
	if (netns_open(env->netns, &ret_fds[0], why) == 0 &&
	    netns_route_socket(ret_fds[0], &ret_fds[1], why) == 0)
		return true;
	return reply_set_problem(ret_problem, CNI_BAD_NETNS, "CNI_NETNS: %s", why);
}

static int run_add(const struct env *env, struct problem *problem)
{
	int fds[TALK_FDS_MAX];
	struct call call = { .talk = { .socket = talk_socket(),
				       .reach_ms = REACH_MS,
				       .queue_ms = QUEUE_MS,
				       .total_ms = TOTAL_MS } };

	if (!enter_pod(env, fds, problem) || !read_config(&call.config, problem))
		return EXIT_FAILURE;
	ask_agent(&call, env, fds, TALK_FDS_MAX);
	return finish_call(&call, env, problem);
}

/* Returns true if no agent is listening, in which case DEL removes the pod's veth itself. A
 * suspended or busy agent does not count as absent: it may be in the middle of working on this pod,
 * and we must not remove the veth from under it. */
static bool is_away(const struct call *call)
{
	return call->end == TALK_UNREACHABLE &&
	       (call->error == ENOENT || call->error == ECONNREFUSED);
}

/*
 * DEL does not open the pod's namespace, which may be gone, and whose path may be empty or reused.
 * The container ID and interface name are enough to find the host veth.
 *
 * If the agent is not running, we remove the host veth ourselves, so that pods can be deleted
 * during an upgrade. The pod's address must still be freed. At startup, an agent first listens and
 * then frees the addresses of pods without a host veth. We therefore retry the request after the
 * removal: either an agent is listening by now and gets the DEL, or it will notice the missing veth
 * later.
 */
static int run_del(const struct env *env, struct problem *problem)
{
	struct call call = {
		.talk = { .socket = talk_socket(), .queue_ms = QUEUE_MS, .total_ms = TOTAL_MS }
	};
	int error;

	if (refuse_own_netns(env, problem))
		return EXIT_FAILURE;
	if (!read_config(&call.config, problem)) {
		if (problem->code != CNI_BAD_CONFIG)
			return EXIT_FAILURE;
		/* The runtime can copy a pod's annotations into the configuration, which may make
		 * it too large. Failing would leave the pod impossible to delete, so we send the
		 * DEL without the configuration. */
		*problem = (struct problem){ 0 };
		call.config_too_long = true;
	}
	ask_agent(&call, env, NULL, 0);
	if (is_away(&call)) {
		error = -host_veth_remove(env->container_id, env->ifname);
		if (error) {
			reply_set_problem(
				problem, CNI_TRY_LATER,
				"the agent is not running on this node, and without it %s "
				"cannot be removed: %s",
				env->ifname, strerror(error));
			return EXIT_FAILURE;
		}
		ask_agent(&call, env, NULL, 0);
		if (is_away(&call))
			return EXIT_SUCCESS;
	}
	return finish_call(&call, env, problem);
}

/* Reports whether the agent can attach pods. Runtimes call this every few seconds, so it must be
 * quick and have no side effects. If the agent is not running, we return CNI error 50 (no new pods)
 * rather than 51 (existing pods are affected too), because the kernel keeps forwarding their
 * traffic. */
static int run_status(const struct env *env, struct problem *problem)
{
	struct talk talk = { .socket = talk_socket(),
			     .queue_ms = STATUS_HUNG_MS,
			     .total_ms = STATUS_TOTAL_MS };
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__StatusAsk ask = WEFT__LOCAL__STATUS_ASK__INIT;
	Weft__Local__Answer *answer = NULL;
	const Weft__Local__Status *status;
	enum talk_end end = TALK_SILENT;
	int fd;

	if (!read_config(&ask.config, problem))
		return EXIT_FAILURE;
	request.version = WEFT_LOCAL_VERSION;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_STATUS;
	request.status = &ask;
	fd = talk_begin(&talk, &request);
	if (fd < 0)
		end = TALK_UNREACHABLE;
	else if (hung_agent(fd, STATUS_HUNG_MS))
		talk.total_ms = STATUS_HUNG_MS;
	else
		end = talk_finish(&talk, fd, &answer);
	/* If we timed out while the agent is still adding or deleting other pods, it is merely
	 * busy. Report success, so that the node does not become NotReady. */
	if (end == TALK_SILENT && talk.total_ms == STATUS_TOTAL_MS &&
	    hung_agent_serves_others(talk.socket))
		return EXIT_SUCCESS;
	if (end != TALK_ANSWERED) {
		explain_failure(end, &talk, fd < 0 ? -fd : 0, CNI_NOT_READY, problem);
		return EXIT_FAILURE;
	}
	if (answer->output.len > 0) /* the agent has rejected the CNI configuration */
		return print_answer(answer, env->command, problem);
	status = answer->status;
	if (status && status->state == AGENT_IS_READY) {
		weft__local__answer__free_unpacked(answer, NULL);
		return EXIT_SUCCESS;
	}
	reply_set_problem(problem, CNI_NOT_READY, "the agent on this node is not ready%s%.50s",
			  status ? ": " : "", status ? agent_state_name(status->state) : "");
	reply_advise(problem, "%.300s", status ? status->detail : answer->error);
	weft__local__answer__free_unpacked(answer, NULL);
	return EXIT_FAILURE;
}

/* Asks the agent to verify a pod's network. CRI-O discards the address of any pod whose CHECK
 * fails, so CHECK must not fail merely because the agent is down, which does not affect running
 * pods. If no agent answers, we report success as long as the pod's host veth is up. */
static int run_check(const struct env *env, struct problem *problem)
{
	struct call call = { .talk = { .socket = talk_socket(), .total_ms = CHECK_TOTAL_MS } };
	/* The host veth is only visible until we enter the pod's namespace, so check it now. */
	bool is_up = host_veth_is_up(env->container_id, env->ifname);
	int fds[TALK_FDS_MAX];

	if (!enter_pod(env, fds, problem) || !read_config(&call.config, problem))
		return EXIT_FAILURE;
	call.has_packet_socket = netns_has_packet_socket();
	ask_agent(&call, env, fds, TALK_FDS_MAX);
	if (call.end == TALK_ANSWERED || call.end == TALK_GARBLED)
		return finish_call(&call, env, problem);
	if (is_up)
		return EXIT_SUCCESS;
	reply_set_problem(problem, CNI_FAILED,
			  "%s of this pod is not attached, or its link is down", env->ifname);
	reply_advise(problem, "recreate the pod; the agent on this node does not answer");
	return EXIT_FAILURE;
}

/* GC removes the pods that are missing from the runtime's list of valid pods, which comes on stdin.
 * Pods created after the list was made are missing from it too. We therefore do not wait for an
 * agent to start, and we send our start time so that the agent can keep any newer pods. */
static int run_gc(const struct env *env, struct problem *problem)
{
	struct call call = {
		.talk = { .socket = talk_socket(), .queue_ms = QUEUE_MS, .total_ms = TOTAL_MS }
	};
	struct timespec now;

	if (clock_gettime(CLOCK_BOOTTIME, &now) < 0)
		abort();
	call.began_ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
	if (!read_config(&call.config, problem))
		return EXIT_FAILURE;
	ask_agent(&call, env, NULL, 0);
	return finish_call(&call, env, problem);
}

static const struct command {
	const char *name;
	unsigned needs;
	/* Returns the exit status. The caller prints the problem if its code is set. */
	int (*run)(const struct env *env, struct problem *problem);
} commands[] = {
	{ "ADD", ENV_CONTAINER_ID | ENV_NETNS | ENV_IFNAME, run_add },
	{ "DEL", ENV_CONTAINER_ID | ENV_IFNAME, run_del },
	{ "CHECK", ENV_CONTAINER_ID | ENV_NETNS | ENV_IFNAME, run_check },
	{ "GC", 0, run_gc },
	{ "STATUS", 0, run_status },
	{ "VERSION", 0, run_version },
};

static int run_command(const struct env *env, struct problem *problem)
{
	if (strcmp(program_invocation_short_name, CNI_LOOPBACK) == 0 &&
	    strcmp(env->command, "VERSION") != 0)
		return loopback_run(env, problem);
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		if (strcmp(commands[i].name, env->command) == 0)
			return env_check(env, commands[i].needs, problem)
				       ? commands[i].run(env, problem)
				       : EXIT_FAILURE;
	reply_set_problem(problem, CNI_BAD_ENVIRONMENT, "unknown CNI_COMMAND: %.100s",
			  env->command);
	return EXIT_FAILURE;
}

/* Opens /dev/null on any closed standard descriptor. If stdout were closed, the next file that we
 * open would become descriptor 1 and receive our output. */
static void fill_standard_fds(void)
{
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
		if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", O_RDWR) != fd)
			abort();
}

int main(void)
{
	struct problem problem = { 0 };
	struct env env;
	int status;

	fill_standard_fds();
	/* A runtime that times out closes our stdout. Writing to it should fail, not kill us. */
	if (signal(SIGPIPE, SIG_IGN) == SIG_ERR)
		abort();
	env_read(&env);
	if (!env.command)
		return print_about();
	status = run_command(&env, &problem);
	if (problem.code != 0 && !reply_problem(&problem))
		return EXIT_FAILURE;
	return status;
}
