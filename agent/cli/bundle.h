/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The file for a bug report. It is made of the agent's status and the doctor's report alone, and
 * neither has ever held the secret or a token. */
#include "cli/json.h"
#include "cli/verb.h"
#include "doctor/doctor.h"

/* Takes `json`, which has the findings, adds the rest, and writes call->bundle. `status` may be
 * NULL. Returns false after printing why. */
bool bundle_write(const struct call *call, cJSON *json, const struct doctor_report *report,
		  const Weft__Local__Status *status);
