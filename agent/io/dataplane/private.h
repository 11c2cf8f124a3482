/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Internal declarations for the dataplane, which keeps the kernel's network configuration in sync
 * with the desired ("wanted") state. dataplane.h gives an overview.
 *
 * Desired items and those read from the kernel use the same struct, so that they can be compared.
 * Links and WireGuard peers are handled by separate code.
 *
 * A peer's `hop` is the gateway address of the routes to it.
 *
 * After a restart, the agent may know a peer's blocks before it has received the peer's underlay
 * address. Until the address arrives, the peer's existing kernel entries are retained, so that
 * traffic keeps flowing.
 */
#include "base/bitmap.h"
#include "core/api/action.h"
#include "io/dataplane/dataplane.h"
#include "io/netlink/netlink.h"
#include "io/ruleset/ruleset.h"
#include "log/log.h"

/* Reports that another program's route conflicts with ours. Netlink never returns this errno. */
#define DATAPLANE_ROUTE_CONFLICT ENOTUNIQ

/* The kinds of item, in the order in which a pass adds them, because each kind may depend on
 * earlier ones. Routes must stay last. */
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
		struct rtnl_neigh neigh; /* for DATAPLANE_FDB and DATAPLANE_NEIGHS */
		struct rtnl_route route;
	};
};

enum put { PUT_REMOVE, PUT_ADD, PUT_REPLACE };

struct dataplane_kind_ops {
	bool (*read)(const struct nlmsghdr *message, struct dataplane_item *ret);
	/* compare() orders items by the fields that identify them in the kernel. same() compares
	 * the remaining fields, and is NULL if there are none. */
	int (*compare)(const struct dataplane_item *a, const struct dataplane_item *b);
	bool (*same)(const struct dataplane_item *a, const struct dataplane_item *b);
	void (*name)(const struct dataplane_item *item, char *text, size_t size);
	void (*put)(struct netlink_batch *batch, enum put how, const struct dataplane_item *item);
	uint16_t dump; /* the netlink message type that dumps items of this kind */
	/* The offset of the ifindex field in struct dataplane_item, for item_link(). */
	size_t link_at;
	enum drift_kind drift;
	uint16_t removal; /* the message type that removes an item */
	int gone;         /* the errno when the item to remove is missing */
	int groups[2];    /* netlink groups that announce changes; the second may be 0 */
};

extern const struct dataplane_kind_ops dataplane_kinds[DATAPLANE_KINDS];

/* Decodes a netlink message into an item. Returns false if the message does not describe an
 * address, route, neighbour entry or FDB entry. */
bool item_read(const struct nlmsghdr *message, struct dataplane_item *ret);
/* Orders items by kind, and then by the fields that identify them in the kernel. */
int item_cmp(const void *a, const void *b);
bool item_same(const struct dataplane_item *a, const struct dataplane_item *b);
uint32_t item_link(const struct dataplane_item *item);
void item_name(const void *item, char *text, size_t size);
/* Returns true for a neighbour entry that is not permanent, such as the node's entry for a pod. If
 * such an entry is lost, the kernel recreates it by ARP, as long as the pod answers. */
bool item_is_dynamic(const struct dataplane_item *item);

struct dataplane_state {
	size_t n, cap;
	struct dataplane_item *items; /* an array that this struct owns */
};

void dataplane_state_sort(struct dataplane_state *state);
/* Searches a sorted `state` for the item with the same identifying fields as `key`. Returns NULL if
 * there is none. */
const struct dataplane_item *dataplane_state_find(const struct dataplane_state *state,
						  const struct dataplane_item *key);
void dataplane_state_done(struct dataplane_state *state);

/* ---- the pods that should exist on this node (pod_table.c) */

/* The state of the eBPF fast path's tc filters on one link. */
struct ebpf_link {
	uint32_t ifindex;
	/* When to check the filters again, counted in calls of ebpf_tick() (one per second). */
	uint32_t due;
	bool attached;
	/* Packets may bypass the link, because no other program has a qdisc or tc filter on
	 * it. */
	bool may_bypass;
	bool is_examined; /* tc has not changed anything on the link since we looked */
	int error; /* errno of the last attempt to attach the filters, to avoid logging it twice */
};

