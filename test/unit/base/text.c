/* SPDX-License-Identifier: Apache-2.0 */
/* Text of addresses: both ways, and every wrong spelling is told what was expected. */
#include "base/text.h"

#include <errno.h>

#include "base/array.h"
#include "lib/check.h"

TEST(formats_ip4)
{
	CHECK_STR(text_ip4(TEXT_BUF(IP4), 0), "0.0.0.0");
	CHECK_STR(text_ip4(TEXT_BUF(IP4), 0x0a20ff01), "10.32.255.1");
	CHECK_STR(text_ip4(TEXT_BUF(IP4), UINT32_MAX), "255.255.255.255");
	CHECK_STR(text_prefix(TEXT_BUF(PREFIX), 0x0a200000, 12), "10.32.0.0/12");
	CHECK_STR(text_prefix(TEXT_BUF(PREFIX), UINT32_MAX, 32), "255.255.255.255/32");
}

TEST(formats_ip6)
{
	static const struct {
		uint8_t ip[16];
		const char *text;
	} cases[] = {
		{ { 0 }, "::" },
		{ { [15] = 1 }, "::1" },
		{ { 0xfe, 0x80 }, "fe80::" },
		{ { 0x20, 1, 0x0d, 0xb8, [15] = 7 }, "2001:db8::7" },
		/* one zero group stays; of two equal runs the first goes (RFC 5952 4.2) */
		{ { 0x20, 1, 0xd, 0xb8, 0, 0, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1 },
		  "2001:db8:0:1:1:1:1:1" },
		{ { 0x20, 1, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1 }, "2001:0:0:1::1" },
		{ { 0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1 }, "2001:db8::1:0:0:1" },
		{ { 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255,
		    255 },
		  "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		char expected[TEXT_ENDPOINT_MAX];
		uint8_t back[16];

		snprintf(expected, sizeof(expected), "[%s]:1", cases[i].text);
		CHECK_STR(text_endpoint(TEXT_BUF(ENDPOINT), cases[i].ip, 16, 1), expected);
		CHECK_INT(text_parse_ip6(cases[i].text, back, NULL), 0);
		CHECK_MEM(back, cases[i].ip, 16);
	}
}

TEST(formats_the_rest)
{
	static const uint8_t some[16] = { 0xde, 0xad, 0xbe, 0xef, 0, 1, 2,    3,
					  4,    5,    6,    7,    8, 9, 0x0a, 0xff };
	static const uint8_t ip4[4] = { 192, 0, 2, 7 };
	char hex[33];

	CHECK_STR(text_mac(TEXT_BUF(MAC), some), "de:ad:be:ef:00:01");
	CHECK_STR(text_uuid(TEXT_BUF(UUID), some), "deadbeef-0001-0203-0405-060708090aff");
	CHECK_STR(text_hex(hex, some, 16), "deadbeef000102030405060708090aff");
	CHECK_STR(text_hex(hex, some, 0), "");
	CHECK_STR(text_endpoint(TEXT_BUF(ENDPOINT), ip4, 4, 6785), "192.0.2.7:6785");
	CHECK_STR(text_endpoint(TEXT_BUF(ENDPOINT), some, 16, 65535),
		  "[dead:beef:1:203:405:607:809:aff]:65535");
	CHECK_STR(text_endpoint(TEXT_BUF(ENDPOINT), some, 0, 1), "-");
}

TEST(parses_ip4)
{
	static const char *const wrong[] = { "",          "1.2.3",     "1.2.3.4.5",
					     "256.1.1.1", "01.2.3.4",  "1.2.3.4 ",
					     " 1.2.3.4",  "1..2.3",    "1.2.3.-4",
					     "a.b.c.d",   "1.2.3.4/8", "+1.2.3.4",
					     "1.2.3.999", "00.0.0.0",  "4294967297.0.0.0" };
	uint32_t ip = 7;

	CHECK_INT(text_parse_ip4("10.32.0.1", &ip, NULL), 0);
	CHECK_UINT(ip, 0x0a200001);
	CHECK_INT(text_parse_ip4("255.255.255.255", &ip, NULL), 0);
	CHECK_UINT(ip, UINT32_MAX);
	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		struct err err = { 0 };

		CHECK(text_parse_ip4(wrong[i], &ip, &err) < 0);
		CHECK_SCREEN(err.text);
		CHECK_UINT(ip, UINT32_MAX);
	}
}

