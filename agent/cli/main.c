/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the command line, finds the verb and runs it. Also prints help and completions. */
#include <cJSON.h>
#include <dirent.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/talk.h"
#include "weft/paths.h"
#include "weft/version.h"

/* ---- options */

/* The options of weftctl, in one table. Parsing, --help, the man page and completion all read it.
 * A new option takes a row there, and a bit and a field in cli.h. */

/* What follows the option, and the type of its field in struct call. */
enum option_kind {
	OPTION_FLAG,    /* nothing; bool */
	OPTION_TEXT,    /* const char *, never empty */
	OPTION_TEXTS,   /* struct values: the option may be repeated */
	OPTION_SECONDS, /* "90", "90s", "5m", "2h", "1d"; unsigned */
	OPTION_FORM,    /* "json" or "text"; bool, true for JSON */
};

struct cli_option {
	const char *name;
	char letter;       /* 0: it has no short form */
	const char *value; /* its word in --help; NULL: it takes none */
	unsigned bit;      /* enum verb_option; 0: every verb has it */
	enum option_kind kind;
	size_t field; /* offset in struct call */
	const char *help;
};

enum { OPTION_USAGE_SIZE = 40 };

#define STORED(kind, field) OPTION_##kind, offsetof(struct call, field)

static const struct cli_option options[] = {
	{ "all", 0, NULL, VERB_ALL, STORED(FLAG, all), "ask all nodes, not only this one" },
	{ "wait", 0, "SECONDS", VERB_WAIT, STORED(SECONDS, wait_s),
	  "wait this long for all to be well, also for an agent to start" },
	{ "since", 0, "TIME", VERB_SINCE, STORED(SECONDS, since_s),
	  "only what is younger: 10m, 2h, 03:00 or 2026-01-31T03:00:00Z" },
	{ "pods", 0, NULL, VERB_PODS, STORED(FLAG, pods), "also test from pod to pod" },
	{ "bundle", 0, "FILE", VERB_BUNDLE, STORED(TEXT, bundle),
	  "write what a bug report needs to FILE, without secrets" },
	{ "pod-names", 0, NULL, VERB_POD_NAMES, STORED(FLAG, pod_names),
	  "keep the names of pods in the bundle" },
	{ "verbose", 'v', NULL, VERB_VERBOSE, STORED(FLAG, verbose), "also show what is well" },
	{ "without", 0, "NODE", VERB_WITHOUT, STORED(TEXTS, without),
	  "do not wait for this node; may be repeated" },
	{ "id", 0, "ID", VERB_ID, STORED(TEXT, id), "the pod's id" },
	{ "ip", 0, "ADDR", VERB_IP, STORED(TEXT, ip), "the pod gets this address" },
	{ "ifname", 0, "NAME", VERB_IFNAME, STORED(TEXT, ifname), "the interface in the pod" },
	{ "namespace", 0, "NS", VERB_NAMESPACE, STORED(TEXT, ns),
	  "the pod's namespace, for policies" },
	{ "label", 0, "KEY=VALUE", VERB_LABEL, STORED(TEXTS, labels),
	  "a label of the pod, for policies; may be repeated" },
	{ "port", 0, "NAME=PORT", VERB_PORT, STORED(TEXTS, ports),
	  "a named port of the pod, for policies; may be repeated" },
	{ "stolen", 0, NULL, VERB_STOLEN, STORED(FLAG, stolen),
	  "the node's key is in the wrong hands" },
	{ "send", 0, NULL, VERB_SEND, STORED(FLAG, send),
	  "send a packet instead of waiting for one" },
	{ "force", 0, NULL, VERB_FORCE, STORED(FLAG, force), "do not wait for all peers" },
	{ "watch", 0, NULL, VERB_WATCH, STORED(FLAG, watch),
	  "remove nothing; wait, and fail when Weave Net is back" },
	{ "host-root", 0, "DIR", VERB_HOST_ROOT, STORED(TEXT, host_root),
	  "in a container: the host's / is mounted there" },
	{ "yes", 0, NULL, VERB_YES, STORED(FLAG, yes), "do not ask for confirmation" },
	{ "output", 'o', "json", 0, STORED(FORM, json),
	  "print JSON, for programs; its keys are stable" },
	{ "socket", 0, "PATH", 0, STORED(TEXT, socket),
	  "the agent's socket (" WEFT_SOCKET_PATH ", or $" WEFT_SOCKET_ENV ")" },
	{ "help", 'h', NULL, 0, STORED(FLAG, help), "explain a verb, or list all" },
	{ "version", 'V', NULL, 0, STORED(FLAG, version), "print the version" },
};

