/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Declares what the checks of `weftctl doctor` share: the agent's status and settings, the host's
 * interfaces, and the functions that report findings. weftd also runs some of the checks itself
 * (watch.h).
 */
#include <stdio.h>
#include <string.h>
#include <sys/utsname.h>

#include "base/text.h"
#include "config/config.h"
#include "core/api/event.h"
#include "doctor/doctor.h"
#include "doctor/kube_proxy.h"
#include "io/netlink/netlink.h"
#include "log/log.h"

#define DOCTOR_CONF OPTIONS_CONF

/* Common reasons why a check cannot be run (FINDING_UNSEEN). */
#define DOCTOR_NO_AGENT "this check needs a running agent"
#define DOCTOR_NO_FILES "the host's files are not visible from inside a container"

/* These macros format a string in the report's arena. They need a variable `ctx` in scope. */
#define FMT(...)     arena_printf(ctx->report.arena, __VA_ARGS__)
#define FMT_ERR(err) FMT("%s", log_error_text((char[LOG_ERROR_TEXT_MAX]){ 0 }, err))
#define FMT_IP(ip)   FMT("%s", text_ip(TEXT_BUF(IP), (ip).b, (ip).len))

enum { DOCTOR_NODES_MAX = HOST_PEERS_MAX };

/* Another node. The firewall checks simulate packets to and from its address. */
struct doctor_node {
	struct ip ip;
	/* The node's entry in the agent's status, or NULL if we know only its address. */
	const Weft__Local__Peer *peer;
	enum pair_state pair;
};

struct doctor_ctx {
	struct doctor_report report;
	cJSON *lines; /* description of the host by topic, for a bug report */
	const struct doctor_agent *agent;
	const Weft__Local__Status *status; /* the agent's status, or NULL if it did not answer */
	struct watch *watch;               /* NULL unless weftd runs the check */
	struct host_fault result;          /* the result of the current check, when weftd runs it */
	bool claimed[FAULT_CODES];         /* faults and warnings already reported */

	/* The settings that the agent uses, or would use if it were started. */
	struct options options;
	struct err options_error; /* the error from parsing the settings, if they are invalid */
	/* Why the settings are unknown, or NULL. If this is set, `options` contains the
	 * defaults. */
	const char *why_no_options;
	struct prefix range; /* its length is 0 until the range is chosen */
	struct utsname host;
	bool in_container; /* the host's /etc, /run and /lib are not visible */

	struct netlink route, netfilter;
	/* Why the interfaces or the firewall rules cannot be read, or NULL if they can. */
	const char *why_no_links, *why_no_rules;
	struct rtnl_links links;
	struct rtnl_addresses addresses;
	struct underlay underlay;
	size_t n_nodes;
	struct doctor_node nodes[DOCTOR_NODES_MAX]; /* the other nodes, unreachable ones first */

	struct kube_proxy_rules *proxy; /* kube-proxy's rules; NULL until first needed */
};

static inline bool streq(const char *text, const char *word)
{
	return strcmp(text, word) == 0;
}

/* Appends a finding for the caller to fill in. doctor.c sets its `check` field afterwards. */
struct finding *doctor_add(struct doctor_ctx *ctx);
/* Reports that the current check could not be run. Returns NULL, so that the check can return the
 * result directly. */
const char *doctor_unseen(struct doctor_ctx *ctx, const char *why);
/* If the agent reports a fault with this code on this node, adds it as a finding, marks it as
 * reported so that it is not listed twice, and returns true. */
bool doctor_add_own(struct doctor_ctx *ctx, enum fault_code code);
/* Adds one of the agent's faults as a finding, with the agent's wording. The caller may add a
 * better repair command. */
struct finding *doctor_add_fault(struct doctor_ctx *ctx, const Weft__Local__Fault *fault);
/* Marks this fault code as reported, so that check_status() does not repeat it. Returns the agent's
 * text for the fault or warning, or NULL if the agent does not report it on this node. */
const char *doctor_claim(struct doctor_ctx *ctx, enum fault_code code);

