/* SPDX-License-Identifier: Apache-2.0 */
#include "io/netlink/tc.h"

#include <errno.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>

struct nlmsghdr *tc_address(struct nlmsghdr *message, uint32_t ifindex, uint32_t parent,
			    uint32_t handle, uint32_t info)
{
	*(struct tcmsg *)mnl_nlmsg_get_payload(message) = (struct tcmsg){
		.tcm_ifindex = (int)ifindex,
		.tcm_parent = parent,
		.tcm_handle = handle,
		.tcm_info = info,
	};
	return message;
}

void tc_put_clsact(struct netlink_batch *batch, uint32_t ifindex)
{
	struct nlmsghdr *message = netlink_batch_add(batch, RTM_NEWQDISC, NLM_F_CREATE | NLM_F_EXCL,
						     sizeof(struct tcmsg), netlink_name_text,
						     "qdisc clsact");

	tc_address(message, ifindex, TC_H_CLSACT, TC_H_MAKE(TC_H_CLSACT, 0), 0);
	mnl_attr_put_strz(message, TCA_KIND, "clsact");
	netlink_batch_forgive(batch, EEXIST);
	netlink_batch_explain(batch, ENOENT,
			      "the kernel lacks it: run 'modprobe sch_ingress' on this node");
}
