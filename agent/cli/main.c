/* SPDX-License-Identifier: Apache-2.0 */
/* The entry point of weftctl. It parses the command line and runs the subcommand, which the code
 * calls a verb. It also prints help and shell completions. */
#include <cJSON.h>
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/array.h"
#include "base/arguments.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/talk.h"
#include "weft/paths.h"
#include "weft/version.h"

const struct verb verb_help = {
	.name = "help",
	.arg = "[COMMAND]",
	.options = { "all" },
	.summary = "list the commands, or explain one",
	.help = "Without an argument, lists the commands that most people need. With one,\n"
		"explains that command, as 'weftctl COMMAND --help' does.\n\n"
		"Options:\n"
		"  --all  List all commands.\n",
};

#define VERB_ROW(name, ...) { &verb_##name, __VA_ARGS__ },
static const struct listed_verb {
	const struct verb *verb;
	const char *heading;
	bool destroys;
} verbs[] = { VERB_LIST(VERB_ROW) };

enum { N_VERBS = ARRAY_SIZE(verbs) };

struct bytes cli_read_file(const struct call *call, size_t max)
{
	_cleanup_(freep) uint8_t *data = xmalloc(max + 1);
	bool piped = strcmp(call->arg, "-") == 0;
	FILE *file = piped ? stdin : fopen(call->arg, "re");
	size_t len = file ? fread(data, 1, max + 1, file) : 0;
	int error = !file || ferror(file) ? errno : len > max ? EFBIG : 0;

	if (file && !piped)
		fclose(file);
	if (error)
		die(call, EXIT_FAILED, "cannot read %s: %s", piped ? "stdin" : call->arg,
		    strerror(error));
	return (struct bytes){ arena_memdup(call->arena, data, len), len };
}

/* ---- parsing command-line options */

/* The options of weftctl, in one table. Parsing, --help, the man page and completion all read it.
 * A new option needs a row there, a field in struct call, and a line in each verb's help text. */

/* The kind of value that an option takes. The comments give its type in struct call. */
enum option_kind {
	OPTION_FLAG,    /* a bool; the option takes no value */
	OPTION_TEXT,    /* a const char *, which is never empty */
	OPTION_TEXTS,   /* a struct values; the option may be repeated */
	OPTION_SECONDS, /* an unsigned, parsed from "90", "90s", "5m", "2h" or "1d" */
	OPTION_FORM,    /* a bool, which is true for "json" and false for "text" */
};

struct cli_option {
	const char *name;
	char letter;       /* the option's short form, or 0 if it has none */
	const char *value; /* the value's name in --help; NULL for a flag */
	enum option_kind kind;
	size_t field; /* the offset in struct call at which the value is stored */
	/* The description for shell completion. --help also shows it for common options. */
	const char *help;
	bool common; /* every verb accepts this option */
};

#define STORED(kind, field) OPTION_##kind, offsetof(struct call, field)

