/* SPDX-License-Identifier: Apache-2.0 */
/* The handshake against the four vectors that the Go module github.com/flynn/noise 1.1.0 publishes
 * for this suite (vectors.txt): three messages of the handshake and two after it. */
#include "wire/peer/peer.h"

#include <sodium.h>

#include "base/array.h"
#include "base/text.h"
#include "lib/check.h"

static const char psk[] = "!verysecretverysecretverysecret!";
static const char *const statics[] = {
	"000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
	"0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20",
};
static const char *const ephemerals[] = {
	"202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f",
	"4142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f60",
};

static const struct vector {
	const char *prologue;
	struct {
		const char *payload, *hex;
	} messages[5];
} vectors[] = {
	{ "",
	  {
		  { "", "358072d6365880d1aeea329adf9121383851ed21a28e3b75e965d0d2cd166254"
			"e89ad728d1b3555e8affba774c455ecf" },
		  { "", "64b101b1d0be5a8704bd078f9895001fc03e8e9f9522f188dd128d9846d48466"
			"def8302a4ce14b6d8679764f5605d198853b8968688d7432e591c0371dbd9c27"
			"1e7509b3366c251d193c2b6173162f24bfb214c9912e36dbc2bebcd0c5a41310" },
		  { "", "7ae518aa6a3882fac6b6d6fcd88954cccf404ea1aa2a075d533916de39720ebb"
			"d5a2fc7c5df275e6d9ac02a752f651f67f737345e8c1310db32861d8fb0233f9" },
		  { "yellowsubmarine",
		    "fd0638db68611323934a1dc1c26175ddc9abfbf887629ce59b4303156bcaa1" },
		  { "submarineyellow",
		    "3d9c9f74481ef29d381234288ecb1d26afa997692fff8407cbf6da726a5725" },
	  } },
	{ "",
	  {
		  { "test_msg_0", "358072d6365880d1aeea329adf9121383851ed21a28e3b75e965d0d2cd166254"
				  "1fe2db7a97bbe9c0027b7090cb11725f0947318b6d1f1ad08ce7" },
		  { "test_msg_1", "64b101b1d0be5a8704bd078f9895001fc03e8e9f9522f188dd128d9846d48466"
				  "def8302a4ce14b6d8679764f5605d198853b8968688d7432e591c0371dbd9c27"
				  "e50840bb3f7e4c87ca8f5414ba3078aa5c032641bc1cdaccd5aa58bfd328b297"
				  "2ff47f99ced9a6b7aef3" },
		  { "test_msg_2", "7ae518aa6a3882fac6b6d6fcd88954cccf404ea1aa2a075d533916de39720ebb"
				  "186eba1bc5bdad09bcab5739864ca692519efda7f74013ae0602622d1accdeb0"
				  "4f261e1eb1ada91b5a00" },
		  { "yellowsubmarine",
		    "fd0638db68611323934a1dc1c26175ddc9abfbf887629ce59b4303156bcaa1" },
		  { "submarineyellow",
		    "3d9c9f74481ef29d381234288ecb1d26afa997692fff8407cbf6da726a5725" },
	  } },
	{ "notsecret",
	  {
		  { "", "358072d6365880d1aeea329adf9121383851ed21a28e3b75e965d0d2cd166254"
			"daabd705d9da7c80c426df55902fb9cc" },
		  { "", "64b101b1d0be5a8704bd078f9895001fc03e8e9f9522f188dd128d9846d48466"
			"def8302a4ce14b6d8679764f5605d198853b8968688d7432e591c0371dbd9c27"
			"c142d82a45eca7997eeec4e81381209cd1cc75dc52230a6ad5dc90432748d6df" },
		  { "", "7ae518aa6a3882fac6b6d6fcd88954cccf404ea1aa2a075d533916de39720ebb"
			"5a679823352dc4b0bbbb47c9dc418fbf6185f09c57410138d19557733bdfd046" },
		  { "yellowsubmarine",
		    "fd0638db68611323934a1dc1c26175ddc9abfbf887629ce59b4303156bcaa1" },
		  { "submarineyellow",
		    "3d9c9f74481ef29d381234288ecb1d26afa997692fff8407cbf6da726a5725" },
	  } },
	{ "notsecret",
	  {
		  { "test_msg_0", "358072d6365880d1aeea329adf9121383851ed21a28e3b75e965d0d2cd166254"
				  "1fe2db7a97bbe9c0027b1f62071910cfd2266573bb14a7de4342" },
		  { "test_msg_1", "64b101b1d0be5a8704bd078f9895001fc03e8e9f9522f188dd128d9846d48466"
				  "def8302a4ce14b6d8679764f5605d198853b8968688d7432e591c0371dbd9c27"
				  "c0e397d4a328006c00af1dc428f95bc55c032641bc1cdaccd5aae41c3d70b1d3"
				  "9ac256cf6c07a7430831" },
		  { "test_msg_2", "7ae518aa6a3882fac6b6d6fcd88954cccf404ea1aa2a075d533916de39720ebb"
				  "1eaeb854d104e73a1406c7ff4ad6beed519efda7f74013ae060269ba43ed1a29"
				  "4c9c44cff50595ad1324" },
		  { "yellowsubmarine",
		    "fd0638db68611323934a1dc1c26175ddc9abfbf887629ce59b4303156bcaa1" },
		  { "submarineyellow",
		    "3d9c9f74481ef29d381234288ecb1d26afa997692fff8407cbf6da726a5725" },
	  } },
};

