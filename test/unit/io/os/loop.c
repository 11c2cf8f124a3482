/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/loop.h"

#include <semaphore.h>

#include "lib/clocks.h"
#include "lib/io_fixture.h"

/* A minute is far more than a busy machine could delay a test, so a shorter turn is no evidence
 * either way. */
enum { MINUTE_S = 60, MINUTE_MS = 60000 };

struct world {
	struct loop loop;
	struct loop_timer timer;
	bool is_over;
	unsigned n_slow; /* the turns of a minute or more */
	struct turn_time slow;
};

static void stop_if_over(void *arg)
{
	struct world *w = arg;

	if (w->is_over)
		loop_stop(&w->loop);
}

static void note_slow(void *arg, const struct turn_time *time)
{
	struct world *w = arg;

	if (time->total_ms < MINUTE_MS)
		return;
	w->n_slow++;
	w->slow = *time;
}

static void begin(struct world *w)
{
	static const struct loop_owner owner = { .turn = stop_if_over, .slow = note_slow };

	*w = (struct world){ 0 };
	REQUIRE(loop_init(&w->loop, &owner, w, NULL) == 0);
}

static void finish(void *arg)
{
	((struct world *)arg)->is_over = true;
}

/* Runs the timer, and then at least one more turn. */
static void run_timer(struct world *w)
{
	loop_timer_start(&w->timer, 0);
	for (int i = 0; i < 2; i++) {
		loop_soon(&w->loop);
		loop_run(&w->loop);
	}
	loop_done(&w->loop);
}

static void dawdle(void *arg)
{
	struct world *w = arg;

	clocks_pass(2 * MINUTE_S);
	loop_begin_task(&w->loop, "doing something else");
	clocks_pass(MINUTE_S);
	finish(w);
}

TEST(a_slow_turn_is_reported_once_with_its_longest_task)
{
	struct world w;

	begin(&w);
	loop_timer_init(&w.loop, &w.timer, dawdle, &w);
	run_timer(&w);
	REQUIRE(w.n_slow == 1);
	CHECK_INT(w.slow.total_ms / MINUTE_MS, 3);
	CHECK_INT(w.slow.longest_ms / MINUTE_MS, 2);
	CHECK(strstr(w.slow.longest, "dawdle() of ") && strstr(w.slow.longest, __FILE__));
}

static void suspend(void *arg)
{
	clocks_suspend(MINUTE_S);
	finish(arg);
}

TEST(a_suspend_is_no_slow_turn)
{
	struct world w;

	begin(&w);
	loop_timer_init(&w.loop, &w.timer, suspend, &w);
	run_timer(&w);
	CHECK_UINT(w.n_slow, 0);
}

static void let_time_pass(uv_check_t *handle)
{
	(void)handle;
	clocks_pass(MINUTE_S);
}

/* libuv runs a check handle after each wait for input, so this one makes the wait look long. */
TEST(waiting_is_no_slow_turn)
{
	struct world w;
	struct instant begun = loop_now();
	uv_check_t check;

	begin(&w);
	uv_check_init(&w.loop.uv, &check);
	uv_check_start(&check, let_time_pass);
	for (int i = 0; i < 3; i++) {
		loop_soon(&w.loop);
		uv_run(&w.loop.uv, UV_RUN_NOWAIT);
	}
	uv_close((uv_handle_t *)&check, NULL);
	loop_done(&w.loop);
	CHECK(instant_diff_ms(loop_now(), begun) >= 3 * MINUTE_MS);
	CHECK_UINT(w.n_slow, 0);
}

/* ---- a stalled disk */

enum { DISK_JOBS = 200 }; /* more than the agent or this program has workers */

struct stall {
	struct fixture fixture;
	sem_t disk;
	size_t n_run, n_done;
	struct disk_job {
		struct stall *stall;
		size_t ran_as;
	} jobs[DISK_JOBS];
};

static void wait_for_disk(void *arg)
{
	struct disk_job *job = arg;

	(void)TEMP_FAILURE_RETRY(sem_wait(&job->stall->disk));
	job->ran_as = job->stall->n_run++;
}

static void count_disk_job(void *arg)
{
	struct disk_job *job = arg;

	CHECK_UINT(job->ran_as, (size_t)(job - job->stall->jobs));
	if (++job->stall->n_done == DISK_JOBS)
		fixture_satisfy(&job->stall->fixture);
}

static void do_nothing(void *arg)
{
	(void)arg;
}

static void satisfy(void *arg)
{
	fixture_satisfy(arg);
}

TEST(a_stalled_disk_leaves_workers_for_other_jobs)
{
	static struct stall s;

	fixture_init(&s.fixture);
	sem_init(&s.disk, 0, 0);
	for (size_t i = 0; i < DISK_JOBS; i++) {
		s.jobs[i].stall = &s;
		loop_work_on_disk(&s.fixture.loop, wait_for_disk, count_disk_job, &s.jobs[i]);
	}
	loop_work(&s.fixture.loop, do_nothing, satisfy, &s.fixture);
	CHECK(fixture_wait(&s.fixture));
	for (size_t i = 0; i < DISK_JOBS; i++)
		sem_post(&s.disk);
	CHECK(fixture_wait(&s.fixture));
	fixture_done(&s.fixture);
}
