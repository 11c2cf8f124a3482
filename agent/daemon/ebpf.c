/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the eBPF programs of the fast path attached as tc filters. A separate process, weft-fast,
 * loads the programs, connects to our socket, and sends one "offer": a message with their file
 * descriptors or with an error. Running without eBPF is not a fault: all packets then take the
 * kernel's normal path.
 *
 * The tc filters remain if the agent is killed, and go on working. The next agent removes them when
 * it starts, because it cannot tell them about its changes.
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

#include "base/text.h"
#include "io/os/local_server.h"
#include "weft/fds.h"
#include "weft/paths.h"
#include "weft/sysctl.h"

enum { TICK_MS = 1000 };

struct agent_ebpf {
	uint64_t earlier[EBPF_COUNTERS]; /* counter totals from programs that were since removed */
	enum fast_path state;
	char path[sizeof(((struct sockaddr_un *)0)->sun_path)]; /* of the listener */
	int listener, connection;
	bool has_offer;
	uint32_t traced[2];
	struct loop_timer timer;
	struct err logged;
};

static enum fast_path state_of_error(int code)
{
	switch (code) {
	case EPERM:
		return FAST_PATH_EBPF_NOT_PERMITTED;
	case EBPF_IPSEC:
		return FAST_PATH_EBPF_IPSEC;
	case EBPF_NO_SYSCTLS:
		return FAST_PATH_EBPF_NO_SYSCTLS;
	default:
		return FAST_PATH_EBPF_REFUSED;
	}
}

/* Records why eBPF cannot be used, and logs the reason unless it is the same as last time. */
static void refuse_programs(struct agent *agent, const struct err *err)
{
	struct agent_ebpf *ebpf = agent->ebpf;

	if (strcmp(ebpf->logged.text, err->text) != 0)
		log_line(agent->log, LOG_INFO, "%s -> pods work without eBPF", ERR_TEXT(err));
	ebpf->logged = *err;
	ebpf->state = state_of_error(err->code);
}

/* ---- conntrack's sysctls, which weft-fast raises */

/* weft-fast changes nothing until it has connected to us. The first record stays, since a later
 * agent finds the raised values. A reboot removes the file and resets the sysctls. */
static void record_sysctls(struct agent *agent)
{
	const struct directory *run = &agent->claim.run;
	uint32_t before[EBPF_SYSCTLS];
	struct err err = { 0 };

	if (file_exists(run->path, WEFT_SYSCTLS_NAME))
		return;
	for (size_t i = 0; i < EBPF_SYSCTLS; i++)
		if (sysctl_read(ebpf_sysctls[i].name, &before[i]) < 0)
			before[i] = ebpf_sysctls[i].by_default; /* conntrack is not loaded yet */
	if (file_swap(run, WEFT_SYSCTLS_NAME,
		      (struct bytes){ (const uint8_t *)before, sizeof(before) }, false, &err) < 0)
		log_line(agent->log, LOG_WARN, "%s -> a reset will not restore conntrack's sysctls",
			 ERR_TEXT(&err));
}

/* A sysctl that no longer has our value was set by somebody else, and stays. */
void agent_ebpf_restore_sysctls(const struct directory *run, struct log *log)
{
	uint32_t before[EBPF_SYSCTLS], now = 0;
	struct bytes record = { 0 };

	(void)file_read(run, WEFT_SYSCTLS_NAME, sizeof(before), &record, NULL);
	for (size_t i = 0; record.len == sizeof(before) && i < EBPF_SYSCTLS; i++) {
		const struct ebpf_sysctl *ours = &ebpf_sysctls[i];
		int result;

		memcpy(before, record.data, sizeof(before));
		if (before[i] >= ours->value || sysctl_read(ours->name, &now) < 0 ||
		    now != ours->value)
			continue;
		result = sysctl_write(ours->name, before[i]);
		if (result < 0)
			log_line(log, LOG_WARN,
				 "set net.netfilter.%s back to %u: %s -> stays at %u", ours->name,
				 before[i], strerror(-result), now);
		else
			log_line(log, LOG_INFO, "net.netfilter.%s -> set back to %u", ours->name,
				 before[i]);
	}
	free((void *)(uintptr_t)record.data);
}

