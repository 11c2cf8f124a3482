/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes responses from the Kubernetes API server, and encodes the objects that weft-kube writes.
 *
 * Namespaces, pods and policies are trimmed to the fields that the agent needs. Each also gets a
 * "brief" form of at most KUBE_BRIEF_MAX bytes, which omits labels, ports and rules if necessary.
 * The brief form is used if the full one exceeds the size limit for an object, or does not fit into
 * weft-kube's cache.
 */
#include "wire/k8s/api.h"

#include <assert.h>
#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "core/api/action.h"
#include "core/api/k8s_objects.h"
#include "wire/util/json.h"

/* The Node condition that says whether pods have a network, and the reasons that Weft sets. */
#define NETWORK_TYPE   "NetworkUnavailable"
#define NETWORK_REASON "WeftIsUp"
#define DOWN_REASON    "WeftIsDown"
/* What a kubelet puts into the condition Ready while its runtime has no CNI configuration. */
#define NO_NETWORK_REASON "NetworkPluginNotReady"

#define OUR_PREFIX        "weft/"
#define ADVERTISE         "weft/advertise"
#define HEAD_ANNOTATION   "weft/head"
#define LEADERS           "weft/leaders"
#define AUDIENCE          "weft"

enum { BASE64 = sodium_base64_VARIANT_ORIGINAL };

/* ---- decoding individual JSON fields */

static int refuse_field(struct err *err, const char *field, const char *expected)
{
	return err_refuse(err, EBADMSG, "%s: expected %s", field, expected);
}

/* Returns NULL if the value is missing or invalid. */
static cJSON *parse(struct bytes value)
{
	return value.len > 0 ? json_parse(value, NULL) : NULL;
}

static const char *string_of(const cJSON *json)
{
	return cJSON_IsString(json) ? json->valuestring : "";
}

static bool begins(struct bytes value, const char *text)
{
	return value.len >= strlen(text) && memcmp(value.data, text, strlen(text)) == 0;
}

/* Decodes an identifier, such as an object's name or resourceVersion. Identifiers end up in lookup
 * keys, URLs and log lines, which a space or a control character could corrupt, so only 1 to `max`
 * printable characters without spaces are accepted. */
static int decode_word(struct bytes value, const char *field, char *ret, size_t max,
		       struct err *err)
{
	SCOPED_JSON(json, parse(value));
	const char *text = string_of(json);
	bool good = text_is_name(text, max);

	if (good)
		memcpy(ret, text, strlen(text) + 1);
	return good ? 0
		    : err_refuse(err, EBADMSG, "%s: expected 1 to %zu printable characters", field,
				 max);
}

static int decode_version(struct bytes metadata, char *ret, struct err *err)
{
	return decode_word(json_cut_field(metadata, "resourceVersion"), "metadata.resourceVersion",
			   ret, KUBE_VERSION_MAX, err);
}

/* Copies a string for display. A long one is truncated, and a missing one becomes "". */
static void decode_text(struct bytes value, char *ret, size_t max)
{
	SCOPED_JSON(json, parse(value));
	const char *text = string_of(json);

	text_copy_printable(ret, text, strnlen(text, max));
}

/* Checks the size of a JSON object, and finds its fields. `what` names the object in an error. */
static int cut_object(struct bytes json, const char *what, struct json_field *fields, size_t n,
		      struct err *err)
{
	if (json.len > KUBE_ANSWER_MAX)
		return err_refuse(err, EBADMSG, "%s: it has %zu bytes, at most %d are allowed",
				  what, json.len, KUBE_ANSWER_MAX);
	return json_cut_fields(json, fields, n) ? 0
						: refuse_field(err, what, "a whole JSON object");
}

static int expect_kind(struct bytes value, const char *field, enum k8s_resource resource,
		       const char *suffix, struct err *err)
{
	char kind[32];

	snprintf(kind, sizeof(kind), "\"%s%s\"", kube_names[resource].kind, suffix);
	return bytes_are(value, kind) ? 0
				      : err_refuse(err, EBADMSG, "%s: expected %s%s", field,
						   kube_names[resource].kind, suffix);
}

/* Returns the unparsed first element of a JSON array, or an empty result if there is none. */
static struct bytes first_of(struct bytes array)
{
	struct json_cut cut;
	struct bytes first;

	if (json_cut_begin(&cut, array, '[') && json_cut_element(&cut, &first))
		return first;
	return (struct bytes){ 0 };
}

/* ---- a single Kubernetes object */

