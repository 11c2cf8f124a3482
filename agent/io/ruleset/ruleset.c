/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps Weft's nftables table (inet weft) in sync with the desired state. Each pass sends the
 * difference as one transaction. Start reading at change_table().
 *
 * The monitor is the socket that receives nftables notifications. The generation is a number that
 * the kernel increments with every commit by any program. ruleset_tick() is called every 10
 * seconds. A locked table is one that only our socket can change.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/ruleset/ruleset.h"

#include <errno.h>
#include <linux/netfilter.h>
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
 * As long as anyone is subscribed, the kernel allocates a 4 KiB notification for each set element,
 * which costs four times as much as adding the element. Our monitor therefore unsubscribes during a
 * large transaction. The ruleset's generation number tells us afterwards whether we missed another
 * program's commit.
 */

/* A transaction counts as large from this size, which is about 500 IPv4 set elements. */
enum { LARGE_BYTES = 8192 };

/* Waits for any commit that another program has in progress. The kernel raises the generation
 * before it sends the notifications, so if we unsubscribed between the two, we would miss a change
 * without noticing. We wait by sending an empty transaction, which needs the lock that the other
 * commit holds. */
static int await_commits(struct netlink *nl, struct err *err)
{
	const char *set = nft_sets[NFT_MEMBERS].name;
	struct netlink_batch batch = nft_begin(nl, NFT_ANY_GENERATION);
	struct nlmsghdr *message = nft_put_ours(&batch, NFT_MSG_NEWSETELEM, 0, set);

	mnl_attr_nest_end(message, mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS));
	netlink_batch_tolerate(&batch, ENOENT); /* a failed request waits for the lock too */
	return nft_commit(&batch, err);
}

/* Like nft_commit(), but unsubscribes `monitor` during a large transaction. `monitor` may be NULL.
 * Sets *missed if we may have missed another program's notification. */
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

/* ---- struct ruleset: the desired table, and what we know of the kernel's */

enum {
	/* The most repairs that are logged each time we read the table. The rest are summarised in
	 * one line. */
	REPAIRS_LOGGED = 10,
	/* Limits the reads per call, so that a notification flood cannot block the event loop. */
	DATAGRAMS_MAX = 512,
};

struct ruleset {
	struct log *log;
	struct netlink *nl, *monitor;
	struct firewall *firewall;
	struct ruleset_settings settings;
	struct ruleset_items want;
	struct ruleset_items have; /* the kernel's table, as last read or written */
	struct elements sets[NFT_SETS];
	struct address_sets address_sets;
	struct arena lists; /* holds settings.lans and settings.nodes */
	uint64_t access_serial;
	unsigned had;      /* the subjects of ruleset_has_had() */
	bool is_releasing; /* the next read shows a subject that has been held */
	bool is_miswired;  /* another program has changed the table netdev weft */
	bool wiring_due;
	struct ruleset_filter filter;
	struct ruleset_counts counts;
	struct ruleset_doubts doubts;
	bool filter_due; /* changes, such as to policies or host ports, are waiting for a pass */
	bool settled;    /* a pass has succeeded, so later differences are another program's work */
	bool differs;    /* `want` may differ from `have` */
	bool stale;      /* `have` may differ from the kernel */
	bool missed;     /* notifications may have been lost during our commit */
	bool cannot_lock;    /* the kernel is too old for TABLE_LOCKED */
	bool ebpf;           /* the fast path is running */
	bool audit;          /* the next pass must read the table if the generation has changed */
	uint32_t generation; /* the ruleset's generation just before we last read the table */
	uint32_t reads;
	/* Counts our commits that may have changed the fixed rules and sets. After such a
	 * commit, the flows that rules had recorded in set `asked_pods` may be lost. */
	uint32_t rewrites;
	uint32_t restorations; /* counts the commits that have undone another program's change */
	uint32_t found;        /* changes by other programs that the last read found */
	uint32_t repairs;      /* changes by other programs since the last successful pass */
	struct hint lacks;     /* the missing modules, as last logged */
};

struct ruleset *ruleset_new(struct log *log, struct netlink *nl, struct netlink *monitor)
{
	static const struct want_access unknown;
	struct ruleset *ruleset = xcalloc(1, sizeof(*ruleset));

	arena_init(&ruleset->lists, ARENA_UNLIMITED);
	ruleset->settings.access = &unknown;
	ruleset->settings.held = (1u << SUBJECTS) - 1;
	ruleset->log = log;
	ruleset->nl = nl;
	ruleset->monitor = monitor;
	ruleset->firewall = firewall_new(log, nl);
	ruleset->stale = true;
	for (enum ruleset_set set = 0; set < NFT_SETS; set++)
		elements_init(&ruleset->sets[set], &nft_sets[set]);
	ruleset_filter_init(&ruleset->filter, &ruleset->settings,
			    &ruleset->sets[NFT_INGRESS_POLICY]);
	return ruleset;
}

void ruleset_free(struct ruleset *ruleset)
{
	if (!ruleset)
		return;
	firewall_free(ruleset->firewall);
	ruleset_filter_done(&ruleset->filter);
	address_sets_done(&ruleset->address_sets);
	arena_done(&ruleset->lists);
	ruleset_items_done(&ruleset->want);
	ruleset_items_done(&ruleset->have);
	for (enum ruleset_set set = 0; set < NFT_SETS; set++)
		elements_done(&ruleset->sets[set]);
	free(ruleset);
}

/* Counts through nft_sets[] and the subjects' sets of addresses. Returns NULL after the last. */
static struct elements *set_at(struct ruleset *ruleset, size_t i)
{
	if (i < NFT_SETS)
		return &ruleset->sets[i];
	i -= NFT_SETS;
	return i < ruleset->address_sets.n ? &ruleset->address_sets.items[i]->elements : NULL;
}

#define FOR_EACH_SET(set, ruleset) \
	for (size_t i_of_set = 0; ((set) = set_at(ruleset, i_of_set)); i_of_set++)

/* ---- recording what the next pass must write */

