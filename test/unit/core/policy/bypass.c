/* SPDX-License-Identifier: Apache-2.0 */
/* When status says that the container runtime does not call Weft, and when it must not. */
#include "core/private.h"

#include "lib/enforcing.h"

enum { PATIENCE_MS = 30000 };

#define POD_WITH(name, rest) \
	"{'kind':'Pod','metadata':{'name':'" name "','uid':'" name "'}," rest "}"
#define PENDING      "'status':{'phase':'Pending'}"
#define WITH_VOLUMES "'spec':{'volumes':[{}]},"

static void start_installed(struct harness *h)
{
	start_kube_with(h, NO_OBJECTS);
	harness_step(h, (struct event){ .type = EVENT_RUNTIME,
					.runtime = { "", "", .directories = "/conf and /bin" } });
}

/* Returns the evidence, or "". */
static const char *verdict_after(struct harness *h, int64_t ms)
{
	const Weft__Local__Fault *verdict;

	fake_kube_wait(h, ms);
	verdict = status_of(h)->verdict;
	if (verdict->code != FAULT_NOT_CALLED)
		return "";
	CHECK(strstr(verdict->next, "/conf and /bin") != NULL);
	return verdict->why;
}

TEST(a_pod_waits_until_the_runtime_calls)
{
	struct harness h;

	start_installed(&h);
	export_pod(&h, POD_WITH("a", PENDING));
	CHECK_STR(verdict_after(&h, PATIENCE_MS - 1000), "");
	CHECK_STR(verdict_after(&h, 1000), "the pod default/a is waiting for its network");
	add_pod(&h, "a", "a", NULL);
	CHECK_STR(verdict_after(&h, 2 * PATIENCE_MS), "");
	export_pod(&h, POD_WITH("b", PENDING));
	CHECK_STR(verdict_after(&h, PATIENCE_MS), "the pod default/b is waiting for its network");
	harness_done(&h);
}

TEST(a_pod_has_the_address_of_another_network)
{
	struct harness h;

	start_installed(&h);
	export_pod(&h, POD_WITH("a", "'status':{'podIP':'10.88.0.2'}"));
	CHECK(strstr(verdict_after(&h, PATIENCE_MS), "from another network") != NULL);
	harness_done(&h);
}

TEST(a_pod_with_volumes_counts_only_before_the_first_call)
{
	struct harness h;

	start_installed(&h);
	export_pod(&h, POD_WITH("a", WITH_VOLUMES PENDING));
	CHECK(*verdict_after(&h, PATIENCE_MS));
	add_pod(&h, "a", "a", NULL);
	fake_kube_wait(&h, 1000);
	export_pod(&h, POD_WITH("b", WITH_VOLUMES PENDING));
	CHECK_STR(verdict_after(&h, 2 * PATIENCE_MS), "");
	harness_done(&h);
}

TEST(a_finished_pod_needs_no_network)
{
	struct harness h;

	start_installed(&h);
	export_pod(&h, POD_WITH("a", "'status':{'phase':'Succeeded','podIP':'10.88.0.2'}"));
	CHECK_STR(verdict_after(&h, 2 * PATIENCE_MS), "");
	harness_done(&h);
}

TEST(the_time_counts_from_the_installation)
{
	struct harness h;

	start_kube_with(&h, NO_OBJECTS);
	export_pod(&h, POD_WITH("a", PENDING));
	CHECK_STR(verdict_after(&h, 2 * PATIENCE_MS), "");
	harness_step(&h, (struct event){ .type = EVENT_RUNTIME,
					 .runtime = { "", "", .directories = "/conf and /bin" } });
	CHECK_STR(verdict_after(&h, PATIENCE_MS - 1000), "");
	CHECK(*verdict_after(&h, 1000));
	harness_done(&h);
}
