/* SPDX-License-Identifier: Apache-2.0 */
/* What the verbs that ask all nodes share: status --all, events, ping and test. */
#pragma once

#include <stdbool.h>

#include "cli/client.h"

enum { SURVEY_NAMES_SIZE = 1024, SURVEY_RTT_SIZE = 24 };

/* The first of many names, n2 before n10. Begins as { 0 }. */
struct survey_names {
	size_t n;
	const char *first[3]; /* borrowed */
};

/* As client_ask(); a non-NULL answer has its survey, with whole columns and this node first.
 * `node` is the other end of a PATH, or NULL. */
Weft__Local__Answer *survey_ask(const struct call *call, Weft__Local__SurveyAsk__Topic topic,
				bool here, const char *node);

bool survey_is_down(const Weft__Local__SurveyNode *node);
/* It has answered, and is not ready or names a fault of its own. */
bool survey_is_broken(const Weft__Local__SurveyNode *node);
/* The nodes that have not answered, and are not known to be down. */
struct survey_names survey_silent(const Weft__Local__Survey *survey);
/* "0.21 ms", "38 ms". Returns text. */
const char *survey_rtt(char text[static SURVEY_RTT_SIZE], uint32_t rtt_us);

void survey_names_add(struct survey_names *names, const char *name);
/* "n1, n2 and n3", "n1, n2, n3 and 40 more". Returns text. */
const char *survey_names_text(char text[static SURVEY_NAMES_SIZE],
			      const struct survey_names *names);

/* status_all.c: `weftctl status --all`, given this node's own status. */
enum exit_status status_all_run(const struct call *call, const Weft__Local__Status *status);
