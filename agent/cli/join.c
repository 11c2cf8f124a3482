/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl init` and `weftctl join`, which create a cluster and add this machine to one. enrol.c
 * writes the files that the agent needs. */
#include <errno.h>
#include <poll.h>
#include <sodium.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/envfile.h"
#include "base/text.h"
#include "cli/enrol.h"
#include "cli/print.h"
#include "core/ledger/ledger.h"
#include "io/os/resolver.h"
#include "io/os/sockaddr.h"
#include "weft/paths.h"

enum { VERDICT_S = 20, MEMBER_TIMEOUT_S = 5, RETRY_MS = 1000 };

#define NEW_TOKEN "run 'weftctl token' on a manager for a new one"

/* Each message is printed after the address of the node that refused the join. */
static const char *const refusals[] = {
	[JOIN_EXPIRED] = "says that the token has expired: " NEW_TOKEN,
	[JOIN_USED_UP] = "says that the token is used up: " NEW_TOKEN,
	[JOIN_NAME_IN_USE] =
		"reports another running node with this machine's name: change the host name, or "
		"set WEFT_NAME in " OPTIONS_CONF,
	[JOIN_NODES_ONLY] =
		"lets only Kubernetes Nodes join: set WEFT_PLAIN_NODES=on in Weft's DaemonSet",
	[JOIN_NOT_READY] = "is not ready yet: see its 'weftctl status'",
	[JOIN_OTHER_TERMS] = "has another secret or other settings than the token was made "
			     "for: " NEW_TOKEN ", or join through the manager that made it",
	[JOIN_HAS_LEFT] = "says that this machine has left since the token was made: " NEW_TOKEN,
};

/* ---- starting the weftd service */

static void run_or_die(struct call *call, const char *const *argv, const char *where_to_look)
{
	int code;
	pid_t pid;

	if (posix_spawnp(&pid, argv[0], NULL, NULL, (char *const *)argv, environ) != 0 ||
	    waitpid(pid, &code, 0) < 0 || code != 0)
		die(call, EXIT_FAILED,
		    "weftd failed to start: fix what %s shows, and run this command again",
		    where_to_look);
}

/* Starts or restarts weftd if necessary. Returns false if we do not know the init system. OpenRC
 * would start an agent without a cluster again and again, so its service is enabled only now. */
static bool start_service(struct call *call, struct enrolment *e)
{
	static const char *const systemd[] = { "systemctl", "restart", "weftd", NULL };
	static const char *const enable[] = { "rc-update", "-q", "add", "weftd", "default", NULL };
	static const char *const openrc[] = { "rc-service", "-q", "weftd", "restart", NULL };
	const Weft__Local__Status *status = client_poll_status(call, 0, CLIENT_SHOW_MS).status;

	if (status && status->state != AGENT_IS_LEFT && !e->is_written)
		return true;
	if (access("/run/systemd/system", F_OK) == 0) {
		run_or_die(call, systemd, "'systemctl status weftd'");
	} else if (access("/run/openrc", F_OK) == 0 && access("/etc/init.d/weftd", F_OK) == 0) {
		run_or_die(call, enable, "the line above");
		run_or_die(call, openrc, "syslog");
	} else {
		return false;
	}
	doctor_create_networks();
	return true;
}

static void find_socket(struct call *call, const struct enrolment *e)
{
	if (strcmp(call->socket, WEFT_SOCKET_PATH) == 0)
		call->socket = arena_printf(call->arena, "%s/weft.sock", e->options.run);
}

enum exit_status join_start_node(struct call *call, struct enrolment *e, cJSON *json)
{
	find_socket(call, e);
	options_done(&e->options);
	call->wait_s = call->wait_s ?: VERDICT_S;
	if (json)
		cJSON_AddBoolToObject(json, "changed", e->is_written || e->has_new_peer);
	else if (e->has_new_peer)
		show_line("this machine now looks for its cluster at %s", call->arg);
	else if (!e->is_written)
		show_line("this machine is a node already");
	if (start_service(call, e))
		return status_print_verdict(call, json);
	if (!json)
		show_line("there is no systemd here: let your init system %s 'weftd --conf %s'%s",
			  e->had_key ? "restart" : "run", e->conf_path,
			  call->verb == &verb_init ? ", then run this command again" : "");
	return EXIT_OK;
}

/* ---- `weftctl init`: creating a cluster */

static void invite(const struct call *call, cJSON *json)
{
	const Weft__Local__Status *status;
	struct join_token token;

	if (!client_poll_status(call, 0, CLIENT_SHOW_MS).status)
		return;
	status = client_ask_status(call, WITH_PEERS);
	if (!status->is_leader && !(status->n_peers && status->peers[0]->manager))
		return;
	token = token_make(call);
	if (!json)
		show_line("To add a machine, run this on it%s:",
			  call->ttl_s == TTL_USUAL_S ? " within an hour" : "");
	token_print("join", token_address(status), &token, json);
}

static enum exit_status run_init(const struct call *call)
{
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;
	struct call started = *call;
	enum exit_status status;
	struct enrolment e;

	if (!enrol_begin(call, &e, call->arena)) {
		if (call->arg)
			enrol_set_address(&e, call->arg);
		enrol_create(&e);
	}
	status = join_start_node(&started, &e, json);
	invite(&started, json);
	if (json)
		json_end(call, json);
	return status;
}

const struct verb verb_init = {
	.name = "init",
	.arg = "[ADDRESS]",
	.options = { "ttl" },
	.summary = "create a new cluster on this machine",
	.help = "Creates a cluster with this machine as its first manager, starts weftd, and\n"
		"prints the command that joins other machines to it. Settings are read from\n"
		"/etc/weft/weftd.conf, or from the file given in $WEFT_CONF. If the machine\n"
		"already belongs to a cluster, no new one is created.\n\n"
		"ADDRESS is the local address at which other nodes will reach this machine. By\n"
		"default, Weft uses the address of the interface that has the default route.\n\n"
		"Options:\n"
		"  --ttl TIME  How long the join token is valid, such as 30m, 2d or forever. The\n"
		"              default is 1h.\n",
	.run = run_init,
};

/* ---- `weftctl join`: fetching the cluster's settings and secret from an existing node */

/* Sends the join request and reads the reply into *ret. Returns NULL, or an error message. */
static const char *exchange_messages(int fd, const struct enrolment *e,
				     const struct join_token *token, struct join_offer *ret)
{
	uint8_t buf[JOIN_ANSWER_LEN];
	struct writer request = writer_to(buf, sizeof(buf));
	struct join_request asked = { .uid = identity_uid(e->identity.public_key),
				      .ticket = e->admission.ticket };
	struct join join;
	ssize_t len;

	if (recv(fd, join.preamble, WIRE_PREAMBLE_LEN, MSG_WAITALL) != WIRE_PREAMBLE_LEN)
		return "does not answer as weftd does: check the address and the port";
	randombytes_buf(join.random, sizeof(join.random));
	snprintf(asked.name, sizeof(asked.name), "%s", e->options.config.name);
	join_write_request(&join, &asked, &request);
	(void)send(fd, buf, request.len, MSG_NOSIGNAL);
	len = recv(fd, buf, sizeof(buf), MSG_WAITALL);
	if (len != 0 && len != JOIN_ANSWER_LEN)
		return "answers, but its large packets do not arrive: check the network's MTU";
	if (!join_read_offer(&join, (struct bytes){ buf, (size_t)len }, ret))
		return "does not know the token, which is mistyped, expired, revoked or for "
		       "another cluster: " NEW_TOKEN;
	if (ret->code == JOIN_WELCOME && !join_token_trusts(token, ret))
		return "gives an answer that the token does not vouch for: check the token, or "
		       "join through a manager";
	return refusals[ret->code];
}

static const char *fetch_offer(const struct enrolment *e, const struct peer_name *member,
			       const struct join_token *token, struct endpoint *ret_at,
			       struct join_offer *ret)
{
	struct timeval timeout = { .tv_sec = MEMBER_TIMEOUT_S };
	struct resolver_query dns = { .host = member->host };
	const char *why = "cannot be resolved: check the name";

	resolver_lookup(&dns);
	for (size_t i = 0; why && i < dns.n; i++) {
		int fd = socket(dns.ip[i].len == 4 ? AF_INET : AF_INET6, SOCK_STREAM, 0);
		struct sockaddr_storage to;

		*ret_at = endpoint_at(dns.ip[i],
				      member->port ? member->port : e->options.config.port);
		(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
		(void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
		if (connect(fd, (struct sockaddr *)&to, sockaddr_of_endpoint(ret_at, &to)) == 0)
			why = exchange_messages(fd, e, token, ret);
		else if (errno == ECONNREFUSED)
			why = "refuses the connection: is weftd running there, on that port?";
		else
			why = arena_printf(e->arena,
					   "cannot be reached (%s): is weftd running there, and "
					   "is TCP %u open? From another network, use its public "
					   "address",
					   strerror(errno == EINPROGRESS ? ETIMEDOUT : errno),
					   ret_at->port);
		close(fd);
	}
	return why;
}

/* Adds the node that we join through to WEFT_PEER, the list of nodes that the agent contacts at
 * startup, unless it is already listed. Returns the parsed host and port. */
static struct peer_name add_member(struct enrolment *e, const char *address)
{
	const char *peers = options_value(&e->options, "WEFT_PEER");
	struct options parsed = { 0 };
	struct peer_name member;

	if (flags_set(flags_find(&options_flags, "peer"), &parsed, address, NULL) < 0 ||
	    parsed.n_peers != 1)
		die(e->call, EXIT_USAGE,
		    "expected a node's address or name, like 192.0.2.7 or node1:6785");
	member = parsed.peers[0];
	options_done(&parsed);
	for (size_t i = 0; i < e->options.n_peers; i++)
		if (strcmp(e->options.peers[i].host, member.host) == 0)
			return member;
	enrol_set(e, "WEFT_PEER",
		  *peers ? arena_printf(e->arena, "%s,%s", peers, address) : address);
	return member;
}

static void accept_offer(struct enrolment *e, const struct join_offer *offer)
{
	struct keyring ours, theirs;
	struct err err = { 0 };
	struct envfile file;

	if (envfile_decode(bytes_of(offer->settings), e->arena, &file, NULL) < 0)
		die(e->call, EXIT_FAILED,
		    "the cluster's settings cannot be read: install the same version");
	for (const char *const *name = options_agreed; *name; name++)
		enrol_set(e, *name, flags_look_up(file.variables, *name));
	if (keyring_decode(bytes_of(offer->secret), e->options.config.cluster_name, &theirs, &err) <
	    0)
		die(e->call, EXIT_FAILED, "the other node offers an invalid secret: %s",
		    ERR_TEXT(&err));
	if (!enrol_keyring(e, &ours) || !key_ids_have(&ours.ids, theirs.ids.id[0]))
		e->new_secret = arena_printf(e->arena, "%s\n", offer->secret);
	e->identity.cluster = e->admission.cluster = offer->cluster;
	e->admission.managers = join_managers_decode(&offer->managers);
}

/* Suggests promoting a second manager. If a cluster loses its only manager and has no backup of it,
 * `weftctl recover` has to be run on every node. */
static void advise_second_manager(const struct call *call)
{
	const Weft__Local__Status *status =
		client_poll_status(call, WITH_PEERS, CLIENT_SHOW_MS).status;
	size_t n_nodes = 0, n_managers = 0;

	for (size_t i = 0; status && i < status->n_peers; i++) {
		n_nodes += status->peers[i]->state != LIVENESS_LEFT;
		n_managers += status->peers[i]->manager != 0;
	}
	if (n_nodes >= 3 && n_managers == 1)
		show_sentence("%s is the only manager. To add a second, run 'weftctl promote "
			      "NODE' there.",
			      status->leader);
}

static enum exit_status finish_join(struct call call, struct enrolment *e)
{
	cJSON *json = call.json ? cJSON_CreateObject() : NULL;
	enum exit_status status = join_start_node(&call, e, json);

	if (json)
		json_end(&call, json);
	else
		advise_second_manager(&call);
	return status;
}

static enum exit_status repeat_join(struct call call, struct enrolment *e,
				    const struct peer_name *member, bool is_vouched_for)
{
	find_socket(&call, e);
	if (strcmp(e->conf, e->old_conf ?: "") != 0)
		join_again_at(&call, e, member, is_vouched_for);
	return finish_join(call, e);
}

/* On a leader, a plain 'weftd --reset' would be refused, so we advise the forced one. */
static _Noreturn void refuse_second_cluster(struct call call, const struct enrolment *e)
{
	const Weft__Local__Status *status;

	find_socket(&call, e);
	status = client_poll_status(&call, 0, CLIENT_SHOW_MS).status;
	if (status && status->is_leader)
		die(&call, EXIT_FAILED,
		    "this machine leads another cluster: to abandon that, stop weftd and run "
		    "'weftd --reset=force' first");
	die(&call, EXIT_FAILED,
	    "this machine is a node of another cluster: stop weftd and run 'weftd --reset' first");
}

/* Returns true if this machine is already a member, so that repeating `weftctl join` changes at
 * most WEFT_PEER. `offer` is the other node's reply, or NULL if the request failed, for example
 * because the token has since expired. In that case we assume that we are still a member, unless
 * our agent says that it has left or that the cluster refuses it. */
static bool is_repeated(struct call call, const struct enrolment *e, const struct join_offer *offer)
{
	const Weft__Local__Status *status;

	if (!e->had_key || e->changes_cluster)
		return false;
	if (offer && !uuid_eq(&offer->cluster, &e->identity.cluster))
		refuse_second_cluster(call, e);
	if (offer)
		return offer->is_member;
	find_socket(&call, e);
	status = client_poll_status(&call, 0, CLIENT_SHOW_MS).status;
	return !status || (status->state != AGENT_IS_REFUSED && status->state != AGENT_IS_LEFT);
}

enum exit_status join_cluster(const struct call *call, struct enrolment *e, struct join_token token)
{
	int64_t end_ms = talk_now_ms() + (int64_t)call->wait_s * 1000;
	struct uid uid = identity_uid(e->identity.public_key);
	struct peer_name member = add_member(e, call->arg);
	struct sign_key key = join_token_key(&token);
	struct join_offer offer;
	struct endpoint at;
	const char *why;

	e->admission.ticket = tokens_sign_ticket(&key, &uid);
	why = fetch_offer(e, &member, &token, &at, &offer);
	if (is_repeated(*call, e, why ? NULL : &offer))
		return repeat_join(*call, e, &member, !why);
	while (why && talk_now_ms() < end_ms) {
		poll(NULL, 0, RETRY_MS);
		why = fetch_offer(e, &member, &token, &at, &offer);
	}
	if (why)
		die(call, EXIT_FAILED, "%s %s", call->arg, why);
	accept_offer(e, &offer);
	enrol_check_host(e, &at);
	enrol_commit(e);
	return finish_join(*call, e);
}

/* Returns true if this node is alone in a cluster without pods or policies. People who are used to
 * Weave Net's `weave launch` tend to run `weftctl init` on every machine, which creates such
 * clusters by mistake. `join` replaces them without requiring a reset. */
static bool has_nothing_to_lose(struct call call, const struct enrolment *e)
{
	const Weft__Local__Status *status;

	find_socket(&call, e);
	status = client_poll_status(&call, WITH_PEERS | WITH_PODS, CLIENT_SHOW_MS).status;
	return status && status->is_leader && status->n_peers == 1 && status->n_pods == 0 &&
	       !e->identity.node && !e->options.config.etcd &&
	       ledger_fetch(&call).config->policies_in == 0;
}

static enum exit_status join_without_token(const struct call *call)
{
	struct peer_name member;
	struct enrolment e;

	enrol_begin(call, &e, call->arena);
	if (!is_repeated(*call, &e, NULL))
		die(call, EXIT_USAGE,
		    "this machine is not a member, so it needs a token: run 'weftctl token' on a "
		    "manager");
	member = add_member(&e, call->arg);
	return repeat_join(*call, &e, &member, false);
}

static enum exit_status run_join(const struct call *call)
{
	struct join_token token;
	struct enrolment e;

	if (!call->args[1])
		return join_without_token(call);
	token = token_read(call, call->args[1]);
	if (enrol_begin(call, &e, call->arena))
		e.changes_cluster = e.identity.creates ||
				    !join_token_fits(&token, &e.identity.cluster);
	if (e.changes_cluster && !has_nothing_to_lose(*call, &e))
		refuse_second_cluster(*call, &e);
	return join_cluster(call, &e, token);
}

const struct verb verb_join = {
	.name = "join",
	.arg = "ADDRESS [TOKEN]",
	.options = { "wait" },
	.summary = "join this machine to an existing cluster",
	.help = "Fetches the cluster's settings from the node at ADDRESS, checks that this\n"
		"machine can run Weft, starts weftd and reports its status. It is safe to run the\n"
		"command again. With a new token, it also brings back a node that was removed\n"
		"with 'weftctl forget'.\n\n"
		"If ADDRESS is a DNS name, this machine follows it when its address changes.\n"
		"Otherwise, run the command again with the new address. A machine that is already\n"
		"a member needs no TOKEN, and stores ADDRESS only if its cluster is there.\n\n"
		"To get a TOKEN, run 'weftctl token' on a manager. To hide the token from other\n"
		"users of this machine, give the name of a file that contains it, or \"-\" to\n"
		"read it from standard input.\n\n"
		"The exit status is 3 if this node is not ready for pods yet, in which case\n"
		"weftd keeps trying.\n\n"
		"Options:\n"
		"  --wait SECONDS  Keep retrying for this long, for example while the node at\n"
		"                  ADDRESS is still booting.\n",
	.run = run_join,
};