/* True if this node's setting, or that of a peer, asks for encryption. */
bool doctor_encrypts(const struct doctor_ctx *ctx);

/* These return the shell command that restarts the agent or changes one of its settings, under
 * systemd or in Kubernetes as appropriate. */
const char *doctor_restart_command(struct doctor_ctx *ctx);
const char *doctor_set_command(struct doctor_ctx *ctx, const char *variable, const char *value);

bool doctor_link_is_ours(const struct rtnl_link *link);
/* True if the path is safe in a shell command without quotes. */
bool doctor_is_plain_path(const char *path);
const char *doctor_prefix(struct doctor_ctx *ctx, struct prefix prefix);
uint64_t doctor_repairs(const struct doctor_ctx *ctx, enum drift_kind kind);

/* Reads up to 4 MiB of a text file, which may be in /proc. On failure it returns NULL and sets
 * errno. */
char *doctor_read(struct doctor_ctx *ctx, const char *path);
char *doctor_read_and_close(struct doctor_ctx *ctx, int fd);
/* Returns the next line of *rest with surrounding whitespace trimmed, and advances *rest. Returns
 * NULL after the last line. */
char *doctor_next_line(char **rest);

/* ---- collect.c */

/* Initialises the context and the report. */
void collect_gather(struct doctor_ctx *ctx, const struct doctor_agent *agent, struct arena *arena);
void collect_done(struct doctor_ctx *ctx);

/* Returns the underlay that an agent would choose with this --node-ip and --iface. */
struct underlay collect_underlay(struct doctor_ctx *ctx, struct ip node_ip, const char *iface);

/* Adds a description of the host to the JSON object `lines`, for a bug report. */
void collect_describe(struct doctor_ctx *ctx, cJSON *lines);

/* ---- service.c */

/* Returns the reason why weftd.service has failed, or NULL if it has not or there is no systemd. */
const char *service_failure(struct doctor_ctx *ctx);

/* ---- the checks */

/* doctor.c runs these checks. Each adds its findings, and returns the text to show if it added
 * none. The tests in test/system/doctor provoke each fault and run the suggested command. */

/* check_agent.c */
const char *check_agent(struct doctor_ctx *ctx);
const char *check_versions(struct doctor_ctx *ctx);
const char *check_clock(struct doctor_ctx *ctx);
const char *check_ledger(struct doctor_ctx *ctx);
const char *check_status(struct doctor_ctx *ctx);

/* check_paths.c */
const char *check_underlay(struct doctor_ctx *ctx);
const char *check_tcp(struct doctor_ctx *ctx);
const char *check_banned_pods(struct doctor_ctx *ctx);
const char *check_veths(struct doctor_ctx *ctx);
const char *check_tunnel(struct doctor_ctx *ctx);
const char *check_mtu(struct doctor_ctx *ctx);

/* check_kernel.c */
const char *check_forward(struct doctor_ctx *ctx);
const char *check_sysctl(struct doctor_ctx *ctx);
void check_rp_filter(struct doctor_ctx *ctx);
const char *check_modules(struct doctor_ctx *ctx);
const char *check_conntrack(struct doctor_ctx *ctx);
const char *check_neighbours(struct doctor_ctx *ctx);
const char *check_encryption(struct doctor_ctx *ctx);

/* check_nic.c */
const char *check_nic(struct doctor_ctx *ctx);

/* check_routing.c */
const char *check_routing(struct doctor_ctx *ctx);

/* check_containers.c */
const char *check_runtimes(struct doctor_ctx *ctx);
const char *check_names(struct doctor_ctx *ctx);

/* check_pods.c */
const char *check_pods(struct doctor_ctx *ctx);

/* check_other_cni.c */
const char *check_overlap(struct doctor_ctx *ctx);
const char *check_kube_proxy(struct doctor_ctx *ctx);
const char *check_networks(struct doctor_ctx *ctx);

/* check_files.c */
const char *check_managers(struct doctor_ctx *ctx);
const char *check_disk(struct doctor_ctx *ctx);
const char *check_cni(struct doctor_ctx *ctx);
