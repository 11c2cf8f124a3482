/* SPDX-License-Identifier: Apache-2.0 */
#include "config/config.h"

#include <errno.h>

#include "base/array.h"
#include "base/text.h"
#include "lib/check.h"
#include "lib/defaults.h"

enum { ARGUMENTS_MAX = 20, HELP_COLUMN = 28 };

/* Split at blanks; "" is nothing. The arrays point into `room`. */
static void split(const char *text, char *room, char **ret)
{
	int n = 0;

	strcpy(room, text);
	for (char *word = strtok(room, " "); word && n < ARGUMENTS_MAX; word = strtok(NULL, " "))
		ret[n++] = word;
	ret[n] = NULL;
}

static int parse(const char *arguments, const char *environment, struct options *ret,
		 struct err *err)
{
	char *argv[ARGUMENTS_MAX + 2] = { (char[]){ "weftd" } }, *env[ARGUMENTS_MAX + 1];
	char room[1000], env_room[1000];

	split(arguments, room, argv + 1);
	split(environment, env_room, env);
	return options_parse(ret, argv, env, "host.example", err);
}

/* The sentence that refuses it. */
static void refused(const char *arguments, const char *environment)
{
	struct options options;
	struct err err = { 0 };

	if (CHECK_INT(parse(arguments, environment, &options, &err), -EINVAL))
		CHECK_SCREEN_FOR(*arguments ? arguments : environment, err.text);
}

static struct options accepted(const char *arguments, const char *environment)
{
	struct options options = { 0 };
	struct err err = { 0 };

	if (!CHECK_INT(parse(arguments, environment, &options, &err), 0))
		printf("  refused: %s\n", err.text);
	return options;
}

TEST(defaults)
{
	struct options o = accepted("", "");

	CHECK_STR(o.config.name, "host.example");
	CHECK_STR(o.config.cluster_name, "weft");
	CHECK(o.config.range.ip == 0x0a200000 && o.config.range.len == 12);
	CHECK_UINT(o.config.port, 6785);
	CHECK_UINT(o.config.vxlan_port, 6785);
	CHECK_STR(o.state, "/var/lib/weft");
	CHECK_STR(o.run, "/run/weft");
	CHECK(o.config.unmasqueraded.n == 0 && !o.config.allow_overlap);
	CHECK(o.config.open_forward);
	CHECK(o.ebpf);
	CHECK_UINT(o.n_peers, 0);
	CHECK_INT(o.log_level, LOG_INFO);
	options_done(&o);
}

/* If this fails, copy the changed default to defaults.h. */
TEST(the_simulator_has_the_defaults)
{
	struct options o = accepted("", "");

	memset(o.config.name, 0, sizeof(o.config.name));
	CHECK(bytes_equal((struct bytes){ (const uint8_t *)&o.config, sizeof(o.config) },
			  (struct bytes){ (const uint8_t *)&default_config,
					  sizeof(default_config) }));
	options_done(&o);
}

TEST(every_flag)
{
	struct options o =
		accepted("--secret-file=/s --name n1 --cluster=c --range 10.64.0.0/16 --blocks 3 "
			 "--port=7000 --vxlan-port 7001",
			 "");

	CHECK_STR(o.config.name, "n1");
	CHECK_STR(o.config.cluster_name, "c");
	CHECK(o.config.range.ip == 0x0a400000 && o.config.range.len == 16);
	CHECK_UINT(o.config.first_blocks, 3);
	CHECK_UINT(o.config.port, 7000);
	CHECK_UINT(o.config.vxlan_port, 7001);
	options_done(&o);
	o = accepted("--node-ip 192.0.2.9 --iface eth1 --no-masquerade-to=0.0.0.0/0,::/0 "
		     "--allow-overlap=on --state /a/b/ --policy=off "
		     "--run=/c --log-level debug --fast-path=off --open-forward=off",
		     "");
	CHECK_UINT(ip_to4(&o.node_ip), 0xc0000209);
	CHECK_STR(o.iface, "eth1");
	CHECK(o.config.unmasqueraded.n == 2 && o.config.allow_overlap);
	CHECK(!o.config.open_forward && o.config.policy_off);
	CHECK_STR(o.state, "/a/b");
	CHECK_STR(o.run, "/c");
	CHECK_INT(o.log_level, LOG_DEBUG);
	options_done(&o);
}

