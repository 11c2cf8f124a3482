/* SPDX-License-Identifier: Apache-2.0 */
#include "told.h"

#include "core/policy/policy.h"

void tell_really(struct policy_ctx *ctx, uint32_t ip, const char *name,
		 const struct held_identity *kind) __asm__("__real_slices_set_own");
void tell_maybe(struct policy_ctx *ctx, uint32_t ip, const char *name,
		const struct held_identity *kind) __asm__("__wrap_slices_set_own");

static bool pods_are_told;

void told_pods(bool told)
{
	pods_are_told = told;
}

void tell_maybe(struct policy_ctx *ctx, uint32_t ip, const char *name,
		const struct held_identity *kind)
{
	if (pods_are_told)
		tell_really(ctx, ip, name, kind);
}