enum {
	N_OPTIONS = sizeof(options) / sizeof(options[0]),
	FIRST_CODE = 256, /* getopt_long's code for options[0]; letters are below */
	SECONDS_MAX = 365 * 86400,
};

/* "--wait SECONDS", "-o json". Returns text. */
static const char *options_usage(char text[static OPTION_USAGE_SIZE],
				 const struct cli_option *option)
{
	const char *blank = option->value ? " " : "", *value = option->value ? option->value : "";

	if (option->letter && (option->bit || option->value))
		snprintf(text, OPTION_USAGE_SIZE, "-%c%s%s", option->letter, blank, value);
	else
		snprintf(text, OPTION_USAGE_SIZE, "--%s%s%s", option->name, blank, value);
	return text;
}

static const char *option_name(const void *table, size_t i)
{
	const struct cli_option *all = table;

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

/* For the option `word`, which getopt_long rejected. `known` is its letter or code; 0: none. */
static enum exit_status refuse_option(const char *word, int known, bool lacks_value)
{
	bool is_long = strncmp(word, "--", 2) == 0;

	if (lacks_value && is_long)
		fprintf(stderr, "weftctl: %s: expected a value after it\n", word);
	else if (lacks_value)
		fprintf(stderr, "weftctl: -%c: expected a value after it\n", known);
	else if (is_long && known != 0)
		fprintf(stderr, "weftctl: --%.*s takes no value\n", (int)strcspn(word + 2, "="),
			word + 2);
	else if (is_long)
		say_unknown(word + 2);
	else
		fprintf(stderr, "weftctl: there is no -%c; run 'weftctl help' for a list\n", known);
	return EXIT_USAGE;
}

static enum exit_status read_form(const char *text, bool *ret_json)
{
	*ret_json = strcmp(text, "json") == 0;
	if (*ret_json || strcmp(text, "text") == 0)
		return EXIT_OK;
	fprintf(stderr, "weftctl: -o %s: expected json or text\n", text);
	return EXIT_USAGE;
}

static enum exit_status read_text(const char *name, const char *text, const char **ret)
{
	*ret = text;
	if (*text)
		return EXIT_OK;
	fprintf(stderr, "weftctl: --%s: expected a value that is not empty\n", name);
	return EXIT_USAGE;
}

static enum exit_status read_texts(const char *name, const char *text, struct values *values)
{
	if (values->n < sizeof(values->items) / sizeof(values->items[0]))
		return read_text(name, text, &values->items[values->n++]);
	fprintf(stderr, "weftctl: --%s: at most %zu times\n", name, values->n);
	return EXIT_USAGE;
}

static enum exit_status read_seconds(const char *name, const char *text, unsigned *ret)
{
	static const struct {
		const char *suffix;
		unsigned seconds;
	} units[] = { { "", 1 }, { "s", 1 }, { "m", 60 }, { "h", 3600 }, { "d", 86400 } };
	size_t digits = strspn(text, "0123456789");
	unsigned long count = strtoul(text, NULL, 10);

	for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
		if (digits == 0 || strcmp(text + digits, units[i].suffix) != 0 ||
		    count > SECONDS_MAX / units[i].seconds)
			continue;
		*ret = (unsigned)count * units[i].seconds;
		return EXIT_OK;
	}
	fprintf(stderr, "weftctl: --%s %.40s: expected a time like 90, 90s, 5m, 2h or 1d\n", name,
		text);
	return EXIT_USAGE;
}

