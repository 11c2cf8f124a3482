/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of local pods, with their addresses and states, and its log in /run. pod/lifecycle.c
 * moves a pod from state to state, one operation at a time. The record is written before the pod
 * gets its veth, and the ADD is answered after that.
 *
 *   (ADD) -> RECORDING -> ATTACHING -> UP -(DEL)-> DETACHING -> FREEING -> (gone)
 *               |           |           ^             ^  |
 *               |           +-----------|-- refused --+  |
 *               +-> (gone:              +-- not removed -+
 *                   not stored)         UP -> ATTACHING: the same ADD after a crash
 *
 *   (recorded by an earlier process, or adopted from its host veth) -> UP
 *
 * The log has an ALLOC record for each assigned address and a FREE record for each freed one, and
 * is compacted by rewriting it.
 */
#include "core/ipam/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/fsm.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "weft/host_veth.h"
#include "weft/net.h"

enum { LOG_SLACK = 1024 };

static const unsigned may_become[POD_STATE_COUNT] = {
	[POD_NONE] = MAY(POD_RECORDING) | MAY(POD_UP),
	[POD_RECORDING] = MAY(POD_ATTACHING),
	[POD_ATTACHING] = MAY(POD_UP) | MAY(POD_DETACHING),
	[POD_UP] = MAY(POD_DETACHING) | MAY(POD_ATTACHING),
	[POD_DETACHING] = MAY(POD_FREEING) | MAY(POD_UP),
	[POD_FREEING] = 0,
};

void pods_init(struct pods *pods)
{
	*pods = (struct pods){ .next_job = 1,
			       .rewrite_at = instant_never(),
			       .no_veth_until = instant_never() };
}

struct pod_caps pod_caps_copy(const struct pod_caps *caps)
{
	struct pod_caps copy = *caps;

	copy.network = caps->network ? xstrdup(caps->network) : NULL;
	copy.ports = caps->n_ports ? xmemdup(caps->ports, caps->n_ports * sizeof(*caps->ports))
				   : NULL;
	return copy;
}

struct pod_caps pod_caps_copy_into(struct arena *arena, const struct pod_caps *caps)
{
	struct pod_caps copy = *caps;

	copy.network = caps->network ? arena_strdup(arena, caps->network) : NULL;
	copy.ports = caps->n_ports ? arena_memdup(arena, caps->ports,
						  caps->n_ports * sizeof(*caps->ports))
				   : NULL;
	return copy;
}

void pod_caps_free(struct pod_caps *caps)
{
	free((void *)(uintptr_t)caps->network);
	free((void *)(uintptr_t)caps->ports);
	*caps = (struct pod_caps){ 0 };
}

static void pod_free(struct pods *pods, struct pod *pod)
{
	identity_release(pods->policies, pod->identity);
	pod_caps_free(&pod->caps);
	free(pod->renamed);
	free(pod->failure);
	free(pod->groups);
	free(pod);
}

void pods_done(struct pods *pods)
{
	for (size_t i = 0; i < pods->n; i++)
		pod_free(pods, pods->items[i]);
	free(pods->items);
	free(pods->freed);
	free(pods->left);
	*pods = (struct pods){ 0 };
}

/* ---- a pod's interface alias, MAC addresses and state */

void pod_alias(const struct pod *pod, char ret[static 256])
{
	size_t id = strlen(pod->container_id), name = strlen(pod->ifname);

	assert(id + 1 + name < 256);
	memcpy(ret, pod->container_id, id);
	ret[id] = '/';
	memcpy(ret + id + 1, pod->ifname, name + 1);
}

/* The MAC contains the IPv4 address, so that pods are easy to recognise in a packet capture. */
struct mac pod_mac_of(uint32_t ip)
{
	return (struct mac){ .b = { WEFT_MAC_BEGIN, (uint8_t)(ip >> 24), (uint8_t)(ip >> 16),
				    (uint8_t)(ip >> 8), (uint8_t)ip } };
}

