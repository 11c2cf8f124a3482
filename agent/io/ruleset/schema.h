/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Describes the objects of table inet weft, and the settings that they depend on. rules.c lists the
 * fixed ones. policy.h has the objects that come and go.
 */
#include "core/api/action.h"
#include "core/api/event.h"
#include "io/netlink/netlink.h"
#include "io/nft/nft.h"

#define NFT_FLOWTABLE "fast"

enum nft_set {
	NFT_MEMBERS,  /* underlay addresses that may send VXLAN */
	NFT_MEMBERS6, /* the same for IPv6 */
	NFT_NO_VXLAN, /* members that require encryption, and so must not send VXLAN */
	NFT_NO_VXLAN6,
	NFT_NICS,      /* MACs that may send pods' packets without the tunnel */
	NFT_ENCRYPTED, /* blocks that only WireGuard may carry */
	NFT_ENCRYPTED6,
	NFT_PODS,   /* host veth . address that it may send from */
	NFT_OPENED, /* devices whose forwarding we switched on */
	NFT_PORTS,  /* protocol . port where agents and tunnels listen */
	/* Maps from the node's address . protocol . port to a pod's address . port. */
	NFT_HOST_PORTS,
	NFT_HOST_PORTS6,
	NFT_PODS6, /* host veth . its pod's IPv6 address */
	/* Maps from a host veth to its chain (policy.h), for packets of the side that began a
	 * flow and for answers. */
	NFT_INGRESS,
	NFT_EGRESS,
	NFT_INGRESS_BACK,
	NFT_EGRESS_BACK,
	NFT_SETS
};

enum { NFT_MAPS = NFT_SETS - NFT_INGRESS };

enum {
	NFT_KEY_MAX = 44, /* with a map's data */
};

/* nft's numbers of types and of byte orders (its include/datatype.h); a concatenation has six bits
 * for the type of each part. */
enum {
	TYPE_IPADDR = 7,
	TYPE_IP6ADDR = 8,
	TYPE_ETHER = 9,
	TYPE_PROTO = 12,
	TYPE_PORT = 13,
	TYPE_IFNAME = 41,
	TYPE_BITS = 6,
};
enum { ORDER_MIXED, ORDER_HOST, ORDER_NETWORK };

/* The settings that rows depend on. */
struct nft_settings {
	char tunnel[IFNAME_LEN_MAX + 1];
	uint16_t port;                  /* VXLAN's; 0: not known yet */
	uint16_t peer_port;             /* TCP */
	struct ip local_ip;             /* the underlay's; none: not known yet */
	uint32_t underlay;              /* index of its device; 0: not known yet */
	uint32_t node_ip;               /* in the range; 0: not known */
	struct ip_prefix range, range6; /* the second has length 0 without IPv6 */
	struct prefix48 prefix6;
	const struct config *config;
	bool peers_known;
	uint32_t nic;    /* index of the device with direct routes; 0: none */
	bool transports; /* there are WireGuard devices beside the tunnel, or should be */
	uint16_t wg_ports[WG_DEVICES]; /* 0 without WireGuard */
	bool flowtable;                /* make NFT_FLOWTABLE, without devices */
	bool filtering;                /* some pod has a chain; ruleset.c finds this out */
	bool host_ports;               /* some pod has a hostPort; ruleset.c sets this */
	bool lacks[NFT_PARTS];         /* features.c sets this */
};

/* What happens to an element that the kernel has and nobody wants. */
enum nft_extra {
	NFT_EXTRA_REMOVED,
	NFT_EXTRA_WAITS,   /* it stays until the peers are known */
	NFT_EXTRA_ADOPTED, /* it is wanted from then on: the set is our memory across restarts */
};

struct nft_set_kind {
	const char *name;
	/* nft's own numbers, so that `nft list` can print it */
	uint32_t key_type, key_len, key_order;
	enum nft_extra extra;
	unsigned when;  /* see nft_holds() */
	uint32_t size;  /* at most so many elements; 0: the kernel lets the set grow */
	uint32_t flags; /* NFT_SET_MAP: to verdicts, unless it has data */
	uint32_t data_type, data_len;
};

struct nft_chain_kind {
	const char *name;
	const char *type; /* NULL: only jumped to */
	uint32_t hook;
	int32_t priority;
	unsigned when; /* see nft_holds(); a chain's rules are left out with it */
};