static const struct cli_option options[] = {
	{ "all", 0, NULL, STORED(FLAG, all), "include all nodes, or all commands" },
	{ "wait", 0, "SECONDS", STORED(SECONDS, wait_s), "keep trying for this long" },
	{ "since", 0, "TIME", STORED(SECONDS, since_s),
	  "show only newer events: 10m, 2h, 03:00 or 2026-01-31T03:00:00Z" },
	{ "ttl", 0, "TIME", STORED(SECONDS, ttl_s),
	  "how long the token is valid (default 1h), or 'forever'" },
	{ "uses", 0, "N", STORED(TEXT, uses), "how many machines can use the token" },
	{ "manager", 0, NULL, STORED(FLAG, manager), "machines join as managers" },
	{ "pods", 0, NULL, STORED(FLAG, pods), "also test from pod to pod" },
	{ "bundle", 0, "FILE", STORED(TEXT, bundle),
	  "write what a bug report needs to FILE, without secrets" },
	{ "fix", 0, NULL, STORED(FLAG, fix), "offer to run each command that repairs this node" },
	{ "pod-names", 0, NULL, STORED(FLAG, pod_names), "keep the names of pods in the bundle" },
	{ "verbose", 'v', NULL, STORED(FLAG, verbose), "show more detail" },
	{ "id", 0, "ID", STORED(TEXT, id), "the pod's id" },
	{ "ip", 0, "ADDR", STORED(TEXT, ip), "assign this address to the pod" },
	{ "ifname", 0, "NAME", STORED(TEXT, ifname), "the interface in the pod" },
	{ "network", 0, "NAME", STORED(TEXTS, networks),
	  "a network of containers; may be repeated" },
	{ "node", 0, "NODE", STORED(TEXT, node), "the node of a client, or the guests of a host" },
	{ "endpoint", 0, "HOST", STORED(TEXT, endpoint),
	  "where the client reaches the node, as HOST or HOST:PORT" },
	{ "dns", 0, "ADDRESS", STORED(TEXT, dns), "the address of the cluster's DNS Service" },
	{ "public-key", 0, "KEY", STORED(TEXT, public_key), "use the client's existing key" },
	{ "exit", 0, NULL, STORED(FLAG, exit),
	  "the client also reaches the internet through its node" },
	{ "qr", 0, NULL, STORED(FLAG, qr), "print a QR code for the app on a phone" },
	{ "namespace", 0, "NS", STORED(TEXT, ns), "a Kubernetes or policy namespace" },
	{ "verdict", 0, "WORD", STORED(TEXT, verdict), "allowed, refused or unanswered" },
	{ "label", 0, "KEY=VALUE", STORED(TEXTS, labels),
	  "a label of the pod, for policies; may be repeated" },
	{ "port", 0, "NAME=PORT", STORED(TEXTS, ports),
	  "a named port of the pod, for policies; may be repeated" },
	{ "force", 0, NULL, STORED(FLAG, force), "skip the safety check" },
	{ "watch", 0, NULL, STORED(FLAG, watch), "keep watching" },
	{ "follow", 'f', NULL, STORED(FLAG, watch), "also print new events as they happen" },
	{ "filename", 'f', NULL, STORED(FLAG, file), "the argument is a file, as with kubectl" },
	{ "host-root", 0, "DIR", STORED(TEXT, host_root),
	  "where the host's / is mounted in this container" },
	{ "prune", 0, NULL, STORED(FLAG, prune), "delete all policies that are not in the file" },
	{ "lost", 0, NULL, STORED(FLAG, lost), "the manager was lost, and not stolen" },
	{ "withdraw", 0, NULL, STORED(FLAG, withdraw), "take back all agreements of this node" },
	{ "yes", 0, NULL, STORED(FLAG, yes), "do not ask for confirmation" },
	{ "output", 'o', "json", STORED(FORM, json), "print JSON with stable keys, for scripts",
	  true },
	{ "socket", 0, "PATH", STORED(TEXT, socket),
	  "agent's socket (default: $" WEFT_SOCKET_ENV " or " WEFT_SOCKET_PATH ")", true },
	{ "help", 'h', NULL, STORED(FLAG, help), "list the commands, or explain one", true },
	{ "version", 'V', NULL, STORED(FLAG, version), "print the version", true },
};

enum {
	N_OPTIONS = ARRAY_SIZE(options),
	SECONDS_MAX = 365 * 86400,
};

_Static_assert(N_OPTIONS <= 64, "call.given has a bit for each");

/* Returns true if the verb accepts the option. If `verb` is NULL, only the common options count. */
static bool has_option(const struct verb *verb, const struct cli_option *option)
{
	for (size_t i = 0; verb && i < ARRAY_SIZE(verb->options); i++)
		if (verb->options[i] && strcmp(verb->options[i], option->name) == 0)
			return true;
	return option->common;
}

/* Formats an option for --help, as "--wait SECONDS" or "-o json". */
static const char *options_usage(struct arena *arena, const struct cli_option *option)
{
	const char *blank = option->value ? " " : "", *value = option->value ? option->value : "";

	if (option->letter && (!option->common || option->value))
		return arena_printf(arena, "-%c%s%s", option->letter, blank, value);
	return arena_printf(arena, "--%s%s%s", option->name, blank, value);
}

