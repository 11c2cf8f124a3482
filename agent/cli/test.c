/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/test.h"

#include <stdarg.h>
#include <stdio.h>

#include "cli/json.h"
#include "cli/print.h"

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
	item = json_with("node", node);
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

void test_note(const struct test_tally *tally, const char *text)
{
	if (tally->notes)
		return;
	show_wrapped("note        ", "", "%s", text);
	(void)fflush(stdout);
}

static void print_score(const struct test_tally *tally, cJSON *json)
{
	if (json) {
		json_u64(json, "passed", tally->passed);
		json_u64(json, "failed", tally->failed);
		json_u64(json, "not_tested", tally->untested);
		json_u64(json, "nodes_not_tested", tally->silent_nodes);
		json_end(json);
		return;
	}
	show_tone(tally->failed ? SHOW_BAD : tally->untested ? SHOW_WARN : SHOW_GOOD);
	if (tally->silent_nodes)
		show_line("%zu passed, %zu failed, %zu node%s not tested", tally->passed,
			  tally->failed, tally->silent_nodes, tally->silent_nodes == 1 ? "" : "s");
	else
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
	else if (!tally.failed && !tally.silent_nodes)
		test_note(&tally, "probes end at the nodes: 'weftctl test --pods' also tries pods");
	print_score(&tally, json);
	if (tally.failed)
		return EXIT_NOT_READY;
	return tally.silent_nodes ? EXIT_FAILED : EXIT_OK;
}

const struct verb verb_test = {
	.name = "test",
	.summary = "check all nodes, and all paths with small and large packets",
	.help = "Asks every node whether it is well, and what its probes find on the path to each\n"
		"other node. A node is one check, and a path from it two: small packets, and the\n"
		"full size. The test waits 12 s, in which each path is probed anew, and up to\n"
		"20 s more for nodes that are not ready and for paths that are in doubt.\n\n"
		"Lines that begin with \"not tested\" say what is left out: nodes that do not\n"
		"answer, and above 101 nodes the paths outside each node's sample.\n\n"
		"  --pods  also ping each other node, and a pod on each, from a temporary pod,\n"
		"          with both sizes. In Kubernetes it also tries a Service and DNS. The\n"
		"          agent's container may make no pod: there it prints a command.\n\n"
		"The exit status is 3 if a check fails, else 1 if a node is silent, else 0.\n",
	.options = VERB_PODS,
	.run = run_test,
};
