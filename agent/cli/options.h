/* SPDX-License-Identifier: Apache-2.0 */
/* The options of weftctl, in one table. Parsing, --help, the man page and completion all read it.
 * A new option takes a row there, and a bit and a field in verb.h. */
#pragma once

#include "cli/verb.h"

/* What follows the option, and the type of its field in struct call. */
enum option_kind {
	OPTION_FLAG,    /* nothing; bool */
	OPTION_TEXT,    /* const char *, never empty */
	OPTION_TEXTS,   /* struct values: the option may be repeated */
	OPTION_SECONDS, /* "90", "90s", "5m", "2h", "1d"; unsigned */
	OPTION_FORM,    /* "json" or "text"; bool, true for JSON */
};

struct cli_option {
	const char *name;
	char letter;       /* 0: it has no short form */
	const char *value; /* its word in --help; NULL: it takes none */
	unsigned bit;      /* enum verb_option; 0: every verb has it */
	enum option_kind kind;
	size_t field; /* offset in struct call */
	const char *help;
};

enum { OPTION_USAGE_SIZE = 40 };

/* NULL after the last. */
const struct cli_option *options_at(size_t i);

/* "--wait SECONDS", "-o json". Returns text. */
const char *options_usage(char text[static OPTION_USAGE_SIZE], const struct cli_option *option);

/* Stores the options in `call`, and moves all other words to the end of argv, from *ret_first on.
 * An error has been printed. */
enum exit_status options_read(int argc, char **argv, struct call *call, int *ret_first);
