/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The agent connects the core with the world. It turns what happens into events, calls the core,
 * and carries out the resulting actions in order. Events that arise meanwhile are queued, so the
 * core is never entered twice.
 *
 *   daemon.c         the door: events in, actions out; the life of the whole
 *   lock.c   what only one agent may have; a reset claims it too
 *   reload.c  the settings: read at the start, and again on request
 *   systemd.c  systemd: the verdict and the watchdog
 *   start.c   the world as found: directories, peers, underlay, identity, settings
 *   seeds.c   the addresses of --peer and --peers-file, and the names among them
 *   peer_cache.c   the addresses of the last links, for the next start
 *   snapshot.c  a member's copy of the ledger on disk
 *   adopt.c   the move to another cluster
 *   wal.c   the logs: read back at start, written to from then on
 *   secret.c  the cluster's secret: from its file, or from weft-kube
 *   conns.c   connections with other agents: io/os/tcp's bytes <-> wire/peer/framing's messages
 *   ctl.c   local clients: their questions and answers
 *   metrics.c the numbers of /metrics
 *   page.c    the page, and the documents that it reads
 *   cni_install.c     the CNI program and the network's configuration, for a container runtime
 *   dataplane.c  passes of want against have, wiring, what the kernel reports
 *   conntrack.c   conntrack entries of freed addresses
 *   deny_log.c  network policy: refused packets, and refused flows in the flowtable
 *   probes.c  the probe socket: io/os/udp's bytes <-> the core's datagrams
 *   capture.c   `weftctl trace`: the kernel's reports about a flow's packets
 *   ebpf.c    the eBPF programs of weft-fast
 *
 * main.c makes one, runs it and takes it apart.
 */
#include "config/config.h"
#include "core/core.h"
#include "daemon/lock.h"
#include "io/dataplane/dataplane.h"
#include "io/dataplane/ebpf.h"
#include "io/netlink/conntrack.h"
#include "io/os/cni_install.h"
#include "io/os/loop.h"
#include "io/os/resolver.h"
#include "io/os/sd_notify.h"
#include "io/os/tcp.h"
#include "io/os/udp.h"
#include "io/os/unix_server.h"
#include "io/os/wal.h"
#include "io/trace/nftrace.h"
#include "log/log.h"
#include "wire/ctl/ctl.h"
#include "wire/ctl/metrics.h"
#include "wire/ctl/page_http.h"
#include "wire/peer/framing.h"
#include "wire/peer/identity.h"
#include "wire/util/http.h"

/* One connection with another agent, by the number that the core knows it by. */
struct agent_link {
	uint32_t id;
	struct tcp_conn *conn; /* io/os/tcp's */
	struct wire_conn wire;
	struct endpoint remote;
	bool displaced;
};

/* The sockets for local clients. */
enum agent_door_type { DOOR_ROOT, DOOR_KUBE, DOOR_HTTP, DOOR_COUNT };

struct agent_door {
	struct agent *agent;
	enum agent_door_type type;
	bool open; /* the server is there */
	struct local_server server;
	struct instant count_at;   /* over HTTP the kernel's counters are not read again before */
	struct instant page_paced; /* page.c's ration */
};

/* A request without an answer so far, by the number that the core knows it by. */
struct agent_client {
	uint32_t id;
	uint64_t asked_ns; /* by uv_hrtime(); 0: not meant for the core */
	struct local_request request;
	enum http_asked http; /* at DOOR_HTTP */
	bool http_body;
	struct page_request page; /* of HTTP_UNKNOWN */
};

/* A --peer that is a name. */
struct agent_name {
	struct names_asked asked;
	struct peer_name given; /* a copy: a worker may outlive the settings */
	bool missing;           /* and this was logged */
};

enum { AGENT_PEERS_MAX = 1024, AGENT_OWN_CLIENT = 0 /* no server gives this number */ };

/* A queued event, with the text that it points to. */
struct agent_waiting {
	struct event event;
	char *text; /* owned; may be NULL */
};

