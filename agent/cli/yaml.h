/* SPDX-License-Identifier: Apache-2.0 */
/* YAML, and so JSON, -> cJSON trees, for `weftctl policy load`. A plain scalar gets the type that
 * kubectl gives it, and a quoted one is always a text. This module refuses what could mean two
 * things, or grow without bound: a key given twice, a number like 010, tags and aliases. */
#pragma once

#include <cJSON.h>

#include "base/bytes.h"
#include "base/err.h"

/* An array of the documents that are not empty, for cJSON_Delete. NULL: err begins with the
 * number of the line, as in "12: ...". */
cJSON *yaml_read(struct bytes text, struct err *err);
/* Where a mapping or sequence of such a tree begins. */
int yaml_line(const cJSON *collection);
