/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/enforcing.h"

#include "core/acl/acl.h"

/* A text that begins with '-' is gone. */
static struct load_request decode_all(struct harness *h, const char *const *texts)
{
	struct object *objects = arena_array(&h->saved_arena, 8, sizeof(*objects));
	size_t n = 0;

	for (; texts[n]; n++) {
		char *json = arena_strdup(&h->saved_arena, texts[n] + (*texts[n] == '-'));

		for (char *at = json; (at = strchr(at, '\''));)
			*at = '"';
		REQUIRE(objects_decode(bytes_of(json), false, &h->saved_arena, &objects[n], NULL));
		objects[n].gone = *texts[n] == '-';
	}
	return (struct load_request){ n, objects };
}

void send_request(struct harness *h, struct request request)
{
	static uint32_t client = 5000;

	request.client = ++client;
	request.pod.number = client;
	h->n_answers = 0;
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

void kernel_passes(struct harness *h, struct kernel_report report)
{
	harness_step(h, (struct event){ .type = EVENT_KERNEL, .kernel = &report });
}

void begin_load(struct harness *h, const char *const *texts)
{
	struct load_request objects = decode_all(h, texts);

	objects.packed = packed_policies_encode(&objects, &h->saved_arena);
	send_request(h, (struct request){ REQUEST_LOAD, .load = &objects });
}

void receive_policies(struct harness *h, uint32_t conn, const char *const *texts)
{
	struct load_request objects = decode_all(h, texts);
	struct command command = command_of(1, 0, COMMAND_POLICIES);

	command.policies.packed = packed_policies_encode(&objects, &h->saved_arena);
	must_apply(&h->ledger, command);
	harness_receive_ledger(h, conn, 0);
}

enum answer_code load_objects(struct harness *h, const char *const *texts)
{
	begin_load(h, texts);
	kernel_passes(h, (struct kernel_report){ 0 });
	CHECK_UINT(h->n_answers, 1);
	return h->answer.code;
}

void fake_kube_send_list(struct harness *h, enum object_type type, uint64_t number, unsigned ends,
			 const char *const *texts)
{
	struct load_request all = decode_all(h, texts);
	struct object_list list = { type, number, ends & FIRST, ends & LAST, all.n, all.objects };

	fake_kube_send(h, &(struct k8s_news){ .n_lists = 1, .lists = &list });
}

void fake_kube_send_policies(struct harness *h, const char *const *texts)
{
	fake_kube_send_list(h, OBJECT_NAMESPACE, 1, WHOLE, NO_OBJECTS);
	fake_kube_send_list(h, OBJECT_POLICY, 1, WHOLE, texts);
}

void export_pod(struct harness *h, const char *text)
{
	fake_kube_send_list(h, OBJECT_POD, 1, 0, OBJECTS(text));
}

void fake_kube_send_stale(struct harness *h)
{
	fake_kube_send(h, &(struct k8s_news){ .stale_ms = 5000 });
}

void start_plain(struct harness *h)
{
	harness_init_alone(h);
	h->settings.policy_off = false;
	harness_start(h);
	harness_wait(h, 10000);
}

void restart_kube(struct harness *h)
{
	harness_restart(h);
	fake_kube_send_nodes(h, 5, 11, 0);
	fake_kube_offer_store(h);
}

void start_kube(struct harness *h)
{
	fake_kube_start(h, 0);
	h->settings.policy_off = false;
	restart_kube(h);
}

void start_kube_with(struct harness *h, const char *const *policies)
{
	start_kube(h);
	fake_kube_send_policies(h, policies);
	fake_kube_send_list(h, OBJECT_POD, 1, WHOLE, NO_OBJECTS);
}

struct attach_pod add_pod(struct harness *h, const char *name, const char *uid, const char *app)
{
	struct label label = { "app", app };
	struct pod_identity kind = { "default", { 1, &label } };
	struct request request = { REQUEST_ADD, .pod = { .ifname = "eth0" } };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "%s%s", name, uid);
	snprintf(request.pod.pod, sizeof(request.pod.pod), "default/%s", name);
	snprintf(request.pod.uid, sizeof(request.pod.uid), "%s", uid);
	request.pod.identity = app ? &kind : NULL;
	h->n_wires = 0;
	send_request(h, request);
	return h->wire;
}

void find_host_veths(struct harness *h, struct attach_pod a, struct attach_pod b)
{
	struct host_veth ends[2] = { 0 };

	memcpy(ends[0].host_if, a.host_if, sizeof(a.host_if));
	memcpy(ends[1].host_if, b.host_if, sizeof(b.host_if));
	harness_step(h, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { 2, ends } });
}

struct filter_pod filter_of_pod(const struct harness *h, struct attach_pod pod)
{
	struct filter_pod found = { 0 };

	CHECK(h->filter.pod(h->filter.state, pod.host_if, &found));
	return found;
}

bool pod_is_open(const struct harness *h, struct attach_pod pod)
{
	return !filter_of_pod(h, pod).held && filter_of_pod(h, pod).chains[INGRESS] == 0;
}

bool filter_refuses(const struct harness *h, struct attach_pod from, struct attach_pod to)
{
	struct flow flow = { ip_from4(from.ip), ip_from4(to.ip), PROTOCOL_TCP, 80 };

	return acl_refuse(h->filter.state, &flow, EGRESS) ||
	       acl_refuse(h->filter.state, &flow, INGRESS);
}

const Weft__Local__Status *status_of(struct harness *h)
{
	return harness_status(h);
}
