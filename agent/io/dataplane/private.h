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
#include "io/netlink/netlink.h"
#include "io/ruleset/ruleset.h"
#include "log/log.h"

/* The error for a foreign route that can be deleted. Netlink never returns this errno. */
#define DATAPLANE_ROUTE_CONFLICT ENOTUNIQ

/* Kinds are added in this order, because each may need those before it. Routes must stay last. */
enum dataplane_kind {
	DATAPLANE_ADDRESSES,
	DATAPLANE_FDB,
	DATAPLANE_NEIGHS,
	DATAPLANE_ROUTES,
	DATAPLANE_KINDS
};

struct dataplane_item {
	enum dataplane_kind kind;
	union {
		struct rtnl_address address;
		struct rtnl_neigh neigh; /* FDB, NEIGHS */
		struct rtnl_route route;
	};
};

enum put { PUT_REMOVE, PUT_ADD, PUT_REPLACE };

struct dataplane_kind_ops {
	bool (*read)(const struct nlmsghdr *message, struct dataplane_item *ret);
	/* The first compares the kernel's key. The second compares the rest, and may be NULL. */
	int (*compare)(const struct dataplane_item *a, const struct dataplane_item *b);
	bool (*same)(const struct dataplane_item *a, const struct dataplane_item *b);
	void (*name)(const struct dataplane_item *item, char *text, size_t size);
	void (*put)(struct netlink_batch *batch, enum put how, const struct dataplane_item *item);
	uint16_t dump;  /* the message type for rtnl_dump() */
	size_t link_at; /* the offset of its ifindex. All objects on our links are ours */
	enum drift_kind drift;
	uint16_t removal; /* the message type that removes an item */
	int gone;         /* the errno when the item to remove is missing */
	int groups[2];    /* the multicast groups for its changes; the second may be 0 */
};

extern const struct dataplane_kind_ops dataplane_kinds[DATAPLANE_KINDS];

/* Returns false if the message is not about an item. */
bool item_read(const struct nlmsghdr *message, struct dataplane_item *ret);
/* Orders by kind, and then by the key that the kernel uses. */
int item_cmp(const void *a, const void *b);
bool item_same(const struct dataplane_item *a, const struct dataplane_item *b);
uint32_t item_link(const struct dataplane_item *item);
void item_name(const void *item, char *text, size_t size);
/* Returns true for a neighbour that is not permanent, such as a pod's. ARP restores it by itself,
 * as long as the pod answers. */
bool item_is_dynamic(const struct dataplane_item *item);

struct dataplane_state {
	size_t n, cap;
	struct dataplane_item *items; /* owned */
};

void dataplane_state_sort(struct dataplane_state *state);
/* Finds the item with this key in a sorted array, or returns NULL. */
const struct dataplane_item *dataplane_state_find(const struct dataplane_state *state,
						  const struct dataplane_item *key);
void dataplane_state_done(struct dataplane_state *state);

/* ---- wanted pods */

/* The tc filters of weft-fast on one link. */
struct ebpf_link {
	uint32_t ifindex;
	uint32_t due; /* the tick of their next check */
	bool attached;
	int error; /* of the last try, as it was logged */
};

struct dataplane_pod {
	struct want_pod want; /* its ports are owned */
	uint32_t ifindex;     /* of its host veth; 0: there is none */
	uint32_t listed;      /* the ifindex that we have added to the flowtable; 0: none */
	struct mac mac;       /* as ARP has last reported it */
	bool lacks_ipv6;      /* the last audit found IPv6 off on its host veth */
	bool suspect;         /* a notification showed drift; forgotten if the host veth goes */
	uint8_t n_arp;        /* notifications that its packets caused, since dataplane_audit() */
	bool flooded;         /* its ARP flood has been logged */
	bool had_ifb;         /* an audit has seen an ifb, even if `want` has no limit */
	bool stale;           /* pod_table_replace() will remove it */
	struct ebpf_link filters;
};

enum pod_table_order { POD_TABLE_BY_NAME, POD_TABLE_BY_IP, POD_TABLE_BY_LINK, POD_TABLE_ORDERS };

