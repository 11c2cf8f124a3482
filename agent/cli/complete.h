/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl --complete WORD...`, for the scripts in deploy/completion. The words are those of a
 * command line after "weftctl"; the last one is being typed, and may be empty. Each line of the
 * answer is a word that could stand there, perhaps with a tab and a description. The line ":files"
 * leaves the rest to the shell. No error is ever printed. */
#pragma once

#include "cli/verb.h"

void complete_print(const struct verb *const *verbs, size_t n_verbs, char *const *words,
		    size_t n_words);
