/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a pass over table inet weft. change_table() is the place to start reading. */
#include <netinet/in.h> /* before the kernel's own */

#include "io/ruleset/ruleset.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/xalloc.h"
#include "io/firewall/firewall.h"
#include "io/nft/nft.h"
#include "io/ruleset/private.h"
#include "log/log.h"

/* ---- committing without notifications */

/*
 * Commits a transaction of ruleset.c. While anybody listens, the kernel makes a notification of 4
 * KiB for each element, which costs four times as much as the element. So for a large transaction
 * our monitor stops listening. The ruleset's generation shows whether another program acted
 * meanwhile.
 */

enum { LARGE_BYTES = 8192 }; /* about 500 elements of the set of members */

/* Waits until other programs' commits have sent their notifications, which happens after they raise
 * the generation. An empty transaction does that, because it needs the same lock. */
static int await_commits(struct netlink *nl, struct err *err)
{
	const char *set = nft_sets[NFT_MEMBERS].name;
	struct netlink_batch batch = nft_begin(nl, NFT_ANY_GENERATION);
	struct nlmsghdr *message = nft_put_ours(&batch, NFT_MSG_NEWSETELEM, 0, set);

	mnl_attr_nest_end(message, mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS));
	netlink_batch_tolerate(&batch, ENOENT); /* without a table it waits just the same */
	return nft_commit(&batch, err);
}

/* Like nft_commit(). `monitor` may be NULL. Sets *missed if it may have lost a notification. */
static int nft_quiet_commit(struct netlink_batch *batch, struct netlink *monitor, bool *missed,
			    struct err *err)
{
	static const int group = NFNLGRP_NFTABLES;
	struct netlink *nl = batch->nl;
	uint32_t before, after;
	int result, listening;

	if (!monitor || netlink_batch_bytes(batch) < LARGE_BYTES ||
	    nft_read_generation(nl, &before, NULL) < 0 || await_commits(nl, NULL) < 0)
		return nft_commit(batch, err);
	(void)setsockopt(monitor->fd, SOL_NETLINK, NETLINK_DROP_MEMBERSHIP, &group, sizeof(group));
	result = nft_commit(batch, err);
	listening = netlink_subscribe(monitor, 1, &group, result < 0 ? NULL : err);
	if (nft_read_generation(nl, &after, NULL) < 0 || after != before + (result == 0))
		*missed = true;
	return result < 0 ? result : listening;
}

/* ---- the state */

enum {
	RENEWALS_MAX = 3,    /* between two ticks; each sends all flows down the slow path once */
	REPAIRS_LOGGED = 10, /* of one reading; the rest are counted in one line */
	DATAGRAMS_MAX =
		512, /* in one call, so that a flood of notifications cannot block the loop */
};

struct nft {
	struct log *log;
	struct netlink *nl, *monitor;
	struct firewall *firewall;
	struct nft_settings settings;
	struct nft_items want;
	struct nft_items have; /* as last read or written */
	struct nft_elements sets[NFT_SETS];
	struct nft_filter filter;
	struct nft_counts counts;
	/* see nft_filter_is_due(), nft_renew_flowtable() and nft_has_narrowed() */
	bool filter_due, renew, narrowed;
	bool read;           /* as in struct nft_report */
	bool settled;        /* a pass has succeeded, so any later difference is drift */
	bool differs;        /* `want` may differ from `have` */
	bool stale;          /* `have` may differ from the kernel */
	bool missed;         /* notifications may have been lost during our commit */
	bool cannot_lock;    /* the kernel is too old */
	bool host_changed;   /* the host's firewall may now stop a flow in the flowtable */
	uint8_t renewals;    /* for that reason, since the last tick */
	bool audit;          /* the caller asks for a reading */
	uint32_t generation; /* of the ruleset, before the last reading */
	uint32_t reads;
	uint32_t found;    /* changes by others, in the last reading */
	uint32_t repairs;  /* changes by others, since the last good pass */
	struct hint lacks; /* the missing modules, as last logged */
};

struct nft *nft_new(struct log *log, struct netlink *nl, struct netlink *monitor)
{
	struct nft *nft = xcalloc(1, sizeof(*nft));

