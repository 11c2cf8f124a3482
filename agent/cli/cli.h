/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weftctl, the command for people.
 *
 * A run has three steps. main.c reads the command line into a `struct call` and finds the verb. The
 * verb sends a request to the agent of this node through client.c, in the protocol of
 * proto/local.proto. Then it prints the answer as text (print.c) or as JSON (json.c).
 *
 * The agent finds and words all faults. weftctl only arranges them, and decides by the codes of
 * weft/codes.h. Texts may come from other nodes, so they are printed through print.h, which removes
 * control characters.
 *
 * Verbs with one subject share a file. A new verb needs a `struct verb` there, its declaration
 * below, and a row in the table of main.c. Help, the manual and completion are made from that.
 */
#include <cJSON.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/xalloc.h"
#include "doctor/doctor.h"
#include "proto/local.pb-c.h"
#include "weft/codes.h"
#include "weft/limits.h"

enum exit_status {
	EXIT_OK = 0,
	EXIT_FAILED = 1,
	EXIT_USAGE = 2,
	EXIT_NOT_READY = 3,
	EXIT_REFUSED = 3,
};

enum verb_option {
	VERB_ID = 1 << 0,
	VERB_IFNAME = 1 << 1,
	VERB_YES = 1 << 2,
	VERB_STOLEN = 1 << 3,
	VERB_WITHOUT = 1 << 4,
	VERB_IP = 1 << 5,
	VERB_NAMESPACE = 1 << 6,
	VERB_LABEL = 1 << 7,
	VERB_PORT = 1 << 8,
	VERB_SEND = 1 << 9,
	VERB_ALL = 1 << 10,
	VERB_WAIT = 1 << 11,
	VERB_SINCE = 1 << 12,
	VERB_PODS = 1 << 13,
	VERB_BUNDLE = 1 << 14,
	VERB_VERBOSE = 1 << 15,
	VERB_FORCE = 1 << 16,
	VERB_WATCH = 1 << 17,
	VERB_HOST_ROOT = 1 << 18,
	VERB_POD_NAMES = 1 << 20,
};

/* The values of an option that may be given several times. */
struct values {
	size_t n;
	const char *items[128];
};

/* The command line, read. Borrowed from argv and the environment. */
struct call {
	const char *socket;
	const char *arg;       /* NULL: the verb takes none */
	char *const *args;     /* all of them, if it takes several; then NULL */
	const char *ns;        /* NULL: not given */
	const char *ip;        /* NULL: not given */
	const char *id;        /* NULL: not given */
	const char *ifname;    /* NULL: not given */
	const char *bundle;    /* NULL: not given */
	const char *host_root; /* NULL: not given */
	unsigned given;        /* enum verb_option, or-ed */
	unsigned wait_s, since_s;
	bool help, version, json, yes, stolen, send, all, pods, verbose, pod_names, force, watch;
	int reach_ms; /* how long to wait for an agent that restarts */
	struct values without, labels, ports;
};

struct verb {
	const char *name;
	const char *arg;     /* a word for each argument, [so] if optional; NULL: none */
	const char *summary; /* one line for the list of verbs; NULL: it is not listed */
	const char *help;    /* some lines that end with a newline */
	unsigned options;    /* enum verb_option, or-ed; all verbs have -o and --socket */
	/* Prints the result, or one error on stderr. */
	enum exit_status (*run)(const struct call *call);
};

extern const struct verb verb_status;
extern const struct verb verb_events, verb_ping, verb_test;
extern const struct verb verb_peers;
extern const struct verb verb_ipam;
extern const struct verb verb_range, verb_reload;
extern const struct verb verb_who;
extern const struct verb verb_trace;
extern const struct verb verb_doctor;
extern const struct verb verb_pods;
extern const struct verb verb_attach;
extern const struct verb verb_detach;
extern const struct verb verb_leave;
extern const struct verb verb_forget;
extern const struct verb verb_leader, verb_leader_move, verb_leader_take;
extern const struct verb verb_policy, verb_policy_list, verb_policy_load, verb_policy_explain;
extern const struct verb verb_secret, verb_rotate_key, verb_weave;
extern const struct verb verb_cluster_adopt;
extern const struct verb verb_migrate, verb_migrate_switch, verb_migrate_back, verb_migrate_clean;

/* ---- client.c */

/* Sends weftctl's requests to the agent. When no answer comes, this module prints why, and what to
 * do next. */