struct dataplane_pod {
	struct want_pod want; /* the pod's desired state, with our own copy of want.ports */
	uint32_t ifindex;     /* the host veth's ifindex, or 0 if it does not exist */
	struct mac mac;       /* the pod's MAC, as last learnt by ARP */
	bool lacks_ipv6;      /* the last audit found IPv6 off on its host veth */
	/* A notification showed an unexpected change, so an audit is needed. Cleared if it turns
	 * out that the host veth was just being deleted. */
	bool suspect;
	/* The number of neighbour notifications that the pod has caused since the last periodic
	 * audit. Once it reaches ARP_MAX, we treat the pod as flooding us and ignore further
	 * ones. */
	uint8_t n_arp;
	bool flooded; /* we have already logged that this pod floods us with ARP */
	/* An audit found an ifb (bandwidth limiting) device for the pod. The device must be deleted
	 * with the pod, even if `want` has no bandwidth limit. */
	bool had_ifb;
	/* Used within pod_table_replace() to mark a pod that is missing from the new list. */
	bool stale;
	struct ebpf_link filters;
};

enum pod_table_order { POD_TABLE_BY_NAME, POD_TABLE_BY_IP, POD_TABLE_BY_LINK, POD_TABLE_ORDERS };

struct pod_table {
	size_t n, n_suspects, n_with_ports;
	bool ports_changed; /* host ports may have changed; hostport.c clears this */
	struct dataplane_pods_index {
		size_t cap;
		struct dataplane_pod **items; /* the table owns both the arrays and the pods */
	} by[POD_TABLE_ORDERS];
};

/* Adds, updates and removes pods, so that the table holds exactly those in `list`. */
void pod_table_replace(struct pod_table *pods, size_t n, const struct want_pod *list);
struct dataplane_pod *pod_table_put(struct pod_table *pods, const struct want_pod *want);
void pod_table_remove(struct pod_table *pods, struct dataplane_pod *pod);
void pod_table_set_link(struct pod_table *pods, struct dataplane_pod *pod, uint32_t ifindex);
void pod_table_suspect(struct pod_table *pods, struct dataplane_pod *pod, bool suspect);
struct dataplane_pod *pod_table_named(const struct pod_table *pods, const char *host_if);
struct dataplane_pod *pod_table_on(const struct pod_table *pods, uint32_t ifindex);
/* Returns the pod's position in the index that is sorted by address, or pods->n if no pod has this
 * address. */
size_t pod_table_position(const struct pod_table *pods, uint32_t ip);
/* Records the MAC if `neigh` is a resolved neighbour entry for a pod. Returns the pod if its MAC
 * has changed, and NULL otherwise. */
struct dataplane_pod *pod_table_learn(struct pod_table *pods, const struct rtnl_neigh *neigh);

/* ---- the desired state (desired.c) */

/* A callback that receives each desired item. `slot` is a small number for use as a bitmap index.
 * It is unique among the desired items of one kind, until the desired state changes. */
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

/* Looks up the desired item that has the same identifying fields as `key`. Returns false if no such
 * item should exist. */
bool dataplane_wanted_find(const struct dataplane *dp, const struct dataplane_item *key,
			   struct dataplane_wanted *ret);
/* Finds the nexthop that the route, neighbour entry or FDB entry `key` belongs to. Returns false if
 * it belongs to no known peer. */
bool dataplane_nexthop_of(const struct dataplane *dp, const struct dataplane_item *key,
			  struct want_nexthop *ret);
/* Returns the route's destination as an IPv4 prefix. An IPv6 destination is converted to the
 * matching part of the IPv4 pod range; if no part matches, the result has length 0. */
struct prefix dataplane_dst4(const struct dataplane *dp, const struct rtnl_route *route);
bool dataplane_wants_ipv6(const struct dataplane *dp);
bool dataplane_in_range(const struct dataplane *dp, const struct rtnl_route *route);

/* ---- native routes (desired.c) */

/* Returns the ifindex of the underlay interface if it accepts native (untunnelled) traffic from
 * peers, and 0 otherwise. */
