/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Connections between agents, from dial to close. conn.c holds the table and the state machine,
 * dial.c decides whom to dial, hello.c what a HELLO is worth, gossip.c what to say over a link that
 * is UP. io/os/tcp does the rest.
 *
 *   CONNECT --connected--> HANDSHAKE --secured--> HELLO --both said--> UP
 *      |                      |                     |                  |
 *      +----------------------+--- any error -------+------------------+--> (closed: freed)
 *                                                   +---- our BYE -----+--> DRAIN --> (closed:
 * freed)
 *
 * An accepted link begins in HANDSHAKE. Limits: 2 s for CONNECT, 5 s in all until UP, 2 s of DRAIN,
 * 12 s of silence.
 */
#include "base/bitmap.h"
#include "base/instant.h"
#include "core/api/out.h"
#include "core/ledger/ledger.h"
#include "core/member/anti_entropy.h"

enum link_state { LINK_CONNECT, LINK_HANDSHAKE, LINK_HELLO, LINK_UP, LINK_DRAIN, LINK_STATE_COUNT };

enum {
	LINK_CONNECT_MS = 2000,
	LINK_GREET_MS = 5000,
	LINK_DRAIN_MS = 2000,
	LINK_PING_MS = 3000,
	LINK_DEAD_MS = 12000,
	LINK_SLOW_MS = 15000,
	LINK_FLUSH_MS = 20,
	LINK_DIFFER_MS = 2000,
	LINK_DIALLED_WANTED = 3, /* one successor, two at random */
	LINK_ENOUGH = 3,         /* an agent with so many leaves scarce places to others */
	LINK_ACCEPTED_SOFT = 12,
	LINK_ACCEPTED_HARD = 16,
	LINK_DISPLACE_MS = 600000, /* between two displacements for one uid */
	LINK_DISPLACERS_MAX = 64,  /* uids that may displace a link in that time */
	LINK_SHUN_MS = 600000,
	LINK_SHUNNED_MAX = 64,        /* then the oldest is forgiven */
	LINK_COMMAND_PLACES = 256,    /* a keeper's, for short command links */
	LINK_COMMAND_IDLE_MS = 10000, /* then the dialler closes one */
	LINK_COMMAND_GRACE_MS = 500,  /* the next command may be on its way for so long */
};

/* The ledger's transfers over one link (replica/sync.c). */
struct link_feed {
	uint64_t cursor; /* the neighbour has every row up to here, or was sent it */
	bool asked;      /* it wants all frames up to our version */
	bool paused;     /* it was offered the first of several frames, and has not asked */
	bool offer;      /* it may not know our term: the next frame has the config */
	struct instant rewinds_paced;

	struct ledger_intake intake;
	struct sign_pk shows;   /* the term key that the neighbour follows; zero: none */
	struct instant ask_at;  /* we need its rows from then on; never: we do not */
	struct instant copy_at; /* no full copy is requested before */
	uint8_t n_copies, n_turns_lost;
};

/* The term of a neighbour that shows another key than ours (replica/trust.c). */
struct link_term {
	uint64_t number; /* 0: its config has not come */
	struct uid keeper;
	struct term_proof proof;
	struct instant since;
	bool vouched; /* by the keeper of our term */
};

/* Anti-entropy for the pods of other nodes (policy/endpoints_sync.c). */
struct link_sheets {
	bool compared; /* a PING has come */
	bool digest_due;
	struct instant differ_since; /* never: the digests agree */

	bool differs, wants;      /* the next two may have a bit */
	struct bucket_set differ; /* they become wanted blocks once we have its ledger */
	struct bitmap wanted;     /* blocks */
	size_t n_asked;           /* 0: no page is awaited */
	uint16_t asked[FRAME_SHEETS_MAX];
	struct instant asked_at, rests_until;

	struct sheets_request *request; /* the neighbour's, unanswered; owned */
	struct instant served_at;
};

struct link {
	uint32_t id;
	enum link_state state;
	bool dialled;
	bool greeted; /* the other side's HELLO was good: uid and the like are known */
	bool refused; /* ... or it was not */
	bool was_up;
	bool placed;         /* a PING came: the other side has a place for this link */
	enum link_want want; /* the dialler's */
	struct endpoint remote;
	struct endpoint listens; /* where the other side can be dialled, once greeted */
	bool from_listener;      /* its HELLO names that endpoint: no NAT is in between */
	struct uid meant;        /* the member that we dialled; zero: any agent at that address */
	struct uid uid;
	char name[NAME_LEN_MAX + 1];
	uint64_t incarnation, epoch; /* as its HELLO said */
	struct boot_id boot;
	struct instant since, heard, deadline, ping_at;
	uint64_t key_id;          /* of the handshake */
	struct instant retire_at; /* that key was removed: the link ends then */
	enum link_fault fault;    /* why it was closed */

