/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs for the pods of this node: pods, attach and detach. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/netns.h"
#include "cni-shim/talk.h"
#include "weft/cni.h"

static bool any_has_ipv6(const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_pods; i++)
		if (*status->pods[i]->ip6)
			return true;
	return *status->range6;
}

enum { RATE_SIZE = 32 };

/* In the largest unit that needs no rounding. */
static const char *word_rate(char text[static RATE_SIZE], uint64_t bits_per_s)
{
	static const char *const units[] = { "", "k", "M", "G", "T", "P" };
	size_t unit = 0;

	if (bits_per_s == 0)
		return "unlimited";
	for (; bits_per_s % 1000 == 0 && unit + 1 < sizeof(units) / sizeof(units[0]); unit++)
		bits_per_s /= 1000;
	snprintf(text, RATE_SIZE, "%ju %sbit/s", (uintmax_t)bits_per_s, units[unit]);
	return text;
}

static void note_limits(struct table *table, const Weft__Local__Pod *pod)
{
	char in[RATE_SIZE], out[RATE_SIZE];

	if (pod->ingress_bits_per_s || pod->egress_bits_per_s)
		table_note(table, "bandwidth: ingress %s, egress %s",
			   word_rate(in, pod->ingress_bits_per_s),
			   word_rate(out, pod->egress_bits_per_s));
}

/* "8080->80/tcp, [fd00::7]:53->53/udp and 3 more" */
static void note_ports(struct table *table, const Weft__Local__Pod *pod)
{
	enum { SHOWN = 3 };
	char text[SHOWN * 80 + 32] = "";
	size_t len = 0;

	for (size_t i = 0; i < pod->n_ports && i < SHOWN; i++) {
		const Weft__Local__HostPort *port = pod->ports[i];
		bool six = strchr(port->host_ip, ':');

		snprintf(text + len, sizeof(text) - len, "%s%s%.39s%s%s%u->%u/%.4s", i ? ", " : "",
			 six ? "[" : "", port->host_ip, six ? "]" : "", *port->host_ip ? ":" : "",
			 port->port, port->pod_port, port->protocol);
		len = strlen(text);
	}
	if (pod->n_ports > SHOWN)
		snprintf(text + len, sizeof(text) - len, " and %zu more", pod->n_ports - SHOWN);
	if (pod->n_ports > 0)
		table_note(table, "hostPorts: %s", text);
}

static void print_pods(const Weft__Local__Status *status)
{
	struct table table = { 0 };
	bool ipv6 = any_has_ipv6(status);
	char age[SHOW_AGE_SIZE];

	if (status->n_pods == 0) {
		show_line("no pods on %s", status->name);
		return;
	}
	table_column(&table, "ADDRESS", 0, TABLE_LEFT);
	if (ipv6)
		table_column(&table, "IPV6", 0, TABLE_LEFT);
	table_column(&table, "INTERFACE", 0, TABLE_LEFT);
	table_column(&table, "HOST END", 0, TABLE_LEFT);
	table_column(&table, "STATE", 0, TABLE_LEFT);
	table_column(&table, "FOR", 0, TABLE_LEFT);
	table_column(&table, "POD", 40, TABLE_LEFT);
	for (size_t i = 0; i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		table_cell(&table, "%s", pod->ip);
		if (ipv6)
			table_cell(&table, "%s%s", *pod->ip6 ? pod->ip6 : "none",
				   *pod->ip6 && !pod->ip6_routed ? " (not routed)" : "");
		table_cell(&table, "%s", pod->ifname);
		table_cell(&table, "%s", pod->host_if);
		table_cell(&table, "%s", pod_status_name(pod->state));
		table_cell(&table, "%s", show_age(age, pod->since_ms));
		table_cell(&table, "%s", *pod->pod ? pod->pod : pod->container_id);
		note_ports(&table, pod);
		note_limits(&table, pod);
	}
	table_end(&table);
}

static void print_pods_json(const Weft__Local__Status *status)
{
	cJSON *json = json_with("node", status->name);

	json_field(json, &status->base, &status->pods);
	json_end(json);
}

