/* SPDX-License-Identifier: Apache-2.0 */
/* Holds the facts of network policy. */
#include "base/xalloc.h"
#include "core/policy_state.h"

struct policies *policies_new(void)
{
	return xcalloc(1, sizeof(struct policies));
}

void policies_free(struct policies *policies)
{
	if (!policies)
		return;
	kinds_done(policies);
	free(policies);
}
