/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What an ADD's configuration says of the network: its routes and its DNS, and the keys that Weft
 * cannot honour. Those are refused by name, because their author relies on them. cni.c calls this
 * module.
 */
#include "wire/cni/cni.h"
#include "wire/util/json.h"

bool cni_take_network(const cJSON *config, struct cni_config *ret, struct cni_problem *ret_problem);
