/* SPDX-License-Identifier: Apache-2.0 */
/* The part of wire_messages.h that is about watches. */
#pragma once

#include "core/api/message.h"
#include "lib/wire_random.h"

void random_watch(struct prng *prng, struct capture_message *watch);
bool same_watch(const struct capture_message *a, const struct capture_message *b);
