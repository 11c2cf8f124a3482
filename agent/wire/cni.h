/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The texts of the CNI specification: reads environment and configuration, writes results and
 * errors as JSON, each in the version that the configuration names. local.c calls this module; the
 * core never sees JSON.
 */
#include "base/arena.h"
#include "core/types.h"
#include "weft/cni.h"

/* Why a call is refused; runtimes show "text; details" to people. */
struct cni_problem {
	enum cni_code code;
	char text[TEXT_LEN_MAX + 1];
	char details[TEXT_LEN_MAX + 1];
};

/* Fills the problem, and returns false. */
bool cni_fail(struct cni_problem *problem, enum cni_code code, const char *details,
	      const char *format, ...) __attribute__((format(printf, 4, 5)));

enum cni_verb { CNI_ADD, CNI_DEL, CNI_CHECK, CNI_GC, CNI_STATUS };

enum { CNI_VERSION_MAX = 15, CNI_WISH_MAX = 127 };

struct cni_config {
	char version[CNI_VERSION_MAX + 1]; /* one of ours */
	char name[NAME_LEN_MAX + 1];
	/* As requested for the pod; "": nothing. Commas separate different values. */
	char ip[CNI_WISH_MAX + 1], mac[CNI_WISH_MAX + 1];
	struct pod_extras extras; /* of an ADD, in its arena */
};

/* The runtime's environment; "" is unset. */
struct cni_env {
	const char *command, *container_id, *netns, *ifname;
	bool plain; /* from weftctl: errors name its options, not the variables */
};

struct cni_result {
	const char *version, *host_if, *pod_if, *netns;
	struct mac host_mac, pod_mac;
	uint32_t ip, gateway, mtu;
	struct ip ip6; /* or none */
};

/* True: this is a DEL, or an ADD or CHECK, which need the same; and all of that is valid. */
bool cni_check_env(const struct cni_env *env, struct cni_problem *ret_problem);
/* Reads the network's configuration, as far as the verb needs it. On failure ret->version is the
 * version for the error. */
bool cni_config_decode(struct bytes json, enum cni_verb verb, struct arena *arena,
		       struct cni_config *ret, struct cni_problem *ret_problem);
/* STATUS came with CNI 1.1.0. */
bool cni_check_status(const struct cni_config *config, struct cni_problem *ret_problem);
/* The address that an ADD requests, in its configuration or else in CNI_ARGS; 0: none. An IPv6
 * address also names the IPv4 address that it ends in. False: it requests what Weft cannot give,
 * and must not ignore: the caller relies on it. */
bool cni_read_wishes(const struct cni_config *config, const char *args, uint32_t *ret_ip,
		     struct ip *ret_ip6, struct cni_problem *ret_problem);
/* "K8S_POD_NAMESPACE=..;K8S_POD_NAME=.." -> "namespace/name", or what there is of it; cut to fit,
 * unknown keys are ignored, of equal ones the last counts. */
void cni_args_pod(const char *args, char *ret, size_t cap);
void cni_args_uid(const char *args, char *ret, size_t cap); /* K8S_POD_UID */
/* JSON in the arena. */
const char *cni_result_encode(const struct cni_result *result, struct arena *arena);
const char *cni_error_encode(const char *version, unsigned code, const char *text,
			     const char *details, struct arena *arena);
/* containerd treats a failed DEL as done if the error contains "not found" or "no such file or
 * directory", and the address would leak. This replaces those words, in place. */
void cni_avoid_swallowed_words(char *text);
