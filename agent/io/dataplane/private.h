/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The files of this folder share this header; dataplane.h lists them. Addresses, routes, neighbours
 * and forwarding entries are called items. Wanted and present items have the same form, so that
 * they can be compared. Links and WireGuard's peers are no items, and have code of their own.
 */
#include "base/bitmap.h"
#include "core/api/action.h"
#include "io/dataplane/dataplane.h"
#include "io/netlink/hostport.h"
#include "io/netlink/rtnl.h"
#include "io/netlink/wireguard.h"
#include "io/ruleset/ruleset.h"
#include "log/log.h"

/* The error for a foreign route that can be deleted. Netlink never returns this errno. */
#define KERNEL_ROUTE_CONFLICT ENOTUNIQ

/* In the order in which they are added: each may need those before it. Routes must stay last. */
enum kernel_kind { KERNEL_ADDRESSES, KERNEL_FDB, KERNEL_NEIGHS, KERNEL_ROUTES, KERNEL_KINDS };

struct kernel_item {
	enum kernel_kind kind;
	union {
		struct rtnl_address address;
		struct rtnl_neigh neigh; /* FDB, NEIGHS */
		struct rtnl_route route;
	};
};

enum put { PUT_REMOVE, PUT_ADD, PUT_REPLACE };

struct kernel_dump {
	netlink_visit visit;
	void (*restart)(void *arg);
	void *arg;
	uint32_t tunnel;
	uint8_t protocol; /* of routes; 0: all */
};

struct kernel_kind_ops {
	bool (*read)(const struct nlmsghdr *message, struct kernel_item *ret);
	/* The first compares the kernel's key. The second compares the rest, and may be NULL. */
	int (*compare)(const struct kernel_item *a, const struct kernel_item *b);
	bool (*same)(const struct kernel_item *a, const struct kernel_item *b);
	void (*name)(const struct kernel_item *item, char *text, size_t size);
	void (*put)(struct netlink_batch *batch, enum put how, const struct kernel_item *item);
	int (*dump)(struct netlink *nl, const struct kernel_dump *dump, struct err *err);
	size_t link_at; /* the offset of its ifindex. All objects on our links are ours */
	enum drift_kind drift;
	uint16_t removal; /* the type of that message */
	int gone;         /* the errno when the item to remove is missing */
	int groups[2];    /* that announce its changes; the second may be 0 */
};

extern const struct kernel_kind_ops kernel_kinds[KERNEL_KINDS];

/* False: the message is about no item. */
bool kernel_item_read(const struct nlmsghdr *message, struct kernel_item *ret);
/* By kind, then by the key under which the kernel has it. */
int kernel_item_cmp(const void *a, const void *b);
bool kernel_item_same(const struct kernel_item *a, const struct kernel_item *b);
uint32_t kernel_item_link(const struct kernel_item *item);
void kernel_item_name(const void *item, char *text, size_t size);
/* True for a pod's neighbour: ARP restores it, unless the pod does not answer. */
bool kernel_item_returns(const struct kernel_item *item);

struct kernel_state {
	size_t n, cap;
	struct kernel_item *items; /* owned */
};

void kernel_state_sort(struct kernel_state *state);
/* Of a sorted state: an item with the same key (whatever else it says), or NULL. */
const struct kernel_item *kernel_state_find(const struct kernel_state *state,
					    const struct kernel_item *key);
void kernel_state_done(struct kernel_state *state);

/* ---- wanted pods */

struct kernel_pod {
	struct want_pod want; /* its ports are owned */
	uint32_t ifindex;     /* of its host veth; 0: there is none */
	uint32_t listed;      /* the host veth that we put into the flowtable; 0: none */
	struct mac mac;       /* the last that ARP has found */
	bool lacks_ipv6;      /* its host veth does, as of the last audit */
	bool suspect;         /* a notification showed drift; forgotten if the host veth goes */
	uint8_t n_arp;        /* notifications that its packets caused, since kernel_audit() */
	bool flooded;         /* it was logged for too many */
	bool had_ifb;         /* an audit saw one, which the want may not know of */
	bool stale;           /* not in the list that is being read */
};

