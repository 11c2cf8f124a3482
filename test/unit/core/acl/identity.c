/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/acl_world.h"

#include "base/array.h"

#define BYTES(text) ((struct bytes){ (const uint8_t *)(text), sizeof(text) - 1 })

TEST(an_identity_has_one_form_and_is_held_once)
{
	struct label labels[] = { { "b", "" }, { "a", "1" } };
	struct named_port port = { "p", PROTOCOL_TCP, 0x150 };
	const struct held_identity *kind;
	struct identity_id id;
	struct bytes bytes;

	begin_world();
	bytes = identity_pack(&(struct pod_identity){ "n", { 2, labels }, 1, &port }, &arena);
	CHECK(bytes_equal(bytes, BYTES("n\0\0\2a\0"
				       "1\0b\0\0\0\1p\0\6\1\x50")));
	kind = identity_hold(policies, bytes);
	REQUIRE(kind && kind->n_labels == 2 && kind->n_ports == 1);
	CHECK_STR(identity_label(kind, "a"), "1");
	CHECK_UINT(identity_unpack(kind, &arena)->ports[0].number, 0x150);
	id = kind->id;
	CHECK(identity_hold(policies, bytes) == kind && identity_hold_id(policies, &id) == kind);
	acl_set_remote(policies, POD(1), kind);
	for (int i = 0; i < 3; i++)
		identity_release(policies, kind);
	CHECK(acl_identity_at(policies, POD(1)) == kind);
	acl_set_remote(policies, POD(1), NULL);
	CHECK(!identity_hold_id(policies, &id));
}

/* Each order of release: a pattern may go before its borrowers. */
TEST(identities_that_are_alike_share_their_texts)
{
	enum { N = 3 };

	for (size_t first = 0; first < N; first++) {
		const struct held_identity *kinds[N];
		struct bytes bytes[N];

		begin_world();
		for (size_t i = 0; i < N; i++) {
			struct label labels[] = { { "app", TEXT("%0200d", 0) },
						  { i < 2 ? "index" : "a", TEXT("%zu", i) } };
			struct named_port port = { "p", PROTOCOL_TCP, i < 2 ? 80 : 81 };

			bytes[i] = identity_pack(
				&(struct pod_identity){ "n", { 2, labels }, 1, &port }, &arena);
			kinds[i] = identity_hold(policies, bytes[i]);
			REQUIRE(kinds[i]);
			CHECK(identity_label(kinds[i], "app") == identity_label(kinds[0], "app"));
		}
		for (size_t gone = 0; gone < N; gone++) {
			struct identity_id id = kinds[(first + gone) % N]->id;

			for (size_t i = first + gone; i < first + N; i++)
				CHECK(bytes_equal(identity_bytes(kinds[i % N], &arena),
						  bytes[i % N]));
			identity_release(policies, kinds[(first + gone) % N]);
			CHECK(!identity_hold_id(policies, &id));
		}
	}
}

TEST(a_small_identity_keeps_no_large_one_in_memory)
{
	const struct held_identity *large, *small;

	begin_world();
	large = identity_hold(policies,
			      packed_identity("n", TEXT("'app':'%060d','b':'%060d'", 0, 0), ""));
	small = identity_hold(policies, packed_identity("n", TEXT("'app':'%060d'", 0), ""));
	REQUIRE(large && small);
	CHECK(identity_label(small, "app") != identity_label(large, "app"));
}

TEST(other_bytes_are_not_an_identity)
{
	const struct bytes bad[] = {
		{ 0 },
		BYTES("\0\0\0\0\0"),
		BYTES("n n\0\0\0\0\0"),
		BYTES("n\0\0\0\0\0\0"),
		BYTES("n\0\0\1a\0\n\0\0\0"),
		BYTES("n\0\0\2b\0\0a\0\0\0\0"),
		BYTES("n\0\0\2a\0\0a\0\0\0\0"),
		BYTES("n\0\xff\xfe"
		      "a\0\0\0\0"),
		BYTES("n\0\xff\xff\0\0"),
	};
	struct bytes good;

	begin_world();
	for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
		CHECK(!identity_hold(policies, bad[i]));
	good = packed_identity("n", "'a':'b'", "{'name':'p','containerPort':1}");
	while (good.len-- > 0)
		CHECK(!identity_hold(policies, good));
}

TEST(an_identity_that_is_too_large_is_not_packed)
{
	struct label label = { "k" };
	struct pod_identity kind = { "n", { 1, &label } };

	begin_world();
	label.value = TEXT("%0*d", IDENTITY_BYTES_MAX - 9, 0);
	CHECK(identity_hold(policies, identity_pack(&kind, &arena)));
	label.value = TEXT("%s0", label.value);
	CHECK_UINT(identity_pack(&kind, &arena).len, 0);
}

TEST(unknown_labels_are_not_no_labels)
{
	const struct held_identity *kind;

	begin_world();
	kind = identity_hold_unlabelled(policies, "n");
	REQUIRE(kind && kind->unlabelled);
	CHECK(identity_hold(policies, identity_bytes(kind, &arena)) == kind);
	CHECK(identity_hold(policies, packed_identity("n", "", "")) != kind);
	CHECK(!identity_hold_unlabelled(policies, "") &&
	      !identity_hold_unlabelled(policies, TEXT("%064d", 0)));
}
