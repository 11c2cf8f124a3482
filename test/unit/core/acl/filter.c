/* SPDX-License-Identifier: Apache-2.0 */
/* What the filter shares, lists and admits not to know. */
#include "lib/acl_world.h"

#define FROM_WEB \
	"'podSelector':{},'ingress':[{'from':[{'podSelector':{'matchLabels':{'app':'web'}}}]}]"

TEST(a_change_lists_what_it_touches_and_no_more)
{
	begin_world();
	put_local(1, "a", "", "");
	put_policy("a", "p", FROM_WEB);
	export_filter();
	CHECK(filter.too_many && !acl_changed(policies));
	put_remotes(64, 1, "a", "'app':'db'");
	put_policy("b", "p", FROM_WEB);
	put_local(1, "a", "", "");
	CHECK(!acl_changed(policies));
	put_policy("a", "p", FROM_WEB);
	put_remotes(64, 1, "a", "'app':'web'");
	export_filter();
	REQUIRE(filter.n_changes == 1);
	CHECK(filter.changes[0].what == FILTER_ELEMENT && filter.changes[0].element.ip == POD(64));
	put_local(2, "a", "'app':'db'", "");
	export_filter();
	CHECK(filter.n_changes == 1 && filter.changes[0].what == FILTER_POD);
	CHECK_UINT(chain_of(1, INGRESS).id, chain_of(2, INGRESS).id);
}

TEST(a_new_pod_is_never_shown_without_its_chains)
{
	struct filter_pod pod;

	begin_world();
	put_policy("a", "p", FROM_WEB);
	export_filter();
	put_local(1, "a", "", "");
	CHECK(!filter.pod(filter.state, "we1", &pod) &&
	      !filter.next_pod(filter.state, &(size_t){ 0 }, &pod));
	CHECK(chain_of(1, INGRESS).id != 0);
}

TEST(tenants_with_equal_policies_share_nothing)
{
	const struct object *const *found;

	begin_world();
	put_local(1, "a", "", "");
	put_local(2, "b", "", "");
	put_policy("a", "p", "'podSelector':{}");
	put_policy("b", "p", "'podSelector':{}");
	REQUIRE(acl_of_chain(policies, chain_of(2, INGRESS).id, &arena, &found) == 1);
	CHECK_STR(found[0]->ns, "b");
	CHECK_UINT(acl_of_chain(policies, 7, &arena, &found), 0);
	put_remotes(64, 1, "a", "'app':'web'");
	put_policy("a", "p", FROM_WEB);
	put_policy("b", "p", FROM_WEB);
	CHECK(reaches(64, 1, 80) && !reaches(64, 2, 80));
}

TEST(no_refusal_rests_on_what_is_not_known)
{
	struct flow flow = { pod4(64), pod4(1), PROTOCOL_TCP, 80 };

	begin_world();
	put_local(1, "a", "", "");
	put_policy("a", "p", FROM_WEB);
	CHECK(!reaches(64, 1, 80));
	acl_set_known(policies, POD(64), false);
	CHECK(acl_changed(policies));
	export_filter();
	CHECK(!filter.knows(filter.state, POD(127)) && !chains_refuse(flow));
	CHECK(!allows(parse_address("10.48.0.64"), pod4(1), PROTOCOL_TCP, 80));
	acl_set_known(policies, POD(64), true);
	acl_set_local(policies, &(struct local_pod){ "we1", POD(1), "a", .held = true });
	export_filter();
	CHECK(!chains_refuse(flow));
	delete_policy("a", "p");
	CHECK(chain_of(1, INGRESS).id == 0 && filter.needed);
}
