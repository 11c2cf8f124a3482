/* SPDX-License-Identifier: Apache-2.0 */
#include "core/policy/endpoints_private.h"

#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"

struct sheets *sheets_new(void)
{
	struct sheets *sheets = xcalloc(1, sizeof(*sheets));

	sheets->stand_ins_end_at = sheets->say_at = sheets->release_at = instant_never();
	return sheets;
}

void sheets_free(struct core *core)
{
	struct sheets *sheets = core->sheets;

	sheets_free_table(core);
	for (size_t i = 0; i < sheets->n_pods; i++) {
		kind_release(core->policies, sheets->pods[i].kind);
		free(sheets->pods[i].name);
	}
	bitmap_done(&sheets->known);
	bitmap_done(&sheets->with_node);
	bitmap_done(&sheets->missing);
	bitmap_done(&sheets->unsaid);
	bitmap_done(&sheets->outbid);
	bitmap_done(&sheets->too_heavy);
	bitmap_done(&sheets->held);
	free(sheets->pods);
	free(sheets->origins);
	free(sheets);
}

/* ---- whose word counts */

/* Pods live as long as a boot. A session may end under them. */
const struct peer_row *sheets_signer(const struct core *core, const struct sheet_head *head)
{
	const struct peer_row *row = ledger_member(&core->view, &head->owner);
	const struct peer_row *owner = sheets_owner(core, head->block);

	if (!row || !owner || !GUARD(sheet_own_block, row == owner) ||
	    !GUARD(sheet_same_boot, boot_eq(&row->boot, &head->boot)) ||
	    !GUARD(sheet_same_grant, core->view.blocks[head->block].changed == head->granted))
		return NULL;
	return row;
}

bool sheets_speaks_for(const struct core *core, const struct peer_row *owner)
{
	return owner && uid_eq(&owner->uid, &core->settings.uid) &&
	       boot_eq(&owner->boot, &core->settings.boot);
}

void sheets_own_changed(struct core *core, size_t block)
{
	bitmap_set(&core->sheets->unsaid, block);
	core->sheets->say_at = core->out.now;
}

size_t sheets_own_place(const struct sheets *sheets, uint32_t ip)
{
	return VEC_LOWER_BOUND(sheets->n_pods, i, sheets->pods[i].ip < ip);
}

const struct own_pod *sheets_own_pod(const struct core *core, uint32_t ip)
{
	const struct sheets *sheets = core->sheets;
	size_t at = sheets_own_place(sheets, ip);

	return at < sheets->n_pods && sheets->pods[at].ip == ip ? &sheets->pods[at] : NULL;
}

/* ---- what core/acl/acl is told */

static bool is_remote(const struct core *core, const struct sheet *sheet)
{
	return sheet && !uid_eq(&sheet->head.owner, &core->settings.uid);
}

static const struct held_kind *remote_kind(const struct core *core, const struct sheet *sheet,
					   uint64_t offset)
{
	const struct sheet_pod *pod = sheet_pod_at(sheet, offset);

	return pod && is_remote(core, sheet) ? pod->kind : NULL;
}

static void tell_pod(struct core *core, size_t block, uint64_t offset)
{
	policies_set_remote(core->policies, sheets_base(core, block) + (uint32_t)offset,
			    remote_kind(core, sheets_at(core, block), offset));
}

void sheets_set_known(struct core *core, size_t block, bool known)
{
	if (bitmap_test(&core->sheets->known, block) == known)
		return;
	if (known)
		bitmap_set(&core->sheets->known, block);
	else
		bitmap_clear(&core->sheets->known, block);
	policies_set_known(core->policies, sheets_base(core, block), known);
}

/* A known block stays so: from then on the kernel has nothing that this process did not want. The
 * owner's record belongs to it, for the node address. */
