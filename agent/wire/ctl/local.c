/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes requests from the programs on this node, such as the CNI plugin, weftctl and weft-kube,
 * for the core. It then encodes the core's answer in the form that the requesting program expects.
 */
#include "wire/ctl/ctl.h"

#include <assert.h>
#include <errno.h>

#include "base/array.h"
#include "base/text.h"
#include "proto/local.pb-c.h"
#include "weft/net.h"
#include "wire/ctl/private.h"
#include "wire/disk/disk.h"
#include "wire/peer/pb.h"
#include "wire/peer/peer.h"
#include "wire/util/protobuf.h"

enum {
	LENGTH_LEN = 4,
	KUBE_NODES_MAX = 256, /* the maximum number of Nodes in one message from weft-kube */
};

static const struct protobuf_count counts[] = {
	{ &weft__local__kube__descriptor, 4, KUBE_NODES_MAX },
	{ &weft__local__kube__descriptor, 9, QUESTIONS_MAX },
	{ &weft__local__kube__descriptor, 11, LOCAL_LISTS_MAX },
	{ &weft__local__object_list__descriptor, 5, LOCAL_LIST_OBJECTS_MAX },
	{ &weft__local__load__descriptor, 1, POLICIES_MAX },
};

/* The local programs are trusted, but limits are still needed, because the CNI plugin forwards text
 * that a pod's owner controls. */
static const struct protobuf_limits limits = {
	.n_counts = ARRAY_SIZE(counts),
	.counts = counts,
	.nesting = 4,
	.string_len = LOCAL_STRING_MAX,
	.controls = true,
	.unknown = 64,
};

/* ---- encoding the answers to local programs */

static struct bytes frame_answer(Weft__Local__Answer *answer, struct arena *arena)
{
	struct writer w;
	uint8_t *framed;
	size_t len;

	answer->version = LOCAL_VERSION;
	len = weft__local__answer__get_packed_size(answer);
	framed = protobuf_encode_alloc(arena, LENGTH_LEN + len, 1);
	w = writer_to(framed, LENGTH_LEN);

	assert(len <= WEFT_ANSWER_MAX);
	writer_be32(&w, (uint32_t)len);
	weft__local__answer__pack(answer, framed + LENGTH_LEN);
	return (struct bytes){ framed, LENGTH_LEN + len };
}

static struct bytes answer_output(const char *json, int exit_code, struct arena *arena)
{
	Weft__Local__Answer to = WEFT__LOCAL__ANSWER__INIT;
	char *line = arena_printf(arena, "%s\n", json);

	assert(line);
	to.exit_code = exit_code;
	to.output = protobuf_borrow_bytes(line, strlen(line));
	return frame_answer(&to, arena);
}

static struct bytes refuse_cni(const struct local_request *request, unsigned code, const char *text,
			       const char *details, struct arena *arena)
{
	char *message = arena_strdup(arena, text), *advice = arena_strdup(arena, details);

	assert(message && advice);
	if (request->request.type == REQUEST_DEL) {
		cni_reword_not_found(message);
		cni_reword_not_found(advice);
	}
	return answer_output(cni_error_encode(request->cni_version, code, message, advice, arena),
			     1, arena);
}

/* Encodes a successful answer that has no output other than an optional warning. */
static struct bytes answer_done(const char *warning, struct arena *arena)
{
	Weft__Local__Answer to = WEFT__LOCAL__ANSWER__INIT;

	to.error = arena_strdup(arena, warning);
	return frame_answer(&to, arena);
}

static struct bytes answer_result(const struct local_request *request,
				  const struct added_pod *added, struct arena *arena)
{
	struct cni_result result = {
		.version = request->cni_version,
		.host_if = added->host_if,
		.pod_if = request->request.pod.ifname,
		.netns = request->request.pod.netns,
		.host_mac = added->host_mac,
		.pod_mac = added->pod_mac,
		.ip = added->ip,
		.ip6 = added->ip6,
		.ipv6_first = added->ipv6_first,
		.gateway = WEFT_POD_GATEWAY,
		.mtu = added->mtu,
		.range = added->range,
		.range6 = added->range6,
		.dns = request->dns,
	};
	const struct ip *server = &added->name_server;

	if (!*request->dns && server->len)
		result.dns = arena_printf(arena, "{\"nameservers\":[\"%s\"]}",
					  text_ip(TEXT_BUF(IP), server->b, server->len));
	return answer_output(cni_result_encode(&result, arena), 0, arena);
}

