/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>

#include "cli/client.h"
#include "cli/json.h"
#include "cli/pod_netns.h"
#include "cli/print.h"
#include "cni-shim/talk.h"

static bool is_meant(const Weft__Local__Pod *pod, const struct call *call, const char *path,
		     const char *id)
{
	if (call->ifname && strcmp(call->ifname, pod->ifname) != 0)
		return false;
	return strcmp(pod->container_id, call->arg) == 0 || strcmp(pod->netns, path) == 0 ||
	       (*pod->pod && strcmp(pod->pod, call->arg) == 0) ||
	       (id && strcmp(pod->container_id, id) == 0);
}

/* The agent answers DEL of an unknown pod with success, as CNI demands. People must learn of a
 * typo, so look for the pod in the agent's list first. */
static const Weft__Local__Pod *find_pod(const struct call *call, const Weft__Local__Status *status,
					enum exit_status *ret_status)
{
	_cleanup_(freep) char *path = place_path(call->arg);
	_cleanup_(freep) char *id = place_id(path);
	const Weft__Local__Pod *found = NULL;

	for (size_t i = 0; i < status->n_pods; i++) {
		if (!is_meant(status->pods[i], call, path, id))
			continue;
		if (found) {
			fprintf(stderr,
				"weftctl: '%s' has several interfaces: add --ifname %s or "
				"--ifname %s\n",
				call->arg, found->ifname, status->pods[i]->ifname);
			*ret_status = EXIT_USAGE;
			return NULL;
		}
		found = status->pods[i];
	}
	if (found)
		return found;
	fprintf(stderr, "weftctl: nothing is attached as '%s'%s%s on %s\n  next: weftctl pods\n",
		call->arg, call->ifname ? " with " : "", call->ifname ? call->ifname : "",
		status->name);
	*ret_status = EXIT_FAILED;
	return NULL;
}

static Weft__Local__Answer *request_detach(const struct call *call, const Weft__Local__Pod *pod)
{
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;

	cni.container_id = pod->container_id;
	cni.netns = pod->netns;
	cni.ifname = pod->ifname;
	return client_ask_cni(call, &cni, NULL);
}

static enum exit_status run_detach(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *pods = NULL;
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	enum exit_status status = EXIT_FAILED;
	const Weft__Local__Pod *pod;

	pods = client_ask_status(call, WITH_PODS);
	if (!pods)
		return EXIT_FAILED;
	pod = find_pod(call, pods->status, &status);
	if (!pod)
		return status;
	answer = request_detach(call, pod);
	if (!answer)
		return EXIT_FAILED;
	if (call->json)
		json_end(json_of(&pod->base));
	else
		show_line("%s no longer has %s on %s", *pod->netns ? pod->netns : pod->container_id,
			  pod->ip, pod->ifname);
	return EXIT_OK;
}

const struct verb verb_detach = {
	.name = "detach",
	.arg = "NETNS|ID",
	.options = VERB_IFNAME,
	.summary = "remove the interface and free the address",
	.help = "Undoes attach. Name the namespace as for attach, or the pod as 'weftctl pods'\n"
		"does; the namespace itself need not exist any more. The address rests for a\n"
		"minute before another pod can get it. Detaching any interface but the first\n"
		"leaves an unused rule in the namespace (ip rule, preference 8700). The rule\n"
		"disappears with the namespace, or when the next interface is attached there.\n\n"
		"  --ifname NAME  the interface, if the namespace has several\n",
	.run = run_detach,
};
