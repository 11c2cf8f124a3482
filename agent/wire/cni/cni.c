/* SPDX-License-Identifier: Apache-2.0 */
/* Validates and decodes a container runtime's CNI request, and encodes the result or error. */
#include "wire/cni/cni.h"

#include <errno.h>
#include <stdio.h>

#include "base/array.h"
#include "base/text.h"
#include "weft/limits.h"
#include "weft/net.h"
#include "wire/cni/private.h"
#include "wire/util/json.h"

#define COMMA ,
static const char *const versions[] = { CNI_VERSIONS(COMMA) };

_Static_assert((int)CNI_IFNAME_LEN_MAX == (int)IFNAME_LEN_MAX, "what CNI lets pass has room");

enum { N_VERSIONS = ARRAY_SIZE(versions) };

/* ---- validating the CNI_* environment variables */

struct wording {
	const char *container_id, *netns, *ifname;
};

static const struct wording *wording_of(const struct cni_env *env)
{
	static const struct wording cni = { .container_id = "CNI_CONTAINERID",
					    .netns = "CNI_NETNS",
					    .ifname = "CNI_IFNAME" };
	static const struct wording weftctl = { .container_id = "--id",
						.netns = "NETNS",
						.ifname = "--ifname" };

	return env->plain ? &weftctl : &cni;
}

static void add_missing(char *missing, size_t cap, const char *value, const char *label)
{
	size_t len = strlen(missing);

	if (*value == '\0')
		(void)snprintf(missing + len, cap - len, "%s%s", len ? "," : "", label);
}

/* Reports all missing variables in a single error, so that the user can fix them at once. */
static bool check_present(const struct cni_env *env, bool add, struct cni_problem *problem)
{
	const struct wording *wording = wording_of(env);
	char missing[64] = "";

	add_missing(missing, sizeof(missing), env->container_id, wording->container_id);
	if (add && !env->update)
		add_missing(missing, sizeof(missing), env->netns, wording->netns);
	add_missing(missing, sizeof(missing), env->ifname, wording->ifname);
	return !*missing || cni_fail(problem, CNI_BAD_ENVIRONMENT, "", "required %s [%s] missing",
				     env->plain ? "options" : "env variables", missing);
}

bool cni_check_env(const struct cni_env *env, struct cni_problem *ret_problem)
{
	const struct wording *wording = wording_of(env);
	bool add = strcmp(env->command, "ADD") == 0 || strcmp(env->command, "CHECK") == 0;
	const char *fault;

	if (!env->plain && strcmp(env->command, "GC") == 0)
		return true;
	if (!add && strcmp(env->command, "DEL") != 0)
		return cni_fail(ret_problem, CNI_BAD_ENVIRONMENT,
				"this agent supports ADD, DEL, CHECK and GC",
				"unknown CNI_COMMAND: %.40s", env->command);
	if (!check_present(env, add, ret_problem))
		return false;
	if (!cni_is_name(env->container_id))
		return cni_fail(
			ret_problem, CNI_BAD_ENVIRONMENT,
			"it must begin with a letter or digit and contain only letters, digits, "
			"'_', '.' or '-'",
			"%s '%.150s' is not a container id", wording->container_id,
			env->container_id);
	fault = cni_ifname_fault(env->ifname);
	if (fault)
		return cni_fail(ret_problem, CNI_BAD_ENVIRONMENT,
				"choose another name for the interface", "%s '%.100s' %s",
				wording->ifname, env->ifname, fault);
	/* DEL skips these length checks. It must succeed for a pod that does not exist, even if the
	 * ID is too long for the pod ever to have been added. */
	if (add && strlen(env->container_id) > CONTAINER_ID_MAX)
		return cni_fail(ret_problem, CNI_BAD_ENVIRONMENT, "",
				"%s has %zu characters, at most %d are allowed",
				wording->container_id, strlen(env->container_id), CONTAINER_ID_MAX);
	if (add && strlen(env->netns) > NETNS_PATH_MAX)
		return cni_fail(ret_problem, CNI_BAD_ENVIRONMENT, "",
				"%s is a path of %zu characters, at most %d are allowed",
				wording->netns, strlen(env->netns), NETNS_PATH_MAX);
	return true;
}

/* ---- decoding the JSON network configuration */

