/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the ledger's list of access entries (docs/internals/access.md). What differs from one
 * kind of entry to another is in entries_kinds.c. */
#include "core/ledger/private.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "core/api/mutants.h"

/* The entries are part of the ledger's config row, along with the network policies. That row must
 * fit into one message between agents, so the entries' total size is limited. */
enum { ENTRIES_BYTES_MAX = 16 << 10 };

static size_t entry_bytes(const struct access_entry *entry)
{
	/* A later command may give such an entry more nodes. */
	size_t n_nodes = entries_uses_front(entry) ? ACCESS_GATEWAYS_MAX : entry->n_nodes;

	return 64 + 18 * n_nodes + strlen(entry->scopes) + entries_kind(entry)->more_bytes(entry);
}

size_t entries_bytes(const struct ledger_config *config)
{
	size_t bytes = 0;

	FOR_EACH_ENTRY (entry, config)
		bytes += entry_bytes(entry);
	return bytes;
}

const struct access_entry *entries_find(const struct ledger_config *config,
					const struct access_entry *like)
{
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == like->kind && entries_kind(like)->is_same(entry, like))
			return entry;
	return NULL;
}

const struct access_entry *entries_client_at(const struct ledger_config *config, uint32_t address)
{
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_CLIENT && entry->client.address == address)
			return entry;
	return NULL;
}

bool entries_share_scope(const struct access_entry *a, const struct access_entry *b)
{
	char ours[NAME_LEN_MAX + 1], theirs[NAME_LEN_MAX + 1];

	for (const char *list = a->scopes; access_next_scope(&list, ours);)
		for (const char *other = b->scopes; access_next_scope(&other, theirs);)
			if (strcmp(ours, theirs) == 0)
				return true;
	return false;
}

const char *entries_title(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry)
{
	entries_kind(entry)->title(text, entry);
	return text;
}

const struct access_entry *entries_route_into(const struct ledger_config *config,
					      struct ip_prefix prefix)
{
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_ROUTE && ip_prefix_overlaps(entry->route.prefix, prefix))
			return entry;
	return NULL;
}

/* Passes a copy of each entry to stays(), which may change it, and removes those for which that
 * returns false. Then appends `added`, unless it is NULL. */
static void put_list(struct ledger *ledger, bool (*stays)(struct access_entry *, const void *),
		     const void *arg, const struct access_entry *added)
{
	struct ledger_config config = ledger->config;
	struct access_entry *list = xcalloc(config.n_access + 1, sizeof(*list));

	config.access = list;
	config.n_access = 0;
	config.changed = ledger->version;
	FOR_EACH_ENTRY (entry, &ledger->config) {
		list[config.n_access] = *entry;
		config.n_access += stays(&list[config.n_access], arg);
	}
	for (size_t i = 0; added && entries_uses_front(added) && i < config.n_access; i++)
		if (entries_uses_front(&list[i])) {
			list[i].n_nodes = added->n_nodes;
			memcpy(list[i].nodes, added->nodes, sizeof(added->nodes));
		}
	if (added)
		list[config.n_access++] = *added;
	ledger_put_config(ledger, &config);
	free(list);
}

static bool survives_addition(struct access_entry *entry, const void *arg)
{
	const struct access_entry *added = arg;

	return entry->kind != added->kind || !entries_kind(added)->is_same(entry, added);
}

static bool survives_removal(struct access_entry *entry, const void *arg)
{
	const struct access_entry *asked = arg;

	return entry->kind != asked->kind || entries_kind(asked)->subtract(entry, asked);
}

static bool goes_with_node(const struct access_entry *entry, const struct uid *uid)
{
	return entries_kind(entry)->nodes == ENTRY_IS_ON_NODE && access_has_node(entry, uid);
}

static bool survives_node(struct access_entry *entry, const void *uid)
{
	return !goes_with_node(entry, uid);
}

/* Removes the entries of a node that is leaving the cluster. Routes for which it was the gateway
 * are kept. Without the route, packets for that LAN would be treated as ordinary external traffic,
 * and leave through the sender's own node. */
void entries_remove_node(struct ledger *ledger, const struct uid *uid)
{
	FOR_EACH_ENTRY (entry, &ledger->config)
		if (goes_with_node(entry, uid))
			return put_list(ledger, survives_node, uid, NULL);
}

/* ---- applying a command */

static void check_room(const struct ledger_config *config, const struct access_entry *entry,
		       struct reply *reply)
{
	const struct access_entry *old = entries_find(config, entry);
	size_t bytes = entries_bytes(config) + entry_bytes(entry) - (old ? entry_bytes(old) : 0);

	if (RULE(entries_count, config->n_access == ACCESS_ENTRIES_MAX && !old) ||
	    RULE(entries_size, bytes > ENTRIES_BYTES_MAX))
		ledger_reply(reply, OUTCOME_DENIED,
			     "the cluster has %zu clients, routes, targets and multicast networks, "
			     "and no room for more",
			     config->n_access);
}

static bool add_entry(struct ledger *ledger, struct access_entry entry, struct reply *reply)
{
	const struct entry_kind *kind = entries_kind(&entry);
	uint32_t block;

	kind->prepare(ledger, &entry, reply);
	check_room(&ledger->config, &entry, reply);
	if (reply->outcome != OUTCOME_OK)
		return false;
	ledger->version++;
	put_list(ledger, survives_addition, &entry, &entry);
	if (!kind->block)
		return true;
	block = kind->block(ledger, &entry);
	if (!ledger_owns(ledger, &entry.nodes[0], block))
		ledger_set_block(ledger, block, BLOCK_OWNED, &entry.nodes[0], EVIDENCE_GRANTED);
	return true;
}

bool entries_apply(struct ledger *ledger, const struct access_change *change, struct reply *reply)
{
	const struct access_entry *asked = &change->entry;

	reply->outcome = OUTCOME_OK;
	if (!change->removes)
		return add_entry(ledger, *asked, reply);
	entries_kind(asked)->check_removal(&ledger->config, asked, reply);
	if (reply->outcome != OUTCOME_OK)
		return false;
	ledger->version++;
	put_list(ledger, survives_removal, asked, NULL);
	return true;
}
