/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes the ledger's entries for exits and published ports. Unlike other entries, these grow and
 * shrink: a command adds or removes some networks or ports, and leaves the others. All of them list
 * the same nodes, because WireGuard accepts an address of the internet from only one peer.
 */
#include "core/ledger/private.h"

#include "base/text.h"
#include "core/api/mutants.h"

const struct access_entry *entries_front(const struct ledger_config *config)
{
	FOR_EACH_ENTRY (entry, config)
		if (entries_uses_front(entry))
			return entry;
	return NULL;
}

const char *entries_port_text(char text[static TEXT_ENTRY_MAX], struct port_range ports)
{
	char last[TEXT_ENTRY_MAX] = "", to[TEXT_ENTRY_MAX] = "";

	if (ports.last != ports.first)
		text_line(last, "-%u", ports.last);
	if (ports.to != ports.first)
		text_line(to, ":%u", ports.to);
	text_line(text, "%u%s%s%s", ports.first, last, to,
		  ports.protocol == PROTOCOL_UDP ? "/udp" : "");
	return text;
}

/* ---- the front nodes */

/* Whether the front nodes stay as they are, or the new list has one of them. In both cases the
 * operator knows of them. */
static bool continues_front(const struct ledger *ledger, const struct access_entry *old,
			    const struct access_entry *new)
{
	bool has_member = false;

	for (size_t i = 0; i < old->n_nodes; i++) {
		if (access_has_node(new, &old->nodes[i]))
			return true;
		has_member |= ledger_member(ledger, &old->nodes[i]) != NULL;
	}
	return !has_member;
}

static void choose_nodes(const struct ledger *ledger, struct access_entry *new, struct reply *reply)
{
	const struct access_entry *front = entries_front(&ledger->config);
	const struct access_entry *same = entries_find(&ledger->config, new);

	for (size_t i = 0; i < new->n_nodes; i++)
		if (RULE(front_is_member, !ledger_member(ledger, &new->nodes[i])))
			return ledger_reply(reply, OUTCOME_DENIED,
					    "that node is not in the cluster");
	if (RULE(front_is_named, new->n_nodes == 0 && !front))
		return ledger_reply(reply, OUTCOME_DENIED,
				    "name the public node, as in 'via NODE'");
	if (new->n_nodes == 0 && front) {
		new->n_nodes = front->n_nodes;
		memcpy(new->nodes, front->nodes, sizeof(new->nodes));
	}
	FOR_EACH_ENTRY (entry, &ledger->config)
		if (entries_uses_front(entry) && entry != same &&
		    RULE(front_is_shared, !continues_front(ledger, entry, new)))
			return ledger_reply(
				reply, OUTCOME_DENIED,
				"all exits and published ports use one public node at a "
				"time: name it too, as in 'via NEW,OLD', to move them");
}

/* ---- exits */

/* There is at most one exit. */
bool entries_exit_is_same(const struct access_entry *a, const struct access_entry *b)
{
	(void)a;
	(void)b;
	return true;
}

void entries_exit_title(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry)
{
	(void)entry;
	text_line(text, "exit");
}

bool entries_append_scope(char scopes[static NAME_LEN_MAX + 1], const char *scope)
{
	size_t len = strlen(scopes);

	if (len + 1 + strlen(scope) > NAME_LEN_MAX)
		return false;
	if (len > 0)
		scopes[len++] = ',';
	memcpy(scopes + len, scope, strlen(scope) + 1);
	return true;
}

/* Appends those scopes of `from` that `except` does not have. Returns false if they do not fit. */
static bool append_scopes(struct access_entry *to, const struct access_entry *from,
			  const struct access_entry *except)
{
	struct access_entry one = { 0 };

	for (const char *list = from->scopes; access_next_scope(&list, one.scopes);)
		if (!entries_share_scope(&one, except) &&
		    !entries_append_scope(to->scopes, one.scopes))
			return false;
	return true;
}

void entries_exit_prepare(const struct ledger *ledger, struct access_entry *new,
			  struct reply *reply)
{
	const struct access_entry *old = entries_find(&ledger->config, new);
	struct access_entry asked = *new;

	choose_nodes(ledger, new, reply);
	if (reply->outcome != OUTCOME_OK || !old)
		return;
	memcpy(new->scopes, old->scopes, sizeof(new->scopes));
	if (RULE(exit_has_room, !append_scopes(new, &asked, old)))
		ledger_reply(reply, OUTCOME_DENIED, "the exit has no room for more networks");
}

void entries_exit_check_removal(const struct ledger_config *config,
				const struct access_entry *asked, struct reply *reply)
{
	const struct access_entry *old = entries_find(config, asked);

	if (RULE(removed_exit_exists, !old || (*asked->scopes && !entries_share_scope(old, asked))))
		ledger_reply(reply, OUTCOME_DENIED,
			     "there is no such exit; see 'weftctl route list'");
}

