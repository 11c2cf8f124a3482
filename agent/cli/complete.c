/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/complete.h"

#include <dirent.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/client.h"
#include "cli/options.h"
#include "cni-shim/talk.h"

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
	const struct cli_option *option;

	for (size_t i = 0; (option = options_at(i)); i++)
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
	const struct cli_option *option;
	char word[WORD_SIZE];

	for (size_t i = 0; (option = options_at(i)); i++) {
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

void complete_print(const struct verb *const *verbs, size_t n_verbs, char *const *words,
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
