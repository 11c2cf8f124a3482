/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes the eBPF programs from weft-fast and keeps them in place, with --fast-path=ebpf. One timer
 * does it all, since nothing here is urgent. The programs go on when the agent is killed. The next
 * agent then finds the socket, and takes their flows over before its first pass.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "io/os/local_server.h"
#include "weft/fds.h"
#include "weft/paths.h"

enum { TICK_MS = 1000, TAKEOVER_MS = 1000 };

struct agent_ebpf {
	uint64_t earlier[EBPF_COUNTERS]; /* by programs that are gone */
	enum fast_path state;            /* UNKNOWN: eBPF is not asked for */
	int listener, connection;
	bool has_offer;
	bool seeding; /* a worker uses agent->ebpf_programs, and writes `unseeded` */
	uint32_t traced[2];
	struct loop_timer timer;
	struct err logged, unseeded;
};

/* Logs an error when it begins or changes. */
static void refuse_programs(struct agent *agent, enum fast_path state, const struct err *err)
{
	struct agent_ebpf *ebpf = agent->ebpf;

	if (strcmp(ebpf->logged.text, err->text) != 0)
		log_line(agent->log, LOG_WARN, "%s -> pods work without eBPF", ERR_TEXT(err));
	ebpf->logged = *err;
	ebpf->state = state;
}

/* ---- the connection */

static void drop_connection(struct agent *agent)
{
	struct agent_ebpf *ebpf = agent->ebpf;

	for (enum ebpf_counter i = 0; i < EBPF_COUNTERS; i++)
		ebpf->earlier[i] += ebpf_count(agent->ebpf_programs, i);
	if (agent->ebpf_programs)
		ebpf_free(agent->ebpf_programs);
	if (ebpf->connection >= 0)
		close(ebpf->connection);
	agent->ebpf_programs = NULL;
	ebpf->connection = -1;
	ebpf->has_offer = false;
	ebpf->state = FAST_PATH_EBPF_ABSENT;
}

/* Takes the descriptors. False: a new offer may fare better. */
static bool accept_offer(struct agent *agent, struct ebpf_offer offer, size_t n, const int *fds,
			 bool lost)
{
	bool understood = offer.version == EBPF_VERSION && n == (offer.error ? 0 : EBPF_FDS);
	struct err err = { 0 };

	if (lost)
		err_set(&err, EMFILE, "take the programs of weft-fast");
	else if (!understood)
		err_refuse(&err, EPROTO, "weft-fast is of another version than weftd: restart it");
	else if (offer.error == EBPF_IPSEC)
		err_refuse(&err, EBPF_IPSEC, "eBPF would bypass the IPsec policies of this host");
	else if (offer.error)
		err_refuse(&err, offer.error == EPERM ? EPERM : EINVAL,
			   "weft-fast %s load its programs: see its log",
			   offer.error == EPERM ? "is not permitted to" : "cannot");
	else if (ebpf_new(agent->kernel, fds, agent->ebpf->traced, &agent->ebpf_programs, &err) ==
		 0)
		return true;
	for (size_t i = 0; i < n; i++)
		close(fds[i]);
	refuse_programs(agent,
			err.code == EPERM        ? FAST_PATH_EBPF_NOT_PERMITTED
			: err.code == EBPF_IPSEC ? FAST_PATH_EBPF_IPSEC
						 : FAST_PATH_EBPF_REFUSED,
			&err);
	return err.code != ENOMEM && !lost;
}