/* The settings, and all that they point to. */
struct setup {
	struct options options;
	struct options_sources sources; /* borrowed */
	struct arena arena;
};

struct agent {
	struct setup *setup; /* the caller's, like the log; a reload replaces its content */
	const struct options *options; /* the setup's */
	struct log *log;

	/* start.c: found once */
	struct claim claim;
	struct loop_watch claim_watch;
	struct identity identity;
	struct settings settings;
	size_t n_peers;
	struct endpoint *peers; /* owned; of --peer as far as known, then of --peers-file */
	size_t n_given;         /* of them from --peer */
	struct agent_peers_file {
		size_t n;
		struct endpoint peers[OPTIONS_PEERS_MAX];
		uint32_t seen, handled; /* checksums of the content or the error */
		char trouble[2 * LOG_WORDS_MAX];
		struct loop_timer timer;
	} peers_file;
	size_t n_names;
	struct agent_name *names;   /* owned; those of --peer that are names */
	struct names_asked **asked; /* owned; the same, for a worker */
	const char **missing;       /* owned; room for all of them */
	size_t n_missing;
	struct loop_timer names_timer;
	bool resolving;
	struct agent_name *old_names; /* owned; replaced while the worker has them; or NULL */
	struct names_asked **old_asked;
	struct underlay underlay;
	struct prefix range; /* --range, then the core's */

	/* daemon.c */
	struct core *core;
	bool stepping; /* the core's actions are being carried out */
	size_t n_waiting, cap_waiting;
	struct agent_waiting *waiting; /* owned; in order */
	enum log_source source;        /* who caused the step, for the limits of the log */
	enum agent_end {
		AGENT_GOES_ON,
		AGENT_STOPS,   /* closing its links */
		AGENT_STOPPED, /* the loop ends, and no action is carried out any more */
		AGENT_DIED,    /* the same, because the core cannot go on */
	} end;
	bool starts_again; /* after this end, in the same process */
	struct loop loop;
	struct loop_timer stop_timer;

	/* reload.c */
	struct agent_reload {
		bool listens; /* to SIGHUP */
		int signal_fd;
		struct loop_watch watch;
		char refusal[TEXT_LEN_MAX + 1]; /* of the last reload; or empty */
	} reload;

	/* systemd.c */
	struct agent_notify {
		const char *socket;   /* NULL: no service manager listens */
		uint64_t watchdog_ms; /* 0: none */
		struct loop_timer timer;
		bool well;
		char status[NOTIFY_STATUS_MAX + 1];
	} notify;

	/* peer_cache.c */
	struct loop_timer cache_timer;
	uint32_t cache_sum;   /* of the content written last */
	uint8_t cache_ip_len; /* of its newest address, the cluster's family; 0: it is empty */

	/* snapshot.c */
	struct agent_backup {
		struct loop_timer timer;
		uint64_t version, generation; /* of the view when the file was begun */
		uint64_t cursor;
		struct arena arena; /* holds the frame while a worker writes it */
		struct bytes frame;
		bool first, last;
		struct err err; /* the worker's */
		bool failing;   /* and this was logged */
	} backup;

	/* wal.c */
	struct store store;
	uint8_t *record; /* owned; what is being stored */

	/* secret.c */
	struct agent_secret {
		struct keyring keyring; /* empty until weft-kube brings one */
		/* Hashes of the secret, or of the error: seen last, and acted on last. */
		uint8_t seen[32], handled[32];
		bool unsaved; /* weft-kube's is in use, but not on our disk */
		struct loop_timer timer;
	} secret;

	/* conns.c */
	struct tcp tcp;
	size_t n_links, cap_links;
	struct agent_link **links; /* owned */
	uint32_t next_link;
	uint8_t *frame; /* owned; what is being sent */

