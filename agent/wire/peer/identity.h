/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The agent's identity: the identity file's bytes <-> struct, and the hashes by which other agents,
 * and this one after a restart, recognise it (libsodium's BLAKE2b). Pure: random bytes and file
 * contents come from the caller.
 */
#include "base/err.h"
#include "core/api/types.h"

/* Three 8-byte hashes (machine id, product uuid, primary MAC), compared one by one. Never sent. */
struct binding {
	uint8_t part[3][8];
};

struct identity {
	uint8_t secret_key[32], public_key[32];
	struct binding binding;
	uint64_t incarnation;
};

/* Creates an identity from 32 random bytes. The caller must raise its incarnation from 0, and sync
 * it to disk, before sending the first packet. */
void identity_make(struct identity *ret, const uint8_t random[32], const struct binding *binding);
struct sign_key identity_sign_key(const struct identity *identity);
struct uid identity_uid(const uint8_t public_key[32]);
/* Hashes the machine's own ids, without line ends. An empty one stays zero, and never counts as
 * different. */
struct binding identity_binding(struct bytes machine_id, struct bytes product_uuid,
				struct bytes primary_mac);
/* True if two of the three parts differ: the disk was cloned. If only one differs, the machine was
 * repaired: a new NIC, a new board, a new machine id (protocol.md 2.1). */
bool identity_is_clone(const struct binding *was, const struct binding *is);
/* None without a valid machine id. Many boards have no product uuid, or all have the same. */
struct machine_proof identity_machine_proof(const char *machine_id, const char *product_uuid);
/* Identifies one lifetime of this node's kernel state. The id changes with a reboot, a new network
 * namespace, or the loss of /run. */
struct boot_id identity_boot(struct bytes kernel_boot_id, uint64_t netns_cookie,
			     const uint8_t run_random[16]);

/* The file: magic and format 8 | secret key 32 | public key 32 | binding 24 | incarnation 8 |
 * CRC-32C 4. The file is replaced atomically. */
enum { IDENTITY_FILE_MAX = 256 };
size_t identity_encode(const struct identity *identity, uint8_t buf[static IDENTITY_FILE_MAX]);
/* -EBADMSG when this is no identity file, is damaged or of another format. */
int identity_decode(struct bytes file, struct identity *ret, struct err *err);