	nft->log = log;
	nft->nl = nl;
	nft->monitor = monitor;
	nft->firewall = firewall_new(log, nl);
	nft->stale = true;
	for (enum nft_set set = 0; set < NFT_SETS; set++)
		nft_elements_init(&nft->sets[set], &nft_sets[set]);
	nft_filter_init(&nft->filter, &nft->settings, &nft->sets[NFT_INGRESS_POLICY]);
	return nft;
}

void nft_free(struct nft *nft)
{
	if (!nft)
		return;
	firewall_free(nft->firewall);
	nft_filter_done(&nft->filter);
	nft_items_done(&nft->want);
	nft_items_done(&nft->have);
	for (enum nft_set set = 0; set < NFT_SETS; set++)
		nft_elements_done(&nft->sets[set]);
	free(nft);
}

/* ---- the desired state */

static void follow_settings(struct nft *nft)
{
	struct firewall_want firewall = {
		.open = nft->settings.config->open_forward,
		.transports = nft->settings.transports,
		.conntrack = !nft->settings.lacks[NFT_PART_CONNTRACK],
		.ranges = { nft->settings.range, nft->settings.range6 },
	};

	memcpy(firewall.tunnel, nft->settings.tunnel, sizeof(firewall.tunnel));
	firewall_want(nft->firewall, &firewall);
	nft_items_want(&nft->want, &nft->settings);
	nft->differs = nft->filter.review = true;
	nft_ports_want_own(&nft->sets[NFT_WEFT_PORTS], &nft->settings);
	for (enum nft_set set = 0; set < NFT_SETS; set++)
		nft_elements_review(&nft->sets[set]);
}

void nft_want(struct nft *nft, const struct forward *forward)
{
	unsigned char before[sizeof(nft->settings)];

	memcpy(before, &nft->settings, sizeof(before));
	nft_settings_fill(&nft->settings, forward);
	if (nft->want.n == 0 || memcmp(before, (const void *)&nft->settings, sizeof(before)) != 0)
		follow_settings(nft);
}

void nft_want_member(struct nft *nft, enum nft_set set, struct ip ip, bool wanted)
{
	if (ip.len > 0)
		nft_elements_want(&nft->sets[set + (ip.len == 16)], ip.b, wanted);
}

/* The key is the sender, padded to 4 bytes, and the block. */
static void want_sender(struct nft_elements *set, struct bytes sender, uint32_t block, bool wanted)
{
	uint8_t key[NFT_KEY_MAX] = { 0 };

	memcpy(key, sender.data, sender.len);
	memcpy(key + set->set->key_len - 4, ip_from4(block).b, 4);
	nft_elements_want(set, key, wanted);
}

static void want_vxlan_from(struct nft *nft, struct ip from, uint32_t block, bool wanted)
{
	struct nft_elements *senders = &nft->sets[NFT_VXLAN_SOURCES + (from.len == 16)];
	struct ip six = nft_ip6_of(&nft->settings, block);
	struct bytes sender = { from.b, from.len };

	want_sender(senders, sender, block, wanted);
	if (six.len > 0)
		want_sender(senders, sender, six.b[6] * 256u + six.b[7], wanted);
}

void nft_want_run(struct nft *nft, const struct want_nexthop *nexthop, bool wanted)
{
	struct bytes nic = { nexthop->nic.b, sizeof(nexthop->nic) };

	for (uint32_t block = nexthop->run.ip; prefix_has(nexthop->run, block);
	     block += BLOCK_SIZE) {
		struct ip six = nft_ip6_of(&nft->settings, block);

		memset(six.b + 8, 0, 8);
		if (nexthop->sealed) {
			nft_elements_want(&nft->sets[NFT_ENCRYPTED_BLOCKS], ip_from4(block).b,
					  wanted);
			if (six.len > 0)
				nft_elements_want(&nft->sets[NFT_ENCRYPTED_BLOCKS6], six.b, wanted);
		} else if (nexthop->dst.len > 0) {
			want_vxlan_from(nft, nexthop->dst, block, wanted);
			if (nexthop->via.relay.len && !ip_eq(&nexthop->via.relay, &nexthop->dst))
				want_vxlan_from(nft, nexthop->via.relay, block, wanted);
			if (!mac_is_zero(&nexthop->nic))
				want_sender(&nft->sets[NFT_NATIVE_SOURCES], nic, block, wanted);
		}
	}
}

