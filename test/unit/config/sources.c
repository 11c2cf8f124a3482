/* SPDX-License-Identifier: Apache-2.0 */
/* The file, Weave's variables, and what a reload finds changed. */
#include "config/config.h"

#include <errno.h>

#include "base/array.h"
#include "check.h"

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

static void has_one_note(struct options o, enum log_level level, const char *words)
{
	REQUIRE(o.notes);
	CHECK(!o.notes->next);
	CHECK_INT(o.notes->level, level);
	if (!CHECK(strstr(o.notes->text, words)))
		printf("  the note: %s\n", o.notes->text);
}

TEST(flag_then_file_then_environment)
{
	CHECK_UINT(good("--port|1", "WEFT_PORT=3", "WEFT_PORT=2").config.port, 1);
	CHECK_UINT(good("", "WEFT_PORT=3", "WEFT_PORT=4\nWEFT_PORT=2").config.port, 2);
	CHECK_UINT(good("", "WEFT_PORT=3", "").config.port, 3);
	CHECK_UINT(good("", "WEFT_PORT=3", "WEFT_PORT=2\nWEFT_PORT=").config.port, 6785);
	CHECK_STR(variables_of(good("", "", "WEFT_CONF=/other")), "");
	CHECK(good("--help", "IPALLOC_RANGE=wrong", "").help);
}

TEST(no_file_orders_a_reset)
{
	struct options o = good("", "", "WEFT_RESET=force");

	CHECK_INT(o.reset, RESET_NO);
	has_one_note(o, LOG_WARN, "/c: WEFT_RESET is a command");
}

TEST(a_reset_takes_only_directories_from_the_file)
{
	const char *file = "WEFT_LOG_LEVEL=loud\nWEFT_STATE=/s\nWEFT_CNI_CONF_DIR=/n";
	struct options o;

	CHECK_STR(variables_of(good("--reset", "", file)), "WEFT_CNI_CONF_DIR=/n WEFT_STATE=/s");
	CHECK_STR(good("", "WEFT_RESET=force", file).state, "/s");
	CHECK_INT(gather("--reset=no", "", file, &o), -EINVAL);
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
	CHECK_STR(path_for("--reset=no", "A=1"), "");
	CHECK_STR(path_for("--kube", "A=1"), "");
}

TEST(lines_that_set_nothing_are_named)
{
	has_one_note(good("", "OTHER=1", "WEFT_RANG=10.0.0.0/16"), LOG_WARN,
		     "/c: WEFT_RANG is no setting of weftd -> ignored; did you mean WEFT_RANGE?");
	has_one_note(good("", "", "\nexport WEFT_PORT=1"), LOG_WARN,
		     "/c: line 2 is not NAME=value");
}

TEST(a_typing_error_in_the_environment_is_named)
{
	static const char *const typed[] = { "WEFT_ENCRYPTION=all", "WEFT_ENCRPYT=all" };
	static const char *const others[] = { "WEFT_ENCRYPT=off", "WEFT_BUILD=b", "WEFT_=1",
					      "WEFT_SERVICE_HOST=10.96.0.9", "ENCRYPT=all" };

	for (size_t i = 0; i < ARRAY_SIZE(typed); i++)
		has_one_note(good("", typed[i], ""), LOG_WARN, "did you mean WEFT_ENCRYPT?");
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		CHECK(!good("", others[i], "").notes);
}

static void translates(const char *environment, const char *variables, enum log_level level,
		       const char *words)
{
	char *file = arena_strdup(&arena, environment);

	for (char *c = file; (c = strchr(c, '|'));)
		*c = '\n';
	for (int i = 0; i < 2; i++) {
		struct options o = good("", i ? "" : environment, i ? file : "");

		CHECK_STR(variables_of(o), variables);
		has_one_note(o, level, words);
	}
}

TEST(aliases)
{
	translates("IPALLOC_RANGE=10.2.0.0/16", "WEFT_RANGE=10.2.0.0/16", LOG_INFO,
		   "Weave's IPALLOC_RANGE -> taken as WEFT_RANGE=10.2.0.0/16");
	translates("KUBE_PEERS= a  192.0.2.1 fd00::1", "WEFT_PEER=a,192.0.2.1,fd00::1", LOG_INFO,
		   "");
	translates("KUBE_PEERS=a:6783 [fd00::1]:7", "WEFT_PEER=a,[fd00::1]", LOG_WARN, "left out");
	translates("WEAVE_METRICS_ADDR=:6782", "WEFT_METRICS_ADDRESS=0.0.0.0:6782", LOG_INFO, "");
	translates("WEAVE_METRICS_ADDR=localhost:1", "WEFT_METRICS_ADDRESS=127.0.0.1:1", LOG_INFO,
		   "");
	translates("WEAVE_METRICS_ADDR=:6782|WEFT_KUBE=on", "WEFT_KUBE=on", LOG_WARN, "probes");
	translates("EXPECT_NPC=0", "WEFT_POLICY=off", LOG_WARN, "all pods of this node are open");
	translates("EXPECT_NPC=false", "", LOG_INFO, "not needed");
	translates("EXPECT_NPC=0|WEFT_POLICY=on", "WEFT_POLICY=on", LOG_WARN, "are enforced");
	translates("NO_MASQ_LOCAL=0", "", LOG_WARN, "pods see the client's address");
	translates("NO_MASQ_LOCAL=1", "", LOG_INFO, "not needed");
	translates("WEAVE_PORT=6783", "", LOG_WARN, "6785");
}