static void begin(struct noise sides[2], const char *prologue)
{
	for (int i = 0; i < 2; i++) {
		struct noise_keys keys;

		memcpy(keys.psk, psk, NOISE_KEY_LEN);
		REQUIRE(text_parse_hex(statics[i], keys.secret, NOISE_KEY_LEN, NULL) == 0);
		REQUIRE(text_parse_hex(ephemerals[i], keys.ephemeral, NOISE_KEY_LEN, NULL) == 0);
		REQUIRE(crypto_scalarmult_base(keys.public, keys.secret) == 0);
		noise_init(&sides[i], i == 0, &keys, bytes_of(prologue));
	}
}

static void check_vector(const struct vector *vector)
{
	uint8_t buf[128], plain[32], send[2][32], receive[2][32], nonce[12] = { 0 };
	char hex[2 * sizeof(buf) + 1];
	struct noise sides[2];

	begin(sides, vector->prologue);
	for (int i = 0; i < NOISE_MESSAGES; i++) {
		struct writer w = writer_to(buf, sizeof(buf)),
			      got = writer_to(plain, sizeof(plain));

		REQUIRE(noise_write(&sides[i % 2], bytes_of(vector->messages[i].payload), &w));
		CHECK_STR(text_hex(hex, buf, w.len), vector->messages[i].hex);
		REQUIRE(noise_read(&sides[1 - i % 2], writer_bytes(&w), &got));
		CHECK(bytes_are(writer_bytes(&got), vector->messages[i].payload));
	}
	for (int i = 0; i < 2; i++)
		noise_split(&sides[i], send[i], receive[i]);
	for (int i = 0; i < 2; i++) {
		struct bytes payload = bytes_of(vector->messages[3 + i].payload);

		CHECK_MEM(sides[i].their_static, sides[1 - i].own.public, NOISE_KEY_LEN);
		CHECK_MEM(send[i], receive[1 - i], NOISE_KEY_LEN);
		CHECK_UINT(sides[i].curve_operations, 4);
		(void)crypto_aead_chacha20poly1305_ietf_encrypt(
			buf, NULL, payload.data, payload.len, NULL, 0, NULL, nonce, send[i]);
		CHECK_STR(text_hex(hex, buf, payload.len + 16), vector->messages[3 + i].hex);
	}
}

TEST(published_vectors_pass)
{
	for (size_t i = 0; i < ARRAY_SIZE(vectors); i++)
		check_vector(&vectors[i]);
}

TEST(wrong_lengths_are_refused)
{
	uint8_t buf[64];
	struct writer w = writer_to(buf, sizeof(buf));
	struct noise sides[2];

	begin(sides, "");
	REQUIRE(noise_write(&sides[0], bytes_of("no room"), &w));
	for (size_t len = 0; len <= w.len; len++) {
		struct noise listener = sides[1];

		CHECK(!noise_read(&listener, (struct bytes){ buf, len }, &(struct writer){ 0 }));
	}
}

/* A holder of the psk names a static key whose secret it does not have, or the point 0. */
TEST(a_static_key_must_be_proven)
{
	for (int filler = 0; filler <= 9; filler += 9) {
		struct noise sides[2];

		begin(sides, "");
		memset(sides[0].own.public, filler, NOISE_KEY_LEN);
		for (int i = 0; i < NOISE_MESSAGES; i++) {
			uint8_t buf[NOISE_OVERHEAD_MAX];
			struct writer w = writer_to(buf, sizeof(buf)), none = { 0 };

			REQUIRE(noise_write(&sides[i % 2], (struct bytes){ 0 }, &w));
			CHECK(noise_read(&sides[1 - i % 2], writer_bytes(&w), &none) == (i < 2));
		}
	}
}
