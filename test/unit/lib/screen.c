/* SPDX-License-Identifier: Apache-2.0 */
/* A file of screens has one section for each test that shows something, below "=== TEST". */
#include "lib/screen.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/check.h"

#define HEADING "=== "

enum { INPUT_SHOWN_MAX = 160 };

struct text { /* grows as it is written */
	FILE *stream;
	char *data;
	size_t len;
};

struct section {
	const char *body; /* not terminated */
	size_t len;
	int line; /* of the body, in its file */
};

static struct text screen;
static char *last_entry; /* a loop that repeats it adds only a count */
static unsigned repeats;

static void text_open(struct text *text)
{
	text->stream = open_memstream(&text->data, &text->len);
	if (!text->stream)
		abort();
}

static void put_printable(FILE *stream, const char *text, size_t len, bool one_line)
{
	for (size_t i = 0; i < len; i++) {
		unsigned char byte = (unsigned char)text[i];

		if ((byte >= ' ' && byte <= '~') || (byte == '\n' && !one_line))
			fputc(byte, stream);
		else
			fprintf(stream, "\\x%02x", byte);
	}
}

/* The caller frees the result. */
static char *format_entry(const char *input, const char *text)
{
	struct text entry;

	text_open(&entry);
	if (input) {
		fputs("> ", entry.stream);
		put_printable(entry.stream, input, strnlen(input, INPUT_SHOWN_MAX), true);
		fputc('\n', entry.stream);
	}
	if (!text || !*text)
		text = "(nothing)";
	put_printable(entry.stream, text, strlen(text), false);
	if (text[strlen(text) - 1] != '\n')
		fputc('\n', entry.stream);
	fclose(entry.stream);
	return entry.data;
}

static void put_repeats(void)
{
	if (repeats > 0)
		fprintf(screen.stream, "(%u times)\n", repeats + 1);
	repeats = 0;
}

void screen_add(const char *input, const char *text)
{
	char *entry = format_entry(input, text);

	if (!screen.stream)
		text_open(&screen);
	if (last_entry && strcmp(entry, last_entry) == 0) {
		repeats++;
	} else {
		put_repeats();
		fputs(entry, screen.stream);
	}
	free(last_entry);
	last_entry = entry;
}

/* A missing file is an empty one. The caller frees the result. */
static char *read_screens(const char *path)
{
	FILE *file = fopen(path, "re");
	struct text content;

	text_open(&content);
	for (int byte; file && (byte = fgetc(file)) != EOF;)
		fputc(byte, content.stream);
	if (file)
		fclose(file);
	fclose(content.stream);
	return content.data;
}

static struct section find_section(const char *content, const char *test)
{
	struct section section = { .body = "", .line = 1 };
	char heading[NAME_MAX];
	const char *start, *next;

	snprintf(heading, sizeof(heading), HEADING "%s\n", test);
	start = strstr(content, heading);
	if (!start)
		return section;
	section.body = start + strlen(heading);
	next = strstr(section.body, "\n" HEADING);
	section.len = next ? (size_t)(next + 1 - section.body) : strlen(section.body);
	for (const char *at = content; at < section.body; at++)
		section.line += *at == '\n';
	return section;
}

static void compare_section(const char *path, const char *test, const char *found)
{
	char *content = read_screens(path);
	struct section section = find_section(content, test);
	char *expected = strndup(section.body, section.len);

	if (!expected)
		abort();
	if ((*found || *expected) && !check_str(found, expected, "the screen", path, section.line))
		printf("if the new screen is right, run this test again with WEFT_BLESS=1\n");
	free(expected);
	free(content);
}

static void make_parents(char *path)
{
	for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
		*slash = '\0';
		(void)mkdir(path, 0777); /* a failure shows when the file is opened */
		*slash = '/';
	}
}

/* Writes the sections in the order of `tests`, and so drops those of deleted tests. */
static void rewrite_section(char *path, const char *test, const char *found,
			    const char *const *tests)
{
	char *content = read_screens(path);
	struct text fresh;
	FILE *file;

	text_open(&fresh);
	for (; *tests; tests++) {
		struct section section = find_section(content, *tests);

		if (strcmp(*tests, test) == 0)
			section = (struct section){ found, strlen(found) };
		if (section.len > 0)
			fprintf(fresh.stream, HEADING "%s\n%.*s", *tests, (int)section.len,
				section.body);
	}
	fclose(fresh.stream);
	if (fresh.len == 0) {
		if (unlink(path) < 0)
			REQUIRE(errno == ENOENT);
	} else if (strcmp(fresh.data, content) != 0) {
		make_parents(path);
		file = fopen(path, "we");
		REQUIRE(file && fputs(fresh.data, file) >= 0 && fclose(file) == 0);
	}
	free(fresh.data);
	free(content);
}

void screen_finish(const char *file, const char *test, const char *const *tests)
{
	const char *source = getenv("WEFT_SOURCE") ?: WEFT_SOURCE;
	const char *bless = getenv("WEFT_BLESS");
	bool blessing = bless && strcmp(bless, "1") == 0;
	/* Tests of one file may run side by side, while one of them rewrites it. */
	int lock = open(source, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	char path[PATH_MAX];

	if (lock >= 0)
		flock(lock, blessing ? LOCK_EX : LOCK_SH);
	if (!screen.stream)
		text_open(&screen);
	put_repeats();
	fclose(screen.stream);
	snprintf(path, sizeof(path), "%s/test/screens/unit/%s.txt", source, file);
	if (blessing && !check_failed())
		rewrite_section(path, test, screen.data, tests);
	compare_section(path, test, screen.data);
	if (lock >= 0)
		close(lock);
}
