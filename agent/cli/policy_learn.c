/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl policy learn` generates a default-deny NetworkPolicy for a namespace or network, and one
 * policy per workload that allows its recorded flows.
 *
 * In this file, a peer is the other end of a workload's flow, as in a NetworkPolicy rule.
 */
#include <ctype.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "cli/flows.h"
#include "cli/print.h"
#include "cli/yaml.h"

/* Refused and unanswered flows get no rule. The output lists up to LEFT_OUT_SHOWN of them for each
 * pair of workloads. */
enum { DNS_PORT = 53, LEFT_OUT_SHOWN = 5 };

struct lesson {
	struct arena *arena;
	const char *scope;
	struct flow_list flows;
	const Weft__Local__Status *status; /* with all nodes and containers */
	cJSON *selectors; /* the labels that select each workload, keyed by its display name */
	cJSON *policies;  /* the generated policies, keyed by name */
	cJSON *remarks;
};

static cJSON *member_of(const cJSON *object, const char *key)
{
	return cJSON_GetObjectItemCaseSensitive(object, key);
}

static cJSON *list_in(cJSON *object, const char *key)
{
	return member_of(object, key) ?: cJSON_AddArrayToObject(object, key);
}

static cJSON *wrap(const char *key, cJSON *value)
{
	cJSON *object = cJSON_CreateObject();

	cJSON_AddItemToObject(object, key, value);
	return object;
}

static void add_once(cJSON *list, cJSON *item)
{
	for (const cJSON *old = list->child; old; old = old->next)
		if (cJSON_Compare(old, item, true)) {
			cJSON_Delete(item);
			return;
		}
	cJSON_AddItemToArray(list, item);
}

#define remark(lesson, ...) \
	add_once((lesson)->remarks, cJSON_CreateString(arena_printf((lesson)->arena, __VA_ARGS__)))

/* ---- choosing the labels by which a policy selects each workload */

static bool is_container(const struct flow_party *party)
{
	return identity_label(party->identity, LABEL_NETWORK);
}

/* Returns true if a label's key suggests that its value changes with each release or pod. */
static bool is_of_release(const char *key)
{
	static const char *const words[] = {
		"version", "revision", "hash",    "chart",       "commit", "sha", "build",    "tag",
		"index",   "checksum", "managed", "statefulset", "id",     "uid", "workflow",
	};

	for (size_t len; *key; key += len + (key[len] != '\0')) {
		len = strcspn(key, "./-_");
		for (size_t i = 0; i < ARRAY_SIZE(words); i++)
			if (strlen(words[i]) == len && begins_with(key, words[i]))
				return true;
	}
	return false;
}

static bool is_lasting(const struct flow_party *party, const char *key)
{
	/* Kubernetes gives a Job's pods two labels with its name: job-name and
	 * batch.kubernetes.io/job-name. The next Job may be named differently and would not match
	 * the policy, so we use these labels only if the pod has no others. */
	if (strstr(key, "job-name") && party->labels->n > 2)
		return false;
	if (!is_container(party))
		return !is_of_release(key);
	if (begins_with(key, LABEL_NAME))
		return strcmp(key + strlen(LABEL_NAME), party->workload->name) == 0;
	return begins_with(key, LABEL_MEMBER);
}

/* Narrows a workload's selector to the stable labels that all of its pods share. */
static void narrow_selector(struct lesson *lesson, const struct flow_party *party)
{
	cJSON *labels = member_of(lesson->selectors, party->title);

	if (!party->identity)
		return;
	if (!labels) {
		labels = cJSON_AddObjectToObject(lesson->selectors, party->title);
		for (size_t i = 0; i < party->labels->n; i++)
			if (is_lasting(party, party->labels->items[i].key))
				json_text(labels, party->labels->items[i].key,
					  party->labels->items[i].value);
	}
	for (cJSON *label = labels->child, *next; label; label = next) {
		const char *value = identity_label(party->identity, label->string);

		next = label->next;
		if (!value || strcmp(value, label->valuestring) != 0)
			cJSON_Delete(cJSON_DetachItemViaPointer(labels, label));
	}
}

static bool can_select(const struct lesson *lesson, const struct flow_party *party)
{
	if (party->identity)
		return member_of(lesson->selectors, party->title)->child;
	return party->workload->type == END_NODE || party->workload->type == END_OUTSIDE;
}

static cJSON *selector_of(const struct lesson *lesson, const struct flow_party *party)
{
	return wrap("matchLabels",
		    cJSON_Duplicate(member_of(lesson->selectors, party->title), true));
}

/* ---- building ingress and egress rules */

static const char *prefix_text(struct arena *arena, struct ip_prefix prefix)
{
	return arena_printf(arena, "%s/%u", text_ip(TEXT_BUF(IP), prefix.ip.b, prefix.ip.len),
			    prefix.len);
}

static bool is_many(const struct flow_party *party)
{
	return strcmp(party->title, MANY_ADDRESSES) == 0;
}

static cJSON *whole_outside(const struct lesson *lesson, uint8_t len)
{
	struct prefix range = lesson->flows.range;
	struct ip_prefix pods = len == 4 ? ip_prefix_from4(range)
					 : ip6_of_blocks(lesson->flows.prefix6, range, range);
	cJSON *block = json_with("cidr", len == 4 ? "0.0.0.0/0" : "::/0");

	add_once(list_in(block, "except"), cJSON_CreateString(prefix_text(lesson->arena, pods)));
	/* Even a rule for all external addresses excludes the link-local range, where cloud
	 * metadata services hand out the machine's credentials. */
	if (len == 4)
		add_once(list_in(block, "except"), cJSON_CreateString("169.254.0.0/16"));
	return wrap("ipBlock", block);
}

static cJSON *pods_in(const char *ns, cJSON *selector)
{
	cJSON *peer = wrap("namespaceSelector",
			   wrap("matchLabels", json_with("kubernetes.io/metadata.name", ns)));

	cJSON_AddItemToObject(peer, "podSelector", selector);
	return peer;
}

static cJSON *one_address(const struct lesson *lesson, struct ip ip)
{
	return wrap("ipBlock",
		    json_with("cidr", prefix_text(lesson->arena, ip_prefix_of_host(ip))));
}

/* Builds one entry of a rule's `from` or `to` list. Whoever comes from outside has come through a
 * port that is open to visitors, and the next visitor will have another address. */
static cJSON *peer_of(const struct lesson *lesson, const struct flow_party *peer, const char *ns,
		      enum direction direction)
{
	struct ip ip = peer->workload->ip;

	if (peer->identity && strcmp(peer->identity->ns, ns) == 0)
		return wrap("podSelector", selector_of(lesson, peer));
	if (peer->identity)
		return pods_in(peer->identity->ns, selector_of(lesson, peer));
	return is_many(peer) || direction == INGRESS ? whole_outside(lesson, ip.len)
						     : one_address(lesson, ip);
}

static void add_port(cJSON *rule, uint8_t protocol, uint16_t number)
{
	cJSON *port = wrap("port", cJSON_CreateNumber(number));

	if (protocol != PROTOCOL_TCP)
		json_text(port, "protocol", protocol == PROTOCOL_UDP ? "UDP" : "SCTP");
	add_once(list_in(rule, "ports"), port);
}

/* Adds the port to the peer's rule, creating the rule if needed. DNS is always allowed over TCP
 * too. Resolvers switch to TCP only for long answers, so the recording may show only UDP, and a
 * UDP-only rule would make such lookups fail later. */
static cJSON *allow(cJSON *spec, enum direction direction, cJSON *peer, uint8_t protocol,
		    uint16_t port)
{
	const char *key = direction == INGRESS ? "from" : "to";
	cJSON *rules = list_in(spec, acl_format_direction(direction)), *rule = rules->child;

	while (rule && !cJSON_Compare(member_of(rule, key)->child, peer, true))
		rule = rule->next;
	if (!rule)
		cJSON_AddItemToArray(rules, rule = cJSON_CreateObject());
	add_once(list_in(rule, key), peer);
	add_port(rule, protocol, port);
	if (port == DNS_PORT)
		add_port(rule, PROTOCOL_TCP, port);
	return rule;
}

/* One node stands for all. It is how a visitor of a NodePort or a load balancer looks, and the next
 * may come through another node. A node sends to pods from its overlay address, but Weft also
 * matches that against rules for its underlay address, which is less likely to change. */
static void allow_nodes(const struct lesson *lesson, cJSON *spec, const struct edge *edge)
{
	cJSON *rule = NULL;

	for (size_t i = 0; i < lesson->status->n_peers; i++) {
		struct ip ip;

		if (!text_parse_ip(lesson->status->peers[i]->underlay, ip.b, &ip.len))
			continue;
		if (rule)
			add_once(list_in(rule, "from"), one_address(lesson, ip));
		else
			rule = allow(spec, INGRESS, one_address(lesson, ip), edge->protocol,
				     edge->port);
	}
}

/* ---- assembling and printing the NetworkPolicy objects */

static char *as_object_name(char *name)
{
	for (char *c = name; *c; c++)
		*c = isalnum((unsigned char)*c) ? (char)tolower(*c) : '-';
	return name;
}

/* Returns the spec of the policy with this selector, creating the policy if necessary. */
static cJSON *spec_for(struct lesson *lesson, const char *ns, char *name, cJSON *selector)
{
	cJSON *policy, *metadata, *spec;

	as_object_name(name);
	while ((spec = member_of(member_of(lesson->policies, name), "spec"))) {
		if (cJSON_Compare(member_of(spec, "podSelector"), selector, true)) {
			cJSON_Delete(selector);
			return spec;
		}
		name = arena_printf(lesson->arena, "%s-2", name);
	}
	policy = cJSON_AddObjectToObject(lesson->policies, name);
	json_text(policy, "apiVersion", "networking.k8s.io/v1");
	json_text(policy, "kind", "NetworkPolicy");
	cJSON_AddItemToObject(policy, "metadata", metadata = json_with("name", name));
	json_text(metadata, "namespace", ns);
	cJSON_AddItemToObject(policy, "spec", spec = wrap("podSelector", selector));
	cJSON_AddItemToObject(spec, "policyTypes",
			      cJSON_CreateStringArray((const char *[]){ "Ingress", "Egress" }, 2));
	return spec;
}

/* Adds the default-deny policy. In Kubernetes it allows the cluster's DNS, even if no query was
 * recorded. Docker and podman containers need no such rule, because they can always reach Weft's
 * own DNS server. */
static void close_scope(struct lesson *lesson, const struct flow_party *party, bool has_kube_dns)
{
	const char *ns;
	cJSON *spec;

	if (!flows_is_in_scope(party, lesson->scope))
		return;
	ns = party->identity->ns;
	for (size_t i = 0; i < party->labels->n; i++) {
		const struct label *label = &party->labels->items[i];

		if (flows_is_network_of(label, lesson->scope))
			spec_for(lesson, ns,
				 arena_printf(lesson->arena, "deny-learned-%s",
					      label->key + strlen(LABEL_MEMBER)),
				 wrap("matchLabels", json_with(label->key, "")));
	}
	if (is_container(party))
		return;
	spec = spec_for(lesson, ns, arena_strdup(lesson->arena, "deny-learned"),
			cJSON_CreateObject());
	if (has_kube_dns)
		allow(spec, EGRESS,
		      pods_in("kube-system", wrap("matchLabels", json_with("k8s-app", "kube-dns"))),
		      PROTOCOL_UDP, DNS_PORT);
}

static cJSON *spec_of(struct lesson *lesson, const struct flow_party *own)
{
	char *name = arena_printf(lesson->arena, "learned-%s",
				  is_container(own) ? own->title : own->workload->name);

	return spec_for(lesson, own->identity->ns, name, selector_of(lesson, own));
}

/* Returns the caveat for a flow whose peer can only be matched by address, not by labels. */
static const char *doubt_of(const struct flow_party *peer, enum direction direction)
{
	if (peer->workload->type == END_NODE)
		return direction == INGRESS
			       ? "all present nodes are allowed; a rule without 'from' "
				 "would also allow future ones"
			       : "only the nodes seen so far are allowed";
	return is_many(peer) || direction == INGRESS ? "all outside addresses are allowed"
						     : "only the addresses seen so far are allowed";
}

static void learn_side(struct lesson *lesson, const struct flow_row *row, enum direction direction)
{
	const struct flow_party *own = direction == INGRESS ? row->to : row->from;
	const struct flow_party *peer = direction == INGRESS ? row->from : row->to;
	const struct edge *edge = &row->edge;

	if (!flows_is_in_scope(own, lesson->scope))
		return;
	if (!peer->identity)
		remark(lesson, "check: %s, %s on port %u: %s", own->title,
		       acl_format_direction(direction), edge->port, doubt_of(peer, direction));
	if (!can_select(lesson, own) || !can_select(lesson, peer))
		remark(lesson, "WARNING: %s has no stable label, so its flows will be refused",
		       can_select(lesson, own) ? peer->title : own->title);
	else if (direction == INGRESS && peer->workload->type == END_NODE)
		allow_nodes(lesson, spec_of(lesson, own), edge);
	else
		allow(spec_of(lesson, own), direction,
		      peer_of(lesson, peer, own->identity->ns, direction), edge->protocol,
		      edge->port);
}

/* The user has made these ports public, so they stay open even if nobody has come yet. */
static void open_ports(struct lesson *lesson, const char *title, const char *ports, cJSON *spec)
{
	char *rest = arena_strdup(lesson->arena, ports);

	for (const char *item; (item = strsep(&rest, ","));) {
		uint8_t protocol = strstr(item, "/tcp")   ? PROTOCOL_TCP
				   : strstr(item, "/udp") ? PROTOCOL_UDP
							  : PROTOCOL_SCTP;
		uint16_t port;

		if (strcmp(item, "...") == 0)
			remark(lesson,
			       "WARNING: %s has many host ports; add those that were not used yet",
			       title);
		if (sscanf(item, "%*u:%hu", &port) != 1)
			continue;
		remark(lesson, "check: %s, ingress on port %u: all outside addresses are allowed",
		       title, port);
		allow(spec, INGRESS, whole_outside(lesson, 4), protocol, port);
		if (!prefix48_is_none(lesson->flows.prefix6))
			allow(spec, INGRESS, whole_outside(lesson, 16), protocol, port);
	}
}

/* Returns the party by which a container appears in the flows, or NULL if it has had none. */
static const struct flow_party *find_party(const struct flow_list *flows, const char *member,
					   const char *name)
{
	for (size_t i = 0; i < 2 * flows->n; i++) {
		const struct flow_row *row = &flows->rows[i / 2];
		const struct flow_party *party = i % 2 ? row->to : row->from;

		if (party->identity && identity_label(party->identity, member) &&
		    identity_label(party->identity, name))
			return party;
	}
	return NULL;
}

static void open_host_ports(struct lesson *lesson, const Weft__Local__Container *container)
{
	const char *own = container->n_names ? container->names[0] : "";
	char *member = arena_printf(lesson->arena, LABEL_MEMBER "%s", container->network);
	char *name = arena_printf(lesson->arena, LABEL_NAME "%s", own);
	const struct flow_party *party = find_party(&lesson->flows, member, name);
	cJSON *labels;

	if (!*container->ports ||
	    !flows_is_network_of(&(struct label){ .key = member }, lesson->scope))
		return;
	if (party && can_select(lesson, party)) {
		open_ports(lesson, party->title, container->ports, spec_of(lesson, party));
		return;
	}
	json_text(labels = json_with(member, ""), name, "");
	open_ports(lesson, own, container->ports,
		   spec_for(lesson, "default", arena_printf(lesson->arena, "learned-%s", own),
			    wrap("matchLabels", labels)));
}

/* Returns true if the flow will already be allowed by a rule for all external destinations. */
static bool is_covered(const struct flow_list *flows, const struct flow_row *row)
{
	if (is_many(row->to) || row->edge.to->type != END_OUTSIDE)
		return false;
	for (const struct flow_row *other = flows->rows; other < flows->rows + flows->n; other++)
		if (other->edge.state == EDGE_ANSWERED && other->edge.port == row->edge.port &&
		    other->edge.protocol == row->edge.protocol && other->from == row->from &&
		    is_many(other->to))
			return true;
	return false;
}

static void keep_flows_of_scope(struct lesson *lesson)
{
	struct flow_list *flows = &lesson->flows;
	size_t n = 0;

	for (size_t i = 0; i < flows->n; i++) {
		struct flow_row row = flows->rows[i];

		narrow_selector(lesson, row.from);
		narrow_selector(lesson, row.to);
		if (flows_is_in_scope(row.from, lesson->scope) ||
		    flows_is_in_scope(row.to, lesson->scope))
			flows->rows[n++] = row;
	}
	flows->n = n;
}

static bool is_subset(const cJSON *labels, const cJSON *of)
{
	for (const cJSON *label = labels->child; label; label = label->next)
		if (!cJSON_Compare(label, member_of(of, label->string), true))
			return false;
	return labels->child;
}

static void list_lookalikes(struct lesson *lesson)
{
	const char *scope = arena_printf(lesson->arena, "%s/", lesson->scope);

	for (const cJSON *a = lesson->selectors->child; a; a = a->next)
		for (const cJSON *b = lesson->selectors->child; b && begins_with(a->string, scope);
		     b = b->next)
			if (a != b && begins_with(b->string, scope) && is_subset(a, b))
				remark(lesson,
				       "check: %s has all labels of %s, and so gets the same "
				       "access",
				       b->string, a->string);
}

static bool is_answered_too(const struct flow_row *row, const struct flow_row *other)
{
	return other->edge.state == EDGE_ANSWERED && other->edge.port == row->edge.port &&
	       other->edge.protocol == row->edge.protocol &&
	       strcmp(other->from->title, row->from->title) == 0 &&
	       strcmp(other->to->title, row->to->title) == 0;
}

static void list_left_out(struct lesson *lesson)
{
	const char *last = "";
	size_t n_of_pair = 0;

	flows_fetch_merge(&lesson->flows);
	for (size_t i = 0; i < lesson->flows.n; i++) {
		const struct flow_row *row = &lesson->flows.rows[i];
		const char *pair =
			arena_printf(lesson->arena, "%s -> %s", row->from->title, row->to->title);

		if (row->edge.state == EDGE_ANSWERED || (i > 0 && is_answered_too(row, row - 1)))
			continue;
		n_of_pair = strcmp(pair, last) == 0 ? n_of_pair + 1 : 1;
		last = pair;
		if (n_of_pair > LEFT_OUT_SHOWN)
			remark(lesson, "left out: %s on more ports", pair);
		else
			remark(lesson, "left out: %s %s/%u, %s", pair,
			       protocol_name(row->edge.protocol), row->edge.port,
			       flows_format_verdict(lesson->arena, &row->edge));
	}
}

static void print_lesson(const struct call *call, struct lesson *lesson)
{
	for (const cJSON *line = lesson->remarks->child; line; line = line->next) {
		bool is_warning = begins_with(line->valuestring, "WARNING") ||
				  begins_with(line->valuestring, "check");

		/* Nobody reads the top of a long file that was redirected. */
		if (call->json || (is_warning && !isatty(STDOUT_FILENO)))
			show_error("%s", line->valuestring);
		if (!call->json)
			show_line("# %s", line->valuestring);
	}
	if (call->json) {
		cJSON *list = json_with("kind", "List");

		json_text(list, "apiVersion", "v1");
		cJSON_AddItemToObject(list, "items",
				      cJSON_CreateArrayReference(lesson->policies->child));
		json_end(call, list);
	} else {
		yaml_write(stdout, lesson->policies);
	}
}

static enum exit_status run_learn(const struct call *call)
{
	struct lesson lesson = { .arena = call->arena,
				 .scope = call->arg,
				 .flows = flows_fetch(call),
				 .status = client_ask_status(call, WITH_PEERS | WITH_CONTAINERS),
				 .selectors = cJSON_CreateObject(),
				 .policies = cJSON_CreateObject(),
				 .remarks = cJSON_CreateArray() };
	struct rows ledger = ledger_fetch(call);
	struct flow_list *flows = &lesson.flows;
	bool has_kube_dns = false;

	for (size_t i = 0; i < ledger.n_peers; i++)
		has_kube_dns |= *ledger.peers[i].node_ref != '\0';
	remark(&lesson, "%s%s",
	       flows->n_silent || flows->missed || flows->trouble ? "WARNING: " : "",
	       flows_format_coverage(call->arena, flows));
	keep_flows_of_scope(&lesson);
	if (flows->n == 0)
		die(call, EXIT_FAILED,
		    "no flow of a namespace or network '%.80s' has been recorded\n"
		    "  next: weftctl flows",
		    call->arg);
	for (const struct flow_row *row = flows->rows; row < flows->rows + flows->n; row++)
		if (row->edge.state == EDGE_ANSWERED && !is_covered(flows, row)) {
			learn_side(&lesson, row, INGRESS);
			learn_side(&lesson, row, EGRESS);
		}
	for (size_t i = 0; i < lesson.status->n_containers; i++)
		open_host_ports(&lesson, lesson.status->containers[i]);
	/* The default-deny policies come last. kubectl applies policies one by one, and would
	 * otherwise block traffic until the allowing policies are in place. */
	for (size_t i = 0; i < flows->n; i++) {
		close_scope(&lesson, flows->rows[i].from, has_kube_dns);
		close_scope(&lesson, flows->rows[i].to, has_kube_dns);
	}
	list_lookalikes(&lesson);
	list_left_out(&lesson);
	print_lesson(call, &lesson);
	cJSON_Delete(lesson.selectors);
	cJSON_Delete(lesson.policies);
	cJSON_Delete(lesson.remarks);
	flows_fetch_done(flows);
	return flows->n_silent > 0 || flows->trouble ? EXIT_FAILED : EXIT_OK;
}

const struct verb verb_policy_learn = {
	.name = "policy learn",
	.arg = "NAMESPACE",
	.summary = "generate policies that allow only the recorded flows",
	.help = "Generates NetworkPolicies for a namespace from the flows that 'weftctl flows'\n"
		"shows. For containers, give a network or a Compose project instead of a\n"
		"namespace.\n\n"
		"The policies allow DNS, visitors of host ports, and every recorded flow that\n"
		"received a reply. Flows that were refused or unanswered are listed in comments.\n"
		"The command only prints the policies: review them, and then pass them to\n"
		"'kubectl apply' or 'weftctl policy apply'.\n",
	.run = run_learn,
};