static void follow_firewall(struct ruleset *ruleset)
{
	const struct want_access *access = ruleset->settings.access;
	struct firewall_want firewall = {
		.open = ruleset->settings.config->open_forward,
		.transports = ruleset->settings.transports,
		.conntrack = !ruleset->settings.lacks[NFT_PART_CONNTRACK],
		.ranges = { ruleset->settings.range, ruleset->settings.range6 },
		.is_gateway = access->front.has_entries,
		.allowed = &ruleset->settings.config->allowed,
	};

	for (size_t i = 0; i < access->n_routes; i++)
		firewall.is_gateway |= access->routes[i].gateway.state == GATEWAY_HERE;
	for (size_t i = 0; i < access->front.n_publications; i++)
		firewall.has_targets |= access->front.publications[i].local.n > 0;
	memcpy(firewall.tunnel, ruleset->settings.tunnel, sizeof(firewall.tunnel));
	firewall_want(ruleset->firewall, &firewall);
}

/* `have` lacks the objects of a held subject, so we read the table again when one is released. */
static void follow_subjects(struct ruleset *ruleset)
{
	struct ruleset_settings *settings = &ruleset->settings;

	for (enum ruleset_subject subject = 0; subject < SUBJECTS; subject++)
		if (settings->held & 1u << subject && subject_is_known(settings, subject)) {
			settings->held &= ~(1u << subject);
			ruleset->stale = ruleset->is_releasing = true;
		}
	follow_firewall(ruleset);
	address_sets_follow(&ruleset->address_sets, settings);
	ruleset_claims_want(ruleset->sets, &settings->access->front);
	ruleset_listed_want(&ruleset->sets[NFT_LISTED_PODS], settings->access->listed);
	ruleset_items_want(&ruleset->want, settings);
	if (!ruleset_items_equal(&ruleset->want, &ruleset->have))
		ruleset->differs = true;
}

static void follow_settings(struct ruleset *ruleset)
{
	follow_subjects(ruleset);
	ruleset->differs = ruleset->filter.review = true;
	ruleset_ports_want_own(&ruleset->sets[NFT_WEFT_PORTS], &ruleset->settings);
	for (enum ruleset_set set = 0; set < NFT_SETS; set++)
		elements_review(&ruleset->sets[set]);
}

const struct ruleset_settings *ruleset_settings(const struct ruleset *ruleset)
{
	return &ruleset->settings;
}

bool ruleset_has_had(const struct ruleset *ruleset, enum ruleset_subject subject)
{
	return ruleset->had & 1u << subject;
}

uint32_t ruleset_restorations(const struct ruleset *ruleset)
{
	return ruleset->restorations;
}

static bool has_lists(const struct ruleset_settings *settings, struct prefix_list lans,
		      struct address_list nodes)
{
	if (settings->lans.n != lans.n || settings->nodes.n != nodes.n)
		return false;
	for (size_t i = 0; i < lans.n; i++)
		if (!ip_prefix_eq(settings->lans.items[i], lans.items[i]))
			return false;
	for (size_t i = 0; i < nodes.n; i++)
		if (settings->nodes.items[i] != nodes.items[i])
			return false;
	return true;
}

void ruleset_want_access(struct ruleset *ruleset, const struct want_access *access,
			 struct prefix_list lans, struct address_list nodes)
{
	struct ruleset_settings *settings = &ruleset->settings;

	if (access->serial > 0 && ruleset->access_serial == access->serial &&
	    has_lists(settings, lans, nodes))
		return;
	arena_reset(&ruleset->lists);
	lans.items = arena_memdup(&ruleset->lists, lans.items, lans.n * sizeof(*lans.items));
	nodes.items = arena_memdup(&ruleset->lists, nodes.items, nodes.n * sizeof(*nodes.items));
	ruleset->access_serial = access->serial;
	settings->access = access;
	settings->lans = lans;
	settings->nodes = nodes;
	if (ruleset->want.n > 0)
		follow_subjects(ruleset);
}

void ruleset_want(struct ruleset *ruleset, const struct forward *forward)
{
	unsigned char before[sizeof(ruleset->settings)];

	memcpy(before, &ruleset->settings, sizeof(before));
	ruleset_settings_fill(&ruleset->settings, forward);
	if (ruleset->want.n == 0 ||
	    memcmp(before, (const void *)&ruleset->settings, sizeof(before)) != 0)
		follow_settings(ruleset);
}

void ruleset_want_member(struct ruleset *ruleset, enum ruleset_set set, struct ip ip, bool wanted)
{
	if (ip.len > 0)
		elements_want(&ruleset->sets[set + (ip.len == 16)], ip.b, wanted);
}

/* Adds or removes the element that lets `sender`, an underlay address or a MAC, send from a block.
 * The key is the sender, padded to a multiple of 4 bytes, followed by the block. */
static void want_sender(struct elements *set, struct bytes sender, uint32_t block, bool wanted)
{
	uint8_t key[NFT_KEY_MAX] = { 0 };

	memcpy(key, sender.data, sender.len);
	memcpy(key + set->set->key_len - 4, ip_from4(block).b, 4);
	elements_want(set, key, wanted);
}

static void want_vxlan_from(struct ruleset *ruleset, struct ip from, uint32_t block, bool wanted)
{
	struct elements *senders = &ruleset->sets[NFT_VXLAN_SOURCES + (from.len == 16)];
	struct ip six = ruleset_ip6_of(&ruleset->settings, block);
	struct bytes sender = { from.b, from.len };

	want_sender(senders, sender, block, wanted);
	if (six.len > 0)
		want_sender(senders, sender, six.b[6] * 256u + six.b[7], wanted);
}

void ruleset_want_run(struct ruleset *ruleset, const struct want_nexthop *nexthop, bool wanted)
{
	struct bytes nic = { nexthop->nic.b, sizeof(nexthop->nic) };

	for (uint32_t block = nexthop->run.ip; prefix_has(nexthop->run, block);
	     block += BLOCK_SIZE) {
		struct ip six = ruleset_ip6_of(&ruleset->settings, block);

		memset(six.b + 8, 0, 8);
		if (nexthop->sealed) {
			elements_want(&ruleset->sets[NFT_ENCRYPTED_BLOCKS], ip_from4(block).b,
				      wanted);
			if (six.len > 0)
				elements_want(&ruleset->sets[NFT_ENCRYPTED_BLOCKS6], six.b, wanted);
		} else if (nexthop->dst.len > 0) {
			want_vxlan_from(ruleset, nexthop->dst, block, wanted);
			if (nexthop->via.relay.len && !ip_eq(&nexthop->via.relay, &nexthop->dst))
				want_vxlan_from(ruleset, nexthop->via.relay, block, wanted);
			if (nexthop->via.spare.len && !ip_eq(&nexthop->via.spare, &nexthop->dst))
				want_vxlan_from(ruleset, nexthop->via.spare, block, wanted);
			if (!mac_is_zero(&nexthop->nic))
				want_sender(&ruleset->sets[NFT_NATIVE_SOURCES], nic, block, wanted);
		}
	}
}

