/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/print.h"

#include <assert.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/vec.h"
#include "base/xalloc.h"

enum {
	INDENT = 13,
	GAP = 2,
	COLUMNS = 80,
	TEXT_MIN = 20, /* columns of a paragraph's text on the narrowest terminal */
};

/* ASCII's control characters, and those that Latin-1 added (U+0080 to U+009F in UTF-8). */
static bool is_control(const char *at)
{
	unsigned char c = (unsigned char)at[0];

	return c < 0x20 || c == 0x7f || (c == 0xc2 && ((unsigned char)at[1] & 0xe0) == 0x80);
}

/* Formatted, malloc'ed, without control characters. */
__attribute__((format(printf, 1, 0))) static char *clean_text(const char *format, va_list args)
{
	char *text;

	if (vasprintf(&text, format, args) < 0)
		abort();
	for (char *at = text; *at; at++) {
		if (!is_control(at))
			continue;
		if ((unsigned char)*at == 0xc2)
			*at++ = '?';
		*at = '?';
	}
	return text;
}

/* 0: the output does not go to a terminal that knows its size. */
static size_t terminal_columns(void)
{
	struct winsize size = { 0 };

	return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) < 0 ? 0 : size.ws_col;
}

size_t show_columns(void)
{
	size_t columns = terminal_columns();

	return columns ? columns : COLUMNS;
}

void show_tone(enum show_tone tone)
{
	static const char *const codes[] = {
		[SHOW_PLAIN] = "0",  [SHOW_GOOD] = "32",  [SHOW_WARN] = "33",
		[SHOW_BAD] = "1;31", [SHOW_STRONG] = "1",
	};
	const char *refused = getenv("NO_COLOR"), *term = getenv("TERM");

	if (isatty(STDOUT_FILENO) && !(refused && *refused) && term && strcmp(term, "dumb") != 0)
		printf("\033[%sm", codes[tone]);
}

const char *show_age(char *text, uint64_t age_ms)
{
	uint64_t s = age_ms / 1000, min = s / 60, h = min / 60, d = h / 24;

	if (s < 120)
		snprintf(text, SHOW_AGE_SIZE, "%ju s", (uintmax_t)s);
	else if (min < 120)
		snprintf(text, SHOW_AGE_SIZE, "%ju min", (uintmax_t)min);
	else if (h < 48)
		snprintf(text, SHOW_AGE_SIZE, "%ju h %ju min", (uintmax_t)h, (uintmax_t)(min % 60));
	else
		snprintf(text, SHOW_AGE_SIZE, "%ju d %ju h", (uintmax_t)d, (uintmax_t)(h % 24));
	return text;
}

void show_line(const char *format, ...)
{
	_cleanup_(freep) char *text = NULL;
	va_list args;

	va_start(args, format);
	text = clean_text(format, args);
	va_end(args);
	puts(text);
}

char *show_list_add(char *list, const char *format, ...)
{
	_cleanup_(freep) char *item = NULL;
	va_list args;
	char *longer;

	va_start(args, format);
	item = clean_text(format, args);
	va_end(args);
	if (asprintf(&longer, "%s%s%s", list ? list : "", list ? ", " : "", item) < 0)
		abort();
	free(list);
	return longer;
}

static size_t columns_left(size_t columns, size_t used)
{
	return columns > used + TEXT_MIN ? columns - used : TEXT_MIN;
}

/* Without a terminal each paragraph is one line, for programs and grep. */
static size_t text_width(void)
{
	size_t columns = terminal_columns();

	return columns ? columns_left(columns, INDENT) : SIZE_MAX;
}

/* How much of the text goes into one line, at a space if there is one. */
static size_t line_len(const char *text, size_t width)
{
	size_t len = strlen(text), cut = width;

	if (len <= width)
		return len;
	while (cut > 0 && text[cut] != ' ')
		cut--;
	return cut > 0 ? cut : width;
}

void show_paragraph(const char *label, const char *format, ...)
{
	_cleanup_(freep) char *text = NULL;
	size_t width = text_width();
	const char *rest;
	va_list args;

	va_start(args, format);
	rest = text = clean_text(format, args);
	va_end(args);
	do {
		size_t len = line_len(rest, width);

		printf("  %-*s%.*s\n", INDENT - 2, label, (int)len, rest);
		rest += len;
		rest += strspn(rest, " ");
		label = "";
	} while (*rest);
}

