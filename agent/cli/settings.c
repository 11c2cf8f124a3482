/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for the agent's settings and keys: config, version, reload, secret and
 * rotate-key. */
#include <stdio.h>
#include <sys/random.h>

#include "base/array.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "config/config.h"
#include "core/ledger/ledger.h"
#include "weft/version.h"

struct origin {
	const char *from, *value;
};

static void print_setting(const struct call *call, cJSON *json, const char *name, const char *from,
			  const char *value)
{
	if (json) {
		json = cJSON_AddObjectToObject(json, name);
		json_text(json, "value", value);
		json_text(json, "from", from);
	} else if (*value) {
		print_wrapped(stdout, arena_printf(call->arena, "%-26s%-13s", name, from), "",
			      SIZE_MAX, "%s", value);
	}
}

static void print_cluster_settings(const struct call *call, cJSON *json)
{
	const struct ledger_config *config = ledger_fetch(call).config;

	for (enum setting_id id = 0; id < SETTING_COUNT; id++)
		print_setting(call, json, ledger_settings[id].name, "cluster",
			      set_format_value(call->arena, &ledger_settings[id],
					       ledger_setting(config, id)));
}

/* Finds a setting's configured value and its source. A flag takes precedence over a variable from
 * the file or the environment, which takes precedence over the default. */
static struct origin find_given(struct arena *arena, const Weft__Local__Status *status,
				const char *flag, const char *variable)
{
	bool is_list = strcmp(flag, "peer") == 0 || strcmp(flag, "trusted-network") == 0 ||
		       strcmp(flag, "no-masquerade-to") == 0 || strcmp(flag, "allow-from") == 0;
	char **argv = arena_array(arena, status->n_arguments + 2, sizeof(*argv));
	const char *value, *given = NULL;

	for (size_t i = 0; i < status->n_arguments; i++)
		argv[i] = status->arguments[i];
	for (char *const *at = argv; (value = flags_next_argument(&options_flags, &at, flag));)
		given = is_list && given ? arena_printf(arena, "%s,%s", given, value) : value;
	if (given)
		return (struct origin){ "flag", given };
	for (size_t i = 0; i < status->n_variables; i++)
		if (*(value = flags_look_up((char *[]){ status->variables[i], NULL }, variable)))
			return (struct origin){ i < status->n_origins ? status->origins[i] : "",
						value };
	return (struct origin){ "default", flags_find(&options_flags, flag)->by_default ?: "" };
}

/* Returns the value that is actually in effect. The cluster overrides some settings, and the agent
 * chooses others itself if they are not configured. */
static struct origin find_in_force(struct arena *arena, const Weft__Local__Status *status,
				   const char *flag, struct origin given)
{
	const Weft__Local__Encryption *wg = status->encryption;
	bool has_file = strcmp(find_given(arena, status, "kube", "WEFT_KUBE").value, "on") != 0;
	const struct {
		const char *flag;
		bool overrules;
		struct origin origin;
	} facts[] = {
		{ "range", true, { "cluster", status->range } },
		{ "encrypt", true, { "cluster", wg ? encrypt_rule_name(wg->rule) : "" } },
		{ "name", false, { "detected", status->name } },
		{ "secret-file", false, { "default", has_file ? SECRET_FILE : "" } },
		{ "iface", false, { "detected", status->underlay_dev } },
		{ "wireguard-port",
		  false,
		  { "default", arena_printf(arena, "%.0u", wg ? wg->port : 0) } },
	};

	for (size_t i = 0; i < ARRAY_SIZE(facts); i++)
		if (strcmp(flag, facts[i].flag) == 0 && (facts[i].overrules || !*given.value) &&
		    strcmp(given.value, facts[i].origin.value) != 0)
			return facts[i].origin;
	return given;
}

static enum exit_status run_config(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_PEERS);
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;

	if (!json)
		print_setting(call, NULL, "SETTING", "FROM", "VALUE");
	for (size_t i = 0; i < options_flags.n; i++) {
		char room[FLAGS_VARIABLE_SIZE];
		const char *flag = options_flags.all[i].name;
		const char *name = flags_variable(&options_flags.all[i], room);
		struct origin origin = find_given(call->arena, status, flag, name);

		origin = find_in_force(call->arena, status, flag, origin);
		if (*name)
			print_setting(call, json, name, origin.from, origin.value);
	}
	if (status->ledger_version)
		print_cluster_settings(call, json);
	if (json)
		json_end(call, json);
	return EXIT_OK;
}

const struct verb verb_config = {
	.name = "config",
	.summary = "show the current settings and where each comes from",
	.help = "Shows the settings that the running agent uses. Secrets are never shown. The\n"
		"FROM column gives the source of each value:\n\n"
		"  flag         weftd's command line\n"
		"  file         the settings file, normally /etc/weft/weftd.conf\n"
		"  environment  an environment variable\n"
		"  default      the built-in default\n"
		"  detected     detected automatically on this host\n"
		"  cluster      a cluster-wide setting; see 'weftctl set' and 'weftctl range'\n",
	.run = run_config,
};

