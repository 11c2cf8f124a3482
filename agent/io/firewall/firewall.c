/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Watches other programs' forward chains. If a chain has a drop policy, we append rules that accept
 * pod traffic ("our rules"). If a simulated pod packet is still dropped, we log the problem with a
 * hint on how to fix it.
 *
 * firewall_pass() updates our rules after a change. Slower checks wait for the next
 * firewall_tick().
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/firewall/firewall.h"

#include <linux/netfilter.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/firewall_hint.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/nft/nft.h"
#include "log/log.h"
#include "weft/net.h"

/* The most updates that we make between two ticks. Without a limit, we could loop for ever with a
 * program that removes our rules as soon as we add them. */
enum { WRITES_MAX = 16 };

struct firewall {
	struct log *log;
	struct netlink *nl;
	struct firewall_want want;
	struct firewall_chains chains;
	/* The chains to which we have added our rules, including chains that were deleted since. If
	 * one of them needs our rules again, we report that another program has changed it. */
	struct firewall_chains opened;
	bool chains_changed; /* the list of chains must be read again */
	bool rules_changed;  /* our rules must be checked */
	bool tables_changed; /* the next tick must evaluate the chains again */
	bool postponed;      /* the list of chains must be read again, but only at the next tick */
	/* The size in bytes of the iptables-legacy filter tables, now and at the last tick. They
	 * send no notifications, so a different size is how we notice a change. */
	size_t legacy_size, reported_size;
	int writes_left;
	int failure; /* the last error that we logged, to avoid repeating it */
	struct hint nft_error, legacy_error;
	char logged_error[TEXT_LEN_MAX + 1];
};

struct firewall *firewall_new(struct log *log, struct netlink *nl)
{
	struct firewall *firewall = xcalloc(1, sizeof(*firewall));

	firewall->log = log;
	firewall->nl = nl;
	firewall->writes_left = WRITES_MAX;
	firewall->chains.hook = NF_INET_FORWARD;
	firewall->chains_changed = true;
	return firewall;
}

void firewall_free(struct firewall *firewall)
{
	if (!firewall)
		return;
	free(firewall->chains.items);
	free(firewall->opened.items);
	free(firewall);
}

void firewall_want(struct firewall *firewall, const struct firewall_want *want)
{
	if (memcmp(&firewall->want, want, sizeof(*want)) == 0)
		return;
	firewall->want = *want;
	firewall->opened.n = 0;
	firewall->rules_changed = true;
}

/* ---- handling nftables change notifications */

/* Finds a chain in the list. If `name` is NULL, any chain of the table matches. */
static struct firewall_chain *find_chain(const struct firewall_chains *chains, uint8_t family,
					 const char *table, const char *name)
{
	for (size_t i = 0; i < chains->n; i++) {
		struct firewall_chain *chain = &chains->items[i];

		if (chain->family == family && strcmp(chain->table, table) == 0 &&
		    (!name || strcmp(chain->name, name) == 0))
			return chain;
	}
	return NULL;
}

bool firewall_notify(struct firewall *firewall, const struct nlmsghdr *message)
{
	uint16_t what = NFNL_MSG_TYPE(message->nlmsg_type);
	bool of_table = what == NFT_MSG_NEWTABLE || what == NFT_MSG_DELTABLE;
	bool of_chain = what == NFT_MSG_NEWCHAIN || what == NFT_MSG_DELCHAIN;
	bool of_rule = what == NFT_MSG_NEWRULE || what == NFT_MSG_DELRULE;
	struct firewall_chain about;

	if (of_chain && firewall_chain_parse(message, NF_INET_FORWARD, &about))
		return firewall->chains_changed = true;
	attr_text(nft_attr(message, NFTA_TABLE_NAME), about.table, sizeof(about.table));
	if (!find_chain(&firewall->chains, nft_family(message), about.table, NULL))
		return false;
	firewall->tables_changed = true;
	if (of_table)
		return firewall->chains_changed = true;
	nft_read_name(message, about.name, sizeof(about.name));
	if (!(of_chain || of_rule) ||
	    !find_chain(&firewall->chains, nft_family(message), about.table, about.name))
		return false;
	firewall->chains_changed = firewall->chains_changed || of_chain;
	return firewall->rules_changed = true;
}

void firewall_invalidate(struct firewall *firewall)
{
	/* Notifications were lost, which can happen on every large kube-proxy update. Rereading the
	 * list of chains is slow, so postpone that until the next tick. */
	firewall->rules_changed = firewall->postponed = true;
}

/* ---- does a chain drop pods' packets? */

