/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* weftctl's part of a survey: its request, and the report in local.proto. ctl.c calls this. */
#include "core/api/query_result.h"
#include "proto/local.pb-c.h"

/* In the arena. NULL: err says what is wrong. */
const struct survey_request *local_survey_take(const Weft__Local__SurveyAsk *from,
					       struct arena *arena, struct err *err);
Weft__Local__Survey *local_survey_give(const struct survey_report *report, struct arena *arena);
