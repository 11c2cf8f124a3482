/* SPDX-License-Identifier: Apache-2.0 */
/* With --names, writes the table of container names to a file (weft/containers.h), from which the
 * node's DNS server, weft-dns, answers queries. The file outlives this process, so names keep
 * resolving while the agent restarts. */
#include "daemon/daemon.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/siphash.h"
#include "base/text.h"
#include "base/vec.h"
#include "weft/containers.h"
#include "weft/paths.h"

/*
 * A change is written at once, unless the last write was less than PAUSE_MS ago. In a large cluster
 * a write takes many milliseconds, so other nodes' changes get only one part in SHARE of our time.
 * A few writes are on credit, because a single container's start brings several changes. This
 * pacing never delays a name by more than LATEST_MS, whatever that costs.
 */
enum { PAUSE_MS = 100, RETRY_MS = 1000, SHARE = 100, CREDIT_WRITES = 4, LATEST_MS = 1500 };
/* Every node rewrites its table for every node that joins. If no pod has changed, the pause grows
 * by this for each node, so that the cluster as a whole writes at a constant rate. */
enum { PAUSE_PER_NODE_MS = 20 };
/* Beyond this many, names that hide the internet's cause no events. `weftctl names` shows all. */
enum { HIDING_MAX = 64 };

struct agent_names {
	struct directory dir; /* the table's directory, which stays open until we exit */
	struct loop_timer timer;
	struct instant paused_until;
	struct instant paid_at; /* the writes so far have used up our share until then */
	int64_t price_ms;       /* what the last write has added to that */
	bool is_inherited;      /* an earlier agent has written the file */
	struct names_versions written;
	struct err err; /* the result of the last write */
	/* The hashes of the last table's names that hide one on the internet. */
	struct hiding {
		size_t n;
		uint64_t items[HIDING_MAX];
	} hiding;
};

struct lines {
	struct arena *arena;
	struct agent *agent;
	struct hiding hiding;
	size_t n, cap, n_bytes;
	char **items; /* the table's lines, which are in `arena`; the array itself must be freed */
};

static bool has_hash(const struct hiding *hiding, uint64_t hash)
{
	for (size_t i = 0; i < hiding->n; i++)
		if (hiding->items[i] == hash)
			return true;
	return false;
}

/* Any node can give a container such a name, and so receive what the whole network sends there. */
static void note_hiding(struct lines *lines, const char *name, const char *network,
			const char *address)
{
	static const uint8_t key[] = "weft hiding name";
	const char *text = arena_printf(lines->arena, "%s on the network %s", name, network);
	uint64_t hash = siphash24(key, text, strlen(text));

	if (lines->hiding.n == HIDING_MAX || has_hash(&lines->hiding, hash))
		return;
	lines->hiding.items[lines->hiding.n++] = hash;
	if (!has_hash(&lines->agent->names->hiding, hash))
		log_notice(lines->agent->log,
			   "the container %s has the name %s -> it hides that name on the internet",
			   address + (*address == '~'), text);
}

static void add_line(void *arg, const char *key, const char *scope, const char *value)
{
	struct lines *lines = arg;
	char *line = arena_printf(lines->arena, "%s %s %s\n", key, scope, value);

	for (size_t i = 0; key[i]; i++)
		line[i] = (char)tolower(line[i]);
	/* Only a name on a network can be an alias. weft/containers.h lists the kinds of lines. */
	if (isalnum((unsigned char)*key) && *scope != '+' && text_is_internet_name(key))
		note_hiding(lines, key, scope, value);
	lines->n_bytes += strlen(line);
	*VEC_PUSH(lines->items, lines->n, lines->cap) = line;
}

static int compare_lines(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static int64_t cpu_time_us(void)
{
	struct timespec at;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &at);
	return (int64_t)at.tv_sec * 1000000 + at.tv_nsec / 1000;
}

static void pay_write(struct agent_names *names, int64_t cpu_us)
{
	struct instant now = loop_now();

	names->price_ms = MIN(SHARE * cpu_us / 1000, LATEST_MS);
	names->paid_at =
		instant_min(instant_add_ms(instant_max(names->paid_at, now), names->price_ms),
			    instant_add_ms(now, (CREDIT_WRITES + 1) * names->price_ms));
}

