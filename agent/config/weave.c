/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The environment variables of Weave Net 2.8's DaemonSet and script, and what each means here.
 * sources.c calls this before the flags are parsed. Each variable that is set gives one line
 * for the log. Only an alias shows its value: WEAVE_PASSWORD and EXTRA_ARGS may hold a password.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/array.h"
#include "config/private.h"

#define SEPARATORS " \t\n,"

struct alias {
	const char *name;
	enum log_level level; /* LOG_WARN if losing Weave's behaviour can do harm */
	/* the meaning in Weft, for --help=weave; also logged if there is no function */
	const char *meaning;
	int (*translate)(struct gathering *g, const struct alias *alias, const char *value,
			 struct err *err);
};

/* Returns the value that the operator gave under Weft's own name, or "". *ret_name becomes the name
 * of that flag or variable. */
static const char *own_value(struct gathering *g, const char *flag, const char **ret_name)
{
	const char *value = flags_argument(&options_flags, g->argv, flag);

	*ret_name = value ? arena_printf(g->arena, "--%s", flag)
			  : flags_variable(flags_find(&options_flags, flag),
					   arena_alloc(g->arena, FLAGS_VARIABLE_SIZE));
	return value ? value : flags_look_up(g->variables, *ret_name);
}

static bool is_in_kubernetes(struct gathering *g)
{
	const char *name;
	bool kube = false;

	(void)text_parse_switch(own_value(g, "kube", &name), &kube, NULL);
	return kube;
}

/* Sets `flag` from Weave's variable, unless it is set already. A remark is logged as a warning. */
static int set_alias(struct gathering *g, const struct alias *alias, const char *flag,
		     const char *value, const char *remark, struct err *err)
{
	struct options scratch = { 0 };
	const char *own;
	int result;

	if (*own_value(g, flag, &own)) {
		NOTE(g, LOG_WARN, "Weave's %s and %s are both set -> %s wins; remove one of them",
		     alias->name, own, own);
		return 0;
	}
	result = flags_set(flags_find(&options_flags, flag), &scratch, value, err);
	options_done(&scratch);
	if (result < 0)
		return err_refuse(err, EINVAL, "%s: %s; set %s instead", alias->name,
				  arena_strdup(g->arena, err->text), own);
	*--g->variables = arena_printf(g->arena, "%s=%s", own, value);
	NOTE(g, remark ? LOG_WARN : LOG_INFO, "Weave's %s -> taken as %.300s%s%s", alias->name,
	     *g->variables, remark ? "; " : "", remark ? remark : "");
	return 0;
}

static int translate_range(struct gathering *g, const struct alias *alias, const char *value,
			   struct err *err)
{
	return set_alias(g, alias, "range", value, NULL, err);
}

/* Weave separates peers by blanks. A port there is that of a Weave router, never of an agent. */
static int translate_peers(struct gathering *g, const struct alias *alias, const char *value,
			   struct err *err)
{
	char *list = arena_alloc(g->arena, strlen(value) + 1), *end = list;
	const char *remark = NULL;

	while (*(value += strspn(value, SEPARATORS))) {
		size_t len = strcspn(value, SEPARATORS), host = len;
		const char *colon = memrchr(value, ':', len);

		if (colon && colon > value && (colon == strchr(value, ':') || colon[-1] == ']')) {
			host = (size_t)(colon - value);
			remark = "its ports are Weave's and were left out: open TCP and UDP 6785, "
				 "or name Weft's ports in WEFT_PEER";
		}
		if (end != list)
			*end++ = ',';
		end = mempcpy(end, value, host);
		value += len;
	}
	return set_alias(g, alias, "peer", list, remark, err);
}

static int translate_metrics(struct gathering *g, const struct alias *alias, const char *value,
			     struct err *err)
{
	if (is_in_kubernetes(g)) {
		NOTE(g, LOG_WARN,
		     "Weave's %s -> ignored, because the pod's probes share the port of /metrics: "
		     "set WEFT_METRICS_ADDRESS=0.0.0.0:6786, and let Prometheus read that port",
		     alias->name);
		return 0;
	}
	if (*value == ':')
		value = arena_printf(g->arena, "0.0.0.0%s", value);
	else if (strncmp(value, "localhost:", strlen("localhost:")) == 0)
		value = arena_printf(g->arena, "127.0.0.1%s", strchr(value, ':'));
	return set_alias(g, alias, "metrics-address", value, NULL, err);
}

