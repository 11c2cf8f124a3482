/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of Weave Net that its users will try, and what replaces them. None of them runs
 * anything: the effects differ too much for a script to rely on. */
#pragma once

#include <stdbool.h>

/* True: the words begin with such a command, and the advice is printed. They end with NULL. */
bool weave_advise(char *const *words);
