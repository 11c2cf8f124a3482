/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells a node where to find its cluster, after the node that it used to dial got a new address.
 *
 * A member needs no token for this, and the one that it joined with has usually expired. So we let
 * the agent try the address: its handshake shows whether a node of this cluster is there.
 */
#include <poll.h>

#include "base/text.h"
#include "cli/enrol.h"
#include "cli/print.h"
#include "io/os/resolver.h"

enum { TRY_S = 15, POLL_MS = 100 };

static void write_settings(const struct enrolment *e)
{
	struct err err = { 0 };

	if (enrol_write_file(e->arena, e->conf_path, bytes_of(e->conf), 0644, &err) < 0)
		die(e->call, EXIT_FAILED, "%s", ERR_TEXT(&err));
}

static void reload_settings(const struct call *call)
{
	client_ask(call, REQUEST(RELOAD, .reload = true), CLIENT_CHANGE_MS);
}

/* Formats an address as the agent's status and WEFT_PEER have it. */
static const char *address_text(const struct enrolment *e, struct ip ip, uint16_t port)
{
	if (port == 0 || port == e->options.config.port)
		return arena_strdup(e->arena, text_ip(TEXT_BUF(IP), ip.b, ip.len));
	return arena_strdup(e->arena, text_endpoint(TEXT_BUF(ENDPOINT), ip.b, ip.len, port));
}

static const Weft__Local__Seed *find_seed(const Weft__Local__Status *status, const char *address)
{
	for (size_t i = 0; i < status->n_seeds; i++)
		if (strcmp(status->seeds[i]->address, address) == 0)
			return status->seeds[i];
	return NULL;
}

static const Weft__Local__Target *find_target(const Weft__Local__Status *status,
					      const char *address)
{
	for (size_t i = 0; i < status->n_targets; i++)
		if (strcmp(status->targets[i]->target, address) == 0)
			return status->targets[i];
	return NULL;
}

/* What the agent has found at the new address. */
struct trial {
	const char *node; /* the name of the node that has accepted it, or NULL */
	const char *why;  /* the reason if `node` is NULL */
	bool is_final;
};

static void check_address(const struct enrolment *e, const Weft__Local__Status *status,
			  const char *address, struct trial *trial)
{
	const Weft__Local__Target *target = find_target(status, address);
	const Weft__Local__Seed *seed = find_seed(status, address);

	if (seed && seed->reached) {
		trial->node = arena_strdup(e->arena, seed->node);
		trial->is_final = true;
	} else if (target && target->state != TARGET_NO_ANSWER) {
		trial->why = arena_strdup(e->arena, target->why);
		trial->is_final = true;
	} else if (status->state == AGENT_IS_REFUSED) {
		trial->why = "says that this machine is no longer a member: join with a new token";
	} else if (target) {
		trial->why = arena_printf(e->arena, "cannot be reached: %s", target->why);
	}
}

static struct trial await_agent(const struct call *call, const struct enrolment *e,
				const struct peer_name *member)
{
	int64_t end_ms = talk_now_ms() + (int64_t)(call->wait_s ?: TRY_S) * 1000;
	struct trial trial = { .why = "does not answer: is weftd running there?" };
	struct resolver_query dns = { .host = member->host,
				      .prefer_ipv6 =
					      strchr(client_ask_status(call, 0)->underlay, ':') };

	resolver_lookup(&dns);
	if (dns.n == 0)
		return (struct trial){ .why = "cannot be resolved: check the name" };
	while (!trial.is_final && talk_now_ms() < end_ms) {
		const Weft__Local__Status *status;

		poll(NULL, 0, POLL_MS);
		status = client_ask_status(call, WITH_PEERS);
		for (size_t i = 0; i < dns.n; i++)
			check_address(e, status, address_text(e, dns.ip[i], member->port), &trial);
	}
	return trial;
}

/* Returns true if this entry of WEFT_PEER is the former address of `node`. `before` is the status
 * from before the new address was tried. After a restart, the agent may not know whose address it
 * was, but if there is only one entry, the new address can only be meant to replace it. */
static bool is_replaced(const struct enrolment *e, const Weft__Local__Status *before,
			const struct peer_name *entry, const char *node)
{
	const Weft__Local__Seed *seed;
	struct ip ip;

	if (!text_parse_ip(entry->host, ip.b, &ip.len))
		return false; /* a name may get the new address too */
	seed = find_seed(before, address_text(e, ip, entry->port));
	if (!seed || seed->reached)
		return false;
	return *seed->node ? strcmp(seed->node, node) == 0 : e->options.n_peers == 1;
}

static const char *entry_text(const struct enrolment *e, const struct peer_name *entry)
{
	if (!entry->port)
		return entry->host;
	return arena_printf(e->arena, strchr(entry->host, ':') ? "[%s]:%u" : "%s:%u", entry->host,
			    entry->port);
}

/* The agent would otherwise dial the former address for ever, and report it in the status. */
static void drop_former_address(struct enrolment *e, const Weft__Local__Status *before,
				const char *node)
{
	const char *kept = "";

	enrol_revert(e);
	for (size_t i = 0; i < e->options.n_peers; i++)
		if (!is_replaced(e, before, &e->options.peers[i], node))
			kept = arena_printf(e->arena, "%s%s,", kept,
					    entry_text(e, &e->options.peers[i]));
	enrol_set(e, "WEFT_PEER", arena_printf(e->arena, "%s%s", kept, e->call->arg));
}

void join_again_at(const struct call *call, struct enrolment *e, const struct peer_name *member,
		   bool is_vouched_for)
{
	const Weft__Local__Status *before;
	struct trial trial;

	e->has_new_peer = true;
	if (is_vouched_for && !client_poll_status(call, 0, CLIENT_SHOW_MS).status) {
		write_settings(e);
		return;
	}
	/* If the agent is not running, or rejects the file as it is, fail before we change it. */
	reload_settings(call);
	before = client_ask_status(call, WITH_PEERS);
	write_settings(e);
	reload_settings(call);
	trial = await_agent(call, e, member);
	if (trial.node)
		drop_former_address(e, before, trial.node);
	else if (!is_vouched_for)
		enrol_revert(e);
	write_settings(e);
	reload_settings(call);
	if (!trial.node && !is_vouched_for)
		die(call, EXIT_FAILED, "%s %s -> nothing was changed", call->arg, trial.why);
}
