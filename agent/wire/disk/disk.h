/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * wire/disk encodes and decodes stored state: the node's append-only logs (records.c), the ledger
 * in Kubernetes or etcd (configmap.c), and ledger backups and policies (packed.c). It does no I/O.
 *
 * A log begins with an 8-byte header that identifies the file and its format version. Each record
 * then has this layout, in which the CRC covers the other three fields:
 *
 * u32 length of the body | u8 type | body | u32 CRC-32C
 *
 * If the last record is incomplete or has a wrong CRC, a write was interrupted, and the record is
 * discarded. The whole file is unusable if a good record follows a bad one, or if a record has a
 * correct CRC but invalid contents.
 */
#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/record.h"

/* ---- records.c: the node's append-only logs */

enum { WIRE_RECORDS_HEADER_LEN = 8, WIRE_RECORD_MAX = 1 << 19 };

/* Writes the header for a new log to `buf`, and returns its length. */
size_t wire_records_header(enum store_file file, uint8_t *buf, size_t cap);

/* Encodes one record for appending to a log. Returns its length, at most WIRE_RECORD_MAX. */
size_t wire_record_encode(const struct record *record, uint8_t *buf, size_t cap);

enum wire_records_result { WIRE_RECORDS_ONE, WIRE_RECORDS_END, WIRE_RECORDS_LOST };

struct wire_records {
	enum store_file file;
	struct bytes rest;
	/* The length of the valid part of the file. Truncate the file to this length before
	 * appending, because a new record after a half-written one would make the file look
	 * corrupt. If it is 0, the header is incomplete and must be written again. */
	size_t good_len;
	struct arena arena; /* holds the record that wire_records_next() last returned */
	struct err err;
};

void wire_records_init(struct wire_records *reader, enum store_file file, struct bytes content);
void wire_records_done(struct wire_records *reader);

/*
 * Reads the next record, which is valid until the next call. Returns WIRE_RECORDS_END at the end of
 * the file, even if the file is empty.
 *
 * WIRE_RECORDS_LOST means that the file cannot be trusted, including the records returned so far,
 * and reader->err gives the reason. If its code is EPROTONOSUPPORT, the file has another format
 * version and may be intact. After END or LOST, further calls return the same result.
 */
enum wire_records_result wire_records_next(struct wire_records *reader, struct record *ret);

/* ---- configmap.c: the ledger in Kubernetes or etcd */

/*
 * The format of the ledger in a Kubernetes ConfigMap or in etcd (protocol.md 3.2) has two parts:
 *
 *   head    one line of NAME=VALUE words. A later version may append words, or raise `format`.
 *   value   u32 peers | u32 blocks | pieces, each u32 length | Rows of peer.proto
 *
 * Another node may have written this data, so the decoders check all sizes. The agent later
 * verifies the decoded value against a hash in the head.
 */

/* These encode the ledger's head and its node and block rows (the value). The results are allocated
 * in the arena. */
char *configmap_head_encode(const struct ledger_head *head, struct arena *arena);
struct bytes configmap_value_encode(const struct rows *rows, struct arena *arena);

int configmap_head_decode(const char *text, struct ledger_head *ret, struct err *err);
/* Decodes the ledger's rows into the arena, keeping the order in which they were encoded. */
int configmap_value_decode(struct bytes value, struct arena *arena, struct rows *ret,
			   struct err *err);

/* ---- packed.c: compressed policies and ledger backups */

/*
 * The formats of the ledger's network policies and of a ledger backup. Each is a zlib stream (RFC
 * 1950), which includes a checksum. Results are allocated in the arena, which must have no size
 * limit because failed allocations are not handled.
 *
 *   policies       u32 count | objects, each u32 length | JSON
 *   saved ledger   "weft ledger 1" 0 | u64 version | root | signature | the value as above
 */
struct bytes packed_policies_encode(const struct load_request *load, struct arena *arena);
bool packed_policies_decode(struct bytes packed, struct arena *arena, struct load_request *ret);
struct bytes packed_ledger_encode(const struct feed *whole, struct arena *arena);
/* Decodes a ledger backup. Its hash and signature are not checked here, and must be verified before
 * it is used. */
bool packed_ledger_decode(struct bytes file, struct arena *arena, struct feed *ret);
