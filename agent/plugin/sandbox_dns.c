/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts weft-dns in front of Docker's resolver, using an nftables table in the container's
 * namespace.
 *
 * The container still queries 127.0.0.11, and DNAT redirects its queries to the gateway. weft-dns
 * may pass a query back to Docker's resolver, which knows the containers on bridge networks and the
 * servers of `docker run --dns`. Neither the container's files nor dockerd's settings change.
 */
#include <netinet/in.h> /* before the kernel's own */

#include "plugin/sandbox.h"

#include <fcntl.h>
#include <linux/netfilter_ipv4.h>
#include <stdio.h>

#include "base/array.h"
#include "io/nft/nft.h"
#include "io/ruleset/ruleset.h"
#include "weft/containers.h"
#include "weft/net.h"

#define DOCKER_RESOLVER 0x7f00000bU
#define LOOPBACK        ((struct ip_prefix){ { { 127 }, 4 }, 8 })

static const struct ruleset_chain_kind chains[] = {
	{ "prerouting", "nat", NF_INET_PRE_ROUTING, NF_IP_PRI_NAT_DST - 10 },
	{ "output", "nat", NF_INET_LOCAL_OUT, NF_IP_PRI_NAT_DST - 10 },
	{ "postrouting", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC - 10 },
};

/* Docker's resolver listens on a random port of 127.0.0.11, so we look for it in the namespace's
 * socket table. Returns the port, or 0 if the resolver is not running. */
static uint16_t find_resolver_port(uint8_t protocol)
{
	FILE *sockets =
		fopen(protocol == IPPROTO_TCP ? "/proc/self/net/tcp" : "/proc/self/net/udp", "re");
	unsigned address, port, remote, found = 0;
	char line[256];

	if (!sockets)
		return 0;
	while (!found && fgets(line, sizeof(line), sockets))
		if (sscanf(line, "%*u: %x:%x %x", &address, &port, &remote) == 3 &&
		    address == htonl(DOCKER_RESOLVER) && remote == 0)
			found = port;
	fclose(sockets);
	return (uint16_t)found;
}

static struct nftnl_rule *begin_rule(const char *chain, uint32_t field, struct ip_prefix network)
{
	struct nftnl_rule *rule = nft_new_rule(NFPROTO_INET, NFT_TABLE, chain);

	nft_match_prefix(rule, field, NFT_CMP_EQ, network);
	return rule;
}

static void end_rule(struct netlink_batch *batch, struct nftnl_rule *rule, const char *comment)
{
	nft_set_comment(rule, comment);
	nft_put_rule(batch, rule, comment);
	nftnl_rule_free(rule);
}

static void put_protocol(struct netlink_batch *batch, uint8_t protocol, struct ip node)
{
	struct nftnl_rule *rule =
		begin_rule("output", IP_DADDR, ip_prefix_of_host(ip_from4(DOCKER_RESOLVER)));
	uint16_t port = find_resolver_port(protocol);

	nft_match_dport(rule, protocol, 53);
	nft_translate_destination(rule, ip_from4(WEFT_POD_GATEWAY), 53);
	end_rule(batch, rule, "queries go to weft-dns");
	if (port == 0)
		return;
	rule = begin_rule("prerouting", IP_SADDR, ip_prefix_of_host(node));
	nft_match_dport(rule, protocol, WEFT_DNS_DOCKER_PORT);
	nft_translate_destination(rule, ip_from4(DOCKER_RESOLVER), port);
	end_rule(batch, rule, "weft-dns asks Docker's resolver");
}

static void put_table(struct netlink_batch *batch, struct ip node)
{
	struct nftnl_rule *rule;

	nft_put_table(batch, NFT_MSG_NEWTABLE, NLM_F_CREATE);
	nft_put_table(batch, NFT_MSG_DELTABLE, 0);
	nft_put_table(batch, NFT_MSG_NEWTABLE, NLM_F_CREATE);
	for (size_t i = 0; i < ARRAY_SIZE(chains); i++)
		ruleset_put_chain(batch, NFPROTO_INET, NFT_TABLE, &chains[i]);
	put_protocol(batch, IPPROTO_UDP, node);
	put_protocol(batch, IPPROTO_TCP, node);

	rule = begin_rule("postrouting", IP_SADDR, LOOPBACK);
	nft_match_link(rule, NFT_META_OIFNAME, NFT_CMP_NEQ, "lo");
	nft_add_expr(rule, "masq");
	end_rule(batch, rule, "queries come from the container's address");
}

int sandbox_dns_redirect(struct ip node, struct err *err)
{
	struct netlink_batch batch;
	struct netlink netfilter;
	int result = netlink_open(&netfilter, NETLINK_NETFILTER, err);

	if (result < 0)
		return result;
	batch = nft_begin(&netfilter, NFT_ANY_GENERATION);
	put_table(&batch, node);
	result = nft_commit(&batch, err);
	/* After a commit, closing the socket takes some 20 ms, for which Docker would have to wait.
	 * This copy puts that off until our short-lived process has answered and exits. */
	(void)fcntl(netfilter.fd, F_DUPFD_CLOEXEC, 0);
	netlink_close(&netfilter);
	return result;
}

void sandbox_dns_restore(void)
{
	struct netlink_batch batch;
	struct netlink netfilter;
	struct err err = { 0 };

	if (netlink_open(&netfilter, NETLINK_NETFILTER, &err) < 0)
		return;
	batch = nft_begin(&netfilter, NFT_ANY_GENERATION);
	nft_put_table(&batch, NFT_MSG_DELTABLE, 0);
	(void)nft_commit(&batch, &err);
	netlink_close(&netfilter);
}