/* False: the connection has ended, carries more than one offer, or should be made again. */
static bool read_connection(struct agent *agent)
{
	struct agent_ebpf *ebpf = agent->ebpf;
	struct ebpf_offer offer = { 0 };
	int fds[EBPF_FDS];
	size_t n = 0;
	bool lost;
	ssize_t len = fds_receive(ebpf->connection, (struct iovec){ &offer, sizeof(offer) }, fds,
				  &n, ebpf->has_offer ? 0 : EBPF_FDS, &lost);

	if (len <= 0 || ebpf->has_offer)
		return len < 0 && errno == EAGAIN;
	ebpf->has_offer = true;
	if (len != sizeof(offer))
		offer.version = 0;
	return accept_offer(agent, offer, n, fds, lost && n < EBPF_FDS);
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
	struct agent_ebpf *ebpf = agent->ebpf;

	if (ebpf->connection >= 0 && read_connection(agent))
		return;
	if (agent->ebpf_programs)
		log_line(agent->log, LOG_INFO, "weft-fast has gone -> its programs are removed");
	drop_connection(agent);
	ebpf->connection = accept4(ebpf->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (ebpf->connection >= 0 && !(is_trusted(ebpf->connection) && read_connection(agent)))
		drop_connection(agent);
}

/* ---- the programs */

static void run_seeding(void *arg)
{
	struct agent *agent = arg;

	(void)ebpf_seed(agent->ebpf_programs, &agent->ebpf->unseeded);
}

static void end_seeding(void *arg)
{
	struct agent *agent = arg;
	struct agent_ebpf *ebpf = agent->ebpf;

	ebpf->seeding = false;
	ebpf_seed_end(agent->ebpf_programs, ebpf->unseeded.code == 0);
	if (ebpf->unseeded.code == 0)
		return;
	err_wrap(&ebpf->unseeded, "read conntrack (module nf_conntrack_netlink)");
	refuse_programs(arg, FAST_PATH_EBPF_REFUSED, &ebpf->unseeded);
}

static void follow_links(struct agent *agent)
{
	struct agent_ebpf *ebpf = agent->ebpf;
	struct err err = { 0 };
	enum fast_path state = ebpf_tick(agent->ebpf_programs, agent->underlay.ethernet, &err);

	if (state == FAST_PATH_EBPF_REFUSED) {
		err_wrap(&err, "add weft-fast to %s", agent->underlay.dev);
		refuse_programs(agent, state, &err);
	} else if (state != ebpf->state && ebpf->unseeded.code == 0) {
		log_line(agent->log, LOG_INFO, "weft-fast runs -> fast path: %s",
			 fast_path_name(state));
		ebpf->logged = (struct err){ 0 };
		ebpf->state = state;
	}
	ebpf->unseeded = (struct err){ 0 };
	ebpf->seeding = ebpf_seed_begin(agent->ebpf_programs);
	if (ebpf->seeding)
		loop_work(&agent->loop, run_seeding, end_seeding, agent);
}

static void on_timer(void *arg)
{
	struct agent *agent = arg;

	loop_timer_start(&agent->ebpf->timer, TICK_MS);
	if (agent->ebpf->seeding || agent->end != AGENT_RUNNING)
		return;
	follow_connection(agent);
	if (agent->ebpf_programs)
		follow_links(agent);
}

void agent_ebpf_trace(struct agent *agent, const struct want_capture *want)
{
	agent->ebpf->traced[0] = want->number ? ip_last4(&want->flow.from) : 0;
	agent->ebpf->traced[1] = want->number ? ip_last4(&want->flow.to) : 0;
	ebpf_sync(agent->ebpf_programs);
}

enum fast_path agent_ebpf_path(const struct agent *agent, enum fast_path without)
{
	return agent->ebpf->state == FAST_PATH_UNKNOWN ? without : agent->ebpf->state;
}

uint64_t agent_ebpf_count(const struct agent *agent, enum ebpf_counter counter)
{
	return agent->ebpf->earlier[counter] + ebpf_count(agent->ebpf_programs, counter);
}

/* ---- making and ending */

/* Only weft-fast still has the tables of a killed agent's programs. */
static int take_over(struct agent *agent, struct err *err)
{
	struct agent_ebpf *ebpf = agent->ebpf;

	poll(&(struct pollfd){ ebpf->listener, POLLIN }, 1, TAKEOVER_MS);
	follow_connection(agent);
	if (ebpf->connection >= 0 && !ebpf->has_offer) {
		poll(&(struct pollfd){ ebpf->connection, POLLIN }, 1, TAKEOVER_MS);
		follow_connection(agent);
	}
	return ebpf_sweep(dataplane_route_socket(agent->kernel), err);
}

int agent_ebpf_open(struct agent *agent, struct err *err)
{
	struct agent_ebpf *ebpf = arena_alloc(&agent->parts, sizeof(*ebpf));
	const struct directory *run = &agent->claim.run;
	bool was_killed = faccessat(run->fd, WEFT_FAST_SOCKET_NAME, F_OK, 0) == 0;
	bool wanted = agent->options->ebpf && !agent->config.gossip_only;
	char path[sizeof(((struct sockaddr_un *)0)->sun_path)];

	agent->ebpf = ebpf;
	if (!wanted && !was_killed)
		return 0;
	if (snprintf(path, sizeof(path), "%s/" WEFT_FAST_SOCKET_NAME, run->path) >=
	    (int)sizeof(path))
		return err_set(err, ENAMETOOLONG, "create a socket in '%s'", run->path);
	ebpf->listener = local_server_listen(&(struct local_address){ path }, err);
	if (ebpf->listener < 0)
		return ebpf->listener;
	ebpf->connection = -1;
	ebpf->state = FAST_PATH_EBPF_ABSENT;
	if (was_killed && take_over(agent, err) < 0)
		return -err->code;
	loop_timer_init(&agent->loop, &ebpf->timer, on_timer, agent);
	if (wanted)
		loop_timer_start(&ebpf->timer, TICK_MS);
	else
		agent_ebpf_close(agent);
	return 0;
}

/* The socket's file stays if a filter may be left, so that the next agent removes it. */
void agent_ebpf_close(struct agent *agent)
{
	if (!agent->ebpf || agent->ebpf->state == FAST_PATH_UNKNOWN)
		return;
	drop_connection(agent);
	close(agent->ebpf->listener);
	agent->ebpf->state = FAST_PATH_UNKNOWN;
	if (ebpf_sweep(dataplane_route_socket(agent->kernel), NULL) >= 0)
		(void)unlinkat(agent->claim.run.fd, WEFT_FAST_SOCKET_NAME, 0);
}
