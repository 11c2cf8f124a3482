/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/faults.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cli/show.h"

enum { SENTENCE_SIZE = 2048, TODAY_S = 20 * 3600 };

/* "n17 does not hear the others since 03:12", in local time. */
static const char *sentence_of(char text[static SENTENCE_SIZE], const Weft__Local__Fault *fault)
{
	time_t since_s = (time_t)fault->since_s;
	char since[64] = "";
	struct tm local;

	if (since_s > 0 && localtime_r(&since_s, &local)) {
		if (time(NULL) - since_s < TODAY_S)
			strftime(since, sizeof(since), " since %H:%M", &local);
		else
			strftime(since, sizeof(since), " since %Y-%m-%d %H:%M", &local);
	}
	snprintf(text, SENTENCE_SIZE, "%s%s%s%s", fault->what, since,
		 *fault->witness ? ", says " : "", fault->witness);
	return text;
}

void faults_print(const Weft__Local__Status *status)
{
	char text[SENTENCE_SIZE];

	for (size_t i = 0; i < status->n_faults; i++) {
		const Weft__Local__Fault *fault = status->faults[i];

		if (i == 0)
			show_line("%s", sentence_of(text, fault));
		else
			show_paragraph("also", "%s", sentence_of(text, fault));
		if (*fault->next && (i == 0 || strcmp(fault->kind, "kernel") == 0))
			show_paragraph("next", "%s", fault->next);
	}
	if (status->more_faults)
		show_paragraph("", "and more: run 'weftctl peers' on these nodes");
	if (status->n_faults)
		puts("");
}

void faults_add_json(cJSON *json, const Weft__Local__Status *status)
{
	char text[SENTENCE_SIZE];
	cJSON *faults;

	json_text(json, "verdict", status->n_faults ? sentence_of(text, status->faults[0]) : "");
	faults = cJSON_AddArrayToObject(json, "faults");
	for (size_t i = 0; i < status->n_faults; i++) {
		const Weft__Local__Fault *fault = status->faults[i];
		cJSON *item = cJSON_CreateObject();

		json_text(item, "kind", fault->kind);
		json_text(item, "node", fault->node);
		json_text(item, "what", fault->what);
		json_u64(item, "since_s", fault->since_s);
		json_text(item, "witness", fault->witness);
		json_text(item, "next", fault->next);
		cJSON_AddItemToArray(faults, item);
	}
	cJSON_AddBoolToObject(json, "more_faults", status->more_faults);
}
