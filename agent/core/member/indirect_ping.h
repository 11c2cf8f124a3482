/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The helper's side of protocol.md 2.6: a neighbour asks "can you reach X?". Over a link with X the
 * helper asks X the same question; else it dials X. Only a message that comes after the question
 * means yes, because our own link may have died a moment ago. Questions beyond the limits get no
 * answer.
 */
#include "core/member/conn.h"

enum {
	PROBE_ANSWER_MS = 2000,
	PROBE_REDIAL_MS = 10000,
	PROBE_BURST = 8, /* questions of one link */
	PROBES_MAX = 64,
};

struct probe {
	struct uid target;
	uint32_t asker; /* its link; 0: answered */
	struct instant asked_at;
	bool dialled; /* then it stays for PROBE_REDIAL_MS */
	bool reached;
};

struct probes {
	size_t n;
	struct probe items[PROBES_MAX];
};

struct core;

void probes_send(struct core *core, struct link *link, struct helper helper);
void probes_asked(struct core *core, struct link *link, const struct uid *target);
void probes_heard(struct core *core, const struct uid *uid);
void probes_run(struct core *core);
struct instant probes_deadline(const struct probes *probes);
