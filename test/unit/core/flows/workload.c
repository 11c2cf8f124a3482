/* SPDX-License-Identifier: Apache-2.0 */
#include "core/flows/flows.h"

#include "base/array.h"
#include "lib/check.h"

TEST(pods_are_named_after_their_controllers)
{
	static const struct {
		const char *title, *wanted;
		struct label label;
	} cases[] = {
		{ "shop/my-web-7d9c6-x7k2p", "my-web", { "pod-template-hash", "7d9c6" } },
		{ "shop/too-long-7dx7k2p", "too-long", { "pod-template-hash", "7d9c6" } },
		{ "shop/db-0", "db", { "controller-revision-hash", "db-5f" } },
		{ "shop/backup-29012345-x7k2p", "backup", { "job-name", "backup-29012345" } },
		{ "shop/migrate-2-x7k2p", "migrate-2", { "job-name", "migrate-2" } },
		{ "shop/debug-1", "debug-1", { "run", "debug-1" } },
	};
	SCOPED_ARENA(arena);

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct pod_identity identity = { "shop", { 1, &cases[i].label } };

		CHECK_STR(workload_of_pod(cases[i].title, &identity, &arena).name, cases[i].wanted);
	}
}

TEST(containers_are_grouped_by_their_compose_project)
{
	static const struct {
		const char *title, *wanted;
		struct label network;
	} cases[] = {
		{ "blog-db-1", "blog", { LABEL_MEMBER "blog_back", "" } },
		{ "blog-db-1", "blog", { LABEL_MEMBER "blog_back_end", "" } },
		{ "my_blog-db-1", "my_blog", { LABEL_MEMBER "my_blog_back", "" } },
		{ "postgres", "my_blog", { LABEL_MEMBER "my_blog_default", "" } },
		{ "web", "site", { LABEL_MEMBER "site", "" } },
		{ "-", "_x", { LABEL_MEMBER "_x", "" } },
	};
	SCOPED_ARENA(arena);

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct pod_identity identity = { DEFAULT_NAMESPACE, { 1, &cases[i].network } };

		CHECK_STR(workload_of_pod(cases[i].title, &identity, &arena).scope,
			  cases[i].wanted);
	}
}
