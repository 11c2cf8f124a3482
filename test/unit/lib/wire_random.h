/* SPDX-License-Identifier: Apache-2.0 */
/* Random numbers and texts for the messages of wire_messages.h and wire_slices.h. */
#pragma once

#include "base/prng.h"
#include "core/api/types.h"
#include <ctype.h>

void random_bytes(struct prng *prng, void *to, size_t len);

/* 0, the largest value and everything between, each often. */
uint64_t random_u64(struct prng *prng);
uint32_t random_u32(struct prng *prng);
bool random_bool(struct prng *prng);
void random_string(struct prng *prng, char *to, size_t min, size_t max, char first);
void random_name(struct prng *prng, char *to);
