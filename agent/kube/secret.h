/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The Secret `weft` holds the cluster's key file (protocol.md 2.3). A node that may lead
 * creates it with one random key, and the first one wins. This module holds the file for kube.h,
 * and does not interpret it. The file never appears in a log line or an error.
 *
 *   UNKNOWN --404--> ABSENT --201 or 409--> UNKNOWN --200--> KNOWN
 *
 * The Secret is read again every minute. Even the winner reads the Secret after creating it. A
 * failed request changes no state, and is retried after a pause. The last good file stays while the
 * Secret is absent or cannot be read.
 */
#include "kube/request.h"

enum { SECRET_RANDOM_BYTES = 32, SECRET_AGAIN_MS = 60 * 1000 };

struct secret {
	enum secret_state { SECRET_UNKNOWN, SECRET_ABSENT, SECRET_KNOWN } state;
	const char *existing; /* the user's own Secret, which no node creates; or NULL */
	bool in_flight;
	bool only_reads;        /* a worker waits for a control-plane node to create it */
	bool unconfirmed;       /* the Secret should appear, but we have not read it yet */
	struct instant again;   /* when to read it again */
	bool creating;          /* the last request was a POST */
	struct k8s_secret file; /* empty: not read yet */
	struct backoff backoff;
	struct failure failure;
	const struct context *context;
};

/* `fresh` must be unused bytes from getrandom. They become the key if this request creates the
 * Secret. Returns true if *ret, which is in the arena, must be sent now. */
bool secret_request(struct secret *secret, struct instant now,
		    const uint8_t fresh[static SECRET_RANDOM_BYTES], struct arena *arena,
		    struct request *ret);
void secret_ended(struct secret *secret, struct instant now, const struct reply *reply);
/* Returns the key file, or nothing before the first read. It is valid until secret_ended(). */
struct bytes secret_file(const struct secret *secret);