/* Adds an element to one of the sets for relaying. It consists of an address followed by up to two
 * 32-bit words, `a` and `b`. nftables pads a port with two trailing bytes, so callers pass a port
 * shifted left by 16 bits. */
static void want_tuple(struct ruleset *ruleset, enum ruleset_set set, struct ip ip, uint32_t a,
		       uint32_t b)
{
	uint8_t key[NFT_KEY_MAX] = { 0 };
	struct writer w = writer_to(key, sizeof(key));

	writer_put(&w, ip.b, ip.len);
	writer_be32(&w, a);
	writer_be32(&w, b);
	if (ip.len > 0)
		elements_want(&ruleset->sets[set + (ip.len == 16)], key, true);
}

bool ruleset_want_relays(struct ruleset *ruleset, const struct want_relays *want)
{
	struct ruleset_settings *settings = &ruleset->settings;
	bool relaying = want->n_carried > 0 || want->n_ignored > 0 ||
			(settings->relaying && !want->known);
	bool differs = relaying != settings->relaying || want->known != settings->relays_known;

	if (!relaying && !differs)
		return false;
	for (enum ruleset_set set = NFT_RELAY_VXLAN_PAIRS; set <= NFT_STALE_WG_ENDPOINTS6; set++)
		elements_want_none(&ruleset->sets[set]);
	for (size_t i = 0; i < want->n_carried; i++) {
		const struct want_carried *c = &want->carried[i];
		struct reader mac = reader_of((struct bytes){ c->to_mac.b + 2, 4 });
		struct ip from = ip_from4(c->from_ip);

		want_tuple(ruleset, NFT_RELAY_VXLAN_PAIRS, c->from_underlay, reader_be32(&mac), 0);
		want_tuple(ruleset, NFT_RELAY_WG_TARGETS, from, (uint32_t)c->to_port << 16,
			   c->to_ip);
		want_tuple(ruleset, NFT_RELAY_WG_PORTS, from, (uint32_t)c->from_port << 16, 0);
	}
	for (size_t i = 0; i < want->n_ignored; i++)
		want_tuple(ruleset, NFT_STALE_WG_ENDPOINTS, endpoint_ip(&want->ignored[i]),
			   (uint32_t)want->ignored[i].port << 16, 0);
	settings->relaying = relaying;
	settings->relays_known = want->known;
	if (differs && ruleset->want.n > 0)
		follow_settings(ruleset);
	return true;
}

bool ruleset_can_mirror(const struct ruleset *ruleset)
{
	const bool *lacks = ruleset->settings.lacks;

	return !lacks[NFT_PART_NAT] && !lacks[NFT_PART_ADDRESS_NAT] && !lacks[NFT_PART_REWRITE];
}

struct busy_reading {
	struct bitmap *blocks;
	uint32_t range;
	bool six;
};

static void mark_busy(void *arg, const uint8_t *key)
{
	const struct busy_reading *reading = arg;
	struct reader r = reader_of((struct bytes){ key, key ? 8 : 0 });
	uint64_t block = reading->six ? reader_be64(&r)
				      : (reader_be32(&r) - reading->range) / BLOCK_SIZE;

	bitmap_set(reading->blocks, block % BLOCKS_MAX);
}

void ruleset_read_busy_blocks(struct ruleset *ruleset, struct bitmap *blocks)
{
	for (unsigned six = 0; six < 2; six++) {
		struct busy_reading reading = { .blocks = blocks,
						.range = ip_to4(&ruleset->settings.range.ip),
						.six = six };
		const struct ruleset_set_kind *set = &nft_sets[NFT_BUSY_BLOCKS + six];

		if (ruleset_items_find(&ruleset->have, NFT_ITEM_SET, set->name))
			(void)ruleset_read_elements(ruleset->nl, set, mark_busy, &reading,
						    &(struct err){ 0 });
	}
}

struct sample_reading {
	struct ruleset_samples *samples;
	enum ruleset_set map;
};

/* Each part of a key fills a register of four bytes. */
static void add_sample(void *arg, const uint8_t *key)
{
	const struct sample_reading *reading = arg;
	struct reader r = reader_of((struct bytes){ key, key ? 18 : 0 });
	struct ruleset_samples *all = reading->samples;
	struct conntrack_tuple tuple;

	tuple.ip = ip_from4(reader_be32(&r));
	tuple.to_ip = ip_from4(reader_be32(&r));
	tuple.protocol = (uint8_t)(reader_be32(&r) >> 24);
	tuple.to_port = (uint16_t)(reader_be32(&r) >> 16);
	tuple.port = reader_be16(&r);
	if (key)
		*VEC_PUSH(all->items, all->n, all->cap) =
			(struct ruleset_sample){ tuple, reading->map };
}

void ruleset_read_samples(struct ruleset *ruleset, struct ruleset_samples *ret)
{
	for (enum ruleset_set set = NFT_ATTEMPTS; set <= NFT_ANSWERS; set++)
		if (ruleset_items_find(&ruleset->have, NFT_ITEM_SET, nft_sets[set].name))
			(void)ruleset_read_elements(ruleset->nl, &nft_sets[set], add_sample,
						    &(struct sample_reading){ ret, set },
						    &(struct err){ 0 });
}

struct asked_reading {
	struct conntrack_asked *asked;
	size_t key_len;
};

static void mark_asked(void *arg, const uint8_t *key)
{
	const struct asked_reading *reading = arg;
	size_t last = reading->key_len - 1;

	if (key)
		reading->asked->by_address[(key[last - 1] << 8 | key[last]) % ASKED_ADDRESSES] =
			true;
}

