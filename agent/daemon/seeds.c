/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects the addresses that the core dials to find its cluster: those of --peer, those of
 * --peers-file, and the cached ones of the last run. A worker resolves names again periodically,
 * and the file is polled. Changes reach the core as EVENT_PEERS.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "io/netlink/netlink.h"
#include "io/os/resolver.h"
#include "wire/peer/peer.h"

enum { MISSING_AGAIN_MS = 5000, NAMES_AGAIN_MS = 30000, FILE_AGAIN_MS = 1000 };

enum { AGENT_PEERS_MAX = 1024 };

/* A --peer that is a name. */
struct seed_name {
	struct dns_query asked;
	struct peer_name given; /* a copy: a worker may outlive the settings */
	bool missing;           /* the name does not resolve, which is logged only once */
};

struct agent_seeds {
	size_t n_given; /* the first n_given of agent->peers come from --peer */
	struct agent_seeds_file {
		size_t n;
		struct endpoint peers[OPTIONS_PEERS_MAX];
		uint32_t seen, handled; /* checksums of the content or the error */
		char trouble[2 * LOG_ERROR_TEXT_MAX];
		struct loop_timer timer;
	} file;
	size_t n_names;
	struct seed_name *names; /* owned; those of --peer that are names */
	/* The unresolved names, followed by --peers-file if that file is empty. */
	const char *missing[OPTIONS_PEERS_MAX + 1];
	size_t n_missing;
	struct loop_timer names_timer;
	/* The names that the worker resolves now, or NULL. If a reload replaces `names` meanwhile,
	 * on_resolved() frees these. */
	struct seed_name *resolving;
	size_t n_resolving;
	char refusal[TEXT_LEN_MAX + 1]; /* why the last reload failed; or empty */
	struct loop_timer cache_timer;
	uint32_t cache_sum; /* of the content written last */
};

static struct endpoint endpoint_of(const struct agent *agent, struct ip ip, uint16_t port)
{
	return endpoint_at(ip, port ? port : agent->config.port);
}

/* Returns true if the address is new. */
static bool add_address(struct agent *agent, const struct endpoint *peer)
{
	struct endpoint outer = endpoint_of(agent, agent->options->advertise, 0);

	/* Skip our own outer address. Many NATs have no hairpinning, so it would never answer. */
	if (endpoint_eq(peer, &outer))
		return false;
	for (size_t i = 0; i < agent->n_peers; i++)
		if (endpoint_eq(&agent->peers[i], peer))
			return false;
	if (agent->n_peers == AGENT_PEERS_MAX)
		return false;
	agent->peers[agent->n_peers++] = *peer;
	return true;
}

/* Logs each change: the name cannot be resolved, or it can. */
static void log_name(struct agent *agent, struct seed_name *name, bool is_new)
{
	const struct dns_query *asked = &name->asked;

	if (asked->n == 0 && !name->missing)
		log_line(agent->log, LOG_WARN,
			 "--peer %s: %s -> retrying every %d s, going on without it", asked->host,
			 asked->why, MISSING_AGAIN_MS / 1000);
	else if (asked->n > 0 && (name->missing || is_new))
		log_line(agent->log, LOG_INFO, "--peer %s is at %s%s", asked->host,
			 text_ip(TEXT_BUF(IP), asked->ip[0].b, asked->ip[0].len),
			 asked->n > 1 ? " and others" : "");
	name->missing = asked->n == 0;
}

static bool add_resolved(struct agent *agent, struct seed_name *name)
{
	bool any = false;

	for (size_t i = 0; i < name->asked.n; i++) {
		struct endpoint peer = endpoint_of(agent, name->asked.ip[i], name->given.port);

		any = add_address(agent, &peer) || any;
	}
	log_name(agent, name, any);
	return any;
}

