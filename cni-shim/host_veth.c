/* SPDX-License-Identifier: Apache-2.0 */
/* Checks and deletes a host veth using raw netlink. The CNI plugin needs this when the agent is not
 * running. */
#include "host_veth.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/if.h>
#include <linux/rtnetlink.h>

#include "weft/host_veth.h"

struct question {
	struct nlmsghdr header;
	struct ifinfomsg link;
	struct rtattr attribute; /* the header of the attribute that holds `name` */
	char name[NLMSG_ALIGN(HOST_VETH_SIZE)];
};

/* The beginning of the kernel's reply. recv() discards the rest. */
struct answer {
	struct nlmsghdr header;
	union {
		struct nlmsgerr error;
		struct ifinfomsg link;
	};
};

/* Sends a request and reads the first reply, which is a link, an error or an acknowledgement. */
static int exchange(int fd, const struct question *question, struct answer *ret)
{
	ssize_t n;

	if (send(fd, question, question->header.nlmsg_len, 0) < 0)
		return -errno;
	do
		n = recv(fd, ret, sizeof(*ret), 0);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return -errno;
	if (n != sizeof(*ret))
		return -EPROTO;
	return ret->header.nlmsg_type == NLMSG_ERROR ? ret->error.error : 0;
}

static int ask_kernel(uint16_t type, const char name[static HOST_VETH_SIZE], struct answer *ret)
{
	struct question question = {
		.header = { .nlmsg_len = sizeof(question),
			    .nlmsg_type = type,
			    .nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK },
		.attribute = { .rta_len = RTA_LENGTH(HOST_VETH_SIZE), .rta_type = IFLA_IFNAME },
	};
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE), result;

	if (fd < 0)
		return -errno;
	memcpy(question.name, name, HOST_VETH_SIZE);
	result = exchange(fd, &question, ret);
	close(fd);
	return result;
}

static int remove_link(const char name[static HOST_VETH_SIZE])
{
	int result = ask_kernel(RTM_DELLINK, name, &(struct answer){ 0 });

	return result == -ENODEV ? 0 : result;
}

int host_veth_remove(const char *container_id, const char *ifname)
{
	char host_veth[HOST_VETH_SIZE], ifb[HOST_VETH_SIZE];
	int result;

	host_veth_name(container_id, ifname, host_veth);
	host_veth_ifb_name(host_veth, ifb);
	result = remove_link(host_veth);
	return result < 0 ? result : remove_link(ifb);
}

bool host_veth_is_up(const char *container_id, const char *ifname)
{
	struct answer answer = { 0 };
	char name[HOST_VETH_SIZE];

	host_veth_name(container_id, ifname, name);
	return ask_kernel(RTM_GETLINK, name, &answer) == 0 &&
	       answer.header.nlmsg_type == RTM_NEWLINK && (answer.link.ifi_flags & IFF_LOWER_UP);
}
