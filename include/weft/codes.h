/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Codes for all the states that one program reports to another.
 *
 * Programs act on these codes and never on the text of a message, so messages can be reworded
 * freely. The numbers are used in local.proto, and some also in peer.proto and on disk, so always
 * add a new code at the end of its list.
 *
 * Each list defines an enum and a function that returns a code's name. The names appear in tables,
 * in `-o json`, on the web page and in /metrics. Several codes may share a name. A code from a
 * newer program has the name "unknown".
 */
#include <stdbool.h>
#include <stdint.h>

#include "weft/faults.h"

/* clang-format off */
#define CODE_ENUM(code, name) code,
#define CODE_NAME(code, name) name,
#define CODE_NAMES(function, LIST) \
	static inline const char *function(uint32_t code) \
	{ \
		static const char *const names[] = { LIST(CODE_NAME) }; \
		return code < sizeof(names) / sizeof(names[0]) ? names[code] : "unknown"; \
	}

/* ---- the state of this node's agent and pods */

#define AGENT_STATE_LIST(X) \
	X(AGENT_IS_UNKNOWN, "") \
	X(AGENT_IS_SEARCHING, "searching") \
	X(AGENT_IS_WAITING, "waiting") \
	X(AGENT_IS_ATTACHING, "attaching") \
	X(AGENT_IS_READY, "ready") \
	X(AGENT_IS_GOSSIPING, "gossiping") \
	X(AGENT_IS_LEAVING, "leaving") \
	X(AGENT_IS_LEFT, "left") \
	X(AGENT_IS_DENIED, "denied") \
	X(AGENT_IS_REFUSED, "refused") \
	X(AGENT_IS_STOPPING, "stopping")
enum agent_state { AGENT_STATE_LIST(CODE_ENUM) };
CODE_NAMES(agent_state_name, AGENT_STATE_LIST)

#define HEALTH_STATE_LIST(X) \
	X(HEALTH_WELL, "well") \
	X(HEALTH_UNSURE, "unsure") \
	X(HEALTH_BROKEN, "broken")
enum health_state { HEALTH_STATE_LIST(CODE_ENUM) };
CODE_NAMES(health_state_name, HEALTH_STATE_LIST)

#define POD_STATUS_LIST(X) \
	X(POD_IS_NEW, "new") \
	X(POD_IS_RECORDING, "recording") \
	X(POD_IS_ATTACHING, "attaching") \
	X(POD_IS_UP, "up") \
	X(POD_IS_DETACHING, "detaching") \
	X(POD_IS_UNPLUGGED, "no interface") \
	X(POD_IS_ORPHAN, "orphan") \
	X(POD_IS_FOREIGN, "foreign block")
enum pod_status { POD_STATUS_LIST(CODE_ENUM) };
CODE_NAMES(pod_status_name, POD_STATUS_LIST)

/* Whether the eBPF fast path speeds up established connections, or why it does not. Pods work
 * without it, so none of these codes is a fault. */
#define FAST_PATH_LIST(X) \
	X(FAST_PATH_UNKNOWN, "") \
	X(FAST_PATH_OFF, "off") \
	X(FAST_PATH_NOT_LOADED, "not_loaded") \
	X(FAST_PATH_EBPF_NO_SYSCTLS, "ebpf_no_sysctls") \
	X(FAST_PATH_EBPF, "ebpf") \
	X(FAST_PATH_EBPF_NOT_PERMITTED, "ebpf_not_permitted") \
	X(FAST_PATH_EBPF_REFUSED, "ebpf_refused") \
	X(FAST_PATH_EBPF_FAILED, "ebpf_failed") \
	X(FAST_PATH_EBPF_IPSEC, "ebpf_ipsec")
enum fast_path { FAST_PATH_LIST(CODE_ENUM) };
CODE_NAMES(fast_path_name, FAST_PATH_LIST)

