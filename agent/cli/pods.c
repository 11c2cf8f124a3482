/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>

#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

static bool any_has_ipv6(const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_pods; i++)
		if (*status->pods[i]->ip6)
			return true;
	return *status->range6;
}

enum { RATE_SIZE = 32 };

/* In the largest unit that needs no rounding. */
static const char *word_rate(char text[static RATE_SIZE], uint64_t bits_per_s)
{
	static const char *const units[] = { "", "k", "M", "G", "T", "P" };
	size_t unit = 0;

	if (bits_per_s == 0)
		return "unlimited";
	for (; bits_per_s % 1000 == 0 && unit + 1 < sizeof(units) / sizeof(units[0]); unit++)
		bits_per_s /= 1000;
	snprintf(text, RATE_SIZE, "%ju %sbit/s", (uintmax_t)bits_per_s, units[unit]);
	return text;
}

static void note_limits(struct table *table, const Weft__Local__Pod *pod)
{
	char in[RATE_SIZE], out[RATE_SIZE];

	if (pod->ingress_bits_per_s || pod->egress_bits_per_s)
		table_note(table, "bandwidth: ingress %s, egress %s",
			   word_rate(in, pod->ingress_bits_per_s),
			   word_rate(out, pod->egress_bits_per_s));
}

/* "8080->80/tcp, [fd00::7]:53->53/udp and 3 more" */
static void note_ports(struct table *table, const Weft__Local__Pod *pod)
{
	enum { SHOWN = 3 };
	char text[SHOWN * 80 + 32] = "";
	size_t len = 0;

	for (size_t i = 0; i < pod->n_ports && i < SHOWN; i++) {
		const Weft__Local__HostPort *port = pod->ports[i];
		bool six = strchr(port->host_ip, ':');

		snprintf(text + len, sizeof(text) - len, "%s%s%.39s%s%s%u->%u/%.4s", i ? ", " : "",
			 six ? "[" : "", port->host_ip, six ? "]" : "", *port->host_ip ? ":" : "",
			 port->port, port->pod_port, port->protocol);
		len = strlen(text);
	}
	if (pod->n_ports > SHOWN)
		snprintf(text + len, sizeof(text) - len, " and %zu more", pod->n_ports - SHOWN);
	if (pod->n_ports > 0)
		table_note(table, "hostPorts: %s", text);
}

static void print_pods(const Weft__Local__Status *status)
{
	struct table table = { 0 };
	bool ipv6 = any_has_ipv6(status);
	char age[SHOW_AGE_SIZE];

	if (status->n_pods == 0) {
		show_line("no pods on %s", status->name);
		return;
	}
	table_column(&table, "ADDRESS", 0, TABLE_LEFT);
	if (ipv6)
		table_column(&table, "IPV6", 0, TABLE_LEFT);
	table_column(&table, "INTERFACE", 0, TABLE_LEFT);
	table_column(&table, "HOST END", 0, TABLE_LEFT);
	table_column(&table, "STATE", 0, TABLE_LEFT);
	table_column(&table, "FOR", 0, TABLE_LEFT);
	table_column(&table, "POD", 40, TABLE_LEFT);
	for (size_t i = 0; i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		table_cell(&table, "%s", pod->ip);
		if (ipv6)
			table_cell(&table, "%s%s", *pod->ip6 ? pod->ip6 : "none",
				   *pod->ip6 && !pod->ip6_routed ? " (not routed)" : "");
		table_cell(&table, "%s", pod->ifname);
		table_cell(&table, "%s", pod->host_if);
		table_cell(&table, "%s", pod_status_name(pod->state));
		table_cell(&table, "%s", show_age(age, pod->since_ms));
		table_cell(&table, "%s", *pod->pod ? pod->pod : pod->container_id);
		note_ports(&table, pod);
		note_limits(&table, pod);
	}
	table_end(&table);
}

static void print_pods_json(const Weft__Local__Status *status)
{
	cJSON *json = json_with("node", status->name);

	json_field(json, &status->base, &status->pods);
	json_end(json);
}

static enum exit_status run_pods(const struct call *call)
{
	return client_show_status(call, WITH_PODS, print_pods, print_pods_json);
}

const struct verb verb_pods = {
	.name = "pods",
	.summary = "the pods of this node and their addresses",
	.help = "POD is the pod's name in Kubernetes, or else the container's id. HOST END is\n"
		"the interface on this node that leads to the pod, for tcpdump. -o json has\n"
		"the full ids, and all hostPorts.\n",
	.run = run_pods,
};
