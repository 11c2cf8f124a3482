/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts addresses and small numbers to and from text.
 *
 * Formatters write into the caller's buffer and return it. Parsers are strict: the whole text must
 * be one value in its usual notation. On failure, those that take an `err` report what was
 * expected, and leave *ret unchanged. An IPv4 address in a uint32_t is in host byte order.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/err.h"

enum { /* buffer sizes, including the terminating NUL */
       TEXT_IP4_MAX = 16,
       TEXT_PREFIX_MAX = 19,
       TEXT_IP6_MAX = 40,
       TEXT_IP_MAX = TEXT_IP6_MAX,
       TEXT_ENDPOINT_MAX = TEXT_IP6_MAX + 8, /* room for "[ADDRESS]:65535" */
       TEXT_MAC_MAX = 18,
       TEXT_UUID_MAX = 37,
       TEXT_KEY_ID_MAX = 9,
};

/* Creates a temporary buffer that is valid until the end of the enclosing block:
 * err_refuse(err, EINVAL, "%s is taken", text_ip4(TEXT_BUF(IP4), ip)) */
#define TEXT_BUF(what) ((char[TEXT_##what##_MAX]){ 0 })

const char *text_ip4(char buf[static TEXT_IP4_MAX], uint32_t ip);
/* Formats an IPv4 or IPv6 address. Returns "-" unless ip_len is 4 or 16. */
const char *text_ip(char buf[static TEXT_IP_MAX], const uint8_t *ip, size_t ip_len);
const char *text_prefix(char buf[static TEXT_PREFIX_MAX], uint32_t ip, unsigned len);
/* Formats an address and port as "192.0.2.7:6785" or "[2001:db8::7]:6785" (RFC 5952). Returns "-"
 * unless ip_len is 4 or 16. */
const char *text_endpoint(char buf[static TEXT_ENDPOINT_MAX], const uint8_t *ip, size_t ip_len,
			  uint16_t port);
const char *text_mac(char buf[static TEXT_MAC_MAX], const uint8_t mac[static 6]);
/* Formats a UUID in the usual groups of 8-4-4-4-12 hex digits. */
const char *text_uuid(char buf[static TEXT_UUID_MAX], const uint8_t uuid[static 16]);
/* Abbreviates the ID of one of the cluster secret's keys to its first 8 hex digits. */
const char *text_key_id(char buf[static TEXT_KEY_ID_MAX], uint64_t id);
/* Formats bytes as hex digits. `buf` must have room for 2 * len + 1 characters. */
const char *text_hex(char *buf, const void *data, size_t len);

/* Returns true if the text consists of 1 to `max` printable ASCII characters and has no spaces,
 * which makes it safe to log and to use as a lookup key. */
bool text_is_name(const char *text, size_t max);
/* Returns true for a valid node name. These are safe in a shell and as arguments, so they never
 * need quoting. */
bool text_is_node_name(const char *text, size_t max);
#define TEXT_NODE_NAME "a node name of letters, digits, '-', '_' and '.'"
/* Whether a DNS name could exist on the internet: it has a dot, and ends in a word of letters that
 * is not reserved for private use. */
bool text_is_internet_name(const char *name);
/* Copies len bytes and appends a NUL. Each byte that is not printable ASCII becomes '?'. */
void text_copy_printable(char *to, const char *from, size_t len);

/* Sets a parse error such as "expected an address, got 'x'", and returns -EINVAL. */
int text_refuse(struct err *err, const char *expected, const char *text);

int text_parse_ip4(const char *text, uint32_t *ret, struct err *err);
/* Parses a prefix such as "10.32.0.0/12". The length is required, and host bits must be zero. */
int text_parse_prefix(const char *text, uint32_t *ret_ip, uint8_t *ret_len, struct err *err);
/* Parses an address with an optional port: "192.0.2.7", "192.0.2.7:6785", "2001:db8::7" or
 * "[2001:db8::7]:6785". Host names are not accepted. */
int text_parse_endpoint(const char *text, uint16_t default_port, uint8_t ret_ip[static 16],
			uint8_t *ret_ip_len, uint16_t *ret_port, struct err *err);
int text_parse_ip6(const char *text, uint8_t ret[static 16], struct err *err);
/* Parses an address of either family, in network order. *ret_len becomes 4 or 16. */
bool text_parse_ip(const char *text, uint8_t ret[static 16], uint8_t *ret_len);
/* Parses ADDRESS/LENGTH of either family, and keeps host bits. *ret_ip_len becomes 4 or 16. */
bool text_parse_network(const char *text, uint8_t ret_ip[static 16], uint8_t *ret_ip_len,
			uint8_t *ret_len);
/* Parses exactly `len` bytes from hex digits in upper or lower case. */
int text_parse_hex(const char *text, void *ret, size_t len, struct err *err);
/* Parses an unsigned decimal number between min and max inclusive. */
int text_parse_number(const char *text, uint64_t min, uint64_t max, uint64_t *ret, struct err *err);
/* Parses "on" or "off", which is how all of Weft's programs write boolean settings. */
int text_parse_switch(const char *text, bool *ret, struct err *err);

#define TEXT_SMALL "abcdefghijklmnopqrstuvwxyz0123456789"
#define TEXT_ALNUM TEXT_SMALL "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* Checks that the text consists of 1 to `max` characters from `letters`, and copies it to `ret`,
 * which must hold max + 1 bytes. `expected` describes the syntax for the error message. */
int text_parse_word(const char *text, char *ret, size_t max, const char *letters,
		    const char *expected, struct err *err);
/* Accepts an absolute path of at most max bytes, and copies it without trailing slashes. */
int text_parse_path(const char *text, char *ret, size_t max, struct err *err);

/* ---- "did you mean" suggestions for an unknown flag or command */

/* Guesses which of a table's n names the user meant to type, and returns its index. If exactly one
 * name starts with the `len` bytes at `typed`, that name is chosen. Otherwise the closest name is,
 * provided that the edit distance is at most a third of the longer word. Returns n if no name is
 * close enough. */
size_t text_guess_name(const char *typed, size_t len, const void *table, size_t n,
		       const char *(*name)(const void *table, size_t i));

static inline bool begins_with(const char *text, const char *head)
{
	return strncmp(text, head, strlen(head)) == 0;
}

static inline const char *plural(size_t n)
{
	return n == 1 ? "" : "s";
}