struct mac pod_mac(const struct pod *pod)
{
	return mac_is_zero(&pod->caps.mac) ? pod_mac_of(pod->ip) : pod->caps.mac;
}

struct mac pod_host_mac(void)
{
	return (struct mac){ .b = { WEFT_HOST_MAC } };
}

enum pod_status pod_status_of(const struct pod *pod)
{
	static const enum pod_status shown[POD_STATE_COUNT] = {
		[POD_NONE] = POD_IS_NEW,
		[POD_RECORDING] = POD_IS_RECORDING,
		[POD_ATTACHING] = POD_IS_ATTACHING,
		[POD_UP] = POD_IS_UP,
		[POD_DETACHING] = POD_IS_DETACHING,
		[POD_FREEING] = POD_IS_DETACHING,
	};

	if (pod_lost_veth(pod))
		return POD_IS_UNPLUGGED;
	return pod->state == POD_UP && pod->orphan ? POD_IS_ORPHAN : shown[pod->state];
}

void pod_give_up_at(struct pods *pods, struct pod *pod, struct instant at)
{
	pod->no_veth_until = at;
	pods->no_veth_until = instant_min(pods->no_veth_until, at);
}

static void mark_busy(struct pods *pods, struct pod *pod, bool busy)
{
	struct pod **at = &pods->busy;

	while (*at && *at != pod)
		at = &(*at)->next_busy;
	if (busy && !*at) {
		pod->next_busy = pods->busy;
		pods->busy = pod;
	} else if (!busy && *at) {
		*at = pod->next_busy;
	}
}

void pod_become(struct pods *pods, struct pod *pod, enum pod_state next, struct instant now)
{
	STATE_MOVE(may_become, pod->state, next);
	mark_busy(pods, pod, next != POD_UP);
	pod->since = now;
	pod->job = 0;
	pod->tag = 0;
	pod_give_up_at(pods, pod,
		       pod_lost_veth(pod) ? instant_add_ms(now, POD_NO_VETH_MS) : instant_never());
}

/* ---- the table of pods, sorted by container ID and interface name */

static int key_cmp(const struct pod *pod, const char *container_id, const char *ifname)
{
	int order = strcmp(pod->container_id, container_id);

	return order ? order : strcmp(pod->ifname, ifname);
}

static size_t pod_position(const struct pods *pods, const char *container_id, const char *ifname)
{
	return VEC_LOWER_BOUND(pods->n, i, key_cmp(pods->items[i], container_id, ifname) < 0);
}

struct pod *pods_find(const struct pods *pods, const char *container_id, const char *ifname)
{
	size_t at = pod_position(pods, container_id, ifname);

	return at < pods->n && key_cmp(pods->items[at], container_id, ifname) == 0 ? pods->items[at]
										   : NULL;
}

size_t pods_first_of(const struct pods *pods, const char *container_id)
{
	return pod_position(pods, container_id, "");
}

uint32_t pods_oldest_s(const struct pods *pods)
{
	uint32_t oldest = 0;

	for (size_t i = 0; i < pods->n; i++) {
		const struct pod *pod = pods->items[i];
		/* A pod that was adopted from the kernel has no start time, and counts as older
		 * than any recorded pod. */
		uint32_t made = pod->made_at_s ? (uint32_t)pod->made_at_s : 1;

		if (pod->state == POD_UP && pod->has_veth && (oldest == 0 || made < oldest))
			oldest = made;
	}
	return oldest;
}

bool pods_have_clients(const struct pods *pods)
{
	for (size_t i = 0; i < pods->n; i++)
		if (pod_is_client(pods->items[i]))
			return true;
	return false;
}

struct pod *pods_by_ip(const struct pods *pods, uint32_t ip)
{
	for (size_t i = 0; i < pods->n; i++)
		if (pods->items[i]->ip == ip)
			return pods->items[i];
	return NULL;
}

struct pod *pods_by_job(const struct pods *pods, uint32_t job)
{
	for (struct pod *pod = pods->busy; pod; pod = pod->next_busy)
		if (pod->job == job)
			return pod;
	return NULL;
}

