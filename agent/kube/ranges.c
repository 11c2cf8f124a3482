/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the Service and pod address ranges from the Kubernetes API server, and its own port. */
#include "kube/ranges.h"

/* KUBERNETES_SERVICE_PORT is the Service's port, not the server's. The server advertises its own in
 * this document, which every account may read without a right of its own. */
#define VERSIONS "/api"
/* The default ServiceCIDR object, which exists in Kubernetes 1.33 and later. */
#define SERVICES "/apis/networking.k8s.io/v1/servicecidrs/kubernetes"

enum { REQUEST_MS = 15 * 1000, AGAIN_MS = 2000 };

bool ranges_request(struct ranges *ranges, bool needs_pod_range, struct instant now,
		    struct arena *arena, struct request *ret)
{
	const struct context *context = ranges->context;

	if (ranges->step == RANGES_LEDGER && !needs_pod_range) {
		ranges->has_read_ledger = false;
		ranges->failure = (struct failure){ 0 };
		return false;
	}
	*ret = (struct request){ "GET", ranges->step == RANGES_API_PORT ? VERSIONS : SERVICES,
				 .answer_max = KUBE_ANSWER_MAX, .limit_ms = REQUEST_MS,
				 .metadata_only = ranges->step == RANGES_LEDGER };
	if (ranges->step == RANGES_LEDGER)
		ret->path = arena_printf(arena, "/api/v1/namespaces/%s/configmaps/weft-ledger",
					 context->namespace);
	return request_backoff_over(&ranges->backoff, now);
}

void ranges_ended(struct ranges *ranges, struct instant now, const struct reply *reply)
{
	/* A cluster may have withdrawn the right to read VERSIONS. It must still get its ranges. */
	bool is_absent = reply->code == 404 ||
			 (reply->code == 403 && ranges->step == RANGES_API_PORT);

	if (!request_succeeded(reply) && !is_absent) {
		request_explain(reply, ranges->context, "look up the cluster's ranges",
				&ranges->failure);
		request_backoff_fail(&ranges->backoff, ranges->context->prng, now,
				     reply->retry_after_ms);
		return;
	}
	ranges->failure = (struct failure){ 0 };
	request_backoff_reset(&ranges->backoff);
	switch (ranges->step) {
	case RANGES_API_PORT:
		ranges->api_port = k8s_api_port_decode(reply->body);
		ranges->step = RANGES_SERVICES;
		break;
	case RANGES_SERVICES:
		k8s_services_decode(reply->body, ranges->services);
		ranges->step = RANGES_LEDGER;
		break;
	case RANGES_LEDGER:
		k8s_range_decode(reply->body, ranges->of_ledger);
		ranges->has_read_ledger = true;
		ranges->backoff.due = instant_add_ms(now, AGAIN_MS);
		break;
	}
}
