/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The whole state of one agent, for the modules of the core alone. Each part belongs to the module
 * of its name; a module that needs another's part goes through that module's functions where they
 * exist.
 */
#include "base/prng.h"
#include "core/acl/acl.h"
#include "core/api/mutants.h"
#include "core/api/out.h"
#include "core/api/token_bucket.h"
#include "core/core.h"
#include "core/diag/member_events.h"
#include "core/ipam/blocks.h"
#include "core/ipam/client.h"
#include "core/ipam/clock_jump.h"
#include "core/ipam/ipv6.h"
#include "core/ipam/persist.h"
#include "core/ipam/pods.h"
#include "core/ipam/session.h"
#include "core/leader/catch_up.h"
#include "core/leader/election.h"
#include "core/leader/force.h"
#include "core/leader/k8s_lease.h"
#include "core/leader/k8s_store.h"
#include "core/leader/node_gc.h"
#include "core/leader/readdress.h"
#include "core/leader/session_check.h"
#include "core/leader/token_review.h"
#include "core/leader/transfer.h"
#include "core/ledger/ledger.h"
#include "core/ledger/writer.h"
#include "core/member/adopt.h"
#include "core/member/backpressure.h"
#include "core/member/conn.h"
#include "core/member/dial.h"
#include "core/member/failure_detector.h"
#include "core/member/gossip.h"
#include "core/member/indirect_ping.h"
#include "core/member/keyring.h"
#include "core/member/suspicion.h"
#include "core/member/table.h"
#include "core/node/k8s_nodes.h"
#include "core/pod/cni.h"
#include "core/pod/gc.h"
#include "core/replica/snapshot.h"
#include "core/replica/sync.h"
#include "core/replica/trust.h"
#include "core/route/desired.h"
#include "core/route/direct.h"
#include "core/route/probe.h"
#include "core/route/wg.h"
#include "core/status/health.h"

struct core {
	struct core *top; /* the first argument of each hook */
	const struct member_hooks *member_hooks;
	const struct replica_hooks *replica_hooks;
	const struct ipam_hooks *ipam_hooks;
	const struct pod_hooks *pod_hooks;
	struct out out;
	bool started, stopping;
	struct instant started_at;
	struct config settings; /* as START told them; range: see ipam/range.h; peers: not kept */
	struct prng prng;
	struct underlay underlay;
	struct ip last_ip;    /* of the underlay; stays while there is none */
	uint8_t underlay_len; /* of its address, or of its last one: the tunnel's family */
	uint32_t last_mtu; /* the tunnel's, also while there is no underlay; 0: there never was */

	struct members members;
	struct crowd crowd;
	struct gossip gossip;
	struct repair repair;
	struct sheets *sheets;
	struct links links;
	struct keys keys;
	struct dial dial;
	struct detector detector;
	struct probes probes;
	struct accusations accusations;
	struct paths paths;
	struct platform platform;
	struct lease lease;
	struct shared shared;
	struct health health;
	struct roster roster;
	struct surveys *surveys;

	struct ledger view;  /* what we show and act on */
	struct uuid cluster; /* from disk or the view; zero: none yet */
	struct trust trust;
	struct feeds feeds;
	struct backup backup;
	struct adopt adopt;
	bool founding;
	bool logs_lost; /* of a cluster that was here: none is founded on such a disk */
	struct keeper *keeper;
	struct terms terms;
	struct handover handover;
	struct take take;
	struct moved moved;
	struct witness witness;
	struct quota command_quota, name_quota; /* the keeper's (leader/commands.c) */
	struct inquiries inquiries;
	struct reviews reviews;
	struct reclaims reclaims;
	uint32_t forget_client; /* waits for its RECLAIM; 0: none */
	struct session session;
	struct orders orders;
	struct durable durable;
	struct clock clock;
	struct blocks blocks;
	struct instant limit_not_before; /* the next LIMIT */
	uint32_t range_client;           /* waits for its RANGE; 0: none */
	struct ipv6 ipv6;
	struct direct direct;
	struct lanes lanes;
	struct pods pods;
	struct pod_requests pod_requests;
	struct pod_gc pod_gc;

	struct policies *policies;
	struct catalog *catalog;
	struct labelling *labelling;
	struct enforcing *enforcing;
	struct refusals *refusals; /* NULL before the first */
	struct tallies *tallies;   /* the same */
	struct watch *watch;
	struct trace *trace;           /* NULL: none runs */
	struct trace_kept *trace_kept; /* NULL: the page has caused none of late */

	struct forwarding forwarding;
	struct kernel_report kernel;
	uint64_t kernel_passes, kernel_repaired[DRIFT_KINDS];
	struct {                /* another agent that runs with our identity (duplicate_id.c) */
		uint64_t nonce; /* the one met last */
		struct instant seen; /* when */
		struct instant
			until; /* the alarm ends then unless it is met again; never: no alarm */
	} clone;
	enum store_file trouble_of;
	char peers_trouble[TEXT_LEN_MAX + 1];   /* of a reload or --peers-file; or empty */
	char runtime_trouble[TEXT_LEN_MAX + 1]; /* no ADD can come; or empty */
	char runtime_warning[TEXT_LEN_MAX + 1]; /* the runtime may not ask us; or empty */
	enum warning_code runtime_warning_code;
	char trouble[TEXT_LEN_MAX + 1];   /* of the stores: said in status until it is over */
	uint32_t weave_stage, weave_pods; /* for surveys */
};

/* duplicate_id.c */
void clone_met(struct core *core, uint64_t nonce);
bool clone_alarm(const struct core *core); /* no new address or block until it ends */

/* node.c: questions about the whole state that several modules ask */
void core_trouble_over(struct core *core, enum store_file file);
bool core_in_cluster(const struct core *core);
struct endpoint core_listen(const struct core *core);
/* This node's address as other nodes see it; or none. */
struct ip core_address(const struct core *core);
/* What fits through the tunnel over an underlay with this MTU and family; 0: nothing. */
uint32_t core_tunnel_mtu(uint32_t underlay_mtu, uint8_t ip_len);
uint32_t core_lane_mtu(uint32_t underlay_mtu, uint8_t ip_len, enum lane lane);
/* Of the tunnel and of pods; 0 if nothing fits into the underlay's packets. */
uint32_t core_pod_mtu(const struct underlay *underlay);
/* NULL unless it has our boot: only one of two agents with a uid speaks (protocol.md 2.7). */
const struct peer_row *core_own_row(const struct core *core);
/* Of any row, ATTACHED or not. */
const char *core_name_of(const struct core *core, const struct uid *uid);
/* A node address counts only in a block of that node (protocol.md 2.7). */
bool core_owns_address(const struct core *core, const struct uid *uid, uint32_t ip);
