/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maps the host ports of a container that has no bridge to do so.
 *
 * The agent forwards a port with DNAT, which needs no socket. We open the port all the same, so
 * that no other program can take it and then wait in vain for clients. DNAT cannot bring an IPv6
 * visitor to an IPv4 address either, so we run Docker's own docker-proxy for those, as a bridge
 * does. It connects to an address that marks its connections as a visitor's (weft/containers.h).
 *
 * Each endpoint with ports has a process that holds its sockets and keeps its proxies running. It
 * outlives the driver, and ends with the endpoint's veth.
 */
#include "plugin/docker.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <net/if.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/array.h"
#include "base/text.h"
#include "core/api/k8s_objects.h"
#include "io/netlink/netlink.h"
#include "io/os/files.h"
#include "io/os/user.h"

enum {
	PROXY_REPORT_FD = 3,         /* where docker-proxy says whether it has started */
	LOCK_FD_MIN = 6,             /* above the descriptors that docker-proxy has a use for */
	FDS_MAX = 2 * POD_PORTS_MAX, /* more than a call ever has open */
	RESTART_MS = 200,            /* so that a proxy that keeps crashing cannot occupy a core */
};

struct binding {
	struct host_port port;
	int fd;      /* holds the port for IPv4, or is -1 */
	pid_t proxy; /* the docker-proxy that has opened it for IPv6, or 0 */
};

struct bindings {
	size_t n;
	struct binding items[POD_PORTS_MAX];
};

static bool covers(const struct host_port *port, uint8_t ip_len)
{
	return port->host_ip.len == 0 || port->host_ip.len == ip_len;
}

/* ---- opening the ports */

/* Returns a socket on the port, or -errno. If the port is 0, the kernel chooses one. */
static int open_port(struct host_port *port, uint8_t ip_len)
{
	union {
		struct sockaddr any;
		struct sockaddr_in v4;
		struct sockaddr_in6 v6;
	} at = { .v6 = { ip_len == 4 ? AF_INET : AF_INET6, htons(port->port) } };
	int is_tcp = port->protocol == PROTOCOL_TCP, result;
	int fd = socket(at.any.sa_family, (is_tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return -errno;
	memcpy(ip_len == 4 ? (void *)&at.v4.sin_addr : &at.v6.sin6_addr, port->host_ip.b, ip_len);
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &is_tcp, sizeof(is_tcp));
	(void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){ 1 }, sizeof(int));
	(void)setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &(int){ 1 }, sizeof(int));
	if (bind(fd, &at.any, sizeof(at)) == 0 && (!is_tcp || listen(fd, 1) == 0) &&
	    getsockname(fd, &at.any, &(socklen_t){ sizeof(at) }) == 0) {
		port->port = ntohs(at.v4.sin_port);
		return fd;
	}
	result = -errno;
	close(fd);
	return result;
}

/* The IPv6 socket is only a test, because docker-proxy opens its own. */
static bool try_port(struct binding *binding)
{
	int fd6 = -1;

	binding->fd = -1;
	if (binding->port.protocol == PROTOCOL_SCTP)
		return true;
	if (covers(&binding->port, 4) &&
	    (binding->fd = open_port(&binding->port, 4)) == -EADDRINUSE)
		return false;
	if (covers(&binding->port, 16))
		fd6 = open_port(&binding->port, 16);
	close(fd6 == -EADDRINUSE ? binding->fd : fd6);
	return fd6 != -EADDRINUSE;
}

static int refuse_taken(const Weft__Local__Status *status, const struct host_port *port,
			struct err *err)
{
	const char *protocol = protocol_name(port->protocol);

	for (size_t i = 0; i < status->n_pods; i++)
		for (size_t k = 0; k < status->pods[i]->n_ports; k++)
			if (status->pods[i]->ports[k]->port == port->port &&
			    strcmp(status->pods[i]->ports[k]->protocol, protocol) == 0)
				return err_refuse(err, EADDRINUSE, "port %u/%s is in use by %s",
						  port->port, protocol, status->pods[i]->pod);
	host_port_taken(protocol, port->port, err);
	return -EADDRINUSE;
}

