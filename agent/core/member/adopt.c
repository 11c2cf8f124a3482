/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/adopt.h"

#include "base/text.h"
#include "core/node/node.h"
#include "core/node/reply.h"

/* Its place, or else the last one. */
static size_t place_of_cluster(const struct adopt *adopt, const struct uuid *cluster)
{
	size_t at = 0;

	while (at < ADOPT_MET_MAX - 1 && !uuid_eq(&adopt->met[at], cluster))
		at++;
	return at;
}

static const char *advise_move(struct core *core)
{
	/* A node that has moved must not advise moving back. */
	if (core->settings.platform || !uuid_is_zero(&core->settings.adopted))
		return "two clusters never merge";
	return out_text(&core->out,
			"two clusters never merge; if this node's is the younger one, run "
			"'weftctl cluster adopt %s' on each of its nodes",
			text_uuid(TEXT_BUF(UUID), core->adopt.met[0].b));
}

static const struct uuid *own_cluster(const struct core *core)
{
	return core_in_cluster(core) ? &core->cluster : &core->settings.adopted;
}

const char *adopt_mismatch(struct core *core, const struct uuid *cluster, bool dialled)
{
	struct adopt *adopt = &core->adopt;

	if (uuid_is_zero(cluster) || uuid_is_zero(own_cluster(core)) ||
	    uuid_eq(cluster, own_cluster(core)))
		return NULL;
	/* Anybody with the secret can call, and this node may know no way back to it. */
	if (!dialled)
		return "it belongs to another cluster: two clusters never merge";
	memmove(adopt->met + 1, adopt->met, place_of_cluster(adopt, cluster) * sizeof(*cluster));
	adopt->met[0] = *cluster;
	adopt->met_at = core->out.now;
	return out_text(&core->out, "it belongs to another cluster: %s", advise_move(core));
}

const char *adopt_warning(struct core *core)
{
	if (uuid_is_zero(&core->adopt.met[0]) || !core_in_cluster(core) ||
	    core->settings.platform ||
	    instant_diff_ms(core->out.now, core->adopt.met_at) >= ADOPT_WARN_MS)
		return NULL;
	return out_text(&core->out, "another cluster was met in the last 15 min: %s",
			advise_move(core));
}

bool adopt_is_pending(const struct core *core)
{
	return !core_in_cluster(core) && !uuid_is_zero(&core->settings.adopted);
}

void adopt_requested(struct core *core, uint32_t client, const struct uuid *cluster)
{
	const struct adopt *adopt = &core->adopt;
	struct action *action;

	if (core->settings.platform) {
		answer_refuse(core, client, ANSWER_FAILED, "run 'weftd --reset' on this node",
			      "in Kubernetes the ConfigMap weft-ledger names the cluster");
	} else if (uuid_eq(cluster, own_cluster(core))) {
		answer_done(core, client);
	} else if (!uuid_eq(&adopt->met[place_of_cluster(adopt, cluster)], cluster)) {
		answer_refuse(core, client, ANSWER_FAILED,
			      "check the uuid, or restart weftd with a --peer of that cluster, and "
			      "with its range and ports",
			      "this agent has dialled no such cluster");
	} else {
		action = out_add(&core->out, ACTION_ADOPT);
		action->adopt.client = client;
		action->adopt.cluster = *cluster;
	}
}