static size_t list_missing_names(struct agent *agent)
{
	struct agent_seeds *seeds = agent->seeds;
	size_t n = 0;

	for (size_t i = 0; i < seeds->n_names; i++)
		if (seeds->names[i].asked.n == 0)
			seeds->missing[n++] = seeds->names[i].asked.host;
	seeds->n_missing = n;
	return n;
}

/* An empty file counts like a name without address, so that the status names it. */
static size_t count_missing(struct agent *agent)
{
	const char *file = agent->options->peers_file;

	agent->seeds->missing[agent->seeds->n_missing] = file;
	return agent->seeds->n_missing + (file[0] && agent->seeds->file.n == 0);
}

static void append_file_peers(struct agent *agent)
{
	agent->n_peers = agent->seeds->n_given;
	for (size_t i = 0; i < agent->seeds->file.n; i++)
		(void)add_address(agent, &agent->seeds->file.peers[i]);
}

static void report_peers(struct agent *agent, bool changed)
{
	struct event event = { .type = EVENT_PEERS };

	event.peers.n = agent->n_peers;
	event.peers.peers = agent->peers;
	event.peers.n_missing = count_missing(agent);
	event.peers.missing = agent->seeds->missing;
	event.peers.trouble = agent->seeds->refusal[0] ? agent->seeds->refusal
						       : agent->seeds->file.trouble;
	agent_event(agent, &event);
	if (changed)
		agent_dataplane_check_underlay(agent);
}

void agent_seeds_report(struct agent *agent, const char *refusal)
{
	strcpy(agent->seeds->refusal, refusal);
	report_peers(agent, true);
}

static int use_file(struct agent *agent, struct bytes content, struct err *err)
{
	struct endpoint peers[OPTIONS_PEERS_MAX + 1];
	int n = endpoints_decode(content, agent->config.port, peers, OPTIONS_PEERS_MAX + 1, err);

	if (n < 0)
		return err_wrap(err, "%s", agent->options->peers_file);
	if (n > OPTIONS_PEERS_MAX) {
		n = OPTIONS_PEERS_MAX;
		log_line(agent->log, LOG_WARN,
			 "%s has more than %d addresses -> the rest is ignored",
			 agent->options->peers_file, n);
	}
	agent->seeds->file.n = (size_t)n;
	memcpy(agent->seeds->file.peers, peers, (size_t)n * sizeof(*peers));
	append_file_peers(agent);
	return 0;
}

/* Returns 1 for a new list, and 0 for no change. A change counts only when two reads agree: with a
 * half-written file, a newcomer would ask too few agents. */
static int read_file(struct agent *agent, bool at_start, struct err *err)
{
	struct agent_seeds_file *file = &agent->seeds->file;
	struct bytes content = { 0 };
	int result =
		file_read_public(agent->options->peers_file, ENDPOINTS_FILE_MAX, &content, err);
	uint32_t sum = result < 0 ? (uint32_t)result : crc32c(0, content.data, content.len);
	bool changed = at_start || (sum == file->seen && sum != file->handled);

	file->seen = sum;
	if (changed && result == 0)
		result = use_file(agent, content, err);
	bytes_free(content);
	if (!changed)
		return 0;
	file->handled = sum;
	return result < 0 ? err_wrap(err, "--peers-file") : 1;
}

static void poll_file(void *arg)
{
	struct agent *agent = arg;
	struct err err = { 0 };
	int result;

	if (!agent->options->peers_file[0])
		return; /* A reload has removed the setting. */
	result = read_file(agent, false, &err);
	if (result < 0) {
		snprintf(agent->seeds->file.trouble, sizeof(agent->seeds->file.trouble),
			 "%s -> the old list stays in use, but weftd would not start again",
			 ERR_TEXT(&err));
		log_line(agent->log, LOG_WARN, "%s", agent->seeds->file.trouble);
	} else if (result > 0) {
		agent->seeds->file.trouble[0] = '\0';
	}
	if (result != 0)
		report_peers(agent, result > 0);
	loop_timer_start(&agent->seeds->file.timer, FILE_AGAIN_MS);
}

