/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs one core, and plays everything around it: the disk, the kernel and the peers.
 *
 * Nodes have numbers. The core is number SELF, and listens at endpoint_of(SELF). The test sends it
 * what its peers would, among that a ledger which the test writes with ledgers.h. Files are stored
 * and pods are attached at once, unless a field below says otherwise. The harness records the
 * core's actions until harness_clear().
 */
#pragma once

#include "base/xalloc.h"
#include "core/core.h"
#include "inspect.h"
#include "lib/ledgers.h"
#include "lib/record_copy.h"
#include "lib/want_lists.h"
#include "wire/disk/disk.h"
#include "wire/peer/peer.h"

enum { SELF = 5, SENT_MEMBERS_MAX = 16, ALL_STORES = (1 << STORE_FILE_COUNT) - 1 };

struct sent_message {
	uint32_t conn;
	struct message message; /* of a DELTA: see below; the rows of a FEED are gone */
	size_t n_members;
	struct member_update members[SENT_MEMBERS_MAX];
};

struct dial_attempt {
	uint32_t conn;
	struct endpoint to;
};

struct harness {
	struct core *core;
	struct instant now;
	int64_t wall_offset_ms;
	struct config settings;
	struct ledger ledger;    /* what the peers show */
	uint32_t accepted;       /* the last link that a peer dialled */
	unsigned refused_stores; /* a bit for each store_file whose disk is full */
	unsigned lost_stores;    /* likewise for each that cannot be read at the start */
	bool refuse_wires, refuse_unwires;
	bool slow_kernel; /* the test answers wires and unwires itself */
	bool no_address;  /* yet, at the next start */
	size_t n_routes;  /* that the kernel has at the next start */
	const struct found_route *routes;
	uint32_t slow; /* the link whose peer reads nothing; all others read at once */
	const struct call_answer *(*serve)(const struct store_call *call); /* NULL: no answer */
	void (*on_send)(uint32_t conn, const struct message *message); /* each, while it is whole */

	size_t n_sent, n_dials, n_stores, n_forwards, n_wires, n_unwires, n_answers;
	size_t n_new_identities;
	size_t n_records[STORE_FILE_COUNT]; /* in each file now */
	struct sent_message *sent;          /* owned; the first 256 */
	struct dial_attempt dials[64];
	enum store_file stores[64];       /* which file, in order */
	struct forward forward;           /* the last one */
	const struct want_access *access; /* likewise */
	struct want_peers listed;         /* its peers */
	struct forward pods;              /* only the wanted pods: their array is owned */
	struct answer answer; /* the last one; what it points to lives until the next step */
	Weft__Local__KubeAnswer *k8s; /* the last that there was; owned */
	struct attach_pod wire;       /* the last one */
	uint64_t question;            /* the first in the last answer; 0: none */
	uint32_t hung_up[64];
	size_t n_hung_up, n_saved;
	struct record saved[256]; /* of all logs but leader.log, for harness_restart() */
	struct arena saved_arena; /* what they point to */
	struct filter filter;     /* the last one */
	bool wired_unfiltered;    /* a WIRE came before the FILTER of its step */
	bool died;                /* the core has asked its process to exit */
	char log[8192];           /* its log lines, each with a newline */
	unsigned n_errors;        /* of them, since the beginning */
};

/* ---- the core's actions */

void harness_clear(struct harness *h);
struct member_update decode_member(struct member_update update);
void empty_policy_log(struct harness *h);
void record_action(struct harness *h, const struct action *action);

/* The event that answers an action at once; EVENT_TYPE_COUNT: none does. */
struct event answer_to(const struct harness *h, const struct action *action);

/* Actions are copied out first: what answers them is itself a step. */
void harness_step(struct harness *h, struct event event);

/* ---- start, restart and time */

void harness_init(struct harness *h);

/* Will create a cluster of its own, as its only leader. */
void harness_init_alone(struct harness *h);
void harness_done(struct harness *h);

