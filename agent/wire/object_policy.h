/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The spec of a NetworkPolicy, for wire/objects. It always gives a policy: the smallest part that
 * holds a complaint allows nothing (policy.md 1).
 */
#include "wire/object_fields.h"

void object_policy_read(const struct field *spec, struct policy *ret);
