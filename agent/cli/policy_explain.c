/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>

#include "base/firewall_hint.h"
#include "cli/client.h"
#include "cli/json.h"
#include "cli/policy.h"
#include "cli/print.h"

const char *policy_end_name(const Weft__Local__FlowEnd *end)
{
	return *end->name ? end->name : end->address;
}

static void print_end(const char *label, const Weft__Local__FlowEnd *end)
{
	if (end->type == END_POD) {
		show_paragraph(label, "pod %s on %s", end->address, end->node);
		if (end->labels_known)
			show_paragraph("", "namespace %s, %s%s", end->ns,
				       *end->labels ? "labels " : "no labels", end->labels);
		else
			show_paragraph("", "its labels are not known");
	} else if (end->type == END_NODE) {
		show_paragraph(label, "node %s, at %s", end->node, end->address);
	} else {
		show_paragraph(label, "%s, %s", end->address,
			       end->type == END_OUTSIDE  ? "outside Weft's range"
			       : end->type == END_UNUSED ? "which no pod has"
							 : "whose pod is not known here");
	}
}

static void print_ruling(const char *label, const Weft__Local__Ruling *ruling)
{
	show_paragraph(label, "%s: %s", verdict_name(ruling->verdict), ruling->text);
	for (size_t i = 0; i < ruling->n_details; i++)
		show_paragraph("", "%s", ruling->details[i]);
}

/* `end`: the pod that this ruling is about. Its node has chosen the name of its namespace. */
static void print_next(const Weft__Local__Explanation *all, const char *direction,
		       const Weft__Local__Ruling *ruling, const Weft__Local__FlowEnd *end)
{
	if (ruling->reason != RULING_ISOLATED)
		return;
	if (all->kubernetes)
		show_wrapped("  next       ", "",
			     "to allow it, add an %s rule to a policy that selects the pod: "
			     "'kubectl -n %s edit networkpolicy'",
			     direction, cure_is_plain(end->ns) ? end->ns : "NAMESPACE");
	else
		show_wrapped("  next       ", "",
			     "to allow it, add an %s rule to your file of policies, and run "
			     "'weftctl policy load FILE' on %s and the other nodes. "
			     "The file replaces all policies",
			     direction, end->node);
}

static void print_explanation(const Weft__Local__Explanation *all)
{
	show_line("%s to %s, %s: %s", policy_end_name(all->from), policy_end_name(all->to),
		  all->port, verdict_name(all->verdict));
	print_end("from", all->from);
	print_end("to", all->to);
	print_ruling("egress", all->egress);
	print_ruling("ingress", all->ingress);
	print_next(all, "egress", all->egress, all->from);
	print_next(all, "ingress", all->ingress, all->to);
}

bool policy_read_flow(const struct call *call, struct port *port, Weft__Local__Explain *ret)
{
	*port = (struct port){ 0 };
	if (call->args[2] && !policy_parse_port(call->args[2], port)) {
		fprintf(stderr,
			"weftctl: expected a port like 80, udp/53, icmp or http, got '%s'\n",
			call->args[2]);
		return false;
	}
	weft__local__explain__init(ret);
	ret->from = call->args[0];
	ret->to = call->args[1];
	ret->protocol = port->protocol;
	ret->port = port->number;
	ret->port_name = port->name;
	return true;
}

static enum exit_status run_explain(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	Weft__Local__Explain explain;
	const Weft__Local__Explanation *all;
	struct port port;

	if (!policy_read_flow(call, &port, &explain))
		return EXIT_USAGE;
	answer = client_ask(call, REQUEST(EXPLAIN, .explain = &explain), CLIENT_SHOW_MS);
	if (!answer)
		return EXIT_FAILED;
	all = answer->explanation;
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
	.summary = "may FROM connect to TO, and which policy says so",
	.help = "Judges a new connection by the policies and labels that this node knows. It\n"
		"sends no packet, and both ends may be on other nodes.\n\n"
		"  FROM, TO  a pod as namespace/name, a container id, what was given to 'weftctl\n"
		"            attach', a node's name, or an address. For a Service, name its pod\n"
		"  PORT      80, udp/53, sctp/9, icmp, or the name of a port of TO\n\n"
		"The exit status is 0 for allowed and 3 for refused. It is 1 for unknown: this\n"
		"node has not heard of the pod at one end.\n",
	.run = run_explain,
};