	/* ctl.c */
	struct agent_door doors[DOOR_COUNT];
	size_t n_clients, cap_clients;
	struct agent_client **clients; /* owned */
	uint32_t kube_waiter;          /* the client that waits for a call; 0: none */
	struct agent_call {
		struct bytes framed; /* owned; empty: none */
		struct instant until;
	} calls[2]; /* not fetched yet: of the Lease, of the ledger */

	/* metrics.c */
	struct metrics metrics;

	/* dataplane.c */
	struct agent_kernel {
		struct kernel *kernel; /* owned */
		struct loop_watch watch;
		struct loop_timer news_timer, rest_timer, audit_timer, tick_timer;
		struct kernel_news news; /* since the last look */
		bool pass_due;           /* in this turn */
		struct instant passed_at;
		struct instant timed_at;        /* the last audit that the timer began */
		struct instant rests_until;     /* drift causes no audit before */
		struct unwiring *unwirings;     /* owned until their worker is done */
		uint64_t retry_ms;              /* after a pass that failed; else 0 */
		char failure[TEXT_LEN_MAX + 1]; /* the last one that was logged */
	} kernel;

	/* conntrack.c */
	struct agent_purge {
		struct agent_freed {
			size_t n, cap;
			struct conntrack_address *items; /* owned */
			struct prefix48 prefix6;         /* of the last one that had any */
			bool has_own, has_moves;
		} waiting, running;
		struct port_ways ports;       /* of the running reading */
		struct conntrack_moves moves; /* likewise */
		struct loop_timer timer;
		struct instant began_at; /* the last reading */
		int64_t took_ms;
		struct err err; /* the worker's */
		bool failing;   /* and this was logged */
	} purge;

	/* deny_log.c */
	struct agent_filter {
		struct filter lent; /* only its functions are valid */
		struct netlink log; /* of refused packets */
		struct loop_watch watch;
		bool listens, failed;  /* to the log */
		struct instant second; /* the end of the one that `refusals` counts */
		uint32_t refusals;
		struct loop_timer timer;
		bool reading; /* a worker reads conntrack's table */
		bool unsure;  /* a flow was spared, because one end's block was not known */
		struct conntrack_flows flows; /* the worker's */
		struct err err;               /* likewise */
	} filter;

	/* ebpf.c */
	struct agent_fast {
		struct shortcut_counts earlier; /* by programs that are gone */
		enum fast_path state;           /* UNKNOWN: eBPF is not asked for */
		int listener, connection;
		bool has_offer;
		struct shortcuts *shortcuts; /* owned; or NULL */
		struct loop_timer timer;
		struct err said;
	} fast;

	/* capture.c */
	struct agent_watch {
		struct want_watch want;
		struct watch_message news; /* of the watch that was begun last */
		struct flow flow;          /* ... and its flow */
		struct nft_watch *kernel;  /* owned; NULL: no rules are in place */
		struct loop_timer timer;
	} watch;

	/* probes.c */
	struct udp udp; /* open if settings.probe_port is set */

	/* The parts that were opened, for agent_done(). */
	bool has_loop, has_store, has_tcp, has_kernel_watch, has_claim_watch;

	/* cni_install.c */
	struct loop_timer cni_timer;
	bool cni_told;                      /* the runtime has our network's configuration */
	char cni_trouble[TEXT_LEN_MAX + 1]; /* the CNI program cannot be installed */
	char cni_warning[TEXT_LEN_MAX + 1]; /* the runtime does not use our configuration */
	enum warning_code cni_warning_code;
	bool cni_keeps_portmap;           /* pods may have its rules */
	bool cni_news;                    /* the core has not heard of one of them yet */
	uint32_t weave_stage, weave_pods; /* as last read (io/weave/stage.h) */
	struct instant weave_read_at;
};

/* On failure the caller must still call setup_done(). */
int setup_read(struct setup *ret, const struct options_sources *sources, struct err *err);
void setup_log_notes(const struct setup *setup, struct log *log);
void setup_done(struct setup *setup);
/* Before the first thread starts. From then on a SIGHUP waits for an agent that can reload. */
void agent_reload_hold_signal(void);

