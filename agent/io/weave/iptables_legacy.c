/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes Weave Net's rules and chains from iptables-legacy, without its programs, which Weft's
 * image lacks.
 *
 * The kernel takes a table only as a whole: an array of entries, in which a jump is an offset. We
 * do what iptables does. Under its lock we read the array, leave Weave's entries out, correct the
 * offsets, replace the table, and add the old counters to the new entries. Other entries are copied
 * unread. A chain begins with an entry whose target ERROR holds its name; another ends the array.
 */
#include <netinet/in.h> /* before the kernel's own */

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <net/if.h> /* before the kernel's own */
#include <linux/netfilter_ipv4/ip_tables.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "io/firewall/firewall.h"
#include "io/weave/private.h"

#define LOCK "/run/xtables.lock"

enum { LOCK_TRIES = 6 * WEAVE_TRIES }; /* kube-proxy may hold it for many seconds */

struct entry {
	struct ipt_entry *data;
	uint32_t at, new_at; /* offsets; a removed entry gets the new offset of the next one */
	const char *chain;
	bool is_head, removed;
};

struct table {
	int fd;
	struct ipt_getinfo info;
	uint8_t *blob;
	size_t n, n_removed;
	struct entry *entries;
};

/* ---- reading */

/* The kernel has checked these sizes when it took the table. */
static struct xt_entry_target *target_of(struct ipt_entry *entry)
{
	return (void *)((uint8_t *)entry + entry->target_offset);
}

/* Returns a pointer to the entry's jump offset, or NULL. A rule without a target jumps to the next
 * entry. */
static int *offset_of(struct ipt_entry *entry)
{
	struct xt_standard_target *target = (void *)target_of(entry);

	return target->target.u.user.name[0] == '\0' && target->verdict >= 0 ? &target->verdict
									     : NULL;
}

static struct entry *entry_at(const struct table *table, uint32_t at)
{
	return &table->entries[VEC_LOWER_BOUND(table->n - 1, i, table->entries[i].at < at)];
}

/* The first entry of the chain that this one jumps to, or NULL. */
static struct entry *jump_of(const struct table *table, const struct entry *entry)
{
	const int *offset = offset_of(entry->data);
	struct entry *first = offset ? entry_at(table, (uint32_t)*offset) : NULL;

	return first && first > table->entries && first[-1].is_head ? first : NULL;
}

static void index_entries(struct table *table)
{
	static const char *const hooks[NF_INET_NUMHOOKS] = { "PREROUTING", "INPUT", "FORWARD",
							     "OUTPUT", "POSTROUTING" };
	const char *chain = "";
	size_t cap = 0;

	for (uint32_t at = 0; at < table->info.size;) {
		struct ipt_entry *data = (void *)(table->blob + at);
		struct xt_entry_target *target = target_of(data);
		bool is_head = strcmp(target->u.user.name, XT_ERROR_TARGET) == 0;

		for (unsigned hook = 0; hook < NF_INET_NUMHOOKS; hook++)
			if ((table->info.valid_hooks & 1u << hook) &&
			    table->info.hook_entry[hook] == at)
				chain = hooks[hook];
		if (is_head)
			chain = (const char *)target->data;
		*VEC_PUSH(table->entries, table->n, cap) = (struct entry){
			.data = data, .at = at, .chain = chain, .is_head = is_head
		};
		at += data->next_offset;
	}
}

static void forget_table(struct table *table)
{
	free(table->blob);
	free(table->entries);
	*table = (struct table){ .fd = table->fd };
}

static void read_rule(const struct table *table, const struct entry *entry, struct xt_rule *ret)
{
	const struct entry *first = jump_of(table, entry);

	xt_rule_read_legacy(entry->data, ret);
	if (first)
		snprintf(ret->target, sizeof(ret->target), "%s", first->chain);
}

