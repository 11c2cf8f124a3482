/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Moves a pod through its states (ipam/pods.h has the picture): begins each step, and handles the
 * result from the store or the kernel. cni.c calls it for requests, core.c for results.
 */
#include "core/ipam/pods.h"

struct core;

/* At start: compare the host ends that exist with the records. */
void pod_steps_start(struct core *core, const struct host_ends *found);

/* What the kernel should have of this pod; in the step's arena. */
struct wire_pod *pod_steps_describe(struct core *core, const struct pod *pod);

/* Begin: RECORDING, WIRING, UNWIRING. */
void pod_steps_record(struct core *core, const struct record_pod *record, uint32_t client);
void pod_steps_wire(struct core *core, struct pod *pod);
void pod_steps_unwire(struct core *core, struct pod *pod);

/* Results from io/. */
void pod_steps_stored(struct core *core, uint64_t tag, int error, const char *text);
void pod_steps_wired(struct core *core, uint32_t job, int error, const char *text, bool ipv4_only);
void pod_steps_unwired(struct core *core, uint32_t job, int error, const char *text);
/* The host ends that exist now: adopt, complain, leave or remove. */
void pod_steps_host_ends(struct core *core, const struct host_ends *found);
/* The range has grown: it may contain pods that were left alone. */
void pod_steps_adopt_left(struct core *core);
/* DEL of a pod that was left alone: remove its host end, then answer. False: there is none. */
bool pod_steps_remove_left(struct core *core, const struct request *request);

void pod_steps_run(struct core *core); /* pods whose DEL never came */
struct instant pod_steps_deadline(const struct core *core);
void answer_pod(struct core *core, const struct pod *pod, uint32_t client);
