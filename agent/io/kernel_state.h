/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Shared by the parts of kernel.c; no other file includes this. Wanted and present objects have the
 * same form, so that they can be compared.
 *
 * kernel_state.c defines that form and keeps the counts of a pass. kernel_dump.c reads the kernel
 * into a kernel_have. kernel_links.c repairs links, which gives them numbers. kernel_routes.c
 * converts the want into a kernel_state with these numbers and sends the differences.
 * kernel_events.c reads notifications, and kernel.c runs a pass. kernel_reset.c uses the dump
 * alone. kernel_peers.c converts the many objects of peers one at a time.
 */
#include "base/bitmap.h"
#include "core/action.h"
#include "io/kernel.h"
#include "io/nft.h"
#include "io/rtnl.h"
#include "log/log.h"

/* All objects except links, as sorted arrays without duplicates: one array per kind, so that one
 * function compares them all. */
enum kernel_kind { KERNEL_ADDRESSES, KERNEL_FDB, KERNEL_NEIGHS, KERNEL_ROUTES, KERNEL_KINDS };

struct kernel_state {
	struct kernel_array {
		size_t n, cap;
		void *items; /* of rtnl_address, rtnl_neigh, rtnl_neigh, rtnl_route */
	} arrays[KERNEL_KINDS];
};

enum kernel_put { KERNEL_REMOVE, KERNEL_ADD, KERNEL_REPLACE };

/* The differences between kinds. */
struct kernel_traits {
	size_t size;
	int (*compare)(const void *a, const void *b); /* of keys */
	bool (*same)(const void *a, const void *b);
	netlink_name name;
	void (*put)(struct netlink_batch *batch, enum kernel_put how, const void *item);
	uint32_t (*link_of)(const void *item);
	int gone; /* the errno when the object to remove is missing */
};
extern const struct kernel_traits kernel_traits[KERNEL_KINDS];

const void *kernel_state_at(const struct kernel_state *state, enum kernel_kind kind, size_t i);
void kernel_state_add(struct kernel_state *state, enum kernel_kind kind, const void *item);
/* Keeps only one of several items with the same key. */
void kernel_state_sort(struct kernel_state *state);
void kernel_state_append(struct kernel_state *to, const struct kernel_state *from);
void kernel_state_done(struct kernel_state *state);
/* The item with the same key (whatever else it says), or NULL. */
const void *kernel_state_find(const struct kernel_state *state, enum kernel_kind kind,
			      const void *item);
/* True for a pod's neighbour: ARP restores it, unless the pod does not answer. */
bool kernel_item_returns(enum kernel_kind kind, const void *item);
bool kernel_item_same(enum kernel_kind kind, const void *a, const void *b);

/* ---- the objects of peers */

struct kernel_peers {
	struct want_peers list;
	uint32_t tunnel; /* its index; 0: only the unreachable routes count */
};

union kernel_item {
	struct rtnl_neigh neigh;
	struct rtnl_route route;
};

#define KERNEL_PEERS_NONE SIZE_MAX

size_t kernel_peers_count(const struct kernel_peers *peers, enum kernel_kind kind);
/* False: this entry does not count. It needs the tunnel, or repeats the key of the one before. */
bool kernel_peers_at(const struct kernel_peers *peers, enum kernel_kind kind, size_t i,
		     union kernel_item *ret);
/* The index of the entry with the item's key, or KERNEL_PEERS_NONE. */
size_t kernel_peers_find(const struct kernel_peers *peers, enum kernel_kind kind, const void *item,
			 union kernel_item *ret);

/* All objects of one want. */
struct kernel_wanted {
	struct kernel_peers peers;
	struct kernel_state others;
};

/* Like kernel_state_find(). The result may point to `room`. */
const void *kernel_wanted_find(const struct kernel_wanted *wanted, enum kernel_kind kind,
			       const void *item, union kernel_item *room);
bool kernel_wanted_has(const struct kernel_wanted *wanted, enum kernel_kind kind, const void *item);
void kernel_wanted_done(struct kernel_wanted *wanted);

/* ---- what is there */

struct kernel_have {
	size_t n, cap;
	struct rtnl_link *links; /* all, sorted by name */
	size_t n_ours, cap_ours;
	uint32_t *ours;            /* sorted indices of the tunnel and of host ends */
	uint32_t tunnel;           /* index of the tunnel; 0: there is none */
	uint32_t way_out;          /* index of the device of the default route; 0: there is none */
	bool leads_to_gateway;     /* a route of the host does, not the default one */
	struct kernel_state state; /* of ours only; empty between passes */
	/* An object that is as expected is not in `state`: it costs one bit, by its index. */
	const struct kernel_peers *expected; /* borrowed; NULL: none */
	struct bitmap as_expected[KERNEL_KINDS];
};