void show_wrapped(const char *head, const char *tail, const char *format, ...)
{
	_cleanup_(freep) char *text = NULL;
	size_t indent = strlen(head), width = columns_left(show_columns(), indent + strlen(tail));
	const char *rest;
	va_list args;

	va_start(args, format);
	rest = text = clean_text(format, args);
	va_end(args);
	do {
		size_t len = line_len(rest, width);
		const char *next;

		if (*tail)
			len += strcspn(rest + len, " ");
		next = rest + len + strspn(rest + len, " ");
		show_line("%-*s%.*s%s", (int)indent, head, (int)len, rest, *next ? tail : "");
		rest = next;
		head = "";
	} while (*rest);
}

void table_column(struct table *table, const char *heading, size_t width_max,
		  enum table_align align)
{
	assert(table->n_columns < TABLE_COLUMNS_MAX && table->n_cells == 0);
	table->columns[table->n_columns++] = (struct column){ heading, width_max, align };
}

void table_cell(struct table *table, const char *format, ...)
{
	va_list args;
	char *text;

	va_start(args, format);
	text = clean_text(format, args);
	va_end(args);
	if (table->n_cells % table->n_columns == 0) {
		*VEC_PUSH(table->notes, table->n_notes, table->cap_notes) = NULL;
	}
	*VEC_PUSH(table->cells, table->n_cells, table->cap_cells) =
		(struct cell){ text, SHOW_PLAIN };
}

void table_tone(struct table *table, enum show_tone tone)
{
	assert(table->n_cells > 0);
	table->cells[table->n_cells - 1].tone = tone;
}

void table_note(struct table *table, const char *format, ...)
{
	_cleanup_(freep) char *before = NULL, *text = NULL;
	va_list args;

	assert(table->n_notes > 0);
	before = table->notes[table->n_notes - 1];
	va_start(args, format);
	text = clean_text(format, args);
	va_end(args);
	if (asprintf(&table->notes[table->n_notes - 1], "%s    %s\n", before ? before : "", text) <
	    0)
		abort();
}

static size_t column_width(const struct table *table, size_t column)
{
	size_t width = strlen(table->columns[column].heading);

	for (size_t i = column; i < table->n_cells; i += table->n_columns) {
		size_t len = strlen(table->cells[i].text);

		width = len > width ? len : width;
	}
	return width;
}

/* Columns that are wider than their width_max share what the terminal has to spare. */
static void fit_columns(const struct table *table, size_t *widths)
{
	size_t used = GAP * (table->n_columns - 1), columns = terminal_columns();

	for (size_t column = 0; column < table->n_columns; column++) {
		size_t width = column_width(table, column), max = table->columns[column].width_max;
		size_t heading = strlen(table->columns[column].heading);

		widths[column] = max && width > max ? (max > heading ? max : heading) : width;
		used += widths[column];
	}
	for (size_t column = 0; column < table->n_columns && used < columns; column++) {
		size_t more = column_width(table, column) - widths[column];

		more = more < columns - used ? more : columns - used;
		widths[column] += more;
		used += more;
	}
}

/* Nothing is padded at the end of a line. */
static void print_cell(const struct table *table, size_t width, size_t column, const char *text,
		       enum show_tone tone)
{
	bool last = column == table->n_columns - 1, cut = strlen(text) > width;
	bool right = table->columns[column].align == TABLE_RIGHT;
	int padding = cut ? 0 : (int)(width - strlen(text));

	printf("%*s", right ? padding : 0, "");
	if (tone != SHOW_PLAIN)
		show_tone(tone);
	printf("%.*s%s", (int)(cut ? width - 2 : width), text, cut ? ".." : "");
	if (tone != SHOW_PLAIN)
		show_tone(SHOW_PLAIN);
	if (last)
		putchar('\n');
	else
		printf("%*s", GAP + (right ? 0 : padding), "");
}

void table_end(struct table *table)
{
	size_t widths[TABLE_COLUMNS_MAX] = { 0 };

	assert(table->n_cells % table->n_columns == 0);
	fit_columns(table, widths);
	for (size_t i = 0; i < table->n_columns; i++)
		print_cell(table, widths[i], i, table->columns[i].heading, SHOW_PLAIN);
	for (size_t i = 0; i < table->n_cells; i++) {
		size_t row = i / table->n_columns, column = i % table->n_columns;

		print_cell(table, widths[column], column, table->cells[i].text,
			   table->cells[i].tone);
		free(table->cells[i].text);
		if (column == table->n_columns - 1 && table->notes[row])
			fputs(table->notes[row], stdout);
	}
	for (size_t row = 0; row < table->n_notes; row++)
		free(table->notes[row]);
	free(table->cells);
	free(table->notes);
	*table = (struct table){ 0 };
}