/* The version must match a supported one exactly: "1.0" is not "1.0.0". */
static bool decode_version(const cJSON *config, struct cni_config *ret, struct cni_problem *problem)
{
	const cJSON *member = json_member(config, "cniVersion");
	const char *version = "0.1.0"; /* the version that CNI assumes if none is given */
	char details[TEXT_LEN_MAX + 1];

	if (member && !cJSON_IsString(member))
		return cni_fail(problem, CNI_BAD_JSON, "", "cniVersion is not a string");
	if (member && *member->valuestring)
		version = member->valuestring;
	for (size_t i = 0; i < N_VERSIONS; i++)
		if (strcmp(version, versions[i]) == 0) {
			(void)snprintf(ret->version, sizeof(ret->version), "%s", version);
			return true;
		}
	(void)snprintf(details, sizeof(details),
		       "config is \"%.32s\", plugin supports [\"" CNI_VERSIONS("\" \"") "\"]",
		       version);
	return cni_fail(problem, CNI_INCOMPATIBLE, details, "incompatible CNI versions");
}

static bool decode_name(const cJSON *config, struct cni_config *ret, struct cni_problem *problem)
{
	const cJSON *name = json_member(config, "name");

	if (name && !cJSON_IsString(name))
		return cni_fail(problem, CNI_BAD_JSON, "", "name is not a string");
	if (!name || !*name->valuestring)
		return cni_fail(problem, CNI_BAD_CONFIG, "name the network in its configuration",
				"missing network name");
	if (!cni_is_name(name->valuestring) || strlen(name->valuestring) > NAME_LEN_MAX)
		return cni_fail(
			problem, CNI_BAD_CONFIG,
			"it must begin with a letter or digit and contain only letters, digits, "
			"'_', '.' or '-', up to 253 characters",
			"invalid network name '%.100s'", name->valuestring);
	strcpy(ret->name, name->valuestring);
	return true;
}

/* Unsupported settings are rejected rather than ignored, because the user expects them to work. */
static bool check_add(const cJSON *config, struct cni_problem *problem)
{
	const cJSON *ipam = json_member(json_member(config, "ipam"), "type");

	if (json_member(config, "prevResult"))
		return cni_fail(problem, CNI_BAD_CONFIG,
				"make weft the first plugin of the network's list",
				"another plugin has already created an interface (prevResult)");
	if (!ipam || (cJSON_IsString(ipam) &&
		      (!*ipam->valuestring || strcmp(ipam->valuestring, "weft") == 0)))
		return true;
	return cni_fail(problem, CNI_BAD_CONFIG, "remove ipam from the network's configuration",
			"weft assigns addresses itself and does not use '%.60s'",
			cJSON_IsString(ipam) ? ipam->valuestring : "ipam.type");
}

static bool list_contains(const char *list, const char *text)
{
	size_t len = strlen(text);

	for (const char *at = list; at; at = strchr(at, ',')) {
		at += *at == ',';
		if (strncmp(at, text, len) == 0 && (!at[len] || at[len] == ','))
			return true;
	}
	return false;
}

/* Joins the IP or MAC addresses that a pod requests into a comma-separated list. Duplicates are
 * dropped, because 'podman network reload' passes the same address twice. */
static void join_values(const cJSON *asked, char ret[static CNI_REQUESTED_MAX + 1])
{
	bool is_list = cJSON_IsArray(asked);
	size_t len = 0;

	for (const cJSON *value = is_list ? asked->child : asked; value;
	     value = is_list ? value->next : NULL) {
		const char *text = cJSON_IsString(value) ? value->valuestring : "(not a string)";

		if (!*text || (len > 0 && list_contains(ret, text)))
			continue;
		(void)snprintf(ret + len, CNI_REQUESTED_MAX + 1 - len, "%s%s", len > 0 ? "," : "",
			       text);
		len = strlen(ret);
	}
}

static void read_ips_and_mac(const cJSON *object, struct cni_requested *ret)
{
	join_values(json_member_in_any_case(object, "ips"), ret->ip);
	join_values(json_member_in_any_case(object, "mac"), ret->mac);
}

/* Reads the IP and MAC addresses that the pod requests. Annotation keys are matched
 * case-sensitively; otherwise a pod could evade an admission policy that forbids them by changing
 * their case. */
