/* SPDX-License-Identifier: Apache-2.0 */
#include "base/arguments.h"

#include "base/arena.h"
#include "base/array.h"
#include "lib/check.h"

static const struct arguments_option options[] = {
	{ "verbose", 'v' },
	{ "output", 'o', "FORM" },
	{ "reset", 0, "[force]" },
};

static struct arguments_option option_at(const void *table, size_t i)
{
	return ((const struct arguments_option *)table)[i];
}

static const struct arguments_syntax syntax = { options, ARRAY_SIZE(options), option_at, "x help" };

/* `expected` has each argument in turn: <word>, name, name=value, or (error). */
static void check_line(const char *line, const char *expected)
{
	SCOPED_ARENA(arena);
	char *words[10] = { strtok(arena_strdup(&arena, line), " ") };
	struct arguments arguments = { &syntax, words };
	struct argument argument;
	struct err err = { 0 };
	const char *read = "";
	int result;

	for (size_t i = 0; words[i]; i++)
		words[i + 1] = strtok(NULL, " ");
	while ((result = arguments_next(&arguments, &argument, &err)) != 0) {
		if (result < 0)
			read = arena_printf(&arena, "%s (%s)", read, err.text);
		else if (argument.word)
			read = arena_printf(&arena, "%s <%s>", read, argument.word);
		else
			read = arena_printf(&arena, "%s %s", read, options[argument.option].name);
		if (result > 0 && argument.value)
			read = arena_printf(&arena, "%s=%s", read, argument.value);
	}
	CHECK_STR(read + 1, expected);
}

TEST(options_and_words_come_in_any_order)
{
	check_line("a --output json b --output=text -", "<a> output=json <b> output=text <->");
	check_line("-v -- -v --", "verbose <-v> <-->");
}

TEST(letters_share_a_word)
{
	check_line("-vo json -ojson -vv", "verbose output=json output=json verbose verbose");
}

TEST(an_optional_value_needs_an_equals_sign)
{
	check_line("--reset force --reset=force", "reset <force> reset=force");
}

TEST(names_cannot_be_abbreviated)
{
	check_line("--verb", "(there is no --verb; did you mean --verbose?)");
}

TEST(reading_goes_on_after_an_error)
{
	check_line("-x a", "(there is no -x; run 'x help' for a list) <a>");
	check_line("--verbose=on -o", "(--verbose takes no value) (-o: expected FORM after it)");
	check_line("--output", "(--output: expected FORM after it)");
}
