/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weftctl, Weft's command-line tool. The code calls its subcommands verbs.
 *
 * A run has three steps. main.c parses the command line into a `struct call` and looks up the verb.
 * The verb sends a request to the local agent through client.c, using the protocol in
 * proto/local.proto. It then prints the answer as text (print.c) or as JSON (json.c).
 *
 * The agent detects and describes all faults. weftctl only formats them, and bases its decisions on
 * the codes in weft/codes.h. Text may come from other nodes, so it is printed through print.h,
 * which removes control characters.
 *
 * A verb that cannot continue calls die(). Most request functions also exit on failure.
 *
 * Related verbs share a file. A new verb needs a `struct verb` there, and a row in VERB_LIST below.
 * Help, the manual and shell completion are generated from that list.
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
	/* Memory for the verb, and the agent's answers so far. main() frees both after the verb
	 * returns, so the verb can keep pointers into them. */
	struct arena *arena;
	struct answers *answers;

	const char *socket;
	const struct verb *verb;
	const char *arg;   /* the first argument, or NULL */
	char *const *args; /* all arguments, ending with NULL */
	/* The values of text options. Each is NULL if its option was not given on the command
	 * line. */
	const char *ns;
	const char *ip;
	const char *id;
	const char *ifname;
	const char *uses, *verdict;
	const char *bundle;
	const char *host_root;
	const char *node, *endpoint, *dns, *public_key;
	uint64_t given;           /* bit i is set if options[i] in main.c was given */
	unsigned wait_s, since_s; /* --wait and --since; since_s is UINT_MAX if not given */
	unsigned ttl_s;           /* a join token's lifetime, or TTL_FOREVER */
	bool help, version, json, yes, manager, all, pods, verbose, pod_names, force, watch;
	bool fix, prune, file, qr, exit, lost, withdraw;
	struct outcome_text {
		bool json_is_due; /* the user has asked for JSON, and none is printed yet */
		const char *code; /* the last failure's error code for -o json, such as "usage" */
		char text[4096];
	} * outcome;
	struct values labels, ports, networks;
};

struct verb {
	const char *name;
	const char *arg; /* the argument names, with optional ones in [brackets]; NULL if none */
	const char *summary; /* one line for `weftctl help`, or NULL to hide the verb there */
	const char *help; /* the --help text, which covers every option and ends with a newline */
	/* The names of the options that the verb accepts, apart from those common to all verbs. */
	const char *options[8];
	/* Runs the verb and prints its result. On an error it may exit instead of returning. */
	enum exit_status (*run)(const struct call *call);
};

/* All verbs, in the order of `weftctl help`. A heading begins a group. A verb that `destroys`
 * something is never suggested as the correction of a typo. */
/* clang-format off */
#define VERB_LIST(X) \
	X(status, "Inspect the cluster") \
	X(peers) \
	X(names) \
	X(pods) \
	X(events) \
	X(page) \
	X(doctor, "Troubleshoot") \
	X(test) \
	X(trace) \
	X(who) \
	X(init, "Add and remove nodes") \
	X(token) \
	X(token_list) \
	X(token_revoke) \
	X(join) \
	X(leave, .destroys = true) \
	X(forget, .destroys = true) \
	X(promote, "Managers") \
	X(demote) \
	X(recover, .destroys = true) \
	X(attach, "Pods and network policies") \
	X(detach, .destroys = true) \
	X(policy) \
	X(policy_list) \
	X(policy_apply) \
	X(policy_delete, .destroys = true) \
	X(policy_show) \
	X(policy_explain) \
	X(flows) \
	X(policy_learn) \
	X(policy_try) \
	X(publish, "Public ports, laptops, LANs and multicast") \
	X(publish_list) \
	X(publish_remove, .destroys = true) \
	X(client_add) \
	X(client_list) \
	X(client_remove, .destroys = true) \
	X(route_add) \
	X(route_list) \
	X(route_remove, .destroys = true) \
	X(agree) \
	X(multicast_on) \
	X(multicast_off, .destroys = true) \
	X(multicast_list) \
	X(config, "Settings and keys") \
	X(set) \
	X(reload) \
	X(secret) \
	X(rotate_key) \
	X(ipam, "Addresses and the ledger") \
	X(range) \
	X(leader) \
	X(leader_move) \
	X(ledger_save) \
	X(ledger_restore, .destroys = true) \
	X(version, "About weftctl") \
	X(help)
