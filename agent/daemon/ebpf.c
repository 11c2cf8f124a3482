/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes the eBPF programs from weft-fast and keeps them in place, with --fast-path=ebpf. One timer
 * does it all, since nothing here is urgent. No shortcut outlives a change of the kernel:
 *
 *   by this agent         each pass holds the shortcuts, and they are learned anew after it
 *   by the next agent     it finds the socket, and removes the filters before its first pass
 *   by any other program  a shortcut lasts 100 ms; and without an agent the lease ends
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "io/os/unix_server.h"
#include "weft/paths.h"

AGENT_PART(fast, agent_fast);

enum { TICK_MS = 1000 };

struct agent_fast {
	struct shortcut_counts earlier; /* by programs that are gone */
	enum fast_path state;           /* UNKNOWN: eBPF is not asked for */
	int listener, connection;
	bool has_offer;
	bool suspended;              /* during a packet capture */
	struct shortcuts *shortcuts; /* owned; or NULL */
	struct loop_timer timer;
	struct err logged;
};

_Static_assert(_Alignof(struct agent_fast) <= _Alignof(max_align_t), "an arena aligns no further");

/* Logs an error when it begins or changes. */
static void log_error_once(struct agent *agent, const struct err *err, const char *decision)
{
	struct agent_fast *fast = self(agent);

	if (strcmp(fast->logged.text, err->text) != 0)
		log_line(agent->log, LOG_WARN, "%s -> %s", ERR_TEXT(err), decision);
	fast->logged = *err;
}

static void refuse_programs(struct agent *agent, enum fast_path state, const struct err *err)
{
	self(agent)->state = state;
	log_error_once(agent, err, "pods work without eBPF");
}

/* ---- the connection */

static void drop_connection(struct agent_fast *fast)
{
	if (fast->shortcuts) {
		shortcuts_add_counts(fast->shortcuts, &fast->earlier);
		shortcuts_free(fast->shortcuts);
	}
	if (fast->connection >= 0)
		close(fast->connection);
	fast->shortcuts = NULL;
	fast->connection = -1;
	fast->has_offer = false;
	fast->state = FAST_PATH_EBPF_ABSENT;
}

/* Takes the descriptors. False: a new offer may fare better. */
static bool accept_offer(struct agent *agent, struct shortcut_offer offer, size_t n, const int *fds)
{
	bool understood = offer.version == SHORTCUT_VERSION &&
			  n == (offer.error ? 0 : SHORTCUT_FDS);
	struct err err = { 0 };

	for (size_t i = 0; !understood && i < n; i++)
		close(fds[i]);
	if (!understood)
		err_refuse(&err, EPROTO, "weft-fast is of another version than weftd: restart it");
	else if (offer.error)
		err_refuse(&err, offer.error == EPERM ? EPERM : EINVAL,
			   "weft-fast %s load its programs: see its log",
			   offer.error == EPERM ? "is not permitted to" : "cannot");
	else if (shortcuts_new(kernel_route_socket(agent->kernel), fds, &self(agent)->shortcuts,
			       &err) == 0)
		return true;
	refuse_programs(agent,
			err.code == EPERM ? FAST_PATH_EBPF_NOT_PERMITTED : FAST_PATH_EBPF_REFUSED,
			&err);
	return err.code != ENOMEM;
}

/* False: the connection has ended, carries more than one offer, or should be made again. */
static bool read_connection(struct agent *agent)
{
	struct agent_fast *fast = self(agent);
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(SHORTCUT_FDS * sizeof(int))];
	struct shortcut_offer offer = { 0 };
	struct msghdr message = { .msg_iov = &(struct iovec){ &offer, sizeof(offer) },
				  .msg_iovlen = 1,
				  .msg_control = control,
				  .msg_controllen = fast->has_offer ? 0 : sizeof(control) };
	ssize_t len = recvmsg(fast->connection, &message, MSG_CMSG_CLOEXEC);
	int fds[sizeof(control) / sizeof(int)];
	const struct cmsghdr *rights;
	size_t n = 0;

	if (len <= 0 || fast->has_offer)
		return len < 0 && errno == EAGAIN;
	rights = CMSG_FIRSTHDR(&message);
	if (rights && rights->cmsg_type == SCM_RIGHTS) {
		n = (rights->cmsg_len - CMSG_LEN(0)) / sizeof(int);
		memcpy(fds, CMSG_DATA(rights), n * sizeof(int));
	}
	fast->has_offer = true;
	if ((message.msg_flags & MSG_CTRUNC) && n < SHORTCUT_FDS) {
		struct err err = { 0 };

		while (n > 0)
			close(fds[--n]);
		err_set(&err, EMFILE, "take the programs of weft-fast");
		log_error_once(agent, &err, "trying again");
		return false;
	}
	return accept_offer(agent, len == sizeof(offer) ? offer : (struct shortcut_offer){ 0 }, n,
			    fds);
}

/* Its programs would see and steer all packets of the node. */
static bool is_trusted(int connection)
{
	struct ucred peer;
	socklen_t len = sizeof(peer);

	return getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 &&
	       (peer.uid == 0 || peer.uid == geteuid());
}

