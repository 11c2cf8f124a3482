/* SPDX-License-Identifier: Apache-2.0 */
/* The rig's tests run these commands. Here are the cases in which there must be none. */
#include "base/firewall_hint.h"

#include "base/array.h"
#include "lib/check.h"

static const struct firewall_hint_net range = { { 10, 33, 1, 2 }, 4, 12 };
static const struct firewall_hint_net range6 = { { 0xfd, 1, [15] = 9 }, 16, 64 };

static const char *for_range(struct firewall_hint_chain chain, const struct firewall_hint_net *net)
{
	static char text[HINT_MAX];

	CHECK(firewall_hint_open_range(text, &chain, net) == (text[0] != '\0'));
	return text;
}

static const char *for_port(enum firewall_hint_tool tool, struct firewall_hint_port port)
{
	static char text[HINT_MAX];

	(void)firewall_hint_open_port(
		text, &(struct firewall_hint_chain){ tool, "ip6", "raw", "OUTPUT" }, &port);
	return text;
}

TEST(tools_are_told_apart)
{
	CHECK_UINT(firewall_hint_tool_of("ip", "filter", "INPUT", false), HINT_IPTABLES);
	CHECK_UINT(firewall_hint_tool_of("ip6", "filter", "INPUT", true), HINT_UFW);
	CHECK_UINT(firewall_hint_tool_of("ip", "filter", "input", true), HINT_NFT);
	CHECK_UINT(firewall_hint_tool_of("inet", "filter", "INPUT", false), HINT_NFT);
	CHECK_UINT(firewall_hint_tool_of("inet", "firewalld", "filter_INPUT", false),
		   HINT_FIREWALLD);
}

TEST(only_plain_names_get_in)
{
	static const char *const names[] = {
		"",      "a;reboot",
		"$(id)", "a b",
		"-f",    "a\n",
		"a'",    "a123456789b123456789c123456789d123456789e123456789f123456789g123"
	};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		CHECK_STR(for_range((struct firewall_hint_chain){ HINT_NFT, "inet", names[i], "c" },
				    &range),
			  "");
		CHECK_STR(for_range((struct firewall_hint_chain){ HINT_NFT, "inet", "t", names[i] },
				    &range),
			  "");
	}
	CHECK_STR(for_range((struct firewall_hint_chain){ HINT_NFT, "flush", "t", "c" }, &range),
		  "");
	CHECK_STR(for_range((struct firewall_hint_chain){ HINT_NFT, "ip", "t", "c" }, &range6), "");
	CHECK_STR(for_range((struct firewall_hint_chain){ HINT_IPTABLES, "ip", "filter", "x" },
			    &range),
		  "");
	CHECK_STR(for_range((struct firewall_hint_chain){ HINT_UNKNOWN, "ip", "t", "c" }, &range),
		  "");
	CHECK_STR(for_range((struct firewall_hint_chain){ .tool = HINT_UFW }, &range),
		  "ufw route prepend allow from 10.32.0.0/12");
}

TEST(ports_open_to_a_net_only)
{
	CHECK_STR(for_port(HINT_IPTABLES_LEGACY,
			   (struct firewall_hint_port){ true, true, true, 7, range6 }),
		  "ip6tables-legacy -t raw -I OUTPUT -d fd01::/64 -p tcp --dport 7 -j ACCEPT && "
		  "ip6tables-legacy -t raw -I OUTPUT -d fd01::/64 -p udp --dport 7 -j ACCEPT");
	CHECK_STR(
		for_port(HINT_FIREWALLD,
			 (struct firewall_hint_port){ false, false, true, 7, range }),
		"firewall-cmd --permanent --add-rich-rule=\"rule family=ipv4 source "
		"address=10.32.0.0/12 port port=7 protocol=udp accept\" && firewall-cmd --reload");
	CHECK_STR(for_port(HINT_FIREWALLD,
			   (struct firewall_hint_port){ true, false, true, 7, range }),
		  "");
	CHECK_STR(for_port(HINT_FIREWALLD,
			   (struct firewall_hint_port){ .number = 7, .peers = range }),
		  "");
	CHECK_STR(for_port(HINT_UFW, (struct firewall_hint_port){ .udp = true, .peers = range }),
		  "");
	CHECK_STR(for_port(HINT_UFW,
			   (struct firewall_hint_port){ false, true, true, 7, { .ip_len = 4 } }),
		  "");
}

TEST(a_net_grows_to_a_limit)
{
	struct firewall_hint_net net = { 0 };

	CHECK(!firewall_hint_net_widen(&net, range6.ip, 0));
	CHECK(firewall_hint_net_widen(&net, (uint8_t[]){ 192, 0, 2, 1 }, 4) && net.bits == 32);
	CHECK(firewall_hint_net_widen(&net, (uint8_t[]){ 192, 0, 2, 6 }, 4) && net.bits == 29);
	CHECK(firewall_hint_net_widen(&net, (uint8_t[]){ 192, 0, 2, 1 }, 4) && net.bits == 29);
	CHECK(!firewall_hint_net_widen(&net, (uint8_t[]){ 192, 1, 2, 1 }, 4) && net.bits == 29);
	CHECK(!firewall_hint_net_widen(&net, range6.ip, 16) && net.bits == 29);
	CHECK(firewall_hint_net_widen(&net, (uint8_t[]){ 192, 0, 255, 1 }, 4) && net.bits == 16);
}