/* Returns a copy of the core's status report with the agent's command-line arguments and variables
 * added, since the core does not know them. */
static Weft__Local__Status *status_with_start(const Weft__Local__Status *of_core,
					      const struct status_start *start, struct arena *arena)
{
	Weft__Local__Status *status = protobuf_encode_alloc(arena, 1, sizeof(*status));

	*status = *of_core;
	status->n_arguments = start->n_arguments;
	status->arguments = protobuf_borrow_strings(start->arguments);
	status->n_origins = status->n_variables = start->n_variables;
	status->variables = protobuf_borrow_strings(start->variables);
	status->origins = protobuf_borrow_strings(start->origins);
	status->join_terms = protobuf_borrow_bytes(&start->join_terms, sizeof(start->join_terms));
	return status;
}

static struct bytes answer_pod(const struct local_request *request, const struct added_pod *added,
			       struct arena *arena)
{
	Weft__Local__Answer to = WEFT__LOCAL__ANSWER__INIT;
	Weft__Local__Pod pod = WEFT__LOCAL__POD__INIT;
	char ip6[TEXT_IP_MAX];
	const struct pod_request *asked = &request->request.pod;

	to.pod = &pod;
	pod.container_id = protobuf_borrow_string(asked->container_id);
	pod.ifname = protobuf_borrow_string(asked->ifname);
	pod.netns = protobuf_borrow_string(asked->netns);
	pod.pod = protobuf_borrow_string(asked->pod);
	pod.ip = protobuf_borrow_string(added->ip ? text_ip4(TEXT_BUF(IP4), added->ip) : "");
	if (added->ip6.len)
		pod.ip6 = protobuf_borrow_string(text_ip(ip6, added->ip6.b, added->ip6.len));
	pod.host_if = protobuf_borrow_string(added->host_if);
	pod.mac = protobuf_borrow_string(text_mac(TEXT_BUF(MAC), added->pod_mac.b));
	pod.ip6_routed = added->ip6.len > 0;
	pod.mtu = added->mtu;
	pod.state = POD_IS_UP;
	return frame_answer(&to, arena);
}

struct bytes local_call_encode(const struct store_call *call, struct arena *arena)
{
	Weft__Local__Answer to = WEFT__LOCAL__ANSWER__INIT;

	to.call = local_kube_encode_call(call, arena);
	return frame_answer(&to, arena);
}

static struct bytes answer_error(const struct local_request *request, const struct answer *answer,
				 struct arena *arena)
{
	const struct pod_request *pod = &request->request.pod;
	Weft__Local__Answer to = WEFT__LOCAL__ANSWER__INIT;
	const char *advice = answer->details;

	/* The core's advice is meant for container runtimes. If the request came from `weftctl
	 * attach`, suggest a weftctl command instead. */
	if (answer->code == ANSWER_DUPLICATE && !request->from_runtime)
		advice = arena_printf(
			arena, "'weftctl detach %s --ifname %s' removes it, --ifname adds another",
			pod->container_id, pod->ifname);
	assert(advice);
	if (request->from_runtime)
		return refuse_cni(request, answer->code, answer->text, advice, arena);
	to.exit_code = 1;
	to.error = arena_printf(arena, "%s%s%s", answer->text, *advice ? "; " : "", advice);
	to.run_on = protobuf_borrow_string(answer->run_on ? answer->run_on : "");
	to.fault = answer->code == ANSWER_IO ? FAULT_DISK : answer->cause;
	to.try_later = answer->code == ANSWER_TRY_LATER;
	to.again = answer->code == ANSWER_AGAIN;
	return frame_answer(&to, arena);
}

struct bytes local_answer_encode(const struct local_request *request, const struct answer *answer,
				 struct arena *arena)
{
	Weft__Local__Answer to = WEFT__LOCAL__ANSWER__INIT;
	struct bytes file;

