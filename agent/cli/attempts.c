/* SPDX-License-Identifier: Apache-2.0 */
/* The agent notices a broken promise when real traffic fails (docs/internals/promises.md). For
 * commands that cannot wait for traffic, this file makes attempts that no application sees. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <resolv.h>
#include <sched.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cni-shim/netns.h"
#include "io/os/sockaddr.h"
#include "io/trace/trace.h"
#include "weft/containers.h"
#include "weft/net.h"

/* It counts as the internet, but is reserved for documentation, so nobody gets our packets. */
#define SOME_SERVER "192.0.2.1"

enum { SMTP_PORT = 25 };

/* ---- sending */

static int connect_udp(const struct flow *flow)
{
	struct endpoint from = endpoint_at(flow->from, 0), to = endpoint_at(flow->to, flow->port);
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct sockaddr_storage address;

	sockaddr_of_endpoint(&from, &address);
	if (flow->from.len > 0)
		(void)bind(fd, (struct sockaddr *)&address, sizeof(address));
	sockaddr_of_endpoint(&to, &address);
	(void)connect(fd, (struct sockaddr *)&address, sizeof(address));
	return fd;
}

static _Noreturn void keep_sending(const struct flow *flow, const char *name, int alive)
{
	uint8_t query[NS_PACKETSZ];
	int len = name ? res_mkquery(ns_o_query, name, ns_c_in, ns_t_a, NULL, 0, NULL, query,
				     sizeof(query))
		       : 0;
	int fd = len > 0 ? connect_udp(flow) : -1;

	do
		(void)(len > 0 ? send(fd, query, (size_t)len, 0) : send_probe(flow, 0, NULL));
	while (poll(&(struct pollfd){ alive, POLLIN }, 1, SEND_PROBE_MS) == 0);
	_exit(EXIT_OK);
}

static const Weft__Local__Pod *find_pod(const Weft__Local__Status *status, const char *address)
{
	for (size_t i = 0; i < status->n_pods; i++)
		if (strcmp(status->pods[i]->ip, address) == 0 ||
		    strcmp(status->pods[i]->ip6, address) == 0)
			return status->pods[i];
	return NULL;
}

static bool enter_pod(const struct call *call, const Weft__Local__Pod *pod)
{
	int found = doctor_find_netns(pod->netns), fd = -1;
	char why[NETNS_WHY_SIZE];
	bool has_entered =
		found >= 0 &&
		netns_open(arena_printf(call->arena, "/proc/self/fd/%d", found), &fd, why) == 0 &&
		setns(fd, CLONE_NEWNET) == 0;

	close(found);
	close(fd);
	return has_entered;
}

int attempts_send(const struct call *call, const Weft__Local__Status *status,
		  const struct flow *flow, const char *name)
{
	const Weft__Local__Pod *pod =
		find_pod(status, text_ip(TEXT_BUF(IP), flow->from.b, flow->from.len));
	int home = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC), alive[2] = { -1, -1 };
	bool has_entered = pod && enter_pod(call, pod);

	/* The namespace lacks the address if the pod is a virtual machine, or if its recorded path
	 * now refers to another namespace. A trial probe tells. */
	if ((!pod || has_entered) &&
	    send_probe(&(struct flow){ flow->from, flow->from }, 0, NULL) != -EADDRNOTAVAIL &&
	    pipe(alive) == 0 && fork() == 0) {
		close(alive[1]);
		keep_sending(flow, name, alive[0]);
	}
	if (has_entered && setns(home, CLONE_NEWNET) < 0)
		die(call, EXIT_FAILED, "cannot return from a pod's network namespace");
	close(home);
	close(alive[0]);
	return alive[1];
}

/* ---- the attempts of containers */

static Weft__Local__FlowAsk flow_ask(const char *from, const char *to, uint8_t protocol,
				     uint16_t port)
{
	Weft__Local__FlowAsk ask = WEFT__LOCAL__FLOW_ASK__INIT;

	ask.from = (char *)(uintptr_t)from; /* protobuf-c only reads them */
	ask.to = (char *)(uintptr_t)to;
	ask.protocol = protocol;
	ask.port = port;
	return ask;
}

static void attempt(const struct call *call, const Weft__Local__Status *status, const char *from,
		    const char *to, const char *name)
{
	struct flow flow = { .protocol = name ? PROTOCOL_UDP : PROTOCOL_TCP,
			     .port = name ? NS_DEFAULTPORT : DISCARD_PORT };
	Weft__Local__FlowAsk ask = flow_ask(from, to, flow.protocol, flow.port);
	int sender = doctor_parse_ip(from, &flow.from) && doctor_parse_ip(to, &flow.to)
			     ? attempts_send(call, status, &flow, name)
			     : -1;

	if (sender >= 0)
		(void)client_try(call, REQUEST(ATTEMPT, .attempt = &ask), CLIENT_TRACE_MS);
	close(sender);
}