/* The key is an address and up to two numbers. A port fills the first half of a number. */
static void want_tuple(struct nft *nft, enum nft_set set, struct ip ip, uint32_t a, uint32_t b)
{
	uint8_t key[NFT_KEY_MAX] = { 0 };
	struct writer w = writer_to(key, sizeof(key));

	writer_put(&w, ip.b, ip.len);
	writer_be32(&w, a);
	writer_be32(&w, b);
	if (ip.len > 0)
		nft_elements_want(&nft->sets[set + (ip.len == 16)], key, true);
}

bool nft_want_relays(struct nft *nft, const struct want_relays *want)
{
	struct nft_settings *settings = &nft->settings;
	bool relaying = want->n_carried > 0 || want->n_ignored > 0 ||
			(settings->relaying && !want->known);
	bool differs = relaying != settings->relaying || want->known != settings->relays_known ||
		       want->notes_flows != settings->notes_flows;

	if (!relaying && !differs)
		return false;
	for (enum nft_set set = NFT_RELAY_VXLAN_PAIRS; set <= NFT_STALE_WG_ENDPOINTS6; set++)
		nft_elements_want_none(&nft->sets[set]);
	for (size_t i = 0; i < want->n_carried; i++) {
		const struct want_carried *c = &want->carried[i];
		struct reader mac = reader_of((struct bytes){ c->to_mac.b + 2, 4 });
		struct ip from = ip_from4(c->from_ip);

		want_tuple(nft, NFT_RELAY_VXLAN_PAIRS, c->from_underlay, reader_be32(&mac), 0);
		want_tuple(nft, NFT_RELAY_WG_TARGETS, from, (uint32_t)c->to_port << 16, c->to_ip);
		want_tuple(nft, NFT_RELAY_WG_PORTS, from, (uint32_t)c->from_port << 16, 0);
	}
	for (size_t i = 0; i < want->n_ignored; i++)
		want_tuple(nft, NFT_STALE_WG_ENDPOINTS, endpoint_ip(&want->ignored[i]),
			   (uint32_t)want->ignored[i].port << 16, 0);
	settings->relaying = relaying;
	settings->relays_known = want->known;
	settings->notes_flows = want->notes_flows;
	if (differs && nft->want.n > 0)
		follow_settings(nft);
	return true;
}

struct new_flows {
	struct bitmap *blocks;
	uint32_t range;
	bool six;
};

static void mark_new_flow(void *arg, const uint8_t *key)
{
	const struct new_flows *flows = arg;
	struct reader r = reader_of((struct bytes){ key, key ? 8 : 0 });
	uint64_t block = flows->six ? reader_be64(&r)
				    : (reader_be32(&r) - flows->range) / BLOCK_SIZE;

	bitmap_set(flows->blocks, block % BLOCKS_MAX);
}

void nft_read_new_flows(struct nft *nft, struct bitmap *blocks)
{
	for (unsigned six = 0; six < 2; six++) {
		struct new_flows flows = { .blocks = blocks,
					   .range = ip_to4(&nft->settings.range.ip),
					   .six = six };
		const struct nft_set_kind *set = &nft_sets[NFT_NEW_FLOWS + six];

		if (nft_items_find(&nft->have, NFT_ITEM_SET, set->name))
			(void)nft_read_elements(nft->nl, set, mark_new_flow, &flows,
						&(struct err){ 0 });
	}
}

void nft_want_pod(struct nft *nft, const char *host_if, uint32_t ip, bool wanted)
{
	struct ip ip6 = nft_ip6_of(&nft->settings, ip);
	uint8_t key[NFT_KEY_MAX];

	nft_key_of_pod(key, host_if, ip_from4(ip));
	nft_elements_want(&nft->sets[NFT_PODS], key, wanted);
	nft_key_of_pod(key, host_if, ip6);
	if (ip6.len > 0)
		nft_elements_want(&nft->sets[NFT_PODS6], key, wanted);
}

void nft_forget_peers_and_pods(struct nft *nft)
{
	for (enum nft_set set = NFT_MEMBERS; set <= NFT_ENCRYPTED_BLOCKS6; set++)
		nft_elements_want_none(&nft->sets[set]);
	nft_elements_want_none(&nft->sets[NFT_PODS]);
	nft_elements_want_none(&nft->sets[NFT_PODS6]);
}

