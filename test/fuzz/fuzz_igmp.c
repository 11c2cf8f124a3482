/* SPDX-License-Identifier: Apache-2.0 */
/* What a pod sends to a group: no fragment of it is larger than the listeners' MTU.
 *
 * Input: the packet, from its IP header on. */
#include "wire/ctl/ctl.h"

#include <stdlib.h>

enum { MTU = 100, TUNNEL_HEADERS = 22 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct membership records[IGMP_RECORDS_MAX];
	struct bytes packet = { data, size };

	if (igmp_read_report(packet, records) > IGMP_RECORDS_MAX)
		abort();
	for (size_t index = 0;; index++) {
		uint8_t buffer[IGMP_DATAGRAM_MAX];
		struct writer piece = writer_to(buffer, sizeof(buffer));

		if (!igmp_write_fragment(&piece, &(struct want_multicast){ 1, MTU }, packet, index))
			return 0;
		if (piece.len > MTU + TUNNEL_HEADERS || index > size)
			abort();
	}
}