struct pod_table {
	size_t n, n_suspects, n_with_ports;
	bool ports_changed; /* hostPorts may have changed; hostport.c clears this */
	struct dataplane_pods_index {
		size_t cap;
		struct dataplane_pod **items; /* owned; the pods too */
	} by[POD_TABLE_ORDERS];
};

/* Makes the table equal to the list. */
void pod_table_replace(struct pod_table *pods, size_t n, const struct want_pod *list);
struct dataplane_pod *pod_table_put(struct pod_table *pods, const struct want_pod *want);
void pod_table_remove(struct pod_table *pods, struct dataplane_pod *pod);
void pod_table_set_link(struct pod_table *pods, struct dataplane_pod *pod, uint32_t ifindex);
void pod_table_suspect(struct pod_table *pods, struct dataplane_pod *pod, bool suspect);
struct dataplane_pod *pod_table_named(const struct pod_table *pods, const char *host_if);
struct dataplane_pod *pod_table_on(const struct pod_table *pods, uint32_t ifindex);
/* Returns the pod's position in by[POD_TABLE_BY_IP], or pods->n. */
size_t pod_table_position(const struct pod_table *pods, uint32_t ip);
/* If this is a pod's neighbour as ARP has left it, remembers the MAC. Returns the pod if its MAC
 * has changed, or NULL. */
struct dataplane_pod *pod_table_learn(struct pod_table *pods, const struct rtnl_neigh *neigh);

/* ---- the desired state (desired.c) */

/* `slot` is a small number for use in a bitmap. It is unique among the wanted items of one kind,
 * until the desired state changes. */
typedef void (*dataplane_visit)(void *arg, const struct dataplane_item *item, size_t slot);

void dataplane_wanted_of_node(const struct dataplane *dp, dataplane_visit visit, void *arg);
void dataplane_wanted_of_nexthop(const struct dataplane *dp, const struct want_nexthop *nexthop,
				 dataplane_visit visit, void *arg);
/* Visits all wanted items, in an order in which the kernel accepts them. */
void dataplane_wanted_each(const struct dataplane *dp, dataplane_visit visit, void *arg);

struct dataplane_wanted {
	struct dataplane_item item;
	size_t slot;
};

/* The wanted item with this key. */
bool dataplane_wanted_find(const struct dataplane *dp, const struct dataplane_item *key,
			   struct dataplane_wanted *ret);
/* The nexthop that an item with this key would belong to. */
bool dataplane_nexthop_of(const struct dataplane *dp, const struct dataplane_item *key,
			  struct want_nexthop *ret);
/* Returns the route's destination. An IPv6 destination is converted to the matching part of the
 * IPv4 range; the length is 0 if there is none. */
struct prefix dataplane_dst4(const struct dataplane *dp, const struct rtnl_route *route);
/* The largest packet that the routes to this peer take. */
uint32_t dataplane_path_mtu(const struct dataplane *dp, const struct want_nexthop *nexthop);
bool dataplane_wants_ipv6(const struct dataplane *dp);
bool dataplane_in_range(const struct dataplane *dp, const struct rtnl_route *route);

/* ---- native routes (desired.c) */

/* The underlay's device, if peers may send to it without the tunnel; else 0. */
uint32_t dataplane_native_nic(const struct dataplane *dp);
bool dataplane_native_is_in_use(const struct rtnl_route *route);
/* May this item of a native route stay while its peer's record has not arrived? */
bool dataplane_native_may_stay(const struct dataplane *dp, const struct dataplane_item *item);

/* ---- the kernel's state (dump.c) */

struct dataplane_have {
	struct rtnl_links links; /* all, sorted by name */
	size_t n_ours, cap_ours;
	uint32_t *ours;        /* sorted indices of the transports' devices and of host veths */
	uint32_t tunnel;       /* index of the tunnel; 0: there is none */
	uint32_t default_oif;  /* index of the device of the default route; 0: there is none */
	bool leads_to_gateway; /* a host route other than the default covers the pods' gateway */
	struct dataplane_state state; /* Weft's own items */
	/* If this is set, `state` holds only the items that must change. An item that is already
	 * right only sets its bit in `as_wanted`. */
	struct dataplane *expected;
	struct bitmap as_wanted[DATAPLANE_KINDS];
	enum dataplane_kind reading;
	bool has_foreign_routes; /* inside the range */
	size_t n_retained, cap_retained;
	struct dataplane_retained {
		uint32_t hop;
		struct ip dst;  /* from its FDB entry; or none */
		struct mac nic; /* from the neighbour of its native routes; or zero */
	} * retained;         /* peers without a record yet, whose entries stay; in order of hop */
	bool retains_wg;      /* such a peer has routes into weft-wg */
	struct err shadowing; /* names a foreign route that wins against ours; or code 0 */
};

