/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Answers to local clients. The module that decides a request calls one of these, once. */
#include "core/api/action.h"

struct core;

/* Success; the caller adds what was asked for. */
struct answer *answer_new(struct core *core, uint32_t client);
/* Client 0 means that nobody waits: these then do nothing. */
void answer_done(struct core *core, uint32_t client);
void answer_refuse_as(struct core *core, uint32_t client, const struct answer *why);
void answer_refuse(struct core *core, uint32_t client, enum answer_code code, const char *details,
		   const char *fmt, ...) __attribute__((format(printf, 5, 6)));
/* Fill *ret: the code, the text and what to do. */
void answer_say(struct answer *ret, enum answer_code code, const char *details, const char *fmt,
		...) __attribute__((format(printf, 4, 5)));

/* For a node that owns as many blocks as it may: the limit and its cure. Returns `text`. */
const char *answer_limit_words(const struct core *core, char text[static TEXT_LEN_MAX + 1]);
