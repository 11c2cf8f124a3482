/* SPDX-License-Identifier: Apache-2.0 */
/* A join token lets the new machine verify all that a member sends it. */
#include "wire/peer/peer.h"

#include "base/array.h"
#include "lib/ledgers.h"

#define SECRET "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"

TEST(a_token_trusts_only_the_answer_that_its_manager_would_give)
{
	struct manager_keys managers = { .version = 7, .n = 1, .keys = { sign_key_of(1).pk } };
	const struct join_offer honest = { .cluster = { { 9 } },
					   .managers = join_managers_encode(&managers),
					   .secret = SECRET,
					   .settings = "WEFT_TRUSTED_NETWORK=\n" };
	struct join_offer forged[6] = { honest, honest, honest, honest, honest, honest };
	struct join_token made = { .seed = { 1 } }, typed;
	char text[TEXT_TOKEN_MAX];
	struct keyring ring;
	struct hash terms;

	REQUIRE(keyring_decode(bytes_of(SECRET), "weft", &ring, NULL) == 0);
	terms = join_terms(honest.settings, &ring.keys[0]);
	join_token_pin(&made, &honest.cluster, &managers, &terms);
	REQUIRE(join_token_parse(join_token_text(text, &made), &typed));
	CHECK(join_token_trusts(&typed, &honest));
	forged[0].managers.keys[0] = sign_key_of(2).pk;
	forged[1].cluster.b[sizeof(made.cluster)]++; /* a byte that the token does not show */
	forged[2].secret[0] = '1';
	strcpy(forged[3].secret, "none");
	strcpy(forged[4].settings, "WEFT_TRUSTED_NETWORK=0.0.0.0/0\n");
	forged[5].managers.version[0]++;
	for (size_t i = 0; i < ARRAY_SIZE(forged); i++)
		CHECK(!join_token_trusts(&typed, &forged[i]));
}

TEST(a_token_that_pins_nothing_is_refused)
{
	CHECK(!join_token_parse("00112233445566778899aabbccddeeff", &(struct join_token){ 0 }));
}
