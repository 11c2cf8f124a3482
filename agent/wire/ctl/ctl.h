/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The local protocol (proto/local.proto): bytes from the shim, weftctl or weft-kube -> struct
 * request, and struct answer -> bytes. Parses the CNI configuration too (wire/cni/cni.h); the core
 * never sees JSON.
 *
 * This folder has the codecs for all clients on the agent's own machine. None of them does I/O.
 *
 *   ctl.c      decodes each request, and frames its answer; cni.c decodes a CNI call for it
 *   status.c   encodes the core's reports. The core may not use protobuf, so this is the one copy
 *              between its structs and the output of weftctl
 *   k8s.c      the messages of weft-kube, and the Kubernetes objects in any request
 *   metrics.c  the text of /metrics
 *   page_*.c   the HTTP requests and the JSON documents of the status page
 *   nflog.c    the kernel's reports of packets that a policy has refused
 */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/status.h"
#include "weft/limits.h"
#include "wire/cni/cni.h"

enum {
	LOCAL_REQUEST_MAX = WEFT_CONFIG_MAX + 65536, /* stdin and the rest */
	LOCAL_KUBE_MAX = WEFT_LEDGER_MAX + 65536,
	LOCAL_DECODED_FACTOR = 8, /* of the longest request: the limit of the caller's arena */
	LOCAL_STRING_MAX = 16384, /* of the rest: CNI_ARGS may be long */
	LOCAL_VERSION = WEFT_LOCAL_VERSION,
};

/* How the agent was started, which the core does not know. Borrowed. */
struct status_start {
	size_t n_arguments, n_variables;
	const char *const *arguments, *const *variables;
};

struct status_asked {
	bool peers, blocks, pods; /* long lists, encoded only on request */
	struct status_start start;
};

/* A client's request. The agent keeps it until it is answered, because the form of the answer
 * depends on it. */
struct local_request {
	struct request request; /* what the core gets; client and wall_s are the agent's to fill */
	bool plain;             /* weftctl attach/detach rather than CNI */
	bool wants_fds;         /* ADD: a netns and a route socket must have come along */
	bool reloads;           /* instead of `request` */
	struct status_asked asked;
	char cni_version[CNI_VERSION_MAX + 1]; /* of the configuration, for the result */
	char dns[CNI_DNS_MAX];                 /* ADD: the same */
	struct cni_previous previous;          /* CHECK */
	bool has_packet_socket;                /* CHECK: the pod has one */
	/* From weft-kube: the cluster's key file, unchecked and without a final 0; empty: not read
	 * yet. It is in the arena, and not in `request`: the core never sees secrets. */
	struct bytes secret;
	/* From weft-kube, instead of `request`: it waits for a call; it has carried one out. */
	bool waits;
	struct call_answer *called; /* in the arena; *ret_answer is the receipt */
};

/* The socket on which a request came. Updates from weft-kube are accepted only on its own. */
enum local_door {
	LOCAL_DOOR_ROOT,
	LOCAL_DOOR_ROOT_IN_KUBE, /* the same, where an ADD's labels are ignored */
	LOCAL_DOOR_KUBE,
};

/* Decodes one framed request (without its length). 0: pass it to the core. Else send the client
 * *ret_answer, the complete framed answer in its own form (a CNI error object, or a sentence for
 * weftctl). err says in one clause what was wrong. Its code is 0 if nothing was: DEL of a pod that
 * can never have existed succeeds at once. The answer, and the data of `request.platform`, are in
 * the arena. */
int local_request_decode(enum local_door door, struct bytes frame, struct arena *arena,
			 struct local_request *ret, struct bytes *ret_answer, struct err *err);

/* The framed answer (length included), allocated in the arena. */
struct bytes local_answer_encode(const struct local_request *request, const struct answer *answer,
				 struct arena *arena);
/* The same for a request that `waits`. */
struct bytes local_call_encode(const struct store_call *call, struct arena *arena);
