/* SPDX-License-Identifier: Apache-2.0 */
#include "io/netlink/ipv6_sysctl.h"

#include <fcntl.h>
#include <net/if.h>
#include <stdio.h>
#include <unistd.h>

#include "io/netlink/host.h"
#include "io/netlink/rtnl.h"

/* Its first digit; -1: there is no such setting. */
static int read_setting(const char *link, const char *name)
{
	char path[96], digit;
	ssize_t got;
	int fd;

	snprintf(path, sizeof(path), "/proc/sys/net/ipv6/conf/%s/%s", link, name);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -1;
	got = read(fd, &digit, 1);
	close(fd);
	return got == 1 ? digit - '0' : -1;
}

/* Forwarding would remove such a default route (the kernel's rt6_purge_dflt_routers). */
static bool find_learning_card(struct netlink *nl, char ret[static IF_NAMESIZE])
{
	/* An address for documentation (RFC 3849). */
	struct ip outside = { { 0x20, 0x01, 0x0d, 0xb8, 0xff, 0xff, [15] = 1 }, 16 };
	struct rtnl_route route;

	return rtnl_match_route(nl, outside, &route, NULL) == 0 && route.protocol == RTPROT_RA &&
	       if_indextoname(route.oif, ret) && read_setting(ret, "accept_ra") == 1;
}

static void say_no_forwarding(struct netlink *route, char ret[static TEXT_LEN_MAX + 1])
{
	char card[IF_NAMESIZE];

	if (find_learning_card(route, card))
		snprintf(ret, TEXT_LEN_MAX + 1,
			 "forwarding is off, and would cost %s the routes that it learnt from its "
			 "router" HINT_RUN "sysctl -w net/ipv6/conf/%s/accept_ra=2 "
			 "net.ipv6.conf.all.forwarding=1'",
			 card, card);
	else
		snprintf(ret, TEXT_LEN_MAX + 1,
			 "forwarding is off" HINT_RUN "sysctl -w net.ipv6.conf.all.forwarding=1'");
}

void ipv6_find_trouble(struct netlink *route, const char *disabled_on,
		       char ret[static TEXT_LEN_MAX + 1])
{
	ret[0] = '\0';
	if (!host_has_ipv6())
		snprintf(ret, TEXT_LEN_MAX + 1,
			 "the kernel has none: boot without ipv6.disable=1, or use --families v4");
	else if (disabled_on[0] || read_setting("default", "disable_ipv6") == 1)
		snprintf(ret, TEXT_LEN_MAX + 1,
			 "it is disabled on %s" HINT_RUN
			 "sysctl -w net.ipv6.conf.all.disable_ipv6=0'",
			 disabled_on[0] ? disabled_on : "new links");
	else if (read_setting("all", "forwarding") == 0)
		say_no_forwarding(route, ret);
}
