/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The agent's purge on the real kernel, in an order that a whole agent meets only by chance. Three
 * addresses are freed. A new pod gets the first while the purge waits, and the second when the
 * worker has it already. The third gets a pod and is freed again. test_blocks.py counts what stays.
 */
#include "daemon/daemon.h"

#include <semaphore.h>
#include <stdlib.h>

#include "base/text.h"

static struct agent agent;
static uint32_t ips[3];
static sem_t gate;

static void block_worker(void *arg)
{
	while (sem_wait(arg) < 0)
		continue;
}

static void do_nothing(void *arg)
{
	(void)arg;
}

static void on_turn(void *arg)
{
	if (loop_working(&agent.loop) == 2) { /* the purge waits behind block_worker() */
		agent_conntrack_cancel_purge(arg, ips[1]);
		sem_post(&gate);
	} else if (loop_working(&agent.loop) == 0) {
		loop_stop(&agent.loop);
	}
}

int main(int argc, char **argv)
{
	static const struct loop_owner owner = { .turn = on_turn, .due = do_nothing };
	static struct log log;

	log_init(&log, 2, LOG_INFO, LOG_PLAIN);
	agent.log = &log;
	setenv("UV_THREADPOOL_SIZE", "1", 1);
	sem_init(&gate, 0, 0);
	if (argc != 4 || dataplane_new(&log, &agent.kernel, &(struct err){ 0 }) < 0 ||
	    loop_init(&agent.loop, &owner, &agent, NULL) < 0)
		return EXIT_FAILURE;
	arena_init(&agent.parts, ARENA_UNLIMITED);
	agent_conntrack_open(&agent);
	for (int i = 0; i < 3; i++) {
		if (text_parse_ip4(argv[i + 1], &ips[i], NULL) < 0)
			return EXIT_FAILURE;
		agent_conntrack_purge(&agent, ips[i], (struct prefix48){ 0 }, false);
	}
	agent_conntrack_cancel_purge(&agent, ips[0]);
	agent_conntrack_cancel_purge(&agent, ips[2]);
	agent_conntrack_purge(&agent, ips[2], (struct prefix48){ 0 }, false);
	loop_work(&agent.loop, block_worker, do_nothing, &gate);
	loop_run(&agent.loop);
	loop_done(&agent.loop);
	dataplane_free(agent.kernel);
	agent_conntrack_close(&agent);
	arena_done(&agent.parts);
	return log.lines[LOG_WARN] > 0;
}