	bool clock_known;      /* by its last PING */
	int32_t clock_ahead_s; /* of our wall clock */

	/* failure detection */
	bool probe;   /* dialled for a neighbour's question */
	bool lost;    /* we closed it because the peer was silent or did not read */
	bool doubted; /* its silence is being looked into */
	struct instant questions_paced;

	/* spreading */
	struct bitmap dirty;          /* member slots whose newest record the neighbour may lack */
	size_t dirty_from;            /* the next frame begins at this slot */
	struct instant flush_at;      /* when dirty things go out; never: nothing to say */
	struct instant rests_until;   /* a tick after the last flush */
	struct instant blocked_since; /* a SEND is not written out yet; never: writable */
	uint64_t has_version;         /* of the ledger, as far as we know */
	struct link_feed feed;
	struct link_term term;
	bool has_ledger;                    /* by its last PING */
	struct instant ledger_behind_since; /* never: they agree */
	struct instant commanded_at;        /* COMMAND links: last use */
	uint32_t n_unanswered;              /* commands received here */
	uint32_t ping_seq;
	struct link_repair repair;
	struct bitmap dirty_sheets; /* blocks whose newest sheet the neighbour may lack */
	size_t dirty_sheets_from;
	struct link_sheets sheets;
};

/* A peer for which another's link was closed. */
struct displacer {
	struct uid uid;
	struct instant until; /* then the entry is free */
};

struct links {
	size_t n, cap;
	struct link **items; /* owned; in order of creation */
	uint32_t next_id;
	bool called_stolen; /* a peer has said so of our identity, and no PING has come since */
	struct instant closed_at; /* when the last established connection ended */
	struct displacer displacers[LINK_DISPLACERS_MAX];
	uint64_t n_shunned; /* ever */
	struct {
		struct uid uid;
		struct instant until;
	} shunned[LINK_SHUNNED_MAX];
};

void links_init(struct links *links);
void links_done(struct links *links);

struct link *links_add(struct links *links, uint32_t id, bool dialled,
		       const struct endpoint *remote, struct instant now);
struct link *links_find(const struct links *links, uint32_t id);
void links_remove(struct links *links, struct link *link); /* frees it */

/* The UP link with this peer, or NULL. */
struct link *links_up_with(const struct links *links, const struct uid *uid);
/* Any link with it that is greeted and not draining. */
struct link *links_with(const struct links *links, const struct uid *uid);
struct link *links_to(const struct links *links,
		      const struct endpoint *remote); /* dialled, not draining */
size_t links_count(const struct links *links, enum link_state state, bool dialled);
/* Links that both sides mean to keep: no command links, and none that may still get BYE(FULL). */
size_t links_count_lasting(const struct links *links);
bool link_is_lasting(const struct link *link);
/* Records that this peer displaces a link now. False: it may not. */
bool links_add_displacer(struct links *links, const struct uid *uid, struct instant now);

void link_move(struct link *link, enum link_state next, struct instant now);
const char *link_label(const struct link *link,
		       struct out *out); /* the peer's name, or its address */

/* Say BYE (when the other side can understand it) and close. The link drains; it is freed when
 * EVENT_LINK_CLOSED comes. */
void link_bye(struct link *link, enum bye_reason reason, const char *text, struct out *out);
/* The peer sent what no honest relay sends (protocol.md 2.11): BYE, and no link with its uid for
 * ten minutes. `what` continues "NAME sent ...". */
void link_shun(struct links *links, struct link *link, const char *what, struct out *out);
bool links_shuns(const struct links *links, const struct uid *uid, struct instant now);
/* Close when what was sent is written out: the goodbye was said already. */
void link_drain(struct link *link, const char *reason, struct out *out);
/* Close without a word: nothing the other side could read is left to say. */
void link_close(struct link *link, const char *reason, struct out *out);
/* Send one message; the pointer must live in the step's arena. */
void link_send(struct link *link, const struct message *message, struct out *out);
/* Something waits to be sent: schedules the next flush. */
void link_touch(struct link *link, struct instant now);
/* True once `differ` has lasted long enough; the flood is usually on its way, so repair waits. */
bool link_differed(struct instant *since, bool differ, struct instant now, int64_t slack_ms);

/* Close what took too long; the earliest time at which something will have. */
void links_expire(struct links *links, struct out *out);
struct instant links_deadline(const struct links *links);
