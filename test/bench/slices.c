/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What slices cost a real core (protocol.md 2.14). `slices NODES PODS KINDS` builds a cluster
 * (stage.h) whose played members have PODS pods each, and prints lines of "name value". It fails if
 * a joiner gets a pod or a kind twice, or a bound is passed.
 */
#include <sodium.h>
#include <stdio.h>

#include "heap.h"
#include "stage.h"

enum { EVENTS = 100, JOINER = STAGE_CORES - 1 };

static bool report(const char *name, double value, double most)
{
	printf("%s %.3f\n", name, value);
	if (value > most)
		fprintf(stderr, "%s is above %g\n", name, most);
	return value <= most;
}

static void play_pods(struct stage *stage, uint32_t end)
{
	for (uint32_t number = STAGE_CORES; number < end; number++) {
		stage_play(stage, number, PLAY_PODS);
		stage_pass(stage, 10);
	}
	stage_agree(stage);
}

/* It comes back after a kill, and all other real cores offer it everything. */
static bool measure_joiner(struct stage *stage, double n_pods)
{
	const struct cost *cost = &stage->costs[JOINER];
	bool good;

	stage_kill(stage, JOINER);
	memset(stage->costs, 0, sizeof(stage->costs));
	stage_start(stage, JOINER);
	for (uint32_t number = 1; number < JOINER; number++)
		stage_link(stage, number, JOINER);
	stage_agree(stage);
	stage_pass(stage, 10000);
	good = report("joiner_copies_of_a_pod", cost->entries_in / n_pods, 1.01);
	good &= report("joiner_copies_of_a_kind", cost->kinds_in / stage->n_identities, 1.01);
	printf("joiner_slice_bytes %.0f\njoiner_cpu_ms %.1f\n", cost->slice_bytes_in,
	       cost->all_ms + cost->signatures_ms);
	return good;
}

static bool measure_change(struct stage *stage)
{
	const struct cost *cost = &stage->costs[1];

	memset(stage->costs, 0, sizeof(stage->costs));
	stage->round++;
	play_pods(stage, STAGE_CORES + EVENTS);
	printf("change_cpu_ms %.3f\n", (cost->all_ms + cost->signatures_ms) / (double)EVENTS);
	return report("change_bytes_per_copy", cost->slice_bytes_in / cost->entries_in, 256);
}

int main(int argc, char **argv)
{
	uint32_t n = argc == 4 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;
	struct stage stage;
	double without_mib, n_pods;
	bool good;

	if (n < STAGE_CORES + EVENTS || n >= MEMBERS_MAX || sodium_init() < 0) {
		fputs("usage: slices NODES PODS KINDS, such as 1005 30 3000\n", stderr);
		return 2;
	}
	stage_init(&stage);
	stage_join(&stage, STAGE_CORES, n);
	for (uint32_t number = 1; number < STAGE_CORES; number++)
		stage_start(&stage, number);
	stage_agree(&stage);
	without_mib = heap_mib_of(stage.cores[1]);
	stage.pods_each = (uint32_t)strtoul(argv[2], NULL, 10);
	stage.n_identities = (uint32_t)strtoul(argv[3], NULL, 10);
	n_pods = (n - STAGE_CORES) * stage.pods_each;
	assert(stage.pods_each <= BLOCK_SIZE - 2 && stage.n_identities > 0 &&
	       stage.n_identities <= n_pods);
	play_pods(&stage, n);
	good = report("pods_heap_mib", heap_mib_of(stage.cores[1]) - without_mib, 10);
	good &= measure_joiner(&stage, n_pods);
	good &= measure_change(&stage);
	stage_done(&stage);
	return !good;
}
