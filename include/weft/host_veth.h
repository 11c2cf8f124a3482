/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A host veth's name is derived from the container ID and the interface name, so it can be found
 * without any stored state. The agent creates the veth, and the CNI plugin removes it if the agent
 * is not running.
 */
#pragma once

#include <string.h>

#include "base/siphash.h"

enum { HOST_VETH_SIZE = sizeof("wf0123456789ab") };

/* Builds the name of a pod's host veth: "wf" and 12 hex digits of a hash of the container ID and
 * interface name. A container ID is too long for an interface name, and truncating it would give
 * the same name to containers whose IDs begin alike (decisions.md 1). */
static inline void host_veth_name(const char *container_id, const char *ifname,
				  char ret[static HOST_VETH_SIZE])
{
	static const uint8_t key[16] = "weft host end 1";
	static const char digits[] = "0123456789abcdef";
	struct siphash hash;
	uint64_t sum;

	siphash_init(&hash, key);
	siphash_update(&hash, container_id, strlen(container_id) + 1);
	siphash_update(&hash, ifname, strlen(ifname) + 1);
	sum = siphash_final(&hash);
	ret[0] = 'w';
	ret[1] = 'f';
	for (int i = 0; i < 12; i++)
		ret[2 + i] = digits[sum >> (4 * i) & 0xf];
	ret[14] = '\0';
}

enum { IFB_LETTER = 'b' };

/* The IFB device that limits a pod's egress bandwidth is named "wb", followed by the digits of its
 * host veth (io/dataplane/dataplane.h). */
static inline void host_veth_ifb_name(const char *host_veth, char ret[static HOST_VETH_SIZE])
{
	memcpy(ret, host_veth, HOST_VETH_SIZE);
	ret[1] = IFB_LETTER;
}