TEST(own_name_wins)
{
	translates("IPALLOC_RANGE=wrong|WEFT_RANGE=10.3.0.0/16", "WEFT_RANGE=10.3.0.0/16", LOG_WARN,
		   "WEFT_RANGE wins");
	has_one_note(good("--range|10.3.0.0/16", "", "IPALLOC_RANGE=10.2.0.0/16"), LOG_WARN,
		     "--range wins");
	CHECK_UINT(good("", "WEFT_RANGE=10.3.0.0/16", "IPALLOC_RANGE=10.2.0.0/15").config.range.len,
		   16);
}

TEST(wrong_values_are_refused_under_their_name)
{
	struct options o;

	CHECK_INT(gather("", "IPALLOC_RANGE=10.0.0.0/8", "", &o), -EINVAL);
	CHECK_STR(err.text, "IPALLOC_RANGE: expected a range between a /12 and a /24, got "
			    "'10.0.0.0/8'; set WEFT_RANGE instead");
	CHECK_INT(gather("", "WEAVE_METRICS_ADDR=/run/weave.sock", "", &o), -EINVAL);
	CHECK_INT(gather("", "KUBE_PEERS=a :6783", "", &o), -EINVAL);
}

TEST(password)
{
	struct options o = good("", "", "WEAVE_PASSWORD=p");

	CHECK_STR(o.weave_password, "p");
	CHECK(o.weave_password_in_conf && !good("", "WEAVE_PASSWORD=p", "").weave_password_in_conf);
	has_one_note(o, LOG_WARN, "stands for WEFT_ENCRYPT=all");
	CHECK_INT(good("--kube", "WEAVE_PASSWORD=p", "").config.encrypt, ENCRYPT_ALL);
	has_one_note(good("--kube", "WEAVE_PASSWORD=p", ""), LOG_WARN, "Secret weft wins");
	CHECK_INT(good("--trusted-network=10.0.0.0/8", "WEAVE_PASSWORD=p", "").config.encrypt,
		  ENCRYPT_UNTRUSTED);
	translates("WEAVE_PASSWORD=p|WEFT_ENCRYPT=prefer", "WEFT_ENCRYPT=prefer", LOG_WARN,
		   "CLEAR");
	has_one_note(good("--auth=none", "WEAVE_PASSWORD=p", ""), LOG_WARN, "CLEAR");
	translates("EXTRA_ARGS=--password=p", "WEFT_ENCRYPT=all", LOG_WARN,
		   "not the agents' secret");
	translates("EXTRA_ARGS=--trusted-subnets=10.0.0.0/8", "", LOG_WARN, "WEFT_TRUSTED_NETWORK");
	CHECK_INT(good("--data-plane=off", "WEAVE_PASSWORD=p", "").config.encrypt, ENCRYPT_OFF);
	CHECK(!good("--kube", "WEAVE_PASSWORD=p", "").weave_password);
	CHECK(!good("--auth=none", "WEAVE_PASSWORD=p", "").weave_password);
	CHECK(!good("", "WEAVE_PASSWORD=p|WEFT_SECRET_FILE=/s", "").weave_password);
}

TEST(each_has_one_line_and_only_aliases_show_a_value)
{
	const char *name, *text;

	for (size_t i = 0; (name = options_weave_help(i, &text)); i++) {
		struct options o;

		if (strstr("IPALLOC_RANGE KUBE_PEERS WEAVE_METRICS_ADDR", name))
			continue;
		o = good("", "", arena_printf(&arena, "%s=hunter2", name));
		REQUIRE(o.notes);
		CHECK(!o.notes->next && strstr(o.notes->text, name));
		CHECK(!strstr(o.notes->text, "hunter2") && !strstr(variables_of(o), "hunter2"));
		CHECK_UINT(o.n_variables, strcmp(name, "WEAVE_PASSWORD") == 0);
	}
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
	changes("", "WEFT_CNI_STATUS=yes", "WEFT_VNI=1", "", "WEFT_VNI, WEFT_CNI_STATUS");
	changes("", "", "IPALLOC_RANGE=10.2.0.0/16", "", "WEFT_RANGE");
	changes("", "IPALLOC_RANGE=10.2.0.0/16", "WEFT_RANGE=10.2.0.0/16", "", "");
	changes("", "WEFT_CNI_STATUS=yes\nWEFT_PORT=6785",
		"WEFT_CNI_STATUS=on\nWEFT_RANGE=10.32.0.0/12", "", "");
	changes("", "", "WEFT_METRICS_ADDRESS=127.0.0.1\nWEFT_NAME=host", "", "");
	changes("--vni=5", "WEFT_VNI=1", "WEFT_VNI=2", "", "");
	changes("--kube", "", "WEFT_SECRET_FILE=/s", "", "WEFT_SECRET_FILE");
	changes("", "WEFT_AUTH=none", "", "", "WEFT_AUTH");
	changes("", "WEAVE_PASSWORD=p", "WEAVE_PASSWORD=q", "", "WEAVE_PASSWORD");
	changes("", "WEAVE_PASSWORD=p", "WEAVE_PASSWORD=p", "", "");
	changes("", "WEAVE_PASSWORD=p", "WEFT_SECRET_FILE=/s\nWEFT_ENCRYPT=all", "WEFT_SECRET_FILE",
		"");
	changes("", "WEAVE_PASSWORD=p", "", "", "WEFT_ENCRYPT");
	changes("", "", "WEFT_ENCRYPT=off\nWEFT_WIREGUARD_PORT=6786", "", "");
	changes("--encrypt=untrusted", "WEFT_TRUSTED_NETWORK=10.0.0.0/8,::/0",
		"WEFT_TRUSTED_NETWORK=10.0.0.0/8", "", "WEFT_TRUSTED_NETWORK");
}