static void find_addresses(struct bytes addresses, const char *type, struct k8s_item *ret)
{
	struct bytes one;
	struct json_cut cut;
	bool has_six = false;

	if (!json_cut_begin(&cut, addresses, '['))
		return;
	while (json_cut_element(&cut, &one)) {
		cJSON *address;

		if (!bytes_are(json_cut_field(one, "type"), type))
			continue;
		address = parse(json_cut_field(one, "address"));
		if (ret->address == 0)
			(void)text_parse_ip4(string_of(address), &ret->address, NULL);
		has_six = has_six || text_parse_ip6(string_of(address), ret->address6, NULL) == 0;
		cJSON_Delete(address);
	}
}

static bool find_host_ip(struct bytes addresses, const char *type, struct k8s_host *ret)
{
	struct json_cut cut;
	struct bytes one;

	if (!json_cut_begin(&cut, addresses, '['))
		return false;
	while (json_cut_element(&cut, &one)) {
		SCOPED_JSON(address, parse(json_cut_field(one, "address")));

		if (bytes_are(json_cut_field(one, "type"), type) &&
		    text_parse_ip(string_of(address), ret->ip, &ret->ip_len))
			return true;
	}
	ret->ip_len = 0;
	return false;
}

static void find_pod_cidr(struct bytes spec, struct k8s_host *ret)
{
	SCOPED_JSON(list, parse(json_cut_field(spec, "podCIDRs")));
	uint32_t ip;
	uint8_t len;

	JSON_FOR_EACH (one, list)
		if (text_parse_prefix(string_of(one), &ip, &len, NULL) == 0)
			text_prefix(ret->pod_cidr, ip, len);
}

static void find_network(struct bytes conditions, struct k8s_item *ret)
{
	struct bytes one;
	struct json_cut cut;

	if (!json_cut_begin(&cut, conditions, '['))
		return;
	while (json_cut_element(&cut, &one)) {
		struct bytes type = json_cut_field(one, "type");

		if (bytes_are(type, "\"Ready\""))
			ret->host.lacks_network = memmem(one.data, one.len, NO_NETWORK_REASON,
							 strlen(NO_NETWORK_REASON));
		if (!bytes_are(type, "\"" NETWORK_TYPE "\""))
			continue;
		ret->network_up = bytes_are(json_cut_field(one, "status"), "\"False\"");
		ret->network_ours =
			bytes_are(json_cut_field(one, "reason"), "\"" NETWORK_REASON "\"") ||
			bytes_are(json_cut_field(one, "reason"), "\"" DOWN_REASON "\"");
	}
}

/* Recognises non-Linux and virtual Nodes by their labels. By default, the Helm chart excludes the
 * same Nodes from Weft's DaemonSet. */
static bool cannot_run_weft(struct bytes labels)
{
	struct bytes os = json_cut_field(labels, "kubernetes.io/os");

	return (os.len > 0 && !bytes_are(os, "\"linux\"")) ||
	       bytes_are(json_cut_field(labels, "type"), "\"virtual-kubelet\"") ||
	       bytes_are(json_cut_field(labels, "eks.amazonaws.com/compute-type"), "\"fargate\"");
}

/* Names the first annotation with Weft's prefix that Weft does not know. */
static void find_unknown(struct bytes annotations, struct k8s_host *ret)
{
	struct bytes key, value;
	struct json_cut cut;

	if (!json_cut_begin(&cut, annotations, '{'))
		return;
	while (!*ret->ignored && json_cut_member(&cut, &key, &value))
		if (begins(key, OUR_PREFIX) && !bytes_are(key, LEADERS) &&
		    !bytes_are(key, ADVERTISE))
			text_copy_printable(ret->ignored, (const char *)key.data,
					    MIN(key.len, KUBE_ANNOTATION_MAX));
}

static void decode_node(const struct k8s_parts *parts, struct k8s_item *ret)
{
	struct bytes metadata = parts->metadata;
	struct bytes labels = json_cut_field(metadata, "labels");
	struct bytes annotations = json_cut_field(metadata, "annotations");
	struct bytes leaders = json_cut_field(annotations, LEADERS);
	struct json_field fields[] = { { .name = "addresses" }, { .name = "conditions" } };
	cJSON *advertise = parse(json_cut_field(annotations, ADVERTISE));

	ret->labels = labels;
	ret->leaders_crc = leaders.len > 2 ? crc32c(0, leaders.data + 1, leaders.len - 2) : 0;
	ret->ignored = cannot_run_weft(labels);
	(void)json_cut_fields(parts->status, fields, 2);
	if (strcmp(string_of(advertise), "ExternalIP") == 0)
		find_addresses(fields[0].value, "\"ExternalIP\"", ret);
	else
		(void)text_parse_ip4(string_of(advertise), &ret->address, NULL);
	ret->advertised = ret->address != 0;
	if (*string_of(advertise) && !ret->advertised)
		strcpy(ret->host.ignored, ADVERTISE);
	cJSON_Delete(advertise);
	find_unknown(annotations, &ret->host);
	if (find_host_ip(fields[0].value, "\"InternalIP\"", &ret->host))
		find_addresses(fields[0].value, "\"InternalIP\"", ret);
	else if (find_host_ip(fields[0].value, "\"ExternalIP\"", &ret->host))
		find_addresses(fields[0].value, "\"ExternalIP\"", ret);
	find_pod_cidr(parts->spec, &ret->host);
	find_network(fields[1].value, ret);
}