uint32_t dataplane_native_nic(const struct dataplane *dp);
bool dataplane_native_is_in_use(const struct rtnl_route *route);
/* Returns true if this native route or neighbour entry can be kept while we wait to learn its
 * peer's underlay address. It must be on the interface that accepts native traffic, and must not
 * send pod traffic natively if that is now disabled. */
bool dataplane_native_may_stay(const struct dataplane *dp, const struct dataplane_item *item);

/* ---- the kernel's state (dump.c) */

struct dataplane_have {
	struct rtnl_links links; /* every link on the host, sorted by name */
	size_t n_ours, cap_ours;
	uint32_t *ours;       /* sorted ifindexes of the tunnel, weft-wg and the host veths */
	uint32_t tunnel;      /* the tunnel's ifindex, or 0 */
	uint32_t overlay_ip;  /* the tunnel's IPv4 address, or 0 */
	uint32_t default_oif; /* the default route's ifindex, or 0 */
	/* The host has a route, other than the default route, that covers the pods' gateway
	 * address. Without one, desired.c adds a route so that proxy ARP answers for that
	 * address. */
	bool leads_to_gateway;
	struct dataplane_state state; /* the items in the kernel that belong to Weft */
	/* The desired state to compare the dump with, or NULL. If set, `state` holds only the items
	 * that must change, and an item that is already correct just sets its bit in
	 * `as_wanted`. */
	struct dataplane *expected;
	struct bitmap as_wanted[DATAPLANE_KINDS];
	enum dataplane_kind reading;
	bool has_foreign_routes;   /* another program has a route inside the pod range */
	struct rtnl_route overlap; /* the first of those that leads to another network, if any */
	size_t n_retained, cap_retained;
	struct dataplane_retained {
		uint32_t hop;
		struct ip dst;  /* the underlay address in the peer's FDB entry, if any */
		struct mac nic; /* the MAC that native routes to the peer use, if any */
	} * retained; /* peers whose items are kept until we learn their address, sorted by hop */
	bool retains_wg; /* a peer whose underlay address is still unknown has routes via weft-wg */
	/* Describes another program's route that overrides ours. Its code is 0 if there is none. */
	struct err shadowing;
};

int dump_links(struct netlink *nl, const char *tunnel, struct dataplane_have *have,
	       struct err *err);
int dump_state(struct netlink *nl, struct dataplane_have *have, struct err *err);
void dataplane_have_done(struct dataplane_have *have);
const struct rtnl_link *dataplane_link_named(const struct dataplane_have *have, const char *name);
bool dataplane_is_ours(const struct dataplane_have *have, uint32_t ifindex);

/* ---- the state that is kept from one pass to the next */

/* An item whose desired state has changed since the last pass. */
struct dataplane_change {
	struct dataplane_item item;
	uint32_t order;
	/* If true, `item` is what the kernel had before the change. If false, we assume that the
	 * kernel lacks the item, and use only its key to look up the desired version. */
	bool had;
	bool drift; /* another program caused the change */
};

enum {
	DATAPLANE_CHANGES_MAX = 2048, /* with more changes than this, we run an audit instead */
	/* We remember up to this many items that the kernel has rejected. With more, we no longer
	 * know the kernel's state, and every pass is an audit. */
	DATAPLANE_REFUSED_MAX = 256,
};

struct dataplane_ports {
	struct port_mappings mappings; /* the desired host port mappings, sorted */
	size_t n_ips, cap_ips;
	struct ip *ips; /* the node's addresses; this struct owns the array */
	bool knows_ips;
	/* A host port may have been added. Flows that began earlier miss the pod until their
	 * conntrack entries are deleted. */
	bool has_new;
	bool failing;            /* the last pass failed to write the nftables table */
	struct host_port *found; /* storage for the ports that veth_list_read() returns */
};

