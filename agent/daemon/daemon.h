/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder connects the core with io/. It turns input into events, passes them to the core, and
 * executes the resulting actions in order. Everything runs on one thread, except for slow calls to
 * the disk, the kernel and DNS, which run on worker threads.
 *
 * Each file is one part: NAME.c keeps its state in a private `struct agent_NAME`, and its functions
 * begin with agent_NAME. A part calls only those above it in this list:
 *
 *   setup.c        reads the settings
 *   claim.c        the locks against a second weftd
 *   confine.c      drops root privileges
 *   events.c       passes events to the core, one at a time
 *   save.c         replaces small files without waiting for the disk
 *   secret.c       the cluster's secret: from its file, or from weft-kube
 *   wal.c          the write-ahead logs that store the agent's state
 *   snapshot.c     this node's copy of the ledger on disk
 *   systemd.c      the status line and the watchdog
 *   cni_install.c  the CNI program and the network's configuration, for a container runtime
 *   join.c         the answer to `weftctl join`
 *   conns.c        TCP connections with other agents: bytes <-> messages
 *   probes.c       the UDP socket for probes: bytes <-> datagrams
 *   ebpf.c         the eBPF programs of weft-fast
 *   ebpf_check.c   tests that their packets get through
 *   attempts.c     finds out whether real connections and DNS queries are answered
 *   capture.c      `weftctl trace`: the kernel's reports about the packets of one flow
 *   conntrack.c    removes the conntrack entries of freed addresses
 *   watch.c        the doctor's cheap checks of the host, every few seconds
 *   filter.c       network policy: the rules to install, and the packets that they refuse
 *   flows.c        the recording of who talks to whom
 *   querier.c      multicast: IGMP queries and reports
 *   access.c       passes the desired state to io/access, and its reports back
 *   dataplane.c    schedules all other kernel updates, and attaches pods
 *   seeds.c        the first addresses to dial: --peer, and the last connections
 *   reload.c       reads the settings again on request
 *   metrics.c      the values for /metrics
 *   ctl.c          local clients: weftctl, the CNI program, weft-kube, metrics and the web page
 *   host.c         startup checks: the underlay, and overlaps with the pod range
 *   identity.c     the node's key
 *   admission.c    the node's ticket for joining, and the managers that it trusts at first
 *   agent.c        opens and closes the parts, and hands each action to its part
 *   reset.c        `weftd --reset`
 *   standby.c      in Kubernetes: waits and retries while the agent cannot start
 *   main.c         reads the flags, and runs the agent
 *
 * Three other processes work with the agent: weft-kube, weft-helper and weft-fast.
 *
 * In this file, a client is a local client, unless it is called a VPN client.
 */
#include "config/config.h"
#include "core/core.h"
#include "io/dataplane/dataplane.h"
#include "io/os/files.h"
#include "io/os/loop.h"
#include "io/os/tcp.h"
#include "io/os/local_server.h"
#include "log/log.h"
#include "wire/ctl/ctl.h"
#include "wire/peer/peer.h"
#include "wire/util/http.h"

/*
 * The locks which ensure that only one weftd at a time uses a network namespace and the --state and
 * --run directories. Two agents would each delete the other's tunnel, routes and pod interfaces.
 */

struct claim {
	int network; /* the socket that locks the network namespace, or -1 */
	struct directory state, run;
};

#define CLAIM_NONE \
	((struct claim){ .network = -1, .state = DIRECTORY_CLOSED, .run = DIRECTORY_CLOSED })

/* Takes all three locks. If another weftd holds one, returns -EWOULDBLOCK and says which in `err`.
 * On failure the caller must still call claim_release(). */
int claim_acquire(struct claim *claim, const struct options *options, struct log *log,
		  struct err *err);
void claim_release(struct claim *claim);

/* A local client that is waiting for the answer to its request. The core refers to it by `id`. */
struct agent_client {
	uint32_t id;
	uint64_t asked_ns; /* uv_hrtime() when the request went to the core, or 0 */
	struct local_request request;
	enum http_asked http; /* what the client requested, if it uses HTTP */
	bool http_body;
	/* The requested part of the status web page, if `http` is HTTP_UNKNOWN. */
	struct page_request page;
};

/* Identifies a client's connection, from which we can get the file descriptors that were sent with
 * its request. */
struct agent_caller {
	struct local_server *server;
	uint32_t id;
};

