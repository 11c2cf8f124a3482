/* SPDX-License-Identifier: Apache-2.0 */
/* Large probes find MTU black holes, but they cost bandwidth on every path. */
#include "core/route/history.h"

#include "lib/check.h"

enum { FULL = 1450, N_PROBES = 100 };

static unsigned count_large_probes(struct path_history *history)
{
	unsigned n = 0;

	for (int i = 0; i < N_PROBES; i++)
		n += history_choose_size(history, FULL) == FULL;
	return n;
}

TEST(large_probes_become_rare_once_one_has_passed)
{
	struct path_history history = { 0 };
	struct instant now = { 1000 };

	CHECK(count_large_probes(&history) >= N_PROBES / 2);
	history_add_sent(&history, now);
	history_add_answer(&history, (struct history_probe){ 1, FULL }, FULL, now);
	CHECK(count_large_probes(&history) <= N_PROBES / 5);
	CHECK(count_large_probes(&history) > 0);
}
