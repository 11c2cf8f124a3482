/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads an iptables-legacy table, and evaluates its rules for a simulated packet.
 *
 * Weft simulates a packet to find out whether another program's firewall would drop its traffic.
 * struct firewall_walk holds the packet and the state of the evaluation.
 */
#include "io/firewall/firewall.h"

#include <net/if.h> /* must precede the kernel's headers */
#include <errno.h>
#include <linux/netfilter_ipv4/ip_tables.h>
#include <linux/netfilter_ipv6/ip6_tables.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "io/os/helper.h"

enum { TABLE_BYTES_MAX = 4 * 1024 * 1024 };

/* ---- reading a table from the kernel */

/* Searches the list of table names in /proc. Asking for the table with getsockopt() would make the
 * kernel create it if it did not exist. */
bool firewall_legacy_has(size_t family, const char *prefix)
{
	char names[512], *rest = NULL;
	ssize_t len = helper_read_tables(family != FIREWALL_V4, names, sizeof(names) - 1);

	names[len > 0 ? len : 0] = '\0';
	for (char *name = strtok_r(names, "\n", &rest); name; name = strtok_r(NULL, "\n", &rest))
		if (strncmp(name, prefix, strlen(prefix)) == 0)
			return true;
	return false;
}

/* Reads a table's rules from the kernel. The caller frees *ret, even after a failure. This works
 * for IPv6 too, which has the same socket option numbers and header structs. */
static bool read_entries(int fd, int level, const char *name, struct ipt_getinfo *info,
			 uint8_t **ret)
{
	struct ipt_get_entries head = { 0 };
	socklen_t len = sizeof(*info);

	snprintf(info->name, sizeof(info->name), "%s", name);
	memcpy(head.name, info->name, sizeof(head.name));
	if (getsockopt(fd, level, IPT_SO_GET_INFO, info, &len) < 0 || info->size > TABLE_BYTES_MAX)
		return false;
	head.size = info->size;
	len = (socklen_t)sizeof(head) + info->size;
	*ret = memcpy(xcalloc(1, len), &head, sizeof(head));
	if (getsockopt(fd, level, IPT_SO_GET_ENTRIES, *ret, &len) < 0)
		return false;
	memmove(*ret, *ret + sizeof(head), info->size);
	return true;
}

void firewall_legacy_read(size_t family, const char *name, unsigned hook,
			  struct firewall_legacy *ret)
{
	int fd, level = family == FIREWALL_V4 ? IPPROTO_IP : IPPROTO_IPV6;
	struct ipt_getinfo info = { 0 };
	uint8_t *entries = NULL;

