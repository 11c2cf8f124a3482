/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Screens pin the product's sentences outside the tests, so that rewording one changes no C file.
 *
 * A test compares codes and fields. Where the wording itself matters, it passes the text to
 * CHECK_SCREEN. In the end, these texts must equal its section of test/screens/unit/FILE.txt.
 * With WEFT_BLESS=1 in the environment the section is rewritten instead: review that with git diff.
 */
#pragma once

#include <stdbool.h>

#define CHECK_SCREEN(text) screen_add(NULL, (text))
/* Shows the input above the text that it caused, for whoever reads the screen. */
#define CHECK_SCREEN_FOR(input, text) screen_add((input), (text))

void screen_add(const char *input, const char *text);

/* For main.c. `file` is like "core/ledger/apply"; `tests` names its tests and ends with NULL. */
void screen_finish(const char *file, const char *test, const char *const *tests);
