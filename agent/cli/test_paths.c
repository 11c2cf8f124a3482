/* SPDX-License-Identifier: Apache-2.0 */
/* The part of `weftctl test` that a survey answers: all nodes, and the paths between them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/vec.h"
#include "cli/print.h"
#include "cli/query.h"
#include "cli/test.h"

enum {
	FRESH_S = 12, /* protocol.md 2.13: a period and a round, and a second to spare */
	PATIENCE_S = 20,
	SIZES = 2,
	GROUPS_MAX = 12,
};

/* As the node of a group sees it. Each pair stands for the same fault at its two ends. */
enum trouble {
	TROUBLE_DEAF,
	TROUBLE_UNHEARD,
	TROUBLE_SMALL_IN,
	TROUBLE_SMALL_OUT,
	TROUBLE_BOTH,
	TROUBLE_SILENT,
	TROUBLES,
};

struct failure {
	size_t ends[2];       /* the node that has measured it, and its peer */
	enum trouble trouble; /* at the first end */
	uint32_t size;
	bool shown;
};

struct results {
	const Weft__Local__Survey *survey;
	size_t passed, measured; /* checks of paths; paths */
	bool unsettled;          /* waiting may change them */
	size_t n, cap;
	struct failure *failures; /* owned */
};

/* ---- judging */

static void add_failure(struct results *results, size_t from, size_t i)
{
	static const enum trouble troubles[] = {
		[SURVEY_PATH_TORN_IN] = TROUBLE_DEAF,    [SURVEY_PATH_TORN_OUT] = TROUBLE_UNHEARD,
		[SURVEY_PATH_TORN] = TROUBLE_BOTH,       [SURVEY_PATH_SILENT] = TROUBLE_SILENT,
		[SURVEY_PATH_SMALL] = TROUBLE_SMALL_OUT,
	};
	const Weft__Local__SurveyNode *node = results->survey->nodes[from];

	results->failures = vec_reserve(results->failures, &results->cap, results->n + 1,
					sizeof(*results->failures));
	results->failures[results->n++] = (struct failure){
		.ends = { from, node->path_peer[i] },
		.trouble = troubles[node->path_state[i]],
		.size = node->path_size[i],
	};
}

/* Silence is a failure only if the peer's agent is known to run. */
static void judge_paths(struct results *results, size_t from, size_t n_answered)
{
	const Weft__Local__Survey *survey = results->survey;
	const Weft__Local__SurveyNode *node = survey->nodes[from];
	size_t n_known = 0; /* paths to nodes that have answered */

	for (size_t i = 0; i < node->n_path_peer; i++) {
		uint32_t state = node->path_state[i];
		bool runs = survey->nodes[node->path_peer[i]]->answered;
		bool silent = state == SURVEY_PATH_SILENT;
		bool in_doubt = !survey_path_is_torn(state) && (silent || node->path_unsettled[i]);

		if (state == SURVEY_PATH_UNKNOWN || (in_doubt && !runs))
			continue;
		results->measured++;
		n_known += runs;
		results->unsettled |= in_doubt && !survey->sampled;
		if (state >= SURVEY_PATH_SLOW)
			results->passed += SIZES;
		else
			add_failure(results, from, i);
		results->passed += state == SURVEY_PATH_SMALL;
	}
	results->unsettled |= !survey->sampled && n_known + 1 < n_answered;
}

static struct results judge_survey(const Weft__Local__Survey *survey)
{
	struct results results = { .survey = survey };
	size_t n_answered = 0;

	for (size_t i = 0; i < survey->n_nodes; i++)
		n_answered += survey->nodes[i]->answered != 0;
	for (size_t i = 0; i < survey->n_nodes; i++) {
		if (!survey->nodes[i]->answered)
			continue;
		judge_paths(&results, i, n_answered);
		results.unsettled |= survey->nodes[i]->state != AGENT_IS_READY;
	}
	results.unsettled |= n_answered > 1 && results.measured == 0;
	return results;
}

/* ---- failures, by node */

static size_t checks_of(const struct failure *failure)
{
	return failure->trouble == TROUBLE_SMALL_OUT ? 1 : SIZES;
}

