/* SPDX-License-Identifier: Apache-2.0 */
/* Any weftd.conf gives a sentence or settings, and a reload of the same file changes nothing. */
#include "config/config.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *argv[] = { (char[]){ "weftd" }, NULL }, *environment[] = { NULL };
	struct options_sources sources = { argv, environment, "host" };
	struct options options, defaults;
	struct options_changes changes;
	struct err err = { 0 };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	if (options_gather(&defaults, &sources, (struct bytes){ 0 }, &arena, &err) < 0)
		abort();
	if (options_gather(&options, &sources, (struct bytes){ data, size }, &arena, &err) == 0) {
		(void)options_compare(&defaults, &options, &arena);
		changes = options_compare(&options, &options, &arena);
		if (*changes.live || *changes.for_restart)
			abort();
		options_done(&options);
	} else if (!err.text[0]) {
		abort();
	}
	arena_done(&arena);
	return 0;
}
