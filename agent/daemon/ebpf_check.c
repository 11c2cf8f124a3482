/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that the VXLAN packets built by the eBPF fast path get through. A NIC driver, a hypervisor
 * or a firewall may treat them differently from the kernel's, and the agent's ordinary probes would
 * not notice.
 *
 * The agent already tests each path with a TCP connection that does not use eBPF. While the fast
 * path carries traffic, this file repeats each successful test twice: once so that the programs see
 * the kernel's headers, and once through eBPF. After a failure it goes on alternating the two, so
 * that packet loss or an outage is not blamed on eBPF.
 */
#include "daemon/daemon.h"

#include "io/os/tcp_probe.h"

enum { FAILURES = 6 };

struct agent_ebpf_check {
	struct tcp_probes sockets;
	/* The peers to test. Each node has an address of its own in the pod range, and is
	 * represented by the number of the block that contains it. */
	struct bitmap due;
	size_t cursor; /* where the search in `due` resumes */
	uint32_t own_ip;
	uint16_t timeout_ms; /* the longest timeout that a successful ordinary test has used */
	/* The bytes that eBPF had tunnelled at the last tick, or at the end of the last test. If
	 * the count has not grown since, the fast path is idle and we skip the test. */
	uint64_t wrapped_bytes;
	unsigned n_failed; /* consecutive rounds in which only the eBPF test failed */
};

static uint64_t count_wrapped(const struct agent *agent)
{
	return agent_ebpf_count(agent, EBPF_BYTES_OUT) + agent_ebpf_count(agent, EBPF_BYTES_IN);
}

static void start_test(struct agent *agent, uint32_t peer_ip, bool with_ebpf)
{
	struct agent_ebpf_check *check = agent->ebpf_check;
	struct tcp_test test = { check->own_ip, peer_ip, .timeout_ms = check->timeout_ms };

	if (!with_ebpf)
		ebpf_test_begin(agent->ebpf_programs);
	check->sockets.priority = with_ebpf ? EBPF_TEST_PRIORITY : EBPF_WATCH_PRIORITY;
	tcp_probes_start(&check->sockets, &test);
}

static void on_tested(void *arg, const struct tcp_test *test)
{
	struct agent *agent = arg;
	struct agent_ebpf_check *check = agent->ebpf_check;
	bool with_ebpf = check->sockets.priority == EBPF_TEST_PRIORITY;
	bool blames_ebpf = with_ebpf ? !test->passed : test->passed;

	check->wrapped_bytes = count_wrapped(agent);
	if (!blames_ebpf || !agent->ebpf_programs || agent->end != AGENT_RUNNING)
		return;
	if (!ebpf_test_is_ready(agent->ebpf_programs))
		return; /* eBPF does not encapsulate for this peer */
	if (with_ebpf || check->n_failed++ < FAILURES)
		start_test(agent, test->peer_ip, !with_ebpf);
	else
		agent_ebpf_fall_back(agent, test->peer_ip);
}

void agent_ebpf_check_note(struct agent *agent, const struct tcp_test *test)
{
	struct agent_ebpf_check *check = agent->ebpf_check;

	if (!prefix_has(agent->range, test->peer_ip))
		return;
	bitmap_assign(&check->due, (test->peer_ip - agent->range.ip) / BLOCK_SIZE, test->passed);
	check->own_ip = test->own_ip;
	if (test->passed && test->timeout_ms > check->timeout_ms)
		check->timeout_ms = test->timeout_ms;
}

void agent_ebpf_check_tick(struct agent *agent)
{
	struct agent_ebpf_check *check = agent->ebpf_check;
	size_t block = bitmap_next(&check->due, check->cursor);
	uint64_t before = check->wrapped_bytes;
	uint32_t peer_ip;

	if (block == BITMAP_NONE)
		block = bitmap_next(&check->due, 0);
	if (block == BITMAP_NONE || check->sockets.n > 0)
		return;
	check->wrapped_bytes = count_wrapped(agent);
	if (check->wrapped_bytes == before)
		return;
	bitmap_clear(&check->due, block);
	check->cursor = block + 1;
	check->n_failed = 0;
	peer_ip = agent->range.ip + (uint32_t)block * BLOCK_SIZE + BLOCK_NODE_OFFSET;
	start_test(agent, peer_ip, false);
}

void agent_ebpf_check_open(struct agent *agent)
{
	agent->ebpf_check = arena_alloc(&agent->parts, sizeof(*agent->ebpf_check));
	agent->ebpf_check->sockets =
		(struct tcp_probes){ probe_port_beside(agent->config.vxlan_port), on_tested,
				     agent };
	tcp_probes_init(&agent->ebpf_check->sockets, &agent->loop);
}

void agent_ebpf_check_close(struct agent *agent)
{
	if (!agent->ebpf_check)
		return;
	tcp_probes_done(&agent->ebpf_check->sockets);
	bitmap_done(&agent->ebpf_check->due);
}
