/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs that make a cluster: init, token and join. enrol.c writes their files. */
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
#include "io/os/resolver.h"
#include "io/os/sockaddr.h"
#include "weft/paths.h"

enum { TOKEN_TTL_S = 86400, VERDICT_S = 20, MEMBER_TIMEOUT_S = 5, RETRY_MS = 1000 };

/* Each follows the member's address. */
static const char *const refusals[] = {
	[JOIN_EXPIRED] = "says that the token has expired: run 'weftctl token' there for a new one",
	[JOIN_NAME_IN_USE] = "hears another node with this machine's name: change the host name, "
			     "or set WEFT_NAME in " OPTIONS_CONF,
	[JOIN_NODES_ONLY] = "lets only Kubernetes' Nodes join: set WEFT_PLAIN_NODES=on in Weft's "
			    "DaemonSet",
	[JOIN_NOT_READY] = "has no cluster or no address yet: see its 'weftctl status'",
};

static const char port_closed[] = "refuses the connection: does weftd run there, on that port?";

/* ---- token */

static void print_join_command(const struct call *call, cJSON *json)
{
	unsigned ttl_s = call->ttl_s ? call->ttl_s : TOKEN_TTL_S;
	const Weft__Local__Token *token =
		client_ask(call, REQUEST(TOKEN_TTL_S, .token_ttl_s = ttl_s), CLIENT_SHOW_MS)->token;

	if (token->code != JOIN_WELCOME)
		die(call, EXIT_FAILED, "this node %s",
		    refusals[token->code == JOIN_NODES_ONLY ? JOIN_NODES_ONLY : JOIN_NOT_READY]);
	if (!json) {
		show_line("weftctl join %s %s", token->address, token->token);
		return;
	}
	json_text(json, "address", token->address);
	json_text(json, "token", token->token);
}

static enum exit_status run_token(const struct call *call)
{
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;

	print_join_command(call, json);
	if (json)
		json_end(call, json);
	return EXIT_OK;
}

const struct verb verb_token = {
	.name = "token",
	.options = { "ttl" },
	.summary = "print a command that joins a machine to this cluster",
	.help = "Works on any node, and any node accepts the token. Until it expires, its holder\n"
		"can fetch the cluster's secret. Replacing the secret revokes all tokens.\n",
	.run = run_token,
};

/* ---- the service */

#define NO_SYSTEMD                                                                             \
	"there is no systemd here: let your init system run 'weftd --conf %s', then run this " \
	"command again"

/* Returns false if no agent runs, and there is no systemd to start one. */
static bool start_service(struct call *call, struct enrolment *e)
{
	static const char *const argv[] = { "systemctl", "restart", "weftd", NULL };
	const Weft__Local__Status *status;
	int code;
	pid_t pid;

	options_done(&e->options);
	if (strcmp(call->socket, WEFT_SOCKET_PATH) == 0)
		call->socket = arena_printf(call->arena, "%s/weft.sock", e->options.run);
	status = client_poll_status(call, 0, CLIENT_SHOW_MS).status;
	if ((status && status->state != AGENT_IS_LEFT) || access("/run/systemd/system", F_OK) < 0)
		return status;
	if (posix_spawnp(&pid, argv[0], NULL, NULL, (char *const *)argv, environ) != 0 ||
	    waitpid(pid, &code, 0) < 0 || code != 0)
		die(call, EXIT_FAILED,
		    "weftd does not start: fix what 'systemctl status weftd' shows, "
		    "and run this command again");
	return true;
}

static enum exit_status start_node(struct call call, struct enrolment *e, bool was_member,
				   bool invites)
{
	cJSON *json = call.json ? cJSON_CreateObject() : NULL;
	enum exit_status status = EXIT_OK;

	call.wait_s = call.wait_s ? call.wait_s : VERDICT_S;
	if (json)
		cJSON_AddBoolToObject(json, "changed", !was_member);
	else if (was_member)
		show_line("this machine is a node already");
	if (start_service(&call, e)) {
		status = status_print_verdict(&call, json);
		if (invites && !json)
			show_line("To add a machine, run this on it within 24 hours:");
		if (invites)
			print_join_command(&call, json);
	} else if (!json) {
		show_line(NO_SYSTEMD, e->conf_path);
	}
	if (json)
		json_end(&call, json);
	return status;
}