static void judge_knowledge(struct core *core, size_t block)
{
	const struct peer_row *owner = sheets_owner(core, block);
	const struct sheet *sheet = sheets_at(core, block);
	bool whole = !owner ||
		     (sheet && GUARD(known_with_kinds, !sheet->lacking) &&
		      GUARD(known_complete, !sheet->head.pending) &&
		      GUARD(known_with_record, members_by_uid(&core->members, &owner->uid)));

	if (whole || uid_eq(&owner->uid, &core->settings.uid))
		bitmap_clear(&core->sheets->missing, block);
	else
		bitmap_set(&core->sheets->missing, block);
	if (whole)
		sheets_set_known(core, block, true);
}

/* Address 1 of any block may be its owner's node address, and is never a pod's. It outlasts the
 * record of an ended session while the sheet does. */
static void tell_node(struct core *core, size_t block, const struct peer_row *owner)
{
	struct sheets *sheets = core->sheets;
	struct ip ip = owner ? members_underlay_ip(&core->members, &owner->uid) : (struct ip){ 0 };

	if (ip.len > 0) {
		bitmap_set(&sheets->with_node, block);
		policies_set_node(core->policies, sheets_base(core, block) + 1, ip);
	} else if (bitmap_test(&sheets->with_node, block) && !sheets_at(core, block)) {
		bitmap_clear(&sheets->with_node, block);
		policies_set_node(core->policies, sheets_base(core, block) + 1, ip);
	}
}

static void tell_range(struct core *core)
{
	struct sheets *sheets = core->sheets;

	if (sheets->range.len == core->settings.range.len &&
	    prefix48_eq(sheets->prefix6, core->ipv6.prefix))
		return;
	sheets->range = core->settings.range;
	sheets->prefix6 = core->ipv6.prefix;
	policies_set_range(core->policies, sheets->range, sheets->prefix6);
}

/* ---- the table */

static uint64_t summand_of(const struct sheet *sheet)
{
	return sheet && !sheet->lacking ? sheet_leaf(&sheet->head) : 0;
}

static void add_to_sums(struct sheets *sheets, uint32_t block, uint64_t amount)
{
	sheets->digest += amount;
	sheets->sums[sheets_bucket(block)] += amount;
}

/* Else the next pod at such an address could answer in a flow that one of our pods has begun. */
static void purge_gone(struct core *core, const struct sheet *old, const struct sheet *now)
{
	if (!is_remote(core, old) || policies_count(core->policies, OBJECT_POLICY) == 0)
		return;
	FOR_EACH_OFFSET (offset, old->head.used) {
		const struct sheet_pod *pod = sheet_pod_at(now, offset);

		if (!pod || strcmp(pod->entry.name, sheet_pod_at(old, offset)->entry.name) != 0)
			pods_purge_address(
				core, sheets_base(core, old->head.block) + (uint32_t)offset, true);
	}
}

static void put_sheet(struct core *core, uint32_t block, struct sheet *sheet)
{
	const struct sheet *now;
	struct sheet *old;

	add_to_sums(core->sheets, block, summand_of(sheet) - summand_of(sheets_at(core, block)));
	old = sheets_store(core, block, sheet);
	now = sheets_at(core, block);
	FOR_EACH_OFFSET (offset, (old ? old->head.used : 0) | (now ? now->head.used : 0))
		if (remote_kind(core, old, offset) != remote_kind(core, now, offset))
			tell_pod(core, block, offset);
	purge_gone(core, old, now);
	sheet_free(core->policies, old);
}

void sheets_keep(struct core *core, struct sheet *sheet)
{
	struct sheets *sheets = core->sheets;
	uint32_t block = sheet->head.block;

	sheet->since = core->out.now;
	if (sheet->lacking)
		sheets->stand_ins_end_at = instant_min(
			sheets->stand_ins_end_at, instant_add_ms(sheet->since, SHEETS_STAND_IN_MS));
	put_sheet(core, block, sheet);
	judge_knowledge(core, block);
}

