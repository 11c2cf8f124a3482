/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/k8s/trim.h"

#include <stdio.h>

#include "base/xalloc.h"
#include "core/api/k8s_objects.h"
#include "wire/util/json_split.h"

#define MIRROR "kubernetes.io/config.mirror"

enum {
	FRAME_BYTES = 256, /* what we add to the parts */
	/* Beside the selector, a brief form has a name, policy types and two shorter words. */
	WORD_BYTES = 2 + KUBE_NAME_MAX,
	SELECTOR_BYTES = KUBE_BRIEF_MAX - FRAME_BYTES - 3 * WORD_BYTES,
};

static_assert((int)OBJECT_BYTES_MAX <= (int)WEFT_OBJECTS_BYTES_MAX, "each object fits an update");

const struct kube_names kube_names[KUBE_RESOURCES] = {
	[KUBE_NODES] = { "v1", "Node", "/api/v1/nodes", "node", "nodes" },
	[KUBE_NAMESPACES] = { "v1", "Namespace", "/api/v1/namespaces", "namespace", "namespaces" },
	[KUBE_POLICIES] = { "networking.k8s.io/v1", "NetworkPolicy",
			    "/apis/networking.k8s.io/v1/networkpolicies", "network policy",
			    "network policies" },
	[KUBE_PODS] = { "v1", "Pod", "/api/v1/pods", "pod", "pods" },
};

static void put_text(struct writer *w, const char *text)
{
	writer_put(w, text, strlen(text));
}

/* With a comma, unless it is the first of its object or array. */
static void put_next(struct writer *w, struct bytes text)
{
	if (!w->broken && !strchr("{[", w->data[w->len - 1]))
		put_text(w, ",");
	writer_put(w, text.data, text.len);
}

static void put_key(struct writer *w, const char *key, const char *opening)
{
	put_next(w, bytes_of("\""));
	put_text(w, key);
	put_text(w, "\":");
	put_text(w, opening);
}

/* Copies one field of `from`, if it is there and has at most `max` bytes. */
static void put_field(struct writer *w, struct bytes from, const char *key, size_t max)
{
	struct bytes value = json_cut_field(from, key);

	if (value.len == 0 || value.len > max)
		return;
	put_key(w, key, "");
	writer_put(w, value.data, value.len);
}

/* Leaves out a container without named ports. */
static void put_container(struct writer *w, struct bytes container)
{
	struct json_cut ports;
	struct bytes port;
	size_t n = 0;

	if (!json_cut_begin(&ports, json_cut_field(container, "ports"), '['))
		return;
	while (json_cut_element(&ports, &port)) {
		if (json_cut_field(port, "name").len == 0)
			continue;
		if (n++ == 0) {
			put_next(w, bytes_of("{"));
			put_field(w, container, "restartPolicy", WORD_BYTES); /* a sidecar's */
			put_key(w, "ports", "[");
		}
		put_next(w, port);
	}
	if (n > 0)
		put_text(w, "]}");
}

static void put_containers(struct writer *w, struct bytes spec, const char *key)
{
	struct json_cut containers;
	struct bytes container;

	if (!json_cut_begin(&containers, json_cut_field(spec, key), '['))
		return;
	put_key(w, key, "[");
	while (json_cut_element(&containers, &container))
		put_container(w, container);
	put_text(w, "]");
}

static void put_metadata(struct writer *w, enum kube_resource resource, struct bytes metadata,
			 bool brief)
{
	struct bytes annotations = json_cut_field(metadata, "annotations");

	put_key(w, "metadata", "{");
	put_field(w, metadata, "name", WORD_BYTES);
	put_field(w, metadata, "namespace", 2 + NAMESPACE_LEN_MAX);
	put_field(w, metadata, "uid", 2 + KUBE_UID_MAX);
	if (resource == KUBE_PODS && json_cut_field(annotations, MIRROR).len > 0) {
		put_key(w, "annotations", "{");
		put_field(w, annotations, MIRROR, 2 + KUBE_UID_MAX);
		put_text(w, "}");
	}
	if (resource != KUBE_POLICIES && !brief)
		put_field(w, metadata, "labels", SIZE_MAX);
	put_text(w, "}");
}

