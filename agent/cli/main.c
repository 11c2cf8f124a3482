/* SPDX-License-Identifier: Apache-2.0 */
/* weftctl, the command for people: reads the command line, finds the verb and runs it. Each verb
 * has a file of its name; client.c talks to the agent. */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cJSON.h>

#include "base/guess.h"
#include "base/xalloc.h"
#include "cli/verb.h"
#include "cni-shim/talk.h"
#include "weft/paths.h"
#include "weft/version.h"

static const struct verb *const verbs[] = {
	&verb_status,      &verb_peers,          &verb_ipam,   &verb_who,    &verb_trace,
	&verb_pods,        &verb_attach,         &verb_detach, &verb_policy, &verb_policy_list,
	&verb_policy_load, &verb_policy_explain, &verb_leave,  &verb_forget, &verb_keeper,
	&verb_keeper_move, &verb_keeper_take,    &verb_range,  &verb_secret, &verb_cluster_adopt,
};

enum {
	N_VERBS = sizeof(verbs) / sizeof(verbs[0]),
	OPTION_SOCKET = 256,
	OPTION_ID,
	OPTION_WITHOUT,
	OPTION_IP,
	OPTION_IFNAME,
	OPTION_YES,
	OPTION_STOLEN,
	OPTION_NAMESPACE,
	OPTION_LABEL,
	OPTION_PORT,
	OPTION_SEND,
};

static const struct option options[] = {
	{ "socket", required_argument, NULL, OPTION_SOCKET },
	{ "without", required_argument, NULL, OPTION_WITHOUT },
	{ "id", required_argument, NULL, OPTION_ID },
	{ "ip", required_argument, NULL, OPTION_IP },
	{ "ifname", required_argument, NULL, OPTION_IFNAME },
	{ "namespace", required_argument, NULL, OPTION_NAMESPACE },
	{ "label", required_argument, NULL, OPTION_LABEL },
	{ "port", required_argument, NULL, OPTION_PORT },
	{ "yes", no_argument, NULL, OPTION_YES },
	{ "stolen", no_argument, NULL, OPTION_STOLEN },
	{ "send", no_argument, NULL, OPTION_SEND },
	{ "output", required_argument, NULL, 'o' },
	{ "help", no_argument, NULL, 'h' },
	{ "version", no_argument, NULL, 'V' },
	{ 0 },
};

enum { N_OPTIONS = sizeof(options) / sizeof(options[0]) - 1 };

/* Those that only some verbs have. */
static const struct {
	int option;
	enum verb_option bit;
	const char *usage;
} verb_options[] = {
	{ OPTION_WITHOUT, VERB_WITHOUT, "--without NODE" },
	{ OPTION_ID, VERB_ID, "--id ID" },
	{ OPTION_IP, VERB_IP, "--ip ADDR" },
	{ OPTION_IFNAME, VERB_IFNAME, "--ifname NAME" },
	{ OPTION_NAMESPACE, VERB_NAMESPACE, "--namespace NS" },
	{ OPTION_LABEL, VERB_LABEL, "--label KEY=VALUE" },
	{ OPTION_PORT, VERB_PORT, "--port NAME=PORT" },
	{ OPTION_STOLEN, VERB_STOLEN, "--stolen" },
	{ OPTION_SEND, VERB_SEND, "--send" },
	{ OPTION_YES, VERB_YES, "--yes" },
};

enum { N_VERB_OPTIONS = sizeof(verb_options) / sizeof(verb_options[0]), COLUMNS = 80 };

struct command_line {
	struct call call;
	unsigned given; /* enum verb_option, or-ed */
	bool help, version;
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
	fprintf(to, "weftctl shows and controls weftd, the agent of this node.\n\n"
		    "usage: weftctl VERB [-o json] [--socket PATH]\n\n");
	for (size_t i = 0; i < N_VERBS; i++)
		if (verbs[i]->summary)
			list_verb(to, verbs[i]->name, verbs[i]->arg, verbs[i]->summary);
	list_verb(to, "help", "VERB", "explain one of these");
	fprintf(to,
		"\n  -o json        print JSON, for programs; its keys are stable\n"
		"  --socket PATH  the agent's socket (%s, or $%s)\n"
		"  --version      print the version\n\n"
		"exit status: 0 success, 1 failure, 2 wrong command line, 3 the node is not\n"
		"ready (status), or the packet is refused (policy explain) or dropped (trace)\n",
		WEFT_SOCKET_PATH, WEFT_SOCKET_ENV);
}

