/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes the spec of a ClusterNetworkPolicy (policy.networking.k8s.io/v1beta1). */
#include "wire/k8s/fields.h"

static const uint8_t protocols[] = { PROTOCOL_TCP, PROTOCOL_UDP, PROTOCOL_SCTP };

/* Decodes a union, which the API represents as an object with exactly one member. Returns the index
 * of that member in `names`, or -1 on error. */
static int read_choice(const struct field *field, const char *const *names, struct field *ret)
{
	if (!field_is_object(field, names))
		return -1;
	for (int i = 0; names[i] && cJSON_GetArraySize(field->json) == 1; i++) {
		*ret = field_member(field, names[i]);
		if (ret->json)
			return i;
	}
	field_refuse(field, "needs exactly one field, such as '%s'", names[0]);
	return -1;
}

static bool read_pods(const struct field *field, struct policy_peer *ret)
{
	struct field chosen, namespaces, pods;
	int choice = read_choice(field, FIELD_NAMES("namespaces", "pods"), &chosen);

	ret->type = PEER_PODS;
	if (choice <= 0)
		return choice == 0 && field_selector(&chosen, &ret->namespaces);
	namespaces = field_member(&chosen, "namespaceSelector");
	pods = field_member(&chosen, "podSelector");
	return field_is_object(&chosen, FIELD_NAMES("namespaceSelector", "podSelector")) &&
	       field_selector(&namespaces, &ret->namespaces) && field_selector(&pods, &ret->pods);
}

/* Decodes a rule's "from" or "to" list. Each CIDR in a `networks` entry becomes a separate
 * policy_peer. */
static bool read_peers(const struct field *list, struct policy_rule *ret)
{
	struct policy_peer *peers;
	size_t n;

	if (!field_is_list(list, &n))
		return false;
	for (struct field item = field_first(list); item.json; field_next(&item))
		n += (size_t)cJSON_GetArraySize(json_member(item.json, "networks"));
	ret->peers = peers = arena_array(list->reading->arena, n, sizeof(*peers));
	for (struct field item = field_first(list); item.json; field_next(&item)) {
		struct field networks = field_member(&item, "networks");

		if (json_member(item.json, "nodes") || json_member(item.json, "domainNames"))
			return field_refuse(&item,
					    "Weft does not support 'nodes' or 'domainNames'; use "
					    "'networks'");
		if (!networks.json) {
			peers[ret->n_peers].is_denied = ret->action == RULE_DENY;
			if (!read_pods(&item, &peers[ret->n_peers++]))
				return false;
			continue;
		}
		if (!field_is_object(&item, FIELD_NAMES("networks")) ||
		    !field_is_list(&networks, &n))
			return false;
		for (struct field cidr = field_first(&networks); cidr.json; field_next(&cidr)) {
			peers[ret->n_peers].type = PEER_BLOCK;
			if (!field_cidr(&cidr, &peers[ret->n_peers++].block))
				return false;
		}
	}
	return ret->n_peers > 0 || field_refuse(list, "specifies no peer");
}

static bool read_numbers(const struct field *protocol, struct policy_port *ret)
{
	struct field port = field_member(protocol, "destinationPort"), chosen, start, end;
	int choice;

	if (!field_is_object(protocol, FIELD_NAMES("destinationPort")))
		return false;
	if (!port.json)
		return true;
	choice = read_choice(&port, FIELD_NAMES("number", "range"), &chosen);
	if (choice <= 0)
		return choice == 0 && field_port(&chosen, &ret->first) &&
		       field_port(&chosen, &ret->last);
	start = field_member(&chosen, "start");
	end = field_member(&chosen, "end");
	return field_is_object(&chosen, FIELD_NAMES("start", "end")) &&
	       field_port(&start, &ret->first) && field_port(&end, &ret->last) &&
	       (ret->first <= ret->last || field_refuse(&end, "is lower than 'start'"));
}