enum kernel_pods_order { KERNEL_BY_NAME, KERNEL_BY_IP, KERNEL_BY_LINK, KERNEL_ORDERS };

struct kernel_pods {
	size_t n, n_suspects, n_with_ports;
	bool ports_changed; /* perhaps; hostport.c clears this */
	struct kernel_pods_index {
		size_t cap;
		struct kernel_pod **items; /* owned; the pods too */
	} by[KERNEL_ORDERS];
};

/* Makes the table equal to the list. */
void kernel_pods_replace(struct kernel_pods *pods, size_t n, const struct want_pod *list);
struct kernel_pod *kernel_pods_put(struct kernel_pods *pods, const struct want_pod *want);
void kernel_pods_remove(struct kernel_pods *pods, struct kernel_pod *pod);
void kernel_pods_set_link(struct kernel_pods *pods, struct kernel_pod *pod, uint32_t ifindex);
void kernel_pods_suspect(struct kernel_pods *pods, struct kernel_pod *pod, bool suspect);
struct kernel_pod *kernel_pod_named(const struct kernel_pods *pods, const char *host_if);
struct kernel_pod *kernel_pod_on(const struct kernel_pods *pods, uint32_t ifindex);
/* Its place in by[KERNEL_BY_IP], or pods->n. */
size_t kernel_pod_place(const struct kernel_pods *pods, uint32_t ip);
/* If this is a pod's neighbour as ARP has left it, remembers the MAC. */
void kernel_pods_learn(struct kernel_pods *pods, const struct rtnl_neigh *neigh);

/* ---- what should be */

/* `slot` is small, and no other wanted item's of its kind while the want stays as it is. */
typedef void (*kernel_visit)(void *arg, const struct kernel_item *item, size_t slot);

void kernel_wanted_of_node(const struct kernel *kernel, kernel_visit visit, void *arg);
void kernel_wanted_of_nexthop(const struct kernel *kernel, const struct want_nexthop *nexthop,
			      kernel_visit visit, void *arg);
/* In an order in which the kernel accepts them. */
void kernel_wanted_each(const struct kernel *kernel, kernel_visit visit, void *arg);

struct kernel_wanted {
	struct kernel_item item;
	size_t slot;
};

/* The wanted item with this key. */
bool kernel_wanted_find(const struct kernel *kernel, const struct kernel_item *key,
			struct kernel_wanted *ret);
/* The nexthop that an item with this key would belong to. */
bool kernel_nexthop_of(const struct kernel *kernel, const struct kernel_item *key,
		       struct want_nexthop *ret);
/* The route's destination. For IPv6, the part of the range that it stands for, or length 0. */
struct prefix kernel_dst4(const struct kernel *kernel, const struct rtnl_route *route);
bool kernel_wants_ipv6(const struct kernel *kernel);
bool kernel_in_range(const struct kernel *kernel, const struct rtnl_route *route);

/* ---- direct routes (desired.c) */

/* The underlay's device, if peers may send to it without the tunnel; else 0. */
uint32_t kernel_direct_nic(const struct kernel *kernel);
bool kernel_direct_is_in_use(const struct rtnl_route *route);
/* May this item on the card stay while its peer is not heard of? */
bool kernel_direct_may_stay(const struct kernel *kernel, const struct kernel_item *item);

/* ---- what is there */

struct kernel_have {
	struct rtnl_links links; /* all, sorted by name */
	size_t n_ours, cap_ours;
	uint32_t *ours;            /* sorted indices of the transports' devices and of host veths */
	uint32_t tunnel;           /* index of the tunnel; 0: there is none */
	uint32_t way_out;          /* index of the device of the default route; 0: there is none */
	bool leads_to_gateway;     /* a route of the host does, not the default one */
	struct kernel_state state; /* of ours only */
	/* With this, `state` has only what must change. A wanted item costs one bit. */
	struct kernel *expected;
	struct bitmap as_wanted[KERNEL_KINDS];
	enum kernel_kind reading;
	size_t n_spared, cap_spared;
	struct kernel_spared {
		struct ip dst;
		bool sealed;
	} * spared; /* peers whose entries stay */
	size_t n_nics, cap_nics;
	struct mac *cards;          /* and their MACs on our link */
	bool spares_wg[WG_DEVICES]; /* routes into it stay */
	struct err shadowing;       /* names a foreign route that wins against ours; or code 0 */
};

