/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, checks and writes the files that an agent needs for its first start (enrol.h). */
#include "cli/enrol.h"

#include <errno.h>
#include <libgen.h>
#include <netinet/in.h>
#include <sodium.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/envfile.h"
#include "base/text.h"
#include "core/node/node.h"
#include "io/netlink/netlink.h"
#include "io/os/files.h"

enum { IP4_MTU_MIN = 576 }; /* RFC 791: every host must accept a packet of this size */

static _Noreturn void fail_enrolment(const struct call *call, const struct err *err)
{
	die(call, EXIT_FAILED, "%s -> nothing was changed", ERR_TEXT(err));
}

/* ---- reading the existing files */

/* Returns the file's content in the arena, NUL-terminated. `data` is NULL if the file does not
 * exist. */
static struct bytes read_if_present(const struct enrolment *e, const char *path, bool secret)
{
	struct bytes file;
	struct err err = { 0 };
	int result = secret ? file_read_private(path, WEFT_SECRET_FILE_MAX, &file, &err)
			    : file_read_public(path, ENVFILE_MAX, &file, &err);
	uint8_t *copy;

	if (result == -ENOENT)
		return (struct bytes){ 0 };
	if (result < 0)
		fail_enrolment(e->call, &err);
	copy = memcpy(arena_alloc(e->arena, file.len + 1), file.data, file.len);
	bytes_free(file);
	return (struct bytes){ copy, file.len };
}

/* Parses e->conf into e->options, to find the settings that weftd will run with. We ignore
 * weftctl's own environment variables, because the weftd service will not inherit them. */
static void parse_settings(struct enrolment *e)
{
	char hostname[NAME_LEN_MAX + 1] = "";
	char **argv = arena_array(e->arena, 3, sizeof(*argv));
	struct options_sources sources = { .argv = argv,
					   .environment = (char *[]){ NULL },
					   .hostname = hostname };
	struct err err = { 0 };

	argv[0] = arena_printf(e->arena, "weftd");
	argv[1] = arena_printf(e->arena, "--conf=%s", e->conf_path);
	(void)gethostname(hostname, sizeof(hostname) - 1);
	options_done(&e->options);
	if (options_gather(&e->options, &sources, bytes_of(e->conf), e->arena, &err) < 0)
		fail_enrolment(e->call, &err);
}

static bool find_key(struct enrolment *e, const char *directory)
{
	const char *path = arena_printf(e->arena, "%s/" IDENTITY_FILE, directory);
	struct bytes file = read_if_present(e, path, false);

	if (file.data && identity_decode(file, &e->identity, NULL) < 0)
		die(e->call, EXIT_FAILED, "%s is damaged: restore it, or run 'weftd --reset'",
		    path);
	return file.data;
}

bool enrol_begin(const struct call *call, struct enrolment *ret, struct arena *arena)
{
	const char *path = flags_look_up(environ, "WEFT_CONF");
	uint8_t random[32];

	if (geteuid() != 0)
		die(call, EXIT_FAILED, "only root can make this machine a node: use sudo");
	if (sodium_init() < 0)
		abort();
	*ret = (struct enrolment){ .call = call,
				   .arena = arena,
				   .conf_path = *path ? path : OPTIONS_CONF };
	ret->old_conf = (const char *)read_if_present(ret, ret->conf_path, false).data;
	enrol_revert(ret);
	randombytes_buf(random, sizeof(random));
	identity_make(&ret->identity, random);
	randombytes_buf(&ret->admission.id, sizeof(ret->admission.id));
	ret->had_key = find_key(ret, ret->options.state) || find_key(ret, ret->options.run);
	return ret->had_key;
}

void enrol_set(struct enrolment *e, const char *variable, const char *value)
{
	bool open_line = *e->conf && e->conf[strlen(e->conf) - 1] != '\n';

	if (strcmp(options_value(&e->options, variable), value) == 0)
		return;
	/* During a join, the value comes from another node. Restrict its characters, or that node
	 * could use a newline to add arbitrary settings to our file. */
	if (value[strspn(value, TEXT_ALNUM "-_.,:/[]")])
		die(e->call, EXIT_FAILED, "the value for %s has a character that is not allowed",
		    variable);
	e->conf = arena_printf(e->arena, "%s%s%s=%s\n", e->conf, open_line ? "\n" : "", variable,
			       value);
	parse_settings(e);
}

void enrol_revert(struct enrolment *e)
{
	e->conf = e->old_conf ? e->old_conf : "";
	parse_settings(e);
}

/* A fixed WEFT_NODE_IP would become wrong if DHCP assigned the host a new address. We therefore
 * store the interface's name in WEFT_IFACE instead, provided that the agent would pick the
 * requested address from that interface. */