static int decode_metadata(enum k8s_resource resource, struct bytes metadata, struct k8s_item *ret,
			   struct err *err)
{
	struct json_field fields[] = { { .name = "namespace" },
				       { .name = "name" },
				       { .name = "uid" },
				       { .name = "resourceVersion" } };
	char *name = ret->name;
	int result = 0;

	(void)json_cut_fields(metadata, fields, 4);
	if (resource == KUBE_POLICIES || resource == KUBE_PODS) {
		result = decode_word(fields[0].value, "metadata.namespace", name, KUBE_NAME_MAX,
				     err);
		name += strlen(name);
		*name++ = '/';
	}
	if (result == 0)
		result = decode_word(fields[1].value, "metadata.name", name, KUBE_NAME_MAX, err);
	if (result == 0)
		result = decode_word(fields[2].value, "metadata.uid", ret->uid, KUBE_UID_MAX, err);
	if (result == 0)
		result = decode_word(fields[3].value, "metadata.resourceVersion", ret->version,
				     KUBE_VERSION_MAX, err);
	return result;
}

static int decode_item(enum k8s_resource resource, struct bytes json, struct arena *arena,
		       struct k8s_item *ret, struct err *err)
{
	struct json_field fields[] = { { .name = "metadata" },
				       { .name = "spec" },
				       { .name = "status" } };
	struct k8s_parts parts;
	char what[32];
	int result;

	snprintf(what, sizeof(what), "the %s", kube_names[resource].kind);
	*ret = (struct k8s_item){ 0 };
	result = cut_object(json, what, fields, 3, err);
	parts = (struct k8s_parts){ .metadata = fields[0].value,
				    .spec = fields[1].value,
				    .status = fields[2].value };
	if (result == 0)
		result = decode_metadata(resource, parts.metadata, ret, err);
	if (result == 0 && resource == KUBE_NODES)
		decode_node(&parts, ret);
	else if (result == 0)
		k8s_cut(resource, &parts, arena, ret);
	return result;
}

void k8s_range_decode(struct bytes json, char ret[static KUBE_RANGE_SIZE])
{
	struct bytes annotations = json_cut_field(json_cut_field(json, "metadata"), "annotations");
	SCOPED_JSON(head, parse(json_cut_field(annotations, HEAD_ANNOTATION)));

	if (sscanf(strstr(string_of(head), " range=") ?: "", " range=%18[0-9./]", ret) != 1)
		*ret = '\0';
}

void k8s_services_decode(struct bytes json, char ret[static KUBE_SERVICES_SIZE])
{
	struct bytes spec = json_cut_field(json, "spec");
	struct bytes list = spec.len ? json_cut_field(spec, "cidrs") : spec;
	size_t len = 0;

	for (size_t i = 0; i < list.len && len < KUBE_SERVICES_SIZE - 1; i++)
		if (strchr("0123456789abcdef.:/,", list.data[i]))
			ret[len++] = (char)list.data[i];
	ret[len] = '\0';
}

/* The first address is for all clients. A later one may be that of the Service. */
uint16_t k8s_api_port_decode(struct bytes json)
{
	struct bytes first = first_of(json_cut_field(json, "serverAddressByClientCIDRs"));
	char address[KUBE_TEXT_MAX + 1] = "";
	const char *colon;
	uint64_t port;

	(void)decode_word(json_cut_field(first, "serverAddress"), "", address, KUBE_TEXT_MAX, NULL);
	colon = strrchr(address, ':');
	if (!colon || text_parse_number(colon + 1, 1, UINT16_MAX, &port, NULL) < 0)
		return 0;
	return (uint16_t)port;
}

bool k8s_node_has_label(const struct k8s_item *node, const char *key)
{
	return node->labels.len > 0 && json_cut_field(node->labels, key).len > 0;
}

int k8s_node_decode(struct bytes json, struct k8s_item *ret, struct err *err)
{
	return decode_item(KUBE_NODES, json, NULL, ret, err);
}

/* ---- one page of the response to a list request */

static int decode_page_metadata(struct bytes json, struct k8s_page *ret, struct err *err)
{
	struct json_field next = { .name = "continue" };
	int result = cut_object(json, "metadata", &next, 1, err);

	if (result == 0)
		result = decode_version(json, ret->version, err);
	if (result == 0 && next.value.len > 0 && !bytes_are(next.value, "\"\""))
		result =
			decode_word(next.value, "metadata.continue", ret->next, KUBE_NEXT_MAX, err);
	return result;
}

