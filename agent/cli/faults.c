/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/faults.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cli/print.h"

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

/* An agent of the version before sends only faults. NULL: it has none. */
static const Weft__Local__Fault *verdict_of(const Weft__Local__Status *status)
{
	if (status->verdict)
		return status->verdict;
	return status->n_faults ? status->faults[0] : NULL;
}

enum health_state faults_health(const Weft__Local__Status *status)
{
	if (status->state != AGENT_IS_READY || status->n_faults)
		return HEALTH_BROKEN;
	return status->health == HEALTH_UNSURE ? HEALTH_UNSURE : HEALTH_WELL;
}

static void print_verdict(const Weft__Local__Status *status, const Weft__Local__Fault *verdict)
{
	enum health_state health = faults_health(status);
	char text[SENTENCE_SIZE];

	if (health == HEALTH_BROKEN)
		show_tone(SHOW_BAD);
	else
		show_tone(health == HEALTH_UNSURE || status->n_warnings || status->auth_none
				  ? SHOW_WARN
				  : SHOW_GOOD);
	show_line("%s", sentence_of(text, verdict));
	show_tone(SHOW_PLAIN);
	if (*verdict->next)
		show_paragraph(verdict->kind == FAULT_NOT_READY ? "why" : "next", "%s",
			       verdict->next);
	if (*verdict->check)
		show_paragraph("check", "%s", verdict->check);
}

/* Faults of paths mostly share their cure with the first one. */
static bool has_own_cure(const Weft__Local__Fault *fault)
{
	return fault_is_of_kernel(fault->kind) || fault->kind == FAULT_DOWN ||
	       fault->kind == FAULT_NO_ENCRYPTION;
}

void faults_print(const Weft__Local__Status *status, const char *if_well)
{
	const Weft__Local__Fault *verdict = verdict_of(status);
	char text[SENTENCE_SIZE];

	if (!verdict)
		return;
	print_verdict(status, verdict);
	if (if_well && faults_health(status) == HEALTH_WELL)
		show_wrapped("  ", "", "%s", if_well);
	for (size_t i = 0; i < status->n_faults; i++) {
		const Weft__Local__Fault *fault = status->faults[i];

		if (i == 0 && fault->kind == verdict->kind)
			continue;
		show_paragraph("also", "%s", sentence_of(text, fault));
		if (*fault->next && (i == 0 || has_own_cure(fault)))
			show_paragraph("next", "%s", fault->next);
	}
	if (status->more_faults)
		show_paragraph("", "and more: run 'weftctl peers' on these nodes");
	puts("");
}

void faults_add_json(cJSON *json, const Weft__Local__Status *status)
{
	const Weft__Local__Fault *verdict = verdict_of(status);
	char text[SENTENCE_SIZE];

	json_text(json, "verdict", verdict ? sentence_of(text, verdict) : "");
	json_text(json, "health", health_state_name(faults_health(status)));
	json_field(json, &status->base, &status->faults);
	cJSON_AddBoolToObject(json, "more_faults", status->more_faults);
}
