/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `shaken N`: the five real cores among N members (stage.h) are killed and cut off while the
 * cluster changes. After each fault they must agree, and no block may have lost its owner.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "inspect.h"
#include "stage.h"

enum { CHANGES = 50, ROUNDS = 5, OUTAGE_MS = 10000 };

static struct stage stage;
static struct ledger agreed;
static uint32_t n_members, n_changed = STAGE_CORES;

static void change_cluster(void)
{
	stage_join(&stage, n_members, n_members + CHANGES);
	n_members += CHANGES;
	for (int i = 0; i < CHANGES; i++) {
		stage_play(&stage, n_changed++, PLAY_JOIN | PLAY_MOVED);
		stage_pass(&stage, 10);
	}
}

static void expect_agreement(const char *after)
{
	const struct ledger *view = &stage.cores[0]->node.view;
	struct instant healed = stage.now;
	char text[256];

	fprintf(stderr, "%s: ", after);
	stage_agree(&stage);
	fprintf(stderr, "%u members agreed after %lld ms\n", n_members,
		(long long)instant_diff_ms(stage.now, healed));
	assert(view->n_attached == n_members && view->version >= agreed.version);
	assert(view->n_taken == n_members + n_changed - STAGE_CORES);
	for (uint32_t i = 0; i < agreed.n_blocks; i++)
		assert(agreed.blocks[i].state != BLOCK_OWNED ||
		       uid_eq(&agreed.blocks[i].owner, &view->blocks[i].owner));
	for (int i = 0; i < STAGE_CORES; i++) {
		const struct core *core = stage.cores[i];

		assert(core_inspect_sound(core, text) && route_is_sound(&core->route));
		assert(!core->member.conns.n_bans &&
		       !core->node.out.counters[METRIC_FALSE_LEDGER_COPIES] &&
		       !core->node.out.counters[METRIC_LEDGER_ROWS_REFUSED]);
	}
	ledger_copy(&agreed, view);
	stage_pass(&stage, OUTAGE_MS);
}

static void shake_members(void)
{
	stage_kill(&stage, 1);
	change_cluster();
	stage_pass(&stage, OUTAGE_MS);
	stage_start(&stage, 1);
	expect_agreement("a member was killed");

	stage_cut_off(&stage, 2, true);
	change_cluster();
	stage_cut_off(&stage, 3, true);
	change_cluster();
	stage_pass(&stage, OUTAGE_MS);
	assert(stage.cores[2]->node.view.version < stage.cores[3]->node.view.version);
	stage_cut_off(&stage, 2, false);
	stage_cut_off(&stage, 3, false);
	expect_agreement("two members were cut off");
}

static void shake_leader(void)
{
	stage_cut_off(&stage, 0, true);
	stage_pass(&stage, OUTAGE_MS);
	stage_cut_off(&stage, 0, false);
	expect_agreement("the leader was cut off");
	change_cluster();
	expect_agreement("it has served again");

	stage_kill(&stage, 0);
	stage_pass(&stage, OUTAGE_MS);
	stage_start(&stage, 0);
	expect_agreement("the leader was killed");
	change_cluster();
	expect_agreement("it has served again");
}

int main(int argc, char **argv)
{
	uint32_t n = argc > 1 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;

	if (n < 1000 || n > MEMBERS_MAX || sodium_init() < 0) {
		fprintf(stderr, "usage: shaken 1000..%d\n", MEMBERS_MAX);
		return 2;
	}
	n_members = n - ROUNDS * CHANGES;
	stage_init(&stage);
	stage_join(&stage, STAGE_CORES, n_members);
	for (uint32_t number = 1; number < STAGE_CORES; number++)
		stage_start(&stage, number);
	expect_agreement("all have started");
	shake_members();
	shake_leader();
	ledger_done(&agreed);
	stage_done(&stage);
	return 0;
}
