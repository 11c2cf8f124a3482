/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the elements that nft.h wants in step with ways and pods, and runs its part of a pass. */
#include "io/kernel_state.h"

#include <stdlib.h>
#include <string.h>

#include "base/vec.h"

void kernel_table_note_ways(struct kernel *kernel, size_t n, const struct way_change *changes)
{
	for (size_t i = 0; i < n && kernel->due < KERNEL_DUE_AUDIT; i++) {
		const struct want_way *way = &changes[i].way;

		if (way->run.len || !way->dst.len)
			continue;
		for (size_t k = kernel->n_left; k-- > 0;)
			if (ip_eq(&kernel->left[k], &way->dst))
				kernel->left[k] = kernel->left[--kernel->n_left];
		if (!changes[i].before) {
			nft_want_member(kernel->nft, way->dst, true);
			continue;
		}
		kernel->left = vec_reserve(kernel->left, &kernel->cap_left, kernel->n_left + 1,
					   sizeof(*kernel->left));
		kernel->left[kernel->n_left++] = way->dst;
	}
}

static int compare_ips(const void *a, const void *b)
{
	return ip_cmp(a, b);
}

/* Two peers may have one address, so this reads all. An index would cost more than it saves: peers
 * seldom leave or move. */
void kernel_table_want_changes(struct kernel *kernel)
{
	const struct want_ways *ways = &kernel->want.ways;
	struct want_way way;

	if (kernel->n_left == 0)
		return;
	qsort(kernel->left, kernel->n_left, sizeof(*kernel->left), compare_ips);
	for (size_t i = 0; i < kernel->n_left; i++)
		nft_want_member(kernel->nft, kernel->left[i], false);
	for (size_t cursor = 0; ways->next(ways->ways, &cursor, &way) && !way.run.len;)
		if (bsearch(&way.dst, kernel->left, kernel->n_left, sizeof(way.dst), compare_ips))
			nft_want_member(kernel->nft, way.dst, true);
}

void kernel_table_want_all(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	const struct want_ways *ways = &kernel->want.ways;
	struct want_way way;

	nft_want(kernel->nft, &kernel->want);
	nft_forget_members(kernel->nft);
	for (size_t cursor = 0; ways->next(ways->ways, &cursor, &way) && !way.run.len;)
		if (way.dst.len)
			nft_want_member(kernel->nft, way.dst, true);
	for (size_t i = 0; i < pass->have.n_spared; i++)
		nft_want_member(kernel->nft, pass->have.spared[i], true);
	nft_forget_pods(kernel->nft);
	for (size_t i = 0; i < kernel->pods.n; i++) {
		const struct want_pod *pod = &kernel->pods.by[KERNEL_BY_NAME].items[i]->want;

		nft_want_pod(kernel->nft, pod->host_if, pod->ip, true);
	}
}

void kernel_table_pass(struct kernel_pass *pass)
{
	pass->table.code = 0;
	(void)nft_pass(pass->kernel->nft, &pass->nft, &pass->table);
	pass->kernel->sent += pass->nft.sent;
	pass->repaired[DRIFT_TABLE] += pass->nft.repaired;
	pass->repaired[DRIFT_FIREWALL] += pass->nft.reopened;
	pass->added += pass->nft.added;
}
