/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the workload to which a pod belongs, such as its Deployment or Compose service. The pod's
 * name and labels are enough for that, so no agent has to watch Deployments. */
#include "core/flows/flows.h"

#include "base/array.h"

enum { CRON_DIGITS = 8, SHORT_ID_LEN = 12 };

static const char *label_value(const struct labels *labels, const char *key)
{
	for (size_t i = 0; i < labels->n; i++)
		if (strcmp(labels->items[i].key, key) == 0)
			return labels->items[i].value;
	return NULL;
}

static const char *without_last_part(struct arena *arena, const char *name)
{
	const char *dash = strrchr(name, '-');

	return dash ? arena_printf(arena, "%.*s", (int)(dash - name), name) : name;
}

/* Recognises a Job that a CronJob created, by the timestamp at the end of its name. */
static bool is_cron_job(const char *job)
{
	const char *dash = strrchr(job, '-');

	return dash && strspn(dash + 1, "0123456789") >= CRON_DIGITS;
}

static const char *name_of_pod(const char *title, const struct labels *labels, struct arena *arena)
{
	const char *name = strchr(title, '/') ? strchr(title, '/') + 1 : title;
	const char *hash = label_value(labels, "pod-template-hash");
	const char *job = label_value(labels, "job-name");

	if (job)
		return is_cron_job(job) ? without_last_part(arena, job) : job;
	/* A Deployment's pod is named DEPLOYMENT-HASH-RANDOM, so two parts must be removed. If
	 * Kubernetes has truncated a long name, the hash runs into the random suffix without a
	 * dash, and there is only one part to remove. */
	if (hash && strstr(name, arena_printf(arena, "-%s-", hash)))
		name = without_last_part(arena, name);
	if (hash || label_value(labels, "controller-revision-hash"))
		return without_last_part(arena, name);
	return begins_with(title, "plain-") ? title + strlen("plain-") : name;
}

/* Recognises a container's short ID, which runtimes add to its DNS aliases. */
static bool is_short_id(const char *name)
{
	return strlen(name) == SHORT_ID_LEN && strspn(name, "0123456789abcdef") == SHORT_ID_LEN;
}

/* Returns the container's Compose service, or else its own name. Compose names a container
 * PROJECT-SERVICE-NUMBER and adds SERVICE as an alias, so we take the longest alias that is part of
 * the name. */
static const char *name_of_container(const char *title, const struct labels *labels)
{
	const char *service = NULL;

	for (size_t i = 0; i < labels->n; i++) {
		const char *key = labels->items[i].key;
		const char *alias = begins_with(key, LABEL_NAME) ? key + strlen(LABEL_NAME) : title;

		if (strcmp(alias, title) != 0 && strstr(title, alias) &&
		    (!service || strlen(alias) > strlen(service)))
			service = alias;
	}
	return service ?: title;
}

/* Compose names a project's networks PROJECT_NETWORK and, unless the file says otherwise, its
 * containers PROJECT-SERVICE-NUMBER. Either part of a network's name may contain a '_' too, so we
 * cut where the two names part, or else at the last '_'. Returns NULL if there is none. */
static const char *project_of(const char *title, const char *network, struct arena *arena)
{
	const char *end = strrchr(network, '_');

	for (size_t i = 0; network[i] && title[i] && (i == 0 || network[i - 1] == title[i - 1]);
	     i++)
		if (network[i] == '_' && title[i] == '-')
			end = network + i;
	return end && end > network ? arena_printf(arena, "%.*s", (int)(end - network), network)
				    : NULL;
}

/* Whether the label differs between a pod and its replacement, or changes while it runs. Such
 * labels are left out, or every rollout would appear as a new workload. */
static bool is_transient(const struct label *label)
{
	static const char *const parts[] = {
		"pod-template-",  "controller-revision-hash",
		"controller-uid", LABEL_GROUP,
		LABEL_ADDRESS,    LABEL_ALIAS,
		LABEL_GATEWAY,    LABEL_UNREADY,
	};

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		if (strstr(label->key, parts[i]))
			return true;
	if (begins_with(label->key, LABEL_NAME))
		return is_short_id(label->key + strlen(LABEL_NAME)) ||
		       containers_one_off_len(label->key) > 0;
	return strstr(label->key, "job-name") && is_cron_job(label->value);
}

struct workload workload_of_pod(const char *title, const struct pod_identity *identity,
				struct arena *arena)
{
	const struct labels *all = &identity->labels;
	struct label *labels = arena_array(arena, all->n + 1, sizeof(*labels));
	struct pod_identity lasting = *identity;
	const char *network = NULL, *project = NULL;

	lasting.labels = (struct labels){ 0, labels };
	for (size_t i = 0; i < all->n; i++) {
		if (!project && begins_with(all->items[i].key, LABEL_MEMBER)) {
			const char *name = all->items[i].key + strlen(LABEL_MEMBER);

			network = network ?: name;
			project = project_of(title, name, arena);
		}
		if (!is_transient(&all->items[i]))
			labels[lasting.labels.n++] = all->items[i];
	}
	return (struct workload){
		.type = END_POD,
		.scope = project ?: network ?: identity->ns,
		.name = network ? name_of_container(title, all) : name_of_pod(title, all, arena),
		.identity = identity_pack(&lasting, arena),
	};
}