static bool find_hint(char command[static HINT_MAX], const struct ip_prefix *range,
		      const struct firewall_chain *chain, const struct firewall_walk *walk)
{
	bool ufw = walk->met_ufw;
	struct firewall_hint_chain named = { .tool = ufw ? HINT_UFW : HINT_IPTABLES_LEGACY,
					     .family = "",
					     .table = "filter",
					     .name = "FORWARD" };
	struct firewall_hint_net net = { .ip_len = range->ip.len, .bits = range->len };

	memcpy(net.ip, range->ip.b, sizeof(net.ip));
	if (chain) {
		const char *family = firewall_chain_family(chain);

		named = (struct firewall_hint_chain){
			.tool = firewall_hint_tool_of(family, chain->table, chain->name, ufw),
			.family = family,
			.table = chain->table,
			.name = chain->name
		};
	}
	return walk->mark ? firewall_hint_open_pods(command, &named, &net)
			  : firewall_hint_open_range(command, &named, &net);
}

/* Writes a message that says which chain drops pod traffic, with a command to fix it. `chain` is
 * NULL for iptables-legacy. */
static void describe_drop(struct hint *hint, const struct firewall *firewall,
			  const struct firewall_chain *chain, size_t family,
			  const struct firewall_walk *walk)
{
	char title[FIREWALL_TITLE_MAX], range[FIREWALL_RANGE_MAX], command[HINT_MAX];
	bool fixed = find_hint(command, &firewall->want.ranges[family], chain, walk);
	const char *what = walk->mark ? "visitors of published ports" : "pods' packets";

	firewall_range_text(range, &firewall->want, family);
	if (chain)
		firewall_chain_title(title, chain);
	else
		snprintf(title, sizeof(title), "FORWARD of ip%stables-legacy",
			 family == FIREWALL_V6 ? "6" : "");
	if (fixed)
		hint_set(hint, command, "chain %s drops %s", title, what);
	else if (walk->mark)
		hint_set(hint, "", "chain %s drops %s: accept packets to %s", title, what, range);
	else
		hint_set(hint, "",
			 "chain %s drops pods' packets: accept packets from %s and their replies",
			 title, range);
}

/* Simulates pod traffic in both directions through `chain`, or through the `legacy` table if
 * `chain` is NULL. Describes the first drop in `hint`, unless that already describes one. */
static void look_for_drop(struct hint *hint, const struct firewall *firewall,
			  const struct firewall_chain *chain, const struct firewall_legacy *legacy,
			  size_t family)
{
	enum { ARRIVING, LEAVING, VISITING };
	struct firewall_want want = firewall->want;

	for (int device = 0; device <= want.transports; device++) {
		for (int way = ARRIVING; way <= (want.has_targets ? VISITING : LEAVING); way++) {
			struct firewall_walk walk;

			firewall_walk_init(&walk, &want, family, way == LEAVING);
			if (way == VISITING)
				firewall_walk_as_visitor(&walk);
			if (!hint->text[0] &&
			    (chain ? firewall_nft_drops(firewall->nl, chain, &walk)
				   : firewall_legacy_drops(legacy, &walk)))
				describe_drop(hint, firewall, chain, family, &walk);
		}
		memcpy(want.tunnel, WEFT_WG_NAME, sizeof(WEFT_WG_NAME));
	}
}

static void walk_nft(struct firewall *firewall)
{
	firewall->tables_changed = false;
	firewall->nft_error = (struct hint){ 0 };
	for (size_t family = 0; family < FIREWALL_FAMILIES; family++)
		for (size_t i = 0; i < firewall->chains.n && firewall->want.ranges[family].len; i++)
			if (firewall_chain_sees(&firewall->chains.items[i], family))
				look_for_drop(&firewall->nft_error, firewall,
					      &firewall->chains.items[i], NULL, family);
}

static void walk_legacy(struct firewall *firewall)
{
	firewall->legacy_error = (struct hint){ 0 };
	firewall->legacy_size = 0;
	for (size_t family = 0; family < FIREWALL_FAMILIES; family++) {
		struct firewall_legacy table;

		if (firewall->want.ranges[family].len == 0)
			continue;
		firewall_legacy_read(family, "filter", NF_INET_FORWARD, &table);
		look_for_drop(&firewall->legacy_error, firewall, NULL, &table, family);
		firewall->legacy_size += table.size;
		free(table.entries);
	}
}

const struct hint *firewall_error(const struct firewall *firewall)
{
	return firewall->nft_error.text[0] ? &firewall->nft_error : &firewall->legacy_error;
}

bool firewall_tick(struct firewall *firewall, bool *legacy_changed)
{
	firewall->writes_left = WRITES_MAX;
	firewall->chains_changed = firewall->chains_changed || firewall->postponed;
	firewall->postponed = false;
	/* If a table is owned by a process, the kernel removes it without a notification when that
	 * process exits. We could then keep reporting a drop by a chain that no longer exists, so
	 * while we report one, we reread the chains at every tick if any of them is in such a
	 * table. */
	for (size_t i = 0; i < firewall->chains.n && firewall->nft_error.text[0]; i++)
		firewall->chains_changed = firewall->chains_changed ||
					   firewall->chains.items[i].owned;
	if (firewall->chains_changed || firewall->rules_changed)
		return true;
	if (firewall->tables_changed)
		walk_nft(firewall);
	walk_legacy(firewall);
	if (firewall->legacy_size != firewall->reported_size)
		*legacy_changed = true;
	firewall->reported_size = firewall->legacy_size;
	return strcmp(firewall_error(firewall)->text, firewall->logged_error) != 0;
}