static int count_items(enum k8s_resource resource, struct bytes items, size_t *ret, struct err *err)
{
	struct bytes item;
	struct json_cut cut;
	size_t n = 0;

	if (!json_cut_begin(&cut, items, '['))
		return refuse_field(err, "items", "an array");
	while (json_cut_element(&cut, &item))
		if (++n > KUBE_LIST_MAX)
			return err_refuse(err, EBADMSG, "items: more than %d %s", KUBE_LIST_MAX,
					  kube_names[resource].many);
	*ret = n;
	return cut.whole ? 0 : refuse_field(err, "items", "a whole array");
}

static int decode_items(enum k8s_resource resource, struct bytes items, struct arena *arena,
			struct k8s_page *ret, struct err *err)
{
	struct json_cut cut;
	struct bytes item;
	int result = count_items(resource, items, &ret->n, err);

	if (result < 0)
		return result;
	ret->items = arena_array(arena, ret->n, sizeof(*ret->items));
	(void)json_cut_begin(&cut, items, '[');
	for (size_t i = 0; i < ret->n && result == 0; i++) {
		(void)json_cut_element(&cut, &item);
		result = decode_item(resource, item, arena, &ret->items[i], err);
		if (result < 0)
			err_wrap(err, "item %zu", i + 1);
	}
	return result;
}

int k8s_page_decode(enum k8s_resource resource, struct bytes json, struct arena *arena,
		    struct k8s_page *ret, struct err *err)
{
	struct json_field page[] = { { .name = "kind" },
				     { .name = "metadata" },
				     { .name = "items" } };
	int result = cut_object(json, "the list", page, 3, err);

	*ret = (struct k8s_page){ 0 };
	if (result == 0)
		result = expect_kind(page[0].value, "kind", resource, "List", err);
	if (result == 0)
		result = decode_page_metadata(page[1].value, ret, err);
	/* The API server, being written in Go, may encode an empty list as null. */
	if (result == 0 && !bytes_are(page[2].value, "null"))
		result = decode_items(resource, page[2].value, arena, ret, err);
	return result;
}

/* ---- error responses (Status objects) */

int k8s_status_decode(struct bytes json, struct k8s_status *ret, struct err *err)
{
	struct json_field status[] = {
		{ .name = "kind" }, { .name = "code" }, { .name = "reason" }, { .name = "message" }
	};
	int result = cut_object(json, "the answer", status, 4, err);
	SCOPED_JSON(code, NULL);

	*ret = (struct k8s_status){ 0 };
	if (result < 0)
		return result;
	if (!bytes_are(status[0].value, "\"Status\""))
		return refuse_field(err, "kind", "Status");
	code = parse(status[1].value);
	if (cJSON_IsNumber(code) && code->valueint >= 100 && code->valueint < 600)
		ret->code = (unsigned)code->valueint;
	decode_text(status[2].value, ret->reason, KUBE_TEXT_MAX);
	decode_text(status[3].value, ret->message, KUBE_TEXT_MAX);
	decode_text(json_cut_field(json_cut_field(json, "details"), "name"), ret->name,
		    KUBE_TEXT_MAX);
	return 0;
}

/* ---- watch events */

static int decode_event(enum k8s_resource resource, struct bytes type, struct bytes json,
			struct arena *arena, struct k8s_event *ret, struct err *err)
{
	struct json_field object[] = { { .name = "kind" }, { .name = "metadata" } };

	if (bytes_are(type, "\"ERROR\"")) {
		ret->type = KUBE_EVENT_ERROR;
		return k8s_status_decode(json, &ret->status, err);
	}
	(void)json_cut_fields(json, object, 2);
	if (expect_kind(object[0].value, "object.kind", resource, "", err) < 0)
		return -EBADMSG;
	if (bytes_are(type, "\"BOOKMARK\"")) {
		ret->type = KUBE_EVENT_BOOKMARK;
		return decode_version(object[1].value, ret->item.version, err);
	}
	if (bytes_are(type, "\"DELETED\""))
		ret->type = KUBE_EVENT_DELETED;
	else if (!bytes_are(type, "\"ADDED\"") && !bytes_are(type, "\"MODIFIED\""))
		return refuse_field(err, "type", "ADDED, MODIFIED, DELETED, BOOKMARK or ERROR");
	return decode_item(resource, json, arena, &ret->item, err);
}

int k8s_event_decode(enum k8s_resource resource, struct bytes line, struct arena *arena,
		     struct k8s_event *ret, struct err *err)
{
	struct json_field event[] = { { .name = "type" }, { .name = "object" } };
	int result = cut_object(line, "the event", event, 2, err);

