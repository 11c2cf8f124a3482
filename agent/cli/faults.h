/* SPDX-License-Identifier: Apache-2.0 */
/* The verdict at the head of `weftctl status`. */
#pragma once

#include "cli/client.h"
#include "cli/json.h"
#include "weft/codes.h"

enum health_state faults_health(const Weft__Local__Status *status);
/* `if_well`: a line below a verdict that is well; or NULL. */
void faults_print(const Weft__Local__Status *status, const char *if_well);
void faults_add_json(cJSON *json, const Weft__Local__Status *status);
