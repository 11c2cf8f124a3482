/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes the IPsec policies and states of an encrypted Weave. A policy carries Weave's mark. A
 * state carries nothing of the kind: it is Weave's if it has the shape of Weave's, and joins two
 * hosts that such a policy joins. So we remove the states first, while the policies still identify
 * them.
 */
#include <netinet/in.h> /* before the kernel's own */

#include <errno.h>
#include <linux/xfrm.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "io/weave/private.h"

#define ADDRESS(address) text_ip(TEXT_BUF(IP), (const uint8_t *)&(address).a4, 4)

static const struct xfrm_mark weave_mark = { WEAVE_XFRM_MARK, WEAVE_XFRM_MARK };

struct ipsec {
	size_t n_policies, cap_policies, n_states, cap_states;
	struct xfrm_userpolicy_id *policies;
	struct xfrm_usersa_info *states;
};

static bool copy_head(const struct nlmsghdr *message, void *head, size_t size)
{
	if (mnl_nlmsg_get_payload_len(message) < size)
		return false;
	memcpy(head, mnl_nlmsg_get_payload(message), size);
	return true;
}

static void decode_policy(void *arg, const struct nlmsghdr *message)
{
	const struct nlattr *at[XFRMA_MARK + 1];
	struct xfrm_userpolicy_info policy;
	struct xfrm_user_tmpl template;
	struct ipsec *ipsec = arg;
	struct xfrm_mark mark;

	attr_table(message, sizeof(policy), at, XFRMA_MARK + 1);
	if (!copy_head(message, &policy, sizeof(policy)) ||
	    !attr_copy(at[XFRMA_MARK], &mark, sizeof(mark)) ||
	    !attr_copy(at[XFRMA_TMPL], &template, sizeof(template)) ||
	    memcmp(&mark, &weave_mark, sizeof(mark)) != 0 || policy.dir != XFRM_POLICY_OUT ||
	    policy.sel.family != AF_INET || policy.sel.proto != IPPROTO_UDP ||
	    template.id.proto != IPPROTO_ESP || template.mode != XFRM_MODE_TRANSPORT ||
	    template.reqid != 0)
		return;
	*VEC_PUSH(ipsec->policies, ipsec->n_policies, ipsec->cap_policies) =
		(struct xfrm_userpolicy_id){ .sel = policy.sel,
					     .index = policy.index,
					     .dir = policy.dir };
}

static bool has_policy(const struct ipsec *ipsec, uint32_t from, uint32_t to)
{
	for (size_t i = 0; i < ipsec->n_policies; i++)
		if (ipsec->policies[i].sel.saddr.a4 == from &&
		    ipsec->policies[i].sel.daddr.a4 == to)
			return true;
	return false;
}

/* Weave's states have no reqid, unlike those of IKE daemons and Docker. */
static void read_state(void *arg, const struct nlmsghdr *message)
{
	const struct nlattr *at[XFRMA_MARK + 1];
	struct xfrm_usersa_info state;
	struct ipsec *ipsec = arg;

	attr_table(message, sizeof(state), at, XFRMA_MARK + 1);
	if (!copy_head(message, &state, sizeof(state)) || state.family != AF_INET ||
	    state.id.proto != IPPROTO_ESP || state.mode != XFRM_MODE_TRANSPORT ||
	    state.reqid != 0 || !(state.flags & XFRM_STATE_ESN) || !at[XFRMA_ALG_AEAD] ||
	    at[XFRMA_MARK] ||
	    !(has_policy(ipsec, state.saddr.a4, state.id.daddr.a4) ||
	      has_policy(ipsec, state.id.daddr.a4, state.saddr.a4)))
		return;
	*VEC_PUSH(ipsec->states, ipsec->n_states, ipsec->cap_states) = state;
}

static int remove_state(struct weave_sweep *sweep, struct netlink *nl,
			const struct xfrm_usersa_info *state, struct err *err)
{
	char buffer[128];
	struct nlmsghdr *request =
		netlink_request(buffer, XFRM_MSG_DELSA, sizeof(struct xfrm_usersa_id));
	struct xfrm_usersa_id id = { .daddr = state->id.daddr,
				     .spi = state->id.spi,
				     .family = AF_INET,
				     .proto = IPPROTO_ESP };
	int result;

	memcpy(mnl_nlmsg_get_payload(request), &id, sizeof(id));
	result = netlink_ask(nl, request, NULL, NULL, err);
	if (result == 0)
		weave_sweep_note(sweep, "xfrm state 0x%08x from %s to %s", ntohl(id.spi),
				 ADDRESS(state->saddr), ADDRESS(id.daddr));
	return result == -ESRCH ? 0 : result;
}

static int remove_policy(struct weave_sweep *sweep, struct netlink *nl,
			 const struct xfrm_userpolicy_id *id, struct err *err)
{
	char buffer[256];
	struct nlmsghdr *request = netlink_request(buffer, XFRM_MSG_DELPOLICY, sizeof(*id));
	int result;

	memcpy(mnl_nlmsg_get_payload(request), id, sizeof(*id));
	mnl_attr_put(request, XFRMA_MARK, sizeof(weave_mark), &weave_mark);
	result = netlink_ask(nl, request, NULL, NULL, err);
	if (result == 0)
		weave_sweep_note(sweep, "xfrm policy from %s to %s", ADDRESS(id->sel.saddr),
				 ADDRESS(id->sel.daddr));
	return result == -ENOENT ? 0 : result;
}

void weave_sweep_xfrm(struct weave_sweep *sweep)
{
	struct ipsec ipsec = { 0 };
	struct err err = { 0 };
	struct netlink nl;
	char buffer[32];
	int result = netlink_open(&nl, NETLINK_XFRM, &err);

	if (result == -EPROTONOSUPPORT) /* this kernel has no IPsec */
		return;
	if (result == 0)
		result = netlink_dump(&nl, netlink_request(buffer, XFRM_MSG_GETPOLICY, 0),
				      decode_policy, NULL, &ipsec, &err);
	if (result == 0 && ipsec.n_policies > 0)
		result = netlink_dump(&nl, netlink_request(buffer, XFRM_MSG_GETSA, 0), read_state,
				      NULL, &ipsec, &err);
	for (size_t i = 0; i < ipsec.n_states && result == 0; i++)
		result = remove_state(sweep, &nl, &ipsec.states[i], &err);
	for (size_t i = 0; i < ipsec.n_policies && result == 0; i++)
		result = remove_policy(sweep, &nl, &ipsec.policies[i], &err);
	if (result < 0) {
		err_wrap(&err, "IPsec (xfrm)");
		weave_sweep_fail(sweep, &err, NULL);
	}
	free(ipsec.policies);
	free(ipsec.states);
	netlink_close(&nl);
}
