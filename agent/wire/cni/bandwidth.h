/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads the capability `bandwidth` of an ADD, for cni.c. Only runtimeConfig counts: under Multus a
 * pod's owner writes args.cni, and could lift a limit there.
 */
#include "wire/cni/cni.h"
#include "wire/util/json.h"

/* Sets ret->ingress and ret->egress. A burst that means "unlimited" becomes 0, like none. */
bool cni_rates_decode(const cJSON *config, struct pod_extras *ret, struct cni_problem *ret_problem);