/* "03:00", "03:00:15" or RFC 3339; local time unless it names a zone. -1: none of these. */
static time_t parse_moment(const char *text, time_t now)
{
	struct tm tm;
	const char *rest = localtime_r(&now, &tm) ? text : "";
	bool dated = strlen(rest) > 10 && rest[4] == '-';
	long offset_s;

	tm.tm_sec = 0;
	if (dated &&
	    (!(rest = strptime(rest, "%Y-%m-%d", &tm)) || !*rest || !strchr("Tt ", *rest++)))
		return -1;
	rest = strptime(rest, "%H:%M", &tm);
	if (rest && *rest == ':')
		rest = strptime(rest, ":%S", &tm);
	if (!rest)
		return -1;
	if (*rest == '.')
		rest += 1 + strspn(rest + 1, "0123456789");
	if (*rest) {
		rest = dated ? strptime(rest, "%z", &tm) : NULL;
		offset_s = tm.tm_gmtoff;
		return rest && !*rest ? timegm(&tm) - offset_s : -1;
	}
	tm.tm_isdst = -1;
	if (!dated && mktime(&tm) > now) {
		tm.tm_mday--;
		tm.tm_isdst = -1;
	}
	return mktime(&tm);
}

/* As an age, rounded up. */
static enum exit_status read_moment(const char *name, const char *text, unsigned *ret)
{
	time_t now = time(NULL), at = parse_moment(text, now);

	if (at >= 0 && at <= now) {
		*ret = (unsigned)(now - at) + 1;
		return EXIT_OK;
	}
	fprintf(stderr,
		"weftctl: --%s %.40s: expected a time in the past, like 10m, 03:00 or "
		"2026-01-31T03:00:00Z\n",
		name, text);
	return EXIT_USAGE;
}

static enum exit_status read_option(const struct cli_option *option, const char *text,
				    struct call *call)
{
	void *field = (char *)call + option->field;

	call->given |= option->bit;
	switch (option->kind) {
	case OPTION_FLAG:
		*(bool *)field = true;
		return EXIT_OK;
	case OPTION_TEXT:
		return read_text(option->name, text, field);
	case OPTION_TEXTS:
		return read_texts(option->name, text, field);
	case OPTION_SECONDS:
		if (option->bit == VERB_SINCE && strchr(text, ':'))
			return read_moment(option->name, text, field);
		return read_seconds(option->name, text, field);
	case OPTION_FORM:
		return read_form(text, field);
	}
	abort();
}

static int option_code(size_t i)
{
	return options[i].letter ? options[i].letter : FIRST_CODE + (int)i;
}

/* Stores the options in `call`, and moves all other words to the end of argv, from *ret_first on.
 * An error has been printed. */
static enum exit_status options_read(int argc, char **argv, struct call *call, int *ret_first)
{
	struct option longs[N_OPTIONS + 1] = { 0 };
	char shorts[2 * N_OPTIONS + 2] = ":", *end = shorts + 1;
	enum exit_status status = EXIT_OK;
	int code;

	for (size_t i = 0; i < N_OPTIONS; i++) {
		longs[i] = (struct option){ .name = options[i].name,
					    .has_arg = options[i].value != NULL,
					    .val = option_code(i) };
		if (options[i].letter)
			*end++ = options[i].letter;
		if (options[i].letter && options[i].value)
			*end++ = ':';
	}
	opterr = 0; /* getopt's own messages say less, and begin with our path */
	while (status == EXIT_OK && (code = getopt_long(argc, argv, shorts, longs, NULL)) != -1) {
		size_t i = 0;

		while (i < N_OPTIONS && option_code(i) != code)
			i++;
		status = i < N_OPTIONS ? read_option(&options[i], optarg, call)
				       : refuse_option(argv[optind - 1], optopt, code == ':');
	}
	*ret_first = optind;
	return status;
}

/* ---- completion */

/* `weftctl --complete WORD...`, for the scripts in deploy/completion. The words are those of a
 * command line after "weftctl"; the last one is being typed, and may be empty. Each line of the
 * answer is a word that could stand there, perhaps with a tab and a description. The line ":files"
 * leaves the rest to the shell. No error is ever printed. */