	if (answer->code != ANSWER_OK)
		return answer_error(request, answer, arena);
	switch (answer->type) {
	case ANSWER_WITH_NOTHING:
		return answer_done(answer->text, arena);
	case ANSWER_WITH_MESSAGE:
		to = *answer->message;
		if (to.status)
			to.status = status_with_start(to.status, &request->start, arena);
		break;
	case ANSWER_WITH_POD:
		return request->from_runtime ? answer_result(request, &answer->pod, arena)
					     : answer_pod(request, &answer->pod, arena);
	case ANSWER_WITH_LEDGER:
		file = packed_ledger_encode(answer->ledger, arena);
		to.output = protobuf_borrow_bytes(file.data, file.len);
		break;
	case ANSWER_WITH_CHECK:
	case ANSWER_WITH_METRICS:
	case ANSWER_WITH_OVERVIEW:
		assert(false && "the daemon consumes these answers");
	}
	return frame_answer(&to, arena);
}

/* ---- decoding the requests of local programs */

/* The state used while decoding one request. */
struct decoding {
	enum local_socket listener;
	struct local_request *ret;
	struct arena *arena; /* storage for the decoded request and any answer */
	struct bytes *ret_answer;
	struct err *err;
	struct err why; /* the reason that a decoder gives, for the message to the client */
};

/* Rejects the request with a plain-text error for weftctl or a helper. Container runtimes need a
 * JSON error instead, which refuse_cni() builds. */
static int reject(struct decoding *d, const char *text, const char *details)
{
	Weft__Local__Answer to = WEFT__LOCAL__ANSWER__INIT;

	to.exit_code = 1;
	to.error = arena_printf(d->arena, "%s%s%s", text, *details ? "; " : "", details);
	assert(to.error);
	*d->ret_answer = frame_answer(&to, d->arena);
	return err_refuse(d->err, EINVAL, "%s", to.error);
}

/* Hands a request that has been validated to the core. Any strings in it must be in d->arena. */
static int pass_on(struct decoding *d, struct request request)
{
	d->ret->request = request;
	return 0;
}

static int decode_cni(struct decoding *d, const Weft__Local__Cni *cni)
{
	struct cni_problem problem = { 0 };

	if (!local_cni_decode(cni, d->listener == LOCAL_SOCKET_ROOT, d->arena, d->ret, &problem)) {
		if (cni->plain)
			return reject(d, problem.text, problem.details);
		*d->ret_answer =
			refuse_cni(d->ret, problem.code, problem.text, problem.details, d->arena);
		return err_refuse(d->err, EINVAL, "%s%s%s", problem.text,
				  *problem.details ? "; " : "", problem.details);
	}
	if (d->ret->request.type != REQUEST_DEL || d->ret->request.pod.container_id[0])
		return 0;
	*d->ret_answer = answer_done("", d->arena);
	return -EALREADY;
}

static int decode_status(struct decoding *d, const Weft__Local__StatusAsk *from)
{
	struct bytes json = { from->config.data, from->config.len };
	struct cni_problem problem = { 0 };
	struct cni_config config;
	struct status_request status = { .by_operator = from->by_operator,
					 .with_peers = from->peers,
					 .with_blocks = from->blocks,
					 .with_pods = from->pods,
					 .with_holders = from->holders,
					 .with_containers = from->containers,
					 .with_objects = from->objects,
					 .all_pods = from->all_pods,
					 .first_block = from->first_block,
					 .address = from->address };

	if (from->address6.len == 16) {
		memcpy(status.address6.b, from->address6.data, 16);
		status.address6.len = 16;
	}
	if (json.len == 0 || cni_config_decode(json, CNI_STATUS, "", d->arena, &config, &problem))
		return pass_on(d, (struct request){ REQUEST_STATUS, .status = status });
	strcpy(d->ret->cni_version, config.version);
	*d->ret_answer = refuse_cni(d->ret, problem.code, problem.text, problem.details, d->arena);
	return err_refuse(d->err, EINVAL, "%s", problem.text);
}

static int decode_range(struct decoding *d, const char *text)
{
	struct prefix range = { 0 };

	if (text_parse_prefix(text, &range.ip, &range.len, &d->why) < 0)
		return reject(d, "this is not a range", d->why.text);
	return pass_on(d, (struct request){ REQUEST_RANGE, .range = range });
}

static bool decode_secret(struct decoding *d, const ProtobufCBinaryData *from)
{
	if (from->len > WEFT_SECRET_FILE_MAX)
		return err_refuse(&d->why, EINVAL, "Kube.secret is too long"), false;
	if (from->len > 0)
		d->ret->secret =
			(struct bytes){ memcpy(protobuf_encode_alloc(d->arena, from->len, 1),
					       from->data, from->len),
					from->len };
	return true;
}