/* Client ids for the requests that the agent sends to its own core. No real client gets them. */
enum { AGENT_OWN_CLIENT, AGENT_LEAVE_CLIENT };

/* The parsed settings, together with the memory that they point into. */
struct setup {
	struct options options;
	struct options_sources sources; /* the command line and environment; borrowed */
	struct arena arena;
};

struct agent {
	/* The settings, which belong to our caller; a reload replaces them in place. */
	struct setup *setup;
	/* Points into `setup`. Use `config` below rather than options->config, which lacks the
	 * values that are determined at startup. */
	const struct options *options;
	struct log *log;

	/* All parts may read these facts about the node. */
	struct claim claim;
	struct identity identity;
	/* The keys derived from the cluster's secret. In Kubernetes there are none until the Secret
	 * has been read. */
	struct keyring keyring;
	struct config config;
	struct underlay underlay;
	struct prefix range; /* the pod range, from --range at first and later from the ledger */
	struct prefix chosen_range;     /* the pod range that k8s_range.c has chosen */
	struct instant choose_range_at; /* the earliest time for the next attempt to choose it */
	/* The pod range is not known yet, so the agent neither configures the kernel nor contacts
	 * peers. */
	bool awaits_range;
	struct ip host_ip; /* the address of this Kubernetes Node, if known */
	/* The external address that our Kubernetes Node tells us to advertise to peers, or 0. */
	uint32_t advertised;
	size_t n_peers;
	/* The addresses given with --peer, including those resolved from host names. seeds.c
	 * allocates and frees the array. */
	struct endpoint *peers;
	/* The agent saves the addresses of its recent peers for the next start. This is the length
	 * in bytes of the newest one, or 0. It hints at whether the underlay is IPv4 or IPv6. */
	uint8_t cache_ip_len;
	enum agent_end {
		AGENT_RUNNING,
		AGENT_STOPPING, /* the agent is closing its connections */
		AGENT_STOPPED,  /* the loop is exiting; further actions are dropped */
		AGENT_DIED,     /* like AGENT_STOPPED, but after a fatal error */
	} end;
	struct err fatal;      /* the reason for AGENT_DIED */
	bool has_new_identity; /* it must reach the disk before the agent exits */
	struct {               /* the state of agent_run_to_leave() */
		enum { LEAVE_UNASKED, LEAVE_ASKED, LEAVE_DONE } state;
		struct instant until;
		struct loop_timer timer;
	} leave;

	/* Shared resources, which agent_done() releases. */
	struct core *core;
	struct dataplane *kernel;
	struct ebpf *ebpf_programs; /* NULL unless weft-fast has supplied its programs */
	struct loop loop;
	bool has_loop;
	struct tcp tcp; /* the TCP sockets for peers; initialised only if `conns` is set */
	struct loop_timer stop_timer;
	struct loop_watch claim_watch;

	/* Each part's state is a struct that is private to the file of the same name. Its pointer
	 * is NULL until the part is opened. The structs live in this arena, because they must
	 * remain valid until the loop has closed their timers. */
	struct arena parts;
	struct agent_access *access;
	struct agent_capture *capture;
	struct agent_attempts *attempts;
	struct agent_cni_install *cni_install;
	struct agent_conns *conns;
	struct agent_conntrack *conntrack;
	struct agent_ctl *ctl;
	struct agent_dataplane *dataplane;
	struct agent_ebpf *ebpf;
	struct agent_ebpf_check *ebpf_check;
	struct agent_events *events;
	struct agent_filter *filter;
	struct metrics *metrics;
	struct agent_names *names;
	struct agent_probes *probes;
	struct agent_querier *querier;
	struct agent_flows *flows;
	struct agent_reload *reload;
	struct agent_secret *secret;
	struct agent_seeds *seeds;
	struct agent_snapshot *snapshot;
	struct agent_systemd *systemd;
	struct agent_wal *wal;
	struct agent_watch *watch;
};

/* Starts all parts, so that the agent is ready to serve clients and peers. On failure the caller
 * must still call agent_done(). */
int agent_start(struct agent *agent, struct setup *setup, struct log *log, struct err *err);
/* Runs until SIGTERM, SIGINT or a fatal error of the core. Returns the exit code. */
int agent_run(struct agent *agent);
/* Frees the agent. Routes, tunnels and rules stay in the kernel, so pods keep their network. */
void agent_done(struct agent *agent);

