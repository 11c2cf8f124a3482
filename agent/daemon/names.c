/* SPDX-License-Identifier: Apache-2.0 */
/*
 * With --names, keeps the names of all pods in a hosts file for dnsmasq or CoreDNS. The file has a
 * directory of its own, because dnsmasq follows changes only in a whole directory.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "weft/paths.h"

enum { GATHER_MS = 100, RETRY_MS = 1000, DNS_PORT = 53 };

struct agent_names {
	struct directory dir; /* open until the process ends */
	struct loop_timer timer;
	uint64_t version; /* of the names in the file */
	struct err err;   /* of the last write */
};

static void print_name(void *file, const struct ip *ip, const char *name)
{
	fprintf(file, "%s %s\n", text_ip(TEXT_BUF(IP), ip->b, ip->len), name);
}

static void write_hosts(void *arg)
{
	struct agent *agent = arg;
	struct agent_names *names = agent->names;
	uint64_t version = core_names_version(agent->core);
	_cleanup_(freep) char *text = NULL;
	size_t len;
	FILE *file = open_memstream(&text, &len);

	core_names(agent->core, &(struct name_sink){ print_name, file });
	if (fclose(file) != 0)
		abort();
	names->err = (struct err){ 0 };
	if (version &&
	    file_publish(&names->dir, WEFT_HOSTS_FILE, bytes_of(text), 0644, &names->err) >= 0)
		names->version = version;
}

void agent_names_turn(struct agent *agent)
{
	struct agent_names *names = agent->names;

	if (names && names->version != core_names_version(agent->core))
		loop_timer_start_if_idle(&names->timer, names->err.code ? RETRY_MS : GATHER_MS);
}

/* The kernel refuses a datagram to a closed local port at once. A DNS server ignores an empty
 * one. */
static bool lacks_dns_server(void)
{
	struct sockaddr_in to = { AF_INET, htons(DNS_PORT), { htonl(INADDR_LOOPBACK) } };
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	bool refused = connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 &&
		       send(fd, "", 0, 0) == 0 && recv(fd, &to, 1, 0) < 0 && errno == ECONNREFUSED;

	close(fd);
	return refused;
}

bool agent_names_fault(struct agent *agent, struct host_fault *ret)
{
	struct agent_names *names = agent->names;

	*ret = (struct host_fault){ FAULT_NAMES, .fact = "no DNS server listens at 127.0.0.1" };
	if (names && names->err.code)
		snprintf(ret->fact, sizeof(ret->fact), "%s", ERR_TEXT(&names->err));
	return names && (names->err.code || lacks_dns_server());
}

int agent_names_prepare(struct agent *agent, struct err *err)
{
	const char *path = arena_printf(&agent->parts, "%s/" WEFT_NAMES_DIR, agent->options->run);

	if (!agent->config.names) {
		agent_names_remove(&agent->claim.run);
		return 0;
	}
	agent->names = arena_alloc(&agent->parts, sizeof(*agent->names));
	if (directory_share(&agent->names->dir, path, err) < 0)
		return -err->code;
	return directory_allow_entry(&agent->claim.run, err);
}

void agent_names_open(struct agent *agent)
{
	if (agent->names)
		loop_timer_init(&agent->loop, &agent->names->timer, write_hosts, agent);
}

/* A reset runs as root, and a link to /etc must not cost the machine its own hosts file. */
void agent_names_remove(const struct directory *run)
{
	struct directory dir = { openat(run->fd, WEFT_NAMES_DIR, O_DIRECTORY | O_NOFOLLOW), -1 };

	(void)directory_sweep(&dir, 1, (const char *[]){ WEFT_HOSTS_FILE }, &(uint32_t){ 0 }, NULL);
	directory_close(&dir);
}
