/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "config/config.h"
#include "core/api/event.h"
#include "doctor/doctor.h"
#include "io/netlink/rtnl.h"
#include "log/log.h"

/*
 * What all checks share: the agent's status, its settings, the host's links, and ways to report. A
 * check that needs more reads it itself.
 */

#define DOCTOR_CONF OPTIONS_CONF

/* Why a check is unseen. */
#define DOCTOR_NO_AGENT "only the agent knows it"
#define DOCTOR_NO_FILES "the host's files cannot be seen from a container"

/* Where a plain `weftctl migrate clean` looks (io/weave/weave.h). */
#define DOCTOR_WEAVE_PLACES ((struct weave_places){ "", "", "" })

/* These need a variable `doctor`. The text lives as long as the report. */
#define SAY(...)     arena_printf(&ctx->report->arena, __VA_ARGS__)
#define SAY_ERR(err) SAY("%s", log_words((char[LOG_WORDS_MAX]){ 0 }, err))
#define SAY_IP(ip)   SAY("%s", text_ip(TEXT_BUF(IP), (ip).b, (ip).len))

enum { DOCTOR_NODES_MAX = 32, DOCTOR_CLAIMS_MAX = 128 };

/* Another node, as an end of packets. */
struct doctor_node {
	struct ip ip;
	const Weft__Local__Peer *peer; /* NULL: only its address is known */
};

struct doctor_ctx {
	struct doctor_report *report;
	const char *check; /* the one that runs */
	const struct doctor_agent *agent;
	const Weft__Local__Status *status; /* NULL: no agent answers */
	size_t n_claims;
	const void *claims[DOCTOR_CLAIMS_MAX]; /* faults and sentences that a check has reported */

	struct options options;    /* the agent's, or those that it would start with */
	struct err options_error;  /* then they are the defaults */
	const char *options_blind; /* the same: why they cannot be read; or NULL */
	struct prefix range;
	bool in_container; /* the host's /etc, /run and /lib are not visible */

	struct netlink route, netfilter;
	const char *links_blind, *rules_blind; /* why they cannot be read; or NULL */
	size_t n_links, cap_links, n_addresses, cap_addresses;
	struct rtnl_link *links;
	struct rtnl_address *addresses;
	struct underlay underlay;
	size_t n_nodes;
	struct doctor_node nodes[DOCTOR_NODES_MAX]; /* those in trouble first */

	struct others *others;     /* NULL until a check has read them */
	bool wrong_cluster_cidr;   /* then it is the last finding of the check `kube-proxy` */
	bool weave_runs;           /* known after the check `weave` */
	struct prefix weave_range; /* likewise, of a Weave in use; length 0: there is none */
};

static inline bool is_word(const char *text, const char *word)
{
	return strcmp(text, word) == 0;
}

static inline bool begins_with(const char *text, const char *head)
{
	return strncmp(text, head, strlen(head)) == 0;
}

void doctor_add(struct doctor_ctx *ctx, struct finding finding);
/* Returns NULL, so that a check can end with it. */
const char *doctor_unseen(struct doctor_ctx *ctx, const char *why);
/* For one of io/'s sentences, which may end in HINT_RUN and a command. Never for a peer's text. */
void doctor_add_sentence(struct doctor_ctx *ctx, const char *sentence, const char *effect);

/* A check claims the parts of the status that it reports. The last check reports the others. */
void doctor_claim(struct doctor_ctx *ctx, const void *part);
bool doctor_is_claimed(const struct doctor_ctx *ctx, const void *part);
/* Claims the detail and the warnings with this code. Returns the last text, or NULL. */
const char *doctor_claim_warning(struct doctor_ctx *ctx, enum warning_code code);
/* Claims the fault of this node with this code. Returns its `next`, or NULL. */
const char *doctor_claim_fault(struct doctor_ctx *ctx, enum fault_code code);

/* By its own rule, or by that of a peer. */
bool doctor_encrypts(const struct doctor_ctx *ctx);