static bool fails_itself(const Weft__Local__SurveyNode *node)
{
	return survey_is_broken(node) || survey_is_down(node);
}

/* The node with the most failures that are not shown yet; n_nodes: there is none. Of the two ends
 * of one torn path, the one that does not hear is the likelier. */
static size_t worst_node(const struct results *results, const bool *shown)
{
	const Weft__Local__Survey *survey = results->survey;
	_cleanup_(freep) size_t *weights = xcalloc(survey->n_nodes + 1, sizeof(*weights));
	size_t worst = survey->n_nodes;

	for (size_t i = 0; i < results->n; i++) {
		const struct failure *failure = &results->failures[i];

		if (failure->shown)
			continue;
		weights[failure->ends[0]] += failure->trouble == TROUBLE_DEAF ? 3 : 2;
		weights[failure->ends[1]] += failure->trouble == TROUBLE_UNHEARD ? 3 : 2;
	}
	for (size_t i = 0; i < survey->n_nodes; i++) {
		weights[i] += !shown[i] && fails_itself(survey->nodes[i]);
		if (weights[i] > weights[worst])
			worst = i;
	}
	return worst;
}

/* The failures of one kind at one node. */
struct bundle {
	struct survey_names peers;
	size_t checks;
	uint32_t size; /* the smallest that passes */
};

static struct bundle take_bundle(struct results *results, size_t node, enum trouble trouble)
{
	_cleanup_(freep) bool *named = xcalloc(results->survey->n_nodes, sizeof(*named));
	struct bundle bundle = { .size = UINT32_MAX };

	for (size_t i = 0; i < results->n; i++) {
		struct failure *failure = &results->failures[i];
		bool far = failure->ends[1] == node;
		size_t peer = failure->ends[!far];

		if (failure->shown || failure->ends[far] != node ||
		    (failure->trouble ^ (far && failure->trouble < TROUBLE_BOTH)) != trouble)
			continue;
		failure->shown = true;
		bundle.checks += checks_of(failure);
		bundle.size = failure->size < bundle.size ? failure->size : bundle.size;
		if (!named[peer])
			survey_names_add(&bundle.peers, results->survey->nodes[peer]->name);
		named[peer] = true;
	}
	return bundle;
}

static void show_bundle(struct test_tally *tally, const char *node, enum trouble trouble,
			const struct bundle *bundle, const char *next)
{
	static const char *const verbs[TROUBLES] = {
		[TROUBLE_DEAF] = "does not hear",
		[TROUBLE_UNHEARD] = "is not heard by",
		[TROUBLE_BOTH] = "neither hears nor is heard by",
		[TROUBLE_SILENT] = "has no working path, of unknown direction, with",
	};
	bool in = trouble == TROUBLE_SMALL_IN;
	char peers[SURVEY_NAMES_SIZE];

	(void)survey_names_text(peers, &bundle->peers);
	if (verbs[trouble])
		test_fail(tally, bundle->checks, node, next, "%s %s %s", node, verbs[trouble],
			  peers);
	else
		test_fail(tally, bundle->checks, node, next,
			  "packets above %u bytes from %s do not reach %s", bundle->size,
			  in ? peers : node, in ? node : peers);
}

static void show_group(struct results *results, size_t at, struct test_tally *tally)
{
	const Weft__Local__SurveyNode *node = results->survey->nodes[at];
	const char *next = survey_is_down(node) ? "systemctl status weftd" : "weftctl doctor";
	struct bundle bundles[TROUBLES];
	char age[SHOW_AGE_SIZE];
	size_t n_left = 0;

	for (enum trouble trouble = 0; trouble < TROUBLES; trouble++) {
		bundles[trouble] = take_bundle(results, at, trouble);
		n_left += bundles[trouble].checks > 0;
	}
	if (survey_is_down(node))
		test_fail(tally, 1, node->name, n_left ? NULL : next, "%s has been down for %s",
			  node->name, show_age(age, node->liveness_ms));
	else if (*node->fault)
		test_fail(tally, 1, node->name, n_left ? NULL : next, "%s says: %s", node->name,
			  node->fault);
	else if (survey_is_broken(node))
		test_fail(tally, 1, node->name, n_left ? NULL : next, "%s is not ready (%s)%s%s",
			  node->name, agent_state_name(node->state), *node->detail ? ": " : "",
			  node->detail);
	for (enum trouble trouble = 0; trouble < TROUBLES; trouble++)
		if (bundles[trouble].checks)
			show_bundle(tally, node->name, trouble, &bundles[trouble],
				    --n_left ? NULL : next);
}

