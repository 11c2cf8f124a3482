/* SPDX-License-Identifier: Apache-2.0 */
/* The table of checks for `weftctl doctor`, and the loop that runs them. */
#include "doctor/doctor.h"

#include <stdlib.h>

#include "base/array.h"
#include "doctor/private.h"

/* The inputs that a check needs. If one is unavailable, the report says that the check could not be
 * run. */
enum need {
	AGENT = 1 << 0,
	SETTINGS = 1 << 1,
	LINKS = 1 << 2,
	HOST_FILES = 1 << 3,
	RANGE = 1 << 4,
};

/* The checks run in this order, with causes before their effects. A check that explains a fault can
 * then mark it as reported, so that a later check does not repeat it. */
static const struct check {
	const char *name;
	const char *(*run)(struct doctor_ctx *ctx);
	unsigned needs;
} checks[] = {
	{ "agent", check_agent, 0 },
	{ "versions", check_versions, AGENT },
	{ "disk", check_disk, SETTINGS },
	{ "modules", check_modules, 0 },
	{ "underlay", check_underlay, SETTINGS | LINKS },
	{ "sysctl", check_sysctl, SETTINGS | LINKS },
	{ "tcp", check_tcp, SETTINGS | LINKS },
	{ "tunnel", check_tunnel, SETTINGS | LINKS | RANGE },
	{ "encryption", check_encryption, SETTINGS },
	{ "mtu", check_mtu, AGENT },
	{ "nic", check_nic, SETTINGS | LINKS },
	{ "forward", check_forward, SETTINGS | RANGE },
	{ "routing", check_routing, SETTINGS | LINKS | RANGE },
	{ "pods", check_pods, AGENT | LINKS },
	{ "conntrack", check_conntrack, 0 },
	{ "neighbours", check_neighbours, LINKS },
	{ "networks", check_networks, SETTINGS | LINKS },
	{ "overlap", check_overlap, SETTINGS | LINKS | RANGE },
	{ "kube-proxy", check_kube_proxy, SETTINGS },
	{ "managers", check_managers, LINKS | HOST_FILES },
	{ "cni", check_cni, SETTINGS },
	{ "runtimes", check_runtimes, AGENT },
	{ "names", check_names, AGENT },
	{ "ledger", check_ledger, AGENT },
	{ "clock", check_clock, AGENT },
	{ "status", check_status, AGENT },
};

static const char *find_missing_input(const struct doctor_ctx *ctx, unsigned needs)
{
	if ((needs & AGENT) && !ctx->status)
		return DOCTOR_NO_AGENT;
	if ((needs & SETTINGS) && ctx->why_no_options)
		return ctx->why_no_options;
	if ((needs & RANGE) && !ctx->range.len)
		return "the pod range is not known yet";
	if ((needs & LINKS) && ctx->why_no_links)
		return ctx->why_no_links;
	return (needs & HOST_FILES) && ctx->in_container ? DOCTOR_NO_FILES : NULL;
}

/* Fills in what all checks have in common: where to run the command, and a warning if weftd's flags
 * could override the setting that the command changes. */
static void complete_finding(struct doctor_ctx *ctx, const char *check, struct finding *finding)
{
	finding->check = check;
	if (finding->code) {
		doctor_claim(ctx, finding->code);
		finding->effect = finding->effect ?: fault_row(finding->code)->effect;
	}
	if (finding->command && !finding->where && ctx->in_container)
		finding->where = "this node, outside the container";
	if (finding->command && begins_with(finding->command, "kubectl "))
		finding->where = "a machine with kubectl";
	if (finding->command && strstr(finding->command, DOCTOR_CONF) && ctx->status &&
	    ctx->status->n_arguments > 1)
		finding->advice = FMT("%s%sweftd was started with flags, which override that "
				      "file: remove any flag for this setting",
				      finding->advice ? finding->advice : "",
				      finding->advice ? "; " : "");
}

struct doctor_report doctor_run(const struct doctor_agent *agent, cJSON *host, struct arena *arena)
{
	struct doctor_ctx ctx;

	collect_gather(&ctx, agent, arena);
	for (size_t i = 0; i < ARRAY_SIZE(checks); i++) {
		const char *lack = find_missing_input(&ctx, checks[i].needs), *well;
		size_t before = ctx.report.n_findings;

		well = lack ? doctor_unseen(&ctx, lack) : checks[i].run(&ctx);
		if (ctx.report.n_findings == before)
			*doctor_add(&ctx) = (struct finding){ .level = FINDING_WELL, .fact = well };
		for (size_t k = before; k < ctx.report.n_findings; k++)
			complete_finding(&ctx, checks[i].name, &ctx.report.findings[k]);
		if (!ctx.status && doctor_machine_is_new())
			break; /* The machine is in no cluster, so further checks are pointless. */
	}
	if (host)
		collect_describe(&ctx, host);
	collect_done(&ctx);
	return ctx.report;
}