int kernel_dump_links(struct netlink *nl, const char *tunnel, struct kernel_have *have,
		      struct err *err);
int kernel_dump_state(struct netlink *nl, struct kernel_have *have, struct err *err);
void kernel_have_done(struct kernel_have *have);
const struct rtnl_link *kernel_link_named(const struct kernel_have *have, const char *name);
bool kernel_is_ours(const struct kernel_have *have, uint32_t ifindex);

/* ---- between passes */

/* An item whose want has changed since the last pass. */
struct kernel_change {
	struct kernel_item item;
	uint32_t order;
	bool had;   /* the kernel has it as `item` says; else only the key counts */
	bool drift; /* another program did this */
};

enum {
	KERNEL_CHANGES_MAX = 2048, /* more are left to an audit */
	KERNEL_REFUSED_MAX = 256,  /* with more, each pass is an audit */
};

struct kernel_fast {
	enum fast_path state;
	struct nft_devices new_ends; /* of pods that were wired, and wait to be listed */
	size_t n_listed;             /* at most */
	uint32_t tunnel;             /* as kernel_pod.listed */
	uint32_t wg[WG_DEVICES];
	bool refused; /* a change was, since the list was last compared */
};

struct kernel_ports {
	struct port_mappings mappings; /* sorted; as ruleset/ruleset.h wants them */
	size_t n_ips, cap_ips;
	struct ip *ips; /* owned; of the node */
	bool knows_ips;
	bool has_new;            /* some nexthop may be is_new */
	bool failing;            /* the last pass has not written the table */
	struct host_port *found; /* owned; kernel_pods() lends them */
};

struct kernel_wg_device {
	uint32_t ifindex; /* 0: there is none */
	uint32_t lost;    /* the number that it had last; it may be renamed */
	bool up;          /* as wanted, with its key */
	bool has_ipv6;
	bool is_rewanted;   /* its want has changed since the last audit */
	bool is_new;        /* the last audit made it */
	bool refused_peers; /* since they were last read */
	bool was_settled;   /* it had the wanted peers, as far as we knew, before that audit */
	size_t n_mentions, cap_mentions;
	struct kernel_mention *mentions; /* owned */
	size_t n_queued, cap_queued, n_sent;
	struct wg_entry *queue; /* owned */
};

struct kernel_wg {
	struct wg socket;
	struct kernel_wg_device devices[WG_DEVICES];
	bool in_use;     /* a device is wanted or exists, or a peer is sealed */
	uint64_t serial; /* these four as in kernel_report */
	uint32_t refused_hops[REFUSED_HOPS_MAX];
	enum wg_trouble trouble;
	char no_wg[TEXT_LEN_MAX + 1];
	struct conntrack_moves moves; /* only its runs, in any order */
};

struct kernel {
	struct log *log;
	struct netlink route, filter; /* requests: NETLINK_ROUTE, NETLINK_NETFILTER */
	struct netlink route_monitor, filter_monitor;
	int epoll;
	struct nft *nft;
	struct kernel_fast fast;
	struct kernel_ports ports;
	struct kernel_wg wg;

	bool wanting;        /* kernel_want() was called */
	struct forward want; /* without pods and changes */
	struct kernel_pods pods;
	enum kernel_due due;
	size_t n_changes, cap_changes;
	struct kernel_change *changes;
	/* The kernel had what was wanted, apart from `changes` and `refused`. So another program
	 * caused any other difference. */
	bool is_known;
	struct kernel_state refused;
	bool spared_changed; /* so not each unwanted item is another program's */

	/* As of the last audit. */
	uint32_t tunnel, way_out; /* as in kernel_have */
	uint32_t tunnel_mtu;
	bool tunnel_is_up, leads_to_gateway;
	bool host_has_ipv6, tunnel_has_ipv6;
	char ipv6_disabled_on[IFNAME_LEN_MAX + 1]; /* one of our links that needs it; or empty */
	bool has_foreign_routes;                   /* in the range; or it may have */
	struct bitmap spared; /* hops of unheard peers that have routes, by their last 16 bits */
	bool audited, is_settled;          /* once; once without a failure */
	struct want_tunnel settled_tunnel; /* as a pass left it; no name: none */
	size_t n_opened, cap_opened;
	uint32_t *
		opened; /* indices of devices whose forwarding this process switched on or saw on */
	uint32_t failed;    /* by rtnetlink */
	struct err failure; /* the first of them */
	uint32_t n_wanted, sent;
	char trouble[TEXT_LEN_MAX + 1]; /* the failure that was logged last */

