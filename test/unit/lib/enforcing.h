/* SPDX-License-Identifier: Apache-2.0 */
/* A core that enforces policies, alone in its cluster, with Kubernetes (fake_kube.h) or without.
 * Objects are written as JSON with ' for ". */
#pragma once

#include "core/policy/policy.h"
#include "lib/fake_kube.h"

#define POLICY(name, spec) \
	"{'kind':'NetworkPolicy','metadata':{'name':'" name "'},'spec':{" spec "}}"
#define DENY_ALL POLICY("deny", "")
#define ALLOW_WEB \
	POLICY("web", "'ingress':[{'from':[{'podSelector':{'matchLabels':{'app':'web'}}}]}]")
#define POD(name, uid, app)                                                      \
	"{'kind':'Pod','metadata':{'name':'" name "','uid':'" uid "','labels':{" \
	"'app':'" app "'}}}"
#define OBJECTS(...) ((const char *const[]){ __VA_ARGS__, NULL })
#define NO_OBJECTS   ((const char *const[]){ NULL })

enum { FIRST = 1, LAST = 2, WHOLE = FIRST | LAST };

void send_request(struct harness *h, struct request request);
void kernel_passes(struct harness *h, struct kernel_report report);
void begin_load(struct harness *h, const char *const *texts);

/* They were loaded on another node. */
void receive_policies(struct harness *h, uint32_t conn, const char *const *texts);
enum answer_code load_objects(struct harness *h, const char *const *texts);
void fake_kube_send_list(struct harness *h, enum object_type type, uint64_t number, unsigned ends,
			 const char *const *texts);
void fake_kube_send_policies(struct harness *h, const char *const *texts);
void export_pod(struct harness *h, const char *text);
void fake_kube_send_stale(struct harness *h);
void start_plain(struct harness *h);

/* weft-kube tells it of nodes and of the store, and of nothing else yet. */
void restart_kube(struct harness *h);
void start_kube(struct harness *h);
void start_kube_with(struct harness *h, const char *const *policies);

/* The pod is "default/NAME". `app` is its label without Kubernetes, or NULL. The result is valid if
 * it was wired at once. */
struct attach_pod add_pod(struct harness *h, const char *name, const char *uid, const char *app);

/* After harness_restart(). */
void find_host_veths(struct harness *h, struct attach_pod a, struct attach_pod b);
struct filter_pod filter_of_pod(const struct harness *h, struct attach_pod pod);
bool pod_is_open(const struct harness *h, struct attach_pod pod);
bool filter_refuses(const struct harness *h, struct attach_pod from, struct attach_pod to);
const Weft__Local__Status *status_of(struct harness *h);
