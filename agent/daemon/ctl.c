/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves local clients on three listeners: weft.sock for weftctl and the CNI program, kube.sock for
 * weft-kube, and HTTP for health checks, metrics and the status web page. Most requests are passed
 * to the core. The client then waits in a table until the core answers or the client disconnects.
 *
 * weft-kube keeps a request open, and the agent replies with the next call to make.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <grp.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <sodium.h>

#include "base/ratelimit.h"
#include "base/arena.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/ledger/ledger.h"
#include "io/netlink/netlink.h"
#include "io/ruleset/ruleset.h"
#include "weft/paths.h"
#include "wire/ctl/ctl.h"

/* Reading the policy counters from the kernel is expensive, and anyone who can reach /metrics could
 * keep the agent busy with it. HTTP requests therefore reuse the last values for this long. */
enum { METRICS_FRESH_MS = 500 };

/* The sockets for local clients. */
enum listener_type { LISTENER_ROOT, LISTENER_KUBE, LISTENER_HTTP, LISTENER_COUNT };

struct agent_listener {
	struct agent *agent;
	enum listener_type type;
	bool open; /* `server` is initialised */
	struct local_server server;
	struct instant count_at;     /* until this time, HTTP clients get cached policy counters */
	struct ratelimit page_limit; /* rate limit for the web page's JSON documents */
};

struct agent_ctl {
	struct agent_listener listeners[LISTENER_COUNT];
	size_t n_clients, cap_clients;
	struct agent_client **clients; /* the clients that are waiting for the core's answer */
	uint32_t kube_waiter;          /* the client id of weft-kube's open request, or 0 */
	struct agent_call {
		struct bytes framed; /* our copy of the encoded call, or empty if there is none */
		struct instant until;
	} calls[2]; /* the pending calls: [0] for the Lease, [1] for the ledger */
};

/* ---- the table of waiting clients */

static size_t client_index(const struct agent *agent, uint32_t id)
{
	size_t i = 0;

	while (i < agent->ctl->n_clients && agent->ctl->clients[i]->id != id)
		i++;
	return i;
}

static void keep_client(struct agent *agent, const struct agent_client *client)
{
	struct agent_ctl *ctl = agent->ctl;

	*VEC_PUSH(ctl->clients, ctl->n_clients, ctl->cap_clients) =
		xmemdup(client, sizeof(*client));
}

static void drop_client(struct agent *agent, size_t i)
{
	free(agent->ctl->clients[i]);
	VEC_REMOVE(agent->ctl->clients, agent->ctl->n_clients, i);
}

void agent_ctl_free(struct agent *agent)
{
	struct agent_ctl *ctl = agent->ctl;

	if (!ctl)
		return;
	for (size_t i = 0; i < ctl->n_clients; i++)
		free(ctl->clients[i]);
	free(ctl->clients);
	bytes_free(ctl->calls[0].framed);
	bytes_free(ctl->calls[1].framed);
}

/* ---- mapping client ids to listeners */

/* Each server numbers its own clients, but the core needs an id that is unique across servers. */
static uint32_t number_of(const struct agent_listener *listener, uint32_t id)
{
	return id * LISTENER_COUNT + listener->type;
}

static struct agent_listener *listener_of(struct agent *agent, uint32_t number)
{
	return &agent->ctl->listeners[number % LISTENER_COUNT];
}

struct agent_caller agent_ctl_caller(struct agent *agent, uint32_t client)
{
	return (struct agent_caller){ &listener_of(agent, client)->server,
				      client / LISTENER_COUNT };
}

static void send_reply(struct agent *agent, uint32_t number, struct bytes answer)
{
	local_server_answer(&listener_of(agent, number)->server, number / LISTENER_COUNT, answer);
}

/* ---- requests to the API server, which weft-kube sends for us */

/* Passes a pending call to weft-kube. Calls that have timed out in the core are dropped, because a
 * late write could assign the Lease to a node that no longer wants it. */
