/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests which optional nftables features ("parts") the kernel has, such as NAT or logging.
 * One unsupported expression makes the kernel reject a whole transaction, so rules that need a
 * missing feature must be left out.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/ruleset/rows.h"

#include <assert.h>
#include <errno.h>
#include <linux/netfilter.h>
#include <linux/netfilter_ipv4.h>

#include "io/nft/nft.h"

static void add_sample(struct nftnl_rule *rule, enum nft_part part)
{
	switch (part) {
	case NFT_PART_CONNTRACK:
		return nft_match_direction(rule, 0);
	case NFT_PART_CT_LABEL:
		return nft_match_ct_label(rule, CT_LABEL_MISLED);
	case NFT_PART_NAT:
		return (void)nft_add_expr(rule, "masq");
	case NFT_PART_ADDRESS_NAT:
		return nft_translate_source(rule, ip_from4(INADDR_LOOPBACK));
	case NFT_PART_FIB:
		return nft_match_reverse_path(rule, false);
	case NFT_PART_LOG:
		return nft_log(rule, "sample");
	case NFT_PART_REWRITE:
		nft_load_constant(rule, &(uint16_t){ 0 }, 2);
		return nft_rewrite(rule, SPORT, false);
	case NFT_PART_SOCKET:
		return nft_match_wildcard_socket(rule);
	case NFT_PART_REJECT:
		return nft_reject(rule, IPPROTO_TCP);
	case NFT_PART_RANDOM:
		return nft_match_one_in(rule, 2);
	case NFT_PART_FORWARD:
		return nft_forward(rule, 1, IP_DADDR, 4);
	case NFT_PART_COPY:
		return nft_copy(rule, 1);
	case NFT_PARTS:
		assert(false && "not a part");
	}
}

static void put_sample(struct netlink_batch *batch, uint8_t family, enum nft_part part)
{
	struct ruleset_chain_kind chain = { "sample", "filter", NF_INET_FORWARD };
	struct nftnl_rule *rule = nft_new_rule(family, NFT_TABLE, chain.name);

	if (part == NFT_PART_NAT || part == NFT_PART_ADDRESS_NAT)
		chain = (struct ruleset_chain_kind){ "sample", "nat", NF_INET_POST_ROUTING,
						     NF_IP_PRI_NAT_SRC };
	else if (part == NFT_PART_SOCKET || part == NFT_PART_FIB)
		chain.hook = NF_INET_PRE_ROUTING;
	else if (family == NFPROTO_NETDEV)
		chain.type = NULL;
	add_sample(rule, part);
	ruleset_put_chain(batch, family, NFT_TABLE, &chain);
	nft_put_rule(batch, rule, "a sample");
	nftnl_rule_free(rule);
}

/* Tests a feature with a sample rule. This makes the kernel load the necessary modules if it can,
 * but leaves nothing in the ruleset. Unrelated errors do not count as a missing feature. */
static bool part_is_missing(struct netlink *nl, enum nft_part part)
{
	struct netlink_batch batch = nft_begin(nl, NFT_ANY_GENERATION);
	uint8_t family = part >= NFT_PART_FORWARD ? NFPROTO_NETDEV : NFPROTO_INET;
	int result;

	nft_put_in(&batch, NFT_MSG_NEWTABLE, NLM_F_CREATE, family, NULL);
	netlink_batch_tolerate(&batch, EOPNOTSUPP); /* the table exists with other flags */
	put_sample(&batch, family, part);
	/* The sample must not take effect, so we send a harmless message in place of the marker
	 * that ends a batch. Without that marker, the kernel validates the transaction and then
	 * rolls it back, which takes about 10 ms. */
	nft_put_in(&batch, NFT_MSG_NEWTABLE, NLM_F_CREATE, family, NULL);
	netlink_batch_tolerate(&batch, EOPNOTSUPP);
	result = netlink_batch_finish(&batch, NULL);
	return result == -ENOENT || result == -EOPNOTSUPP ||
	       (result == -EPERM && part == NFT_PART_REWRITE);
}

static bool part_is_used(const struct ruleset_settings *settings, enum nft_part part)
{
	for (enum ruleset_subject subject = 0; subject < SUBJECTS; subject++)
		if (subject_is_wanted(settings, subject) && subjects[subject]->needs & 1u << part)
			return true;
	if (part >= NFT_PART_REJECT)
		return false;
	if (part == NFT_PART_CT_LABEL)
		return settings->is_tolerant;
	if (part == NFT_PART_SOCKET)
		return settings->config->k8s && settings->transports;
	return part != NFT_PART_LOG || settings->filtering || settings->config->names;
}

bool features_suit_ebpf(const bool lacks[NFT_PARTS])
{
	return !lacks[NFT_PART_CONNTRACK] && !lacks[NFT_PART_CT_LABEL] && !lacks[NFT_PART_REWRITE];
}

/*
 * Tests each feature that the rules use.
 *
 * If conntrack matches are missing, we disable NAT too. The rules that keep masqueraded pods away
 * from other nodes' agent and tunnel ports need those matches, and without them a pod could pose as
 * its node.
 */