static int decode_kube(struct decoding *d, const Weft__Local__Request *from)
{
	struct k8s_news *news = protobuf_encode_alloc(d->arena, 1, sizeof(*news));
	bool good = true;

	if (from->what_case == WEFT__LOCAL__REQUEST__WHAT_WAIT) {
		d->ret->type = LOCAL_WAIT;
	} else if (from->what_case == WEFT__LOCAL__REQUEST__WHAT_CALLED) {
		*d->ret_answer = answer_done("", d->arena);
		d->ret->type = LOCAL_CALLED;
		d->ret->called = protobuf_encode_alloc(d->arena, 1, sizeof(*d->ret->called));
		good = local_kube_decode_called(from->called, d->arena, d->ret->called, &d->why);
	} else if (from->what_case == WEFT__LOCAL__REQUEST__WHAT_KUBE) {
		d->ret->request = (struct request){ REQUEST_K8S, .k8s = news };
		if (d->listener == LOCAL_SOCKET_ETCD)
			*news = (struct k8s_news){ .takes_calls = true };
		else
			good = local_kube_decode_update(from->kube, d->arena, news, &d->why) &&
			       decode_secret(d, &from->kube->secret);
	} else {
		return reject(d, "this socket serves weft-kube only", "use weft.sock as root");
	}
	if (good)
		return 0;
	return reject(d, "the update from weft-kube cannot be read", d->why.text);
}

/* Whether weftctl may send this command ready-made. An operator's other commands have requests of
 * their own, which the agent checks before it builds the command. */
static bool command_is_from_weftctl(enum command_op op)
{
	switch (op) {
	case COMMAND_RECLAIM:
	case COMMAND_ROLE:
	case COMMAND_TOKEN:
	case COMMAND_REVOKE:
	case COMMAND_ACCESS:
		return true;
	case COMMAND_UNKNOWN:
	case COMMAND_ATTACH:
	case COMMAND_ACQUIRE:
	case COMMAND_RELEASE:
	case COMMAND_LEAVE:
	case COMMAND_EXPIRE:
	case COMMAND_LEADER:
	case COMMAND_PREFIX:
	case COMMAND_RANGE:
	case COMMAND_SET:
	case COMMAND_POLICIES:
	case COMMAND_MOVE:
		break;
	}
	return false;
}

static int decode_command(struct decoding *d, enum request_type type, ProtobufCBinaryData from)
{
	struct command *command = protobuf_encode_alloc(d->arena, 1, sizeof(*command));

	if (!pb_decode(&command_table, (struct bytes){ from.data, from.len }, d->arena, command,
		       &d->why))
		return reject(d, "the command cannot be read", d->why.text);
	if (type == REQUEST_AGREE ? command->op == COMMAND_ACCESS
				  : command_is_from_weftctl(command->op))
		return pass_on(d, (struct request){ type, .command = command });
	return reject(d, "this agent does not know the command",
		      "agent and client should have the same version");
}

static int decode_load(struct decoding *d, const Weft__Local__Load *from)
{
	struct load_request *load = protobuf_encode_alloc(d->arena, 1, sizeof(*load));

	if (!local_kube_decode_load(from, d->arena, load, &d->why))
		return reject(d, d->why.text, "nothing was changed");
	return pass_on(d, (struct request){ REQUEST_LOAD, .load = load });
}

static int decode_restore(struct decoding *d, const Weft__Local__Restore *from)
{
	struct feed *saved = protobuf_encode_alloc(d->arena, 1, sizeof(*saved));

	d->arena->limit = ARENA_UNLIMITED;
	if (!packed_ledger_decode(pb_bytes_of(&from->file), d->arena, saved))
		return reject(d, "the file is damaged", "nothing was changed");
	return pass_on(d, (struct request){ REQUEST_RESTORE, .restore = { saved, from->force } });
}

/* Copies a node name. If we cut an overlong name at the maximum length, the result could be the
 * name of a real node. We keep one more byte, so that it is still too long to match any. */
static const char *copy_name(const char *name, struct arena *arena)
{
	size_t len = strnlen(name, NAME_LEN_MAX + 1);

	return memcpy(protobuf_encode_alloc(arena, len + 1, 1), name, len);
}

