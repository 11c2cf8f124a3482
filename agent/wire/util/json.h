/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Untrusted JSON -> cJSON tree. cJSON accepts more than JSON (other numbers, control characters,
 * text after the end) and allocates without limit. So this module first checks the text: strictly
 * by RFC 8259, and with limits for depth and for the number of values.
 */
#include <cjson/cJSON.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"

enum { JSON_DEPTH_MAX = 64, JSON_VALUES_MAX = 32768 };

/* The tree, for cJSON_Delete. NULL: err says where the text stops being JSON, or which limit it
 * exceeds (E2BIG). */
cJSON *json_parse(struct bytes text, struct err *err);

/* The member of this name, of several the last as everywhere in Go; NULL when there is none or it
 * is null. `object` may be NULL or no object. */
const cJSON *json_member(const cJSON *object, const char *name);
/* The same without regard to case, as Go does: its programs write one name in several ways. */
const cJSON *json_member_in_any_case(const cJSON *object, const char *name);
/* The text of a tree that we built, in the arena. Deletes the tree. */
const char *json_print(cJSON *json, struct arena *arena);
