/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/objects.h"

#include <errno.h>

#include "wire/k8s/fields.h"
#include "wire/k8s/objects.h"
#include "wire/util/pb_fields.h"

SAME_NUMBER(OBJECT_NAMESPACE + 1, WEFT__LOCAL__OBJECT_LIST__TYPE__NAMESPACES);
SAME_NUMBER(OBJECT_POLICY + 1, WEFT__LOCAL__OBJECT_LIST__TYPE__POLICIES);
SAME_NUMBER(OBJECT_POD + 1, WEFT__LOCAL__OBJECT_LIST__TYPE__PODS);

/* The object outlives the unpacked message. */
static bool take_object(const Weft__Local__Object *from, bool strict, struct arena *arena,
			struct object *ret, struct err *err)
{
	size_t len = from->json.len;
	struct bytes json = { len ? arena_memdup(arena, from->json.data, len) : "", len };

	return objects_decode(json, strict, arena, ret, err);
}

static struct object_list take_list(const Weft__Local__ObjectList *from, struct arena *arena)
{
	struct object *objects = give_room(arena, from->n_objects, sizeof(*objects));
	struct object_list list = { .type = (enum object_type)(from->type - 1),
				    .list = from->list,
				    .first = from->first,
				    .last = from->last,
				    .objects = objects };

	for (size_t i = 0; i < from->n_objects; i++)
		if (take_object(from->objects[i], false, arena, &objects[list.n], NULL) &&
		    objects[list.n].type == list.type)
			objects[list.n++].gone = from->objects[i]->gone;
	return list;
}

void local_take_lists(const Weft__Local__Kube *from, struct arena *arena, struct platform_news *ret)
{
	struct object_list *lists = give_room(arena, from->n_objects, sizeof(*lists));

	arena->limit = ARENA_UNLIMITED;
	ret->lists = lists;
	ret->stale_ms = from->stale_ms < UINT64_C(1) << 40 ? from->stale_ms : UINT64_C(1) << 40;
	for (size_t i = 0; i < from->n_objects; i++)
		if ((unsigned)from->objects[i]->type - 1 < OBJECT_TYPES)
			lists[ret->n_lists++] = take_list(from->objects[i], arena);
}

bool local_take_load(const Weft__Local__Load *from, struct arena *arena, struct load_request *ret,
		     struct err *err)
{
	struct object *objects;

	arena->limit = ARENA_UNLIMITED;
	objects = give_room(arena, from->n_objects, sizeof(*objects));
	*ret = (struct load_request){ from->n_objects, objects };
	for (size_t i = 0; i < from->n_objects; i++) {
		struct err why = { 0 };

		if (take_object(from->objects[i], true, arena, &objects[i], &why))
			continue;
		err_refuse(err, EINVAL, "%.100s: %s", from->objects[i]->place, why.text);
		return false;
	}
	return true;
}

/* ---- an ADD's labels */

/* CNI's convention is a list of {"key": ..., "value": ...}. */
static bool read_labels(const struct field *list, struct labels *ret)
{
	struct field map = *list;
	cJSON *pairs;
	bool good = true;
	size_t n;

	if (!field_is_list(list, &n))
		return false;
	map.json = pairs = cJSON_CreateObject();
	for (struct field item = field_first(list); good && item.json; field_next(&item)) {
		struct field key = field_member(&item, "key"), value = field_member(&item, "value");
		struct label label = { .value = "" };

		good = field_text(&key, SYNTAX_LABEL_KEY, &label.key) &&
		       (!value.json || field_text(&value, SYNTAX_LABEL_VALUE, &label.value));
		if (good)
			cJSON_AddStringToObject(pairs, label.key, label.value);
	}
	good = good && field_labels(&map, ret);
	cJSON_Delete(pairs);
	return good;
}

static bool read_ports(const struct field *list, struct kind *ret)
{
	struct named_port *port;

	if (!field_is_list(list, &ret->n_ports))
		return false;
	ret->ports = port = give_room(list->reading->arena, ret->n_ports, sizeof(*port));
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

static bool read_kind(const struct field *root, const char *pod, const struct kind **ret)
{
	struct field args = field_member(root, "args"), cni = field_member(&args, "cni");
	struct field ns = field_member(&cni, "namespace"), labels = field_member(&cni, "labels");
	struct field ports = field_member(&cni, "ports");
	struct arena *arena = root->reading->arena;
	const char *slash = strchr(pod, '/');
	struct kind *kind;

	if (!ns.json && !labels.json && !ports.json)
		return true;
	*ret = kind = give_room(arena, 1, sizeof(*kind));
	kind->ns = slash ? arena_printf(arena, "%.*s", (int)(slash - pod), pod) : "default";
	return (!ns.json || field_text(&ns, SYNTAX_NAMESPACE, &kind->ns)) &&
	       read_labels(&labels, &kind->labels) && read_ports(&ports, kind);
}

bool local_take_kind(struct bytes config, const char *pod, struct arena *arena,
		     const struct kind **ret, struct err *err)
{
	struct reading reading = { .arena = arena, .strict = true };
	cJSON *tree;
	bool good;

	*ret = NULL;
	if (config.len == 0)
		return true;
	tree = json_parse(config, err);
	if (!tree)
		return false;
	arena->limit = ARENA_UNLIMITED;
	good = read_kind(&(struct field){ .reading = &reading, .json = tree }, pod, ret);
	cJSON_Delete(tree);
	if (!good)
		err_refuse(err, EINVAL, "%s", reading.complaint);
	return good;
}
