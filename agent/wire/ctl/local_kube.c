/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes the Kubernetes objects in local requests, and converts the messages that the agent
 * exchanges with weft-kube, its client for the API server.
 */
#include <errno.h>
#include <stdio.h>

#include "base/text.h"
#include "weft/limits.h"
#include "wire/ctl/private.h"
#include "wire/disk/disk.h"
#include "wire/k8s/fields.h"
#include "wire/k8s/objects.h"
#include "wire/util/protobuf.h"

SAME_NUMBER(OBJECT_NAMESPACE + 1, WEFT__LOCAL__OBJECT_LIST__TYPE__NAMESPACES);
SAME_NUMBER(OBJECT_POLICY + 1, WEFT__LOCAL__OBJECT_LIST__TYPE__POLICIES);
SAME_NUMBER(OBJECT_POD + 1, WEFT__LOCAL__OBJECT_LIST__TYPE__PODS);

/* Decodes a Kubernetes object from a copy of its JSON. The result keeps a pointer to that JSON, and
 * is still in use after the protobuf message has been freed. */
static bool decode_object(const Weft__Local__Object *from, bool strict, struct arena *arena,
			  struct object *ret, struct err *err)
{
	size_t len = from->json.len;
	struct bytes json = { len ? arena_memdup(arena, from->json.data, len) : "", len };

	return objects_decode(json, strict, arena, ret, err);
}

static struct object_list decode_list(const Weft__Local__ObjectList *from, struct arena *arena)
{
	struct object *objects = protobuf_encode_alloc(arena, from->n_objects, sizeof(*objects));
	struct object_list list = { .type = (enum object_type)(from->type - 1),
				    .list = from->list,
				    .first = from->first,
				    .last = from->last,
				    .objects = objects };

	for (size_t i = 0; i < from->n_objects; i++)
		if (decode_object(from->objects[i], false, arena, &objects[list.n], NULL) &&
		    objects[list.n].type == list.type)
			objects[list.n++].gone = from->objects[i]->gone;
	return list;
}

/* Parses a comma-separated list of Service ranges, and skips invalid entries. */
static struct service_ranges decode_services(char *list)
{
	struct service_ranges services = { 0 };

	while (list) {
		struct ip_prefix range = { 0 };

		if (!text_parse_network(strsep(&list, ","), range.ip.b, &range.ip.len, &range.len))
			continue;
		if (range.ip.len == 4)
			services.v4 = range;
		else
			services.v6 = range;
	}
	return services;
}

/* Decodes the lists of namespaces, policies and pods in an update from weft-kube. Lists of an
 * unknown type, and objects without a type or a name, are skipped. */
static void decode_lists(const Weft__Local__Kube *from, struct arena *arena, struct k8s_news *ret)
{
	struct object_list *lists = protobuf_encode_alloc(arena, from->n_objects, sizeof(*lists));

	arena->limit = ARENA_UNLIMITED;
	ret->lists = lists;
	ret->stale_ms = from->stale_ms < UINT64_C(1) << 40 ? from->stale_ms : UINT64_C(1) << 40;
	for (size_t i = 0; i < from->n_objects; i++)
		if ((unsigned)from->objects[i]->type - 1 < OBJECT_TYPES)
			lists[ret->n_lists++] = decode_list(from->objects[i], arena);
}

bool local_kube_decode_load(const Weft__Local__Load *from, struct arena *arena,
			    struct load_request *ret, struct err *err)
{
	struct object *objects;

	arena->limit = ARENA_UNLIMITED;
	objects = protobuf_encode_alloc(arena, from->n_objects, sizeof(*objects));
	*ret = (struct load_request){ from->n_objects, objects, .merges = from->merges,
				      .based_on = from->based_on };
	for (size_t i = 0; i < from->n_objects; i++) {
		struct err why = { 0 };

		if (decode_object(from->objects[i], true, arena, &objects[i], &why))
			continue;
		err_refuse(err, EINVAL, "%.100s: %s", from->objects[i]->place, why.text);
		return false;
	}
	ret->packed = packed_policies_encode(ret, arena);
	return true;
}

/* ---- the pod's labels in a CNI ADD request */

/* By CNI convention, labels are passed as a list of {"key": ..., "value": ...} objects. */
static bool read_labels(const struct field *list, struct labels *ret)
{
	struct field map = *list;
	SCOPED_JSON(pairs, cJSON_CreateObject());
	size_t n;

	if (!field_is_list(list, &n))
		return false;
	map.json = pairs;
	for (struct field item = field_first(list); item.json; field_next(&item)) {
		struct field key = field_member(&item, "key"), value = field_member(&item, "value");
		struct label label = { .value = "" };

		if (!field_text(&key, SYNTAX_LABEL_KEY, &label.key) ||
		    (value.json && !field_text(&value, SYNTAX_LABEL_VALUE, &label.value)))
			return false;
		cJSON_AddStringToObject(pairs, label.key, label.value);
	}
	return field_labels(&map, ret);
}

