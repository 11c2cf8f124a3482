/* SPDX-License-Identifier: Apache-2.0 */
/* What `weftctl status` shows of encryption. An older agent says nothing of it. */
#pragma once

#include <stdbool.h>

#include "cli/json.h"
#include "proto/local.pb-c.h"

/* Some node asks this one for encryption. Else nothing is printed. */
bool encryption_is_on(const Weft__Local__Encryption *encryption);
void encryption_print(const Weft__Local__Encryption *encryption);
