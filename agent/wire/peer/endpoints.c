/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/endpoints.h"

#include <errno.h>

#include "base/text.h"

static bool refuse_sheets(struct err *err, const char *why)
{
	err_refuse(err, EBADMSG, "%s", why);
	return false;
}

static bool take_head(const Weft__Peer__Sheet *from, struct sheet_head *ret, struct err *err)
{
	ret->granted = from->granted;
	ret->incarnation = from->incarnation;
	ret->version = from->version;
	ret->used = from->used;
	ret->pending = from->pending;
	if ((from->pending | from->given) & ~from->used)
		return refuse_sheets(err, "Sheet.used lacks an address of pending or given");
	return take_blocks(&from->block, 1, "Sheet.block", &ret->block, err) &&
	       take_uid(&from->owner, "Sheet.owner", &ret->owner, err) &&
	       take_bytes(&from->boot, "Sheet.boot", &ret->boot, sizeof(ret->boot), err) &&
	       take_bytes(&from->hash, "Sheet.hash", &ret->hash, sizeof(ret->hash), err) &&
	       take_bytes(&from->signature, "Sheet.signature", &ret->signature,
			  sizeof(ret->signature), err);
}

static bool take_pod_name(const ProtobufCBinaryData *from, struct arena *arena, const char **ret,
			  struct err *err)
{
	char *name;

	if (!take_room(arena, from->len + 1, 1, &name, err))
		return false;
	if (from->len > 0)
		memcpy(name, from->data, from->len);
	*ret = name;
	return (strlen(name) == from->len && text_is_name(name, POD_NAME_MAX)) ||
	       refuse_sheets(err, "Sheet.names has one that is empty, too long or not printable");
}

static bool take_sheet(const Weft__Peer__Sheet *from, struct arena *arena, struct sheet_update *ret,
		       struct err *err)
{
	size_t n = (size_t)__builtin_popcountll(from->given);
	struct sheet_entry *entries;

	if (from->n_names != n || from->kinds.len != n * sizeof(struct kind_id))
		return refuse_sheets(err, "Sheet has columns of different lengths");
	if (!take_head(from, &ret->head, err) ||
	    !take_room(arena, n, sizeof(*entries), &entries, err))
		return false;
	for (size_t i = 0; i < n; i++) {
		if (!take_pod_name(&from->names[i], arena, &entries[i].name, err))
			return false;
		memcpy(&entries[i].kind, from->kinds.data + i * sizeof(struct kind_id),
		       sizeof(struct kind_id));
	}
	ret->given = from->given;
	ret->entries = entries;
	return true;
}

bool sheets_take(const Weft__Peer__Sheets *from, struct arena *arena, struct sheet_batch *ret,
		 struct err *err)
{
	struct sheet_update *sheets;
	struct bytes *kinds;

	if (!take_room(arena, from->n_sheets, sizeof(*sheets), &sheets, err) ||
	    !take_room(arena, from->n_kinds, sizeof(*kinds), &kinds, err))
		return false;
	for (size_t i = 0; i < from->n_sheets; i++)
		if (!take_sheet(from->sheets[i], arena, &sheets[i], err))
			return false;
	for (size_t i = 0; i < from->n_kinds; i++)
		kinds[i] = (struct bytes){ from->kinds[i].data, from->kinds[i].len };
	*ret = (struct sheet_batch){ .n_sheets = from->n_sheets,
				     .sheets = sheets,
				     .n_kinds = from->n_kinds,
				     .kinds = kinds,
				     .page = from->page,
				     .n_done = from->done };
	return true;
}

static Weft__Peer__Sheet *give_sheet(const struct sheet_update *update, struct arena *arena)
{
	const struct sheet_head *head = &update->head;
	size_t n = (size_t)__builtin_popcountll(update->given);
	Weft__Peer__Sheet *to = give_room(arena, 1, sizeof(*to));
	struct kind_id *kinds = give_room(arena, n, sizeof(*kinds));

	weft__peer__sheet__init(to);
	to->block = head->block;
	to->owner = give_bytes(&head->owner, sizeof(head->owner));
	to->boot = give_bytes(&head->boot, sizeof(head->boot));
	to->granted = head->granted;
	to->incarnation = head->incarnation;
	to->version = head->version;
	to->used = head->used;
	to->pending = head->pending;
	to->hash = give_bytes(&head->hash, sizeof(head->hash));
	to->signature = give_bytes(&head->signature, sizeof(head->signature));
	to->given = update->given;
	to->n_names = n;
	to->names = give_room(arena, n, sizeof(*to->names));
	for (size_t i = 0; i < n; i++) {
		to->names[i] = give_bytes(update->entries[i].name, strlen(update->entries[i].name));
		kinds[i] = update->entries[i].kind;
	}
	to->kinds = give_bytes(kinds, n * sizeof(*kinds));
	return to;
}

Weft__Peer__Sheets *sheets_give(const struct sheet_batch *batch, struct arena *arena)
{
	Weft__Peer__Sheets *to = give_room(arena, 1, sizeof(*to));

	weft__peer__sheets__init(to);
	to->n_sheets = batch->n_sheets;
	to->sheets = give_room(arena, batch->n_sheets, sizeof(Weft__Peer__Sheet *));
	for (size_t i = 0; i < batch->n_sheets; i++)
		to->sheets[i] = give_sheet(&batch->sheets[i], arena);
	to->n_kinds = batch->n_kinds;
	to->kinds = give_room(arena, batch->n_kinds, sizeof(*to->kinds));
	for (size_t i = 0; i < batch->n_kinds; i++)
		to->kinds[i] = give_bytes(batch->kinds[i].data, batch->kinds[i].len);
	to->page = batch->page;
	to->done = batch->n_done;
	return to;
}

bool want_sheets_take(const Weft__Peer__WantSheets *from, struct arena *arena,
		      struct want_sheets *ret, struct err *err)
{
	uint32_t *blocks;

	if (from->n_leaves != from->n_blocks)
		return refuse_sheets(err, "WantSheets has columns of different lengths");
	if (from->kinds.len % sizeof(struct kind_id) != 0 ||
	    from->kinds.len / sizeof(struct kind_id) > FRAME_KINDS_MAX)
		return refuse_sheets(err, "WantSheets.kinds has too many ids, or a part of one");
	if (!take_room(arena, from->n_blocks, sizeof(*blocks), &blocks, err))
		return false;
	*ret = (struct want_sheets){ .n_blocks = from->n_blocks,
				     .blocks = blocks,
				     .leaves = from->leaves,
				     .n_kinds = from->kinds.len / sizeof(struct kind_id),
				     .kinds = (const struct kind_id *)from->kinds.data };
	return take_blocks(from->blocks, from->n_blocks, "WantSheets.blocks", blocks, err);
}

Weft__Peer__WantSheets *want_sheets_give(const struct want_sheets *want, struct arena *arena)
{
	Weft__Peer__WantSheets *to = give_room(arena, 1, sizeof(*to));

	weft__peer__want_sheets__init(to);
	to->n_blocks = to->n_leaves = want->n_blocks;
	to->blocks = (uint32_t *)(uintptr_t)want->blocks;
	to->leaves = (uint64_t *)(uintptr_t)want->leaves;
	to->kinds = give_bytes(want->kinds, want->n_kinds * sizeof(*want->kinds));
	return to;
}