/* In this API a named port has no protocol, so it is expanded to TCP, UDP and SCTP. */
static bool read_ports(const struct field *list, struct policy_rule *ret)
{
	enum { NAMED = sizeof(protocols) };
	struct policy_port *ports;
	size_t n;

	if (!field_is_list(list, &n))
		return false;
	ret->ports = ports = arena_array(list->reading->arena, n * NAMED, sizeof(*ports));
	for (struct field item = field_first(list), chosen; item.json; field_next(&item)) {
		int choice = read_choice(
			&item, FIELD_NAMES("tcp", "udp", "sctp", "destinationNamedPort"), &chosen);
		struct policy_port port = { .name = "", .last = UINT16_MAX };

		if (choice < 0 ||
		    !(choice == NAMED ? field_text(&chosen, SYNTAX_PORT_NAME, &port.name)
				      : read_numbers(&chosen, &port)))
			return false;
		for (int i = 0; i < NAMED; i++) {
			port.protocol = protocols[i];
			if (choice == i || choice == NAMED)
				ports[ret->n_ports++] = port;
		}
	}
	return true;
}

/* The API requires an unsupported rule to fail closed: an Accept rule matches nothing, and a Deny
 * or Pass rule denies everything. We mark such a rule with PEER_NOBODY, which core/acl interprets
 * in this way. */
static struct policy_rule read_rule(const struct field *field, const char *peers_name)
{
	static const struct policy_peer nobody = { .type = PEER_NOBODY };
	struct field word = field_member(field, "action"), peers = field_member(field, peers_name);
	struct field ports = field_member(field, "protocols");
	struct policy_rule rule = { 0 };
	size_t action;

	if (!field_word(&word, FIELD_NAMES("Accept", "Deny", "Pass"), "Accept, Deny or Pass",
			&action))
		return (struct policy_rule){ RULE_DENY };
	rule.action = (enum rule_action)action;
	if (!field_is_object(field, FIELD_NAMES("name", "action", peers_name, "protocols")) ||
	    !read_peers(&peers, &rule) || !read_ports(&ports, &rule))
		return (struct policy_rule){ rule.action, .n_peers = 1, .peers = &nobody };
	return rule;
}

static struct policy_side read_side(struct field list, const char *peers_name, bool shortened)
{
	static const struct policy_rule deny_all = { RULE_DENY };
	struct policy_rule *rules;
	size_t n;

	if (shortened || !field_is_list(&list, &n))
		return (struct policy_side){ true, 1, &deny_all };
	rules = arena_array(list.reading->arena, n, sizeof(*rules));
	for (struct field rule = field_first(&list); rule.json; field_next(&rule))
		rules[rule.index] = read_rule(&rule, peers_name);
	return (struct policy_side){ n > 0, n, rules };
}

void cluster_policy_read(const struct field *spec, bool shortened, struct policy *ret)
{
	struct field tier = field_member(spec, "tier"), priority = field_member(spec, "priority");
	struct field subject = field_member(spec, "subject");
	double number = cJSON_GetNumberValue(priority.json);
	size_t is_baseline;

	*ret = (struct policy){ TIER_ADMIN };
	(void)field_is_object(spec,
			      FIELD_NAMES("tier", "priority", "subject", "ingress", "egress"));
	if (field_word(&tier, FIELD_NAMES("Admin", "Baseline"), "Admin or Baseline",
		       &is_baseline) &&
	    is_baseline)
		ret->tier = TIER_BASELINE;
	if (number >= 0 && number <= 1000)
		ret->priority = (uint32_t)number;
	else
		field_expected(&priority, "a number from 0 to 1000");
	/* The subject selects the pods to which the policy applies. If we cannot decode it, we
	 * leave the policy without rules, so that it has no effect. Applying its Deny rules to all
	 * pods instead could cut off the whole cluster. Status reports a fault. */
	ret->subject_is_unknown = !read_pods(&subject, &ret->subject);
	if (ret->subject_is_unknown)
		return;
	ret->sides[INGRESS] = read_side(field_member(spec, "ingress"), "from", shortened);
	ret->sides[EGRESS] = read_side(field_member(spec, "egress"), "to", shortened);
}
