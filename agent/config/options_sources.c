/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Merges the settings from the flags, the --conf file and the environment, and compares two sets of
 * settings for a reload. The callers, weftd and `weftctl doctor`, read the file themselves.
 */
#include <string.h>

#include "base/array.h"
#include "base/envfile.h"
#include "base/text.h"
#include "config/config.h"

#define HEAD "WEFT_"

enum { UNKNOWN_LOGGED_MAX = 5 };

/* The working state of options_gather(). */
struct gathering {
	char **variables; /* the file's variables, followed by the environment's */
	struct arena *arena;
	const struct options_note *notes, **last_note;
};

static void add_note(struct gathering *g, const char *text)
{
	struct options_note *note = arena_alloc(g->arena, sizeof(*note));

	*note = (struct options_note){ .text = text };
	*g->last_note = note;
	g->last_note = &note->next;
}

#define NOTE(g, ...) add_note(g, arena_printf((g)->arena, __VA_ARGS__))

/* Returns true for --help and --version. We then skip the settings file, so that an error in it
 * cannot prevent them from working. */
static bool only_prints(const struct options_sources *sources)
{
	return flags_argument(&options_flags, sources->argv, "help") ||
	       flags_argument(&options_flags, sources->argv, "version");
}

/* Returns the unchecked value of a flag from the command line or the environment, or NULL. */
static const char *value_given(const struct options_sources *sources, const char *flag)
{
	char buf[FLAGS_VARIABLE_SIZE];
	const char *value = flags_argument(&options_flags, sources->argv, flag);

	if (value)
		return value;
	value = flags_look_up(sources->environment,
			      flags_variable(flags_find(&options_flags, flag), buf));
	return *value ? value : NULL;
}

static bool is_reset(const struct options_sources *sources)
{
	const char *value = value_given(sources, "reset");
	bool yes;

	return value && (text_parse_switch(value, &yes, NULL) < 0 || yes);
}

/* `weftd --reset` is typed by hand, without the --conf that the service uses, so it reads the
 * default weftd.conf to find the directories to clean up. If --state is given, the user is
 * resetting some other agent, to which that file does not apply. */
const char *options_conf_path(const struct options_sources *sources)
{
	const char *path = value_given(sources, "conf");

	if (only_prints(sources))
		return "";
	if (path)
		return path;
	return is_reset(sources) && !value_given(sources, "state") ? OPTIONS_CONF : "";
}

/* Returns true if a variable from the settings file should be applied. `weftd --reset` takes little
 * more than the directories from the file, so that an unrelated invalid setting cannot make it
 * fail. WEFT_RESET in the file is always ignored, or weftd would wipe the node at every start. */
static bool is_used(const char *variable, bool reset)
{
	if (reset)
		return begins_with(variable, "WEFT_STATE=") || begins_with(variable, "WEFT_RUN=") ||
		       begins_with(variable, "WEFT_CNI_") ||
		       begins_with(variable, "WEFT_DATA_PLANE=");
	return !begins_with(variable, "WEFT_CONF=") && !begins_with(variable, "WEFT_RESET=");
}

static const char *without_head(const char *name)
{
	return name + (begins_with(name, HEAD) ? strlen(HEAD) : 0);
}

static const char *name_after_head(const void *table, size_t i)
{
	return without_head(((const char *const *)table)[i]);
}

struct names {
	const char *all[FLAGS_MAX];
	size_t n;
};

static void list_names(struct names *ret, struct arena *arena)
{
	ret->n = 0;
	for (size_t i = 0; i < options_flags.n; i++) {
		const char *name = flags_variable(&options_flags.all[i],
						  arena_alloc(arena, FLAGS_VARIABLE_SIZE));

		if (*name)
			ret->all[ret->n++] = name;
	}
}

/* Given "NAME=value", returns NAME if it is not a known setting, and otherwise NULL. */
static const char *unknown_name(const struct names *known, const char *variable,
				struct arena *arena)
{
	const char *name = arena_printf(arena, "%.*s", (int)strcspn(variable, "="), variable);

	for (size_t i = 0; i < known->n; i++)
		if (strcmp(known->all[i], name) == 0)
			return NULL;
	return name;
}

/* Returns the index of a setting with a similar name, or known->n. The WEFT_ prefix is ignored. */
static size_t find_similar(const struct names *known, const char *name)
{
	name = without_head(name);
	return text_guess_name(name, strlen(name), known->all, known->n, name_after_head);
}

/* Warns about unknown WEFT_ variables in the environment. Other programs use that prefix too, so
 * normally we report only names that look like a misspelt setting. In Kubernetes (`is_all_ours`),
 * the container's environment is meant for weftd alone, so we report all unknown names. */
