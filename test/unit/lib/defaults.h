/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The settings of a weftd without flags, its name apart. Simulated agents start from these.
 * config/config.c fails if a single byte differs from what weftd's own parser gives.
 */
#include "core/api/config.h"

static const struct config default_config = {
	.cluster_name = "weft",
	.k8s_namespace = "weft",
	.range = { 10U << 24 | 32U << 16, 12 },
	.port = 6785,
	.vxlan_port = 6785,
	.wg_port = 6786,
	.open_forward = true,
	.lock_table = true,
	.uses_relays = true,
	.is_relay = true,
};
