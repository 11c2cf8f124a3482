/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that Docker and podman have Weft's network, and that the host resolves its names. */
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "doctor/private.h"
#include "weft/containers.h"
#include "weft/paths.h"

#define QUIETLY(command) "exec </dev/null >/dev/null 2>&1; " command
/* Shell commands that succeed if the runtime works, but has no network called "weft", or has one
 * with another driver. */
#define NETWORKS(runtime, test)             \
	QUIETLY("all=$(timeout 10 " runtime \
		" network ls --format '{{.Name}} {{.Driver}}') && " test)
#define LACKS_NETWORK(runtime) NETWORKS(runtime, "! echo \"$all\" | grep -q '^weft '")
#define HAS_OTHER(runtime)     NETWORKS(runtime, "echo \"$all\" | grep -v 'weft$' | grep '^weft '")
#define CREATE_IN_PODMAN       "podman network create -d weft weft"

enum { DRIVER_MS = 30000 };

static const struct {
	const char *name, *lacks_network, *has_other, *remove, *create;
} runtimes[] = {
	{ "Docker", LACKS_NETWORK("docker"), HAS_OTHER("docker"), "docker network rm weft",
	  "systemctl restart weft-docker" },
	{ "podman", LACKS_NETWORK("podman"), HAS_OTHER("podman"), "podman network rm weft",
	  CREATE_IN_PODMAN },
};

static bool has_systemd(void)
{
	return access("/run/systemd/system", F_OK) == 0;
}

static bool is_missing(const char *path)
{
	return access(path, F_OK) < 0 && errno == ENOENT;
}

bool doctor_machine_is_new(void)
{
	return has_systemd() && access(DOCTOR_CONF, F_OK) == 0 && is_missing("/etc/weft/secret") &&
	       is_missing("/var/lib/weft/identity");
}

static bool succeeds(const char *command)
{
	return system(command) == 0; /* weft-tidy: only weftctl runs these constant commands */
}

/* weft-docker would notice the new agent by itself, but perhaps after the user's next command. */
static void wait_for_driver(void)
{
	int fd = talk_dial(WEFT_DOCKER_SOCKET_PATH);

	if (fd < 0)
		return;
	if (dprintf(fd, "POST " WEFT_DOCKER_JOINED " HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}") > 0)
		poll(&(struct pollfd){ fd, POLLIN }, 1, DRIVER_MS);
	close(fd);
}

void doctor_create_networks(void)
{
	if (succeeds(LACKS_NETWORK("docker")))
		wait_for_driver();
	if (succeeds(LACKS_NETWORK("podman")))
		(void)succeeds(QUIETLY(CREATE_IN_PODMAN));
}

const char *check_runtimes(struct doctor_ctx *ctx)
{
	for (size_t i = 0; i < ARRAY_SIZE(runtimes) && has_systemd(); i++)
		if (succeeds(runtimes[i].lacks_network))
			*doctor_add(ctx) = (struct finding){
				.level = FINDING_NOTE,
				.fact = FMT("%s has no network 'weft'", runtimes[i].name),
				.effect = "'--network weft' fails",
				.command = runtimes[i].create,
			};
		else if (succeeds(runtimes[i].has_other))
			*doctor_add(ctx) = (struct finding){
				.fact = FMT("%s's network 'weft' does not use Weft's driver",
					    runtimes[i].name),
				.effect = "its containers cannot reach those on other hosts",
				.advice = "remove its containers first, and recreate them later",
				.command = FMT("%s && %s", runtimes[i].remove, runtimes[i].create),
			};
	return "Docker and podman, where in use, have the network 'weft'";
}

static bool host_resolves(const char *name)
{
	struct addrinfo *found;

	if (getaddrinfo(name, NULL, NULL, &found) != 0)
		return false;
	freeaddrinfo(found);
	return true;
}

const char *check_names(struct doctor_ctx *ctx)
{
	const char *name = FMT("%s.node.weft", ctx->status->name);

	if (!ctx->status->names)
		return "WEFT_NAMES is off";
	if (ctx->status->blocks_own == 0)
		return doctor_unseen(ctx, "this node has no address in the range yet");
	if (access("/run/systemd/resolve/stub-resolv.conf", F_OK) == 0 && !host_resolves(name))
		*doctor_add(ctx) = (struct finding){
			.level = FINDING_NOTE,
			.fact = "systemd-resolved does not forward .weft queries to Weft",
			.effect = "containers can resolve each other's names, but this host "
				  "cannot",
			.command = "systemctl restart systemd-resolved weft-resolved",
		};
	return "systemd-resolved, where in use, knows the names of Weft";
}
