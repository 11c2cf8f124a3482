/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl policy load` succeeds only when its policies are on disk, and act on all pods. */
#include "core/node/node.h"
#include "core/node/reply.h"
#include "core/policy/enforce.h"
#include "core/policy/store.h"

void enforce_load(struct core *core, const struct request *request)
{
	struct enforcing *enforcing = core->enforcing;
	const char *why_not;

	if (core->settings.platform) {
		answer_refuse(core, request->client, ANSWER_FAILED, "use 'kubectl apply'",
			      "this node gets its policies from Kubernetes");
	} else if (enforcing->load.client || core->stopping) {
		answer_refuse(
			core, request->client, ANSWER_TRY_LATER, "run the command again", "%s",
			core->stopping ? "the agent is stopping" : "another load is under way");
	} else if ((why_not = catalog_replace(core, request->load))) {
		answer_refuse(core, request->client, ANSWER_BAD_CONFIG, "nothing was changed", "%s",
			      why_not);
	} else {
		out_trace(&core->out, TRACE_INFO,
			  "weftctl policy load -> network policies replaced, now %zu",
			  policies_count(core->policies, OBJECT_POLICY));
		enforcing->load.client = request->client;
		enforcing->load.until = instant_add_ms(core->out.now, ENFORCE_LOAD_MS);
		enforcing->load.pass = 0;
	}
}

void enforce_load_client_gone(struct core *core, uint32_t client)
{
	if (core->enforcing->load.client == client)
		core->enforcing->load.client = 0;
}

static void answer_load(struct core *core, uint32_t client)
{
	const char *obstacle = enforce_obstacle(core);
	const char *excess = policies_excess(core->policies, &core->out.arena);

	if (core->catalog->log.stale)
		answer_refuse(core, client, ANSWER_IO, "fix this; the agent retries by itself",
			      "the policies are loaded, but a restart would lose them: %s",
			      core->catalog->log.trouble);
	else if (core->kernel.no_table[0])
		answer_refuse(core, client, ANSWER_FAILED, "the agent retries by itself",
			      "the policies are stored, but not enforced: %s",
			      core->kernel.no_table);
	else if (obstacle && policies_count(core->policies, OBJECT_POLICY) > 0)
		answer_refuse(core, client, ANSWER_TRY_LATER, "they act as soon as that changes",
			      "the policies are stored, but not enforced: %s", obstacle);
	else if (excess)
		answer_refuse(core, client, ANSWER_FAILED, "all other policies act",
			      "the policies are loaded, but %s", excess);
	else
		answer_done(core, client);
}

static bool waits_for_kept_pods(const struct core *core)
{
	const struct enforcing *enforcing = core->enforcing;

	return enforcing->load.pass == 0 && !core->settings.policy_off && enforcing->keeps &&
	       policies_count(core->policies, OBJECT_POLICY) > 0 &&
	       !instant_reached(core->out.now, enforcing->load.until);
}

void enforce_load_run(struct core *core)
{
	struct enforcing *enforcing = core->enforcing;
	const struct catalog_log *log = &core->catalog->log;

	if (!enforcing->load.client || waits_for_kept_pods(core))
		return;
	if (enforcing->load.pass == 0) {
		enforcing->load.pass = core->kernel_passes + 1;
		forward_node_changed(core); /* its report follows the filter */
	}
	if (log->replace_tag ||
	    (core->kernel_passes < enforcing->load.pass && !core->settings.gossip_only))
		return;
	answer_load(core, enforcing->load.client);
	enforcing->load.client = 0;
}

struct instant enforce_load_deadline(const struct core *core)
{
	const struct enforcing *enforcing = core->enforcing;

	return enforcing->load.client && enforcing->load.pass == 0 ? enforcing->load.until
								   : instant_never();
}
