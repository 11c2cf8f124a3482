/* SPDX-License-Identifier: Apache-2.0 */
/* A join token lets the new machine verify the list of managers that a member sends it. */
#include "wire/peer/peer.h"

#include "lib/ledgers.h"

TEST(a_token_trusts_only_the_managers_of_its_cluster)
{
	struct manager_keys managers = { .version = 7, .n = 1, .keys = { sign_key_of(1).pk } };
	struct join_offer honest = { .cluster = { { 9 } },
				     .managers = join_managers_encode(&managers) };
	struct join_offer other_manager = honest, other_cluster = honest;
	struct join_token made = { .seed = { 1 } }, typed;
	char text[TEXT_TOKEN_MAX];

	join_token_pin(&made, &honest.cluster, &managers);
	REQUIRE(join_token_parse(join_token_text(text, &made), &typed));
	other_manager.managers.keys[0] = sign_key_of(2).pk;
	other_cluster.cluster.b[sizeof(made.cluster)]++; /* a byte that the token does not show */
	CHECK(join_token_trusts(&typed, &honest));
	CHECK(!join_token_trusts(&typed, &other_manager));
	CHECK(!join_token_trusts(&typed, &other_cluster));
}
