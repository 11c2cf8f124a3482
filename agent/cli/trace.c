/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>

#include "cli/client.h"
#include "cli/json.h"
#include "cli/policy.h"
#include "cli/print.h"

enum { NODE_COLUMNS_MAX = 24 };

static void print_hops(const Weft__Local__Trace *trace)
{
	char head[NODE_COLUMNS_MAX + 16];
	size_t width = 0;

	for (size_t i = 0; i < trace->n_hops; i++)
		if (strlen(trace->hops[i]->node) > width)
			width = strnlen(trace->hops[i]->node, NODE_COLUMNS_MAX);
	for (size_t i = 0; i < trace->n_hops; i++) {
		const Weft__Local__Hop *hop = trace->hops[i];
		size_t len = strlen(hop->node);

		/* Long names of nodes differ at their beginning or their end. */
		if (len > width)
			snprintf(head, sizeof(head), "  %.11s..%.11s", hop->node,
				 hop->node + len - 11);
		else
			snprintf(head, sizeof(head), "  %-*s", (int)width, hop->node);
		snprintf(head + 2 + width, sizeof(head) - 2 - width, "  %-7.7s  ",
			 hop->result == HOP_DROPPED ? "DROPPED" : hop_result_name(hop->result));
		show_wrapped(head, "", "%s", hop->text);
		memset(head, ' ', strlen(head));
		if (*hop->detail)
			show_wrapped(head, "", "%s", hop->detail);
	}
}

static void print_trace(const Weft__Local__Trace *trace)
{
	show_wrapped("", "", "%s to %s, %s: %s", policy_end_name(trace->from),
		     policy_end_name(trace->to), trace->port, trace->summary);
	print_hops(trace);
	for (size_t i = 0; i < trace->n_notes; i++)
		show_wrapped("note: ", "", "%s", trace->notes[i]);
	if (!*trace->next)
		return;
	show_wrapped("", "", "next, on %s:", trace->next_node);
	show_wrapped("  ", " \\", "%s", trace->next);
}

static enum exit_status run_trace(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	const Weft__Local__Trace *trace;
	Weft__Local__Explain flow;
	struct port port;

	if (!policy_read_flow(call, &port, &flow))
		return EXIT_USAGE;
	flow.send = call->send;
	answer = client_ask(call, REQUEST(TRACE, .trace = &flow), CLIENT_TRACE_MS);
	if (!answer)
		return EXIT_FAILED;
	trace = answer->trace;
	if (call->json)
		json_end(json_of(&trace->base));
	else
		print_trace(trace);
	if (trace->verdict == HOP_OK)
		return EXIT_OK;
	return trace->verdict == HOP_DROPPED ? EXIT_REFUSED : EXIT_FAILED;
}

const struct verb verb_trace = {
	.name = "trace",
	.arg = "FROM TO [PORT]",
	.summary = "follow a real packet, and name the rule that drops it",
	.help = "Waits up to 5 s for a packet from FROM to TO, and shows what the kernels of\n"
		"both nodes do with it: links, routes, neighbours and rules, also other\n"
		"programs'. If a firewall drops what Weft needs, it prints the cure. Run it on\n"
		"any node, while FROM tries to connect. It does not follow the answer.\n\n"
		"  FROM, TO  a pod as namespace/name, a container id, what was given to 'weftctl\n"
		"            attach', a node's name, or an address\n"
		"  PORT      80, udp/53, sctp/9, icmp, or the name of a port of TO (any)\n"
		"  --send    for a silent pair, on FROM's node: the node sends one TCP or UDP\n"
		"            packet (udp/9) from its own address. So policies judge the node\n"
		"            and not FROM, and this node's forward rules see nothing\n\n"
		"The exit status is 0 if the packet arrives, 3 if it is dropped, 1 if that is\n"
		"not known. It cannot see iptables-legacy, or connections on the fast path.\n",
	.options = VERB_SEND,
	.run = run_trace,
};
