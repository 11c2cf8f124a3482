/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The ledger that this agent shows has changed: every module that follows it is told, in order. */

struct core;

void view_changed(struct core *core);
void hooks_install(struct core *core);