/* Where Docker leaves a choice of ports, this writes ours into `portmap`. */
static int open_ports(const Weft__Local__Status *status, cJSON *portmap, struct bindings *ret,
		      struct err *err)
{
	if (cJSON_GetArraySize(portmap) > POD_PORTS_MAX)
		return plugin_refuse_ports(err);
	for (cJSON *item = portmap->child; item; item = item->next) {
		struct binding *binding = &ret->items[ret->n];
		uint16_t last;

		if (docker_decode_port(item, &binding->port, &last, err) < 0)
			return -err->code;
		for (; !try_port(binding); binding->port.port++)
			if (binding->port.port >= last)
				return refuse_taken(status, &binding->port, err);
		docker_encode_port(&binding->port, item);
		ret->n++;
	}
	return 0;
}

/* ---- the process that holds the ports */

static _Noreturn void exec_proxy(const struct host_port *port, const char *door, int report_fd)
{
	static const char *const places[] = { "docker-proxy", "/usr/libexec/docker/docker-proxy",
					      "/usr/local/libexec/docker/docker-proxy" };
	const char *host_ip = text_ip(TEXT_BUF(IP), port->host_ip.b, 16);
	char number[sizeof("65535")];

	snprintf(number, sizeof(number), "%u", port->port);
	dup2(report_fd, PROXY_REPORT_FD);
	for (size_t i = 0; i < ARRAY_SIZE(places); i++)
		execlp(places[i], "docker-proxy", /* weft-tidy: the driver is not the agent */
		       "-proto", protocol_name(port->protocol), "-host-ip", host_ip, "-host-port",
		       number, "-container-ip", door, "-container-port", number, (char *)NULL);
	dprintf(PROXY_REPORT_FD, "1\nit is not installed");
	_exit(EXIT_FAILURE);
}

static void start_proxy(struct binding *binding, const char *door, struct log *log)
{
	char said[200] = "";
	int report[2];
	pid_t pid;

	binding->proxy = 0;
	if (pipe2(report, O_CLOEXEC) < 0)
		return;
	pid = fork();
	if (pid == 0)
		exec_proxy(&binding->port, door, report[1]);
	close(report[1]);
	if (read(report[0], said, sizeof(said) - 1) > 0 && *said == '0')
		binding->proxy = pid;
	else
		log_line(log, LOG_WARN, "docker-proxy has failed: %s -> port %u is closed to IPv6",
			 said + 2, binding->port.port);
	close(report[0]);
}

static void restart_proxies(struct bindings *bindings, const char *door, struct log *log)
{
	poll(NULL, 0, RESTART_MS);
	for (pid_t pid; (pid = waitpid(-1, NULL, WNOHANG)) > 0;)
		for (size_t i = 0; i < bindings->n; i++) {
			if (bindings->items[i].proxy != pid)
				continue;
			log_line(log, LOG_WARN, "docker-proxy for port %u has ended -> restarted",
				 bindings->items[i].port.port);
			start_proxy(&bindings->items[i], door, log);
			break;
		}
}

/* Returns a descriptor that becomes readable when a child process ends. */
static int watch_children(void)
{
	sigset_t signals;

	sigemptyset(&signals);
	sigaddset(&signals, SIGCHLD);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	signal(SIGCHLD, SIG_DFL);
	return signalfd(-1, &signals, SFD_CLOEXEC);
}

static bool is_kept(const struct bindings *bindings, int fd)
{
	for (size_t i = 0; i < bindings->n; i++)
		if (bindings->items[i].fd == fd)
			return true;
	return false;
}

