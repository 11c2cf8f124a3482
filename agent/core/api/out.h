/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Collects the output of one step. The output is a list of actions for the daemon to carry out, and
 * an arena that holds the data they point to. Only the core uses this header.
 */
#include "base/arena.h"
#include "base/instant.h"
#include "core/api/action.h"
#include "core/api/metrics.h"
#include "proto/local.pb-c.h"

struct out {
	struct arena arena; /* memory that is freed when the next step begins */
	struct actions actions;
	struct instant now;
	uint64_t counters[METRIC_COUNT]; /* totals since the agent started */
	uint32_t minute;        /* wall-clock time in minutes since 1970; for display only */
	uint32_t wall_s;        /* wall-clock time in seconds since 1970 */
	int64_t wall_offset_ms; /* CLOCK_REALTIME minus CLOCK_BOOTTIME */
};

void out_init(struct out *out);
void out_done(struct out *out);
void out_begin(struct out *out, struct instant now); /* discards the last step's actions */

/* How long work that is not urgent may be delayed. It is slightly longer than the interval between
 * heartbeats (PINGs), which wake a connected agent anyway. */
enum { OUT_SLACK_MS = 4000 };

/* Returns a deadline for work that is not urgent: OUT_SLACK_MS after `due`. Usually another event
 * comes first and the work is done then, which saves a wake-up. Once the deadline has passed this
 * returns "never", because any remaining work must be waiting for an event, and a timer would only
 * cause a busy loop. */
struct instant out_lazy_deadline(const struct out *out, struct instant due);

/* Allocates zeroed memory in the step's arena. A full arena is a bug, so this never returns
 * NULL. */
void *out_alloc(struct out *out, size_t size);
char *out_text(struct out *out, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* These build the parts of a protobuf answer (proto/local.proto) in the step's arena. OUT_NEW(out,
 * host_port) returns an empty Weft__Local__HostPort, and out_list() the array for a repeated field
 * of up to n messages or strings. */
#define OUT_NEW(out, type) out_message(out, &weft__local__##type##__descriptor)
void *out_message(struct out *out, const ProtobufCMessageDescriptor *type);
void *out_list(struct out *out, size_t n);
ProtobufCBinaryData out_bytes(struct out *out, const void *data, size_t len);
/* Copies at most TEXT_LEN_MAX characters, and replaces anything but printable ASCII with '?'. */
const char *out_printable(struct out *out, const char *text);

/* Formats into the caller's buffer, and truncates what does not fit. */
void text_line(char buf[static TEXT_LEN_MAX + 1], const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));

/* Appends an action of this type, and returns it for the caller to fill in. */
struct action *out_add(struct out *out, enum action_type type);
/* Moves the last action in front of the step's first ACTION_ATTACH, if it has one. */
void out_advance_before_attach(struct out *out);
/* Moves the answers behind the step's other actions. What happens to a pod or to the agent after an
 * answer moves with it, so that the answer is still true when it is sent. */
void out_postpone_answers(struct out *out);
/* Appends an action that writes `n` records to one of the agent's state files. Returns the zeroed
 * records for the caller to fill in. */
struct record *out_store(struct out *out, enum store_file file, uint64_t tag, bool replace,
			 size_t n);

/* Logs a line. By convention it says what happened and what the agent does about it, as "fact ->
 * decision". */
void out_log(struct out *out, enum trace_level level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Like out_log(), but also keeps the line for `weftctl events`, whatever its level. The line can
 * appear on the status web page, which any local user can read, so it may mention nodes but not
 * pods or firewall rules. Use TRACE_DEBUG for a cluster-wide event, to avoid repeating it in every
 * node's log. */
void out_event(struct out *out, enum trace_level level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
