/* SPDX-License-Identifier: Apache-2.0 */
/* Puts the clocks of this program forward, so that a test can be slow without sleeping. */
#pragma once

#include <time.h>

void clocks_pass(time_t seconds);
/* The monotonic clock stands still meanwhile. */
void clocks_suspend(time_t seconds);
