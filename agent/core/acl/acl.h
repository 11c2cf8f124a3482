/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides who may talk to whom (policy.md 2). Facts go in one at a time, and the filter follows at
 * the cost of what changed. The result depends on the facts, never on their order. This module
 * knows nothing of the core around it: not where a fact came from, nor whether more will come.
 *
 * objects.c keeps the namespaces and policies. Pods with the same namespace, labels and named ports
 * share one identity, as in Cilium (identities.c), so a selector is matched once for all of them
 * (match.c). The peers of a rule become a set of addresses (ipsets.c). The rules that apply to a
 * local pod become its chains (chains.c). budget.c limits the size of each namespace's sets.
 *
 * policies_lend() returns the chains and sets, and io/ruleset writes them to nftables.
 */
#include <sodium/crypto_generichash.h>

#include "base/arena.h"
#include "base/bitmap.h"
#include "base/vec.h"
#include "core/api/k8s_objects.h"
#include "core/api/out.h"
#include "core/api/ruleset.h"

/* ---- acl.c */

struct policies *policies_new(void);
void policies_free(struct policies *policies);

/* ---- identities, each held once */

struct held_identity {
	struct identity_id id;
	const char *ns;
	struct space *space; /* private to acl/ */
	uint64_t sketch;     /* of its labels; private to acl/ */
	uint16_t len;        /* of identity_bytes() */
	uint16_t n_labels, n_ports;
	bool unlabelled; /* only its namespace is known */
};

/* Empty: it would be larger than IDENTITY_BYTES_MAX. */
struct bytes identity_pack(const struct kind *kind, struct arena *arena);
/* As it travels and is stored: one identity has one form. */
struct bytes identity_bytes(const struct held_identity *kind, struct arena *arena);
/* Its texts last as long as the identity. */
const struct kind *identity_unpack(const struct held_identity *kind, struct arena *arena);
/* NULL: it has none */
const char *identity_label(const struct held_identity *kind, const char *key);
/* What it costs in a slice (protocol.md 2.14). Every agent must count alike. */
size_t identity_weight(const struct held_identity *kind);
/* Takes a reference. The bytes are untrusted; NULL: identity_pack() has not made them. */
const struct held_identity *identity_hold(struct policies *policies, struct bytes bytes);
/* Takes a reference. NULL: nobody holds it. */
const struct held_identity *identity_hold_id(struct policies *policies,
					     const struct identity_id *id);
/* Takes a reference to the identity of a pod whose labels are not known. NULL: `ns` is no name. */
const struct held_identity *identity_hold_unlabelled(struct policies *policies, const char *ns);
void identity_release(struct policies *policies, const struct held_identity *kind); /* or NULL */

/* ---- facts. Everything is copied; an identity gets a reference of its own. */

/* Adds, replaces or removes a namespace or a policy. False: there are too many. A policy for which
 * there is no room leaves a stub that isolates its namespace (policy.md 2.1). */
bool policies_put(struct policies *policies, const struct object *object);
const struct object *policies_find(const struct policies *policies, enum object_type type,
				   const char *ns, const char *name);
/* In order of namespace and name; NULL behind the last. */
const struct object *policies_at(const struct policies *policies, enum object_type type, size_t i);
size_t policies_count(const struct policies *policies, enum object_type type);
/* False: it is beyond a bound of policy.md 2.1 even without other policies. */
bool policy_can_fit(const struct object *policy);
/* As in struct filter_rule. */
uint64_t policy_id(const struct object *policy);

/* True: each namespace has an object, so the labels of one without are not known yet. */
void policies_expect_namespaces(struct policies *policies, bool expected);
void policies_set_range(struct policies *policies, struct prefix range, struct prefix48 prefix6);
/* Another node's pod. NULL: there is none, or its labels are not known. */
void policies_set_remote(struct policies *policies, uint32_t ip, const struct held_identity *kind);
/* The pods of this block are known, or there can be none. At first no block is. */
void policies_set_known(struct policies *policies, uint32_t block_base, bool known);
/* A node address, and that node's address outside the range. None: it is no node's any more. */
void policies_set_node(struct policies *policies, uint32_t ip, struct ip outside);

struct local_pod {
	const char *host_if;
	uint32_t ip;
	const char *ns;                   /* empty: not known either */
	const struct held_identity *kind; /* NULL: not known */
	bool held;                        /* as in struct filter_pod */
	bool open;                        /* it has no chains, though it is a peer of others */
};

void policies_set_local(struct policies *policies, const struct local_pod *pod);
void policies_remove_local(struct policies *policies, const char *host_if);

/* ---- results */

/* The pods of this address's block are known. */
bool policies_know(const struct policies *policies, uint32_t ip);
/* Of the pod at this address, on any node; or NULL. */
const struct held_identity *policies_identity_at(const struct policies *policies, uint32_t ip);
/* One sentence if the filter that was last lent allows less than the policies say, because they are
 * beyond a bound (policy.md 2.1); or NULL. */
const char *policies_excess(const struct policies *policies, struct arena *arena);

bool policies_changed(const struct policies *policies); /* perhaps, since the last lending */
void policies_lend(struct policies *policies, struct arena *arena, struct filter *ret);
/* The wanted chain of this side's pod refuses it; as `refuses` in struct filter. Unlike
 * policies_judge(), this knows the budgets that a namespace has on one node. */
bool policies_refuse(const struct policies *policies, const struct flow *flow,
		     enum direction direction);
/* The policies that isolate the pods of this chain, in the arena; 0 for an unknown chain. */
size_t policies_of_chain(const struct policies *policies, uint64_t chain, struct arena *arena,
			 const struct object *const **ret);

struct ruling {
	bool allowed;
	enum ruling_reason reason;
	const struct object *by; /* RULE */
	size_t rule;             /* its index there */
	size_t n_isolating;
	const struct object *const *isolating;
	const struct object *excess; /* one of these is beyond the bounds, and allows nothing */
};

struct judgement {
	bool allowed;
	struct ruling sides[DIRECTIONS]; /* EGRESS of the sender, INGRESS of the receiver */
};

/* For any two ends, on this node or not, straight from the facts: it does not read the filter.
 * `same_node`: the sender is the node on which the receiver runs. */
void policies_judge(const struct policies *policies, const struct flow *flow, bool same_node,
		    struct arena *arena, struct judgement *ret);

/* ---- format.c */

const char *acl_format_labels(struct out *out, const struct labels *labels);
/* As kubectl takes it after -l; empty if it selects all. */
const char *acl_format_selector(struct out *out, const struct selector *selector);
/* "app=web or 192.0.2.0/24 on tcp/80" */
const char *acl_format_rule(struct out *out, const struct policy_rule *rule);
/* All its rules, or "nothing". */
const char *acl_format_side(struct out *out, const struct policy_side *side);
/* "tcp/80", "icmp" */
const char *acl_format_port(struct out *out, const struct flow *flow);
const char *acl_format_direction(enum direction direction);
