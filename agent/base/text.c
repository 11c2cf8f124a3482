/* SPDX-License-Identifier: Apache-2.0 */
/* Formats and parses addresses and numbers. The core uses this module and must be deterministic, so
 * nothing here may depend on the locale, on I/O or on DNS. */
#include "base/text.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include "base/array.h"

static const char hex_digits[] = "0123456789abcdef";

static char *put_number(char *at, uint32_t value, unsigned base)
{
	char reversed[10];
	size_t n = 0;

	do
		reversed[n++] = hex_digits[value % base];
	while ((value /= base) > 0);
	while (n > 0)
		*at++ = reversed[--n];
	return at;
}

static char *put_hex(char *at, const uint8_t *data, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		*at++ = hex_digits[data[i] >> 4];
		*at++ = hex_digits[data[i] & 15];
	}
	return at;
}

static char *put_ip4(char *at, uint32_t ip)
{
	for (int shift = 24; shift >= 0; shift -= 8) {
		at = put_number(at, ip >> shift & 255, 10);
		if (shift > 0)
			*at++ = '.';
	}
	return at;
}

const char *text_ip4(char buf[static TEXT_IP4_MAX], uint32_t ip)
{
	*put_ip4(buf, ip) = '\0';
	return buf;
}

const char *text_prefix(char buf[static TEXT_PREFIX_MAX], uint32_t ip, unsigned len)
{
	char *at = put_ip4(buf, ip);

	assert(len <= 32);
	*at++ = '/';
	*put_number(at, len, 10) = '\0';
	return buf;
}

static unsigned group_of(const uint8_t *ip, size_t i)
{
	return (unsigned)(ip[2 * i] << 8 | ip[2 * i + 1]);
}

/* Finds the longest sequence of zero groups in an IPv6 address, which is written as "::". The first
 * wins a tie, and a single zero group does not count (RFC 5952 4.2.2). */
static size_t longest_zero_run(const uint8_t *ip, size_t *ret_first)
{
	size_t best = 1;

	*ret_first = 8;
	for (size_t i = 0, run = 0; i < 8; i++) {
		run = group_of(ip, i) == 0 ? run + 1 : 0;
		if (run > best) {
			best = run;
			*ret_first = i + 1 - run;
		}
	}
	return best;
}

static char *put_ip6(char *at, const uint8_t *ip)
{
	size_t gap, gap_len = longest_zero_run(ip, &gap);

	for (size_t i = 0; i < 8; i++) {
		if (i == gap) {
			*at++ = ':';
			if (i == 0)
				*at++ = ':';
			i += gap_len - 1;
			continue;
		}
		at = put_number(at, group_of(ip, i), 16);
		if (i < 7)
			*at++ = ':';
	}
	return at;
}

static uint32_t ip4_of(const uint8_t *ip)
{
	return (uint32_t)ip[0] << 24 | (uint32_t)ip[1] << 16 | (uint32_t)ip[2] << 8 | ip[3];
}

const char *text_ip(char buf[static TEXT_IP_MAX], const uint8_t *ip, size_t ip_len)
{
	if (ip_len != 4 && ip_len != 16)
		return memcpy(buf, "-", 2);
	*(ip_len == 4 ? put_ip4(buf, ip4_of(ip)) : put_ip6(buf, ip)) = '\0';
	return buf;
}

const char *text_endpoint(char buf[static TEXT_ENDPOINT_MAX], const uint8_t *ip, size_t ip_len,
			  uint16_t port)
{
	char *at = buf;

	if (ip_len == 4) {
		at = put_ip4(at, ip4_of(ip));
	} else if (ip_len == 16) {
		*at++ = '[';
		at = put_ip6(at, ip);
		*at++ = ']';
	} else {
		return memcpy(buf, "-", 2);
	}
	*at++ = ':';
	*put_number(at, port, 10) = '\0';
	return buf;
}

const char *text_mac(char buf[static TEXT_MAC_MAX], const uint8_t mac[static 6])
{
	char *at = buf;

	for (size_t i = 0; i < 6; i++) {
		at = put_hex(at, &mac[i], 1);
		*at++ = i < 5 ? ':' : '\0';
	}
	return buf;
}

const char *text_key_id(char buf[static TEXT_KEY_ID_MAX], uint64_t id)
{
	const uint8_t first[] = { (uint8_t)(id >> 56), (uint8_t)(id >> 48), (uint8_t)(id >> 40),
				  (uint8_t)(id >> 32) };

	return text_hex(buf, first, sizeof(first));
}

