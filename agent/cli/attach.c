/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/client.h"
#include "cli/json.h"
#include "cli/place.h"
#include "cli/pods.h"
#include "cli/show.h"
#include "cni-shim/netns.h"
#include "cni-shim/talk.h"

/* Opens the namespace and a route socket inside it. From then on this process is in the namespace;
 * it still reaches the agent's socket, which is a file. Both close when the process ends. */
static bool open_place(const char *path, int *fds)
{
	char why[NETNS_WHY_SIZE];
	int error;

	if (netns_is_own(path)) {
		fprintf(stderr,
			"weftctl: '%s' is this node's own namespace, which needs no attaching\n",
			path);
		return false;
	}
	error = netns_open(path, &fds[0], why);
	if (error == 0)
		error = netns_route_socket(fds[0], &fds[1], why);
	if (error == 0)
		return true;
	fprintf(stderr, "weftctl: %s\n", why);
	if (error == -ENOENT)
		fprintf(stderr, "  next: run 'ip netns list' for a list, 'ip netns add NAME' for a "
				"new one\n");
	else if (error == -EPERM || error == -EACCES)
		fprintf(stderr, "  next: use sudo\n");
	return false;
}

static Weft__Local__Answer *request_attach(const struct call *call, const char *path,
					   const char *id, const int *fds)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;
	char args[64] = "";

	if (call->ip)
		snprintf(args, sizeof(args), "IP=%s", call->ip);
	cni.args = args;
	/* protobuf-c's generated structs are not const, but packing does not write. */
	cni.command = (char *)(uintptr_t) "ADD";
	cni.container_id = (char *)(uintptr_t)id;
	cni.netns = (char *)(uintptr_t)path;
	cni.ifname = (char *)(uintptr_t)(call->ifname ? call->ifname : "eth0");
	cni.number = talk_number();
	cni.plain = true;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CNI;
	request.cni = &cni;
	return client_ask(call, &request, fds, TALK_FDS_MAX, CLIENT_CHANGE_MS);
}

static enum exit_status run_attach(const struct call *call)
{
	_cleanup_(freep) char *path = place_path(call->arg);
	_cleanup_(freep) char *id = NULL;
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	int fds[TALK_FDS_MAX];

	if (!open_place(path, fds))
		return EXIT_FAILED;
	id = call->id ? xstrdup(call->id) : place_id(path);
	if (!id) {
		fprintf(stderr, "weftctl: '%s' no longer exists\n", path);
		return EXIT_FAILED;
	}
	answer = request_attach(call, path, id, fds);
	if (!answer)
		return EXIT_FAILED;
	if (!answer->pod) {
		fprintf(stderr,
			"weftctl: the namespace is attached, but the agent's answer lacks the "
			"address\n  next: weftctl pods\n");
		return EXIT_FAILED;
	}
	if (call->json)
		json_end(pods_json(answer->pod));
	else
		show_line("%s has %s%s%s on %s (host end %s)", path, answer->pod->ip,
			  *answer->pod->ip6 ? " and " : "", answer->pod->ip6, answer->pod->ifname,
			  answer->pod->host_if);
	return EXIT_OK;
}

const struct verb verb_attach = {
	.name = "attach",
	.arg = "NETNS",
	.options = VERB_ID | VERB_IP | VERB_IFNAME,
	.summary = "connect a network namespace to the pods' network",
	.help = "Does for any network namespace what a container runtime does for a pod. NETNS\n"
		"is a name that 'ip netns' lists, or a path (/proc/4711/ns/net). The namespace\n"
		"gets an interface with an address, and routes to all pods and to the outside.\n\n"
		"  --id ID        its id in 'weftctl pods' (\"plain-\" and its name)\n"
		"  --ip ADDR      this address; its block must be free or this node's\n"
		"  --ifname NAME  the interface inside the namespace (eth0)\n\n"
		"A namespace may have several interfaces of Weft, each with its own --ifname,\n"
		"and interfaces of other networks. An existing default route stays in use; the\n"
		"new interface then carries only what is sent from its own address.\n\n"
		"'weftctl detach NETNS' removes the interface and frees the address.\n",
	.run = run_attach,
};