/* Asks the host's first server, as weft-dns would. */
static void attempt_outside_name(const struct call *call, const Weft__Local__Status *status)
{
	struct __res_state resolver = { 0 };
	struct sockaddr_in own = { 0 };
	uint32_t server;
	int fd;

	if (res_ninit(&resolver) < 0)
		return;
	server = ntohl(resolver.nsaddr_list[0].sin_addr.s_addr);
	res_nclose(&resolver);
	fd = connect_udp(&(struct flow){ .to = ip_from4(server), .port = NS_DEFAULTPORT });
	(void)getsockname(fd, (struct sockaddr *)&own, &(socklen_t){ sizeof(own) });
	close(fd);
	if (server && own.sin_addr.s_addr)
		attempt(call, status, text_ip4(TEXT_BUF(IP4), ntohl(own.sin_addr.s_addr)),
			text_ip4(TEXT_BUF(IP4), server), "doctor.invalid");
}

/* Returns a container on one of these networks, or on any if that is NULL, but not `except`. */
static const Weft__Local__Container *find_container(const Weft__Local__Status *status,
						    const char *networks, bool is_here,
						    const Weft__Local__Container *except)
{
	for (size_t i = 0; i < status->n_containers; i++) {
		const Weft__Local__Container *one = status->containers[i];
		const char *list = networks ?: one->network;
		char scope[NAME_LEN_MAX + 1];

		if (one == except || one->down ||
		    (find_pod(status, one->address) != NULL) != is_here)
			continue;
		while (access_next_scope(&list, scope))
			if (strcmp(scope, one->network) == 0)
				return one;
	}
	return NULL;
}

static void attempt_container(const struct call *call, const Weft__Local__Status *status,
			      bool is_here)
{
	for (size_t i = 0; i < status->n_containers; i++) {
		const Weft__Local__Container *client = status->containers[i], *server;

		server = find_pod(status, client->address)
				 ? find_container(status, client->network, is_here, client)
				 : NULL;
		if (server)
			return attempt(call, status, client->address, server->address, NULL);
	}
}

/* Any address will do, because the trace ends where the packet leaves Weft. */
static void attempt_route(const struct call *call, const Weft__Local__Status *status,
			  const Weft__Local__Route *route)
{
	const Weft__Local__Container *client = find_container(status, route->scopes, true, NULL);
	struct ip_prefix prefix;

	if (client && strcmp(route->prefix, "default") == 0)
		attempt(call, status, client->address, SOME_SERVER, NULL);
	else if (client &&
		 text_parse_network(route->prefix, prefix.ip.b, &prefix.ip.len, &prefix.len) &&
		 prefix.ip.len == 4)
		attempt(call, status, client->address,
			text_ip4(TEXT_BUF(IP4), ip_to4(&prefix.ip) + (prefix.len < 31)), NULL);
}

void attempts_of_containers(const struct call *call, const Weft__Local__Status *status)
{
	const Weft__Local__Container *client = find_container(status, NULL, true, NULL);

	if (client && status->names) {
		attempt(call, status, client->address, text_ip4(TEXT_BUF(IP4), WEFT_POD_GATEWAY),
			"doctor.weft");
		attempt_outside_name(call, status);
	}
	attempt_container(call, status, true);
	attempt_container(call, status, false);
	for (size_t i = 0; i < status->n_routes; i++)
		attempt_route(call, status, status->routes[i]);
}

/* ---- the attempts of visitors */

const Weft__Local__Trace *attempts_trace(const struct call *call, const char *from, const char *to,
					 uint16_t port, bool answer)
{
	Weft__Local__FlowAsk flow = flow_ask(from, to, PROTOCOL_TCP, port);
	Weft__Local__TraceAsk ask = WEFT__LOCAL__TRACE_ASK__INIT;
	const Weft__Local__Answer *result;

	ask.flow = &flow;
	ask.send = true;
	ask.answer = answer;
	result = client_try(call, REQUEST(TRACE, .trace = &ask), CLIENT_TRACE_MS);
	return result ? result->trace : NULL;
}

/* Returns a single TCP port, or 0. Most providers block their customers' connections to port 25. */
static uint16_t choose_port(const char *list)
{
	for (size_t len; (len = strcspn(list, ",")) > 0; list += len + (list[len] == ',')) {
		unsigned long port = strtoul(list, NULL, 10);

		if (strcspn(list, ",-/") == len && port != SMTP_PORT)
			return (uint16_t)port;
	}
	return 0;
}

const char *attempts_visit(const struct call *call, const Weft__Local__Status *status,
			   const Weft__Local__Publication *publication)
{
	const Weft__Local__Peer *front = NULL, *visitor = NULL;
	uint16_t port = choose_port(publication->ports);
	const Weft__Local__Trace *trace;

	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];

		if (strcmp(peer->name, publication->route->through) == 0)
			front = peer;
		else if (peer->state == LIVENESS_ALIVE &&
			 (!visitor || peer->connection == PEER_CONN_SELF))
			visitor = peer;
	}
	if (!port || !front || !visitor || *publication->why || publication->down ||
	    status->n_waiting > 0)
		return NULL;
	trace = attempts_trace(call, visitor->underlay, front->underlay, port, true);
	if (!trace || trace->verdict == HOP_OK)
		return NULL;
	trace = attempts_trace(call, visitor->underlay, front->underlay, port, false);
	return trace && trace->was_sent
		       ? arena_printf(call->arena,
				      "%s gets no answer from the published port %u of %s",
				      visitor->name, port, front->name)
		       : NULL;
}
