/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The proof that an ATTACH comes from a certain machine (protocol.md 2.1). The machine's secret
 * gives a key pair for each cluster, which signs the sender's uid. So no leader learns anything
 * that it could use, and the proof outlives every term.
 */
#include "core/node/node.h"

#include <sodium/crypto_generichash.h>

#include "core/api/sign.h"

static void state_uid(const struct uuid *cluster, const struct uid *uid, struct statement *ret)
{
	statement_begin(ret, "weft machine 1", cluster);
	statement_add_bytes(ret, uid->b, sizeof(uid->b));
}

void machine_prove(const struct machine_proof *secret, const struct uuid *cluster,
		   struct command *command)
{
	uint8_t seed[32] = { 0 };
	struct statement statement;
	struct sign_key key;

	if (memcmp(secret->b, seed, sizeof(seed)) == 0)
		return;
	(void)crypto_generichash(seed, sizeof(seed), cluster->b, sizeof(cluster->b), secret->b,
				 sizeof(secret->b));
	key = sign_key_from_seed(seed);
	state_uid(cluster, &command->uid, &statement);
	memcpy(command->attach.proof.b, key.pk.b, sizeof(key.pk.b));
	command->attach.proof_signature = sign_statement(&key, &statement);
}

bool machine_verify(const struct uuid *cluster, const struct command *command)
{
	struct statement statement;
	struct sign_pk pk;

	memcpy(pk.b, command->attach.proof.b, sizeof(pk.b));
	state_uid(cluster, &command->uid, &statement);
	return sign_verify(&pk, &statement, &command->attach.proof_signature);
}
