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

static void refused(const char *json)
{
	CHECK_INT(decode(json), -EBADMSG);
	CHECK_SCREEN_FOR(json, err.text);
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
	refused("{\"kind\":\"Secret\"");
	refused("{\"kind\":\"ConfigMap\"}");
	refused("{\"kind\":\"Secret\"}");
	refused(SECRET("\"\""));
	refused(SECRET("null"));
	refused(SECRET("1234"));
	refused(SECRET("\"====\""));
	refused(SECRET("\"YQ\""));
	refused(SECRET("\"YWJj!\""));
	refused(SECRET("\"YQ==YQ==\""));
	refused(SECRET("\"YWJj\\u0000\""));
	refused(SECRET("\"YW\xc3\xa9\""));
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