const char *text_uuid(char buf[static TEXT_UUID_MAX], const uint8_t uuid[static 16])
{
	static const uint8_t parts[] = { 4, 2, 2, 2, 6 };
	char *at = buf;

	for (size_t i = 0; i < sizeof(parts); i++) {
		at = put_hex(at, uuid, parts[i]);
		uuid += parts[i];
		*at++ = i < sizeof(parts) - 1 ? '-' : '\0';
	}
	return buf;
}

const char *text_hex(char *buf, const void *data, size_t len)
{
	*put_hex(buf, data, len) = '\0';
	return buf;
}

bool text_is_name(const char *text, size_t max)
{
	size_t len = 0;

	while (len < max && text[len] > ' ' && text[len] <= '~')
		len++;
	return len > 0 && text[len] == '\0';
}

bool text_is_node_name(const char *text, size_t max)
{
	return text_is_name(text, max) && text[0] != '-' && !text[strspn(text, TEXT_ALNUM "-_.")];
}

/* The C library's functions for this depend on the locale, which the core must not read. */
static char small_letter(char c)
{
	return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

static bool is_word_in_any_case(const char *text, const char *word)
{
	while (*word && small_letter(*text) == *word)
		text++, word++;
	return !*text && !*word;
}

bool text_is_internet_name(const char *name)
{
	static const char *const private[] = { "corp",    "example", "home",  "internal",
					       "invalid", "lan",     "local", "localhost",
					       "test",    "weft" };
	const char *dot = strrchr(name, '.');

	if (!dot || small_letter(dot[1]) < 'a' || small_letter(dot[1]) > 'z' || !dot[2])
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(private); i++)
		if (is_word_in_any_case(dot + 1, private[i]))
			return false;
	return true;
}

void text_copy_printable(char *to, const char *from, size_t len)
{
	for (size_t i = 0; i < len; i++)
		to[i] = from[i] >= ' ' && from[i] <= '~' ? from[i] : '?';
	to[len] = '\0';
}

int text_refuse(struct err *err, const char *expected, const char *text)
{
	return err_refuse(err, EINVAL, "expected %s, got '%.80s'", expected, text);
}

/* ---- parsing: each scan_ function advances *at past the text that it accepts */

static bool scan_char(const char **at, char c)
{
	if (**at != c)
		return false;
	(*at)++;
	return true;
}

/* Parses a decimal number up to `max`. Leading zeroes are rejected as ambiguous: we would read 010
 * as ten, whereas some programs take it for octal and read eight. */
static bool scan_decimal(const char **at, uint64_t max, uint64_t *ret)
{
	const char *from = *at;
	uint64_t value = 0;

	while (**at >= '0' && **at <= '9') {
		unsigned digit = (unsigned)(*(*at)++ - '0');

		if (value > (max - digit) / 10 || digit > max)
			return false;
		value = value * 10 + digit;
	}
	*ret = value;
	return *at != from && (*from != '0' || *at == from + 1);
}

static int hex_value(char c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	if (c >= 'a' && c <= 'f')
		return c - 'a' + 10;
	if (c >= 'A' && c <= 'F')
		return c - 'A' + 10;
	return -1;
}

static bool scan_ip4(const char **at, uint32_t *ret)
{
	uint32_t ip = 0;

	for (int i = 0; i < 4; i++) {
		uint64_t part;

		if (i > 0 && !scan_char(at, '.'))
			return false;
		if (!scan_decimal(at, 255, &part))
			return false;
		ip = ip << 8 | (uint32_t)part;
	}
	*ret = ip;
	return true;
}

static bool scan_port(const char **at, uint16_t *ret)
{
	uint64_t port;

	if (!scan_decimal(at, UINT16_MAX, &port) || port == 0)
		return false;
	*ret = (uint16_t)port;
	return true;
}

static void scan_group(const char **at, uint8_t ret[static 2])
{
	unsigned value = 0;
	int digits = 0;

	while (digits < 4 && hex_value(**at) >= 0) {
		value = value << 4 | (unsigned)hex_value(*(*at)++);
		digits++;
	}
	ret[0] = (uint8_t)(value >> 8);
	ret[1] = (uint8_t)value;
}