void nft_want_ports(struct nft *nft, const struct port_mappings *mappings)
{
	bool had = nft->settings.host_ports;

	nft_ports_want(&nft->sets[NFT_HOST_PORTS], mappings);
	nft->settings.host_ports = mappings->n > 0;
	nft->filter_due = true;
	if (had != nft->settings.host_ports && nft->want.n > 0)
		follow_settings(nft);
}

void nft_remember_opened(struct nft *nft, const char *dev)
{
	uint8_t key[NFT_KEY_MAX] = { 0 };

	memcpy(key, dev, strnlen(dev, IFNAME_LEN_MAX));
	nft_elements_want(&nft->sets[NFT_FORWARDING_ENABLED], key, true);
}

void nft_want_filter(struct nft *nft, const struct filter *filter)
{
	if (nft_filter_want(&nft->filter, filter))
		nft->filter_due = true;
}

bool nft_filter_is_due(const struct nft *nft)
{
	return nft->filter_due;
}

void nft_renew_flowtable(struct nft *nft)
{
	nft->renew = nft->filter_due = true;
}

/* ---- what others did */

/* A rule that another program writes with our comment looks like ours in a dump. Only the
 * notification reveals it, so we mark the chain for rewriting. */
static void note_touched(struct nft *nft, const struct nlmsghdr *message)
{
	struct nft_item *chain;
	char name[sizeof(chain->name)];

	attr_text(nft_attr(message, NFTA_RULE_CHAIN), name, sizeof(name));
	chain = nft_items_find(&nft->have, NFT_ITEM_CHAIN, name);
	if (chain)
		chain->touched = true;
	nft_objects_note_touched(&nft->filter.objects, name);
}

/* Any table may drop a packet, and a removed rule may have accepted it. But kube-proxy writes all
 * the time, and means to stop no running flow. */
static bool may_stop_flows(const struct nlmsghdr *message)
{
	char table[64], name[64];

	attr_text(nft_attr(message, NFTA_TABLE_NAME), table, sizeof(table));
	nft_read_name(message, name, sizeof(name));
	return strcmp(table, "kube-proxy") != 0 && strncmp(name, "KUBE-", 5) != 0 &&
	       strncmp(table, NFT_TABLE, 4) != 0;
}

/* Returns true if a pass is needed. */
static bool on_message(struct nft *nft, const struct nlmsghdr *message)
{
	if (message->nlmsg_pid == nft->nl->portid ||
	    NFNL_SUBSYS_ID(message->nlmsg_type) != NFNL_SUBSYS_NFTABLES ||
	    message->nlmsg_type == NFT_TYPE(NFT_MSG_NEWGEN))
		return false;
	if (may_stop_flows(message))
		nft->host_changed = true;
	if (!nft_is_ours(message))
		return firewall_notify(nft->firewall, message);
	if (message->nlmsg_type == NFT_TYPE(NFT_MSG_NEWRULE))
		note_touched(nft, message);
	nft->stale = true;
	return true;
}

static void invalidate_all(struct nft *nft)
{
	nft->stale = true;
	firewall_invalidate(nft->firewall);
}

static bool is_renewal_due(const struct nft *nft)
{
	return nft->host_changed && nft->renewals < RENEWALS_MAX &&
	       nft_has_flowtable(&nft->settings);
}

bool nft_listen(struct nft *nft)
{
	struct netlink_cursor cursor = { nft->monitor, DATAGRAMS_MAX };
	bool due = false;

	while (nft->monitor && netlink_next(&cursor))
		if (on_message(nft, cursor.message))
			due = true;
	if (cursor.error) /* notifications were lost */
		invalidate_all(nft);
	if (cursor.error != 0)
		nft->host_changed = true;
	return due || cursor.error || is_renewal_due(nft);
}

void nft_audit(struct nft *nft)
{
	nft->audit = true;
}

static void report_change(void *arg, const char *fact, const char *decision)
{
	struct nft *nft = arg;

	if (nft->settled && nft->found++ < REPAIRS_LOGGED)
		log_line(nft->log, LOG_WARN, "table inet weft: %s by another program -> %s", fact,
			 decision);
}

/* Takes over the table of an earlier agent. An older release has left no senders in it, so their
 * check would drop every packet until we know the peers. */