int kernel_dump_links(struct netlink *nl, const char *tunnel, struct kernel_have *have,
		      struct err *err);
int kernel_dump_state(struct netlink *nl, struct kernel_have *have, struct err *err);
void kernel_have_done(struct kernel_have *have);
const struct rtnl_link *kernel_link_named(const struct kernel_have *have, const char *name);
const struct rtnl_link *kernel_link_indexed(const struct kernel_have *have, uint32_t ifindex);
bool kernel_is_ours(const struct kernel_have *have, uint32_t ifindex);

/* ---- the pass */

struct kernel {
	struct log *log;
	struct netlink route, filter; /* requests: NETLINK_ROUTE, NETLINK_NETFILTER */
	struct netlink route_monitor, filter_monitor;
	int epoll;
	struct nft *nft;

	bool wanting;        /* kernel_want() was called */
	struct forward want; /* its ways are borrowed */
	struct kernel_array want_pods;

	/* As of the last pass. */
	struct kernel_have have;
	struct kernel_wanted wanted;  /* the want with link numbers, complete or not */
	struct kernel_wanted settled; /* as the last complete pass left it */
	bool wanted_is_settled;       /* `settled` lacks what `wanted` has, until a pass needs it */
	bool is_settled;
	struct want_tunnel settled_tunnel; /* likewise; no name: none */
	size_t n_opened, cap_opened;
	uint32_t *
		opened; /* indices of devices whose forwarding this process switched on or saw on */
	/* Host ends whose pods did not answer ARP since the last pass. */
	size_t n_mute, cap_mute;
	uint32_t *mute;
	uint32_t sent;
	char trouble[TEXT_LEN_MAX + 1]; /* the failure that was logged last */

	/* For callers, until their next call. */
	struct host_end *pods;
	size_t cap_pods;
	char (*gone)[IFNAME_LEN_MAX + 1];
	uint32_t *gone_ifindex;
	size_t n_gone, cap_gone, cap_gone_ifindex;

	/* Our links that notifications mention, while these are read. */
	struct kernel_suspect {
		uint32_t ifindex;
		bool link, other; /* the link, or an object on it, is not as wanted */
	} * suspects;
	size_t n_suspects, cap_suspects;
};

bool kernel_is_mute(const struct kernel *kernel, uint32_t ifindex);

enum { KERNEL_BATCH_MAX = 256 }; /* messages; those for 10,000 peers would take 3 MB */

/* The state of a running pass. */
struct kernel_pass {
	struct kernel *kernel;
	struct netlink_batch batch;
	/* Peers' objects by their place in the batch, which points here to name a failed one. */
	union kernel_item items[KERNEL_BATCH_MAX];
	uint32_t wanted, repaired, failed;
	uint32_t told;                    /* repairs, logged or not */
	uint32_t added, changed, removed; /* that were no repairs */
	/* Differences from the settled state are the work of another program; false after a change
	 * of ours that removes other objects with it. */
	bool judging;
	struct kernel_state spared; /* of peers not heard of yet: not to be removed */
	struct kernel_state kept;   /* not wanted, and not removed */
	struct err first;           /* failure */
	struct err table;           /* the nftables table's, or code 0 */
};

enum { KERNEL_REPAIRS_LOGGED = 10 }; /* in one pass; the rest are counted in one line */

/* Counts a repair after another program's change, and logs it unless there were many. */
void kernel_note_repair(struct kernel_pass *pass, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Send what the batch holds; failures are counted in the pass. */
void kernel_send(struct kernel_pass *pass);
void kernel_fail(struct kernel_pass *pass, const struct err *err);

/* Adds changes of links to the batch. Returns true if the tunnel will be recreated. */
bool kernel_repair_tunnel(struct kernel_pass *pass);
void kernel_repair_ends(struct kernel_pass *pass);
void kernel_repair_devices(struct kernel_pass *pass);

/* Converts the want to items, once links have their numbers. */
void kernel_flatten(struct kernel *kernel);
/* Finds present objects that must not be removed yet. */
void kernel_spare(struct kernel_pass *pass);
void kernel_repair_state(struct kernel_pass *pass);