/* Returns the column behind it. */
static int print_option(int column, const char *usage)
{
	if (column + (int)strlen(usage) + 3 > COLUMNS)
		column = printf("\n%14s", "") - 1;
	return column + printf(" [%s]", usage);
}

static void print_help(const struct verb *verb)
{
	int column = printf("usage: weftctl %s%s%s", verb->name, verb->arg ? " " : "",
			    verb->arg ? verb->arg : "");

	for (size_t i = 0; i < N_VERB_OPTIONS; i++)
		if (verb->options & verb_options[i].bit)
			column = print_option(column, verb_options[i].usage);
	print_option(print_option(column, "-o json"), "--socket PATH");
	printf("\n\n%s", verb->help);
}

static const char *verb_name(const void *table, size_t i)
{
	const struct verb *const *all = table;

	return all[i]->name;
}

/* Commands of Weave Net that its users will try, and what replaces them. */
static const struct {
	const char *word, *here;
} weave_words[] = {
	{ "version", "'weftctl --version'" },
	{ "ps", "'weftctl pods'" },
	{ "report", "'weftctl status -o json'" },
	{ "reset", "'weftd --reset', while no agent runs" },
	{ "connect", "'weftd --peer ADDR', when the agent is started" },
	{ "expose", "nothing, as each node has an address in the range ('weftctl status')" },
	{ "rmpeer", "'weftctl leave' on the node, or 'weftctl forget NODE'" },
};

/* NULL: there is none, and that has been printed. */
static const struct verb *verb_find(const char *word)
{
	size_t nearest;

	for (size_t i = 0; i < N_VERBS; i++)
		if (strcmp(verbs[i]->name, word) == 0)
			return verbs[i];
	for (size_t i = 0; i < sizeof(weave_words) / sizeof(weave_words[0]); i++) {
		if (strcmp(weave_words[i].word, word) != 0)
			continue;
		fprintf(stderr, "weftctl: instead of Weave's '%s': %s\n", word,
			weave_words[i].here);
		return NULL;
	}
	nearest = guess_name(word, strlen(word), verbs, N_VERBS, verb_name);
	if (nearest < N_VERBS)
		fprintf(stderr, "weftctl: there is no '%.80s'; did you mean 'weftctl %s'?\n", word,
			verbs[nearest]->name);
	else
		fprintf(stderr, "weftctl: there is no '%.80s'; run 'weftctl help' for a list\n",
			word);
	return NULL;
}

static enum exit_status read_output(const char *form, bool *ret_json)
{
	*ret_json = strcmp(form, "json") == 0;
	if (*ret_json || strcmp(form, "text") == 0)
		return EXIT_OK;
	fprintf(stderr, "weftctl: -o %s: expected json or text\n", form);
	return EXIT_USAGE;
}

static const char *option_name(const void *table, size_t i)
{
	const struct option *all = table;

	return all[i].name;
}

static void say_unknown(const char *name)
{
	size_t len = strcspn(name, "=");
	size_t nearest = guess_name(name, len, options, N_OPTIONS, option_name);

	if (nearest < N_OPTIONS)
		fprintf(stderr, "weftctl: there is no --%.*s; did you mean --%s?\n", (int)len, name,
			options[nearest].name);
	else
		fprintf(stderr, "weftctl: there is no --%.*s; run 'weftctl help' for a list\n",
			(int)len, name);
}

/* For the option `word`, which getopt_long rejected. `known` is the letter of a short option, or
 * the number in the table of a long one. */
static enum exit_status refuse_option(const char *word, int known, bool lacks_value)
{
	bool is_long = strncmp(word, "--", 2) == 0;

	if (lacks_value)
		fprintf(stderr, "weftctl: %s: expected a value after it\n", is_long ? word : "-o");
	else if (is_long && known != 0)
		fprintf(stderr, "weftctl: --%.*s takes no value\n", (int)strcspn(word + 2, "="),
			word + 2);
	else if (is_long)
		say_unknown(word + 2);
	else
		fprintf(stderr, "weftctl: there is no -%c; run 'weftctl help' for a list\n", known);
	return EXIT_USAGE;
}