/* Returns when the veth `host_if` has been removed. */
static void run_proxies(struct bindings *bindings, const char *host_if, const char *door,
			struct log *log)
{
	struct pollfd fds[] = { { watch_children(), POLLIN }, { -1, POLLIN } };
	struct netlink events = NETLINK_CLOSED;
	struct signalfd_siginfo ended;
	struct err err = { 0 };

	for (size_t i = 0; i < bindings->n && host_has_ipv6(); i++)
		if (covers(&bindings->items[i].port, 16))
			start_proxy(&bindings->items[i], door, log);
	if (netlink_open(&events, NETLINK_ROUTE, &err) < 0 ||
	    netlink_subscribe(&events, 1, (int[]){ RTNLGRP_LINK }, &err) < 0)
		return;
	fds[1].fd = events.fd;
	while (if_nametoindex(host_if) && poll(fds, ARRAY_SIZE(fds), -1)) {
		if (fds[0].revents && read(fds[0].fd, &ended, sizeof(ended)) > 0)
			restart_proxies(bindings, door, log);
		if (fds[1].revents)
			(void)netlink_receive(&events);
	}
}

/* This process and its proxies share `lock`, which is therefore free once all have ended. */
static _Noreturn void hold_ports(struct bindings *bindings, const Weft__Local__Pod *pod,
				 const char *door, int lock, struct log *log)
{
	int above = fcntl(lock, F_DUPFD, LOCK_FD_MIN);

	setpgid(0, 0);
	for (int fd = STDERR_FILENO + 1; fd < FDS_MAX; fd++)
		if (fd != above && !is_kept(bindings, fd))
			close(fd);
	(void)setpriority(PRIO_PROCESS, 0, 0);
	(void)user_keep_only(CAP_NET_BIND_SERVICE);
	run_proxies(bindings, pod->host_if, door, log);
	kill(0, SIGKILL);
	_exit(EXIT_SUCCESS);
}

static void start_port_process(const struct docker_endpoint *endpoint, struct bindings *bindings,
			       const char *door, int lock, struct log *log)
{
	char pid_text[NOTE_SIZE];
	pid_t pid = fork();

	if (pid == 0)
		hold_ports(bindings, endpoint->pod, door, lock, log);
	setpgid(pid, pid);
	snprintf(pid_text, sizeof(pid_text), "%d", pid);
	docker_notes_remove(&endpoint->id, NOTE_PORTS_PID);
	docker_notes_write(&endpoint->id, NOTE_PORTS_PID, pid_text);
}

static int open_note(const struct docker_id *id, int flags)
{
	return open(docker_notes_path(id, NOTE_PORTS, (char[NOTE_SIZE]){ 0 }),
		    O_RDWR | O_CLOEXEC | flags, 0600);
}

void docker_ports_release(const struct docker_id *id)
{
	int note = open_note(id, 0);
	char pid[NOTE_SIZE];

	if (note >= 0 && flock(note, LOCK_EX | LOCK_NB) < 0 &&
	    docker_notes_read(id, NOTE_PORTS_PID, pid) && atoi(pid) > 1 &&
	    killpg(atoi(pid), SIGKILL) == 0)
		(void)flock(note, LOCK_EX);
	close(note);
}

/* ---- deciding which ports to map */

static void write_portmap(int note, const cJSON *portmap)
{
	SCOPED_ARENA(arena);

	if (ftruncate(note, 0) == 0)
		(void)file_write_all(note,
				     bytes_of(json_print(cJSON_Duplicate(portmap, true), &arena)));
}

void docker_ports_save(const struct docker_id *id, const cJSON *portmap)
{
	int note = cJSON_GetArraySize(portmap) > 0 ? open_note(id, O_CREAT) : -1;

	if (note >= 0)
		write_portmap(note, portmap);
	close(note);
}