TEST(encryption)
{
	struct options o = accepted("", "");

	CHECK(o.config.encrypt == ENCRYPT_AUTO && o.config.wg_port == 6786);
	CHECK_UINT(accepted("--vxlan-port=6786", "").config.wg_port, 6787);
	for (int port = 65532; port <= 65535; port++) {
		char flag[32];

		snprintf(flag, sizeof(flag), "--vxlan-port=%d", port);
		CHECK(accepted(flag, "").config.wg_port > 65000);
	}
	o = accepted("--trusted-network 10.0.0.0/8,fd00::/9 --trusted-network 192.0.2.7/32",
		     "WEFT_ENCRYPT=all WEFT_WIREGUARD_PORT=51820");
	CHECK(o.config.encrypt == ENCRYPT_ALL && o.config.trusted.n == 3 &&
	      o.config.wg_port == 51820);
	CHECK(o.config.trusted.items[1].ip.len == 16 && o.config.trusted.items[1].len == 9 &&
	      o.config.trusted.items[2].len == 32);
	refused("--encrypt=on", "");
	CHECK(accepted("--trusted-network=10.0.0.0/8", "WEFT_ENCRYPT=auto").config.encrypt ==
	      ENCRYPT_AUTO);
	refused("--trusted-network=10.128.0.0/8", "");
	refused("--trusted-network=10.0.0.0/33", "");
	refused("--wireguard-port=6787", "");
}

TEST(in_a_platform)
{
	struct options o = accepted("--secret-file=/s", "WEFT_KUBE=on WEFT_KUBE_GROUP=6786 "
							"WEFT_CNI_BIN_DIR=/opt/cni/bin "
							"WEFT_CNI_CONF_DIR=/etc/cni/net.d/");

	CHECK(o.config.k8s && o.kube_group == 6786);
	CHECK_STR(o.cni_bin_dir, "/opt/cni/bin");
	CHECK_STR(o.cni_conf_dir, "/etc/cni/net.d");
	CHECK_STR(o.cni_shim, "/usr/local/libexec/cni/weft");
	CHECK(o.metrics.ip_len == 4 && o.metrics.ip[0] == 127 && o.metrics.port == 6786);
	CHECK_INT(o.reset, RESET_NO);
	options_done(&o);
	o = accepted("--secret-file=/s --metrics-address off --cni-shim /x", "");
	CHECK(!o.config.k8s && o.metrics.ip_len == 0 && !o.cni_bin_dir[0]);
	CHECK_STR(o.cni_shim, "/x");
	options_done(&o);
	o = accepted("--secret-file=/s --metrics-address [::1]:99", "");
	CHECK(o.metrics.ip_len == 16 && o.metrics.port == 99);
	options_done(&o);
	o = accepted("--cni-bin-dir=/a/,/b", "");
	CHECK_STR(o.cni_bin_dir, "/a");
	CHECK_STR(o.cni_bin_also, "/b");
	refused("--cni-bin-dir=/a,/b,/c", "");
	CHECK_INT(accepted("--reset", "").reset, RESET_ALL);
	CHECK_INT(accepted("--reset=watch", "").reset, RESET_WATCH);
	CHECK_INT(accepted("", "WEFT_RESET=force").reset, RESET_FORCE);
}

TEST(environment_counts_less)
{
	struct options o = accepted("--port 1 --peer 192.0.2.1",
				    "WEFT_PORT=2 WEFT_SECRET_FILE=/s WEFT_PEER=192.0.2.2,n3:99 "
				    "WEFT_PATH_METRICS=on WEFT_NAME=");

	CHECK_UINT(o.config.port, 1);
	CHECK_UINT(o.n_peers, 1);
	CHECK_STR(o.peers[0].host, "192.0.2.1");
	CHECK(o.path_metrics);
	CHECK_STR(o.config.name, "host.example"); /* empty is not given */
	options_done(&o);
	o = accepted("", "WEFT_PATH_METRICS=off WEFT_SOCKET=/x WEFT_SERVICE_HOST=10.0.0.1");
	CHECK(!o.path_metrics);
	options_done(&o);
}

TEST(peers)
{
	struct options o =
		accepted("--peer 192.0.2.1 --peer=192.0.2.2:7,n3 --peer node-4.example:65535", "");

	CHECK_UINT(o.n_peers, 4);
	CHECK_STR(o.peers[0].host, "192.0.2.1");
	CHECK_UINT(o.peers[0].port, 0);
	CHECK_STR(o.peers[1].host, "192.0.2.2");
	CHECK_UINT(o.peers[1].port, 7);
	CHECK_STR(o.peers[2].host, "n3");
	CHECK_STR(o.peers[3].host, "node-4.example");
	CHECK_UINT(o.peers[3].port, 65535);
	options_done(&o);
}

