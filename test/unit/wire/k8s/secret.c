/* SPDX-License-Identifier: Apache-2.0 */
/* The Secret with the cluster's key file, as the API server sends and accepts it. */
#include <errno.h>

#include "wire/k8s/api.h"

#include "lib/check.h"

#define SECRET(value) "{\"kind\":\"Secret\",\"data\":{\"other\":\"!\",\"secret\":" value "}}"

static struct k8s_secret file;
static struct err err;

static int decode(const char *json)
{
	err = (struct err){ 0 };
	return k8s_secret_decode((struct bytes){ (const uint8_t *)json, strlen(json) }, &file,
				 &err);
}

static void refused(const char *json, const char *why)
{
	CHECK_INT(decode(json), -EBADMSG);
	CHECK_STR(err.text, why);
}

TEST(reads_and_writes)
{
	struct arena arena;

	REQUIRE(decode(SECRET("\"Pz8\\/Cj4+Pgo=\"")) == 0);
	CHECK(bytes_are((struct bytes){ file.data, file.len }, "???\n>>>\n"));
	arena_init(&arena, ARENA_UNLIMITED);
	CHECK_STR(k8s_secret_encode("there", "weft", &file, &arena),
		  "{\"apiVersion\":\"v1\",\"kind\":\"Secret\",\"metadata\":{\"name\":\"weft\","
		  "\"namespace\":\"there\",\"labels\":{\"app.kubernetes.io/name\":\"weft\"}},"
		  "\"type\":\"Opaque\",\"data\":{\"secret\":\"Pz8/Cj4+Pgo=\"}}");
	arena_done(&arena);
}

TEST(refuses_without_quoting)
{
	static const char none[] = "data.secret is missing or empty";
	static const char bad[] = "data.secret: expected base64 of at most 4096 bytes";

	refused("{\"kind\":\"Secret\"", "the Secret: expected a whole JSON object");
	refused("{\"kind\":\"ConfigMap\"}", "kind: expected Secret");
	refused("{\"kind\":\"Secret\"}", none);
	refused(SECRET("\"\""), none);
	refused(SECRET("null"), none);
	refused(SECRET("1234"), bad);
	refused(SECRET("\"====\""), bad);
	refused(SECRET("\"YQ\""), bad);
	refused(SECRET("\"YWJj!\""), bad);
	refused(SECRET("\"YQ==YQ==\""), bad);
	refused(SECRET("\"YWJj\\u0000\""), bad);
	refused(SECRET("\"YW\xc3\xa9\""), bad);
}

/* 4096 and 4097 bytes have the same length in base64. */
TEST(bounds_the_file)
{
	const int digits = WEFT_SECRET_FILE_MAX / 3 * 4;
	char json[4 * WEFT_SECRET_FILE_MAX];

	snprintf(json, sizeof(json), SECRET("\"%0*dAA==\""), digits, 0);
	CHECK_INT(decode(json), 0);
	CHECK_UINT(file.len, WEFT_SECRET_FILE_MAX);
	snprintf(json, sizeof(json), SECRET("\"%0*dAAA=\""), digits, 0);
	CHECK_INT(decode(json), -EBADMSG);
	snprintf(json, sizeof(json), SECRET("\"%0*d\""), 2 * digits, 0);
	CHECK_INT(decode(json), -EBADMSG);
}
