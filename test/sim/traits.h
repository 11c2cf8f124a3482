/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What a pod is called, and which networks and labels it has. All of that follows from the digits
 * of its random ID, so the runtime, the API server and the checker need no list of pods to agree.
 * Without the climate `labels`, a pod has only a name and a namespace.
 *
 * IDs that begin with the same TRAITS_SHARED digits are the interfaces of one container.
 */
#include "core/api/event.h"
#include "world.h"

enum { TRAITS_SHARED = 32 };

#define INTERNAL_NETWORK "vault"

struct traits {
	const char *ns;
	char name[16];
	const char *network; /* of this interface; NULL: the pod is no container */
	uint32_t order;      /* a container sends from the interface with the lowest */
	bool is_web;         /* by its own name, or as a replica of that Compose service */
	bool is_on_bridge;   /* which has its default route */
	const char *app, *tier;
	const char *k8s_app;
	uint32_t phase; /* see api_is_ready() */
};

struct traits traits_of(const struct world *world, const char *container_id);
/* The labels that its runtime or its manifest gives to the pod. */
const struct pod_identity *traits_identity(const struct world *world, const char *container_id,
					   struct arena *arena);