/* Starts everything, up to serving clients and peers. On failure the caller must still call
 * agent_done(). */
int agent_start(struct agent *agent, struct setup *setup, struct log *log, struct err *err);
/* Until SIGTERM, SIGINT or the core's end. Returns the exit code. */
int agent_run(struct agent *agent);
/* Leaves the data plane as it is. */
void agent_done(struct agent *agent);

/* ---- between the files of the agent */

/* Pass an event to the core and fill in its `now`. The data that it points to is borrowed; the text
 * of a queued event is copied. */
void agent_event(struct agent *agent, const struct event *event);

/* reload.c */
int agent_reload_open(struct agent *agent, struct err *err);
void agent_reload_close(struct agent *agent);
/* *ret is zeroed by the caller, and gets a refusal. */
void agent_reload(struct agent *agent, struct answer *ret);

/* systemd.c */
void agent_notify_open(struct agent *agent);
void agent_notify_verdict(struct agent *agent, const struct status_report *report);
void agent_notify_reloading(struct agent *agent);
void agent_notify_reloaded(struct agent *agent);
void agent_notify_stopping(struct agent *agent, const char *why);

/* wal.c */
int agent_recall(struct agent *agent, struct start *ret, struct err *err); /* the logs */
void agent_store(struct agent *agent, const struct action *action);

/* start.c */
void agent_random(void *ret, size_t len); /* from the system's generator; at most 256 bytes */
int agent_claim(struct agent *agent, struct err *err);    /* for this one alone */
int agent_look(struct agent *agent, struct err *err);     /* peers, underlay, overlap */
int agent_identify(struct agent *agent, struct err *err); /* identity, boot, settings */
void agent_renew_identity(struct agent *agent);           /* for the next start */

/* seeds.c: addresses of --peer at once, names whenever the resolver knows them */
int agent_peers_read(struct agent *agent, struct err *err);
void agent_peers_open(struct agent *agent);
void agent_peers_start(struct agent *agent);
size_t agent_peers_missing(struct agent *agent); /* the names without address -> agent->missing */
/* Would a start with these settings accept their --peers-file? */
int agent_peers_check(const struct options *options, struct err *err);
void agent_peers_reload(struct agent *agent, const struct options *old);
void agent_peers_report(struct agent *agent); /* to the core, with the last reload's refusal */
void agent_peers_free(struct agent *agent);

/* peer_cache.c */
void agent_cache_open(struct agent *agent);
void agent_cache_read(struct agent *agent, struct peer_cache *ret);
/* Keeps the file up to date from now on. */
void agent_cache_start(struct agent *agent);

/* adopt.c */
void agent_adopt(struct agent *agent, uint32_t client, const struct uuid *cluster);
int agent_adopt_start(struct agent *agent, struct err *err); /* before the logs are read */

/* snapshot.c */
void agent_backup_open(struct agent *agent);

/* secret.c */
int agent_secret_read(struct agent *agent, struct err *err);
/* Uses the secret of these settings, or changes nothing. */
int agent_secret_reload(struct agent *agent, const struct options *options, struct err *err);
void agent_secret_watch(struct agent *agent);
/* The value of the Secret, from weft-kube. */
void agent_secret_told(struct agent *agent, struct bytes file);

/* conns.c */
extern const struct tcp_owner agent_tcp_owner;
void agent_dial(struct agent *agent, uint32_t id, const struct endpoint *to);
void agent_send(struct agent *agent, uint32_t id, const struct message *message);
void agent_hangup(struct agent *agent, uint32_t id, uint32_t drain_ms, const char *reason);
void agent_links_free(struct agent *agent);

/* ctl.c */
int agent_local_open(struct agent *agent, struct err *err);
void agent_local_close_listeners(struct agent *agent);
void agent_local_done(struct agent *agent);
void agent_answer(struct agent *agent, const struct answer *answer);
/* For weft-kube, as soon as it waits. */
void agent_call(struct agent *agent, const struct store_call *call);
/* The descriptors that came with a question; they stay the client's. */
bool agent_client_fds(struct agent *agent, uint32_t client, int fds[LOCAL_FDS_MAX], size_t *ret_n);
void agent_clients_free(struct agent *agent);