static enum exit_status run_pods(const struct call *call)
{
	return client_show_status(call, WITH_PODS, print_pods, print_pods_json);
}

const struct verb verb_pods = {
	.name = "pods",
	.summary = "the pods of this node and their addresses",
	.help = "POD is the pod's name in Kubernetes, or else the container's id. HOST END is\n"
		"the interface on this node that leads to the pod, for tcpdump. -o json has\n"
		"the full ids, and all hostPorts.\n",
	.run = run_pods,
};

/* ---- names of namespaces */

/* Names of network namespaces as people type them: a path, or a name of `ip netns`. */

#define NETNS_DIRECTORY "/run/netns/"
#define PLAIN           "plain-"

/* The path that `word` means: /run/netns/WORD, or if it has a slash the word itself, with links
 * resolved where possible. For free(). */
static char *place_path(const char *word)
{
	char *path;

	if (!strchr(word, '/')) {
		if (asprintf(&path, NETNS_DIRECTORY "%s", word) < 0)
			abort();
		return path;
	}
	/* Fails for what is gone, and for /proc/PID/ns/net, whose text leads nowhere. */
	path = realpath(word, NULL);
	return path ? path : xstrdup(word);
}

/* The default container id of an attached namespace: "plain-" and its name, or its inode if it has
 * no name (/proc/4711/ns/net). NULL: it has neither, as it no longer exists. For free(). */
static char *place_id(const char *path)
{
	const char *name = path + strlen(NETNS_DIRECTORY);
	struct stat stat_;
	char *id = NULL;
	int len = 0;

	if (strncmp(path, NETNS_DIRECTORY, strlen(NETNS_DIRECTORY)) == 0)
		len = asprintf(&id, PLAIN "%s", name);
	if (len < 0)
		abort();
	if (id && *name && cni_is_name(id))
		return id;
	free(id);
	if (stat(path, &stat_) < 0)
		return NULL;
	if (asprintf(&id, PLAIN "%" PRIu64, (uint64_t)stat_.st_ino) < 0)
		abort();
	return id;
}

/* ---- attach */

/* Opens the namespace and a route socket inside it. From then on this process is in the namespace;
 * it still reaches the agent's socket, which is a file. Both close when the process ends. */
static bool open_place(const char *path, int *fds)
{
	char why[NETNS_WHY_SIZE];
	int error;

	if (netns_is_own(path)) {
		fprintf(stderr,
			"weftctl: '%s' is this node's own namespace, which needs no attaching\n",
			path);
		return false;
	}
	error = netns_open(path, &fds[0], why);
	if (error == 0)
		error = netns_route_socket(fds[0], &fds[1], why);
	if (error == 0)
		return true;
	fprintf(stderr, "weftctl: %s\n", why);
	if (error == -ENOENT)
		fprintf(stderr, "  next: run 'ip netns list' for a list, 'ip netns add NAME' for a "
				"new one\n");
	else if (error == -EPERM || error == -EACCES)
		fprintf(stderr, "  next: use sudo\n");
	return false;
}

/* Appends an object that has the text before '=' under `key`. NULL: there is no '='. */
static cJSON *add_pair(cJSON *list, const char *key, const char *pair, const char **ret_value)
{
	_cleanup_(freep) char *name = xstrdup(pair);
	char *equals = strchr(name, '=');
	cJSON *item;

	if (!equals)
		return NULL;
	*equals = '\0';
	*ret_value = pair + strlen(name) + 1;
	item = json_with(key, name);
	cJSON_AddItemToArray(list, item);
	return item;
}

static bool add_label(cJSON *labels, const char *pair)
{
	const char *value;
	cJSON *label = add_pair(labels, "key", pair, &value);

	if (label)
		json_text(label, "value", value);
	else
		fprintf(stderr, "weftctl: --label %s: expected KEY=VALUE, like app=web\n", pair);
	return label;
}

