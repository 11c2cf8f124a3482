/* SPDX-License-Identifier: Apache-2.0 */
/* Removes a pod's interface for a DEL without an agent. */
#pragma once

#include <stdbool.h>

/* Removes a pod's host veth, and with it the pod's end, from the current network namespace; then
 * its ifb. Returns 0 or -errno; a missing device is no error. Each removal takes some 20 ms (an RCU
 * barrier). */
int host_veth_remove(const char *container_id, const char *ifname);

/* Returns true if the pod's veth exists, and both of its ends are up. */
bool host_veth_is_up(const char *container_id, const char *ifname);
