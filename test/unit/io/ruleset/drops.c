/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A packet without a conntrack entry must get no further than a new connection. Such a packet fails
 * every match on the entry, so these tests look at each generated rule that matches on `ct` and
 * that drops, or leads to a chain that might. The rule must be listed here with its reason.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/ruleset/private.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>

#include "base/array.h"
#include "base/text.h"
#include "lib/check.h"
#include "lib/full_ruleset.h"

/* A packet without an entry is never translated, so it cannot do what these rules prevent. */
static const char *const for_translated_packets[] = {
	"input: Weft's ports are closed to DNAT",
	"outside_to_pods: a ClusterIP, and the source is not in WEFT_ALLOW_FROM",
	"forward_new: a host port is as closed as its host",
	"postrouting_filter: translated connections",
	"check_nat: other nodes' Weft ports are closed to SNAT",
	"check_nat: a Service does not lead to a tunnel",
	"front_check_source: a pod leaves by this host's own line",
	"front_masqueraded: this pod has an exit",
	"publish_sources: not from the internet",
	"publish_sources: a target's host would not accept its own address",
};

/* A packet that fails these matches is treated as a new connection. */
static const char *const for_known_connections[] = {
	"forward: an error about a packet between pods",
	"front_choose: this visitor has filled the conntrack table",
	"front_let_out: an error about an answer to a visitor",
	"exit_from_pods: a host port or a Service",
	"policy_forward: answers",
	"policy_reply: any pod can write an ICMP error",
	"policy_exceptions: a pod's ICMP errors",
};

/* These rules stop errors about a packet from the front node, which needed an entry to get in. */
static const char for_errors[] = "front_discretion: ";

struct review {
	unsigned n_drops, n_unlisted;
	const char *wanted; /* a listed rule to look for, or NULL */
	bool has_wanted;
};

struct reading {
	bool in_ct_state; /* the previous expression has loaded the conntrack state */
	bool needs_entry, may_drop;
};

static int read_expression(struct nftnl_expr *expr, void *arg)
{
	const uint32_t no_entry = NF_CT_STATE_INVALID_BIT | NF_CT_STATE_UNTRACKED_BIT;
	const char *name = nftnl_expr_get_str(expr, NFTNL_EXPR_NAME);
	struct reading *reading = arg;
	uint32_t mask, len;

	if (reading->in_ct_state) {
		REQUIRE(strcmp(name, "bitwise") == 0);
		memcpy(&mask, nftnl_expr_get(expr, NFTNL_EXPR_BITWISE_MASK, &len), sizeof(mask));
		reading->needs_entry |= (mask & no_entry) != no_entry;
		reading->in_ct_state = false;
	} else if (strcmp(name, "ct") == 0) {
		reading->in_ct_state = nftnl_expr_get_u32(expr, NFTNL_EXPR_CT_KEY) == NFT_CT_STATE;
		reading->needs_entry |= !reading->in_ct_state;
	} else if (strcmp(name, "lookup") == 0 && nftnl_expr_is_set(expr, NFTNL_EXPR_LOOKUP_DREG)) {
		reading->may_drop = nftnl_expr_get_u32(expr, NFTNL_EXPR_LOOKUP_DREG) ==
				    NFT_REG_VERDICT;
	} else if (strcmp(name, "immediate") == 0 &&
		   nftnl_expr_is_set(expr, NFTNL_EXPR_IMM_VERDICT)) {
		int verdict = (int)nftnl_expr_get_u32(expr, NFTNL_EXPR_IMM_VERDICT);

		reading->may_drop = verdict != NF_ACCEPT && verdict != NFT_RETURN;
	}
	return 0;
}

/* A comment ends with a hash in brackets. */
static bool is_named(const char *rule, const char *name)
{
	return begins_with(rule, name) && begins_with(rule + strlen(name), " [");
}

static bool is_listed(const char *rule)
{
	for (size_t i = 0; i < ARRAY_SIZE(for_translated_packets); i++)
		if (is_named(rule, for_translated_packets[i]))
			return true;
	for (size_t i = 0; i < ARRAY_SIZE(for_known_connections); i++)
		if (is_named(rule, for_known_connections[i]))
			return true;
	return begins_with(rule, for_errors) || begins_with(rule, "flows_"); /* those never drop */
}

static void review_rule(void *arg, const struct nft_rule *rule)
{
	struct review *review = arg;
	struct reading reading = { 0 };
	char name[256];

	nftnl_expr_foreach((struct nftnl_rule *)rule->body, read_expression, &reading);
	review->n_drops += reading.may_drop;
	if (!reading.may_drop || !reading.needs_entry)
		return;
	snprintf(name, sizeof(name), "%s: %s", rule->chain, rule->comment);
	review->has_wanted |= review->wanted && is_named(name, review->wanted);
	if (!is_listed(name)) {
		printf("a packet without a conntrack entry escapes this rule: %s\n", name);
		review->n_unlisted++;
	}
}

static void check_review(const struct review *review)
{
	CHECK(review->n_drops > 0);
	CHECK_UINT(review->n_unlisted, 0);
}

/* ---- the table inet weft */

static struct review review_fixed_rules(const char *wanted)
{
	struct review review = { .wanted = wanted };

	for (uint8_t len = 4; len <= 16; len += 12)
		for (int is_node = 0; is_node <= 1; is_node++) {
			struct ruleset_settings settings = full_settings(len, is_node);

			rows_each(&settings, review_rule, &review);
		}
	return review;
}

TEST(fixed_drops_need_no_conntrack_entry)
{
	struct review review = review_fixed_rules(NULL);

	check_review(&review);
}

TEST(every_listed_rule_exists_and_needs_an_entry)
{
	for (size_t i = 0; i < ARRAY_SIZE(for_translated_packets); i++)
		CHECK(review_fixed_rules(for_translated_packets[i]).has_wanted);
	for (size_t i = 0; i < ARRAY_SIZE(for_known_connections); i++)
		CHECK(review_fixed_rules(for_known_connections[i]).has_wanted);
}

/* The id of each chain is its kind of boundary. The rules after that have every action. */
static bool find_chain(const void *state, uint64_t id, struct filter_chain *ret)
{
	static struct filter_rule rules[] = {
		{ RULE_DENY, TIER_ADMIN, .set = 1, .last = UINT16_MAX },
		{ RULE_PASS, TIER_ADMIN, .set = 1, .protocol = IPPROTO_TCP, .first = 1, .last = 2 },
		{ RULE_ALLOW, TIER_BASELINE, .set = 1, .last = UINT16_MAX },
		{ RULE_DENY, TIER_BASELINE, .last = UINT16_MAX },
	};

	(void)state;
	rules[0].boundary = (enum filter_boundary)id;
	*ret = (struct filter_chain){ id, .n_rules = ARRAY_SIZE(rules), .rules = rules };
	return true;
}

static bool find_set(const void *state, uint64_t id, struct filter_set *ret)
{
	(void)state;
	*ret = (struct filter_set){ id, FILTER_ADDRESSES };
	return true;
}

TEST(drops_of_policies_and_boundaries_need_no_conntrack_entry)
{
	struct ruleset_settings settings = full_settings(4, false);
	const struct filter filter = { &settings, .set = find_set, .chain = find_chain };

	for (uint64_t boundary = BOUNDARY_PODS; boundary <= BOUNDARY_ALL; boundary++)
		for (enum ruleset_role role = 0; role < NFT_ROLE_SELECTED_PODS; role++) {
			struct review review = { 0 };

			CHECK(rules_policy_each(&filter, (struct ruleset_name){ role, boundary },
						&settings, review_rule, &review));
			check_review(&review);
		}
}