/* Reads and parses the settings. On failure the caller must still call setup_done(). */
int setup_read(struct setup *ret, const struct options_sources *sources, struct err *err);
void setup_log_notes(const struct setup *setup, struct log *log);
void setup_done(struct setup *setup);
/* Blocks SIGHUP and SIGCHLD, so that they stay pending until the loop runs. Call this before the
 * first thread starts, because threads inherit the mask. */
void agent_reload_hold_signal(void);

/* Runs a temporary agent until the node has left its cluster or the attempt times out. Returns true
 * if the node has left. The calling process loses its root privileges permanently. */
bool agent_run_to_leave(struct setup *setup, struct log *log);

/* In Weft's Kubernetes pod, turns this process into a supervisor and returns only in the children
 * that it forks, one per attempt to start. Returns a descriptor for standby_report(), or -1 outside
 * that pod. */
int standby_begin(void);
/* Tells the supervisor why the agent cannot start, through the descriptor from standby_begin(). An
 * empty string means that the agent has started. */
void standby_report(int fd, const char *obstacle);

/* ---- interfaces between the parts */

/* confine.c: dropping privileges */
/* Starts weft-helper, drops privileges and enables Landlock and seccomp. The caller must already
 * have locked the --state and --run directories with claim_for_agent(). */
int agent_confine(struct agent *agent, struct err *err);
/* Drops privileges in the child process that `weftd --reset` uses to decode the agent's state
 * files, so that their contents are not parsed with full root privileges. */
void agent_confine_decoder(void);
void agent_confine_lock_memory(struct agent *agent, const void *secrets, size_t size);

/* events.c: passing events to the core */
typedef void (*agent_executor)(struct agent *agent, const struct action *action);
void agent_events_open(struct agent *agent, agent_executor execute);
void agent_events_close(struct agent *agent);
void agent_events_log_decision(struct agent *agent, enum trace_level level, bool of_nodes,
			       const char *text);
/* Passes an event to the core, stamped with the current time. If the previous event is still being
 * handled, this one is queued. Only its text is copied then, so any other data that it points to
 * must stay valid until it has been handled. */
void agent_event(struct agent *agent, const struct event *event);

/* save.c: replacing small files */
struct saved_file {
	const struct directory *dir;
	const char *name; /* a string constant */
	/* A function such as file_replace(). It runs on a worker thread. */
	int (*write)(const struct directory *dir, const char *name, struct bytes content,
		     struct err *err);
	void (*done)(struct agent *agent, const struct err *err); /* receives the result; or NULL */
};

/* Copies `content`, and writes it once all earlier jobs for the disk have finished. */
void agent_save(struct agent *agent, struct saved_file file, struct bytes content);

/* reload.c: reading the settings again */
int agent_reload_open(struct agent *agent, struct err *err);
void agent_reload_close(struct agent *agent);
/* Begins to reload the settings. `done`, if not NULL, later gets an answer for `client`: the error
 * if the reload has failed, and otherwise the first warning about the new settings. */
typedef void (*agent_reload_done)(struct agent *agent, const struct answer *answer);
void agent_reload(struct agent *agent, agent_reload_done done, uint32_t client);

/* systemd.c: notifications to systemd */
void agent_systemd_open(struct agent *agent);
void agent_systemd_verdict(struct agent *agent, const struct Weft__Local__Status *report);
void agent_systemd_reloading(struct agent *agent);
void agent_systemd_reloaded(struct agent *agent);
void agent_systemd_stopping(struct agent *agent, const char *why);

/* wal.c: the write-ahead logs that store the agent's state */
int agent_wal_replay(struct agent *agent, struct start *ret, struct err *err);
void agent_wal_close(struct agent *agent);
void agent_wal_store(struct agent *agent, const struct action *action);

/* claim.c: the locks against a second weftd */
/* Takes the locks like claim_acquire(), but first checks that the --run directory is in memory,
 * because its files must not survive a reboot. */
int claim_for_agent(struct agent *agent, struct err *err);

/* host.c: checks of the host at startup */
/* Reads the configured peers, checks the range for overlaps, and finds the underlay. */
int agent_host_inspect(struct agent *agent, struct err *err);
/* Fails if the pod range overlaps addresses that this host already uses. */
int agent_host_check_range(struct agent *agent, struct prefix range, struct err *err);

