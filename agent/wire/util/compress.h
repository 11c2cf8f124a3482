/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* zlib for whole buffers. The results are in the arena. */
#include "base/arena.h"
#include "base/bytes.h"

struct bytes compress_bytes(struct bytes plain, struct arena *arena);
/* The reader is broken if the checksum is wrong, or if there are more than `max` bytes. */
struct reader compress_undo(struct bytes packed, unsigned long max, struct arena *arena);
