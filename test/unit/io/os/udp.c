/* SPDX-License-Identifier: Apache-2.0 */
/* The socket tells the core when the agent is too slow to keep up. The simulator's story
 * relay-damping checks what the core does then. */
#include "io/os/udp.h"

#include "lib/clocks.h"
#include "lib/io_fixture.h"

enum { QUEUED = 50, READS_PER_S = 100 };

struct world {
	struct fixture fixture;
	struct udp udp;
	unsigned n_left, n_late;
};

static void send_to_self(struct udp *udp)
{
	struct endpoint self = { .ip = { 127, 0, 0, 1 }, .ip_len = 4, .port = port_of(udp->fd) };

	udp_send(udp, &(struct udp_datagram){ .remote = self, .len = 8 });
}

/* Each datagram is replaced by the next, so the queue stays filled even with a small buffer. */
static void read_slowly(void *arg, const struct udp_datagram *datagram)
{
	struct world *w = arg;

	if (w->n_left % READS_PER_S == 0)
		clocks_pass(1);
	w->n_late += datagram->backlog;
	if (--w->n_left >= QUEUED)
		send_to_self(&w->udp);
	if (w->n_left == 0)
		fixture_satisfy(&w->fixture);
}

static unsigned count_late(struct world *w, unsigned n_datagrams)
{
	w->n_left = n_datagrams;
	w->n_late = 0;
	for (int i = 0; i < QUEUED; i++)
		send_to_self(&w->udp);
	CHECK(fixture_wait(&w->fixture));
	return w->n_late;
}

TEST(a_slow_reader_has_a_backlog_until_it_empties_the_queue)
{
	struct world w = { .udp = { .received = read_slowly, .arg = &w } };

	fixture_init(&w.fixture);
	REQUIRE(udp_open(&w.udp, &w.fixture.loop, 0, NULL) == 0);
	CHECK_UINT(count_late(&w, 100), 0);
	CHECK(count_late(&w, 700) > 0);
	CHECK_UINT(count_late(&w, 100), 0);
	udp_close(&w.udp);
	fixture_done(&w.fixture);
}