/* A second weft-fast waits in the socket's queue until the first has gone. */
static void follow_connection(struct agent *agent)
{
	struct agent_fast *fast = self(agent);

	if (fast->connection >= 0 && read_connection(agent))
		return;
	if (fast->shortcuts)
		log_line(agent->log, LOG_INFO, "weft-fast has gone -> its programs are removed");
	drop_connection(fast);
	fast->connection = accept4(fast->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (fast->connection >= 0 && !(is_trusted(fast->connection) && read_connection(agent)))
		drop_connection(fast);
}

/* ---- the programs */

static void follow_ends(struct agent *agent)
{
	struct err err = { 0 };
	size_t n;
	uint32_t *ends = kernel_veth_indices(agent->kernel, &n);

	if (shortcuts_follow_ends(self(agent)->shortcuts, n, ends, &err) < 0) {
		err_wrap(&err, "add weft-fast to a pod's host veth");
		log_error_once(agent, &err, "that pod works without eBPF");
	}
	free(ends);
}

static void follow_links(struct agent *agent)
{
	struct agent_fast *fast = self(agent);
	const struct want_tunnel *tunnel = kernel_wanted_tunnel(agent->kernel);
	/* Without a flowtable the filters would only cost time. */
	bool of_use = kernel_has_flowtable(agent->kernel);
	struct err err = { 0 };

	if (tunnel && (!of_use || tunnel->local_ip.len != 4 || !agent->underlay.ethernet))
		tunnel = NULL;
	if (shortcuts_follow_tunnel(fast->shortcuts, tunnel, agent->range, &err) < 0) {
		err_wrap(&err, "add weft-fast to %s", agent->underlay.dev);
		refuse_programs(agent, FAST_PATH_EBPF_REFUSED, &err);
	} else if (!of_use) {
		fast->state = FAST_PATH_FLOWTABLE; /* shown only once there is one */
	} else if (!tunnel) {
		fast->state = FAST_PATH_EBPF_UNDERLAY;
	} else if (!shortcuts_host_fits()) {
		fast->state = FAST_PATH_EBPF_SYSCTL;
	} else {
		if (fast->state != FAST_PATH_EBPF) {
			log_line(agent->log, LOG_INFO,
				 "weft-fast has loaded its programs -> added to %s",
				 agent->underlay.dev);
			fast->logged = (struct err){ 0 };
		}
		fast->state = FAST_PATH_EBPF;
		follow_ends(agent);
	}
}

void agent_fast_hold(struct agent *agent)
{
	if (self(agent)->shortcuts)
		shortcuts_hold(self(agent)->shortcuts);
}

/* A capture sees only packets that take the kernel's path. */
void agent_fast_resume(struct agent *agent)
{
	if (self(agent)->state == FAST_PATH_EBPF && !self(agent)->suspended)
		shortcuts_allow(self(agent)->shortcuts);
	else
		agent_fast_hold(agent);
}

void agent_fast_suspend(struct agent *agent, bool suspended)
{
	self(agent)->suspended = suspended;
	agent_fast_resume(agent);
}

enum fast_path agent_fast_path(const struct agent *agent)
{
	return self(agent)->state == FAST_PATH_UNKNOWN ? FAST_PATH_FLOWTABLE : self(agent)->state;
}

static void on_fast_timer(void *arg)
{
	struct agent *agent = arg;

	loop_timer_start(&self(agent)->timer, TICK_MS);
	follow_connection(agent);
	if (self(agent)->shortcuts)
		follow_links(agent);
	agent_fast_resume(agent);
}

struct shortcut_counts agent_fast_counts(const struct agent *agent)
{
	struct shortcut_counts counts = self(agent)->earlier;

	if (self(agent)->shortcuts)
		shortcuts_add_counts(self(agent)->shortcuts, &counts);
	return counts;
}

/* ---- making and ending */

int agent_fast_open(struct agent *agent, struct err *err)
{
	struct agent_fast *fast = arena_alloc(&agent->parts, sizeof(*fast));
	const struct directory *run = &agent->claim.run;
	char path[sizeof(((struct sockaddr_un *)0)->sun_path)];

	*agent_fast_slot(agent) = fast;
	if (faccessat(run->fd, WEFT_FAST_SOCKET_NAME, F_OK, 0) == 0) {
		if (shortcuts_sweep(kernel_route_socket(agent->kernel), err) < 0)
			return -err->code;
		(void)unlinkat(run->fd, WEFT_FAST_SOCKET_NAME, 0);
	}
	if (!agent->options->ebpf || agent->config.gossip_only)
		return 0;
	if (snprintf(path, sizeof(path), "%s/" WEFT_FAST_SOCKET_NAME, run->path) >=
	    (int)sizeof(path))
		return err_set(err, ENAMETOOLONG, "create a socket in '%s'", run->path);
	fast->listener = local_socket_listen(&(struct local_address){ path }, err);
	if (fast->listener < 0)
		return fast->listener;
	fast->connection = -1;
	fast->state = FAST_PATH_EBPF_ABSENT;
	loop_timer_init(&agent->loop, &fast->timer, on_fast_timer, agent);
	loop_timer_start(&fast->timer, TICK_MS);
	return 0;
}

/* The socket's file stays, so the next agent also removes what we could not. */
void agent_fast_close(struct agent *agent)
{
	if (!self(agent) || self(agent)->state == FAST_PATH_UNKNOWN)
		return;
	drop_connection(self(agent));
	close(self(agent)->listener);
}