/* Parses the groups from left to right, then moves those after "::" to the end of the address. */
static bool scan_ip6(const char **at, uint8_t ret[static 16])
{
	uint8_t ip[16] = { 0 };
	size_t n = 0, gap = 0;
	bool have_gap = false;

	if ((*at)[0] == ':' && (*at)[1] == ':') {
		*at += 2;
		have_gap = true;
	}
	while (n < 8 && hex_value(**at) >= 0) {
		scan_group(at, ip + 2 * n++);
		if ((*at)[0] != ':')
			break;
		if ((*at)[1] != ':') {
			if (hex_value((*at)[1]) < 0 || n == 8)
				return false;
			(*at)++;
		} else if (!have_gap) {
			*at += 2;
			have_gap = true;
			gap = n;
		} else {
			return false;
		}
	}
	if (have_gap ? n > 7 : n != 8)
		return false;
	memset(ret, 0, 16);
	memcpy(ret, ip, 2 * gap);
	memcpy(ret + 16 - 2 * (n - gap), ip + 2 * gap, 2 * (n - gap));
	return true;
}

int text_parse_ip4(const char *text, uint32_t *ret, struct err *err)
{
	const char *at = text;
	uint32_t ip;

	if (!scan_ip4(&at, &ip) || *at != '\0')
		return text_refuse(err, "an IPv4 address like 192.0.2.7", text);
	*ret = ip;
	return 0;
}

int text_parse_ip6(const char *text, uint8_t ret[static 16], struct err *err)
{
	const char *at = text;
	uint8_t ip[16];

	if (!scan_ip6(&at, ip) || *at != '\0')
		return text_refuse(err, "an IPv6 address like 2001:db8::7", text);
	memcpy(ret, ip, sizeof(ip));
	return 0;
}

/* Returns the length of the address in bytes, or 0 if there is none. */
static uint8_t scan_ip(const char **at, uint8_t ret[static 16])
{
	const char *start = *at;
	uint32_t four;

	memset(ret, 0, 16);
	if (!scan_ip4(at, &four)) {
		*at = start;
		return scan_ip6(at, ret) ? 16 : 0;
	}
	for (size_t i = 0; i < 4; i++)
		ret[i] = (uint8_t)(four >> (24 - 8 * i));
	return 4;
}

bool text_parse_ip(const char *text, uint8_t ret[static 16], uint8_t *ret_len)
{
	*ret_len = scan_ip(&text, ret);
	return *ret_len && *text == '\0';
}

bool text_parse_network(const char *text, uint8_t ret_ip[static 16], uint8_t *ret_ip_len,
			uint8_t *ret_len)
{
	uint64_t len;

	*ret_ip_len = scan_ip(&text, ret_ip);
	if (!*ret_ip_len || !scan_char(&text, '/') || !scan_decimal(&text, 8U * *ret_ip_len, &len))
		return false;
	*ret_len = (uint8_t)len;
	return *text == '\0';
}

int text_parse_prefix(const char *text, uint32_t *ret_ip, uint8_t *ret_len, struct err *err)
{
	const char *at = text;
	uint64_t len;
	uint32_t ip, mask;

	if (!scan_ip4(&at, &ip) || !scan_char(&at, '/') || !scan_decimal(&at, 32, &len) ||
	    *at != '\0')
		return text_refuse(err, "a range like 10.32.0.0/12", text);
	mask = len == 0 ? 0 : ~UINT32_C(0) << (32 - len);
	if ((ip & ~mask) != 0)
		return err_refuse(err, EINVAL,
				  "expected the first address of the range, %s, got '%s'",
				  text_prefix(TEXT_BUF(PREFIX), ip & mask, (unsigned)len), text);
	*ret_ip = ip;
	*ret_len = (uint8_t)len;
	return 0;
}

int text_parse_endpoint(const char *text, uint16_t default_port, uint8_t ret_ip[static 16],
			uint8_t *ret_ip_len, uint16_t *ret_port, struct err *err)
{
	const char *at = text;
	bool bracket = scan_char(&at, '[');
	uint8_t ip[16], len = scan_ip(&at, ip);
	bool good = bracket ? len == 16 && scan_char(&at, ']') : len > 0;
	uint16_t port = default_port;

	if (good && (bracket || len == 4) && scan_char(&at, ':'))
		good = scan_port(&at, &port);
	if (!good || *at != '\0')
		return text_refuse(err,
				   "an address with or without a port, like 192.0.2.7, "
				   "192.0.2.7:6785 or [2001:db8::7]:6785",
				   text);
	memcpy(ret_ip, ip, sizeof(ip));
	*ret_ip_len = len;
	*ret_port = port;
	return 0;
}

