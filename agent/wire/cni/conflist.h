/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Writes the network configuration that daemon/cni_install.c installs for the container runtime. A
 * runtime sends a plugin only those parts of runtimeConfig that the plugin's entry declares.
 */
#include <stdbool.h>

#include "base/arena.h"

enum { CNI_CAPABILITIES_MAX = 8 };

struct cni_conflist {
	const char *network;
	bool newest;  /* runtimes that know 1.1.0 use it, and send STATUS and GC */
	bool portmap; /* that plugin follows Weft, and provides hostPort */
	size_t n_capabilities;
	const char *capabilities[CNI_CAPABILITIES_MAX]; /* of Weft's entry; borrowed */
};

void cni_conflist_declare(struct cni_conflist *list, const char *capability);
/* JSON in the arena. */
const char *cni_conflist(const struct cni_conflist *list, struct arena *arena);