extern const struct nft_set_kind nft_sets[NFT_SETS];
extern const struct nft_chain_kind nft_chains[]; /* ends with a row without a name */
extern const char *const nft_counters[DROP_REASONS];

/* Do the conditions of a row hold? */
bool nft_holds(const struct nft_settings *settings, unsigned when);
/* Visits each wanted rule, in the order of its chain. */
void nft_rules_each(const struct nft_settings *settings, nft_rule_visit visit, void *arg);

/* Sets all but `filtering`, `host_ports` and `lacks`. */
void nft_settings_fill(struct nft_settings *settings, const struct forward *forward);

/* The IPv6 address of a pod or node in the range; none without IPv6. */
struct ip nft_ip6_of(const struct nft_settings *settings, uint32_t ip);
bool nft_has_flowtable(const struct nft_settings *settings);
/* Does this kernel end an offloaded flow when its route changes? */
bool nft_offload_is_safe(void);

/* ---- names and keys */

/*
 * Names the chains, sets and counters of network policy: "ingress_00c0ffee00c0ffee". A name is a
 * role and the filter's id, so a restarted agent recognises what the kernel has.
 */

enum nft_role {
	/* Chains, in the order of their maps. A chain of the filter makes two: for the packets of
	 * the side that began a flow, and for those that come back. */
	NFT_ROLE_INGRESS,
	NFT_ROLE_EGRESS,
	NFT_ROLE_INGRESS_BACK,
	NFT_ROLE_EGRESS_BACK,
	/* The same four without the rules of the Admin tier. A Pass in that tier continues here. */
	NFT_ROLE_PASSED,
	/* Sets, each followed by its IPv6 version. */
	NFT_ROLE_PEERS = 2 * NFT_ROLE_PASSED,
	NFT_ROLE_PEERS6,
	NFT_ROLE_NAMED,
	NFT_ROLE_NAMED6,
	NFT_ROLE_RANGES,
	NFT_ROLE_RANGES6,
	/* Counters: of a policy, of a chain. */
	NFT_ROLE_ALLOWED,
	NFT_ROLE_REFUSED,
	NFT_ROLES
};

struct nft_name {
	enum nft_role role;
	uint64_t id;
};

enum { NFT_NAME_SIZE = 32 };

const char *nft_name_text(char text[static NFT_NAME_SIZE], struct nft_name name);
/* Accepts only what nft_name_text() writes. */
bool nft_name_parse(const char *text, struct nft_name *ret);
bool nft_name_less(struct nft_name a, struct nft_name b);

/* An object refers only to objects of a higher rank. A pod's chains have rank 0, the chains after a
 * Pass have rank 1, and sets and counters have rank 2. */
enum { NFT_RANKS = 3 };
unsigned nft_role_rank(enum nft_role role);

enum nft_role nft_role_of_map(const struct nft_set_kind *map);
/* Returns the definition of a set with this role. The caller adds the name. */
struct nft_set_kind nft_set_of_role(enum nft_role role);

/* A key in our memory is the kernel's key and a tail. A map's tail is the chain's id, in 8 bytes.
 * An interval set's is one byte: 1 if the address is the first one behind a range. */
size_t nft_key_len(const struct nft_set_kind *set);
#define NFT_CHAIN_OPEN UINT64_C(0)
#define NFT_CHAIN_NONE UINT64_MAX /* no element, or one with a foreign verdict */
/* For NFT_PODS and NFT_PODS6. */
void nft_key_of_pod(uint8_t key[static NFT_KEY_MAX], const char *host_if, struct ip ip);

/* ---- what the kernel supports (features.c) */

/*
 * Finds out which optional parts of nftables a kernel has. The kernel rejects a whole transaction
 * for one expression that it does not know, so ruleset.c asks here after a rejection.
 */

/* Both return true if they have changed settings->lacks. */
bool nft_parts_find_missing(struct netlink *nl, struct nft_settings *settings);
bool nft_parts_find_new(struct netlink *nl, struct nft_settings *settings);

/* Writes one sentence about what does not work and what to do, or "". A missing flowtable is not
 * reported. */
void nft_parts_describe(const bool lacks[NFT_PARTS], char *text, size_t size);