/* ---- the connection to weft-fast */

static void drop_programs(struct agent *agent)
{
	struct agent_ebpf *ebpf = agent->ebpf;

	for (enum ebpf_counter i = 0; i < EBPF_COUNTERS; i++)
		ebpf->earlier[i] += ebpf_count(agent->ebpf_programs, i);
	if (agent->ebpf_programs)
		ebpf_free(agent->ebpf_programs);
	agent->ebpf_programs = NULL;
}

static void drop_connection(struct agent *agent)
{
	struct agent_ebpf *ebpf = agent->ebpf;

	drop_programs(agent);
	if (ebpf->connection >= 0)
		close(ebpf->connection);
	ebpf->connection = -1;
	ebpf->has_offer = false;
	ebpf->state = FAST_PATH_NOT_LOADED;
}

/* Handles an offer, and takes ownership of its descriptors. Returns false after a temporary
 * failure, when it is worth letting weft-fast reconnect and send its programs again. */
static bool accept_offer(struct agent *agent, struct ebpf_offer offer, size_t n, const int *fds,
			 bool lost)
{
	bool understood = offer.version == EBPF_VERSION && n == (offer.error ? 0 : EBPF_FDS);
	struct err err = { 0 };

	if (lost)
		err_set(&err, EMFILE, "receive the programs from weft-fast");
	else if (!understood)
		err_refuse(&err, EPROTO,
			   "weft-fast and weftd have different versions: restart "
			   "weft-fast");
	else if (offer.error == EBPF_IPSEC)
		err_refuse(&err, EBPF_IPSEC, "eBPF would bypass the IPsec policies of this host");
	else if (offer.error == EBPF_NO_SYSCTLS)
		err_refuse(&err, EBPF_NO_SYSCTLS,
			   "weft-fast cannot set conntrack's sysctls: see its log");
	else if (offer.error)
		err_refuse(&err, offer.error == EPERM ? EPERM : EINVAL,
			   "weft-fast %s load its programs: see its log",
			   offer.error == EPERM ? "is not permitted to" : "cannot");
	else if (ebpf_new(agent->kernel, fds, agent->ebpf->traced, &agent->ebpf_programs, &err) ==
		 0)
		return true;
	for (size_t i = 0; i < n; i++)
		close(fds[i]);
	refuse_programs(agent, &err);
	return err.code != ENOMEM && !lost;
}

/* Returns false if the connection should be dropped: it was closed, it carries a second offer, or
 * the offer should be retried. */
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

/* Only root and our own user may supply programs, since they can see and redirect all packets of
 * the node. */
static bool is_trusted(int connection)
{
	struct ucred peer;
	socklen_t len = sizeof(peer);

	return getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 &&
	       (peer.uid == 0 || peer.uid == geteuid());
}

/* Serves one weft-fast at a time. A second one waits in the listen queue until the first
 * disconnects. */