static void hand_out_call(struct agent *agent)
{
	for (size_t i = 0; i < 2 && agent->ctl->kube_waiter; i++) {
		struct agent_call *call = &agent->ctl->calls[i];

		if (call->framed.len > 0 && !instant_reached(loop_now(), call->until)) {
			send_reply(agent, agent->ctl->kube_waiter, call->framed);
			agent->ctl->kube_waiter = 0;
		}
		bytes_free(call->framed);
		*call = (struct agent_call){ 0 };
	}
}

void agent_ctl_call(struct agent *agent, const struct store_call *call)
{
	bool of_lease = call->type == CALL_READ_LEASE || call->type == CALL_WRITE_LEASE;
	struct agent_call *kept = &agent->ctl->calls[!of_lease];
	SCOPED_ARENA(arena);

	bytes_free(kept->framed);
	kept->framed = local_call_encode(call, &arena);
	kept->framed.data = xmemdup(kept->framed.data, kept->framed.len);
	kept->until = instant_add_ms(loop_now(), CALL_TIMEOUT_MS);
	hand_out_call(agent);
}

/* ---- the web page */

/*
 * Serves the web page on the HTTP listener. Each response is built on demand, and nothing is
 * cached. Any local user can send requests, so they are rejected before they could take up much
 * memory, much of the loop's time, or the connections that the kubelet's probes need.
 */

enum {
	SLOW_READERS_MAX = 4,
	DOCUMENT_MS = 25, /* allows 40 JSON requests a second; an open page makes one or two */
	DOCUMENTS_BURST = 40,
};

static bool admit_document(struct agent_listener *listener)
{
	return ratelimit_admit(&listener->page_limit, rate_every_ms(DOCUMENT_MS, DOCUMENTS_BURST),
			       loop_now());
}

/* Decodes a request for the web page and applies the limits. `id` is the client's number in its
 * server. The result may be a rejection, such as PAGE_BUSY. */
static struct page_request agent_page_admit(struct agent_listener *listener, uint32_t id,
					    struct bytes head)
{
	struct page_request request =
		page_http_decode(head, local_server_is_loopback(&listener->server, id), page_files);

	if (request.asked == PAGE_NOTHING || page_http_is_refused(request.asked))
		return request;
	if (local_server_answering(&listener->server) >= SLOW_READERS_MAX ||
	    (request.asked != PAGE_FILE && !admit_document(listener)))
		request.asked = PAGE_BUSY;
	return request;
}

/* Builds the HTTP response to a request from the web page. `what` is the core's answer, which
 * supplies the data for every JSON document except PAGE_EVENTS. */
static struct bytes agent_page_answer(struct agent *agent, const struct agent_client *client,
				      const struct answer *what, struct arena *arena)
{
	struct page_request request = client->page;
	const char *json = "";

	if (what->code != ANSWER_OK)
		request.asked = PAGE_BUSY;
	else if (request.asked == PAGE_STATUS)
		json = page_json_status(what->overview, arena);
	else if (request.asked == PAGE_NODES)
		json = page_json_nodes(what->overview, request.outline, arena);
	else if (request.asked == PAGE_CONTAINERS)
		json = page_json_containers(what->overview, arena);
	else if (request.asked == PAGE_ACCESS)
		json = page_json_access(what->overview, arena);
	else if (request.asked == PAGE_FLOWS)
		json = page_json_flows(what->message->query, arena);
	else if (request.asked == PAGE_EVENTS)
		json = page_json_events(agent->log->event_ring, loop_wall_offset_ms(), arena);
	return page_http_encode(&request, bytes_of(json), client->http_body, arena);
}

/* ---- decoding the clients' requests and passing them to the core */

static struct bytes http_answer(struct agent *agent, const struct agent_client *client,
				const struct answer *what, struct arena *arena)
{
	bool good = what->code == ANSWER_OK;
	const char *text = !good ? what->text
			   : client->http == HTTP_METRICS
				   ? agent_metrics_text(agent, what->metrics, arena)
				   : "ok";

	if (client->page.asked != PAGE_NOTHING)
		return agent_page_answer(agent, client, what, arena);
	return http_encode(client->http, good, text, client->http_body, arena);
}

