/* SPDX-License-Identifier: Apache-2.0 */
/* The defaults, and the checks of several flags together. table.c has the flags. */
#include "config/config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "config/table.h"

static int check_advertise(const struct options *o, struct err *err)
{
	if (o->advertise.len && o->node_ip.len && o->advertise.len != o->node_ip.len)
		return err_refuse(
			err, EINVAL,
			"--advertise is an %s address and --node-ip is %s: give both of one family",
			ip_family_name(o->advertise.len), ip_family_name(o->node_ip.len));
	if (prefix_has(o->range, ip_to4(&o->advertise)))
		return err_refuse(err, EINVAL,
				  "--advertise is inside the pods' range %s: give the NAT's outer "
				  "address, or choose another --range",
				  text_prefix(TEXT_BUF(PREFIX), o->range.ip, o->range.len));
	return 0;
}

/* Checks that involve several flags. */
static int check_whole(struct options *o, const char *hostname, bool has_rule, struct err *err)
{
	int result;

	if (o->reset && o->clean)
		return err_refuse(
			err, EINVAL,
			"--reset removes Weft and --clean removes Weave Net: give one of them");
	if (o->reset || o->clean)
		return 0;
	if (!o->ipv6 && !prefix48_is_none(o->v6_prefix))
		return err_refuse(
			err, EINVAL,
			"--v6-prefix without IPv6: add --families v4,v6, or remove the prefix");
	if (o->direct && o->allow_overlap)
		return err_refuse(
			err, EINVAL,
			"--direct=auto and --allow-overlap: other hosts' packets would look "
			"like forged ones; remove one of the two");
	if (o->kube && o->init)
		return err_refuse(
			err, EINVAL,
			"--init and --kube: with --kube a Lease chooses the founder; remove "
			"--init");
	if (o->auth_none && o->secret_file[0])
		return err_refuse(
			err, EINVAL,
			"--auth=none and --secret-file: remove one; to accept both kinds of "
			"links, add the line 'none' to the file");
	if (!o->auth_none && !o->kube && !o->secret_file[0])
		strcpy(o->secret_file, SECRET_FILE);
	if (!o->name[0] && options_set_name(o, hostname, NULL) < 0)
		return err_refuse(
			err, EINVAL,
			"--name: the host name '%.80s' is not a valid node name: choose one",
			hostname);
	result = options_check_encrypt(o, has_rule, err);
	return result < 0 ? result : check_advertise(o, err);
}

static bool has_encrypt_rule(char *const *argv, char *const *environment)
{
	return flags_argument(&options_flags, argv, "encrypt") ||
	       *flags_look_up(environment, "WEFT_ENCRYPT");
}

int options_parse(struct options *ret, char *const *argv, char *const *environment,
		  const char *hostname, struct err *err)
{
	struct options o = {
		.cluster = "weft",
		.range = { .ip = 0x0a200000, .len = 12 },
		.blocks = OPTIONS_BLOCKS_DEFAULT,
		.port = 6785,
		.vxlan_port = 6785,
		.vni = 6785,
		.masquerade = true,
		.masquerade_nodes = true,
		.open_forward = true,
		.fast_path = true,
		.bandwidth = true,
		.state = "/var/lib/weft",
		.run = "/run/weft",
		.log_level = LOG_INFO,
		.metrics = { .ip = { 127, 0, 0, 1 }, .ip_len = 4, .port = OPTIONS_METRICS_PORT },
		.cni_shim = SHIM_PATH,
	};
	int result = flags_parse(&options_flags, &o, argv, environment, err);

	if (result == 0)
		result = check_whole(&o, hostname, has_encrypt_rule(argv, environment), err);
	if (result < 0) {
		free(o.peers);
		return result;
	}
	*ret = o;
	return 0;
}

void options_done(struct options *options)
{
	free(options->peers);
	options->peers = NULL;
	options->n_peers = options->cap_peers = 0;
}
