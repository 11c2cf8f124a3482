/* SPDX-License-Identifier: Apache-2.0 */
/* What keeps the containers of different networks apart, and how the page lists them. */
#include "core/api/overview.h"
#include "lib/enforcing.h"
#include "weft/containers.h"

/* Weft records each alias twice, so that 50 of them fit into a request but not into an identity. */
enum { TOO_MANY_ALIASES = 50 };

static struct attach_pod add_container(struct harness *h, const char *name, const char *network,
				       unsigned n_aliases)
{
	struct label labels[1 + TOO_MANY_ALIASES] = { { LABEL_NETWORK, network } };
	struct pod_identity identity = { "default", { 1 + n_aliases, labels } };
	struct request request = { REQUEST_ADD,
				   .pod = { .ifname = "eth0", .identity = &identity } };

	for (unsigned i = 1; i <= n_aliases; i++)
		labels[i] = (struct label){ arena_printf(&h->saved_arena, LABEL_ALIAS "a%040u", i),
					    "" };
	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "%s", name);
	snprintf(request.pod.pod, sizeof(request.pod.pod), "%s", name);
	h->n_wires = 0;
	send_request(h, request);
	REQUIRE(h->n_wires == 1);
	return h->wire;
}

TEST(too_many_labels_take_no_container_out_of_its_network)
{
	struct attach_pod large, neighbour, stranger;
	struct harness h;

	start_plain(&h);
	large = add_container(&h, "large", "shop", TOO_MANY_ALIASES);
	neighbour = add_container(&h, "neighbour", "shop", 0);
	stranger = add_container(&h, "stranger", "blog", 0);
	CHECK(!filter_refuses(&h, neighbour, large) && !filter_refuses(&h, large, neighbour));
	CHECK(filter_refuses(&h, stranger, large) && filter_refuses(&h, large, stranger));
	harness_done(&h);
}

TEST(a_full_list_of_workloads_is_sorted_and_says_that_there_are_more)
{
	struct request request = { REQUEST_OVERVIEW, 1, .overview = { .workloads_max = 2 } };
	const struct overview *overview;
	struct harness h;

	start_plain(&h);
	add_container(&h, "web", "shop", 0);
	add_container(&h, "db", "shop", 0);
	add_container(&h, "cache", "blog", 0);
	/* The first request starts a query, whose further steps free the answer. */
	harness_step(&h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	harness_step(&h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	overview = h.answer.overview;
	REQUIRE(overview->n_workloads == 2);
	CHECK(overview->has_more_workloads);
	CHECK_STR(overview->workloads[0].name, "db");
	CHECK_STR(overview->workloads[1].name, "web");
	harness_done(&h);
}
