/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and writes the cache of peers' addresses in the state directory. */
#include "wire/peer/peer.h"

#include <errno.h>

static bool parse_line(struct bytes line, uint16_t default_port, struct endpoint *ret)
{
	char text[TEXT_ENDPOINT_MAX] = "";

	if (line.len >= sizeof(text))
		return false;
	memcpy(text, line.data, line.len);
	return strlen(text) == line.len && text_parse_endpoint(text, default_port, ret->ip,
							       &ret->ip_len, &ret->port, NULL) == 0;
}

int peer_cache_decode(struct bytes file, uint16_t default_port, struct endpoint *ret, size_t max,
		      struct err *err)
{
	struct reader reader = reader_of(file);
	size_t n = 0;

	for (unsigned number = 1; reader.left > 0; number++) {
		struct reader with_comment = reader_of(reader_until(&reader, '\n'));
		struct bytes line = reader_trimmed(&with_comment, '#');
		struct endpoint endpoint = { 0 };

		if (line.len == 0)
			continue;
		if (!parse_line(line, default_port, &endpoint))
			return err_refuse(err, EINVAL,
					  "line %u: expected one address, like 192.0.2.7, "
					  "192.0.2.7:6785 or [2001:db8::7]:6785",
					  number);
		if (n < max)
			ret[n++] = endpoint;
	}
	return (int)n;
}

struct bytes peer_cache_encode(const struct endpoint *endpoints, size_t n, char *text)
{
	size_t len = 0;

	for (size_t i = 0; i < n; i++) {
		len += strlen(text_endpoint(text + len, endpoints[i].ip, endpoints[i].ip_len,
					    endpoints[i].port));
		text[len++] = '\n';
	}
	return (struct bytes){ (const uint8_t *)text, len };
}