static bool read_ports(const struct field *list, struct pod_identity *ret)
{
	struct named_port *port;

	if (!field_is_list(list, &ret->n_ports))
		return false;
	ret->ports = port =
		protobuf_encode_alloc(list->reading->arena, ret->n_ports, sizeof(*port));
	for (struct field item = field_first(list); item.json; field_next(&item), port++) {
		struct field name = field_member(&item, "name");
		struct field protocol = field_member(&item, "protocol");
		struct field number = field_member(&item, "containerPort");

		if (!field_text(&name, SYNTAX_PORT_NAME, &port->name) ||
		    !field_protocol(&protocol, &port->protocol) ||
		    !field_port(&number, &port->number))
			return false;
	}
	return true;
}

static bool read_identity(const struct field *root, const char *pod,
			  const struct pod_identity **ret)
{
	struct field args = field_member(root, "args"), cni = field_member(&args, "cni");
	struct field ns = field_member(&cni, "namespace"), labels = field_member(&cni, "labels");
	struct field ports = field_member(&cni, "ports");
	struct arena *arena = root->reading->arena;
	const char *slash = strchr(pod, '/');
	struct pod_identity *kind;

	if (!ns.json && !labels.json && !ports.json)
		return true;
	*ret = kind = protobuf_encode_alloc(arena, 1, sizeof(*kind));
	kind->ns = slash ? arena_printf(arena, "%.*s", (int)(slash - pod), pod) : "default";
	if (ns.json && !field_text(&ns, SYNTAX_NAMESPACE, &kind->ns))
		return false;
	return read_labels(&labels, &kind->labels) && read_ports(&ports, kind);
}

bool local_kube_decode_identity(struct bytes config, const char *pod, struct arena *arena,
				const struct pod_identity **ret, struct err *err)
{
	struct reading reading = { .arena = arena, .strict = true };
	SCOPED_JSON(tree, NULL);

	*ret = NULL;
	if (config.len == 0)
		return true;
	tree = json_parse(config, err);
	if (!tree)
		return false;
	arena->limit = ARENA_UNLIMITED;
	if (read_identity(&(struct field){ .reading = &reading, .json = tree }, pod, ret))
		return true;
	err_refuse(err, EINVAL, "%s", reading.error);
	return false;
}

/* ---- updates from weft-kube */

SAME_NUMBER(QUESTIONS_MAX, WEFT_QUESTIONS_MAX);
SAME_NUMBER(JWT_MAX, WEFT_JWT_MAX);
SAME_NUMBER(FINDING_YES, WEFT__LOCAL__FINDING__RESULT__YES);
SAME_NUMBER(FINDING_NO, WEFT__LOCAL__FINDING__RESULT__NO);
SAME_NUMBER(CALL_DONE, WEFT__LOCAL__CALLED__RESULT__DONE);
SAME_NUMBER(CALL_CHANGED, WEFT__LOCAL__CALLED__RESULT__CHANGED);

/* An unknown role gets the fewest rights. */
static enum node_role decode_role(enum node_role role)
{
	switch (role) {
	case ROLE_UNKNOWN:
	case ROLE_ANY:
	case ROLE_CONTROL_PLANE:
	case ROLE_WORKER:
		return role;
	}
	return ROLE_WORKER;
}

/* An unknown result neither admits a node nor evicts one. */
static enum finding_result decode_result(enum finding_result result)
{
	switch (result) {
	case FINDING_FAILED:
	case FINDING_YES:
	case FINDING_NO:
		return result;
	}
	return FINDING_FAILED;
}

static bool decode_node(const Weft__Local__KubeNode *from, struct k8s_node *ret, struct err *err)
{
	*ret = (struct k8s_node){ .advertised = from->advertised, .gone = from->gone };
	if (!protobuf_decode_name(from->name, "KubeNode.name", ret->name, err))
		return false;
	if (strlen(from->uid) > NODE_REF_MAX)
		return err_refuse(err, EINVAL, "KubeNode.uid is too long"), false;
	strcpy(ret->ref, from->uid);
	if (from->address6[0] && text_parse_ip6(from->address6, ret->ip6, err) < 0)
		return false;
	return !from->address[0] || text_parse_ip4(from->address, &ret->ip, err) == 0;
}

static bool decode_finding(const Weft__Local__Finding *from, struct k8s_result *ret,
			   struct err *err)
{
	ret->id = from->id;
	ret->result = decode_result((enum finding_result)from->result);
	return (!*from->node || protobuf_decode_name(from->node, "Finding.node", ret->node, err)) &&
	       protobuf_decode_text(from->node_uid, "Finding.node_uid", ret->ref, NODE_REF_MAX,
				    err);
}

bool local_kube_decode_update(const Weft__Local__Kube *from, struct arena *arena,
			      struct k8s_news *ret, struct err *err)
{
	struct k8s_node *nodes = protobuf_encode_alloc(arena, from->n_nodes, sizeof(*nodes));
	struct k8s_result *findings =
		protobuf_encode_alloc(arena, from->n_findings, sizeof(*findings));