bool sheets_resolve(struct core *core, struct sheet *sheet)
{
	uint64_t lacked = sheet->lacking;

	sheet_resolve(core->policies, sheet);
	if (sheet->lacking == lacked)
		return false;
	FOR_EACH_OFFSET (offset, lacked & ~sheet->lacking)
		tell_pod(core, sheet->head.block, offset);
	add_to_sums(core->sheets, sheet->head.block, summand_of(sheet));
	judge_knowledge(core, sheet->head.block);
	return true;
}

void sheets_end_stand_ins(struct core *core)
{
	struct sheets *sheets = core->sheets;

	sheets->stand_ins_end_at = instant_never();
	for (size_t block = 0; (block = bitmap_next(&sheets->missing, block)) != BITMAP_NONE;
	     block++) {
		struct sheet *sheet = sheets_at(core, block);
		struct instant at;

		if (!sheet || !sheet->lacking)
			continue;
		at = instant_add_ms(sheet->since, SHEETS_STAND_IN_MS);
		if (!instant_reached(core->out.now, at)) {
			sheets->stand_ins_end_at = instant_min(sheets->stand_ins_end_at, at);
			continue;
		}
		sheet_end_stand_ins(core->policies, sheet);
		FOR_EACH_OFFSET (offset, sheet->lacking)
			tell_pod(core, block, offset);
	}
}

/* ---- following the ledger */

static void follow_block(struct core *core, uint32_t block)
{
	const struct peer_row *owner = sheets_owner(core, block);
	const struct sheet *sheet = sheets_at(core, block);

	if (sheet && !sheets_signer(core, &sheet->head)) {
		/* An agent that lost its disk has a new uid, and still has its pods. */
		if (owner && boot_eq(&owner->boot, &sheet->head.boot) &&
		    !uid_eq(&owner->uid, &sheet->head.owner))
			sheets_set_known(core, block, false);
		put_sheet(core, block, NULL);
	}
	tell_node(core, block, owner);
	judge_knowledge(core, block);
	if (sheets_speaks_for(core, owner))
		sheets_own_changed(core, block);
}

void sheets_member_changed(struct core *core, const struct uid *uid)
{
	const struct ways *ways = &core->forwarding.ways;

	for (uint32_t i = ways_first_of(ways, uid); i != WAYS_NO_BLOCK; i = ways->blocks[i].next)
		follow_block(core, i);
}

void sheets_view_changed(struct core *core)
{
	struct sheets *sheets = core->sheets;
	const struct ledger *view = &core->view;
	bool anew = sheets->version == 0 || sheets->generation != view->generation ||
		    sheets->range.len != core->settings.range.len;

	tell_range(core);
	if (anew) {
		for (uint32_t i = 0;
		     i < core->forwarding.ways.n_blocks || sheets_next_block(core, i) < BLOCKS_MAX;
		     i++)
			follow_block(core, i);
	} else {
		struct ledger_walk walk = ledger_walk_after(view, sheets->version);

		while (ledger_walk_next(view, &walk))
			if (walk.peer)
				sheets_member_changed(core, &walk.peer->uid);
			else
				follow_block(core, walk.block);
	}
	sheets->version = view->version;
	sheets->generation = view->generation;
}

void sheets_start(struct core *core)
{
	core->sheets->incarnation = core->settings.incarnation;
	tell_range(core);
}

/* ---- questions */

uint64_t sheets_digest(const struct core *core)
{
	return core->sheets->digest;
}

const char *sheets_missing(const struct core *core)
{
	const struct bitmap *missing = &core->sheets->missing;

	if (!GUARD(missing_without_view, core->view.version > 0))
		return "the other nodes";
	for (size_t block = 0; (block = bitmap_next(missing, block)) != BITMAP_NONE; block++) {
		const struct peer_row *owner = sheets_owner(core, block);
		const struct member *member = owner ? members_by_uid(&core->members, &owner->uid)
						    : NULL;

		if (owner &&
		    (!member || accusations_liveness(core, member, core->out.now) != LIVENESS_DOWN))
			return owner->name;
	}
	return NULL;
}

