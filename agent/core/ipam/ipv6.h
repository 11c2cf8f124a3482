/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides whether this node serves IPv6, and under which prefix (protocol.md 3.9). Addresses and
 * routes need no state of their own: io/ derives them from IPv4 and this prefix (api/types.h).
 *
 * Nothing here stops IPv4. While IPv6 cannot work, new pods get IPv4 alone, and status says why.
 */
#include "base/instant.h"
#include "core/api/types.h"

enum {
	IPV6_LOOK_MS = 2000, /* of a keeper that waits to change the prefix */
	IPV6_WARNINGS_MAX = 3,
};

struct ipv6 {
	struct prefix48 prefix; /* that this node serves; or none */
	struct instant look_at;
	unsigned logged; /* a bit for each trouble */
};

struct core;
struct pod;

/* Until there is a view, the prefix is that of pods.log, or of an adopted pod. */
void ipv6_start(struct core *core);
/* True: this node serves another prefix now, or none. */
bool ipv6_view_changed(struct core *core);
/* Logs new trouble. The keeper writes its --v6-prefix into the ledger. */
void ipv6_run(struct core *core);
struct instant ipv6_deadline(const struct core *core);

/* None: it gets IPv4 alone. */
struct prefix48 ipv6_for_new_pod(const struct core *core);
/* The address that the pod was given, or none. */
struct ip ipv6_of_pod(const struct core *core, const struct pod *pod);
/* Why new pods get no IPv6 address despite --families, and what to do; else NULL. Lives until the
 * next step, like the warnings. */
const char *ipv6_trouble(struct core *core);
size_t ipv6_warnings(struct core *core, const char *ret[static IPV6_WARNINGS_MAX]);
/* The tunnel is too small for IPv6, so running pods are cut off, too. */
bool ipv6_exceeds_mtu(const struct core *core);