struct dataplane_wg_device {
	uint32_t ifindex; /* 0 if the device does not exist */
	uint32_t lost;    /* the previous ifindex, to find the device if it was renamed */
	bool up;          /* the device is up, with the desired settings and WireGuard key */
	bool has_ipv6;
	bool want_changed;  /* the desired settings have changed since the last audit */
	bool is_new;        /* the last audit created the device */
	bool refused_peers; /* the kernel has rejected a peer update since the last dump */
	/* Before the last audit, we believed the WireGuard peers to be correct, so any difference
	 * that it found is the work of another program. */
	bool was_settled;
	size_t n_candidates, cap_candidates;
	/* The WireGuard peers and allowed prefixes that may need updating; this struct owns the
	 * array. */
	struct dataplane_wg_candidate *candidates;
	size_t n_queued, cap_queued, n_sent;
	struct wg_entry *queue; /* peer updates waiting to be sent; this struct owns the array */
};

struct dataplane_wg {
	struct wg_socket socket;
	struct dataplane_wg_device device;
	bool in_use; /* the device is wanted or exists, or a peer requires encryption */
	/* The serial number of the last desired state that was fully applied. This field and the
	 * next three are reported to the core in struct kernel_report. */
	uint64_t serial;
	uint32_t refused_hops[REFUSED_HOPS_MAX];
	enum wg_trouble error;
	struct hint no_wg;
	/* The prefixes whose routes have moved to WireGuard. Some flows to them now need SNAT,
	 * which they get only once their conntrack entries are deleted. Only the list of prefixes,
	 * `runs`, is filled in, and it is not sorted. */
	struct conntrack_moves moves;
};

struct dataplane {
	struct log *log;
	struct netlink route, filter; /* NETLINK_ROUTE and NETLINK_NETFILTER request sockets */
	struct netlink route_monitor, filter_monitor;
	int epoll;
	struct ruleset *ruleset;
	struct access_io *access_io;
	const struct want_access *access; /* never NULL */
	struct dataplane_ports ports;
	struct dataplane_wg wg;
	struct ebpf *ebpf;    /* NULL unless weft-fast has supplied its programs */
	uint32_t prepared[3]; /* the ifindexes that ebpf_prepare_devices() has seen last */

	bool wanting;        /* a desired state has been set with dataplane_want() */
	struct forward want; /* the desired state, without its lists of pods and changes */
	struct pod_table pods;
	enum dataplane_due due;
	size_t n_changes, cap_changes;
	struct dataplane_change *changes;
	/* True if we left the kernel in the desired state, apart from the pending `changes` and the
	 * items that it rejected (`refused`). Any other difference must then be the work of another
	 * program. */
	bool is_known;
	struct dataplane_state refused;
	/* After a restart, we keep a peer's old kernel entries until we learn its underlay address.
	 * This is set when the desired state of such a peer has changed. Unwanted entries may then
	 * be our own leftovers, so we do not log them as added by another program. */
	bool retained_changed;

	/* The part of the next audit's dump that dataplane_read_ahead() has read so far. */
	struct dataplane_ahead {
		struct netlink nl; /* the socket for this dump; closed if none has been started */
		struct dataplane_have have;
		bool outdated; /* the kernel or the desired state changed during the dump */
		unsigned tries;
	} ahead;

	/* The following fields describe the kernel as of the last audit. */
	uint32_t tunnel, default_oif; /* ifindexes of the tunnel and the default route, or 0 */
	uint32_t tunnel_mtu;
	/* The ifindex of wf-mirror-host, one end of the veth pair that reflects other nodes' TCP
	 * probes. It is 0 unless both ends are intact. */
	uint32_t mirror;
	bool tunnel_is_up, leads_to_gateway;
	bool host_has_ipv6, tunnel_has_ipv6;
	/* The name of one of our links that needs IPv6 but has it disabled, or "". */
	char ipv6_disabled_on[IFNAME_LEN_MAX + 1];
	bool has_foreign_routes; /* another program may have a route inside the pod range */
	/* Whether the tc filters that relay VXLAN for other nodes are needed, and whether they are
	 * known to be absent. */
	bool relays_vxlan, has_no_relay;
	uint32_t prepared_tunnel; /* ifindex of the last tunnel to which relay.c added a qdisc */
	/* The peers whose routes we keep until we learn their underlay address, indexed by the low
	 * 16 bits of the routes' gateway. */
	struct bitmap retained;
	bool audited, is_settled; /* whether any audit has run; whether any pass has succeeded */
	/* The tunnel settings that a pass last installed. The name is empty until then. */
	struct want_tunnel settled_tunnel;
	size_t n_opened, cap_opened;
	uint32_t *opened; /* ifindexes of the host interfaces on which we keep forwarding enabled */
	uint32_t failed;  /* the number of rtnetlink failures */
	struct err failure;   /* the first rtnetlink failure */
	struct hint conflict; /* text and suggested command for the latest route conflict */
	struct hint overlap;  /* which other network the latest audit found inside the pod range */
	uint32_t n_wanted, sent;
	char error[TEXT_LEN_MAX + 1]; /* the failure that was logged last */

