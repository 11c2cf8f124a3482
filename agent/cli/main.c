/* SPDX-License-Identifier: Apache-2.0 */
/* weftctl, the command for people: reads the command line, finds the verb and runs it. Each verb
 * has a file of its name; client.c talks to the agent. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cJSON.h>

#include "base/suggest.h"
#include "base/xalloc.h"
#include "cli/complete.h"
#include "cli/options.h"
#include "cli/print.h"
#include "cli/verb.h"
#include "cli/weave.h"
#include "cni-shim/talk.h"
#include "weft/version.h"

/* In the order of --help. */
/* clang-format off */
static const struct verb *const verbs[] = {
	&verb_status,
	&verb_events,
	&verb_test,
	&verb_ping,
	&verb_peers,
	&verb_ipam,
	&verb_who,
	&verb_trace,
	&verb_doctor,
	&verb_pods,
	&verb_attach,
	&verb_detach,
	&verb_policy,
	&verb_policy_list,
	&verb_policy_load,
	&verb_policy_explain,
	&verb_leave,
	&verb_forget,
	&verb_keeper,
	&verb_keeper_move,
	&verb_keeper_take,
	&verb_range,
	&verb_secret,
	&verb_rotate_key,
	&verb_reload,
	&verb_cluster_adopt,
	&verb_migrate,
	&verb_migrate_switch,
	&verb_migrate_back,
	&verb_weave,
};
/* clang-format on */

enum { N_VERBS = sizeof(verbs) / sizeof(verbs[0]), COLUMNS = 80 };

struct command_line {
	struct call call;
	int n_words; /* what is left: the verb and its arguments */
	char **words;
};

static void list_verb(FILE *to, const char *name, const char *arg, const char *summary)
{
	int len = fprintf(to, "  %-13s %-8s", name, arg ? arg : "");

	fprintf(to, "%s %s\n", len > 24 ? "\n                        " : "", summary);
}

static void print_usage(FILE *to)
{
	const struct cli_option *option;
	char usage[OPTION_USAGE_SIZE];

	fprintf(to, "weftctl shows and controls weftd, the agent of this node.\n\n"
		    "usage: weftctl VERB [-o json] [--socket PATH]\n\n");
	for (size_t i = 0; i < N_VERBS; i++)
		if (verbs[i]->summary)
			list_verb(to, verbs[i]->name, verbs[i]->arg, verbs[i]->summary);
	list_verb(to, "help", "VERB", "explain one of these");
	fputc('\n', to);
	for (size_t i = 0; (option = options_at(i)); i++)
		if (!option->bit)
			fprintf(to, "  %-14s %s\n", options_usage(usage, option), option->help);
	fprintf(to, "\nexit status: 0 success, 1 failure, 2 wrong command line, 3 something is\n"
		    "broken, or the packet is refused (policy explain) or dropped (trace)\n");
}

/* Returns the column behind it. */
static int print_option(int column, const char *usage)
{
	if (column + (int)strlen(usage) + 3 > COLUMNS)
		column = printf("\n%14s", "") - 1;
	return column + printf(" [%s]", usage);
}

/* Those of which the verb's own text does not speak. */
static void explain_options(const struct verb *verb)
{
	const struct cli_option *option;
	char usage[OPTION_USAGE_SIZE], head[OPTION_USAGE_SIZE + 4];
	bool first = true;

	for (size_t i = 0; (option = options_at(i)); i++) {
		snprintf(head, sizeof(head), "--%s", option->name);
		if (!(verb->options & option->bit) || strstr(verb->help, head))
			continue;
		if (first)
			putchar('\n');
		first = false;
		snprintf(head, sizeof(head), "  %s  ", options_usage(usage, option));
		show_wrapped(head, "", "%s", option->help);
	}
}

static void print_help(const struct verb *verb)
{
	int column = printf("usage: weftctl %s%s%s", verb->name, verb->arg ? " " : "",
			    verb->arg ? verb->arg : "");
	const struct cli_option *option;
	char usage[OPTION_USAGE_SIZE];

	for (size_t i = 0; (option = options_at(i)); i++)
		if (option->bit ? (verb->options & option->bit) != 0 : option->value != NULL)
			column = print_option(column, options_usage(usage, option));
	printf("\n\n%s", verb->help);
	explain_options(verb);
}

static const char *verb_name(const void *table, size_t i)
{
	const struct verb *const *all = table;

	return all[i]->name;
}

