/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Looks up the API server's port, the Service ranges and then, until the agent has joined a
 * cluster, the pod range of the stored ledger. The ledger is polled, because another node may
 * create the cluster meanwhile.
 */
#include "kube/request.h"

struct ranges {
	enum ranges_step {
		RANGES_API_PORT,
		RANGES_SERVICES,
		RANGES_LEDGER
	} step; /* the next lookup */
	uint16_t api_port;
	char services[KUBE_SERVICES_SIZE];
	bool has_read_ledger;
	char of_ledger[KUBE_RANGE_SIZE]; /* the ledger's pod range; empty if there is none */
	struct backoff backoff;
	struct failure failure;
	const struct context *context;
};

/* If a lookup is due, builds the request in *ret and returns true. Its strings are allocated in the
 * arena. */
bool ranges_request(struct ranges *ranges, bool needs_pod_range, struct instant now,
		    struct arena *arena, struct request *ret);
void ranges_ended(struct ranges *ranges, struct instant now, const struct reply *reply);
