/* SPDX-License-Identifier: Apache-2.0 */
/* What status says of each state of a pair. The pair is planted, and the core takes no step. */
#include "core/private.h"
#include "lib/neighbours.h"

enum { LONG_UNANSWERED = 100 };

static struct harness harness;

static void check_pair(struct wg_pair pair, enum pair_state state, enum health_state health)
{
	const Weft__Local__Status *report;
	struct wg before;

	harness_init_alone(&harness);
	harness_start(&harness);
	harness_wait(&harness, 10000);
	harness_receive_member(&harness, harness_join(&harness, 6), member_update_of(6, 1, 1));
	before = harness.core->route.wg;
	pair.uid = uid_of(6);
	pair.peer.heard = true;
	if (wg_state_conduct(pair.state)->wanted != TRANSPORT_TUNNEL)
		pair.peer.rule = ENCRYPT_ALL;
	peers_sample(&harness.core->route, &pair.uid, 0)->verdict.state = PATH_REACHABLE;
	harness.core->node.settings.wg_port = 6786;
	harness.core->route.wg = (struct wg){ .n = 1, .pairs = &pair, .shown = true };
	report = report_gather(&harness.core->status, &(struct status_request){ 0 });
	CHECK_UINT(report->encryption->pairs[state - PAIR_IS_PLAIN]->value, 1);
	CHECK_INT(report->health, health);
	CHECK_SCREEN(report->verdict->what);
	for (size_t i = 0; i < report->n_warnings; i++)
		CHECK_SCREEN(report->warnings[i]->text);
	harness.core->route.wg = before;
	harness_done(&harness);
}

TEST(a_pair_is_encrypted_only_when_the_tunnel_is_closed)
{
	struct wg_pair pair = { .state = PAIR_ENCRYPTED };

	check_pair(pair, PAIR_IS_ENCRYPTED, HEALTH_WELL);
	pair.state = PAIR_WG_ROUTED;
	check_pair(pair, PAIR_IS_CHANGING, HEALTH_UNSURE);
	pair.n_probes = LONG_UNANSWERED;
	check_pair(pair, PAIR_IS_EXPOSED, HEALTH_BROKEN);
}

TEST(a_cut_pair_is_a_fault_with_its_reason)
{
	struct wg_pair pair = { .state = PAIR_CUT };

	check_pair(pair, PAIR_IS_CUT, HEALTH_BROKEN);
	pair.key.is_false = true;
	check_pair(pair, PAIR_IS_CUT, HEALTH_BROKEN);
	pair.peer.trouble = WG_PORT_TAKEN;
	check_pair(pair, PAIR_IS_CUT, HEALTH_BROKEN);
}

TEST(a_change_that_hangs_names_its_port)
{
	struct wg_pair pair = { .state = PAIR_VXLAN_OFFERED, .n_probes = LONG_UNANSWERED };

	check_pair(pair, PAIR_IS_CHANGING, HEALTH_UNSURE);
}

TEST(a_peer_that_does_not_learn_our_key_is_cut_off)
{
	struct wg_pair pair = { .state = PAIR_REKEYING };

	check_pair(pair, PAIR_IS_CHANGING, HEALTH_UNSURE);
	pair.n_probes = LONG_UNANSWERED;
	check_pair(pair, PAIR_IS_CUT, HEALTH_BROKEN);
}