static struct arguments_option option_syntax(const void *table, size_t i)
{
	const struct cli_option *all = table;

	return (struct arguments_option){ .name = all[i].name,
					  .letter = all[i].letter,
					  .value = all[i].value };
}

static const struct arguments_syntax syntax = { options, N_OPTIONS, option_syntax, "weftctl help" };

static bool is_option(const struct argument *argument, const char *name)
{
	return argument->option < N_OPTIONS && strcmp(options[argument->option].name, name) == 0;
}

static unsigned read_seconds(const struct call *call, const char *name, const char *text)
{
	static const struct {
		const char *suffix;
		unsigned seconds;
	} units[] = { { "", 1 }, { "s", 1 }, { "m", 60 }, { "h", 3600 }, { "d", 86400 } };
	size_t digits = strspn(text, "0123456789");
	unsigned long count = strtoul(text, NULL, 10);

	if (strcmp(name, "ttl") == 0 && strcmp(text, "forever") == 0)
		return TTL_FOREVER;
	for (size_t i = 0; i < ARRAY_SIZE(units); i++)
		if (digits > 0 && strcmp(text + digits, units[i].suffix) == 0 &&
		    count <= SECONDS_MAX / units[i].seconds)
			return (unsigned)count * units[i].seconds;
	die(call, EXIT_USAGE, "--%s %.40s: expected a time like 90, 90s, 5m, 2h or 1d", name, text);
}

/* Parses "03:00", "03:00:15" or RFC 3339, in local time unless a zone is given. Returns -1 for any
 * other text. */
static time_t parse_timestamp(const char *text, time_t now)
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

/* Returns the age of the timestamp in seconds, rounded up. */
static unsigned read_timestamp(const struct call *call, const char *name, const char *text)
{
	time_t now = time(NULL), at = parse_timestamp(text, now);

	if (at >= 0 && at <= now)
		return (unsigned)(now - at) + 1;
	die(call, EXIT_USAGE,
	    "--%s %.40s: expected a time in the past, like 10m, 03:00 or "
	    "2026-01-31T03:00:00Z",
	    name, text);
}

static void read_option(const struct cli_option *option, const char *text, struct call *call)
{
	void *field = (char *)call + option->field;
	struct values *values;

	call->given |= UINT64_C(1) << (option - options);
	if ((option->kind == OPTION_TEXT || option->kind == OPTION_TEXTS) && !*text)
		die(call, EXIT_USAGE, "--%s: expected a value that is not empty", option->name);
	switch (option->kind) {
	case OPTION_FLAG:
		*(bool *)field = true;
		break;
	case OPTION_TEXT:
		*(const char **)field = text;
		break;
	case OPTION_TEXTS:
		values = field;
		if (values->n == ARRAY_SIZE(values->items))
			die(call, EXIT_USAGE, "--%s: can be given at most %zu times", option->name,
			    values->n);
		values->items[values->n++] = text;
		break;
	case OPTION_SECONDS:
		*(unsigned *)field = field == &call->since_s && strchr(text, ':')
					     ? read_timestamp(call, option->name, text)
					     : read_seconds(call, option->name, text);
		break;
	case OPTION_FORM:
		if (strcmp(text, "json") != 0 && strcmp(text, "text") != 0)
			die(call, EXIT_USAGE, "-o %s: expected json or text", text);
		*(bool *)field = strcmp(text, "json") == 0;
	}
}

/* Returns the table row for a parsed option. As in kubectl, -f has two meanings: --filename for the
 * policy commands, and --follow for the others. The parser always picks --follow, which comes first
 * in options[], so for a policy command we advance one row to --filename. */
static const struct cli_option *option_of(const struct argument *argument, const char *verb)
{
	bool is_filename = is_option(argument, "follow") && strcmp(verb, "policy") == 0;

	return &options[argument->option + is_filename];
}

