/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl policy`, `policy explain` and `trace`, which list the network policies and show what
 * happens to a connection. In this file, a probe is an empty test packet that is sent so that the
 * trace has something to follow. */
#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <ctype.h>

#include "base/arena.h"
#include "base/array.h"
#include "base/firewall_hint.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "weft/containers.h"
#include "weft/limits.h"

static bool parse_protocol(const char *text, struct port *ret)
{
	static const struct {
		const char *name;
		uint8_t number;
	} protocols[] = { { "TCP", IPPROTO_TCP },
			  { "UDP", IPPROTO_UDP },
			  { "SCTP", IPPROTO_SCTP } };

	for (size_t i = 0; i < ARRAY_SIZE(protocols); i++) {
		if (strcasecmp(text, protocols[i].name) != 0)
			continue;
		ret->protocol = protocols[i].number;
		ret->protocol_name = protocols[i].name;
		return true;
	}
	return false;
}

bool policy_parse_port(const char *text, struct port *ret)
{
	_cleanup_(freep) char *first = xstrdup(text);
	char *second = strchr(first, '/');
	const char *port = first;
	uint64_t number;

	*ret = (struct port){ 0 };
	if (strcasecmp(text, "icmp") == 0) {
		ret->protocol = IPPROTO_ICMP;
		return true;
	}
	if (second) {
		*second++ = '\0';
		if (parse_protocol(first, ret))
			port = second;
		else if (!parse_protocol(second, ret))
			return false;
	}
	if (port[strspn(port, "0123456789-")])
		return text_parse_word(port, ret->name, sizeof(ret->name) - 1, TEXT_SMALL "-", "",
				       NULL) == 0;
	if (text_parse_number(port, 1, UINT16_MAX, &number, NULL) < 0)
		return false;
	ret->number = (uint16_t)number;
	return ret->protocol || parse_protocol("TCP", ret);
}

void policy_end_output(const struct call *call, cJSON *json)
{
	const Weft__Local__Status *status = client_poll_status(call, 0, CLIENT_SHOW_MS).status;
	const Weft__Local__Enforcing *enforcing = status ? status->enforcing : NULL;
	const char *state = enforcing ? policy_state_name(enforcing->state) : "unknown";

	if (json) {
		json_text(json, "enforcement", state);
		json_end(call, json);
		return;
	}
	if (!enforcing)
		return;
	if (enforcing->state == POLICY_IS_HOLDING)
		print_paragraph("note", "older pods keep their former rules; run 'weftctl status'");
	else if (enforcing->state != POLICY_IS_ENFORCING)
		print_paragraph("note", "policies are not enforced here; run 'weftctl status'");
	if (enforcing->stale_ms)
		print_paragraph("note", "the API server has been unreachable for %s",
				print_format_age(TEXT_BUF(AGE), enforcing->stale_ms));
}

/* Formats a packet count in at most six characters, such as "1234k". */
static const char *format_packets(struct arena *arena, uint64_t packets)
{
	static const char *const units[] = { "", "k", "M", "G", "T", "P" };
	size_t unit = 0;

	for (; packets >= 100000; packets /= 1000)
		unit++;
	return arena_printf(arena, "%ju%s", (uintmax_t)packets, units[unit]);
}

static const char *format_rules(struct arena *arena, bool isolates, uint32_t n_rules)
{
	if (isolates && n_rules > 0)
		return arena_printf(arena, "%u rule%s", n_rules, plural(n_rules));
	return isolates ? "closed" : "-";
}

/* Weft's own labels are long, and their prefix says nothing to a Docker user. */
static const char *format_subject(struct arena *arena, const char *selects)
{
	char *rest = arena_strdup(arena, selects), *text = NULL;

	if (!strstr(selects, LABEL_MEMBER) && !strstr(selects, LABEL_NAME))
		return *selects ? selects : "all";
	for (char *term; (term = strsep(&rest, ", "));) {
		bool is_ours = begins_with(term, LABEL_MEMBER) || begins_with(term, LABEL_NAME);

		if (begins_with(term, LABEL_MEMBER) && strstr(selects, LABEL_NAME))
			continue;
		if (is_ours)
			term = strchr(strsep(&term, "="), '/') + 1;
		if (*term)
			text = print_list_add(arena, text, "%s", term);
	}
	return text;
}

static void print_policies(struct arena *arena, const Weft__Local__Policies *all)
{
	struct table table = { arena };
	bool has_namespaces = false;

	if (all->n_policies == 0) {
		show_line("there are no policies, so nothing within a network is refused");
		return;
	}
	for (size_t i = 0; i < all->n_policies; i++)
		has_namespaces |= strcmp(all->policies[i]->ns, DEFAULT_NAMESPACE) != 0;
	for (size_t i = 0; i < all->n_policies; i++) {
		const Weft__Local__Policy *policy = all->policies[i];
		const char *name = has_namespaces
					   ? arena_printf(arena, "%s/%s", policy->ns, policy->name)
					   : policy->name;

		print_table_cell(&table, "POLICY", "%s", name)->width_max = 26;
		print_table_cell(&table, "SELECTS", "%s", format_subject(arena, policy->selects))
			->width_max = 14;
		print_table_cell(&table, "INGRESS", "%s",
				 format_rules(arena, policy->ingress, policy->ingress_rules))
			->width_max = 8;
		print_table_cell(&table, "EGRESS", "%s",
				 format_rules(arena, policy->egress, policy->egress_rules))
			->width_max = 8;
		print_table_cell(&table, ">ALLOWED", "%s",
				 format_packets(arena, policy->allowed_packets));
		/* Refused packets are counted per pod and credited to the NetworkPolicies that
		 * isolate it, so a ClusterNetworkPolicy has no count. We recognise one by its `ns`,
		 * which holds "Admin" or "Baseline"; real namespaces are lower case. */
		print_table_cell(&table, ">REFUSED",
				 isupper((unsigned char)*policy->ns) ? "-" : "%s",
				 format_packets(arena, policy->refused_packets));
		if (isatty(STDOUT_FILENO) && strlen(name) > 26)
			print_table_note(&table, "is %s", name);
	}
	print_table_end(&table);
	for (size_t i = 0; i < all->n_policies; i++)
		if (*all->policies[i]->trouble)
			print_paragraph("warning", "a part of %s/%s allows nothing: %s",
					all->policies[i]->ns, all->policies[i]->name,
					all->policies[i]->trouble);
}

static enum exit_status run_list(const struct call *call)
{
	Weft__Local__Answer *answer =
		client_ask(call, REQUEST(POLICIES, .policies = true), CLIENT_SHOW_MS);

	if (!call->json)
		print_policies(call->arena, answer->policies);
	policy_end_output(call, call->json ? json_of(&answer->policies->base) : NULL);
	return EXIT_OK;
}

static const char list_help[] =
	"Lists the network policies that this node knows. INGRESS and EGRESS show how\n"
	"many rules a policy has for each direction. \"closed\" means that it isolates\n"
	"the selected pods in that direction and allows nothing, and \"-\" means that it\n"
	"does not apply to that direction.\n\n"
	"ALLOWED and REFUSED count packets to and from the pods on this node. TCP replies\n"
	"and packets on the fast path are not checked against policies, so they are not\n"
	"counted. A refused packet is counted for every policy that isolates the pod. The\n"
	"same numbers are available from /metrics.\n";

const struct verb verb_policy = {
	.name = "policy",
	.summary = "list the network policies and their packet counts",
	.help = list_help,
	.run = run_list,
};

const struct verb verb_policy_list = { .name = "policy list", .help = list_help, .run = run_list };

/* ---- `weftctl policy explain`: showing which policies allow or refuse a connection */

static const char *policy_end_name(const Weft__Local__FlowEnd *end)
{
	return *end->name ? end->name : end->address;
}

static void print_end(const char *label, const Weft__Local__FlowEnd *end)
{
	if (end->type == END_POD) {
		print_paragraph(label, "%s %s on %s",
				strstr(end->labels, LABEL_MEMBER) ? "container" : "pod",
				end->address, end->node);
		if (end->labels_known)
			print_paragraph("", "namespace %s, %s%s", end->ns,
					*end->labels ? "labels " : "no labels", end->labels);
		else
			print_paragraph("", "its labels are not known");
	} else if (end->type == END_NODE) {
		print_paragraph(label, "node %s, at %s", end->node, end->address);
	} else {
		print_paragraph(label, "%s, %s", end->address,
				end->type == END_OUTSIDE  ? "outside Weft's range"
				: end->type == END_UNUSED ? "which no pod has"
							  : "whose pod is not known here");
	}
}

static void print_ruling(const char *label, const Weft__Local__Ruling *ruling)
{
	print_paragraph(label, "%s: %s", verdict_name(ruling->verdict), ruling->text);
	for (size_t i = 0; i < ruling->n_details; i++)
		print_paragraph("", "%s", ruling->details[i]);
}

/* Suggests how to allow a connection that was refused because policies isolate the pod `end`. The
 * pod's namespace may come from another node, so it is validated before it goes into a command. */
static void print_next(const Weft__Local__Explanation *all, const char *direction,
		       const Weft__Local__Ruling *ruling, const Weft__Local__FlowEnd *end)
{
	if (ruling->reason != RULING_ISOLATED)
		return;
	if (all->kubernetes)
		show_wrapped("  next       ", "",
			     "to allow it, add an %s rule to a policy that selects the pod: "
			     "'kubectl -n %s edit networkpolicy'",
			     direction, firewall_hint_is_plain(end->ns) ? end->ns : "NAMESPACE");
	else
		show_wrapped("  next       ", "",
			     "to allow it, add an %s rule to your policy file, and run 'weftctl "
			     "policy apply FILE'",
			     direction);
}

static void print_explanation(const Weft__Local__Explanation *all)
{
	show_sentence("%s to %s, %s: %s", policy_end_name(all->from), policy_end_name(all->to),
		      all->port, verdict_name(all->verdict));
	print_end("from", all->from);
	print_end("to", all->to);
	print_ruling("egress", all->egress);
	print_ruling("ingress", all->ingress);
	print_next(all, "egress", all->egress, all->from);
	print_next(all, "ingress", all->ingress, all->to);
}

/* Parses the arguments FROM TO [PORT]. */
static Weft__Local__FlowAsk parse_flow(const struct call *call)
{
	Weft__Local__FlowAsk flow = WEFT__LOCAL__FLOW_ASK__INIT;
	struct port port = { 0 };

	if (call->args[2] && !policy_parse_port(call->args[2], &port))
		die(call, EXIT_USAGE, "expected a port like 80, udp/53, icmp or http, got '%s'",
		    call->args[2]);
	flow.from = call->args[0];
	flow.to = call->args[1];
	flow.protocol = port.protocol;
	flow.port = port.number;
	flow.port_name = arena_strdup(call->arena, port.name);
	return flow;
}

static enum exit_status run_explain(const struct call *call)
{
	Weft__Local__FlowAsk flow = parse_flow(call);
	Weft__Local__ExplainAsk ask = WEFT__LOCAL__EXPLAIN_ASK__INIT;
	const Weft__Local__Explanation *all;

	ask.flow = &flow;
	ask.ask_nodes = true;
	all = client_ask(call, REQUEST(EXPLAIN, .explain = &ask), CLIENT_TRACE_MS)->explanation;
	if (!call->json)
		print_explanation(all);
	policy_end_output(call, call->json ? json_of(&all->base) : NULL);
	if (all->verdict == VERDICT_ALLOWED)
		return EXIT_OK;
	return all->verdict == VERDICT_REFUSED ? EXIT_REFUSED : EXIT_FAILED;
}

const struct verb verb_policy_explain = {
	.name = "policy explain",
	.arg = "FROM TO PORT",
	.summary = "show whether policies allow a connection, and why",
	.help = "Asks the nodes at both ends whether their policies would allow a new connection\n"
		"from FROM to TO, and shows which policy decides. No test packet is sent, and you\n"
		"can run the command on any node.\n\n"
		"  FROM, TO  A pod (as namespace/name), a container's name or id, a network\n"
		"            namespace attached with 'weftctl attach', a node name or an address.\n"
		"            For a Service, give one of its pods.\n"
		"  PORT      For example 80, udp/53, sctp/9, icmp, or one of TO's named ports.\n\n"
		"The exit status is 0 if the connection is allowed and 3 if it is refused. It is\n"
		"1 if the result is unknown because one of the two nodes did not answer.\n",
	.run = run_explain,
};

/* ---- `weftctl trace`: following a packet and its reply through the nodes */

static void print_hops(struct arena *arena, const Weft__Local__Trace *trace)
{
	size_t width = 0;

	for (size_t i = 0; i < trace->n_hops; i++)
		width = MAX(width, strlen(print_format_node(TEXT_BUF(NODE), trace->hops[i]->node)));
	for (size_t i = 0; i < trace->n_hops; i++) {
		const Weft__Local__Hop *hop = trace->hops[i];
		char *head = arena_printf(
			arena, "  %-*s  %-7.7s  ", (int)width,
			print_format_node(TEXT_BUF(NODE), hop->node),
			hop->result == HOP_DROPPED ? "DROPPED" : hop_result_name(hop->result));

		show_wrapped(head, "", "%s", hop->text);
		memset(head, ' ', strlen(head));
		if (*hop->detail)
			show_wrapped(head, "", "%s", hop->detail);
	}
	for (size_t i = 0; i < trace->n_notes; i++)
		show_wrapped("note: ", "", "%s", trace->notes[i]);
}

/* Prints the trace of a packet. `answer` is the trace of its reply, or NULL. `last` equals `answer`
 * if the reply failed, in which case we print the reply's hops too; otherwise it equals `trace`. */
static void print_trace(const struct call *call, const Weft__Local__Trace *trace,
			const Weft__Local__Trace *answer, const Weft__Local__Trace *last,
			bool has_stand_in)
{
	struct arena *arena = call->arena;
	const char *to = policy_end_name(trace->to), *rest = "";

	/* Nobody expects a server at the default port. */
	if (answer && answer->is_reset && last == trace && (call->args[2] || call->watch))
		rest = arena_printf(arena, ", but nothing listens on port %s in %s",
				    strchr(trace->port, '/') + 1, to);
	else if (answer)
		rest = arena_printf(arena, "; the answer: %s", answer->summary);
	show_wrapped("", "", "%s to %s, %s: %s%s", policy_end_name(trace->from), to, trace->port,
		     trace->summary, rest);
	if (last->verdict == HOP_OK && !call->verbose) {
		if (has_stand_in)
			show_line("note: its node has sent in place of the pod; see -v");
		return;
	}
	print_hops(arena, trace);
	if (last == answer) {
		show_line("the answer:");
		print_hops(arena, answer);
	}
	if (!*last->next)
		return;
	show_wrapped("", "", "next, on %s:", last->next_node);
	show_wrapped("  ", " \\", "%s", last->next);
}

/* The packets stop when this process exits. */
static bool send_as_pod(const struct call *call, const Weft__Local__Explanation *ends,
			struct port port)
{
	struct flow flow = { .protocol = port.protocol, .port = port.number };

	return ends->from->type != END_NODE && doctor_parse_ip(ends->from->address, &flow.from) &&
	       doctor_parse_ip(ends->to->address, &flow.to) &&
	       attempts_send(call, client_ask_status(call, WITH_PODS), &flow, NULL) >= 0;
}

/* Arranges for the pod, or failing that its node, to send probes. Returns false if neither can. */
static bool choose_sender(const struct call *call, Weft__Local__TraceAsk *trace, bool *ret_stand_in)
{
	Weft__Local__ExplainAsk ask = WEFT__LOCAL__EXPLAIN_ASK__INIT;
	Weft__Local__FlowAsk *flow = ask.flow = trace->flow;
	const Weft__Local__Explanation *ends =
		client_ask(call, REQUEST(EXPLAIN, .explain = &ask), CLIENT_SHOW_MS)->explanation;
	/* A closed host would not answer another node, and a datagram needs no answer. */
	const char *usual = ends->from->type == END_NODE && ends->to->type == END_NODE ? "udp/9"
										       : "tcp/9";
	struct port port;

	if (!*ends->from->node || !policy_parse_port(call->args[2] ? ends->port : usual, &port) ||
	    port.protocol == IPPROTO_SCTP)
		return false;
	flow->protocol = port.protocol;
	flow->port = port.number;
	if (send_as_pod(call, ends, port))
		return true;
	/* We cannot send from inside the pod, so ask the agent on its node to send the probes. It
	 * cannot send ICMP, because it runs without CAP_NET_RAW. */
	trace->send = port.protocol != IPPROTO_ICMP;
	*ret_stand_in = trace->send && ends->from->type != END_NODE;
	return trace->send;
}

/* Traces the reply, or returns NULL if none is expected. We expect none to our own UDP probes,
 * because few servers answer an empty datagram. */
static const Weft__Local__Trace *trace_answer(const struct call *call, Weft__Local__TraceAsk ask,
					      const Weft__Local__Trace *trace, bool sends)
{
	Weft__Local__FlowAsk flow = *ask.flow;
	struct port port;

	if (trace->verdict != HOP_OK || !policy_parse_port(trace->port, &port) ||
	    (sends && port.protocol == IPPROTO_UDP))
		return NULL;
	flow.from = trace->from->address;
	flow.protocol = port.protocol;
	flow.port = port.number;
	ask.flow = &flow;
	ask.answer = true;
	return client_ask(call, REQUEST(TRACE, .trace = &ask), CLIENT_TRACE_MS)->trace;
}

static enum exit_status run_trace(const struct call *call)
{
	Weft__Local__FlowAsk flow = parse_flow(call);
	Weft__Local__TraceAsk ask = WEFT__LOCAL__TRACE_ASK__INIT;
	const Weft__Local__Trace *trace, *answer, *last;
	bool sends, has_stand_in = false;

	ask.flow = &flow;
	sends = !call->watch && choose_sender(call, &ask, &has_stand_in);
	if (!sends && !call->watch && !call->json)
		show_line("note: Weft cannot send this kind of packet, so it is waiting for real "
			  "traffic");
	last = trace = client_ask(call, REQUEST(TRACE, .trace = &ask), CLIENT_TRACE_MS)->trace;
	answer = trace_answer(call, ask, trace, sends);
	/* If we are tracing real traffic rather than our own probes, the sender may have stopped by
	 * now. A missing reply then proves nothing, and only an observed drop changes the
	 * verdict. */
	if (answer && (sends ? answer->verdict != HOP_OK : answer->verdict == HOP_DROPPED))
		last = answer;
	if (call->json) {
		Weft__Local__Trace whole = *trace;
		cJSON *json;

		whole.verdict = last->verdict;
		json = json_of(&whole.base);
		cJSON_AddItemToObject(json, "answer",
				      answer ? json_of(&answer->base) : cJSON_CreateNull());
		json_end(call, json);
	} else {
		print_trace(call, trace, answer, last, has_stand_in);
	}
	if (last->verdict == HOP_OK)
		return EXIT_OK;
	return last->verdict == HOP_DROPPED ? EXIT_REFUSED : EXIT_FAILED;
}

const struct verb verb_trace = {
	.name = "trace",
	.arg = "FROM TO [PORT]",
	.summary = "follow a packet and find the rule that drops it",
	.help = "Sends empty packets from FROM to TO, and shows the interfaces, routes and\n"
		"firewall rules that they and their replies pass through on both nodes. This\n"
		"includes the rules of other programs, except those of iptables-legacy. If a\n"
		"firewall drops traffic that Weft needs, the trace prints a command to fix it.\n\n"
		"If you run it as root on FROM's node, the packets are sent from inside FROM.\n"
		"Otherwise FROM's node sends them from its own address.\n\n"
		"  FROM, TO  A pod (as namespace/name), a container's name or id, a network\n"
		"            namespace attached with 'weftctl attach', a node name or an address.\n"
		"  PORT      For example 80, udp/53, sctp/9, icmp, or one of TO's named ports.\n"
		"            The default is tcp/9, or udp/9 between two nodes.\n\n"
		"The exit status is 0 if the packet and its reply arrive, 3 if either is dropped,\n"
		"and 1 if the outcome is unknown. For UDP, no reply is required.\n\n"
		"Options:\n"
		"  --watch  Send nothing. Instead, wait up to 5 seconds for FROM to open a\n"
		"           connection, and trace that. Without PORT, any port matches.\n"
		"  -v       Show the steps even if the packet arrives.\n",
	.options = { "watch", "verbose" },
	.run = run_trace,
};