static int decode_leader(struct decoding *d, const Weft__Local__LeaderChange *from)
{
	struct leader_request leader = { copy_name(from->successor, d->arena), from->force };

	return pass_on(d, (struct request){ REQUEST_LEADER, .leader = leader });
}

static int decode_leave(struct decoding *d, const Weft__Local__Leave *from)
{
	if (!from->confirmed)
		return reject(d, "leaving was not confirmed",
			      "it permanently releases this node's addresses");
	return pass_on(d, (struct request){ REQUEST_LEAVE });
}

/* Returns NULL, or what is wrong with the flow. */
static const char *decode_flow(const Weft__Local__FlowAsk *from, struct arena *arena,
			       struct flow_request *ret)
{
	if (!from || !text_is_name(from->from, POD_NAME_MAX) ||
	    !text_is_name(from->to, POD_NAME_MAX))
		return "each end must be one word: a pod, a node or an address";
	if (from->protocol > UINT8_MAX || from->port > UINT16_MAX ||
	    (*from->port_name && !text_is_name(from->port_name, PORT_NAME_MAX)))
		return "the port is not valid";
	*ret = (struct flow_request){
		.from = arena_strdup(arena, from->from),
		.to = arena_strdup(arena, from->to),
		.protocol = (uint8_t)from->protocol,
		.port = (uint16_t)from->port,
		.port_name = arena_strdup(arena, from->port_name),
	};
	assert(ret->from && ret->to && ret->port_name);
	return NULL;
}

static int decode_explain(struct decoding *d, const Weft__Local__ExplainAsk *from)
{
	struct explain_request explain = { .any_pod = from->any_pod, .ask_nodes = from->ask_nodes };
	const char *why_not = decode_flow(from->flow, d->arena, &explain.flow);

	if (why_not)
		return reject(d, why_not, "run 'weftctl help policy explain'");
	return pass_on(d, (struct request){ REQUEST_EXPLAIN, .explain = explain });
}

static int decode_trace(struct decoding *d, const Weft__Local__TraceAsk *from)
{
	struct trace_request trace = { .send = from->send, .answer = from->answer };
	const char *why_not = decode_flow(from->flow, d->arena, &trace.flow);

	if (why_not)
		return reject(d, why_not, "run 'weftctl help trace'");
	return pass_on(d, (struct request){ REQUEST_TRACE, .trace = trace });
}

static int decode_attempt(struct decoding *d, const Weft__Local__FlowAsk *from)
{
	struct request request = { REQUEST_ATTEMPT };
	const char *why_not = decode_flow(from, d->arena, &request.trace.flow);

	return why_not ? reject(d, why_not, "") : pass_on(d, request);
}

SAME_NUMBER(QUERY_OF_STATE, WEFT__LOCAL__QUERY_ASK__TOPIC__STATE);
SAME_NUMBER(QUERY_OF_EVENTS, WEFT__LOCAL__QUERY_ASK__TOPIC__EVENTS);
SAME_NUMBER(QUERY_OF_CLIENTS, WEFT__LOCAL__QUERY_ASK__TOPIC__CLIENTS);
SAME_NUMBER(QUERY_OF_FLOWS, WEFT__LOCAL__QUERY_ASK__TOPIC__FLOWS);

static bool is_topic(enum query_topic topic)
{
	switch (topic) {
	case QUERY_OF_STATE:
	case QUERY_OF_EVENTS:
	case QUERY_OF_CLIENTS:
	case QUERY_OF_FLOWS:
		return true;
	}
	return false;
}

static int decode_query(struct decoding *d, const Weft__Local__QueryAsk *from)
{
	struct query_request query = { .topic = (enum query_topic)from->topic,
				       .scope = from->here ? QUERY_HERE : QUERY_ALL,
				       .offset = from->offset };
	char *node = protobuf_encode_alloc(d->arena, NAME_LEN_MAX + 1, 1);

	if (!is_topic(query.topic))
		return reject(d, "this agent does not know the topic", "run 'weftctl help'");
	if (*from->measure &&
	    !protobuf_decode_text(from->measure, "the name", node, NAME_LEN_MAX, &d->why))
		return reject(d, d->why.text, "run 'weftctl help'");
	query.measure = *node ? node : NULL;
	return pass_on(d, (struct request){ REQUEST_QUERY, .query = query });
}

