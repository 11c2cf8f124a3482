/* SPDX-License-Identifier: Apache-2.0 */
/* Prints lines, wrapped paragraphs and tables, without control characters. */
#include "cli/print.h"

#include <assert.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/vec.h"
#include "base/xalloc.h"

enum {
	INDENT = 13,
	GAP = 2,
	TABLE_COLUMNS_MAX = 10,
	COLUMNS = 80,
	TEXT_MIN = 20, /* columns of a paragraph's text on the narrowest terminal */
};

/* ASCII's control characters, and those that Latin-1 added (U+0080 to U+009F in UTF-8). */
static bool is_control(const char *at)
{
	unsigned char c = (unsigned char)at[0];

	return c < 0x20 || c == 0x7f || (c == 0xc2 && ((unsigned char)at[1] & 0xe0) == 0x80);
}

/* Formats a text and replaces each control character by '?'. The caller frees the result. */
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

/* Returns `fallback` unless the output goes to a terminal that knows its size. */
static size_t terminal_columns(size_t fallback)
{
	struct winsize size = { 0 };

	return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col ? size.ws_col : fallback;
}

void show_colour(enum show_colour colour)
{
	static const char *const codes[] = {
		[SHOW_PLAIN] = "0",  [SHOW_GOOD] = "32",  [SHOW_WARN] = "33",
		[SHOW_BAD] = "1;31", [SHOW_STRONG] = "1",
	};
	const char *refused = getenv("NO_COLOR"), *term = getenv("TERM");

	if (isatty(STDOUT_FILENO) && !(refused && *refused) && term && strcmp(term, "dumb") != 0)
		printf("\033[%sm", codes[colour]);
}

const char *show_age(char text[static TEXT_AGE_MAX], uint64_t age_ms)
{
	uintmax_t s = age_ms / 1000, min = s / 60, h = min / 60, d = h / 24;

	if (s < 120)
		snprintf(text, TEXT_AGE_MAX, "%ju s", s);
	else if (min < 120)
		snprintf(text, TEXT_AGE_MAX, "%ju min", min);
	else if (h < 48)
		snprintf(text, TEXT_AGE_MAX, "%ju h %ju min", h, min % 60);
	else
		snprintf(text, TEXT_AGE_MAX, "%ju d %ju h", d, h % 24);
	return text;
}

