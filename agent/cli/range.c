/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>

#include "base/text.h"
#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

static bool is_larger(const char *range, const char *old)
{
	uint32_t ip, old_ip;
	uint8_t len, old_len;

	return text_parse_prefix(range, &ip, &len, NULL) == 0 &&
	       text_parse_prefix(old, &old_ip, &old_len, NULL) == 0 && ip == old_ip &&
	       len < old_len;
}

static bool may_grow(const struct call *call, const Weft__Local__Status *status)
{
	if (!status->is_keeper) {
		fprintf(stderr,
			"weftctl: only the keeper can change the range\n  next: run 'weftctl "
			"range %s' on %s\n",
			call->arg, *status->keeper ? status->keeper : "the keeper");
		return false;
	}
	if (call->yes || !is_larger(call->arg, status->range))
		return true; /* the agent explains what is wrong with it */
	fprintf(stderr,
		"The range grows from %s to %s. It can never shrink.\n"
		"No Service, and no host that nodes or pods talk to, may be in it.\n",
		status->range, call->arg);
	return client_agrees("Enlarge the range?");
}

static enum exit_status run_range(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *before = client_ask_status(call, 0);

	if (!before || !may_grow(call, before->status))
		return EXIT_FAILED;
	if (!client_change(call, REQUEST(RANGE, .range = (char *)(uintptr_t)call->arg)))
		return EXIT_FAILED;
	if (call->json)
		json_end(json_with("range", call->arg));
	else
		show_line("the range is %s; all agents follow without a restart", call->arg);
	return EXIT_OK;
}

const struct verb verb_range = {
	.name = "range",
	.arg = "PREFIX",
	.options = VERB_YES,
	.summary = "enlarge the range of the pods' addresses",
	.help = "Run it on the keeper; pods keep their addresses and their traffic. PREFIX begins\n"
		"at the same address as the old range, and is a /12 at most. Weft checks it\n"
		"against all nodes' addresses and the keeper's routes. Widen firewall rules and\n"
		"kube-proxy's clusterCIDR first. A pod whose default route belongs to another\n"
		"network keeps its route to the old range: recreate it.\n\n"
		"  --yes  do not ask\n",
	.run = run_range,
};
