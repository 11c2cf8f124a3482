/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The spec of a NetworkPolicy, for wire/k8s/objects. It always gives a policy: the smallest part
 * that holds a complaint allows nothing (policy.md 1).
 */
#include "wire/k8s/fields.h"

void object_policy_read(const struct field *spec, struct policy *ret);
