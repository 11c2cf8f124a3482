/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Human-readable output: ages, paragraphs and tables. Names and messages may come from other nodes,
 * so everything is printed through this module. It replaces control characters, which prevents a
 * peer from sending escape sequences to the terminal.
 */
#include <cJSON.h>
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/text.h"
#include "wire/ctl/json.h"

struct call;

/* Buffer sizes for TEXT_BUF(). */
enum { TEXT_AGE_MAX = 32, TEXT_NODE_MAX = 25, TEXT_VERSION_MAX = 48 };

enum { COLUMNS = 80 };

enum print_colour { SHOW_PLAIN, SHOW_GOOD, SHOW_WARN, SHOW_BAD, SHOW_STRONG };

/* Colours the following output, until SHOW_PLAIN. The text must make sense without colour, which is
 * disabled in a pipe, by NO_COLOR (no-color.org) and by TERM=dumb. */
void print_colour(enum print_colour colour);

/* Formats an age as "3 min", "2 h 5 min" or "4 d 3 h". */
const char *print_format_age(char text[static TEXT_AGE_MAX], uint64_t age_ms);
/* Formats a ledger version as "7" or "4 of term 8". The first term's number is omitted. */
const char *print_format_version(char text[static TEXT_VERSION_MAX], uint64_t version);
/* Shortens a node name to 24 columns. */
const char *print_format_node(char text[static TEXT_NODE_MAX], const char *name);

/* Prints a label and a text in two columns. Continuation lines are indented to the text. */
void print_paragraph(const char *label, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Prints `head` and the text, wrapped to the terminal's width, or else to `fallback` columns.
 * `tail`, such as a backslash, is appended to every line but the last. If there is a tail, the text
 * is taken to be a shell command, and words are never split. */
void print_wrapped(FILE *to, const char *head, const char *tail, size_t fallback,
		   const char *format, ...) __attribute__((format(printf, 5, 6)));
#define show_wrapped(head, tail, ...) print_wrapped(stdout, head, tail, COLUMNS, __VA_ARGS__)

/* Returns `list` with a comma and one more item appended. NULL is the empty list. */
char *print_list_add(struct arena *arena, const char *list, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Prints "weftctl: " and one sentence on stderr. On a terminal it is wrapped between words. */
#define show_error(...) print_wrapped(stderr, "weftctl: ", "", SIZE_MAX, __VA_ARGS__)

/* Prints a sentence on stdout. On a terminal it is wrapped between words. */
#define show_sentence(...) print_wrapped(stdout, "", "", SIZE_MAX, __VA_ARGS__)

/* Prints one line without wrapping it. */
void print_line(FILE *to, const char *format, ...) __attribute__((format(printf, 2, 3)));
#define show_line(...) print_line(stdout, __VA_ARGS__)

/* One cell of a table. The cells of the first row also define the columns. */
struct cell {
	const char *heading, *text;
	const char *notes; /* lines to print below the row */
	/* Text longer than this is shortened, unless the terminal has room. 0 means no limit. */
	size_t width_max;
	bool align_right;
	enum print_colour colour;
};

/* Set `arena`, add the cells from left to right, row by row, and print with print_table_end(). */
struct table {
	struct arena *arena; /* memory for the cells' strings */
	struct cell *cells;
	size_t n_cells, cap_cells;
};

/* Adds a cell. A new row begins when the first heading repeats. A heading that starts with ">"
 * right-aligns its column. The returned pointer is valid until the next call. */
struct cell *print_table_cell(struct table *table, const char *heading, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Adds a line below the current row. */
void print_table_note(struct table *table, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Prints the table and frees it. Every row must be complete. On a terminal, cells that do not fit
 * move to a line below their row. In a pipe or file, rows are neither wrapped nor shortened. */
void print_table_end(struct table *table);

/* ---- json.c: machine-readable output */

/* Prints and frees the object, as the output for programs (-o json). */
void json_write(const struct call *call, cJSON *json, bool one_line);
#define json_end(call, json) json_write(call, json, false)