static void show_failures(struct results *results, struct test_tally *tally)
{
	const Weft__Local__Survey *survey = results->survey;
	_cleanup_(freep) bool *shown = xcalloc(survey->n_nodes, sizeof(*shown));
	size_t rest = 0;

	for (size_t n = 0; n < GROUPS_MAX; n++) {
		size_t worst = worst_node(results, shown);

		if (worst == survey->n_nodes)
			break;
		show_group(results, worst, tally);
		shown[worst] = true;
	}
	for (size_t i = 0; i < results->n; i++)
		rest += results->failures[i].shown ? 0 : checks_of(&results->failures[i]);
	for (size_t i = 0; i < survey->n_nodes; i++) {
		rest += !shown[i] && fails_itself(survey->nodes[i]);
		tally->passed += survey->nodes[i]->answered && !fails_itself(survey->nodes[i]);
	}
	if (rest)
		test_fail(tally, rest, survey->nodes[0]->name, "weftctl status --all",
			  "%zu more checks, on other nodes", rest);
}

static void show_gaps(const struct results *results, struct test_tally *tally)
{
	const Weft__Local__Survey *survey = results->survey;
	size_t all = survey->n_nodes * (survey->n_nodes - 1), gaps = all - results->measured;
	struct survey_names silent = survey_silent(survey);
	const char *why = "their nodes are away or not ready";
	char names[SURVEY_NAMES_SIZE];

	tally->silent_nodes = silent.n;
	if (silent.n)
		test_skip(tally, silent.n, "%s did not answer", survey_names_text(names, &silent));
	if (survey->sampled)
		why = "with so many nodes, each probes a sample; 'weftctl ping' measures any path";
	if (gaps)
		test_skip(tally, gaps * SIZES, "%zu of %zu paths: %s", gaps, all, why);
	if (survey->n_nodes == 1)
		test_skip(tally, 0, "paths: this node knows no other");
}

/* Afterwards each path has a new result, or is in doubt. False: the agent gives no survey. */
static bool await_new_probes(const struct call *call, const struct test_tally *tally)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer =
		survey_ask(call, WEFT__LOCAL__SURVEY_ASK__TOPIC__STATE, false, NULL);
	char text[64];

	if (!answer || answer->survey->n_nodes == 1)
		return answer != NULL;
	snprintf(text, sizeof(text), "waiting %d s, until each path has been probed anew", FRESH_S);
	test_note(tally, text);
	sleep(FRESH_S); /* weft-tidy: other nodes send no word when they have measured */
	return true;
}

bool test_paths(const struct call *call, struct test_tally *tally)
{
	int64_t until_ms;

	if (!await_new_probes(call, tally))
		return false;
	until_ms = talk_now_ms() + PATIENCE_S * 1000;
	for (unsigned round = 0;; round++) {
		_cleanup_(client_answer_freep) Weft__Local__Answer *answer =
			survey_ask(call, WEFT__LOCAL__SURVEY_ASK__TOPIC__STATE, false, NULL);
		struct results results;
		bool is_last;

		if (!answer)
			return false;
		results = judge_survey(answer->survey);
		is_last = !results.unsettled || talk_now_ms() >= until_ms;
		if (is_last) {
			tally->passed += results.passed;
			show_failures(&results, tally);
			show_gaps(&results, tally);
		}
		free(results.failures);
		if (is_last)
			return true;
		if (round == 1 && isatty(STDERR_FILENO))
			fprintf(stderr, "weftctl: not all is measured yet -> waiting up to %d s\n",
				PATIENCE_S);
		sleep(1); /* weft-tidy: other nodes send no word when they have measured */
	}
}