/* The kind of kernel object that another program changed, and the agent repaired. */
#define DRIFT_KIND_LIST(X) \
	X(DRIFT_TUNNEL, "tunnel") \
	X(DRIFT_UNDERLAY, "underlay") \
	X(DRIFT_ADDRESS, "address") \
	X(DRIFT_ROUTE, "route") \
	X(DRIFT_NEIGHBOUR, "neighbour") \
	X(DRIFT_FDB, "fdb") \
	X(DRIFT_HOST_VETH, "host_veth") \
	X(DRIFT_SYSCTL, "sysctl") \
	X(DRIFT_TABLE, "table") \
	X(DRIFT_FIREWALL, "firewall")
enum drift_kind { DRIFT_KIND_LIST(CODE_ENUM) DRIFT_KINDS };
CODE_NAMES(drift_kind_name, DRIFT_KIND_LIST)

#define EVENT_LEVEL_LIST(X) \
	X(SEVERITY_INFO, "info") \
	X(SEVERITY_WARN, "warn") \
	X(SEVERITY_ERR, "err")
enum event_level { EVENT_LEVEL_LIST(CODE_ENUM) };
CODE_NAMES(event_level_name, EVENT_LEVEL_LIST)

/* ---- the state of other nodes, and of the paths to them */

#define LIVENESS_LIST(X) \
	X(LIVENESS_ALIVE, "alive") \
	X(LIVENESS_SUSPECT, "suspect") \
	X(LIVENESS_DOWN, "down") \
	X(LIVENESS_UNHEARD, "not heard of") \
	X(LIVENESS_LEFT, "left") \
	X(LIVENESS_SELF, "this node") \
	X(LIVENESS_OFF, "off") \
	X(LIVENESS_REMOVED, "removed")
enum liveness { LIVENESS_LIST(CODE_ENUM) };
CODE_NAMES(liveness_name, LIVENESS_LIST)

#define PEER_CONN_LIST(X) \
	X(PEER_CONN_NONE, "none") \
	X(PEER_CONN_DIALLED, "dialled") \
	X(PEER_CONN_ACCEPTED, "accepted") \
	X(PEER_CONN_SELF, "self")
enum peer_conn { PEER_CONN_LIST(CODE_ENUM) };
CODE_NAMES(peer_conn_name, PEER_CONN_LIST)

/* Why there is no connection to an address that this node dials. */
#define TARGET_STATE_LIST(X) \
	X(TARGET_NO_ANSWER, "no answer") \
	X(TARGET_NO_ADDRESS, "no address") \
	X(TARGET_REFUSES, "refuses") \
	X(TARGET_WRONG_SECRET, "refuses")
enum target_state { TARGET_STATE_LIST(CODE_ENUM) };
CODE_NAMES(target_state_name, TARGET_STATE_LIST)

/* The result of probing the path to a peer. UNREACHABLE_IN means that the measuring node receives
 * nothing from the peer. */
#define QUERY_PATH_STATE_LIST(X) \
	X(QUERY_PATH_UNKNOWN, "not measured") \
	X(QUERY_PATH_UNREACHABLE_IN, "unreachable in") \
	X(QUERY_PATH_UNREACHABLE_OUT, "unreachable out") \
	X(QUERY_PATH_UNREACHABLE, "unreachable") \
	X(QUERY_PATH_SILENT, "silent") \
	X(QUERY_PATH_SMALL, "small") \
	X(QUERY_PATH_NO_TCP, "no tcp") \
	X(QUERY_PATH_LOSSY, "lossy") \
	X(QUERY_PATH_REACHABLE, "reachable")
enum __attribute__((packed)) query_path_state {
	QUERY_PATH_STATE_LIST(CODE_ENUM) QUERY_PATH_STATES
};
CODE_NAMES(query_path_state_name, QUERY_PATH_STATE_LIST)

/* ---- encryption between nodes */

/* The values of --encrypt, weakest first. Whatever the value, a node that has a public address or
 * is behind NAT behaves as with ENCRYPT_ALL. */
#define ENCRYPT_RULE_LIST(X) \
	X(ENCRYPT_AUTO, "auto") \
	X(ENCRYPT_ALL, "all")
