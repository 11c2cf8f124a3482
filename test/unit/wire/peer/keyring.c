/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/peer.h"

#include "lib/check.h"
#include "lib/conn_pair.h"

/* The numbers come from Python's hashlib. */
TEST(keys_are_derived_as_the_protocol_says)
{
	struct keyring ring;

	REQUIRE(keyring_decode(bytes_of("# ours\n\n  " KEY_A " \r\n" KEY_B KEY_A), "weft", &ring,
			       NULL) == 0);
	CHECK_UINT(ring.ids.n, 2);
	CHECK_UINT(ring.ids.id[0], 0x614fda3dec4d0f1e);
	CHECK_UINT(ring.keys[0].cluster_tag, 0xe563178f2e19385e);
	CHECK_UINT(ring.ids.id[1], 0x7d22ab8b0b8af88c);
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
	refused("password:a long and very secret sentence");
	refused("none");
	refused(KEY_A "none");
	refused(KEY_A KEY_B KEY_C KEY_A KEY_B);
}
