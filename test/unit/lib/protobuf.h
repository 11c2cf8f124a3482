/* SPDX-License-Identifier: Apache-2.0 */
/* Protobuf by hand, for tests that need what an encoder would never write. */
#pragma once

#include "base/bytes.h"

void pb_varint(struct writer *w, uint64_t value);
void pb_tag(struct writer *w, uint32_t field, unsigned type);
void pb_number(struct writer *w, uint32_t field, uint64_t value);
void pb_fixed32(struct writer *w, uint32_t field, uint32_t value);
void pb_fixed64(struct writer *w, uint32_t field, uint64_t value);
void pb_bytes(struct writer *w, uint32_t field, const void *data, size_t len);
void pb_string(struct writer *w, uint32_t field, const char *text);

/* What `inner` holds, as a message inside. */
void pb_message(struct writer *w, uint32_t field, const struct writer *inner);