static void write_table(void *arg)
{
	int64_t began_us = cpu_time_us();
	struct agent *agent = arg;
	struct agent_names *names = agent->names;
	SCOPED_ARENA(arena);
	struct lines lines = { &arena, agent };
	struct writer table;

	core_names(agent->core, &(struct name_sink){ add_line, &lines });
	if (lines.n > 0)
		qsort(lines.items, lines.n, sizeof(*lines.items), compare_lines);
	table = writer_to(arena_alloc(&arena, lines.n_bytes + 1), lines.n_bytes);
	for (size_t i = 0; i < lines.n; i++)
		writer_put(&table, lines.items[i], strlen(lines.items[i]));
	free(lines.items);
	names->hiding = lines.hiding;
	names->err = (struct err){ 0 };
	if (file_publish(&names->dir, WEFT_NAMES_FILE, writer_bytes(&table), 0644, &names->err) >=
	    0)
		names->written = core_names_versions(agent->core);
	names->paused_until = instant_add_ms(loop_now(), names->err.code ? RETRY_MS : PAUSE_MS);
	names->is_inherited = false;
	pay_write(names, cpu_time_us() - began_us);
}

void agent_names_turn(struct agent *agent)
{
	struct agent_names *names = agent->names;
	struct instant due = { 0 };
	struct names_versions now;

	if (!names || (names->is_inherited && !core_names_are_relearnt(agent->core)))
		return;
	now = core_names_versions(agent->core);
	if (now.pods_and_nodes == names->written.pods_and_nodes)
		return;
	/* A container of ours gets no answer at all until the table has it, so it never waits. */
	if (now.pods == names->written.pods)
		due = instant_add_ms(names->paused_until, PAUSE_PER_NODE_MS * (int64_t)now.n_nodes);
	else if (now.own_pods == names->written.own_pods)
		due = instant_add_ms(names->paid_at, -CREDIT_WRITES * names->price_ms);
	due = instant_max(due, names->paused_until);
	loop_timer_start(&names->timer, (uint64_t)MAX(instant_diff_ms(due, loop_now()), 0));
}

/* Tests for weft-dns with an empty datagram. A DNS server ignores it, whereas a closed local port
 * yields ECONNREFUSED at once. */
static bool lacks_dns_server(void)
{
	struct sockaddr_in to = { AF_INET, htons(WEFT_DNS_PORT), { htonl(INADDR_LOOPBACK) } };
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	bool refused = connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 &&
		       send(fd, "", 0, 0) == 0 && recv(fd, &to, 1, 0) < 0 && errno == ECONNREFUSED;

	close(fd);
	return refused;
}

bool agent_names_fault(struct agent *agent, struct host_fault *ret)
{
	struct agent_names *names = agent->names;

	*ret = (struct host_fault){ FAULT_NAMES, .fact = "weft-dns is not running" };
	if (names && names->err.code)
		snprintf(ret->fact, sizeof(ret->fact), "%s", ERR_TEXT(&names->err));
	return names && (names->err.code || lacks_dns_server());
}

int agent_names_prepare(struct agent *agent, struct err *err)
{
	const char *path = arena_printf(&agent->parts, "%s/" WEFT_NAMES_DIR, agent->options->run);

	if (!agent->config.names) {
		agent_names_remove(&agent->claim.run);
		return 0;
	}
	agent->names = arena_alloc(&agent->parts, sizeof(*agent->names));
	if (directory_share(&agent->names->dir, path, err) < 0)
		return -err->code;
	agent->names->is_inherited = file_exists(path, WEFT_NAMES_FILE);
	return directory_allow_entry(&agent->claim.run, err);
}

void agent_names_open(struct agent *agent)
{
	if (agent->names)
		loop_timer_init(&agent->loop, &agent->names->timer, write_table, agent);
}

/* Deletes the table. `weftd --reset` calls this as root, so it must not follow a symlink to another
 * directory. */
void agent_names_remove(const struct directory *run)
{
	struct directory dir = { openat(run->fd, WEFT_NAMES_DIR, O_DIRECTORY | O_NOFOLLOW), -1 };

	(void)directory_sweep(&dir, 1, (const char *[]){ WEFT_NAMES_FILE }, &(uint32_t){ 0 }, NULL);
	directory_close(&dir);
}
