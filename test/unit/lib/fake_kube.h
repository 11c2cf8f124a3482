/* SPDX-License-Identifier: Apache-2.0 */
/* The test plays weft-kube and tells a core (harness.h) about Kubernetes: its nodes, which are this
 * one and others from number 11 on, and its shared store. */
#pragma once

#include "lib/harness.h"

static const struct uuid kube_cluster = { { 7 } };

void fake_kube_send(struct harness *h, const struct k8s_news *news);

/* Time passes in one go, then weft-kube says that nothing is new. */
void fake_kube_wait(struct harness *h, int64_t ms);
struct k8s_node node_of(unsigned number);

/* This node, and n others from this number on. */
void fake_kube_send_nodes(struct harness *h, uint64_t list, unsigned first, unsigned n);
void fake_kube_delete_node(struct harness *h, uint64_t list, const char *name);

/* The API server, which answers at once. */
struct fake_api {
	struct call_answer ledger, lease; /* as a read finds them; no revision: absent */
	struct call_answer answers[2];
	struct ledger value;
	struct arena arena;
	unsigned n_writes, n_calls[CALL_WRITE_LEASE + 1];
	unsigned failing, silent; /* a bit for each call_type; a silent call still acts */
};
extern struct fake_api api;

void api_touch(struct call_answer *object);
enum call_result api_write(struct call_answer *object, const struct store_call *call);

/* An empty store answers the core's calls. To the core, etcd looks the same as the API server. */
void fake_kube_serve_store(struct harness *h);
void fake_kube_offer_store(struct harness *h);

/* Number 11 has the Lease, and keeps a ledger of this cluster there. */
void fake_kube_offer_used_store(struct harness *h, struct uuid of);
bool is_leader(const struct harness *h);
void fake_kube_start(struct harness *h, unsigned lost_stores);
void fake_kube_start_among(struct harness *h, unsigned others);
void fake_kube_start_alone(struct harness *h);
