/* SPDX-License-Identifier: Apache-2.0 */
#include "base/fsm.h"

#include "lib/aborts.h"
#include "lib/check.h"

enum lamp { OFF, ON, BROKEN, LAMP_COUNT };

static const unsigned may_become[LAMP_COUNT] = {
	[OFF] = MAY(ON),
	[ON] = MAY(OFF) | MAY(BROKEN),
	[BROKEN] = 0,
};

TEST(legal_moves_are_made)
{
	enum lamp lamp = OFF;

	STATE_MOVE(may_become, lamp, ON);
	CHECK_INT(lamp, ON);
	STATE_MOVE(may_become, lamp, BROKEN);
	CHECK_INT(lamp, BROKEN);
}

static void light_a_broken_lamp(void)
{
	enum lamp lamp = BROKEN;

	STATE_MOVE(may_become, lamp, ON);
}

TEST(any_other_aborts)
{
	CHECK(aborts(light_a_broken_lamp));
}