	*ret = (struct k8s_event){ .type = KUBE_EVENT_THERE };
	return result < 0 ? result
			  : decode_event(resource, event[0].value, event[1].value, arena, ret, err);
}

/* ---- the ledger's ConfigMap and the leader's Lease */

int k8s_stored_decode(struct bytes json, struct arena *arena, struct k8s_stored *ret,
		      struct err *err)
{
	struct json_field object[] = { { .name = "metadata" },
				       { .name = "binaryData" },
				       { .name = "spec" } };
	int result = cut_object(json, "the answer", object, 3, err);

	if (result < 0)
		return result;
	decode_text(json_cut_field(json_cut_field(object[0].value, "annotations"), HEAD_ANNOTATION),
		    ret->head, KUBE_HEAD_MAX);
	ret->value = json_decode_base64(json_cut_field(object[1].value, "ledger"), arena);
	decode_text(json_cut_field(object[2].value, "holderIdentity"), ret->holder, KUBE_NAME_MAX);
	return decode_version(object[0].value, ret->version, err);
}

/* ---- TokenReviews, in which the API server says whose service account token we were shown */

int k8s_review_decode(struct bytes json, struct k8s_review *ret, struct err *err)
{
	struct bytes status = json_cut_field(json, "status"), user = json_cut_field(status, "user");
	struct bytes extra = json_cut_field(user, "extra");

	*ret = (struct k8s_review){ 0 };
	if (!bytes_are(json_cut_field(json, "kind"), "\"TokenReview\""))
		return refuse_field(err, "kind", "TokenReview");
	if (!bytes_are(json_cut_field(status, "authenticated"), "true") ||
	    !bytes_are(first_of(json_cut_field(status, "audiences")), "\"" AUDIENCE "\""))
		return 0;
	(void)decode_word(json_cut_field(user, "username"), "", ret->user, KUBE_TEXT_MAX, NULL);
	(void)decode_word(first_of(json_cut_field(extra, "authentication.kubernetes.io/node-name")),
			  "", ret->node, KUBE_NAME_MAX, NULL);
	(void)decode_word(first_of(json_cut_field(extra, "authentication.kubernetes.io/node-uid")),
			  "", ret->node_uid, KUBE_UID_MAX, NULL);
	return 0;
}

/* ---- the Secret that holds the cluster's keys */

enum { SECRET_BASE64_MAX = (WEFT_SECRET_FILE_MAX + 2) / 3 * 4 };

static bool decode_key_file(struct bytes value, struct k8s_secret *ret)
{
	char text[SECRET_BASE64_MAX + 1];

	return decode_word(value, "data.secret", text, SECRET_BASE64_MAX, NULL) == 0 &&
	       sodium_base642bin(ret->data, sizeof(ret->data), text, strlen(text), NULL, &ret->len,
				 NULL, BASE64) == 0;
}

int k8s_secret_decode(struct bytes json, struct k8s_secret *ret, struct err *err)
{
	struct json_field secret[] = { { .name = "kind" }, { .name = "data" } };
	struct json_field file = { .name = "secret" };
	int result = cut_object(json, "the Secret", secret, 2, err);

	if (result < 0)
		return result;
	if (!bytes_are(secret[0].value, "\"Secret\""))
		return refuse_field(err, "kind", "Secret");
	(void)json_cut_fields(secret[1].value, &file, 1);
	if (file.value.len == 0 || bytes_are(file.value, "\"\"") || bytes_are(file.value, "null"))
		return err_refuse(err, EBADMSG, "data.secret is missing or empty");
	if (!decode_key_file(file.value, ret))
		return err_refuse(err, EBADMSG, "data.secret: expected base64 of at most %d bytes",
				  WEFT_SECRET_FILE_MAX);
	return 0;
}

/* ---- encoding the objects and patches that weft-kube writes */

static cJSON *begin_object(const char *api, const char *kind)
{
	cJSON *json = cJSON_CreateObject();

	json_add_string(json, "apiVersion", api);
	json_add_string(json, "kind", kind);
	return json;
}

static cJSON *add_metadata(cJSON *to, const char *namespace, const char *name, const char *replaces)
{
	cJSON *metadata = json_add_object(to, "metadata");

	json_add_string(metadata, "name", name);
	json_add_string(metadata, "namespace", namespace);
	if (*replaces)
		json_add_string(metadata, "resourceVersion", replaces);
	json_add_string(json_add_object(metadata, "labels"), "app.kubernetes.io/name", "weft");
	return metadata;
}

const char *k8s_ledger_encode(const char *namespace, const char *replaces, const char *head,
			      struct bytes value, struct arena *arena)
{
	cJSON *json = begin_object("v1", "ConfigMap");
	cJSON *metadata = add_metadata(json, namespace, KUBE_LEDGER, replaces);

