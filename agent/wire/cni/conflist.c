/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/cni/conflist.h"

#include <assert.h>

void cni_conflist_declare(struct cni_conflist *list, const char *capability)
{
	assert(list->n_capabilities < CNI_CAPABILITIES_MAX);
	list->capabilities[list->n_capabilities++] = capability;
}

static const char *plugin_entry(const char *type, size_t n, const char *const *capabilities,
				struct arena *arena)
{
	const char *text = arena_printf(arena, "    { \"type\": \"%s\"", type);

	for (size_t i = 0; i < n; i++)
		text = arena_printf(arena, "%s,%s \"%s\": true", text,
				    i == 0 ? "\n      \"capabilities\": {" : "", capabilities[i]);
	return arena_printf(arena, "%s%s }", text, n > 0 ? " }" : "");
}

const char *cni_conflist(const struct cni_conflist *list, struct arena *arena)
{
	static const char *const of_portmap[] = { "portMappings" };
	const char *plugins = plugin_entry("weft", list->n_capabilities, list->capabilities, arena);
	bool newest = list->newest && !list->portmap; /* before 1.6 it refuses CNI 1.1.0 */

	if (list->portmap)
		plugins = arena_printf(arena, "%s,\n%s", plugins,
				       plugin_entry("portmap", 1, of_portmap, arena));
	/* Every runtime that is still maintained speaks 1.0.0. portmap's CHECK looks for IPv6 rules
	 * of a pod without IPv6 (containernetworking/plugins, issue 819). */
	return arena_printf(arena,
			    "{\n"
			    "  \"cniVersion\": \"1.0.0\",\n"
			    "%s"
			    "  \"name\": \"%s\",\n"
			    "%s"
			    "  \"plugins\": [\n%s\n  ]\n"
			    "}\n",
			    newest ? "  \"cniVersions\": [\"1.0.0\", \"1.1.0\"],\n" : "",
			    list->network, list->portmap ? "  \"disableCheck\": true,\n" : "",
			    plugins);
}