static void answer_client(struct agent *agent, const struct agent_client *client,
			  const struct answer *what)
{
	bool http = listener_of(agent, client->id)->type == LISTENER_HTTP;
	struct arena arena;

	agent_metrics_count(agent, client, what->code == ANSWER_OK);
	arena_init(&arena, ARENA_UNLIMITED); /* The size of our own answer needs no limit. */
	send_reply(agent, client->id,
		   http ? http_answer(agent, client, what, &arena)
			: local_answer_encode(&client->request, what, &arena));
	arena_done(&arena);
	if (what->type == ANSWER_WITH_MESSAGE && what->message->query && !http)
		/* Return freed memory to the system: collecting the answers of 1,000 nodes leaves a
		 * megabyte of unused heap. */
		malloc_trim(0);
}

static bool range_fits_host(struct agent *agent, const struct agent_client *client)
{
	struct answer no = { .code = ANSWER_FAILED, .details = "choose a smaller range" };
	struct err overlap = { 0 };

	if (agent->config.allow_overlap ||
	    host_range_check(dataplane_route_socket(agent->kernel), client->request.request.range,
			     &overlap) == 0)
		return true;
	snprintf(no.text, sizeof(no.text), "%.*s", TEXT_LEN_MAX, overlap.text);
	answer_client(agent, client, &no);
	return false;
}

/* Makes the checks that the core cannot make, because it does no I/O. In particular, the client
 * must still be connected, and must have sent the file descriptors needed to attach a pod. */
static bool may_be_served(struct agent *agent, const struct agent_client *client)
{
	struct answer no = {
		.code = ANSWER_BAD_ENV,
		.text = "the request came without the pod's network namespace and its route socket",
		.details = "use the same version of the CNI program and the agent",
	};
	struct agent_caller caller = agent_ctl_caller(agent, client->id);
	int fds[LOCAL_FDS_MAX];
	size_t n;

	/* Carry out a CNI DEL even if the container runtime has hung up. The runtime may never
	 * retry, which would leave the pod's interface and address in use. */
	if (client->request.request.type == REQUEST_DEL)
		return true;
	if (!local_server_fds(caller.server, caller.id, fds, &n)) {
		/* The client has hung up. An empty reply frees its slot in the server. */
		send_reply(agent, client->id, (struct bytes){ 0 });
		return false;
	}
	if (client->request.request.type == REQUEST_RANGE)
		return range_fits_host(agent, client);
	/* Attaching a pod needs two descriptors: its network namespace, and a netlink route socket
	 * inside it. Reject a request without them here, before the core allocates an address for a
	 * pod that cannot be attached. */
	if (client->request.request.type != REQUEST_ADD ||
	    (n == LOCAL_FDS_MAX && netlink_is_route(fds[1])))
		return true;
	answer_client(agent, client, &no);
	return false;
}

/* Reads the policy counters into the arena. If this returns NULL, the core uses the previous
 * values. */
static const struct filter_counts *read_counts(struct agent *agent, struct agent_listener *listener,
					       struct arena *arena)
{
	_cleanup_(freep) struct ruleset_policy_counter *counters = NULL;
	struct filter_counts counts = { 0 };
	struct filter_count *items;

	if (agent->config.gossip_only ||
	    (listener->type == LISTENER_HTTP && !instant_reached(loop_now(), listener->count_at)))
		return NULL;
	listener->count_at = instant_add_ms(loop_now(), METRICS_FRESH_MS);
	if (ruleset_policy_counters(dataplane_ruleset(agent->kernel), &counters, &counts.n, NULL) <
	    0)
		return NULL;
	counts.items = items = arena_array(arena, counts.n, sizeof(*items));
	for (size_t i = 0; i < counts.n; i++)
		items[i] = (struct filter_count){ counters[i].refused, counters[i].id,
						  counters[i].packets };
	return arena_memdup(arena, &counts, sizeof(counts));
}

