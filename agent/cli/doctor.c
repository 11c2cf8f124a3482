/* SPDX-License-Identifier: Apache-2.0 */
/* Prints what the room doctor/ finds. */
#include "doctor/doctor.h"

#include <stdio.h>
#include <string.h>

#include "cli/bundle.h"
#include "cli/client.h"
#include "cli/print.h"
#include "weft/limits.h"

static const struct {
	const char *word;
	enum show_tone tone;
} levels[] = {
	[FINDING_FAULT] = { "fault", SHOW_BAD },
	[FINDING_NOTE] = { "note", SHOW_WARN },
	[FINDING_UNSEEN] = { "unseen", SHOW_WARN },
	[FINDING_WELL] = { "well", SHOW_GOOD },
};

static size_t count_level(const struct doctor_report *report, enum finding_level level)
{
	size_t n = 0;

	for (size_t i = 0; i < report->n_findings; i++)
		n += report->findings[i].level == level;
	return n;
}

static const char *verdict_of(struct doctor_report *report)
{
	size_t faults = count_level(report, FINDING_FAULT);

	if (faults > 0)
		return arena_printf(&report->arena, "%zu fault%s found", faults,
				    faults == 1 ? "" : "s");
	return count_level(report, FINDING_UNSEEN) ? "no fault found, but not all could be seen"
						   : "no fault found";
}

/* A command stays on one line, which the terminal wraps: so it can be pasted. */
static void print_finding(const struct finding *finding)
{
	char head[32];

	puts("");
	snprintf(head, sizeof(head), "%s: ", finding->check);
	show_tone(levels[finding->level].tone);
	show_wrapped(head, "", "%s%s", finding->level == FINDING_NOTE ? "(a note) " : "",
		     finding->fact);
	show_tone(SHOW_PLAIN);
	if (finding->quote)
		show_wrapped("           ", "", "%s", finding->quote);
	if (finding->effect)
		show_wrapped("  so       ", "", "%s", finding->effect);
	if (finding->advice)
		show_wrapped("  advice   ", "", "%s", finding->advice);
	if (finding->command && finding->where)
		show_wrapped("  on       ", "", "%s", finding->where);
	if (finding->command)
		show_line("  run      %s", finding->command);
}

static bool is_unseen_for(const struct finding *finding, const char *why)
{
	return finding->level == FINDING_UNSEEN && strcmp(finding->fact, why) == 0;
}

/* One paragraph for each reason. */
static void print_unseen(const struct doctor_report *report)
{
	for (size_t i = 0; i < report->n_findings; i++) {
		const char *why = report->findings[i].fact;
		_cleanup_(freep) char *checks = NULL;
		size_t first = 0;

		while (first <= i && !is_unseen_for(&report->findings[first], why))
			first++;
		for (size_t j = i; first == i && j < report->n_findings; j++)
			if (is_unseen_for(&report->findings[j], why))
				checks = show_list_add(checks, "%s", report->findings[j].check);
		if (checks)
			show_wrapped("unseen: ", "", "%s (%s)", checks, why);
	}
}

static void print_report(struct doctor_report *report, bool verbose)
{
	const struct finding *end = report->findings + report->n_findings;
	char head[32];

	show_tone(count_level(report, FINDING_FAULT)    ? SHOW_BAD
		  : count_level(report, FINDING_UNSEEN) ? SHOW_WARN
							: SHOW_GOOD);
	show_line("%s", verdict_of(report));
	show_tone(SHOW_PLAIN);
	for (enum finding_level level = FINDING_FAULT; level <= FINDING_NOTE; level++)
		for (const struct finding *finding = report->findings; finding < end; finding++)
			if (finding->level == level)
				print_finding(finding);
	if (verbose || count_level(report, FINDING_UNSEEN))
		puts("");
	for (const struct finding *finding = report->findings; verbose && finding < end;
	     finding++) {
		snprintf(head, sizeof(head), "well    %-11s", finding->check);
		if (finding->level == FINDING_WELL)
			show_wrapped(head, "", "%s", finding->fact);
	}
	print_unseen(report);
	if (!count_level(report, FINDING_FAULT))
		show_line("next: 'weftctl test --pods', or for one connection "
			  "'weftctl trace FROM TO PORT'");
}

static cJSON *json_of_report(struct doctor_report *report, bool with_well, bool with_quotes)
{
	cJSON *json = cJSON_CreateObject(), *findings;

	json_text(json, "verdict", verdict_of(report));
	findings = cJSON_AddArrayToObject(json, "findings");
	for (size_t i = 0; i < report->n_findings; i++) {
		const struct finding *finding = &report->findings[i];
		cJSON *item;

		if (finding->level == FINDING_WELL && !with_well)
			continue;
		item = json_with("check", finding->check);
		json_text(item, "level", levels[finding->level].word);
		json_text(item, "fact", finding->fact);
		json_text(item, "quote", with_quotes ? finding->quote : NULL);
		json_text(item, "effect", finding->effect);
		json_text(item, "advice", finding->advice);
		json_text(item, "command", finding->command);
		json_text(item, "where", finding->command ? finding->where : NULL);
		cJSON_AddItemToArray(findings, item);
	}
	return json;
}

static enum exit_status run_doctor(const struct call *call)
{
	struct doctor_agent agent;
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer =
		client_try_status(call, WITH_PEERS | WITH_PODS | (call->bundle ? WITH_BLOCKS : 0),
				  CLIENT_SHOW_MS, &agent);
	_cleanup_(doctor_report_done) struct doctor_report report = { 0 };
	bool to_output = call->bundle && strcmp(call->bundle, "-") == 0;

	doctor_examine(&agent, call->bundle != NULL, &report);
	if (call->json && !to_output)
		json_end(json_of_report(&report, call->verbose, true));
	else if (!to_output)
		print_report(&report, call->verbose);
	if (call->bundle) {
		fflush(stdout);
		if (!bundle_write(call, json_of_report(&report, true, false), &report,
				  agent.status))
			return EXIT_FAILED;
		if (!to_output)
			fprintf(stderr,
				"%s is written. It has no secret, but names and addresses of "
				"nodes%s.\n",
				call->bundle, call->pod_names ? " and pods" : "");
	}
	if (!agent.status)
		return EXIT_FAILED;
	return count_level(&report, FINDING_FAULT) ? EXIT_NOT_READY : EXIT_OK;
}

const struct verb verb_doctor = {
	.name = "doctor",
	.options = VERB_VERBOSE | VERB_BUNDLE | VERB_POD_NAMES,
	.summary = "what is wrong with this machine, and the command that repairs it",
	.help = "Checks firewall, kernel, network, disk, container runtime and what the agent\n"
		"knows. Each fault comes with its effect and a command for root. It changes\n"
		"nothing. Without an agent it takes the settings from /etc/weft/weftd.conf.\n"
		"A check that is impossible here is listed as unseen. The exit status is 0\n"
		"without a fault, 3 with one, 1 when no agent answers or FILE cannot be written.\n"
		"The bundle is JSON. FILE must be new; - is the standard output.\n",
	.run = run_doctor,
};
