/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ConfigMap `weft` names the node that founds the cluster: the first node to create it
 * (object.h). This module decides whether this node may create it, and holds its content for
 * kube.h.
 */
#include "kube/object.h"

/* The agent's last answer, as far as it matters here. */
struct founding_agent {
	bool answers;
	uint8_t uid[16];
	bool has_cluster;
	uint8_t cluster[16];
	bool wants_founding; /* and it has our latest list of nodes */
};

struct founding {
	struct object object;
	struct kube_founding told; /* OBJECT_KNOWN: its content */
	const char *node;
};

/* All are borrowed for good; the node is this one. */
void founding_init(struct founding *founding, const char *namespace, const char *node,
		   const struct place *place, struct prng *prng, struct log *log);

/* `fresh`: random, used if this request creates a cluster. True: send *ret now; it is in the
 * arena. */
bool founding_request(struct founding *founding, struct instant now,
		      const struct founding_agent *agent, const uint8_t fresh[static 16],
		      struct arena *arena, struct request *ret);
void founding_ended(struct founding *founding, struct instant now, const struct reply *reply);
