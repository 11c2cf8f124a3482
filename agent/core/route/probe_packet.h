/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The two ends of a path, as the records name them, and the datagrams between them. */
#include "core/member/table.h"

struct path_ends {
	const struct member *member; /* the peer */
	uint32_t own_ip, peer_ip;
	uint64_t peer_key;
	uint16_t full; /* the size that both nodes' interfaces promise to pods */
};

struct core;

/* False: one of the two has no node address or answers no probes, or no lane joins them. */
bool path_ends_find(const struct core *core, const struct uid *uid, struct path_ends *ret);
/* False: the datagram is not for this process, or not from the node that it names. */
bool path_ends_of_datagram(const struct core *core, const struct datagram *datagram,
			   struct path_ends *ret);
/* The same on both nodes, if each knows the other's process and address. */
uint64_t path_ends_hash(const struct core *core, const struct path_ends *ends);
/* Of our probes to this peer. No other node can compute it. */
uint64_t path_ends_token(const struct core *core, const struct uid *uid);
/* Fills in addresses, sender and key. */
void path_ends_send(struct core *core, const struct path_ends *ends, struct datagram datagram);