bool ruleset_read_asked(struct ruleset *ruleset, struct conntrack_asked *asked)
{
	if (ruleset->stale ||
	    !ruleset_items_find(&ruleset->have, NFT_ITEM_CHAIN, "record_asked_pods"))
		return false;
	for (enum ruleset_set set = NFT_ASKED_PODS; set <= NFT_ASKED_PODS6; set++) {
		struct asked_reading reading = { asked, nft_sets[set].key_len };

		if (ruleset_read_elements(ruleset->nl, &nft_sets[set], mark_asked, &reading,
					  &(struct err){ 0 }) < 0)
			return false;
	}
	return true;
}

uint32_t ruleset_asked_serial(const struct ruleset *ruleset)
{
	return ruleset->rewrites;
}

void ruleset_want_pod(struct ruleset *ruleset, const char *host_if, uint32_t ip, bool wanted)
{
	struct ip ip6 = ruleset_ip6_of(&ruleset->settings, ip);
	uint8_t key[NFT_KEY_MAX];

	ruleset_key_of_pod(key, host_if, ip_from4(ip));
	elements_want(&ruleset->sets[NFT_PODS], key, wanted);
	ruleset_key_of_pod(key, host_if, ip6);
	if (ip6.len > 0)
		elements_want(&ruleset->sets[NFT_PODS6], key, wanted);
}

void ruleset_forget_peers_and_pods(struct ruleset *ruleset)
{
	for (enum ruleset_set set = NFT_MEMBERS; set <= NFT_ENCRYPTED_BLOCKS6; set++)
		elements_want_none(&ruleset->sets[set]);
	elements_want_none(&ruleset->sets[NFT_PODS]);
	elements_want_none(&ruleset->sets[NFT_PODS6]);
}

void ruleset_want_ports(struct ruleset *ruleset, const struct port_mappings *mappings)
{
	bool had = ruleset->settings.host_ports;

	ruleset_ports_want(&ruleset->sets[NFT_HOST_PORTS], mappings);
	ruleset->settings.host_ports = mappings->n > 0;
	ruleset->filter_due = true;
	if (had != ruleset->settings.host_ports && ruleset->want.n > 0)
		follow_settings(ruleset);
}

void ruleset_remember_opened(struct ruleset *ruleset, const char *dev)
{
	uint8_t key[NFT_KEY_MAX] = { 0 };

	memcpy(key, dev, strnlen(dev, IFNAME_LEN_MAX));
	memcpy(key + IFNAME_LEN_MAX + 1, key, IFNAME_LEN_MAX);
	elements_want(&ruleset->sets[NFT_FORWARDING_ENABLED], key, true);
}

void ruleset_want_router(struct ruleset *ruleset, bool is_router)
{
	bool was_router = ruleset->settings.is_router;

	ruleset->settings.is_router = is_router;
	if (is_router != was_router && ruleset->want.n > 0)
		follow_settings(ruleset);
}

void ruleset_want_tolerant(struct ruleset *ruleset, bool is_tolerant)
{
	bool was_tolerant = ruleset->settings.is_tolerant;

	ruleset->settings.is_tolerant = is_tolerant;
	if (is_tolerant != was_tolerant && ruleset->want.n > 0)
		follow_settings(ruleset);
}

bool ruleset_is_ready_for_ebpf(const struct ruleset *ruleset)
{
	return ruleset->settings.is_tolerant && !ruleset_refuses_ebpf(ruleset) &&
	       ruleset_items_find(&ruleset->have, NFT_ITEM_CHAIN, "after_conntrack");
}

bool ruleset_refuses_ebpf(const struct ruleset *ruleset)
{
	return !features_suit_ebpf(ruleset->settings.lacks);
}

void ruleset_want_ebpf(struct ruleset *ruleset, bool runs)
{
	ruleset->ebpf = runs;
}

bool ruleset_want_services(struct ruleset *ruleset, const struct service_ranges *services)
{
	if (memcmp(&ruleset->settings.services, services, sizeof(*services)) == 0)
		return false;
	ruleset->settings.services = *services;
	if (ruleset->want.n > 0)
		follow_settings(ruleset);
	return true;
}

void ruleset_want_filter(struct ruleset *ruleset, const struct filter *filter)
{
	if (ruleset_filter_want(&ruleset->filter, filter))
		ruleset->filter_due = true;
}

bool ruleset_filter_is_due(const struct ruleset *ruleset)
{
	return ruleset->filter_due;
}

/* ---- changes made by other programs */

/* We compare rules by their comments, so a rule that another program writes with one of our
 * comments looks like ours in a dump. Only the notification reveals it, so we mark the chain for
 * rewriting. */
static void note_touched(struct ruleset *ruleset, const struct nlmsghdr *message)
{
	struct ruleset_item *chain;
	char name[sizeof(chain->name)];

	attr_text(nft_attr(message, NFTA_RULE_CHAIN), name, sizeof(name));
	chain = ruleset_items_find(&ruleset->have, NFT_ITEM_CHAIN, name);
	if (chain)
		chain->touched = true;
	policy_objects_note_touched(&ruleset->filter.objects, name);
}

/* Returns true if another program's nftables change could block an existing flow, so that flows on
 * the fast path must pass through the firewall again. Almost any change could, even removing a
 * rule. We exempt Weft's own tables, and kube-proxy, which writes constantly and does not intend to
 * stop existing flows. */
static bool may_stop_flows(const struct nlmsghdr *message)
{
	char table[64], name[64];

	attr_text(nft_attr(message, NFTA_TABLE_NAME), table, sizeof(table));
	nft_read_name(message, name, sizeof(name));
	return strcmp(table, "kube-proxy") != 0 && strncmp(name, "KUBE-", 5) != 0 &&
	       strncmp(table, NFT_TABLE, 4) != 0;
}