/* Does the I/O that some requests need before the core can answer them. */
static void prepare_request(struct agent *agent, struct request *request, struct arena *arena)
{
	switch (request->type) {
	case REQUEST_ADD:
		request->pod.wall_s = (uint64_t)time(NULL);
		break;
	case REQUEST_STATUS:
		agent_dataplane_refresh(agent);
		break;
	case REQUEST_K8S:
		request->k8s = agent_k8s_settings(agent, request->k8s, arena);
		break;
	case REQUEST_COMMAND:
		if (request->command->op == COMMAND_TOKEN) {
			struct command *made = arena_memdup(arena, request->command, sizeof(*made));

			made->token.terms = agent_join_terms(agent);
			request->command = made;
		}
		break;
	case REQUEST_ROTATE:
		randombytes_buf(request->random, sizeof(request->random));
		break;
	case REQUEST_POLICIES:
	case REQUEST_METRICS:
		request->counts = read_counts(agent, listener_of(agent, request->client), arena);
		break;
	default:
		break;
	}
}

static void ask_core(struct agent *agent, struct agent_client *client)
{
	struct request *request = &client->request.request;
	SCOPED_ARENA(arena);

	client->asked_ns = uv_hrtime();
	if (!may_be_served(agent, client))
		return;
	request->client = client->id;
	keep_client(agent, client);
	prepare_request(agent, request, &arena);
	agent_event(agent, &(struct event){ .type = EVENT_REQUEST, .request = request });
}

static enum local_socket socket_role(const struct agent_listener *listener)
{
	if (listener->type == LISTENER_KUBE)
		return listener->agent->config.etcd ? LOCAL_SOCKET_ETCD : LOCAL_SOCKET_KUBE;
	return listener->agent->config.k8s ? LOCAL_SOCKET_ROOT_IN_KUBE : LOCAL_SOCKET_ROOT;
}

/* `answer` is the reply that the decoder has prepared for LOCAL_CALLED. */
static void serve_client(struct agent *agent, struct agent_client *client, struct bytes answer)
{
	struct local_request *asked = &client->request;
	const struct options *o = agent->options;

	switch (asked->type) {
	case LOCAL_FOR_CORE:
		if (asked->request.type == REQUEST_STATUS && asked->request.status.with_peers)
			asked->start =
				(struct status_start){ .n_arguments = o->n_arguments,
						       .n_variables = o->n_variables,
						       .arguments = o->arguments,
						       .variables = o->variables,
						       .origins = o->origins,
						       .join_terms = agent_join_terms(agent) };
		if (!agent->awaits_range)
			agent_secret_received(agent, asked->secret);
		ask_core(agent, client);
		break;
	case LOCAL_RELOAD:
		keep_client(agent, client);
		agent_reload(agent, agent_ctl_answer, client->id);
		break;
	case LOCAL_WAIT:
		if (agent->ctl->kube_waiter)
			send_reply(agent, agent->ctl->kube_waiter, (struct bytes){ 0 });
		agent->ctl->kube_waiter = client->id;
		hand_out_call(agent);
		break;
	case LOCAL_CALLED:
		send_reply(agent, client->id, answer);
		agent_event(agent,
			    &(struct event){ .type = EVENT_CALLED, .called = asked->called });
		break;
	}
}

static void on_asked(void *arg, uint32_t id, struct bytes question)
{
	struct agent_listener *listener = arg;
	struct agent *agent = listener->agent;
	struct agent_client *client = xcalloc(1, sizeof(*client));
	struct bytes answer = { 0 };
	struct err err = { 0 };
	struct arena arena;

	client->id = number_of(listener, id);
	arena_init(&arena, listener->server.request_max * LOCAL_DECODED_FACTOR);
	if (local_request_decode(socket_role(listener), question, &arena, &client->request, &answer,
				 &err) < 0) {
		/* The decoder has prepared a reply, so the core is not involved. It does that both
		 * for invalid requests, which set `err`, and for those that it can answer by
		 * itself. */
		if (err.code)
			log_limited(agent->log, LOG_OUTSIDER, LOG_PEER,
				    "local client: %s -> rejected", err.text);
		send_reply(agent, client->id, answer);
	} else {
		serve_client(agent, client, answer);
	}
	arena_done(&arena);
	free(client);
}

