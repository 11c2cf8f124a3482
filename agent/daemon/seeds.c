/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects the addresses that the agent connects to in order to find its cluster: those given with
 * --peer, and those of recent peers, which are cached on disk. A worker thread resolves host names
 * periodically. Changes are reported to the core as EVENT_PEERS.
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

enum { MISSING_AGAIN_MS = 5000, NAMES_AGAIN_MS = 30000 };

enum { AGENT_PEERS_MAX = 1024 };

/* A --peer given as a host name. */
struct seed_name {
	struct resolver_query asked;
	/* The name and port. This is a copy, because a reload may free the settings while the
	 * worker thread is resolving the name. */
	struct peer_name given;
	bool missing; /* the name does not resolve, which is logged only once */
	/* The result of the last lookup that succeeded, which we keep while DNS is down. */
	size_t n_found;
	struct ip found[NAMES_ADDRESSES_MAX];
};

struct agent_seeds {
	size_t n_names;
	struct seed_name *names;                /* the --peer values that are host names */
	const char *missing[OPTIONS_PEERS_MAX]; /* the unresolved names */
	size_t n_missing;
	struct loop_timer names_timer;
	/* The names that the worker resolves now, or NULL. If a reload replaces `names` meanwhile,
	 * on_resolved() frees these. */
	struct seed_name *resolving;
	size_t n_resolving;
	char refusal[TEXT_LEN_MAX + 1]; /* why the last reload failed, or "" if it did not */
	struct loop_timer cache_timer;
	uint32_t cache_sum;  /* checksum of the cache as last written */
	uint32_t saving_sum; /* checksum of the cache that is being written */
	bool is_saving;
};

static struct endpoint endpoint_of(const struct agent *agent, struct ip ip, uint16_t port)
{
	return endpoint_at(ip, port ? port : agent->config.port);
}

static void add_address(struct agent *agent, struct ip ip, uint16_t port)
{
	struct endpoint peer = endpoint_of(agent, ip, port);
	struct endpoint outer = endpoint_of(agent, agent->options->advertise, 0);

	/* Skip our own public address. Many NATs lack hairpinning, so it would never answer. */
	if (endpoint_eq(&peer, &outer))
		return;
	for (size_t i = 0; i < agent->n_peers; i++)
		if (endpoint_eq(&agent->peers[i], &peer))
			return;
	if (agent->n_peers < AGENT_PEERS_MAX)
		agent->peers[agent->n_peers++] = peer;
}

/* Rebuilds agent->peers. An address that a name no longer has is left out, or we would dial every
 * former address of a dynamic DNS name for ever. */
static void list_addresses(struct agent *agent)
{
	const struct options *options = agent->options;
	const struct agent_seeds *seeds = agent->seeds;
	struct ip ip;

	agent->n_peers = 0;
	for (size_t i = 0; i < options->n_peers; i++)
		if (text_parse_ip(options->peers[i].host, ip.b, &ip.len))
			add_address(agent, ip, options->peers[i].port);
	for (const struct seed_name *name = seeds->names; name < seeds->names + seeds->n_names;
	     name++)
		for (size_t i = 0; i < name->n_found; i++)
			add_address(agent, name->found[i], name->given.port);
}

/* Logs when a name stops resolving, resolves again, or gains an address. */
static void log_name(struct agent *agent, struct seed_name *name, bool is_new)
{
	const struct resolver_query *asked = &name->asked;

	if (asked->n == 0 && !name->missing)
		log_line(agent->log, LOG_WARN,
			 "--peer %s: %s -> retrying every %d s, continuing without it", asked->host,
			 asked->why, MISSING_AGAIN_MS / 1000);
	else if (asked->n > 0 && (name->missing || is_new))
		log_line(agent->log, LOG_INFO, "--peer %s is at %s%s", asked->host,
			 text_ip(TEXT_BUF(IP), asked->ip[0].b, asked->ip[0].len),
			 asked->n > 1 ? " and others" : "");
	name->missing = asked->n == 0;
}

static bool had_address(const struct seed_name *name, const struct ip *ip)
{
	for (size_t i = 0; i < name->n_found; i++)
		if (ip_eq(&name->found[i], ip))
			return true;
	return false;
}