/* Stores the options in `call`. Returns the other arguments, which end with NULL. */
static char **options_read(int argc, char **argv, struct call *call)
{
	char **words = arena_array(call->arena, (size_t)argc, sizeof(*words));
	struct arguments arguments = { &syntax, argv + 1 };
	struct argument argument;
	struct err err = { 0 };
	size_t n_words = 0;
	int result;

	while ((result = arguments_next(&arguments, &argument, &err)) != 0) {
		if (result < 0)
			die(call, EXIT_USAGE, "%s", err.text);
		if (argument.word)
			words[n_words++] = argument.word;
		else
			read_option(option_of(&argument, n_words ? words[0] : ""), argument.value,
				    call);
	}
	return words;
}

/* ---- tab completion for shells */

/* `weftctl --complete WORD...` serves the scripts in deploy/packaging/completion. The words are the
 * command line after "weftctl"; the last one is still being typed and may be empty. Each output
 * line is a candidate, optionally followed by a tab and a description. The line ":files" tells the
 * shell to complete file names. Errors are never printed. */

enum { ASK_MS = 2000 };

/* The command line that is being completed. */
struct line {
	struct call *call;
	const char *typed;                /* what has been typed of the word to complete */
	const struct cli_option *pending; /* an option that still needs its value */
	bool help;
	size_t n_plain;       /* the number of words that are neither options nor their values */
	const char *plain[2]; /* the first two of those words, which identify the verb */
};

/* Prints `word` as a completion if it starts with what the user has typed. Words with special
 * characters are skipped: bash inserts a completion unquoted, so a malicious node or pod name could
 * inject a shell command. */
static void offer(const struct line *line, const char *word, const char *description)
{
	if (*word && word[strspn(word, TEXT_ALNUM "._/-")] == '\0' &&
	    (word[0] == '-') == (line->typed[0] == '-') &&
	    strncmp(word, line->typed, strlen(line->typed)) == 0)
		printf("%s%s%s\n", word, description ? "\t" : "", description ? description : "");
}

static void read_word(struct line *line, const char *word)
{
	if (line->n_plain == 0 && !line->help && strcmp(word, "help") == 0)
		line->help = true;
	else if (line->n_plain++ < 2)
		line->plain[line->n_plain - 1] = word;
}

/* Parses the NULL-terminated list of words before the cursor, to find the verb and any option that
 * is still waiting for its value. */
static void read_line(struct line *line, char *const *words)
{
	struct arguments arguments = { &syntax, words };
	struct argument argument;
	int result;

	while ((result = arguments_next(&arguments, &argument, NULL)) != 0) {
		bool lacks_value = result < 0 && argument.option < N_OPTIONS && !argument.value;

		if (lacks_value)
			line->pending = &options[argument.option];
		else if (argument.word)
			read_word(line, argument.word);
		else if (is_option(&argument, "socket"))
			line->call->socket = argument.value;
	}
}

/* If a verb's name begins with the word `first`, returns its second word or "". Otherwise NULL. */
static const char *name_after(const char *name, const char *first)
{
	size_t len = strcspn(name, " ");

	if (strlen(first) != len || strncmp(name, first, len) != 0)
		return NULL;
	return name + len + (name[len] == ' ');
}

/* Looks up a verb, preferring a two-word name ("policy apply") to a single word. Either argument
 * may be NULL. */
static const struct verb *find_verb(const char *first, const char *next)
{
	const struct verb *found = NULL;

	for (size_t i = 0; i < N_VERBS && first; i++) {
		const char *second = name_after(verbs[i].verb->name, first);

		if (strcmp(verbs[i].verb->name, first) == 0)
			found = verbs[i].verb;
		else if (second && next && strcmp(second, next) == 0)
			return verbs[i].verb;
	}
	return found;
}

/* Offers verbs as completions. A first word that several verbs share, such as "route", is offered
 * only once, provided that those verbs are adjacent in verbs[]. */
