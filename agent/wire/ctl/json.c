/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts local.proto messages to JSON for weftctl and the web page. The conversion is driven by
 * the protobuf descriptors, so a new field needs no code here.
 */
#include "wire/ctl/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "proto/local.pb-c.h"
#include "weft/codes.h"

void json_u64(cJSON *object, const char *key, uint64_t value)
{
	char digits[24];

	snprintf(digits, sizeof(digits), "%" PRIu64, value);
	cJSON_AddRawToObject(object, key, digits);
}

void json_text(cJSON *object, const char *key, const char *text)
{
	cJSON_AddStringToObject(object, key, text ? text : "");
}

cJSON *json_with(const char *key, const char *text)
{
	cJSON *object = cJSON_CreateObject();

	json_text(object, key, text);
	return object;
}

void json_texts(cJSON *object, const char *key, char *const *texts, size_t n)
{
	cJSON *array = cJSON_AddArrayToObject(object, key);

	for (size_t i = 0; i < n; i++)
		cJSON_AddItemToArray(array, cJSON_CreateString(texts[i]));
}

static void json_hex(cJSON *object, const char *key, const uint8_t *data, size_t len)
{
	_cleanup_(freep) char *digits = xcalloc(len + 1, 2);

	json_text(object, key, text_hex(digits, data, len));
}

/* ---- converting the agent's protobuf messages, field by field */

static const char *trace_verdict_name(uint32_t code)
{
	return code == HOP_OK ? "arrives" : hop_result_name(code);
}

#define CODES(name)                                             \
	{                                                       \
		&weft__codes__##name##__descriptor, name##_name \
	}

/* The values of these enums are printed as names. Those of other enums are printed as numbers. */
static const struct {
	const ProtobufCEnumDescriptor *type;
	const char *(*code_name)(uint32_t code);
} named_enums[] = {
	CODES(address_state), CODES(agent_state),  CODES(block_state),      CODES(encrypt_rule),
	CODES(end_type),      CODES(event_level),  CODES(evidence),         CODES(fast_path),
	CODES(fault_code),    CODES(health_state), CODES(hop_result),       CODES(leader_state),
	CODES(ledger_store),  CODES(liveness),     CODES(pair_state),       CODES(peer_conn),
	CODES(pod_status),    CODES(policy_state), CODES(query_path_state), CODES(ruling_reason),
	CODES(target_state),  CODES(verdict),      CODES(wg_trouble),
};

#define FIELD(message, field) #message, offsetof(Weft__Local__##message, field)

/* Rules for fields that are renamed or omitted, or that have names of their own for their codes.
 * Any other field is printed under its name in local.proto. */
static const struct field_rule {
	const char *message;
	size_t offset;
	const char *(*code_name)(uint32_t code);
	const char *key;
	bool omitted; /* json_of() skips it; json_field() can still add it */
} rules[] = {
	{ FIELD(Address, pod), .key = "pod_name" },
	{ FIELD(Encryption, trouble_text), .omitted = true },
	{ FIELD(Status, page_port), .omitted = true },
	{ FIELD(Status, k8s_namespace), .omitted = true },
	{ FIELD(Event, at_ms), .omitted = true },
	{ FIELD(Event, age_ms), .omitted = true },
	{ FIELD(Explanation, kubernetes), .omitted = true },
	{ FIELD(Encryption, trouble_command), .omitted = true },
	{ FIELD(Fault, detail), .omitted = true },
	{ FIELD(Fault, from), .omitted = true },
	{ FIELD(Fault, to), .omitted = true },
	{ FIELD(FlowEnd, ns), .key = "namespace" },
	{ FIELD(Gateway, left), .omitted = true },
	{ FIELD(Peer, tcp_blocked), .omitted = true },
	{ FIELD(Peer, clock_known), .omitted = true },
	{ FIELD(Peer, clock_ahead_s), .omitted = true },
	{ FIELD(Pod, ports), .key = "host_ports" },
	{ FIELD(Pod, no_default_route), .omitted = true },
	{ FIELD(Policy, ns), .key = "namespace" },
	{ FIELD(Status, health), .omitted = true },
	{ FIELD(Status, enforcing), .key = "policy" },
	{ FIELD(Status, ipv6_only), .omitted = true },
	{ FIELD(Status, names), .omitted = true },
	{ FIELD(Status, cluster_uuid), .omitted = true },
	{ FIELD(Status, election), .omitted = true },
	{ FIELD(Status, detail_code), .omitted = true },
	{ FIELD(Status, peers), .omitted = true },
	{ FIELD(Status, blocks), .omitted = true },
	{ FIELD(Status, objects), .omitted = true },
	{ FIELD(Status, pods), .omitted = true },
	{ FIELD(Status, all_pods), .omitted = true },
	{ FIELD(Status, next_block), .omitted = true },
	{ FIELD(Status, holders), .omitted = true },
	{ FIELD(Status, seeds), .omitted = true },
	{ FIELD(Status, address), .omitted = true },
	{ FIELD(Status, faults), .omitted = true },
	{ FIELD(Status, more_faults), .omitted = true },
	{ FIELD(Status, verdict), .omitted = true },
	{ FIELD(Status, arguments), .omitted = true },
	{ FIELD(Status, origins), .omitted = true },
	{ FIELD(Status, variables), .omitted = true },
	{ FIELD(Status, join_terms), .omitted = true },
	{ FIELD(QueryNode, version), .key = "agent_version" },
	{ FIELD(QueryNode, path_peer), .omitted = true },
	{ FIELD(QueryNode, path_state), .omitted = true },
	{ FIELD(QueryNode, path_size), .omitted = true },
	{ FIELD(QueryNode, path_rtt_us), .omitted = true },
	{ FIELD(QueryNode, path_loss), .omitted = true },
	{ FIELD(QueryNode, path_unsettled), .omitted = true },
	{ FIELD(QueryNode, events), .omitted = true },
	{ FIELD(QueryNode, more_events_age_ms), .omitted = true },
	{ FIELD(QueryNode, flows), .omitted = true },
	{ FIELD(QueryNode, hub), .omitted = true },
	{ FIELD(Trace, verdict), .code_name = trace_verdict_name },
	{ FIELD(Warning, what), .omitted = true },
};

