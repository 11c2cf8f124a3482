/* SPDX-License-Identifier: Apache-2.0 */
/* The rig's tests run these commands. Here are the cases in which there must be none. */
#include "base/firewall_hint.h"

#include "check.h"

static const struct cure_net range = { { 10, 33, 1, 2 }, 4, 12 };
static const struct cure_net range6 = { { 0xfd, 1, [15] = 9 }, 16, 64 };

static const char *for_range(struct cure_chain chain, const struct cure_net *net)
{
	static char text[CURE_MAX];

	CHECK(cure_open_range(text, &chain, net) == (text[0] != '\0'));
	return text;
}

static const char *for_port(enum cure_tool tool, struct cure_port port)
{
	static char text[CURE_MAX];

	(void)cure_open_port(text, &(struct cure_chain){ tool, "ip6", "raw", "OUTPUT" }, &port);
	return text;
}

static void tools_are_told_apart(void)
{
	CHECK_UINT(cure_tool_of("ip", "filter", "INPUT", false), CURE_IPTABLES);
	CHECK_UINT(cure_tool_of("ip6", "filter", "INPUT", true), CURE_UFW);
	CHECK_UINT(cure_tool_of("ip", "filter", "input", true), CURE_NFT);
	CHECK_UINT(cure_tool_of("inet", "filter", "INPUT", false), CURE_NFT);
	CHECK_UINT(cure_tool_of("inet", "firewalld", "filter_INPUT", false), CURE_FIREWALLD);
}

static void only_plain_names_get_in(void)
{
	static const char *const names[] = {
		"",      "a;reboot",
		"$(id)", "a b",
		"-f",    "a\n",
		"a'",    "a123456789b123456789c123456789d123456789e123456789f123456789g123"
	};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		CHECK_STR(for_range((struct cure_chain){ CURE_NFT, "inet", names[i], "c" }, &range),
			  "");
		CHECK_STR(for_range((struct cure_chain){ CURE_NFT, "inet", "t", names[i] }, &range),
			  "");
	}
	CHECK_STR(for_range((struct cure_chain){ CURE_NFT, "flush", "t", "c" }, &range), "");
	CHECK_STR(for_range((struct cure_chain){ CURE_NFT, "ip", "t", "c" }, &range6), "");
	CHECK_STR(for_range((struct cure_chain){ CURE_IPTABLES, "ip", "filter", "x" }, &range), "");
	CHECK_STR(for_range((struct cure_chain){ CURE_UNKNOWN, "ip", "t", "c" }, &range), "");
	CHECK_STR(for_range((struct cure_chain){ .tool = CURE_UFW }, &range),
		  "ufw route prepend allow from 10.32.0.0/12");
}

static void ports_open_to_a_net_only(void)
{
	CHECK_STR(for_port(CURE_IPTABLES_LEGACY, (struct cure_port){ true, true, true, 7, range6 }),
		  "ip6tables-legacy -t raw -I OUTPUT -d fd01::/64 -p tcp --dport 7 -j ACCEPT && "
		  "ip6tables-legacy -t raw -I OUTPUT -d fd01::/64 -p udp --dport 7 -j ACCEPT");
	CHECK_STR(
		for_port(CURE_FIREWALLD, (struct cure_port){ false, false, true, 7, range }),
		"firewall-cmd --permanent --add-rich-rule=\"rule family=ipv4 source "
		"address=10.32.0.0/12 port port=7 protocol=udp accept\" && firewall-cmd --reload");
	CHECK_STR(for_port(CURE_FIREWALLD, (struct cure_port){ true, false, true, 7, range }), "");
	CHECK_STR(for_port(CURE_FIREWALLD, (struct cure_port){ .number = 7, .peers = range }), "");
	CHECK_STR(for_port(CURE_UFW, (struct cure_port){ .udp = true, .peers = range }), "");
	CHECK_STR(for_port(CURE_UFW, (struct cure_port){ false, true, true, 7, { .ip_len = 4 } }),
		  "");
}

static void a_net_grows_to_a_limit(void)
{
	struct cure_net net = { 0 };

	CHECK(!cure_net_widen(&net, range6.ip, 0));
	CHECK(cure_net_widen(&net, (uint8_t[]){ 192, 0, 2, 1 }, 4) && net.bits == 32);
	CHECK(cure_net_widen(&net, (uint8_t[]){ 192, 0, 2, 6 }, 4) && net.bits == 29);
	CHECK(cure_net_widen(&net, (uint8_t[]){ 192, 0, 2, 1 }, 4) && net.bits == 29);
	CHECK(!cure_net_widen(&net, (uint8_t[]){ 192, 1, 2, 1 }, 4) && net.bits == 29);
	CHECK(!cure_net_widen(&net, range6.ip, 16) && net.bits == 29);
	CHECK(cure_net_widen(&net, (uint8_t[]){ 192, 0, 255, 1 }, 4) && net.bits == 16);
}

int main(void)
{
	RUN(tools_are_told_apart);
	RUN(only_plain_names_get_in);
	RUN(ports_open_to_a_net_only);
	RUN(a_net_grows_to_a_limit);
	return check_report();
}
