/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/err.h"
#include "base/text.h"
#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

static const char *const states[] = {
	[ADDRESS_IS_USED] = "in use on this node",
	[ADDRESS_IS_RESTING] =
		"resting: this node waits a moment before it gives the address again",
	[ADDRESS_IS_UNUSED] = "unused, in a block of this node",
	[ADDRESS_IS_RESERVED] = "reserved: no pod gets it",
	[ADDRESS_IS_UNCONFIRMED] = "in a block that this node cannot use now; run 'weftctl status'",
	[ADDRESS_IS_NODE] = "a node's own address",
	[ADDRESS_IS_ELSEWHERE] = "in a block of another node",
	[ADDRESS_IS_COOLING] = "cooling: its block will be free within ten minutes",
	[ADDRESS_IS_FREE] = "free: no node owns its block",
	[ADDRESS_IS_UNKNOWN] = "not known: this node has no ledger yet; run 'weftctl status'",
	[ADDRESS_IS_OUTSIDE] = "outside Weft's range",
};

static const char *const reasons[EVIDENCE_COUNT] = {
	[EVIDENCE_GRANTED] = "its owner asked the keeper for a block",
	[EVIDENCE_INHERITED] = "the same node came back with a new identity",
	[EVIDENCE_HELD] = "its owner came back with pods that live in this block",
	[EVIDENCE_RELEASED] = "its last owner released it",
	[EVIDENCE_LEFT] = "its last owner left the cluster",
	[EVIDENCE_FORGOTTEN] = "an operator ran 'weftctl forget' for its last owner",
	[EVIDENCE_DISPLACED] = "its last owner came back at another address",
	[EVIDENCE_NODE_GONE] = "the Node of its last owner was deleted, and silent for 5 min",
};

static const Weft__Local__Pod *pod_with(const Weft__Local__Status *status, const char *ip)
{
	uint8_t ip6[16];
	char usual[TEXT_IP_MAX];

	if (text_parse_ip6(ip, ip6, NULL) == 0)
		ip = text_ip(usual, ip6, sizeof(ip6));
	for (size_t i = 0; i < status->n_pods; i++)
		if (strcmp(status->pods[i]->ip, ip) == 0 || strcmp(status->pods[i]->ip6, ip) == 0)
			return status->pods[i];
	return NULL;
}

static void print_address(const Weft__Local__Status *status, const char *ip)
{
	const Weft__Local__Address *address = status->address;
	const Weft__Local__Pod *pod = pod_with(status, ip);
	time_t since = (time_t)address->since_s;
	char age[SHOW_AGE_SIZE], date[64] = "";
	struct tm parts;

	if (since && gmtime_r(&since, &parts))
		(void)strftime(date, sizeof(date), "%Y-%m-%d %H:%M UTC, ", &parts);
	if (*address->pod && !pod)
		show_line("%s is the pod %s on %s", ip, address->pod, address->owner);
	else
		show_line("%s is %s", ip,
			  address->state < sizeof(states) / sizeof(states[0])
				  ? states[address->state]
				  : "not known");
	if (*address->block)
		show_paragraph("block", "%s", address->block);
	else
		show_paragraph("range", "%s%s%s", status->range, *status->range6 ? " and " : "",
			       status->range6);
	if (*address->owner)
		show_paragraph("owner", "%s", address->owner);
	if (address->since_version)
		show_paragraph("since", "%sledger version %ju (now %ju)", date,
			       (uintmax_t)address->since_version,
			       (uintmax_t)status->ledger_version);
	if (address->evidence != EVIDENCE_NONE && address->evidence < EVIDENCE_COUNT)
		show_paragraph("evidence", "%s", reasons[address->evidence]);
	if (pod)
		show_paragraph("pod here", "%s on %s, %s for %s (host end %s)",
			       *pod->pod ? pod->pod : pod->container_id, pod->ifname,
			       pod_status_name(pod->state), show_age(age, pod->since_ms),
			       pod->host_if);
	if (address->state == ADDRESS_IS_ELSEWHERE && !*address->pod)
		show_paragraph(
			"next",
			"no pod with it is known here; to be sure, run 'weftctl who %s' on %s", ip,
			address->owner);
}