/* Handles one nftables notification. Returns true if a pass is needed. */
static bool on_message(struct ruleset *ruleset, const struct nlmsghdr *message)
{
	if (message->nlmsg_pid == ruleset->nl->portid ||
	    NFNL_SUBSYS_ID(message->nlmsg_type) != NFNL_SUBSYS_NFTABLES ||
	    message->nlmsg_type == NFT_TYPE(NFT_MSG_NEWGEN))
		return false;
	if (may_stop_flows(message))
		ruleset->doubts.all = true;
	if (nft_is_in(message, NFPROTO_NETDEV)) {
		ruleset->is_miswired |= message->nlmsg_pid != 0;
		return ruleset->wiring_due = true;
	}
	if (!nft_is_ours(message))
		return firewall_notify(ruleset->firewall, message);
	if (message->nlmsg_type == NFT_TYPE(NFT_MSG_NEWRULE))
		note_touched(ruleset, message);
	ruleset->stale = true;
	return true;
}

static void invalidate_all(struct ruleset *ruleset)
{
	ruleset->stale = ruleset->wiring_due = true;
	firewall_invalidate(ruleset->firewall);
}

static bool has_urgent_doubts(const struct ruleset *ruleset)
{
	return ruleset->ebpf && ruleset->doubts.all;
}

bool ruleset_listen(struct ruleset *ruleset)
{
	struct netlink_cursor cursor = { ruleset->monitor, DATAGRAMS_MAX };
	bool due = false;

	while (ruleset->monitor && netlink_next(&cursor))
		if (on_message(ruleset, cursor.message))
			due = true;
	if (cursor.error) { /* notifications were lost */
		invalidate_all(ruleset);
		ruleset->doubts.all = true;
	}
	return due || cursor.error || has_urgent_doubts(ruleset);
}

void ruleset_audit(struct ruleset *ruleset)
{
	ruleset->audit = true;
}

static void report_change(void *arg, const char *fact, const char *decision)
{
	struct ruleset *ruleset = arg;

	if (ruleset->settled && !ruleset->is_releasing && ruleset->found++ < REPAIRS_LOGGED)
		log_line(ruleset->log, LOG_WARN, "table inet weft: %s by another program -> %s",
			 fact, decision);
}

/* Takes over the previous agent's table. If it was locked, we become its owner. If it has relay
 * rules, we keep them until we know whether they are still needed. */
static void adopt_table(struct ruleset *ruleset, const struct ruleset_items *is)
{
	const struct ruleset_item *table = ruleset_items_find(is, NFT_ITEM_TABLE, NFT_TABLE);

	if (table && table->object_type == TABLE_PERSISTS) {
		struct netlink_batch batch = nft_begin(ruleset->nl, NFT_ANY_GENERATION);

		attr_put_be32(nft_put_table(&batch, NFT_MSG_NEWTABLE, 0), NFTA_TABLE_FLAGS,
			      TABLE_LOCKED);
		ruleset->settings.table_flags = nft_commit(&batch, NULL) == 0 ? TABLE_LOCKED : 0;
	}
	if (!ruleset->settings.relays_known &&
	    ruleset_items_find(is, NFT_ITEM_CHAIN, "relay_vxlan"))
		ruleset->settings.relaying = true;
	ruleset_items_want(&ruleset->want, &ruleset->settings);
}

/* Takes the objects of held subjects out of `is`, so that no comparison sees them. A subject that
 * the kernel does not have is no longer held, because nothing of it could be lost. */
static void hide_held(struct ruleset *ruleset, struct ruleset_items *is)
{
	unsigned found = ruleset_items_subjects(is);

	ruleset->had |= found;
	if (ruleset->settings.held & ~found) {
		ruleset->settings.held &= found;
		follow_subjects(ruleset);
	}
	ruleset_items_remove(is, ruleset->settings.held);
}

/* Returns true if the table has objects of the previous agent's, which we could not rebuild. */
static bool has_inherited(const struct ruleset *ruleset)
{
	return ruleset->settings.held || ruleset_filter_holds(&ruleset->filter);
}

/* Reads the table's objects and rules from the kernel into ruleset->have. Returns 1 if the table
 * must be recreated. */
static int read_items(struct ruleset *ruleset, struct err *err)
{
	struct ruleset_items is = { 0 };
	struct ruleset_reading reading = { .nl = ruleset->nl,
					   .first = !ruleset->filter.adopted,
					   .report = report_change,
					   .arg = ruleset };
	int result = ruleset_read_items(ruleset->nl, NFPROTO_INET, &is, err);

	if (result == 0)
		result = policy_objects_read(&ruleset->filter.objects, &is, &reading, err);
	if (result < 0) {
		ruleset_items_done(&is);
		return result;
	}
	hide_held(ruleset, &is);
	for (size_t i = 0; i < ruleset->have.n; i++) {
		struct ruleset_item *chain =
			ruleset_items_find(&is, NFT_ITEM_CHAIN, ruleset->have.items[i].name);

		if (chain && ruleset->have.items[i].touched)
			chain->touched = true;
	}
	if (reading.first)
		adopt_table(ruleset, &is);
	if (is.n > 0) {
		ruleset_items_compare(&ruleset->have, &is, &ruleset->want, report_change, ruleset);
	} else if (ruleset->settled && ruleset->have.n > 0) {
		ruleset->found++;
		log_line(ruleset->log, LOG_WARN,
			 "table inet weft deleted by another program -> restored");
	}
	ruleset_items_done(&ruleset->have);
	ruleset->have = is;
	return result;
}

/* Reads the whole table, including its counters and set elements. Returns 1 if the table must be
 * recreated. */
static int read_table(struct ruleset *ruleset, struct err *err)
{
	int result = nft_read_generation(ruleset->nl, &ruleset->generation, err);
	struct elements *set;
	bool recreate = false;

	ruleset->found = 0;
	ruleset->differs = true;
	if (result == 0)
		result = read_items(ruleset, err);
	recreate = result > 0;
	if (result >= 0)
		result = ruleset_read_counters(ruleset->nl, false, &ruleset->counts, err);
	FOR_EACH_SET (set, ruleset)
		if (result >= 0 && !(set->set->flags & NFT_SET_EVAL) &&
		    ruleset_items_find(&ruleset->have, NFT_ITEM_SET, set->set->name)) {
			result = elements_read(set, ruleset->nl, report_change, ruleset, err);
			recreate = recreate || result > 0;
		}
	if (ruleset->found > REPAIRS_LOGGED)
		log_line(ruleset->log, LOG_WARN,
			 "table inet weft: %u more changes like these -> repaired",
			 ruleset->found - REPAIRS_LOGGED);
	ruleset->repairs += ruleset->found;
	if (result < 0)
		return result;
	ruleset->is_releasing = false;
	ruleset_filter_note_read(&ruleset->filter, &ruleset->sets[NFT_PODS]);
	return recreate ||
	       (ruleset->have.n > 0 &&
		!ruleset_items_agree(&ruleset->have, &ruleset->want, NFT_ITEM_TABLE, NFT_TABLE));
}

