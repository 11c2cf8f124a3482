/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The state and declarations shared by the files in acl/, which compile network policies. No other
 * subsystem includes this header.
 *
 * Each namespace has a budget, defined by the NS_*_MAX limits. One of them limits "effort", an
 * estimate of the CPU time needed to find the pods in the namespace's sets. After an expensive
 * change, a namespace is also paused: its pods are not recompiled for a while.
 */
#include "core/acl/acl.h"

/* ---- the length at which format.c truncates its text */

enum { ACL_FORMAT_MAX = 200 };

/*
 * When an address gets a new owner, the sets are updated at once. All other inputs only mark pods
 * and sets as outdated, and acl_export() rebuilds them. Loading 1,000 policies therefore causes one
 * compilation rather than 1,000.
 *
 * The tables are sorted arrays rather than hash tables. Untrusted tenants choose the keys, and
 * could slow down the agent with names that collide.
 */

enum { /* These limits are explained in policy.md 2.1. */
       CHAIN_RULES_MAX = 1024,
       NS_RULES_MAX = 4096,
       /* The most address sets that one namespace may use on a node. It is low because the kernel
        * finds an nftables set by a linear search of the names. */
       NS_SETS_MAX = 512,
       NS_SUBJECT_COMPARISONS_MAX = 16384,
       NS_COMPARISONS_MAX = 16384,
       NS_NETWORKS_MAX = 32768,
       /* The most addresses in all of a namespace's sets. This leaves room for the 150,000 pods
        * that Kubernetes supports. */
       NS_ELEMENTS_MAX = 1 << 18,
       /* The most work that we spend on finding the pods in a namespace's sets. Testing one pod's
        * Bloom filter costs 1, and one label comparison costs COMPARISON_EFFORT. */
       NS_EFFORT_MAX = 1 << 24,
       COMPARISON_EFFORT = 8,
};

struct sorted {
	void **at;
	size_t n, cap;
};

/* Binary search in a struct sorted. Returns the index of the first element for which `is_before` is
 * false. That expression refers to the element as `item`, a pointer to `type`. */
#define SORTED_INDEX(sorted, type, item, is_before)                        \
	VEC_LOWER_BOUND((sorted)->n, sorted_i, ({                          \
				const type *item = (sorted)->at[sorted_i]; \
				is_before;                                 \
			}))

struct ns_pod {
	const struct held_identity *identity;
	/* The Bloom filter of the pod's labels, copied here so that a scan can rule out the pod
	 * without reading its identity. */
	uint64_t bloom;
	uint32_t ip;
};

/* The state of a namespace. It exists while any object, identity or set refers to it. */
struct ns_state {
	size_t refs;
	/* Pods in a namespace tend to have similar labels. To save memory, a new identity can point
	 * to this identity's strings instead of storing its own copies (identity.c). NULL if there
	 * is currently no identity to share with. */
	struct stored_identity *pattern;
	const struct labels *labels; /* the namespace's own labels; NULL if unknown */
	/* The namespace's pods on all nodes, sorted by identity and then by address. */
	struct ns_pod *ns_pods;
	size_t n_ns_pods, cap_ns_pods;
	size_t n_policies;
	/* Limits how often this namespace's rules are recompiled. Each recompilation moves this
	 * time forward by its estimated cost, and further changes must wait while it is more than
	 * CREDIT_MS in the future (budget.c). */
	struct instant paid_at;
	/* Running pods have just been recompiled, and budget.c has yet to extend the pause
	 * (paid_at) for that work. */
	bool recompiled;
	struct local *last_grouped; /* scratch space for acl_locals_group() */
	char name[];
};

/* Upper bounds for the size of a policy's sets and rules, and for its label comparisons. */
struct policy_cost {
	size_t subject_comparisons, comparisons, networks;
	size_t rules[DIRECTIONS];
};

/* Our copy of a policy or namespace object. It shares one allocation with all the strings and lists
 * that it points to. */
struct stored_object {
	struct object object;
	struct ns_state *space;
	uint64_t id;
	struct policy_cost cost;
};

struct remote_block {
	uint32_t base;
	size_t n_pods;
	const struct held_identity *identities[BLOCK_SIZE];
};

/* Nodes with IPv4 and with IPv6 underlay addresses are kept in separate tables. */
enum { NODE_TABLES = 2 };

struct node_table {
	size_t n, cap; /* the number of nodes stored, and the number that fit */
	/* Each node's overlay and underlay address, packed into 32-bit words and sorted by overlay
	 * address. The array is freed with the table. */
	uint32_t *words;
};