TEST(wrong_values)
{
	refused("--port 0", "");
	refused("", "WEFT_PORT=tcp://10.0.0.1:80");
	refused("--blocks=17", "");
	refused("--range 10.33.0.0/12", "");
	refused("--range 10.0.0.0/8", "");
	refused("--range 127.16.0.0/16", "");
	refused("", "WEFT_KUBE=yes");
	refused("--relay=never", "");
	refused("--be-relay maybe", "");
	refused("--families v6,v6", "");
	refused("--v6-prefix fd12::/64", "");
	refused("--v6-prefix fd12::1/48", "");
	refused("--v6-prefix fe80::/48", "");
	refused("--v6-prefix fd12::/48", "");
	refused("--state var", "");
	refused("--metrics-address x", "");
	refused("--kube-group none", "");
	refused("--reset=now", "");
	refused("--name a/b", "");
	refused("--iface a/b", "");
	refused("--peer 192.0.2.1:99999", "");
	refused("", "WEFT_PEER=n1,n2:x");
	refused("--log-level=loud", "");
}

TEST(wrong_flags)
{
	refused("--pear 192.0.2.1", "");
	refused("--nodeip=192.0.2.1", "");
	refused("--no-masquarade-to", "");
	refused("--frobnicate", "");
	refused("--bogus=1", "");
	refused("--port", "");
	refused("n1", "");
	refused("-p", "");
	refused("--", "");
}

TEST(there_is_always_a_secret)
{
	struct options o = accepted("", "");

	CHECK_STR(o.secret_file, "/etc/weft/secret");
	o = accepted("--kube=on", "");
	CHECK(!o.secret_file[0]);
	refused("--secret-file=hunter2", "");
	refused("--secret-file=none", "");
	o = accepted("--secret-file=/s", "WEFT_SECRET_FILE=/t");
	CHECK_STR(o.secret_file, "/s");
}

TEST(too_many_peers)
{
	char list[9 * (OPTIONS_PEERS_MAX + 1) + 1] = "", *argv[4];
	struct options options;
	struct err err = { 0 };

	for (int i = 0; i <= OPTIONS_PEERS_MAX; i++)
		strcat(list, "10.1.1.1,");
	argv[0] = (char[]){ "weftd" };
	argv[1] = (char[]){ "--peer" };
	argv[2] = list;
	argv[3] = NULL;
	CHECK_INT(options_parse(&options, argv, NULL, "h", &err), -EINVAL);
	CHECK_SCREEN(err.text);
}

TEST(host_name_may_not_do)
{
	char *argv[] = { (char[]){ "weftd" }, (char[]){ "--secret-file=/s" }, NULL };
	struct options options;
	struct err err = { 0 };

	CHECK_INT(options_parse(&options, argv, NULL, "(none)", &err), -EINVAL);
	CHECK_SCREEN(err.text);
}

static void fits_a_terminal(const char *text)
{
	while (*text) {
		size_t len = strcspn(text, "\n");

		CHECK(len > 0 && len <= 80);
		text += len + (text[len] == '\n');
	}
}

TEST(help_names_every_flag)
{
	struct options o = accepted("--help", "WEFT_PORT=nonsense");
	char line[1024];
	size_t n = 0;

	CHECK(o.help);
	options_done(&o);
	for (; flags_help(&options_flags, n, line, sizeof(line)); n++) {
		CHECK(strncmp(line, "  --", 4) == 0);
		CHECK(line[HELP_COLUMN - 1] == ' ' && line[HELP_COLUMN] != ' ');
		fits_a_terminal(line);
	}
	CHECK(n <= 45 + 2); /* a limit of the design, without --help and --version */
	CHECK(accepted("--version", "").version);
}

TEST(addresses_of_both_families)
{
	static const char *const no_hosts[] = { "0.0.0.0",   "127.0.0.1",
						"224.0.0.1", "::",
						"::1",       "fe80::1",
						"ff02::1",   "::ffff:c000:201" };
	struct options o = accepted("--secret-file=/s --node-ip fd00::7 --advertise 2001:db8::7 "
				    "--peer [2001:DB8::1]:8,2001:db8::2",
				    "");
	char flag[64];

	CHECK(o.node_ip.len == 16 && o.node_ip.b[0] == 0xfd && o.advertise.b[0] == 0x20);
	CHECK_STR(o.peers[0].host, "2001:db8::1");
	CHECK(o.peers[0].port == 8 && o.peers[1].port == 0);
	options_done(&o);
	refused("--peer fe80::1", "");
	refused("--node-ip n1", "");
	refused("--advertise 192.0.2.7:80", "");
	for (size_t i = 0; i < ARRAY_SIZE(no_hosts); i++) {
		snprintf(flag, sizeof(flag), "--advertise %s", no_hosts[i]);
		refused(flag, "");
	}
	refused("--advertise 192.0.2.7 --node-ip fd00::7", "");
	refused("--advertise 10.40.0.1", "");
}
