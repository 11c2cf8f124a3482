/* SPDX-License-Identifier: Apache-2.0 */
#include "policy_world.h"

#define BYTES(text) ((struct bytes){ (const uint8_t *)(text), sizeof(text) - 1 })

static void a_kind_has_one_form_and_is_held_once(void)
{
	struct label labels[] = { { "b", "" }, { "a", "1" } };
	struct named_port port = { "p", PROTOCOL_TCP, 0x150 };
	const struct held_kind *kind;
	struct kind_id id;
	struct bytes bytes;

	begin_world();
	bytes = kind_pack(&(struct kind){ "n", { 2, labels }, 1, &port }, &arena);
	CHECK(bytes_equal(bytes, BYTES("n\0\0\2a\0"
				       "1\0b\0\0\0\1p\0\6\1\x50")));
	kind = kind_hold(policies, bytes);
	REQUIRE(kind && kind->kind.labels.n == 2 && kind->kind.n_ports == 1);
	CHECK_STR(kind->kind.labels.items[0].value, "1");
	CHECK_UINT(kind->kind.ports[0].number, 0x150);
	id = kind->id;
	CHECK(kind_hold(policies, bytes) == kind && kind_hold_id(policies, &id) == kind);
	policies_set_remote(policies, POD(1), kind);
	for (int i = 0; i < 3; i++)
		kind_release(policies, kind);
	CHECK(policies_kind_at(policies, POD(1)) == &kind->kind);
	policies_set_remote(policies, POD(1), NULL);
	CHECK(!kind_hold_id(policies, &id));
}

static void other_bytes_are_no_kind(void)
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
	for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++)
		CHECK(!kind_hold(policies, bad[i]));
	good = kind_of("n", "'a':'b'", "{'name':'p','containerPort':1}");
	while (good.len-- > 0)
		CHECK(!kind_hold(policies, good));
}

static void a_kind_that_is_too_large_is_not_packed(void)
{
	struct label label = { "k" };
	struct kind kind = { "n", { 1, &label } };

	begin_world();
	label.value = TEXT("%0*d", KIND_BYTES_MAX - 9, 0);
	CHECK(kind_hold(policies, kind_pack(&kind, &arena)));
	label.value = TEXT("%s0", label.value);
	CHECK_UINT(kind_pack(&kind, &arena).len, 0);
}

static void unknown_labels_are_not_no_labels(void)
{
	const struct held_kind *kind;

	begin_world();
	kind = kind_hold_unlabelled(policies, "n");
	REQUIRE(kind && kind->unlabelled);
	CHECK(kind_hold(policies, kind->bytes) == kind);
	CHECK(kind_hold(policies, kind_of("n", "", "")) != kind);
	CHECK(!kind_hold_unlabelled(policies, "") &&
	      !kind_hold_unlabelled(policies, TEXT("%064d", 0)));
}

int main(void)
{
	RUN(a_kind_has_one_form_and_is_held_once);
	RUN(other_bytes_are_no_kind);
	RUN(a_kind_that_is_too_large_is_not_packed);
	RUN(unknown_labels_are_not_no_labels);
	end_world();
	return check_report();
}
