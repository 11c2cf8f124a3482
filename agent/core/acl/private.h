/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of acl/, and what its files share. No other subsystem includes this. */
#include "core/acl/acl.h"

/* ---- format.c */

enum { ACL_FORMAT_MAX = 200 };

/*
 * The inside of core/acl/acl, for its own files. Each calls only those below it:
 *
 *	policy          changes who has which address
 *	policy_objects  policies and namespaces' labels
 *	policy_filter   lends the filter
 *	policy_chains   the filter's chains
 *	policy_budgets  which sets get their elements
 *	policy_sets     the filter's sets
 *	policy_judge    what the facts mean: selectors, the policies of a pod, policies_judge()
 *	policy_state    finds addresses, and lists changes
 *	policy_nodes    node addresses
 *	policy_kinds    identities and namespaces, each held once
 *	policy_copy     copies objects
 *	policy_ranges   merges ipBlocks
 *
 * A changed address updates the sets at once. All other facts only mark pods and sets as outdated,
 * and policies_lend() makes these anew: a list of 1,000 policies is compiled once. Tables are
 * sorted arrays, because strangers choose the keys.
 */

enum { /* policy.md 2.1 */
       CHAIN_RULES_MAX = 1024,
       SPACE_RULES_MAX = 4096,
       SPACE_SETS_MAX = 512, /* the kernel finds a set by comparing the names of all */
       SPACE_SUBJECT_TERMS_MAX = 16384,
       SPACE_TERMS_MAX = 16384,
       SPACE_NETWORKS_MAX = 32768,
       SPACE_ELEMENTS_MAX = 1 << 18, /* Kubernetes allows 150,000 pods */
       SPACE_EFFORT_MAX = 1 << 24,   /* a look at a pod's sketch is 1 */
       TERM_EFFORT = 8,
       SPACE_POLICIES_MAX = 4096,
       SPACE_POLICIES_MIN = 16, /* if all namespaces together have POLICIES_MAX */
       SPACE_BYTES_MAX = 4 << 20,
       SPACE_BYTES_MIN = 64 << 10, /* if all together have POLICY_BYTES_MAX */
       POLICY_BYTES_MAX = 24 << 20,
};

struct sorted {
	void **at;
	size_t n, cap;
};

/* The index of the first item for which `is_before` is false. */
#define SORTED_INDEX(sorted, type, item, is_before)                        \
	VEC_LOWER_BOUND((sorted)->n, sorted_i, ({                          \
				const type *item = (sorted)->at[sorted_i]; \
				is_before;                                 \
			}))

struct resident {
	const struct held_identity *kind;
	uint64_t sketch; /* the identity's */
	uint32_t ip;
};

/* A namespace that an object, an identity or a set names. */
struct space {
	size_t refs;
	struct stored_identity *pattern; /* its newest identity that borrows no text, or NULL */
	const struct labels *labels;     /* its object's, or NULL */
	/* its pods on all nodes; those of one identity stand together */
	struct resident *residents;
	size_t n_residents, cap_residents;
	size_t n_policies, policy_bytes;
	struct local *last_grouped; /* scratch of locals_group() */
	char name[];
};

/* What a policy's sets and rules would take, at most. */
struct policy_cost {
	size_t subject_terms, terms, networks;
	size_t rules[DIRECTIONS];
};

/* One allocation, with all that the object points to. */
struct stored_object {
	struct object object;
	struct space *space;
	size_t size;
	uint64_t id;
	struct policy_cost cost;
};

struct remote_block {
	uint32_t base;
	size_t n_pods;
	const struct held_identity *kinds[BLOCK_SIZE];
};

enum { NODE_TABLES = 2 }; /* by the family of the address outside the range */

struct node_table {
	size_t n, cap;   /* entries */
	uint32_t *words; /* owned; by node address */
};

struct local {
	struct filter_pod pod;
	const struct held_identity *kind; /* NULL: not even its namespace is known */
	struct chain *chains[DIRECTIONS];
	bool open;
	bool outdated;     /* its chains */
	bool lent;         /* it has had its chains made: only then is it in the filter */
	bool muted;        /* beyond SPACE_RULES_MAX or SPACE_SETS_MAX: its chains allow nothing */
	bool fits, senior; /* share_budget(): now, and the time before */
	struct demand {
		uint64_t chain;
		size_t n_rules;
		uint64_t *sets; /* of each rule, or 0; owned */
	} demands[DIRECTIONS];  /* its chains if it is not muted */
	bool leads;             /* locals_group(): it is the first pod of its namespace */
	struct local *sibling;  /* the next one, or NULL */
};