static void adopt_table(struct nft *nft, const struct nft_items *is)
{
	const struct nft_item *table = nft_items_find(is, NFT_ITEM_TABLE, NFT_TABLE);

	if (table && table->object_type == TABLE_PERSISTS) {
		struct netlink_batch batch = nft_begin(nft->nl, NFT_ANY_GENERATION);

		attr_put_be32(nft_put_table(&batch, NFT_MSG_NEWTABLE, 0), NFTA_TABLE_FLAGS,
			      TABLE_LOCKED);
		nft->settings.table_flags = nft_commit(&batch, NULL) == 0 ? TABLE_LOCKED : 0;
	}
	if (!nft->settings.relays_known && nft_items_find(is, NFT_ITEM_CHAIN, "relay_vxlan"))
		nft->settings.relaying = true;
	nft_items_want(&nft->want, &nft->settings);
}

/* Replaces `have` by the kernel's items. Returns 1 if the table must be recreated. */
static int read_items(struct nft *nft, struct err *err)
{
	struct nft_items is = { 0 };
	struct nft_reading reading = {
		.nl = nft->nl, .first = !nft->filter.adopted, .report = report_change, .arg = nft
	};
	int result = nft_read_items(nft->nl, &is, err);

	if (result == 0)
		result = nft_objects_read(&nft->filter.objects, &is, &reading, err);
	if (result < 0) {
		nft_items_done(&is);
		return result;
	}
	for (size_t i = 0; i < nft->have.n; i++) {
		struct nft_item *chain =
			nft_items_find(&is, NFT_ITEM_CHAIN, nft->have.items[i].name);

		if (chain && nft->have.items[i].touched)
			chain->touched = true;
	}
	if (reading.first)
		adopt_table(nft, &is);
	if (is.n > 0) {
		nft_items_compare(&nft->have, &is, &nft->want, report_change, nft);
	} else if (nft->settled && nft->have.n > 0) {
		nft->found++;
		log_line(nft->log, LOG_WARN,
			 "table inet weft deleted by another program -> restored");
	}
	nft_items_done(&nft->have);
	nft->have = is;
	return result;
}

/* Returns 1 if the table must be recreated. */
static int read_table(struct nft *nft, struct err *err)
{
	int result = nft_read_generation(nft->nl, &nft->generation, err);
	bool recreate = false;

	nft->found = 0;
	nft->differs = true;
	if (result == 0)
		result = read_items(nft, err);
	recreate = result > 0;
	if (result >= 0)
		result = nft_read_counters(nft->nl, false, &nft->counts, err);
	for (enum nft_set set = 0; set < NFT_SETS && result >= 0; set++)
		if (!(nft_sets[set].flags & NFT_SET_EVAL) &&
		    nft_items_find(&nft->have, NFT_ITEM_SET, nft_sets[set].name)) {
			result = nft_elements_read(&nft->sets[set], nft->nl, report_change, nft,
						   err);
			recreate = recreate || result > 0;
		}
	if (nft->found > REPAIRS_LOGGED)
		log_line(nft->log, LOG_WARN,
			 "table inet weft: %u more changes like these -> repaired",
			 nft->found - REPAIRS_LOGGED);
	nft->repairs += nft->found;
	if (result < 0)
		return result;
	nft_filter_note_read(&nft->filter, &nft->sets[NFT_PODS]);
	return recreate || (nft->have.n > 0 &&
			    !nft_items_agree(&nft->have, &nft->want, NFT_ITEM_TABLE, NFT_TABLE));
}

/* ---- the pass */

/* Adds the policies to the desired state, and marks a flowtable that must be replaced. */
static void plan_table(struct nft *nft, bool recreate)
{
	struct nft_item *flowtable = nft_items_find(&nft->have, NFT_ITEM_FLOWTABLE, NFT_FLOWTABLE);

	if (recreate)
		nft_objects_note_empty(&nft->filter.objects);
	if (nft_filter_plan(&nft->filter) != nft->settings.filtering) {
		nft->settings.filtering = !nft->settings.filtering;
		nft_items_want(&nft->want, &nft->settings);
		nft->differs = true;
	}
	if (nft->renew && flowtable) {
		flowtable->shape[0] = '\0';
		nft->differs = nft->read = true;
	}
}

