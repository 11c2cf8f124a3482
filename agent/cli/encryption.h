/* SPDX-License-Identifier: Apache-2.0 */
/* What `weftctl status` shows of encryption. An older agent says nothing of it. */
#pragma once

#include "cli/json.h"
#include "proto/local.pb-c.h"

/* Prints nothing while no node asks this one for encryption. */
void encryption_print(const Weft__Local__Encryption *encryption);
void encryption_add_json(cJSON *json, const Weft__Local__Encryption *encryption);
