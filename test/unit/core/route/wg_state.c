/* SPDX-License-Identifier: Apache-2.0 */
/* Properties of the whole table of transitions. wg.c tests when each event happens. */
#include "core/route/wg_state.h"

#include "lib/check.h"

/* wg_state_after() asserts the invariants, so this shows that no order of events can break one. */
TEST(every_event_is_safe_in_every_state_and_every_state_is_reached)
{
	bool reached[WG_STATE_COUNT] = { 0 };

	for (enum wg_state state = PAIR_PLAIN; state < WG_STATE_COUNT; state++)
		for (enum wg_event event = 0; event < WG_EVENT_COUNT; event++)
			if (wg_state_after(state, event) != state)
				reached[wg_state_after(state, event)] = true;
	for (enum wg_state state = PAIR_PLAIN; state < WG_STATE_COUNT; state++)
		CHECK(reached[state]);
}

TEST(one_timeout_seals_a_pair_that_must_encrypt)
{
	for (enum wg_state state = PAIR_PLAIN; state < WG_STATE_COUNT; state++)
		if (wg_state_conduct(state)->wanted != TRANSPORT_TUNNEL)
			CHECK(!wg_state_conduct(wg_state_after(state, ON_TIMEOUT))->accepts_vxlan);
}

TEST(a_state_probes_if_an_answer_would_change_it)
{
	for (enum wg_state state = PAIR_PLAIN; state < WG_STATE_COUNT; state++)
		CHECK_INT(wg_state_conduct(state)->probes,
			  wg_state_after(state, ON_ANSWER) != state ||
				  wg_state_after(state, ON_BOTH_MOVED) != state);
}

/* wg_pair.c raises one of these events whenever it looks at a pair. */
TEST(repeating_what_the_rules_call_for_changes_nothing)
{
	static const enum wg_event events[] = { [TRANSPORT_TUNNEL] = ON_RELAX,
						[TRANSPORT_WG] = ON_ENCRYPT,
						[TRANSPORT_NONE] = ON_NO_KEY };

	for (enum wg_state state = PAIR_PLAIN; state < WG_STATE_COUNT; state++)
		CHECK_INT(wg_state_after(state, events[wg_state_conduct(state)->wanted]), state);
}
