/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The policy engine and io/ruleset/ruleset without an agent, for test_policy_table.py. It makes
 * table inet weft in its network namespace. Each line of stdin is an order; `pass` and `allow`
 * answer in JSON.
 *
 *   put JSON, gone JSON          a namespace or a policy
 *   outer TIER ACTION JSON       the policy in another tier, with one action for all its rules
 *   remote IP COUNT POD          other nodes' pods; POD is JSON, or "-" for none
 *   local HOST_IF IP HELD POD
 *   known IP BLOCKS 0|1
 *   pod HOST_IF IP               it may send from this address
 *   no-conntrack                 from now on the kernel seems to lack it
 *   lend                         as ACTION_FILTER does
 *   pass, audit, allow HOST_IF IP
 */
#include <arpa/inet.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "core/acl/private.h"
#include "io/ruleset/ruleset.h"
#include "log/log.h"
#include "wire/k8s/objects.h"

static struct policies *policies;
static struct arena arena;
static struct ruleset *nft;
static char *rest; /* of the order */

static void must_do(bool done, const struct err *err)
{
	if (done)
		return;
	fprintf(stderr, "%s\n", err->text);
	exit(EXIT_FAILURE);
}

static const char *decode_word(void)
{
	return rest ? strsep(&rest, " \n") : "";
}

static uint32_t decode_number(void)
{
	return (uint32_t)strtoul(decode_word(), NULL, 10);
}

static uint32_t take_ip(void)
{
	return ntohl(inet_addr(decode_word()));
}

static struct object take_object(void)
{
	struct object object;
	struct err err = { 0 };

	must_do(objects_decode(bytes_of(rest), false, &arena, &object, &err), &err);
	return object;
}

/* Moves a NetworkPolicy into a tier of ClusterNetworkPolicy. */
static void put_outer(void)
{
	enum tier tier = decode_number();
	enum rule_action action = decode_number();
	struct object object = take_object();

	object.ns = "";
	object.policy.tier = tier;
	object.policy.subject.own_namespace = false;
	for (size_t d = 0; d < DIRECTIONS; d++) {
		struct policy_side *side = &object.policy.sides[d];
		struct policy_rule *rules =
			arena_memdup(&arena, side->rules, side->n_rules * sizeof(*rules));

		for (size_t i = 0; i < side->n_rules; i++)
			rules[i].action = action;
		side->rules = rules;
	}
	(void)acl_put(policies, &object);
}

static const struct held_identity *take_kind(void)
{
	return rest[0] == '-'
		       ? NULL
		       : identity_hold(policies, identity_pack(take_object().pod.identity, &arena));
}

static void set_remote(void)
{
	uint32_t ip = take_ip(), count = decode_number();
	const struct held_identity *kind = take_kind();

	for (uint32_t i = 0; i < count; i++)
		acl_set_remote(policies, ip + i, kind);
	identity_release(policies, kind);
}

static void set_local(void)
{
	struct local_pod pod = { .host_if = decode_word() };

	pod.ip = take_ip();
	pod.held = decode_number();
	pod.identity = take_kind();
	pod.ns = pod.identity ? pod.identity->ns : "";
	if (pod.identity)
		acl_set_local(policies, &pod);
	else
		acl_remove_local(policies, pod.host_if);
	ruleset_want_pod(nft, pod.host_if, pod.ip, pod.identity != NULL);
	identity_release(policies, pod.identity);
}

static void set_known(void)
{
	uint32_t ip = take_ip(), count = decode_number(), known = decode_number();

	for (uint32_t i = 0; i < count; i++)
		acl_set_known(policies, ip + i * BLOCK_SIZE, known);
}

static void want_pod(void)
{
	const char *host_if = decode_word();

	ruleset_want_pod(nft, host_if, take_ip(), true);
}

/* Linked with --wrap; only ruleset_tick() calls it. */
bool __wrap_features_find_new(struct netlink *nl, struct ruleset_settings *settings);
bool __wrap_features_find_new(struct netlink *nl, struct ruleset_settings *settings)
{
	(void)nl;
	settings->lacks[NFT_PART_CONNTRACK] = settings->lacks[NFT_PART_NAT] = true;
	return true;
}

static uint32_t count_reads(void)
{
	struct kernel_report report;

	ruleset_report_errors(nft, &report);
	return report.table_reads;
}

static void write_table(const char *verb)
{
	struct ruleset_report report = { 0 };
	struct err err = { 0 };
	uint32_t reads = count_reads();
	clock_t begin = clock();

	if (strcmp(verb, "audit") == 0)
		ruleset_audit(nft);
	if (strcmp(verb, "allow") == 0) {
		const char *host_if = decode_word();

		(void)ruleset_allow_pod(nft, host_if, take_ip(), &err);
	} else {
		(void)ruleset_pass(nft, &report, &err);
	}
	printf("{\"error\":\"%s\",\"sent\":%u,\"repaired\":%u,\"read\":%d,\"cpu_us\":%ld}\n",
	       err.code ? err.text : "", report.sent, report.repaired, count_reads() != reads,
	       (long)(clock() - begin));
	fflush(stdout);
}

static void obey(const char *verb)
{
	struct filter filter;
	struct object object;

	if (strcmp(verb, "put") == 0 || strcmp(verb, "gone") == 0) {
		object = take_object();
		object.gone = verb[0] == 'g';
		(void)acl_put(policies, &object);
	} else if (strcmp(verb, "outer") == 0) {
		put_outer();
	} else if (strcmp(verb, "remote") == 0) {
		set_remote();
	} else if (strcmp(verb, "local") == 0) {
		set_local();
	} else if (strcmp(verb, "known") == 0) {
		set_known();
	} else if (strcmp(verb, "pod") == 0) {
		want_pod();
	} else if (strcmp(verb, "no-conntrack") == 0) {
		(void)ruleset_tick(nft);
	} else if (strcmp(verb, "lend") == 0) {
		acl_export(policies, &arena, &filter);
		ruleset_want_filter(nft, &filter);
	} else {
		write_table(verb);
	}
}

int main(void)
{
	static const int groups[] = { NFNLGRP_NFTABLES };
	static const struct config config;
	struct forward forward = { .config = &config,
				   .tunnel.name = "weft-vx",
				   .range = { 0x0a200000, 12 },
				   .prefix6 = { { 0xfd, 0x77 } } };
	struct netlink nl, monitor;
	struct err err = { 0 };
	char *line = NULL;
	size_t size = 0;
	struct log log;

	must_do(netlink_open(&nl, NETLINK_NETFILTER, &err) == 0 &&
			netlink_open(&monitor, NETLINK_NETFILTER, &err) == 0 &&
			netlink_subscribe(&monitor, 1, groups, &err) == 0,
		&err);
	netlink_ignore(&monitor, nl.portid);
	log_init(&log, STDERR_FILENO, LOG_WARN, LOG_PLAIN);
	arena_init(&arena, ARENA_UNLIMITED);
	policies = acl_new();
	acl_set_range(policies, forward.range, forward.prefix6);
	nft = ruleset_new(&log, &nl, &monitor);
	ruleset_want(nft, &forward);
	while (getline(&line, &size, stdin) > 0) {
		rest = line;
		obey(decode_word());
		log_flush(&log);
		arena_reset(&arena);
	}
	free(line);
	ruleset_free(nft);
	acl_free(policies);
	arena_done(&arena);
	netlink_close(&monitor);
	netlink_close(&nl);
	return EXIT_SUCCESS;
}