static bool add_port(cJSON *ports, const char *pair)
{
	const char *value;
	cJSON *item = add_pair(ports, "name", pair, &value);
	struct port port;

	if (!item || !policy_parse_port(value, &port) || !port.number) {
		fprintf(stderr, "weftctl: --port %s: expected NAME=PORT, like dns=53/udp\n", pair);
		return false;
	}
	json_u64(item, "containerPort", port.number);
	json_text(item, "protocol", port.protocol_name);
	return true;
}

/* What policies select by, as CNI's conventions pass it; the agent checks the texts. For free().
 * NULL: an option is wrong, and that has been printed. */
static char *config_with_labels(const struct call *call)
{
	cJSON *config = cJSON_CreateObject();
	cJSON *cni = cJSON_AddObjectToObject(cJSON_AddObjectToObject(config, "args"), "cni");
	cJSON *labels = cJSON_AddArrayToObject(cni, "labels");
	cJSON *ports = cJSON_AddArrayToObject(cni, "ports");
	bool good = true;
	char *text;

	if (call->ns)
		json_text(cni, "namespace", call->ns);
	for (size_t i = 0; good && i < call->labels.n; i++)
		good = add_label(labels, call->labels.items[i]);
	for (size_t i = 0; good && i < call->ports.n; i++)
		good = add_port(ports, call->ports.items[i]);
	text = good ? cJSON_PrintUnformatted(config) : NULL;
	cJSON_Delete(config);
	return text;
}

static Weft__Local__Answer *request_attach(const struct call *call, const char *path,
					   const char *id, char *config, const int *fds)
{
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;
	char args[64] = "";

	if (call->ip)
		snprintf(args, sizeof(args), "IP=%s", call->ip);
	cni.args = args;
	if (call->ns || call->labels.n > 0 || call->ports.n > 0)
		cni.config = (ProtobufCBinaryData){ strlen(config), (uint8_t *)config };
	/* protobuf-c's generated structs are not const, but packing does not write. */
	cni.container_id = (char *)(uintptr_t)id;
	cni.netns = (char *)(uintptr_t)path;
	cni.ifname = (char *)(uintptr_t)(call->ifname ? call->ifname : "eth0");
	return client_ask_cni(call, &cni, fds);
}

static enum exit_status run_attach(const struct call *call)
{
	_cleanup_(freep) char *path = place_path(call->arg);
	_cleanup_(freep) char *id = NULL, *config = config_with_labels(call);
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	int fds[TALK_FDS_MAX];

	if (!config)
		return EXIT_USAGE;
	if (!open_place(path, fds))
		return EXIT_FAILED;
	id = call->id ? xstrdup(call->id) : place_id(path);
	if (!id) {
		fprintf(stderr, "weftctl: '%s' no longer exists\n", path);
		return EXIT_FAILED;
	}
	answer = request_attach(call, path, id, config, fds);
	if (!answer)
		return EXIT_FAILED;
	if (!answer->pod) {
		fprintf(stderr,
			"weftctl: the namespace is attached, but the agent's answer lacks the "
			"address\n  next: weftctl pods\n");
		return EXIT_FAILED;
	}
	if (call->json)
		json_end(json_of(&answer->pod->base));
	else
		show_line("%s has %s%s%s on %s (host veth %s)", path, answer->pod->ip,
			  *answer->pod->ip6 ? " and " : "", answer->pod->ip6, answer->pod->ifname,
			  answer->pod->host_if);
	return EXIT_OK;
}

const struct verb verb_attach = {
	.name = "attach",
	.arg = "NETNS",
	.options = VERB_ID | VERB_IP | VERB_IFNAME | VERB_NAMESPACE | VERB_LABEL | VERB_PORT,
	.summary = "connect a network namespace to the pods' network",
	.help = "Does for any network namespace what a container runtime does for a pod. NETNS\n"
		"is a name that 'ip netns' lists, or a path (/proc/4711/ns/net). The namespace\n"
		"gets an interface with an address, and routes to all pods and to the outside.\n\n"
		"  --id ID        its id in 'weftctl pods' (\"plain-\" and its name)\n"
		"  --ip ADDR      this address; its block must be free or this node's\n"
		"  --ifname NAME  the interface inside the namespace (eth0)\n\n"
		"For network policies ('weftctl help policy load'), fixed until it is detached:\n"
		"  --namespace NS     the namespace of policies that it belongs to (default)\n"
		"  --label KEY=VALUE  a label; may be given several times\n"
		"  --port NAME=PORT   a port's name, like http=80 or dns=53/udp; the same\n"
		"A further interface without any of these gets those of the first.\n\n"
		"A namespace may have several interfaces of Weft, each with its own --ifname,\n"
		"and interfaces of other networks. An existing default route stays in use; the\n"
		"new interface then carries only what is sent from its own address.\n\n"
		"'weftctl detach NETNS' removes the interface and frees the address.\n",
	.run = run_attach,
};

