/* SPDX-License-Identifier: Apache-2.0 */
/* Against the real kernel. Reading its links needs no privilege. */
#include "io/netlink/netlink.h"

#include <linux/rtnetlink.h>
#include <sys/socket.h>

#include "lib/check.h"

struct links_request {
	struct nlmsghdr header;
	struct ifinfomsg link;
};

static const struct links_request all_links = {
	.header = { .nlmsg_len = sizeof(all_links),
		    .nlmsg_type = RTM_GETLINK,
		    .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP,
		    .nlmsg_seq = 1 }, /* as the first request of each borrower */
};

static void count_link(void *arg, const struct nlmsghdr *message)
{
	(void)message;
	++*(int *)arg;
}

/* The first borrower dies before it reads, or after the first datagram. */
TEST(a_borrowed_socket_forgets_an_abandoned_dump)
{
	for (int reads = 0; reads < 2; reads++) {
		struct links_request request = all_links;
		struct netlink owner, borrower;
		struct err err = { 0 };
		int links = 0;

		REQUIRE(netlink_open(&owner, NETLINK_ROUTE, &err) == 0);
		CHECK(send(owner.fd, &request, sizeof(request), 0) > 0);
		CHECK(reads == 0 || netlink_receive(&owner) > 0);
		CHECK_INT(netlink_borrow(&borrower, owner.fd, &err), 0);
		CHECK_INT(netlink_dump(&borrower, &request.header, count_link, NULL, &links, &err),
			  0);
		CHECK(links > 0);
		CHECK_INT(netlink_receive(&borrower), 0);
		netlink_close(&borrower);
		netlink_close(&owner);
	}
}
