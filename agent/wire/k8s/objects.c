/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/k8s/objects.h"

#include <errno.h>

#include "base/text.h"
#include "wire/k8s/networkpolicy.h"
#include "wire/util/json_split.h"

#define NAME_LABEL "kubernetes.io/metadata.name"
#define MIRROR     "kubernetes.io/config.mirror"
/* Marks what is left of an object that could not be read whole, here or in weft-kube. */
#define SHORTENED "weftShortened"

enum { PART_BYTES_MAX = 16 << 10 };

/* Copies those members of an object that can be parsed on their own. One that cannot becomes
 * `false`, which no reader accepts. */
static void copy_members(struct bytes object, const char *const *names, cJSON *to)
{
	for (; *names; names++) {
		struct json_field field = { .name = *names };
		cJSON *value = NULL;

		if (!json_cut_fields(object, &field, 1) || field.value.len == 0)
			continue;
		if (field.value.len <= PART_BYTES_MAX)
			value = json_parse(field.value, NULL);
		cJSON_AddItemToObject(to, *names, value ? value : cJSON_CreateFalse());
	}
}

/* A policy that is too large must still isolate its pods. So it loses its rules only. */
static struct bytes shorten(struct bytes json, struct arena *arena)
{
	struct json_field parts[] = { { .name = "metadata" }, { .name = "spec" } };
	cJSON *tree = cJSON_CreateObject(), *metadata = cJSON_AddObjectToObject(tree, "metadata");

	if (!json_cut_fields(json, parts, 2)) {
		cJSON_Delete(tree);
		return json;
	}
	cJSON_AddTrueToObject(tree, SHORTENED);
	copy_members(json, FIELD_NAMES("kind"), tree);
	copy_members(parts[0].value, FIELD_NAMES("name", "namespace", "uid", "annotations"),
		     metadata);
	copy_members(parts[1].value, FIELD_NAMES("podSelector", "policyTypes"),
		     cJSON_AddObjectToObject(tree, "spec"));
	return bytes_of(json_print(tree, arena));
}

static cJSON *parse_object(struct bytes json, struct err *err)
{
	if (json.len <= OBJECT_BYTES_MAX)
		return json_parse(json, err);
	err_refuse(err, EMSGSIZE, "it has %zu bytes as JSON, and the limit is %d; split it",
		   json.len, OBJECT_BYTES_MAX);
	return NULL;
}

static bool read_type(const struct field *root, enum object_type *ret)
{
	/* In the order of enum object_type. */
	static const char *const kinds[] = { "Namespace", "NetworkPolicy", "Pod", NULL };
	struct field kind = field_member(root, "kind"), version = field_member(root, "apiVersion");
	const char *expected = "Namespace or NetworkPolicy";
	size_t i;

	if (!cJSON_IsObject(root->json))
		return field_expected(root, "an object");
	if (!field_word(&kind, kinds, expected, &i))
		return false;
	*ret = (enum object_type)i;
	if (!root->reading->strict)
		return true;
	if (*ret == OBJECT_POD)
		return field_expected(&kind, expected);
	expected = *ret == OBJECT_POLICY ? "networking.k8s.io/v1" : "v1";
	return field_word(&version, FIELD_NAMES(expected), expected, &i);
}

/* What `kubectl get -o yaml` prints may be loaded as it is. */
static bool check_known_fields(const struct field *root, const struct field *metadata)
{
	return field_is_object(root,
			       FIELD_NAMES("apiVersion", "kind", "metadata", "spec", "status")) &&
	       field_is_object(metadata,
			       FIELD_NAMES("name", "namespace", "labels", "annotations", "uid",
					   "resourceVersion", "generation", "generateName",
					   "creationTimestamp", "deletionTimestamp",
					   "managedFields", "deletionGracePeriodSeconds",
					   "finalizers", "ownerReferences", "selfLink"));
}

static bool read_names(const struct field *metadata, struct object *ret)
{
	struct field name = field_member(metadata, "name");
	struct field ns = field_member(metadata, "namespace");

	if (ret->type == OBJECT_NAMESPACE)
		return field_text(&name, SYNTAX_NAMESPACE, &ret->name);
	ret->ns = "default";
	return field_text(&name, SYNTAX_NAME, &ret->name) &&
	       (!ns.json || field_text(&ns, SYNTAX_NAMESPACE, &ret->ns));
}

/* The API server sets the label with the name, whatever was written there. */
static void read_namespace(const struct field *root, const struct field *metadata,
			   struct object *ret)
{
	struct field field = field_member(metadata, "labels"), spec = field_member(root, "spec");
	struct labels given = { 0 };
	struct label *labels;
	size_t n = 0;

	if (root->reading->strict)
		(void)field_is_object(&spec, FIELD_NAMES("finalizers"));
	(void)field_labels(&field, &given);
	labels = arena_array(root->reading->arena, given.n + 1, sizeof(*labels));
	for (size_t i = 0; i < given.n; i++)
		if (strcmp(given.items[i].key, NAME_LABEL) < 0)
			labels[n++] = given.items[i];
	labels[n++] = (struct label){ NAME_LABEL, ret->name };
	for (size_t i = 0; i < given.n; i++)
		if (strcmp(given.items[i].key, NAME_LABEL) > 0)
			labels[n++] = given.items[i];
	ret->labels = (struct labels){ n, labels };
}