static enum exit_status run_version(const struct call *call)
{
	const Weft__Local__Status *status = client_poll_status(call, 0, CLIENT_SHOW_MS).status;

	if (call->json) {
		cJSON *json = json_with("weftctl", weft_version_text);

		json_text(json, "weftd", status ? status->agent_version : "");
		json_end(call, json);
	} else {
		show_line("weftctl %s", weft_version_text);
		show_line("weftd   %s", status ? status->agent_version : "not reachable");
	}
	return EXIT_OK;
}

const struct verb verb_version = {
	.name = "version",
	.summary = "show the versions of weftctl and the running agent",
	.help = "Shows the version of this program and of the local agent. To see the agent's\n"
		"version on every node, run 'weftctl status --all'.\n",
	.run = run_version,
};

static enum exit_status run_reload(const struct call *call)
{
	Weft__Local__Answer *answer =
		client_ask(call, REQUEST(RELOAD, .reload = true), CLIENT_CHANGE_MS);

	if (call->json) {
		cJSON *object = json_with("warning", answer->error);

		cJSON_AddBoolToObject(object, "reloaded", true);
		json_end(call, object);
	} else {
		show_line("the agent has reloaded its settings");
		if (*answer->error)
			print_paragraph("warning", "%s", answer->error);
	}
	return EXIT_OK;
}

const struct verb verb_reload = {
	.name = "reload",
	.summary = "make the agent reread /etc/weft/weftd.conf",
	.help = "Applies changes to WEFT_PEER, WEFT_SECRET_FILE, WEFT_LOG_LEVEL and\n"
		"WEFT_PATH_METRICS without a restart. 'systemctl reload weftd' and SIGHUP have\n"
		"the same effect.\n\n"
		"If any other setting has changed, or a value is invalid, the command reports it\n"
		"and fails, and the agent keeps all its old settings. Use 'systemctl restart\n"
		"weftd' to apply the other settings. The first address of WEFT_RANGE cannot be\n"
		"changed once the cluster exists.\n",
	.run = run_reload,
};

static enum exit_status run_secret(const struct call *call)
{
	uint8_t random[32];
	char key[2 * sizeof(random) + 1];

	if (getrandom(random, sizeof(random), 0) != (ssize_t)sizeof(random))
		die(call, EXIT_FAILED, "cannot get random bytes from the kernel: %m");
	text_hex(key, random, sizeof(random));
	if (call->json)
		json_end(call, json_with("key", key));
	else
		puts(key);
	return EXIT_OK;
}

const struct verb verb_secret = {
	.name = "secret",
	.summary = "generate a random key for the cluster's secret",
	.help = "Agents talk only to hosts that know the cluster's secret. This command prints a\n"
		"new random key for it. It changes nothing, and works without an agent.\n\n"
		"To replace the key in Kubernetes, add the new one as a second line to the\n"
		"Secret \"weft\". When 'weftctl status -v' shows it on all nodes, remove the old\n"
		"line.\n\n"
		"On plain Linux, 'weftctl init' and 'weftctl join' write the secret to\n"
		"/etc/weft/secret. You do not need to replace it there, because a machine also\n"
		"needs a token to join.\n",
	.run = run_secret,
};

static enum exit_status run_rotate_key(const struct call *call)
{
	Weft__Local__RotateKey rotate = WEFT__LOCAL__ROTATE_KEY__INIT;
	Weft__Local__Answer *answer =
		client_ask(call, REQUEST(ROTATE_KEY, .rotate_key = &rotate), CLIENT_ROTATE_MS);

	if (call->json) {
		cJSON *object = json_with("text", answer->error);

		cJSON_AddBoolToObject(object, "rotated", true);
		json_end(call, object);
	} else {
		show_wrapped("", "", "%s", answer->error);
	}
	return EXIT_OK;
}

const struct verb verb_rotate_key = {
	.name = "rotate-key",
	.summary = "replace this node's WireGuard key",
	.help = "Generates a new key for this node's encrypted pod traffic. Traffic with each\n"
		"peer pauses until the peer has learnt the key, usually for a second or two, and\n"
		"nothing is sent unencrypted in the meantime. A node also gets a new key every\n"
		"time it boots.\n\n"
		"The command waits half a minute for the peers, or longer in a large cluster, and\n"
		"lists any that have not switched. Until its agent is back, such a peer cannot\n"
		"reach this node and still accepts the old key.\n\n"
		"The WireGuard key is separate from the cluster's secret, which is described in\n"
		"'weftctl help secret'.\n",
	.run = run_rotate_key,
};