/* Locks the table with the first isolated pod, and no sooner, because a file with a copy of a
 * locked table cannot be loaded. Returns true if the table must be recreated to get its new
 * flags. */
static bool plan_lock(struct nft *nft)
{
	struct nft_settings *settings = &nft->settings;
	bool is = settings->table_flags != 0;
	bool wanted = settings->config->lock_table && (is || settings->filtering);

	if (wanted == is || nft->cannot_lock || nft_filter_holds(&nft->filter))
		return false;
	nft->cannot_lock = wanted && !nft_can_lock(nft->nl);
	if (nft->cannot_lock)
		return false;
	settings->table_flags = wanted ? TABLE_LOCKED : 0;
	follow_settings(nft);
	plan_table(nft, true);
	nft->read = true; /* the flowtable is new */
	return true;
}

/* The order matters: a map's elements refer to chains, and those refer to sets and to chain
 * `policy_exceptions`. */
static void put_policy_removals(struct nft *nft, struct netlink_batch *batch)
{
	for (enum nft_set map = NFT_INGRESS_POLICY; map < NFT_SETS; map++)
		if (nft_items_find(&nft->have, NFT_ITEM_SET, nft_sets[map].name))
			nft_elements_put(&nft->sets[map], batch, NFT_MSG_DELSETELEM);
	nft_objects_put_removals(&nft->filter.objects, batch);
}

static void put_elements(struct nft *nft, enum nft_set set, bool recreate,
			 struct netlink_batch *batch)
{
	enum nft_extra extra = nft_sets[set].extra;
	bool keep = (extra >= NFT_EXTRA_WAITS && !nft->settings.peers_known) ||
		    (extra == NFT_EXTRA_RELAY && !nft->settings.relays_known);

	if (nft->differs && (recreate || !nft_items_agree(&nft->have, &nft->want, NFT_ITEM_SET,
							  nft_sets[set].name)))
		nft_elements_note_empty(&nft->sets[set], keep);
	if (!nft_items_find(&nft->want, NFT_ITEM_SET, nft_sets[set].name))
		return;
	if (set == NFT_OFFLOAD_CANDIDATES &&
	    nft->renew) /* without a list, this removes all elements */
		nft_put_ours(batch, NFT_MSG_DELSETELEM, 0, nft_sets[set].name);
	if (nft_sets[set].data_len > 0 && !keep) /* a key may come again, with other data */
		nft_elements_put(&nft->sets[set], batch, NFT_MSG_DELSETELEM);
	nft_elements_put(&nft->sets[set], batch, NFT_MSG_NEWSETELEM);
	if (!keep)
		nft_elements_put(&nft->sets[set], batch, NFT_MSG_DELSETELEM);
}

/* With `recreate`, the whole table is replaced. That is atomic too, but all objects get new
 * handles. */
static int write_table(struct nft *nft, bool recreate, struct nft_report *report, struct err *err)
{
	static const struct nft_items nothing;
	struct netlink_batch batch = nft_begin(nft->nl, NFT_ANY_GENERATION);
	int result;

	plan_table(nft, recreate);
	if (plan_lock(nft))
		recreate = true;
	if (!recreate)
		put_policy_removals(nft, &batch);
	else if (nft->have.n > 0)
		nft_put_table(&batch, NFT_MSG_DELTABLE, 0);
	if (nft->differs)
		nft_items_put(&batch, recreate ? &nothing : &nft->have, &nft->want, &nft->settings,
			      &nft->counts);
	nft_objects_put_new(&nft->filter.objects, &batch);
	for (enum nft_set set = 0; set < NFT_SETS; set++)
		put_elements(nft, set, recreate, &batch);
	report->sent = (uint32_t)batch.n - 1;
	result = nft_quiet_commit(&batch, nft->monitor, &nft->missed, err);
	for (enum nft_set set = 0; set < NFT_SETS; set++)
		nft_elements_settle(&nft->sets[set], result == 0);
	nft_objects_settle(&nft->filter.objects, result == 0);
	if (result < 0)
		return result;
	if (nft->differs)
		nft_items_copy(&nft->have, &nft->want);
	/* Flows may have entered the flowtable while another program's change was in force. */
	if (nft->filter.narrowed || (nft->stale && report->sent > 0))
		nft->narrowed = true;
	nft->differs = nft->stale = nft->renew = nft->filter.narrowed = false;
	return 0;
}

