/* SPDX-License-Identifier: Apache-2.0 */
/* What the tests of io/os/local_server.h share: a server at a path of its own or over HTTP, and
 * what its owner was told. */
#pragma once

#include "base/xalloc.h"
#include "io/os/local_server.h"
#include "lib/io_fixture.h"

enum { QUESTION_MAX = 1 << 20 };

struct world {
	struct fixture fixture;
	struct local_server server;
	char *directory;
	char path[300];
	unsigned asked, gone, refused;
	uint32_t client;       /* the last one that asked */
	uint32_t left;         /* the last one that left */
	struct bytes question; /* data owned */
	bool answer_at_once;
	char why[100];
	bool (*enough)(const struct world *w);
};

extern const struct local_owner owner;

/* At the world's path, unless the place is for HTTP. */
void unix_world_open(struct world *w, struct local_address place);
void unix_world_done(struct world *w);
void wait_until(struct world *w, bool (*enough)(const struct world *w));
bool one_asked(const struct world *w);

/* What was sent to a local socket is there when send() returns; taking a client and reading from it
 * are two turns. */
void run_what_is_ready(struct world *w);