/* No kind of KIND_BYTES_MAX has more. */
enum { NAMED_PORTS_MAX = KIND_BYTES_MAX / 4 };

struct named_ports {
	size_t n;
	struct named_port items[NAMED_PORTS_MAX];
};

static bool read_named_ports(const struct field *list, struct named_ports *ports)
{
	size_t n;

	if (!field_is_list(list, &n))
		return false;
	for (struct field item = field_first(list); item.json; field_next(&item)) {
		struct field name = field_member(&item, "name");
		struct field protocol = field_member(&item, "protocol");
		struct field number = field_member(&item, "containerPort");
		struct named_port port;

		if (!name.json)
			continue;
		if (!field_text(&name, SYNTAX_PORT_NAME, &port.name) ||
		    !field_protocol(&protocol, &port.protocol) ||
		    !field_port(&number, &port.number))
			return false;
		if (ports->n == NAMED_PORTS_MAX)
			return field_refuse(list, "too many named ports");
		ports->items[ports->n++] = port;
	}
	return true;
}

/* Of the init containers only sidecars go on running, and so only their ports count. */
static bool read_containers(const struct field *list, bool only_sidecars, struct named_ports *ports)
{
	size_t n;

	if (!field_is_list(list, &n))
		return false;
	for (struct field container = field_first(list); container.json; field_next(&container)) {
		struct field own = field_member(&container, "ports");
		const char *restart =
			cJSON_GetStringValue(json_member(container.json, "restartPolicy"));

		if (only_sidecars && (!restart || strcmp(restart, "Always") != 0))
			continue;
		if (!read_named_ports(&own, ports))
			return false;
	}
	return true;
}

/* A pod that has ended still shows its address, which may be another's by now. */
static void read_address(const cJSON *status, uint32_t *ret)
{
	const char *phase = cJSON_GetStringValue(json_member(status, "phase"));
	const char *ip = cJSON_GetStringValue(json_member(status, "podIP"));

	if (ip && !(phase && (strcmp(phase, "Succeeded") == 0 || strcmp(phase, "Failed") == 0)))
		(void)text_parse_ip4(ip, ret, NULL);
}

/* The runtime knows a static pod by the uid that its mirror has in an annotation. */
static void read_pod(const struct field *root, const struct field *metadata, struct object *ret)
{
	struct field annotations = field_member(metadata, "annotations");
	struct field mirror = field_member(&annotations, MIRROR);
	struct field uid = field_member(metadata, "uid"), labels = field_member(metadata, "labels");
	struct field spec = field_member(root, "spec");
	struct field containers = field_member(&spec, "containers");
	struct field init = field_member(&spec, "initContainers");
	struct arena *arena = root->reading->arena;
	struct kind kind = { .ns = ret->ns };
	struct named_ports ports = { 0 };

	ret->pod.uid = "";
	read_address(json_member(root->json, "status"), &ret->pod.ip);
	if (mirror.json || uid.json)
		(void)field_text(mirror.json ? &mirror : &uid, SYNTAX_UID, &ret->pod.uid);
	if (root->reading->complaint || !field_labels(&labels, &kind.labels) ||
	    !read_containers(&containers, false, &ports) || !read_containers(&init, true, &ports))
		return;
	kind.n_ports = ports.n;
	kind.ports = arena_memdup(arena, ports.items, ports.n * sizeof(*ports.items));
	ret->pod.kind = arena_memdup(arena, &kind, sizeof(kind));
}

/* False: not even its type and name are known. */
static bool read_object(const struct field *root, struct object *ret)
{
	struct field metadata = field_member(root, "metadata"), spec = field_member(root, "spec");
	bool shortened = json_member(root->json, SHORTENED);

	if (!read_type(root, &ret->type) ||
	    (root->reading->strict && !check_known_fields(root, &metadata)) ||
	    !read_names(&metadata, ret))
		return false;
	if (shortened)
		field_refuse(root,
			     "it is too large to be read (the limits are %d KiB and %d values)",
			     OBJECT_BYTES_MAX >> 10, JSON_VALUES_MAX);
	if (ret->type == OBJECT_NAMESPACE)
		read_namespace(root, &metadata, ret);
	else if (ret->type == OBJECT_POLICY)
		object_policy_read(&spec, &ret->policy);
	else
		read_pod(root, &metadata, ret);
	if (shortened && ret->type == OBJECT_POLICY && !json_member(spec.json, "policyTypes"))
		ret->policy.sides[EGRESS].applies = true;
	return true;
}

bool objects_decode(struct bytes json, bool strict, struct arena *arena, struct object *ret,
		    struct err *err)
{
	struct reading reading = { .arena = arena, .strict = strict };
	cJSON *tree = parse_object(json, strict ? err : NULL);
	struct object object = { .ns = "" };
	bool named;

	if (!tree && !strict) {
		json = shorten(json, arena);
		tree = parse_object(json, err);
	}
	if (!tree)
		return false;
	named = read_object(&(struct field){ .reading = &reading, .json = tree }, &object);
	cJSON_Delete(tree);
	if (!named || (strict && reading.complaint)) {
		err_refuse(err, EBADMSG, "%s", reading.complaint);
		return false;
	}
	object.source = json;
	object.trouble = reading.complaint ? reading.complaint : "";
	*ret = object;
	return true;
}