/* ---- a pass: writing the differences to the kernel */

/* Adds the policies to the desired state. */
static void plan_table(struct ruleset *ruleset, bool recreate)
{
	if (recreate)
		policy_objects_note_empty(&ruleset->filter.objects);
	if (ruleset_filter_plan(&ruleset->filter) != ruleset->settings.filtering) {
		ruleset->settings.filtering = !ruleset->settings.filtering;
		ruleset_items_want(&ruleset->want, &ruleset->settings);
		ruleset->differs = true;
	}
}

/* Decides whether to lock the table, so that `nft flush ruleset` cannot remove the policies, or
 * send a pod that has an exit out by this host's own line. Locking has a cost: if the operator
 * saves the host's ruleset with a locked table in it, the file cannot be loaded again. We therefore
 * wait until a policy or an exit restricts some pod. Returns true if the table must be recreated to
 * change its flags. */
static bool plan_lock(struct ruleset *ruleset)
{
	struct ruleset_settings *settings = &ruleset->settings;
	bool is = settings->table_flags != 0;
	bool wanted = settings->config->lock_table &&
		      (is || settings->filtering || settings->access->exit.pods.n > 0);

	if (wanted == is || ruleset->cannot_lock || has_inherited(ruleset))
		return false;
	ruleset->cannot_lock = wanted && !ruleset_can_lock(ruleset->nl);
	if (ruleset->cannot_lock)
		return false;
	settings->table_flags = wanted ? TABLE_LOCKED : 0;
	ruleset->wiring_due = true;
	follow_settings(ruleset);
	plan_table(ruleset, true);
	return true;
}

/* Removes the verdict maps' elements first, and then the policy objects. The kernel cannot delete
 * an object that is in use: the elements refer to policy chains, which refer to sets and to the
 * `policy_exceptions` chain. */
static void put_policy_removals(struct ruleset *ruleset, struct netlink_batch *batch)
{
	for (enum ruleset_set map = NFT_INGRESS_POLICY; map < NFT_SETS; map++)
		if (ruleset_items_find(&ruleset->have, NFT_ITEM_SET, nft_sets[map].name))
			elements_put(&ruleset->sets[map], batch, NFT_MSG_DELSETELEM);
	policy_objects_put_removals(&ruleset->filter.objects, batch);
}

static bool keeps_unwanted(const struct ruleset_settings *settings, enum ruleset_extra extra)
{
	return (extra == NFT_EXTRA_RELEARNT && !settings->access->is_complete) ||
	       (extra >= NFT_EXTRA_WAITS && !settings->peers_known) ||
	       (extra == NFT_EXTRA_RELAY && !settings->relays_known);
}

static void put_elements(struct ruleset *ruleset, struct elements *set, bool recreate,
			 struct netlink_batch *batch)
{
	const struct ruleset_set_kind *kind = set->set;
	bool keep = keeps_unwanted(&ruleset->settings, kind->extra);

	if (ruleset->differs && (recreate || !ruleset_items_agree(&ruleset->have, &ruleset->want,
								  NFT_ITEM_SET, kind->name)))
		elements_note_empty(set, keep);
	if (!ruleset_items_find(&ruleset->want, NFT_ITEM_SET, kind->name))
		return;
	/* Delete first in a map, because the same key may be added again with a new value. */
	if (kind->data_len > 0 && !keep)
		elements_put(set, batch, NFT_MSG_DELSETELEM);
	elements_put(set, batch, NFT_MSG_NEWSETELEM);
	if (!keep)
		elements_put(set, batch, NFT_MSG_DELSETELEM);
}

/* After a commit, records which flows on the fast path must be checked against the new rules. */
static void note_doubts(struct ruleset *ruleset, bool all)
{
	struct ruleset_doubts *changed = &ruleset->filter.objects.changed;

	if (all || changed->all)
		ruleset->doubts.all = true;
	for (size_t i = 0; i < changed->n; i++)
		ruleset_doubts_add(&ruleset->doubts, changed->ips[i]);
	*changed = (struct ruleset_doubts){ 0 };
}

/* Sends all pending changes as one transaction. With `recreate`, the whole table is replaced. That
 * is atomic too, but all objects get new handles. */
static int write_table(struct ruleset *ruleset, bool recreate, struct ruleset_report *report,
		       struct err *err)
{
	static const struct ruleset_items nothing;
	struct netlink_batch batch = nft_begin(ruleset->nl, NFT_ANY_GENERATION);
	struct elements *set;
	int result;

	plan_table(ruleset, recreate);
	if (plan_lock(ruleset))
		recreate = true;
	if (!recreate)
		put_policy_removals(ruleset, &batch);
	else if (ruleset->have.n > 0)
		nft_put_table(&batch, NFT_MSG_DELTABLE, 0);
	if (ruleset->differs)
		ruleset_items_put(&batch, recreate ? &nothing : &ruleset->have, &ruleset->want,
				  &ruleset->settings, &ruleset->counts);
	policy_objects_put_new(&ruleset->filter.objects, &batch);
	FOR_EACH_SET (set, ruleset)
		put_elements(ruleset, set, recreate, &batch);
	report->sent = (uint32_t)batch.n - 1;
	result = nft_quiet_commit(&batch, ruleset->monitor, &ruleset->missed, err);
	FOR_EACH_SET (set, ruleset)
		elements_settle(set, result == 0);
	policy_objects_settle(&ruleset->filter.objects, result == 0);
	if (result < 0)
		return result;
	if (ruleset->differs && report->sent > 0)
		ruleset->rewrites++;
	if (ruleset->differs) {
		ruleset_items_copy(&ruleset->have, &ruleset->want);
		ruleset->had |= ruleset_items_subjects(&ruleset->have);
	}
	/* If we have just repaired the table, its damaged rules may have let forbidden flows onto
	 * the fast path. All flows must then be checked again, as after a stricter policy. */
	note_doubts(ruleset, ruleset->filter.narrowed || (ruleset->stale && report->sent > 0));
	ruleset->restorations += ruleset->found > 0 && ruleset->stale;
	ruleset->differs = ruleset->stale = ruleset->filter.narrowed = false;
	return 0;
}