const char *show_node(char text[static TEXT_NODE_MAX], const char *name)
{
	if (strlen(name) < TEXT_NODE_MAX)
		return name;
	snprintf(text, TEXT_NODE_MAX, "%.11s..%.11s", name, name + strlen(name) - 11);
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

char *show_list_add(struct arena *arena, const char *list, const char *format, ...)
{
	_cleanup_(freep) char *text = NULL;
	va_list args;

	va_start(args, format);
	text = clean_text(format, args);
	va_end(args);
	return arena_printf(arena, "%s%s%s", list ? list : "", list ? ", " : "", text);
}

/* Returns how many bytes fit on one line. The line ends at a space if possible. */
static size_t line_len(const char *text, size_t width)
{
	size_t len = strlen(text), cut = width;

	if (len <= width)
		return len;
	while (cut > 0 && text[cut] != ' ')
		cut--;
	return cut > 0 ? cut : width;
}

__attribute__((format(printf, 4, 0))) static void
print_wrapped(const char *head, const char *tail, size_t columns, const char *format, va_list args)
{
	_cleanup_(freep) char *all = clean_text(format, args);
	const char *text = all;
	size_t indent = strlen(head), used = indent + strlen(tail);
	size_t width = columns > used + TEXT_MIN ? columns - used : TEXT_MIN;

	do {
		size_t len = line_len(text, width);
		const char *next;

		if (*tail)
			len += strcspn(text + len, " ");
		next = text + len + strspn(text + len, " ");
		show_line("%-*s%.*s%s", (int)indent, head, (int)len, text, *next ? tail : "");
		text = next;
		head = "";
	} while (*text);
}

/* Without a terminal each paragraph is one line, for programs and grep. */
void show_paragraph(const char *label, const char *format, ...)
{
	char head[2 * INDENT];
	va_list args;

	snprintf(head, sizeof(head), "  %-*s", INDENT - 2, label);
	va_start(args, format);
	print_wrapped(head, "", terminal_columns(SIZE_MAX), format, args);
	va_end(args);
}

void show_wrapped(const char *head, const char *tail, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	print_wrapped(head, tail, terminal_columns(COLUMNS), format, args);
	va_end(args);
}

struct cell *table_cell(struct table *table, const char *heading, const char *format, ...)
{
	struct cell *cell = VEC_PUSH(table->cells, table->n_cells, table->cap_cells);
	bool right = heading[0] == '>';
	_cleanup_(freep) char *text = NULL;
	va_list args;

	va_start(args, format);
	text = clean_text(format, args);
	va_end(args);
	*cell = (struct cell){ heading + right, arena_strdup(table->arena, text), .notes = "",
			       .align_right = right };
	return cell;
}

void table_note(struct table *table, const char *format, ...)
{
	struct cell *last;
	_cleanup_(freep) char *text = NULL;
	va_list args;

	va_start(args, format);
	text = clean_text(format, args);
	va_end(args);
	assert(table->n_cells > 0);
	last = &table->cells[table->n_cells - 1];
	last->notes = arena_printf(table->arena, "%s    %s\n", last->notes, text);
}

/* Columns that are wider than their width_max share what the terminal has to spare. */
static void fit_columns(const struct table *table, size_t n, size_t *widths)
{
	size_t used = GAP * (n - 1), available = terminal_columns(0);
	size_t longest[TABLE_COLUMNS_MAX] = { 0 };

	for (size_t i = 0; i < table->n_cells; i++)
		longest[i % n] = MAX(longest[i % n], strlen(table->cells[i].text));
	for (size_t i = 0; i < n; i++) {
		size_t limit = table->cells[i].width_max ? table->cells[i].width_max : SIZE_MAX;

		widths[i] = MAX(MIN(longest[i], limit), strlen(table->cells[i].heading));
		used += widths[i];
	}
	for (size_t i = 0; i < n; i++)
		for (; widths[i] < longest[i] && used < available; used++)
			widths[i]++;
}

/* Nothing is padded at the end of a line. */
static void print_row(const struct cell *row, size_t n, const size_t *widths, bool headings)
{
	for (size_t i = 0; i < n; i++) {
		const char *text = headings ? row[i].heading : row[i].text;
		bool cut = strlen(text) > widths[i], coloured = !headings && row[i].colour;
		int padding = cut ? 0 : (int)(widths[i] - strlen(text));

		printf("%*s", row[i].align_right ? padding : 0, "");
		if (coloured)
			show_colour(row[i].colour);
		printf("%.*s%s", (int)(cut ? widths[i] - 2 : widths[i]), text, cut ? ".." : "");
		if (coloured)
			show_colour(SHOW_PLAIN);
		if (i + 1 < n)
			printf("%*s", GAP + (row[i].align_right ? 0 : padding), "");
	}
	putchar('\n');
	for (size_t i = 0; i < n && !headings; i++)
		fputs(row[i].notes, stdout);
}

void table_end(struct table *table)
{
	size_t widths[TABLE_COLUMNS_MAX], n = 1;

	if (table->n_cells == 0)
		return;
	while (n < table->n_cells && strcmp(table->cells[n].heading, table->cells[0].heading) != 0)
		n++;
	assert(n <= TABLE_COLUMNS_MAX && table->n_cells % n == 0);
	fit_columns(table, n, widths);
	print_row(table->cells, n, widths, true);
	for (size_t i = 0; i < table->n_cells; i += n)
		print_row(&table->cells[i], n, widths, false);
	free(table->cells);
}