/* Weave treats its two switches as on, unless the value is exactly "0". */
static bool is_on(struct gathering *g, const struct alias *alias, const char *value)
{
	if (strcmp(value, "0") == 0)
		return false;
	NOTE(g, LOG_INFO, "Weave's %s -> not needed: Weft does this by default", alias->name);
	return true;
}

static int translate_npc(struct gathering *g, const struct alias *alias, const char *value,
			 struct err *err)
{
	const char *own;

	if (is_on(g, alias, value))
		return 0;
	if (strcmp(own_value(g, "policy", &own), "on") != 0)
		return set_alias(g, alias, "policy", "off",
				 "network policies are ignored, and all pods of this node are open",
				 err);
	NOTE(g, LOG_WARN,
	     "Weave's %s=0 and %s=on are both set -> %s wins: network policies that Weave ignored "
	     "are enforced; set it to 'off' to ignore them",
	     alias->name, own, own);
	return 0;
}

static int translate_no_masq_local(struct gathering *g, const struct alias *alias,
				   const char *value, struct err *err)
{
	(void)err;
	if (!is_on(g, alias, value))
		NOTE(g, LOG_WARN, "Weave's %s=0 -> %s", alias->name, alias->meaning);
	return 0;
}

/* With a password Weave encrypted pods' traffic, and never fell back to clear text. */
static const char *keep_encryption(struct gathering *g)
{
	const char *own, *rule = own_value(g, "encrypt", &own);

	if (strcmp(rule, "all") == 0 || strcmp(rule, "untrusted") == 0)
		return arena_printf(g->arena, "%s=%s encrypts pods' traffic", own, rule);
	if (*rule)
		return arena_printf(g->arena,
				    "With %s=%.20s pods' traffic can be in CLEAR, which Weave "
				    "encrypted: set it to 'all'",
				    own, rule);
	if (strcmp(own_value(g, "auth", &own), "none") == 0)
		return "Pods' traffic is in CLEAR, which Weave encrypted: that needs a secret";
	if (strcmp(own_value(g, "data-plane", &own), "off") == 0)
		return "This node has no pods' traffic to encrypt";
	rule = *own_value(g, "trusted-network", &own) ? "untrusted" : "all";
	*--g->variables = arena_printf(g->arena, "WEFT_ENCRYPT=%s", rule);
	return arena_printf(g->arena,
			    "It also stands for %s: set that before you remove the password",
			    *g->variables);
}

/* daemon/secret.c turns the password into a key, and rejects one that is too short. */
static int translate_password(struct gathering *g, const struct alias *alias, const char *value,
			      struct err *err)
{
	const char *winner = NULL, *own, *encryption = keep_encryption(g);

	(void)err;
	if (*own_value(g, "secret-file", &own) || strcmp(own_value(g, "auth", &own), "none") == 0)
		winner = own;
	else if (is_in_kubernetes(g))
		winner = "the Secret weft";
	if (winner) {
		NOTE(g, LOG_WARN, "Weave's %s -> not the agents' secret, %s wins. %s", alias->name,
		     winner, encryption);
		return 0;
	}
	g->password = value;
	NOTE(g, LOG_WARN, "Weave's %s -> the agents' secret, unless " SECRET_FILE " exists. %s",
	     alias->name, encryption);
	return 0;
}

/* All flags of Weave's router are ignored, except that a password turns encryption on. */
static int translate_extra_args(struct gathering *g, const struct alias *alias, const char *value,
				struct err *err)
{
	bool asks = strstr(value, "-password") && !*flags_look_up(g->variables, WEAVE_PASSWORD);

	(void)err;
	NOTE(g, LOG_WARN,
	     "Weave's %s -> ignored: these are flags of Weave's router; 'weftd --help' lists "
	     "Weft's%s%s%s",
	     alias->name,
	     strstr(value, "-trusted-subnets") ? ". Its trusted subnets are WEFT_TRUSTED_NETWORK"
					       : "",
	     asks ? ". Its password is not the agents' secret. " : "",
	     asks ? keep_encryption(g) : "");
	return 0;
}

#define NO_PROGRAM "not needed: Weft has no Docker container of its own"

