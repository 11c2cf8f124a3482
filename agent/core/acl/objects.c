/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores policies and namespaces. There is no limit on the number of policies here, because
 * rejecting one could leave its pods unprotected. Their number is limited at the source instead, by
 * kube/cache.c or by the size of the ledger (policy.md 2.1).
 */
#include "core/acl/private.h"

#include "base/xalloc.h"

/*
 * The copy_*() functions make a deep copy of an object in one allocation of the exact size. They
 * run in two passes: the first only measures the size, and the second copies.
 */

struct copy_buffer {
	uint8_t *base; /* NULL in the first pass */
	size_t used;
};

static void *copy_bytes(struct copy_buffer *buffer, const void *data, size_t size, size_t align)
{
	size_t at = (buffer->used + align - 1) / align * align;

	buffer->used = at + size;
	return buffer->base && size > 0 ? memcpy(buffer->base + at, data, size) : NULL;
}

/* `copy_item` copies what one item points to, and returns the item with the new pointers. */
#define COPY_ARRAY(buffer, type, items, n, copy_item)                                        \
	({                                                                                   \
		type *array = copy_bytes(buffer, items, (n) * sizeof(type), sizeof(void *)); \
                                                                                             \
		for (size_t i = 0; i < (n); i++) {                                           \
			type item = copy_item(buffer, (items)[i]);                           \
                                                                                             \
			if (array)                                                           \
				array[i] = item;                                             \
		}                                                                            \
		array;                                                                       \
	})

static const char *copy_text(struct copy_buffer *buffer, const char *text)
{
	return text ? copy_bytes(buffer, text, strlen(text) + 1, 1) : "";
}

static struct label copy_label(struct copy_buffer *buffer, struct label label)
{
	label.key = copy_text(buffer, label.key);
	label.value = copy_text(buffer, label.value);
	return label;
}

static struct requirement copy_requirement(struct copy_buffer *buffer, struct requirement it)
{
	it.key = copy_text(buffer, it.key);
	it.values = COPY_ARRAY(buffer, const char *, it.values, it.n_values, copy_text);
	return it;
}

static struct selector copy_selector(struct copy_buffer *buffer, struct selector it)
{
	it.items = COPY_ARRAY(buffer, struct requirement, it.items, it.n, copy_requirement);
	return it;
}

static struct policy_peer copy_peer(struct copy_buffer *buffer, struct policy_peer it)
{
	it.namespaces = copy_selector(buffer, it.namespaces);
	it.pods = copy_selector(buffer, it.pods);
	it.except = copy_bytes(buffer, it.except, it.n_except * sizeof(*it.except), 1);
	return it;
}

static struct policy_port copy_port(struct copy_buffer *buffer, struct policy_port it)
{
	it.name = copy_text(buffer, it.name);
	return it;
}

static struct policy_rule copy_rule(struct copy_buffer *buffer, struct policy_rule it)
{
	it.peers = COPY_ARRAY(buffer, struct policy_peer, it.peers, it.n_peers, copy_peer);
	it.ports = COPY_ARRAY(buffer, struct policy_port, it.ports, it.n_ports, copy_port);
	return it;
}

static struct object copy_object(struct copy_buffer *buffer, struct object it)
{
	it.ns = copy_text(buffer, it.ns);
	it.name = copy_text(buffer, it.name);
	it.trouble = copy_text(buffer, it.trouble);
	if (it.type == OBJECT_NAMESPACE) {
		it.labels.items =
			COPY_ARRAY(buffer, struct label, it.labels.items, it.labels.n, copy_label);
	} else {
		it.policy.subject = copy_peer(buffer, it.policy.subject);
		for (size_t d = 0; d < DIRECTIONS; d++) {
			struct policy_side *side = &it.policy.sides[d];

			side->rules = COPY_ARRAY(buffer, struct policy_rule, side->rules,
						 side->n_rules, copy_rule);
		}
	}
	it.source.data = copy_bytes(buffer, it.source.data, it.source.len, 1);
	return it;
}

void *objects_copy_peers(const struct policy_peer *peers, size_t n, size_t head,
			 const struct policy_peer **ret)
{
	struct policy_rule rule = { .n_peers = n, .peers = peers };
	struct copy_buffer buffer = { .used = head };

	(void)copy_rule(&buffer, rule);
	buffer = (struct copy_buffer){ xcalloc(1, buffer.used), head };
	*ret = copy_rule(&buffer, rule).peers;
	return buffer.base;
}

/* ---- the tables of policies and namespaces, sorted by name */

static int compare_names(const struct object *object, const char *ns, const char *name)
{
	int order = strcmp(object->ns, ns);

	return order ? order : strcmp(object->name, name);
}

static size_t object_index(const struct sorted *objects, const char *ns, const char *name)
{
	return SORTED_INDEX(objects, struct object, it, compare_names(it, ns, name) < 0);
}