enum { ASK_MS = 2000, WORD_SIZE = 64 };

/* What the finished words say. */
struct line {
	const struct verb *const *verbs;
	size_t n_verbs;
	const char *typed; /* the beginning of the last word */
	const char *socket;
	const struct cli_option *pending; /* the last word is its value */
	bool help;
	size_t n_plain;       /* words that are neither options nor their values */
	const char *plain[2]; /* the first of them */
};

/* Peers and pods choose their names, and bash inserts a word without quotes. */
static void offer(const struct line *line, const char *word, const char *description)
{
	if (*word && word[strspn(word, TEXT_ALNUM "._/-")] == '\0' &&
	    (word[0] == '-') == (line->typed[0] == '-') &&
	    strncmp(word, line->typed, strlen(line->typed)) == 0)
		printf("%s%s%s\n", word, description ? "\t" : "", description ? description : "");
}

/* NULL: the word is no option that takes the next word. */
static const struct cli_option *option_with_value(const char *word)
{
	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++)
		if (word[1] == '-' ? strcmp(word + 2, option->name) == 0
				   : word[1] && word[1] == option->letter && !word[2])
			return option->value ? option : NULL;
	return NULL;
}

static void read_word(struct line *line, const char *word)
{
	if (line->pending) {
		if (strcmp(line->pending->name, "socket") == 0)
			line->socket = word;
		line->pending = NULL;
	} else if (strncmp(word, "--socket=", strlen("--socket=")) == 0) {
		line->socket = word + strlen("--socket=");
	} else if (word[0] == '-') {
		line->pending = option_with_value(word);
	} else if (line->n_plain == 0 && !line->help && strcmp(word, "help") == 0) {
		line->help = true;
	} else if (line->n_plain++ < 2) {
		line->plain[line->n_plain - 1] = word;
	}
}

/* NULL: the name does not begin with this word. Else the rest: its second word, or "". */
static const char *name_after(const char *name, const char *first)
{
	size_t len = strcspn(name, " ");

	if (strlen(first) != len || strncmp(name, first, len) != 0)
		return NULL;
	return name + len + (name[len] == ' ');
}

/* NULL: there is none yet. A verb of two words beats one of the first word alone. */
static const struct verb *find_verb(const struct line *line)
{
	const struct verb *found = NULL;

	for (size_t i = 0; i < line->n_verbs && line->n_plain > 0; i++) {
		const char *second = name_after(line->verbs[i]->name, line->plain[0]);

		if (second && !*second)
			found = line->verbs[i];
		else if (second && line->n_plain > 1 && strcmp(second, line->plain[1]) == 0)
			return line->verbs[i];
	}
	return found;
}

/* Verbs with the same first word are neighbours in the table. */
static void offer_verbs(const struct line *line)
{
	char first[WORD_SIZE] = "";

	for (size_t i = 0; i < line->n_verbs; i++) {
		const struct verb *verb = line->verbs[i];
		const char *second = line->n_plain ? name_after(verb->name, line->plain[0]) : NULL;

		if (second)
			offer(line, second, verb->summary);
		if (line->n_plain || name_after(verb->name, first))
			continue;
		snprintf(first, sizeof(first), "%.*s", (int)strcspn(verb->name, " "), verb->name);
		offer(line, first, verb->summary);
	}
	if (!line->n_plain && !line->help)
		offer(line, "help", "explain a verb");
}

static void offer_options(const struct line *line, const struct verb *verb)
{
	char word[WORD_SIZE];

	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++) {
		snprintf(word, sizeof(word), "--%s", option->name);
		if (!option->bit || (verb && verb->options & option->bit))
			offer(line, word, option->help);
	}
}

