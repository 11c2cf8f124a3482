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

static void bad(const char *text, const char *why)
{
	struct err err = { 0 };
	cJSON *tree = parse(text, strlen(text), &err);

	if (!CHECK(!tree))
		printf("  accepted: %s\n", text);
	CHECK_STR(err.text, why);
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
	bad("", "it is empty");
	bad(" ", "expected a value at byte 1");
	bad("{", "expected a string at byte 1");
	bad("{}x", "text after the end at byte 2");
	bad("{} {}", "text after the end at byte 3");
	bad("{\"a\"}", "expected ':' at byte 4");
	bad("{\"a\":}", "expected a value at byte 5");
	bad("{\"a\":1,}", "expected a string at byte 7");
	bad("{\"a\":1 \"b\":2}", "expected ',' or '}' at byte 7");
	bad("{a:1}", "expected a string at byte 1");
	bad("[1,]", "expected a value at byte 3");
	bad("[1 2]", "expected ',' or ']' at byte 3");
	bad("[", "expected a value at byte 1");
	bad("01", "text after the end at byte 1");
	bad("+1", "expected a value at byte 0");
	bad(".5", "expected a value at byte 0");
	bad("1.", "a number without digits at byte 2");
	bad("1e", "a number without digits at byte 2");
	bad("1e+-1", "a number without digits at byte 3");
	bad("-", "expected a value at byte 1");
	bad("nul", "expected a value at byte 3");
	bad("True", "expected a value at byte 0");
	bad("nan", "expected a value at byte 1");
	bad("'a'", "expected a value at byte 0");
	bad("\"a", "a string without an end at byte 2");
	bad("\"a\nb\"", "a control character in a string at byte 2");
	bad("\"\\x\"", "an invalid escape at byte 2");
	bad("\"\\u12g4\"", "an invalid escape at byte 5");
	bad("\"\\u0000\"", "a \\u0000 at byte 7");
	bad("\"\\ud800\"", "an escape that is not a character");
	bad("\xef\xbb\xbf{}", "expected a value at byte 0");
	bad("/* */{}", "expected a value at byte 0");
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
	CHECK_STR(err.text, "too many levels at byte 65");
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
	CHECK(strstr(err.text, "too many values") == err.text);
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
