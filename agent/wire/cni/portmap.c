/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/cni/portmap.h"

#include <stdlib.h>
#include <strings.h>

#include "base/text.h"
#include "core/api/k8s_objects.h"
#include "wire/util/pb_fields.h"

#define ADVICE "correct the pod's ports (podman: --publish)"

/* An absent number is 0, as in Go. */
static bool take_number(const cJSON *mapping, const char *key, uint16_t least, uint16_t *ret,
			struct cni_problem *problem)
{
	const cJSON *member = json_member_in_any_case(mapping, key);
	int value = member ? member->valueint : 0;

	if ((member && (!cJSON_IsNumber(member) || member->valuedouble < value ||
			member->valuedouble > value)) ||
	    value < least || value > UINT16_MAX)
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

static bool take_protocol(const char *text, uint8_t *ret, struct cni_problem *problem)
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

/* Linux routes no IPv6 packet from the loopback address or from another link to a pod. */
static bool take_host_ip(const char *text, struct ip *ret, struct cni_problem *problem)
{
	uint32_t four;

	*ret = (struct ip){ .len = *text ? 16 : 0 };
	if (text_parse_ip4(text, &four, NULL) == 0)
		*ret = ip_from4(four);
	else if (*text && text_parse_ip6(text, ret->b, NULL) < 0)
		return cni_fail(problem, CNI_BAD_CONFIG, ADVICE,
				"portMappings: hostIP '%.60s' is not an address", text);
	return ip_is_any(ret) || ip_is_host(ret) || ip_is_loopback4(ret) ||
	       cni_fail(problem, CNI_BAD_CONFIG, "name another address of the node, or none",
			"portMappings: hostIP %s cannot lead to a pod", text);
}

static bool take_mapping(const cJSON *mapping, struct host_port *ret, struct cni_problem *problem)
{
	if (!cJSON_IsObject(mapping))
		return cni_fail(problem, CNI_BAD_CONFIG, ADVICE,
				"portMappings: an entry is not an object");
	if (!take_number(mapping, "hostPort", 0, &ret->port, problem))
		return false;
	return ret->port == 0 ||
	       (take_number(mapping, "containerPort", 1, &ret->pod_port, problem) &&
		take_protocol(text_of(mapping, "protocol"), &ret->protocol, problem) &&
		take_host_ip(text_of(mapping, "hostIP"), &ret->host_ip, problem));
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
				"portMappings: hostPort %u/%s leads to two ports of the pod",
				ports[i].port, protocol_name(ports[i].protocol));
	}
	*n = kept;
	return true;
}

bool cni_ports_decode(const cJSON *config, struct arena *arena, struct pod_extras *ret,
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
	ports = give_room(arena, (size_t)cJSON_GetArraySize(list) + 1, sizeof(*ports));
	for (const cJSON *mapping = list->child; mapping; mapping = mapping->next) {
		if (!take_mapping(mapping, &ports[n], ret_problem))
			return false;
		n += ports[n].port != 0;
	}
	qsort(ports, n, sizeof(*ports), compare_ports);
	if (!remove_duplicates(ports, &n, ret_problem))
		return false;
	if (n > POD_PORTS_MAX)
		return cni_fail(
			ret_problem, CNI_BAD_CONFIG,
			"use the node's network for this pod, or weftd --host-ports=portmap",
			"portMappings has %zu ports, at most %d are allowed", n, POD_PORTS_MAX);
	ret->n_ports = n;
	ret->ports = ports;
	return true;
}