/* ---- init */

static void enrol_first(struct enrolment *e, const struct uuid *cluster)
{
	uint8_t random[32];
	char key[2 * sizeof(random) + 1];

	randombytes_buf(random, sizeof(random));
	if (!enrol_keyring(e, &(struct keyring){ 0 }))
		e->new_secret =
			arena_printf(e->arena, "%s\n", text_hex(key, random, sizeof(random)));
	enrol_check_host(e, NULL);
	enrol_commit(e, cluster);
}

void join_saved_cluster(struct call *call, const struct ledger_config *config)
{
	struct enrolment e;

	if (!enrol_begin(call, &e, call->arena)) {
		if (config->shared && !e.options.config.etcd)
			die(call, EXIT_FAILED,
			    "the file is from a shared store: set WEFT_STORE first");
		if (!enrol_keyring(&e, &(struct keyring){ 0 }))
			die(call, EXIT_FAILED,
			    "without the cluster's secret no other node would answer: put %s "
			    "back, or if all nodes are lost, see 'weftctl help secret'",
			    e.options.secret_file);
		enrol_set(&e, "WEFT_RANGE",
			  text_prefix(TEXT_BUF(PREFIX), config->range.ip, config->range.len));
		enrol_first(&e, &config->cluster);
	}
	if (!start_service(call, &e))
		die(call, EXIT_FAILED, NO_SYSTEMD, e.conf_path);
}

static enum exit_status run_init(const struct call *call)
{
	struct enrolment e;

	if (enrol_begin(call, &e, call->arena))
		return start_node(*call, &e, true, true);
	if (call->arg)
		enrol_set_address(&e, call->arg);
	enrol_first(&e, NULL);
	if (!e.new_secret && !e.options.auth_none)
		fprintf(stderr, "note: the new cluster uses the secret that this machine had\n");
	return start_node(*call, &e, false, true);
}

const struct verb verb_init = {
	.name = "init",
	.arg = "[ADDRESS]",
	.summary = "create a new cluster on this machine",
	.help = "Makes the cluster's secret unless it exists, starts weftd with the settings of\n"
		"/etc/weft/weftd.conf (or $WEFT_CONF), and prints the command for the other\n"
		"machines. ADDRESS is where they reach this one, if not at the address of its\n"
		"default route. On a node of a cluster, this creates nothing.\n",
	.run = run_init,
};

/* ---- join */

/* Returns NULL, or why there is no offer. */
static const char *exchange_messages(int fd, const struct enrolment *e,
				     const struct join_token *token, struct join_offer *ret)
{
	uint8_t buf[JOIN_ANSWER_LEN];
	struct writer request = writer_to(buf, sizeof(buf));
	struct join join;
	ssize_t len;

	if (recv(fd, join.preamble, WIRE_PREAMBLE_LEN, MSG_WAITALL) != WIRE_PREAMBLE_LEN)
		return "does not answer as weftd does: check the address and the port";
	randombytes_buf(join.random, sizeof(join.random));
	join_write_request(&join, token, e->options.config.name, &request);
	(void)send(fd, buf, request.len, MSG_NOSIGNAL);
	len = recv(fd, buf, sizeof(buf), MSG_WAITALL);
	if (len != 0 && len != JOIN_ANSWER_LEN)
		return "answers, but its large packets do not arrive: check the network's MTU";
	if (join_read_offer(&join, (struct bytes){ buf, (size_t)len }, ret) &&
	    (ret->code != JOIN_WELCOME || join_token_fits(token, &ret->cluster)))
		return refusals[ret->code];
	return token->expires_s ? "does not accept the token, which is mistyped, revoked or of "
				  "another cluster: run 'weftctl token' there"
				: "has another secret than this machine: join with a token";
}

