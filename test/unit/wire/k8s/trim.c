/* SPDX-License-Identifier: Apache-2.0 */
/* A cut object means to the agent's decoder what the whole one meant; a brief one is closed. */
#include "wire/k8s/api.h"

#include "wire/k8s/objects.h"

#include "lib/check.h"

#define METADATA "{\"name\":\"a\",\"namespace\":\"shop\",\"uid\":\"u\",\"labels\":{\"k\":\"v\"}}"

static struct arena arena = { .limit = ARENA_UNLIMITED };

static struct object decoded(struct bytes json)
{
	struct object object;
	struct err err = { 0 };

	REQUIRE(objects_decode(json, false, &arena, &object, &err));
	return object;
}

/* With so many bytes that it has a brief form. */
static struct k8s_item cut(enum k8s_resource resource, const char *before, const char *after)
{
	struct k8s_parts parts = {
		.metadata = bytes_of(METADATA),
		.spec = bytes_of(
			arena_printf(&arena, "%s%*s%s", before, KUBE_BRIEF_MAX, "", after)),
		.status = bytes_of("{\"phase\":\"Running\",\"podIP\":\"10.32.0.2\"}"),
	};
	struct k8s_item item = { 0 };

	k8s_cut(resource, &parts, &arena, &item);
	return item;
}

TEST(a_pod)
{
	struct k8s_item item = cut(KUBE_PODS, "{\"containers\":[{\"ports\":[{\"name\":\"http\",",
				   "\"containerPort\":80},{\"containerPort\":81}]}]}");
	struct object pod = decoded(item.json);

	REQUIRE(pod.pod.identity && pod.pod.identity->n_ports == 1);
	CHECK_UINT(pod.pod.identity->labels.n, 1);
	CHECK_UINT(pod.pod.ip, 0x0a200002);
	pod = decoded(item.brief);
	CHECK(!pod.pod.identity && *pod.trouble);
	CHECK_STR(pod.pod.uid, "u");
}

TEST(a_policy)
{
	struct k8s_item item = cut(KUBE_POLICIES,
				   "{\"podSelector\":{\"matchLabels\":{\"a\":\"b\"}},",
				   "\"policyTypes\":[\"Egress\"],\"egress\":[{}]}");
	struct object object = decoded(item.json);

	CHECK_UINT(object.policy.sides[EGRESS].n_rules, 1);
	object = decoded(item.brief);
	CHECK(*object.trouble);
	CHECK_UINT(object.policy.subject.pods.n, 1);
	CHECK(object.policy.sides[EGRESS].applies && !object.policy.sides[INGRESS].applies);
	CHECK_UINT(object.policy.sides[EGRESS].n_rules, 0);
}

TEST(the_closing_policy)
{
	struct k8s_item item;
	struct object object;

	k8s_closing_policy("shop/one-more", &arena, &item);
	object = decoded(item.json);
	CHECK_STR(object.ns, "shop");
	CHECK_STR(object.name, KUBE_CLOSING);
	CHECK_UINT(object.policy.subject.pods.n, 0);
	for (enum direction direction = 0; direction < DIRECTIONS; direction++)
		CHECK(object.policy.sides[direction].applies &&
		      object.policy.sides[direction].n_rules == 0);
}
