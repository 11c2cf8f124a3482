/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Signed statements (protocol.md 2.11): Ed25519 over a string that names its kind and its cluster,
 * so that no signature is valid for another purpose. Pure: Ed25519 needs no random bytes.
 */
#include "core/api/types.h"

enum { STATEMENT_MAX = 128 + MEMBER_BODY_MAX };

struct statement {
	size_t len;
	uint8_t b[STATEMENT_MAX];
};

/* kind: "weft member 1", "weft ledger 1" and so on. The fields follow in the protocol's order. */
void sign_statement_begin(struct statement *statement, const char *kind,
			  const struct uuid *cluster);
void sign_statement_add_u64(struct statement *statement, uint64_t number);
void sign_statement_add_bytes(struct statement *statement, const void *data, size_t len);

struct sign_key sign_key_from_seed(const uint8_t seed[32]);
struct signature sign_statement(const struct sign_key *key, const struct statement *statement);
bool sign_verify(const struct sign_pk *pk, const struct statement *statement,
		 const struct signature *signature);
