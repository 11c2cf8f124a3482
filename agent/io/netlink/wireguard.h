/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads and changes WireGuard devices by generic netlink (linux/wireguard.h), for dataplane/. The
 * links themselves are created through rtnl.h. No error text contains a key.
 */
#include "core/api/transport.h"
#include "io/netlink/netlink.h"

struct wg {
	struct netlink nl;
	uint16_t family;
};

/* A peer, or one of its allowed prefixes. */
struct wg_entry {
	struct wg_pk pk;
	struct ip_prefix allowed; /* without an address: this is the peer itself */
	struct ip dst;
	uint16_t port;
	uint16_t keepalive_s;
	bool preshared; /* when read: it has such a key, which we never set */
	bool handshake; /* when written: begin a handshake now */
	bool remove;    /* when written: remove the peer and its prefixes */
};

struct wg_device {
	uint8_t secret_key[32];
	uint16_t port;
};

/* Opens the socket if it is closed, and asks for the family's number. That exists while the module
 * is loaded, and changes when it is loaded again. */
int wg_connect(struct wg *wg, struct err *err);

typedef void (*wg_visit)(void *arg, const struct wg_entry *entry);

/* `restart` as in netlink_dump(). */
int wg_read(struct wg *wg, uint32_t ifindex, struct wg_device *ret, wg_visit visit,
	    void (*restart)(void *), void *arg, struct err *err);
bool wg_device_is(const struct wg_device *have, const struct want_wg_device *want);
/* The kernel keeps its sessions if the key does not change. */
int wg_write_device(struct wg *wg, uint32_t ifindex, const struct want_wg_device *want,
		    struct err *err);

/* Call this before deleting a device. The deletion waits for one RCU grace period for each peer,
 * which takes minutes for 10,000. Removing peers holds the RTNL lock, under which these waits are
 * short. */
int wg_remove_peers(struct wg *wg, uint32_t ifindex, struct err *err);

/* Sends as many entries as fit into one message, and sets *ret_n to their number, also after a
 * failure. If another peer has one of the prefixes, the kernel moves it. */
int wg_write_peers(struct wg *wg, uint32_t ifindex, size_t n, const struct wg_entry *entries,
		   size_t *ret_n, struct err *err);