static void offer_verbs(const struct line *line)
{
	const char *first = "";

	for (size_t i = 0; i < N_VERBS; i++) {
		const struct verb *verb = verbs[i].verb;
		const char *second = line->n_plain ? name_after(verb->name, line->plain[0]) : NULL;

		if (second)
			offer(line, second, verb->summary);
		if (line->n_plain || name_after(verb->name, first))
			continue;
		first = arena_printf(line->call->arena, "%.*s", (int)strcspn(verb->name, " "),
				     verb->name);
		offer(line, first, verb->summary);
	}
}

static void offer_options(const struct line *line, const struct verb *verb)
{
	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++)
		if (has_option(verb, option))
			offer(line, arena_printf(line->call->arena, "--%s", option->name),
			      option->help);
}

/* Offers the names of the cluster's nodes and of this node's pods, as reported by the agent. */
static void offer_names(const struct line *line, bool nodes, bool pods)
{
	unsigned lists = (nodes ? WITH_PEERS : 0) | (pods ? WITH_PODS : 0);
	const Weft__Local__Status *status = client_poll_status(line->call, lists, ASK_MS).status;

	for (size_t i = 0; status && nodes && i < status->n_peers; i++)
		if (status->peers[i]->state != LIVENESS_LEFT)
			offer(line, status->peers[i]->name, NULL);
	for (size_t i = 0; status && pods && i < status->n_pods; i++)
		offer(line, status->pods[i]->pod, NULL);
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

/* Offers completions for a value. `usage` is its placeholder in --help, such as NODE or FILE. */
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
	size_t place = line->n_plain - (strcmp(verb->name, line->plain[0]) == 0 ? 1 : 2);
	const char *at = verb->arg;

	for (; at && place > 0; place--)
		at = strchr(at + 1, ' ');
	if (!at)
		return;
	at += *at == ' ';
	offer_values(line, arena_printf(line->call->arena, "%.*s", (int)strcspn(at, " "), at));
}

static void complete_print(struct call *call, char **words, size_t n_words)
{
	struct line line = { call, n_words ? words[n_words - 1] : "" };
	const struct verb *verb;

	if (n_words > 0)
		words[n_words - 1] = NULL;
	read_line(&line, words);
	verb = find_verb(line.plain[0], line.plain[1]);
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

/* ---- printing help, and running the requested verb */

static void list_verb(struct arena *arena, FILE *to, const struct verb *verb)
{
	const char *usage = arena_printf(arena, "%s %s", verb->name, verb->arg ? verb->arg : "");

	if (strlen(usage) > 22)
		fprintf(to, "  %s\n%25s%s\n", usage, "", verb->summary);
	else
		fprintf(to, "  %-22s %s\n", usage, verb->summary);
}

/* With the lines around it, this list must fit a terminal of 24 lines. */
static void list_first_verbs(struct arena *arena, FILE *to)
{
	enum { N_FIRST = 10 };
	static const struct listed_verb for_kubernetes[N_FIRST] = {
		{ &verb_status, "Look and repair" },
		{ &verb_pods },
		{ &verb_page },
		{ &verb_test },
		{ &verb_trace },
		{ &verb_doctor },
		{ &verb_flows, "Decide who may connect" },
		{ &verb_policy_explain },
		{ &verb_publish },
		{ &verb_client_add },
	};
	static const struct listed_verb for_machines[N_FIRST] = {
		{ &verb_init, "Connect machines" },
		{ &verb_join },
		{ &verb_token },
		{ &verb_publish, "Let others in" },
		{ &verb_client_add },
		{ &verb_status, "Look and repair" },
		{ &verb_names },
		{ &verb_page },
		{ &verb_trace },
		{ &verb_doctor },
	};
	const struct listed_verb *first = getenv(SERVICE_HOST) ? for_kubernetes : for_machines;

	for (size_t i = 0; i < N_FIRST; i++) {
		if (first[i].heading)
			fprintf(to, "\n%s\n", first[i].heading);
		list_verb(arena, to, first[i].verb);
	}
	fputs("\n'weftctl help COMMAND' explains one, and 'weftctl help --all' lists all.\n", to);
}

static void list_all_verbs(struct arena *arena, FILE *to)
{
	for (size_t i = 0; i < N_VERBS; i++) {
		if (verbs[i].heading)
			fprintf(to, "\n%s\n", verbs[i].heading);
		if (verbs[i].verb->summary)
			list_verb(arena, to, verbs[i].verb);
	}
	fputs("\nOptions for all commands\n", to);
	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++)
		if (option->common)
			fprintf(to, "  %-14s %s\n", options_usage(arena, option), option->help);
	fprintf(to,
		"\nThe exit status is 0 on success, 1 on failure and 2 for a usage error.\n"
		"It is 3 if the command finds a fault, or that a packet is refused or dropped.\n");
}

