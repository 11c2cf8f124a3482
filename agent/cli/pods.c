/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl pods`, `attach` and `detach`, which list pods and connect network namespaces to Weft. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/xalloc.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/netns.h"
#include "cni-shim/talk.h"
#include "doctor/doctor.h"
#include "weft/cni.h"

/* Returns true if the table needs a separate IPV6 column. An IPv6-only pod normally does not,
 * because its address is shown in the first column. */
static bool needs_ipv6_column(const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		if (*pod->ip ? *pod->ip6 || *status->range6 : !pod->ip6_routed)
			return true;
	}
	return false;
}

/* Formats a bit rate in the largest unit that needs no rounding. */
static const char *format_rate(struct arena *arena, uint64_t bits_per_s)
{
	static const char *const units[] = { "", "k", "M", "G", "T", "P" };
	size_t unit = 0;

	if (bits_per_s == 0)
		return "unlimited";
	for (; bits_per_s % 1000 == 0 && unit + 1 < ARRAY_SIZE(units); unit++)
		bits_per_s /= 1000;
	return arena_printf(arena, "%ju %sbit/s", (uintmax_t)bits_per_s, units[unit]);
}

/* Lists the pod's host ports, as in "8080->80/tcp, [fd00::7]:53->53/udp and 3 more". */
static void note_ports(struct table *table, const Weft__Local__Pod *pod)
{
	enum { SHOWN = 3 };
	char *text = NULL;

	for (size_t i = 0; i < pod->n_ports && i < SHOWN; i++) {
		const Weft__Local__HostPort *port = pod->ports[i];
		const char *ip = arena_printf(
			table->arena,
			strchr(port->host_ip, ':') ? "[%.39s]:" : "%.39s:", port->host_ip);

		text = print_list_add(table->arena, text, "%s%u->%u/%.4s", *port->host_ip ? ip : "",
				      port->port, port->pod_port, port->protocol);
	}
	if (pod->n_ports > SHOWN)
		text = arena_printf(table->arena, "%s and %zu more", text, pod->n_ports - SHOWN);
	if (text)
		print_table_note(table, "host ports: %s", text);
}

static const char *title_of(const Weft__Local__Pod *pod)
{
	return *pod->pod ? pod->pod : pod->container_id;
}

static bool is_same_container(const Weft__Local__Pod *a, const Weft__Local__Pod *b)
{
	return *a->netns && strcmp(a->netns, b->netns) == 0;
}

/* A container's further interfaces are notes below the row of its first. */
static bool has_own_row(const Weft__Local__Status *status, size_t at)
{
	for (size_t i = 0; status->names && i < at; i++)
		if (is_same_container(status->pods[i], status->pods[at]))
			return false;
	return true;
}

static void note_interfaces(struct table *table, const Weft__Local__Status *status, size_t first)
{
	for (size_t i = first + 1; status->names && i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		if (!is_same_container(status->pods[first], pod))
			continue;
		print_table_note(table, "also %s on %s, %s, host veth %s", pod_address(pod),
				 pod->ifname, pod_status_name(pod->state), pod->host_if);
		note_ports(table, pod);
	}
}

static void print_pods(struct arena *arena, const Weft__Local__Status *status)
{
	struct table table = { arena };
	bool ipv6 = needs_ipv6_column(status);

	if (status->n_pods == 0) {
		show_line("no %ss on %s", cli_pod_word(status), status->name);
		return;
	}
	for (size_t i = 0; i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		if (!has_own_row(status, i))
			continue;
		print_table_cell(&table, "ADDRESS", "%s", pod_address(pod));
		print_table_cell(&table, status->names ? "CONTAINER" : "POD", "%s", title_of(pod))
			->width_max = 20;
		print_table_cell(&table, "STATE", "%s", pod_status_name(pod->state));
		print_table_cell(&table, "FOR", "%s",
				 print_format_age(TEXT_BUF(AGE), pod->since_ms));
		print_table_cell(&table, "INTERFACE", "%s", pod->ifname);
		print_table_cell(&table, "HOST VETH", "%s", pod->host_if);
		if (ipv6)
			print_table_cell(&table, "IPV6", "%s%s", *pod->ip6 ? pod->ip6 : "none",
					 *pod->ip6 && !pod->ip6_routed ? " (not routed)" : "");
		note_ports(&table, pod);
		if (pod->ingress_bits_per_s || pod->egress_bits_per_s)
			print_table_note(&table, "bandwidth: ingress %s, egress %s",
					 format_rate(arena, pod->ingress_bits_per_s),
					 format_rate(arena, pod->egress_bits_per_s));
		note_interfaces(&table, status, i);
	}
	print_table_end(&table);
}

static void add_cluster_pod(struct table *table, const char *heading,
			    const Weft__Local__ClusterPod *pod)
{
	print_table_cell(table, "ADDRESS", "%s", *pod->ip ? pod->ip : "-");
	print_table_cell(table, heading, "%s", *pod->ip ? pod->pod : "(not heard of yet)")
		->width_max = 40;
	print_table_cell(table, "NODE", "%s", pod->node)->width_max = 20;
}

static void list_all_pods(const struct call *call)
{
	Weft__Local__StatusAsk ask = WEFT__LOCAL__STATUS_ASK__INIT;
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;
	cJSON *list = json ? cJSON_AddArrayToObject(json, "pods") : NULL;
	struct table table = { call->arena };

	ask.all_pods = true;
	do {
		const Weft__Local__Status *page =
			client_ask(call, REQUEST(STATUS, .status = &ask), CLIENT_SHOW_MS)->status;

		if (page->ledger_version == 0)
			die(call, EXIT_FAILED,
			    "this node has no ledger yet\n  next: weftctl status");
		for (size_t i = 0; i < page->n_all_pods; i++)
			if (json)
				cJSON_AddItemToArray(list, json_of(&page->all_pods[i]->base));
			else
				add_cluster_pod(&table, page->names ? "CONTAINER" : "POD",
						page->all_pods[i]);
		ask.first_block = page->next_block;
	} while (ask.first_block);
	if (json)
		json_end(call, json);
	else if (table.n_cells == 0)
		show_line("no pods in the cluster");
	print_table_end(&table);
}

static enum exit_status run_pods(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_PODS);

	if (call->all)
		list_all_pods(call);
	else if (call->json)
		json_end(call,
			 json_field(json_with("node", status->name), &status->base, &status->pods));
	else
		print_pods(call->arena, status);
	return EXIT_OK;
}

const struct verb verb_pods = {
	.name = "pods",
	.summary = "list the pods or containers on this node, or on all",
	.options = { "all" },
	.help = "POD or CONTAINER is its name, or its container id if it has none. FOR is how\n"
		"long the pod has been in its current state. HOST VETH is the interface on the\n"
		"node that leads to the pod; use it with tcpdump. For the full ids and all host\n"
		"ports, use -o json.\n\n"
		"Options:\n"
		"  --all  List the pods that every node has most recently announced. A row\n"
		"         without an address stands for an address block whose list of pods has\n"
		"         not reached this node yet.\n",
	.run = run_pods,
};

/* ---- deriving a path and a container id from a network namespace's name */

#define NETNS_DIRECTORY "/run/netns/"
#define PLAIN           "plain-"

/* Converts a namespace name from `ip netns`, or a path, into a path with symlinks resolved where
 * possible. */
static char *resolve_netns(struct arena *arena, const char *word)
{
	char resolved[PATH_MAX];

	if (!strchr(word, '/'))
		return arena_printf(arena, NETNS_DIRECTORY "%s", word);
	/* realpath() fails for a deleted namespace, and for /proc/PID/ns/net, whose link target is
	 * not a real path. In those cases, use the path as the user gave it. */
	return arena_strdup(arena, realpath(word, resolved) ? resolved : word);
}

/* Builds the default container id: "plain-" followed by the namespace's name, or by its inode
 * number if it has no usable name, as with /proc/4711/ns/net. Returns NULL if the inode is needed
 * and the namespace no longer exists. */
static char *default_container_id(struct arena *arena, const char *path)
{
	size_t len = strlen(NETNS_DIRECTORY);
	const char *name = strncmp(path, NETNS_DIRECTORY, len) == 0 ? path + len : "";
	char *id = arena_printf(arena, PLAIN "%s", name);
	struct stat file;

	if (*name && cni_is_name(id))
		return id;
	return stat(path, &file) < 0 ? NULL
				     : arena_printf(arena, PLAIN "%ju", (uintmax_t)file.st_ino);
}

/* ---- `weftctl attach`: connecting a network namespace to Weft */

/* Opens the network namespace as fds[0] and an rtnetlink socket inside it as fds[1], which the
 * agent needs to configure the pod. Both stay open until we exit. This process remains in the pod's
 * namespace, but can still reach the agent, whose Unix socket is found through the file system. */
static void enter_netns(const struct call *call, const char *path, int *fds)
{
	char why[NETNS_WHY_SIZE];
	int error;

	if (netns_is_own(path))
		die(call, EXIT_FAILED,
		    "'%s' is this node's own namespace, which cannot be attached", path);
	error = netns_open(path, &fds[0], why);
	if (error == 0)
		error = netns_route_socket(fds[0], &fds[1], why);
	if (error == -ENOENT)
		die(call, EXIT_FAILED,
		    "%s\n  next: run 'ip netns list' for a list, 'ip netns add NAME' for a new one",
		    why);
	if (error)
		die(call, EXIT_FAILED, "%s%s", why,
		    error == -EPERM || error == -EACCES ? "\n  next: use sudo" : "");
}

static cJSON *parse_label(const struct call *call, struct arena *arena, const char *pair)
{
	char *value = arena_strdup(arena, pair);
	cJSON *json = json_with("key", strsep(&value, "="));

	if (!value)
		die(call, EXIT_USAGE, "--label %s: expected KEY=VALUE, like app=web", pair);
	json_text(json, "value", value);
	return json;
}

static cJSON *parse_named_port(const struct call *call, struct arena *arena, const char *pair)
{
	char *value = arena_strdup(arena, pair);
	cJSON *json = json_with("name", strsep(&value, "="));
	struct port port;

	if (!value || !policy_parse_port(value, &port) || !port.number)
		die(call, EXIT_USAGE, "--port %s: expected NAME=PORT, like dns=53/udp", pair);
	json_u64(json, "containerPort", port.number);
	json_text(json, "protocol", port.protocol_name);
	return json;
}

/* Builds a CNI configuration with the pod's namespace, labels and named ports in `args.cni`. The
 * agent validates them. The caller frees the result. */
static char *config_with_labels(const struct call *call)
{
	cJSON *config = cJSON_CreateObject();
	cJSON *cni = cJSON_AddObjectToObject(cJSON_AddObjectToObject(config, "args"), "cni");
	cJSON *labels = cJSON_AddArrayToObject(cni, "labels");
	cJSON *ports = cJSON_AddArrayToObject(cni, "ports");
	char *text;

	if (call->ns)
		json_text(cni, "namespace", call->ns);
	for (size_t i = 0; i < call->labels.n; i++)
		cJSON_AddItemToArray(labels, parse_label(call, call->arena, call->labels.items[i]));
	for (size_t i = 0; i < call->ports.n; i++)
		cJSON_AddItemToArray(ports,
				     parse_named_port(call, call->arena, call->ports.items[i]));
	text = cJSON_PrintUnformatted(config);
	cJSON_Delete(config);
	return text;
}

static enum exit_status run_attach(const struct call *call)
{
	_cleanup_(freep) char *config = config_with_labels(call);
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;
	char *path = resolve_netns(call->arena, call->arg);
	Weft__Local__Answer *answer;
	int fds[TALK_FDS_MAX];

	enter_netns(call, path, fds);
	cni.netns = path;
	cni.ifname = arena_strdup(call->arena, call->ifname ? call->ifname : "eth0");
	cni.container_id = call->id ? arena_strdup(call->arena, call->id)
				    : default_container_id(call->arena, path);
	if (!cni.container_id)
		die(call, EXIT_FAILED, "'%s' no longer exists", path);
	if (call->ip)
		cni.args = arena_printf(call->arena, "IP=%.60s", call->ip);
	if (call->ns || call->labels.n > 0 || call->ports.n > 0)
		cni.config = (ProtobufCBinaryData){ strlen(config), (uint8_t *)config };
	answer = client_ask_cni(call, &cni, fds);
	if (!answer)
		return EXIT_FAILED;
	if (!answer->pod)
		die(call, EXIT_FAILED,
		    "the namespace is attached, but the agent's answer lacks the "
		    "address\n  next: weftctl pods");
	if (call->json)
		json_end(call, json_of(&answer->pod->base));
	else
		show_sentence("%s has %s%s%s on %s (host veth %s)", path, answer->pod->ip,
			      *answer->pod->ip && *answer->pod->ip6 ? " and " : "",
			      answer->pod->ip6, answer->pod->ifname, answer->pod->host_if);
	return EXIT_OK;
}

const struct verb verb_attach = {
	.name = "attach",
	.arg = "NETNS",
	.options = { "id", "ip", "ifname", "namespace", "label", "port" },
	.summary = "connect a network namespace to the pod network",
	.help = "Connects a network namespace to Weft, as a container runtime does for a pod. The\n"
		"namespace gets an interface, an address, and routes to all pods and to external\n"
		"networks. NETNS is a name from 'ip netns list', or a path such as\n"
		"/proc/4711/ns/net. To undo this, run 'weftctl detach NETNS'.\n\n"
		"A namespace can have several Weft interfaces, each with its own --ifname, as\n"
		"well as interfaces on other networks. If it already has a default route, that\n"
		"route stays in use, and the new interface carries only traffic sent from its own\n"
		"address.\n\n"
		"Network policies select the pod by --namespace, --label and --port. To change\n"
		"these, detach the pod and attach it again. If you add a second interface without\n"
		"any of the three options, it inherits them from the first.\n\n"
		"Options:\n"
		"  --id ID            The id shown by 'weftctl pods'. The default is \"plain-\"\n"
		"                     followed by the name of the network namespace.\n"
		"  --ip ADDR          Use this address. It must be in a block that is free or\n"
		"                     that this node owns.\n"
		"  --ifname NAME      The interface's name in the pod. The default is eth0.\n"
		"  --namespace NS     The policy namespace that the pod belongs to, as in\n"
		"                     Kubernetes. The default is \"default\".\n"
		"  --label KEY=VALUE  Add a label. Can be repeated.\n"
		"  --port NAME=PORT   Add a named port, such as http=80 or dns=53/udp. Can be\n"
		"                     repeated.\n",
	.run = run_attach,
};

/* ---- `weftctl detach`: disconnecting a network namespace */

static bool pod_matches(const Weft__Local__Pod *pod, const struct call *call, const char *path,
			const char *id)
{
	bool by_id = strcmp(pod->container_id, call->arg) == 0 ||
		     (id && strcmp(pod->container_id, id) == 0);
	bool by_name = *pod->pod && strcmp(pod->pod, call->arg) == 0;
	bool by_netns = strcmp(pod->netns, path) == 0;

	if (call->ifname && strcmp(call->ifname, pod->ifname) != 0)
		return false;
	return by_id || by_name || by_netns;
}

/* As CNI requires, the agent reports success for a DEL of an unknown pod. That would hide a typo
 * from the user, so look the pod up first. */
static const Weft__Local__Pod *find_pod(const struct call *call, const Weft__Local__Status *status)
{
	const char *path = resolve_netns(call->arena, call->arg);
	const char *id = default_container_id(call->arena, path);
	const Weft__Local__Pod *found = NULL;

	for (size_t i = 0; i < status->n_pods; i++) {
		if (!pod_matches(status->pods[i], call, path, id))
			continue;
		if (found)
			die(call, EXIT_USAGE,
			    "'%s' has several interfaces: add --ifname %s or "
			    "--ifname %s",
			    call->arg, found->ifname, status->pods[i]->ifname);
		found = status->pods[i];
	}
	if (found)
		return found;
	die(call, EXIT_FAILED, "nothing is attached as '%s'%s%s on %s\n  next: weftctl pods",
	    call->arg, call->ifname ? " with " : "", call->ifname ? call->ifname : "",
	    status->name);
}

static enum exit_status run_detach(const struct call *call)
{
	const Weft__Local__Pod *pod = find_pod(call, client_ask_status(call, WITH_PODS));
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;

	cni.container_id = pod->container_id;
	cni.netns = pod->netns;
	cni.ifname = pod->ifname;
	if (!client_ask_cni(call, &cni, NULL))
		return EXIT_FAILED;
	if (call->json)
		json_end(call, json_of(&pod->base));
	else
		show_sentence("%s no longer has %s on %s",
			      *pod->netns ? pod->netns : pod->container_id, pod_address(pod),
			      pod->ifname);
	return EXIT_OK;
}

const struct verb verb_detach = {
	.name = "detach",
	.arg = "NETNS|ID",
	.options = { "ifname" },
	.summary = "disconnect a network namespace and free its address",
	.help = "Removes the interface that 'weftctl attach' created. Give the network namespace\n"
		"as you did then, or the name that 'weftctl pods' shows. This works even if the\n"
		"namespace no longer exists. The address is held back for a minute before another\n"
		"pod can get it.\n\n"
		"Detaching any interface other than the first leaves an unused routing rule in\n"
		"the namespace (preference 8700 in 'ip rule'). The rule is removed when you\n"
		"delete the namespace or attach another interface to it.\n\n"
		"Options:\n"
		"  --ifname NAME  The interface to remove, if the namespace has several.\n",
	.run = run_detach,
};
