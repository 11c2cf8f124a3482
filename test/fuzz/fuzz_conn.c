/* SPDX-License-Identifier: Apache-2.0 */
/* A connection, fed whatever comes in pieces of any size: the pieces change nothing, memory stays
 * bounded, broken stays broken.
 *
 * Input: u8 how | u8 size of pieces | the stream. Odd `how`: the handshake is over, and the
 * stream's frames are encrypted before they are fed, so that they get as far as the decoder. */
#include "wire/peer/peer.h"

#include <stdlib.h>

#include "lib/conn_pair.h"
#include "lib/wire_messages.h"

struct course { /* what the stream led to */
	size_t n_messages;
	bool secured, broken;
	uint32_t types; /* of the messages, folded */
};

static void must(bool held)
{
	if (!held)
		abort();
}

static void check_bounds(const struct framing *conn)
{
	must(conn->in_len <= WIRE_ENCODED_MAX);
	must(conn->in_cap <= 2 * WIRE_ENCODED_MAX);
	must(conn->arena.used <= WIRE_FRAME_ARENA_MAX);
}

static void drain(struct framing *conn, struct course *course)
{
	struct message message;
	enum framing_result result;

	while ((result = framing_next(conn, &message)) != FRAMING_MORE) {
		check_bounds(conn);
		if (result == FRAMING_BROKEN) {
			must(conn->err.code > 0 && *conn->err.text);
			must(framing_next(conn, &message) == FRAMING_BROKEN);
			course->broken = true;
			return;
		}
		must(!course->broken);
		if (result == FRAMING_SECURED) {
			must(!course->secured && course->n_messages == 0);
			course->secured = true;
			continue;
		}
		must(course->secured);
		course->n_messages++;
		course->types = course->types * 31 + message.type;
	}
}

static void feed(struct framing *conn, struct bytes stream, size_t piece_max, struct course *course)
{
	size_t at = 0;

	while (at < stream.len) {
		size_t piece = stream.len - at < piece_max ? stream.len - at : piece_max;
		size_t taken = framing_feed(conn, (struct bytes){ stream.data + at, piece });

		must(taken > 0 && taken <= piece);
		at += taken;
		check_bounds(conn);
		drain(conn, course);
		(void)framing_output(conn);
	}
}

/* Whatever follows the last whole frame stays as it is. */
static struct bytes seal_frames(struct framing *conn, struct bytes stream, struct arena *arena)
{
	size_t most = stream.len + stream.len / 4 * WIRE_SEAL_LEN + 1;
	struct writer w = writer_to(arena_alloc(arena, most), most);
	struct reader r = reader_of(stream);

	for (;;) {
		struct reader next = r;
		struct bytes frame = reader_bytes(&next, reader_be32(&next));

		if (next.broken)
			break;
		conn_seal(conn, frame, &w);
		r = next;
	}
	writer_put(&w, stream.data + stream.len - r.left, r.left);
	return writer_bytes(&w);
}

static struct course run(struct bytes stream, bool open, size_t piece_max)
{
	struct framing conn;
	struct course course = { .secured = open };
	SCOPED_ARENA(arena);

	if (open) {
		conn_begin_open(&conn);
		stream = seal_frames(&conn, stream, &arena);
	} else {
		conn_begin(&conn, "weft");
	}
	feed(&conn, stream, piece_max, &course);
	framing_done(&conn);
	return course;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct course whole, pieces;
	struct bytes stream;

	if (size < 2)
		return 0;
	stream = (struct bytes){ data + 2, size - 2 };
	whole = run(stream, data[0] & 1, SIZE_MAX);
	/* single bytes of a long stream would only be slow */
	pieces = run(stream, data[0] & 1, (size_t)1 + data[1] + stream.len / 1024);
	must(whole.n_messages == pieces.n_messages && whole.types == pieces.types);
	must(whole.secured == pieces.secured && whole.broken == pieces.broken);
	return 0;
}
