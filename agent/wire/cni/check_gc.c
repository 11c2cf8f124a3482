/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/cni/check_gc.h"

#include <stdio.h>

#include "base/text.h"
#include "wire/util/pb_fields.h"

#define ATTACHMENTS "cni.dev/valid-attachments"

/* Our versions have one digit in each place, so they sort as texts. */
bool cni_version_allows(const char *version, enum cni_verb verb, struct cni_problem *ret_problem)
{
	const char *first = verb == CNI_CHECK ? "0.4.0" : "1.1.0";
	const char *name = verb == CNI_CHECK ? "CHECK" : verb == CNI_GC ? "GC" : "STATUS";

	return verb == CNI_ADD || verb == CNI_DEL || strcmp(version, first) >= 0 ||
	       cni_fail(ret_problem, CNI_INCOMPATIBLE, "", "config version %s does not allow %s",
			version, name);
}

static const char *string_member(const cJSON *object, const char *name)
{
	const cJSON *member = json_member_in_any_case(object, name);

	return cJSON_IsString(member) ? member->valuestring : "";
}

/* ---- CHECK */

static void take_previous_ips(const cJSON *ips, int interface, struct cni_previous *ret)
{
	const cJSON *entry;

	cJSON_ArrayForEach(entry, ips)
	{
		const cJSON *index = json_member(entry, "interface");
		const char *address = string_member(entry, "address");
		char text[TEXT_IP4_MAX + 1];

		snprintf(text, sizeof(text), "%.*s", (int)strcspn(address, "/"), address);
		if (cJSON_IsNumber(index) && index->valueint == interface &&
		    ret->n_ips < CNI_PREVIOUS_IPS_MAX &&
		    text_parse_ip4(text, &ret->ips[ret->n_ips], NULL) == 0)
			ret->n_ips++;
	}
}

/* It is the result of the whole chain, so it may list other plugins' interfaces. */
bool cni_take_previous(const cJSON *config, const char *ifname, struct cni_previous *ret,
		       struct cni_problem *ret_problem)
{
	const cJSON *previous = json_member(config, "prevResult"), *interface;
	int index = 0;

	if (!previous)
		return cni_fail(ret_problem, CNI_BAD_CONFIG, "CHECK needs the result of the ADD",
				"required prevResult missing");
	if (!cJSON_IsObject(previous))
		return cni_fail(ret_problem, CNI_BAD_JSON, "", "prevResult is not a JSON object");
	cJSON_ArrayForEach(interface, json_member(previous, "interfaces"))
	{
		if (strcmp(string_member(interface, "name"), ifname) == 0 &&
		    *string_member(interface, "sandbox")) {
			(void)cni_parse_mac(string_member(interface, "mac"), &ret->mac);
			take_previous_ips(json_member(previous, "ips"), index, ret);
			break;
		}
		index++;
	}
	return true;
}

/* ---- GC */

bool cni_take_attachments(const cJSON *config, struct arena *arena, struct gc_request *ret,
			  struct cni_problem *ret_problem)
{
	/* libcni 1.2.0 to 1.2.2 knew only the second name. */
	const char *key = cJSON_GetObjectItemCaseSensitive(config, ATTACHMENTS)
				  ? ATTACHMENTS
				  : "cni.dev/attachments";
	const cJSON *list = json_member(config, key), *entry;
	struct attachment *valid;

	if (!cJSON_GetObjectItemCaseSensitive(config, key))
		return cni_fail(
			ret_problem, CNI_BAD_CONFIG,
			"nothing was removed; an empty list removes all pods of the network",
			"required " ATTACHMENTS " missing");
	if (list && !cJSON_IsArray(list))
		return cni_fail(ret_problem, CNI_BAD_CONFIG, "nothing was removed",
				"%s is not a list", key);
	ret->has_list = list != NULL;
	ret->valid = valid = give_room(arena, (size_t)cJSON_GetArraySize(list), sizeof(*valid));
	cJSON_ArrayForEach(entry, list)
	{
		const char *id = string_member(entry, "containerID");
		const char *ifname = string_member(entry, "ifname");

		if (!*id || !*ifname)
			return cni_fail(ret_problem, CNI_BAD_CONFIG, "nothing was removed",
					"entry %zu of %s lacks containerID or ifname", ret->n + 1,
					key);
		valid[ret->n++] =
			(struct attachment){ arena_strdup(arena, id), arena_strdup(arena, ifname) };
	}
	return true;
}
