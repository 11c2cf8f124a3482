/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Makes the pod range look like a container's local subnet.
 *
 * Many programs trust their neighbours and nobody else. Some, such as dnsmasq, take the subnet from
 * the address's netmask, and others, such as gluetun, from the link routes in the main table. Both
 * are only for show, because a preferred route sends the packets to the gateway. They work too if a
 * program prefers them, since the node answers ARP for all addresses.
 *
 * Docker knows each address as a /32, and accepts no subnet that two interfaces share. We therefore
 * show the subnet only after Docker has added all addresses, and hide it while it adds another.
 *
 * These functions act on the caller's network namespace.
 */
#include "io/netlink/netlink.h"

/* Does nothing until the container has `n_addresses` addresses in the range. */
int subnet_show(struct ip_prefix range, size_t n_addresses, struct err *err);
/* Removes the link routes. Docker refuses to add an address that one of them covers. */
void subnet_hide(struct ip_prefix range);
/* Adds each address once more as the /32 that Docker gave it, until the next subnet_show(). A
 * dockerd that starts while containers run recognises their interfaces by just that. */
void subnet_add_narrow(struct ip_prefix range);
