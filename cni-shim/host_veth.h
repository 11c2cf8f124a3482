/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the CNI plugin handle DEL and CHECK while the agent is not running. */
#pragma once

#include <stdbool.h>

/* Deletes a pod's host veth from the current network namespace, which deletes the pod's end too.
 * Then deletes the ifb device that limits the pod's bandwidth. Returns 0 or -errno; a missing
 * device is not an error. Each deletion takes about 20 ms, because the kernel waits for an RCU
 * barrier. */
int host_veth_remove(const char *container_id, const char *ifname);

/* Returns true if the pod's veth exists, and both of its ends are up. */
bool host_veth_is_up(const char *container_id, const char *ifname);
