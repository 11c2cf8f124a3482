/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Generates Weft's CNI configuration file, preserving any plugins that other programs have added to
 * its chain.
 */
#include "wire/cni/private.h"

#include "wire/util/json.h"

static const char *format_conflist(const struct cni_conflist *list, struct arena *arena)
{
	/* The base version is CNI 1.0.0, which every maintained runtime supports. */
	return arena_printf(arena,
			    "{\n"
			    "  \"cniVersion\": \"1.0.0\",\n"
			    "%s"
			    "  \"name\": \"weft\",\n"
			    "  \"plugins\": [\n"
			    "    { \"type\": \"weft\",\n"
			    "      \"capabilities\": { \"bandwidth\": true, \"ips\": true, "
			    "\"mac\": true%s, \"portMappings\": true } }\n"
			    "  ]\n"
			    "}\n",
			    list->newest ? "  \"cniVersions\": [\"1.0.0\", \"1.1.0\"],\n" : "",
			    list->annotations ? ", \"" CNI_ANNOTATIONS "\": true" : "");
}

/* Adds other programs' plugins from the old list to ours, and returns their number. Each keeps its
 * position before or after Weft: on reaching "weft" in the old list, our entries move to the
 * end. portmap is left out, because Weft maps host ports itself. */
static int copy_foreign_plugins(const cJSON *from, cJSON *to)
{
	int n_ours = cJSON_GetArraySize(to), to_move = n_ours;

	JSON_FOR_EACH (plugin, from) {
		const char *type = json_text_of(plugin, "type");

		if (strcmp(type, "weft") == 0)
			for (; to_move > 0; to_move--)
				json_add(to, NULL, cJSON_DetachItemFromArray(to, 0));
		else if (*type && strcmp(type, "portmap") != 0)
			json_add(to, NULL, cJSON_Duplicate(plugin, true));
	}
	return cJSON_GetArraySize(to) - n_ours;
}

struct bytes cni_conflist_update(struct bytes installed, const struct cni_conflist *list,
				 struct arena *arena)
{
	struct bytes ours = bytes_of(format_conflist(list, arena));
	SCOPED_JSON(old, installed.len > 0 ? json_parse(installed, NULL) : NULL);
	SCOPED_JSON(new, json_parse(ours, NULL));
	int n_foreign = copy_foreign_plugins(json_member(old, "plugins"),
					     cJSON_GetObjectItem(new, "plugins"));

	if (cJSON_Compare(old, new, true))
		return installed;
	return n_foreign > 0 ? bytes_of(json_print(cJSON_Duplicate(new, true), arena)) : ours;
}

const char *cni_conflist_type(struct bytes text, int index, struct arena *arena)
{
	SCOPED_JSON(list, text.len > 0 ? json_parse(text, NULL) : NULL);
	const cJSON *plugin = cJSON_GetArrayItem(json_member(list, "plugins"), index);

	return plugin ? arena_strdup(arena, json_text_of(plugin, "type")) : NULL;
}
