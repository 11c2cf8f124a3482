/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The cluster's secret file -> the keys of the handshake (protocol.md 2.3). The file has one key a
 * line, the preferred one first:
 *
 *   64 hex digits           random bytes, as `weftctl secret` prints them
 *   password:TEXT           12 characters or more; costs 64 MiB and a tenth of a second
 *   none                    links without authentication
 *
 * Empty lines and lines that begin with '#' are ignored. An error names the line and never quotes
 * it.
 */
#include "base/err.h"
#include "core/api/types.h"

struct keyring {
	struct key_ids ids;
	struct keyring_key {
		uint8_t psk[32];
		uint64_t cluster_tag; /* a keyed hash of the cluster's name */
	} keys[KEY_IDS_MAX];          /* in the order of the ids */
};

/* The file that --auth=none stands for. */
#define KEYRING_NONE "none"

/* Leaves *ret alone on failure. */
int keyring_decode(struct bytes file, const char *cluster_name, struct keyring *ret,
		   struct err *err);