TEST(parses_prefixes)
{
	static const char *const wrong[] = { "10.32.0.0",    "10.32.0.0/",    "10.32.0.0/33",
					     "10.32.0.0/-1", "10.32.0.0/012", "10.32.0.0/12x",
					     "10.32/12",     "/12",           "10.32.0.0/ 12" };
	struct err err = { 0 };
	uint32_t ip = 7;
	uint8_t len = 7;

	CHECK_INT(text_parse_prefix("10.32.0.0/12", &ip, &len, NULL), 0);
	CHECK_UINT(ip, 0x0a200000);
	CHECK_UINT(len, 12);
	CHECK_INT(text_parse_prefix("0.0.0.0/0", &ip, &len, NULL), 0);
	CHECK_UINT(len, 0);
	CHECK_INT(text_parse_prefix("10.0.0.1/32", &ip, &len, NULL), 0);
	CHECK_UINT(len, 32);
	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		CHECK(text_parse_prefix(wrong[i], &ip, &len, &err) < 0);
		CHECK_SCREEN(err.text);
	}
	CHECK(text_parse_prefix("10.32.0.1/12", &ip, &len, &err) < 0);
	CHECK_SCREEN(err.text);
	CHECK(text_parse_prefix("0.0.0.1/0", &ip, &len, &err) < 0);
	CHECK_UINT(len, 32);
}

TEST(parses_endpoints)
{
	static const struct {
		const char *text;
		uint8_t ip_len;
		uint16_t port;
		const char *back;
	} right[] = {
		{ "192.0.2.7", 4, 6785, "192.0.2.7:6785" },
		{ "192.0.2.7:1", 4, 1, "192.0.2.7:1" },
		{ "192.0.2.7:65535", 4, 65535, "192.0.2.7:65535" },
		{ "2001:db8::7", 16, 6785, "[2001:db8::7]:6785" },
		{ "[2001:DB8::7]", 16, 6785, "[2001:db8::7]:6785" },
		{ "[::]:9", 16, 9, "[::]:9" },
		{ "1:2:3:4:5:6:7:8", 16, 6785, "[1:2:3:4:5:6:7:8]:6785" },
		{ "1:2:3:4:5:6:7::", 16, 6785, "[1:2:3:4:5:6:7:0]:6785" },
		{ "::2:3:4:5:6:7:8", 16, 6785, "[0:2:3:4:5:6:7:8]:6785" },
	};
	static const char *const wrong[] = {
		"",
		"node-1",
		"192.0.2.7:",
		"192.0.2.7:0",
		"192.0.2.7:65536",
		":6785",
		"[::1",
		"[::1]:",
		"[::1]6785",
		"1:2:3:4:5:6:7",
		"1::2::3",
		":1::2",
		"1:2:3:4:5:6:7:8:9",
		"12345::",
		"1:2:3:4:5:6:7:8::",
		"::1:",
		"[]:1",
		"[192.0.2.7]:1",
		"192.0.2.7:6785x",
		"::1%eth0",
		":::",
		"1:",
		":",
		"::1:2:3:4:5:6:7:8",
	};
	uint8_t ip[16], ip_len = 0;
	uint16_t port;

	for (size_t i = 0; i < ARRAY_SIZE(right); i++) {
		CHECK_INT(text_parse_endpoint(right[i].text, 6785, ip, &ip_len, &port, NULL), 0);
		CHECK_UINT(ip_len, right[i].ip_len);
		CHECK_UINT(port, right[i].port);
		CHECK_STR(text_endpoint(TEXT_BUF(ENDPOINT), ip, ip_len, port), right[i].back);
	}
	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		struct err err = { 0 };

		if (!CHECK(text_parse_endpoint(wrong[i], 6785, ip, &ip_len, &port, &err) < 0))
			printf("  accepted '%s'\n", wrong[i]);
		CHECK_SCREEN(err.text);
	}
}

TEST(parses_hex)
{
	uint8_t two[2] = { 9, 9 };

	CHECK_INT(text_parse_hex("0aFf", two, 2, NULL), 0);
	CHECK_UINT(two[0], 0x0a);
	CHECK_UINT(two[1], 0xff);
	CHECK(text_parse_hex("0aff0", two, 2, NULL) < 0);
	CHECK(text_parse_hex("0aff00", two, 2, NULL) < 0);
	CHECK(text_parse_hex("0a", two, 2, NULL) < 0);
	CHECK(text_parse_hex("0x0a", two, 2, NULL) < 0);
	CHECK_INT(text_parse_hex("", two, 0, NULL), 0);
}