/* Takes over the result of a lookup. Returns true if the name has gained an address. */
static bool keep_resolved(struct agent *agent, struct seed_name *name)
{
	bool any = false;

	for (size_t i = 0; i < name->asked.n; i++)
		any = any || !had_address(name, &name->asked.ip[i]);
	if (name->asked.n > 0) {
		name->n_found = name->asked.n;
		memcpy(name->found, name->asked.ip, sizeof(name->found));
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

static void report_peers(struct agent *agent, bool changed)
{
	struct event event = { .type = EVENT_PEERS };

	event.peers.n = agent->n_peers;
	event.peers.peers = agent->peers;
	event.peers.n_missing = agent->seeds->n_missing;
	event.peers.missing = agent->seeds->missing;
	event.peers.trouble = agent->seeds->refusal;
	agent_event(agent, &event);
	if (changed)
		agent_dataplane_check_underlay(agent);
}

void agent_seeds_report(struct agent *agent, const char *refusal)
{
	strcpy(agent->seeds->refusal, refusal);
	report_peers(agent, true);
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
	for (size_t i = 0; i < agent->seeds->n_names; i++)
		changed = keep_resolved(agent, &agent->seeds->names[i]) || changed;
	list_addresses(agent);
	loop_timer_start(&agent->seeds->names_timer,
			 list_missing_names(agent) ? MISSING_AGAIN_MS : NAMES_AGAIN_MS);
	report_peers(agent, changed);
}

static void resolve_on_worker(void *arg)
{
	struct agent *agent = arg;
	const struct agent_seeds *seeds = agent->seeds;

	for (size_t i = 0; i < seeds->n_resolving; i++)
		resolver_lookup(&seeds->resolving[i].asked);
}

static void resolve_names(void *arg)
{
	struct agent *agent = arg;
	struct underlay_config hints = agent_dataplane_underlay_hints(agent);

	if (agent->seeds->resolving || agent->seeds->n_names == 0)
		return;
	agent->seeds->resolving = agent->seeds->names;
	agent->seeds->n_resolving = agent->seeds->n_names;
	/* The peers' addresses help to choose between IPv4 and IPv6, but they include earlier DNS
	 * results. Leave them out, or one lookup would fix the family for all later ones. */
	hints.n_peers = 0;
	for (size_t i = 0; i < agent->seeds->n_names; i++)
		agent->seeds->names[i].asked.prefer_ipv6 = host_family(&hints) == 16;
	loop_work(&agent->loop, resolve_on_worker, on_resolved, agent);
}

static void load_given_peers(struct agent *agent)
{
	struct agent_seeds *seeds = agent->seeds;
	const struct options *options = agent->options;

	seeds->n_names = 0;
	seeds->names = xcalloc(options->n_peers + 1, sizeof(*seeds->names));
	for (size_t i = 0; i < options->n_peers; i++) {
		const struct peer_name *given = &options->peers[i];
		struct seed_name *name = &seeds->names[seeds->n_names];
		struct ip ip;

		if (text_parse_ip(given->host, ip.b, &ip.len))
			continue;
		name->given = *given;
		name->asked.host = name->given.host;
		seeds->n_names++;
	}
	list_addresses(agent);
	(void)list_missing_names(agent);
}

void agent_seeds_read(struct agent *agent)
{
	agent->seeds = arena_alloc(&agent->parts, sizeof(*agent->seeds));
	agent->peers = xcalloc(AGENT_PEERS_MAX, sizeof(*agent->peers));
	load_given_peers(agent);
	agent->config.n_peers = agent->n_peers;
	agent->config.peers = agent->peers;
	agent->config.n_missing = agent->seeds->n_missing;
	agent->config.missing = agent->seeds->missing;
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
	/* Rebuilding the list discards the addresses that we have resolved, and DNS may be down
	 * now. Rebuild it only if the --peer values have changed. */
	if (!have_same_peers(agent->options, old)) {
		if (agent->seeds->names != agent->seeds->resolving)
			free(agent->seeds->names);
		load_given_peers(agent);
	}
	agent_seeds_start(agent);
}

/* ---- the addresses of the last connections, for the next start */

#define CACHE "cache"

enum { POLL_MS = 1000, SAVE_MS = 10000, CACHE_BYTES = PEER_CACHE_MAX * TEXT_ENDPOINT_MAX };

static int write_cache(const struct directory *dir, const char *name, struct bytes content,
		       struct err *err)
{
	return file_swap(dir, name, content, false, err);
}

static void on_cache_written(struct agent *agent, const struct err *err)
{
	agent->seeds->is_saving = false;
	if (!err->code)
		agent->seeds->cache_sum = agent->seeds->saving_sum;
}

/* Saves the addresses of recent peers if they have changed. There is no fsync, and errors are not
 * logged, because the agent also works without this cache. */
static void save_cache(void *arg)
{
	struct agent *agent = arg;
	const struct peer_cache *cache = core_peer_cache(agent->core);
	char text[CACHE_BYTES];
	struct bytes content = peer_cache_encode(cache->at, cache->n, text);
	uint32_t sum = crc32c(0, content.data, content.len);
	struct saved_file file = { &agent->claim.state, CACHE, write_cache, on_cache_written };

	if (sum != agent->seeds->cache_sum && !agent->seeds->is_saving) {
		agent->seeds->is_saving = true;
		agent->seeds->saving_sum = sum;
		agent_save(agent, file, content);
	}
	agent->cache_ip_len = cache->n > 0 ? cache->at[0].ip_len : 0;
	loop_timer_start(&agent->seeds->cache_timer, cache->n > 0 ? SAVE_MS : POLL_MS);
}

void agent_seeds_read_cache(struct agent *agent, struct peer_cache *ret)
{
	struct bytes content = { 0 };
	struct err err = { 0 };
	int n = file_read(&agent->claim.state, CACHE, CACHE_BYTES, &content, &err);

	if (n == 0)
		n = peer_cache_decode(content, agent->config.port, ret->at, PEER_CACHE_MAX, &err);
	if (n < 0 && n != -ENOENT)
		log_line(agent->log, LOG_INFO, "the peer cache: %s -> ignored", ERR_TEXT(&err));
	ret->n = n < 0 ? 0 : (size_t)n;
	agent->cache_ip_len = ret->n > 0 ? ret->at[0].ip_len : 0;
	bytes_free(content);
}

/* ---- starting the timers for DNS lookups and the cache, and cleaning up */

void agent_seeds_open(struct agent *agent)
{
	loop_timer_init(&agent->loop, &agent->seeds->cache_timer, save_cache, agent);
	loop_timer_start(&agent->seeds->cache_timer, POLL_MS);
	loop_timer_init(&agent->loop, &agent->seeds->names_timer, resolve_names, agent);
}

void agent_seeds_start(struct agent *agent)
{
	resolve_names(agent);
}

void agent_seeds_free(struct agent *agent)
{
	if (!agent->seeds)
		return;
	free(agent->peers);
	free(agent->seeds->names);
}