static int read_and_write(struct ruleset *ruleset, bool recreate, struct ruleset_report *report,
			  struct err *err)
{
	int result;

	*err = (struct err){ 0 };
	ruleset->reads++;
	result = read_table(ruleset, err);
	report->added = !ruleset->settled && ruleset->have.n == 0;
	return result < 0 ? result : write_table(ruleset, recreate || result > 0, report, err);
}

static bool follow_parts(struct ruleset *ruleset, bool changed)
{
	if (changed)
		follow_settings(ruleset);
	ruleset->wiring_due |= changed;
	return changed;
}

bool ruleset_tick(struct ruleset *ruleset)
{
	bool found = ruleset->settled &&
		     follow_parts(ruleset, features_find_new(ruleset->nl, &ruleset->settings));

	if (ruleset->settled && firewall_tick(ruleset->firewall, &ruleset->doubts.all))
		found = true;
	return found || has_urgent_doubts(ruleset);
}

/* Logs the missing kernel modules only when the list changes, rather than on every pass. */
static void log_missing_modules(struct ruleset *ruleset)
{
	struct hint lacks;

	features_describe(ruleset->settings.lacks, &lacks);
	if (strcmp(lacks.text, ruleset->lacks.text) == 0)
		return;
	ruleset->lacks = lacks;
	if (lacks.text[0])
		log_line(ruleset->log, LOG_WARN, "%s -> the other rules are installed", lacks.text);
	else
		log_notice(ruleset->log,
			   "the kernel has the missing modules now -> all rules are installed");
}

/* Updates the table by up to three methods, the cheapest first: write the known difference, read
 * the table and then write, or recreate the table. Only the last can remove objects that another
 * program has added and that refer to each other, such as a map and the chain that it jumps to. */
static int change_table(struct ruleset *ruleset, struct ruleset_report *report, struct err *err)
{
	int result;

	ruleset->filter_due = false;
	if (!ruleset->stale && write_table(ruleset, false, report, err) == 0 && !ruleset->missed)
		return 0;
	if (ruleset->missed) {
		firewall_invalidate(ruleset->firewall);
		ruleset->doubts.all = true;
	}
	ruleset->missed = false;
	ruleset->stale = true;
	do {
		result = read_and_write(ruleset, false, report, err);
	} while ((result == -ENOENT || result == -EOPNOTSUPP) &&
		 follow_parts(ruleset, features_find_missing(ruleset->nl, &ruleset->settings)));
	/* As a last resort, recreate the table. That cannot help after -EPERM, which means that
	 * another program owns it. We also avoid it while it has inherited objects. */
	if (result < 0 && result != -EPERM && !has_inherited(ruleset))
		result = read_and_write(ruleset, true, report, err);
	if (ruleset->missed)
		ruleset->stale = ruleset->filter_due = true;
	return result;
}

int ruleset_pass(struct ruleset *ruleset, struct ruleset_report *ret, struct err *err)
{
	struct err refused = { 0 };
	uint32_t generation = 0, reads = ruleset->reads;
	struct firewall_report firewall;
	int result;

	*ret = (struct ruleset_report){ 0 };
	ruleset->filter_due = false;
	if (ruleset->want.n == 0)
		return 0;
	ruleset_listen(ruleset);
	if (ruleset->audit && (nft_read_generation(ruleset->nl, &generation, &refused) < 0 ||
			       generation != ruleset->generation))
		invalidate_all(ruleset);
	ruleset->audit = false;
	result = change_table(ruleset, ret, &refused);
	if (result == 0 && ruleset->reads == reads)
		result = ruleset_read_counters(ruleset->nl, ruleset->settings.filtering,
					       &ruleset->counts, &refused);
	memcpy(ret->dropped, ruleset->counts.packets, sizeof(ret->dropped));
	ret->relayed_bytes = ruleset->counts.bytes[NFT_RELAYED];
	ret->wanted = (uint32_t)ruleset->want.n;
	for (enum ruleset_set set = 0;
	     set < (ruleset->settings.filtering ? NFT_SETS : NFT_INGRESS_POLICY); set++)
		ret->wanted += (uint32_t)ruleset->sets[set].keys.n;
	ret->wanted += (uint32_t)ruleset->filter.objects.all.n;
	if (result < 0) {
		ret->sent = ret->added = 0;
		return err_set(err, refused.code, "table inet weft: %s", refused.text);
	}
	ret->added = ret->added ? ret->wanted : 0;
	ret->repaired = ruleset->repairs;
	ruleset->repairs = 0;
	ruleset->settled = true;
	log_missing_modules(ruleset);
	/* We add rules to other programs' forward chains to let pod traffic through. They rely on
	 * our own table to drop forged and unwanted packets, so we add them only once that table is
	 * in place. */
	firewall_pass(ruleset->firewall, &firewall);
	ret->sent += firewall.sent;
	ret->reopened = firewall.repaired;
	return 0;
}

int ruleset_commit(struct ruleset *ruleset, struct err *err)
{
	struct err refused = { 0 };

	if (!ruleset->settled)
		return -EAGAIN;
	if (change_table(ruleset, &(struct ruleset_report){ 0 }, &refused) < 0)
		return err_set(err, refused.code, "table inet weft: %s", refused.text);
	return 0;
}

static int write_wiring(struct ruleset *ruleset, const struct rtnl_links *links, struct err *err)
{
	struct ruleset_settings settings = ruleset->settings;

	*err = (struct err){ 0 };
	settings.links = links;
	return wiring_write(ruleset->nl, &settings, ruleset->is_miswired, err);
}

int ruleset_wire(struct ruleset *ruleset, const struct rtnl_links *links, struct err *err)
{
	int result = write_wiring(ruleset, links, err);

	while ((result == -ENOENT || result == -EOPNOTSUPP) &&
	       follow_parts(ruleset, features_find_missing(ruleset->nl, &ruleset->settings)))
		result = write_wiring(ruleset, links, err);
	ruleset->wiring_due = false;
	if (result < 0)
		return err_wrap(err, "table netdev weft");
	if (result > 0 && ruleset->is_miswired) {
		ruleset->repairs++;
		log_line(ruleset->log, LOG_WARN,
			 "table netdev weft changed by another program -> restored");
	}
	ruleset->is_miswired = false;
	return 0;
}

