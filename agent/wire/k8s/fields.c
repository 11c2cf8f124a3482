/* SPDX-License-Identifier: Apache-2.0 */
/* Validates single fields of a Kubernetes object, and names their path in errors (fields.h). */
#include "wire/k8s/fields.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"

enum { QUOTED_MAX = 40, LABEL_PART_MAX = 63 };

struct field field_member(const struct field *object, const char *name)
{
	return (struct field){ object->reading, json_member(object->json, name), object, name, 0 };
}

struct field field_first(const struct field *list)
{
	return (struct field){ list->reading, list->json ? list->json->child : NULL, list, NULL,
			       0 };
}

void field_next(struct field *item)
{
	item->json = item->json->next;
	item->index++;
}

/* Shortens untrusted text and replaces unprintable bytes, so that it is safe in a log line. */
static const char *printable(struct arena *arena, const char *text)
{
	char *copy = arena_printf(arena, "%.*s%s", QUOTED_MAX, text,
				  strlen(text) > QUOTED_MAX ? "..." : "");

	text_copy_printable(copy, copy, strlen(copy));
	return copy;
}

static const char *path_of(const struct field *field)
{
	struct arena *arena = field->reading->arena;
	const char *above;

	if (!field->parent)
		return "";
	above = path_of(field->parent);
	if (!field->name)
		return arena_printf(arena, "%s[%zu]", above, field->index);
	return arena_printf(arena, "%s%s%s", above, *above ? "." : "",
			    printable(arena, field->name));
}

bool field_refuse(const struct field *field, const char *format, ...)
{
	struct reading *reading = field->reading;
	char text[TEXT_LEN_MAX + 1];
	va_list args;

	if (reading->error)
		return false;
	va_start(args, format);
	(void)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	reading->error = arena_printf(reading->arena, "%s%s%s", path_of(field),
				      field->parent ? ": " : "", text);
	return false;
}

static const char *describe(const cJSON *json, struct arena *arena)
{
	if (cJSON_IsString(json))
		return arena_printf(arena, "'%s'", printable(arena, json->valuestring));
	if (json && cJSON_IsNumber(json))
		return arena_printf(arena, "the number %g", json->valuedouble);
	if (cJSON_IsBool(json))
		return cJSON_IsTrue(json) ? "the boolean true" : "the boolean false";
	return cJSON_IsArray(json) ? "a list" : cJSON_IsObject(json) ? "an object" : "nothing";
}

bool field_expected(const struct field *field, const char *what)
{
	if (field->reading->error)
		return false;
	return field_refuse(field, "expected %s, got %s", what,
			    describe(field->json, field->reading->arena));
}

/* Returns the index of the text among the words, or that of the final NULL. */
static size_t find_word(const char *const *words, const char *text)
{
	size_t i = 0;

	while (words[i] && strcmp(words[i], text) != 0)
		i++;
	return i;
}

static const char *word_at(const void *words, size_t i)
{
	return ((const char *const *)words)[i];
}

static bool refuse_unknown(const struct field *member, const char *const *known, size_t n)
{
	size_t near = guess_name(member->name, strlen(member->name), known, n, word_at);

	if (near < n && member->reading->strict)
		return field_refuse(member, "unknown field; did you mean '%s'?", known[near]);
	return field_refuse(member, "unknown field");
}

bool field_is_object(const struct field *field, const char *const *known_members)
{
	uint32_t seen = 0;

	if (field->json && !cJSON_IsObject(field->json))
		return field_expected(field, "an object");
	for (struct field member = field_first(field); member.json; field_next(&member)) {
		size_t i = find_word(known_members, member.json->string);

		member.name = member.json->string;
		if (!known_members[i])
			return refuse_unknown(&member, known_members, i);
		if (seen & UINT32_C(1) << i)
			return field_refuse(&member, "given twice");
		seen |= UINT32_C(1) << i;
	}
	return true;
}

bool field_is_list(const struct field *field, size_t *ret_n)
{
	*ret_n = (size_t)cJSON_GetArraySize(field->json);
	return !field->json || cJSON_IsArray(field->json) || field_expected(field, "a list");
}

/* 1 to max of these letters, with a letter or digit at both ends. */
static bool is_word(const char *text, size_t len, size_t max, const char *letters)
{
	return len > 0 && len <= max && strspn(text, letters) >= len &&
	       strchr(TEXT_ALNUM, text[0]) && strchr(TEXT_ALNUM, text[len - 1]);
}

