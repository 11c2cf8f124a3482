/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The body of a member's record <-> its bytes. The bytes are what is signed, kept and relayed, so
 * the core calls these two pure functions itself: it gets them in its settings.
 */
#include "core/message.h"

extern const struct member_codec member_codec;