const char *sheets_name_of(struct core *core, uint32_t ip)
{
	const struct sheet *sheet = sheets_at(core, (ip - core->settings.range.ip) / BLOCK_SIZE);
	const struct sheet_pod *pod = sheet_pod_at(sheet, ip % BLOCK_SIZE);
	const struct own_pod *own = sheets_own_pod(core, ip);

	if (pod && is_remote(core, sheet))
		return out_text(&core->out, "%s", pod->entry.name);
	return own ? out_text(&core->out, "%s", own->name) : NULL;
}

static bool is_called(const char *name, const char *wanted)
{
	return strcmp(wanted[0] == '/' ? name + strcspn(name, "/") : name, wanted) == 0;
}

static uint32_t find_remote(const struct core *core, const char *name, uint32_t after)
{
	for (size_t i = 0; i < core->sheets->table.n_whole; i++) {
		const struct sheet *sheet = core->sheets->table.whole[i];
		const struct sheet_pod *pod;

		if (!is_remote(core, sheet))
			continue;
		pod = sheet->pods;
		FOR_EACH_OFFSET (offset, sheet->head.used) {
			uint32_t ip = sheets_base(core, sheet->head.block) + (uint32_t)offset;

			if (is_called((pod++)->entry.name, name) && ip > after)
				return ip;
		}
	}
	return 0;
}

uint32_t sheets_find(const struct core *core, const char *name, uint32_t after)
{
	uint32_t remote = find_remote(core, name, after);

	for (size_t i = 0; i < core->sheets->n_pods; i++) {
		const struct own_pod *pod = &core->sheets->pods[i];

		if (pod->ip > after && (!remote || pod->ip < remote) && is_called(pod->name, name))
			return pod->ip;
	}
	return remote;
}

bool sheets_are_sound(const struct core *core)
{
	uint64_t sums[MEMBER_BUCKETS] = { 0 }, digest = 0;

	for (size_t block = 0; (block = sheets_next_block(core, block)) < BLOCKS_MAX; block++) {
		const struct sheet *sheet = sheets_at(core, block);

		if (!sheet || !sheets_signer(core, &sheet->head))
			return false;
		sums[sheets_bucket(sheet->head.block)] += summand_of(sheet);
		digest += summand_of(sheet);
	}
	return digest == core->sheets->digest &&
	       memcmp(sums, core->sheets->sums, sizeof(sums)) == 0;
}

/*
 * Stores the sheet of each block. An empty sheet is kept as a *blank*, in a third of the memory:
 * the view has the rest of its head. Only this file knows the difference.
 */

#define GRANT_MARK_MAX (UINT64_MAX >> 16)

struct blank {
	struct signature signature;
	uint32_t incarnation, version;
	uint64_t grant_mark : 48, block : 14, urgent : 1, bulk : 1;
};

_Static_assert(BLOCKS_MAX <= 1 << 14, "a blank names its block in 14 bits");

/* Shows whether the view still has the owner, boot and grant that were signed. The key is secret:
 * an owner that found two boots with one mark could make us pass on a wrong signature. */
static uint64_t grant_mark(const struct core *core, const struct sheet_head *head)
{
	struct siphash hash;

	siphash_init(&hash, core->settings.sign_key.seed);
	siphash_update(&hash, head->owner.b, sizeof(head->owner.b));
	siphash_update(&hash, head->boot.b, sizeof(head->boot.b));
	siphash_u64(&hash, head->granted);
	return siphash_final(&hash) & GRANT_MARK_MAX;
}

const struct peer_row *sheets_owner(const struct core *core, size_t block)
{
	const struct ledger *view = &core->view;

	if (block >= view->n_blocks || view->blocks[block].state != BLOCK_OWNED)
		return NULL;
	return ledger_member(view, &view->blocks[block].owner);
}