/* Who has an address. At most one is set. */
struct holder {
	const struct held_identity *kind;
	struct ip node; /* its address outside the range */
};

/* Which set a rule needs. Sets without a family are made of its selectors, the others of its
 * ipBlocks: FILTER_ADDRESSES then has the nodes that these name. */
struct recipe {
	enum filter_set_type type;
	uint8_t family;
	size_t n_peers;
	const struct policy_peer *peers;
	struct space *home;      /* for own_namespace */
	struct policy_port port; /* FILTER_NAMED_PORT */
};

enum { RECIPES_MAX = 5 }; /* of one rule and port: pods, and for each family ranges and nodes */

enum { NEEDS_MAX = 4 };

struct element_list {
	struct filter_element *items;
	size_t n, cap;
};

/* Each step costs more than the one before. A starved set may stay at any of them. */
enum set_knowledge {
	SET_OUTDATED,
	SET_WEIGHED,  /* `effort` follows the facts */
	SET_MEASURED, /* `size` does too, and the elements unless it is starved */
};

struct set {
	uint64_t id;
	size_t refs;
	struct recipe recipe; /* with a copy of its selectors, behind this struct */
	bool at_home;         /* only pods of recipe.home can be in it */
	enum set_knowledge knowledge;
	bool lent;
	uint64_t needs[NEEDS_MAX]; /* a pod in it has all bits of one of these in its sketch */
	size_t terms;              /* comparisons for one pod, at most; 0: it holds no pods */
	uint64_t effort;           /* of finding its pods in the namespaces that it selects */
	size_t size;               /* the elements that it should have */
	bool starved;              /* beyond the budgets: it is empty, whatever its size */
	bool fed, counted;         /* scratch of sets_settle(), like the next two */
	bool has_fresh;
	struct element_list fresh;
	struct filter_element *elements; /* by address */
	size_t n_elements, cap_elements;
	struct filter_range *ranges; /* of its ipBlocks */
	size_t n_ranges;
};

struct chain {
	uint64_t id;
	enum direction direction;
	size_t refs;
	size_t n_rules;
	struct filter_rule *rules;
	struct set **sets; /* of each rule, or NULL */
	bool excess;       /* one of its policies is beyond the bounds */
	bool counted;      /* scratch of sets_settle() */
};

struct policies {
	struct sorted kinds;                 /* by id */
	struct sorted spaces;                /* by name */
	struct sorted objects[OBJECT_TYPES]; /* by namespace and name; no pods */
	size_t policy_bytes;
	bool namespaces_expected;

	struct prefix range;
	struct prefix48 prefix6;
	struct bitmap known;   /* by the block's number in the largest range */
	struct sorted remotes; /* blocks, by address */
	struct sorted locals;  /* by host veth */
	struct sorted locals_by_ip;
	struct node_table nodes[NODE_TABLES];

	struct sorted sets, chains; /* by id */
	size_t n_inhabited;         /* namespaces with pods */
	bool over_budget;           /* some set is starved */
	bool outdated;              /* some pod or set, or a fact that filter.knows tells */
	struct local *newcomer;     /* a pod that is outdated, and has not set `outdated` */
	struct filter_change *changes;
	size_t n_changes, cap_changes;
	bool too_many;
};

static inline void *sorted_at(const struct sorted *sorted, size_t i)
{
	return i < sorted->n ? sorted->at[i] : NULL;
}

/* Where it is in its table, or would be. */
size_t local_index(const struct policies *policies, const char *host_if);
size_t local_index_by_ip(const struct policies *policies, uint32_t ip, const char *host_if);
size_t remote_index(const struct policies *policies, uint32_t base);
struct local *local_named(const struct policies *policies, const char *host_if);
struct local *local_at(const struct policies *policies, uint32_t ip);
struct holder holder_at(const struct policies *policies, uint32_t ip);
/* An IPv4 address itself, or the one whose IPv6 twin this is; else 0. */
uint32_t policies_ip4(const struct policies *policies, const struct ip *ip);
/* Those of one namespace and those without any; NULL: all. */
void locals_outdate(struct policies *policies, const struct space *space);
/* Sets `leads` and `sibling`. A pod without a namespace is a group of its own. */
void locals_group(struct policies *policies);
void filter_note(struct policies *policies, struct filter_change change);
void filter_note_pod(struct policies *policies, const struct local *local);