static struct stored_object *find_stored(const struct sorted *objects, const char *ns,
					 const char *name)
{
	struct stored_object *stored = sorted_at(objects, object_index(objects, ns, name));

	return stored && compare_names(&stored->object, ns, name) == 0 ? stored : NULL;
}

const struct object *acl_find(const struct policies *policies, enum object_type type,
			      const char *ns, const char *name)
{
	const struct stored_object *stored = find_stored(&policies->objects[type], ns, name);

	return stored ? &stored->object : NULL;
}

const struct object *acl_at(const struct policies *policies, enum object_type type, size_t i)
{
	return sorted_at(&policies->objects[type], i);
}

size_t acl_count(const struct policies *policies, enum object_type type)
{
	return policies->objects[type].n;
}

uint64_t acl_policy_id(const struct object *policy)
{
	crypto_generichash_state state;

	acl_id_begin(&state);
	acl_id_add_text(&state, policy->ns);
	acl_id_add_text(&state, policy->name);
	return acl_id_end(&state, 1);
}

static struct stored_object *make_stored(const struct object *object)
{
	struct copy_buffer buffer = { .used = sizeof(struct stored_object) };
	struct stored_object *stored;

	(void)copy_object(&buffer, *object);
	stored = xcalloc(1, buffer.used);
	buffer = (struct copy_buffer){ (uint8_t *)stored, sizeof(*stored) };
	stored->object = copy_object(&buffer, *object);
	if (object->type == OBJECT_POLICY) {
		stored->id = acl_policy_id(&stored->object);
		stored->cost = chains_cost_of(&stored->object.policy);
	}
	return stored;
}

static void remove_policy(struct policies *policies, const char *ns, const char *name)
{
	struct sorted *objects = &policies->objects[OBJECT_POLICY];
	struct stored_object *old = find_stored(objects, ns, name);

	if (!old)
		return;
	acl_sorted_remove(objects, object_index(objects, ns, name));
	old->space->n_policies--;
	acl_namespace_release(policies, old->space);
	free(old);
}

static void add_policy(struct policies *policies, struct stored_object *stored)
{
	struct sorted *objects = &policies->objects[OBJECT_POLICY];
	const struct object *object = &stored->object;

	remove_policy(policies, object->ns, object->name);
	acl_sorted_insert(objects, object_index(objects, object->ns, object->name), stored);
	stored->space = acl_namespace_hold(policies, object->ns);
	stored->space->n_policies++;
}

static bool put_namespace(struct policies *policies, struct ns_state *space,
			  const struct object *object)
{
	struct sorted *objects = &policies->objects[OBJECT_NAMESPACE];
	size_t i = object_index(objects, object->ns, object->name);
	struct stored_object *old = find_stored(objects, object->ns, object->name), *stored = NULL;

	if (!old && !object->gone && objects->n >= NAMESPACES_MAX)
		return false;
	if (old)
		acl_sorted_remove(objects, i);
	if (!object->gone) {
		stored = make_stored(object);
		stored->space = acl_namespace_hold(policies, space->name);
		acl_sorted_insert(objects, i, stored);
	}
	/* If the namespace object was partly invalid, treat all its labels as unknown. With some
	 * labels missing, it could wrongly match a NotIn or DoesNotExist selector, and its pods
	 * would gain access that they should not have. */
	sets_relabel(policies, space,
		     stored && !object->trouble[0] ? &stored->object.labels : NULL);
	if (old)
		acl_namespace_release(policies, space);
	free(old);
	return true;
}

bool acl_put(struct policies *policies, const struct object *object)
{
	bool is_policy = object->type == OBJECT_POLICY, done = true;
	struct ns_state *space =
		acl_namespace_hold(policies, is_policy ? object->ns : object->name);

	assert(object->type != OBJECT_POD);
	if (!is_policy)
		done = put_namespace(policies, space, object);
	else if (object->gone)
		remove_policy(policies, object->ns, object->name);
	else
		add_policy(policies, make_stored(object));
	acl_locals_outdate(policies, space->name[0] ? space : NULL);
	acl_namespace_release(policies, space);
	return done;
}

void acl_expect_namespaces(struct policies *policies, bool expected)
{
	if (policies->namespaces_expected == expected)
		return;
	policies->namespaces_expected = expected;
	acl_locals_outdate(policies, NULL);
	sets_outdate(policies);
}

bool acl_policy_can_fit(const struct object *policy)
{
	struct policy_cost cost = chains_cost_of(&policy->policy);

	return cost.subject_comparisons <= NS_SUBJECT_COMPARISONS_MAX &&
	       cost.comparisons <= NS_COMPARISONS_MAX && cost.networks <= NS_NETWORKS_MAX &&
	       cost.rules[INGRESS] <= CHAIN_RULES_MAX && cost.rules[EGRESS] <= CHAIN_RULES_MAX;
}
