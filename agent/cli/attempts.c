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
#include "base/vec.h"
#include "cli/cli.h"
#include "cni-shim/netns.h"
#include "io/os/sockaddr.h"
#include "io/trace/trace.h"
#include "weft/containers.h"
#include "weft/net.h"

/* It counts as the internet, but is reserved for documentation, so nobody gets our packets. */
#define SOME_SERVER "192.0.2.1"

enum { SMTP_PORT = 25, HTTPS_PORT = 443 };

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

struct trial {
	const struct call *call;
	const Weft__Local__Status *status;
	struct doctor_report *report;
};

static void add_finding(struct doctor_report *report, struct finding finding)
{
	finding.check = "promises";
	*VEC_PUSH(report->findings, report->n_findings, report->cap_findings) = finding;
}

static bool is_known(const Weft__Local__Status *status, uint32_t code)
{
	for (size_t i = 0; i < status->n_faults; i++)
		if (status->faults[i]->code == code)
			return true;
	return false;
}

static void attempt(const struct trial *t, const char *from, const char *to, uint16_t port,
		    const char *name)
{
	struct flow flow = { .protocol = name ? PROTOCOL_UDP : PROTOCOL_TCP, .port = port };
	Weft__Local__FlowAsk ask = flow_ask(from, to, flow.protocol, flow.port);
	int sender = doctor_parse_ip(from, &flow.from) && doctor_parse_ip(to, &flow.to)
			     ? attempts_send(t->call, t->status, &flow, name)
			     : -1;
	const Weft__Local__Answer *answer =
		sender < 0
			? NULL
			: client_try(t->call, REQUEST(ATTEMPT, .attempt = &ask), CLIENT_TRACE_MS);
	const Weft__Local__Fault *fault = answer ? answer->broken : NULL;

	close(sender);
	if (!fault || is_known(t->status, fault->code))
		return;
	if (answer->may_be_meant)
		add_finding(t->report,
			    (struct finding){ FINDING_NOTE,
					      .fact = arena_printf(t->call->arena, "on %s, %s",
								   fault->node, fault->why),
					      .advice = arena_printf(t->call->arena,
								     "unless that is intended, %s",
								     fault->next) });
	else
		add_finding(t->report,
			    (struct finding){ FINDING_FAULT,
					      .fact = arena_printf(t->call->arena, "%s: %s",
								   fault->what, fault->why),
					      .effect = fault->effect, .advice = fault->next });
}

/* Asks the host's first server, as weft-dns would. */
static void attempt_outside_name(const struct trial *t)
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
		attempt(t, text_ip4(TEXT_BUF(IP4), ntohl(own.sin_addr.s_addr)),
			text_ip4(TEXT_BUF(IP4), server), NS_DEFAULTPORT, "doctor.invalid");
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

static void attempt_container(const struct trial *t, bool is_here)
{
	const Weft__Local__Status *status = t->status;

	for (size_t i = 0; i < status->n_containers; i++) {
		const Weft__Local__Container *client = status->containers[i], *server;

		server = find_pod(status, client->address)
				 ? find_container(status, client->network, is_here, client)
				 : NULL;
		if (server)
			return attempt(t, client->address, server->address, DISCARD_PORT, NULL);
	}
}

/* No host needs to be there, because the trace ends where the packet leaves Weft. */
static void attempt_route(const struct trial *t, const Weft__Local__Route *route)
{
	const Weft__Local__Container *client = find_container(t->status, route->scopes, true, NULL);
	struct ip_prefix prefix;

	if (client && strcmp(route->prefix, "default") == 0)
		attempt(t, client->address, SOME_SERVER, HTTPS_PORT, NULL);
	else if (client &&
		 text_parse_network(route->prefix, prefix.ip.b, &prefix.ip.len, &prefix.len) &&
		 prefix.ip.len == 4)
		attempt(t, client->address,
			text_ip4(TEXT_BUF(IP4), ip_to4(&prefix.ip) + (prefix.len < 31)),
			DISCARD_PORT, NULL);
}

void attempts_of_containers(const struct call *call, const Weft__Local__Status *status,
			    struct doctor_report *report)
{
	const Weft__Local__Container *client = find_container(status, NULL, true, NULL);
	struct trial t = { call, status, report };

	if (client && status->names) {
		attempt(&t, client->address, text_ip4(TEXT_BUF(IP4), WEFT_POD_GATEWAY),
			NS_DEFAULTPORT, "doctor.weft");
		attempt_outside_name(&t);
	}
	attempt_container(&t, true);
	attempt_container(&t, false);
	for (size_t i = 0; i < status->n_routes; i++)
		attempt_route(&t, status->routes[i]);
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

/* Returns false if it has added a note. It is never a fault, because the port may be only for some
 * visitors, and the node's own provider may block it. */
static bool visit_port(const struct trial *t, const Weft__Local__Peer *visitor,
		       const Weft__Local__Peer *front, uint16_t port)
{
	const Weft__Local__Trace *trace =
		attempts_trace(t->call, visitor->underlay, front->underlay, port, true);
	const char *how = "gets no answer from", *advice = "open it in the provider's firewall";
	struct arena *arena = t->call->arena;

	if (!trace || (trace->verdict == HOP_OK && !trace->is_reset))
		return true;
	if (trace->is_reset) {
		how = "is refused by";
		advice = "start the container's server";
	} else {
		trace = attempts_trace(t->call, visitor->underlay, front->underlay, port, false);
		if (!trace || !trace->was_sent)
			return true;
		if (trace->verdict == HOP_DROPPED && !begins_with(trace->summary, "lost"))
			advice = arena_printf(arena, "run 'weftctl trace %s %s %u'",
					      visitor->underlay, front->underlay, port);
	}
	add_finding(t->report,
		    (struct finding){
			    FINDING_NOTE,
			    .fact = arena_printf(arena, "%s %s the published port %u of %s",
						 visitor->name, how, port, front->name),
			    .advice = arena_printf(arena, "unless it is only for some visitors, %s",
						   advice) });
	return false;
}

void attempts_visit(const struct call *call, const Weft__Local__Status *status,
		    const Weft__Local__Publication *publication, struct doctor_report *report)
{
	const Weft__Local__Peer *front = NULL, *visitor = NULL;
	const char *list = publication->ports;

	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];

		if (strcmp(peer->name, publication->route->through) == 0)
			front = peer;
		else if (peer->state == LIVENESS_SELF ||
			 (peer->state == LIVENESS_ALIVE && !visitor))
			visitor = peer;
	}
	if (!front || !visitor || *publication->why || publication->down || status->n_waiting > 0)
		return;
	/* Only single TCP ports. Most providers block their customers' connections to port 25. */
	for (size_t len; (len = strcspn(list, ",")) > 0; list += len + (list[len] == ',')) {
		uint16_t port = (uint16_t)strtoul(list, NULL, 10);

		if (strcspn(list, ",-/") == len && port != SMTP_PORT &&
		    !visit_port(&(struct trial){ call, status, report }, visitor, front, port))
			return;
	}
}
