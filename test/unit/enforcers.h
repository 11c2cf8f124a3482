/* SPDX-License-Identifier: Apache-2.0 */
/* A core that enforces policies, alone in its cluster, with Kubernetes (platforms.h) or without.
 * Objects are written as JSON with ' for ". */
#pragma once

#include "core/policy/policy.h"
#include "platforms.h"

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

/* A text that begins with '-' is gone. */
static inline struct load_request decode_all(struct door *door, const char *const *texts)
{
	struct object *objects = arena_array(&door->saved_arena, 8, sizeof(*objects));
	size_t n = 0;

	for (; texts[n]; n++) {
		char *json = arena_strdup(&door->saved_arena, texts[n] + (*texts[n] == '-'));

		for (char *at = json; (at = strchr(at, '\''));)
			*at = '"';
		REQUIRE(objects_decode(bytes_of(json), false, &door->saved_arena, &objects[n],
				       NULL));
		objects[n].gone = *texts[n] == '-';
	}
	return (struct load_request){ n, objects };
}

static inline void ask(struct door *door, struct request request)
{
	static uint32_t client = 5000;

	request.client = ++client;
	request.pod.number = client;
	door->n_answers = 0;
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

static inline void kernel_passes(struct door *door, struct kernel_report report)
{
	door_step(door, (struct event){ .type = EVENT_KERNEL, .kernel = &report });
}

static inline void begin_load(struct door *door, const char *const *texts)
{
	struct load_request objects = decode_all(door, texts);

	objects.packed = packed_policies_encode(&objects, &door->saved_arena);
	ask(door, (struct request){ REQUEST_LOAD, .load = &objects });
}

/* They were loaded on another node. */
static inline void show_policies(struct door *door, uint32_t conn, const char *const *texts)
{
	struct load_request objects = decode_all(door, texts);
	struct command command = command_of(1, 0, COMMAND_POLICIES);

	command.policies.packed = packed_policies_encode(&objects, &door->saved_arena);
	must(&door->ledger, command);
	door_show(door, conn, 0);
}

static inline enum answer_code load(struct door *door, const char *const *texts)
{
	begin_load(door, texts);
	kernel_passes(door, (struct kernel_report){ 0 });
	CHECK_UINT(door->n_answers, 1);
	return door->answer.code;
}

static inline void tell_list(struct door *door, enum object_type type, uint64_t number,
			     unsigned ends, const char *const *texts)
{
	struct load_request all = decode_all(door, texts);
	struct object_list list = { type, number, ends & FIRST, ends & LAST, all.n, all.objects };

	tell(door, &(struct k8s_news){ .n_lists = 1, .lists = &list });
}

static inline void tell_policies(struct door *door, const char *const *texts)
{
	tell_list(door, OBJECT_NAMESPACE, 1, WHOLE, NO_OBJECTS);
	tell_list(door, OBJECT_POLICY, 1, WHOLE, texts);
}

static inline void export_pod(struct door *door, const char *text)
{
	tell_list(door, OBJECT_POD, 1, 0, OBJECTS(text));
}

static inline void tell_away(struct door *door)
{
	tell(door, &(struct k8s_news){ .stale_ms = 5000 });
}

static inline void start_plain(struct door *door)
{
	door_init_alone(door);
	door->settings.policy_off = false;
	door_start(door);
	door_wait(door, 10000);
}

/* weft-kube tells it of nodes and of the store, and of nothing else yet. */
static inline void restart_kube(struct door *door)
{
	door_again(door);
	tell_nodes(door, 5, 11, 0);
	offer_store(door);
}

static inline void start_kube(struct door *door)
{
	start(door, 0);
	door->settings.policy_off = false;
	restart_kube(door);
}

static inline void start_kube_with(struct door *door, const char *const *policies)
{
	start_kube(door);
	tell_policies(door, policies);
	tell_list(door, OBJECT_POD, 1, WHOLE, NO_OBJECTS);
}

/* The pod is "default/NAME". `app` is its label without Kubernetes, or NULL. The result is valid if
 * it was wired at once. */
static inline struct attach_pod add(struct door *door, const char *name, const char *uid,
				    const char *app)
{
	struct label label = { "app", app };
	struct pod_identity kind = { "default", { 1, &label } };
	struct request request = { REQUEST_ADD, .pod = { .ifname = "eth0" } };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "%s%s", name, uid);
	snprintf(request.pod.pod, sizeof(request.pod.pod), "default/%s", name);
	snprintf(request.pod.uid, sizeof(request.pod.uid), "%s", uid);
	request.pod.identity = app ? &kind : NULL;
	door->n_wires = 0;
	ask(door, request);
	return door->wire;
}

/* After door_again(). */
static inline void find_ends(struct door *door, struct attach_pod a, struct attach_pod b)
{
	struct host_veth ends[2] = { 0 };

	memcpy(ends[0].host_if, a.host_if, sizeof(a.host_if));
	memcpy(ends[1].host_if, b.host_if, sizeof(b.host_if));
	door_step(door, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { 2, ends } });
}

static inline struct filter_pod filtered(const struct door *door, struct attach_pod pod)
{
	struct filter_pod found = { 0 };

	CHECK(door->filter.pod(door->filter.state, pod.host_if, &found));
	return found;
}

static inline bool is_open(const struct door *door, struct attach_pod pod)
{
	return !filtered(door, pod).held && filtered(door, pod).chains[INGRESS] == 0;
}

static inline bool refuses(const struct door *door, struct attach_pod from, struct attach_pod to)
{
	struct flow flow = { ip_from4(from.ip), ip_from4(to.ip), PROTOCOL_TCP, 80 };

	return door->filter.refuses(door->filter.state, &flow);
}

static inline const struct status_report *status_of(struct door *door)
{
	return door_ask(door, REQUEST_STATUS, "").status;
}

static inline bool warns(struct door *door, const char *words)
{
	const struct status_report *status = status_of(door);

	for (size_t i = 0; i < status->n_warnings; i++)
		if (strstr(status->warnings[i].text, words))
			return true;
	return false;
}
