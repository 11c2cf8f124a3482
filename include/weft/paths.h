/* SPDX-License-Identifier: Apache-2.0 */
/* The sockets and files through which Weft's programs on a node communicate. */
#pragma once

/* The agent's main socket, for root only (0600). Each connection carries one request and one answer
 * (proto/local.proto). */
#define WEFT_SOCKET_PATH "/run/weft/weft.sock"

/* This variable overrides the socket path for the CNI plugin and weftctl, for tests and for running
 * two agents on one machine. That is safe, because only root can set a container runtime's
 * environment. */
#define WEFT_SOCKET_ENV "WEFT_SOCKET"

/* The record of attached pods, in the socket's directory. It is written at each ADD and DEL. */
#define WEFT_PODS_LOG "pods.log"

/* The world-readable table of container names for weft-dns, relative to the socket's directory. The
 * agent writes it only if --names is enabled. */
#define WEFT_NAMES_DIR  "names"
#define WEFT_NAMES_FILE "table"

/* The socket to which weft-kube connects, and which its Unix group may access (0660). The agent
 * accepts Kubernetes updates only here. */
#define WEFT_KUBE_SOCKET_PATH "/run/weft/kube.sock"

/* The socket for weft-fast, the eBPF loader (0600). It exists only with --fast-path=auto. */
#define WEFT_FAST_SOCKET_NAME "fast.sock"
#define WEFT_FAST_SOCKET_PATH "/run/weft/" WEFT_FAST_SOCKET_NAME
/* In the same directory: the values that conntrack's sysctls had before weft-fast raised them. */
#define WEFT_SYSCTLS_NAME "sysctls"
/* A container's /proc/sys is read-only, and runtimes allow no mounts below it. The containers that
 * need /proc/sys/net/netfilter therefore get it here. */
#define WEFT_NETFILTER_MOUNT "/run/weft-netfilter"

/* The socket through which weft-etcd receives the agent's requests for etcd. It exists only with
 * --store. */
#define WEFT_ETCD_SOCKET_NAME "etcd.sock"
#define WEFT_ETCD_SOCKET_PATH "/run/weft/" WEFT_ETCD_SOCKET_NAME

/* If the agent cannot start, it writes the reason to this file for weftctl to show
 * (agent/daemon/standby.c). The file is empty while the agent runs. Its directory exists only in
 * Weft's Kubernetes pod. */
#define WEFT_POD_DIRECTORY "/run/weft-pod"
#define WEFT_OBSTACLE_PATH WEFT_POD_DIRECTORY "/obstacle"

/* Where dockerd calls weft-docker. `weftctl init` and `weftctl join` request the URL
 * WEFT_DOCKER_JOINED there, which is answered when the driver has created the network "weft". */
#define WEFT_DOCKER_PLUGINS     "/run/docker/plugins"
#define WEFT_DOCKER_SOCKET_PATH WEFT_DOCKER_PLUGINS "/weft.sock"
#define WEFT_DOCKER_JOINED      "/Weft.Joined"