/* Commands for systemd or for Kubernetes, whichever runs the agent. */
const char *doctor_restart_command(struct doctor_ctx *ctx);
const char *doctor_set_command(struct doctor_ctx *ctx, const char *flag, const char *value);

const struct rtnl_link *doctor_link_named(const struct doctor_ctx *ctx, const char *name);
bool doctor_link_is_ours(const struct rtnl_link *link);
/* May it stand in a command? */
bool doctor_is_plain_path(const char *path);
bool doctor_parse_ip(const char *text, struct ip *ret);
const char *doctor_prefix(struct doctor_ctx *ctx, struct prefix prefix);
uint64_t doctor_repairs(const struct doctor_ctx *ctx, enum drift_kind kind);

/* A text file, also of /proc, up to its first 4 MiB. NULL, and errno: it cannot be read. */
char *doctor_read(struct doctor_ctx *ctx, const char *path);
/* The number in such a file; -1: there is none. */
long long doctor_read_number(struct doctor_ctx *ctx, const char *path);
/* Cuts the next line off *rest, without blanks at its ends. NULL after the last. */
char *doctor_next_line(char **rest);

/* ---- collect.c */

/* Gathers what all checks share. A part that cannot be read is marked as blind. */

/* The caller has set `report`, `agent` and `status`. */
void collect_gather(struct doctor_ctx *ctx);
void collect_done(struct doctor_ctx *ctx);

/* The underlay that an agent with these flags would choose. */
struct underlay collect_underlay(struct doctor_ctx *ctx, struct ip node_ip, const char *iface);

/* Adds the report's lines. */
void collect_describe(struct doctor_ctx *ctx);

/* ---- kube_proxy.c */

/* Reads what kube-proxy has put into nftables and iptables-legacy, for IPv4. */

struct others {
	struct prefix range; /* of pods; the caller sets it */
	const char *blind;   /* the caller's: why they could not be read */
	bool has_services;
	uint32_t service_in_range;  /* a Service's address; 0: none is there */
	struct prefix cluster_cidr; /* kube-proxy masquerades all other clients; length 0: none */
};

int others_read(struct netlink *nl, struct others *others, struct err *err);

/* ---- the checks */

/*
 * The checks, which doctor.c runs. Each adds its findings, and returns what is so if it added none.
 * The test of each is a function of the same name in test/rig/doctor.
 */

/* check_agent.c */
const char *check_agent(struct doctor_ctx *ctx);
const char *check_versions(struct doctor_ctx *ctx);
const char *check_identity(struct doctor_ctx *ctx);
const char *check_clock(struct doctor_ctx *ctx);
const char *check_ledger(struct doctor_ctx *ctx);
const char *check_status(struct doctor_ctx *ctx);

/* check_paths.c */
const char *check_underlay(struct doctor_ctx *ctx);
const char *check_tcp(struct doctor_ctx *ctx);
const char *check_tunnel(struct doctor_ctx *ctx);
const char *check_mtu(struct doctor_ctx *ctx);

/* check_kernel.c */
const char *check_forward(struct doctor_ctx *ctx);
const char *check_sysctl(struct doctor_ctx *ctx);
const char *check_modules(struct doctor_ctx *ctx);
const char *check_conntrack(struct doctor_ctx *ctx);
const char *check_neighbours(struct doctor_ctx *ctx);
const char *check_encryption(struct doctor_ctx *ctx);

/* check_routing.c */
const char *check_routing(struct doctor_ctx *ctx);

/* check_pods.c */
const char *check_pods(struct doctor_ctx *ctx);

/* check_other_cni.c */
const char *check_overlap(struct doctor_ctx *ctx);
const char *check_kube_proxy(struct doctor_ctx *ctx);
const char *check_networks(struct doctor_ctx *ctx);
const char *check_weave(struct doctor_ctx *ctx);
/* All but `proxy`. Like the check, it notes in `doctor` whether Weave runs, and its range. */
struct doctor_migration check_weave_describe(struct doctor_ctx *ctx);

/* check_files.c */
const char *check_managers(struct doctor_ctx *ctx);
const char *check_disk(struct doctor_ctx *ctx);
const char *check_cni(struct doctor_ctx *ctx);
