/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
#include <cJSON.h>
#include <protobuf-c/protobuf-c.h>
#include <stddef.h>
#include <stdint.h>

/* Output for people: ages, paragraphs, tables.
 *
 * Names and sentences may come from other nodes. Everything is printed through this module, which
 * replaces control characters, so that no peer can send commands to a terminal. */

enum { SHOW_AGE_SIZE = 32 };

enum show_tone { SHOW_PLAIN, SHOW_GOOD, SHOW_WARN, SHOW_BAD, SHOW_STRONG };

/* Colours all that follows, until SHOW_PLAIN. Only a terminal gets colours, and none with NO_COLOR
 * (no-color.org) or TERM=dumb: the words must say the same without them. */
void show_tone(enum show_tone tone);

/* The terminal's width; 80 without a terminal. */
size_t show_columns(void);

/* "3 min", "2 h 5 min", "4 d 3 h". Returns text, which has room for SHOW_AGE_SIZE. */
const char *show_age(char *text, uint64_t age_ms);

/* "label     text": further lines begin below the text, not below the label. */
void show_paragraph(const char *label, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Within show_columns(). Further lines begin below the text, and `tail` ends all but the last. A
 * text with a tail is a command: none of its words is split. */
void show_wrapped(const char *head, const char *tail, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Frees `list` and returns a copy with one more item after a comma. NULL is the empty list. For
 * free(). */
char *show_list_add(char *list, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* One line as it is. */
void show_line(const char *format, ...) __attribute__((format(printf, 1, 2)));

enum table_align { TABLE_LEFT, TABLE_RIGHT };

struct column {
	const char *heading;
	size_t width_max;
	enum table_align align;
};

struct cell {
	char *text; /* owned */
	enum show_tone tone;
};

enum { TABLE_COLUMNS_MAX = 10 };

/* Columns first, then cells from left to right, row by row. Begins as { 0 }; table_end prints. */
struct table {
	struct column columns[TABLE_COLUMNS_MAX];
	size_t n_columns;
	struct cell *cells; /* owned */
	size_t n_cells, cap_cells;
	char **notes; /* owned, the lines of each row that has begun, NULL: none */
	size_t n_notes, cap_notes;
};

/* Cells that are longer than width_max are cut and end in "..", unless the terminal has room for
 * them; 0: never cut. */
void table_column(struct table *table, const char *heading, size_t width_max,
		  enum table_align align);
void table_cell(struct table *table, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* For the last cell. */
void table_tone(struct table *table, enum show_tone tone);
/* One more line under the last row. */
void table_note(struct table *table, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints the table and frees it. Every row must be complete. */
void table_end(struct table *table);

/* ---- json.c */

/* Output for programs (-o json): keys are stable, in snake_case, and never missing. */

/* Exact; cJSON's own numbers are doubles. */
void json_u64(cJSON *object, const char *key, uint64_t value);

/* Strings that are NULL become "". */
void json_text(cJSON *object, const char *key, const char *text);
void json_texts(cJSON *object, const char *key, char *const *texts, size_t n);

/* A new object with this one member. */
cJSON *json_with(const char *key, const char *text);

/* A message of local.proto as an object. The table in json.c omits or renames some fields. */
cJSON *json_of(const ProtobufCMessage *message);
cJSON *json_of_all_fields(const ProtobufCMessage *message);
/* Adds one field. `member` points to it, inside the message. */
void json_field(cJSON *json, const ProtobufCMessage *message, const void *member);

/* Print and free. */
void json_end(cJSON *json);
