/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/policy.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

static bool parse_protocol(const char *text, struct port *ret)
{
	static const struct {
		const char *name;
		uint8_t number;
	} protocols[] = { { "TCP", IPPROTO_TCP },
			  { "UDP", IPPROTO_UDP },
			  { "SCTP", IPPROTO_SCTP } };

	for (size_t i = 0; i < sizeof(protocols) / sizeof(protocols[0]); i++) {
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
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = client_ask_status(call, 0);
	const Weft__Local__Enforcing *enforcing = answer ? answer->status->enforcing : NULL;
	const char *state = enforcing ? policy_state_name(enforcing->state) : "unknown";
	char age[SHOW_AGE_SIZE];

	if (json) {
		json_text(json, "enforcement", state);
		json_end(json);
		return;
	}
	if (!enforcing)
		return;
	if (enforcing->state == POLICY_IS_HOLDING)
		show_paragraph("note", "older pods keep their former rules; run 'weftctl status'");
	else if (enforcing->state != POLICY_IS_ENFORCING)
		show_paragraph("note", "policies are not enforced here; run 'weftctl status'");
	if (enforcing->stale_ms)
		show_paragraph("note", "the API server has been away for %s",
			       show_age(age, enforcing->stale_ms));
}

/* Six columns at most. */
static void cell_packets(struct table *table, uint64_t packets)
{
	static const char *const units[] = { "", "k", "M", "G", "T", "P" };
	size_t unit = 0;

	for (; packets >= 100000; packets /= 1000)
		unit++;
	table_cell(table, "%ju%s", (uintmax_t)packets, units[unit]);
}

static void cell_rules(struct table *table, bool isolates, uint32_t n_rules)
{
	if (isolates && n_rules > 0)
		table_cell(table, "%u rule%s", n_rules, n_rules == 1 ? "" : "s");
	else
		table_cell(table, "%s", isolates ? "closed" : "-");
}

static void print_policies(const Weft__Local__Policies *all)
{
	struct table table = { 0 };

	if (all->n_policies == 0) {
		show_line("there are no policies, so every pod may talk to every other");
		return;
	}
	table_column(&table, "POLICY", 26, TABLE_LEFT);
	table_column(&table, "SELECTS", 14, TABLE_LEFT);
	table_column(&table, "INGRESS", 8, TABLE_LEFT);
	table_column(&table, "EGRESS", 8, TABLE_LEFT);
	table_column(&table, "ALLOWED", 0, TABLE_RIGHT);
	table_column(&table, "REFUSED", 0, TABLE_RIGHT);
	for (size_t i = 0; i < all->n_policies; i++) {
		const Weft__Local__Policy *policy = all->policies[i];

		table_cell(&table, "%s/%s", policy->ns, policy->name);
		table_cell(&table, "%s", *policy->selects ? policy->selects : "all pods");
		cell_rules(&table, policy->ingress, policy->ingress_rules);
		cell_rules(&table, policy->egress, policy->egress_rules);
		cell_packets(&table, policy->allowed_packets);
		cell_packets(&table, policy->refused_packets);
		if (strlen(policy->ns) + 1 + strlen(policy->name) > 26)
			table_note(&table, "is %s/%s", policy->ns, policy->name);
	}
	table_end(&table);
	for (size_t i = 0; i < all->n_policies; i++)
		if (*all->policies[i]->trouble)
			show_paragraph("warning", "a part of %s/%s allows nothing: %s",
				       all->policies[i]->ns, all->policies[i]->name,
				       all->policies[i]->trouble);
}

static enum exit_status run_list(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;

	answer = client_ask(call, REQUEST(POLICIES, .policies = true), CLIENT_SHOW_MS);
	if (!answer)
		return EXIT_FAILED;
	if (!call->json)
		print_policies(answer->policies);
	policy_end_output(call, call->json ? json_of(&answer->policies->base) : NULL);
	return EXIT_OK;
}

static const char list_help[] =
	"Lists the network policies that this node knows. A policy isolates the pods\n"
	"that it selects: \"closed\" means that it has no rule for this direction, and \"-\"\n"
	"that it leaves the direction alone.\n\n"
	"ALLOWED and REFUSED count packets of this node's pods. TCP answers and packets\n"
	"on the fast path are not judged, and so not counted. A refused packet counts for\n"
	"each policy that isolates the pod. /metrics has the same numbers.\n";

const struct verb verb_policy = {
	.name = "policy",
	.summary = "network policies, and what each allowed and refused",
	.help = list_help,
	.run = run_list,
};

const struct verb verb_policy_list = { .name = "policy list", .help = list_help, .run = run_list };