struct pod *pods_by_host_if(const struct pods *pods, const char *host_if)
{
	for (size_t i = 0; i < pods->n; i++)
		if (strcmp(pods->items[i]->host_if, host_if) == 0)
			return pods->items[i];
	return NULL;
}

struct foreign_veth *pods_find_foreign(const struct pods *pods, const char *host_if)
{
	for (size_t i = 0; i < pods->n_left; i++)
		if (strcmp(pods->left[i].end.host_if, host_if) == 0)
			return &pods->left[i];
	return NULL;
}

/* Copies the string to *at, advances *at past it, and returns the copy. */
static const char *put_string(char **at, const char *text)
{
	size_t size = strlen(text) + 1;
	char *put = memcpy(*at, text, size);

	*at += size;
	return put;
}

struct pod *pods_insert(struct pods *pods, const struct record_pod *record, enum pod_state first,
			struct instant now)
{
	size_t position = pod_position(pods, record->container_id, record->ifname);
	size_t size = strlen(record->container_id) + strlen(record->ifname) + strlen(record->pod) +
		      strlen(record->netns) + 4;
	struct pod *pod = xcalloc(1, sizeof(*pod) + size);
	char *at = pod->strings;

	pod->container_id = put_string(&at, record->container_id);
	pod->ifname = put_string(&at, record->ifname);
	pod->name = put_string(&at, record->pod);
	pod->netns = put_string(&at, record->netns);
	pod->caps = pod_caps_copy(&record->caps);
	pod->number = record->number;
	pod->made_at_s = record->made_at_s;
	pod->ip = record->ip;
	pod->prefix6 = record->prefix6;
	pod->ipv6_only = record->ipv6_only;
	pod->mtu = record->mtu;
	memcpy(pod->uid, record->uid, sizeof(pod->uid));
	for (size_t i = 0; i < record->n_groups; i++)
		*VEC_PUSH(pod->groups, pod->n_groups, pod->cap_groups) =
			(struct pod_group){ record->groups[i], now };
	host_veth_name(record->container_id, record->ifname, pod->host_if);
	if (record->identity.len > 0)
		pod->identity = identity_hold(pods->policies, record->identity);
	pod_become(pods, pod, first, now);
	*VEC_INSERT(pods->items, pods->n, pods->cap, position) = pod;
	return pod;
}

void pods_rename(struct pods *pods, struct pod *pod, const char *name, const char *netns,
		 struct bytes identity)
{
	char *at = xmalloc(strlen(name) + strlen(netns) + 2);

	free(pod->renamed);
	pod->renamed = at;
	pod->name = put_string(&at, name);
	pod->netns = put_string(&at, netns);
	identity_release(pods->policies, pod->identity);
	pod->identity = identity.len > 0 ? identity_hold(pods->policies, identity) : NULL;
}

void pods_remove(struct pods *pods, struct pod *pod)
{
	size_t at = pod_position(pods, pod->container_id, pod->ifname);

	assert(at < pods->n && pods->items[at] == pod);
	VEC_REMOVE(pods->items, pods->n, at);
	mark_busy(pods, pod, false);
	pod_free(pods, pod);
}

/* ---- quarantined addresses */

/* `freed` lists the quarantined addresses that are outside our current blocks. This removes `ip`
 * from the list, along with every address whose quarantine has ended. */
static void forget_freed(struct pods *pods, uint32_t ip, struct instant now)
{
	for (size_t i = pods->n_freed; i-- > 0;)
		if (pods->freed[i].ip == ip ||
		    instant_reached(now, instant_add_ms(pods->freed[i].at, QUARANTINE_MS)))
			pods->freed[i] = pods->freed[--pods->n_freed];
}

static void note_freed(struct pods *pods, uint32_t ip, struct instant at)
{
	forget_freed(pods, ip, at);
	*VEC_PUSH(pods->freed, pods->n_freed, pods->cap_freed) =
		(struct freed_address){ .ip = ip, .at = at };
}