static cJSON *read_portmap(const struct docker_id *id)
{
	const char *path = docker_notes_path(id, NOTE_PORTS, (char[NOTE_SIZE]){ 0 });
	struct err err = { 0 };
	struct bytes text;
	cJSON *portmap;

	if (file_read_public(path, WEFT_CONFIG_MAX, &text, &err) < 0)
		return NULL;
	portmap = json_parse(text, &err);
	bytes_free(text);
	return portmap;
}

/* The agent forwards from the door by itself, except for a port on one IPv6 address. */
static int add_mapping(struct plugin_pod *pod, const struct host_port *port, const char *door,
		       bool has_ipv6, struct err *err)
{
	const char *protocol = protocol_name(port->protocol);
	const struct ip *ip = &port->host_ip;

	if (ip->len == 16 && plugin_add_port(pod, protocol, door, port->port, port->pod_port, err))
		return -err->code;
	if (ip->len == 16 && !(has_ipv6 && (ip_is_any(ip) || ip_is_host(ip))))
		return 0;
	return plugin_add_port(pod, protocol, ip->len ? text_ip(TEXT_BUF(IP), ip->b, ip->len) : "",
			       port->port, port->pod_port, err);
}

static int map_ports(struct client *client, const struct docker_endpoint *endpoint, int note,
		     struct log *log)
{
	SCOPED_JSON(portmap, read_portmap(&endpoint->id));
	const char *door = text_ip4(TEXT_BUF(IP4), WEFT_DOOR(ip_to4(endpoint->sandbox.addresses)));
	SCOPED_POD(pod, endpoint->id.pod);
	struct bindings bindings = { 0 };
	int result = portmap ? open_ports(endpoint->status, portmap, &bindings, &client->err) : 0;

	for (size_t i = 0; result == 0 && i < bindings.n; i++)
		result = add_mapping(&pod, &bindings.items[i].port, door, *endpoint->pod->ip6,
				     &client->err);
	result = result ?: client_update(client, &pod);
	if (result == 0 && portmap)
		write_portmap(note, portmap);
	/* A bridge that has yet to open these ports would fail if we held them. */
	if (result == 0 && endpoint->sandbox.default_route != DEFAULT_ROUTE_UNKNOWN)
		start_port_process(endpoint, &bindings, door, note, log);
	for (size_t i = 0; i < bindings.n; i++)
		close(bindings.items[i].fd);
	return result;
}

/* Of a container's endpoints, the one that it sends from has the ports. A UDP server would
 * otherwise reply from an address that the client has not asked. */
static bool is_first(const struct docker_endpoint *endpoint)
{
	for (size_t i = 0; i < endpoint->status->n_pods; i++) {
		const Weft__Local__Pod *pod = endpoint->status->pods[i];
		struct docker_id id;
		struct sandbox other;

		if (strcmp(pod->netns, endpoint->sandbox.path) != 0 ||
		    !docker_parse_id(pod->container_id, &id))
			continue;
		other = sandbox_of(endpoint->status, pod, pod->netns,
				   docker_notes_network(&id, NULL).is_internal);
		if (other.host_ifindex && sandbox_order(&other) < sandbox_order(&endpoint->sandbox))
			return false;
	}
	return true;
}

int docker_ports_follow(struct client *client, const struct docker_endpoint *endpoint,
			struct log *log)
{
	SCOPED_POD(without_ports, endpoint->id.pod);
	int lock = docker_notes_lock(), note = open_note(&endpoint->id, 0), result = 0;

	if (endpoint->sandbox.default_route == DEFAULT_ROUTE_BRIDGE ||
	    endpoint->sandbox.is_internal) {
		docker_ports_release(&endpoint->id);
		if (endpoint->pod->n_ports > 0)
			result = client_update(client, &without_ports);
	} else if (note >= 0 && is_first(endpoint) && flock(note, LOCK_EX | LOCK_NB) == 0) {
		result = map_ports(client, endpoint, note, log);
	}
	close(note);
	docker_notes_unlock(lock);
	return result;
}