	/* Storage for the results of veth_list_read() and dataplane_events(). */
	struct host_veth *ends;
	uint32_t *gone;
	size_t n_gone, cap_gone;
};

/* Returns the WireGuard device for TRANSPORT_WG, and NULL for any other transport. */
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
/* Records the node's own items as changed. Call it both before and after updating dp->want, so that
 * the next pass knows which items to remove and which to add. */
void dataplane_note_node(struct dataplane *dp, bool before);
/* Makes the next pass copy the MAC learnt by ARP into the pod's IPv6 neighbour entry. */
void dataplane_note_mac(struct dataplane *dp, const struct dataplane_pod *pod);
void dataplane_note_nexthops(struct dataplane *dp, const struct forward *forward);
/* Sorts dp->changes. If an item has changed several times, only the earliest change is kept,
 * because that one records what the kernel still has. */
void dataplane_sort_changes(struct dataplane *dp);

/* ---- the state and the steps of a single pass */

/* The maximum number of netlink messages per batch. This limits memory use: a single batch for
 * 10,000 peers would take 3 MB. */
enum { DATAPLANE_BATCH_MAX = 256 };
/* A pass logs this many repairs individually, and summarises the rest in one line. */
enum { DATAPLANE_REPAIRS_LOGGED = 10 };

struct dataplane_pass {
	struct dataplane *dp;
	struct dataplane_have have; /* the kernel's state; only an audit reads it */
	struct netlink_batch batch;
	/* The item behind each message in the batch, kept to describe a rejected message. */
	struct dataplane_item items[DATAPLANE_BATCH_MAX];
	struct bitmap has_item;
	/* The repairs in the pending batch. Each is counted and logged only after the kernel has
	 * accepted its message. */
	size_t n_notes, cap_notes;
	struct dataplane_note {
		size_t message;
		enum drift_kind kind;
		char *text; /* the log message or NULL; dataplane_send() frees it */
	} * notes;
	uint32_t wanted, failed, repaired[DRIFT_KINDS];
	uint32_t n_repairs;               /* the number of calls to dataplane_count_repair() */
	uint32_t added, changed, removed; /* changes that were not repairs */
	/* While this is set, each difference from the desired state is logged and counted as
	 * another program's interference. We clear it after an event that makes the kernel remove
	 * other objects too, such as a link going down, to avoid a false warning for each of
	 * them. */
	bool reports_drift;
	bool again; /* the work may be incomplete, so another audit must follow this pass */
	struct dataplane_state refused;
	struct err first; /* the first failure */
	struct ruleset_report ruleset;
	struct err table; /* why writing the nftables table failed; code 0 if it did not */
};

/* Notes that the last message of the batch repairs a change by another program. */
void dataplane_note_repair(struct dataplane_pass *pass, enum drift_kind kind, const char *format,
			   ...) __attribute__((format(printf, 3, 4)));
/* Counts one repair of another program's change. Returns true if the caller should log it, which is
 * the case for the first DATAPLANE_REPAIRS_LOGGED repairs of a pass. */
bool dataplane_count_repair(struct dataplane_pass *pass, enum drift_kind kind);
/* Sends the pending batch, and records any failures in the pass. */
void dataplane_send(struct dataplane_pass *pass);
/* Sends the batch if it may not have room for another object's messages. */
void dataplane_send_if_full(struct dataplane_pass *pass);
void dataplane_fail(struct dataplane_pass *pass, const struct err *err);