void pods_quarantine(struct pods *pods, struct blocks *blocks, uint32_t ip, struct instant at)
{
	if (blocks_of_ip(blocks, ip))
		blocks_free(blocks, ip, at);
	else
		note_freed(pods, ip, at);
}

/* ---- the log in /run */

struct record *pods_log_append(struct ipam_ctx *ctx, enum record_type type, uint64_t tag)
{
	struct record *record = out_store(ctx->out, STORE_PODS,
					  tag ? tag : PODS_TAG | ++ctx->pods.next_tag, false, 1);

	record->type = type;
	ctx->pods.log_records++;
	return record;
}

/* Copies a pod into an ALLOC or FREE record. The record is already zeroed, so the strings can be
 * copied without their terminating NUL. */
static void fill_record(struct ipam_ctx *ctx, const struct pod *pod, struct record *record)
{
	struct record_pod *ret = &record->pod;

	if (record->type == RECORD_FREE)
		ret->freed_at = ctx->out->now;
	memcpy(ret->container_id, pod->container_id, strlen(pod->container_id));
	memcpy(ret->ifname, pod->ifname, strlen(pod->ifname));
	memcpy(ret->pod, pod->name, strlen(pod->name));
	memcpy(ret->netns, pod->netns, strlen(pod->netns));
	ret->ip = pod->ip;
	ret->prefix6 = pod->prefix6;
	ret->ipv6_only = pod->ipv6_only;
	ret->number = pod->number;
	ret->mtu = pod->mtu;
	ret->made_at_s = pod->made_at_s;
	if (record->type != RECORD_ALLOC)
		return;
	memcpy(ret->uid, pod->uid, sizeof(ret->uid));
	for (size_t i = 0; i < pod->n_groups; i++)
		ret->groups[ret->n_groups++] = pod->groups[i].address;
	/* `caps` holds what the runtime requested in its ADD, such as host ports. We do not have
	 * that request for an adopted pod, which is recognised by its missing network name. Its
	 * host ports were merely read from the kernel, and are not saved. */
	if (pod->caps.network)
		ret->caps = pod_caps_copy_into(&ctx->out->arena, &pod->caps);
	/* `identity` holds the pod's labels. The record needs its own copy, because it is written
	 * later, when a change of labels may have freed the original. */
	if (pod->identity)
		ret->identity = identity_bytes(pod->identity, &ctx->out->arena);
}

uint64_t pods_log(struct ipam_ctx *ctx, enum record_type type, const struct pod *pod)
{
	uint64_t tag = PODS_TAG | ++ctx->pods.next_tag;

	fill_record(ctx, pod, pods_log_append(ctx, type, tag));
	return tag;
}

void pods_log_view(struct ipam_ctx *ctx)
{
	struct record *record = pods_log_append(ctx, RECORD_VIEW, 0);

	record->view_version = ctx->replica->trust.least_version;
	record->view_prefix6 = ctx->ipv6.prefix;
}

static size_t count_quarantined(const struct ipam_ctx *ctx)
{
	size_t n = ctx->pods.n_freed;

	for (size_t i = 0; i < ctx->blocks.n; i++)
		n += (size_t)__builtin_popcountll(ctx->blocks.own[i]->quarantined);
	return n;
}

static struct record freed_record(uint32_t ip, struct instant at)
{
	return (struct record){ .type = RECORD_FREE, .pod = { .ip = ip, .freed_at = at } };
}

/* Quarantined addresses are written as FREE records, so that their quarantine survives a
 * restart. */
static size_t rewrite_quarantined(const struct ipam_ctx *ctx, struct record *records)
{
	const struct pods *pods = &ctx->pods;
	size_t n = 0;

	for (size_t i = 0; i < pods->n_freed; i++)
		records[n++] = freed_record(pods->freed[i].ip, pods->freed[i].at);
	for (size_t i = 0; i < ctx->blocks.n; i++) {
		const struct own_block *block = ctx->blocks.own[i];

		for (uint64_t map = block->quarantined; map; map &= map - 1) {
			uint32_t offset = (uint32_t)__builtin_ctzll(map);

			records[n++] = freed_record(block->base + offset, block->freed_at[offset]);
		}
	}
	return n;
}

