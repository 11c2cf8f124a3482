/* SPDX-License-Identifier: Apache-2.0 */
/* One side hears the true beginning of a handshake, then whatever comes: no message gets through,
 * and a listener does no curve operation before the whole first message of Noise.
 *
 * Input: u8 bytes that are true | u8 which side | the rest of the stream. */
#include "lib/conn_pair.h"

enum { FIRST_MESSAGE_END = WIRE_PREAMBLE_LEN + 48 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct end honest[2], fresh[2];
	struct end victim;
	size_t n_true, side;

	if (!honest[0].secured) {
		ends_begin(fresh, KEY_A KEY_B, KEY_B KEY_A);
		memcpy(honest, fresh, sizeof(honest));
		ends_exchange(honest);
	}
	if (size < 2)
		return 0;
	side = data[1] & 1;
	victim = fresh[side];
	n_true = data[0] < honest[!side].n_sent ? data[0] : honest[!side].n_sent;
	end_receive(&victim, honest[!side].sent, n_true);
	end_receive(&victim, data + 2, size - 2);
	for (size_t i = 2;
	     i < size && n_true < honest[!side].n_sent && data[i] == honest[!side].sent[n_true];
	     i++)
		n_true++;
	if (victim.n_messages || victim.secured != (n_true == honest[!side].n_sent))
		abort();
	if (side == 1 && n_true < FIRST_MESSAGE_END && victim.conn.handshake.noise.curve_operations)
		abort();
	framing_done(&victim.conn);
	return 0;
}
