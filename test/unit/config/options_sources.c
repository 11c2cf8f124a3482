/* SPDX-License-Identifier: Apache-2.0 */
/* The file, the environment, and what a reload finds changed. */
#include "config/config.h"

#include <errno.h>

#include "base/array.h"
#include "lib/check.h"

static struct arena arena = { .limit = ARENA_UNLIMITED };
static struct err err;

/* `arguments` and `environment` are split at '|'. */
static int gather(const char *arguments, const char *environment, const char *file,
		  struct options *ret)
{
	const char *texts[] = { arena_printf(&arena, "weftd|--conf|/c|%s", arguments),
				environment };
	char **lists[2];

	for (size_t i = 0; i < 2; i++) {
		char **at = lists[i] = arena_array(&arena, 20, sizeof(char *));

		for (*at = strtok(arena_strdup(&arena, texts[i]), "|"); *at;)
			*++at = strtok(NULL, "|");
	}
	*ret = (struct options){ 0 };
	return options_gather(ret, &(struct options_sources){ lists[0], lists[1], "host" },
			      bytes_of(file), &arena, &err);
}

/* Without its peers, which need no freeing then. */
static struct options good(const char *arguments, const char *environment, const char *file)
{
	struct options o;

	if (!CHECK_INT(gather(arguments, environment, file, &o), 0))
		printf("  refused: %s\n", err.text);
	options_done(&o);
	return o;
}

static const char *variables_of(struct options o)
{
	const char *all = "";

	for (size_t i = 0; i < o.n_variables; i++)
		all = arena_printf(&arena, "%s%s%s", all, i ? " " : "", o.variables[i]);
	return all;
}

static void has_one_note(struct options o)
{
	REQUIRE(o.notes);
	CHECK(!o.notes->next);
	CHECK_SCREEN(o.notes->text);
}

TEST(flag_then_file_then_environment)
{
	CHECK_UINT(good("--port|1", "WEFT_PORT=3", "WEFT_PORT=2").config.port, 1);
	CHECK_UINT(good("", "WEFT_PORT=3", "WEFT_PORT=4\nWEFT_PORT=2").config.port, 2);
	CHECK_UINT(good("", "WEFT_PORT=3", "").config.port, 3);
	CHECK_UINT(good("", "WEFT_PORT=3", "WEFT_PORT=2\nWEFT_PORT=").config.port, 6785);
	CHECK_STR(variables_of(good("", "", "WEFT_CONF=/other")), "");
	CHECK(good("--help", "WEFT_RANGE=wrong", "").help);
}

TEST(no_file_orders_a_reset)
{
	struct options o = good("", "", "WEFT_RESET=force");

	CHECK_INT(o.reset, RESET_NO);
	has_one_note(o);
}

TEST(a_reset_takes_only_directories_from_the_file)
{
	const char *file = "WEFT_LOG_LEVEL=loud\nWEFT_STATE=/s\nWEFT_CNI_CONF_DIR=/n";
	struct options o;

	CHECK_STR(variables_of(good("--reset", "", file)), "WEFT_CNI_CONF_DIR=/n WEFT_STATE=/s");
	CHECK_STR(good("", "WEFT_RESET=force", file).state, "/s");
	CHECK_INT(gather("--reset=off", "", file, &o), -EINVAL);
	options_done(&o);
}

static const char *path_for(const char *argument, const char *variable)
{
	char *argv[] = { arena_strdup(&arena, "weftd"), arena_strdup(&arena, argument), NULL };
	char *environment[] = { arena_strdup(&arena, variable), NULL };

	return options_conf_path(&(struct options_sources){ argv, environment, "host" });
}

TEST(a_bare_reset_reads_the_file_of_the_service)
{
	CHECK_STR(path_for("--reset", "A=1"), OPTIONS_CONF);
	CHECK_STR(path_for("--reset=force", "WEFT_CONF=/c"), "/c");
	CHECK_STR(path_for("--reset", "WEFT_STATE=/s"), "");
	CHECK_STR(path_for("--reset=off", "A=1"), "");
	CHECK_STR(path_for("--kube=on", "A=1"), "");
}

TEST(lines_that_set_nothing_are_named)
{
	has_one_note(good("", "OTHER=1", "WEFT_RANG=10.0.0.0/16"));
	has_one_note(good("", "", "\nexport WEFT_PORT=1"));
}

TEST(the_common_prefix_makes_no_name_similar)
{
	CHECK(!strstr(good("", "", "WEFT_AUTH=none").notes->text, "WEFT_KUBE"));
}

TEST(a_typing_error_in_the_environment_is_named)
{
	static const char *const typed[] = { "WEFT_ENCRYPTION=all", "WEFT_ENCRPYT=all" };
	static const char *const others[] = { "WEFT_ENCRYPT=auto", "WEFT_BUILD=b", "WEFT_=1",
					      "WEFT_SERVICE_HOST=10.96.0.9", "ENCRYPT=all" };

	for (size_t i = 0; i < ARRAY_SIZE(typed); i++)
		has_one_note(good("", typed[i], ""));
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		CHECK(!good("", others[i], "").notes);
}

static void changes(const char *arguments, const char *before, const char *after, const char *live,
		    const char *for_restart)
{
	struct options running = good(arguments, "", before), fresh = good(arguments, "", after);
	struct options_changes found = options_compare(&running, &fresh, &arena);

	CHECK_STR(found.live, live);
	CHECK_STR(found.for_restart, for_restart);
}

TEST(a_reload_compares_effects)
{
	changes("", "WEFT_PEER=a\nWEFT_LOG_LEVEL=err", "WEFT_PEER=b\nWEFT_SECRET_FILE=/s",
		"WEFT_PEER, WEFT_SECRET_FILE, WEFT_LOG_LEVEL", "");
	changes("", "WEFT_CNI_STATUS=on", "WEFT_PORT=1", "", "WEFT_PORT, WEFT_CNI_STATUS");
	changes("", "", "WEFT_RANGE=10.2.0.0/16", "", "WEFT_RANGE");
	changes("", "WEFT_CNI_STATUS=on\nWEFT_PORT=6785",
		"WEFT_CNI_STATUS=on\nWEFT_RANGE=10.32.0.0/12", "", "");
	changes("", "", "WEFT_METRICS_ADDRESS=127.0.0.1\nWEFT_NAME=host", "", "");
	changes("--port=5", "WEFT_PORT=1", "WEFT_PORT=2", "", "");
	changes("--kube=on", "", "WEFT_SECRET_FILE=/s", "", "WEFT_SECRET_FILE");
	changes("", "", "WEFT_ENCRYPT=auto\nWEFT_WIREGUARD_PORT=6786", "", "");
	changes("", "WEFT_TRUSTED_NETWORK=10.0.0.0/8,::/0", "WEFT_TRUSTED_NETWORK=10.0.0.0/8", "",
		"WEFT_TRUSTED_NETWORK");
}
