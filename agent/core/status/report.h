/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The status: what this node knows about itself and the cluster, for people and for monitoring.
 *
 * This folder reads the state of all other folders, and decides nothing for them. Each report is
 * worked out when a client asks, so a fault or warning ends together with its cause. The report
 * (api/status.h) lives in the step's arena. weftctl, the page, systemd and other nodes' queries all
 * get their facts from it.
 *
 * report.c fills the report in this order: the node's state (health.c), warnings, faults
 * (faults.c), and the one sentence that matters most (summary.c). A fault means that pods lose
 * packets or protection. A warning needs attention, but may do no harm yet. Each has a sentence for
 * people and a code for programs (weft/codes.h). The other files report on one subject each.
 */
#include <assert.h>
#include <stdint.h>

#include "core/api/metrics.h"
#include "core/api/status.h"

struct core;

enum { WARNINGS_MAX = 51 }; /* more than can apply at once */

/* Adds a warning, unless the text is NULL or empty. The text must live until the next step. */
static inline void report_warn(struct status_report *report, enum warning_code code,
			       const char *text)
{
	assert(report->n_warnings < WARNINGS_MAX);
	if (text && *text)
		report->warnings[report->n_warnings++] = (struct status_warning){ code, text };
}

/* In the step's arena. */
const struct status_report *report_gather(struct core *core, const struct request *request);
void report_status(struct core *core, const struct request *request);
/* For report_status(), once the report has its peers and blocks. */
struct status_address report_address(struct core *core, const struct status_report *report,
				     uint32_t ip);
/* Success, or the refusal that an ADD would get. */
void report_ready(struct core *core, uint32_t client);
/* Adds the core's samples. It changes nothing, so the daemon calls it between two steps. */
void report_metrics(const struct core *core, struct scrape *scrape);
/* The answer to weft-kube. */
void report_platform(struct core *core, uint32_t client);
/* leader.c */
void report_keeper(struct core *core, struct status_report *report);
enum leader_state report_keeper_state(const struct core *core);
/* policy.c, k8s.c */
void report_enforce(struct core *core, struct status_report *report);
void report_k8s(struct core *core, struct status_report *report);
/* peers.c, ipam.c */
void report_peers(struct core *core, struct status_report *report);
void report_blocks(struct core *core, struct status_report *report);
/* The IPv4 address that `weftctl who` means; 0 for an IPv6 address that is none of ours. */
uint32_t report_address_asked(const struct core *core, const struct request *request);
/* faults.c; once the report has this node's facts */
void report_faults(struct core *core, struct status_report *report);
/* summary.c; once the report has its state, warnings and faults */
void report_verdict(struct core *core, struct status_report *report);

/* ---- dial.c */

/*
 * The peers that this node should be linked to and is not, each with the reason, from the records
 * of member/dial.c.
 */

/* The most useful first: peers that refuse, names without address, peers that do not answer. The
 * array and its texts live until the next step. */
size_t targets_missed(struct core *core, const struct status_target **ret);
size_t targets_count_missed(const struct core *core);
/* While nobody is linked: how many --peer addresses refuse this node, and the first of them. */
size_t targets_refusing(struct core *core, struct status_target *ret_first);
/* Some are missed, and nobody at all is linked. */
bool targets_all_missed(const struct core *core);

/* ---- wg.c */

/*
 * Words what route/wg.h knows of each pair, for status, peers and /metrics: one state, and if that
 * is not the wanted one, the reason and the cure. A pair counts as encrypted only if neither node
 * can send to the other in clear.
 */

/* Changes nothing. False: no node asks this one for encryption, and all counts are 0. */
bool report_pairs_count(const struct core *core, struct status_pairs *ret);
void report_pairs(struct core *core, struct status_report *report);
void report_pair(struct core *core, struct status_peer *peer);
/* The UDP ports of pods' packets between this node and others, for advice. */
const char *report_pairs_ports(struct core *core);
