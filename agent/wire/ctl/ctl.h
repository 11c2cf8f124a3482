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
	LOCAL_DECODED_FACTOR = 8, /* the arena's limit, as a multiple of the longest request */
	LOCAL_STRING_MAX = 16384, /* for any one string; CNI_ARGS may be long */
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
	struct request request; /* for the core; the daemon sets client and wall_s */
	bool plain;             /* weftctl attach/detach rather than CNI */
	bool wants_fds;         /* ADD: a netns and a route socket must have come along */
	bool reloads;           /* a reload, which the daemon handles itself */
	struct status_asked asked;
	char cni_version[CNI_VERSION_MAX + 1]; /* echoed in the result */
	char dns[CNI_DNS_MAX];                 /* ADD: echoed in the result */
	struct cni_previous previous;          /* CHECK */
	bool has_packet_socket;                /* CHECK: the pod has one */
	/* From weft-kube: the cluster's key file, unchecked and without a final 0; empty: not read
	 * yet. It is in the arena, and not in `request`: the core never sees secrets. */
	struct bytes secret;
	/* weft-kube sends these instead of `request`. It either waits for the next API call to
	 * make, or reports the result of one. */
	bool waits;
	struct call_answer *called; /* in the arena; *ret_answer acknowledges it */
};

/* The socket on which a request came. Updates from weft-kube are accepted only on its own. */
enum local_socket {
	LOCAL_SOCKET_ROOT,
	LOCAL_SOCKET_ROOT_IN_KUBE, /* the same in Kubernetes, where labels in an ADD are ignored */
	LOCAL_SOCKET_KUBE,
};

/* Decodes one request, given without its length prefix. If the result is 0, pass the request to the
 * core. Otherwise send *ret_answer to the client: it is a complete frame with a CNI error object or
 * a message for weftctl. `err` then says what was wrong. Its code is 0 for the DEL of a pod that
 * cannot exist, which succeeds at once. The answer and all that the request points to are in the
 * arena. */
int local_request_decode(enum local_socket listener, struct bytes frame, struct arena *arena,
			 struct local_request *ret, struct bytes *ret_answer, struct err *err);

/* The framed answer (length included), allocated in the arena. */
struct bytes local_answer_encode(const struct local_request *request, const struct answer *answer,
				 struct arena *arena);
/* The same for a request that `waits`. */
struct bytes local_call_encode(const struct store_call *call, struct arena *arena);