static void print_address_json(const Weft__Local__Status *status, const char *ip)
{
	const Weft__Local__Pod *pod = pod_with(status, ip);
	cJSON *json = json_of(&status->address->base);

	json_text(json, "node", status->name);
	json_text(json, "address", ip);
	json_u64(json, "ledger_version", status->ledger_version);
	cJSON_AddItemToObject(json, "pod", pod ? json_of(&pod->base) : cJSON_CreateNull());
	json_end(json);
}

/* A pod's IPv6 address ends in its IPv4 address. The agent checks the rest. */
static int parse_address(const char *text, uint8_t ip6[static 16], Weft__Local__StatusAsk *ask,
			 struct err *err)
{
	int result;

	if (!strchr(text, ':'))
		return text_parse_ip4(text, &ask->address, err);
	result = text_parse_ip6(text, ip6, err);
	ask->address6 = (ProtobufCBinaryData){ 16, ip6 };
	for (size_t i = 12; i < 16; i++)
		ask->address = ask->address << 8 | ip6[i];
	return result;
}

/* No pod's name has a colon, and hardly any has only digits and dots. */
static bool is_meant_as_address(const char *word)
{
	return strchr(word, ':') || word[strspn(word, "0123456789./")] == '\0';
}

/* The agent finds the ends of a flow by their names, so we ask about a flow from `name` to itself.
 * False: the reason has been printed. */
static bool find_address(const struct call *call, char *name, char ret[static TEXT_IP_MAX])
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	Weft__Local__Explain flow = WEFT__LOCAL__EXPLAIN__INIT;

	flow.from = flow.to = name;
	flow.protocol = IPPROTO_ICMP;
	answer = client_ask(call, REQUEST(EXPLAIN, .explain = &flow), CLIENT_SHOW_MS);
	if (!answer)
		return false;
	snprintf(ret, TEXT_IP_MAX, "%s", answer->explanation->from->address);
	return true;
}

static enum exit_status run_who(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	Weft__Local__StatusAsk ask = WEFT__LOCAL__STATUS_ASK__INIT;
	const char *ip = call->arg;
	char found[TEXT_IP_MAX];
	struct err err = { 0 };
	uint8_t ip6[16] = { 0 };

	if (!is_meant_as_address(ip)) {
		if (!find_address(call, call->args[0], found))
			return EXIT_FAILED;
		ip = found;
	}
	if (parse_address(ip, ip6, &ask, &err) < 0) {
		fprintf(stderr, "weftctl: %s\n", err.text);
		return EXIT_USAGE;
	}
	ask.pods = true;
	answer = client_ask(call, REQUEST(STATUS, .status = &ask), CLIENT_SHOW_MS);
	if (!answer || !answer->status->address)
		return EXIT_FAILED;
	if (call->json)
		print_address_json(answer->status, ip);
	else
		print_address(answer->status, ip);
	return EXIT_OK;
}

const struct verb verb_who = {
	.name = "who",
	.arg = "ADDRESS|POD",
	.summary = "which pod has an address, and on which node it runs",
	.help = "Run it on any node. POD is namespace/name, a name that only one pod has, what\n"
		"was given to 'weftctl attach', or a node's name. The answer names the pod, the\n"
		"node that owns the address's block, since when, and by which evidence.\n\n"
		"In -o json, \"state\" is used, resting, unused, reserved or unconfirmed in a\n"
		"block of this node; node for a node's own address; otherwise elsewhere, cooling,\n"
		"free, outside or unknown. \"pod\" has details only on the pod's own node.\n",
	.run = run_who,
};