struct local {
	struct filter_pod pod;
	const struct held_identity *identity; /* NULL if even the namespace is unknown */
	struct chain *chains[DIRECTIONS];
	bool open;
	bool outdated; /* its chains must be compiled again */
	bool lent;     /* its chains were compiled, so it appears in the filter */
	/* The pod's rules would take its namespace over NS_RULES_MAX or NS_SETS_MAX, so it has
	 * chains that allow nothing instead. */
	bool closed;
	/* Whether the pod's rules fit into its namespace's budget now, and whether they did the
	 * previous time that the namespace's rules were added up. Pods that did fit are counted
	 * first, so that a new pod cannot push a running one over the budget. */
	bool fits, did_fit;
	struct need {
		uint64_t chain;
		size_t n_rules;
		uint64_t *sets; /* owned; the set ID of each rule, or 0 */
	} needs[DIRECTIONS];    /* the rules and sets it needs, remembered even while `closed` */
	bool leads;             /* the first pod of its namespace; set by acl_locals_group() */
	struct local *sibling;  /* the next local pod in the same namespace, or NULL */
};

/* The owner of an address: a pod or a node. At most one member is set. */
struct holder {
	const struct held_identity *identity;
	struct ip node; /* the node's underlay address */
};

/* Defines a set that a rule needs. If `family` is 0, the set holds the pods that the rule's
 * selectors match. Otherwise it is built from the rule's ipBlocks, and `family` is the address
 * length, 4 or 16. In that case, type FILTER_ADDRESSES means the overlay addresses of the nodes
 * whose underlay address is in those ipBlocks. */
struct set_spec {
	enum filter_set_type type;
	uint8_t family;
	size_t n_peers;
	const struct policy_peer *peers;
	/* The policy's namespace, to which a peer without a namespaceSelector is restricted. */
	struct ns_state *home;
	struct policy_port port; /* only for FILTER_NAMED_PORT */
};

/* The most sets that one port of a rule can need: one for the selected pods, two for the IPv4 and
 * IPv6 ranges of its ipBlocks, and two (again one per family) for the nodes in those ranges. */
enum { RULE_SETS_MAX = 5 };

enum { NEEDS_MAX = 4 };

struct element_list {
	struct filter_element *items;
	size_t n, cap;
};

/* How much of a set has been computed. We first estimate the effort of finding its pods, and then
 * find them. Work stops as soon as the namespace's budget is spent, so a set can remain at any of
 * these stages. */
enum set_knowledge {
	SET_OUTDATED,
	SET_ESTIMATED, /* `effort` is up to date */
	SET_MEASURED,  /* `size` is up to date too, as are the elements unless `emptied` */
};

struct set {
	uint64_t id;
	size_t refs;
	struct set_spec spec; /* its selectors are copied into the memory after this struct */
	bool at_home;         /* the set can contain only pods of the policy's own namespace */
	enum set_knowledge knowledge;
	bool lent;
	/* The labels that the set's selectors require, as Bloom filter bits. A pod can be in the
	 * set only if its own Bloom filter has all the bits of at least one mask, which rules out
	 * most pods without comparing strings. */
	uint64_t needs[NEEDS_MAX];
	/* The most label comparisons needed to test one pod; 0 for a set of ranges or nodes. */
	size_t comparisons;
	uint64_t effort; /* the cost of finding its pods in the namespaces that it selects */
	size_t size;     /* the number of elements that the set should have */
	/* The set has been left empty, whatever `size` says, because its namespace is over
	 * budget. */
	bool emptied;
	/* Temporary state for budget_settle_sets(): whether the set may keep its elements, whether
	 * it has been charged to the current namespace, and the newly computed elements (`fresh`)
	 * that are waiting to be installed. */
	bool in_budget, counted;
	bool has_fresh;
	struct element_list fresh;
	struct filter_element *elements; /* sorted by address */
	size_t n_elements, cap_elements;
	struct filter_range *ranges; /* the address ranges of its ipBlocks */
	size_t n_ranges;
};

struct chain {
	uint64_t id;
	enum direction direction;
	size_t refs;
	size_t n_rules;
	struct filter_rule *rules;
	struct set **sets; /* the set of each rule, or NULL */
	size_t n_names;
	/* The policy names that the rules point to. They are copies, because a deleted policy is
	 * freed at once, whereas its chains remain until their pods are recompiled. */
	char **names;
	bool excess;  /* a policy for this chain exceeds a size limit, and so allows nothing */
	bool counted; /* scratch space for budget_settle_sets() */
};

struct policies {
	struct sorted identities; /* sorted by id */
	struct sorted spaces;     /* namespaces, sorted by name */
	/* Namespace and policy objects, sorted by namespace and name. Pods are not stored here. */
	struct sorted objects[OBJECT_TYPES];
	bool namespaces_expected;
	bool is_standalone;
	struct instant now;       /* the time from acl_set_time(); if 0, no namespace is paused */
	struct instant resume_at; /* when the first paused namespace may be compiled again */

