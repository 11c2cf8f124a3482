/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The checks, which doctor.c runs. Each adds its findings, and returns what is so if it added none.
 * The test of each is a function of the same name in test/rig/test_doctor_*.py.
 */
#include "doctor/context.h"

/* check_agent.c */
const char *check_agent(struct exam *exam);
const char *check_versions(struct exam *exam);
const char *check_identity(struct exam *exam);
const char *check_clock(struct exam *exam);
const char *check_ledger(struct exam *exam);
const char *check_status(struct exam *exam);

/* check_paths.c */
const char *check_underlay(struct exam *exam);
const char *check_tcp(struct exam *exam);
const char *check_tunnel(struct exam *exam);
const char *check_mtu(struct exam *exam);

/* check_kernel.c */
const char *check_forward(struct exam *exam);
const char *check_sysctl(struct exam *exam);
const char *check_modules(struct exam *exam);
const char *check_conntrack(struct exam *exam);
const char *check_neighbours(struct exam *exam);
/* False also if the kernel's lists cannot be read. */
bool check_lacks_module(struct exam *exam, const char *module);
/* Adds the finding with the command that brings the module. */
void check_report_module(struct exam *exam, const char *module, struct finding finding);

/* check_encryption.c */
const char *check_encryption(struct exam *exam);

/* check_routing.c */
const char *check_routing(struct exam *exam);

/* check_pods.c */
const char *check_pods(struct exam *exam);

/* check_other_cni.c */
const char *check_overlap(struct exam *exam);
const char *check_kube_proxy(struct exam *exam);
const char *check_networks(struct exam *exam);

/* check_files.c */
const char *check_managers(struct exam *exam);
const char *check_disk(struct exam *exam);
const char *check_cni(struct exam *exam);

/* check_weave.c */
const char *check_weave(struct exam *exam);
/* All but `proxy`. Like the check, it notes in `exam` whether Weave runs, and its range. */
struct doctor_migration check_weave_describe(struct exam *exam);
