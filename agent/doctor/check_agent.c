/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of `weftctl doctor` that examine the agent, and the versions, clocks and ledger that
 * it reports.
 *
 * Each check adds findings to the doctor's report, and returns the text to show if it found
 * nothing.
 */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/firewall_hint.h"
#include "doctor/private.h"
#include "io/netlink/netlink.h"
#include "weft/version.h"

enum {
	CLOCK_APART_S = 5,
	FREE_PERCENT_MIN = 20,
};

/* ---- whether the agent runs, and if not, why */

static void check_start(struct doctor_ctx *ctx)
{
	const struct options *options = &ctx->options;
	const char *error = ctx->options_error.text, *secret = options->secret_file;

	if (ctx->options_error.code)
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("the %s %.*s is not valid", *error == '/' ? "file" : "setting",
				    (int)strcspn(error, ":"), error),
			.quote = FMT("%s", error),
			.effect = "weftd cannot start",
			.advice = "correct it in " DOCTOR_CONF " or in the DaemonSet",
		};
	else if (!ctx->why_no_options && *secret && access(secret, F_OK) < 0 && errno == ENOENT)
		*doctor_add(ctx) = (struct finding){
			.fact = "the cluster's secret file does not exist",
			.quote = FMT("%s", secret),
			.effect = "weftd cannot start",
			.advice = "on a new machine, run 'weftctl init' or 'weftctl join'; on an "
				  "existing node, copy the file from another node",
		};
}

const char *check_agent(struct doctor_ctx *ctx)
{
	const struct doctor_agent *agent = ctx->agent;
	struct finding finding = {
		.fact = "the agent's answer cannot be read",
		.effect = "no pod can start or stop here, and new nodes get no routes; running "
			  "pods stay connected",
	};

	if (ctx->status)
		return FMT("weftd %s is responding", ctx->status->agent_version);
	if (doctor_access_denied(ctx->agent))
		return doctor_unseen(ctx, "only root can query the agent: use sudo");
	if (doctor_machine_is_new() && !ctx->options_error.code) {
		*doctor_add(ctx) = (struct finding){ .fact = DOCTOR_IS_NEW,
						     .effect = "no container can use Weft",
						     .advice = DOCTOR_INIT_OR_JOIN };
		return NULL;
	}
	if (agent->end == TALK_UNREACHABLE && agent->error != EAGAIN) {
		finding.fact = "the agent is not running";
		finding.quote = agent->obstacle ?: service_failure(ctx);
	} else if (agent->end != TALK_GARBLED) {
		finding.fact = "the agent is running, but does not answer";
	}
	/* `doctor --fix` offers to run finding.command. If we know of an error that stopped the
	 * agent, a restart would only hit it again, so we give advice instead of a command. */
	if (agent->obstacle)
		finding.advice = "fix this error; the agent retries automatically";
	else if (finding.quote)
		finding.advice = "fix this error, and then run 'systemctl restart weftd'";
	else
		finding.command = doctor_restart_command(ctx);
	check_start(ctx);
	*doctor_add(ctx) = finding;
	return NULL;
}

/* ---- whether the nodes run compatible versions of Weft */

/* Returns true if `old` is more than one minor version behind `now`. Version x.0 counts as the
 * direct successor of every release with major version x-1. */
static bool is_far_behind(const char *old, const char *now)
{
	unsigned long major[2], minor[2];

	for (size_t i = 0; i < 2; i++) {
		char *end;

		major[i] = strtoul(i ? now : old, &end, 10);
		if (*end != '.')
			return false;
		minor[i] = strtoul(end + 1, NULL, 10);
	}
	if (major[0] == major[1])
		return minor[1] > minor[0] && minor[1] - minor[0] > 1;
	return major[1] > major[0] && (major[1] - major[0] > 1 || minor[1] > 0);
}

static const char *version_of(const Weft__Local__Peer *peer)
{
	for (size_t i = 0; i < peer->n_facts; i++)
		if (streq(peer->facts[i]->name, "agent_version"))
			return peer->facts[i]->value;
	return "";
}

const char *check_versions(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;
	const char *own = status->agent_version;

	if (strverscmp(own, WEFT_VERSION) < 0) {
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("the agent is weftd %s, but Weft " WEFT_VERSION " is installed",
				    own),
			.effect = "the upgrade has no effect until the agent restarts",
			.command = doctor_restart_command(ctx),
		};
		return NULL;
	}
	for (size_t i = 0; i < status->n_peers; i++) {
		const char *name = status->peers[i]->name, *theirs = version_of(status->peers[i]);
		bool behind = is_far_behind(own, theirs);

		if (!behind && !is_far_behind(theirs, own))
			continue;
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("%s runs weftd %s, but this node runs %s", name, theirs, own),
			.effect = "they may be incompatible: only consecutive minor versions are "
				  "tested together",
			.advice = FMT("install the newer Weft on %s first",
				      behind ? "this node" : name),
			.command = ctx->options.config.k8s
					   ? FMT("kubectl -n %s rollout restart daemonset/weft",
						 ctx->options.config.k8s_namespace)
					   : "systemctl restart weftd",
			.where = behind ? NULL : name,
		};
		break;
	}
	return "all nodes are within one minor version of this one";
}