/* admission.c: this node's credentials for joining */
bool agent_admission_is_new(const struct agent *agent);
/* Reads the admission file, in which weftctl has stored this node's credentials for joining, into
 * agent->config. If the file is new, the cluster recorded in agent->identity is updated too. */
int agent_admission_read(struct agent *agent, struct err *err);
/* Puts a new admission file in place of the old one. While the new file has its temporary name,
 * each start discards the old ledger and updates the identity. Call this only once the identity is
 * saved, so that those steps are repeated if we are killed halfway. */
int agent_admission_accept(struct agent *agent, struct err *err);

/* identity.c: the key that identifies this node */
bool agent_identity_exists(const struct options *options);
/* Loads the node's identity key, and completes agent->config with the node's ID, the boot ID and
 * the random seeds. */
int agent_identity_load(struct agent *agent, struct err *err);
/* Generates and saves a new identity key for this node, which takes effect at the next start. */
void agent_identity_renew(struct agent *agent);
/* Saves the cluster's UUID in the identity file as soon as it is known, so that this node never
 * creates a second cluster. */
void agent_identity_pin_cluster(struct agent *agent);

/* seeds.c: the first peer addresses to connect to */
void agent_seeds_read(struct agent *agent);
void agent_seeds_open(struct agent *agent);
void agent_seeds_start(struct agent *agent);
void agent_seeds_reload(struct agent *agent, const struct options *old);
/* Passes the --peer addresses to the core. `refusal` says why the last reload of the settings
 * failed, or is "" if it did not. */
void agent_seeds_report(struct agent *agent, const char *refusal);
void agent_seeds_free(struct agent *agent);
void agent_seeds_read_cache(struct agent *agent, struct peer_cache *ret);

/* snapshot.c: the copy of the ledger on disk */
void agent_snapshot_open(struct agent *agent);
void agent_snapshot_read(struct agent *agent);
void agent_snapshot_turn(struct agent *agent);

/* secret.c: the cluster's shared secret */
int agent_secret_read(struct agent *agent, struct err *err);
/* The result of reading a secret file: either its content or an error. */
struct secret_file {
	char path[OPTIONS_PATH_MAX + FILES_NAME_MAX];
	struct bytes content;
	struct err err;
};

/* Reads file->path, on any thread. The caller must call agent_secret_wipe() afterwards. */
void agent_secret_fetch(struct secret_file *file);
void agent_secret_wipe(struct secret_file *file);
/* Switches to the secret in `file`. On failure the old secret stays in use. */
int agent_secret_reload(struct agent *agent, const struct secret_file *file, struct err *err);
void agent_secret_watch(struct agent *agent);
/* Handles the content of the Kubernetes Secret, as delivered by weft-kube. */
void agent_secret_received(struct agent *agent, struct bytes file);
/* Returns the line of the secret file from which this key of agent->keyring was derived. */
struct bytes agent_secret_line(const struct agent *agent, size_t key);
void agent_secret_free(struct agent *agent);

/* join.c: answering `weftctl join` */
/* Returns the `terms` for a token that is made now. */
struct hash agent_join_terms(const struct agent *agent);
/* Answers a request from `weftctl join`. Writes nothing if the sender's join token is unknown or
 * wrong. Returns a description of the outcome for the caller to log. */
const char *agent_join_answer(struct agent *agent, const uint8_t *preamble, struct bytes request,
			      const struct endpoint *from, struct writer *to);

/* conns.c: TCP connections to other agents */
extern const struct tcp_owner agent_conns_tcp_owner;
void agent_conns_open(struct agent *agent);
size_t agent_conns_count(const struct agent *agent);
void agent_conns_dial(struct agent *agent, uint32_t id, const struct endpoint *to);
void agent_conns_dial_through(struct agent *agent, uint32_t id, uint32_t proxy,
			      const struct uid *to);
void agent_conns_send(struct agent *agent, uint32_t id, const struct message *message);
void agent_conns_hangup(struct agent *agent, uint32_t id, uint32_t drain_ms, const char *reason);
void agent_conns_free(struct agent *agent);

/* ctl.c: requests from local programs */
int agent_ctl_open(struct agent *agent, struct err *err);
int agent_ctl_open_http(struct agent *agent, struct err *err);
void agent_ctl_close_listeners(struct agent *agent);
void agent_ctl_done(struct agent *agent);
void agent_ctl_answer(struct agent *agent, const struct answer *answer);
/* Holds a request that the core wants to make to the Kubernetes API server, until weft-kube
 * collects it and makes the call on the agent's behalf. */
