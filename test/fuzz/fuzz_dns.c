/* SPDX-License-Identifier: Apache-2.0 */
/* weft-dns answers with a valid message or not at all, and tells the network blog nothing of shop.
 *
 * Input: a query. It also serves as a damaged table. */
#include "dns/dns.h"

#include <arpa/nameser.h>
#include <assert.h>

static const char table[] = "=10.32.0.2 shop db.shop.weft\n"
			    "=fd00::a20:2 shop db.shop.weft\n"
			    "@ range 10.32.0.0/12\n"
			    "@ range fd00::/48\n"
			    "@10.32.0.2 +b 172.18.0.2\n"
			    "@10.32.0.2 ask docker\n"
			    "@10.32.0.2 bridge b\n"
			    "@10.32.0.2 network shop\n"
			    "@10.32.0.2 network weft\n"
			    "@10.32.0.3 network blog\n"
			    "db shop 10.32.0.2\n"
			    "db shop fd00::a20:2\n"
			    "db shop ~10.32.1.2\n"
			    "db.prod +pod 10.32.0.4\n";

/* Returns the number of records. */
static unsigned ask(struct bytes names, uint32_t client, struct bytes message)
{
	uint8_t room[NS_PACKETSZ];
	struct writer reply = writer_to(room, sizeof(room));
	ns_msg parsed;

	if (answer_query(names, &(struct query){ ip_from4(client), message }, &reply) ==
	    ANSWER_IGNORE)
		return 0;
	assert(!reply.broken && ns_initparse(room, (int)reply.len, &parsed) == 0);
	return ns_msg_count(parsed, ns_s_an);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t for_db[] = "id\0\0\0\1\0\0\0\0\0\0\2db\4shop\4weft\0\0\1\0\1";
	struct bytes input = { data, size }, query = { for_db, sizeof(for_db) - 1 };

	assert(ask(bytes_of(table), 0x0a200002, query) == 1);
	(void)ask(bytes_of(table), 0x7f000001, input);
	(void)ask(bytes_of(table), 0x0a200002, input);
	assert(ask(bytes_of(table), 0x0a200003, input) == 0);
	assert(ask(bytes_of(table), 0xc0000201, input) == 0);
	(void)ask(input, 0x0a200002, query);
	(void)answer_is_from_bridge(bytes_of(table), input);
	return 0;
}
