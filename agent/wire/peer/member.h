/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The body of a member's record <-> its bytes. The bytes are what is signed, kept and relayed, so
 * the core calls these two pure functions itself: it gets them in its settings.
 */
#include "core/api/message.h"

/* One field of struct facts. It has the same name in MemberBody and in weftctl's JSON. */
struct fact_field {
	const char *name;
	size_t offset, size, wire_offset;
};

extern const struct fact_field fact_fields[];
extern const size_t n_fact_fields;

extern const struct member_codec member_codec;