void agent_ctl_call(struct agent *agent, const struct store_call *call);
struct agent_caller agent_ctl_caller(struct agent *agent, uint32_t client);
void agent_ctl_free(struct agent *agent);

/* metrics.c: the values for /metrics */
void agent_metrics_open(struct agent *agent);
/* Records a request in the metrics, once its client has been answered or has disconnected. */
void agent_metrics_count(struct agent *agent, const struct agent_client *client, bool succeeded);
/* Returns the text of the /metrics page, which has the core's samples and the daemon's own. */
const char *agent_metrics_text(struct agent *agent, const struct scrape *of_core,
			       struct arena *arena);

/* cni_install.c: installs the CNI program and configuration, if the settings ask for that */
void agent_cni_install_open(struct agent *agent);
/* Writes the CNI configuration as soon as the agent is ready to attach pods. */
void agent_cni_install_turn(struct agent *agent);

/* filter.c: applying network policies and reporting denied packets */
void agent_filter_open(struct agent *agent);
void agent_filter_close(struct agent *agent);
void agent_filter(struct agent *agent, const struct filter *filter);
/* Call this every few seconds. If the NFLOG socket that reports denied packets could not be opened,
 * it tries again. */
void agent_filter_tick(struct agent *agent);

/* names.c: the table of container names for weft-dns */
/* Creates the directory for the DNS name table. Call this before Landlock forbids mkdir. */
int agent_names_prepare(struct agent *agent, struct err *err);
void agent_names_open(struct agent *agent);
void agent_names_turn(struct agent *agent);
bool agent_names_fault(struct agent *agent, struct host_fault *ret);
void agent_names_remove(const struct directory *run);

/* watch.c: periodic checks of the host */
void agent_watch_open(struct agent *agent);
void agent_watch_close(struct agent *agent);

/* conntrack.c: removing stale conntrack entries */
void agent_conntrack_open(struct agent *agent);
void agent_conntrack_close(struct agent *agent);
/* Schedules the removal of conntrack entries that have become stale because a host port was added
 * or a route was switched to WireGuard. This is cheap if there are none. */
void agent_conntrack_after_pass(struct agent *agent);
void agent_conntrack_purge(struct agent *agent, uint32_t ip, struct prefix48 prefix6, bool remote);
/* Cancels the pending removal of a freed address's conntrack entries. Call this when a new pod gets
 * the address, because the removal would break that pod's connections. */
void agent_conntrack_cancel_purge(struct agent *agent, uint32_t ip);

/* probes.c: the sockets that test the paths to other nodes */
void agent_probes_init(struct agent *agent);
/* Opens the UDP socket for probes, and sets config.probe_port on success. */
int agent_probes_open_udp(struct agent *agent, struct err *err);
void agent_probes_test_tcp(struct agent *agent, const struct tcp_test *test);
void agent_probes_close(struct agent *agent);
void agent_probes_send(struct agent *agent, const struct datagram *datagram);

/* ebpf.c: attaching the eBPF fast path */
int agent_ebpf_open(struct agent *agent, struct err *err);
/* Lets weft-fast connect, which then raises conntrack's sysctls. Call this only once the agent may
 * change the host. Later calls do nothing. */
void agent_ebpf_listen(struct agent *agent);
void agent_ebpf_close(struct agent *agent);
/* Makes the addresses that `weftctl trace` is following bypass eBPF, because a trace sees only
 * packets that pass through nftables. */
void agent_ebpf_trace(struct agent *agent, const struct want_capture *want);
enum fast_path agent_ebpf_path(const struct agent *agent);
uint64_t agent_ebpf_count(const struct agent *agent, enum ebpf_counter counter);
/* For `weftd --reset`: gives conntrack's sysctls the values that they had before weft-fast. */
void agent_ebpf_restore_sysctls(const struct directory *run, struct log *log);
/* Removes the eBPF programs, because the packets that they send do not reach `peer_ip`. */
void agent_ebpf_fall_back(struct agent *agent, uint32_t peer_ip);

