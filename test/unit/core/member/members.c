/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/private.h"

#include "base/prng.h"
#include "lib/check.h"

static const struct instant now = { .ms = 1 };
static uint8_t room[MEMBER_BODY_MAX];

static struct member_update said(uint8_t who, uint64_t incarnation, uint64_t version)
{
	struct member_update update = { .incarnation = incarnation, .version = version };

	memset(update.uid.b, who, sizeof(update.uid.b));
	update.raw = (struct bytes){ .data = (const uint8_t *)"body", .len = 4 };
	return update;
}

/* Keeps the update if it wins, as gossip does. Returns 1, 0 or -1: newer, equal or older. */
static int merge(struct members *members, const struct member_update *update)
{
	const struct member *held = members_by_uid(members, &update->uid);
	int order = held ? members_compare(members, update, held) : 1;

	if (order > 0)
		members_put(members, update, now);
	return (order > 0) - (order < 0);
}

TEST(order_of_statements)
{
	struct members members;
	struct member_update update = said(7, 2, 5);

	members = (struct members){ 0 };
	CHECK_INT(merge(&members, &update), 1);
	CHECK_INT(merge(&members, &update), 0);
	update = said(7, 2, 4);
	CHECK_INT(merge(&members, &update), -1);
	update = said(7, 1, 99);
	CHECK_INT(merge(&members, &update), -1);
	update = said(7, 3, 1);
	CHECK_INT(merge(&members, &update), 1);
	CHECK_UINT(members.slots[0]->incarnation, 3);
	CHECK_MEM(members_raw(&members, members.slots[0], room).data, "body", 4);
	members_done(&members);
}

TEST(both_addresses_are_kept_in_any_combination)
{
	static const struct ip ips[] = { { { 0 }, 0 },
					 { { 192, 0, 2, 1 }, 4 },
					 { { 192, 0, 2, 2 }, 4 },
					 { { 0xfd, [15] = 1 }, 16 },
					 { { 0xfd, [15] = 2 }, 16 } };
	struct members members;

	members = (struct members){ 0 };
	for (uint8_t i = 0; i < 25; i++) {
		struct member_update update = said(i, 1, 1);
		const struct member *member;
		struct endpoint control;
		struct ip vtep;
		uint32_t slot;

		update.body.control = endpoint_at(ips[i / 5], 6785);
		update.body.vtep_ip = ips[i % 5];
		slot = members_put(&members, &update, now);
		member = members.slots[slot];
		control = members_control(member);
		vtep = members_vtep(member);
		CHECK(endpoint_eq(&control, &update.body.control) && ip_eq(&vtep, &ips[i % 5]));
		CHECK_MEM(members_raw(&members, member, room).data, "body", 4);
	}
	members_done(&members);
}

TEST(the_greater_signature_wins)
{
	struct member_update less = said(7, 2, 6), greater = less;
	struct members members;
	uint64_t digest;

	greater.signature.b[32] = 1;
	members = (struct members){ 0 };
	merge(&members, &less);
	digest = members.digest;
	CHECK_INT(merge(&members, &greater), 1);
	CHECK(members.digest != digest);
	CHECK_INT(merge(&members, &less), -1);
	members_done(&members);
}

/* The same statements in any order give the same ring and the same digest. */
TEST(order_does_not_matter)
{
	struct members one, two;
	uint64_t buckets[MEMBER_BUCKETS];
	struct prng prng;

	prng_seed(&prng, 11);
	one = (struct members){ 0 };
	two = (struct members){ 0 };
	for (int i = 0; i < 2000; i++) {
		struct member_update update = said((uint8_t)prng_below(&prng, 200),
						   prng_below(&prng, 3), prng_below(&prng, 9));

		merge(&one, &update);
		if (i % 3 == 0)
			members_remove(&one, (uint32_t)prng_below(&prng, one.n));
	}
	for (size_t i = one.n; i-- > 0;) {
		struct member_update update;

		members_update_of(one.slots[i], &update);
		update.raw = members_raw(&one, one.slots[i], room);
		merge(&two, &update);
	}
	REQUIRE(one.n == two.n);
	CHECK_UINT(one.digest, two.digest);
	CHECK_UINT(one.digest, members_recompute(&one, buckets));
	CHECK_MEM(one.buckets, buckets, sizeof(buckets));
	for (size_t i = 0; i < one.n; i++)
		CHECK(uid_eq(&one.slots[one.ring[i]]->uid, &two.slots[two.ring[i]]->uid));
	members_done(&one);
	members_done(&two);
}

TEST(any_body_comes_back_byte_for_byte)
{
	struct member_update update = said(7, 1, 1);
	uint8_t body[MEMBER_BODY_MAX];
	struct members members;
	struct prng prng;

	prng_seed(&prng, 11);
	members = (struct members){ 0 };
	for (size_t round = 0; round < 2 * sizeof(body); round++) {
		update.raw = (struct bytes){ body, round / 2 + 1 };
		for (size_t i = 0; i < update.raw.len; i++) /* half or all of them differ */
			body[i] = (uint8_t)(prng_below(&prng, 2) + round % 2 * 2);
		members_put(&members, &update, now);
		CHECK(bytes_equal(members_raw(&members, members.slots[0], room), update.raw));
	}
	members_done(&members);
}

TEST(ring_wraps)
{
	struct members members;
	struct member_update low = said(1, 1, 1), high = said(9, 1, 1);
	struct uid absent = said(5, 0, 0).uid;

	members = (struct members){ 0 };
	CHECK_UINT(members_ring_after(&members, &absent), MEMBER_NONE);
	merge(&members, &high);
	merge(&members, &low);
	CHECK_UINT(members_ring_after(&members, &low.uid), 1);
	CHECK_UINT(members_ring_after(&members, &high.uid), 0);
	CHECK_UINT(members_ring_after(&members, &absent), 1);
	CHECK(members_by_uid(&members, &absent) == NULL);
	members_done(&members);
}

TEST(the_control_address_is_kept)
{
	struct member_update update = said(7, 1, 1);
	struct members members;

	members = (struct members){ 0 };
	for (uint8_t len = 4; len <= 16; len += 12) {
		struct endpoint control = { .ip_len = len, .port = 6785 };

		memset(control.ip, len, len);
		update.body.control = control;
		members_put(&members, &update, now);
		control = members_control(members.slots[0]);
		CHECK(endpoint_eq(&control, &update.body.control));
		CHECK_INT(members_compare(&members, &update, members.slots[0]), 0);
	}
	members_done(&members);
}
