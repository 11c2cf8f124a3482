/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl doctor` prints the findings of the checks in agent/doctor. It can also write a bundle: a
 * JSON file to attach to a bug report. The bundle is built only from the agent's status and the
 * doctor's report, neither of which contains the cluster's secret or a token.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "doctor/doctor.h"
#include "weft/version.h"

/* ---- removing pod names from the bundle, which the user will share with others */

/* Returns true if `text` contains the pod's name as a whole word. With a plain substring search, a
 * pod called "a" would make us hide nearly every string in the bundle. */
static bool has_name(const char *text, const char *name)
{
	for (const char *at = text; *name && (at = strstr(at, name)); at++) {
		char after = at[strlen(name)];

		if ((at == text || !strchr(TEXT_SMALL, at[-1])) &&
		    (!after || !strchr(TEXT_SMALL, after)))
			return true;
	}
	return false;
}

/* Replaces every string that mentions a pod. All strings are searched, because the agent's messages
 * may contain pod names too. */
static void hide_pods(cJSON *json, const Weft__Local__Status *status)
{
	for (size_t i = 0; cJSON_IsString(json) && i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		if (has_name(json->valuestring, pod->pod) ||
		    has_name(json->valuestring, pod->netns) ||
		    has_name(json->valuestring, pod->container_id))
			cJSON_SetValuestring(json, "(hidden: it names a pod)");
	}
	for (cJSON *child = json->child; child; child = child->next)
		hide_pods(child, status);
}

/* ---- the bundle file */

/* Creates the file atomically, and never replaces an existing file or symlink. Returns an errno. */
static int write_new_file(struct arena *arena, const char *path, const char *text)
{
	char *fresh = arena_printf(arena, "%s.XXXXXX", path);
	int fd = mkostemp(fresh, O_CLOEXEC), error = 0; /* the file gets mode 0600 */

	if (fd < 0)
		return errno;
	if (dprintf(fd, "%s\n", text) < 0 || fsync(fd) < 0)
		error = errno;
	close(fd);
	if (!error && renameat2(AT_FDCWD, fresh, AT_FDCWD, path, RENAME_NOREPLACE) == 0)
		return 0;
	/* NFS rejects RENAME_NOREPLACE with EINVAL. Fall back to link(), which also refuses to
	 * replace an existing file. */
	if (!error && (errno != EINVAL || link(fresh, path) < 0))
		error = errno;
	unlink(fresh);
	return error;
}

/* Adds the host and the status to the findings in `json`, writes call->bundle, and frees `json`.
 * `status` may be NULL. */
static void bundle_write(const struct call *call, cJSON *json, cJSON *host,
			 const Weft__Local__Status *status)
{
	_cleanup_(freep) char *text = NULL;
	int error;

	json_text(json, "weftctl_version", weft_version_text);
	json_u64(json, "made_at_s", (uint64_t)time(NULL));
	cJSON_AddItemToObject(json, "host", host);
	cJSON_AddItemToObject(json, "status",
			      status ? json_of_all_fields(&status->base) : cJSON_CreateNull());
	if (status && !call->pod_names)
		hide_pods(json, status);
	if (strcmp(call->bundle, "-") == 0) {
		json_end(call, json);
		return;
	}
	text = cJSON_Print(json);
	cJSON_Delete(json);
	error = text ? write_new_file(call->arena, call->bundle, text) : ENOMEM;
	if (error)
		die(call, EXIT_FAILED,
		    "cannot write %s (%s)\n"
		    "  next: choose a new file in a writable directory, or use --bundle - for "
		    "the standard output",
		    call->bundle, strerror(error));
}

/* ---- printing the results of the checks, and running their repairs for --fix */

static const struct {
	const char *word;
	enum print_colour colour;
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
		return arena_printf(report->arena, "%zu fault%s found", faults, plural(faults));
	return count_level(report, FINDING_UNSEEN)
		       ? "no fault found, but some checks could not be run"
		       : "no fault found";
}

/* Prints one finding. Its command is not wrapped, so that the user can paste it. */
static void print_finding(struct arena *arena, const struct finding *finding)
{
	puts("");
	print_colour(levels[finding->level].colour);
	show_wrapped(arena_printf(arena, "%s: ", finding->check), "", "%s%s",
		     finding->level == FINDING_NOTE ? "(a note) " : "", finding->fact);
	print_colour(SHOW_PLAIN);
	if (finding->quote)
		show_wrapped("           ", "", "%s", finding->quote);
	if (finding->effect)
		show_wrapped("  so       ", "", "%s", finding->effect);
	if (finding->advice)
		show_wrapped("  next     ", "", "%s", finding->advice);
	if (finding->command && finding->where)
		show_wrapped("  on       ", "", "%s", finding->where);
	if (finding->command)
		show_line("  run      %s", finding->command);
}

static bool is_unseen_for(const struct finding *finding, const char *why)
{
	return finding->level == FINDING_UNSEEN && strcmp(finding->fact, why) == 0;
}

/* Lists the checks that could not run, grouped by the reason. */
static void print_unseen(struct doctor_report *report)
{
	for (size_t i = 0; i < report->n_findings; i++) {
		const char *why = report->findings[i].fact;
		char *checks = NULL;
		size_t first = 0;

		while (first <= i && !is_unseen_for(&report->findings[first], why))
			first++;
		for (size_t j = i; first == i && j < report->n_findings; j++)
			if (is_unseen_for(&report->findings[j], why))
				checks = print_list_add(report->arena, checks, "%s",
							report->findings[j].check);
		if (checks)
			show_wrapped("unseen: ", "", "%s (%s)", checks, why);
	}
}

static void print_report(struct doctor_report *report, bool verbose)
{
	const struct finding *end = report->findings + report->n_findings;

	print_colour(count_level(report, FINDING_FAULT)    ? SHOW_BAD
		     : count_level(report, FINDING_UNSEEN) ? SHOW_WARN
							   : SHOW_GOOD);
	show_line("%s", verdict_of(report));
	print_colour(SHOW_PLAIN);
	for (enum finding_level level = FINDING_FAULT; level <= FINDING_NOTE; level++)
		for (const struct finding *finding = report->findings; finding < end; finding++)
			if (finding->level == level)
				print_finding(report->arena, finding);
	if (verbose || count_level(report, FINDING_UNSEEN))
		puts("");
	for (const struct finding *finding = report->findings; verbose && finding < end; finding++)
		if (finding->level == FINDING_WELL)
			show_wrapped(arena_printf(report->arena, "well    %-11s", finding->check),
				     "", "%s", finding->fact);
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
		json_text(item, "what", finding->fact);
		json_text(item, "quote", with_quotes ? finding->quote : NULL);
		json_text(item, "effect", finding->effect);
		json_text(item, "next", finding->advice);
		json_text(item, "command", finding->command);
		json_text(item, "where", finding->command ? finding->where : NULL);
		cJSON_AddItemToArray(findings, item);
	}
	return json;
}

/* Offers to run each command that repairs this host, and returns true if any was run. It skips
 * weftctl commands, which either only show details or change the whole cluster. It also skips
 * commands supplied by the agent, which must not be able to run code as root through us. */
static bool fix_faults(const struct call *call, const struct doctor_report *report)
{
	bool any = false;

	for (size_t i = 0; i < report->n_findings; i++) {
		const struct finding *finding = &report->findings[i];

		if (finding->level != FINDING_FAULT || !finding->command || finding->where ||
		    finding->command == finding->of_agent ||
		    begins_with(finding->command, "weftctl "))
			continue;
		print_finding(call->arena, finding);
		fflush(stdout);
		if (!client_agrees(call, "Run it?"))
			continue;
		if (system(finding->command) != 0) /* weft-tidy: the user confirmed this command */
			die(call, EXIT_FAILED,
			    "that command failed, so the remaining repairs were skipped");
		any = true;
	}
	puts("");
	return any;
}

/* How long to wait after --fix before checking again. The agent takes a few seconds to notice a
 * repair, and would otherwise still report the old faults. */
enum { SETTLE_S = 15 };

static struct doctor_report examine(const struct call *call, cJSON *host, struct doctor_agent *ret)
{
	unsigned lists = WITH_PEERS | WITH_PODS | (call->bundle ? WITH_BLOCKS : 0);
	const Weft__Local__Status *status;
	struct doctor_report report;

	*ret = client_poll_status(call, lists, CLIENT_SHOW_MS);
	status = ret->status;
	report = doctor_run(ret, host, call->arena);
	if (!status || status->state != AGENT_IS_READY)
		return report;
	for (size_t i = 0; status->n_faults == 0 && i < status->n_publications; i++)
		attempts_visit(call, status, status->publications[i], &report);
	status = status->n_pods > 0
			 ? client_poll_status(call, WITH_PODS | WITH_CONTAINERS, CLIENT_SHOW_MS)
				   .status
			 : NULL;
	if (status)
		attempts_of_containers(call, status, &report);
	return report;
}

static enum exit_status run_doctor(const struct call *call)
{
	cJSON *host = call->bundle ? cJSON_CreateObject() : NULL;
	bool to_output = call->bundle && strcmp(call->bundle, "-") == 0;
	struct doctor_agent agent;
	struct doctor_report report = examine(call, host, &agent);
	size_t faults;

	if (call->fix && (call->json || call->bundle || !isatty(STDIN_FILENO)))
		die(call, EXIT_USAGE,
		    "--fix needs a terminal, and cannot be combined with -o json or --bundle");
	if (call->fix && fix_faults(call, &report)) {
		free(report.findings);
		status_wait_well(call, SETTLE_S);
		report = examine(call, NULL, &agent);
	}
	faults = count_level(&report, FINDING_FAULT);
	if (call->json && !to_output)
		json_end(call, json_of_report(&report, call->verbose, true));
	else if (!to_output)
		print_report(&report, call->verbose);
	if (call->bundle) {
		fflush(stdout);
		bundle_write(call, json_of_report(&report, true, false), host, agent.status);
		if (!to_output)
			fprintf(stderr,
				"Wrote %s. It contains no secrets, but does include the names "
				"and addresses of nodes%s.\n",
				call->bundle, call->pod_names ? " and pods" : "");
	}
	free(report.findings);
	if (!agent.status)
		return EXIT_FAILED;
	return faults ? EXIT_NOT_READY : EXIT_OK;
}

const struct verb verb_doctor = {
	.name = "doctor",
	.options = { "verbose", "bundle", "pod-names", "fix" },
	.summary = "check this machine and suggest repairs",
	.help = "Checks this machine's firewall, kernel, network, disk and container runtime, and\n"
		"includes any faults that the agent has detected. For each fault, it explains the\n"
		"effect and suggests a repair. Checks that cannot be run here are listed as\n"
		"\"unseen\". Nothing is changed unless you use --fix.\n\n"
		"It also tests names, other containers, routes and the exit, each with a few\n"
		"packets from one of this node's containers, and has another node visit the\n"
		"published ports. No connection is completed, so no server logs one.\n\n"
		"The command also works when the agent is not running. In that case it reads the\n"
		"settings from /etc/weft/weftd.conf.\n\n"
		"The exit status is 0 if no fault is found and 3 if one is. It is 1 if the agent\n"
		"does not answer or the bundle cannot be written.\n\n"
		"Options:\n"
		"  --fix          Show each repair command, and run it if you confirm.\n"
		"  --bundle FILE  Write diagnostic data for a bug report to FILE, as JSON and\n"
		"                 without secrets. FILE must not exist yet. Use \"-\" for\n"
		"                 standard output.\n"
		"  --pod-names    Include pod names in the bundle. They are hidden by default.\n"
		"  -v             Also list the checks that passed.\n",
	.run = run_doctor,
};