/* ---- whether the nodes' clocks agree */

/* Compares this node's clock with those of the connected peers. If most of them differ from ours,
 * we assume that ours is the wrong one. */
const char *check_clock(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;
	const Weft__Local__Peer *worst = NULL;
	size_t known = 0, apart = 0;

	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];

		known += peer->clock_known != 0;
		if (llabs(peer->clock_ahead_s) <= CLOCK_APART_S)
			continue;
		apart++;
		if (!worst || llabs(peer->clock_ahead_s) > llabs(worst->clock_ahead_s))
			worst = peer;
	}
	if (known == 0 && status->members > 1)
		return doctor_unseen(ctx, "no connected node has reported its time");
	if (worst)
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("the clock of %s is %lld s %s this node's", worst->name,
				    llabs(worst->clock_ahead_s),
				    worst->clock_ahead_s > 0 ? "ahead of" : "behind"),
			.effect = "timestamps in the nodes' logs do not match",
			.command = "timedatectl set-ntp true",
			.where = known == 1           ? FMT("this node and %s", worst->name)
				 : 2 * apart <= known ? worst->name
						      : NULL,
		};
	return FMT("no connected node's clock differs by more than %d s", CLOCK_APART_S);
}

/* ---- whether the ledger has enough free address blocks */

static void check_free_blocks(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;
	struct prefix larger = { ctx->range.ip, (uint8_t)(ctx->range.len - 1) };
	struct finding finding = {
		.effect = "once they run out, new nodes and nodes with full blocks cannot get "
			  "addresses",
		.advice = "the range cannot be enlarged; free the blocks of retired nodes with "
			  "'weftctl forget NODE'",
	};

	if (status->blocks_free * 100ULL > (uint64_t)status->blocks_total * FREE_PERCENT_MIN)
		return;
	(void)doctor_claim(ctx, FAULT_RANGE_LOW);
	finding.fact = FMT("%u of the %u blocks of %s are free", status->blocks_free,
			   status->blocks_total, status->range);
	if (larger.len >= RANGE_LEN_MIN && !(larger.ip & ~prefix_mask(larger.len)) &&
	    !ctx->why_no_links &&
	    host_range_overlap(&ctx->route, ip_prefix_from4(larger), &(struct err){ 0 }) == 0) {
		finding.advice = "make sure that no other network uses the larger range";
		finding.command = FMT("weftctl range %s", doctor_prefix(ctx, larger));
	}
	*doctor_add(ctx) = finding;
}

const char *check_ledger(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;

	if (status->ledger_version == 0)
		return doctor_unseen(ctx, "the agent has no ledger yet");
	check_free_blocks(ctx);
	return FMT("the leader is %s; %u of %u address blocks are free", status->leader,
		   status->blocks_free, status->blocks_total);
}

/* ---- all faults and warnings of the agent that no other check has claimed */

static bool is_claimed(const struct doctor_ctx *ctx, uint32_t code)
{
	return code < FAULT_CODES && ctx->claimed[code];
}

/* Reports a fault unless an earlier check has claimed it. Those checks examine only this host and
 * the network paths, so the same fault on another node is still reported. */
static void report_fault(struct doctor_ctx *ctx, const Weft__Local__Fault *fault)
{
	const Weft__Local__Status *status = ctx->status;
	bool own = streq(fault->node, status->name);
	struct finding *finding;
	struct ip ip;

	if (is_claimed(ctx, fault->code) && (own || fault_row(fault->code)->level == IS_PATH))
		return;
	finding = doctor_add_fault(ctx, fault);
	if (ctx->options.config.k8s)
		return;
	if (fault->code == FAULT_BEHIND_NAT && doctor_parse_ip(fault->detail, &ip))
		finding->command = doctor_set_command(ctx, "WEFT_ADVERTISE", FMT_IP(ip));
	/* The commands below reset or rename this machine because another has the same identity or
	 * name. Suggest them only if this node is the one that does not work. */
	if (!own || status->state == AGENT_IS_READY)
		return;
	if (fault->code == FAULT_DUPLICATE_IDENTITY && status->state == AGENT_IS_DENIED) {
		finding->command = "systemctl stop weftd && weftd --reset=force";
		finding->where = "the copy, not the original";
	}
	if (fault->code == FAULT_NAME_IN_USE && status->uid.len >= 2 &&
	    firewall_hint_is_plain(status->name))
		finding->command =
			doctor_set_command(ctx, "WEFT_NAME",
					   FMT("%.50s-%02x%02x", status->name, status->uid.data[0],
					       status->uid.data[1]));
}

const char *check_status(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;

	if (status->verdict && status->state != AGENT_IS_READY &&
	    status->verdict->code == FAULT_NOT_READY && !is_claimed(ctx, status->detail_code))
		doctor_add_fault(ctx, status->verdict)->advice = NULL;
	for (size_t i = 0; i < status->n_faults; i++)
		report_fault(ctx, status->faults[i]);
	for (size_t i = 0; i < status->n_warnings; i++)
		if (!is_claimed(ctx, status->warnings[i]->code))
			*doctor_add(ctx) = (struct finding){ .level = FINDING_NOTE,
							     .fact = status->warnings[i]->text };
	return "the agent reports no other problems";
}
