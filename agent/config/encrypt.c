/* SPDX-License-Identifier: Apache-2.0 */
/* The flags of encryption: their setters for table.c, and their check for config.c. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "config/table.h"
#include "core/api/message.h"

int options_set_encrypt(struct options *o, const char *text, struct err *err)
{
	for (enum encrypt_rule rule = ENCRYPT_OFF; rule <= ENCRYPT_ALL; rule++)
		if (strcmp(text, encrypt_rule_name(rule)) == 0) {
			o->encrypt = rule;
			return 0;
		}
	return text_refuse(err, "'off', 'prefer', 'untrusted' or 'all'", text);
}

static bool has_host_bits(struct ip_prefix prefix)
{
	for (size_t bit = prefix.len; bit < prefix.ip.len * 8U; bit++)
		if (prefix.ip.b[bit / 8] & 0x80 >> bit % 8)
			return true;
	return false;
}

static int add_network(struct options *o, const char *text, struct err *err)
{
	struct ip_prefix network;

	if (!text_parse_network(text, network.ip.b, &network.ip.len, &network.len))
		return text_refuse(err, "a network like 192.0.2.0/24 or 2001:db8::/64", text);
	if (has_host_bits(network))
		return text_refuse(err, "a network with no bits set behind its length", text);
	if (o->n_trusted == TRUSTED_NETWORKS_MAX)
		return err_refuse(err, EINVAL,
				  "at most %d networks: a node needs only those that it is in",
				  TRUSTED_NETWORKS_MAX);
	o->trusted[o->n_trusted++] = network;
	return 0;
}

int options_add_trusted(struct options *o, const char *text, struct err *err)
{
	int result = 0;

	while (result == 0 && *(text += strspn(text, ","))) {
		size_t len = strcspn(text, ",");
		char one[64];

		snprintf(one, sizeof(one), "%.*s", (int)len, text);
		result = add_network(o, one, err);
		text += len;
	}
	return result;
}

int options_set_wireguard_port(struct options *o, const char *text, struct err *err)
{
	uint64_t port;
	int result = text_parse_number(text, 1, UINT16_MAX - 2, &port, err);

	if (result == 0) {
		o->wg_ports[0] = (uint16_t)port;
		o->wg_ports[1] = (uint16_t)(port + 2);
	}
	return result;
}

/* The default follows the tunnel's port, so a cluster that has moved that one has no clash. */
static int check_ports(struct options *o, struct err *err)
{
	uint16_t tunnel = o->vxlan_port, probes = probe_port_beside(tunnel);

	if (!o->wg_ports[0]) {
		o->wg_ports[0] = (uint16_t)(tunnel <= UINT16_MAX - 3 ? tunnel + 1 : tunnel - 3);
		o->wg_ports[1] = (uint16_t)(o->wg_ports[0] + 2);
	}
	for (size_t i = 0; i < WG_DEVICES; i++)
		if (o->wg_ports[i] == tunnel || o->wg_ports[i] == probes)
			return err_refuse(
				err, EINVAL,
				"--wireguard-port needs UDP %u and %u, but the tunnel and "
				"its probes have %u and %u: choose another",
				o->wg_ports[0], o->wg_ports[1], tunnel, probes);
	return 0;
}

int options_check_encrypt(struct options *o, bool has_rule, struct err *err)
{
	if (o->encrypt && o->auth_none)
		return err_refuse(err, EINVAL,
				  "--encrypt and --auth=none: any host could join and bring its "
				  "own key; give the cluster a secret, see 'weftctl help secret'");
	if (o->encrypt && o->gossip_only)
		return err_refuse(err, EINVAL,
				  "--encrypt and --data-plane=off: there are no packets to "
				  "encrypt; remove one of the two");
	if (o->encrypt == ENCRYPT_UNTRUSTED && o->n_trusted == 0)
		return err_refuse(err, EINVAL,
				  "--encrypt=untrusted without a trusted network: add "
				  "--trusted-network PREFIX, or use --encrypt=all");
	/* With a rule, the networks may stay while people change it. */
	if (!has_rule && o->n_trusted > 0)
		return err_refuse(err, EINVAL,
				  "--trusted-network has no effect with --encrypt=%s: use "
				  "--encrypt=untrusted, or remove the network",
				  encrypt_rule_name(o->encrypt));
	return check_ports(o, err);
}