static void on_resolved(void *arg)
{
	struct agent *agent = arg;
	bool outdated = agent->seeds->resolving != agent->seeds->names;
	bool changed = false;

	if (outdated)
		free(agent->seeds->resolving);
	agent->seeds->resolving = NULL;
	if (agent->end != AGENT_RUNNING)
		return;
	if (outdated) {
		loop_timer_start(&agent->seeds->names_timer, 0);
		return;
	}
	agent->n_peers = agent->seeds->n_given;
	for (size_t i = 0; i < agent->seeds->n_names; i++)
		changed = add_resolved(agent, &agent->seeds->names[i]) || changed;
	agent->seeds->n_given = agent->n_peers;
	append_file_peers(agent);
	loop_timer_start(&agent->seeds->names_timer,
			 list_missing_names(agent) ? MISSING_AGAIN_MS : NAMES_AGAIN_MS);
	report_peers(agent, changed);
}

static void resolve_on_worker(void *arg)
{
	struct agent *agent = arg;
	const struct agent_seeds *seeds = agent->seeds;

	for (size_t i = 0; i < seeds->n_resolving; i++)
		dns_resolve(&seeds->resolving[i].asked);
}

static void resolve_names(void *arg)
{
	struct agent *agent = arg;
	struct underlay_config hints = agent_dataplane_underlay_hints(agent);

	if (agent->seeds->resolving || agent->seeds->n_names == 0)
		return;
	agent->seeds->resolving = agent->seeds->names;
	agent->seeds->n_resolving = agent->seeds->n_names;
	hints.n_peers = 0; /* Earlier results of DNS must not choose the address family. */
	for (size_t i = 0; i < agent->seeds->n_names; i++)
		agent->seeds->names[i].asked.prefer_ipv6 = host_family(&hints) == 16;
	loop_work(&agent->loop, resolve_on_worker, on_resolved, agent);
}

static void load_given_peers(struct agent *agent)
{
	struct agent_seeds *seeds = agent->seeds;
	const struct options *options = agent->options;

	agent->n_peers = seeds->n_names = 0;
	seeds->names = xcalloc(options->n_peers + 1, sizeof(*seeds->names));
	for (size_t i = 0; i < options->n_peers; i++) {
		const struct peer_name *given = &options->peers[i];
		struct seed_name *name = &seeds->names[seeds->n_names];
		struct endpoint peer;
		struct ip ip;

		if (text_parse_ip(given->host, ip.b, &ip.len)) {
			peer = endpoint_of(agent, ip, given->port);
			(void)add_address(agent, &peer);
			continue;
		}
		name->given = *given;
		name->asked.host = name->given.host;
		seeds->n_names++;
	}
	seeds->n_given = agent->n_peers;
	(void)list_missing_names(agent);
}

int agent_seeds_read(struct agent *agent, struct err *err)
{
	agent->seeds = arena_alloc(&agent->parts, sizeof(*agent->seeds));
	agent->peers = xcalloc(AGENT_PEERS_MAX, sizeof(*agent->peers));
	load_given_peers(agent);
	if (agent->options->peers_file[0] && read_file(agent, true, err) < 0)
		return -err->code;
	agent->config.n_peers = agent->n_peers;
	agent->config.peers = agent->peers;
	agent->config.n_missing = count_missing(agent);
	agent->config.missing = agent->seeds->missing;
	return 0;
}

int agent_seeds_check(const struct options *options, struct err *err)
{
	struct endpoint peers[OPTIONS_PEERS_MAX + 1];
	struct bytes content = { 0 };
	int result;

	if (!options->peers_file[0])
		return 0;
	result = file_read_public(options->peers_file, ENDPOINTS_FILE_MAX, &content, err);
	if (result == 0 &&
	    endpoints_decode(content, options->config.port, peers, OPTIONS_PEERS_MAX + 1, err) < 0)
		result = err_wrap(err, "%s", options->peers_file);
	bytes_free(content);
	return result < 0 ? err_wrap(err, "--peers-file") : 0;
}

