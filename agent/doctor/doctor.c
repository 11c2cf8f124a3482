/* SPDX-License-Identifier: Apache-2.0 */
#include "doctor/doctor.h"

#include <stdlib.h>

#include "doctor/private.h"

/* A check that lacks one of these is reported as unseen. */
enum need {
	AGENT = 1 << 0,
	SETTINGS = 1 << 1,
	LINKS = 1 << 2,
	RULES = 1 << 3,
	HOST_FILES = 1 << 4,
};

/* Causes come before their effects: a check may claim a fault that a later one would report. */
static const struct check {
	const char *name;
	const char *(*run)(struct doctor_ctx *ctx);
	unsigned needs;
} checks[] = {
	{ "agent", check_agent, 0 },
	{ "versions", check_versions, AGENT },
	{ "identity", check_identity, AGENT },
	{ "disk", check_disk, SETTINGS },
	{ "modules", check_modules, 0 },
	{ "underlay", check_underlay, SETTINGS | LINKS },
	{ "sysctl", check_sysctl, SETTINGS | LINKS },
	{ "tcp", check_tcp, SETTINGS | LINKS },
	{ "tunnel", check_tunnel, SETTINGS | LINKS },
	{ "encryption", check_encryption, SETTINGS },
	{ "mtu", check_mtu, AGENT },
	{ "forward", check_forward, SETTINGS },
	{ "routing", check_routing, SETTINGS | LINKS },
	{ "pods", check_pods, AGENT | LINKS },
	{ "conntrack", check_conntrack, 0 },
	{ "neighbours", check_neighbours, LINKS },
	{ "weave", check_weave, 0 },
	{ "networks", check_networks, SETTINGS | LINKS },
	{ "overlap", check_overlap, SETTINGS | LINKS },
	{ "kube-proxy", check_kube_proxy, SETTINGS | RULES },
	{ "managers", check_managers, LINKS | HOST_FILES },
	{ "cni", check_cni, SETTINGS },
	{ "ledger", check_ledger, AGENT },
	{ "clock", check_clock, AGENT },
	{ "status", check_status, AGENT },
};

static const char *find_lack(const struct doctor_ctx *ctx, unsigned needs)
{
	if ((needs & AGENT) && !ctx->status)
		return DOCTOR_NO_AGENT;
	if ((needs & SETTINGS) && ctx->options_blind)
		return ctx->options_blind;
	if ((needs & LINKS) && ctx->links_blind)
		return ctx->links_blind;
	if ((needs & HOST_FILES) && ctx->in_container)
		return DOCTOR_NO_FILES;
	return needs & RULES ? ctx->rules_blind : NULL;
}

void doctor_examine(const struct doctor_agent *agent, bool with_lines, struct doctor_report *ret)
{
	struct doctor_ctx ctx = { .report = ret, .agent = agent, .status = agent->status };

	*ret = (struct doctor_report){ 0 };
	arena_init(&ret->arena, ARENA_UNLIMITED);
	collect_gather(&ctx);
	for (size_t i = 0; i < sizeof(checks) / sizeof(checks[0]); i++) {
		const char *lack = find_lack(&ctx, checks[i].needs), *well;
		size_t before = ret->n_findings;

		ctx.check = checks[i].name;
		well = lack ? doctor_unseen(&ctx, lack) : checks[i].run(&ctx);
		if (ret->n_findings == before)
			doctor_add(&ctx, (struct finding){ .level = FINDING_WELL, .fact = well });
	}
	if (with_lines)
		collect_describe(&ctx);
	collect_done(&ctx);
}

struct doctor_migration doctor_migration(const struct doctor_agent *agent,
					 struct doctor_report *report)
{
	struct doctor_ctx ctx = { .report = report, .agent = agent, .status = agent->status };
	struct doctor_migration found;

	*report = (struct doctor_report){ 0 };
	arena_init(&report->arena, ARENA_UNLIMITED);
	collect_gather(&ctx);
	found = check_weave_describe(&ctx);
	check_kube_proxy(&ctx);
	if (ctx.wrong_cluster_cidr)
		found.proxy = report->findings[report->n_findings - 1];
	collect_done(&ctx);
	return found;
}

void doctor_report_done(struct doctor_report *report)
{
	free(report->findings);
	free(report->lines);
	arena_done(&report->arena);
}
