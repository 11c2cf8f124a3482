/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/test.h"

#include <stdarg.h>
#include <stdio.h>

#include "cli/json.h"
#include "cli/show.h"

enum { SENTENCE_SIZE = 2048 };

void test_fail(struct test_tally *tally, size_t n, const char *node, const char *next,
	       const char *format, ...)
{
	char text[SENTENCE_SIZE];
	va_list args;
	cJSON *item;

	va_start(args, format);
	(void)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	tally->failed += n;
	if (!tally->failures) {
		show_tone(SHOW_BAD);
		show_wrapped("FAILED      ", "", "%s", text);
		show_tone(SHOW_PLAIN);
		if (next)
			show_wrapped("            ", " \\", "next, on %s: %s", node, next);
		return;
	}
	item = cJSON_CreateObject();
	json_text(item, "node", node);
	json_text(item, "what", text);
	json_u64(item, "checks", n);
	json_text(item, "next", next);
	cJSON_AddItemToArray(tally->failures, item);
}

void test_skip(struct test_tally *tally, size_t n, const char *format, ...)
{
	char text[SENTENCE_SIZE];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	tally->untested += n;
	if (tally->notes)
		cJSON_AddItemToArray(tally->notes, cJSON_CreateString(text));
	else
		show_wrapped("not tested  ", "", "%s", text);
}

static void print_score(const struct test_tally *tally, cJSON *json)
{
	if (json) {
		json_u64(json, "passed", tally->passed);
		json_u64(json, "failed", tally->failed);
		json_u64(json, "not_tested", tally->untested);
		json_end(json);
		return;
	}
	show_tone(tally->failed ? SHOW_BAD : tally->untested ? SHOW_WARN : SHOW_GOOD);
	show_line("%zu passed, %zu failed", tally->passed, tally->failed);
	show_tone(SHOW_PLAIN);
}

static enum exit_status run_test(const struct call *call)
{
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;
	struct test_tally tally = { 0 };

	if (json) {
		tally.failures = cJSON_AddArrayToObject(json, "failures");
		tally.notes = cJSON_AddArrayToObject(json, "notes");
	}
	test_pods_await_kubectl();
	if (!test_paths(call, &tally)) {
		cJSON_Delete(json);
		return EXIT_FAILED;
	}
	if (call->pods)
		test_pods(call, &tally);
	print_score(&tally, json);
	return tally.failed ? EXIT_NOT_READY : EXIT_OK;
}

const struct verb verb_test = {
	.name = "test",
	.summary = "check all nodes, and all paths with small and large packets",
	.help = "Asks every node whether it is well, and what its probes find on the path to each\n"
		"other node. A node is one check, and a path from it two: small packets, and the\n"
		"full size. Each path is probed every 10 s, so a result may be that old. The test\n"
		"waits up to 20 s for nodes that are not ready and paths that are not measured.\n\n"
		"Lines that begin with \"not tested\" say what is left out: nodes that do not\n"
		"answer, and above 101 nodes the paths outside each node's sample.\n\n"
		"  --pods  also ping each other node, and a pod on each, from a temporary pod,\n"
		"          with both sizes. In Kubernetes it also tries a Service and DNS. The\n"
		"          agent's container may make no pod: there it prints a command.\n\n"
		"The exit status is 0 if no check has failed, else 3.\n",
	.options = VERB_PODS,
	.run = run_test,
};
