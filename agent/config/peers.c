/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the list of --peer. Names are resolved later, by the agent. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/vec.h"
#include "config/table.h"

/* NAME or NAME:PORT; the caller has ruled out an address. */
static bool split_name(char *text, struct peer_name *ret)
{
	char *colon = strchr(text, ':');
	uint64_t port;

	if (colon) {
		*colon = '\0';
		if (text_parse_number(colon + 1, 1, UINT16_MAX, &port, NULL) < 0)
			return false;
		ret->port = (uint16_t)port;
	}
	return text_parse_word(text, ret->host, NAME_LEN_MAX, NAME_LETTERS, "", NULL) == 0;
}

/* Returns false if the text is no address. ret->host stays empty for one of no use. */
static bool split_address(const char *text, struct peer_name *ret)
{
	struct ip ip;

	if (text_parse_endpoint(text, 0, ip.b, &ip.len, &ret->port, NULL) < 0)
		return false;
	if (ip.len == 4 || ip_is_host(&ip))
		text_ip(ret->host, ip.b, ip.len);
	return true;
}

static int add_peer(struct options *o, const char *text, size_t len, struct err *err)
{
	struct peer_name peer = { 0 };
	char one[NAME_LEN_MAX + sizeof(":65535")], shown[sizeof(one)];

	if (o->n_peers == OPTIONS_PEERS_MAX)
		return err_refuse(err, EINVAL,
				  "at most %d peers: some are enough to find the others",
				  OPTIONS_PEERS_MAX);
	snprintf(one, sizeof(one), "%.*s", (int)len, text);
	memcpy(shown, one, sizeof(shown));
	if (len >= sizeof(one) || (!split_address(one, &peer) && !split_name(one, &peer)))
		return text_refuse(
			err,
			"an address or a name, with or without a port, like 192.0.2.7 or "
			"node1:6785",
			shown);
	if (!peer.host[0])
		return text_refuse(err, "an IPv6 address that is global or unique local", shown);
	o->peers = vec_reserve(o->peers, &o->cap_peers, o->n_peers + 1, sizeof(*o->peers));
	o->peers[o->n_peers++] = peer;
	return 0;
}

int options_add_peers(struct options *o, const char *text, struct err *err)
{
	int result = 0;

	while (result == 0 && *text) {
		size_t len = strcspn(text, ",");

		if (len > 0)
			result = add_peer(o, text, len, err);
		text += len + strspn(text + len, ",");
	}
	return result;
}
