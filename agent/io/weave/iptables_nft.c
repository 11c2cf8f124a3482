/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes Weave Net's rules and chains from iptables-nft. It sends one transaction for each table,
 * which names single rules and leaves all others with their counters. It asks for chains by name,
 * since kube-proxy may have many thousands.
 */
#include <netinet/in.h> /* before the kernel's own */

#include <errno.h>
#include <linux/netfilter.h>
#include <stdlib.h>

#include "base/vec.h"
#include "io/nft/nft.h"
#include "io/weave/private.h"

struct rule {
	const char *chain;
	uint64_t handle;
	struct xt_rule text;
};

/* The rules and chains to remove from one table. */
struct plan {
	const char *table;
	const char *builtin; /* the chain that is being read, */
	size_t n_before;     /* and the number of rules before it */
	size_t n_rules, cap_rules, n_chains, cap_chains;
	struct rule *rules;
	const char **chains; /* the names point into weave_chains */
};

/* ---- reading */

static void decode_rule(void *arg, const struct nlmsghdr *message)
{
	struct plan *plan = arg;
	struct rule rule = { .chain = plan->builtin };

	rule.handle = attr_be64(nft_attr(message, NFTA_RULE_HANDLE), 0);
	xt_rule_read_nft(message, &rule.text);
	if (weave_list_has_rule(plan->table, plan->builtin, &rule.text))
		*VEC_PUSH(plan->rules, plan->n_rules, plan->cap_rules) = rule;
}

static void restart_chain(void *arg)
{
	struct plan *plan = arg;

	plan->n_rules = plan->n_before;
}

static int read_plan(struct netlink *nl, struct plan *plan, struct err *err)
{
	char buffer[128];
	int result = 0;

	plan->n_rules = plan->n_chains = 0;
	for (const char *const *builtin = weave_builtin_chains; *builtin && result == 0;
	     builtin++) {
		struct nlmsghdr *request = nft_request_in(buffer, NFT_MSG_GETRULE, NFPROTO_IPV4,
							  plan->table, *builtin);

		plan->builtin = *builtin;
		plan->n_before = plan->n_rules;
		result = nft_dump(nl, request, decode_rule, restart_chain, plan, err);
	}
	for (const char *const *name = weave_chains; *name && (result == 0 || result == -ENOENT);
	     name++) {
		struct nlmsghdr *request =
			nft_request_in(buffer, NFT_MSG_GETCHAIN, NFPROTO_IPV4, plan->table, *name);

		result = netlink_ask(nl, request, NULL, NULL, err);
		if (result == 0)
			*VEC_PUSH(plan->chains, plan->n_chains, plan->cap_chains) = *name;
	}
	return result == -ENOENT ? 0 : result;
}

/* ---- removing */

static struct nlmsghdr *put_removal(struct netlink_batch *batch, uint16_t what, const char *table,
				    const char *chain)
{
	return nft_put_names(nft_put_message(batch, what, 0, NFPROTO_IPV4, chain), table, chain);
}

/* Fails with -ERESTART if a program has changed nftables since `generation`. This check is needed,
 * because after iptables-restore the same handles name other rules. */
static int run_plan(struct netlink *nl, const struct plan *plan, uint32_t generation,
		    struct err *err)
{
	struct netlink_batch batch = nft_begin(nl, generation);

	for (size_t i = 0; i < plan->n_rules; i++)
		attr_put_be64(put_removal(&batch, NFT_MSG_DELRULE, plan->table,
					  plan->rules[i].chain),
			      NFTA_RULE_HANDLE, plan->rules[i].handle);
	for (size_t i = 0; i < plan->n_chains; i++)
		put_removal(&batch, NFT_MSG_DELRULE, plan->table, plan->chains[i]);
	for (size_t i = 0; i < plan->n_chains; i++) {
		put_removal(&batch, NFT_MSG_DELCHAIN, plan->table, plan->chains[i]);
		netlink_batch_explain(&batch, EBUSY, "a chain that is not Weave's jumps to it");
	}
	return nft_commit(&batch, err);
}

static int try_table(struct weave_sweep *sweep, struct netlink *nl, struct plan *plan,
		     struct err *err)
{
	uint32_t generation = 0;
	int result = nft_read_generation(nl, &generation, err);

	if (result == 0)
		result = read_plan(nl, plan, err);
	return result < 0 || !sweep->removes ? result : run_plan(nl, plan, generation, err);
}

static void sweep_table(struct weave_sweep *sweep, struct netlink *nl, const char *table)
{
	struct plan plan = { .table = table };
	char text[XT_RULE_TEXT_MAX];
	struct err err = { 0 };
	int result = try_table(sweep, nl, &plan, &err);

	for (int tries = 1; result == -ERESTART && tries < WEAVE_TRIES; tries++) {
		weave_sweep_pause();
		result = try_table(sweep, nl, &plan, &err);
	}
	for (size_t i = 0; i < plan.n_rules && result == 0; i++)
		weave_sweep_note(sweep, "iptables-nft -t %s %s", table,
				 xt_rule_text(text, plan.rules[i].chain, &plan.rules[i].text));
	for (size_t i = 0; i < plan.n_chains && result == 0; i++)
		weave_sweep_note(sweep, "iptables-nft -t %s, chain %s", table, plan.chains[i]);
	if (result < 0) {
		err_wrap(&err, "iptables-nft -t %s", table);
		weave_sweep_fail(sweep, &err,
				 result == -EBUSY
					 ? "find that rule with iptables-nft-save, remove it"
					 : NULL);
	}
	free(plan.rules);
	free(plan.chains);
}

void weave_sweep_nft(struct weave_sweep *sweep)
{
	struct err err = { 0 };
	struct netlink nl;

	if (netlink_open(&nl, NETLINK_NETFILTER, &err) < 0) {
		weave_sweep_fail(sweep, &err, NULL);
		return;
	}
	for (const char *const *table = weave_tables; *table; table++)
		sweep_table(sweep, &nl, *table);
	netlink_close(&nl);
}
