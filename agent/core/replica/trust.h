/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Which keeper's signature counts (protocol.md 2.11). A member has the term key in node.log. A
 * newcomer asks its own sources, the addresses of --peer and of the platform's nodes: any insider
 * can greet it first with a ledger of its own, but cannot answer at these addresses.
 *
 * trust.c judges a later term. The key changes only with a complete ledger of that term, so
 * a term that nobody delivers stops nothing.
 */
#include "core/member/conn.h"

enum {
	TRUST_SILENCE_MS = 5000,
	TRUST_SETTLE_MS = 3000, /* honest neighbours have spoken by then */
	TRUST_PROBE_MS = 2000,
	TRUST_LOST_MS = 600000, /* longer than a reboot */
	TRUST_TERM_MS = 5000,   /* at this pace the term numbers last for 2.6 years */
	TRUST_TERMS_BURST = 1024,
};

struct trust {
	struct sign_pk term_pk; /* zero: this node is a newcomer */
	uint64_t term;
	struct sign_pk keeper_pk;     /* of the node that began it; zero: only the store vouches */
	struct sign_pk store_pk;      /* the term key that the shared store names; or zero */
	uint64_t least_version;       /* shown last, by this process or the one before */
	bool witnessed;               /* a source has shown a key */
	struct instant alone_at;      /* from then on one source is enough */
	struct uid keeper;            /* as the view named it last */
	struct instant missing_since; /* that keeper; never: it is alive */
	struct instant agreed_at;     /* a neighbour has last shown a ledger of our term */
	struct instant probe_at;
	struct instant paid_at; /* the term numbers used so far, at TRUST_TERM_MS each */
};

struct core;

void trust_greeted(struct core *core, struct link *link, const struct hello *hello);
/* The neighbour follows this key, by its own word. */
void trust_shown(struct core *core, struct link *link, const struct sign_pk *term_pk);
/* A ledger may come over this link. */
bool trust_admits(struct core *core, const struct link *link);

/* trust.c */
void trust_start(struct core *core, const struct record_node *node);
void trust_view_changed(struct core *core);
void trust_ping(struct core *core, struct link *link, const struct ping *ping);
void trust_run(struct core *core);
struct instant trust_deadline(const struct core *core);
/* The neighbour has sent this config. False: no honest relay sends it. */
bool trust_offered(struct core *core, struct link *link, const struct ledger_config *config);
/* This node is a member, and the neighbour follows another key. */
bool trust_differs(const struct core *core, const struct link *link);
/* This member has weft-kube and a shared ledger: votes and vouchers count for nothing. */
bool trust_obeys_store(const struct core *core);
bool trust_follows_term(const struct core *core, const struct link *link);
/* The neighbour has another key, and claims our term at least. */
bool trust_is_rival(const struct core *core, const struct link *link);
/* The rival with the highest claim, or NULL. Any guest can be that one. */
const struct link *trust_rival(const struct core *core);
/* At least as many neighbours follow our term as this one's, or their number is irrelevant. */
bool trust_outnumbers(const struct core *core, const struct link *link);
bool trust_is_outvoted(const struct core *core); /* more of them follow some rival */
bool trust_keeper_is_lost(const struct core *core);
/* A link counts, too: a node that has rebooted has no record until a keeper attaches it. */
bool trust_is_alive(const struct core *core, const struct uid *uid);