	json_add_string(json_add_object(metadata, "annotations"), HEAD_ANNOTATION, head);
	json_add_base64(json_add_object(json, "binaryData"), "ledger", value);
	return json_print(json, arena);
}

const char *k8s_lease_encode(const char *namespace, const char *replaces, const char *holder,
			     const char *now, struct arena *arena)
{
	cJSON *json = begin_object("coordination.k8s.io/v1", "Lease");
	cJSON *spec = json_add_object(json, "spec");

	json_add(spec, "leaseDurationSeconds", cJSON_CreateNumber((double)LEASE_DURATION_MS / 1e3));
	add_metadata(json, namespace, KUBE_LEASE, replaces);
	json_add_string(spec, "holderIdentity", holder);
	json_add_string(spec, "renewTime", now);
	return json_print(json, arena);
}

const char *k8s_review_encode(const char *jwt, struct arena *arena)
{
	cJSON *json = begin_object("authentication.k8s.io/v1", "TokenReview");
	cJSON *spec = json_add_object(json, "spec");

	json_add_string(json_add(spec, "audiences", cJSON_CreateArray()), NULL, AUDIENCE);
	json_add_string(spec, "token", jwt);
	return json_print(json, arena);
}

const char *k8s_secret_encode(const char *namespace, const char *name,
			      const struct k8s_secret *secret, struct arena *arena)
{
	cJSON *json = begin_object("v1", "Secret");
	char text[SECRET_BASE64_MAX + 1];

	sodium_bin2base64(text, sizeof(text), secret->data, secret->len, BASE64);
	add_metadata(json, namespace, name, "");
	json_add_string(json, "type", "Opaque");
	json_add_string(json_add_object(json, "data"), "secret", text);
	return json_print(json, arena);
}

const char *k8s_time_encode(int64_t wall_s, char buf[static 32])
{
	time_t at = (time_t)wall_s;
	struct tm utc;

	gmtime_r(&at, &utc);
	strftime(buf, 32, "%Y-%m-%dT%H:%M:%SZ", &utc);
	return buf;
}

const char *k8s_notice_encode(const char *name, const char *node, const char *uid,
			      const char *reason, const char *text, const char *now,
			      struct arena *arena)
{
	cJSON *json = begin_object("v1", "Event"), *about = json_add_object(json, "involvedObject");

	add_metadata(json, "default", name, "");
	json_add_string(about, "apiVersion", "v1");
	json_add_string(about, "kind", "Node");
	json_add_string(about, "name", node);
	json_add_string(about, "uid", uid);
	json_add_string(json_add_object(json, "source"), "component", "weft");
	json_add_string(json, "type", "Warning");
	json_add_string(json, "reason", reason);
	json_add_string(json, "message", text);
	json_add_string(json, "firstTimestamp", now);
	json_add_string(json, "lastTimestamp", now);
	return json_print(json, arena);
}

static cJSON *add_condition(cJSON *patch)
{
	cJSON *list = json_add(json_add_object(patch, "status"), "conditions", cJSON_CreateArray());
	cJSON *condition = json_add_object(list, NULL);

	json_add_string(condition, "type", NETWORK_TYPE);
	return condition;
}

const char *k8s_network_encode(bool up, const char *now, struct arena *arena)
{
	cJSON *json = cJSON_CreateObject(), *condition = add_condition(json);

	json_add_string(condition, "status", up ? "False" : "True");
	json_add_string(condition, "reason", up ? NETWORK_REASON : DOWN_REASON);
	json_add_string(condition, "message",
			up ? "Weft is ready to assign addresses to pods"
			   : "Weft's agent has not been ready for a minute");
	json_add_string(condition, "lastHeartbeatTime", now);
	json_add_string(condition, "lastTransitionTime", now);
	return json_print(json, arena);
}

const char *k8s_leaders_encode(const char *names, struct arena *arena)
{
	cJSON *json = cJSON_CreateObject(), *metadata = json_add_object(json, "metadata");

	json_add_string(json_add_object(metadata, "annotations"), LEADERS, names);
	return json_print(json, arena);
}

const char *k8s_network_gone_encode(const struct k8s_item *node, struct arena *arena)
{
	cJSON *json = cJSON_CreateObject(), *metadata = json_add_object(json, "metadata");

	json_add_string(metadata, "resourceVersion", node->version);
	if (node->leaders_crc)
		json_add(json_add_object(metadata, "annotations"), LEADERS, cJSON_CreateNull());
	if (node->network_ours)
		json_add_string(add_condition(json), "$patch", "delete");
	return json_print(json, arena);
}