static enum exit_status read_text(const char *name, const char **ret)
{
	*ret = optarg;
	if (*optarg)
		return EXIT_OK;
	fprintf(stderr, "weftctl: --%s: expected a value that is not empty\n", name);
	return EXIT_USAGE;
}

static enum exit_status read_value(const char *name, const char *noun, struct values *values)
{
	if (values->n < sizeof(values->items) / sizeof(values->items[0]))
		return read_text(name, &values->items[values->n++]);
	fprintf(stderr, "weftctl: --%s: at most %zu %s\n", name, values->n, noun);
	return EXIT_USAGE;
}

static enum exit_status read_option(int option, const char *word, struct command_line *line)
{
	for (size_t i = 0; i < N_VERB_OPTIONS; i++)
		if (verb_options[i].option == option)
			line->given |= verb_options[i].bit;
	switch (option) {
	case OPTION_SOCKET:
		line->call.socket = optarg;
		return EXIT_OK;
	case OPTION_WITHOUT:
		return read_value("without", "nodes", &line->call.without);
	case OPTION_LABEL:
		return read_value("label", "labels", &line->call.labels);
	case OPTION_PORT:
		return read_value("port", "ports", &line->call.ports);
	case OPTION_NAMESPACE:
		return read_text("namespace", &line->call.ns);
	case OPTION_ID:
		return read_text("id", &line->call.id);
	case OPTION_IP:
		return read_text("ip", &line->call.ip);
	case OPTION_IFNAME:
		return read_text("ifname", &line->call.ifname);
	case OPTION_YES:
		line->call.yes = true;
		return EXIT_OK;
	case OPTION_STOLEN:
		line->call.stolen = true;
		return EXIT_OK;
	case OPTION_SEND:
		line->call.send = true;
		return EXIT_OK;
	case 'o':
		return read_output(optarg, &line->call.json);
	case 'h':
		line->help = true;
		return EXIT_OK;
	case 'V':
		line->version = true;
		return EXIT_OK;
	default: /* '?' or ':', which are getopt_long's, not an enum's */
		return refuse_option(word, optopt, option == ':');
	}
}

static enum exit_status read_command_line(int argc, char **argv, struct command_line *ret)
{
	int option;

	*ret = (struct command_line){ .call.socket = talk_socket() };
	opterr = 0; /* getopt's own messages say less, and begin with our path */
	while ((option = getopt_long(argc, argv, ":o:hV", options, NULL)) != -1) {
		enum exit_status status = read_option(option, argv[optind - 1], ret);

		if (status != EXIT_OK)
			return status;
	}
	ret->n_words = argc - optind;
	ret->words = argv + optind;
	if (ret->n_words > 0 && strcmp(ret->words[0], "help") == 0) {
		ret->help = true;
		ret->n_words--;
		ret->words++;
	}
	return EXIT_OK;
}

/* Do the words and options fit the verb? */
static enum exit_status check_call(const struct verb *verb, struct command_line *line)
{
	int n_args = line->n_words - 1, n_wanted = verb->arg != NULL, n_optional = 0;

	for (const char *c = verb->arg; c && *c; c++) {
		n_wanted += *c == ' ';
		n_optional += *c == '[';
	}
	for (size_t i = 0; i < N_VERB_OPTIONS; i++) {
		const char *usage = verb_options[i].usage;

		if (!(line->given & ~verb->options & verb_options[i].bit))
			continue;
		fprintf(stderr, "weftctl: '%s' has no %.*s\n", verb->name, (int)strcspn(usage, " "),
			usage);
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

	if (line->version) {
		puts("weftctl " WEFT_VERSION);
		return EXIT_OK;
	}
	if (line->n_words == 0) {
		print_usage(line->help ? stdout : stderr);
		return line->help ? EXIT_OK : EXIT_USAGE;
	}
	verb = read_verb(line);
	if (!verb)
		return EXIT_USAGE;
	if (line->help) {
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
	status = read_command_line(argc, argv, &line);
	if (status == EXIT_OK)
		status = run_command_line(&line);
	if (fflush(stdout) != 0 || ferror(stdout)) {
		perror("weftctl: cannot write the answer");
		return EXIT_FAILED;
	}
	return (int)status;
}
