/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Compiles network policies into the filter for this node's pods (policy.md 2). The caller supplies
 * policies, namespaces, pods and nodes one at a time, and only the affected chains and sets are
 * updated. The result does not depend on the order of the inputs. This folder does not know where
 * an input came from, or whether more will follow.
 *
 * objects.c keeps the namespaces and policies. Pods that look alike to policies share one identity,
 * as in Cilium (identity.c), so a selector is matched once for all of them (match.c). The peers of
 * a rule become a set of addresses (sets.c). The rules that apply to a local pod become its chains
 * (chains.c). budget.c limits the size of each namespace's sets. boundary.c keeps the containers of
 * different networks apart.
 *
 * acl_export() returns the resulting filter, and io/ruleset writes it to nftables.
 */
#include <sodium/crypto_generichash.h>

#include "base/arena.h"
#include "base/bitmap.h"
#include "base/vec.h"
#include "core/api/k8s_objects.h"
#include "core/api/out.h"
#include "core/api/filter.h"
#include "weft/containers.h"

/* ---- creating and freeing the compiler's state */

struct policies *acl_new(void);
void acl_free(struct policies *policies);

/* ---- pod identities: one shared copy of each combination of namespace, labels and ports */

struct held_identity {
	struct identity_id id;
	const char *ns;
	struct ns_state *space; /* private to acl/ */
	uint64_t bloom;         /* a Bloom filter of the labels; private to acl/ */
	uint16_t len;           /* the length of identity_bytes() */
	uint16_t n_labels, n_ports;
	bool unlabelled; /* the pod's labels are unknown; only its namespace is known */
	/* A container whose runtime has not revealed its labels yet, so only its namespace and
	 * networks are known. */
	bool incomplete;
};

/* Encodes an identity. The result is empty if it would exceed IDENTITY_BYTES_MAX. */
struct bytes identity_pack(const struct pod_identity *identity, struct arena *arena);
/* Returns the identity in the encoding of identity_pack(), which is sent to other nodes and stored
 * in /run. */
struct bytes identity_bytes(const struct held_identity *identity, struct arena *arena);
/* Decodes an identity. The result's strings are valid while the caller has a reference to the
 * identity. */
const struct pod_identity *identity_unpack(const struct held_identity *identity,
					   struct arena *arena);
/* Returns the label's value, or NULL if the identity has no such label. */
const char *identity_label(const struct held_identity *identity, const char *key);
/* Hashes a label to two bits of a 64-bit Bloom filter. A pod whose filter lacks either bit cannot
 * have the label, so most pods can be ruled out without comparing strings. */
uint64_t identity_label_bloom(const char *key, const char *value);
/* Estimates an identity's memory use, as its encoded size plus a fixed overhead for each label and
 * port. A node may announce only a limited total weight for the pods of one block (protocol.md
 * 2.14). All agents must compute the same value, or a receiver could reject an announcement that
 * its sender considers valid. */
size_t identity_weight(const struct held_identity *identity);
/* Decodes an identity from untrusted bytes, and takes a reference. Returns NULL unless the bytes
 * are in canonical form: valid strings, with the labels sorted by key and no key repeated. */
const struct held_identity *identity_hold(struct policies *policies, struct bytes bytes);
/* Looks up a stored pod identity by its id, and takes a reference that the caller must drop with
 * identity_release(). Returns NULL if no stored identity has that id. */
const struct held_identity *identity_hold_id(struct policies *policies,
					     const struct identity_id *id);
/* Takes a reference to the identity of a pod whose labels are not known. Returns NULL if `ns` is
 * not a valid name. */
const struct held_identity *identity_hold_unlabelled(struct policies *policies, const char *ns);
/* Drops a reference. `identity` may be NULL. */
void identity_release(struct policies *policies, const struct held_identity *identity);

/* ---- supplying policies, namespaces, pods and nodes to the compiler. These functions copy their
 * arguments and take their own reference to a pod identity, so the caller need not keep either. */

/* Adds, replaces or removes a namespace or a policy. Returns false if there are too many
 * namespaces. */
bool acl_put(struct policies *policies, const struct object *object);
const struct object *acl_find(const struct policies *policies, enum object_type type,
			      const char *ns, const char *name);
/* Iterates over the stored namespaces or policies, depending on `type`. Returns number `i` in order
 * of namespace and name, or NULL if `i` is past the end. */
const struct object *acl_at(const struct policies *policies, enum object_type type, size_t i);
size_t acl_count(const struct policies *policies, enum object_type type);
/* Returns false if this policy has so many rules, selector values or ipBlocks that it would exceed
 * the size limits even as the only policy in its namespace (policy.md 2.1). */
bool acl_policy_can_fit(const struct object *policy);
/* Returns the id with which each compiled rule (struct filter_rule) records that it came from this
 * policy. */
uint64_t acl_policy_id(const struct object *policy);

/* Set `expected` if the caller will supply a Namespace object for every namespace, as in
 * Kubernetes. Until that object arrives, the namespace's labels count as unknown rather than
 * empty. */
void acl_expect_namespaces(struct policies *policies, bool expected);
/* Closes named networks to the programs of other hosts. Call this before there is any pod. */
void acl_set_standalone(struct policies *policies, bool is_standalone);
/* Tells the compiler the cluster's IPv4 pod range and IPv6 pod prefix. Returns true if either has
 * changed, in which case the address sets will be recomputed. */
bool acl_set_range(struct policies *policies, struct prefix range, struct prefix48 prefix6);
/* Sets the identity of another node's pod. Pass NULL if the pod is gone, or its labels are
 * unknown. */