enum encrypt_rule { ENCRYPT_RULE_LIST(CODE_ENUM) };
CODE_NAMES(encrypt_rule_name, ENCRYPT_RULE_LIST)

/* The state of encryption between two nodes. EXPOSED means that their traffic is still unencrypted
 * although they require encryption. */
#define PAIR_STATE_LIST(X) \
	X(PAIR_IS_NONE, "") \
	X(PAIR_IS_PLAIN, "plain") \
	X(PAIR_IS_ENCRYPTED, "encrypted") \
	X(PAIR_IS_CHANGING, "changing") \
	X(PAIR_IS_EXPOSED, "exposed") \
	X(PAIR_IS_CUT, "cut")
enum pair_state { PAIR_STATE_LIST(CODE_ENUM) PAIR_STATES };
CODE_NAMES(pair_state_name, PAIR_STATE_LIST)

/* Why a node has no WireGuard device. */
#define WG_TROUBLE_LIST(X) \
	X(WG_NO_TROUBLE, "") \
	X(WG_NO_MODULE, "no module") \
	X(WG_PORT_TAKEN, "port taken") \
	X(WG_REFUSED, "refused")
enum wg_trouble { WG_TROUBLE_LIST(CODE_ENUM) };
CODE_NAMES(wg_trouble_name, WG_TROUBLE_LIST)

/* ---- the ledger: its leader, storage, blocks and addresses */

/* The state of the leader. Only the leader itself reports ASKING (it is checking whether other
 * nodes have a newer ledger) and RESTORING (it has to recover its ledger before it can write). */
#define LEADER_STATE_LIST(X) \
	X(LEADER_IS_UNKNOWN, "unknown") \
	X(LEADER_IS_ALIVE, "alive") \
	X(LEADER_IS_MOVING, "moving") \
	X(LEADER_IS_MISSING, "missing") \
	X(LEADER_IS_ASKING, "asking") \
	X(LEADER_IS_RESTORING, "restoring")
enum leader_state { LEADER_STATE_LIST(CODE_ENUM) };
CODE_NAMES(leader_state_name, LEADER_STATE_LIST)

#define LEDGER_STORE_LIST(X) \
	X(LEDGER_IN_FILE, "file") \
	X(LEDGER_IN_KUBERNETES, "kubernetes") \
	X(LEDGER_IN_ETCD, "etcd")
enum ledger_store { LEDGER_STORE_LIST(CODE_ENUM) };
CODE_NAMES(ledger_store_name, LEDGER_STORE_LIST)

#define BLOCK_STATE_LIST(X) \
	X(BLOCK_FREE, "free") \
	X(BLOCK_OWNED, "owned") \
	X(BLOCK_COOLING, "cooling") \
	X(BLOCK_HELD, "held")
enum __attribute__((packed)) block_state { BLOCK_STATE_LIST(CODE_ENUM) };
CODE_NAMES(block_state_name, BLOCK_STATE_LIST)

/* The reason why an address block was assigned to a node or taken from it (protocol.md 3.5). */
#define EVIDENCE_LIST(X) \
	X(EVIDENCE_NONE, "") \
	X(EVIDENCE_GRANTED, "granted") \
	X(EVIDENCE_HELD, "held") \
	X(EVIDENCE_RELEASED, "released") \
	X(EVIDENCE_LEFT, "left") \
	X(EVIDENCE_FORGOTTEN, "forgotten") \
	X(EVIDENCE_NODE_GONE, "node-deleted") \
	X(EVIDENCE_AGED, "node-down") \
	X(EVIDENCE_RECOVERED, "recovered")
enum evidence { EVIDENCE_LIST(CODE_ENUM) EVIDENCE_COUNT };
CODE_NAMES(evidence_name, EVIDENCE_LIST)

