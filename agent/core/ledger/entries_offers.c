/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Splits an offer into clauses. An offer is an entry that opens a node's services, its LAN or its
 * internet line, and a clause is the part of it that concerns one scope, guest or range of ports.
 * A node's root agrees to clauses (core/access/agreements.c), so whatever a manager adds to an
 * offer later is a new clause, and whatever it takes away needs no new agreement.
 */
#include "core/ledger/private.h"

#include <assert.h>
#include <sodium/crypto_generichash.h>

bool entries_is_offer_of(const struct access_entry *entry, const struct uid *node)
{
	if (entry->kind == ACCESS_MULTICAST ||
	    (entry->kind == ACCESS_CLIENT && !entry->client.has_exit))
		return false;
	return access_has_node(entry, node);
}

/* `form` keeps a scope from passing for a guest. */
static struct clause hash_clause(const struct access_entry *offer, char form, const void *user,
				 size_t len)
{
	const struct ip_prefix *to = &offer->route.prefix;
	crypto_generichash_state state;
	struct clause clause;

	crypto_generichash_init(&state, NULL, 0, sizeof(clause.b));
	crypto_generichash_update(&state, (uint8_t[]){ (uint8_t)offer->kind, (uint8_t)form }, 2);
	if (offer->kind == ACCESS_ROUTE) {
		crypto_generichash_update(&state, (uint8_t[]){ to->ip.len, to->len }, 2);
		crypto_generichash_update(&state, to->ip.b, to->ip.len);
	}
	crypto_generichash_update(&state, user, len);
	crypto_generichash_final(&state, clause.b, sizeof(clause.b));
	return clause;
}

static struct clause clause_of_client(const struct access_entry *offer)
{
	return hash_clause(offer, 'k', offer->client.key.b, sizeof(offer->client.key.b));
}

/* Where a port leads is no concern of this node's root, since it leads away from the host. */
static struct clause clause_of_ports(const struct access_entry *offer, struct port_range ports)
{
	uint8_t text[5];
	struct writer writer = writer_to(text, sizeof(text));

	writer_u8(&writer, ports.protocol);
	writer_be16(&writer, ports.first);
	writer_be16(&writer, ports.last);
	return hash_clause(offer, 'p', text, sizeof(text));
}

static struct clause clause_of_scope(const struct access_entry *offer, const char *scope)
{
	return hash_clause(offer, 's', scope, strlen(scope));
}

static struct clause clause_of_guest(const struct access_entry *offer, const struct uid *guest)
{
	return hash_clause(offer, 'g', guest->b, sizeof(guest->b));
}

size_t entries_list_clauses(const struct access_entry *offer,
			    struct clause ret[static ENTRY_CLAUSES_MAX])
{
	char scope[NAME_LEN_MAX + 1];
	size_t n = 0;

	assert(offer->kind != ACCESS_MULTICAST);
	if (offer->kind == ACCESS_CLIENT)
		ret[n++] = clause_of_client(offer);
	for (size_t i = 0; offer->kind == ACCESS_PORTS && i < offer->ports.n; i++)
		ret[n++] = clause_of_ports(offer, offer->ports.ranges[i]);
	if (n > 0)
		return n;
	for (const char *list = offer->scopes; access_next_scope(&list, scope);)
		ret[n++] = clause_of_scope(offer, scope);
	for (size_t i = 0; offer->kind == ACCESS_HOST && i < offer->host.n_guests; i++)
		ret[n++] = clause_of_guest(offer, &offer->host.guests[i]);
	assert(n <= ENTRY_CLAUSES_MAX);
	return n;
}

bool entries_keep_clauses(struct access_entry *offer,
			  bool (*stays)(const void *arg, const struct clause *clause),
			  const void *arg)
{
	const struct access_entry whole = *offer;
	char scope[NAME_LEN_MAX + 1];
	struct clause clause;

	if (offer->kind == ACCESS_CLIENT) {
		clause = clause_of_client(offer);
		return stays(arg, &clause);
	}
	if (offer->kind == ACCESS_PORTS) {
		offer->ports.n = 0;
		for (size_t i = 0; i < whole.ports.n; i++) {
			clause = clause_of_ports(offer, whole.ports.ranges[i]);
			if (stays(arg, &clause))
				offer->ports.ranges[offer->ports.n++] = whole.ports.ranges[i];
		}
		return offer->ports.n > 0;
	}
	*offer->scopes = '\0';
	for (const char *list = whole.scopes; access_next_scope(&list, scope);) {
		clause = clause_of_scope(offer, scope);
		if (stays(arg, &clause))
			(void)entries_append_scope(offer->scopes, scope);
	}
	if (offer->kind != ACCESS_HOST)
		return *offer->scopes;
	offer->host.n_guests = 0;
	for (size_t i = 0; i < whole.host.n_guests; i++) {
		clause = clause_of_guest(offer, &whole.host.guests[i]);
		if (stays(arg, &clause))
			offer->host.guests[offer->host.n_guests++] = whole.host.guests[i];
	}
	return *offer->scopes || offer->host.n_guests > 0;
}

bool entries_have_clause(const struct ledger_config *config, const struct uid *node,
			 const struct clause *clause)
{
	struct clause all[ENTRY_CLAUSES_MAX];

	FOR_EACH_ENTRY (entry, config) {
		size_t n = entries_is_offer_of(entry, node) ? entries_list_clauses(entry, all) : 0;

		for (size_t i = 0; i < n; i++)
			if (memcmp(&all[i], clause, sizeof(*clause)) == 0)
				return true;
	}
	return false;
}
