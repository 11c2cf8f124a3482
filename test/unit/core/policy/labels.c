/* SPDX-License-Identifier: Apache-2.0 */
/* Which labels a pod of this node has (policy.md 4). Under ALLOW_WEB only app=web is admitted. */
#include "core/policy/private.h"

#include "base/text.h"
#include "core/pod/private.h"
#include "core/private.h"
#include "lib/enforcing.h"
#include "weft/host_veth.h"

static struct attach_pod start_with_db(struct harness *h)
{
	start_kube_with(h, OBJECTS(ALLOW_WEB));
	export_pod(h, POD("db", "0", "db"));
	return add_pod(h, "db", "0", NULL);
}

TEST(an_add_waits_for_its_labels)
{
	struct harness h;
	struct attach_pod db = start_with_db(&h);

	CHECK_UINT(h.n_wires, 1);
	add_pod(&h, "a", "1", NULL);
	harness_wait(&h, LABELS_WAIT_MS - 1);
	CHECK_UINT(h.n_wires, 0);
	export_pod(&h, POD("a", "1", "web"));
	CHECK(h.n_wires == 1 && !filter_refuses(&h, h.wire, db) && !h.wired_unfiltered);
	harness_done(&h);
}

TEST(a_tenant_cannot_label_its_pod_into_a_network)
{
	const struct held_identity *identity;
	struct harness h;

	start_with_db(&h);
	export_pod(&h, "{'kind':'Pod','metadata':{'name':'a','uid':'1','labels':{"
		       "'app':'web','network.weft/shop':''}}}");
	identity = h.core->policy.labelling.announced[0].identity;
	CHECK_STR(identity_label(identity, "app"), "web");
	CHECK(!identity_label(identity, "network.weft/shop"));
	harness_done(&h);
}

TEST(without_labels_it_starts_closed)
{
	struct harness h;
	struct attach_pod db = start_with_db(&h);

	harness_wait(&h, 10);
	add_pod(&h, "a", "1", "web"); /* which Kubernetes does not confirm */
	harness_wait(&h, LABELS_WAIT_MS);
	CHECK(h.n_wires == 1 && filter_refuses(&h, h.wire, db) && !pod_is_open(&h, h.wire));
	CHECK_UINT(status_of(&h)->enforcing->unknown_pods, 1);
	CHECK_WARNING(&h, FAULT_POLICY);
	export_pod(&h, POD("a", "1", "web"));
	CHECK(!filter_refuses(&h, h.wire, db));
	fake_kube_send_stale(&h);
	add_pod(&h, "b", "2", NULL);
	CHECK_UINT(h.n_wires, 1);
	harness_done(&h);
}

TEST(a_del_ends_the_wait)
{
	struct harness h;

	start_with_db(&h);
	add_pod(&h, "a", "1", NULL);
	harness_request(&h, REQUEST_DEL, "a1");
	export_pod(&h, POD("a", "1", "web"));
	CHECK_UINT(h.n_wires, 0);
	harness_done(&h);
}

TEST(labels_last_from_add_to_del)
{
	struct harness h;
	struct attach_pod db = start_with_db(&h), a;

	export_pod(&h, POD("a", "1", "job"));
	a = add_pod(&h, "a", "", NULL); /* this runtime names no uid */
	CHECK(filter_refuses(&h, a, db));
	export_pod(&h, POD("a", "1", "web"));
	export_pod(&h, "-" POD("a", "1", "web"));
	export_pod(&h, POD("a", "2", "other"));
	CHECK(!filter_refuses(&h, a, db));
	restart_kube(&h);
	fake_kube_send_policies(&h, OBJECTS(ALLOW_WEB));
	fake_kube_send_list(&h, OBJECT_POD, 1, WHOLE, OBJECTS(POD("a", "2", "other")));
	CHECK(!filter_of_pod(&h, db).held && !filter_refuses(&h, a, db));
	harness_request(&h, REQUEST_DEL, "a");
	CHECK(filter_refuses(&h, a, db));
	harness_done(&h);
}

TEST(a_new_list_ends_old_announcements)
{
	struct harness h;

	start_with_db(&h);
	export_pod(&h, POD("a", "1", "web"));
	fake_kube_send_list(&h, OBJECT_POD, 2, WHOLE, NO_OBJECTS);
	CHECK_UINT(h.k8s->pods, 2);
	add_pod(&h, "a", "", NULL);
	CHECK_UINT(h.n_wires, 0);
	harness_done(&h);
}

#define POD_AT                                                                    \
	"{'kind':'Pod','metadata':{'name':'a','uid':'1','labels':{'app':'web'}}," \
	"'status':{'phase':'%s','podIP':'%s'}}"

TEST(an_adopted_pod_is_found_by_its_address)
{
	struct harness h;
	struct attach_pod db = start_with_db(&h), a = { .ip = db.ip + 1 };
	struct host_veth end = { .container_id = "a", .ifname = "eth0", .ip = a.ip };
	char json[256];

	host_veth_name("a", "eth0", end.host_if);
	memcpy(a.host_if, end.host_if, sizeof(a.host_if));
	harness_step(&h, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { 1, &end } });
	CHECK(filter_refuses(&h, a, db) && !pod_is_open(&h, a));
	snprintf(json, sizeof(json), POD_AT, "Succeeded", text_ip4(TEXT_BUF(IP4), a.ip));
	export_pod(&h, json);
	CHECK(filter_refuses(&h, a, db));
	snprintf(json, sizeof(json), POD_AT, "Running", text_ip4(TEXT_BUF(IP4), a.ip));
	export_pod(&h, json);
	CHECK(!filter_refuses(&h, a, db));
	harness_done(&h);
}

TEST(an_adopted_pod_is_found_if_its_announcement_came_first)
{
	struct harness h;
	struct attach_pod db = start_with_db(&h), a = { .ip = db.ip + 1 };
	struct host_veth end = { .container_id = "a", .ifname = "eth0", .ip = a.ip };
	char json[256];

	snprintf(json, sizeof(json), POD_AT, "Running", text_ip4(TEXT_BUF(IP4), a.ip));
	export_pod(&h, json);
	host_veth_name("a", "eth0", end.host_if);
	harness_step(&h, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { 1, &end } });
	CHECK(!filter_refuses(&h, a, db));
	harness_done(&h);
}

TEST(without_kubernetes_the_add_brings_the_labels)
{
	static char long_value[IDENTITY_BYTES_MAX + 1];
	struct attach_pod db, web;
	struct harness h;

	start_plain(&h);
	load_objects(&h, OBJECTS(ALLOW_WEB));
	db = add_pod(&h, "db", "", NULL);
	web = add_pod(&h, "web", "", "web");
	CHECK(!filter_refuses(&h, web, db) && filter_refuses(&h, db, web));
	memset(long_value, 'x', IDENTITY_BYTES_MAX);
	add_pod(&h, "big", "", long_value);
	CHECK_INT(h.answer.code, ANSWER_BAD_CONFIG);

	/* Its host veth is gone, so the same name waits until the old pod is removed. */
	harness_restart(&h);
	web = add_pod(&h, "web", "", "web");
	find_host_veths(&h, db, web);
	harness_wait(&h, ENFORCE_SLICES_MS);
	CHECK(!filter_of_pod(&h, db).held && !filter_refuses(&h, web, db) &&
	      filter_refuses(&h, db, web));
	CHECK_UINT(status_of(&h)->enforcing->unknown_pods, 0);
	harness_done(&h);
}
