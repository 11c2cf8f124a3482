/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The client side of weft-helper (agent/helper), the process that stays root after weftd has
 * dropped its privileges. A request holds only an operation code and a checksum that selects one of
 * the configured paths, so a compromised weftd cannot supply its own path or file contents. A
 * process has at most one helper, which any thread may call.
 */
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "io/os/cni_install.h"

/* The lists of iptables-legacy tables, which only root can read. */
#define HELPER_TABLES4 "/proc/self/net/ip_tables_names"
#define HELPER_TABLES6 "/proc/self/net/ip6_tables_names"

enum helper_verb {
	/* Opens a file for reading. Returns -ESRCH if the path is not one that the helper knows. */
	HELPER_OPEN,
	/* Returns 1 if another network's CNI configuration sorts before Weft's, and so overrides
	 * it. The reply's `name` is that file. */
	HELPER_IS_SHADOWED,
	/* Returns 1 if a CNI plugin that is chained after Weft is not installed. The reply's `name`
	 * is that plugin. */
	HELPER_LACKS_PLUGIN,
	/* The remaining requests install Weft's CNI programs or its CNI configuration. They return
	 * 1 if they wrote a file, or 0 if it was already up to date. */
	HELPER_PROGRAM,
	HELPER_PROGRAM_ALSO,
	HELPER_CONFLIST,
};

struct helper_request {
	uint32_t verb;
	/* For HELPER_OPEN, the CRC-32C of the file's path. The helper compares it with the
	 * checksums of the paths that it is allowed to open. */
	uint32_t path_sum;
};

struct helper_reply {
	int result;
	struct err err;
	char name[CNI_NAME_MAX + 1];
};

/* Starts weft-helper from this program's directory. The helper reads the settings itself, from
 * `argv`, our environment and the configuration file. It exits when we do. */
int helper_start(char *const *argv, struct err *err);
bool helper_is_gone(void);
/* Sends a request, waits for the reply, and returns ret->result. */
int helper_ask(enum helper_verb verb, struct helper_reply *ret);
/* Opens a file for reading, like open(). Files that the settings refer to may be readable only by
 * root, so we ask the helper first. If there is no helper, or it does not know the path, we open
 * the file ourselves. */
int helper_open(const char *path);
/* Reads the file HELPER_TABLES4 or HELPER_TABLES6, and returns its length or -1. The helper may be
 * waiting for a stalled disk, so it is asked only once, and the file then stays open. */
ssize_t helper_read_tables(bool ipv6, char *ret, size_t size);
