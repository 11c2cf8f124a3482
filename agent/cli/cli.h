/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weftctl, the command for people.
 *
 * A run has three steps. main.c reads the command line into a `struct call` and finds the verb. The
 * verb sends a request to the agent of this node through client.c, in the protocol of
 * proto/local.proto. Then it prints the answer as text (print.c) or as JSON (json.c).
 *
 * The agent finds and describes all faults. weftctl only arranges them, and decides by the codes of
 * weft/codes.h. Texts may come from other nodes, so they are printed through print.h, which removes
 * control characters.
 *
 * A verb that cannot go on calls die(), as do most requests that fail.
 *
 * Verbs with one subject share a file. A new verb needs a `struct verb` there, its declaration
 * below, and a row in the table of main.c. Help, the manual and completion are made from that.
 */
#include <cJSON.h>
#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/xalloc.h"
#include "core/api/message.h"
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
	EXIT_NO_AGENT_THERE = 4,
};

#define TTL_USUAL_S 3600u
#define TTL_FOREVER UINT_MAX

/* The values of an option that may be given several times. */
struct values {
	size_t n;
	const char *items[128];
};

struct answers {
	size_t n, cap;
	Weft__Local__Answer **items;
};

/* The parsed command line. Its strings point into argv and the environment. */
struct call {
	/* main() frees these two when the verb has returned, so a verb may borrow from them. */
	struct arena *arena;
	struct answers *answers;

	const char *socket;
	const struct verb *verb;
	const char *arg;                          /* the first argument, or NULL */
	char *const *args;                        /* all arguments, ending with NULL */
	const char *ns;                           /* NULL: not given */
	const char *ip;                           /* NULL: not given */
	const char *id;                           /* NULL: not given */
	const char *ifname;                       /* NULL: not given */
	const char *uses, *token, *verdict;       /* NULL: not given */
	const char *bundle;                       /* NULL: not given */
	const char *host_root;                    /* NULL: not given */
	const char *node, *endpoint, *public_key; /* NULL: not given */
	uint64_t given;                           /* one bit for each row of main.c's options */
	unsigned wait_s, since_s;                 /* since_s is UINT_MAX without --since */
	unsigned ttl_s;                           /* or TTL_FOREVER */
	bool help, version, json, yes, manager, all, pods, verbose, pod_names, force, watch;
	bool fix, prune, file, qr;
	struct outcome_text {
		bool json_is_due; /* the user has asked for JSON, and none is printed yet */
		const char *code; /* of the last failure */
		char text[4096];
	} * outcome;
	int reach_ms; /* how long to wait for an agent that restarts */
	struct values labels, ports, networks;
};

struct verb {
	const char *name;
	const char *arg;        /* argument names, optional ones in [brackets]; or NULL */
	const char *summary;    /* one line for the list of verbs; NULL: it is not listed */
	const char *help;       /* some lines that end with a newline */
	const char *options[8]; /* names from the table in main.c, without those of all verbs */
	/* Prints the result. On an error it may exit instead of returning. */
	enum exit_status (*run)(const struct call *call);
};

extern const struct verb verb_init, verb_join, verb_recover;
extern const struct verb verb_token, verb_token_list, verb_token_revoke;
extern const struct verb verb_status;
extern const struct verb verb_events, verb_test;
extern const struct verb verb_peers, verb_config, verb_version;
extern const struct verb verb_ipam;
extern const struct verb verb_range, verb_set, verb_ledger_save, verb_ledger_restore, verb_reload;
extern const struct verb verb_who;
extern const struct verb verb_trace;
extern const struct verb verb_doctor;
extern const struct verb verb_pods;
extern const struct verb verb_attach;
extern const struct verb verb_detach;
extern const struct verb verb_leave;
extern const struct verb verb_forget, verb_promote, verb_demote;
extern const struct verb verb_leader, verb_leader_move;
extern const struct verb verb_policy, verb_policy_list, verb_policy_explain, verb_names;
extern const struct verb verb_policy_apply, verb_policy_delete, verb_policy_show;
extern const struct verb verb_flows, verb_policy_learn, verb_policy_try;
extern const struct verb verb_client_add, verb_client_list, verb_client_remove;
extern const struct verb verb_route_add, verb_route_list, verb_route_remove;
extern const struct verb verb_multicast_on, verb_multicast_off, verb_multicast_list;
extern const struct verb verb_secret, verb_rotate_key;
extern const struct verb verb_migrate, verb_migrate_switch, verb_migrate_back, verb_migrate_clean;