/* clang-format on */

#define VERB_DECLARATION(name, ...) extern const struct verb verb_##name;
VERB_LIST(VERB_DECLARATION)

/* Prints "weftctl: " and the message on stderr. Any lines after the first are advice. `code`
 * appears in -o json, and is either a fault name or one of the error codes in
 * docs/operate/troubleshooting.md. */
void failure_report(const struct call *call, const char *code, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void failure_print_json(const struct call *call);
/* Exits immediately. The caller must already have reported the failure. */
_Noreturn void cli_exit(const struct call *call, enum exit_status status);
#define die(call, status, ...)                                                           \
	(failure_report(call, (status) == EXIT_USAGE ? "usage" : "failed", __VA_ARGS__), \
	 cli_exit(call, status))

/* Kubernetes puts the API server's Service address and port into these two environment variables in
 * every container. */
#define SERVICE_HOST "KUBERNETES_SERVICE_HOST"
#define SERVICE_PORT "KUBERNETES_SERVICE_PORT"

/* Returns what the node's user calls a pod: "container" on a Docker host. */
static inline const char *cli_pod_word(const Weft__Local__Status *status)
{
	return status->names ? "container" : "pod";
}

/* Reads the file call->arg, or standard input if that is "-", into call->arena. Exits if the file
 * cannot be read or is larger than `max` bytes. */
struct bytes cli_read_file(const struct call *call, size_t max);

/* ---- client.c: sending requests to the local agent */

enum {
	CLIENT_SLOW_MS = 1000, /* after this long, tell the user that we are waiting */
	/* The pause before we repeat a request. The agent tells us to repeat one if it first has to
	 * fetch the pod lists of other nodes. */
	CLIENT_AGAIN_MS = 50,
	CLIENT_SHOW_MS = 5000,   /* timeout for reading the status */
	CLIENT_TRACE_MS = 20000, /* timeout for a trace, which may wait for real traffic */
	/* The timeout for requests that change something, such as attaching a pod or leaving the
	 * cluster. */
	CLIENT_CHANGE_MS = 30000,
	/* The timeout for a query of all nodes. Ours may have to wait for an earlier query to
	 * finish, so this is long enough for two queries of 10,000 nodes. */
	CLIENT_QUERY_MS = 100000,
	/* The timeout for replacing this node's WireGuard key. The agent answers only after waiting
	 * for its peers to learn the new key. This timeout is longer than that wait, even with
	 * 10,000 peers, so that weftctl does not give up before the answer comes. */
	CLIENT_ROTATE_MS = 300000,
};

/* Flags for the `lists` argument of client_ask_status(). Each asks the agent to include a list that
 * it normally leaves out of its status, because the list can be long. */
enum {
	WITH_PEERS = 1 << 0,
	WITH_BLOCKS = 1 << 1,
	WITH_PODS = 1 << 2,
	WITH_CONTAINERS = 1 << 3,
	WITH_OBJECTS = 1 << 4,
};

/* Builds a request as a compound literal, for example REQUEST(LEAVE, .leave = &leave). */
#define REQUEST(what, member)                                                                 \
	(&(Weft__Local__Request){ PROTOBUF_C_MESSAGE_INIT(&weft__local__request__descriptor), \
				  .version = WEFT_LOCAL_VERSION,                              \
				  .what_case = WEFT__LOCAL__REQUEST__WHAT_##what, member })

/* Sends a request to the local agent, and waits up to total_ms for the answer. The answer is
 * guaranteed to contain the requested part, and is owned by call->answers. If the agent refuses or
 * does not answer, this prints the reason and exits with EXIT_FAILED. */
Weft__Local__Answer *client_ask(const struct call *call, const Weft__Local__Request *request,
				int total_ms);
/* Fetches the agent's status, with its peers and pods sorted for display. `lists` is a combination
 * of WITH_* flags. Exits on failure, like client_ask(). */
Weft__Local__Status *client_ask_status(const struct call *call, unsigned lists);

/* Like client_ask(), but on failure it prints the reason and returns NULL instead of exiting. */
Weft__Local__Answer *client_try(const struct call *call, const Weft__Local__Request *request,
				int total_ms);
/* Asks the agent to attach a pod (CNI ADD), or to detach it (CNI DEL) if `fds` is NULL. `fds` holds
 * two descriptors: the pod's network namespace, and an rtnetlink socket opened inside it. Returns
 * NULL on failure. */
Weft__Local__Answer *client_ask_cni(const struct call *call, Weft__Local__Cni *cni, const int *fds);

/* Requests the agent's status, but neither prints an error nor exits on failure. In that case the
 * result's `status` is NULL, and its other fields give the reason. */
struct doctor_agent client_poll_status(const struct call *call, unsigned lists, int total_ms);
/* Frees all answers received so far. Call this when polling, because one answer can take up many
 * megabytes. */
void client_free_answers(const struct call *call);

/* client_watch() implements --watch. It polls the agent's status and passes it to `show`, until the
 * program that reads our output closes the pipe. If the agent stops answering, this is reported
 * once and polling continues; `was_away` is true in the first call after such a gap. `show` must
 * keep no pointers into the status or the arena, which are freed after each call. */
typedef void client_watcher(const struct call *call, const Weft__Local__Status *status,
			    bool was_away, void *state);
enum exit_status client_watch(struct call call, client_watcher *show, void *state);

/* Asks for confirmation, and exits unless the operator types "y". Without a terminal it exits. */
void client_confirm(const struct call *call, const char *question);
/* Like client_confirm(), but returns false if the operator declines. */
bool client_agrees(const struct call *call, const char *question);
/* Returns the argument for `kubectl -n` in a suggested command. Outside Weft's own pods the
 * namespace is not known, so the result is a shell substitution that looks it up. */
const char *client_namespace(void);

/* The client_query functions are for commands that collect information from all nodes, such as
 * `weftctl events` and `weftctl test`. */

enum { TEXT_NAMES_MAX = 1024, TEXT_RTT_MAX = 24 }; /* buffer sizes for TEXT_BUF() */

/* Collects names for a summary such as "n1, n2, n3 and 40 more". It counts them, and keeps the
 * first three in natural order (n2 before n10). Initialise it to { 0 }. */
struct client_query_names {
	size_t n;
	const char *first[3]; /* pointers to the caller's strings, which are not copied */
};

/* Queries all nodes, or only the local one if `here` is set. The local node comes first in the
 * result. If `measure` is a node name, the agent probes the path to that node again. Exits on
 * failure, like client_ask(). */
Weft__Local__Query *client_query_ask(const struct call *call, Weft__Local__QueryAsk__Topic topic,
				     bool here, const char *measure);
/* Like client_query_ask(), but returns NULL on failure. */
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

/* ---- status.c: reporting the cluster's health */

/* Waits up to call->wait_s seconds for the cluster to be healthy. Then prints the verdict, or adds
 * it to `json` if that is not NULL. The returned exit status depends only on whether this node is
 * ready, so that `weftctl join` does not fail merely because some other node is down. */
enum exit_status status_print_verdict(const struct call *call, cJSON *json);
const Weft__Local__Status *status_wait_well(const struct call *call, int64_t seconds);
/* Counts the peers for which the encryption of our pod traffic is in the given state. Pass
 * PAIR_STATES to count all peers. */
uint64_t status_count_pairs(const Weft__Local__Encryption *encryption, enum pair_state state);

/* ---- set.c: cluster-wide settings */

struct setting;

const char *set_format_value(struct arena *arena, const struct setting *setting, uint32_t value);

/* ---- ledger.c: reading and changing the cluster's ledger */

/* These fetch the ledger from the agent and decode it, and exit on failure. The fetched bytes have
 * the format that `ledger save` writes, and are owned by call->answers. */
struct bytes ledger_fetch_file(const struct call *call);
struct feed ledger_decode(const struct call *call, struct bytes file, const char *name);
struct rows ledger_fetch(const struct call *call);
/* Sends a command to the leader, and waits until the local copy of the ledger shows the change. */
void ledger_send(const struct call *call, const struct command *command);
/* Sends root's agreement to an entry, or its withdrawal, to the local agent. */
void ledger_agree(const struct call *call, const struct access_entry *entry, bool withdraws);
/* Prints the commands that would add these entries, if there are any, on standard error. `rows`
 * names the nodes, except for `gone`, which may be NULL. */
void ledger_print_access(const struct call *call, const struct ledger_config *config,
			 const struct rows *rows, const struct uid *gone, const char *heading);

/* ---- access.c: helpers for the commands on access entries. They exit on failure. */

/* Stores the values of --network and --namespace in entry->scopes, the list of networks and
 * namespaces to which a client, route or multicast setting applies. */
void access_read_scopes(const struct call *call, struct access_entry *entry);
void access_note_empty_networks(const struct call *call, const struct access_entry *entry);
struct uid access_find_node(const struct call *call, const struct rows *rows, const char *name);
/* Returns NULL if the node is not in the cluster. */
const char *access_node_name(const struct rows *rows, const struct uid *uid);
/* Reads a comma-separated list of nodes into the entry. */
void access_read_nodes(const struct call *call, const struct rows *rows, const char *list,
		       struct access_entry *entry);
/* Asks a node about its clients and published ports. Returns NULL if it does not answer. */
const Weft__Local__QueryNode *access_ask_node(const struct call *call, const char *name,
					      bool is_here);
const char *access_gateways_text(struct arena *arena, const Weft__Local__Route *route);
/* Says so if the entry has changed the nodes of earlier exits and published ports. */
void access_note_front(const struct call *call, const struct rows *before,
		       const struct access_entry *added);
void access_note_unrouted(const char *containers);
/* If the entry is an offer of this node, root's command is also its agreement. */
void access_add(const struct call *call, const struct access_entry *entry);
void access_remove(const struct call *call, const struct access_entry *entry);
/* Formats a route's prefix for the AllowedIPs line of a client's configuration. */
const char *access_allowed_ips(struct arena *arena, struct ip_prefix route);
void access_print_status(struct arena *arena, const Weft__Local__Status *status);

/* ---- access_agree.c: offers that wait for a node's root */

/* Whether the status lists the entry as waiting for this node. */
bool access_agree_waits(const Weft__Local__Status *status, const struct access_entry *entry,
			const char *node);
/* Prints the line to run on each other node that must agree to an entry that was just added.
 * Returns true if the first node is among them, so that the entry does not work yet. */
bool access_agree_advise(const struct call *call, const struct rows *before,
			 const struct access_entry *added);

/* ---- policy_edit.c: reading network policies from a file */

struct policies;

/* Reads the file call->arg, and adds its policies and namespaces to `to`. Exits on failure. */
void policy_edit_load_file(const struct call *call, struct policies *to);

/* ---- attempts.c: trying what the user was promised */

/* Keeps sending test packets from the local pod with the flow's source address, or from the host if
 * no pod has it. They are queries for `name`, unless that is NULL. Returns a descriptor that you
 * close in order to stop, or -1 if we may not send from there. */
int attempts_send(const struct call *call, const Weft__Local__Status *status,
		  const struct flow *flow, const char *name);
/* Tries names, other containers, routes and the exit, each from one of this node's containers, and
 * adds what it finds to the report. `status` needs its pods and containers. */
void attempts_of_containers(const struct call *call, const Weft__Local__Status *status,
			    struct doctor_report *report);
/* Has the node with the address or name `from` send SYNs, and abandon the connections, so that no
 * server logs them. Returns NULL if the agent refuses. */
const Weft__Local__Trace *attempts_trace(const struct call *call, const char *from, const char *to,
					 uint16_t port, bool answer);
/* Has another node visit the publication's ports, and adds a note for the first that does not
 * answer. `status` needs its peers. */
void attempts_visit(const struct call *call, const Weft__Local__Status *status,
		    const Weft__Local__Publication *publication, struct doctor_report *report);

/* ---- policy.c: helpers for commands that deal with network policies */

/* Finishes a verb's output by saying whether this node enforces its policies. If `json` is given,
 * adds the key "enforcement" and prints the object. Otherwise prints a note only if something is
 * wrong. */
void policy_end_output(const struct call *call, cJSON *json);

struct port {
	uint8_t protocol; /* the IP protocol number; 0 for a named port without a protocol */
	const char *protocol_name; /* the protocol as Kubernetes spells it, such as "TCP" */
	uint16_t number;           /* the port number; 0 for a named port and for ICMP */
	char name[16];
};

/* Parses a port argument: a number (80, udp/53 or 53/udp), a pod's named port (http or udp/dns), or
 * "icmp". Returns false if it is invalid. */
bool policy_parse_port(const char *text, struct port *ret);