static void print_usage(const struct call *call, FILE *to)
{
	fputs("weftctl inspects and manages a Weft cluster through the local agent, weftd.\n\n"
	      "usage: weftctl COMMAND [-o json] [--socket PATH]\n",
	      to);
	(call->all ? list_all_verbs : list_first_verbs)(call->arena, to);
}

/* Appends an option to the usage line, wrapping if necessary. Returns the new output column. */
static int print_option(int column, const char *usage)
{
	if (column + (int)strlen(usage) + 3 > COLUMNS)
		column = printf("\n%14s", "") - 1;
	return column + printf(" [%s]", usage);
}

/* Lists the verbs that consist of `group` and a second word. */
static void list_subcommands(struct arena *arena, const char *group)
{
	const char *heading = "\nSubcommands:\n";

	for (size_t i = 0; i < N_VERBS; i++) {
		const char *second = name_after(verbs[i].verb->name, group);

		if (!second || !*second || !verbs[i].verb->summary)
			continue;
		fputs(heading, stdout);
		heading = "";
		list_verb(arena, stdout, verbs[i].verb);
	}
}

static bool starts_a_verb(const char *word)
{
	for (size_t i = 0; i < N_VERBS; i++)
		if (name_after(verbs[i].verb->name, word))
			return true;
	return false;
}

/* Prints the help for a word such as "route", which is not a verb by itself. */
static void print_group_help(struct arena *arena, const char *group)
{
	printf("usage: weftctl %s SUBCOMMAND\n", group);
	list_subcommands(arena, group);
	printf("\nRun 'weftctl %s SUBCOMMAND --help' for details.\n", group);
}

static void print_help(struct arena *arena, const struct verb *verb)
{
	int column = printf("usage: weftctl %s%s%s", verb->name, verb->arg ? " " : "",
			    verb->arg ? verb->arg : "");

	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++)
		if (option->common ? option->value != NULL : has_option(verb, option))
			column = print_option(column, options_usage(arena, option));
	printf("\n\n%s", verb->help);
	list_subcommands(arena, verb->name);
}

static const char *verb_name(const void *table, size_t i)
{
	const struct listed_verb *all = table;

	return all[i].verb->name;
}

static _Noreturn void refuse_verb(const struct call *call, const char *word)
{
	size_t nearest = text_guess_name(word, strlen(word), verbs, N_VERBS, verb_name);
	const char *seconds = NULL;

	for (size_t i = 0; i < N_VERBS; i++) {
		const char *second = name_after(verbs[i].verb->name, word);

		if (second)
			seconds = print_list_add(call->arena, seconds, "%s", second);
	}
	if (seconds)
		die(call, EXIT_USAGE, "'%s' needs a subcommand: %s", word, seconds);
	if (nearest < N_VERBS && !verbs[nearest].destroys)
		die(call, EXIT_USAGE, "unknown command '%.80s'; did you mean 'weftctl %s'?", word,
		    verbs[nearest].verb->name);
	die(call, EXIT_USAGE, "unknown command '%.80s'; run 'weftctl help --all' for a list", word);
}

