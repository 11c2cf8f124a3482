/* SPDX-License-Identifier: Apache-2.0 */
/* The input serves as a token's text, as the file `admission`, as a stranger's request, and as the
 * offer of a member that knows the token. A request must also be useless on another connection. */
#include "wire/peer/peer.h"

#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "base/text.h"

static void must(bool held)
{
	if (!held)
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct sign_pk key = { { 7 } };
	struct join_request request = { .name = "n1", .ticket.by = key }, asked;
	SCOPED_ARENA(arena);
	struct join joiner = { .random = { { 0, 1 } } }, member = { .random = { { 0, 2 } } };
	uint8_t buf[JOIN_ANSWER_LEN] = { 0 };
	struct writer w = writer_to(buf, sizeof(buf));
	struct join_offer offer = { 0 }, back;
	char text[TEXT_TOKEN_MAX + 1] = "";
	struct join_token token;

	if (size == 0)
		return 0;
	memcpy(text, data, MIN(size, TEXT_TOKEN_MAX));
	if (join_token_parse(text, &token))
		must(strcasecmp(text, join_token_text(TEXT_BUF(TOKEN), &token)) == 0);
	memcpy(buf, data, MIN(size, sizeof(buf)));
	(void)join_admission_decode((struct bytes){ data, size }, &arena, &(struct admission){ 0 });
	must(!join_read_request(&member, &key, (struct bytes){ buf, JOIN_REQUEST_LEN }, &asked));
	must(member.noise.curve_operations == 0);

	join_write_request(&joiner, &request, &w);
	must(join_request_token_id(writer_bytes(&w)) == token_id(&key));
	must(!join_read_request(&(struct join){ .preamble = { 1 } }, &key, writer_bytes(&w),
				&asked));
	must(!join_read_request(&member, &(struct sign_pk){ { 2 } }, writer_bytes(&w), &asked));
	must(join_read_request(&member, &key, writer_bytes(&w), &asked));

	memcpy(&offer, data, MIN(size, sizeof(offer)));
	w = writer_to(buf, sizeof(buf));
	must(join_write_offer(&member, &offer, &w));
	buf[size % sizeof(buf)] ^= size & 1;
	if (join_read_offer(&joiner, writer_bytes(&w), &back))
		must(!(size & 1) && back.code <= JOIN_HAS_LEFT &&
		     join_managers_decode(&back.managers).n <= MANAGERS_MAX &&
		     strlen(back.secret) < sizeof(back.secret) &&
		     strlen(back.settings) < sizeof(back.settings));
	return 0;
}
