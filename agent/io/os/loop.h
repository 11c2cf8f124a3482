/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder wraps operating system services: sockets (tcp, udp, local_server), files and logs on
 * disk (files, wal, cni_install), DNS (resolver) and systemd (sd_notify). These modules move bytes
 * without interpreting them. They report to their owner through callbacks, always on the event
 * loop's thread.
 *
 * This header provides the event loop (libuv) and the agent's clock. All handles in io/ belong to
 * this loop. It calls its owner at the end of each iteration (a "turn"), at the owner's deadline,
 * and when the process is asked to stop.
 *
 * A handle may be freed only after libuv has closed it. A module's _close() function starts closing
 * its handles, and loop_done() waits until all are closed.
 *
 * An owner is the code that created an object and supplied its callbacks.
 */
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "base/err.h"
#include "base/instant.h"

enum { LOOP_SLOW_MS = 1000 };

/* How long a turn has taken, and which of its tasks (see loop_begin_task()) took the longest. */
struct turn_time {
	int64_t total_ms, longest_ms;
	const char *longest;
};

struct loop_owner {
	void (*turn)(void *arg); /* all input has been handled, and the loop is about to wait */
	void (*due)(void *arg);  /* the deadline set by loop_wake_at() has arrived */
	void (*stop)(void *arg, const char *signal); /* "SIGTERM" or "SIGINT" was received */
	/* A turn has taken more than LOOP_SLOW_MS. This callback is optional. */
	void (*slow)(void *arg, const struct turn_time *time);
};

struct loop {
	uv_loop_t uv;
	const struct loop_owner *owner;
	void *arg;
	uv_prepare_t turn;
	uv_idle_t soon;
	uv_timer_t wake;
	uv_signal_t signals[2];
	struct instant wake_at;
	uint32_t turns;
	bool again; /* loop_soon() was called since the last turn */
	uint32_t working;
	/* The jobs of loop_work_on_disk(), oldest first. Only the first one has a worker. */
	struct work *disk_first, *disk_last;
	const char *task;      /* the current task, or NULL while the loop waits for input */
	int64_t task_began_ms; /* on CLOCK_MONOTONIC */
	struct turn_time time; /* the tasks of this turn that have ended */
};

/* Reads CLOCK_BOOTTIME, which keeps counting while the machine is suspended. A timeout therefore
 * expires at the same time here as on other nodes. */
struct instant loop_now(void);
/* Returns CLOCK_REALTIME minus CLOCK_BOOTTIME. It changes only when the wall clock is set: NTP
 * slews both alike. */
int64_t loop_wall_offset_ms(void);

/* Initialises the loop, and makes the whole process ignore SIGPIPE. */
int loop_init(struct loop *loop, const struct loop_owner *owner, void *arg, struct err *err);
void loop_run(struct loop *loop); /* runs until loop_stop() */
void loop_stop(struct loop *loop);
/* Closes the timers and watches that are left, and waits for closing handles and for workers. Each
 * module must have begun to close its other handles. */
void loop_done(struct loop *loop);

/* Sets the deadline for owner->due(), replacing the previous one. instant_never() clears it. */
void loop_wake_at(struct loop *loop, struct instant at);
/* Makes the loop run another iteration, and call owner->turn(), without waiting for input. */
void loop_soon(struct loop *loop);

/* Says what the loop is doing from now on, so that a slow turn can be explained. `task` is a string
 * constant that continues the words "it was". Timers, watches and loop_work() name their own
 * callbacks. Any other libuv callback that does real work must begin with this call, or its time
 * counts as waiting. */
void loop_begin_task(struct loop *loop, const char *task);
#define LOOP_TASK(callback) "running " #callback "() of " __FILE__

/* ---- timers, descriptor watches and worker threads */

struct loop_timer {
	uv_timer_t uv;
	void (*fired)(void *arg);
	const char *task;
	void *arg;
};

/* The timer must live until loop_done(), which closes it. */
#define loop_timer_init(loop, timer, fired, arg) \
	loop_timer_init_task(loop, timer, fired, LOOP_TASK(fired), arg)
void loop_timer_init_task(struct loop *loop, struct loop_timer *timer, void (*fired)(void *arg),
			  const char *task, void *arg);
void loop_timer_start(struct loop_timer *timer, uint64_t ms); /* fires once, `ms` from now */
/* Starts the timer unless it is already running, so that repeated calls cannot postpone it for
 * ever. */
void loop_timer_start_if_idle(struct loop_timer *timer, uint64_t ms);

struct loop_watch {
	uv_poll_t uv;
	void (*ready)(void *arg);
	const char *task;
	void *arg;
};

/* Calls ready() whenever fd is readable. The caller keeps fd open until after
 * loop_watch_close(). */
#define loop_watch_init(loop, watch, fd, ready, arg, err) \
	loop_watch_init_task(loop, watch, fd, ready, LOOP_TASK(ready), arg, err)
int loop_watch_init_task(struct loop *loop, struct loop_watch *watch, int fd,
			 void (*ready)(void *arg), const char *task, void *arg, struct err *err);
void loop_watch_close(struct loop_watch *watch);

/* Calls run() on a worker thread, and then done() on the loop's thread. */
#define loop_work(loop, run, done, arg) loop_work_task(loop, run, done, LOOP_TASK(done), arg)
void loop_work_task(struct loop *loop, void (*run)(void *arg), void (*done)(void *arg),
		    const char *task, void *arg);
/* Like loop_work(), for anything that reads or writes a disk. These jobs run one at a time, in the
 * order of the calls, so they occupy only one worker however long the disk stalls. */
#define loop_work_on_disk(loop, run, done, arg) \
	loop_work_on_disk_task(loop, run, done, LOOP_TASK(done), arg)
void loop_work_on_disk_task(struct loop *loop, void (*run)(void *arg), void (*done)(void *arg),
			    const char *task, void *arg);
/* Returns the number of jobs of either kind that have not finished. */
uint32_t loop_working(const struct loop *loop);
