/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The order of the entries of a want, for the simulated kernel and the test of the real one. */
#include "core/action.h"

static inline int fdb_cmp(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct mac));
}

/* For entries that begin with an address. */
static inline int address_cmp(const void *a, const void *b)
{
	uint32_t left = *(const uint32_t *)a, right = *(const uint32_t *)b;

	return left < right ? -1 : left > right;
}

static inline int route_cmp(const void *a, const void *b)
{
	const struct want_route *left = a, *right = b;

	if (left->dst.ip != right->dst.ip)
		return address_cmp(a, b);
	if (left->dst.len != right->dst.len)
		return left->dst.len - right->dst.len;
	return address_cmp(&left->metric, &right->metric);
}
