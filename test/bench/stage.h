/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A large cluster for played.c, shaken.c and slices.c.
 *
 * Numbers below STAGE_CORES are real cores, and 0 is the leader. All
 * others are played: they attach at the leader and sign records and slices, answer when they are
 * dialled, and agree with every PING. Messages take no time, and stores never fail.
 */
#include "core/private.h"
#include "wire/peer/peer.h"

enum { STAGE_CORES = 5, STAGE_PORT = 6785, STAGE_OUTSIDE = MEMBERS_MAX };

/* Times are of the CPU, and without signatures unless they say so. */
struct cost {
	double all_ms, signatures_ms;
	double feeds_ms; /* steps that received rows */
	double news_ms;  /* steps that verified a signature */
	double bytes_out, feed_bytes_in, forwards;
	double slice_bytes_in, entries_in, kinds_in; /* all three messages; what they carry */
};

struct stage {
	struct instant now;
	struct core *cores[STAGE_CORES]; /* owned; NULL: not started */
	struct cost costs[STAGE_CORES];
	struct stage_host {
		uint32_t starts;
		bool cut_off;
		struct stage_file {
			size_t len, cap;
			uint8_t *data; /* owned */
		} files[STORE_FILE_COUNT];
	} hosts[STAGE_CORES];
	struct identity leader;
	struct keyring keyring;
	size_t n_ropes, cap_ropes, n_due, cap_due;
	struct rope *ropes; /* owned; links */
	struct due *due;    /* owned; events on their way */
	struct arena arena; /* of their messages */
	uint64_t serial;    /* of links and records */
	/* A played member's slice has so many pods, of so many kinds in all. Its first pod is
	 * another with each `round`. */
	uint32_t pods_each, n_identities, round;
	/* Gets what the leader sends to STAGE_OUTSIDE. */
	void (*outside)(void *arg, const struct message *message);
	void *arg;
};

double stage_cpu_ms(void);
void stage_init(struct stage *stage);
void stage_done(struct stage *stage);
void stage_start(struct stage *stage, uint32_t number);
void stage_pass(struct stage *stage, int64_t ms);
/* Aborts unless the running cores soon are ready, and have one ledger and all its records. */
void stage_agree(struct stage *stage);
void stage_kill(struct stage *stage, uint32_t number); /* its files stay */
void stage_cut_off(struct stage *stage, uint32_t number, bool cut_off);
void stage_link(struct stage *stage, uint32_t number, uint32_t to); /* two real cores */
void stage_promote(struct stage *stage, const char *name);
void stage_move_leader(struct stage *stage, const char *successor);
struct endpoint stage_endpoint(uint32_t number);

/* A link to the leader, with its handshake done. */
uint32_t stage_connect(struct stage *stage, uint32_t number, struct endpoint from);
void stage_send(struct stage *stage, uint32_t link, const struct message *message);
void stage_close(struct stage *stage, uint32_t link);

enum {
	PLAY_ATTACH = 1,
	PLAY_ACQUIRE = 2,
	PLAY_SAY = 4,
	PLAY_MOVED = 8,
	PLAY_PODS = 16,
	PLAY_JOIN = 7
};

/* A played member dials the leader, does these things and hangs up. */
void stage_play(struct stage *stage, uint32_t number, unsigned what);
void stage_join(struct stage *stage, uint32_t first, uint32_t end);
/* What a played member says in a query. The body lasts until the next message. */
struct query_answer stage_answer(struct stage *stage, uint32_t number,
				 const struct query_question *question);

/* stage_slices.c and stage_queries.c, for stage.c */
struct query_answer stage_make_answer(struct stage *stage, uint32_t number, const struct uid *uid,
				      struct sign_key key, const struct query_question *question);
void stage_send_slices(struct stage *stage, uint32_t link, uint32_t number, const struct uid *uid,
		       struct sign_key key);
void stage_count_slices(struct cost *cost, const struct message *message, size_t bytes);