static void decode_requested(const cJSON *config, struct cni_config *ret)
{
	const cJSON *runtime = json_member(config, "runtimeConfig");
	const cJSON *annotations = json_member(runtime, CNI_ANNOTATIONS);

	read_ips_and_mac(json_member(json_member(config, "args"), "cni"), &ret->requested);
	read_ips_and_mac(runtime, &ret->requested);
	join_values(json_member(annotations, "weft/ip"), ret->annotated.ip);
	join_values(json_member(annotations, "weft/mac"), ret->annotated.mac);
}

static bool decode_for_verb(const cJSON *config, enum cni_verb verb, const char *ifname,
			    struct arena *arena, struct cni_config *ret,
			    struct cni_problem *problem)
{
	switch (verb) {
	case CNI_ADD:
		decode_requested(config, ret);
		ret->caps.network = arena_strdup(arena, ret->name);
		return check_add(config, problem) &&
		       cni_rates_decode(config, &ret->caps, problem) &&
		       cni_ports_decode(config, arena, &ret->caps, problem) &&
		       cni_network_decode(config, ret, problem);
	case CNI_CHECK:
		return cni_previous_decode(config, ifname, &ret->previous, problem);
	case CNI_GC:
		ret->gc.network = arena_strdup(arena, ret->name);
		return cni_attachments_decode(config, arena, &ret->gc, problem);
	case CNI_DEL:
	case CNI_STATUS:
		break;
	}
	return true;
}

bool cni_config_decode(struct bytes json, enum cni_verb verb, const char *ifname,
		       struct arena *arena, struct cni_config *ret, struct cni_problem *ret_problem)
{
	struct err why = { 0 };
	SCOPED_JSON(config, NULL);

	*ret = (struct cni_config){ 0 };
	strcpy(ret->version, CNI_VERSION_NEWEST);
	if (json.len > WEFT_CONFIG_MAX)
		return cni_fail(ret_problem, CNI_BAD_CONFIG, "",
				"the configuration has %zu bytes, at most %d are allowed", json.len,
				WEFT_CONFIG_MAX);
	config = json_parse(json, &why);
	if (!config && verb == CNI_DEL && why.code == E2BIG)
		return true;
	if (!config)
		return cni_fail(ret_problem, CNI_BAD_JSON, "",
				"error parsing the configuration on stdin: %.150s", why.text);
	if (!cJSON_IsObject(config))
		return cni_fail(ret_problem, CNI_BAD_JSON, "",
				"the configuration on stdin is not a JSON object");
	return decode_name(config, ret, ret_problem) && decode_version(config, ret, ret_problem) &&
	       cni_version_allows(ret->version, verb, ret_problem) &&
	       decode_for_verb(config, verb, ifname, arena, ret, ret_problem);
}

/* ---- the pod's name and requested addresses in CNI_ARGS */

static void copy_printable(char *to, size_t cap, const char *from, size_t len)
{
	size_t n = 0;

	for (size_t i = 0; i < len && n + 1 < cap; i++)
		to[n++] = from[i] > ' ' && from[i] <= '~' ? from[i] : '?';
	to[n] = '\0';
}

/* Looks up `key` in CNI_ARGS, which has the form "KEY=VALUE;KEY=VALUE". If the key occurs more than
 * once, the last value wins. */
static void find_arg(const char *args, const char *key, char *ret, size_t cap)
{
	size_t key_len = strlen(key);

	*ret = '\0';
	while (*args) {
		size_t len = strcspn(args, ";");

		if (len > key_len && memcmp(args, key, key_len) == 0 && args[key_len] == '=')
			copy_printable(ret, cap, args + key_len + 1, len - key_len - 1);
		args += len + (args[len] == ';');
	}
}

/* Finds the pod's name in CNI_ARGS, where each runtime uses different keys. We take K8S_POD_NAME if
 * present, then the host name that nerdctl passes, and finally GROUP.JOB for a Nomad task group. */
static void find_name(const char *args, char *ret, size_t cap)
{
	char group[POD_NAME_MAX + 1], job[POD_NAME_MAX + 1];

	find_arg(args, "K8S_POD_NAME", ret, cap);
	if (!*ret)
		find_arg(args, "NERDCTL_CNI_DHCP_HOSTNAME", ret, cap);
	find_arg(args, "NOMAD_GROUP_NAME", group, sizeof(group));
	find_arg(args, "NOMAD_JOB_ID", job, sizeof(job));
	if (!*ret && *group && *job)
		(void)snprintf(ret, cap, "%.150s.%.150s", group, job);
}

