/* SPDX-License-Identifier: Apache-2.0 */
/* Definitions shared by the Docker and podman plugins, the agent and weft-dns
 * (docs/internals/networks.md). */
#pragma once

/* The name of the default network, for pods that have no LABEL_NETWORK. It is also the top-level
 * DNS domain for containers on any network, as in db.shop.weft. */
#define WEFT_NETWORK "weft"
/* The policy namespace of all pods that name no other, and so of all containers. */
#define DEFAULT_NAMESPACE "default"

/* ---- A plugin describes each interface of a container by these labels. */

#define LABEL_OWN      "weft/" /* the prefix of labels that only Weft may set */
#define LABEL_NETWORK  "weft/network"
#define LABEL_INTERNAL "weft/internal" /* the network has no external connectivity */
/* A number that orders a container's interfaces. The interface with the lowest number is the
 * primary one, whose address DNS returns for the container. */
#define LABEL_ORDER      "weft/order"
#define LABEL_INCOMPLETE "weft/incomplete" /* the plugin will send more labels later */
/* Present if the container's queries for names outside Weft must go to Docker's embedded resolver
 * instead of the host's DNS servers. Its value is one of the two reasons below. */
#define LABEL_RESOLVER  "weft/resolver"
#define RESOLVER_CUSTOM "custom" /* the container uses --dns */
#define RESOLVER_LINKS  "links"  /* the container uses --link */
/* A prefix for the ID of each network of another driver that the container is on. The value is the
 * container's address there, if it has one yet. */
#define LABEL_BRIDGE  "weft/bridge-"
#define LABEL_GATEWAY "weft/other-gateway" /* one of those has its default route */
#define LABEL_ALIAS   "alias.weft/"        /* prefix for a container's DNS alias on this network */

/* ---- The agent derives these labels from all of a container's interfaces. */

/* Set on each of a container's additional interfaces. It holds the address of the primary
 * interface, which DNS returns in place of this interface's address. */
#define LABEL_ADDRESS "weft/address"
#define LABEL_PORTS   "weft/ports"    /* the host ports, for display */
#define LABEL_MEMBER  "network.weft/" /* prefix for each network that the container is on */
#define LABEL_NAME    "name.weft/"    /* prefix for the container's name and each alias */
#define LABEL_CLIENT  "weft/client"   /* marks a WireGuard client rather than a container */
#define LABEL_GROUP   "weft/group-"   /* prefix for each multicast group that the pod has joined */
/* On a Kubernetes pod that is not ready, but only while any port is published. */
#define LABEL_UNREADY "weft/unready"

/* The agent records a WireGuard client, such as a laptop, as a pod whose container ID has this
 * prefix. It cannot clash with a real container ID, because those never contain a colon. */
#define CLIENT_ID "client:"

/* ---- IPv6 visitors of a host port whose container has only IPv4 */

/* docker-proxy accepts such a visitor, and connects to the same port at the container's door, a
 * loopback address. The node forwards that as it does any host port, but changes the source to
 * WEFT_VISITOR, which neither programs nor policies trust. That is 192.0.0.8, the address for a
 * sender that has none in IPv4 (RFC 7600). */
#define WEFT_DOORS     0x7f800000U
#define WEFT_DOORS_LEN 12
#define WEFT_DOOR(ip)  (WEFT_DOORS | ((ip)&UINT32_MAX >> WEFT_DOORS_LEN))
#define WEFT_VISITOR   0xc0000008U

/* ---- DNS for container names */

/* Containers send DNS queries to their gateway, and the host sends them to WEFT_DNS_HOST. nftables
 * redirects both from port 53 to WEFT_DNS_PORT, where weft-dns listens, which leaves port 53 free
 * for other servers. The port is below 1024 so that an unprivileged user cannot bind it and answer
 * in place of weft-dns. */
#define WEFT_DNS_HOST      0x7f000057U
#define WEFT_DNS_HOST_TEXT "127.0.0.87"
#define WEFT_DNS_PORT      785
/* The port on which a node reaches Docker's embedded resolver inside a container. */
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
 *   @10.32.0.2 bridge 0123456789ab        it is also on that bridge,
 *   @10.32.0.2 +0123456789ab 172.18.0.2   with that address
 *   @ range 10.32.0.0/12
 *
 * An "ask" line says where a container's queries for external names go: "host" for the host's DNS
 * servers, or "docker" for Docker's resolver inside the container, which knows its bridge networks
 * and its --dns. "both" means Docker's, and then the host's if Docker does not answer. With
 * "later", queries wait until the agent has the container's details. A container without an "ask"
 * line has no external access, and resolves no external names.
 */
#define SCOPE_NODES "+node"
#define SCOPE_PODS  "+pod"

/* The SO_PRIORITY of the queries that weft-dns forwards, by which the agent's rules tell them from
 * the host's own. It is the one for interactive traffic, and needs no privilege. */
enum { WEFT_DNS_PRIORITY = 6 };