int dump_links(struct netlink *nl, const char *tunnel, struct dataplane_have *have,
	       struct err *err);
int dump_state(struct netlink *nl, struct dataplane_have *have, struct err *err);
void dataplane_have_done(struct dataplane_have *have);
const struct rtnl_link *dataplane_link_named(const struct dataplane_have *have, const char *name);
bool dataplane_is_ours(const struct dataplane_have *have, uint32_t ifindex);

/* ---- between passes */

/* An item whose desired state has changed since the last pass. */
struct dataplane_change {
	struct dataplane_item item;
	uint32_t order;
	bool had;   /* the kernel has exactly `item`; if false, only its key counts */
	bool drift; /* another program did this */
};

enum {
	DATAPLANE_CHANGES_MAX = 2048, /* more are left to an audit */
	DATAPLANE_REFUSED_MAX = 256,  /* with more, each pass is an audit */
};

struct dataplane_flowtable {
	enum fast_path state;
	struct ruleset_devices new_veths; /* newly attached host veths that wait to be added */
	size_t n_listed;                  /* an upper bound for the devices in the flowtable */
	uint32_t tunnel;                  /* these two work like dataplane_pod.listed */
	uint32_t wg;
	bool refused; /* the kernel has rejected a change since the last comparison */
};

struct dataplane_ports {
	struct port_mappings mappings; /* sorted; as ruleset/ruleset.h wants them */
	size_t n_ips, cap_ips;
	struct ip *ips; /* owned; of the node */
	bool knows_ips;
	bool has_new;            /* some mapping may have is_new set */
	bool failing;            /* the last pass has not written the table */
	struct host_port *found; /* owned; veth_list_read() lends them */
};

struct dataplane_wg_device {
	uint32_t ifindex; /* 0: there is none */
	uint32_t lost;    /* its last ifindex, by which we find it after a rename */
	bool up;          /* it is up, and has the wanted settings and key */
	bool has_ipv6;
	bool want_changed;  /* its wanted settings have changed since the last audit */
	bool is_new;        /* the last audit made it */
	bool refused_peers; /* a change of peers has failed since the last dump */
	bool was_settled;   /* before that audit, we believed that its peers were right */
	size_t n_candidates, cap_candidates;
	struct dataplane_wg_candidate *candidates; /* owned */
	size_t n_queued, cap_queued, n_sent;
	struct wg_entry *queue; /* owned */
};

struct dataplane_wg {
	struct wg_socket socket;
	struct dataplane_wg_device device;
	bool in_use;     /* the device is wanted or exists, or a peer requires encryption */
	uint64_t serial; /* these four fields are copied into kernel_report */
	uint32_t refused_hops[REFUSED_HOPS_MAX];
	enum wg_trouble error;
	struct hint no_wg;
	struct conntrack_moves moves; /* only `runs` is filled, and it is not sorted */
};

struct dataplane {
	struct log *log;
	struct netlink route, filter; /* requests: NETLINK_ROUTE, NETLINK_NETFILTER */
	struct netlink route_monitor, filter_monitor;
	int epoll;
	struct ruleset *ruleset;
	struct dataplane_flowtable fast;
	struct dataplane_ports ports;
	struct dataplane_wg wg;

	bool wanting;        /* dataplane_want() was called */
	struct forward want; /* without pods and changes */
	struct pod_table pods;
	enum dataplane_due due;
	size_t n_changes, cap_changes;
	struct dataplane_change *changes;
	/* The kernel had what was wanted, apart from `changes` and `refused`. So another program
	 * caused any other difference. */
	bool is_known;
	struct dataplane_state refused;
	/* a peer in `retained` has changed, so unwanted items may be our own */
	bool retained_changed;