/* ebpf_check.c: testing that packets sent by eBPF arrive */
void agent_ebpf_check_open(struct agent *agent);
void agent_ebpf_check_close(struct agent *agent);
/* The core checks paths by making test TCP connections to peers. This records the result of one, so
 * that a successful test can be repeated through eBPF. */
void agent_ebpf_check_note(struct agent *agent, const struct tcp_test *test);
/* Call this once a second while the eBPF programs are loaded. */
void agent_ebpf_check_tick(struct agent *agent);

/* attempts.c: judging the attempts that the rules have sampled */
void agent_attempts_open(struct agent *agent);
void agent_attempts_close(struct agent *agent);

/* capture.c: following packets for `weftctl trace` */
void agent_capture_open(struct agent *agent);
void agent_capture_close(struct agent *agent);
void agent_capture(struct agent *agent, const struct want_capture *want);

/* flows.c: recording connections for `weftctl flows` */
void agent_flows_open(struct agent *agent);
void agent_flows_turn(struct agent *agent);
void agent_flows_close(struct agent *agent); /* also saves the recorded flows to disk */

/* querier.c: IGMP queries and reports for multicast */
/* Sends IGMP queries if they are due, opening the sockets on first use. Call this after each update
 * of the kernel's multicast configuration. */
int agent_querier_follow(struct agent *agent, struct err *err);
void agent_querier_close(struct agent *agent);

/* access.c: ACTION_ACCESS and EVENT_ACCESS */
void agent_access_open(struct agent *agent);
void agent_access_want(struct agent *agent, const struct want_access *want);
/* Returns the state of the last ACTION_ACCESS, which is empty before the first. */
const struct want_access *agent_access_wanted(const struct agent *agent);
/* Tells the core what the last pass has found. */
void agent_access_turn(struct agent *agent);

/* dataplane.c: scheduling kernel updates, and attaching pods */
int agent_dataplane_open(struct agent *agent, struct err *err);
int agent_dataplane_watch(struct agent *agent, struct err *err);
void agent_dataplane_turn(struct agent *agent);
void agent_dataplane_audit(struct agent *agent);
/* Reads the underlay's address and device again, and tells the core if they have changed. */
void agent_dataplane_check_underlay(struct agent *agent);
/* Reads the kernel's counters again before a status request, at most once a second. */
void agent_dataplane_refresh(struct agent *agent);
void agent_dataplane_want_access(struct agent *agent, const struct want_access *want);
void agent_dataplane_forward(struct agent *agent, const struct forward *forward);
int agent_dataplane_check_pod(struct agent *agent, struct agent_caller caller,
			      const struct local_request *asked, const struct attach_pod *pod,
			      struct err *err);
void agent_dataplane_attach(struct agent *agent, struct agent_caller caller,
			    const struct attach_pod *pod);
void agent_dataplane_detach(struct agent *agent, uint32_t job, const char *host_if);
struct underlay_config;
struct underlay_config agent_dataplane_underlay_hints(const struct agent *agent);

/* ---- weftd --reset */

/* Removes Weft from this node, and returns the exit code. With --reset=watch it instead checks that
 * an earlier reset has lasted: it runs until it gets a signal, and fails if an agent has created a
 * node identity key here again. */
int agent_reset(const struct setup *setup, struct log *log);

/* ---- k8s_range.c: choosing the pod range in Kubernetes */

/* Adds the pod range that this node proposes to `news`, an update from weft-kube. If no range can
 * be chosen, news->no_range is set to the reason. */
void agent_k8s_range_offer(struct agent *agent, struct k8s_news *news, struct arena *arena);

/* ---- k8s_settings.c: settings that come from the Kubernetes API */

void agent_k8s_settings_read_saved(struct agent *agent);
/* Applies the settings in an update from weft-kube. Returns a copy of the update with the chosen
 * pod range added. */
const struct k8s_news *agent_k8s_settings(struct agent *agent, const struct k8s_news *from,
					  struct arena *arena);

/* ---- ports.c: the ports for peers, probes and HTTP */

enum { AGENT_PORTS = 3 };

/* Opens those of the agent's ports that are not open yet. Stores a fault in `ret` for each port
 * that cannot be opened, and returns the number of faults. */
size_t agent_ports_open(struct agent *agent, struct host_fault ret[static AGENT_PORTS]);

/* Returns true if a file of this name is expected in weftd's --state or --run directory
 * (reset.c). */
bool agent_reset_knows_file(const char *name);