/* metrics.c */
/* The client has its answer, or has left without one. */
void agent_metrics_count(struct agent *agent, const struct agent_client *client, bool succeeded);
/* `policies` answers a brief REQUEST_POLICIES. */
const char *agent_metrics_text(struct agent *agent, const struct answer *policies,
			       struct arena *arena);

/* page.c */
/* `id` is the server's number of the client. The result may be a refusal. */
struct page_request agent_page_admit(struct agent_door *door, uint32_t id, struct bytes head);
/* For PAGE_STATUS and PAGE_NODES `what` answers SURVEY_CACHED. */
struct bytes agent_page_answer(struct agent *agent, const struct agent_client *client,
			       const struct answer *what, struct arena *arena);

/* cni_install.c: the CNI program and configuration on the host, if we are to install them */
void agent_cni_open(struct agent *agent);
/* Before the core starts: decides whether this node leaves portmap. */
void agent_cni_start(struct agent *agent, size_t n_pods);
/* Writes the network's configuration as soon as an ADD would succeed. */
void agent_cni_turn(struct agent *agent);
/* Before a survey: tells the core how far this node has moved from Weave Net, unless it has heard
 * that within `fresh_ms`. */
void agent_cni_refresh(struct agent *agent, int64_t fresh_ms);

/* deny_log.c */
void agent_filter_open(struct agent *agent);
void agent_filter_close(struct agent *agent);
void agent_filter(struct agent *agent, const struct filter *filter);
/* Call it after each transaction. */
void agent_filter_written(struct agent *agent);
/* Call it every few seconds. */
void agent_filter_tick(struct agent *agent);

/* conntrack.c */
void agent_purge_open(struct agent *agent);
/* Plans the purge of flows that miss a new hostPort, or that a move to WireGuard has stranded.
 * Cheap if there is neither. */
void agent_purge_after_pass(struct agent *agent);
void agent_purge(struct agent *agent, uint32_t ip, struct prefix48 prefix6, bool remote);
/* A new pod has the address: a late purge would cut its connections. */
void agent_purge_cancel(struct agent *agent, uint32_t ip);

/* probes.c */
/* Sets settings.probe_port. Without that port the agent still serves its pods. */
void agent_probes_open(struct agent *agent);
void agent_datagram(struct agent *agent, const struct datagram *datagram);

/* ebpf.c */
int agent_fast_open(struct agent *agent, struct err *err);
void agent_fast_close(struct agent *agent);
/* Call the first before routes or rules change, and the second afterwards. */
void agent_fast_hold(struct agent *agent);
void agent_fast_resume(struct agent *agent);
struct shortcut_counts agent_fast_counts(const struct agent *agent);

/* capture.c */
void agent_watch_open(struct agent *agent);
void agent_watch_close(struct agent *agent);
void agent_watch(struct agent *agent, const struct want_watch *want);

/* dataplane.c */
int agent_kernel_open(struct agent *agent, struct err *err);
int agent_kernel_watch(struct agent *agent, struct err *err);
void agent_kernel_turn(struct agent *agent);
/* The address that carries the tunnel may have changed. */
void agent_kernel_look_at_underlay(struct agent *agent);
/* For a person who asks for the status: read the counters, unless they are fresh. */
void agent_kernel_refresh(struct agent *agent);
void agent_kernel_close(struct agent *agent);
void agent_forward(struct agent *agent, const struct forward *forward);
int agent_check_pod(struct agent *agent, const struct agent_client *client,
		    const struct wire_pod *pod, struct err *err);
void agent_wire(struct agent *agent, const struct wire_pod *pod);
void agent_unwire(struct agent *agent, uint32_t job, const char *host_if);
struct host_wish;
struct host_wish agent_wish(const struct agent *agent);