static int read_and_write(struct nft *nft, bool recreate, struct nft_report *report,
			  struct err *err)
{
	int result;

	*err = (struct err){ 0 };
	nft->read = true;
	nft->reads++;
	result = read_table(nft, err);
	report->added = !nft->settled && nft->have.n == 0;
	return result < 0 ? result : write_table(nft, recreate || result > 0, report, err);
}

static bool follow_parts(struct nft *nft, bool changed)
{
	if (changed)
		follow_settings(nft);
	return changed;
}

bool nft_tick(struct nft *nft)
{
	bool found = nft->settled && follow_parts(nft, nft_parts_find_new(nft->nl, &nft->settings));

	if (nft->settled && firewall_tick(nft->firewall, &nft->host_changed))
		found = true;
	nft->renewals = 0;
	return found || is_renewal_due(nft);
}

/* Logs missing parts when they change, not at each pass. */
static void log_missing_modules(struct nft *nft)
{
	struct hint lacks;

	nft_parts_describe(nft->settings.lacks, &lacks);
	if (strcmp(lacks.text, nft->lacks.text) == 0)
		return;
	nft->lacks = lacks;
	if (lacks.text[0])
		log_line(nft->log, LOG_WARN, "%s -> the other rules are installed", lacks.text);
	else
		log_notice(nft->log,
			   "the kernel has the missing modules now -> all rules are installed");
}

/* Tries three ways, the cheapest first: write the known difference, read the table and then write,
 * or recreate the table. Only the last removes foreign objects that refer to each other, such as a
 * map and the chain that it jumps to. */
static int change_table(struct nft *nft, struct nft_report *report, struct err *err)
{
	int result;

	nft->filter_due = false;
	if (!nft->stale && write_table(nft, false, report, err) == 0 && !nft->missed)
		return 0;
	if (nft->missed)
		firewall_invalidate(nft->firewall);
	if (nft->missed)
		nft->host_changed = true;
	nft->missed = false;
	nft->stale = true;
	do {
		result = read_and_write(nft, false, report, err);
	} while ((result == -ENOENT || result == -EOPNOTSUPP) &&
		 follow_parts(nft, nft_parts_find_missing(nft->nl, &nft->settings)));
	/* -EPERM: another program owns the table */
	if (result < 0 && result != -EPERM && !nft_filter_holds(&nft->filter))
		result = read_and_write(nft, true, report, err);
	if (nft->missed)
		nft->stale = nft->filter_due = true;
	return result;
}

int nft_pass(struct nft *nft, struct nft_report *ret, struct err *err)
{
	struct err refused = { 0 };
	uint32_t generation = 0, reads = nft->reads;
	struct firewall_report firewall;
	int result;

	*ret = (struct nft_report){ 0 };
	nft->filter_due = false;
	if (nft->want.n == 0)
		return 0;
	nft_listen(nft);
	if (nft->audit && (nft_read_generation(nft->nl, &generation, &refused) < 0 ||
			   generation != nft->generation))
		invalidate_all(nft);
	nft->audit = false;
	if (is_renewal_due(nft)) {
		nft->renew = true;
		nft->host_changed = false;
		nft->renewals++;
	}
	result = change_table(nft, ret, &refused);
	if (result == 0 && nft->reads == reads)
		result =
			nft_read_counters(nft->nl, nft->settings.filtering, &nft->counts, &refused);
	memcpy(ret->dropped, nft->counts.packets, sizeof(ret->dropped));
	ret->relayed_bytes = nft->counts.bytes[NFT_RELAYED];
	ret->wanted = (uint32_t)nft->want.n;
	for (enum nft_set set = 0; set < (nft->settings.filtering ? NFT_SETS : NFT_INGRESS_POLICY);
	     set++)
		ret->wanted += (uint32_t)nft->sets[set].keys.n;
	ret->wanted += (uint32_t)nft->filter.objects.all.n;
	if (result < 0) {
		ret->sent = ret->added = 0;
		return err_set(err, refused.code, "table inet weft: %s", refused.text);
	}
	ret->added = ret->added ? ret->wanted : 0;
	ret->flowtable = nft_items_find(&nft->have, NFT_ITEM_FLOWTABLE, NFT_FLOWTABLE) != NULL;
	ret->repaired = nft->repairs;
	ret->read = nft->read;
	nft->read = false;
	nft->repairs = 0;
	nft->settled = true;
	log_missing_modules(nft);
	/* Our rules in other programs' chains rely on our table's checks, so they come last. */
	firewall_pass(nft->firewall, &firewall);
	ret->sent += firewall.sent;
	ret->reopened = firewall.repaired;
	return 0;
}