/* None: this is no node address. */
struct ip node_outside(const struct policies *policies, uint32_t ip);
/* Node addresses, in no order; 0 behind the last. */
uint32_t node_at(const struct policies *policies, size_t i, struct ip *ret_outside);
/* Adds or replaces it; removes it if `outside` is none. */
void node_put(struct policies *policies, uint32_t ip, struct ip outside);

void sorted_insert(struct sorted *sorted, size_t i, void *item);
void sorted_remove(struct sorted *sorted, size_t i);
/* Calls free() for each item. */
void sorted_free(struct sorted *sorted);
struct space *space_hold(struct policies *policies, const char *name);
void space_release(struct policies *policies, struct space *space); /* or NULL */
struct named_port identity_port_at(const struct held_identity *kind, size_t i);
/* A sketch is a Bloom filter of labels: two bits for each. It spares most comparisons of texts. */
uint64_t label_sketch(const char *key, const char *value);
/* Another reference; NULL stays NULL. */
const struct held_identity *identity_share(const struct held_identity *kind);
/* Frees identities and namespaces, whoever holds them. */
void identities_done(struct policies *policies);

/* ---- objects.c. Each result is one allocation that begins with `head` zeroed bytes. */

void *peers_copy(const struct policy_peer *peers, size_t n, size_t head,
		 const struct policy_peer **ret);

/* The policies that have a say about one pod and direction, in the order in which they have it. */
struct choices {
	struct choice {
		const struct stored_object *stored;
		bool excess; /* it is beyond the bounds */
		bool mute;   /* so, or it may not select the pod: it allows nothing */
	} * items;
	size_t n, cap;
	bool isolated;
};

enum rule_effect { EFFECT_NONE, EFFECT_AS_WRITTEN, EFFECT_DENY_ALL };

/* The caller frees `items`. */
struct choices policies_choose(const struct policies *policies, const struct held_identity *kind,
			       enum direction direction);
enum rule_effect choice_effect(const struct choice *choice, const struct policy_rule *rule);
size_t choices_isolating(const struct choices *choices, struct arena *arena,
			 const struct object *const **ret);
size_t selector_terms(const struct selector *selector);
/* The peer itself, and the values of its selectors. */
size_t peer_terms(const struct policy_peer *peer);
bool peer_has_space(const struct policies *policies, const struct policy_peer *peer,
		    const struct space *home, const struct space *space);
bool peer_has_identity(const struct policies *policies, const struct policy_peer *peer,
		       const struct space *home, const struct held_identity *kind);
/* The number that this pod gives to the port's name; 0: none. */
uint16_t identity_port(const struct held_identity *kind, const struct policy_port *port);

/* Of the peers' ipBlocks; the caller frees them. */
struct filter_range *ranges_make(const struct policy_peer *peers, size_t n, size_t *ret_n);
bool ranges_have(const struct filter_range *ranges, size_t n, const struct ip *ip);

void id_begin(crypto_generichash_state *state);
void id_add_number(crypto_generichash_state *state, uint64_t number);
void id_add_text(crypto_generichash_state *state, const char *text);
/* `sort` is 1 to 15: two sorts never share an id, even if a tenant finds a collision. */
uint64_t id_end(crypto_generichash_state *state, unsigned sort);

bool recipe_takes(const struct recipe *recipe, const struct policy_peer *peer);
struct set *set_find(const struct policies *policies, uint64_t id);
/* Or finds it. A set that no rule refers to lives until sets_settle(). */
struct set *set_make(struct policies *policies, const struct recipe *recipe);
bool set_has(const struct set *set, struct filter_element element);
void sets_update(struct policies *policies, uint32_t ip, struct holder before, struct holder after);
void sets_relabel(struct policies *policies, struct space *space, const struct labels *labels);
void sets_outdate(struct policies *policies);
/* What set_measure() takes; a lower bound while the set is outdated. */
uint64_t set_effort(const struct policies *policies, const struct set *set);
void set_weigh(const struct policies *policies, struct set *set);
/* Finds its elements, and puts them into `fresh`. */
void set_measure(const struct policies *policies, struct set *set);
/* Gives it its elements, or none. */
void set_feed(struct policies *policies, struct set *set, bool fed);
void sets_remove_unused(struct policies *policies);

void sets_settle(struct policies *policies);

struct policy_cost policy_cost_of(const struct policy *policy);
struct chain *chain_find(const struct policies *policies, uint64_t id);
void local_drop_chains(struct policies *policies, struct local *local);
void chains_settle(struct policies *policies);