	/* The dump of the next audit, as far as dataplane_read_ahead() has come. */
	struct dataplane_ahead {
		struct netlink nl; /* closed: there is no such dump */
		struct dataplane_have have;
		bool outdated; /* the kernel or the desired state has changed since it began */
		unsigned tries;
	} ahead;

	/* As of the last audit. */
	uint32_t tunnel, default_oif; /* as in dataplane_have */
	uint32_t tunnel_mtu;
	uint32_t mirror; /* the index of its near end; 0 unless it is intact */
	bool tunnel_is_up, leads_to_gateway;
	bool host_has_ipv6, tunnel_has_ipv6;
	char ipv6_disabled_on[IFNAME_LEN_MAX + 1]; /* one of our links that needs it; or empty */
	bool has_foreign_routes;         /* another program may have a route inside the range */
	bool relays_vxlan, has_no_relay; /* the filters of relay.c are wanted; they are absent */
	uint32_t prepared_tunnel;        /* the last one that got its qdisc */
	/* the gateways (last 16 bits) of kept routes to peers without a record */
	struct bitmap retained;
	bool audited, is_settled;          /* an audit has run; a pass has succeeded */
	struct want_tunnel settled_tunnel; /* as a pass has installed it; no name: not yet */
	size_t n_opened, cap_opened;
	uint32_t *
		opened; /* indices of devices whose forwarding this process switched on or saw on */
	uint32_t failed;      /* the number of rtnetlink failures */
	struct err failure;   /* the first of them */
	struct hint conflict; /* the parts of the latest DATAPLANE_ROUTE_CONFLICT */
	uint32_t n_wanted, sent;
	char error[TEXT_LEN_MAX + 1]; /* the failure that was logged last */

	/* These arrays are lent to callers until their next call. */
	struct host_veth *ends;
	uint32_t *gone;
	size_t n_gone, cap_gone;
};

/* NULL for the other transports. */
const struct dataplane_wg_device *dataplane_wg_of_transport(const struct dataplane *dp,
							    enum transport transport);

static inline void dataplane_schedule(struct dataplane *dp, enum dataplane_due due)
{
	dp->due = due > dp->due ? due : dp->due;
	dp->ahead.outdated = true;
}

/* Schedules an audit, because the kernel may differ from what the last pass has left. */
static inline void dataplane_schedule_audit(struct dataplane *dp)
{
	dataplane_schedule(dp, DATAPLANE_DUE_AUDIT);
}

void dataplane_note_change(struct dataplane *dp, struct dataplane_change change);
/* Call it before and after the node's desired state changes. */
void dataplane_note_node(struct dataplane *dp, bool before);
/* Makes the next pass give the pod's IPv6 neighbour the MAC that ARP has found. */
void dataplane_note_mac(struct dataplane *dp, const struct dataplane_pod *pod);
void dataplane_note_nexthops(struct dataplane *dp, const struct forward *forward);
/* Keeps the first change of each key. */
void dataplane_sort_changes(struct dataplane *dp);

/* ---- the pass */

enum { DATAPLANE_BATCH_MAX = 256 };     /* messages; those for 10,000 peers would take 3 MB */
enum { DATAPLANE_REPAIRS_LOGGED = 10 }; /* in one pass; the rest are counted in one line */

struct dataplane_pass {
	struct dataplane *dp;
	struct dataplane_have have; /* of an audit */
	struct netlink_batch batch;
	/* The item of each message in the batch. The batch points here to name a failed one. */
	struct dataplane_item items[DATAPLANE_BATCH_MAX];
	struct bitmap has_item;
	/* Repairs in the batch. They count once the kernel has accepted their message. */
	size_t n_notes, cap_notes;
	struct dataplane_note {
		size_t message;
		enum drift_kind kind;
		char *text; /* owned; NULL: not to be logged */
	} * notes;
	uint32_t wanted, failed, repaired[DRIFT_KINDS];
	uint32_t n_repairs;               /* those that dataplane_count_repair() has counted */
	uint32_t added, changed, removed; /* changes that were not repairs */
	/* While this is set, a difference counts as another program's work. We clear it after a
	 * change that makes the kernel remove other objects too. */
	bool reports_drift;
	bool again; /* another audit must check the result */
	struct dataplane_state refused;
	struct err first; /* the first failure */
	struct ruleset_report ruleset;
	struct err table; /* the failure of the nftables table, or code 0 */
};