/* ---- detach */

static bool is_meant(const Weft__Local__Pod *pod, const struct call *call, const char *path,
		     const char *id)
{
	if (call->ifname && strcmp(call->ifname, pod->ifname) != 0)
		return false;
	return strcmp(pod->container_id, call->arg) == 0 || strcmp(pod->netns, path) == 0 ||
	       (*pod->pod && strcmp(pod->pod, call->arg) == 0) ||
	       (id && strcmp(pod->container_id, id) == 0);
}

/* The agent answers DEL of an unknown pod with success, as CNI demands. People must learn of a
 * typo, so look for the pod in the agent's list first. */
static const Weft__Local__Pod *find_pod(const struct call *call, const Weft__Local__Status *status,
					enum exit_status *ret_status)
{
	_cleanup_(freep) char *path = place_path(call->arg);
	_cleanup_(freep) char *id = place_id(path);
	const Weft__Local__Pod *found = NULL;

	for (size_t i = 0; i < status->n_pods; i++) {
		if (!is_meant(status->pods[i], call, path, id))
			continue;
		if (found) {
			fprintf(stderr,
				"weftctl: '%s' has several interfaces: add --ifname %s or "
				"--ifname %s\n",
				call->arg, found->ifname, status->pods[i]->ifname);
			*ret_status = EXIT_USAGE;
			return NULL;
		}
		found = status->pods[i];
	}
	if (found)
		return found;
	fprintf(stderr, "weftctl: nothing is attached as '%s'%s%s on %s\n  next: weftctl pods\n",
		call->arg, call->ifname ? " with " : "", call->ifname ? call->ifname : "",
		status->name);
	*ret_status = EXIT_FAILED;
	return NULL;
}

static Weft__Local__Answer *request_detach(const struct call *call, const Weft__Local__Pod *pod)
{
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;

	cni.container_id = pod->container_id;
	cni.netns = pod->netns;
	cni.ifname = pod->ifname;
	return client_ask_cni(call, &cni, NULL);
}

static enum exit_status run_detach(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *pods = NULL;
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	enum exit_status status = EXIT_FAILED;
	const Weft__Local__Pod *pod;

	pods = client_ask_status(call, WITH_PODS);
	if (!pods)
		return EXIT_FAILED;
	pod = find_pod(call, pods->status, &status);
	if (!pod)
		return status;
	answer = request_detach(call, pod);
	if (!answer)
		return EXIT_FAILED;
	if (call->json)
		json_end(json_of(&pod->base));
	else
		show_line("%s no longer has %s on %s", *pod->netns ? pod->netns : pod->container_id,
			  pod->ip, pod->ifname);
	return EXIT_OK;
}

const struct verb verb_detach = {
	.name = "detach",
	.arg = "NETNS|ID",
	.options = VERB_IFNAME,
	.summary = "remove the interface and free the address",
	.help = "Undoes attach. Name the namespace as for attach, or the pod as 'weftctl pods'\n"
		"does; the namespace itself need not exist any more. The address rests for a\n"
		"minute before another pod can get it. Detaching any interface but the first\n"
		"leaves an unused rule in the namespace (ip rule, preference 8700). The rule\n"
		"disappears with the namespace, or when the next interface is attached there.\n\n"
		"  --ifname NAME  the interface, if the namespace has several\n",
	.run = run_detach,
};
