/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A read-only look inside the core after a step, for the simulator, unit tests and benches. */
#include "core/core.h"
#include "core/ledger/ledger.h"
#include "core/member/member.h"

struct inspect_pod {
	uint32_t ip;
	const char *container_id, *ifname, *state;
};

struct inspect_block {
	bool own, confirmed;
	uint64_t used, quarantined; /* bit i: address i of the block */
};

const struct ledger *core_inspect_view(const struct core *core);
const struct members *core_inspect_members(const struct core *core);
uint64_t core_inspect_epoch(const struct core *core); /* of my session, 0: none */
size_t core_inspect_pods(const struct core *core, struct inspect_pod *out, size_t cap);
size_t core_inspect_blocks(const struct core *core, uint32_t out[OWN_BLOCKS_MAX]); /* our own */
bool core_inspect_block(const struct core *core, uint32_t block, struct inspect_block *out);
/* Both hold the same statement of this member. */
bool core_inspect_agree(const struct core *core, const struct core *other, const struct uid *uid);
/* A uid without a record is not suspected, so it counts as alive. */
enum liveness core_inspect_liveness(const struct core *core, const struct uid *uid,
				    struct instant now);
const struct member *core_inspect_record(const struct core *core, const struct uid *uid);
/* Check the core's invariants. False: text names the broken one. */
bool core_inspect_sound(const struct core *core, char text[256]);
