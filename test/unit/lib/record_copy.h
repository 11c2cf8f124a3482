/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a record beyond its step, with all that it borrows. */
#pragma once

#include "core/api/record.h"
#include "core/ipam/ipam.h"
#include "wire/k8s/objects.h"

#include "lib/check.h"

struct record record_copy(struct arena *arena, struct record record);
