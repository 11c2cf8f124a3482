/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps libuv's loop, timers, polling and worker threads. */
#include "io/os/loop.h"

#include <assert.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#include "base/xalloc.h"

static int64_t read_clock_ms(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

struct instant loop_now(void)
{
	return (struct instant){ .ms = read_clock_ms(CLOCK_BOOTTIME) };
}

/* Returns the wall clock minus the boot clock, which callers watch to detect that the time has been
 * set. A pause between reading the two clocks would distort the result and look like such a jump,
 * so we retry if the reads took too long. */
int64_t loop_wall_offset_ms(void)
{
	enum { PAUSE_MS = 100 };
	int64_t boot_ms, wall_ms;

	do {
		boot_ms = loop_now().ms;
		wall_ms = read_clock_ms(CLOCK_REALTIME);
	} while (loop_now().ms - boot_ms > PAUSE_MS);
	return wall_ms - boot_ms;
}

/* Tasks are timed with CLOCK_MONOTONIC, which stands still while the machine is suspended. */
void loop_begin_task(struct loop *loop, const char *task)
{
	int64_t now_ms = read_clock_ms(CLOCK_MONOTONIC);
	int64_t took_ms = loop->task ? now_ms - loop->task_began_ms : 0;

	loop->time.total_ms += took_ms;
	if (took_ms > loop->time.longest_ms) {
		loop->time.longest_ms = took_ms;
		loop->time.longest = loop->task;
	}
	loop->task = task;
	loop->task_began_ms = now_ms;
}

static void end_turn(struct loop *loop)
{
	loop_begin_task(loop, NULL);
	if (loop->time.total_ms > LOOP_SLOW_MS && loop->owner->slow)
		loop->owner->slow(loop->arg, &loop->time);
	loop->time = (struct turn_time){ 0 };
}

/* Runs just before the loop waits for input. libuv decides how long to wait only afterwards, so it
 * takes account of any timer that the owner sets here. */
static void on_turn(uv_prepare_t *handle)
{
	struct loop *loop = handle->data;

	loop->turns++;
	loop->again = false;
	loop_begin_task(loop, "finishing a turn");
	loop->owner->turn(loop->arg);
	if (!loop->again)
		uv_idle_stop(&loop->soon);
	end_turn(loop);
}

/* An active idle handle keeps libuv from blocking in poll. It has nothing else to do. */
static void on_idle(uv_idle_t *handle)
{
	(void)handle;
}

static void on_wake(uv_timer_t *handle)
{
	struct loop *loop = handle->data;

	loop->wake_at = instant_never();
	loop_begin_task(loop, "doing scheduled work");
	loop->owner->due(loop->arg);
}

static void on_signal(uv_signal_t *handle, int number)
{
	struct loop *loop = handle->data;

	loop_begin_task(loop, "handling a signal");
	loop->owner->stop(loop->arg, number == SIGTERM ? "SIGTERM" : "SIGINT");
}

int loop_init(struct loop *loop, const struct loop_owner *owner, void *arg, struct err *err)
{
	int result;

	*loop = (struct loop){ .owner = owner, .arg = arg, .wake_at = instant_never() };
	result = uv_loop_init(&loop->uv);
	if (result < 0)
		return err_set(err, -result, "start the event loop");
	loop->uv.data = loop;
	uv_prepare_init(&loop->uv, &loop->turn);
	uv_idle_init(&loop->uv, &loop->soon);
	uv_timer_init(&loop->uv, &loop->wake);
	uv_signal_init(&loop->uv, &loop->signals[0]);
	uv_signal_init(&loop->uv, &loop->signals[1]);
	loop->turn.data = loop->soon.data = loop->wake.data = loop;
	loop->signals[0].data = loop->signals[1].data = loop;
	uv_prepare_start(&loop->turn, on_turn);
	signal(SIGPIPE, SIG_IGN);
	result = uv_signal_start(&loop->signals[0], on_signal, SIGTERM);
	if (result == 0)
		result = uv_signal_start(&loop->signals[1], on_signal, SIGINT);
	if (result < 0) {
		loop_done(loop);
		return err_set(err, -result, "listen to signals");
	}
	return 0;
}

void loop_run(struct loop *loop)
{
	uv_run(&loop->uv, UV_RUN_DEFAULT);
}

void loop_stop(struct loop *loop)
{
	uv_stop(&loop->uv);
}

static void close_embedded(uv_handle_t *handle, void *arg)
{
	(void)arg;
	if ((handle->type == UV_TIMER || handle->type == UV_POLL) && !uv_is_closing(handle))
		uv_close(handle, NULL);
}

void loop_done(struct loop *loop)
{
	int result;

	uv_close((uv_handle_t *)&loop->turn, NULL);
	uv_close((uv_handle_t *)&loop->soon, NULL);
	uv_walk(&loop->uv, close_embedded, NULL);
	uv_close((uv_handle_t *)&loop->signals[0], NULL);
	uv_close((uv_handle_t *)&loop->signals[1], NULL);
	/* Run the loop until all handles have closed. One uv_run() may not be enough: it returns
	 * early if loop_stop() was called before the loop ever ran. */
	while (uv_run(&loop->uv, UV_RUN_DEFAULT) != 0)
		;
	result = uv_loop_close(&loop->uv);
	assert(result == 0); /* fails if a module has not closed its handle */
}

void loop_wake_at(struct loop *loop, struct instant at)
{
	int64_t in_ms;

	if (at.ms == loop->wake_at.ms)
		return;
	loop->wake_at = at;
	if (instant_is_never(at)) {
		uv_timer_stop(&loop->wake);
		return;
	}
	in_ms = instant_diff_ms(at, loop_now());
	/* libuv measures a timeout from the time that it cached at the start of this turn, so
	 * refresh that time, or the timer would fire early. Its clock and ours are both rounded
	 * down to milliseconds, so we also add 1 ms to avoid waking just before the deadline. */
	uv_update_time(&loop->uv);
	uv_timer_start(&loop->wake, on_wake, in_ms > 0 ? (uint64_t)in_ms + 1 : 0, 0);
}

void loop_soon(struct loop *loop)
{
	loop->again = true;
	if (!uv_is_active((uv_handle_t *)&loop->soon))
		uv_idle_start(&loop->soon, on_idle);
}

/* ---- timers, descriptor watches and worker threads */

static void on_timer(uv_timer_t *handle)
{
	struct loop_timer *timer = handle->data;

	loop_begin_task(handle->loop->data, timer->task);
	timer->fired(timer->arg);
}

void loop_timer_init_task(struct loop *loop, struct loop_timer *timer, void (*fired)(void *arg),
			  const char *task, void *arg)
{
	uv_timer_init(&loop->uv, &timer->uv);
	timer->uv.data = timer;
	timer->fired = fired;
	timer->task = task;
	timer->arg = arg;
}

void loop_timer_start(struct loop_timer *timer, uint64_t ms)
{
	uv_update_time(timer->uv.loop);
	uv_timer_start(&timer->uv, on_timer, ms, 0);
}

void loop_timer_start_if_idle(struct loop_timer *timer, uint64_t ms)
{
	if (!uv_is_active((const uv_handle_t *)&timer->uv))
		loop_timer_start(timer, ms);
}

static void on_readable(uv_poll_t *handle, int status, int events)
{
	struct loop_watch *watch = handle->data;

	/* Errors need no handling here, because the owner sees them when it reads. */
	(void)status;
	(void)events;
	loop_begin_task(handle->loop->data, watch->task);
	watch->ready(watch->arg);
}

int loop_watch_init_task(struct loop *loop, struct loop_watch *watch, int fd,
			 void (*ready)(void *arg), const char *task, void *arg, struct err *err)
{
	int result = uv_poll_init(&loop->uv, &watch->uv, fd);

	if (result < 0)
		return err_set(err, -result, "watch a descriptor");
	watch->uv.data = watch;
	watch->ready = ready;
	watch->task = task;
	watch->arg = arg;
	uv_poll_start(&watch->uv, UV_READABLE, on_readable);
	return 0;
}

void loop_watch_close(struct loop_watch *watch)
{
	uv_close((uv_handle_t *)&watch->uv, NULL);
}

struct work {
	uv_work_t uv;
	struct work *next; /* the next job for the disk, if this is one too */
	struct loop *loop;
	void (*run)(void *arg);
	void (*done)(void *arg);
	const char *task;
	void *arg;
};

static void on_work(uv_work_t *request)
{
	struct work *work = request->data;

	work->run(work->arg);
}

static void on_worked(uv_work_t *request, int status);

static void start_work(struct work *work)
{
	int result = uv_queue_work(&work->loop->uv, &work->uv, on_work, on_worked);

	assert(result == 0); /* fails only without a callback */
}

static void on_worked(uv_work_t *request, int status)
{
	struct work *work = request->data;
	struct loop *loop = work->loop;

	(void)status; /* we never cancel work */
	loop->working--;
	if (work == loop->disk_first)
		loop->disk_first = work->next;
	if (work->next)
		start_work(work->next);
	loop_begin_task(loop, work->task);
	work->done(work->arg);
	free(work);
}

static struct work *new_work(struct loop *loop, void (*run)(void *arg), void (*done)(void *arg),
			     const char *task, void *arg)
{
	struct work *work = xcalloc(1, sizeof(*work));

	*work = (struct work){ .loop = loop, .run = run, .done = done, .task = task, .arg = arg };
	work->uv.data = work;
	loop->working++;
	return work;
}

void loop_work_task(struct loop *loop, void (*run)(void *arg), void (*done)(void *arg),
		    const char *task, void *arg)
{
	start_work(new_work(loop, run, done, task, arg));
}

void loop_work_on_disk_task(struct loop *loop, void (*run)(void *arg), void (*done)(void *arg),
			    const char *task, void *arg)
{
	struct work *work = new_work(loop, run, done, task, arg);

	if (loop->disk_first) {
		loop->disk_last->next = work;
	} else {
		loop->disk_first = work;
		start_work(work);
	}
	loop->disk_last = work;
}

uint32_t loop_working(const struct loop *loop)
{
	return loop->working;
}
