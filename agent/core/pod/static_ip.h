/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * An ADD may name its address (protocol.md 3.4). Routes lead to whole blocks, so this node must own
 * the block, or get it. pod/cni.c asks whether waiting can help, client.c for the block.
 */
#include "core/api/action.h"
#include "core/api/event.h"

struct core;

/* False: *ret_why has the refusal. */
bool exact_may_come(const struct core *core, uint32_t ip, struct answer *ret_why);
/* A FREE block for which an ADD waits. */
bool exact_wanted_block(const struct core *core, uint32_t *ret);
/* False: the ADD names an IPv6 address that does not follow from its IPv4 address. */
bool exact_ip6_fits(const struct core *core, const struct pod_request *asked,
		    struct answer *ret_why);