static void mark_entries(struct table *table)
{
	bool in_weaves = false, in_builtin = false;

	for (size_t i = 0; i < table->n; i++) {
		struct entry *entry = &table->entries[i];
		struct xt_rule rule;

		if (i == 0 || entry->chain != entry[-1].chain) {
			in_weaves = weave_list_has(weave_chains, entry->chain);
			in_builtin = !entry->is_head &&
				     weave_list_has(weave_builtin_chains, entry->chain);
		}
		if (in_builtin)
			read_rule(table, entry, &rule);
		entry->removed =
			in_weaves ||
			(in_builtin && weave_list_has_rule(table->info.name, entry->chain, &rule));
		table->n_removed += entry->removed;
	}
}

static int read_table(struct table *table, const char *name, struct err *err)
{
	int result = -EAGAIN;

	for (int tries = 0; result == -EAGAIN && tries < WEAVE_TRIES; tries++) {
		forget_table(table);
		result = firewall_xt_table_read(table->fd, IPPROTO_IP, name, SIZE_MAX, &table->info,
						&table->blob, err);
	}
	if (result < 0)
		return result;
	index_entries(table);
	mark_entries(table);
	return 0;
}

/* ---- replacing */

static int check_jumps(const struct table *table, struct err *err)
{
	for (size_t i = 0; i < table->n; i++) {
		const struct entry *first = jump_of(table, &table->entries[i]);

		if (first && first->removed && !table->entries[i].removed)
			return err_refuse(err, EBUSY, "chain %s is not Weave's, and jumps to %s",
					  table->entries[i].chain, first->chain);
	}
	return 0;
}

static struct ipt_replace *build_table(struct table *table)
{
	struct ipt_replace *fresh = xcalloc(1, sizeof(*fresh) + table->info.size);

	for (size_t i = 0; i < table->n; i++) {
		table->entries[i].new_at = fresh->size;
		fresh->size += table->entries[i].removed ? 0 : table->entries[i].data->next_offset;
	}
	for (size_t i = 0; i < table->n; i++) {
		const struct entry *entry = &table->entries[i];
		int *offset;

		if (entry->removed)
			continue;
		offset = offset_of(memcpy((uint8_t *)fresh->entries + entry->new_at, entry->data,
					  entry->data->next_offset));
		if (offset)
			*offset = (int)entry_at(table, (uint32_t)*offset)->new_at;
	}
	for (unsigned hook = 0; hook < NF_INET_NUMHOOKS; hook++) {
		if (!(table->info.valid_hooks & 1u << hook))
			continue;
		fresh->hook_entry[hook] = entry_at(table, table->info.hook_entry[hook])->new_at;
		fresh->underflow[hook] = entry_at(table, table->info.underflow[hook])->new_at;
	}
	memcpy(fresh->name, table->info.name, sizeof(fresh->name));
	fresh->valid_hooks = table->info.valid_hooks;
	fresh->num_entries = (unsigned)(table->n - table->n_removed);
	fresh->num_counters = (unsigned)table->n;
	fresh->counters = xcalloc(table->n, sizeof(*fresh->counters));
	return fresh;
}

/* old: the counters at the moment of the replacement. */
static int restore_counters(const struct table *table, const struct xt_counters *old,
			    struct err *err)
{
	size_t size =
		sizeof(struct xt_counters_info) + (table->n - table->n_removed) * sizeof(*old);
	struct xt_counters_info *info = xcalloc(1, size);
	int result = 0;

	memcpy(info->name, table->info.name, sizeof(info->name));
	for (size_t i = 0; i < table->n; i++)
		if (!table->entries[i].removed)
			info->counters[info->num_counters++] = old[i];
	if (setsockopt(table->fd, IPPROTO_IP, IPT_SO_SET_ADD_COUNTERS, info, (socklen_t)size) < 0)
		result = err_set(err, errno, "restore the counters of the other rules");
	free(info);
	return result;
}