	/* For callers, until their next call. */
	struct host_veth *ends;
	uint32_t *gone;
	size_t n_gone, cap_gone;
};

/* `which`, here and below, is a place in arrays of WG_DEVICES. */
const char *kernel_wg_name(size_t which);
/* NULL for the other transports. */
const struct kernel_wg_device *kernel_wg_of_transport(const struct kernel *kernel,
						      enum transport transport);

static inline void kernel_owe(struct kernel *kernel, enum kernel_due due)
{
	kernel->due = due > kernel->due ? due : kernel->due;
}

/* The kernel may differ from what the last pass left. */
static inline void kernel_doubt(struct kernel *kernel)
{
	kernel_owe(kernel, KERNEL_DUE_AUDIT);
}

void kernel_note_change(struct kernel *kernel, struct kernel_change change);
/* Call it before and after the want of the node changes. */
void kernel_note_node(struct kernel *kernel, bool before);
/* Has the next pass give the pod's IPv6 neighbour the MAC that ARP has found. */
void kernel_note_mac(struct kernel *kernel, const struct kernel_pod *pod);
void kernel_note_nexthops(struct kernel *kernel, const struct forward *forward);
/* Keeps the first change of each key. */
void kernel_sort_changes(struct kernel *kernel);

/* ---- the pass */

enum { KERNEL_BATCH_MAX = 256 };     /* messages; those for 10,000 peers would take 3 MB */
enum { KERNEL_REPAIRS_LOGGED = 10 }; /* in one pass; the rest are counted in one line */

struct kernel_pass {
	struct kernel *kernel;
	struct kernel_have have; /* of an audit */
	struct netlink_batch batch;
	/* By their place in the batch, which points here to name a failed one. */
	struct kernel_item items[KERNEL_BATCH_MAX];
	struct bitmap has_item;
	/* Repairs in the batch. They count once the kernel has accepted their message. */
	size_t n_notes, cap_notes;
	struct kernel_note {
		size_t message;
		enum drift_kind kind;
		char *text; /* owned; NULL: not to be logged */
	} * notes;
	uint32_t wanted, failed, repaired[DRIFT_KINDS];
	uint32_t n_repairs;               /* those that kernel_count_repair() has counted */
	uint32_t added, changed, removed; /* that were no repairs */
	/* Differences are the work of another program; false after a change that removes other
	 * objects with it. */
	bool judging;
	bool again; /* only another audit can tell the result */
	struct kernel_state refused;
	struct err first; /* failure */
	struct nft_report nft;
	struct err table; /* the nftables table's, or code 0 */
};