int text_parse_hex(const char *text, void *ret, size_t len, struct err *err)
{
	uint8_t *to = ret;
	size_t n = 0;

	while (hex_value(text[n]) >= 0)
		n++;
	if (n != 2 * len || text[n] != '\0')
		return err_refuse(err, EINVAL, "expected %zu hex digits, got '%.80s'", 2 * len,
				  text);
	for (size_t i = 0; i < len; i++)
		to[i] = (uint8_t)(16 * hex_value(text[2 * i]) + hex_value(text[2 * i + 1]));
	return 0;
}

int text_parse_number(const char *text, uint64_t min, uint64_t max, uint64_t *ret, struct err *err)
{
	const char *at = text;
	uint64_t value;

	if (!scan_decimal(&at, max, &value) || *at != '\0' || value < min)
		return err_refuse(err, EINVAL, "expected a number from %llu to %llu, got '%.80s'",
				  (unsigned long long)min, (unsigned long long)max, text);
	*ret = value;
	return 0;
}

int text_parse_switch(const char *text, bool *ret, struct err *err)
{
	bool on = strcmp(text, "on") == 0;

	if (!on && strcmp(text, "off") != 0)
		return text_refuse(err, "on or off", text);
	*ret = on;
	return 0;
}

int text_parse_word(const char *text, char *ret, size_t max, const char *letters,
		    const char *expected, struct err *err)
{
	size_t len = strspn(text, letters);

	if (len == 0 || len > max || text[len] != '\0')
		return text_refuse(err, expected, text);
	memcpy(ret, text, len + 1);
	return 0;
}

int text_parse_path(const char *text, char *ret, size_t max, struct err *err)
{
	size_t len = strlen(text);

	if (text[0] != '/' || len > max)
		return err_refuse(err, EINVAL,
				  "expected an absolute path of at most %zu bytes, got '%.80s'",
				  max, text);
	while (len > 1 && text[len - 1] == '/')
		len--;
	memcpy(ret, text, len);
	ret[len] = '\0';
	return 0;
}

/* ---- suggestions for a misspelt name */

enum {
	WORD_MAX = 31,      /* longer words get no suggestion */
	BEGINNING_MIN = 2,  /* the shortest prefix for which we suggest the full name */
	LETTERS_A_FAULT = 3 /* one typing error is allowed per this many letters */
};

static size_t least(size_t a, size_t b)
{
	return a < b ? a : b;
}

/* The Damerau-Levenshtein distance, without overlapping swaps. d[i][j] is the distance between the
 * first i letters of a and the first j letters of b. */
static size_t distance(const char *a, size_t a_len, const char *b, size_t b_len)
{
	size_t d[WORD_MAX + 1][WORD_MAX + 1];

	for (size_t i = 0; i <= a_len; i++)
		d[i][0] = i;
	for (size_t j = 0; j <= b_len; j++)
		d[0][j] = j;
	for (size_t i = 1; i <= a_len; i++) {
		for (size_t j = 1; j <= b_len; j++) {
			d[i][j] = least(d[i - 1][j - 1] + (a[i - 1] != b[j - 1]),
					least(d[i - 1][j], d[i][j - 1]) + 1);
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
				d[i][j] = least(d[i][j], d[i - 2][j - 2] + 1);
		}
	}
	return d[a_len][b_len];
}

static size_t guess_beginning(const char *typed, size_t len, const void *table, size_t n,
			      const char *(*name)(const void *table, size_t i))
{
	size_t found = n;

	for (size_t i = 0; i < n && len >= BEGINNING_MIN; i++) {
		if (strncmp(typed, name(table, i), len) != 0)
			continue;
		if (found != n)
			return n; /* the prefix is ambiguous */
		found = i;
	}
	return found;
}

size_t text_guess_name(const char *typed, size_t len, const void *table, size_t n,
		       const char *(*name)(const void *table, size_t i))
{
	size_t found = guess_beginning(typed, len, table, n, name), fewest = WORD_MAX;

	if (found != n || len > WORD_MAX)
		return found;
	for (size_t i = 0; i < n; i++) {
		const char *meant = name(table, i);
		size_t name_len = strlen(meant), longer = len > name_len ? len : name_len, faults;

		if (name_len > WORD_MAX)
			continue;
		faults = distance(typed, len, meant, name_len);
		if (faults * LETTERS_A_FAULT > longer || faults >= fewest)
			continue;
		fewest = faults;
		found = i;
	}
	return found;
}
