/* SPDX-License-Identifier: Apache-2.0 */
/* Says when each subject of the ruleset is wanted, and when the core knows it after a restart. */
#include "io/ruleset/rows.h"

#include <assert.h>

#include "base/text.h"

const struct subject *const subjects[SUBJECTS] = {
	[SUBJECT_PODS] = &rules_pods,       [SUBJECT_ROUTES] = &rules_routes,
	[SUBJECT_NODES] = &rules_nodes,     [SUBJECT_FRONT] = &rules_front,
	[SUBJECT_EXIT] = &rules_exit,       [SUBJECT_PUBLISH] = &rules_publish,
	[SUBJECT_CLIENTS] = &rules_clients, [SUBJECT_MULTICAST] = &rules_multicast,
	[SUBJECT_FLOWS] = &rules_flows,
};

enum ruleset_subject subject_of_name(const char *name)
{
	for (enum ruleset_subject subject = SUBJECT_PODS + 1; subject < SUBJECTS; subject++)
		if (begins_with(name, subjects[subject]->prefix))
			return subject;
	return SUBJECT_PODS;
}

bool subject_is_wanted(const struct ruleset_settings *settings, enum ruleset_subject subject)
{
	const struct want_access *access = settings->access;

	switch (subject) {
	case SUBJECT_PODS:
		return true;
	case SUBJECT_ROUTES:
		return access->n_routes > 0 || access->is_host_open || access->front.is_used;
	case SUBJECT_NODES:
		return settings->nodes.n > 0;
	case SUBJECT_FRONT:
		return access->front.is_used;
	case SUBJECT_EXIT:
		return access->exit.is_used;
	case SUBJECT_PUBLISH:
		return access->front.n_open > 0;
	case SUBJECT_CLIENTS:
		return access->n_clients > 0;
	case SUBJECT_MULTICAST:
		return access->n_multicasts > 0;
	case SUBJECT_FLOWS:
		return settings->records_flows;
	case SUBJECTS:
		break;
	}
	assert(false && "not a subject");
	return false;
}

/* A subject whose pods are all in sets is known early, because a set loses no element until the
 * lists are complete. The targets of published ports are in rules. */
bool subject_is_known(const struct ruleset_settings *settings, enum ruleset_subject subject)
{
	const struct want_access *access = settings->access;

	switch (subject) {
	case SUBJECT_PODS:
		return true;
	case SUBJECT_ROUTES:
	case SUBJECT_CLIENTS:
	case SUBJECT_MULTICAST:
		return access->serial > 0;
	case SUBJECT_NODES:
		return access->serial > 0 && (settings->nodes.n > 0 || !access->nodes.is_partial);
	case SUBJECT_FRONT:
		return access->serial > 0 && !access->front.is_undecided;
	case SUBJECT_EXIT:
		return access->serial > 0 || access->exit.is_used;
	case SUBJECT_PUBLISH:
		return access->serial > 0 && !access->front.is_undecided &&
		       (access->is_complete || access->front.n_open == 0);
	case SUBJECT_FLOWS:
		return settings->peers_known;
	case SUBJECTS:
		break;
	}
	assert(false && "not a subject");
	return false;
}

enum nft_part subject_lacks(const struct ruleset_settings *settings, enum ruleset_subject subject)
{
	enum nft_part part = 0;

	while (part < NFT_PARTS &&
	       !(settings->lacks[part] && subjects[subject]->needs & 1u << part))
		part++;
	return part;
}