/* NULL: there is none, and that has been printed. */
static const struct verb *verb_find(const char *word)
{
	size_t nearest;

	for (size_t i = 0; i < N_VERBS; i++)
		if (strcmp(verbs[i]->name, word) == 0)
			return verbs[i];
	nearest = guess_name(word, strlen(word), verbs, N_VERBS, verb_name);
	if (nearest < N_VERBS)
		fprintf(stderr, "weftctl: there is no '%.80s'; did you mean 'weftctl %s'?\n", word,
			verbs[nearest]->name);
	else
		fprintf(stderr, "weftctl: there is no '%.80s'; run 'weftctl help' for a list\n",
			word);
	return NULL;
}

static enum exit_status read_command_line(int argc, char **argv, struct command_line *ret)
{
	int first;

	*ret = (struct command_line){ .call.socket = talk_socket() };
	if (options_read(argc, argv, &ret->call, &first) != EXIT_OK)
		return EXIT_USAGE;
	ret->n_words = argc - first;
	ret->words = argv + first;
	if (ret->n_words > 0 && strcmp(ret->words[0], "help") == 0) {
		ret->call.help = true;
		ret->n_words--;
		ret->words++;
	}
	return EXIT_OK;
}

/* Do the words and options fit the verb? */
static enum exit_status check_call(const struct verb *verb, struct command_line *line)
{
	int n_args = line->n_words - 1, n_wanted = verb->arg != NULL, n_optional = 0;
	const struct cli_option *option;

	for (const char *c = verb->arg; c && *c; c++) {
		n_wanted += *c == ' ';
		n_optional += *c == '[';
	}
	for (size_t i = 0; (option = options_at(i)); i++) {
		if (!(line->call.given & ~verb->options & option->bit))
			continue;
		fprintf(stderr, "weftctl: '%s' has no --%s\n", verb->name, option->name);
		return EXIT_USAGE;
	}
	if (n_args < n_wanted - n_optional) {
		fprintf(stderr, "weftctl: '%s' needs %s; usage: weftctl %s %s\n", verb->name,
			n_args ? "more" : "an argument", verb->name, verb->arg);
		return EXIT_USAGE;
	}
	if (n_args > n_wanted) {
		fprintf(stderr, "weftctl: '%s' is one word too many for 'weftctl %s'\n",
			line->words[n_wanted + 1], verb->name);
		if (verb == &verb_policy)
			fprintf(stderr, "  next: weftctl policy load FILE, or "
					"weftctl policy explain FROM TO PORT\n");
		return EXIT_USAGE;
	}
	line->call.arg = verb->arg ? line->words[1] : NULL;
	line->call.args = line->words + 1;
	return EXIT_OK;
}

/* A verb of two words counts as one. */
static const struct verb *read_verb(struct command_line *line)
{
	char both[32] = "";

	if (weave_advise(line->words))
		return NULL;
	if (line->n_words > 1)
		snprintf(both, sizeof(both), "%.15s %.15s", line->words[0], line->words[1]);
	for (size_t i = 0; i < N_VERBS; i++) {
		if (strcmp(verbs[i]->name, both) != 0)
			continue;
		line->n_words--;
		line->words++;
		return verbs[i];
	}
	return verb_find(line->words[0]);
}

static enum exit_status run_command_line(struct command_line *line)
{
	const struct verb *verb;
	enum exit_status status;

	if (line->call.version) {
		printf("weftctl %s\n", weft_version_text);
		return EXIT_OK;
	}
	if (line->n_words == 0) {
		print_usage(line->call.help ? stdout : stderr);
		return line->call.help ? EXIT_OK : EXIT_USAGE;
	}
	verb = read_verb(line);
	if (!verb)
		return EXIT_USAGE;
	if (line->call.help) {
		print_help(verb);
		return EXIT_OK;
	}
	status = check_call(verb, line);
	return status == EXIT_OK ? verb->run(&line->call) : status;
}

int main(int argc, char **argv)
{
	struct command_line line;
	enum exit_status status;

	cJSON_InitHooks(&(cJSON_Hooks){ .malloc_fn = xmalloc, .free_fn = free });
	if (argc > 1 && strcmp(argv[1], "--complete") == 0) {
		complete_print(verbs, N_VERBS, argv + 2, (size_t)argc - 2);
		return EXIT_OK;
	}
	/* Before the options are read: they would be Weave's. */
	if (argc > 1 && weave_advise(argv + 1))
		return EXIT_USAGE;
	status = read_command_line(argc, argv, &line);
	if (status == EXIT_OK)
		status = run_command_line(&line);
	if (fflush(stdout) != 0 || ferror(stdout)) {
		perror("weftctl: cannot write the answer");
		return EXIT_FAILED;
	}
	return (int)status;
}
