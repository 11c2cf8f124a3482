/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which of the chains, sets and rules that the subjects define should exist, and lists them
 * with their names filled in. */
#include "io/ruleset/rows.h"

#include <assert.h>

/* ---- conditions */

unsigned rows_conditions(const struct ruleset_settings *settings)
{
	const struct want_access *access = settings->access;
	const struct config *config = settings->config;
	unsigned now = DUAL | WIRING;

	for (enum ruleset_subject subject = 0; subject < SUBJECTS; subject++)
		if (subject_is_wanted(settings, subject) && !(settings->held & 1u << subject) &&
		    subject_lacks(settings, subject) == NFT_PARTS)
			now |= 1u << subject;
	now |= settings->range6.len > 0 ? IPV6 : 0;
	now |= settings->local_ip.len > 0 ? HAS_UNDERLAY : 0;
	now |= settings->local_ip.len == 4 ? IPV4_UNDERLAY : 0;
	now |= settings->local_ip.len == 16 ? IPV6_UNDERLAY : 0;
	now |= settings->nic != 0 ? NATIVE_ROUTING : 0;
	now |= settings->transports ? ENCRYPTION : 0;
	now |= config->k8s ? KUBERNETES : PLAIN_MACHINE;
	now |= settings->filtering ? POLICY : 0;
	now |= settings->host_ports ? HOST_PORTS : 0;
	now |= config->names ? NAMES : 0;
	now |= settings->relaying ? RELAYING : 0;
	now |= !settings->lacks[NFT_PART_NAT] ? NAT : 0;
	now |= networks_have(&config->unmasqueraded, &settings->local_ip) ? NODES_SEE_PODS : 0;
	now |= config->allow_overlap ? OVERLAP : 0;
	now |= !settings->is_router ? NOT_A_ROUTER : 0;
	now |= settings->is_tolerant && features_suit_ebpf(settings->lacks) ? FAST_PATH : 0;
	now |= config_is_standalone(config) ? STANDALONE : 0;
	now |= access->front.has_entries ? POD_SIDE : 0;
	now |= access->front.is_listed || access->n_clients > 0 ? INTERNET_SIDE : 0;
	return now;
}

bool ruleset_holds(const struct ruleset_settings *settings, unsigned when)
{
	return (rows_conditions(settings) & when) == when;
}

/* Like ruleset_holds(), for an object whose name says its subject and `when` its table. */
static bool exists(const struct ruleset_settings *settings, unsigned now, const char *name,
		   unsigned when)
{
	when |= 1u << subject_of_name(name);
	return (now & when) == when && !(when & WIRING) == !settings->links;
}

/* ---- instances */

/* What is not repeated has one empty instance. The caller frees the items. */
static struct instances list_instances(const struct ruleset_settings *settings, row_list each)
{
	struct instances list = { 0 };

	if (each)
		each(settings, &list);
	else
		instances_add(&list, (struct instance){ 0 });
	return list;
}

/* A row or set is for the family of its instance's prefix, if that has one. */
static bool has_family(unsigned now, unsigned when, const struct instance *it, uint8_t len)
{
	if (it->prefix.ip.len > 0)
		return len == it->prefix.ip.len;
	return len == 4 ? !(when & IPV6) : (when & (IPV6 | DUAL)) && (now & IPV6);
}

/* ---- chains */

static void visit_chains(const struct ruleset_settings *settings, const struct chain_row *rows,
			 ruleset_chain_visit visit, void *arg)
{
	unsigned now = rows_conditions(settings);

	for (const struct chain_row *row = rows; row && row->kind.name; row++) {
		struct ruleset_chain_kind chain = row->kind;
		char name[NFT_ITEM_NAME_SIZE];
		struct instances list;

		if (!exists(settings, now, row->kind.name, row->when))
			continue;
		list = list_instances(settings, row->each);
		for (size_t i = 0; i < list.n; i++) {
			chain.name = instance_name(name, row->kind.name, &list.items[i], "");
			chain.device = chain.type && settings->links ? list.items[i].name : NULL;
			visit(arg, &chain);
		}
		free(list.items);
	}
}

void rows_each_chain(const struct ruleset_settings *settings, ruleset_chain_visit visit, void *arg)
{
	for (enum ruleset_subject subject = 0; subject < SUBJECTS; subject++)
		visit_chains(settings, subjects[subject]->chains, visit, arg);
	visit_chains(settings, base_chains, visit, arg);
}

/* ---- sets */

static void visit_address_sets(const struct ruleset_settings *settings, unsigned now,
			       const struct set_row *row, ruleset_set_visit visit, void *arg)
{
	struct instances list = list_instances(settings, row->each);

	for (const struct instance *it = list.items; it < list.items + list.n; it++)
		for (uint8_t len = 4; len <= 16; len += 12) {
			char name[NFT_ITEM_NAME_SIZE];
			struct ruleset_set_kind set = {
				instance_name(name, row->name, it, len == 4 ? "" : "6"),
				len == 4 ? TYPE_IPADDR : TYPE_IP6ADDR,
				len,
				ORDER_NETWORK,
				NFT_EXTRA_RELEARNT,
			};

			if (has_family(now, row->when, it, len))
				visit(arg, &set, &it->pods);
		}
	free(list.items);
}

void rows_each_set(const struct ruleset_settings *settings, ruleset_set_visit visit, void *arg)
{
	unsigned now = rows_conditions(settings);

	for (const struct ruleset_set_kind *set = nft_sets; set < nft_sets + NFT_SETS; set++)
		if (exists(settings, now, set->name, set->when))
			visit(arg, set, NULL);
	for (enum ruleset_subject subject = 0; subject < SUBJECTS; subject++)
		for (const struct set_row *row = subjects[subject]->sets; row && row->name; row++)
			if (exists(settings, now, row->name, row->when))
				visit_address_sets(settings, now, row, visit, arg);
}

/* ---- rules */

static const struct chain_row *find_chain(const struct chain_row *rows, const char *name)
{
	for (const struct chain_row *row = rows; row && row->kind.name; row++)
		if (strcmp(row->kind.name, name) == 0)
			return row;
	return NULL;
}

static void visit_rows(const struct ruleset_settings *settings, const struct subject *subject,
		       nft_rule_visit visit, void *arg)
{
	unsigned now = rows_conditions(settings);

	for (const struct row *row = subject->rows; row->chain; row++) {
		const struct chain_row *chain = find_chain(subject->chains, row->chain)
							?: find_chain(base_chains, row->chain);
		struct instances list;

		assert(chain && subjects[subject_of_name(row->chain)] == subject);
		if (!exists(settings, now, row->chain, chain->when | row->when))
			continue;
		list = list_instances(settings, row->each);
		for (const struct instance *it = list.items; it < list.items + list.n; it++)
			for (uint8_t len = 4; len <= 16; len += 12)
				if (has_family(now, row->when, it, len))
					steps_visit_rule(row, it, len, settings, visit, arg);
		free(list.items);
	}
}

void rows_each(const struct ruleset_settings *settings, nft_rule_visit visit, void *arg)
{
	for (enum ruleset_subject subject = 0; subject < SUBJECTS; subject++)
		visit_rows(settings, subjects[subject], visit, arg);
}