bool features_find_missing(struct netlink *nl, struct ruleset_settings *settings)
{
	bool *lacks = settings->lacks, found = false;

	for (enum nft_part part = 0; part < NFT_PARTS; part++) {
		if (lacks[part] || !part_is_used(settings, part) || !part_is_missing(nl, part))
			continue;
		lacks[part] = found = true;
		lacks[NFT_PART_NAT] = lacks[NFT_PART_NAT] || lacks[NFT_PART_CONNTRACK];
	}
	return found;
}

/* Checks whether a missing feature has become available. We must poll, because loading a module
 * causes no notification. */
bool features_find_new(struct netlink *nl, struct ruleset_settings *settings)
{
	bool *lacks = settings->lacks, found = false;

	for (enum nft_part part = 0; part < NFT_PARTS; part++) {
		if (!lacks[part] || (part == NFT_PART_NAT && lacks[NFT_PART_CONNTRACK]) ||
		    part_is_missing(nl, part))
			continue;
		lacks[part] = false;
		found = true;
	}
	return found;
}

static struct nlmsghdr *put_sample_table(struct netlink_batch *batch, uint16_t what)
{
	return nft_put_names(nft_put_message(batch, what, 0, NFPROTO_INET, ""), "weft_try", NULL);
}

bool ruleset_can_lock(struct netlink *nl)
{
	struct netlink_batch batch = nft_begin(nl, NFT_ANY_GENERATION);

	attr_put_be32(put_sample_table(&batch, NFT_MSG_NEWTABLE), NFTA_TABLE_FLAGS, TABLE_LOCKED);
	put_sample_table(&batch, NFT_MSG_DELTABLE);
	return nft_commit(&batch, NULL) == 0;
}

int features_check(const struct ruleset_settings *settings, enum ruleset_subject subject,
		   struct err *err)
{
	static const char *const modules[NFT_PARTS] = {
		[NFT_PART_CONNTRACK] = "nf_conntrack nft_ct",
		[NFT_PART_NAT] = "nft_chain_nat nft_masq",
		[NFT_PART_ADDRESS_NAT] = "nft_nat",
		[NFT_PART_FIB] = "nft_fib_inet",
		[NFT_PART_LOG] = "nft_log nfnetlink_log nft_limit",
		[NFT_PART_SOCKET] = "nft_socket",
		[NFT_PART_REJECT] = "nft_reject_inet",
		[NFT_PART_RANDOM] = "nft_numgen",
		[NFT_PART_FORWARD] = "nft_fwd_netdev",
		[NFT_PART_COPY] = "nft_dup_netdev",
	};
	enum nft_part part = subject_lacks(settings, subject);
	const char *title = subjects[subject]->title;

	if (part == NFT_PARTS || !subject_is_wanted(settings, subject))
		return 0;
	if (modules[part])
		return err_refuse(err, EOPNOTSUPP,
				  "the kernel lacks a module for %s; try 'modprobe -a %s'", title,
				  modules[part]);
	return err_refuse(err, EOPNOTSUPP, "the kernel must %s for %s",
			  part == NFT_PART_REWRITE ? "let nftables rewrite packets"
						   : "have CONFIG_NF_CONNTRACK_LABELS",
			  title);
}

void features_describe(const bool lacks[NFT_PARTS], struct hint *ret)
{
	bool nat = lacks[NFT_PART_NAT], fib = lacks[NFT_PART_FIB];
	bool conntrack = lacks[NFT_PART_CONNTRACK];
	char command[HINT_TEXT_SIZE];

	*ret = (struct hint){ 0 };
	snprintf(command, sizeof(command), "modprobe -a%s%s%s",
		 conntrack ? " nf_conntrack nft_ct" : "", nat ? " nft_chain_nat nft_masq" : "",
		 fib ? " nft_fib_inet" : "");
	if (nat || fib)
		hint_set(ret, command, "the kernel lacks %s%s%s, so %s%s%s",
			 conntrack ? "nf_conntrack"
			 : nat     ? "NAT"
				   : "",
			 nat && fib ? " and " : "", fib ? "nft_fib" : "",
			 nat ? "pods are not masqueraded" : "", nat && fib ? " and " : "",
			 fib ? "outsiders can forge pods' addresses" : "");
	else if (lacks[NFT_PART_ADDRESS_NAT])
		hint_set(ret, "modprobe nft_nat", "the kernel lacks nft_nat, so host ports fail");
	else if (lacks[NFT_PART_LOG])
		hint_set(ret, "modprobe -a nft_log nfnetlink_log nft_limit",
			 "the kernel lacks nft_log or nft_limit, so flows that a policy refuses "
			 "are not logged, and one container can flood weft-dns");
	else if (lacks[NFT_PART_SOCKET])
		hint_set(
			ret, "modprobe nft_socket",
			"the kernel lacks nft_socket, so UDP to this Node's own address may get no "
			"answer across NAT");
}