static const struct alias aliases[] = {
	{ "IPALLOC_RANGE", LOG_INFO, "WEFT_RANGE", translate_range },
	{ "KUBE_PEERS", LOG_INFO, "WEFT_PEER; blanks separate, and ports are left out",
	  translate_peers },
	{ WEAVE_PASSWORD, LOG_WARN,
	  "the agents' secret, if there is no other (Kubernetes has one), and it has 12 characters "
	  "or more. Also WEFT_ENCRYPT=all, or =untrusted with WEFT_TRUSTED_NETWORK",
	  translate_password },
	{ "WEAVE_METRICS_ADDR", LOG_INFO,
	  "WEFT_METRICS_ADDRESS; ignored in Kubernetes, where the probes need their port",
	  translate_metrics },
	{ "EXPECT_NPC", LOG_WARN, "0 is WEFT_POLICY=off", translate_npc },
	{ "NO_MASQ_LOCAL", LOG_WARN,
	  "ignored: with externalTrafficPolicy Local, pods see the client's address, not the "
	  "node's. Network policies and pods' own lists must allow that address",
	  translate_no_masq_local },
	{ "WEAVE_MTU", LOG_WARN,
	  "ignored: Weft takes the MTU from the node's interface, and lowers it where probes are "
	  "lost. For a fixed lower one, set that interface's MTU" },
	{ "WEAVE_PORT", LOG_WARN,
	  "ignored, so that both can run on one node: open TCP and UDP 6785, or set WEFT_PORT and "
	  "WEFT_VXLAN_PORT" },
	{ "WEAVE_STATUS_ADDR", LOG_WARN,
	  "ignored: there is no /status. WEFT_METRICS_ADDRESS serves /readyz, /healthz and "
	  "/metrics" },
	{ "WEAVE_EXPOSE_IP", LOG_WARN,
	  "ignored: each node gets an address in the range, which 'weftctl status' shows" },
	{ "EXTRA_ARGS", LOG_WARN,
	  "ignored: these are flags of Weave's router; 'weftd --help' lists Weft's. But a "
	  "--password there turns encryption on. --trusted-subnets is WEFT_TRUSTED_NETWORK",
	  translate_extra_args },
	{ "WEAVE_HTTP_ADDR", LOG_INFO, "not needed: weftctl asks the agent on a local socket" },
	{ "CONN_LIMIT", LOG_INFO,
	  "not needed: an agent holds few connections in a cluster of any size" },
	{ "IPALLOC_INIT", LOG_INFO,
	  "not needed: one node creates the cluster. Outside Kubernetes, run 'weftctl init'" },
	{ "HAIRPIN_MODE", LOG_INFO, "not needed: a pod always reaches itself through its Service" },
	{ "IPTABLES_BACKEND", LOG_INFO, "not needed: Weft has an nftables table of its own" },
	{ "WEAVE_NO_FASTDP", LOG_INFO,
	  "ignored: the kernel's VXLAN carries all packets; there is no sleeve" },
	{ "WEAVE_NO_BRIDGED_FASTDP", LOG_INFO, "not needed: Weft routes and has no bridge" },
	{ "CHECKPOINT_DISABLE", LOG_INFO, "not needed: Weft never checks for new versions" },
	{ "DB_PREFIX", LOG_INFO, "ignored: Weft's files are in WEFT_STATE (/var/lib/weft)" },
	{ "WEAVE_CNI_PLUGIN_DIR", LOG_INFO, "ignored: the CNI program goes to WEFT_CNI_BIN_DIR" },
	{ "WEAVE_DEBUG", LOG_INFO, "ignored: set WEFT_LOG_LEVEL=debug" },
	{ "HOST_ROOT", LOG_INFO, "not needed: weftd uses only the directories that it is given" },
	{ "INIT_CONTAINER", LOG_INFO, "not needed: Weft's pod has no init container" },
	{ "WEAVE_DOCKER_ARGS", LOG_INFO, NO_PROGRAM },
	{ "WEAVE_CONTAINER_NAME", LOG_INFO, NO_PROGRAM },
	{ "WEAVE_VERSION", LOG_INFO, NO_PROGRAM },
};

enum { N_ALIASES = ARRAY_SIZE(aliases) };

static_assert((int)N_ALIASES <= (int)FLAGS_MAX, "room in front of the variables");

int options_weave_translate(struct gathering *g, struct err *err)
{
	int result = 0;

	for (const struct alias *a = aliases; a != aliases + N_ALIASES && result == 0; a++) {
		const char *value = flags_look_up(g->variables, a->name);

		if (*value && a->translate)
			result = a->translate(g, a, value, err);
		else if (*value)
			NOTE(g, a->level, "Weave's %s -> %s", a->name, a->meaning);
	}
	return result;
}

bool options_weave_knows(const char *name)
{
	for (size_t i = 0; i < N_ALIASES; i++)
		if (strcmp(aliases[i].name, name) == 0)
			return true;
	return false;
}

const char *options_weave_help(size_t i, const char **ret_text)
{
	if (i >= N_ALIASES)
		return NULL;
	*ret_text = aliases[i].meaning;
	return aliases[i].name;
}
