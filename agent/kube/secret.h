/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The Secret `weft` holds the cluster's key file (protocol.md 2.3). Any node that finds none
 * creates it with one random key (object.h). This module holds the file for kube.h, and does not
 * interpret it. The file never appears in a log line or a trouble.
 *
 * The last good file stays while the Secret is absent or cannot be read.
 */
#include "kube/object.h"

enum { SECRET_RANDOM_BYTES = 32 };

struct secret {
	struct object object;
	struct kube_secret file; /* empty: not read yet */
};

/* All are borrowed for good. */
void secret_init(struct secret *secret, const char *namespace, const struct place *place,
		 struct prng *prng, struct log *log);

/* `fresh`: from getrandom and used for nothing else; the key, if this request creates the Secret.
 * True: send *ret now; it is in the arena. */
bool secret_request(struct secret *secret, struct instant now,
		    const uint8_t fresh[static SECRET_RANDOM_BYTES], struct arena *arena,
		    struct request *ret);
void secret_ended(struct secret *secret, struct instant now, const struct reply *reply);
/* For the agent; borrowed until the next secret_ended. Empty: not read yet. */
struct bytes secret_file(const struct secret *secret);
