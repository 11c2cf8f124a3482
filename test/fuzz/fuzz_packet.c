/* SPDX-License-Identifier: Apache-2.0 */
/* A refused packet: both ends have one family, and an answer has the same ends swapped.
 *
 * Input: the packet, from its IP header on. */
#include "wire/ctl/ctl.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes packet = { data, size };
	struct flow flow, answer;

	if (!packet_flow(packet, false, &flow))
		return 0;
	if (flow.from.len == 0 || flow.from.len != flow.to.len ||
	    !packet_flow(packet, true, &answer) || !ip_eq(&answer.from, &flow.to) ||
	    !ip_eq(&answer.to, &flow.from))
		abort();
	return 0;
}