enum {
	CLIENT_SLOW_MS = 1000,     /* without an answer, before we say why we wait */
	CLIENT_SHOW_MS = 5000,     /* for a question */
	CLIENT_TRACE_MS = 20000,   /* for a trace, which is slow by nature */
	CLIENT_CHANGE_MS = 30000,  /* for a change, as for a CNI call */
	CLIENT_QUERY_MS = 100000,  /* for one of 10,000 nodes, behind another */
	CLIENT_ROTATE_MS = 300000, /* the agent gives up sooner, also with 10,000 peers */
};

/* The long lists that a status has only on request. */
enum { WITH_PEERS = 1 << 0, WITH_BLOCKS = 1 << 1, WITH_PODS = 1 << 2 };

/* A request that lives as long as the block around it: REQUEST(LEAVE, .leave = &leave). */
#define REQUEST(what, member)                                                                 \
	(&(Weft__Local__Request){ PROTOBUF_C_MESSAGE_INIT(&weft__local__request__descriptor), \
				  .version = WEFT_LOCAL_VERSION,                              \
				  .what_case = WEFT__LOCAL__REQUEST__WHAT_##what, member })

/* These return the agent's answer, for client_answer_freep. It has the part that was asked for.
 * They return NULL if there was no answer or the agent refused, and have then printed why. */
Weft__Local__Answer *client_ask(const struct call *call, const Weft__Local__Request *request,
				int total_ms);
Weft__Local__Answer *client_ask_status(const struct call *call, unsigned lists);
/* An ADD with the two descriptors of a namespace, or a DEL with NULL. */
Weft__Local__Answer *client_ask_cni(const struct call *call, Weft__Local__Cni *cni, const int *fds);
/* For a change whose answer has no content. Returns true if it was made. */
bool client_change(const struct call *call, const Weft__Local__Request *request);

/* Like client_ask_status(), but it prints nothing. *ret says how the attempt ended. */
Weft__Local__Answer *client_try_status(const struct call *call, unsigned lists, int total_ms,
				       struct doctor_agent *ret);

/* For a verb that only shows: asks the agent and prints the answer as text or JSON. */
enum exit_status client_show_status(const struct call *call, unsigned lists,
				    void (*print_text)(const Weft__Local__Status *status),
				    void (*print_json)(const Weft__Local__Status *status));

/* Asks the operator, after the verb has said what will happen. Without a terminal: no. */
bool client_agrees(const char *question);

void client_answer_freep(Weft__Local__Answer **answer);

/* What the verbs that ask all nodes share: status --all, events, ping and test. */

enum { QUERY_NAMES_SIZE = 1024, QUERY_RTT_SIZE = 24 };

/* The first of many names, n2 before n10. Begins as { 0 }. */
struct query_names {
	size_t n;
	const char *first[3]; /* borrowed */
};

/* As client_ask(); a non-NULL answer has its query, with whole columns and this node first.
 * `node` is the other end of a PATH, or NULL. */
Weft__Local__Answer *query_ask(const struct call *call, Weft__Local__QueryAsk__Topic topic,
			       bool here, const char *node);

bool query_is_down(const Weft__Local__QueryNode *node);
/* It has answered, and is not ready or names a fault of its own. */
bool query_is_broken(const Weft__Local__QueryNode *node);
/* The nodes that have not answered, and are not known to be down. */
struct query_names query_silent(const Weft__Local__Query *query);
/* "0.21 ms", "38 ms". Returns text. */
const char *query_rtt(char text[static QUERY_RTT_SIZE], uint32_t rtt_us);

void query_names_add(struct query_names *names, const char *name);
/* "n1, n2 and n3", "n1, n2, n3 and 40 more". Returns text. */
const char *query_names_text(char text[static QUERY_NAMES_SIZE], const struct query_names *names);

/* ---- policy.c */

struct port {
	uint8_t protocol;          /* IANA's number; 0: a name came without one */
	const char *protocol_name; /* as Kubernetes writes it */
	uint16_t number;           /* 0: a name, or ICMP */
	char name[16];
};

/* 80, udp/53 or 53/udp, icmp, http, udp/dns. */
bool policy_parse_port(const char *text, struct port *ret);

/* ---- weave.c */

/* The commands of Weave Net that its users will try, and what replaces them. None of them runs
 * anything: the effects differ too much for a script to rely on. */

/* True: the words begin with such a command, and the advice is printed. They end with NULL. */
bool weave_advise(char *const *words);