#define ADDRESS_STATE_LIST(X) \
	X(ADDRESS_IS_UNKNOWN, "unknown") \
	X(ADDRESS_IS_USED, "used") \
	X(ADDRESS_IS_QUARANTINED, "quarantined") \
	X(ADDRESS_IS_UNUSED, "unused") \
	X(ADDRESS_IS_RESERVED, "reserved") \
	X(ADDRESS_IS_UNCONFIRMED, "unconfirmed") \
	X(ADDRESS_IS_NODE, "node") \
	X(ADDRESS_IS_ELSEWHERE, "elsewhere") \
	X(ADDRESS_IS_COOLING, "cooling") \
	X(ADDRESS_IS_FREE, "free") \
	X(ADDRESS_IS_OUTSIDE, "outside")
enum address_state { ADDRESS_STATE_LIST(CODE_ENUM) };
CODE_NAMES(address_state_name, ADDRESS_STATE_LIST)

/* ---- policies and traces */

/* The state of policy enforcement on a node. In WAITING and HOLDING, the agent cannot build its
 * rules yet. Pods are unfiltered in WAITING, and keep their previous rules in HOLDING. */
#define POLICY_STATE_LIST(X) \
	X(POLICY_IS_OFF, "off") \
	X(POLICY_IS_ENFORCING, "enforcing") \
	X(POLICY_IS_WAITING, "waiting") \
	X(POLICY_IS_HOLDING, "holding")
enum policy_state { POLICY_STATE_LIST(CODE_ENUM) };
CODE_NAMES(policy_state_name, POLICY_STATE_LIST)

/* Whether the policies allow a flow. The order matters: the sender's egress and the receiver's
 * ingress are evaluated separately, and the higher value is the overall result. */
#define VERDICT_LIST(X) \
	X(VERDICT_ALLOWED, "allowed") \
	X(VERDICT_UNKNOWN, "unknown") \
	X(VERDICT_REFUSED, "refused")
enum verdict { VERDICT_LIST(CODE_ENUM) };
CODE_NAMES(verdict_name, VERDICT_LIST)

/* Why a flow is allowed or refused in one direction, ingress or egress. */
#define RULING_REASON_LIST(X) \
	X(RULING_NO_POD, "no pod") \
	X(RULING_ITSELF, "itself") \
	X(RULING_OWN_NODE, "own node") \
	X(RULING_NOT_ISOLATED, "not isolated") \
	X(RULING_OTHER_NETWORK, "other network") \
	X(RULING_RULE, "rule") \
	X(RULING_ISOLATED, "isolated") \
	X(RULING_NOT_ENFORCED, "not enforced") \
	X(RULING_BUDGET, "budget") \
	X(RULING_UNKNOWN, "unknown")
enum ruling_reason { RULING_REASON_LIST(CODE_ENUM) };
CODE_NAMES(ruling_reason_name, RULING_REASON_LIST)

#define END_TYPE_LIST(X) \
	X(END_POD, "pod") \
	X(END_NODE, "node") \
	X(END_OUTSIDE, "outside") \
	X(END_UNUSED, "unused") \
	X(END_UNKNOWN, "unknown")
enum end_type { END_TYPE_LIST(CODE_ENUM) };
CODE_NAMES(end_type_name, END_TYPE_LIST)

#define HOP_RESULT_LIST(X) \
	X(HOP_OK, "ok") \
	X(HOP_UNKNOWN, "unknown") \
	X(HOP_DROPPED, "dropped")
enum hop_result { HOP_RESULT_LIST(CODE_ENUM) };
CODE_NAMES(hop_result_name, HOP_RESULT_LIST)
/* clang-format on */

static inline bool query_path_is_faulty(uint32_t state)
{
	return state != QUERY_PATH_UNKNOWN && state != QUERY_PATH_SILENT &&
	       state < QUERY_PATH_REACHABLE;
}

static inline bool query_path_is_unreachable(uint32_t state)
{
	return state >= QUERY_PATH_UNREACHABLE_IN && state <= QUERY_PATH_UNREACHABLE;
}

/* A Kubernetes node's role, which decides whether it may become the leader (protocol.md 2.11).
 * ROLE_ANY means that the cluster has no control-plane Nodes, so any node may lead. */
enum node_role { ROLE_UNKNOWN, ROLE_ANY, ROLE_CONTROL_PLANE, ROLE_WORKER };