void enrol_set_address(struct enrolment *e, const char *address)
{
	bool was_pinned = e->options.node_ip.len > 0;
	struct netlink nl = NETLINK_CLOSED;
	struct underlay given, first;
	const char *conf = e->conf;
	struct err err = { 0 };

	enrol_set(e, "WEFT_NODE_IP", address);
	if (netlink_open(&nl, NETLINK_ROUTE, &err) < 0)
		fail_enrolment(e->call, &err);
	host_underlay(&nl, &(struct underlay_config){ .node_ip = e->options.node_ip }, &given);
	host_underlay(&nl, &(struct underlay_config){ .iface = given.dev }, &first);
	netlink_close(&nl);
	if (was_pinned || !given.have || given.ip.len != 4 || !ip_eq(&given.ip, &first.ip))
		return;
	e->conf = conf;
	parse_settings(e);
	enrol_set(e, "WEFT_IFACE", given.dev);
}

bool enrol_keyring(const struct enrolment *e, struct keyring *ret)
{
	const struct options *o = &e->options;
	struct bytes file = read_if_present(e, o->secret_file, true);
	struct err err = { 0 };

	if (file.data && keyring_decode(file, o->config.cluster_name, ret, &err) < 0)
		die(e->call, EXIT_FAILED, "this machine's secret: %s", ERR_TEXT(&err));
	return file.data;
}

/* ---- checking the host's ports, routes and MTU before anything is written */

static void check_port(const struct call *call, int type, uint16_t port)
{
	struct sockaddr_in any = { .sin_family = AF_INET, .sin_port = htons(port) };
	int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0), tcp = type == SOCK_STREAM;

	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &tcp, sizeof(tcp));
	if (bind(fd, (struct sockaddr *)&any, sizeof(any)) < 0 && errno == EADDRINUSE)
		die(call, EXIT_FAILED,
		    "%s port %u is in use here: stop the program that 'ss -tulp' shows, or "
		    "remove an earlier Weft with 'weftd --reset'",
		    tcp ? "TCP" : "UDP", port);
	close(fd);
}

/* Only a new cluster can choose its range. */
static void check_range(const struct enrolment *e, struct netlink *nl, bool joins)
{
	const struct call *call = e->call;
	struct err err = { 0 };
	struct prefix unused;
	const char *command;

	if (host_range_check(nl, e->options.config.range, &err) == 0)
		return;
	unused = host_range_find_free(nl, e->options.config.range);
	if (joins || call->verb != &verb_init || unused.len == 0)
		die(call, EXIT_FAILED, "%s: %s in %s", ERR_TEXT(&err),
		    joins ? "move that out of the range, or set WEFT_ALLOW_OVERLAP=on"
			  : "set another WEFT_RANGE",
		    e->conf_path);
	/* The file's last line may lack its newline. */
	command = arena_printf(e->arena, "(echo; echo WEFT_RANGE=%s) >>%s && weftctl init%s%s",
			       text_prefix(TEXT_BUF(PREFIX), unused.ip, unused.len), e->conf_path,
			       call->arg ? " " : "", call->arg ?: "");
	die(call, EXIT_FAILED, "%s\n  next: %s", ERR_TEXT(&err),
	    getenv("SUDO_USER") ? arena_printf(e->arena, "sudo sh -c '%s'", command) : command);
}

void enrol_check_host(struct enrolment *e, const struct endpoint *member)
{
	const struct options *o = &e->options;
	struct underlay_config wish = { .node_ip = o->node_ip,
					.advertise = o->advertise,
					.iface = o->iface,
					.n_peers = member != NULL,
					.peers = member };
	struct netlink nl = NETLINK_CLOSED;
	struct underlay underlay;
	struct err err = { 0 };

	if (e->had_key)
		/* This machine is already a node, so the checks below would report its own agent's
		 * ports and routes as conflicts. */
		return;
	check_port(e->call, SOCK_STREAM, o->config.port);
	check_port(e->call, SOCK_DGRAM, o->config.vxlan_port);
	if (netlink_open(&nl, NETLINK_ROUTE, &err) < 0)
		fail_enrolment(e->call, &err);
	if (!o->config.allow_overlap)
		check_range(e, &nl, member);
	host_underlay(&nl, &wish, &underlay);
	netlink_close(&nl);
	if (!underlay.have)
		die(e->call, EXIT_FAILED, "%s%s", underlay.text,
		    member ? "" : "; 'weftctl init ADDRESS' sets the address");
	if (node_pod_mtu(&underlay) < (o->config.ipv6 ? IP6_MTU_MIN : IP4_MTU_MIN))
		die(e->call, EXIT_FAILED,
		    "the MTU of %s is %u, which is too small for a tunnel: raise it", underlay.dev,
		    underlay.mtu);
	e->address = arena_strdup(e->arena, text_endpoint(TEXT_BUF(ENDPOINT), underlay.ip.b,
							  underlay.ip.len, o->config.port));
}

