/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * News from the platform (Kubernetes, through weft-kube): where other agents may be, and what it
 * calls this node. These are hints: a node's address is one more address to dial. A node that has
 * its blocks needs none of them, so a problem here is only a warning.
 */
#include "core/api/event.h"

enum {
	PLATFORM_NODES_MAX = 16384,
	PLATFORM_ASK = 64, /* so many of the nodes are asked for a cluster before one is founded */
	/* ... and so long it is waited for those that do not answer: their agents may be starting,
	 * with a cluster on their disks. */
	PLATFORM_WAIT_MS = 30000,
	/* weft-kube speaks once a second (its KUBE_TICK_MS) and waits a second for an answer
	 * (TELL_PATIENCE_MS), whatever the API server does. It may also have ended: a kubelet
	 * starts it again at once, and ten seconds later when it ends again. */
	PLATFORM_SILENCE_MS = 15000,
	/* A node is listed before its agent's image is there, and an agent that starts is told of
	 * the others within seconds. */
	PLATFORM_NEW_MS = 30000,
	PLATFORM_NAMED = 5,           /* nodes in one warning */
	PLATFORM_QUESTION_MS = 10000, /* a later finding is ignored */
};

/* The other nodes, as one list of the API server's told them. */
struct platform_list {
	uint64_t number; /* 0: none */
	bool has_self;   /* this node is in it, too */
	bool overfull;   /* it was longer than can be kept */
	size_t n, cap;
	struct platform_place {
		uint64_t key;         /* of the node's name */
		char *name;           /* owned */
		uint32_t ip;          /* 0: none yet */
		uint8_t ip6[16];      /* all zero: none */
		struct instant since; /* listed, by this list and those before it */
	} * nodes;                    /* owned */
};

struct platform {
	struct platform_list whole, arriving;
	uint64_t n_questions;
	bool told;
	struct instant told_at;         /* last */
	struct instant asking_since;    /* the first whole list */
	char own_ref[NODE_REF_MAX + 1]; /* this node's; empty: not known */
	char trouble[TEXT_LEN_MAX + 1]; /* between weft-kube and the API server */
	bool unguarded;                 /* as in the last news */

	bool has_store; /* weft-kube can reach a ledger in the API server */
	bool head_read;
	struct ledger_head head; /* of that ledger; term 0: there is none */
};

struct core;

void platform_init(struct platform *platform);
void platform_done(struct platform *platform);

void platform_told(struct core *core, const struct request *request);
uint64_t platform_question_id(struct core *core);
/* For our ledger row: tells machines of one name apart. */
const char *platform_node_ref(const struct core *core);
/* The platform lists this other node. */
bool platform_lists(const struct core *core, const char *node);
/* Since weft-kube last spoke, or since the start. */
int64_t platform_silent_ms(const struct core *core);
/* The list that we hold whole. */
uint64_t platform_list_held(const struct core *core);
/* Until then we wait for nodes that do not answer. */
struct instant platform_patience(const struct core *core);
/* How many other nodes there are, and where an agent of one may be; none: not known, or here. */
size_t platform_nodes(const struct core *core);
struct ip platform_node_ip(const struct core *core, size_t i);
struct ip platform_ip_of(const struct core *core, const char *node);
/* The cluster whose ledger the API server has; or NULL. */
const struct uuid *platform_cluster(const struct core *core);
/* The platform names another cluster than the one that this node is in: two clusters share the
 * range, and an address that is given in one may be in use in the other. */
bool platform_is_another(const struct core *core);
