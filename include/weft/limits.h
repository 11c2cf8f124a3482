/* SPDX-License-Identifier: Apache-2.0 */
/* Limits of the protocol between the agent and the other programs on its node. */
#pragma once

enum {
	WEFT_LOCAL_VERSION = 1,    /* the protocol version, sent in every Request */
	WEFT_CONFIG_MAX = 1 << 20, /* the maximum size of a CNI network configuration */
	/* The maximum size of a reply. A status with 10,000 peers and all blocks takes about 3
	 * MiB. */
	WEFT_ANSWER_MAX = 16 << 20,
	/* The maximum size of the ledger in etcd or Kubernetes, before compression. */
	WEFT_LEDGER_MAX = 4 << 20,
	/* The maximum number of token reviews and Node lookups that the agent can have pending with
	 * weft-kube. */
	WEFT_QUESTIONS_MAX = 32,
	/* The maximum total size of the JSON objects in one update from weft-kube. */
	WEFT_OBJECTS_BYTES_MAX = 256 << 10,
	WEFT_JWT_MAX = 4096, /* the maximum size of a pod's service account token */
};

/* The maximum size of the secret file, which has one key per line. */
#define WEFT_SECRET_FILE_MAX 4096

/* The name of the deny-all policy that weft-kube sends in place of a namespace's policies if they
 * would take too much memory. */
#define KUBE_CLOSING "too-many-policies.weft"
