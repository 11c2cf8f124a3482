/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Puts a rule of iptables for IPv4 into words, the same ones for iptables-legacy and for each
 * version of iptables-nft, so that a rule can be compared with a known one. It knows the few
 * conditions that list.c needs. Any other reads " ...", and so equals no known rule.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct ipt_entry;
struct nlmsghdr;

enum { XT_NAME_MAX = 31, XT_RULE_TEXT_MAX = 480 };

struct xt_rule {
	char conditions[128]; /* " -i weave ! -o weave"; one host's address reads "ADDRESS" */
	char comment[256];
	char target[XT_NAME_MAX + 1]; /* "DROP", "NFLOG" or a chain */
};

/* From the kernel's message about a rule. */
void xt_rule_read_nft(const struct nlmsghdr *message, struct xt_rule *ret);
/* The caller has checked the entry's offsets, and names the chain if the rule jumps. */
void xt_rule_read_legacy(const struct ipt_entry *entry, struct xt_rule *ret);

/* "-A FORWARD -o weave -j DROP" */
const char *xt_rule_text(char text[static XT_RULE_TEXT_MAX], const char *chain,
			 const struct xt_rule *rule);