static void note_typing_errors(struct gathering *g, const struct names *known,
			       char *const *environment, bool is_all_ours)
{
	for (size_t named = 0; *environment && named < UNKNOWN_LOGGED_MAX; environment++) {
		const char *name = begins_with(*environment, HEAD)
					   ? unknown_name(known, *environment, g->arena)
					   : NULL;
		size_t near = name ? find_similar(known, name) : known->n;

		if (near < known->n)
			NOTE(g, "%.60s is not a setting of weftd -> ignored; did you mean %s?",
			     name, known->all[near]);
		else if (name && is_all_ours)
			NOTE(g, "%.60s is not a setting of weftd -> ignored", name);
		else
			continue;
		named++;
	}
}

/* Warns about lines in the settings file that we ignore. An unknown name is not an error: it may be
 * a setting of a newer version, which must not stop weftd from starting after a downgrade. */
static void warn_of_unknown(struct gathering *g, const struct names *known,
			    const struct envfile *file, const char *path)
{
	for (size_t i = file->n, named = 0; i-- > 0 && named < UNKNOWN_LOGGED_MAX;) {
		const char *name = unknown_name(known, file->variables[i], g->arena);
		size_t near;

		if (!name)
			continue;
		near = find_similar(known, name);
		NOTE(g, "%s: %.60s is not a setting of weftd -> ignored; %s", path, name,
		     near < known->n ? arena_printf(g->arena, "did you mean %s?", known->all[near])
				     : "weftd.conf(5) lists them");
		named++;
	}
	if (*flags_look_up(file->variables, "WEFT_RESET"))
		NOTE(g, "%s: WEFT_RESET is a command, not a setting -> ignored; remove it", path);
	if (file->odd_line)
		NOTE(g, "%s: line %u is not NAME=value -> ignored", path, file->odd_line);
}

