/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl peers` prints a row for each node: its liveness, connection, path and encryption. */
#include <string.h>

#include "cli/cli.h"
#include "cli/print.h"

/* Lists a peer's properties, such as its software versions, below its row. Without `verbose`, it
 * lists only those that differ from this node's. */
static void note_facts(struct table *table, const Weft__Local__Peer *peer,
		       const Weft__Local__Peer *self, bool verbose)
{
	for (size_t i = 0; i < peer->n_facts && i < self->n_facts; i++) {
		const char *value = peer->facts[i]->value, *own = self->facts[i]->value;
		char *name = arena_printf(table->arena, "%.63s", peer->facts[i]->name);

		for (char *at = name; (at = strchr(at, '_'));)
			*at = ' ';
		if (*value && verbose)
			print_table_note(table, "%s %s", name, value);
		else if (*value && strcmp(value, own) != 0)
			print_table_note(table, "%s %s, this node %s", name, value, own);
	}
}

static enum print_colour colour_of(bool bad, bool doubtful)
{
	return bad ? SHOW_BAD : doubtful ? SHOW_WARN : SHOW_PLAIN;
}

/* Appends how long a state has lasted, as in "down 3 min". If `good` is set, the state is healthy
 * and is returned without a duration. */
static const char *with_age(struct table *table, const char *state, bool good, uint64_t age_ms)
{
	return good ? state
		    : arena_printf(table->arena, "%s %s", state,
				   print_format_age(TEXT_BUF(AGE), age_ms));
}

static void add_path(struct table *table, const Weft__Local__Peer *peer)
{
	const char *text = "-";

	if (peer->path != QUERY_PATH_UNKNOWN)
		text = arena_printf(table->arena, "%s%s",
				    with_age(table, query_path_state_name(peer->path),
					     peer->path == QUERY_PATH_REACHABLE,
					     peer->path_since_ms),
				    peer->native ? ", native" : "");
	if (*peer->relay && peer->path == QUERY_PATH_REACHABLE)
		text = arena_printf(table->arena, "via %s", peer->relay);
	else if (*peer->relay)
		text = arena_printf(table->arena, "%s, via %s", text, peer->relay);
	print_table_cell(table, "PATH", "%s", text)->colour =
		colour_of(query_path_is_faulty(peer->path), peer->path == QUERY_PATH_SILENT);
	print_table_cell(table, ">RTT", "%s",
			 peer->rtt_us ? client_query_rtt(TEXT_BUF(RTT), peer->rtt_us) : "-");
	print_table_cell(table, ">LOSS", peer->path > QUERY_PATH_SILENT ? "%u%%" : "-",
			 peer->loss_percent);
}

static bool has_encryption(const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_peers; i++)
		if (status->peers[i]->encryption > PAIR_IS_PLAIN)
			return true;
	return false;
}

static void add_encryption(struct table *table, const Weft__Local__Peer *peer)
{
	print_table_cell(table, "PAIR", "%s",
			 peer->encryption ? pair_state_name(peer->encryption) : "-")
		->colour = colour_of(
		peer->encryption == PAIR_IS_CUT || peer->encryption == PAIR_IS_EXPOSED, false);
	if (*peer->encryption_why)
		print_table_note(table, "%s", peer->encryption_why);
}

static void print_peers(struct arena *arena, const Weft__Local__Status *status, bool verbose)
{
	bool encrypts = has_encryption(status);
	struct table table = { arena };

	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];
		bool alive = peer->state == LIVENESS_ALIVE || peer->state == LIVENESS_SELF;
		const char *state = with_age(&table, liveness_name(peer->state), alive && !verbose,
					     peer->since_ms);

		print_table_cell(&table, "NODE", "%s", peer->name)->width_max = 20;
		print_table_cell(&table, "STATE", "%s", state)->colour = colour_of(
			peer->state == LIVENESS_DOWN,
			peer->state == LIVENESS_SUSPECT || peer->state == LIVENESS_UNHEARD);
		add_path(&table, peer);
		if (encrypts)
			add_encryption(&table, peer);
		print_table_cell(&table, "ADDRESS", "%s%s", *peer->underlay ? peer->underlay : "-",
				 !peer->behind_nat             ? ""
				 : strchr(peer->underlay, ':') ? " (firewall)"
							       : " (NAT)");
		if (!status->election || status->election->store != LEDGER_IN_KUBERNETES)
			print_table_cell(&table, "ROLE", "%s", peer->manager ? "manager" : "-");
		if (verbose) {
			print_table_cell(&table, "CONN", "%s", peer_conn_name(peer->connection));
			print_table_cell(&table, "ENDPOINT", "%s",
					 *peer->endpoint ? peer->endpoint : "-");
			print_table_cell(&table, "OVERLAY IP", "%s",
					 *peer->overlay_ip ? peer->overlay_ip : "-");
			print_table_cell(&table, ">BLOCKS", "%u", peer->blocks);
		}
		if (*peer->why)
			print_table_note(&table, "%s", peer->why);
		if (peer->path == QUERY_PATH_SMALL)
			print_table_note(&table, "packets above %u bytes do not reach it",
					 peer->path_mtu);
		/* We compare each peer with this node, which client_ask_status() sorts first. */
		if (status->peers[0]->connection == PEER_CONN_SELF)
			note_facts(&table, peer, status->peers[0], verbose);
	}
	print_table_end(&table);
}

static enum exit_status run_peers(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_PEERS);

	if (call->json)
		json_end(call, json_field(json_with("node", status->name), &status->base,
					  &status->peers));
	else
		print_peers(call->arena, status, call->verbose);
	return EXIT_OK;
}

const struct verb verb_peers = {
	.name = "peers",
	.summary = "list the nodes and the network path to each",
	.options = { "verbose" },
	.help = "Lists every node in the cluster, as seen from this node. Indented lines below a\n"
		"row describe a problem with that node, or how it differs from this one.\n\n"
		"STATE says whether the node's agent is responding:\n\n"
		"  alive         The agent is responding.\n"
		"  suspect       At least one node cannot reach the agent.\n"
		"  down          The agent was suspect and has still not responded. The routes to\n"
		"                its pods stay in place.\n"
		"  left          The node has left the cluster with 'weftctl leave'.\n"
		"  not heard of  The node is a member, but there has been no sign of it since the\n"
		"                local agent started.\n\n"
		"A time after the state says how long this node has seen that state; for \"down\"\n"
		"it includes the time as \"suspect\". To avoid false alarms, an agent does not\n"
		"suspect other nodes in the first minute after it starts or loses most of its\n"
		"connections.\n\n"
		"PATH is the result of probes that take the same route as pod traffic:\n\n"
		"  reachable        The path works.\n"
		"  lossy            Some packets are lost.\n"
		"  no tcp           UDP gets through, but TCP does not.\n"
		"  small            Small packets get through, but large ones are lost.\n"
		"  unreachable in   Packets from the peer do not reach this node.\n"
		"  unreachable out  Packets from this node do not reach the peer.\n"
		"  unreachable      Packets are lost in both directions.\n"
		"  silent           There is no reply, possibly because the peer's agent is not\n"
		"                   running.\n\n"
		"A path marked \"native\" bypasses the tunnel (see WEFT_NATIVE_ROUTING), and one\n"
		"marked \"via NODE\" is relayed by that node. RTT is the round-trip time between\n"
		"the two agents, and LOSS is the share of recent probes that did not reach the\n"
		"peer. In a cluster of more than 30 nodes, only busy peers and a changing sample\n"
		"of the others are probed.\n\n"
		"If encryption is in use, PAIR describes the traffic between the two nodes:\n\n"
		"  encrypted  It is encrypted with WireGuard.\n"
		"  changing   Encryption is being turned on or off.\n"
		"  plain      It is unencrypted, and no setting asks for encryption.\n"
		"  exposed    It is still unencrypted, although encryption is required.\n"
		"  cut        It is blocked, because encryption is required but does not work.\n\n"
		"Options:\n"
		"  -v  Also show each node's overlay address, its number of address blocks, and\n"
		"      the TCP connection between the agents (CONN). That is \"dialled\" if this\n"
		"      node opened it, \"accepted\" if the peer did, or \"none\", which is normal\n"
		"      with more than eight nodes.\n",
	.run = run_peers,
};
