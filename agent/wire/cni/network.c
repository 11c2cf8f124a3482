/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/cni/network.h"

#include "base/text.h"

#define ONE_RANGE "a cluster has one range (weftd --range), and several are not supported yet"
#define NO_ROUTES "remove it; \"defaultRoute\": false leaves out the default route"

/* Aliases are a list, or with podman a map of lists. */
static bool is_empty(const cJSON *value)
{
	const cJSON *child;

	if (!value || cJSON_IsNull(value))
		return true;
	if (cJSON_IsString(value))
		return !*value->valuestring;
	if (!cJSON_IsArray(value) && !cJSON_IsObject(value))
		return false;
	cJSON_ArrayForEach(child, value)
	{
		if (!is_empty(child))
			return false;
	}
	return true;
}

static bool refuse_unsupported(const cJSON *config, struct cni_problem *problem)
{
	static const struct {
		const char *parent, *key, *why;
	} keys[] = {
		{ NULL, "mtu", "remove it: the MTU follows that of the node's network" },
		{ NULL, "ipMasq", "remove it: weftd --masquerade decides for all pods" },
		{ NULL, "routes", NO_ROUTES },
		{ "ipam", "addresses", "name the address in runtimeConfig.ips or args.cni.ips" },
		{ "ipam", "gateway", "remove it: every pod has the gateway 169.254.1.1" },
		{ "ipam", "dns", "move it to the top level" },
		{ "ipam", "resolvConf", "name the servers in \"dns\" at the top level" },
		{ "ipam", "rangeStart", ONE_RANGE },
		{ "ipam", "rangeEnd", ONE_RANGE },
		{ "ipam", "subnet", ONE_RANGE },
		{ "ipam", "ranges", ONE_RANGE },
		{ "ipam", "routes", NO_ROUTES },
		{ "runtimeConfig", "ipRanges", ONE_RANGE },
		{ "runtimeConfig", "aliases",
		  "weft has no DNS server: give this capability to a plugin that has one" },
		{ "runtimeConfig", "deviceID", "a pod of weft gets a veth, and no device" },
		{ "runtimeConfig", "infinibandGUID", "a pod of weft gets a veth, and no device" },
	};

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
		const char *parent = keys[i].parent;

		if (!is_empty(json_member_in_any_case(parent ? json_member(config, parent) : config,
						      keys[i].key)))
			return cni_fail(problem, CNI_UNSUPPORTED_FIELD, keys[i].why,
					"%s%s%s cannot be honoured", parent ? parent : "",
					parent ? "." : "", keys[i].key);
	}
	return true;
}

/* ---- DNS */

static bool is_address(const char *text)
{
	char bare[TEXT_IP_MAX + 1] = "";
	size_t len = strcspn(text, "%"); /* a zone may follow */
	uint8_t ip6[16];
	uint32_t ip;

	memcpy(bare, text, len < sizeof(bare) ? len : 0);
	return text_parse_ip4(bare, &ip, NULL) == 0 || text_parse_ip6(bare, ip6, NULL) == 0;
}

static bool copy_list(const cJSON *list, const char *name, cJSON *to, struct cni_problem *problem)
{
	const cJSON *entry;

	if (list && !cJSON_IsArray(list))
		return cni_fail(problem, CNI_BAD_CONFIG, "", "dns: %s is not a list", name);
	cJSON_ArrayForEach(entry, list)
	{
		if (!cJSON_IsString(entry))
			return cni_fail(problem, CNI_BAD_CONFIG, "",
					"dns: %s has an entry that is not a string", name);
		if (strcmp(name, "nameservers") == 0 && !is_address(entry->valuestring))
			return cni_fail(problem, CNI_BAD_CONFIG, "name each server by its address",
					"dns: '%.60s' is not an address", entry->valuestring);
	}
	if (list && list->child)
		cJSON_AddItemToObject(to, name, cJSON_Duplicate(list, true));
	return true;
}

/* The configuration's wins, as with the reference plugins. A runtime has other names for two of
 * the lists. */
static bool take_dns(const cJSON *config, char ret[static CNI_DNS_MAX], struct cni_problem *problem)
{
	bool own = !is_empty(json_member(config, "dns"));
	const cJSON *dns =
		json_member_in_any_case(own ? config : json_member(config, "runtimeConfig"), "dns");
	const cJSON *domain = json_member_in_any_case(dns, "domain");
	cJSON *result;
	bool good;

	if (is_empty(dns))
		return true;
	if (!cJSON_IsObject(dns) || (domain && !cJSON_IsString(domain)))
		return cni_fail(problem, CNI_BAD_CONFIG, "",
				"dns is not an object, or its domain is not a string");
	result = cJSON_CreateObject();
	good = copy_list(json_member_in_any_case(dns, own ? "nameservers" : "servers"),
			 "nameservers", result, problem) &&
	       copy_list(json_member_in_any_case(dns, own ? "search" : "searches"), "search",
			 result, problem) &&
	       copy_list(json_member_in_any_case(dns, "options"), "options", result, problem);
	if (!is_empty(domain))
		cJSON_AddStringToObject(result, "domain", domain->valuestring);
	if (good && !cJSON_PrintPreallocated(result, ret, CNI_DNS_MAX, false))
		good = cni_fail(problem, CNI_BAD_CONFIG, "use fewer or shorter names",
				"dns takes more than %d bytes", CNI_DNS_MAX);
	cJSON_Delete(result);
	return good;
}

/* Only the top level counts: under Multus, tenants write args.cni. */
bool cni_take_network(const cJSON *config, struct cni_config *ret, struct cni_problem *ret_problem)
{
	const cJSON *default_route = json_member(config, "defaultRoute");

	if (default_route && !cJSON_IsBool(default_route))
		return cni_fail(ret_problem, CNI_BAD_CONFIG, "",
				"defaultRoute is neither true nor false");
	ret->extras.no_default_route = cJSON_IsFalse(default_route);
	return refuse_unsupported(config, ret_problem) && take_dns(config, ret->dns, ret_problem);
}