static void log_error_change(struct firewall *firewall)
{
	const char *error = firewall_error(firewall)->text;

	if (strcmp(error, firewall->logged_error) == 0)
		return;
	snprintf(firewall->logged_error, sizeof(firewall->logged_error), "%s", error);
	if (error[0])
		log_line(firewall->log, LOG_WARN, "%s -> pods are cut off until this is fixed",
			 error);
	else
		log_notice(firewall->log,
			   "no chain drops pods' packets any more -> pods are reachable again");
}

/* ---- keeping our accept rules in other programs' chains */

static void note_opening(struct firewall *firewall, const struct firewall_chain *chain,
			 const struct firewall_opening *opening, struct firewall_report *report)
{
	struct firewall_chains *opened = &firewall->opened;
	struct firewall_chain *known = find_chain(opened, chain->family, chain->table, chain->name);
	char title[FIREWALL_TITLE_MAX];

	if (known && opening->wanted == 0) {
		*known = opened->items[--opened->n];
	} else if (!known && opening->wanted > 0 && opened->n < FIREWALL_CHAINS_MAX) {
		*VEC_PUSH(opened->items, opened->n, opened->cap) = *chain;
	}
	if (opening->sent == 0)
		return;
	firewall->writes_left--;
	report->sent += opening->sent;
	report->repaired += known && opening->wanted > 0;
	firewall_chain_title(title, chain);
	if (opening->wanted == 0)
		log_line(firewall->log, LOG_INFO, "chain %s %s -> Weft's rules removed from it",
			 title,
			 firewall->want.open ? "needs no rules for pods any more"
					     : "is no longer opened for pods");
	else if (known)
		log_line(firewall->log, LOG_WARN,
			 "chain %s: changed by another program -> Weft's rules restored at its end",
			 title);
	else
		log_line(firewall->log, LOG_INFO,
			 "chain %s has policy drop -> %u rules for pods appended "
			 "(--open-forward=auto)",
			 title, opening->wanted);
}

static int open_chains(struct firewall *firewall, struct firewall_report *report, struct err *err)
{
	int result = firewall->chains_changed
			     ? firewall_chains_read(firewall->nl, &firewall->chains, err)
			     : 0;

	firewall->chains_changed = firewall->rules_changed = false;
	for (size_t i = 0; i < firewall->chains.n; i++) {
		const struct firewall_chain *chain = &firewall->chains.items[i];
		struct firewall_opening opening;
		char title[FIREWALL_TITLE_MAX];
		struct err refused = { 0 };

		if (firewall->writes_left == 0)
			firewall->postponed = true;
		else if (firewall_open(firewall->nl, chain, &firewall->want, &opening, &refused) ==
			 0)
			note_opening(firewall, chain, &opening, report);
		else if (result == 0)
			result = err_set(err, refused.code, "chain %s: %s",
					 firewall_chain_title(title, chain), refused.text);
	}
	return result;
}

void firewall_pass(struct firewall *firewall, struct firewall_report *ret)
{
	char reason[LOG_ERROR_TEXT_MAX];
	struct err err = { 0 };

	*ret = (struct firewall_report){ 0 };
	if (firewall->chains_changed || firewall->rules_changed) {
		int result = open_chains(firewall, ret, &err);

		if (result < 0 && result != firewall->failure)
			log_line(firewall->log, LOG_WARN, "--open-forward: %s -> retrying",
				 log_error_text(reason, &err));
		firewall->failure = result;
		firewall->postponed = firewall->postponed || result < 0;
		walk_nft(firewall);
		walk_legacy(firewall);
	}
	log_error_change(firewall);
}

int firewall_inspect(struct netlink *nl, const struct firewall_want *want, struct hint *ret,
		     struct err *err)
{
	struct firewall *firewall = firewall_new(NULL, nl);
	int result = firewall_chains_read(nl, &firewall->chains, err);

	firewall->want = *want;
	for (size_t i = 0; want->open && i < firewall->chains.n; i++)
		if (!firewall->chains.items[i].owned)
			firewall->chains.items[i].drops = false;
	walk_nft(firewall);
	walk_legacy(firewall);
	*ret = *firewall_error(firewall);
	firewall_free(firewall);
	return result;
}

int firewall_reset(struct log *log, struct netlink *nl, struct err *err)
{
	struct firewall *firewall = firewall_new(log, nl);
	struct firewall_report report = { 0 };
	int result;

	firewall->writes_left = FIREWALL_CHAINS_MAX;
	result = open_chains(firewall, &report, err);
	firewall_free(firewall);
	return result < 0 ? result : report.sent > 0;
}
