/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Answers for weftctl: facts from the whole state, gathered into one report (api/status.h). */
#include <stdint.h>

#include <assert.h>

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
/* peers.c, blocks.c */
void report_peers(struct core *core, struct status_report *report);
void report_blocks(struct core *core, struct status_report *report);
/* The IPv4 address that `weftctl who` means; 0 for an IPv6 address that is none of ours. */
uint32_t report_address_asked(const struct core *core, const struct request *request);
/* faults.c; once the report has this node's facts */
void report_faults(struct core *core, struct status_report *report);
/* summary.c; once the report has its state, warnings and faults */
void report_verdict(struct core *core, struct status_report *report);
