/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/bootstrap.h"

#include "base/text.h"
#include "core/node/node.h"

/* ---- as the platform says */

static void platform_waiting_for(const struct core *core, char text[static TEXT_LEN_MAX + 1])
{
	const struct platform *platform = &core->platform;

	if (platform->trouble[0])
		text_line(text, "%s", platform->trouble);
	else if (!platform->told)
		text_line(text, "waiting for weft-kube, which runs beside this agent, to list "
				"the cluster's nodes");
	else if (core->keys.ids.n == 0)
		text_line(text, "%s",
			  core->keys.trouble[0] ? core->keys.trouble
						: "waiting for weft-kube to read the Secret weft");
	else if (!platform->whole.number)
		text_line(text, "waiting for the API server's list of nodes");
	else if (core->platform.head.term)
		text_line(text,
			  "%s keeps the ledger: waiting to reach it or another node of the "
			  "cluster, or for the next keeper",
			  core->platform.head.node);
	else if (core->lease.held)
		text_line(text, "asking the other nodes whether a Weft cluster exists; waiting "
				"up to 30 s for those that do not answer");
	else if (core->lease.holder[0])
		text_line(text, "%s founds the cluster: waiting for its ledger",
			  core->lease.holder);
	else
		text_line(text,
			  "waiting for a node that Kubernetes lists to take the Lease weft-keeper");
}

/* ---- as every --peer says */

static void peers_waiting_for(const struct core *core, char text[static TEXT_LEN_MAX + 1])
{
	size_t asked = core->dial.n_missing, none = 0;
	bool init = core->settings.init, exists = false, fits = false;

	for (size_t i = 0; i < core->dial.n; i++) {
		const struct dial_target *target = &core->dial.targets[i];

		exists = exists || target->of_cluster;
		fits = fits || (target->of_cluster && target->state == TARGET_NO_ANSWER);
		asked += target->configured && !target->is_self;
		none += target->configured && !target->is_self && target->says_none;
	}
	if (exists && !fits)
		text_line(text, "a cluster exists already, and this node does not fit into it: "
				"change what differs, or remove this node from the --peer of "
				"that cluster's nodes");
	else if (exists)
		text_line(text, "a cluster exists already: waiting for a link to one of its nodes");
	else if (none < asked)
		text_line(text, init ? "this node founds a cluster once every --peer has "
				       "answered that there is none"
				     : "no cluster found yet: still asking every --peer");
	else if (!init && asked > 0)
		text_line(text,
			  "every --peer answers, but none is in a cluster: start exactly one of "
			  "these nodes with --init");
	else if (!init)
		text_line(text, "no other node is known: start weftd with --peer and the address "
				"of another node, or with --init if this is the very first node");
}

/* ---- why not yet */

void founding_waiting_for(const struct core *core, char text[static TEXT_LEN_MAX + 1])
{
	text[0] = '\0';
	if (core_in_cluster(core))
		return;
	if (core_is_offered_cluster(core) && core->platform.head.term) {
		text_line(text, "a cluster exists already: waiting for the ledger that the "
				"ConfigMap weft-ledger names");
		return;
	}
	if (core_is_offered_cluster(core)) {
		text_line(text,
			  "a cluster exists already: waiting for its ledger, which %s must "
			  "confirm; this node must be able to dial them, and they must agree",
			  core->settings.platform ? "the nodes that Kubernetes lists"
						  : "the nodes named by --peer");
		return;
	}
	if (adopt_is_pending(core)) {
		text_line(text,
			  "this node has adopted the cluster %s: waiting for a "
			  "--peer that is in it",
			  text_uuid(TEXT_BUF(UUID), core->settings.adopted.b));
		return;
	}
	if (core->logs_lost) {
		text_line(text, "the logs of this node's earlier cluster cannot be read, so it "
				"founds no new one: waiting to reach the other nodes; "
				"'weftd --reset' gives that cluster up");
		return;
	}
	if (core->settings.platform)
		platform_waiting_for(core, text);
	else
		peers_waiting_for(core, text);
}

/* ---- founding */

static void found_cluster(struct core *core, const char *why)
{
	struct ledger_config config = { .number = 1 };

	config.cluster = core->settings.new_cluster;
	config.shared = core->settings.platform;
	config.keeper = core->settings.uid;
	config.proof.node_pk = core->settings.sign_key.pk;
	config.range = core->settings.range;
	config.block_len = core->settings.block_len;
	memcpy(config.ula48, core->settings.v6_prefix.b, sizeof(config.ula48));
	core->founding = true;
	out_trace(&core->out, TRACE_INFO, "%s -> founding a cluster here", why);
	keeper_found(core->keeper, &config, &core->settings.uid, core->settings.term_seed,
		     &core->out);
}

static bool may_found(const struct core *core)
{
	return !core_in_cluster(core) && !core->founding && !core->stopping && !core->logs_lost &&
	       !adopt_is_pending(core) && core->keys.ids.n > 0 && !core_is_offered_cluster(core);
}

bool founding_try_shared(struct core *core)
{
	if (!may_found(core) || !GUARD(found_after_asking, dial_platform_asked(core)))
		return false;
	found_cluster(core, "neither the API server nor another node has a ledger");
	return true;
}

void founding_try(struct core *core)
{
	char waiting[TEXT_LEN_MAX + 1];

	if (core->settings.platform || !core->settings.init || !may_found(core))
		return;
	founding_waiting_for(core, waiting);
	if (waiting[0] && !core->settings.init_alone)
		return;
	found_cluster(core,
		      core->settings.init_alone ? "--init=alone" : "no --peer knows a cluster");
}