static struct request request_for_page(struct agent *agent, const struct page_request *page)
{
	struct query_request flows = {
		.topic = QUERY_OF_FLOWS,
		.scope = core_snapshot(agent->core)->config.flows ? QUERY_ALL : QUERY_HERE,
		.offset = page->first_row,
	};
	struct overview_request overview = {
		.first_row = page->first_row,
		.n_rows = page->asked == PAGE_NODES ? OVERVIEW_ROWS : 1,
		.workloads_max = page->asked == PAGE_CONTAINERS ? OVERVIEW_WORKLOADS : 0,
	};

	if (page->asked == PAGE_FLOWS)
		return (struct request){ REQUEST_QUERY, .query = flows };
	return (struct request){ REQUEST_OVERVIEW, .overview = overview };
}

/* Finds what an HTTP client needs from the core. Returns false if the daemon answers by itself. */
static bool find_http_request(struct agent *agent, const struct agent_client *client,
			      struct request *ret)
{
	switch (client->page.asked) {
	case PAGE_NOTHING:
		if (client->http != HTTP_READYZ && client->http != HTTP_METRICS)
			return false;
		ret->type = client->http == HTTP_READYZ ? REQUEST_READY : REQUEST_METRICS;
		return true;
	case PAGE_STATUS:
	case PAGE_NODES:
	case PAGE_ACCESS:
	case PAGE_FLOWS:
	case PAGE_CONTAINERS:
		*ret = request_for_page(agent, &client->page);
		return true;
	case PAGE_FILE:
	case PAGE_EVENTS:
	case PAGE_FOREIGN:
	case PAGE_BAD_QUERY:
	case PAGE_BUSY:
		break;
	}
	return false;
}

static void on_http_asked(void *arg, uint32_t id, struct bytes head)
{
	struct agent_listener *listener = arg;
	struct agent_client client = { .id = number_of(listener, id) };

	client.http = http_decode(head, &client.http_body);
	if (client.http == HTTP_UNKNOWN || client.http == HTTP_METRICS)
		client.page = agent_page_admit(listener, id, head);
	if (client.page.asked != PAGE_NOTHING)
		client.http = HTTP_UNKNOWN;
	if (find_http_request(listener->agent, &client, &client.request.request))
		ask_core(listener->agent, &client);
	else
		answer_client(listener->agent, &client, &(struct answer){ .code = ANSWER_OK });
}

static void on_gone(void *arg, uint32_t id)
{
	struct agent_listener *listener = arg;
	uint32_t number = number_of(listener, id);
	size_t i = client_index(listener->agent, number);

	if (number == listener->agent->ctl->kube_waiter)
		listener->agent->ctl->kube_waiter = 0;
	if (i == listener->agent->ctl->n_clients)
		return;
	agent_metrics_count(listener->agent, listener->agent->ctl->clients[i], false);
	drop_client(listener->agent, i);
	agent_event(listener->agent,
		    &(struct event){ .type = EVENT_REQUEST_GONE, .client = number });
}

static void on_refused(void *arg, const char *why)
{
	struct agent_listener *listener = arg;

	log_limited(listener->agent->log, LOG_OUTSIDER, LOG_PEER,
		    "local client: %s -> connection closed", why);
}

static const struct local_owner asked_framed = {
	.asked = on_asked,
	.gone = on_gone,
	.refused = on_refused,
};
static const struct local_owner asked_over_http = {
	.asked = on_http_asked,
	.gone = on_gone,
	.refused = on_refused,
};

/* ---- sending the core's answers to the waiting clients */

static void answer_check(struct agent *agent, const struct agent_client *client,
			 const struct attach_pod *pod)
{
	struct answer answer = { .code = ANSWER_OK };
	struct err err = { 0 };

	if (agent_dataplane_check_pod(agent, agent_ctl_caller(agent, client->id), &client->request,
				      pod, &err) < 0) {
		answer = (struct answer){ .code = ANSWER_FAILED,
					  .details = "run 'weftctl doctor', or recreate the pod" };
		snprintf(answer.text, sizeof(answer.text), "%.*s", TEXT_LEN_MAX, err.text);
	}
	answer_client(agent, client, &answer);
}

