/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder turns the operator's settings into a struct, or into an error that identifies the bad
 * setting. It reads no file and prints nothing, so weftd and `weftctl doctor` can both use it.
 *
 * Each setting is a flag and an environment variable of the same name (--node-ip, WEFT_NODE_IP).
 * A flag takes precedence over the --conf file, and the file over the environment.
 *
 *   options.c          one row for each setting, with its default, and the checks
 *   options_sources.c  merges the sources, and finds what a reload would change
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/flags.h"
#include "base/url_list.h"
#include "core/api/config.h"
#include "core/api/types.h"
#include "log/log.h"

#define OPTIONS_CONF "/etc/weft/weftd.conf"

enum {
	OPTIONS_PEERS_MAX = 256,
	OPTIONS_CLUSTER_MAX = 63,
	OPTIONS_PATH_MAX = 200,
};

#define SECRET_FILE "/etc/weft/secret"

/* One --peer: an address, or a name that is not resolved yet. */
struct peer_name {
	char host[NAME_LEN_MAX + 1];
	uint16_t port; /* the peer's port, or 0 to use the same --port as this node */
};

/* A warning about a variable, or a line of the settings file, that has no effect. */
struct options_note {
	const struct options_note *next;
	const char *text;
};

struct options {
	struct config config;

	/* `config` above holds the settings for the core, and is copied to agent->config at
	 * startup. The core never sees the fields below. */
	char conf[OPTIONS_PATH_MAX + 1]; /* the path of the settings file, or empty */
	/* The path of the cluster's secret. It is empty if the secret comes from Kubernetes. */
	char secret_file[OPTIONS_PATH_MAX + 1];
	size_t n_peers, cap_peers;
	struct peer_name *peers;      /* the values of --peer; freed by options_done() */
	struct ip node_ip, advertise; /* --node-ip and --advertise; `len` is 0 if not given */
	char iface[IFNAME_LEN_MAX + 1];
	bool ebpf;
	/* The ID of the Unix group that may connect to the agent's socket for weft-kube or
	 * weft-etcd, the helpers that talk to Kubernetes and etcd. 0 selects the default: root for
	 * weft-kube, and the group weft-etcd for weft-etcd. */
	uint32_t kube_group;
	/* The listening address for /metrics, the health checks and the web page. Its ip_len is 0
	 * if they are turned off. */
	struct endpoint metrics;
	bool path_metrics;
	/* The URLs of etcd. The agent only validates them; the separate weft-etcd process connects
	 * to them. */
	struct url_list store;
	/* Settings for the CNI plugin, which the agent installs for the container runtime. The
	 * program goes into cni_bin_dir and its configuration into cni_conf_dir; either step is
	 * skipped if its directory is "". */
	bool cni_status;
	char cni_bin_dir[OPTIONS_PATH_MAX + 1], cni_conf_dir[OPTIONS_PATH_MAX + 1];
	/* A second directory for the CNI program, used only if it already exists. */
	char cni_bin_also[OPTIONS_PATH_MAX + 1];
	char cni_shim[OPTIONS_PATH_MAX + 1]; /* the CNI program to copy into cni_bin_dir */
	enum { RESET_NO, RESET_ALL, RESET_FORCE, RESET_WATCH } reset;
	char state[OPTIONS_PATH_MAX + 1], run[OPTIONS_PATH_MAX + 1];
	enum log_level log_level;
	bool help, version; /* --help or --version was given */

	/* Warnings about settings that have no effect. This and the following fields are set only
	 * by options_gather(), and point into the sources and the arena that were passed to it. */
	const struct options_note *notes;
	/* The arguments and variables that these settings came from, for `weftctl doctor`. */
	size_t n_arguments, n_variables;
	const char *const *arguments;
	const char *variables[FLAGS_MAX + 1]; /* NAME=value strings, terminated by NULL */
	const char *origins[FLAGS_MAX];       /* each variable's source: "file" or "environment" */
};

/* Parses and validates the flags and the environment. `hostname` is the default node name. On
 * failure the caller has nothing to free. */
int options_parse(struct options *ret, char *const *argv, char *const *environment,
		  const char *hostname, struct err *err);
void options_done(struct options *options);

/* The sources of settings that, unlike the settings file, cannot change while the process runs.
 * `argv` and `environment` end with NULL. */
struct options_sources {
	char *const *argv, *const *environment;
	const char *hostname;
};

/* Returns the path of the settings file to read for options_gather(), or "" if there is none. */
const char *options_conf_path(const struct options_sources *sources);
/* Like options_parse(), but also applies `content`, the text of the settings file. The arena must
 * not have a size limit, because allocations from it are not checked for failure. */
int options_gather(struct options *ret, const struct options_sources *sources, struct bytes content,
		   struct arena *arena, struct err *err);

/* The changed settings, split into those that a reload can apply and those that need a restart.
 * Each list looks like "WEFT_A, WEFT_B", or is "". */
struct options_changes {
	const char *live, *for_restart;
};

/* Compares the settings in use (`running`) with those just read for a reload (`fresh`). Only the
 * settings file may differ between them: changes to the command line are not detected, so both must
 * come from the same options_sources. */
struct options_changes options_compare(const struct options *running, const struct options *fresh,
				       struct arena *arena);

/* The names of the settings that must have the same value on all nodes, terminated by NULL.
 * `weftctl join` copies their values from the node through which it joins. */
extern const char *const options_agreed[];
/* Returns those settings in the format of weftd.conf, with `range` as the range. */
const char *options_agreed_text(const struct options *options, struct prefix range,
				struct arena *arena);
/* Returns the text given for a variable or its flag, or "" if the default applies. `options` must
 * come from options_gather(). */
const char *options_value(const struct options *options, const char *variable);

/* Returns a copy of the message. If it mentions a setting, the name of the corresponding Helm chart
 * value is appended, so that Helm users know what to change. */
const char *options_name_chart_value(const char *message, struct arena *arena);

extern const struct flags options_flags;
