/* SPDX-License-Identifier: Apache-2.0 */
/* Each subject's rules come and go as a whole. */
#include "base/text.h"
#include "lib/check.h"
#include "lib/full_ruleset.h"

struct counts {
	unsigned rules[SUBJECTS];
};

/* These need a part that the rest of their subject does not. Without them more is refused. */
static bool is_dispensable(const struct nft_rule *rule)
{
	return begins_with(rule->comment, "and a local pod to all its addresses") ||
	       begins_with(rule->comment, "this Node [") ||
	       strcmp(rule->chain, "front_forged_error") == 0;
}

static void count_rule(void *counts, const struct nft_rule *rule)
{
	if (is_dispensable(rule))
		return;
	((struct counts *)counts)->rules[subject_of_name(rule->chain)]++;
}

/* Counts in both tables. */
static struct counts count_rules(struct ruleset_settings settings)
{
	struct rtnl_link items[] = { { .name = "wf-clients-hub" },
				     { .name = "wf-client00002" },
				     { .name = "wf-mcast-00007" },
				     { .name = "wf1" } };
	struct counts counts = { 0 };

	rows_each(&settings, count_rule, &counts);
	settings.links = &(struct rtnl_links){ 4, 4, items };
	rows_each(&settings, count_rule, &counts);
	return counts;
}

/* Half of a subject's rules might let through what the others refuse. */
TEST(a_kernel_that_lacks_a_part_has_all_of_a_subject_or_is_told_why_not)
{
	for (int is_node = 0; is_node <= 1; is_node++)
		for (enum nft_part part = 0; part < NFT_PARTS; part++) {
			struct ruleset_settings settings = full_settings(4, is_node);
			struct counts all = count_rules(settings), left;

			settings.lacks[part] = true;
			left = count_rules(settings);
			CHECK(left.rules[SUBJECT_PODS] > 0);
			for (enum ruleset_subject s = SUBJECT_PODS + 1; s < SUBJECTS; s++) {
				bool is_lost = features_check(&settings, s, &(struct err){ 0 }) < 0;

				CHECK(all.rules[s] > 0);
				CHECK_UINT(left.rules[s], is_lost ? 0 : all.rules[s]);
			}
		}
}

TEST(published_ports_are_known_only_with_all_targets_and_who_had_a_port_first)
{
	struct ruleset_settings settings = full_settings(4, false);
	struct want_access access = *settings.access;

	settings.access = &access;
	CHECK(subject_is_known(&settings, SUBJECT_FRONT));
	CHECK(!subject_is_known(&settings, SUBJECT_PUBLISH));
	access.is_complete = true;
	CHECK(subject_is_known(&settings, SUBJECT_PUBLISH));
	access.front.is_undecided = true;
	CHECK(!subject_is_known(&settings, SUBJECT_FRONT));
	CHECK(!subject_is_known(&settings, SUBJECT_PUBLISH));
}