static int decode_from_root(struct decoding *d, const Weft__Local__Request *from)
{
	switch (from->what_case) {
	case WEFT__LOCAL__REQUEST__WHAT_CNI:
		return decode_cni(d, from->cni);
	case WEFT__LOCAL__REQUEST__WHAT_SET:
		return pass_on(d, (struct request){ REQUEST_SET, .set = { from->set->setting,
									  from->set->value } });
	case WEFT__LOCAL__REQUEST__WHAT_SAVE:
		return pass_on(d, (struct request){ REQUEST_SAVE });
	case WEFT__LOCAL__REQUEST__WHAT_RESTORE:
		return decode_restore(d, from->restore);
	case WEFT__LOCAL__REQUEST__WHAT_RANGE:
		return decode_range(d, from->range);
	case WEFT__LOCAL__REQUEST__WHAT_STATUS:
		return decode_status(d, from->status);
	case WEFT__LOCAL__REQUEST__WHAT_POLICIES:
		return pass_on(d, (struct request){ REQUEST_POLICIES });
	case WEFT__LOCAL__REQUEST__WHAT_RELOAD:
		d->ret->type = LOCAL_RELOAD;
		return 0;
	case WEFT__LOCAL__REQUEST__WHAT_ROTATE_KEY:
		return pass_on(d, (struct request){ REQUEST_ROTATE });
	case WEFT__LOCAL__REQUEST__WHAT_EXPLAIN:
		return decode_explain(d, from->explain);
	case WEFT__LOCAL__REQUEST__WHAT_TRACE:
		return decode_trace(d, from->trace);
	case WEFT__LOCAL__REQUEST__WHAT_ATTEMPT:
		return decode_attempt(d, from->attempt);
	case WEFT__LOCAL__REQUEST__WHAT_QUERY:
		return decode_query(d, from->query);
	case WEFT__LOCAL__REQUEST__WHAT_COMMAND:
		return decode_command(d, REQUEST_COMMAND, from->command);
	case WEFT__LOCAL__REQUEST__WHAT_AGREE:
		return decode_command(d, REQUEST_AGREE, from->agree);
	case WEFT__LOCAL__REQUEST__WHAT_LEADER:
		return decode_leader(d, from->leader);
	case WEFT__LOCAL__REQUEST__WHAT_LOAD:
		return decode_load(d, from->load);
	case WEFT__LOCAL__REQUEST__WHAT_LEAVE:
		return decode_leave(d, from->leave);
	default: /* The request is empty, or its type was added in a later release. */
		return reject(d, "this agent does not know the request",
			      "agent and client should have the same version");
	}
}

/* Each socket has its own list of the requests that it accepts. */
static int decode_what(struct decoding *d, const Weft__Local__Request *from)
{
	switch (d->listener) {
	case LOCAL_SOCKET_ROOT:
	case LOCAL_SOCKET_ROOT_IN_KUBE:
		return decode_from_root(d, from);
	case LOCAL_SOCKET_KUBE:
	case LOCAL_SOCKET_ETCD:
		break;
	}
	return decode_kube(d, from);
}

int local_request_decode(enum local_socket listener, struct bytes frame, struct arena *arena,
			 struct local_request *ret, struct bytes *ret_answer, struct err *err)
{
	struct decoding d = { .listener = listener,
			      .ret = ret,
			      .arena = arena,
			      .ret_answer = ret_answer,
			      .err = err };
	const Weft__Local__Request *from = NULL;
	struct arena unpacked;
	int result;

	memset(ret, 0, sizeof(*ret));
	*err = (struct err){ 0 };
	arena_init(&unpacked, 2UL * LOCAL_REQUEST_MAX);
	if (frame.len > LOCAL_REQUEST_MAX)
		err_refuse(&d.why, EMSGSIZE, "it has %zu bytes, at most %d are allowed", frame.len,
			   LOCAL_REQUEST_MAX);
	else
		from = protobuf_unpack(&weft__local__request__descriptor, &limits, frame, &unpacked,
				       &d.why);
	if (from)
		result = decode_what(&d, from);
	else
		result = reject(&d, "the request cannot be read", d.why.text);
	arena_done(&unpacked);
	return result;
}