/* Notes that the last message of the batch repairs a change by another program. */
void dataplane_note_repair(struct dataplane_pass *pass, enum drift_kind kind, const char *format,
			   ...) __attribute__((format(printf, 3, 4)));
/* Counts a repair. Returns false if this pass has logged enough of them. */
bool dataplane_count_repair(struct dataplane_pass *pass, enum drift_kind kind);
/* Send what the batch holds; failures are counted in the pass. */
void dataplane_send(struct dataplane_pass *pass);
/* Sends the batch if the messages of one more object might not fit. */
void dataplane_send_if_full(struct dataplane_pass *pass);
void dataplane_fail(struct dataplane_pass *pass, const struct err *err);

/* Each adds changes of links to the batch. */
void dataplane_repair_tunnel(struct dataplane_pass *pass);
void dataplane_repair_veths(struct dataplane_pass *pass);
void dataplane_repair_devices(struct dataplane_pass *pass);
/* Call it after the tunnel's batch was sent. It names any other user of the tunnel's port. */
void dataplane_check_port(struct dataplane_pass *pass);
/* The WireGuard device has the tunnel's settings. */
bool dataplane_tunnel_settings_differ(const struct rtnl_link *link);
void dataplane_put_tunnel_settings(struct nlmsghdr *message, uint32_t mtu);
/* Checks one setting (IPV4_DEVCONF_...) of a transport's device or of a host veth. */
bool dataplane_setting_differs(const struct dataplane *dp, uint32_t ifindex, uint32_t number,
			       uint32_t value);
/* Compares all that a notification shows of the tunnel, except whether it is up. */
bool dataplane_tunnel_differs(const struct dataplane *dp, const struct rtnl_link *link);
/* Returns the name of the first property in which a host veth differs, or NULL. */
const char *dataplane_veth_difference(const struct want_pod *pod, const struct rtnl_link *veth);

/* Removes unwanted addresses early, if the kernel will remove routes and neighbours with them. */
void dataplane_remove_last_addresses(struct dataplane_pass *pass);
/* Sends the difference between the desired state and pass->have. */
void dataplane_repair_all(struct dataplane_pass *pass);
/* Sends the difference for dp->changes. */
void dataplane_repair_changes(struct dataplane_pass *pass);

/* ---- WireGuard's device (wireguard.c) */

/* Call it before dp->want changes. */
void dataplane_wg_note_want(struct dataplane *dp, const struct forward *forward);
bool dataplane_wg_is_drift(const struct dataplane *dp, const struct rtnl_link *link, bool gone);
/* These two note, for the conntrack purge, that a route now uses WireGuard. Call the second for
 * each route that a pass adds or replaces. */
void dataplane_wg_note_move(struct dataplane *dp, struct prefix run);
void dataplane_wg_note_route(struct dataplane *dp, const struct rtnl_route *route);
/* Finds the devices in the dump of links. */
void dataplane_wg_find(struct dataplane_pass *pass);
/* Sends its changes at once, and reads the peers. Returns true if links and items must be read
 * again. */
bool dataplane_wg_repair(struct dataplane_pass *pass);
/* Call it after the routes have moved away from the devices. */
void dataplane_wg_remove_unwanted(struct dataplane_pass *pass);
/* Call it at the end of a pass. If the kernel has the desired state, it confirms that state's
 * serial number to the core. */
void dataplane_wg_confirm(const struct dataplane_pass *pass);
void dataplane_wg_report(const struct dataplane *dp, struct kernel_report *ret);

/* ---- their peers (wireguard.c) */

void dataplane_wg_note_nexthops(struct dataplane *dp, size_t n,
				const struct nexthop_change *changes);
/* Compares the dumped peers with all nexthops. The routes must have been read. */
void dataplane_wg_audit_peers(struct dataplane_pass *pass);
/* Sends one message for each device, at most. */
void dataplane_wg_send_peers(struct dataplane_pass *pass);
/* Returns true if more messages wait for the next pass. */
bool dataplane_wg_is_behind(const struct dataplane *dp);
void dataplane_wg_forget_peers(struct dataplane_wg_device *device);

