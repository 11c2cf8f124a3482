/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Which records to keep, and what to send to which neighbour (protocol.md 2.5, 2.11). A record is
 * kept while its session stands in an ATTACHED row, and is checked once with that row's key.
 * There are no queues: each link has a set of dirty marks, and the current value is sent. The
 * flood: changed here -> dirty on all links; newer received -> keep, dirty on all but the sender's;
 * equal -> clear the mark of that link; older -> set it.
 */
#include "core/member/conn.h"
#include "core/member/table.h"

enum {
	GOSSIP_TURN_BYTES = 16384,
	GOSSIP_BURST = 8, /* statements of one origin (api/ratelimit.h) */
	GOSSIP_OUTDO_MS = 5000,
};

struct gossip {
	uint64_t incarnation, version;          /* of our own record, as said last */
	bool say_again;                         /* our record has changed */
	bool outdone;                           /* another process has signed a newer one */
	struct instant outdo_at;                /* our answer waits until then */
	uint64_t view_version, view_generation; /* the members fit this view */
	struct bitmap held;                     /* slots whose origin speaks too often */
	struct instant release_at;              /* of the first of them */
	struct instant ping_at;                 /* of all links: one wake-up */
};

/* The records of one frame. */
struct gossip_batch {
	size_t n, bytes;
	uint32_t slots[DELTA_MEMBERS_MAX];
};

struct core;

/* What this folder tells the subsystems above it, or asks of them. See core/hooks.c. */
struct member_hooks {
	void (*record_changed)(struct core *top, const struct uid *uid,
			       const struct member_body *body);
	void (*record_removed)(struct core *top, const struct uid *uid);
	/* Adds what the other subsystems announce in this node's record. */
	void (*complete_record)(const struct core *top, struct member_body *body);

	/* A connection sends the ledger first, then member records, then endpoints. */
	void (*send_ledger)(struct core *top, struct link *link);
	void (*send_endpoints)(struct core *top, struct link *link);
	uint64_t (*endpoints_digest)(const struct core *top);

	/* These are the signs that two machines have one uid. */
	void (*met_own_uid)(struct core *top, const struct link *link, const struct hello *hello);
	void (*refused_twin)(struct core *top, const struct link *link);
	void (*refused_as_twin)(struct core *top, const struct link *link);
};

/* False: the batch is full now. */
bool gossip_batch_add(const struct core *core, struct gossip_batch *batch, uint32_t slot);
/* Clears the link's marks of these records. The table must not change in the rest of the step. */
struct message *gossip_batch_message(struct core *core, struct link *link,
				     const struct gossip_batch *batch);

/* Marks the record on all links but one, which may be NULL. */
void gossip_spread(struct core *core, uint32_t slot, const struct link *except);

/* NULL: this uid has no ATTACHED row. Every member has one. */
const struct peer_row *gossip_row(const struct core *core, const struct uid *uid);
void gossip_whole_body(const struct core *core, const struct member *member, struct arena *arena,
		       struct member_body *ret);
/* Without its faults. */
void gossip_body(const struct core *core, const struct member *member, struct member_body *ret);
uint64_t gossip_epoch(const struct core *core, const struct member *member);
void gossip_own_body(const struct core *core, struct member_body *ret);

void gossip_self_changed(struct core *core); /* what our own record says: said at the step's end */
void gossip_say(struct core *core, bool has_block); /* our own record, if it changed */
void gossip_link_up(struct core *core, struct link *link);
/* bulk: new members are not flooded; repair announces them. */
void gossip_delta(struct core *core, struct link *link, const struct delta *delta, bool bulk);
void gossip_ping(struct core *core, struct link *link, const struct ping *ping);
void gossip_view_changed(struct core *core); /* removes the records of ended sessions */
void gossip_flush(struct core *core);        /* what is due on writable links */
struct instant gossip_deadline(const struct core *core);
bool feeds_pending(const struct core *core, const struct link *link);