/* ---- trimming namespaces, pods and policies to the fields that the agent needs */

#define MIRROR "kubernetes.io/config.mirror"

enum {
	/* An upper bound for the JSON keys and brackets that we write around the copied values. */
	FRAME_BYTES = 256,
	/* A policy's brief form must fit into KUBE_BRIEF_MAX bytes. We reserve WORD_BYTES, the size
	 * of the longest name with its quotes, three times: for the name, for policyTypes, and for
	 * the namespace and uid together. The pod selector may use what is left. */
	WORD_BYTES = 2 + KUBE_NAME_MAX,
	SELECTOR_BYTES = KUBE_BRIEF_MAX - FRAME_BYTES - 3 * WORD_BYTES,
};

static_assert(sizeof(struct policy_peer) <= KUBE_OBJECT_WEIGHT, "the largest object");
static_assert(sizeof(struct requirement) + sizeof(char *) <= KUBE_MEMBER_WEIGHT, "a label");
static_assert((int)OBJECT_BYTES_MAX <= (int)WEFT_OBJECTS_BYTES_MAX, "each object fits an update");

const struct kube_names kube_names[KUBE_RESOURCES] = {
	[KUBE_NODES] = { "v1", "Node", "/api/v1/nodes", "node", "nodes" },
	[KUBE_NAMESPACES] = { "v1", "Namespace", "/api/v1/namespaces", "namespace", "namespaces" },
	[KUBE_CLUSTER_POLICIES] = { "policy.networking.k8s.io/v1beta1", "ClusterNetworkPolicy",
				    "/apis/policy.networking.k8s.io/v1beta1/clusternetworkpolicies",
				    "cluster network policy", "cluster network policies" },
	[KUBE_POLICIES] = { "networking.k8s.io/v1", "NetworkPolicy",
			    "/apis/networking.k8s.io/v1/networkpolicies", "network policy",
			    "network policies" },
	[KUBE_PODS] = { "v1", "Pod", "/api/v1/pods", "pod", "pods" },
};

static void put_text(struct writer *w, const char *text)
{
	writer_put(w, text, strlen(text));
}

/* Appends `text` to the JSON object or array being written, after a comma if one is needed. */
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

/* Writes a container's named ports, which policies can refer to. A container that has none is
 * omitted. */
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
			/* The agent counts an init container's ports only if it is a sidecar, which
			 * it recognises by restartPolicy: Always. */
			put_field(w, container, "restartPolicy", WORD_BYTES);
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

/* Of a pod's annotations with Weft's prefix, the agent gets a few names, so that it can report
 * those that have no effect. Their values reach it through the runtime. */
static void put_annotations(struct writer *w, struct bytes annotations, bool brief)
{
	enum { OURS_MAX = 3 };
	struct bytes ours[OURS_MAX], key, value;
	struct json_cut cut;
	size_t n = 0;

	if (!json_cut_begin(&cut, annotations, '{'))
		return;
	while (!brief && n < OURS_MAX && json_cut_member(&cut, &key, &value))
		if (begins(key, OUR_PREFIX) && key.len <= KUBE_ANNOTATION_MAX)
			ours[n++] = key;
	if (n == 0 && json_cut_field(annotations, MIRROR).len == 0)
		return;
	put_key(w, "annotations", "{");
	put_field(w, annotations, MIRROR, 2 + KUBE_UID_MAX);
	for (size_t i = 0; i < n; i++) {
		put_next(w, bytes_of("\""));
		writer_put(w, ours[i].data, ours[i].len);
		put_text(w, "\":0");
	}
	put_text(w, "}");
}

static void put_metadata(struct writer *w, enum k8s_resource resource, struct bytes metadata,
			 bool brief)
{
	put_key(w, "metadata", "{");
	put_field(w, metadata, "name", WORD_BYTES);
	put_field(w, metadata, "namespace", 2 + NAMESPACE_LEN_MAX);
	put_field(w, metadata, "uid", 2 + KUBE_UID_MAX);
	if (resource == KUBE_PODS)
		put_annotations(w, json_cut_field(metadata, "annotations"), brief);
	if (resource != KUBE_POLICIES && !brief)
		put_field(w, metadata, "labels", SIZE_MAX);
	put_text(w, "}");
}

/* The kubelet mounts a pod's volumes before it asks for a network. These kinds never keep it
 * waiting, and nearly every pod has the first. */
static bool may_await_volumes(struct bytes spec)
{
	struct json_cut volumes;
	struct bytes volume;

	if (!json_cut_begin(&volumes, json_cut_field(spec, "volumes"), '['))
		return false;
	while (json_cut_element(&volumes, &volume)) {
		if (!begins(json_cut_field(volume, "name"), "\"kube-api-access-") &&
		    json_cut_field(volume, "emptyDir").len == 0)
			return true;
	}
	return false;
}