/* The agent lists the nodes of the cluster, and the pods of its own node. */
static void offer_names(const struct line *line, bool nodes, bool pods)
{
	unsigned lists = (nodes ? WITH_PEERS : 0) | (pods ? WITH_PODS : 0);
	struct doctor_agent agent;
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer =
		client_try_status(&(struct call){ .socket = line->socket }, lists, ASK_MS, &agent);

	for (size_t i = 0; answer && nodes && i < answer->status->n_peers; i++)
		if (answer->status->peers[i]->state != LIVENESS_LEFT)
			offer(line, answer->status->peers[i]->name, NULL);
	for (size_t i = 0; answer && pods && i < answer->status->n_pods; i++)
		offer(line, answer->status->pods[i]->pod, NULL);
}

static void offer_namespaces(const struct line *line)
{
	DIR *directory = opendir("/run/netns");
	const struct dirent *entry;

	if (!directory)
		return;
	while ((entry = readdir(directory)))
		if (entry->d_name[0] != '.')
			offer(line, entry->d_name, NULL);
	closedir(directory);
}

/* `usage` is the word that --help shows in this place. */
static void offer_values(const struct line *line, const char *usage)
{
	bool end = strstr(usage, "FROM") || strcmp(usage, "TO") == 0;
	bool nodes = end || strstr(usage, "NODE"), pods = end || strstr(usage, "POD");

	if (nodes || pods) {
		offer_names(line, nodes, pods);
	} else if (strstr(usage, "FILE") || strstr(usage, "PATH") ||
		   (strstr(usage, "NETNS") && line->typed[0] == '/')) {
		puts(":files");
	} else if (strstr(usage, "NETNS")) {
		offer_namespaces(line);
	} else if (strcmp(usage, "json") == 0) {
		offer(line, "json", NULL);
		offer(line, "text", NULL);
	}
}

static void offer_argument(const struct line *line, const struct verb *verb)
{
	size_t place = line->n_plain - (strchr(verb->name, ' ') ? 2 : 1);
	const char *at = verb->arg;
	char usage[WORD_SIZE];

	for (; at && place > 0; place--)
		at = strchr(at + 1, ' ');
	if (!at)
		return;
	at += *at == ' ';
	snprintf(usage, sizeof(usage), "%.*s", (int)strcspn(at, " "), at);
	offer_values(line, usage);
}

static void complete_print(const struct verb *const *verbs, size_t n_verbs, char *const *words,
			   size_t n_words)
{
	struct line line = { verbs, n_verbs, n_words ? words[n_words - 1] : "", talk_socket() };
	const struct verb *verb;

	for (size_t i = 0; i + 1 < n_words; i++)
		read_word(&line, words[i]);
	verb = find_verb(&line);
	if (line.pending) {
		offer_values(&line, line.pending->value);
	} else if (line.typed[0] == '-') {
		offer_options(&line, verb);
	} else {
		if (line.n_plain < 2)
			offer_verbs(&line);
		if (verb && !line.help)
			offer_argument(&line, verb);
	}
}

/* ---- verbs */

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
	&verb_leader,
	&verb_leader_move,
	&verb_leader_take,
	&verb_range,
	&verb_secret,
	&verb_rotate_key,
	&verb_reload,
	&verb_cluster_adopt,
	&verb_migrate,
	&verb_migrate_switch,
	&verb_migrate_back,
	&verb_migrate_clean,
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
	char usage[OPTION_USAGE_SIZE];

	fprintf(to, "weftctl shows and controls weftd, the agent of this node.\n\n"
		    "usage: weftctl VERB [-o json] [--socket PATH]\n\n");
	for (size_t i = 0; i < N_VERBS; i++)
		if (verbs[i]->summary)
			list_verb(to, verbs[i]->name, verbs[i]->arg, verbs[i]->summary);
	list_verb(to, "help", "VERB", "explain one of these");
	fputc('\n', to);
	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++)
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
	char usage[OPTION_USAGE_SIZE], head[OPTION_USAGE_SIZE + 4];
	bool first = true;

	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++) {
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
	char usage[OPTION_USAGE_SIZE];

	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++)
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

	for (const char *c = verb->arg; c && *c; c++) {
		n_wanted += *c == ' ';
		n_optional += *c == '[';
	}
	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++) {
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