/* The last message of the batch repairs a change by another program. */
void kernel_note_repair(struct kernel_pass *pass, enum drift_kind kind, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Counts a repair. Returns false if this pass has logged enough of them. */
bool kernel_count_repair(struct kernel_pass *pass, enum drift_kind kind);
/* Send what the batch holds; failures are counted in the pass. */
void kernel_send(struct kernel_pass *pass);
/* Leaves room for the messages of one object. */
void kernel_send_if_full(struct kernel_pass *pass);
void kernel_fail(struct kernel_pass *pass, const struct err *err);

/* Each adds changes of links to the batch. */
void kernel_repair_tunnel(struct kernel_pass *pass);
void kernel_repair_ends(struct kernel_pass *pass);
void kernel_repair_devices(struct kernel_pass *pass);
/* After the batch with the tunnel was sent: names what else uses its port. */
void kernel_check_port(struct kernel_pass *pass);
/* The WireGuard devices have the tunnel's settings. */
bool kernel_tunnel_settings_differ(const struct rtnl_link *link);
void kernel_put_tunnel_settings(struct nlmsghdr *message, uint32_t mtu);
/* Of a transport's device or a host veth. number: IPV4_DEVCONF_... */
bool kernel_setting_differs(const struct kernel *kernel, uint32_t ifindex, uint32_t number,
			    uint32_t value);
/* In what a notification can show, apart from being down. */
bool kernel_tunnel_differs(const struct kernel *kernel, const struct rtnl_link *link);
/* The same for a host veth: a word for the first difference, or NULL. */
const char *kernel_end_difference(const struct want_pod *pod, const struct rtnl_link *end);

/* Removes the addresses whose loss takes routes and neighbours along. */
void kernel_remove_last_addresses(struct kernel_pass *pass);
/* Sends the difference between the want and pass->have. */
void kernel_repair_all(struct kernel_pass *pass);
/* Sends the difference for kernel->changes. */
void kernel_repair_changes(struct kernel_pass *pass);

/* ---- WireGuard's devices (wireguard.c) */

/* Call it before kernel->want changes. */
void kernel_wg_note_want(struct kernel *kernel, const struct forward *forward);
bool kernel_wg_is_drift(const struct kernel *kernel, const struct rtnl_link *link, bool gone);
/* The run's route uses WireGuard now. The second is for each route that a pass adds or replaces. */
void kernel_wg_note_move(struct kernel *kernel, struct prefix run);
void kernel_wg_note_route(struct kernel *kernel, const struct rtnl_route *route);
/* Takes their numbers from the dump of links. */
void kernel_wg_find(struct kernel_pass *pass);
/* Sends its changes at once, and reads the peers. True: links and items must be read again. */
bool kernel_wg_repair(struct kernel_pass *pass);
/* Call it when the routes have left them. */
void kernel_wg_remove_unwanted(struct kernel_pass *pass);
/* At the end of a pass: advances the serial if the kernel has that want. */
void kernel_wg_confirm(const struct kernel_pass *pass);
void kernel_wg_report(const struct kernel *kernel, struct kernel_report *ret);

/* ---- their peers (wireguard.c) */

void kernel_wg_note_nexthops(struct kernel *kernel, size_t n, const struct nexthop_change *changes);
/* Compares what was read with all nexthops. The routes must have been read. */
void kernel_wg_audit_peers(struct kernel_pass *pass);
/* Sends one message for each device, at most. */
void kernel_wg_send_peers(struct kernel_pass *pass);
/* More messages wait for the next pass. */
bool kernel_wg_is_behind(const struct kernel *kernel);
void kernel_wg_forget_peers(struct kernel_wg_device *device);

/* ---- the table's part (ruleset.c) */

void kernel_table_note_nexthops(struct kernel *kernel, size_t n,
				const struct nexthop_change *changes);
void kernel_table_want_all(struct kernel_pass *pass);
void kernel_table_pass(struct kernel_pass *pass);

/* ---- hostPorts (hostport.c) */

/* Tells ruleset/ruleset.h what has changed in the pods' ports and the node's addresses. */
int kernel_ports_follow(struct kernel *kernel, struct err *err);
/* The address has come or gone. True: a pass is needed. */
bool kernel_ports_heard(struct kernel *kernel, const struct rtnl_address *address);
/* Call both after the table's pass; the second in an audit. */
void kernel_ports_note_pass(const struct kernel_pass *pass);
void kernel_ports_repair_ends(struct kernel_pass *pass);
/* Sets the ports of each host veth to those that the table has. */
void kernel_ports_find(struct kernel *kernel, size_t n, struct host_veth *ends);

/* ---- the monitor's filter (monitor.c) */

void kernel_filter_install(struct kernel *kernel);
/* Listens to all pods again. An audit must follow. */
void kernel_filter_relent(struct kernel *kernel);

/* ---- limits of pods' rates (bandwidth_sync.c) */

void kernel_heard_ifb(struct kernel *kernel, const struct rtnl_link *link, bool gone);
/* Sends its changes at once. */
void kernel_repair_limits(struct kernel_pass *pass);
void kernel_remove_stray_ifbs(struct kernel_pass *pass);

/* ---- the fast path (flowtable.c) */

/* At the end of a pass, when the tunnel has its number. */
void kernel_fast_pass(struct kernel_pass *pass, bool audited);