/* Prints "weftctl: " and the message on stderr; further lines of it are advice. `code` is for
 * -o json: the name of a fault, or one of those in docs/operate/troubleshooting.md. */
void failure_report(const struct call *call, const char *code, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void failure_print_json(const struct call *call);
/* Ends the process at once, after a failure that has been reported. */
_Noreturn void cli_exit(const struct call *call, enum exit_status status);
#define die(call, status, ...)                                                           \
	(failure_report(call, (status) == EXIT_USAGE ? "usage" : "failed", __VA_ARGS__), \
	 cli_exit(call, status))

/* Reads the file that the argument names, or the standard input for "-", into the arena. */
struct bytes cli_read_file(const struct call *call, size_t max);

/* ---- client.c */

enum {
	CLIENT_SLOW_MS = 1000,     /* after this time, tell the user that we still wait */
	CLIENT_AGAIN_MS = 50,      /* the pause while the agent gathers other nodes' pods */
	CLIENT_SHOW_MS = 5000,     /* timeout for reading the status */
	CLIENT_TRACE_MS = 20000,   /* a trace waits for a real packet */
	CLIENT_CHANGE_MS = 30000,  /* a change gets as long as a CNI call */
	CLIENT_QUERY_MS = 100000,  /* enough for two queries of 10,000 nodes in a row */
	CLIENT_ROTATE_MS = 300000, /* the agent gives up sooner, also with 10,000 peers */
};

/* The long lists that a status has only on request. */
enum {
	WITH_PEERS = 1 << 0,
	WITH_BLOCKS = 1 << 1,
	WITH_PODS = 1 << 2,
	WITH_CONTAINERS = 1 << 3,
	WITH_OBJECTS = 1 << 4,
};

/* A request that lives as long as the block around it: REQUEST(LEAVE, .leave = &leave). */
#define REQUEST(what, member)                                                                 \
	(&(Weft__Local__Request){ PROTOBUF_C_MESSAGE_INIT(&weft__local__request__descriptor), \
				  .version = WEFT_LOCAL_VERSION,                              \
				  .what_case = WEFT__LOCAL__REQUEST__WHAT_##what, member })

/* These return the agent's answer, which has the requested part and belongs to call->answers.
 * If the agent refuses or does not answer, they print why and exit with EXIT_FAILED. */
Weft__Local__Answer *client_ask(const struct call *call, const Weft__Local__Request *request,
				int total_ms);
/* Peers and pods are in the order in which tables show them. */
Weft__Local__Status *client_ask_status(const struct call *call, unsigned lists);

/* The same for a caller that goes on after a failure: these print why and return NULL. */
Weft__Local__Answer *client_try(const struct call *call, const Weft__Local__Request *request,
				int total_ms);
/* Sends ADD with the two descriptors of a namespace, or DEL if `fds` is NULL. */
Weft__Local__Answer *client_ask_cni(const struct call *call, Weft__Local__Cni *cni, const int *fds);

/* Asks for the status without printing anything. The result says how the attempt ended. */
struct doctor_agent client_poll_status(const struct call *call, unsigned lists, int total_ms);
/* Frees all answers so far. A loop must call this: one answer can have many megabytes. */
void client_free_answers(const struct call *call);

/* Calls `show` with each new status, as long as somebody reads the output. While the agent is away,
 * it says so once and waits. The answers and the arena last for one call. */
typedef void client_watcher(const struct call *call, const Weft__Local__Status *status,
			    bool was_away, void *state);
enum exit_status client_watch(struct call call, client_watcher *show, void *state);

/* Asks for confirmation, and exits unless the operator types "y". Without a terminal it exits. */
void client_confirm(const struct call *call, const char *question);
/* The same, but it returns the answer. */
bool client_agrees(const struct call *call, const char *question);
/* Returns a shell's word for `kubectl -n`. Only Weft's own pods know the namespace itself. */
const char *client_namespace(void);

/* The rest serves the verbs that query other nodes: status --all, events and test. */

enum { TEXT_NAMES_MAX = 1024, TEXT_RTT_MAX = 24 }; /* for TEXT_BUF() */

/* Counts names and keeps the first three in natural order (n2 before n10). Starts as { 0 }. */
struct client_query_names {
	size_t n;
	const char *first[3]; /* borrowed */
};

/* Runs a query, or exits as client_ask() does. This node is the first in the result. With `here`,
 * no other node is asked. The agent probes its path to the node `measure` anew, unless that
 * is NULL. */
Weft__Local__Query *client_query_ask(const struct call *call, Weft__Local__QueryAsk__Topic topic,
				     bool here, const char *measure);
/* The same, but it returns NULL after a failure. */
Weft__Local__Query *client_query_try(const struct call *call, Weft__Local__QueryAsk__Topic topic,
				     bool here, const char *measure);

bool client_query_is_down(const Weft__Local__QueryNode *node);
/* True if the node has answered, but is not ready or reports a fault of its own. */
bool client_query_is_broken(const Weft__Local__QueryNode *node);
/* Formats a round-trip time as "0.21 ms" or "38 ms". */
const char *client_query_rtt(char text[static TEXT_RTT_MAX], uint32_t rtt_us);

void client_query_names_add(struct client_query_names *names, const char *name);
/* Formats names as "n1, n2 and n3" or "n1, n2, n3 and 40 more". */
const char *client_query_names_text(char text[static TEXT_NAMES_MAX],
				    const struct client_query_names *names);

/* ---- status.c */

/* Waits as `status --wait` does. Then prints the verdict, or adds it to `json` if that is not NULL.
 * The result says only whether this node is ready: a dead node elsewhere must not fail a join. */
enum exit_status status_print_verdict(const struct call *call, cJSON *json);
const Weft__Local__Status *status_wait_well(const struct call *call, int64_t seconds);
/* PAIR_STATES counts all pairs. */
uint64_t status_count_pairs(const Weft__Local__Encryption *encryption, enum pair_state state);

/* ---- set.c */

struct setting;

const char *set_format_value(struct arena *arena, const struct setting *setting, uint32_t value);

/* ---- ledger.c */

/* These exit if they fail. The file is that of `ledger save`, and belongs to call->answers. */
struct bytes ledger_fetch_file(const struct call *call);
struct feed ledger_decode(const struct call *call, struct bytes file, const char *name);
struct rows ledger_fetch(const struct call *call);
/* Returns once this node's ledger shows the change. */
void ledger_send(const struct call *call, const struct command *command);

/* ---- access.c. These exit if they fail. */

/* Reads --network and --namespace. */
void access_read_scopes(const struct call *call, struct access_entry *entry);
void access_note_empty_networks(const struct call *call, const struct access_entry *entry);
struct uid access_find_node(const struct call *call, const struct rows *rows, const char *name);
void access_add(const struct call *call, const struct access_entry *entry);
void access_remove(const struct call *call, const struct access_entry *entry);
/* Formats a route's prefix for a client's file. */
const char *access_allowed_ips(struct arena *arena, struct ip_prefix route);
void access_print_status(struct arena *arena, const Weft__Local__Status *status);

/* ---- policy_edit.c */

struct policies;

/* Adds the objects of the file that the argument names, or exits. */
void policy_edit_load_file(const struct call *call, struct policies *to);

/* ---- policy.c */

/* Ends the output with whether this node enforces its policies. With `json`, it adds the key
 * "enforcement" and prints the object. Without, it prints a note only if something is wrong. */
void policy_end_output(const struct call *call, cJSON *json);

struct port {
	uint8_t protocol;          /* IANA number; 0 for a port name without a protocol */
	const char *protocol_name; /* as Kubernetes writes it */
	uint16_t number;           /* 0 for a named port and for ICMP */
	char name[16];
};

/* Accepts the forms 80, udp/53, 53/udp, icmp, http and udp/dns. */
bool policy_parse_port(const char *text, struct port *ret);
