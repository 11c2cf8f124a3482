/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * wire/cni decodes and encodes the formats of the CNI specification. The CNI plugin forwards its
 * environment and configuration to the agent without parsing them, and they are converted to
 * structs here. A "verb" is a CNI command, such as ADD or DEL.
 *
 * cni.c decodes the request, and encodes the result or error in the CNI version that the
 * configuration specifies. netconf.c decodes the larger parts of a configuration: routes, DNS,
 * capabilities, and the inputs of CHECK and GC. A pod's owner controls some of this input, so none
 * of it is trusted.
 */
#include <stdbool.h>

#include "base/arena.h"
#include "core/api/event.h"
#include "weft/cni.h"

/* The reason why a request was rejected. Runtimes display it as "text; details". */
struct cni_problem {
	enum cni_code code;
	char text[TEXT_LEN_MAX + 1];
	char details[TEXT_LEN_MAX + 1];
};

/* Fills in *problem and returns false. */
bool cni_fail(struct cni_problem *problem, enum cni_code code, const char *details,
	      const char *format, ...) __attribute__((format(printf, 4, 5)));

/* The capability with which a runtime passes on a pod's annotations. */
#define CNI_ANNOTATIONS "io.kubernetes.cri.pod-annotations"

enum cni_verb { CNI_ADD, CNI_DEL, CNI_CHECK, CNI_GC, CNI_STATUS };

enum {
	CNI_VERSION_MAX = 15,
	CNI_REQUESTED_MAX = 127,
	CNI_DNS_MAX = 3072,
	CNI_PREVIOUS_IPS_MAX = 8
};

/* The IP and MAC addresses that a pod requests, as text. Each string is a comma-separated list, and
 * is empty if nothing was requested. */
struct cni_requested {
	char ip[CNI_REQUESTED_MAX + 1], mac[CNI_REQUESTED_MAX + 1];
};

/* The addresses that the runtime expects an interface to have, from the prevResult of a CHECK. */
struct cni_previous {
	struct mac mac; /* the expected MAC address, or zero if prevResult has none */
	size_t n_ips;
	struct ip ips[CNI_PREVIOUS_IPS_MAX];
};

struct cni_config {
	/* The CNI version for the reply; always one that we support. */
	char version[CNI_VERSION_MAX + 1];
	char name[NAME_LEN_MAX + 1];
	struct cni_requested requested, annotated;
	/* The pod's options, such as port mappings and bandwidth limits. They are set only for ADD,
	 * and point into the arena. */
	struct pod_caps caps;
	char dns[CNI_DNS_MAX];        /* the DNS settings to return from an ADD, as JSON, or "" */
	struct cni_previous previous; /* the expected addresses; set only for CHECK */
	struct gc_request gc; /* the attachments that a GC must keep; points into the arena */
};

/* The CNI environment variables. An unset variable is an empty string. */
struct cni_env {
	const char *command, *container_id, *netns, *ifname;
	/* The request comes from weftctl, so errors refer to its options instead of CNI
	 * variables. */
	bool plain;
	bool update; /* this ADD updates an attached pod, so `netns` is not required */
};

struct cni_result {
	const char *version, *host_if, *pod_if, *netns;
	struct mac host_mac, pod_mac;
	uint32_t ip, gateway, mtu; /* `ip` is 0 if the pod has no IPv4 address */
	bool ipv6_first;
	struct ip ip6; /* empty if the pod has no IPv6 address */
	/* The destinations of the pod's routes. A prefix length of 0 means the default route. */
	struct ip_prefix range, range6;
	const char *dns; /* the DNS settings as JSON; "" or NULL if there are none */
};

/* Returns true if the command is known, and all variables that it needs are valid. */
bool cni_check_env(const struct cni_env *env, struct cni_problem *ret_problem);
/* Decodes the parts of the network configuration that the verb needs. On failure, ret->version is
 * the CNI version in which to report the error. DEL tolerates JSON that exceeds our limits, because
 * otherwise a user's annotation could make a pod impossible to delete. */
bool cni_config_decode(struct bytes json, enum cni_verb verb, const char *ifname,
		       struct arena *arena, struct cni_config *ret,
		       struct cni_problem *ret_problem);
/* Fills in what an ADD requests for the pod: its IP and MAC addresses, port mappings and bandwidth
 * limits. The addresses are taken from the configuration, or else from CNI_ARGS, or else from the
 * pod's annotations. Requesting an IPv6 address also requests the IPv4 address in its last 32 bits.
 * Returns false if Weft cannot provide a requested address. */
bool cni_read_requested(const struct cni_config *config, const char *args, struct pod_request *ret,
			struct cni_problem *ret_problem);
/* Parses a MAC address: six pairs of hex digits, separated by ':' or '-'. */
bool cni_parse_mac(const char *text, struct mac *ret);
/* Extracts "namespace/name" from K8S_POD_NAMESPACE and K8S_POD_NAME in CNI_ARGS. Either part may be
 * missing. The result is truncated to fit. */
void cni_args_pod(const char *args, char *ret, size_t cap);
/* Extracts K8S_POD_UID from CNI_ARGS. */
void cni_args_uid(const char *args, char *ret, size_t cap);
/* These two return the JSON for the CNI plugin to print, allocated in the arena. */
const char *cni_result_encode(const struct cni_result *result, struct arena *arena);
const char *cni_error_encode(const char *version, unsigned code, const char *text,
			     const char *details, struct arena *arena);
/* containerd treats a failed DEL as done if the error contains "not found" or "no such file or
 * directory", and the address would leak. This replaces those words, in place. */
void cni_reword_not_found(char *text);

/*
 * Options for the CNI configuration file (the "conflist") that weft-helper installs for the
 * container runtime. They determine which capabilities the file declares, and so which parts of
 * runtimeConfig the runtime sends to Weft.
 */

struct cni_conflist {
	bool newest;      /* offer CNI 1.1.0, so that runtimes send STATUS and GC */
	bool annotations; /* pods may choose their address and MAC */
};

/* Returns the new contents of the CNI configuration file, given its current contents in
 * `installed`. Plugins that other programs such as Istio have added are preserved. If our own part
 * is already correct, `installed` is returned unchanged; otherwise we and the other program's
 * installer could keep reformatting each other's file. */
struct bytes cni_conflist_update(struct bytes installed, const struct cni_conflist *list,
				 struct arena *arena);
/* Returns the "type", or program name, of the plugin at `index` in a CNI configuration file.
 * Returns NULL if the file has no such entry or is not valid JSON. */
const char *cni_conflist_type(struct bytes text, int index, struct arena *arena);
