/* SPDX-License-Identifier: Apache-2.0 */
/* The part of wire_messages.h that is about slices. */
#pragma once

#include "core/api/message.h"
#include "lib/wire_random.h"

void random_slices(struct prng *prng, struct arena *arena, struct slice_batch *ret);
void random_want_slices(struct prng *prng, struct want_slices *ret);
bool same_slices(const struct slice_batch *a, const struct slice_batch *b);
bool same_want_slices(const struct want_slices *a, const struct want_slices *b);
