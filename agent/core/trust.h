/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Which keeper's signature counts (protocol.md 2.11). A member has the term key in node.log. A
 * newcomer asks its own sources, the addresses of --peer and of the platform's nodes: any insider
 * can greet it first with a ledger of its own, but cannot answer at these addresses.
 */
#include "core/links.h"

enum { TRUST_SILENCE_MS = 5000 };

struct trust {
	struct sign_pk term_pk;  /* zero: this node is a newcomer */
	uint64_t least_version;  /* shown last, by this process or the one before */
	bool witnessed;          /* a source has shown a key */
	struct instant alone_at; /* from then on one source is enough */
};

struct core;

void trust_greeted(struct core *core, struct link *link, const struct hello *hello);
/* The neighbour follows this key, by its own word. */
void trust_shown(struct core *core, struct link *link, const struct sign_pk *term_pk);
/* A ledger may come over this link. */
bool trust_admits(struct core *core, const struct link *link);
