/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes DNS messages on a non-blocking TCP socket, where each message follows its
 * length in two bytes (RFC 1035 4.2.2). */
#include "dns/dns.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/xalloc.h"

enum { LENGTH_LEN = 2 };

void frame_clear(struct frame *frame)
{
	free(frame->data);
	*frame = (struct frame){ 0 };
}

void frame_fill(struct frame *frame, struct bytes message)
{
	struct frame full = { xmalloc(LENGTH_LEN + message.len), LENGTH_LEN + message.len };
	struct writer writer = writer_to(full.data, full.len);

	writer_be16(&writer, (uint16_t)message.len);
	writer_put(&writer, message.data, message.len);
	frame_clear(frame);
	*frame = full;
}

struct bytes frame_message(const struct frame *frame)
{
	return (struct bytes){ frame->data + LENGTH_LEN, frame->len - LENGTH_LEN };
}

static enum progress count_bytes(struct frame *frame, ssize_t len)
{
	if (len <= 0)
		return len < 0 && errno == EAGAIN ? PROGRESS_WAITS : PROGRESS_FAILED;
	frame->done += (size_t)len;
	return frame->done == frame->len ? PROGRESS_DONE : PROGRESS_WAITS;
}

enum progress frame_write(struct frame *frame, int fd)
{
	return count_bytes(frame, send(fd, frame->data + frame->done, frame->len - frame->done,
				       MSG_NOSIGNAL));
}

static enum progress read_more(struct frame *frame, int fd)
{
	return count_bytes(frame, recv(fd, frame->data + frame->done, frame->len - frame->done, 0));
}

enum progress frame_read(struct frame *frame, int fd, size_t max)
{
	enum progress progress;
	size_t len;

	if (!frame->data)
		*frame = (struct frame){ xmalloc(LENGTH_LEN), LENGTH_LEN };
	progress = read_more(frame, fd);
	if (progress != PROGRESS_DONE || frame->len > LENGTH_LEN)
		return progress;
	len = (size_t)frame->data[0] << 8 | frame->data[1];
	if (len == 0 || len > max)
		return PROGRESS_FAILED;
	frame->len += len;
	frame->data = xrealloc(frame->data, frame->len, 1);
	return read_more(frame, fd);
}
