/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/peer.h"

#include "lib/check.h"
#include "lib/conn_pair.h"

/* The numbers come from Python's hashlib and Argon2's reference implementation. */
TEST(keys_are_derived_as_the_protocol_says)
{
	struct keyring ring;

	REQUIRE(keyring_decode(bytes_of("# ours\n\n  " KEY_A "password:twelve chars \r\n" KEY_A
					"none"),
			       "weft", &ring, NULL) == 0);
	CHECK_UINT(ring.ids.n, 3);
	CHECK_UINT(ring.ids.id[0], 0x614fda3dec4d0f1e);
	CHECK_UINT(ring.keys[0].cluster_tag, 0xe563178f2e19385e);
	CHECK_UINT(ring.ids.id[1], 0x89bc87702a6dbe87);
	CHECK_UINT(ring.ids.id[2], KEY_ID_NONE);
}

static void refused(const char *file)
{
	struct keyring ring = { .ids = { 1, { 7 } } };
	struct err err = { 0 };

	CHECK(keyring_decode(bytes_of(file), "weft", &ring, &err) < 0);
	CHECK_SCREEN(err.text);
	CHECK(ring.ids.n == 1 && ring.ids.id[0] == 7);
}

TEST(errors_name_the_line_and_quote_nothing)
{
	refused("");
	refused("#" KEY_A);
	refused(&KEY_A[2]);
	refused(KEY_A "\na" KEY_B);
	refused(KEY_OF("aaaaaaaaaaaaaaaabbbbbbbbbbbbbbbb"));
	refused("a long and very secret sentence");
	refused("password:elev\xc3\xa9n char");
	refused(KEY_A KEY_B KEY_C "none\n" KEY_A);
}