void agent_ctl_answer(struct agent *agent, const struct answer *what)
{
	size_t i = client_index(agent, what->client);

	if (what->client == AGENT_OWN_CLIENT && what->type == ANSWER_WITH_MESSAGE)
		agent_systemd_verdict(agent, what->message->status);
	if (what->client == AGENT_LEAVE_CLIENT)
		agent->leave.state = what->code == ANSWER_OK ? LEAVE_DONE : LEAVE_UNASKED;
	if (i == agent->ctl->n_clients)
		return; /* the client is gone */
	if (what->type == ANSWER_WITH_CHECK)
		answer_check(agent, agent->ctl->clients[i], what->check);
	else
		answer_client(agent, agent->ctl->clients[i], what);
	drop_client(agent, i);
}

/* ---- opening and closing the listeners */

static int open_listener(struct agent *agent, enum listener_type type,
			 const struct local_address *place, struct err *err)
{
	struct agent_listener *listener = &agent->ctl->listeners[type];
	bool http = type == LISTENER_HTTP;
	int result;

	*listener = (struct agent_listener){ .agent = agent, .type = type };
	result = local_server_open(&listener->server, &agent->loop, place,
				   http ? HTTP_HEAD_MAX : LOCAL_REQUEST_MAX,
				   http ? &asked_over_http : &asked_framed, listener, err);
	listener->open = result == 0;
	return result;
}

static int open_socket(struct agent *agent, enum listener_type type, const char *name,
		       uint32_t group, struct err *err)
{
	char path[FILES_PATH_MAX + FILES_NAME_MAX];
	struct local_address place = { .path = path,
				       .group = group,
				       .foreign_group = agent->config.etcd };

	snprintf(path, sizeof(path), "%s/%s", agent->claim.run.path, name);
	return open_listener(agent, type, &place, err);
}

static int open_etcd_socket(struct agent *agent, struct err *err)
{
	uint32_t gid = agent->options->kube_group;
	const struct group *group = gid ? NULL : getgrnam("weft-etcd");
	int result;

	if (!gid && !group)
		return err_refuse(
			err, ENOENT,
			"--store needs the user and group weft-etcd: run 'systemd-sysusers'");
	result = directory_allow_entry(&agent->claim.run, err);
	if (result < 0)
		return result;
	return open_socket(agent, LISTENER_KUBE, WEFT_ETCD_SOCKET_NAME, group ? group->gr_gid : gid,
			   err);
}

int agent_ctl_open_http(struct agent *agent, struct err *err)
{
	struct local_address place = { .http = agent->options->metrics };

	if (agent->ctl->listeners[LISTENER_HTTP].open || !place.http.ip_len)
		return 0;
	return open_listener(agent, LISTENER_HTTP, &place, err);
}

int agent_ctl_open(struct agent *agent, struct err *err)
{
	const struct options *options = agent->options;
	int result;

	agent->ctl = arena_alloc(&agent->parts, sizeof(*agent->ctl));
	result = open_socket(agent, LISTENER_ROOT, "weft.sock", 0, err);
	if (result == 0 && agent->config.k8s && options->kube_group)
		result = directory_allow_entry(&agent->claim.run, err);
	if (result == 0 && agent->config.k8s)
		result = open_socket(agent, LISTENER_KUBE, "kube.sock", options->kube_group, err);
	if (result == 0 && agent->config.etcd)
		result = open_etcd_socket(agent, err);
	return result;
}

void agent_ctl_close_listeners(struct agent *agent)
{
	for (int i = 0; i < LISTENER_COUNT; i++)
		if (agent->ctl->listeners[i].open)
			local_server_close_listener(&agent->ctl->listeners[i].server);
}

void agent_ctl_done(struct agent *agent)
{
	for (int i = 0; agent->ctl && i < LISTENER_COUNT; i++)
		if (agent->ctl->listeners[i].open)
			local_server_done(&agent->ctl->listeners[i].server);
}