void acl_set_remote(struct policies *policies, uint32_t ip, const struct held_identity *identity);
/* Records whether the caller has supplied all the pods in an address block. Until it has, an
 * address that is missing from a set may belong to a pod that we have not heard of, so acl_refuse()
 * does not report its traffic as denied. All blocks begin as unknown. */
void acl_set_known(struct policies *policies, uint32_t block_base, bool known);
/* Records that the node with overlay address `ip` has the underlay address `outside`, so that an
 * ipBlock which covers the underlay address also matches the overlay address. An empty `outside`
 * removes the mapping. */
void acl_set_node(struct policies *policies, uint32_t ip, struct ip outside);

struct local_pod {
	const char *host_if;
	uint32_t ip;
	const char *ns;                       /* the pod's namespace; empty if unknown */
	const struct held_identity *identity; /* NULL if unknown */
	/* Keep the chains that the previous agent process installed for this pod. Just after a
	 * restart, chains compiled from partial information could cut allowed connections. */
	bool held;
	/* Do not enforce policies on this pod, for example because of --policy=off. Other pods'
	 * rules can still select it. */
	bool open;
};

void acl_set_local(struct policies *policies, const struct local_pod *pod);
void acl_remove_local(struct policies *policies, const char *host_if);

/* ---- the compiled filter, and queries about pods and flows */

/* Whether the compiler has been told about all the pods in the address block that contains `ip`, as
 * recorded by acl_set_known(). */
bool acl_know(const struct policies *policies, uint32_t ip);
/* Returns the identity of the pod at this address, on any node. Returns NULL if we know of no pod
 * there, or do not know its labels. */
const struct held_identity *acl_identity_at(const struct policies *policies, uint32_t ip);
/* Like acl_identity_at(), but for a pod whose labels are unknown, returns an identity with only its
 * namespace instead of NULL. */
const struct held_identity *acl_any_identity_at(const struct policies *policies, uint32_t ip);
/* Returns a warning for the operator if some policies exceed the size limits (policy.md 2.1), so
 * that the filter blocks traffic which they would allow. Returns NULL otherwise. */
const char *acl_excess(const struct policies *policies, struct arena *arena);

/* Setting the time enables rate limiting: after expensive changes, a namespace must wait before it
 * is compiled again (policy.md 2.1). Call this before each acl_changed(), and at acl_deadline(). */
void acl_set_time(struct policies *policies, struct instant now);
struct instant acl_deadline(const struct policies *policies);
/* Whether the filter may have changed since the last acl_export(). */
bool acl_changed(const struct policies *policies);
bool acl_has_chains(const struct policies *policies);
/* Whether any local pod needs filtering: either we have compiled a chain for it, or it is `held`
 * and may still have a chain from the previous agent process. */
bool acl_isolates(const struct policies *policies);
void acl_export(struct policies *policies, struct arena *arena, struct filter *ret);
/* Whether the local pod's compiled chain for this direction denies the flow. Returns false if that
 * depends on pods that we do not know yet. Unlike acl_evaluate(), this also sees denials that
 * result from a namespace exceeding its size limits on this node. */
bool acl_refuse(const struct policies *policies, const struct flow *flow, enum direction direction);
/* Whether the egress rules of the local pod at `ip` allow any traffic at all to hosts outside the
 * cluster. Returns false if no local pod has that address. */
bool acl_may_send_out(const struct policies *policies, uint32_t ip);
/* Lists in *ret the policies that isolate the pods using the chain with this id, meaning that they
 * deny whatever no rule allows. Returns their number, or 0 if no local pod uses the chain. */
size_t acl_of_chain(const struct policies *policies, uint64_t chain, struct arena *arena,
		    const struct object *const **ret);

struct ruling {
	bool allowed;
	enum ruling_reason reason;
	const struct object *by; /* the deciding policy, if the reason is RULING_RULE */
	size_t rule;             /* the index of the rule in that policy */
	size_t n_isolating;
	const struct object *const *isolating;
	/* A policy that allows nothing because it exceeds a size limit. */
	const struct object *excess;
};

struct evaluation {
	bool allowed;
	struct ruling sides[DIRECTIONS]; /* EGRESS of the sender, INGRESS of the receiver */
};

/* Works out whether the policies allow a flow, and why. This reads the policies themselves rather
 * than the compiled filter, which covers only local pods, so both ends may be on any node.
 * `same_node` means that the sender is the node on which the receiver runs. */
void acl_evaluate(const struct policies *policies, const struct flow *flow, bool same_node,
		  struct arena *arena, struct evaluation *ret);

/* ---- format.c: policies as text for weftctl and the log */

const char *acl_format_labels(struct out *out, const struct labels *labels);
/* Formats the selector for the pods to which a policy applies, in the syntax of `kubectl -l`. The
 * result is empty if the selector matches everything. */
const char *acl_format_subject(struct out *out, const struct policy_peer *subject);
/* Formats a rule's peers and ports, for example as "app=web or 192.0.2.0/24 on tcp/80". */
const char *acl_format_rule(struct out *out, const struct policy_rule *rule);
/* Lists a policy's ingress or egress rules. Returns "nothing" if there are no rules. */
const char *acl_format_side(struct out *out, const struct policy_side *side);
/* Formats a flow's protocol and port, for example as "tcp/80" or "icmp". */
const char *acl_format_port(struct out *out, const struct flow *flow);
const char *acl_format_direction(enum direction direction);