	struct prefix range;
	struct prefix48 prefix6;
	struct bitmap known;   /* blocks whose pods are all known, indexed by block_number() */
	struct sorted remotes; /* the blocks of other nodes, sorted by address */
	struct sorted locals;  /* this node's pods, sorted by interface name */
	struct sorted locals_by_ip;
	struct node_table nodes[NODE_TABLES];

	struct sorted sets, chains; /* both sorted by id */
	size_t n_populated;         /* the number of namespaces that have pods */
	bool over_budget;           /* at least one set is emptied for exceeding a budget */
	/* A pod, a set or the `known` bitmap has changed, so acl_export() has work to do. */
	bool outdated;
	/* A newly added pod, or NULL. If nothing else has changed, we try to compile only this pod,
	 * which keeps a CNI ADD fast. */
	struct local *new_local;
	struct filter_change *changes;
	size_t n_changes, cap_changes;
	bool too_many;
};

static inline void *sorted_at(const struct sorted *sorted, size_t i)
{
	return i < sorted->n ? sorted->at[i] : NULL;
}

/* These three search the sorted arrays `locals`, `locals_by_ip` and `remotes` respectively. They
 * return the index of the matching pod or block, or the index at which it would be inserted. */
size_t acl_local_index(const struct policies *policies, const char *host_if);
size_t acl_local_index_by_ip(const struct policies *policies, uint32_t ip, const char *host_if);
size_t acl_remote_index(const struct policies *policies, uint32_t base);
struct local *acl_local_named(const struct policies *policies, const char *host_if);
struct local *acl_local_at(const struct policies *policies, uint32_t ip);
struct holder acl_holder_at(const struct policies *policies, uint32_t ip);
/* Returns the IPv4 address under which our tables list `ip`. A pod's IPv6 address ends in its IPv4
 * address, and is converted. Any other IPv6 address yields 0. */
uint32_t acl_ip4(const struct policies *policies, const struct ip *ip);
/* Marks this namespace's local pods for recompilation, or all local pods if `space` is NULL. Pods
 * whose namespace is unknown are always marked, because every policy isolates them. */
void acl_locals_outdate(struct policies *policies, const struct ns_state *space);
/* Links the local pods of each namespace into a list through `sibling`, and sets `leads` on the
 * first. A pod without a namespace forms a list of its own. */
void acl_locals_group(struct policies *policies);
void acl_filter_note(struct policies *policies, struct filter_change change);
void acl_filter_note_pod(struct policies *policies, const struct local *local);

/* Returns the underlay address of the node whose overlay address is `ip`, or an empty address if no
 * such node is known. */
struct ip node_table_outside(const struct policies *policies, uint32_t ip);
/* Iterates over the known nodes, in no particular order. Returns the overlay address of node `i`
 * and stores its underlay address in *ret_outside. Returns 0 if `i` is past the end. */
uint32_t node_table_at(const struct policies *policies, size_t i, struct ip *ret_outside);
/* Records `outside` as the underlay address of the node whose overlay address is `ip`. An empty
 * `outside` removes the node. */
void node_table_put(struct policies *policies, uint32_t ip, struct ip outside);

void acl_sorted_insert(struct sorted *sorted, size_t i, void *item);
void acl_sorted_remove(struct sorted *sorted, size_t i);
/* Frees the array, and calls free() for each item in it. */
void acl_sorted_free(struct sorted *sorted);
struct ns_state *acl_namespace_hold(struct policies *policies, const char *name);
/* Drops a reference taken by acl_namespace_hold(). `space` may be NULL. */
void acl_namespace_release(struct policies *policies, struct ns_state *space);
struct named_port identity_port_at(const struct held_identity *identity, size_t i);
/* Takes another reference to a pod identity, and returns the identity. NULL is allowed. */
const struct held_identity *identity_share(const struct held_identity *identity);
/* Frees all identities and namespaces, even those that still have references. */
void identities_done(struct policies *policies);

/* Makes a deep copy of the peers in one allocation, and points *ret at it. Returns the allocation,
 * whose first `head` bytes are zeroed and left free for the caller's own struct. */

void *objects_copy_peers(const struct policy_peer *peers, size_t n, size_t head,
			 const struct policy_peer **ret);

/* The policies that apply to one pod and direction, in the order of evaluation. */
struct choices {
	struct choice {
		const struct stored_object *stored;
		bool excess; /* the policy exceeds a size limit (policy.md 2.1) */
		/* The policy allows nothing, because it exceeds a limit or we cannot tell whether
		 * it selects the pod. */
		bool disabled;
	} * items;
	size_t n, cap;
	bool isolated;
};

enum rule_effect { EFFECT_NONE, EFFECT_AS_WRITTEN, EFFECT_DENY_ALL };