static bool have_same_peers(const struct options *a, const struct options *b)
{
	for (size_t i = 0; i < a->n_peers && i < b->n_peers; i++)
		if (strcmp(a->peers[i].host, b->peers[i].host) != 0 ||
		    a->peers[i].port != b->peers[i].port)
			return false;
	return a->n_peers == b->n_peers;
}

void agent_seeds_reload(struct agent *agent, const struct options *old)
{
	struct agent_seeds_file *file = &agent->seeds->file;
	struct err err = { 0 };

	/* An unchanged list keeps its resolved addresses, because DNS may be down now. */
	if (!have_same_peers(agent->options, old)) {
		if (agent->seeds->names != agent->seeds->resolving)
			free(agent->seeds->names);
		load_given_peers(agent);
	}
	file->n = 0;
	file->trouble[0] = '\0';
	if (agent->options->peers_file[0] && read_file(agent, true, &err) < 0)
		/* The file became invalid after the check. The next poll reports that. */
		file->handled = ~file->seen;
	append_file_peers(agent);
	agent_seeds_start(agent);
}

/* ---- the addresses of the last connections, for the next start */

#define CACHE "cache"

enum { POLL_MS = 1000, SAVE_MS = 10000, CACHE_BYTES = PEER_CACHE_MAX * TEXT_ENDPOINT_MAX };

/* The cache is not synced, and errors are not logged, because the agent works without it. */
static void save_cache(void *arg)
{
	struct agent *agent = arg;
	const struct peer_cache *cache = core_peer_cache(agent->core);
	char text[CACHE_BYTES];
	struct bytes content = endpoints_encode(cache->at, cache->n, text);
	uint32_t sum = crc32c(0, content.data, content.len);
	bool changed = sum != agent->seeds->cache_sum;
	struct err err = { 0 };

	if (changed && file_swap(&agent->claim.state, CACHE, content, false, &err) == 0)
		agent->seeds->cache_sum = sum;
	agent->cache_ip_len = cache->n > 0 ? cache->at[0].ip_len : 0;
	loop_timer_start(&agent->seeds->cache_timer, cache->n > 0 ? SAVE_MS : POLL_MS);
}

void agent_seeds_read_cache(struct agent *agent, struct peer_cache *ret)
{
	struct bytes content = { 0 };
	struct err err = { 0 };
	int n = file_read(&agent->claim.state, CACHE, CACHE_BYTES, &content, &err);

	if (n == 0)
		n = endpoints_decode(content, agent->config.port, ret->at, PEER_CACHE_MAX, &err);
	if (n < 0 && n != -ENOENT)
		log_line(agent->log, LOG_INFO, "the cache of peers: %s -> ignored", ERR_TEXT(&err));
	ret->n = n < 0 ? 0 : (size_t)n;
	agent->cache_ip_len = ret->n > 0 ? ret->at[0].ip_len : 0;
	bytes_free(content);
}

/* ---- the timers */

void agent_seeds_open(struct agent *agent)
{
	loop_timer_init(&agent->loop, &agent->seeds->cache_timer, save_cache, agent);
	loop_timer_start(&agent->seeds->cache_timer, POLL_MS);
	loop_timer_init(&agent->loop, &agent->seeds->names_timer, resolve_names, agent);
	loop_timer_init(&agent->loop, &agent->seeds->file.timer, poll_file, agent);
}

void agent_seeds_start(struct agent *agent)
{
	if (agent->options->peers_file[0])
		loop_timer_start(&agent->seeds->file.timer, FILE_AGAIN_MS);
	resolve_names(agent);
}

void agent_seeds_free(struct agent *agent)
{
	if (!agent->seeds)
		return;
	free(agent->peers);
	free(agent->seeds->names);
}
