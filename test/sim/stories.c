/* SPDX-License-Identifier: Apache-2.0 */
#include "stories.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/vec.h"
#include "script.h"

/* ---- the stories */

static void tell_first_pod(struct world *world)
{
	start_all(world);
	add(world, 1, "web-1");
	add(world, 3, "web-3");
	pass(world, 1000);
	expect_up(world, 1, "web-1", true);
	expect_up(world, 3, "web-3", true);
	del(world, 3, "web-3");
	pass(world, 1000);
}

static void tell_killed(struct world *world)
{
	start_all(world);
	add(world, 2, "before");
	pass(world, 1000);
	node_kill(world, nth(world, 2), "killed with -9");
	add(world, 2, "while-away");
	pass(world, 2000);
	expect_up(world, 2, "while-away", false);
	start(world, 2);
	pass(world, 2000);
	expect_up(world, 2, "before", true);
	expect_up(world, 2, "while-away", true);
}

static void tell_reboot(struct world *world)
{
	start_all(world);
	add(world, 2, "before");
	pass(world, 1000);
	node_crash(world, nth(world, 2), false);
	pass(world, 20000);
	node_boot(world, nth(world, 2));
	start(world, 2);
	pass(world, 2000);
	add(world, 2, "after");
	pass(world, 1000);
	expect_up(world, 2, "after", true);
}

static void tell_leader_away(struct world *world)
{
	start_all(world);
	add(world, 2, "before");
	pass(world, 1000);
	node_kill(world, nth(world, 1), "killed with -9");
	pass(world, 20000);
	add(world, 2, "from-own-block");
	pass(world, 1000);
	expect_up(world, 2, "from-own-block", true);
	node_crash(world, nth(world, 3), false);
	node_boot(world, nth(world, 3));
	start(world, 3);
	add(world, 3, "after-a-reboot");
	pass(world, 5000);
	expect_up(world, 3, "after-a-reboot", true);
	start(world, 1);
	pass(world, 10000);
	expect_grant(world, 3);
}

static void tell_leave(struct world *world)
{
	start_all(world);
	add(world, 3, "web-3");
	pass(world, 1000);
	work_ask(world, nth(world, 3), REQUEST_LEAVE);
	pass(world, 1000);
	expect_up(world, 3, "web-3", true);
	del(world, 3, "web-3");
	pass(world, 1000);
	work_ask(world, nth(world, 3), REQUEST_LEAVE);
	pass(world, 1000);
	node_stop(world, nth(world, 3));
	pass(world, 60000);
	start(world, 3);
	pass(world, 3000);
	add(world, 3, "again");
	pass(world, 1000);
	expect_up(world, 3, "again", true);
}

static const struct story stories[] = {
	{ "first-pod", "three nodes form a cluster and attach pods", 3, tell_first_pod },
	{ "killed", "an agent continues after kill -9", 3, tell_killed },
	{ "reboot", "a host reboots: the same block, and no command", 3, tell_reboot },
	{ "leader-away", "the leader's agent dies: owned blocks serve, also after a reboot", 3,
	  tell_leader_away },
	{ "leave", "a node leaves: its block cools, expires, and it comes back", 3, tell_leave },
	{ 0 },
};

static const struct story *const tables[] = {
	stories,      leaders,     addresses,         promises,       stores,        deletions,
	ledger_liars, member_lies, slice_stories,     troubles,       lives,         snapshots,
	failures,     commands,    path_stories,      policy_stories, query_stories, relay_stories,
	home_stories, twins,       transport_stories, access_stories,
};

enum { N_TABLES = ARRAY_SIZE(tables), SMALL = 4, LARGE = 200 };

/* ---- telling and comparing */

static void list_stories(const struct story *all)
{
	for (size_t i = 0; all[i].name; i++)
		printf("%s (%u nodes): %s\n", all[i].name, all[i].nodes, all[i].what);
}

void stories_list(void)
{
	for (size_t i = 0; i < N_TABLES; i++)
		list_stories(tables[i]);
}

static char *read_file(const char *path)
{
	FILE *file = fopen(path, "re");
	char *text = NULL;
	size_t len = 0, cap = 0, got;

	do {
		text = vec_reserve(text, &cap, len + 4096, 1);
		got = file ? fread(text + len, 1, 4095, file) : 0;
		len += got;
	} while (got > 0);
	text[len] = '\0';
	if (file)
		fclose(file);
	return text;
}

static size_t line_len(const char *at)
{
	return strcspn(at, "\n");
}

/* The first line that differs, with three before it: enough to find the place in the story. */
static bool same_trace(const char *name, const char *expected, const char *found)
{
	size_t line = 1;

	while (*expected || *found) {
		size_t e = line_len(expected), f = line_len(found);

		if (e != f || memcmp(expected, found, e) != 0) {
			printf("%s differs in line %zu\nexpected: %.*s\nfound:    %.*s\n", name,
			       line, (int)e, expected, (int)f, found);
			return false;
		}
		expected += e + (expected[e] == '\n');
		found += f + (found[f] == '\n');
		line++;
	}
	return true;
}

static bool judge_trace(const struct story *story, const char *directory, const char *trace)
{
	const char *bless = getenv("WEFT_BLESS");
	char path[4096];
	bool good;
	char *expected;
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s.trace", directory, story->name);
	if (bless && strcmp(bless, "1") == 0) {
		file = fopen(path, "we");
		good = file && fputs(trace, file) >= 0 && fclose(file) == 0;
		printf("%s %s\n", path, good ? "written" : "cannot be written");
		return good;
	}
	expected = read_file(path);
	good = same_trace(story->name, expected, trace);
	free(expected);
	if (!good)
		printf("if the new trace is right: WEFT_BLESS=1 sim --story %s\n", story->name);
	return good;
}

/* `traced`: the whole trace is pinned, and so is the seed. */
static bool run_story(const struct story *story, const char *directory, bool traced,
		      const struct world_options *given)
{
	struct world_options options = { .seed = traced ? 1 : given->seed,
					 .nodes = story->nodes,
					 .story = true,
					 .log_choices = given->log_choices,
					 .verbose = given->verbose };
	struct world *world = world_new(&options);
	bool good;

	story->tell(world);
	/* Another seed may log other errors. */
	if (world->errors_are_pinned && options.seed == 1 && !world->failed &&
	    !judge_trace(story, directory, world->errors))
		world_violation(world, "story", "the nodes have logged other errors");
	good = !world->failed && (!traced || judge_trace(story, directory, world->story));
	if (world->failed) {
		world_print_ring(world);
		fprintf(stderr, "%s\n", world->violation);
	}
	world_free(world);
	printf("%s %s\n", good ? "ok  " : "FAIL", story->name);
	return good;
}

static bool is_meant(const struct story *story, const char *name)
{
	return strcmp(name, story->nodes < LARGE ? "all" : "large") == 0 ||
	       strcmp(name, story->name) == 0 ||
	       (strcmp(name, "small") == 0 && story->nodes <= SMALL);
}

bool stories_run(const char *name, const char *directory, const struct world_options *given)
{
	bool found = false, good = true;

	for (size_t i = 0; i < N_TABLES; i++)
		for (const struct story *story = tables[i]; story->name; story++) {
			if (!is_meant(story, name))
				continue;
			found = true;
			good = run_story(story, directory, tables[i] == stories, given) && good;
		}
	if (!found)
		printf("no story is called '%s' (see --list-stories)\n", name);
	return found && good;
}