bool ruleset_wiring_is_due(const struct ruleset *ruleset)
{
	return ruleset->wiring_due;
}

int ruleset_read_claims(struct ruleset *ruleset, struct ruleset_claims *open,
			struct ruleset_claims *spared, struct err *err)
{
	return ruleset_claims_read(ruleset->nl, NFT_OPEN_PORTS, open, err)
		       ?: ruleset_claims_read(ruleset->nl, NFT_SPARED_PORTS, spared, err);
}

int ruleset_read_listed(struct ruleset *ruleset, struct listed_pods *ret, struct err *err)
{
	return ruleset_listed_read(ruleset->nl, ret, err);
}

bool ruleset_count_flows(struct ruleset *ruleset, uint64_t *ret)
{
	if (!ruleset_items_find(&ruleset->have, NFT_ITEM_SET, nft_sets[NFT_ASKED_FLOWS].name) ||
	    ruleset_read_counters(ruleset->nl, true, &ruleset->counts, &(struct err){ 0 }) < 0)
		return false;
	*ret = ruleset->counts.packets[NFT_REPORTED];
	return true;
}

void ruleset_forget_flows(struct ruleset *ruleset)
{
	struct netlink_batch batch = nft_begin(ruleset->nl, NFT_ANY_GENERATION);

	for (enum ruleset_set set = NFT_ASKED_FLOWS; set <= NFT_ANSWERED_FLOWS6; set++)
		if (ruleset_items_find(&ruleset->have, NFT_ITEM_SET, nft_sets[set].name))
			nft_put_ours(&batch, NFT_MSG_DELSETELEM, 0, nft_sets[set].name);
	(void)nft_commit(&batch, NULL); /* otherwise they are reported a few seconds later */
}

void ruleset_report_errors(const struct ruleset *ruleset, struct kernel_report *report)
{
	report->lacks = ruleset->lacks;
	report->firewall = *firewall_error(ruleset->firewall);
	report->table_reads = ruleset->reads;
}

void ruleset_doubts_add(struct ruleset_doubts *doubts, uint32_t ip)
{
	if (doubts->n == RULESET_DOUBTS_MAX)
		doubts->all = true;
	else if (doubts->n == 0 || doubts->ips[doubts->n - 1] != ip)
		doubts->ips[doubts->n++] = ip;
}

struct ruleset_doubts ruleset_pop_doubts(struct ruleset *ruleset)
{
	struct ruleset_doubts doubts = ruleset->doubts;

	ruleset->doubts = (struct ruleset_doubts){ 0 };
	return doubts;
}

int ruleset_policy_counters(struct ruleset *ruleset, struct ruleset_policy_counter **ret,
			    size_t *ret_n, struct err *err)
{
	return ruleset_read_policy_counters(ruleset->nl, ret, ret_n, err);
}

static int change_for_add(struct ruleset *ruleset, const char *what, const char *host_if,
			  struct err *err)
{
	struct err refused = { 0 };

	if (ruleset->want.n == 0)
		return err_refuse(err, EAGAIN, "table inet weft is not set up yet: try again");
	if (change_table(ruleset, &(struct ruleset_report){ 0 }, &refused) < 0)
		return err_set(err, refused.code, "install the %s of %s: %s", what, host_if,
			       refused.text);
	return 0;
}

int ruleset_open_ports(struct ruleset *ruleset, const char *host_if, struct err *err)
{
	if (change_for_add(ruleset, "host ports", host_if, err) < 0)
		return -err->code;
	if (!ruleset->settings.lacks[NFT_PART_NAT] &&
	    !ruleset->settings.lacks[NFT_PART_ADDRESS_NAT])
		return 0;
	return err_refuse(err, EOPNOTSUPP,
			  "the pod has a host port, and the kernel lacks NAT: run 'modprobe -a "
			  "nf_conntrack nft_ct nft_chain_nat nft_masq nft_nat'");
}

/* Lets a new pod send while network policies are in use. If this fails, attaching the pod must fail
 * too, because the rules drop all packets of a pod that is missing from the policy maps. */
static int allow_with_filter(struct ruleset *ruleset, const char *host_if, uint32_t ip,
			     struct err *err)
{
	ruleset_want_pod(ruleset, host_if, ip, true);
	ruleset_filter_note_add(&ruleset->filter, host_if);
	if (change_for_add(ruleset, "policies", host_if, err) < 0)
		return -err->code;
	if (ruleset->settings.lacks[NFT_PART_CONNTRACK] &&
	    ruleset_filter_isolates(&ruleset->filter, host_if))
		return err_refuse(err, EOPNOTSUPP,
				  "a policy selects this pod, and the kernel lacks nf_conntrack: "
				  "run 'modprobe -a nf_conntrack nft_ct'");
	return 0;
}

int ruleset_allow_pod(struct ruleset *ruleset, const char *host_if, uint32_t ip, struct err *err)
{
	struct netlink_batch batch;
	struct ruleset_list list = { .batch = &batch,
				     .what = NFT_MSG_NEWSETELEM,
				     .set = &nft_sets[NFT_PODS] };
	struct err refused = { 0 };
	uint8_t key[NFT_KEY_MAX];
	int result;

	if (ruleset->settings.filtering || ruleset->filter.objects.filter.needed)
		return allow_with_filter(ruleset, host_if, ip, err);
	if (ruleset->settings.range6.len > 0)
		ruleset->filter_due = true; /* the next pass adds the pod's IPv6 address */
	ruleset_key_of_pod(key, host_if, ip_from4(ip));
	batch = nft_begin(ruleset->nl, NFT_ANY_GENERATION);
	ruleset_put_element(&list, key);
	result = nft_commit(&batch, &refused);
	if (result == 0)
		elements_note_added(&ruleset->sets[NFT_PODS], key);
	if (result == 0 || result == -ENOENT)
		return 0;
	return err_set(err, refused.code, "allow %s to use its address: %s", host_if, refused.text);
}
