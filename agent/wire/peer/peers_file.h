/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A list of agents as text, for --peers-file and for the cache in the state directory. Each line
 * has one address, with or without a port. '#' begins a comment.
 */
#include "base/err.h"
#include "base/text.h"
#include "core/api/types.h"

enum { ENDPOINTS_FILE_MAX = 1 << 20 };

/* Checks all lines and stores the first `max` addresses. Returns their number, or -EINVAL. */
int endpoints_decode(struct bytes file, uint16_t default_port, struct endpoint *ret, size_t max,
		     struct err *err);
/* `text` has room for n * TEXT_ENDPOINT_MAX bytes. */
struct bytes endpoints_encode(const struct endpoint *endpoints, size_t n, char *text);