void cni_args_pod(const char *args, char *ret, size_t cap)
{
	char namespace[POD_NAME_MAX + 1], name[POD_NAME_MAX + 1];

	find_arg(args, "NOMAD_NAMESPACE", namespace, sizeof(namespace));
	/* NOMAD_NAMESPACE takes precedence. A Nomad job can add its own CNI arguments, so it could
	 * otherwise set K8S_POD_NAMESPACE and pose as a pod of another namespace. */
	if (!*namespace)
		find_arg(args, "K8S_POD_NAMESPACE", namespace, sizeof(namespace));
	find_name(args, name, sizeof(name));
	(void)snprintf(ret, cap, "%s%s%s", namespace, *namespace && *name ? "/" : "", name);
}

void cni_args_uid(const char *args, char *ret, size_t cap)
{
	find_arg(args, "K8S_POD_UID", ret, cap);
}

/* Parses "ADDRESS[/LENGTH]", and modifies the text. The length is checked but not used, because a
 * pod always gets a single address. */
static bool parse_requested_ip(char *value, uint32_t *ret, struct ip *ret_ip6)
{
	char *slash = strchr(value, '/');
	bool is_6 = strchr(value, ':');
	uint64_t length;

	if (slash) {
		*slash = '\0';
		if (text_parse_number(slash + 1, 0, is_6 ? 128 : 32, &length, NULL) < 0)
			return false;
	}
	if (!is_6)
		return text_parse_ip4(value, ret, NULL) == 0;
	if (ret_ip6->len > 0 || text_parse_ip6(value, ret_ip6->b, NULL) < 0)
		return false;
	ret_ip6->len = 16;
	*ret = ip_last4(ret_ip6);
	/* The last 32 bits become the pod's IPv4 address, which cannot be in 0.0.0.0/8. */
	return *ret >> 24 != 0;
}

/* Parses a comma-separated list of requested addresses. A pod's IPv6 address embeds its IPv4
 * address in the last 32 bits, so all entries must agree on those bits. */
static bool parse_requested_ips(const char *list, uint32_t *ret, struct ip *ret_ip6)
{
	for (const char *at = list; at; at = strchr(at, ',')) {
		char value[CNI_REQUESTED_MAX + 1];
		uint32_t ip = 0;

		at += *at == ',';
		copy_printable(value, sizeof(value), at, strcspn(at, ","));
		if (!parse_requested_ip(value, &ip, ret_ip6) || ip == 0 || (*ret && ip != *ret))
			return false;
		*ret = ip;
	}
	return true;
}

static bool parse_requested_mac(const char *text, struct mac *ret)
{
	return cni_parse_mac(text, ret) && !(ret->b[0] & 1) && !mac_is_zero(ret) &&
	       !mac_eq(ret, &(struct mac){ { WEFT_HOST_MAC } });
}

static void choose_requested(char value[static CNI_REQUESTED_MAX + 1], const char *args,
			     const char *key, const char *annotated)
{
	if (!*value)
		find_arg(args, key, value, CNI_REQUESTED_MAX + 1);
	if (!*value)
		copy_printable(value, CNI_REQUESTED_MAX + 1, annotated, strlen(annotated));
}

bool cni_read_requested(const struct cni_config *config, const char *args, struct pod_request *ret,
			struct cni_problem *ret_problem)
{
	struct cni_requested value = config->requested;

	ret->caps = config->caps;
	choose_requested(value.ip, args, "IP", config->annotated.ip);
	choose_requested(value.mac, args, "MAC", config->annotated.mac);
	if (*value.ip && !parse_requested_ips(value.ip, &ret->ip, &ret->ip6))
		return cni_fail(ret_problem, CNI_UNSUPPORTED_FIELD,
				"request one IPv4 address, or none",
				"the address %s cannot be assigned", value.ip);
	return !*value.mac ||
	       (ret->caps.network && parse_requested_mac(value.mac, &ret->caps.mac)) ||
	       cni_fail(ret_problem, CNI_UNSUPPORTED_FIELD,
			"request one unicast MAC such as 02:00:00:00:00:01, or none",
			"the MAC %s cannot be assigned", value.mac);
}