static void follow_connection(struct agent *agent)
{
	struct agent_ebpf *ebpf = agent->ebpf;

	if (ebpf->connection < 0)
		ebpf->connection =
			accept4(ebpf->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (ebpf->connection < 0 || (is_trusted(ebpf->connection) && read_connection(agent)))
		return;
	if (agent->ebpf_programs)
		log_line(agent->log, LOG_INFO,
			 "weft-fast has disconnected -> its programs are "
			 "removed");
	drop_connection(agent);
}

/* ---- supervising the loaded eBPF programs */

static void follow_programs(struct agent *agent)
{
	struct agent_ebpf *ebpf = agent->ebpf;
	bool runs = ebpf_tick(agent->ebpf_programs, agent->underlay.ethernet);

	if (runs && ebpf->state != FAST_PATH_EBPF) {
		log_line(agent->log, LOG_INFO, "weft-fast runs -> fast path: ebpf");
		ebpf->logged = (struct err){ 0 };
	}
	ebpf->state = runs ? FAST_PATH_EBPF : FAST_PATH_NOT_LOADED;
	if (ebpf_is_refused(agent->ebpf_programs))
		ebpf->state = FAST_PATH_EBPF_REFUSED;
	agent_ebpf_check_tick(agent);
}

static void on_timer(void *arg)
{
	struct agent *agent = arg;
	enum fast_path before = agent->ebpf->state;

	loop_timer_start(&agent->ebpf->timer, TICK_MS);
	if (agent->end != AGENT_RUNNING)
		return;
	follow_connection(agent);
	if (agent->ebpf_programs)
		follow_programs(agent);
	if (agent->ebpf->state != before)
		agent_dataplane_audit(agent); /* Its report takes the new state to the core. */
}

/* Stops using eBPF because its packets do not reach a peer. We keep the connection to weft-fast
 * open, or it would reconnect and offer the same programs again. eBPF is thus retried only after
 * weftd or weft-fast restarts. */
void agent_ebpf_fall_back(struct agent *agent, uint32_t peer_ip)
{
	char text[TEXT_IP4_MAX];

	log_line(agent->log, LOG_WARN,
		 "TCP to the node at %s fails with eBPF, but works without it -> pods work "
		 "without eBPF until the agent restarts",
		 text_ip4(text, peer_ip));
	drop_programs(agent);
	agent->ebpf->state = FAST_PATH_EBPF_FAILED;
	agent_dataplane_audit(agent);
}

void agent_ebpf_trace(struct agent *agent, const struct want_capture *want)
{
	agent->ebpf->traced[0] = want->number ? ip_last4(&want->flow.from) : 0;
	agent->ebpf->traced[1] = want->number ? ip_last4(&want->flow.to) : 0;
	ebpf_sync(agent->ebpf_programs);
}

enum fast_path agent_ebpf_path(const struct agent *agent)
{
	return agent->ebpf->state;
}

uint64_t agent_ebpf_count(const struct agent *agent, enum ebpf_counter counter)
{
	return agent->ebpf->earlier[counter] + ebpf_count(agent->ebpf_programs, counter);
}

/* ---- opening and closing the socket for weft-fast */

int agent_ebpf_open(struct agent *agent, struct err *err)
{
	struct agent_ebpf *ebpf = arena_alloc(&agent->parts, sizeof(*ebpf));
	const struct directory *run = &agent->claim.run;

	agent->ebpf = ebpf;
	ebpf->state = agent->options->ebpf ? FAST_PATH_NOT_LOADED : FAST_PATH_OFF;
	ebpf->listener = ebpf->connection = -1;
	agent_ebpf_check_open(agent);
	if (agent->config.gossip_only)
		return 0;
	(void)ebpf_sweep(dataplane_route_socket(agent->kernel), NULL);
	if (agent->options->ebpf &&
	    snprintf(ebpf->path, sizeof(ebpf->path), "%s/" WEFT_FAST_SOCKET_NAME, run->path) >=
		    (int)sizeof(ebpf->path))
		return err_set(err, ENAMETOOLONG, "create a socket in '%s'", run->path);
	return 0;
}

void agent_ebpf_listen(struct agent *agent)
{
	struct agent_ebpf *ebpf = agent->ebpf;
	struct err err = { 0 };

	if (!agent->options->ebpf || ebpf->listener >= 0)
		return;
	record_sysctls(agent);
	ebpf->listener = local_server_listen(&(struct local_address){ ebpf->path }, &err);
	if (ebpf->listener < 0) {
		refuse_programs(agent, &err);
		return;
	}
	ebpf->state = FAST_PATH_NOT_LOADED;
	loop_timer_init(&agent->loop, &ebpf->timer, on_timer, agent);
	loop_timer_start(&ebpf->timer, TICK_MS);
}

void agent_ebpf_close(struct agent *agent)
{
	agent_ebpf_check_close(agent);
	if (!agent->ebpf || agent->ebpf->listener < 0)
		return;
	drop_connection(agent);
	close(agent->ebpf->listener);
	(void)unlinkat(agent->claim.run.fd, WEFT_FAST_SOCKET_NAME, 0);
}