static void put_spec(struct writer *w, enum kube_resource resource, struct bytes spec, bool brief)
{
	if (resource == KUBE_POLICIES && !brief) {
		put_key(w, "spec", spec.len > 0 ? "" : "{}");
		writer_put(w, spec.data, spec.len);
	} else if (resource == KUBE_POLICIES) {
		put_key(w, "spec", "{");
		put_field(w, spec, "podSelector", SELECTOR_BYTES);
		put_field(w, spec, "policyTypes", WORD_BYTES);
		put_text(w, "}");
	} else if (resource == KUBE_PODS && !brief) {
		put_key(w, "spec", "{");
		put_containers(w, spec, "initContainers");
		put_containers(w, spec, "containers");
		put_text(w, "}");
	}
}

/* The address identifies a pod that the agent has adopted without a name. A pod that has ended
 * still shows its address, which may be another's by now. */
static void put_address(struct writer *w, struct bytes status)
{
	struct bytes phase = json_cut_field(status, "phase");

	if (json_cut_field(status, "podIP").len == 0 || bytes_are(phase, "\"Succeeded\"") ||
	    bytes_are(phase, "\"Failed\""))
		return;
	put_key(w, "status", "{");
	put_field(w, status, "podIP", WORD_BYTES);
	put_text(w, "}");
}

/* Empty: it does not fit. */
static struct bytes write_object(enum kube_resource resource, const struct kube_parts *parts,
				 bool brief, struct arena *arena)
{
	size_t enough = FRAME_BYTES + parts->metadata.len + parts->spec.len + parts->status.len;
	size_t room = brief                       ? KUBE_BRIEF_MAX
		      : enough < OBJECT_BYTES_MAX ? enough
						  : OBJECT_BYTES_MAX;
	_cleanup_(freep) void *buffer = xmalloc(room);
	struct writer w = writer_to(buffer, room);

	put_text(&w, "{\"apiVersion\":\"");
	put_text(&w, kube_names[resource].api);
	put_text(&w, "\",\"kind\":\"");
	put_text(&w, kube_names[resource].kind);
	put_text(&w, "\"");
	if (brief)
		put_key(&w, "weftShortened", "true");
	put_metadata(&w, resource, parts->metadata, brief);
	put_spec(&w, resource, parts->spec, brief);
	if (resource == KUBE_PODS)
		put_address(&w, parts->status);
	put_text(&w, "}");
	if (w.broken)
		return (struct bytes){ 0 };
	return (struct bytes){ arena_memdup(arena, buffer, w.len), w.len };
}

void kube_cut(enum kube_resource resource, const struct kube_parts *parts, struct arena *arena,
	      struct kube_item *ret)
{
	ret->ignored = resource == KUBE_PODS &&
		       bytes_are(json_cut_field(parts->spec, "hostNetwork"), "true");
	ret->brief = ret->json = write_object(resource, parts, false, arena);
	if (ret->json.len == 0 || ret->json.len > KUBE_BRIEF_MAX)
		ret->brief = write_object(resource, parts, true, arena);
	if (ret->json.len == 0)
		ret->json = ret->brief;
}

void kube_closing_policy(const char *name, struct arena *arena, struct kube_item *ret)
{
	int len = (int)strcspn(name, "/");
	struct kube_parts parts = { 0 };

	parts.metadata = bytes_of(arena_printf(
		arena, "{\"name\":\"" KUBE_CLOSING "\",\"namespace\":\"%.*s\"}", len, name));
	*ret = (struct kube_item){ 0 };
	snprintf(ret->name, sizeof(ret->name), "%.*s/" KUBE_CLOSING, len, name);
	ret->brief = ret->json = write_object(KUBE_POLICIES, &parts, true, arena);
}
