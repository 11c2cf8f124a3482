/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * wire/disk holds the formats of all state that outlives an agent: the logs on the node
 * (records.c), and the ledger in a ConfigMap of Kubernetes (configmap.c). It opens no file itself.
 *
 * Log records <-> bytes. A file begins with 8 bytes, magic and format version; then per record u32
 * length of the body | u8 type | body | u32 CRC-32C over length, type and body. A partial tail (an
 * incomplete last record, or a last record with a bad CRC) is cut. The file is unusable if a good
 * record follows a bad one, or if a record has a good CRC and invalid content.
 *
 * io/os/wal.c reads whole files and hands them here at start; the simulator does the same.
 */
#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/record.h"

/* ---- records.c */

enum { WIRE_RECORDS_HEADER_LEN = 8, WIRE_RECORD_MAX = 1 << 19 };

/* The header of a new file. Returns its length. */
size_t wire_records_header(enum store_file file, uint8_t *buf, size_t cap);

/* One record as bytes, to be appended; returns length, at most WIRE_RECORD_MAX. */
size_t wire_record_encode(const struct record *record, uint8_t *buf, size_t cap);

enum wire_records_result { WIRE_RECORDS_ONE, WIRE_RECORDS_END, WIRE_RECORDS_LOST };

struct wire_records {
	enum store_file file;
	struct bytes rest;
	/* Cut the file to this length before appending: all records before it are good. If it is 0,
	 * the header is incomplete and must be written again. */
	size_t good_len;
	struct arena arena; /* of the record last returned */
	struct err err;
};

void wire_records_init(struct wire_records *reader, enum store_file file, struct bytes content);
void wire_records_done(struct wire_records *reader);

/* The next record, valid until the next call. LOST: the file cannot be trusted, and neither can the
 * records returned so far; err says where. An empty file is END. Calls after END or LOST return the
 * same. The code EPROTONOSUPPORT means another version's file, which may be undamaged. */
enum wire_records_result wire_records_next(struct wire_records *reader, struct record *ret);

/* ---- configmap.c */

/*
 * The ledger as a ConfigMap of Kubernetes holds it (protocol.md 3.2). wire/ctl/local calls this.
 *
 *   head    one line of NAME=VALUE words. A later version may append words, or raise `format`.
 *   value   u32 peers | u32 blocks | pieces, each u32 length | Rows of peer.proto
 *
 * Any node may have written either, so both are bounded here. The core checks the rows against
 * the head's root.
 */

/* Both results are in the arena. */
char *configmap_head_encode(const struct ledger_head *head, struct arena *arena);
struct bytes configmap_value_encode(const struct rows *rows, struct arena *arena);

int configmap_head_decode(const char *text, struct ledger_head *ret, struct err *err);
/* The rows are in the arena, in the order in which they were given. */
int configmap_value_decode(struct bytes value, struct arena *arena, struct rows *ret,
			   struct err *err);

/* ---- packed.c */

/*
 * Both formats are a zlib stream (RFC 1950), which has a checksum. Results are in the arena, which
 * must have no limit.
 *
 *   policies       u32 count | objects, each u32 length | JSON
 *   saved ledger   "weft ledger 1" 0 | u64 version | root | signature | the value as above
 */
struct bytes packed_policies_encode(const struct load_request *load, struct arena *arena);
bool packed_policies_decode(struct bytes packed, struct arena *arena, struct load_request *ret);
struct bytes packed_ledger_encode(const struct feed *whole, struct arena *arena);
/* The core checks root and signature. */
bool packed_ledger_decode(struct bytes file, struct arena *arena, struct feed *ret);