static void rewrite_log(struct ipam_ctx *ctx)
{
	struct pods *pods = &ctx->pods;
	struct record mark = { 0 }, *records;
	size_t n_marks = ctx->hooks->policy_mark(ctx->top, &mark), n = 0;
	size_t total = 2 + n_marks + count_quarantined(ctx) + pods->n;

	records = out_store(ctx->out, STORE_PODS, PODS_TAG | ++pods->next_tag, true, total);
	records[n].type = RECORD_CHECKPOINT;
	records[n++].checkpoint = ctx->persist.checkpoint;
	records[n].type = RECORD_VIEW;
	records[n].view_prefix6 = ctx->ipv6.prefix;
	records[n++].view_version = ctx->replica->trust.least_version;
	if (n_marks > 0)
		records[n++] = mark;
	n += rewrite_quarantined(ctx, records + n);
	for (size_t i = 0; i < pods->n; i++) {
		/* A pod in state FREEING is still in the table, but its FREE record has already
		 * gone to the file that we are replacing. Write FREE again, because an ALLOC record
		 * would bring the pod back after a restart. */
		bool going = pods->items[i]->state == POD_FREEING;

		records[n].type = going ? RECORD_FREE : RECORD_ALLOC;
		fill_record(ctx, pods->items[i], &records[n++]);
	}
	pods->rewrite_at = instant_never();
	pods->log_records = n;
}

void pods_run(struct ipam_ctx *ctx)
{
	struct pods *pods = &ctx->pods;
	bool repair = instant_reached(ctx->out->now, pods->rewrite_at);

	/* Compact the log when most of its records are obsolete. A rewrite keeps one record for
	 * each pod and each quarantined address, so the threshold must grow with both, or each
	 * rewrite would trigger another. */
	if (repair || pods->log_records > 4 * pods->n + 2 * count_quarantined(ctx) + LOG_SLACK)
		rewrite_log(ctx);
}

/* ---- loading the log at startup */

void pods_load_record(struct pods *pods, const struct record *record, struct instant now)
{
	struct pod *old = pods_find(pods, record->pod.container_id, record->pod.ifname);

	pods->log_records++;
	if (old)
		pods_remove(pods, old);
	if (record->type == RECORD_FREE) {
		note_freed(pods, record->pod.ip, instant_min(record->pod.freed_at, now));
		return;
	}
	/* If an earlier pod in the log still has this address, that pod is gone but its FREE record
	 * was lost, for example because /run was full. Remove it now. */
	old = pods_by_ip(pods, record->pod.ip);
	if (old)
		pods_remove(pods, old);
	forget_freed(pods, record->pod.ip, now);
	pods_insert(pods, &record->pod, POD_UP, now)->earlier = true;
}

void pods_take_addresses(struct pods *pods, struct blocks *blocks, const struct own_block *block)
{
	for (size_t i = pods->n_freed; i-- > 0;) {
		struct freed_address freed = pods->freed[i];

		if (blocks_of_ip(blocks, freed.ip) != block)
			continue;
		blocks_free(blocks, freed.ip, freed.at);
		pods->freed[i] = pods->freed[--pods->n_freed];
	}
	for (size_t i = 0; i < pods->n; i++)
		if (blocks_of_ip(blocks, pods->items[i]->ip) == block)
			blocks_use(blocks, pods->items[i]->ip);
}

void pods_purge_address(struct ipam_ctx *ctx, uint32_t ip, bool remote)
{
	struct action *action = out_add(ctx->out, ACTION_PURGE);

	action->purge_ip = ip;
	action->purge_prefix6 = ctx->ipv6.prefix;
	action->purge_remote = remote;
}