/* Before its start: it was in this cluster before, so it accepts the ledger from any peer. */
void harness_was_member(struct harness *h);
void harness_start(struct harness *h);

/* As after kill -9: a new core reads what this one stored, and starts. */
void harness_restart(struct harness *h);

/* Nothing but time passes, and each deadline in it is kept. */
void harness_wait(struct harness *h, int64_t ms);

/* ---- peers */

void harness_receive(struct harness *h, uint32_t conn, const struct message *message);
struct hello harness_hello(const struct harness *h, unsigned number);
void harness_handshake(struct harness *h, uint32_t conn, struct hello hello);

/* A peer dials; returns the link. */
uint32_t harness_accept(struct harness *h, struct hello hello);

/* A peer answers the link that the core dialled. */
void harness_connect(struct harness *h, uint32_t conn, struct hello hello);
void harness_close(struct harness *h, uint32_t conn);
struct member_update member_update_of(unsigned number, uint64_t incarnation, uint64_t version);

/* As its origin would. Without an epoch the body gets that of the row which the core shows. */
void harness_sign(const struct harness *h, struct member_update *update, struct arena *arena);
void harness_receive_member(struct harness *h, uint32_t conn, struct member_update update);

/* All that the ledger has, or what is newer than `after`. */
void harness_receive_ledger(struct harness *h, uint32_t conn, uint64_t after);

/* A PING which says that the peer has our ledger and our records. */
void harness_receive_ping(struct harness *h, uint32_t conn);

/* These numbers get a row if they have none, and the core is shown the ledger. */
void harness_attach(struct harness *h, uint32_t conn, unsigned first, unsigned last);

/* A peer dials a core that is the leader, and attaches there; returns the link. */
uint32_t harness_join(struct harness *h, unsigned number);

/* The last message of this type over this link; NULL: none since harness_clear(). */
const struct sent_message *harness_last_sent(const struct harness *h, uint32_t conn,
					     enum message_type type);

/* How many of this type, over whichever link. */
size_t harness_count_sent(const struct harness *h, enum message_type type);

/* The BYE that the core must have sent over this link. */
const struct bye *harness_bye(const struct harness *h, uint32_t conn);

/* The core has caught this node at a forgery, and refuses its connections. */
bool harness_bans(const struct harness *h, unsigned number);

/* ---- the log and the status. A `value` is a name, an address or a number, never a phrase. */

bool harness_logged(const struct harness *h, const char *value);

/* The lines that contain the value, for a screen. Valid until the next call. */
const char *harness_log_about(const struct harness *h, const char *value);

/* The status has a fault or a warning with this code. */
bool harness_has_fault(struct harness *h, enum fault_code code);

/* The texts of the warnings with this code, one on each line. Valid until the next call. */
const char *harness_warnings(struct harness *h, enum fault_code code);

/* For a code that several warnings share: the screen shows which of them it is. */
#define CHECK_WARNING(h, code) \
	(CHECK(harness_has_fault(h, code)), CHECK_SCREEN(harness_warnings(h, code)))

/* ---- requests */

/* `id` is the container's, or "" for a request that is about no pod. A runtime that asks once more
 * does so with the same number. */
struct answer harness_request_numbered(struct harness *h, enum request_type type, const char *id,
				       uint64_t number);
struct answer harness_request(struct harness *h, enum request_type type, const char *id);

/* The message in the last answer, or an empty one if that had none. Valid until the next step. */
const Weft__Local__Answer *harness_message(const struct harness *h);

/* Asks for the status with its peers, blocks and pods. Valid until the next step. */
const Weft__Local__Status *harness_status(struct harness *h);

/* `weftctl set`. The result is valid if the core is a leader that stores at once. */
enum answer_code harness_set(struct harness *h, enum setting_id id, uint32_t value);

/* `weftctl agree`, for one entry. */
void harness_agree(struct harness *h, const struct access_entry *entry, bool withdraws);
