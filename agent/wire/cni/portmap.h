/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads the capability portMappings for cni.c. Keys match in any case: containerd writes
 * "HostPort", and libcni "hostPort". Only runtimeConfig counts, because tenants can write args.cni.
 */
#include "wire/cni/cni.h"
#include "wire/util/json.h"

/* Sets the ports of *ret, in the arena, in their order and without duplicates. */
bool cni_ports_decode(const cJSON *config, struct arena *arena, struct pod_extras *ret,
		      struct cni_problem *ret_problem);
