/* SPDX-License-Identifier: Apache-2.0 */
/* What `weftctl status` says of network policy. A cluster without policies gets no warning. */
#include "core/api/status.h"
#include "core/node/node.h"
#include "core/policy/enforce.h"
#include "core/policy/store.h"
#include "core/status/report.h"

static const char *text_of_age(struct core *core, int64_t ms)
{
	long long s = ms / 1000;

	return out_text(&core->out, "%lld %s", s < 120 ? s : s / 60, s < 120 ? "s" : "min");
}

static const char *warn_of_unknown(struct core *core, struct status_enforcing *ret)
{
	const struct pod *first = NULL;

	for (size_t i = core->pods.n; i-- > 0;)
		if (!core->pods.items[i]->kind) {
			first = core->pods.items[i];
			ret->unknown_pods++;
		}
	if (!first || ret->policies == 0 || core->settings.policy_off)
		return NULL;
	return out_text(&core->out,
			"the labels of %.200s%s are not known, or exceed %d bytes: no policy that "
			"asks for labels allows its connections; %s",
			first->name[0] ? first->name : first->container_id,
			ret->unknown_pods > 1
				? out_text(&core->out, " and %u more", ret->unknown_pods - 1)
				: "",
			KIND_BYTES_MAX,
			core->settings.platform ? "read the log of weft-kube" : "attach it again");
}

static const char *warn_of_objects(struct core *core)
{
	const char *trouble = catalog_trouble(core, core->policies);

	return trouble ? out_text(&core->out, "%s -> that part allows nothing", trouble) : NULL;
}

static const char *warn_of_state(struct core *core, struct status_enforcing *ret)
{
	const struct enforcing *enforcing = core->enforcing;
	bool begun = core->catalog->log.enforces;

	ret->state = POLICY_IS_ENFORCING;
	if (core->settings.policy_off) {
		ret->state = POLICY_IS_OFF;
		return ret->policies ? "network policies are ignored: weftd runs with --policy=off"
				     : NULL;
	}
	if (enforcing->keeps && begun) {
		ret->state = POLICY_IS_HOLDING;
		return out_text(
			&core->out,
			"pods have kept their old rules since this agent started %s ago: %s",
			text_of_age(core, instant_diff_ms(core->out.now, core->started_at)),
			enforce_obstacle(core));
	}
	if (enforcing->keeps && ret->policies) {
		ret->state = POLICY_IS_WAITING;
		ret->obstacle = enforce_obstacle(core);
	}
	return NULL;
}

static const char *warn_of_log(struct core *core)
{
	const char *trouble = core->catalog->log.trouble;

	return *trouble ? out_text(&core->out,
				   "%s: policies act, but a restart would lose their last changes",
				   trouble)
			: NULL;
}

void report_enforce(struct core *core, struct status_report *report)
{
	struct status_enforcing *ret = &report->enforcing;

	ret->policies = (uint32_t)policies_count(core->policies, OBJECT_POLICY);
	ret->stale_ms = (uint64_t)catalog_away_ms(core);
	report_warn(report, WARNING_POLICY, warn_of_state(core, ret));
	report_warn(report, WARNING_POLICY, warn_of_unknown(core, ret));
	report_warn(report, WARNING_POLICY, warn_of_objects(core));
	report_warn(report, WARNING_POLICY, policies_excess(core->policies, &core->out.arena));
	report_warn(report, WARNING_POLICY, warn_of_log(core));
	if (ret->policies && key_ids_have(&core->keys.ids, KEY_ID_NONE))
		report_warn(report, WARNING_POLICY,
			    "with auth=none any host on the underlay can pose as any pod, whatever "
			    "the network policies say: give the cluster a secret");
	if (ret->policies && core->kernel.ipvs)
		report_warn(report, WARNING_POLICY,
			    "kube-ipvs0 exists: with kube-proxy in IPVS mode, network policies "
			    "misjudge connections to Services; use its mode nftables or iptables");
}
