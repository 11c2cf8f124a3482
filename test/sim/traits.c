/* SPDX-License-Identifier: Apache-2.0 */
#include "traits.h"

#include <stdio.h>

#include "weft/containers.h"

/* Which digit of the ID decides what. Kubernetes' name for a pod has only the first eight. */
enum { NAMESPACE, KIND, NAME, APP, TIER, BRIDGE, PHASE, NETWORK = TRAITS_SHARED, ORDER };

static uint32_t digit(const char *id, size_t at)
{
	return (uint32_t)(id[at] <= '9' ? id[at] - '0' : id[at] - 'a' + 10);
}

static void make_container(const char *id, struct traits *traits)
{
	static const char *const networks[] = { "shop", "blog", WEFT_NETWORK, INTERNAL_NETWORK };

	traits->ns = DEFAULT_NAMESPACE;
	traits->network = networks[digit(id, NETWORK) % 4];
	traits->is_on_bridge = digit(id, BRIDGE) < 2;
	traits->is_web = digit(id, NAME) < 8;
	for (size_t at = ORDER; at < ORDER + 8; at++)
		traits->order = traits->order << 4 | digit(id, at);
}

struct traits traits_of(const struct world *world, const char *id)
{
	struct traits traits = { id[NAMESPACE] < '8' ? "staging" : "testing" };

	snprintf(traits.name, sizeof(traits.name), "%.8s", id);
	if (world->options.story && !world->climate.labels)
		traits.ns = DEFAULT_NAMESPACE;
	if (!world->climate.labels || strlen(id) < ORDER + 8)
		return traits;
	traits.app = digit(id, APP) < 8 ? "web" : "db";
	traits.tier = digit(id, TIER) < 8 ? "front" : "back";
	traits.phase = digit(id, PHASE);
	if (world->climate.shared) {
		traits.ns = digit(id, NAMESPACE) >= 13 ? "kube-system" : traits.ns;
		traits.k8s_app = digit(id, NAME) < 8 ? "kube-dns" : "svclb";
		return traits;
	}
	if (digit(id, KIND) < 11)
		make_container(id, &traits);
	if (digit(id, NAME) < 3) {
		strcpy(traits.name, "web");
		traits.is_web = true;
	}
	return traits;
}

const struct pod_identity *traits_identity(const struct world *world, const char *id,
					   struct arena *arena)
{
	struct traits traits = traits_of(world, id);
	struct label *labels = arena_array(arena, 8, sizeof(*labels));
	size_t n = 0;

	if (traits.app) {
		labels[n++] = (struct label){ "app", traits.app };
		labels[n++] = (struct label){ "tier", traits.tier };
	}
	if (traits.k8s_app) {
		labels[n++] = (struct label){ "k8s-app", traits.k8s_app };
		/* A tenant may write any label, but these must give the pod no right. */
		labels[n++] = (struct label){ LABEL_MEMBER "shop", "" };
		labels[n++] = (struct label){ LABEL_NAME "web", "" };
	}
	if (traits.network) {
		labels[n++] = (struct label){ LABEL_NETWORK, traits.network };
		labels[n++] =
			(struct label){ LABEL_ORDER, arena_printf(arena, "%u", traits.order) };
		if (traits.is_web)
			labels[n++] = (struct label){ LABEL_ALIAS "web", "" };
		if (traits.is_on_bridge)
			labels[n++] = (struct label){ LABEL_GATEWAY, "" };
		if (strcmp(traits.network, INTERNAL_NETWORK) == 0)
			labels[n++] = (struct label){ LABEL_INTERNAL, "" };
	}
	return arena_memdup(arena, &(struct pod_identity){ traits.ns, { n, labels } },
			    sizeof(struct pod_identity));
}