/* If the grant has ended, the sheet has neither owner nor boot, and so no signer. */
static void unfold_blank(const struct core *core, const struct blank *blank, struct sheet *ret)
{
	const struct peer_row *owner = sheets_owner(core, blank->block);
	struct sheet_head head = { .block = blank->block,
				   .incarnation = blank->incarnation,
				   .version = blank->version,
				   .hash = core->sheets->table.empty_hash,
				   .signature = blank->signature };

	*ret = (struct sheet){ .head = head, .urgent = blank->urgent, .bulk = blank->bulk };
	if (!owner)
		return;
	head.owner = owner->uid;
	head.boot = owner->boot;
	head.granted = core->view.blocks[blank->block].changed;
	if (grant_mark(core, &head) == blank->grant_mark)
		ret->head = head;
}

static bool fits_blank(const struct sheet_head *head)
{
	return !head->used && (head->incarnation | head->version) <= UINT32_MAX;
}

/* These two give the place that the block has, or would have. */
static bool find_blank(const struct sheet_table *table, size_t block, size_t *ret)
{
	*ret = VEC_LOWER_BOUND(table->n_blanks, i, (size_t)table->blanks[i].block < block);
	return *ret < table->n_blanks && (size_t)table->blanks[*ret].block == block;
}

static bool find_whole(const struct sheet_table *table, size_t block, size_t *ret)
{
	*ret = VEC_LOWER_BOUND(table->n_whole, i, table->whole[i]->head.block < block);
	return *ret < table->n_whole && table->whole[*ret]->head.block == block;
}

struct sheet *sheets_look_up(const struct core *core, size_t block, struct sheet *room)
{
	const struct sheet_table *table = &core->sheets->table;
	size_t at;

	if (find_whole(table, block, &at))
		return table->whole[at];
	if (!find_blank(table, block, &at))
		return NULL;
	unfold_blank(core, &table->blanks[at], room);
	return room;
}

size_t sheets_next_block(const struct core *core, size_t from)
{
	const struct sheet_table *table = &core->sheets->table;
	size_t at, next = BLOCKS_MAX;

	(void)find_whole(table, from, &at);
	if (at < table->n_whole)
		next = table->whole[at]->head.block;
	(void)find_blank(table, from, &at);
	if (at < table->n_blanks && (size_t)table->blanks[at].block < next)
		next = table->blanks[at].block;
	return next;
}

struct sheet *sheets_store(struct core *core, uint32_t block, struct sheet *sheet)
{
	struct sheet_table *table = &core->sheets->table;
	struct sheet *old = NULL;
	size_t at, blank_at;

	if (find_whole(table, block, &at)) {
		old = table->whole[at];
		VEC_REMOVE(table->whole, table->n_whole, at);
	}
	if (find_blank(table, block, &blank_at))
		VEC_REMOVE(table->blanks, table->n_blanks, blank_at);
	if (!sheet)
		return old;
	if (!fits_blank(&sheet->head)) {
		*VEC_INSERT(table->whole, table->n_whole, table->cap_whole, at) = sheet;
		return old;
	}
	table->empty_hash = sheet->head.hash;
	*VEC_INSERT(table->blanks, table->n_blanks, table->cap_blanks, blank_at) = (struct blank){
		.signature = sheet->head.signature,
		.incarnation = (uint32_t)sheet->head.incarnation,
		.version = (uint32_t)sheet->head.version,
		.grant_mark = grant_mark(core, &sheet->head) & GRANT_MARK_MAX,
		.block = block % BLOCKS_MAX,
		.urgent = sheet->urgent,
		.bulk = sheet->bulk,
	};
	sheet_free(core->policies, sheet);
	return old;
}

void sheets_free_table(struct core *core)
{
	struct sheet_table *table = &core->sheets->table;

	for (size_t i = 0; i < table->n_whole; i++)
		sheet_free(core->policies, table->whole[i]);
	free(table->whole);
	free(table->blanks);
}
