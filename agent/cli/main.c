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
	&verb_status,      &verb_peers,       &verb_ipam,  &verb_who,    &verb_pods,
	&verb_attach,      &verb_detach,      &verb_leave, &verb_forget, &verb_keeper,
	&verb_keeper_move, &verb_keeper_take, &verb_range, &verb_secret, &verb_cluster_adopt,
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
};

static const struct option options[] = {
	{ "socket", required_argument, NULL, OPTION_SOCKET },
	{ "without", required_argument, NULL, OPTION_WITHOUT },
	{ "id", required_argument, NULL, OPTION_ID },
	{ "ip", required_argument, NULL, OPTION_IP },
	{ "ifname", required_argument, NULL, OPTION_IFNAME },
	{ "yes", no_argument, NULL, OPTION_YES },
	{ "stolen", no_argument, NULL, OPTION_STOLEN },
	{ "output", required_argument, NULL, 'o' },
	{ "help", no_argument, NULL, 'h' },
	{ "version", no_argument, NULL, 'V' },
	{ 0 },
};

enum { N_OPTIONS = sizeof(options) / sizeof(options[0]) - 1 };

struct command_line {
	struct call call;
	bool help, version;
	int n_words; /* what is left: the verb and its argument */
	char **words;
};

static void print_usage(FILE *to)
{
	fprintf(to, "weftctl shows and controls weftd, the agent of this node.\n\n"
		    "usage: weftctl VERB [-o json] [--socket PATH]\n\n");
	for (size_t i = 0; i < N_VERBS; i++)
		fprintf(to, "  %-13s %-8s %s\n", verbs[i]->name, verbs[i]->arg ? verbs[i]->arg : "",
			verbs[i]->summary);
	fprintf(to, "  %-13s %-8s %s\n", "help", "VERB", "explain one of these");
	fprintf(to,
		"\n  -o json        print JSON, for programs; its keys are stable\n"
		"  --socket PATH  the agent's socket (%s, or $%s)\n"
		"  --version      print the version\n\n"
		"exit status: 0 success, 1 failure, 2 wrong command line, 3 the node is not\n"
		"ready (status)\n",
		WEFT_SOCKET_PATH, WEFT_SOCKET_ENV);
}

static void print_help(const struct verb *verb)
{
	printf("usage: weftctl %s%s%s%s%s%s%s%s%s [-o json] [--socket PATH]\n\n%s", verb->name,
	       verb->arg ? " " : "", verb->arg ? verb->arg : "",
	       verb->options & VERB_WITHOUT ? " [--without NODE]" : "",
	       verb->options & VERB_ID ? " [--id ID]" : "",
	       verb->options & VERB_IP ? " [--ip ADDR]" : "",
	       verb->options & VERB_IFNAME ? " [--ifname NAME]" : "",
	       verb->options & VERB_STOLEN ? " [--stolen]" : "",
	       verb->options & VERB_YES ? " [--yes]" : "", verb->help);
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

static enum exit_status read_without(struct call *call)
{
	if (call->n_without < sizeof(call->without) / sizeof(call->without[0]))
		return read_text("without", &call->without[call->n_without++]);
	fprintf(stderr, "weftctl: --without: at most %zu nodes\n", call->n_without);
	return EXIT_USAGE;
}

static enum exit_status read_option(int option, const char *word, struct command_line *line)
{
	switch (option) {
	case OPTION_SOCKET:
		line->call.socket = optarg;
		return EXIT_OK;
	case OPTION_WITHOUT:
		return read_without(&line->call);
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
	int n_args = line->n_words - 1;

	if (line->call.n_without && !(verb->options & VERB_WITHOUT)) {
		fprintf(stderr, "weftctl: '%s' has no --without\n", verb->name);
		return EXIT_USAGE;
	}
	if (line->call.id && !(verb->options & VERB_ID)) {
		fprintf(stderr, "weftctl: '%s' has no --id\n", verb->name);
		return EXIT_USAGE;
	}
	if (line->call.ip && !(verb->options & VERB_IP)) {
		fprintf(stderr, "weftctl: '%s' has no --ip\n", verb->name);
		return EXIT_USAGE;
	}
	if (line->call.ifname && !(verb->options & VERB_IFNAME)) {
		fprintf(stderr, "weftctl: '%s' has no --ifname\n", verb->name);
		return EXIT_USAGE;
	}
	if (line->call.yes && !(verb->options & VERB_YES)) {
		fprintf(stderr, "weftctl: '%s' has no --yes\n", verb->name);
		return EXIT_USAGE;
	}
	if (line->call.stolen && !(verb->options & VERB_STOLEN)) {
		fprintf(stderr, "weftctl: '%s' has no --stolen\n", verb->name);
		return EXIT_USAGE;
	}
	if (verb->arg && n_args == 0) {
		fprintf(stderr, "weftctl: '%s' needs an argument; usage: weftctl %s %s\n",
			verb->name, verb->name, verb->arg);
		return EXIT_USAGE;
	}
	if (n_args > (verb->arg ? 1 : 0)) {
		fprintf(stderr, "weftctl: '%s' is one word too many for 'weftctl %s'\n",
			line->words[verb->arg ? 2 : 1], verb->name);
		return EXIT_USAGE;
	}
	line->call.arg = verb->arg ? line->words[1] : NULL;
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
