/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/cni/private.h"

#include "base/array.h"
#include "base/xalloc.h"

#include "lib/check.h"
#include "lib/cni_configs.h"

static struct pod_caps caps;
static struct cni_problem problem;

static bool decode(const char *json, enum cni_verb verb)
{
	_cleanup_(arena_done) struct arena arena = { .limit = ARENA_UNLIMITED };
	struct cni_config config;
	bool good = cni_config_decode((struct bytes){ (const uint8_t *)json, strlen(json) }, verb,
				      "eth0", &arena, &config, &problem);

	caps = config.caps;
	return good;
}

static const char *with(const char *bandwidth)
{
	static char json[512];

	snprintf(
		json, sizeof(json),
		"{\"cniVersion\":\"1.0.0\",\"name\":\"weft\",\"runtimeConfig\":{\"bandwidth\":%s}}",
		bandwidth);
	return json;
}

static bool gives(const char *json, struct rate_limit ingress, struct rate_limit egress)
{
	return decode(json, CNI_ADD) && memcmp(&caps.ingress, &ingress, sizeof(ingress)) == 0 &&
	       memcmp(&caps.egress, &egress, sizeof(egress)) == 0;
}

#define LIMIT(rate, burst) ((struct rate_limit){ rate, burst })
#define NONE               LIMIT(0, 0)

TEST(limits)
{
	CHECK(gives(containerd_add, LIMIT(1000000, 0), LIMIT(1000000, 0)));
	CHECK(gives(with("{\"ingressRate\":8,\"ingressBurst\":1,\"EGRESSRATE\":9007199254740991,"
			 "\"egressburst\":2147483646}"),
		    LIMIT(8, 1), LIMIT(9007199254740991, 2147483646)));
	CHECK(gives(with("{\"egressRate\":1e6,\"unshapedSubnets\":[]}"), NONE, LIMIT(1000000, 0)));
}

TEST(no_limits)
{
	CHECK(gives(podman_add, NONE, NONE));
	CHECK(gives(with("null"), NONE, NONE));
	CHECK(gives(with("{\"ingressRate\":0,\"ingressBurst\":0,\"egressBurst\":4294967295}"), NONE,
		    NONE));
	CHECK(gives("{\"cniVersion\":\"1.0.0\",\"name\":\"weft\","
		    "\"args\":{\"cni\":{\"bandwidth\":{\"egressRate\":1000}}}}",
		    NONE, NONE));
}

TEST(unlimited_bursts)
{
	static const char *const bursts[] = { "2147483647", "4294967295", "34359738359",
					      "34359738360", "18446744073709551615" };
	char text[100];

	for (size_t i = 0; i < ARRAY_SIZE(bursts); i++) {
		snprintf(text, sizeof(text), "{\"egressRate\":1000,\"egressBurst\":%s}", bursts[i]);
		CHECK(gives(with(text), NONE, LIMIT(1000, 0)));
	}
}

TEST(refusals)
{
	static const struct {
		const char *bandwidth;
		int code;

	} rows[] = {
		{ "7", 6 },
		{ "{\"ingressRate\":\"10M\"}", 6 },
		{ "{\"ingressRate\":9007199254740993}", 7 },
		{ "{\"egressRate\":1e999}", 7 },
		{ "{\"egressRate\":-8}", 7 },
		{ "{\"egressRate\":1000.5}", 7 },
		{ "{\"egressRate\":8,\"egressBurst\":-1}", 7 },
		{ "{\"egressRate\":7}", 7 },
		{ "{\"ingressBurst\":8000}", 7 },
		{ "{\"ShapedSubnets\":[\"10.0.0.0/8\"]}", 2 },
		{ "{\"unshapedSubnets\":[\"10.0.0.0/8\"]}", 2 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		CHECK(!decode(with(rows[i].bandwidth), CNI_ADD));
		CHECK_SCREEN_FOR(rows[i].bandwidth, problem.text);
		CHECK_INT(problem.code, rows[i].code);
		CHECK(decode(with(rows[i].bandwidth), CNI_DEL));
	}
}