/* ---- the table's part (ruleset.c) */

void dataplane_ruleset_note_nexthops(struct dataplane *dp, size_t n,
				     const struct nexthop_change *changes);
void dataplane_ruleset_want_all(struct dataplane_pass *pass);
void dataplane_ruleset_pass(struct dataplane_pass *pass);

/* ---- relay.c */

/* Our tc filters come last. tc puts a filter without a priority before the first. */
enum { PRIORITY_EBPF = 64999, PRIORITY_RELAY_OWN, PRIORITY_RELAY_OTHERS };

void dataplane_want_relays(struct dataplane *dp, const struct want_relays *want);
void dataplane_repair_relay(struct dataplane_pass *pass);

/* ---- mirror.c */

bool mirror_link_is_intact(const struct rtnl_link *link); /* or NULL */
void mirror_find(struct dataplane_pass *pass);
/* Returns true if a link may have changed. */
bool mirror_repair(struct dataplane_pass *pass);

/* ---- hostPorts (hostport.c) */

/* Tells ruleset/ruleset.h what has changed in the pods' ports and the node's addresses. */
int dataplane_ports_follow(struct dataplane *dp, struct err *err);
/* Call it when an address was added or removed. Returns true if a pass is needed. */
bool dataplane_ports_notify(struct dataplane *dp, const struct rtnl_address *address);
/* Call both after the table's pass; the second in an audit. */
void dataplane_ports_note_pass(const struct dataplane_pass *pass);
void dataplane_ports_repair_veths(struct dataplane_pass *pass);
/* Sets the ports of each host veth to those that the table has. */
void dataplane_ports_find(struct dataplane *dp, size_t n, struct host_veth *ends);

/* ---- the monitor's filter (monitor.c) */

void dataplane_filter_install(struct dataplane *dp);
/* Stops ignoring the pods that have flooded ARP. An audit must follow. */
void dataplane_filter_reset(struct dataplane *dp);

/* ---- limits of pods' rates (bandwidth_sync.c) */

void bandwidth_notify_ifb(struct dataplane *dp, const struct rtnl_link *link, bool gone);
/* Sends its changes at once. */
void bandwidth_repair(struct dataplane_pass *pass);
void bandwidth_remove_stray_ifbs(struct dataplane_pass *pass);

/* ---- the fast path (flowtable.c) */

/* Call it at the end of a pass, when the tunnel's ifindex is known. */
void flowtable_pass(struct dataplane_pass *pass, bool audited);

/* ---- eBPF (ebpf.c, ebpf_tables.c and ebpf_leases.c) */

struct ebpf {
	struct dataplane *dp;
	const uint32_t *traced;
	int fds[EBPF_FDS];
	struct ebpf_tables *tables; /* mapped, like the ring */
	struct ebpf_ring {
		unsigned long *consumed, *produced;
		const void *data;
	} requests;
	struct ebpf_link underlay, tunnel, wireguard;
	struct ebpf_link native; /* the underlay's egress */
	bool is_tunnel_shared;   /* another program has a queue or a filter on it */
	uint64_t serial;         /* of the desired state that the blocks show */
	uint32_t ticks, cursor;
	long clock_offset_s;                 /* of our time namespace */
	uint32_t tcp_s, udp_s, unanswered_s; /* conntrack's timeouts */
	uint32_t page_ips[EBPF_PAGES];       /* the first address of each page */
	uint8_t last_page;
};

/* By the programs' clock. */
uint32_t ebpf_now_s(const struct ebpf *ebpf);
/* Gives a new tunnel or WireGuard device its filters. */
void ebpf_follow_transports(struct ebpf *ebpf);
bool ebpf_wants_pod(const struct ebpf *ebpf, const struct dataplane_pod *pod);
/* Returns all flows to the kernel, and empties the tables of pods and blocks. */
void ebpf_clear(struct ebpf *ebpf);
/* Checks for some more blocks whether their node is on our link, which saves a route lookup. */
void ebpf_find_neighbours(struct ebpf *ebpf);
void ebpf_leases_read_timeouts(struct ebpf *ebpf);
/* Turns each young connection into one that needs neither the programs nor their table. */
void ebpf_leases_settle_young(struct ebpf *ebpf);
