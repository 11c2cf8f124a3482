/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes a request from the CNI plugin, `weftctl attach` or `weftctl detach`. */
#include "wire/ctl/private.h"

/* Unknown commands need no handling here, because cni_check_env() rejects them. */
static enum cni_verb verb_of(const char *command)
{
	if (strcmp(command, "ADD") == 0)
		return CNI_ADD;
	if (strcmp(command, "CHECK") == 0)
		return CNI_CHECK;
	return strcmp(command, "GC") == 0 ? CNI_GC : CNI_DEL;
}

static enum request_type type_of(enum cni_verb verb, bool update)
{
	static const enum request_type types[] = {
		[CNI_ADD] = REQUEST_ADD,
		[CNI_DEL] = REQUEST_DEL,
		[CNI_CHECK] = REQUEST_CHECK,
		[CNI_GC] = REQUEST_GC,
	};

	return verb == CNI_ADD && update ? REQUEST_UPDATE : types[verb];
}

static void fill_pod(const Weft__Local__Cni *cni, struct pod_request *ret)
{
	/* Leave an overlong value empty. This can happen in a DEL, which must still succeed; an ADD
	 * with such a value has already been rejected. */
	if (strlen(cni->container_id) <= CONTAINER_ID_MAX)
		strcpy(ret->container_id, cni->container_id);
	if (strlen(cni->netns) <= NETNS_PATH_MAX)
		strcpy(ret->netns, cni->netns);
	strcpy(ret->ifname, cni->ifname);
	cni_args_pod(cni->args, ret->pod, sizeof(ret->pod));
	cni_args_uid(cni->args, ret->uid, sizeof(ret->uid));
	ret->number = cni->number;
	ret->holder = cni->holder;
}

bool local_cni_decode(const Weft__Local__Cni *cni, bool labels, struct arena *arena,
		      struct local_request *ret, struct cni_problem *ret_problem)
{
	struct cni_env env = { .command = cni->command,
			       .container_id = cni->container_id,
			       .netns = cni->netns,
			       .ifname = cni->ifname,
			       .plain = cni->plain,
			       .update = cni->update };
	struct bytes json = { cni->config.data, cni->config.len };
	struct pod_request *pod = &ret->request.pod;
	enum cni_verb verb = verb_of(cni->command);
	struct cni_config config = { 0 };
	struct err why = { 0 };
	bool has_no_config = cni->plain && !cni->plugin;
	bool may_skip_config = has_no_config || (verb == CNI_DEL && cni->config_too_long);
	bool good;

	ret->from_runtime = !cni->plain;
	ret->request.type = type_of(verb, cni->update);
	good = cni_check_env(&env, ret_problem) &&
	       (may_skip_config ||
		cni_config_decode(json, verb, cni->ifname, arena, &config, ret_problem));
	strcpy(ret->cni_version, config.version);
	if (!good)
		return false;
	if (verb == CNI_GC) {
		config.gc.began.ms = cni->began_ms;
		ret->request.gc = arena_memdup(arena, &config.gc, sizeof(config.gc));
		return true;
	}
	fill_pod(cni, pod);
	ret->previous = config.previous;
	ret->has_packet_socket = cni->has_packet_socket;
	if (verb != CNI_ADD)
		return true;
	pod->labels_follow = cni->plugin && !pod->pod[0];
	strcpy(ret->dns, config.dns);
	if (!cni_read_requested(&config, cni->args, pod, ret_problem))
		return false;
	if (labels && !local_kube_decode_identity(json, pod->pod, arena, &pod->identity, &why))
		return cni_fail(ret_problem, CNI_BAD_CONFIG, "correct the pod's labels or ports",
				"%s", why.text);
	return true;
}