void nft_report_errors(const struct nft *nft, struct kernel_report *report)
{
	report->lacks = nft->lacks;
	report->firewall = *firewall_error(nft->firewall);
	report->table_reads = nft->reads;
}

bool nft_isolates(const struct nft *nft, const char *host_if)
{
	return !nft->filter.adopted || nft_filter_isolates(&nft->filter, host_if);
}

bool nft_has_narrowed(struct nft *nft)
{
	bool narrowed = nft->narrowed;

	nft->narrowed = false;
	return narrowed && nft->settings.filtering && nft_has_flowtable(&nft->settings);
}

int nft_policy_counters(struct nft *nft, struct nft_policy_counter **ret, size_t *ret_n,
			struct err *err)
{
	return nft_read_policy_counters(nft->nl, ret, ret_n, err);
}

static int change_for_add(struct nft *nft, const char *what, const char *host_if, struct err *err)
{
	struct err refused = { 0 };

	if (nft->want.n == 0)
		return err_refuse(err, EAGAIN, "table inet weft is not set up yet: try again");
	if (change_table(nft, &(struct nft_report){ 0 }, &refused) < 0)
		return err_set(err, refused.code, "install the %s of %s: %s", what, host_if,
			       refused.text);
	if (nft->read)
		nft->filter_due = true; /* a new flowtable needs a pass for its devices */
	return 0;
}

int nft_open_ports(struct nft *nft, const char *host_if, struct err *err)
{
	if (change_for_add(nft, "hostPorts", host_if, err) < 0)
		return -err->code;
	if (!nft->settings.lacks[NFT_PART_NAT] && !nft->settings.lacks[NFT_PART_ADDRESS_NAT])
		return 0;
	return err_refuse(err, EOPNOTSUPP,
			  "the pod has a hostPort, and the kernel lacks NAT: run 'modprobe -a "
			  "nf_conntrack nft_ct nft_chain_nat nft_masq nft_nat'");
}

/* Any failure fails the ADD, because the rules drop all packets of a host veth that is in no
 * map. */
static int allow_with_filter(struct nft *nft, const char *host_if, uint32_t ip, struct err *err)
{
	nft_want_pod(nft, host_if, ip, true);
	nft_filter_note_add(&nft->filter, host_if);
	if (change_for_add(nft, "policies", host_if, err) < 0)
		return -err->code;
	if (nft->settings.lacks[NFT_PART_CONNTRACK] && nft_filter_isolates(&nft->filter, host_if))
		return err_refuse(err, EOPNOTSUPP,
				  "a policy selects this pod, and the kernel lacks nf_conntrack: "
				  "run 'modprobe -a nf_conntrack nft_ct'");
	return 0;
}

int nft_allow_pod(struct nft *nft, const char *host_if, uint32_t ip, struct err *err)
{
	struct netlink_batch batch;
	struct nft_list list = { .batch = &batch,
				 .what = NFT_MSG_NEWSETELEM,
				 .set = &nft_sets[NFT_PODS] };
	struct err refused = { 0 };
	uint8_t key[NFT_KEY_MAX];
	int result;

	if (nft->settings.filtering || nft->filter.objects.filter.needed)
		return allow_with_filter(nft, host_if, ip, err);
	if (nft->settings.range6.len > 0)
		nft->filter_due = true; /* the next pass fills NFT_PODS6 */
	nft_key_of_pod(key, host_if, ip_from4(ip));
	batch = nft_begin(nft->nl, NFT_ANY_GENERATION);
	nft_put_element(&list, key);
	result = nft_commit(&batch, &refused);
	if (result == 0)
		nft_elements_note_added(&nft->sets[NFT_PODS], key);
	if (result == 0 || result == -ENOENT)
		return 0;
	return err_set(err, refused.code, "allow %s to use its address: %s", host_if, refused.text);
}
