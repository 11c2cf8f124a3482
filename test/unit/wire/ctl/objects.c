/* SPDX-License-Identifier: Apache-2.0 */
/* Lists, loads and labels, from the bytes of a local request on. */
#include "proto/local.pb-c.h"
#include "wire/ctl/ctl.h"

#include "lib/check.h"

#define NAMESPACE "{\"apiVersion\":\"v1\",\"kind\":\"Namespace\",\"metadata\":{\"name\":\"a\"}}"
#define POD       "{\"kind\":\"Pod\",\"metadata\":{\"name\":\"p\",\"uid\":\"1\"}}"

static struct arena arena;
static struct local_request decoded;
static struct err err;

static bool decode(enum local_socket where, const Weft__Local__Request *request)
{
	uint8_t room[4096];
	struct bytes frame = { room, weft__local__request__pack(request, room) }, answer;

	arena_done(&arena);
	arena_init(&arena, 1 << 16);
	return local_request_decode(where, frame, &arena, &decoded, &answer, &err) == 0;
}

static Weft__Local__Object object_of(const char *json)
{
	Weft__Local__Object object = WEFT__LOCAL__OBJECT__INIT;

	object.json = (ProtobufCBinaryData){ strlen(json), (uint8_t *)(uintptr_t)json };
	object.place = (char *)"f.yaml";
	return object;
}

TEST(what_is_not_understood_leaves_the_rest_of_a_list)
{
	Weft__Local__Object all[] = { object_of(""), object_of(NAMESPACE), object_of(POD) };
	Weft__Local__Object *objects[] = { &all[0], &all[1], &all[2] };
	Weft__Local__ObjectList pods = WEFT__LOCAL__OBJECT_LIST__INIT, future = pods;
	Weft__Local__ObjectList *lists[] = { &future, &pods };
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Kube kube = WEFT__LOCAL__KUBE__INIT;
	const struct k8s_news *news;

	all[2].gone = pods.last = true;
	future.type = 4;
	pods.type = WEFT__LOCAL__OBJECT_LIST__TYPE__PODS;
	pods.list = 7;
	pods.n_objects = 3;
	pods.objects = objects;
	kube.n_objects = 2;
	kube.objects = lists;
	kube.stale_ms = UINT64_MAX;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_KUBE;
	request.kube = &kube;
	REQUIRE(decode(LOCAL_SOCKET_KUBE, &request));
	news = decoded.request.k8s;
	REQUIRE(news->n_lists == 1 && news->lists->n == 1);
	CHECK(news->stale_ms > 0 && news->stale_ms < INT64_MAX / 2);
	CHECK(news->lists->type == OBJECT_POD && news->lists->list == 7 && news->lists->last);
	CHECK(news->lists->objects->gone && bytes_are(news->lists->objects->source, POD));
}

TEST(a_load_is_refused_with_its_place)
{
	Weft__Local__Object all[] = { object_of(NAMESPACE), object_of(POD) };
	Weft__Local__Object *objects[] = { &all[0], &all[1] };
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Load load = WEFT__LOCAL__LOAD__INIT;

	load.n_objects = 1;
	load.objects = objects;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_LOAD;
	request.load = &load;
	REQUIRE(decode(LOCAL_SOCKET_ROOT, &request));
	CHECK_STR(decoded.request.load->objects->name, "a");
	CHECK(!decode(LOCAL_SOCKET_KUBE, &request));
	load.n_objects = 2;
	CHECK(!decode(LOCAL_SOCKET_ROOT, &request) && strstr(err.text, "f.yaml: kind"));
}

static bool decode_add(enum local_socket where, const char *cni_args)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;
	char config[512];

	snprintf(config, sizeof(config),
		 "{\"cniVersion\":\"1.0.0\",\"name\":\"n\",\"args\":{\"cni\":{%s}}}", cni_args);
	cni.command = (char *)"ADD";
	cni.container_id = cni.netns = cni.ifname = (char *)"x";
	cni.args = (char *)"K8S_POD_NAMESPACE=prod;K8S_POD_NAME=p;K8S_POD_UID=u-1";
	cni.config = (ProtobufCBinaryData){ strlen(config), (uint8_t *)config };
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CNI;
	request.cni = &cni;
	return decode(where, &request);
}

TEST(an_add_brings_labels)
{
	const struct pod_identity *kind;

	CHECK(decode_add(LOCAL_SOCKET_ROOT, "") && !decoded.request.pod.identity);
	CHECK_STR(decoded.request.pod.uid, "u-1");
	REQUIRE(decode_add(LOCAL_SOCKET_ROOT,
			   "\"labels\":[{\"key\":\"b\",\"value\":\"1\"},{\"key\":\"a\"}],"
			   "\"ports\":[{\"name\":\"http\",\"containerPort\":80}]"));
	kind = decoded.request.pod.identity;
	REQUIRE(kind && kind->labels.n == 2 && kind->n_ports == 1);
	CHECK_STR(kind->ns, "prod");
	CHECK_STR(kind->labels.items[1].value, "1");
	CHECK(kind->ports->number == 80 && kind->ports->protocol == PROTOCOL_TCP);
	CHECK(!decode_add(LOCAL_SOCKET_ROOT, "\"labels\":[{\"key\":\"a b\"}]"));
	CHECK(strstr(err.text, "args.cni.labels[0].key"));
	CHECK(decode_add(LOCAL_SOCKET_ROOT_IN_KUBE, "\"labels\":7") &&
	      !decoded.request.pod.identity);
}
