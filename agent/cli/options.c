/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/options.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/suggest.h"
#include "weft/paths.h"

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

const struct cli_option *options_at(size_t i)
{
	return i < N_OPTIONS ? &options[i] : NULL;
}

const char *options_usage(char text[static OPTION_USAGE_SIZE], const struct cli_option *option)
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

enum exit_status options_read(int argc, char **argv, struct call *call, int *ret_first)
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
