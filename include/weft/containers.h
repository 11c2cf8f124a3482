/* SPDX-License-Identifier: Apache-2.0 */
/* What the plugins, the agent and weft-dns agree on about containers
 * (docs/internals/networks.md). */
#pragma once

/* A pod without LABEL_NETWORK is on this network. It is also the DNS zone of all networks. */
#define WEFT_NETWORK "weft"

/* ---- A plugin describes each interface of a container by these labels. */

#define LABEL_OWN        "weft/" /* begins the labels that only Weft may set */
#define LABEL_NETWORK    "weft/network"
#define LABEL_INTERNAL   "weft/internal"   /* its network has no way out */
#define LABEL_ORDER      "weft/order"      /* the container sends from the lowest */
#define LABEL_INCOMPLETE "weft/incomplete" /* its other labels are still to come */
#define LABEL_RESOLVER   "weft/resolver"   /* why Docker's resolver must be asked: */
#define RESOLVER_CUSTOM  "custom"          /* the container has servers of its own */
#define RESOLVER_BRIDGE  "bridge"          /* it is also on a network of another driver */
#define LABEL_ALIAS      "alias.weft/"     /* followed by a further name on this network */

/* ---- The agent derives these from all interfaces of the container. */

#define LABEL_ADDRESS "weft/address"  /* that its names give, unless it is this interface's own */
#define LABEL_PORTS   "weft/ports"    /* the published ones, for people */
#define LABEL_MEMBER  "network.weft/" /* followed by one of its networks */
#define LABEL_NAME    "name.weft/"    /* followed by its name or one of its aliases */
#define LABEL_CLIENT  "weft/client"   /* it is no container, but a WireGuard client */
#define LABEL_GROUP   "weft/group-"   /* followed by a multicast group that it has joined */

/* The container id of a WireGuard client begins like this. No runtime's id has a colon. */
#define CLIENT_ID "client:"

/* ---- DNS */

/* Containers ask their gateway, and the host asks this address, both at port 53. nftables sends
 * their queries to WEFT_DNS_PORT, so port 53 stays free. No ordinary user can take ours. */
#define WEFT_DNS_HOST      0x7f000057U
#define WEFT_DNS_HOST_TEXT "127.0.0.87"
#define WEFT_DNS_PORT      785
/* At this port of a container, its node reaches the resolver that Docker runs inside. */
#define WEFT_DNS_DOCKER_PORT 786

/*
 * The agent writes a table for weft-dns. Its lines have three words, and are sorted:
 *
 *   db shop 10.32.0.2                     a name on a network; "~10.32.0.2" if its node is down
 *   n1 +node 10.32.0.1                    n1.node.weft
 *   db.prod +pod 10.32.0.3                db.prod.weft, a pod in the namespace prod
 *   =10.32.0.2 shop shop-db-1.shop.weft   a reverse name
 *   @10.32.0.2 network shop               this node's container may see that network
 *   @10.32.0.2 ask host                   where its queries for other names go
 *   @ range 10.32.0.0/12
 *
 * They go to the host's servers, or with "docker" to Docker's resolver inside the container, which
 * knows its bridges and its --dns. With "later" they wait until the agent has the container's
 * details. Without such a line, the container may send nothing out, and has no other names.
 */
#define SCOPE_NODES "+node"
#define SCOPE_PODS  "+pod"