/* ---- writing the agent's files, and rolling back on failure */

int enrol_write_file(struct arena *arena, const char *path, struct bytes content, unsigned mode,
		     struct err *err)
{
	_cleanup_(freep) char *target = realpath(path, NULL);
	char *copy = arena_printf(arena, "%s", target ? target : path);
	const char *name = arena_printf(arena, "%s", basename(copy));
	struct directory dir;
	struct stat old;
	int result = directory_share(&dir, dirname(copy), err);

	if (stat(path, &old) == 0)
		mode = old.st_mode & 0777;
	if (result == 0)
		result = file_publish(&dir, name, content, mode, err);
	directory_close(&dir);
	return result;
}

static void undo_files(const struct enrolment *e, const struct directory *state)
{
	if (!e->had_key) {
		unlinkat(state->fd, IDENTITY_FILE, 0);
		unlinkat(state->fd, ADMISSION_FILE, 0);
	}
	if (e->new_secret && !e->had_key)
		unlink(e->options.secret_file);
	if (e->old_conf)
		(void)enrol_write_file(e->arena, e->conf_path, bytes_of(e->old_conf), 0644, NULL);
	else
		unlink(e->conf_path);
}

/* Writes the agent's files, ending with the identity key, whose presence marks this machine as a
 * node. If we are interrupted before that, no agent can start with the incomplete files, and the
 * user can simply repeat the command. */
static int write_files(const struct enrolment *e, const struct directory *state, struct err *err)
{
	struct bytes admission = join_admission_encode(&e->admission, e->arena);
	uint8_t key[IDENTITY_FILE_MAX];
	int result = 0;

	if (e->new_secret)
		result = enrol_write_file(e->arena, e->options.secret_file, bytes_of(e->new_secret),
					  0600, err);
	if (result >= 0)
		result = enrol_write_file(e->arena, e->conf_path, bytes_of(e->conf), 0644, err);
	if (result >= 0)
		result = file_replace(state, e->had_key ? ADMISSION_NEXT_FILE : ADMISSION_FILE,
				      admission, err);
	if (result < 0 || e->had_key)
		return result;
	return file_replace(state, IDENTITY_FILE,
			    (struct bytes){ key, identity_encode(&e->identity, key) }, err);
}

static void claim_empty_state(const struct enrolment *e, struct directory *state)
{
	struct err err = { 0 };

	if (directory_lock(state, &err) < 0)
		fail_enrolment(e->call, &err);
	if (file_exists(state->path, IDENTITY_FILE) || file_exists(state->path, "node.log"))
		die(e->call, EXIT_FAILED,
		    "%s has the files of another node: run 'weftd --reset' first", state->path);
}

void enrol_commit(struct enrolment *e)
{
	struct directory state;
	struct err err = { 0 };

	if (directory_open(&state, e->options.state, &err) < 0)
		fail_enrolment(e->call, &err);
	if (!e->had_key)
		claim_empty_state(e, &state);
	if (write_files(e, &state, &err) < 0) {
		undo_files(e, &state);
		fail_enrolment(e->call, &err);
	}
	directory_close(&state);
	e->is_written = true;
}

/* Returns the machine's secret, or a new one if it has none. */
static struct keyring provide_secret(struct enrolment *e)
{
	uint8_t random[32];
	char key[2 * sizeof(random) + 1];
	struct keyring ring = { 0 };

	if (enrol_keyring(e, &ring))
		return ring;
	randombytes_buf(random, sizeof(random));
	if (!e->new_secret)
		e->new_secret =
			arena_printf(e->arena, "%s\n", text_hex(key, random, sizeof(random)));
	(void)keyring_decode(bytes_of(e->new_secret), "", &ring, &(struct err){ 0 });
	return ring;
}

struct hash enrol_terms(struct enrolment *e)
{
	struct keyring ring = provide_secret(e);

	return join_terms(options_agreed_text(&e->options, e->options.config.range, e->arena),
			  &ring.keys[ring.ids.n - 1]);
}

void enrol_create(struct enrolment *e)
{
	(void)provide_secret(e);
	randombytes_buf(&e->admission.cluster, sizeof(e->admission.cluster));
	e->admission.managers = (struct manager_keys){
		.version = 1, .n = 1, .keys = { identity_sign_key(&e->identity).pk }
	};
	e->identity.creates = true;
	enrol_check_host(e, NULL);
	enrol_commit(e);
}