/* Returns the policies that apply to a pod in one direction. The caller frees `items`. */
struct choices acl_choose(const struct policies *policies, const struct held_identity *identity,
			  enum direction direction);
enum rule_effect acl_choice_effect(const struct choice *choice, const struct policy_rule *rule);
size_t acl_choices_isolating(const struct choices *choices, struct arena *arena,
			     const struct object *const **ret);
size_t match_selector_comparisons(const struct selector *selector);
/* Estimates how many label comparisons it takes to match a pod against one entry of a rule's `from`
 * or `to` list: one for the entry, plus one for each value in its selectors. */
size_t match_peer_comparisons(const struct policy_peer *peer);
bool match_peer_ns(const struct policies *policies, const struct policy_peer *peer,
		   const struct ns_state *home, const struct ns_state *space);
bool match_peer_identity(const struct policies *policies, const struct policy_peer *peer,
			 const struct ns_state *home, const struct held_identity *identity);
/* Returns the pod's port number for this named port, or 0 if it has none. */
uint16_t match_named_port(const struct held_identity *identity, const struct policy_port *port);

/* Returns the kind of rule that is needed to keep this pod apart from other container networks. The
 * result is BOUNDARY_NONE if the pod is on no named network, or if `identity` is NULL. */
enum filter_boundary boundary_of(const struct policies *policies,
				 const struct held_identity *identity, enum direction direction);
/* Whether this label records which networks a container is on. Weft sets these labels itself, so
 * they are known even before the runtime has revealed the container's other labels. */
bool boundary_is_label(const char *key);
/* Returns the definition of the set of pods that share a network with the given pod. */
struct set_spec boundary_members(const struct held_identity *identity, struct arena *arena);
/* Whether this kind of boundary restricts a pod's traffic with the address `other`. If it does, the
 * traffic is refused unless `other` shares a network with the pod. For example, an ordinary network
 * restricts only traffic with pods, whereas an internal one also restricts outside hosts. */
bool boundary_concerns(const struct policies *policies, enum filter_boundary boundary,
		       const struct ip *other);
bool boundary_refuses(const struct policies *policies, const struct held_identity *identity,
		      enum direction direction, const struct ip *other);

/* Merges the peers' ipBlocks into sorted ranges. The caller frees the result. */
struct filter_range *cidr_make_ranges(const struct policy_peer *peers, size_t n, size_t *ret_n);
bool cidr_ranges_have(const struct filter_range *ranges, size_t n, const struct ip *ip);

void acl_id_begin(crypto_generichash_state *state);
void acl_id_add_number(crypto_generichash_state *state, uint64_t number);
void acl_id_add_text(crypto_generichash_state *state, const char *text);
/* Finishes the hash and returns it as an id. `sort` is a type tag from 1 to 15 that becomes the
 * id's low bits, so objects of different types never share an id, even if a tenant finds a hash
 * collision. */
uint64_t acl_id_end(crypto_generichash_state *state, unsigned sort);

bool set_spec_includes(const struct set_spec *spec, const struct policy_peer *peer);
struct set *set_find(const struct policies *policies, uint64_t id);
/* Finds or creates the set. budget_settle_sets() frees it if no rule refers to it by then. */
struct set *set_make(struct policies *policies, const struct set_spec *spec);
bool set_has(const struct set *set, struct filter_element element);
void sets_update(struct policies *policies, uint32_t ip, struct holder before, struct holder after);
void sets_relabel(struct policies *policies, struct ns_state *space, const struct labels *labels);
void sets_outdate(struct policies *policies);
/* Returns the effort that set_measure() needs to find the set's pods. Until set_estimate() has run,
 * this counts only the matching of namespaces, and so is a lower bound. */
uint64_t set_effort(const struct policies *policies, const struct set *set);
void set_estimate(const struct policies *policies, struct set *set);
/* Works out which addresses belong in the set, and stores them in set->fresh. They take effect only
 * when set_commit() installs them. */
void set_measure(const struct policies *policies, struct set *set);
/* Installs the set's elements if the budget allows them, and empties the set if not. */
void set_commit(struct policies *policies, struct set *set, bool in_budget);
void sets_remove_unused(struct policies *policies);

/* Whether recompiling a namespace's pods has to wait, because its recent changes have used up its
 * rate limit. `first` heads the namespace's list of local pods (see acl_locals_group()). */
bool budget_defers_namespace(struct policies *policies, const struct local *first);
void budget_settle_sets(struct policies *policies);

struct policy_cost chains_cost_of(const struct policy *policy);
struct chain *chain_find(const struct policies *policies, uint64_t id);
void chains_drop(struct policies *policies, struct local *local);
void chains_settle(struct policies *policies);
