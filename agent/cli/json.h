/* SPDX-License-Identifier: Apache-2.0 */
/* Output for programs (-o json): keys are stable, in snake_case, and never missing. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <cJSON.h>
#include <protobuf-c/protobuf-c.h>

/* Exact; cJSON's own numbers are doubles. */
void json_u64(cJSON *object, const char *key, uint64_t value);

/* Strings that are NULL become "". */
void json_text(cJSON *object, const char *key, const char *text);
void json_texts(cJSON *object, const char *key, char *const *texts, size_t n);

/* A new object with this one member. */
cJSON *json_with(const char *key, const char *text);

/* A message of local.proto as an object. The table in json.c omits or renames some fields. */
cJSON *json_of(const ProtobufCMessage *message);
cJSON *json_of_all_fields(const ProtobufCMessage *message);
/* Adds one field. `member` points to it, inside the message. */
void json_field(cJSON *json, const ProtobufCMessage *message, const void *member);

/* Print and free. */
void json_end(cJSON *json);
