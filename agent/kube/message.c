/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes weft-kube's updates to the agent, and decodes the agent's replies. */
#include "kube/message.h"

#include <assert.h>
#include <stdio.h>

#include "base/text.h"
#include "weft/limits.h"

/* protobuf-c declares string fields without const, so we must cast it away. This is safe, because
 * serialising a message never modifies its strings. */
static char *protobuf_borrow_string(const char *text)
{
	return (char *)(uintptr_t)text;
}

static ProtobufCBinaryData protobuf_borrow_bytes(const uint8_t *data, size_t len)
{
	return (ProtobufCBinaryData){ .data = (uint8_t *)(uintptr_t)data, .len = len };
}

static Weft__Local__KubeNode *encode_node(const struct cache_item *node, struct arena *arena)
{
	Weft__Local__KubeNode *to = arena_alloc(arena, sizeof(*to));

	weft__local__kube_node__init(to);
	to->name = node->name;
	to->uid = protobuf_borrow_string(node->uid);
	if (node->address)
		to->address = arena_strdup(arena, text_ip4(TEXT_BUF(IP4), node->address));
	if (node->address6[0] != 0)
		to->address6 = arena_strdup(arena, text_ip(TEXT_BUF(IP), node->address6, 16));
	to->advertised = node->advertised;
	to->gone = node->gone;
	return to;
}

static void encode_nodes(const struct message *message, struct arena *arena, Weft__Local__Kube *to)
{
	to->list = message->list;
	to->first = message->first;
	to->last = message->last;
	to->n_nodes = message->n;
	to->nodes = arena_array(arena, message->n, sizeof(struct Weft__Local__KubeNode *));
	for (size_t i = 0; i < message->n; i++)
		to->nodes[i] = encode_node(message->items[i], arena);
}

static Weft__Local__Object *encode_object(const struct cache_item *item, struct arena *arena)
{
	Weft__Local__Object *to = arena_alloc(arena, sizeof(*to));

	weft__local__object__init(to);
	to->json = protobuf_borrow_bytes(item->json.data, item->json.len);
	to->gone = item->gone;
	return to;
}

static void encode_objects(const struct message *message, struct arena *arena,
			   Weft__Local__Kube *to)
{
	static const Weft__Local__ObjectList__Type types[KUBE_RESOURCES] = {
		[KUBE_NAMESPACES] = WEFT__LOCAL__OBJECT_LIST__TYPE__NAMESPACES,
		[KUBE_CLUSTER_POLICIES] = WEFT__LOCAL__OBJECT_LIST__TYPE__POLICIES,
		[KUBE_POLICIES] = WEFT__LOCAL__OBJECT_LIST__TYPE__POLICIES,
		[KUBE_PODS] = WEFT__LOCAL__OBJECT_LIST__TYPE__PODS,
	};
	Weft__Local__ObjectList *list = arena_alloc(arena, sizeof(*list));

	weft__local__object_list__init(list);
	list->type = types[message->resource];
	list->list = message->list;
	list->first = message->first;
	list->last = message->last;
	list->n_objects = message->n;
	list->objects = arena_array(arena, message->n, sizeof(struct Weft__Local__Object *));
	for (size_t i = 0; i < message->n; i++)
		list->objects[i] = encode_object(message->items[i], arena);
	to->n_objects = 1;
	to->objects = arena_alloc(arena, sizeof(struct Weft__Local__ObjectList *));
	to->objects[0] = list;
}

Weft__Local__Request *message_encode(const struct message *message, struct arena *arena)
{
	Weft__Local__Request *request = arena_alloc(arena, sizeof(*request));
	Weft__Local__Kube *kube = arena_alloc(arena, sizeof(*kube));

	assert(message->n <= MESSAGE_ITEMS_MAX);
	weft__local__request__init(request);
	weft__local__kube__init(kube);
	request->version = WEFT_LOCAL_VERSION;
	request->what_case = WEFT__LOCAL__REQUEST__WHAT_KUBE;
	request->kube = kube;
	if (message->resource == KUBE_NODES)
		encode_nodes(message, arena, kube);
	else
		encode_objects(message, arena, kube);
	kube->ranges_unknown = !message->ledger_range;
	kube->ledger_range = protobuf_borrow_string(message->ledger_range ?: "");
	kube->pod_cidr = protobuf_borrow_string(message->host.pod_cidr);
	if (message->host.ip_len > 0)
		kube->host_ip = arena_strdup(arena, text_ip(TEXT_BUF(IP), message->host.ip,
							    message->host.ip_len));
	kube->lacks_network = message->host.lacks_network;
	kube->ignored_annotation = protobuf_borrow_string(message->host.ignored);
	kube->is_misconfigured = message->is_misconfigured;
	kube->services = protobuf_borrow_string(message->services ?: "");
	kube->api_port = message->api_port;
	kube->stale_ms = message->stale_ms;
	kube->jwt = protobuf_borrow_string(message->jwt);
	kube->n_findings = message->n_findings;
	kube->findings = message->findings;
	kube->secret = protobuf_borrow_bytes(message->secret.data, message->secret.len);
	kube->trouble = protobuf_borrow_string(message->failure);
	kube->role = message->role;
	return request;
}

bool message_decode(const Weft__Local__Answer *answer, struct agent_info *ret)
{
	const Weft__Local__KubeAnswer *kube = answer->kube;
	struct agent_info info = { 0 };

	if (!kube || kube->uid.len != sizeof(info.uid) || strlen(kube->name) > KUBE_NAME_MAX)
		return false;
	if (kube->cluster.len != 0 && kube->cluster.len != sizeof(info.cluster))
		return false;
	memcpy(info.uid, kube->uid.data, sizeof(info.uid));
	strcpy(info.name, kube->name);
	info.has_cluster = kube->cluster.len > 0;
	if (info.has_cluster)
		memcpy(info.cluster, kube->cluster.data, sizeof(info.cluster));
	info.lists[KUBE_NODES] = kube->list;
	info.lists[KUBE_NAMESPACES] = kube->namespaces;
	info.lists[KUBE_CLUSTER_POLICIES] = info.lists[KUBE_POLICIES] = kube->policies;
	info.lists[KUBE_PODS] = kube->pods;
	info.ready = kube->ready;
	info.lacks_range = kube->lacks_range;
	snprintf(info.detail, sizeof(info.detail), "%s", kube->detail);
	snprintf(info.lost, sizeof(info.lost), "%s", kube->lost);
	*ret = info;
	return true;
}