	*ret = (struct firewall_legacy){ 0 };
	if (!firewall_legacy_has(family, name))
		return;
	fd = socket(family == FIREWALL_V4 ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return;
	if (read_entries(fd, level, name, &info, &entries))
		*ret = (struct firewall_legacy){ .size = info.size,
						 .entries = entries,
						 .first = info.hook_entry[hook],
						 .policy = info.underflow[hook] };
	else
		free(entries);
	close(fd);
}

/* ---- matching the packet against one rule */

struct rule {
	bool applies; /* the rule's addresses, devices and protocol match the packet */
	bool is_goto;
	size_t matches, target, next; /* the offsets of the matches, the target and the next rule */
};

static bool copy_at(const struct firewall_legacy *table, size_t at, void *out, size_t size)
{
	if (at > table->size || size > table->size - at)
		return false;
	memcpy(out, table->entries + at, size);
	return true;
}

static bool fits(const void *value, const void *pattern, const void *mask, size_t len,
		 bool inverted)
{
	const uint8_t *v = value, *p = pattern, *m = mask;
	uint8_t difference = 0;

	for (size_t i = 0; i < len; i++)
		difference |= (v[i] ^ p[i]) & m[i];
	return (difference == 0) != inverted;
}

/* Tests the packet against a rule's addresses, interfaces and protocol. This is a macro so that it
 * works for both ipt_ip and ip6t_ip6, which are different types with the same fields and flags. */
#define HEAD_FITS(walk, ip)                                                                  \
	(fits((walk)->addresses, &(ip).src, &(ip).smsk, sizeof((ip).src),                    \
	      (ip).invflags & IPT_INV_SRCIP) &&                                              \
	 fits((walk)->addresses + sizeof((ip).src), &(ip).dst, &(ip).dmsk, sizeof((ip).dst), \
	      (ip).invflags & IPT_INV_DSTIP) &&                                              \
	 fits((walk)->in, (ip).iniface, (ip).iniface_mask, IFNAMSIZ,                         \
	      (ip).invflags & IPT_INV_VIA_IN) &&                                             \
	 fits((walk)->out, (ip).outiface, (ip).outiface_mask, IFNAMSIZ,                      \
	      (ip).invflags & IPT_INV_VIA_OUT) &&                                            \
	 ((ip).proto == 0 ||                                                                 \
	  ((ip).proto == (walk)->protocol) != !!((ip).invflags & XT_INV_PROTO)))

static bool read_rule(const struct firewall_legacy *table, const struct firewall_walk *walk,
		      size_t at, struct rule *ret)
{
	struct ip6t_entry six;
	struct ipt_entry four;

	if (walk->range.len == 4 && copy_at(table, at, &four, sizeof(four)))
		*ret = (struct rule){ HEAD_FITS(walk, four.ip) &&
					      (!(four.ip.flags & IPT_F_FRAG) ||
					       (four.ip.invflags & IPT_INV_FRAG)),
				      four.ip.flags & IPT_F_GOTO, at + sizeof(four),
				      at + four.target_offset, at + four.next_offset };
	else if (walk->range.len != 4 && copy_at(table, at, &six, sizeof(six)))
		*ret = (struct rule){ HEAD_FITS(walk, six.ipv6), six.ipv6.flags & IP6T_F_GOTO,
				      at + sizeof(six), at + six.target_offset,
				      at + six.next_offset };
	else
		return false;
	return ret->matches <= ret->target && ret->target < ret->next && ret->next <= table->size;
}

static enum firewall_match match_rule(const struct firewall_legacy *table,
				      const struct firewall_walk *walk, const struct rule *rule)
{
	enum firewall_match matched = rule->applies ? FIREWALL_YES : FIREWALL_NO;

	for (size_t at = rule->matches; at < rule->target && matched != FIREWALL_NO;) {
		struct xt_extension match;
		enum firewall_match one;

		at = firewall_xt_extension_at(table->entries, at, rule->target, &match);
		if (at == 0)
			return FIREWALL_MAYBE;
		one = firewall_xt_match(walk, &match);
		matched = one < matched ? one : matched;
	}
	return matched;
}

/* ---- following the packet through chains */

static enum firewall_verdict walk_chain(const struct firewall_legacy *table,
					struct firewall_walk *walk, size_t at, int depth);

static enum firewall_verdict follow_target(const struct firewall_legacy *table,
					   struct firewall_walk *walk, const struct rule *rule,
					   int depth)
{
	struct xt_extension target;
	enum firewall_verdict outcome;
	int32_t verdict;

	if (firewall_xt_extension_at(table->entries, rule->target, rule->next, &target) == 0)
		return FIREWALL_PASS;
	if (target.name[0])
		return firewall_xt_target(target.name);
	if (!copy_at(table, rule->target + sizeof(struct xt_entry_target), &verdict,
		     sizeof(verdict)))
		return FIREWALL_PASS;
	if (verdict == XT_RETURN)
		return FIREWALL_RETURN;
	if (verdict < 0)
		return verdict == -NF_DROP - 1 ? FIREWALL_DROP : FIREWALL_PASS;
	/* A rule without a target is stored as a jump to the next rule. */
	if ((size_t)verdict == rule->next)
		return FIREWALL_NEXT;
	outcome = walk_chain(table, walk, (size_t)verdict, depth + 1);
	return outcome == FIREWALL_RETURN && !rule->is_goto ? FIREWALL_NEXT : outcome;
}

/* Evaluates the chain at offset `at`. The loop needs no end marker, because the last rule always
 * gives a verdict: the policy in a built-in chain, and RETURN in any other. */
static enum firewall_verdict walk_chain(const struct firewall_legacy *table,
					struct firewall_walk *walk, size_t at, int depth)
{
	enum firewall_verdict outcome = FIREWALL_NEXT;
	struct rule rule;

	for (; outcome == FIREWALL_NEXT; at = rule.next) {
		enum firewall_match matched;

		if (depth > FIREWALL_DEPTH_MAX || walk->rules_left == 0 ||
		    !read_rule(table, walk, at, &rule))
			return FIREWALL_PASS;
		walk->rules_left--;
		matched = match_rule(table, walk, &rule);
		if (matched != FIREWALL_NO)
			outcome = firewall_apply(matched, follow_target(table, walk, &rule, depth));
	}
	return outcome;
}

bool firewall_legacy_drops(const struct firewall_legacy *table, struct firewall_walk *walk)
{
	enum firewall_verdict outcome;

	if (!table->entries)
		return false;
	walk->met_ufw = memmem(table->entries, table->size, "-user-forward", 14) != NULL;
	outcome = walk_chain(table, walk, table->first, 0);
	if (outcome == FIREWALL_RETURN)
		outcome = walk_chain(table, walk, table->policy, 0);
	return outcome == FIREWALL_DROP;
}
