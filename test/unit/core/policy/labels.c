/* SPDX-License-Identifier: Apache-2.0 */
/* Which labels a pod of this node has (policy.md 4). Under ALLOW_WEB only app=web is admitted. */
#include "core/policy/private.h"

#include "base/text.h"
#include "core/pod/private.h"
#include "enforcers.h"
#include "weft/host_veth.h"

static struct attach_pod start_with_db(struct door *door)
{
	start_kube_with(door, OBJECTS(ALLOW_WEB));
	export_pod(door, POD("db", "0", "db"));
	return add(door, "db", "0", NULL);
}

TEST(an_add_waits_for_its_labels)
{
	struct door door;
	struct attach_pod db = start_with_db(&door);

	CHECK_UINT(door.n_wires, 1);
	add(&door, "a", "1", NULL);
	door_wait(&door, LABELS_WAIT_MS - 1);
	CHECK_UINT(door.n_wires, 0);
	export_pod(&door, POD("a", "1", "web"));
	CHECK(door.n_wires == 1 && !refuses(&door, door.wire, db) && !door.wired_unfiltered);
	door_done(&door);
}

TEST(without_labels_it_starts_closed)
{
	struct door door;
	struct attach_pod db = start_with_db(&door);

	door_wait(&door, 10);
	add(&door, "a", "1", "web"); /* which Kubernetes does not confirm */
	door_wait(&door, LABELS_WAIT_MS);
	CHECK(door.n_wires == 1 && refuses(&door, door.wire, db) && !is_open(&door, door.wire));
	CHECK_UINT(status_of(&door)->enforcing.unknown_pods, 1);
	CHECK(warns(&door, "the labels of default/a are not known"));
	export_pod(&door, POD("a", "1", "web"));
	CHECK(!refuses(&door, door.wire, db));
	tell_away(&door);
	add(&door, "b", "2", NULL);
	CHECK_UINT(door.n_wires, 1);
	door_done(&door);
}

TEST(a_del_ends_the_wait)
{
	struct door door;

	start_with_db(&door);
	add(&door, "a", "1", NULL);
	door_ask(&door, REQUEST_DEL, "a1");
	export_pod(&door, POD("a", "1", "web"));
	CHECK_UINT(door.n_wires, 0);
	door_done(&door);
}

TEST(labels_last_from_add_to_del)
{
	struct door door;
	struct attach_pod db = start_with_db(&door), a;

	export_pod(&door, POD("a", "1", "job"));
	a = add(&door, "a", "", NULL); /* this runtime names no uid */
	CHECK(refuses(&door, a, db));
	export_pod(&door, POD("a", "1", "web"));
	export_pod(&door, "-" POD("a", "1", "web"));
	export_pod(&door, POD("a", "2", "other"));
	CHECK(!refuses(&door, a, db));
	restart_kube(&door);
	tell_policies(&door, OBJECTS(ALLOW_WEB));
	tell_list(&door, OBJECT_POD, 1, WHOLE, OBJECTS(POD("a", "2", "other")));
	CHECK(!filtered(&door, db).held && !refuses(&door, a, db));
	door_ask(&door, REQUEST_DEL, "a");
	CHECK(refuses(&door, a, db));
	door_done(&door);
}

TEST(a_new_list_ends_old_announcements)
{
	struct door door;

	start_with_db(&door);
	export_pod(&door, POD("a", "1", "web"));
	tell_list(&door, OBJECT_POD, 2, WHOLE, NO_OBJECTS);
	CHECK_UINT(door.k8s.object_lists[OBJECT_POD], 2);
	add(&door, "a", "", NULL);
	CHECK_UINT(door.n_wires, 0);
	door_done(&door);
}

#define POD_AT                                                                    \
	"{'kind':'Pod','metadata':{'name':'a','uid':'1','labels':{'app':'web'}}," \
	"'status':{'phase':'%s','podIP':'%s'}}"

TEST(an_adopted_pod_is_found_by_its_address)
{
	struct door door;
	struct attach_pod db = start_with_db(&door), a = { .ip = db.ip + 1 };
	struct host_veth end = { .container_id = "a", .ifname = "eth0", .ip = a.ip };
	char json[256];

	host_veth_name("a", "eth0", end.host_if);
	memcpy(a.host_if, end.host_if, sizeof(a.host_if));
	door_step(&door, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { 1, &end } });
	CHECK(refuses(&door, a, db) && !is_open(&door, a));
	snprintf(json, sizeof(json), POD_AT, "Succeeded", text_ip4(TEXT_BUF(IP4), a.ip));
	export_pod(&door, json);
	CHECK(refuses(&door, a, db));
	snprintf(json, sizeof(json), POD_AT, "Running", text_ip4(TEXT_BUF(IP4), a.ip));
	export_pod(&door, json);
	CHECK(!refuses(&door, a, db));
	door_done(&door);
}

TEST(also_if_its_announcement_came_first)
{
	struct door door;
	struct attach_pod db = start_with_db(&door), a = { .ip = db.ip + 1 };
	struct host_veth end = { .container_id = "a", .ifname = "eth0", .ip = a.ip };
	char json[256];

	snprintf(json, sizeof(json), POD_AT, "Running", text_ip4(TEXT_BUF(IP4), a.ip));
	export_pod(&door, json);
	host_veth_name("a", "eth0", end.host_if);
	door_step(&door, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { 1, &end } });
	CHECK(!refuses(&door, a, db));
	door_done(&door);
}

TEST(without_kubernetes_the_add_has_them)
{
	static char long_value[IDENTITY_BYTES_MAX + 1];
	struct attach_pod db, web;
	struct door door;

	start_plain(&door);
	load(&door, OBJECTS(ALLOW_WEB));
	db = add(&door, "db", "", NULL);
	web = add(&door, "web", "", "web");
	CHECK(!refuses(&door, web, db) && refuses(&door, db, web));
	memset(long_value, 'x', IDENTITY_BYTES_MAX);
	add(&door, "big", "", long_value);
	CHECK_INT(door.answer.code, ANSWER_BAD_CONFIG);

	/* Its host veth is gone, so the same name waits until the old pod is removed. */
	door_again(&door);
	web = add(&door, "web", "", "web");
	find_ends(&door, db, web);
	door_wait(&door, ENFORCE_SLICES_MS);
	CHECK(!filtered(&door, db).held && !refuses(&door, web, db) && refuses(&door, db, web));
	CHECK_UINT(status_of(&door)->enforcing.unknown_pods, 0);
	door_done(&door);
}