static const char *fetch_offer(const struct enrolment *e, const struct peer_name *member,
			       const struct join_token *token, struct endpoint *ret_at,
			       struct join_offer *ret)
{
	struct timeval timeout = { .tv_sec = MEMBER_TIMEOUT_S };
	struct resolver_query dns = { .host = member->host };
	const char *why = "has no address: check the name";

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
			why = port_closed;
		else
			why = arena_printf(e->arena,
					   "cannot be reached (%s): does weftd run there, and is "
					   "TCP %u open? From another network, use its public "
					   "address",
					   strerror(errno == EINPROGRESS ? ETIMEDOUT : errno),
					   ret_at->port);
		close(fd);
	}
	return why;
}

/* Adds the address to WEFT_PEER unless it is there, and returns it parsed. */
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
	struct envfile file;

	if (envfile_decode(bytes_of(offer->settings), e->arena, &file, NULL) < 0)
		die(e->call, EXIT_FAILED,
		    "the cluster's settings cannot be read: install the same version");
	for (const char *const *name = options_agreed; *name; name++)
		enrol_set(e, *name, flags_look_up(file.variables, *name));
	if (!enrol_keyring(e, &ours))
		e->new_secret = arena_printf(e->arena, "%s\n", offer->secret);
	else if (keyring_decode(bytes_of(offer->secret), e->options.config.cluster_name, &theirs,
				NULL) < 0 ||
		 !key_ids_have(&ours.ids, theirs.ids.id[0]))
		die(e->call, EXIT_FAILED,
		    "this machine has another secret than the cluster: remove %s",
		    access(e->options.secret_file, F_OK) == 0 ? e->options.secret_file
							      : "WEFT_SECRET_FILE=none");
}

static struct join_token token_of_secret(const struct enrolment *e)
{
	struct keyring ring;

	if (!enrol_keyring(e, &ring))
		die(e->call, EXIT_USAGE,
		    "'join' needs a token: 'weftctl token' on a node prints one");
	return join_token_make(&ring, &(struct uuid){ 0 }, 0);
}

static enum exit_status run_join(const struct call *call)
{
	int64_t end_ms = talk_now_ms() + (int64_t)call->wait_s * 1000;
	struct join_token token = { 0 };
	struct peer_name member;
	struct join_offer offer;
	struct enrolment e;
	struct endpoint at;
	const char *why;

	if (call->args[1] && !join_token_parse(call->args[1], &token))
		die(call, EXIT_USAGE,
		    "this is not a whole token: 'weftctl token' on a node prints one");
	if (enrol_begin(call, &e, call->arena)) {
		if (e.identity.creates || !join_token_fits(&token, &e.identity.cluster))
			die(call, EXIT_FAILED,
			    "this machine is a node of another cluster: stop weftd "
			    "and run 'weftd --reset' first");
		return start_node(*call, &e, true, false);
	}
	member = add_member(&e, call->arg);
	if (!call->args[1])
		token = token_of_secret(&e);
	while ((why = fetch_offer(&e, &member, &token, &at, &offer))) {
		if (talk_now_ms() >= end_ms)
			die(call, why == port_closed ? EXIT_NO_AGENT_THERE : EXIT_FAILED, "%s %s",
			    call->arg, why);
		poll(NULL, 0, RETRY_MS);
	}
	accept_offer(&e, &offer);
	enrol_check_host(&e, &at);
	enrol_commit(&e, &offer.cluster);
	return start_node(*call, &e, false, false);
}

const struct verb verb_join = {
	.name = "join",
	.arg = "ADDRESS [TOKEN]",
	.options = { "wait" },
	.summary = "make this machine a node of the cluster at ADDRESS",
	.help = "Fetches the secret and the cluster's settings from the node at ADDRESS, checks\n"
		"this machine, starts weftd, and says whether all is well. A machine that has\n"
		"the secret needs no token. The command may be repeated.\n\n"
		"The exit status is 3 if this node cannot serve pods yet; weftd keeps trying.\n"
		"It is 4 if the machine at ADDRESS is up, but runs no agent.\n\n"
		"  --wait SECONDS  retry for so long, as for a node that is still booting\n",
	.run = run_join,
};
