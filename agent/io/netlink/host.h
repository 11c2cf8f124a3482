/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads facts about the host: which address and device carry the tunnel, whether its routes overlap
 * the range, and the host's identity. Called at start, and when addresses or links change. It only
 * reads. Any fact may be missing, and the caller decides what that means.
 */
#include "base/err.h"
#include "core/api/event.h"
#include "core/api/types.h"
#include "io/netlink/netlink.h"

struct underlay_config {
	struct ip node_ip, advertise; /* the flags; none: not given */
	const char *iface;            /* --iface; NULL or "": not given */
	size_t n_peers;
	const struct endpoint *peers; /* as far as known */
	uint8_t last_ip_len;          /* the address length of the last peer connections, or 0 */
	struct ip present;            /* the underlay's address until now; or none */
	struct prefix range;          /* the underlay must be outside it; length 0: not known yet */
};

/* Returns the length of the underlay's addresses, or 0 if either family will do. The flags decide
 * first, then the peers (IPv4 if any has it), then the last connections. So a node waits for a lost
 * address instead of changing its family. */
uint8_t host_family(const struct underlay_config *config);

/* Chooses the underlay and always fills *ret. `text` explains the choice and names the address that
 * was not used; without a usable address `have` is false and `text` says why. */
void host_underlay(struct netlink *nl, const struct underlay_config *config, struct underlay *ret);

/* Returns -EEXIST and a complete sentence with advice if a route of the host overlaps the range and
 * is neither a default route nor ours. */
int host_range_overlap(struct netlink *nl, struct ip_prefix range, struct err *err);
/* The same. With -EEXIST it also gives the device of that route. */
int host_range_overlap_on(struct netlink *nl, struct ip_prefix range, uint32_t *ret_ifindex,
			  struct err *err);

struct host_facts {
	bool have_mac;
	struct mac mac; /* of the underlay's device, else of the first Ethernet device not ours */
	/* Unique until the next boot, when the kernel counts from the start again; 0: the kernel
	 * has none (before 5.14). */
	uint64_t netns_cookie;
	/* Texts as the system gives them, without the final newline; empty: missing. */
	char boot_id[40];
	char machine_id[40];
	char product_uuid[40];
};

void host_facts(struct netlink *nl, uint32_t underlay_ifindex, struct host_facts *ret);

/* The resources that this process uses. */
struct host_usage {
	uint64_t cpu_us;
	uint64_t resident_bytes; /* 0: /proc cannot be read */
};

struct host_usage host_usage(void);

/* Is `path`, or the nearest existing directory above it, in memory (tmpfs or ramfs)? Pod records
 * must vanish with the kernel. */
int host_is_memory(const char *path, bool *ret, struct err *err);

/* Does this kernel speak IPv6 at all? */
bool host_has_ipv6(void);

/* ---- IPv6 on the host */

/*
 * Reads whether the host lets pods have IPv6 (decisions.md 2). dataplane/dataplane.c asks in each
 * pass.
 *
 * Weft sets none of this. Netlink cannot, /proc/sys is read-only for the agent, and forwarding
 * makes the kernel drop the default routes that it has learnt from routers.
 */

/* Writes why pods cannot use IPv6, with a hint, or an empty text. `disabled_on` names one of Weft's
 * links that has disable_ipv6 set, or is empty. */
void host_check_ipv6(struct netlink *route, const char *disabled_on,
		     char ret[static TEXT_LEN_MAX + 1]);