static struct field_rule find_rule(const ProtobufCMessage *message, size_t offset)
{
	for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
		if (rules[i].offset == offset &&
		    strcmp(rules[i].message, message->descriptor->short_name) == 0)
			return rules[i];
	return (struct field_rule){ 0 };
}

static cJSON *add_fields(cJSON *json, const ProtobufCMessage *message, bool all);

static void add_message(cJSON *json, const char *key, const ProtobufCMessageDescriptor *type,
			const void *message, bool all)
{
	_cleanup_(freep) void *empty = NULL;
	const Weft__Local__Counter *counter = message;
	const Weft__Local__Fact *fact = message;

	if (!message) {
		/* Scripts expect every JSON key to be present. If a nested message is absent, we
		 * therefore print one whose fields all have their default values. */
		empty = xmalloc(type->sizeof_message);
		protobuf_c_message_init(type, empty);
		add_message(json, key, type, empty, all);
	} else if (type == &weft__local__counter__descriptor) {
		json_u64(json, counter->name, counter->value);
	} else if (type == &weft__local__fact__descriptor) {
		json_text(json, fact->name, fact->value);
	} else {
		add_fields(cJSON_AddObjectToObject(json, key), message, all);
	}
}

/* Converts element `i` of `values` according to the field's type, and adds it to `json`. */
static void add_value(cJSON *json, const ProtobufCFieldDescriptor *field, struct field_rule rule,
		      const void *values, size_t i, bool all)
{
	const ProtobufCBinaryData *bytes = values;
	const uint32_t *numbers = values;

	if (rule.code_name)
		json_text(json, rule.key, rule.code_name(numbers[i]));
	else if (field->type == PROTOBUF_C_TYPE_STRING)
		json_text(json, rule.key, ((char *const *)values)[i]);
	else if (field->type == PROTOBUF_C_TYPE_BYTES)
		json_hex(json, rule.key, bytes[i].data, bytes[i].len);
	else if (field->type == PROTOBUF_C_TYPE_MESSAGE)
		add_message(json, rule.key, field->descriptor, ((void *const *)values)[i], all);
	else if (field->type == PROTOBUF_C_TYPE_UINT64 || field->type == PROTOBUF_C_TYPE_FIXED64)
		json_u64(json, rule.key, ((const uint64_t *)values)[i]);
	else if (field->type == PROTOBUF_C_TYPE_BOOL)
		cJSON_AddBoolToObject(json, rule.key, numbers[i] != 0);
	else if (field->type == PROTOBUF_C_TYPE_UINT32)
		json_u64(json, rule.key, numbers[i]);
	else
		cJSON_AddNumberToObject(json, rule.key, (int32_t)numbers[i]);
}

/* A repeated field normally becomes an array, but lists of name-value pairs are special: Counter
 * messages become one object, and Fact messages become keys of the enclosing object. */
static void add_field(cJSON *json, const ProtobufCMessage *message,
		      const ProtobufCFieldDescriptor *field, bool all)
{
	struct field_rule rule = find_rule(message, field->offset);
	const char *base = (const char *)message, *values = base + field->offset;
	size_t n = 1;

	rule.key = rule.key ? rule.key : field->name;
	for (size_t i = 0; i < ARRAY_SIZE(named_enums) && !rule.code_name; i++)
		if (field->descriptor == named_enums[i].type)
			rule.code_name = named_enums[i].code_name;
	if (field->label == PROTOBUF_C_LABEL_REPEATED) {
		memcpy(&n, base + field->quantifier_offset, sizeof(n));
		memcpy(&values, base + field->offset, sizeof(values));
		if (field->descriptor == &weft__local__counter__descriptor)
			json = cJSON_AddObjectToObject(json, rule.key);
		else if (field->descriptor != &weft__local__fact__descriptor)
			json = cJSON_AddArrayToObject(json, rule.key);
	}
	for (size_t i = 0; i < n; i++)
		add_value(json, field, rule, values, i, all);
}

static cJSON *add_fields(cJSON *json, const ProtobufCMessage *message, bool all)
{
	for (unsigned i = 0; i < message->descriptor->n_fields; i++)
		if (all || !find_rule(message, message->descriptor->fields[i].offset).omitted)
			add_field(json, message, &message->descriptor->fields[i], all);
	return json;
}

cJSON *json_of(const ProtobufCMessage *message)
{
	return add_fields(cJSON_CreateObject(), message, false);
}

cJSON *json_of_all_fields(const ProtobufCMessage *message)
{
	return add_fields(cJSON_CreateObject(), message, true);
}

cJSON *json_field(cJSON *json, const ProtobufCMessage *message, const void *member)
{
	for (unsigned i = 0; i < message->descriptor->n_fields; i++)
		if ((const char *)message + message->descriptor->fields[i].offset == member)
			add_field(json, message, &message->descriptor->fields[i], false);
	return json;
}
