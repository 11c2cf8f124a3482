/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes the larger parts of a CNI network configuration: DNS settings, bandwidth limits, port
 * mappings, and the inputs of the CHECK and GC commands.
 */
#include "wire/cni/private.h"

#include <stdlib.h>
#include <strings.h>
#include <stdio.h>
#include <stdarg.h>

#include "base/array.h"
#include "base/text.h"
#include "core/api/k8s_objects.h"
#include "wire/cni/cni.h"
#include "wire/util/protobuf.h"

#define ONE_RANGE "a cluster has one range (weftd --range), and several are not supported yet"
#define NO_ROUTES "remove it; \"defaultRoute\": false leaves out the default route"

static bool refuse_unsupported(const cJSON *config, struct cni_problem *problem)
{
	static const struct {
		const char *parent, *key, *why;
	} keys[] = {
		{ NULL, "mtu", "remove it: the MTU follows that of the node's network" },
		{ NULL, "ipMasq", "remove it: weftd masquerades for all pods" },
		{ NULL, "routes", NO_ROUTES },
		{ "ipam", "addresses", "request the address in runtimeConfig.ips or args.cni.ips" },
		{ "ipam", "gateway", "remove it: every pod has the gateway 169.254.1.1" },
		{ "ipam", "dns", "move it to the top level" },
		{ "ipam", "resolvConf", "list the servers in \"dns\" at the top level" },
		{ "ipam", "rangeStart", ONE_RANGE },
		{ "ipam", "rangeEnd", ONE_RANGE },
		{ "ipam", "subnet", ONE_RANGE },
		{ "ipam", "ranges", ONE_RANGE },
		{ "ipam", "routes", NO_ROUTES },
		{ "runtimeConfig", "ipRanges", ONE_RANGE },
		{ "runtimeConfig", "aliases",
		  "weft does not take aliases through CNI: give this capability to a DNS plugin" },
		{ "runtimeConfig", "deviceID",
		  "weft attaches pods with a veth, and cannot pass "
		  "a device through" },
		{ "runtimeConfig", "infinibandGUID",
		  "weft attaches pods with a veth, and cannot "
		  "pass a device through" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		const char *parent = keys[i].parent;

		if (!json_is_empty(json_member_in_any_case(
			    parent ? json_member(config, parent) : config, keys[i].key)))
			return cni_fail(problem, CNI_UNSUPPORTED_FIELD, keys[i].why,
					"%s%s%s is not supported", parent ? parent : "",
					parent ? "." : "", keys[i].key);
	}
	return true;
}

/* ---- the DNS settings to return to the runtime */

static bool is_address(const char *text)
{
	char bare[TEXT_IP_MAX + 1] = "";
	size_t len = strcspn(text, "%"); /* strip an IPv6 zone, such as "%eth0" */
	struct ip ip;

	memcpy(bare, text, len < sizeof(bare) ? len : 0);
	return text_parse_ip(bare, ip.b, &ip.len);
}

static bool copy_list(const cJSON *list, const char *name, cJSON *to, struct cni_problem *problem)
{
	if (list && !cJSON_IsArray(list))
		return cni_fail(problem, CNI_BAD_CONFIG, "", "dns: %s is not a list", name);
	JSON_FOR_EACH (entry, list) {
		if (!cJSON_IsString(entry))
			return cni_fail(problem, CNI_BAD_CONFIG, "",
					"dns: %s has an entry that is not a string", name);
		if (strcmp(name, "nameservers") == 0 && !is_address(entry->valuestring))
			return cni_fail(problem, CNI_BAD_CONFIG,
					"specify each server by its IP address",
					"dns: '%.60s' is not an address", entry->valuestring);
	}
	if (list && list->child)
		cJSON_AddItemToObject(to, name, cJSON_Duplicate(list, true));
	return true;
}

/* Decodes the DNS settings. A top-level "dns" object takes precedence over the one in
 * runtimeConfig, as in the CNI reference plugins. In runtimeConfig, the lists "nameservers" and
 * "search" are called "servers" and "searches". */
static bool decode_dns(const cJSON *config, char ret[static CNI_DNS_MAX],
		       struct cni_problem *problem)
{
	bool own = !json_is_empty(json_member(config, "dns"));
	const cJSON *dns =
		json_member_in_any_case(own ? config : json_member(config, "runtimeConfig"), "dns");
	const cJSON *domain = json_member_in_any_case(dns, "domain");
	SCOPED_JSON(result, cJSON_CreateObject());
	bool good;

	if (json_is_empty(dns))
		return true;
	if (!cJSON_IsObject(dns) || (domain && !cJSON_IsString(domain)))
		return cni_fail(problem, CNI_BAD_CONFIG, "",
				"dns is not an object, or its domain is not a string");
	good = copy_list(json_member_in_any_case(dns, own ? "nameservers" : "servers"),
			 "nameservers", result, problem) &&
	       copy_list(json_member_in_any_case(dns, own ? "search" : "searches"), "search",
			 result, problem) &&
	       copy_list(json_member_in_any_case(dns, "options"), "options", result, problem);
	if (!json_is_empty(domain))
		cJSON_AddStringToObject(result, "domain", domain->valuestring);
	if (good && !cJSON_PrintPreallocated(result, ret, CNI_DNS_MAX, false))
		good = cni_fail(problem, CNI_BAD_CONFIG, "use fewer or shorter names",
				"dns takes more than %d bytes", CNI_DNS_MAX);
	return good;
}

/* Route settings are read only from the top level of the configuration, which the operator writes.
 * We ignore args.cni here, because Multus lets a pod's owner write to it, and they could then
 * override the operator's choices. */
bool cni_network_decode(const cJSON *config, struct cni_config *ret,
			struct cni_problem *ret_problem)
{
	const cJSON *default_route = json_member(config, "defaultRoute");

	if (default_route && !cJSON_IsBool(default_route))
		return cni_fail(ret_problem, CNI_BAD_CONFIG, "",
				"defaultRoute is neither true nor false");
	ret->caps.no_default_route = cJSON_IsFalse(default_route);
	ret->caps.route_metric = json_u16_of(config, "routeMetric");
	return refuse_unsupported(config, ret_problem) && decode_dns(config, ret->dns, ret_problem);
}

/* ---- the bandwidth capability */

/* cJSON reads numbers as doubles, which cannot hold every integer from 2^53 upwards. We reject
 * rates that large, because they may have been rounded. */
#define INEXACT 0x1p53

/* Kubernetes has no setting for the burst size, so runtimes send a huge placeholder: 2^31-1 bits
 * from the kubelet, 2^32-1 from containerd, and eight times that from CRI-O. We treat these as
 * unset, because containerd's value, for example, would let 512 MiB through unthrottled. */
#define BURST_UNLIMITED INT32_MAX

/* The lowest rate that we accept, in bits per second. The kernel counts in whole bytes per second,
 * so a lower rate would round down to zero. */
enum { RATE_MIN = 8 };

/* Decodes a rate or a burst size, in bits. A missing value is treated as 0. */
static bool decode_bits(const cJSON *bandwidth, const char *key, bool is_burst, uint64_t *ret,
			struct cni_problem *problem)
{
	const cJSON *number = json_member_in_any_case(bandwidth, key);
	double value = number ? number->valuedouble : 0;

	if (number && !cJSON_IsNumber(number))
		return cni_fail(problem, CNI_BAD_JSON, "write it without quotes and unit",
				"bandwidth.%s is not a number", key);
	if (is_burst && value >= BURST_UNLIMITED)
		value = 0;
	if (value < 0 || value >= INEXACT || (double)(uint64_t)value != value)
		return cni_fail(problem, CNI_BAD_CONFIG,
				"give a whole number from 0 to 9007199254740991",
				"bandwidth.%s is out of range: %g", key, value);
	*ret = (uint64_t)value;
	return true;
}

static bool decode_limit(const cJSON *bandwidth, const char *rate, const char *burst,
			 struct rate_limit *ret, struct cni_problem *problem)
{
	if (!decode_bits(bandwidth, rate, false, &ret->bits_per_s, problem) ||
	    !decode_bits(bandwidth, burst, true, &ret->burst_bits, problem))
		return false;
	if (ret->bits_per_s == 0 && ret->burst_bits > 0)
		return cni_fail(problem, CNI_BAD_CONFIG, "give a rate, or remove the burst",
				"bandwidth has %s without %s", burst, rate);
	if (ret->bits_per_s > 0 && ret->bits_per_s < RATE_MIN)
		return cni_fail(problem, CNI_BAD_CONFIG,
				"give at least 8 bits per second, or 0 for no limit",
				"bandwidth.%s is less than a byte per second", rate);
	return true;
}

/* Some versions of the reference bandwidth plugin accept lists of subnets to limit or exempt. Weft
 * does not support them, so it rejects a list that is not empty. */
static bool check_subnets(const cJSON *bandwidth, const char *key, struct cni_problem *problem)
{
	return cJSON_GetArraySize(json_member_in_any_case(bandwidth, key)) == 0 ||
	       cni_fail(problem, CNI_UNSUPPORTED_FIELD,
			"remove it: weft limits all traffic of a pod",
			"bandwidth.%s is not supported", key);
}

bool cni_rates_decode(const cJSON *config, struct pod_caps *ret, struct cni_problem *ret_problem)
{
	const cJSON *bandwidth =
		json_member_in_any_case(json_member(config, "runtimeConfig"), "bandwidth");

	if (bandwidth && !cJSON_IsObject(bandwidth))
		return cni_fail(ret_problem, CNI_BAD_JSON,
				"give an object with ingressRate or egressRate",
				"runtimeConfig.bandwidth is not an object");
	return check_subnets(bandwidth, "shapedSubnets", ret_problem) &&
	       check_subnets(bandwidth, "unshapedSubnets", ret_problem) &&
	       decode_limit(bandwidth, "ingressRate", "ingressBurst", &ret->ingress, ret_problem) &&
	       decode_limit(bandwidth, "egressRate", "egressBurst", &ret->egress, ret_problem);
}

/* ---- the portMappings capability */

#define ADVICE "correct the pod's ports (podman: --publish)"

static bool is_integer(const cJSON *json)
{
	return cJSON_IsNumber(json) && json->valuedouble >= json->valueint &&
	       json->valuedouble <= json->valueint;
}

/* Decodes a port number. A missing value is treated as 0, as in plugins written in Go. */
static bool decode_number(const cJSON *mapping, const char *key, uint16_t least, uint16_t *ret,
			  struct cni_problem *problem)
{
	const cJSON *member = json_member_in_any_case(mapping, key);
	int value = member ? member->valueint : 0;

	if ((member && !is_integer(member)) || value < least || value > UINT16_MAX)
		return cni_fail(problem, CNI_BAD_CONFIG, ADVICE,
				"portMappings: %s is not a number from 1 to 65535", key);
	*ret = (uint16_t)value;
	return true;
}

static const char *text_of(const cJSON *mapping, const char *key)
{
	const cJSON *member = json_member_in_any_case(mapping, key);

	return !member ? "" : cJSON_IsString(member) ? member->valuestring : "(not a string)";
}

static bool decode_protocol(const char *text, uint8_t *ret, struct cni_problem *problem)
{
	static const uint8_t protocols[] = { PROTOCOL_TCP, PROTOCOL_UDP, PROTOCOL_SCTP };

	for (size_t i = 0; i < sizeof(protocols); i++) {
		*ret = protocols[i];
		if (!*text || strcasecmp(text, protocol_name(*ret)) == 0)
			return true;
	}
	return cni_fail(problem, CNI_BAD_CONFIG, ADVICE,
			"portMappings: the protocol '%.40s' is not tcp, udp or sctp", text);
}

/* Rejects IPv6 loopback and link-local addresses, because Linux cannot forward their packets to a
 * pod. */
static bool decode_host_ip(const char *text, struct ip *ret, struct cni_problem *problem)
{
	*ret = (struct ip){ 0 };
	if (*text && !text_parse_ip(text, ret->b, &ret->len))
		return cni_fail(problem, CNI_BAD_CONFIG, ADVICE,
				"portMappings: hostIP '%.60s' is not an address", text);
	return ip_is_any(ret) || ip_is_host(ret) || ip_is_loopback4(ret) ||
	       cni_fail(problem, CNI_BAD_CONFIG, "specify another address of the node, or none",
			"portMappings: hostIP %s cannot be forwarded to a pod", text);
}

static bool decode_mapping(const cJSON *mapping, struct host_port *ret, struct cni_problem *problem)
{
	if (!cJSON_IsObject(mapping))
		return cni_fail(problem, CNI_BAD_CONFIG, ADVICE,
				"portMappings: an entry is not an object");
	if (!decode_number(mapping, "hostPort", 0, &ret->port, problem))
		return false;
	return ret->port == 0 ||
	       (decode_number(mapping, "containerPort", 1, &ret->pod_port, problem) &&
		decode_protocol(text_of(mapping, "protocol"), &ret->protocol, problem) &&
		decode_host_ip(text_of(mapping, "hostIP"), &ret->host_ip, problem));
}

static int compare_ports(const void *a, const void *b)
{
	const struct host_port *x = a, *y = b;
	int order = host_port_cmp(x, y);

	return order != 0 ? order : ip_cmp(&x->host_ip, &y->host_ip);
}

static bool remove_duplicates(struct host_port *ports, size_t *n, struct cni_problem *problem)
{
	size_t kept = 0;

	for (size_t i = 0; i < *n; i++) {
		if (kept == 0 || compare_ports(&ports[kept - 1], &ports[i]) != 0)
			ports[kept++] = ports[i];
		else if (ports[kept - 1].pod_port != ports[i].pod_port)
			return cni_fail(
				problem, CNI_BAD_CONFIG, ADVICE,
				"portMappings: host port %u/%s is mapped to two different ports "
				"of the pod",
				ports[i].port, protocol_name(ports[i].protocol));
	}
	*n = kept;
	return true;
}

bool cni_ports_decode(const cJSON *config, struct arena *arena, struct pod_caps *ret,
		      struct cni_problem *ret_problem)
{
	const cJSON *list =
		json_member_in_any_case(json_member(config, "runtimeConfig"), "portMappings");
	struct host_port *ports;
	size_t n = 0;

	if (!list)
		return true;
	if (!cJSON_IsArray(list))
		return cni_fail(ret_problem, CNI_BAD_CONFIG, ADVICE, "portMappings is not a list");
	ports = protobuf_encode_alloc(arena, (size_t)cJSON_GetArraySize(list) + 1, sizeof(*ports));
	for (const cJSON *mapping = list->child; mapping; mapping = mapping->next) {
		if (!decode_mapping(mapping, &ports[n], ret_problem))
			return false;
		n += ports[n].port != 0;
	}
	qsort(ports, n, sizeof(*ports), compare_ports);
	if (!remove_duplicates(ports, &n, ret_problem))
		return false;
	if (n > POD_PORTS_MAX)
		return cni_fail(ret_problem, CNI_BAD_CONFIG, "use host networking for this pod",
				"portMappings has %zu ports, at most %d are allowed", n,
				POD_PORTS_MAX);
	ret->n_ports = n;
	ret->ports = ports;
	return true;
}

/* ---- which CNI versions have the CHECK, GC and STATUS commands */

#define ATTACHMENTS "cni.dev/valid-attachments"

/* Each component of a supported version is a single digit, so strcmp() orders them correctly. */
bool cni_version_allows(const char *version, enum cni_verb verb, struct cni_problem *ret_problem)
{
	const char *first = verb == CNI_CHECK ? "0.4.0" : "1.1.0";
	const char *name = verb == CNI_CHECK ? "CHECK" : verb == CNI_GC ? "GC" : "STATUS";

	return verb == CNI_ADD || verb == CNI_DEL || strcmp(version, first) >= 0 ||
	       cni_fail(ret_problem, CNI_INCOMPATIBLE, "", "config version %s does not allow %s",
			version, name);
}

/* ---- CHECK: the addresses that the runtime expects the pod to have */

static void decode_previous_ips(const cJSON *ips, int interface, struct cni_previous *ret)
{
	JSON_FOR_EACH (entry, ips) {
		const cJSON *index = json_member(entry, "interface");
		const char *address = json_text_of(entry, "address");
		char text[TEXT_IP_MAX + 1];

		snprintf(text, sizeof(text), "%.*s", (int)strcspn(address, "/"), address);
		if (cJSON_IsNumber(index) && index->valueint == interface &&
		    ret->n_ips < CNI_PREVIOUS_IPS_MAX &&
		    text_parse_ip(text, ret->ips[ret->n_ips].b, &ret->ips[ret->n_ips].len))
			ret->n_ips++;
	}
}

/* Extracts the pod's expected addresses from prevResult, the runtime's saved result of the ADD.
 * That result also lists host interfaces and those of other plugins, so we look for the entry that
 * has our interface's name and is inside the pod (it has a "sandbox"). */
bool cni_previous_decode(const cJSON *config, const char *ifname, struct cni_previous *ret,
			 struct cni_problem *ret_problem)
{
	const cJSON *previous = json_member(config, "prevResult");
	int index = 0;

	if (!previous)
		return cni_fail(ret_problem, CNI_BAD_CONFIG, "CHECK needs the result of the ADD",
				"required prevResult missing");
	if (!cJSON_IsObject(previous))
		return cni_fail(ret_problem, CNI_BAD_JSON, "", "prevResult is not a JSON object");
	JSON_FOR_EACH (interface, json_member(previous, "interfaces")) {
		if (strcmp(json_text_of(interface, "name"), ifname) == 0 &&
		    *json_text_of(interface, "sandbox")) {
			(void)cni_parse_mac(json_text_of(interface, "mac"), &ret->mac);
			decode_previous_ips(json_member(previous, "ips"), index, ret);
			break;
		}
		index++;
	}
	return true;
}

/* ---- GC (garbage collection): the pod interfaces that the runtime still uses */

bool cni_attachments_decode(const cJSON *config, struct arena *arena, struct gc_request *ret,
			    struct cni_problem *ret_problem)
{
	/* libcni 1.2.0 to 1.2.2 call this key "cni.dev/attachments". */
	const char *key = cJSON_GetObjectItemCaseSensitive(config, ATTACHMENTS)
				  ? ATTACHMENTS
				  : "cni.dev/attachments";
	const cJSON *list = json_member(config, key);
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
	ret->valid = valid =
		protobuf_encode_alloc(arena, (size_t)cJSON_GetArraySize(list), sizeof(*valid));
	JSON_FOR_EACH (entry, list) {
		const char *id = json_text_of(entry, "containerID");
		const char *ifname = json_text_of(entry, "ifname");

		if (!*id || !*ifname)
			return cni_fail(ret_problem, CNI_BAD_CONFIG, "nothing was removed",
					"entry %zu of %s lacks containerID or ifname", ret->n + 1,
					key);
		valid[ret->n++] =
			(struct attachment){ arena_strdup(arena, id), arena_strdup(arena, ifname) };
	}
	return true;
}

/* ---- helpers shared with cni.c */

bool cni_fail(struct cni_problem *problem, enum cni_code code, const char *details,
	      const char *format, ...)
{
	va_list args;

	problem->code = code;
	(void)snprintf(problem->details, sizeof(problem->details), "%s", details);
	va_start(args, format);
	(void)vsnprintf(problem->text, sizeof(problem->text), format, args);
	va_end(args);
	return false;
}

bool cni_parse_mac(const char *text, struct mac *ret)
{
	char digits[2 * sizeof(ret->b) + 1] = "";
	struct mac mac;

	if (strlen(text) != 3 * sizeof(ret->b) - 1 || (text[2] != ':' && text[2] != '-'))
		return false;
	for (size_t i = 0; i < sizeof(ret->b); i++) {
		if (i > 0 && text[3 * i - 1] != text[2])
			return false;
		memcpy(&digits[2 * i], &text[3 * i], 2);
	}
	if (text_parse_hex(digits, mac.b, sizeof(mac.b), NULL) < 0)
		return false;
	*ret = mac;
	return true;
}