	*ret = (struct k8s_news){ .takes_calls = true,
				  .role = decode_role((enum node_role)from->role),
				  .list = from->list,
				  .first = from->first,
				  .last = from->last,
				  .n = from->n_nodes,
				  .nodes = nodes,
				  .jwt = bytes_of(arena_strdup(arena, from->jwt)),
				  .n_findings = from->n_findings,
				  .findings = findings };
	if (ret->jwt.len > JWT_MAX)
		return err_refuse(err, EINVAL, "Kube.jwt is too long"), false;
	for (size_t i = 0; i < from->n_nodes; i++)
		if (!decode_node(from->nodes[i], &nodes[i], err))
			return false;
	for (size_t i = 0; i < from->n_findings; i++)
		if (!decode_finding(from->findings[i], &findings[i], err))
			return false;
	ret->services = decode_services(arena_strdup(arena, from->services));
	ret->api_port = from->api_port <= UINT16_MAX ? (uint16_t)from->api_port : 0;
	ret->lacks_network = from->lacks_network;
	ret->is_misconfigured = from->is_misconfigured;
	ret->ranges_unknown = from->ranges_unknown;
	(void)text_parse_prefix(from->ledger_range, &ret->ledger_range.ip, &ret->ledger_range.len,
				NULL);
	(void)text_parse_prefix(from->pod_cidr, &ret->pod_cidr.ip, &ret->pod_cidr.len, NULL);
	if (!text_parse_ip(from->host_ip, ret->host_ip.b, &ret->host_ip.len))
		ret->host_ip = (struct ip){ 0 };
	decode_lists(from, arena, ret);
	return protobuf_decode_text(from->ignored_annotation, "Kube.ignored_annotation",
				    ret->ignored_annotation, NAME_LEN_MAX, err) &&
	       protobuf_decode_text(from->trouble, "Kube.trouble", ret->trouble, TEXT_LEN_MAX, err);
}

/* ---- API calls for the ledger in Kubernetes */

Weft__Local__Call *local_kube_encode_call(const struct store_call *from, struct arena *arena)
{
	static const Weft__Local__Call__Type types[] = {
		[CALL_READ_HEAD] = WEFT__LOCAL__CALL__TYPE__READ_HEAD,
		[CALL_READ_LEDGER] = WEFT__LOCAL__CALL__TYPE__READ_LEDGER,
		[CALL_WRITE_LEDGER] = WEFT__LOCAL__CALL__TYPE__WRITE_LEDGER,
		[CALL_READ_LEASE] = WEFT__LOCAL__CALL__TYPE__READ_LEASE,
		[CALL_WRITE_LEASE] = WEFT__LOCAL__CALL__TYPE__WRITE_LEASE,
	};
	Weft__Local__Call *to = protobuf_encode_alloc(arena, 1, sizeof(*to));

	weft__local__call__init(to);
	to->id = from->id;
	to->type = types[from->type];
	to->replaces = protobuf_borrow_string(from->replaces.text);
	if (from->type == CALL_WRITE_LEDGER) {
		struct bytes value = configmap_value_encode(&from->rows, arena);

		to->head = configmap_head_encode(&from->head, arena);
		to->value = protobuf_borrow_bytes(value.data, value.len);
	}
	return to;
}

static void decode_ledger(const Weft__Local__Called *from, struct arena *arena,
			  struct call_answer *ret)
{
	struct bytes value = { from->value.data, from->value.len };
	struct err why = { 0 };
	int result = configmap_head_decode(from->head, &ret->head, &why);

	if (result == 0 && from->type == WEFT__LOCAL__CALL__TYPE__READ_LEDGER)
		result = configmap_value_decode(value, arena, &ret->rows, &why);
	if (result == 0)
		return;
	ret->result = CALL_UNREADABLE;
	snprintf(ret->text, sizeof(ret->text), "%.*s", TEXT_LEN_MAX, why.text);
}

static enum call_result decode_outcome(enum call_result result)
{
	switch (result) {
	case CALL_DONE:
	case CALL_CHANGED:
		return result;
	case CALL_FAILED:
	case CALL_UNREADABLE: /* only decode_ledger() can tell */
		break;
	}
	return CALL_FAILED;
}

bool local_kube_decode_called(const Weft__Local__Called *from, struct arena *arena,
			      struct call_answer *ret, struct err *err)
{
	bool is_ledger_read = from->type == WEFT__LOCAL__CALL__TYPE__READ_HEAD ||
			      from->type == WEFT__LOCAL__CALL__TYPE__READ_LEDGER;

	*ret = (struct call_answer){ .id = from->id, .bytes = from->stored_bytes };
	ret->result = decode_outcome((enum call_result)from->result);
	if (!protobuf_decode_text(from->revision, "Called.revision", ret->revision.text,
				  sizeof(ret->revision.text) - 1, err) ||
	    !protobuf_decode_text(from->holder, "Called.holder", ret->holder, NAME_LEN_MAX, err) ||
	    !protobuf_decode_text(from->text, "Called.text", ret->text, TEXT_LEN_MAX, err))
		return false;
	if (ret->result == CALL_DONE && *from->revision && is_ledger_read)
		decode_ledger(from, arena, ret);
	return true;
}