/* Exits unless the options and the number of arguments fit the verb. */
static void check_call(const struct verb *verb, const struct call *call)
{
	int n_wanted = verb->arg != NULL, n_optional = 0, n_args = 0;

	while (call->args[n_args])
		n_args++;
	for (const char *c = verb->arg; c && *c; c++) {
		n_wanted += *c == ' ';
		/* Both words of "[via NODE]" are optional. */
		n_optional += *c == '[' || (*c == ' ' && c[1] != '[' && n_optional > 0);
	}
	for (const struct cli_option *option = options; option < options + N_OPTIONS; option++)
		if ((call->given & UINT64_C(1) << (option - options)) && !has_option(verb, option))
			die(call, EXIT_USAGE, "'%s' has no option --%s", verb->name, option->name);
	if (verb->arg && n_args < n_wanted - n_optional)
		die(call, EXIT_USAGE, "'%s' needs %s; usage: weftctl %s %s", verb->name,
		    n_args ? "more arguments" : "an argument", verb->name, verb->arg);
	if (n_args > n_wanted)
		die(call, EXIT_USAGE, "unexpected argument '%s' for 'weftctl %s'%s",
		    call->args[n_wanted], verb->name,
		    verb == &verb_policy ? "\n  next: weftctl policy apply FILE, or "
					   "weftctl policy explain FROM TO PORT"
					 : "");
}

static enum exit_status run_command_line(int argc, char **argv, struct call call)
{
	char **words = options_read(argc, argv, &call);
	const struct verb *verb;

	call.outcome->json_is_due = call.json;
	if (call.version) {
		printf("weftctl %s\n", weft_version_text);
		return EXIT_OK;
	}
	if (words[0] && strcmp(words[0], "help") == 0) {
		call.help = true;
		words++;
	}
	if (!words[0] && call.json && !call.help)
		die(&call, EXIT_USAGE, "no command given; run 'weftctl help' for a list");
	if (!words[0]) {
		print_usage(&call, call.help ? stdout : stderr);
		return call.help ? EXIT_OK : EXIT_USAGE;
	}
	verb = find_verb(words[0], words[1]);
	if (!verb && call.help && starts_a_verb(words[0])) {
		print_group_help(call.arena, words[0]);
		return EXIT_OK;
	}
	if (!verb)
		refuse_verb(&call, words[0]);
	if (call.help) {
		print_help(call.arena, verb);
		return EXIT_OK;
	}
	call.args = words + (strcmp(verb->name, words[0]) == 0 ? 1 : 2);
	call.arg = call.args[0];
	call.verb = verb;
	check_call(verb, &call);
	return verb->run(&call);
}

/* Scans ahead for -o json, so that an error earlier on the command line is also printed as JSON. */
static bool asks_for_json(char *const *argv)
{
	struct arguments arguments = { &syntax, argv + 1 };
	struct argument argument;

	while (arguments_next(&arguments, &argument, NULL) != 0)
		if (is_option(&argument, "output") && argument.value &&
		    strcmp(argument.value, "json") == 0)
			return true;
	return false;
}

int main(int argc, char **argv)
{
	SCOPED_ARENA(arena);
	struct call call = { &arena,
			     &(struct answers){ 0 },
			     talk_socket(),
			     .since_s = UINT_MAX,
			     .ttl_s = TTL_USUAL_S,
			     .outcome = &(struct outcome_text){ .code = "failed" } };
	bool completes = argc > 1 && strcmp(argv[1], "--complete") == 0;
	enum exit_status status = EXIT_OK;

	cJSON_InitHooks(&(cJSON_Hooks){ .malloc_fn = xmalloc, .free_fn = free });
	call.outcome->json_is_due = asks_for_json(argv);
	if (completes)
		complete_print(&call, argv + 2, (size_t)argc - 2);
	else
		status = run_command_line(argc, argv, call);
	if (status != EXIT_OK)
		failure_print_json(&call);
	client_free_answers(&call);
	free(call.answers->items);
	if (!completes && (fflush(stdout) != 0 || ferror(stdout))) {
		perror("weftctl: cannot write the output");
		return EXIT_FAILED;
	}
	return (int)status;
}
