/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What the files of this folder share. Other modules use config.h. */
#include "base/text.h"
#include "config/config.h"

#define WEAVE_PASSWORD "WEAVE_PASSWORD"
#define NAME_LETTERS   TEXT_ALNUM "-_."

/* The working state of options_gather(). */
struct gathering {
	char *const *argv;
	char **variables; /* preceded by FLAGS_MAX free entries for translated variables */
	struct arena *arena;
	const struct options_note *notes, **last_note;
	const char *password;
};

static inline void add_note(struct gathering *g, enum log_level level, const char *text)
{
	struct options_note *note = arena_alloc(g->arena, sizeof(*note));

	*note = (struct options_note){ .level = level, .text = text };
	*g->last_note = note;
	g->last_note = &note->next;
}

#define NOTE(g, level, ...) add_note(g, level, arena_printf((g)->arena, __VA_ARGS__))

/* Translates each of Weave's variables that has an equivalent in Weft. */
int options_weave_translate(struct gathering *g, struct err *err);
bool options_weave_knows(const char *name);