static void note_idle_settings(struct gathering *g, const struct options *o)
{
	const struct {
		bool is_idle;
		const char *setting, *cause;
	} rows[] = {
		{ o->iface[0] && o->node_ip.len, "IFACE", "together with WEFT_NODE_IP" },
		{ o->config.trusted.n && o->config.encrypt == ENCRYPT_ALL, "TRUSTED_NETWORK",
		  "together with WEFT_ENCRYPT=all" },
		{ o->config.plain_nodes && !o->config.k8s, "PLAIN_NODES", "outside Kubernetes" },
		{ o->path_metrics && !o->metrics.ip_len, "PATH_METRICS",
		  "without WEFT_METRICS_ADDRESS" },
		{ o->cni_status && !o->cni_conf_dir[0], "CNI_STATUS", "without WEFT_CNI_CONF_DIR" },
		{ o->config.pod_annotations && !o->cni_conf_dir[0], "POD_ANNOTATIONS",
		  "without WEFT_CNI_CONF_DIR" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (rows[i].is_idle)
			NOTE(g, HEAD "%s has no effect %s -> ignored", rows[i].setting,
			     rows[i].cause);
}

/* Concatenates the variables of the file and the environment. Lookups use the first match, so the
 * file takes precedence. */
static char **join_variables(const struct envfile *file, const struct options_sources *sources,
			     struct arena *arena)
{
	char *const *environment = sources->environment;
	bool reset = is_reset(sources);
	size_t n = 0, at = 0;
	char **all;

	while (environment[n])
		n++;
	all = arena_array(arena, file->n + n + 1, sizeof(*all));
	for (size_t i = 0; i < file->n; i++)
		if (is_used(file->variables[i], reset))
			all[at++] = file->variables[i];
	for (size_t i = 0; i < n; i++)
		all[at++] = environment[i];
	return all;
}

static bool is_among(const char *variable, char *const *list)
{
	while (list && *list && *list != variable)
		list++;
	return list && *list;
}

int options_gather(struct options *ret, const struct options_sources *sources, struct bytes content,
		   struct arena *arena, struct err *err)
{
	struct gathering g = { .arena = arena };
	const char *path = options_conf_path(sources);
	struct envfile file;
	struct names known;
	int result = envfile_decode(content, arena, &file, err);

	if (result < 0)
		return err_wrap(err, "%s", path);
	g.variables = join_variables(&file, sources, arena);
	g.last_note = &g.notes;
	list_names(&known, arena);
	warn_of_unknown(&g, &known, &file, path);
	result = options_parse(ret, sources->argv, g.variables, sources->hostname, err);
	if (result < 0)
		return result;
	note_typing_errors(&g, &known, sources->environment, ret->config.k8s);
	if (!ret->reset)
		note_idle_settings(&g, ret);
	ret->arguments = (const char *const *)sources->argv;
	while (ret->arguments[ret->n_arguments])
		ret->n_arguments++;
	ret->n_variables = flags_variables(&options_flags, g.variables, ret->variables);
	for (size_t i = 0; i < ret->n_variables; i++)
		ret->origins[i] = is_among(ret->variables[i], file.variables) ? "file"
									      : "environment";
	ret->notes = g.notes;
	return 0;
}

/* ---- comparing settings for a reload */

static bool is_live(const char *flag, const struct options *running, const struct options *fresh)
{
	if (strcmp(flag, "secret-file") == 0)
		return running->secret_file[0] && fresh->secret_file[0];
	return strcmp(flag, "peer") == 0 || strcmp(flag, "log-level") == 0 ||
	       strcmp(flag, "path-metrics") == 0;
}

static const char *value_of(const struct options *options, const char *variable)
{
	return flags_look_up((char *const *)options->variables, variable);
}

/* Returns true if applying the value would leave the options unchanged. Comparing the texts is not
 * enough: "/a/" equals "/a", and a newly added line may just repeat the default. */
static bool changes_nothing(const struct options *options, const struct flag *flag,
			    const char *value)
{
	struct err ignored = { 0 };
	struct options before, after;
	bool same;

	memcpy(&before, options, sizeof(before));
	/* Our copies are shallow, so parsing --peer would append to the caller's array of peers,
	 * which we would then free. Give the copies an empty list instead. */
	before.peers = NULL;
	before.n_peers = before.cap_peers = 0;
	memcpy(&after, &before, sizeof(after));
	same = flags_set(flag, &after, value, &ignored) == 0 &&
	       bytes_equal((struct bytes){ (const uint8_t *)&before, sizeof(before) },
			   (struct bytes){ (const uint8_t *)&after, sizeof(after) });
	options_done(&after);
	return same;
}

struct options_changes options_compare(const struct options *running, const struct options *fresh,
				       struct arena *arena)
{
	struct options_changes changes = { "", "" };

	for (size_t i = 0; i < options_flags.n; i++) {
		const struct flag *flag = &options_flags.all[i];
		char buf[FLAGS_VARIABLE_SIZE];
		const char *name = flags_variable(flag, buf), **list;
		const char *was = value_of(running, name), *now = value_of(fresh, name);

		if (strcmp(was, now) == 0 ||
		    flags_argument(&options_flags, (char *const *)running->arguments, flag->name) ||
		    (*now ? changes_nothing(running, flag, now)
			  : changes_nothing(fresh, flag, was)))
			continue;
		list = is_live(flag->name, running, fresh) ? &changes.live : &changes.for_restart;
		*list = arena_printf(arena, "%s%s%s", *list, **list ? ", " : "", name);
	}
	return changes;
}

/* ---- the settings that `weftctl join` copies to a new node */

const char *const options_agreed[] = {
	"WEFT_CLUSTER",    "WEFT_RANGE",          "WEFT_FAMILIES",        "WEFT_PORT",
	"WEFT_VXLAN_PORT", "WEFT_WIREGUARD_PORT", "WEFT_TRUSTED_NETWORK", NULL,
};

const char *options_value(const struct options *options, const char *variable)
{
	char buf[FLAGS_VARIABLE_SIZE];
	const char *given = NULL;

	for (size_t i = 0; i < options_flags.n; i++)
		if (strcmp(flags_variable(&options_flags.all[i], buf), variable) == 0)
			given = flags_argument(&options_flags, (char *const *)options->arguments,
					       options_flags.all[i].name);
	return given ? given : value_of(options, variable);
}

static const char *trusted_networks_text(const struct config *config, struct arena *arena)
{
	const char *text = "";

	for (size_t i = 0; i < config->trusted.n; i++) {
		const struct ip_prefix *network = &config->trusted.items[i];

		text = arena_printf(arena, "%s%s%s/%u", text, i ? "," : "",
				    text_ip(TEXT_BUF(IP), network->ip.b, network->ip.len),
				    network->len);
	}
	return text;
}

/* Two settings can differ from their configured text: the range may come from Kubernetes or may
 * have grown, and trusted networks may come from several flags. */
const char *options_agreed_text(const struct options *options, struct prefix range,
				struct arena *arena)
{
	const char *text = "";

	for (const char *const *name = options_agreed; *name; name++) {
		const char *value = options_value(options, *name);
		char range_text[TEXT_PREFIX_MAX];

		if (strcmp(*name, "WEFT_RANGE") == 0)
			value = text_prefix(range_text, range.ip, range.len);
		else if (strcmp(*name, "WEFT_TRUSTED_NETWORK") == 0)
			value = trusted_networks_text(&options->config, arena);
		text = arena_printf(arena, "%s%s=%s\n", text, *name, value);
	}
	return text;
}
