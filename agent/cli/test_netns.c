/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/test_netns.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cni-shim/netns.h"
#include "cni-shim/talk.h"
#include "weft/test.h"

static Weft__Local__Answer *ask_cni(struct test_place *place, const struct call *call,
				    const int *fds)
{
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;
	char netns[32];

	snprintf(netns, sizeof(netns), "/proc/%d/ns/net", (int)getpid());
	cni.container_id = place->id;
	cni.ifname = (char *)(uintptr_t) "eth0";
	if (fds)
		cni.netns = netns;
	return client_ask_cni(call, &cni, fds);
}

static int start_child(struct test_place *place, const struct call *call)
{
	int ends[2], error;
	pid_t child;
	char byte;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	fflush(stdout);
	child = fork();
	error = errno;
	if (child == 0) {
		signal(SIGTERM, SIG_IGN);
		signal(SIGHUP, SIG_IGN);
		close(ends[1]);
		while (read(ends[0], &byte, 1) < 0 && errno == EINTR)
			continue;
		_exit(ask_cni(place, call, NULL) ? EXIT_OK : EXIT_FAILED);
	}
	close(ends[0]);
	if (child < 0) {
		close(ends[1]);
		return -error;
	}
	(void)setpgid(child, child); /* here, so that it holds before the ADD */
	place->child = child;
	place->pipe = ends[1];
	return 0;
}

int test_place_enter(struct test_place *place, const struct call *call)
{
	char why[NETNS_WHY_SIZE];
	int fds[TALK_FDS_MAX], result;

	*place = (struct test_place){ 0 };
	snprintf(place->id, sizeof(place->id), "plain-" WEFT_TEST_NAME "-%016" PRIx64,
		 talk_number());
	if (unshare(CLONE_NEWNET) < 0)
		return -errno;
	result = start_child(place, call);
	if (result == 0)
		result = netns_open("/proc/self/ns/net", &fds[0], why);
	if (result < 0)
		return result;
	result = netns_route_socket(fds[0], &fds[1], why);
	if (result == 0) {
		place->answer = ask_cni(place, call, fds);
		result = place->answer && place->answer->pod ? 0 : -EIO;
		close(fds[1]);
	}
	close(fds[0]);
	return result;
}

void test_place_leave(struct test_place *place)
{
	client_answer_freep(&place->answer);
	if (place->child == 0)
		return;
	close(place->pipe);
	while (waitpid(place->child, NULL, 0) < 0 && errno == EINTR)
		continue;
}