/* Each of these adds the necessary link changes to the batch. */
void dataplane_repair_tunnel(struct dataplane_pass *pass);
void dataplane_repair_veths(struct dataplane_pass *pass);
void dataplane_repair_devices(struct dataplane_pass *pass);
/* Reports an error if another VXLAN device or program uses the tunnel's UDP port. Call it after
 * sending the tunnel's changes, because it interprets the kernel's response to them. */
void dataplane_check_port(struct dataplane_pass *pass);
/* These check and set the tunnel's sysctls, which the WireGuard device uses too. */
bool dataplane_tunnel_settings_differ(const struct rtnl_link *link);
void dataplane_put_tunnel_settings(struct nlmsghdr *message, uint32_t mtu);
/* Returns true if this IPV4_DEVCONF_... value is wrong for the tunnel, weft-wg or a host veth. */
bool dataplane_setting_differs(const struct dataplane *dp, uint32_t ifindex, uint32_t number,
			       uint32_t value);
/* Compares a link notification with the desired tunnel, ignoring whether the link is up. */
bool dataplane_tunnel_differs(const struct dataplane *dp, const struct rtnl_link *link);
/* Returns the name of the first property, such as "MTU", in which a host veth differs from its
 * desired state, or NULL if the veth is correct. */
const char *dataplane_veth_difference(const struct want_pod *pod, const struct rtnl_link *veth);

/* Removes unwanted IPv4 addresses that may be the last on their link. The kernel then flushes that
 * link's routes and neighbour entries, so call this early in an audit, which can go on to restore
 * them. */
void dataplane_remove_last_addresses(struct dataplane_pass *pass);
/* Sends the difference between the desired state and pass->have. */
void dataplane_repair_all(struct dataplane_pass *pass);
/* Updates only the items listed in dp->changes, without reading the kernel's state. */
void dataplane_repair_changes(struct dataplane_pass *pass);

/* ---- WireGuard's device (wireguard.c) */

/* Schedules the WireGuard work that the new desired state, `forward`, needs. Call it before
 * updating dp->want, because it compares the two. */
void dataplane_wg_note_want(struct dataplane *dp, const struct forward *forward);
bool dataplane_wg_is_drift(const struct dataplane *dp, const struct rtnl_link *link, bool gone);
/* These record that a route now uses WireGuard, so that the conntrack entries of flows that now
 * need SNAT can be purged. Call dataplane_wg_note_route() for every route that a pass adds or
 * replaces. */
void dataplane_wg_note_move(struct dataplane *dp, struct prefix run);
void dataplane_wg_note_route(struct dataplane *dp, const struct rtnl_route *route);
/* Finds the WireGuard device among the dumped links. */
void dataplane_wg_find(struct dataplane_pass *pass);
/* Creates or repairs the WireGuard device immediately, and reads its peers. Returns true if the
 * device has changed, in which case the audit's dump of the kernel is out of date and must be
 * repeated. */
bool dataplane_wg_repair(struct dataplane_pass *pass);
/* Removes the WireGuard device if it is no longer needed. Call it after updating the routes. */
void dataplane_wg_remove_unwanted(struct dataplane_pass *pass);
/* Call this at the end of a pass. If the desired state has been applied, it records that state's
 * serial number, which tells the core that its changes have taken effect. */
void dataplane_wg_confirm(const struct dataplane_pass *pass);
void dataplane_wg_report(const struct dataplane *dp, struct kernel_report *ret);

/* ---- WireGuard peers (wireguard.c) */

void dataplane_wg_note_nexthops(struct dataplane *dp, size_t n,
				const struct nexthop_change *changes);
/* Compares the WireGuard peers read from the kernel with the desired ones, and queues the
 * differences. The routes must already have been read. */
void dataplane_wg_audit_peers(struct dataplane_pass *pass);
/* Sends as many of the queued WireGuard peer updates as fit into one netlink message. The rest wait
 * for the next pass. */
void dataplane_wg_send_peers(struct dataplane_pass *pass);
/* Returns true if WireGuard peer updates are still queued for the next pass. */
bool dataplane_wg_is_behind(const struct dataplane *dp);
void dataplane_wg_forget_peers(struct dataplane_wg_device *device);

/* ---- the nftables table (ruleset.c) */

