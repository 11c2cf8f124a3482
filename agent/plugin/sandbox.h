/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Configures a container's network namespace, which Docker calls its sandbox. The driver must do
 * this itself, because Docker's driver API cannot express routing tables or a DNS server.
 *
 * Before Docker 28, the sandbox does not yet exist at the driver's last call. The process that
 * answered Join therefore keeps running, and acts as soon as the kernel reports first the namespace
 * and then the link. It needs a millisecond, whereas Docker needs tens of milliseconds to start the
 * container's program. If it is ever late, a first lookup or connection may fail. Isolation between
 * networks is not at risk, because it is enforced outside the container. From Docker 28 on, the
 * last call sets the sandbox up as well, and Docker waits for it.
 *
 * These functions leave the process in the sandbox.
 */
#include "base/err.h"
#include "core/api/types.h"
#include "wire/plugin/plugin.h"

struct sandbox {
	char path[256]; /* the path of the network namespace, or empty if there is none to set up */
	uint32_t host_ifindex;
	struct ip addresses[2]; /* the container's IPv4 address, then its IPv6 address if any */
	struct ip_prefix ranges[2];
	/* The node's overlay address, from which weft-dns passes queries back to Docker's resolver.
	 * It is empty if container names are disabled (WEFT_NAMES), and DNS is then not
	 * redirected. */
	struct ip node;
	bool is_internal; /* the endpoint's network gives the container no default route */
	enum docker_default_route default_route;
};

struct sandbox sandbox_of(const Weft__Local__Status *status, const Weft__Local__Pod *pod,
			  const char *path, bool is_internal);
/* The container sends from the interface for which this is lowest: the oldest one, preferably on a
 * network that is not internal. That is also the one that has its ports. */
uint32_t sandbox_order(const struct sandbox *sandbox);
bool sandbox_enter(const char *path);
/* Waits up to wait_ms for the namespace and the link, then sets up routes and DNS. Idempotent. */
int sandbox_set_up(const struct sandbox *sandbox, int wait_ms, struct err *err);
/* Restores Docker's own DNS if the container has no Weft interface left. */
void sandbox_release(const char *path);

/* ---- sandbox_dns.c: redirects DNS queries to weft-dns in the caller's network namespace */

int sandbox_dns_redirect(struct ip node, struct err *err);
void sandbox_dns_restore(void);