/* ---- encoding the JSON result or error for the runtime */

static void add_interface(cJSON *list, const struct cni_result *result, const char *name,
			  const struct mac *mac, const char *sandbox)
{
	cJSON *json = json_add_object(list, NULL);

	json_add_string(json, "name", name);
	json_add_string(json, "mac", text_mac(TEXT_BUF(MAC), mac->b));
	if (strcmp(result->version, "1.1.0") == 0)
		json_add(json, "mtu", cJSON_CreateNumber(result->mtu));
	if (sandbox)
		json_add_string(json, "sandbox", sandbox);
}

/* The index of the pod's interface in the result's "interfaces" list. An index that is out of range
 * crashes containerd. */
enum { POD_INTERFACE = 1 };

static void add_ip(cJSON *list, const struct cni_result *result, struct ip ip, struct ip gateway)
{
	cJSON *json = json_add_object(list, NULL);
	char address[TEXT_IP_MAX + sizeof("/128")];

	(void)snprintf(address, sizeof(address), "%s/%s", text_ip(TEXT_BUF(IP), ip.b, ip.len),
		       ip.len == 4 ? "32" : "128");
	if (*result->version == '0') /* The "version" field was removed in CNI 1.0.0. */
		json_add_string(json, "version", ip.len == 4 ? "4" : "6");
	json_add_string(json, "address", address);
	json_add_string(json, "gateway", text_ip(TEXT_BUF(IP), gateway.b, gateway.len));
	json_add(json, "interface", cJSON_CreateNumber(POD_INTERFACE));
}

static void add_route(cJSON *list, struct ip_prefix to, struct ip gateway)
{
	cJSON *route = json_add_object(list, NULL);
	char dst[TEXT_IP_MAX + sizeof("/128")];

	(void)snprintf(dst, sizeof(dst), "%s/%u", text_ip(TEXT_BUF(IP), to.ip.b, gateway.len),
		       to.len);
	json_add_string(route, "dst", dst);
	json_add_string(route, "gw", text_ip(TEXT_BUF(IP), gateway.b, gateway.len));
}

const char *cni_result_encode(const struct cni_result *result, struct arena *arena)
{
	cJSON *json = cJSON_CreateObject(), *interfaces, *ips, *routes;

	json_add_string(json, "cniVersion", result->version);
	interfaces = json_add(json, "interfaces", cJSON_CreateArray());
	ips = json_add(json, "ips", cJSON_CreateArray());
	routes = json_add(json, "routes", cJSON_CreateArray());
	add_interface(interfaces, result, result->host_if, &result->host_mac, NULL);
	add_interface(interfaces, result, result->pod_if, &result->pod_mac, result->netns);
	/* Runtimes use the first address as the pod's primary one. */
	for (int i = 0; i < 2; i++) {
		bool six = i == (result->ipv6_first ? 0 : 1);
		struct ip ip = six ? result->ip6 : ip_from4_or_none(result->ip);
		struct ip gateway = six ? ip6_link_local(result->gateway)
					: ip_from4(result->gateway);

		if (ip.len == 0)
			continue;
		add_ip(ips, result, ip, gateway);
		add_route(routes, six ? result->range6 : result->range, gateway);
	}
	json_add(json, "dns", cJSON_CreateRaw(result->dns && *result->dns ? result->dns : "{}"));
	return json_print(json, arena);
}

const char *cni_error_encode(const char *version, unsigned code, const char *text,
			     const char *details, struct arena *arena)
{
	cJSON *json = cJSON_CreateObject();

	json_add_string(json, "cniVersion", *version ? version : CNI_VERSION_NEWEST);
	json_add(json, "code", cJSON_CreateNumber(code));
	json_add_string(json, "msg", text);
	if (*details)
		json_add_string(json, "details", details);
	return json_print(json, arena);
}

void cni_reword_not_found(char *text)
{
	static const struct {
		const char *phrase, *instead;
	} words[] = {
		{ "not found", "missing" },
		{ "no such file or directory", "the path is missing" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		size_t len = strlen(words[i].phrase), new_len = strlen(words[i].instead);
		char *at;

		while ((at = strcasestr(text, words[i].phrase))) {
			memcpy(at, words[i].instead, new_len);
			memmove(at + new_len, at + len, strlen(at + len) + 1);
		}
	}
}