TEST(parses_numbers)
{
	struct err err = { 0 };
	uint64_t value = 7;

	CHECK_INT(text_parse_number("0", 0, 9, &value, NULL), 0);
	CHECK_UINT(value, 0);
	CHECK_INT(text_parse_number("18446744073709551615", 0, UINT64_MAX, &value, NULL), 0);
	CHECK_UINT(value, UINT64_MAX);
	CHECK(text_parse_number("18446744073709551616", 0, UINT64_MAX, &value, NULL) < 0);
	CHECK(text_parse_number("99999999999999999999", 0, UINT64_MAX, &value, NULL) < 0);
	CHECK_INT(text_parse_number("65535", 1, 65535, &value, NULL), 0);
	CHECK(text_parse_number("65536", 1, 65535, &value, &err) < 0);
	CHECK_SCREEN(err.text);
	CHECK(text_parse_number("0", 1, 65535, &value, NULL) < 0);
	CHECK(text_parse_number("", 0, 9, &value, NULL) < 0);
	CHECK(text_parse_number("9", 0, 5, &value, NULL) < 0);
	CHECK(text_parse_number("1e3", 0, 9999, &value, NULL) < 0);
	CHECK(text_parse_number("-1", 0, 9, &value, NULL) < 0);
	CHECK(text_parse_number("007", 0, 9, &value, NULL) < 0);
	CHECK_UINT(value, 65535);
}

TEST(checks_names)
{
	CHECK(text_is_name("a", 1));
	CHECK(text_is_name("node-1.example.org~", 253));
	CHECK(text_is_name("abc", 3));
	CHECK(!text_is_name("abcd", 3));
	CHECK(!text_is_name("", 3));
	CHECK(!text_is_name("a b", 9));
	CHECK(!text_is_name("a\n", 9));
	CHECK(!text_is_name("\x7f", 9));
	CHECK(!text_is_name("n\xc3\xb6", 9));
}

TEST(parses_switches)
{
	struct err err = { 0 };
	bool on = false;

	CHECK_INT(text_parse_switch("on", &on, NULL), 0);
	CHECK(on);
	CHECK_INT(text_parse_switch("off", &on, NULL), 0);
	CHECK(!on);
	CHECK_INT(text_parse_switch("on", &on, NULL), 0);
	CHECK(text_parse_switch("no", &on, NULL) < 0);
	CHECK_INT(text_parse_switch("ON", &on, &err), -EINVAL);
	CHECK_SCREEN(err.text);
	CHECK(text_parse_switch("", &on, NULL) < 0);
	CHECK(on);
}

TEST(parses_words)
{
	char word[5] = "";
	struct err err = { 0 };

	CHECK_INT(text_parse_word("a-9z", word, 4, TEXT_SMALL "-", "", NULL), 0);
	CHECK_STR(word, "a-9z");
	CHECK_INT(text_parse_word("A", word, 4, TEXT_SMALL, "a small one", &err), -EINVAL);
	CHECK_SCREEN(err.text);
	CHECK(text_parse_word("", word, 4, TEXT_SMALL, "", NULL) < 0);
	CHECK(text_parse_word("abcde", word, 4, TEXT_SMALL, "", NULL) < 0);
	CHECK(text_parse_word("a b", word, 4, TEXT_ALNUM, "", NULL) < 0);
	CHECK_STR(word, "a-9z");
	CHECK_INT(text_parse_word("Zz0", word, 4, TEXT_ALNUM, "", NULL), 0);
}

TEST(parses_paths)
{
	char path[6] = "";
	struct err err = { 0 };

	CHECK_INT(text_parse_path("/a/b/", path, 5, NULL), 0);
	CHECK_STR(path, "/a/b");
	CHECK_INT(text_parse_path("//", path, 5, NULL), 0);
	CHECK_STR(path, "/");
	CHECK_INT(text_parse_path("/abcde", path, 5, &err), -EINVAL);
	CHECK_SCREEN(err.text);
	CHECK(text_parse_path("a/b", path, 5, NULL) < 0);
	CHECK(text_parse_path("", path, 5, NULL) < 0);
}
