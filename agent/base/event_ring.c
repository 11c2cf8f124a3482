/* SPDX-License-Identifier: Apache-2.0 */
#include "base/event_ring.h"

#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/vec.h"
#include "base/xalloc.h"

/* Without digits: they tell the lines of a flood apart. */
static uint32_t hash_decision(const char *text)
{
	const char *arrow = strstr(text, " -> ");
	char words[DIARY_TEXT_MAX];
	size_t len = 0;

	for (text = arrow ? arrow : text; *text && len < sizeof(words); text++)
		if (*text < '0' || *text > '9')
			words[len++] = *text;
	return crc32c(0, words, len);
}

static struct diary_line *new_line(const char *text)
{
	size_t len = strnlen(text, DIARY_TEXT_MAX);
	struct diary_line *line = xcalloc(1, sizeof(*line) + len + 1);

	for (size_t i = 0; i < len; i++)
		line->text[i] = text[i] >= ' ' && text[i] <= '~' ? text[i] : '?';
	line->decision = hash_decision(text);
	line->count = 1;
	return line;
}

static void make_room(struct diary *diary, uint32_t decision)
{
	size_t n_alike = 0, oldest = 0;

	for (size_t i = diary->n; i-- > 0;)
		if (diary->lines[i]->decision == decision && ++n_alike == DIARY_ALIKE_MAX)
			oldest = i;
	if (n_alike < DIARY_ALIKE_MAX && diary->n < DIARY_LINES)
		return;
	free(diary->lines[oldest]);
	VEC_REMOVE(diary->lines, diary->n, oldest);
}

void diary_add(struct diary *diary, struct instant at, enum diary_level level, bool of_nodes,
	       const char *text)
{
	struct diary_line *last = diary->n ? diary->lines[diary->n - 1] : NULL;
	struct diary_line *line = new_line(text);

	if (last && strcmp(last->text, line->text) == 0) {
		last->at = at;
		last->count += last->count < UINT32_MAX;
		free(line);
		return;
	}
	line->at = at;
	line->level = level;
	line->of_nodes = of_nodes;
	make_room(diary, line->decision);
	diary->lines[diary->n++] = line;
}

void diary_done(struct diary *diary)
{
	while (diary->n > 0)
		free(diary->lines[--diary->n]);
}
