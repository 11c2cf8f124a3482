/* SPDX-License-Identifier: Apache-2.0 */
/* Identity: keys and hashes against published values, the file at every cut and flip. */
#include "wire/peer/peer.h"

#include "base/text.h"

#include "lib/check.h"

/* RFC 7748, 6.1: Alice's keys. */
static const char alice_secret[] =
	"77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a";
static const char alice_public[] =
	"8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a";

static void from_hex(const char *hex, void *ret, size_t len)
{
	struct err err;

	REQUIRE(text_parse_hex(hex, ret, len, &err) == 0);
}

static struct identity alice(void)
{
	struct identity identity;
	uint8_t secret[32];

	from_hex(alice_secret, secret, 32);
	identity_make(&identity, secret);
	return identity;
}

TEST(keys_and_uid)
{
	struct identity identity = alice();
	uint8_t public_key[32], uid_bytes[16];
	struct uid uid = identity_uid(identity.public_key);

	from_hex(alice_public, public_key, 32);
	CHECK_MEM(identity.public_key, public_key, 32);
	CHECK_UINT(identity.incarnation, 0);
	/* BLAKE2b-128 of the public key, by Python's hashlib */
	from_hex("15b689321abfea25a478a451efca7847", uid_bytes, 16);
	CHECK_MEM(uid.b, uid_bytes, 16);
}

TEST(macs_are_local_and_differ)
{
	struct mac of_zero = uid_mac(&(struct uid){ 0 });

	for (unsigned bit = 0; bit < 128; bit++) {
		struct uid uid = { 0 };
		struct mac mac;

		uid.b[bit / 8] = (uint8_t)(0x80 >> bit % 8);
		mac = uid_mac(&uid);
		CHECK_UINT(mac.b[0] & 3u, 2);
		CHECK((memcmp(&mac, &of_zero, sizeof(mac)) != 0) == (bit < 46));
	}
}

static struct bytes text(const char *t)
{
	return (struct bytes){ (const uint8_t *)t, strlen(t) };
}

TEST(boots_differ_in_each_part)
{
	uint8_t random[16] = { 1 }, other[16] = { 2 };
	struct boot_id a = identity_boot(text("boot"), 1, random), b;

	b = identity_boot(text("boot"), 1, random);
	CHECK(boot_eq(&a, &b));
	b = identity_boot(text("boos"), 1, random);
	CHECK(!boot_eq(&a, &b));
	b = identity_boot(text("boot"), 2, random);
	CHECK(!boot_eq(&a, &b));
	b = identity_boot(text("boot"), 1, other);
	CHECK(!boot_eq(&a, &b));
}

TEST(the_file_comes_back)
{
	struct identity identity = alice(), back;
	uint8_t file[IDENTITY_FILE_MAX];
	size_t len;

	identity.incarnation = 0x0102030405060708;
	identity.cluster.b[15] = 9;
	identity.node = identity_node("n1");
	identity.creates = true;
	len = identity_encode(&identity, file);
	CHECK_UINT(len, 77);
	REQUIRE(identity_decode((struct bytes){ file, len }, &back, NULL) == 0);
	CHECK_MEM(&back, &identity, offsetof(struct identity, creates) + 1);
}

static struct err refused(const uint8_t *file, size_t len)
{
	struct identity back;
	struct err err = { 0 };

	CHECK(identity_decode((struct bytes){ file, len }, &back, &err) < 0);
	CHECK(*err.text);
	return err;
}

TEST(damage_is_seen)
{
	struct identity identity = alice();
	uint8_t file[IDENTITY_FILE_MAX];
	size_t len = identity_encode(&identity, file);

	for (size_t cut = 0; cut < len; cut++)
		refused(file, cut);
	CHECK_SCREEN(refused(file, len + 1).text);
	for (size_t bit = 0; bit < 8 * len; bit++) {
		file[bit / 8] ^= (uint8_t)(1 << bit % 8);
		refused(file, len);
		file[bit / 8] ^= (uint8_t)(1 << bit % 8);
	}
	file[7] = 2;
	CHECK_SCREEN(refused(file, len).text);
	file[7] = 1;
	file[3]++;
	CHECK_SCREEN(refused(file, len).text);
}