void dataplane_ruleset_note_nexthops(struct dataplane *dp, size_t n,
				     const struct nexthop_change *changes);
void dataplane_ruleset_want_all(struct dataplane_pass *pass);
void dataplane_ruleset_pass(struct dataplane_pass *pass);

/* ---- relay.c */

/* High priority numbers make our tc filters run last, so that other programs' filters see every
 * packet before we redirect it. This also holds for a filter that is added later without a
 * priority, because the kernel puts it in front of the existing ones. */
enum { PRIORITY_EBPF = 64999, PRIORITY_RELAY_OWN, PRIORITY_RELAY_OTHERS };

void dataplane_want_relays(struct dataplane *dp, const struct want_relays *want);
void dataplane_repair_relay(struct dataplane_pass *pass);

/* ---- mirror.c */

bool mirror_link_is_intact(const struct rtnl_link *link); /* returns false if `link` is NULL */
void mirror_find(struct dataplane_pass *pass);
/* Creates or repairs the veth pair that reflects other nodes' TCP probes. Returns true if a link
 * may have changed. */
bool mirror_repair(struct dataplane_pass *pass);

/* ---- host ports (hostport.c) */

/* Updates the desired host port maps if the pods' ports or the node's addresses have changed. */
int dataplane_ports_follow(struct dataplane *dp, struct err *err);
/* Call this when the host gains or loses an IP address, since host ports are mapped on the host's
 * addresses. Returns true if it has scheduled a pass to update the mappings. */
bool dataplane_ports_notify(struct dataplane *dp, const struct rtnl_address *address);
/* Call these after writing the nftables table. The first records which host ports are new, so that
 * their stale conntrack entries can be deleted. The second, needed only in an audit, restores the
 * route_localnet sysctl on host veths, without which a host port cannot be reached at 127.0.0.1. */
void dataplane_ports_note_pass(const struct dataplane_pass *pass);
void dataplane_ports_repair_veths(struct dataplane_pass *pass);
/* Fills in the host ports of each host veth from the kernel's nftables maps. */
void dataplane_ports_find(struct dataplane *dp, size_t n, struct host_veth *ends);

/* ---- the socket filter for netlink notifications (monitor.c) */

bool dataplane_is_our_link(const struct dataplane *dp, uint32_t ifindex);
void dataplane_filter_install(struct dataplane *dp);
/* We ignore the neighbour notifications of a pod that floods us with ARP. This starts accepting
 * them again for all pods. An audit must follow, to pick up what we missed. */
void dataplane_filter_reset(struct dataplane *dp);

/* ---- pod bandwidth limits (bandwidth_sync.c) */

void bandwidth_notify_ifb(struct dataplane *dp, const struct rtnl_link *link, bool gone);
/* Restores the bandwidth limits of all pods immediately, without using the pass's batch. */
void bandwidth_repair(struct dataplane_pass *pass);
void bandwidth_remove_stray_ifbs(struct dataplane_pass *pass);

/* ---- eBPF (ebpf.c and ebpf_doubts.c) */

struct ebpf {
	struct dataplane *dp;
	const uint32_t *traced;
	int fds[EBPF_FDS];
	struct ebpf_shared *shared;
	struct ebpf_link underlay, tunnel, wireguard;
	bool has_native;
	uint64_t serial; /* the version of the desired state at the end of the last pass */
	uint32_t ticks;
	struct mac neighbours[1024]; /* on the underlay, by the low bits of their address */
};

/* Attaches a pod's filters, or restores them if that is due. Returns true if it made an attempt.
 * `ebpf` may be NULL. */
bool ebpf_follow_pod(struct ebpf *ebpf, struct dataplane_pod *pod);
/* Call this when another program has changed a link's qdiscs or filters, or with 0 if it may have
 * changed any. `ebpf` may be NULL. */
void ebpf_note_tc(struct ebpf *ebpf, uint32_t ifindex);
/* Doubts the addresses that the ruleset has collected. */
void ebpf_doubt_rules(struct ebpf *ebpf);
/* Call this for each notification about a neighbour. `ebpf` may be NULL. */
void ebpf_doubt_neighbour(struct ebpf *ebpf, const struct rtnl_neigh *neigh);
