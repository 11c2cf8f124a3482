/* SPDX-License-Identifier: Apache-2.0 */
/* JSON to the letter, and no more of it than is allowed. */
#include "wire/util/json.h"

#include "base/array.h"
#include "lib/check.h"

static cJSON *parse(const char *text, size_t len, struct err *err)
{
	char *copy = malloc(len ? len : 1); /* exactly, for the sanitizer */
	cJSON *tree;

	memcpy(copy, text, len);
	tree = json_parse((struct bytes){ (const uint8_t *)copy, len }, err);
	free(copy);
	return tree;
}

static void good(const char *text)
{
	struct err err = { 0 };
	cJSON *tree = parse(text, strlen(text), &err);

	if (!CHECK(tree))
		printf("  %s: %s\n", text, err.text);
	cJSON_Delete(tree);
}

static void bad(const char *text)
{
	struct err err = { 0 };
	cJSON *tree = parse(text, strlen(text), &err);

	if (!CHECK(!tree))
		printf("  accepted: %s\n", text);
	CHECK_SCREEN_FOR(text, err.text);
	cJSON_Delete(tree);
}

TEST(takes_json)
{
	static const char *const texts[] = {
		"{}",
		" \t\r\n[ ] \n",
		"null",
		"-0.5e+10",
		"0",
		"[1,2.25,1E5,-7,0e1]",
		"{\"a\":{\"b\":[true,false,null,\"\"]}}",
		"\"\\\" \\\\ \\/ \\b\\f\\n\\r\\t \\u00e9 \\uD83D\\uDE00 \xc3\xa9\"",
		"{\"a\":1,\"a\":2}",
	};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		good(texts[i]);
}

TEST(refuses_what_is_nearly_json)
{
	bad("");
	bad(" ");
	bad("{");
	bad("{}x");
	bad("{} {}");
	bad("{\"a\"}");
	bad("{\"a\":}");
	bad("{\"a\":1,}");
	bad("{\"a\":1 \"b\":2}");
	bad("{a:1}");
	bad("[1,]");
	bad("[1 2]");
	bad("[");
	bad("01");
	bad("+1");
	bad(".5");
	bad("1.");
	bad("1e");
	bad("1e+-1");
	bad("-");
	bad("nul");
	bad("True");
	bad("nan");
	bad("'a'");
	bad("\"a");
	bad("\"a\nb\"");
	bad("\"\\x\"");
	bad("\"\\u12g4\"");
	bad("\"\\u0000\"");
	bad("\"\\ud800\"");
	bad("\xef\xbb\xbf{}");
	bad("/* */{}");
}

TEST(refuses_a_zero)
{
	struct err err = { 0 };

	CHECK(!parse("{}\0", 3, &err));
	CHECK(!parse("\"a\0b\"", 5, &err));
	CHECK(!parse("\0", 1, &err));
	CHECK(!json_parse((struct bytes){ 0 }, &err)); /* nothing at all */
}

TEST(survives_every_cut)
{
	static const char text[] = "{\"a\":[1.5e3,true,{\"b\":\"\\u00e9\\n\"}],\"c\":null}";

	for (size_t len = 0; len < sizeof(text) - 1; len++) {
		struct err err = { 0 };

		CHECK(!parse(text, len, &err));
		CHECK(*err.text);
	}
	good(text);
}

static char *brackets(size_t n)
{
	char *text = malloc(2 * n + 1);

	memset(text, '[', n);
	memset(text + n, ']', n);
	text[2 * n] = '\0';
	return text;
}

TEST(bounds_depth)
{
	struct err err = { 0 };
	char *text = brackets(JSON_DEPTH_MAX);
	cJSON *tree;

	good(text);
	free(text);
	text = brackets(JSON_DEPTH_MAX + 2);
	CHECK(!parse(text, strlen(text), &err));
	CHECK_SCREEN(err.text);
	free(text);
	/* a million open ones: no deep recursion on the way to "no" */
	text = malloc(1 << 20);
	memset(text, '[', 1 << 20);
	CHECK(!(tree = parse(text, 1 << 20, &err)));
	free(text);
}

TEST(bounds_values)
{
	size_t len = 2 * JSON_VALUES_MAX + 1;
	char *text = malloc(len + 1);
	struct err err = { 0 };
	cJSON *tree;

	/* one array with so many numbers */
	for (size_t i = 0; i < len; i++)
		text[i] = i % 2 ? '1' : ',';
	text[0] = '[';
	text[len - 1] = ']';
	CHECK(!parse(text, len, &err));
	CHECK_SCREEN(err.text);
	text[len - 3] = ']';
	tree = parse(text, len - 2, &err);
	CHECK(tree);
	cJSON_Delete(tree);
	free(text);
}

TEST(the_last_member_counts)
{
	struct err err = { 0 };
	static const char text[] = "{\"a\":1,\"b\":null,\"a\":2,\"c\":3,\"c\":null,\"A\":9}";
	cJSON *tree = parse(text, strlen(text), &err);

	REQUIRE(tree);
	CHECK_INT(json_member(tree, "a")->valueint, 2);
	CHECK(!json_member(tree, "b"));
	CHECK(!json_member(tree, "c"));
	CHECK(!json_member(tree, "d"));
	CHECK(!json_member(NULL, "a"));
	CHECK(!json_member(json_member(tree, "a"), "a"));
	cJSON_Delete(tree);
}
