/* SPDX-License-Identifier: Apache-2.0 */
/* A namespace, policy or pod is read within the bounds of core/api/k8s_objects.h, or refused with a
 * reason. Input: one text, which is read strictly and not. */
#include "wire/k8s/objects.h"

#include "base/text.h"

static void must(bool held)
{
	if (!held)
		abort();
}

static void check_line(const char *text)
{
	for (; *text; text++)
		must(*text >= ' ' && *text <= '~');
}

static void check_labels(const struct labels *labels)
{
	for (size_t i = 0; i < labels->n; i++) {
		must(i == 0 || strcmp(labels->items[i - 1].key, labels->items[i].key) < 0);
		check_line(labels->items[i].key);
		check_line(labels->items[i].value);
	}
}

static void check_selector(const struct selector *selector)
{
	for (size_t i = 0; i < selector->n; i++) {
		const struct requirement *item = &selector->items[i];

		must((item->n_values > 0) == (item->op == SELECT_IN || item->op == SELECT_NOT_IN));
		check_line(item->key);
		for (size_t j = 0; j < item->n_values; j++)
			check_line(item->values[j]);
	}
}

static void check_rule(const struct policy_rule *rule)
{
	for (size_t i = 0; i < rule->n_peers; i++) {
		const struct policy_peer *peer = &rule->peers[i];

		check_selector(&peer->pods);
		check_selector(&peer->namespaces);
		must(peer->block.len <= 8 * peer->block.ip.len);
		for (size_t j = 0; j < peer->n_except; j++)
			must(ip_prefix_has(peer->block, &peer->except[j].ip));
	}
	for (size_t i = 0; i < rule->n_ports; i++)
		must(rule->ports[i].protocol && rule->ports[i].first <= rule->ports[i].last &&
		     strlen(rule->ports[i].name) <= PORT_NAME_MAX);
}

static void check_object(const struct object *object)
{
	must(text_is_name(object->name, NAME_LEN_MAX) && strlen(object->ns) <= NAMESPACE_LEN_MAX);
	must(object->source.len <= OBJECT_BYTES_MAX);
	check_line(object->trouble);
	if (object->type == OBJECT_NAMESPACE) {
		check_labels(&object->labels);
	} else if (object->type == OBJECT_POD) {
		must(strlen(object->pod.uid) <= POD_UID_MAX);
		must(!object->pod.identity == !!*object->trouble);
		if (object->pod.identity)
			check_labels(&object->pod.identity->labels);
	} else {
		const struct policy_side *sides = object->policy.sides;

		/* Only a ClusterNetworkPolicy may have no direction. */
		must(!*object->ns || sides[INGRESS].applies || sides[EGRESS].applies);
		check_selector(&object->policy.subject.pods);
		for (int d = 0; d < DIRECTIONS; d++)
			for (size_t i = 0; i < sides[d].n_rules; i++)
				check_rule(&sides[d].rules[i]);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes json = { data, size };
	struct object object, again;
	struct err err = { 0 };
	struct arena arena;
	bool strict;

	arena_init(&arena, ARENA_UNLIMITED);
	strict = objects_decode(json, true, &arena, &object, &err);
	must(strict || *err.text);
	check_line(err.text);
	if (objects_decode(json, false, &arena, &object, &err)) {
		check_object(&object);
		must(!strict || !*object.trouble);
		/* The disk gives it back after a restart. */
		must(objects_decode(object.source, false, &arena, &again, &err));
		must(strcmp(object.trouble, again.trouble) == 0);
	} else {
		must(!strict);
	}
	arena_done(&arena);
	return 0;
}
