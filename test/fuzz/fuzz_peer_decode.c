/* SPDX-License-Identifier: Apache-2.0 */
/* The body of every type of message: what is taken is within bounds and survives being passed on.
 *
 * Input: u8 which type | body. */
#include "wire/peer/peer.h"

#include <stdlib.h>

#include "lib/wire_messages.h"

static void must(bool held)
{
	if (!held)
		abort();
}

static void pass_on(const struct message *message)
{
	struct arena arena;
	struct message back;
	struct err err = { 0 };
	struct bytes packed, again;

	arena_init(&arena, ARENA_UNLIMITED);
	packed = peer_encode(message, &arena);
	must(peer_decode(message->type, packed, &arena, &back, &err));
	must(same_message(message, &back));
	again = peer_encode(&back, &arena);
	must(bytes_equal(packed, again));
	arena_done(&arena);
}

static void must_be_plain(const char *text, size_t max)
{
	must(strlen(text) <= max);
	for (; *text; text++)
		must(*text >= ' ' && *text <= '~');
}

/* Only the asker of a query reads these bytes, so every input is tried as such a body. */
static void read_query_body(struct bytes body)
{
	struct query_facts facts;
	struct arena arena;

	arena_init(&arena, 256 << 10);
	if (query_codec.decode(body, &arena, &facts, NULL)) {
		must_be_plain(facts.fault, QUERY_TEXT_MAX);
		must_be_plain(facts.detail, QUERY_TEXT_MAX);
		must_be_plain(facts.warning, QUERY_TEXT_MAX);
		must(facts.n_paths <= QUERY_PATHS_MAX && facts.n_events <= EVENT_RING_LINES);
		for (size_t i = 0; i < facts.n_paths; i++)
			must(facts.paths[i].state < QUERY_PATH_STATES);
		for (size_t i = 0; i < facts.n_events; i++) {
			must_be_plain(facts.events[i].text, EVENT_RING_TEXT_MAX);
			must(facts.events[i].level <= EVENT_RING_ERR);
		}
	}
	arena_done(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct message message;
	struct arena arena;
	struct err err = { 0 };

	if (size < 1 || size > 65535)
		return 0;
	read_query_body((struct bytes){ data + 1, size - 1 });
	arena_init(&arena, 1 << 20);
	if (peer_decode(all_types[data[0] % N_TYPES], (struct bytes){ data + 1, size - 1 }, &arena,
			&message, &err))
		pass_on(&message);
	else
		must(err.code > 0 && *err.text);
	must(arena.used <= 1 << 20);
	arena_done(&arena);
	return 0;
}