static bool is_label_key(const char *text)
{
	const char *slash = strchr(text, '/'), *name = slash ? slash + 1 : text;

	return (!slash || is_word(text, (size_t)(slash - text), NAME_LEN_MAX, TEXT_SMALL "-.")) &&
	       is_word(name, strlen(name), LABEL_PART_MAX, TEXT_ALNUM "-_.");
}

/* Follows k8s.io/apimachinery/pkg/util/validation, except for some rules on dots and dashes. */
static bool has_syntax(const char *text, enum field_syntax syntax)
{
	size_t len = strlen(text);

	switch (syntax) {
	case SYNTAX_NAMESPACE:
		return is_word(text, len, NAMESPACE_LEN_MAX, TEXT_SMALL "-");
	case SYNTAX_NAME:
		return is_word(text, len, NAME_LEN_MAX, TEXT_SMALL "-.");
	case SYNTAX_UID:
		return text_is_name(text, POD_UID_MAX);
	case SYNTAX_LABEL_KEY:
		return is_label_key(text);
	case SYNTAX_LABEL_VALUE:
		return len == 0 || is_word(text, len, LABEL_PART_MAX, TEXT_ALNUM "-_.");
	case SYNTAX_PORT_NAME:
		return is_word(text, len, PORT_NAME_MAX, TEXT_SMALL "-") &&
		       strspn(text, "0123456789-") < len;
	}
	return false;
}

bool field_text(const struct field *field, enum field_syntax syntax, const char **ret)
{
	static const char *const expected[] = {
		[SYNTAX_NAMESPACE] = "up to 63 small letters, digits and '-'",
		[SYNTAX_NAME] = "up to 253 small letters, digits, '-' and '.'",
		[SYNTAX_UID] = "a uid",
		[SYNTAX_LABEL_KEY] = "a label's key like app or example.com/tier",
		[SYNTAX_LABEL_VALUE] = "up to 63 letters, digits, '-', '_' and '.'",
		[SYNTAX_PORT_NAME] = "a port's name like http, or a number without quotes",
	};
	const char *text = cJSON_GetStringValue(field->json);

	if (cJSON_IsNumber(field->json) || cJSON_IsBool(field->json))
		return field_expected(field, "a text in quotes");
	if (!text || !has_syntax(text, syntax))
		return field_expected(field, expected[syntax]);
	*ret = arena_strdup(field->reading->arena, text);
	return true;
}

bool field_word(const struct field *field, const char *const *words, const char *expected,
		size_t *ret)
{
	const char *text = cJSON_GetStringValue(field->json);

	*ret = find_word(words, text ? text : "");
	return words[*ret] || field_expected(field, expected);
}

bool field_port(const struct field *field, uint16_t *ret)
{
	double number = field->json && cJSON_IsNumber(field->json) ? field->json->valuedouble : 0;

	if (number < 1 || number > UINT16_MAX || number > (uint16_t)number)
		return field_expected(field, "a port from 1 to 65535");
	*ret = (uint16_t)number;
	return true;
}

bool field_protocol(const struct field *field, uint8_t *ret)
{
	static const uint8_t numbers[] = { PROTOCOL_TCP, PROTOCOL_UDP, PROTOCOL_SCTP };
	size_t i = 0;

	if (field->json &&
	    !field_word(field, FIELD_NAMES("TCP", "UDP", "SCTP"), "TCP, UDP or SCTP", &i))
		return false;
	*ret = numbers[i];
	return true;
}

bool field_labels(const struct field *field, struct labels *ret)
{
	struct arena *arena = field->reading->arena;
	size_t n = (size_t)cJSON_GetArraySize(field->json);
	struct label *labels = arena_array(arena, n, sizeof(*labels));

	if (field->json && !cJSON_IsObject(field->json))
		return field_expected(field, "labels like {app: web}");
	for (struct field value = field_first(field); value.json; field_next(&value)) {
		cJSON key_json = { .type = cJSON_String, .valuestring = value.json->string };
		struct field key = *field;

		key.json = &key_json;
		value.name = value.json->string;
		if (!field_text(&key, SYNTAX_LABEL_KEY, &labels[value.index].key) ||
		    !field_text(&value, SYNTAX_LABEL_VALUE, &labels[value.index].value))
			return false;
	}
	qsort(labels, n, sizeof(*labels), compare_labels);
	for (size_t i = 1; i < n; i++)
		if (compare_labels(&labels[i - 1], &labels[i]) == 0)
			return field_refuse(field, "'%s' is given twice", labels[i].key);
	*ret = (struct labels){ n, labels };
	return true;
}