static int replace_table(struct table *table, struct err *err)
{
	struct ipt_replace *fresh = build_table(table);
	int result;

	if (setsockopt(table->fd, IPPROTO_IP, IPT_SO_SET_REPLACE, fresh,
		       (socklen_t)sizeof(*fresh) + fresh->size) < 0)
		result = err_set(err, errno, "replace the table");
	else
		result = restore_counters(table, fresh->counters, err);
	free(fresh->counters);
	free(fresh);
	return result;
}

/* Without the lock we could undo a change of kube-proxy's. The file is never created here: Weave's
 * first rule has created it on the host, and a file inside a container would lock out no other
 * program. */
static int lock_xtables(const char *root, struct err *err)
{
	char path[PATH_MAX];
	int fd;

	snprintf(path, sizeof(path), "%s" LOCK, root);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return err_set(err, errno, "open the host's '%s'", path);
	for (int tries = 0; tries < LOCK_TRIES; tries++) {
		if (flock(fd, LOCK_EX | LOCK_NB) == 0)
			return fd;
		weave_sweep_pause();
	}
	close(fd);
	return err_refuse(err, ETIMEDOUT, "another program has held %s for 30 s", path);
}

static int clean_table(struct table *table, const char *name, const char *root, struct err *err)
{
	int lock = lock_xtables(root, err);
	int result = lock < 0 ? lock : read_table(table, name, err);

	if (result == 0)
		result = check_jumps(table, err);
	if (result == 0 && table->n_removed > 0)
		result = replace_table(table, err);
	if (lock >= 0)
		close(lock);
	return result;
}

/* ---- all tables */

static void note_entries(struct weave_sweep *sweep, const struct table *table)
{
	for (size_t i = 0; i < table->n; i++) {
		const struct entry *entry = &table->entries[i];
		char text[XT_RULE_TEXT_MAX];
		struct xt_rule rule;

		if (entry->removed && entry->is_head)
			weave_sweep_note(sweep, "iptables-legacy -t %s, chain %s", table->info.name,
					 entry->chain);
		if (!entry->removed || !weave_list_has(weave_builtin_chains, entry->chain))
			continue;
		read_rule(table, entry, &rule);
		weave_sweep_note(sweep, "iptables-legacy -t %s %s", table->info.name,
				 xt_rule_text(text, entry->chain, &rule));
	}
}

static const char *hint_for(int code)
{
	if (code == ENOENT)
		return "in Kubernetes apply clean-weave.yaml; on the host itself run 'touch " LOCK
		       "'";
	return code == EBUSY ? "find that rule with iptables-legacy-save, remove it" : NULL;
}

/* Reports a list of tables that cannot be read. firewall_legacy_has() would treat it as empty. */
static void check_visibility(struct weave_sweep *sweep)
{
	static const char list[] = "/proc/self/net/ip_tables_names";
	struct err err;

	if (access(list, R_OK) == 0 || errno == ENOENT)
		return;
	err_set(&err, errno, "iptables-legacy: read '%s'", list);
	weave_sweep_fail(sweep, &err, "become root");
}

void weave_sweep_legacy(struct weave_sweep *sweep)
{
	check_visibility(sweep);
	for (const char *const *name = weave_tables; *name; name++) {
		struct table table = { 0 };
		struct err err = { 0 };
		int result;

		if (!firewall_legacy_has(FIREWALL_V4, *name))
			continue;
		table.fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
		result = table.fd < 0 ? err_set(&err, errno, "open a socket")
				      : read_table(&table, *name, &err);
		if (result == 0 && sweep->removes && table.n_removed > 0)
			result = clean_table(&table, *name, sweep->places->root, &err);
		if (result == 0) {
			note_entries(sweep, &table);
		} else {
			err_wrap(&err, "iptables-legacy -t %s", *name);
			weave_sweep_fail(sweep, &err, hint_for(err.code));
		}
		forget_table(&table);
		if (table.fd >= 0)
			close(table.fd);
	}
}
