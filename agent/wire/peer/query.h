/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Surveys (protocol.md 2.16) <-> peer.proto. An answer's body stays bytes until the asker reads it,
 * so a body that cannot be read closes no link. */
#include "core/api/query_result.h"
#include "wire/util/pb_fields.h"

extern const struct survey_codec survey_codec;

bool survey_take_question(const Weft__Peer__Survey *from, struct survey_question *ret,
			  struct err *err);
bool survey_take_answers(const Weft__Peer__SurveyAnswers *from, struct arena *arena,
			 struct survey_answers *ret, struct err *err);
Weft__Peer__Survey *survey_give_question(const struct survey_question *from, struct arena *arena);
Weft__Peer__SurveyAnswers *survey_give_answers(const struct survey_answers *from,
					       struct arena *arena);