static void put_spec(struct writer *w, enum k8s_resource resource, struct bytes spec, bool brief)
{
	bool is_policy = resource == KUBE_POLICIES || resource == KUBE_CLUSTER_POLICIES;

	if (is_policy && !brief) {
		put_key(w, "spec", spec.len > 0 ? "" : "{}");
		writer_put(w, spec.data, spec.len);
	} else if (is_policy) {
		put_key(w, "spec", "{");
		put_field(w, spec, "tier", sizeof("'Baseline'"));
		put_field(w, spec, "priority", sizeof("1000"));
		put_field(w, spec, resource == KUBE_POLICIES ? "podSelector" : "subject",
			  SELECTOR_BYTES);
		put_field(w, spec, "policyTypes", WORD_BYTES);
		put_text(w, "}");
	} else if (resource == KUBE_PODS && !brief) {
		put_key(w, "spec", "{");
		put_containers(w, spec, "initContainers");
		put_containers(w, spec, "containers");
		if (may_await_volumes(spec))
			put_key(w, "volumes", "[{}]");
		if (json_cut_field(spec, "runtimeClassName").len > 0)
			put_key(w, "runtimeClassName", "0");
		put_text(w, "}");
	}
}

static bool is_unready(const struct k8s_parts *pod)
{
	struct json_cut conditions;
	struct bytes condition;

	if (begins(json_cut_field(pod->metadata, "deletionTimestamp"), "\""))
		return true;
	if (!json_cut_begin(&conditions, json_cut_field(pod->status, "conditions"), '['))
		return false;
	while (json_cut_element(&conditions, &condition))
		if (bytes_are(json_cut_field(condition, "type"), "\"Ready\""))
			return !bytes_are(json_cut_field(condition, "status"), "\"True\"");
	return false;
}

/* Writes the pod's IP address. If the agent finds a running pod that it has no record of, it uses
 * the address to work out which Pod object that is. Terminated pods are skipped, because they still
 * show an address that may have been reassigned. A pod that awaits its address shows its phase. */
static void put_status(struct writer *w, const struct k8s_parts *pod)
{
	struct bytes status = pod->status, phase = json_cut_field(status, "phase");
	bool has_address = json_cut_field(status, "podIP").len > 0;

	if ((!has_address && !bytes_are(phase, "\"Pending\"")) ||
	    bytes_are(phase, "\"Succeeded\"") || bytes_are(phase, "\"Failed\""))
		return;
	put_key(w, "status", "{");
	put_field(w, status, has_address ? "podIP" : "phase", WORD_BYTES);
	if (has_address && is_unready(pod))
		put_key(w, "weftUnready", "true");
	put_text(w, "}");
}

/* Returns the object's trimmed JSON, or an empty result if it is still too large. */
static struct bytes write_object(enum k8s_resource resource, const struct k8s_parts *parts,
				 bool brief, struct arena *arena)
{
	size_t enough = FRAME_BYTES + parts->metadata.len + parts->spec.len + parts->status.len;
	size_t size = brief                       ? KUBE_BRIEF_MAX
		      : enough < OBJECT_BYTES_MAX ? enough
						  : OBJECT_BYTES_MAX;
	_cleanup_(freep) void *buffer = xmalloc(size);
	struct writer w = writer_to(buffer, size);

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
		put_status(&w, parts);
	put_text(&w, "}");
	if (w.broken)
		return (struct bytes){ 0 };
	return (struct bytes){ arena_memdup(arena, buffer, w.len), w.len };
}

void k8s_cut(enum k8s_resource resource, const struct k8s_parts *parts, struct arena *arena,
	     struct k8s_item *ret)
{
	ret->ignored = resource == KUBE_PODS &&
		       bytes_are(json_cut_field(parts->spec, "hostNetwork"), "true");
	ret->brief = ret->json = write_object(resource, parts, false, arena);
	if (ret->json.len == 0 || ret->json.len > KUBE_BRIEF_MAX)
		ret->brief = write_object(resource, parts, true, arena);
	if (ret->json.len == 0)
		ret->json = ret->brief;
}

void k8s_closing_policy(const char *name, struct arena *arena, struct k8s_item *ret)
{
	int len = (int)strcspn(name, "/");
	struct k8s_parts parts = { 0 };

	parts.metadata = bytes_of(arena_printf(
		arena, "{\"name\":\"" KUBE_CLOSING "\",\"namespace\":\"%.*s\"}", len, name));
	*ret = (struct k8s_item){ 0 };
	snprintf(ret->name, sizeof(ret->name), "%.*s/" KUBE_CLOSING, len, name);
	ret->brief = ret->json = write_object(KUBE_POLICIES, &parts, true, arena);
}
