/* SPDX-License-Identifier: Apache-2.0 */
/* The network's configuration. It stands apart, so that weft-helper links no JSON parser. */
#include "wire/cni/private.h"

const char *cni_conflist(const struct cni_conflist *list, struct arena *arena)
{
	static const char portmap[] = ",\n    { \"type\": \"portmap\",\n"
				      "      \"capabilities\": { \"portMappings\": true } }";
	const char *plugins = arena_printf(
		arena,
		"    { \"type\": \"weft\",\n"
		"      \"capabilities\": { \"bandwidth\": true, \"ips\": true, "
		"\"mac\": true%s%s } }%s",
		list->annotations ? ", \"" CNI_ANNOTATIONS "\": true" : "",
		list->portmap ? "" : ", \"portMappings\": true", list->portmap ? portmap : "");
	bool newest = list->newest && !list->portmap; /* portmap before 1.6 rejects CNI 1.1.0 */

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