/* A request without scopes removes them all. */
bool entries_exit_subtract(struct access_entry *entry, const struct access_entry *asked)
{
	struct access_entry old = *entry;

	*entry->scopes = '\0';
	if (*asked->scopes)
		(void)append_scopes(entry, &old, asked);
	return *entry->scopes != '\0';
}

/* ---- ports */

bool entries_ports_is_same(const struct access_entry *a, const struct access_entry *b)
{
	return strcmp(a->ports.target, b->ports.target) == 0 && strcmp(a->scopes, b->scopes) == 0;
}

void entries_ports_title(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry)
{
	text_line(text, "published port %s%s",
		  entries_port_text(TEXT_BUF(ENTRY), *entry->ports.ranges),
		  entry->ports.n > 1 ? " with others" : "");
}

size_t entries_ports_bytes(const struct access_entry *entry)
{
	return strlen(entry->ports.target) + 16 * entry->ports.n;
}

static bool is_valid(struct port_range ports)
{
	int width = ports.last - ports.first;

	return (ports.protocol == PROTOCOL_TCP || ports.protocol == PROTOCOL_UDP) &&
	       ports.first > 0 && width >= 0 && ports.to > 0 && ports.to + width <= UINT16_MAX &&
	       (ports.to == ports.first || width < SHIFTED_PORTS_MAX);
}

static bool is_same_range(struct port_range a, struct port_range b)
{
	return a.protocol == b.protocol && a.first == b.first && a.last == b.last;
}

bool entries_ports_subtract(struct access_entry *entry, const struct access_entry *asked)
{
	size_t n_before = entry->ports.n;

	entry->ports.n = 0;
	for (size_t i = 0; i < n_before; i++) {
		bool goes = false;

		for (size_t k = 0; k < asked->ports.n; k++)
			goes |= is_same_range(entry->ports.ranges[i], asked->ports.ranges[k]);
		if (!goes)
			entry->ports.ranges[entry->ports.n++] = entry->ports.ranges[i];
	}
	return entry->ports.n > 0;
}

static void check_is_free(const struct access_entry *holder, struct port_range ports,
			  struct reply *reply)
{
	for (size_t i = 0; i < holder->ports.n; i++)
		if (RULE(port_is_free, port_ranges_overlap(holder->ports.ranges[i], ports)))
			ledger_reply(
				reply, OUTCOME_DENIED,
				"port %s is already published for %.60s in %.60s; remove it first",
				entries_port_text(TEXT_BUF(ENTRY), holder->ports.ranges[i]),
				holder->ports.target, holder->scopes);
}

/* The new ranges go last, where core/access/claims.c expects them. */
void entries_ports_prepare(const struct ledger *ledger, struct access_entry *new,
			   struct reply *reply)
{
	const struct access_entry *old = entries_find(&ledger->config, new);
	struct access_entry asked = *new;

	choose_nodes(ledger, new, reply);
	if (reply->outcome != OUTCOME_OK)
		return;
	if (RULE(ports_are_whole, asked.ports.n == 0 || !*asked.ports.target || !*asked.scopes ||
					  strchr(asked.scopes, ',')))
		return ledger_reply(reply, OUTCOME_DENIED,
				    "give some ports, a target, and one network or namespace");
	new->ports.n = old ? old->ports.n : 0;
	if (old)
		memcpy(new->ports.ranges, old->ports.ranges, sizeof(new->ports.ranges));
	(void)entries_ports_subtract(new, &asked);
	for (size_t i = 0; i < asked.ports.n && reply->outcome == OUTCOME_OK; i++) {
		if (RULE(ports_are_valid, !is_valid(asked.ports.ranges[i])))
			return ledger_reply(reply, OUTCOME_DENIED, "these ports are not valid");
		if (RULE(ports_have_room, new->ports.n == PORT_RANGES_MAX))
			return ledger_reply(reply, OUTCOME_DENIED,
					    "a target can have %d ports or ranges",
					    PORT_RANGES_MAX);
		check_is_free(new, asked.ports.ranges[i], reply);
		FOR_EACH_ENTRY (entry, &ledger->config)
			if (entry->kind == ACCESS_PORTS && entry != old)
				check_is_free(entry, asked.ports.ranges[i], reply);
		new->ports.ranges[new->ports.n++] = asked.ports.ranges[i];
	}
}

void entries_ports_check_removal(const struct ledger_config *config,
				 const struct access_entry *asked, struct reply *reply)
{
	size_t n_found = 0;

	FOR_EACH_ENTRY (entry, config) {
		struct access_entry rest = *entry;

		if (entry->kind != ACCESS_PORTS)
			continue;
		(void)entries_ports_subtract(&rest, asked);
		n_found += entry->ports.n - rest.ports.n;
	}
	if (RULE(removed_ports_exist, n_found == 0 || n_found < asked->ports.n))
		ledger_reply(reply, OUTCOME_DENIED,
			     "not all of these ports are published; give them as 'weftctl publish "
			     "list' shows them");
}
