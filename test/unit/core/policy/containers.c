/* SPDX-License-Identifier: Apache-2.0 */
/* What keeps the containers of different networks apart. */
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
