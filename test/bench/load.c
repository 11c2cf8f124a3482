/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts one kind of load on the path between two network namespaces, and prints how much got through
 * in a second: bytes, round trips, packets or connections. test/bench/dataplane calls it.
 *
 *   load KIND CLIENT_NETNS SERVER_NETNS ADDRESS MILLISECONDS [cpu [PID...]]
 *
 * ADDRESS is the server's, or that of a Service which leads there.
 * With "cpu" it is a second of CPU time, which other programs hardly disturb: that of the ends, and
 * of the network's own processes, which are given by their ids.
 * Each end is a process that is pinned to a CPU and counts in shared memory. The two ends of a
 * round trip share one CPU: waking another takes ten times as long as the path, in a virtual
 * machine. TCP uses cubic, whatever the host's default is.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { ENDS_MAX = 8, CHUNK = 128 << 10, PACKET = 64, BURST = 64, WARM_UP_PARTS = 5, LIMIT_S = 90 };
enum { POOL = 1000, POOL_ROUNDS = 3 };
/* On a quiet connection, every second request finds an entry of the fast path that has expired. */
enum { QUIET_POOL = 10000, QUIET_ROUNDS = 2, QUIET_S = 6 };
enum { SCANNERS = 2, SCANNED_PORTS = 50000 };

struct load {
	int client_netns, server_netns;
	struct sockaddr_in server;
	int sink; /* of packets; -1: the ends count */
	atomic_ullong *done;
	_Atomic double *burst_end_s; /* of datagrams: a run is too short to count half a burst */
	pid_t ends[ENDS_MAX];
	int n_ends;
	bool by_cpu;
	char **agents;        /* their process ids, ended by NULL */
	int reader;           /* of datagrams */
	int pool[QUIET_POOL]; /* each end has its own copy */
	int n_pool;
	int least; /* a run and its warm-up each last for at least this count */
};

typedef void (*end_work)(struct load *load, int fd);

static long must(long result, const char *what)
{
	if (result < 0) {
		fprintf(stderr, "load: %s: %s\n", what, strerror(errno));
		exit(1);
	}
	return result;
}

static double seconds_of(clockid_t clock)
{
	struct timespec now = { 0 };

	clock_gettime(clock, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void *share_memory(size_t size)
{
	void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	must(memory == MAP_FAILED ? -1 : 0, "mmap");
	return memory;
}

static int open_socket(int type)
{
	int fd = (int)must(socket(AF_INET, type, 0), "socket");

	if (type == SOCK_STREAM)
		must(setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "cubic", 5), "TCP_CONGESTION");
	return fd;
}

/* On a port of its own, so that no run meets conntrack's entries of another. Leaves the caller in
 * the client's namespace. */
static int open_server(struct load *load, int type)
{
	struct sockaddr_in any = { AF_INET };
	socklen_t len = sizeof(any);
	int fd;

	must(setns(load->server_netns, CLONE_NEWNET), "setns");
	fd = open_socket(type);
	must(bind(fd, (struct sockaddr *)&any, len), "bind");
	must(getsockname(fd, (struct sockaddr *)&any, &len), "getsockname");
	load->server.sin_port = any.sin_port;
	if (type == SOCK_STREAM)
		must(listen(fd, ENDS_MAX), "listen");
	must(setns(load->client_netns, CLONE_NEWNET), "setns");
	return fd;
}

static int open_client(struct load *load, int type)
{
	int fd = open_socket(type);

	must(connect(fd, (struct sockaddr *)&load->server, sizeof(load->server)), "connect");
	return fd;
}

/* `place` counts the CPUs that this process may use, round and round. */
static void pin_to_cpu(int place)
{
	cpu_set_t set;
	size_t cpu = 0;

	must(sched_getaffinity(0, sizeof(set), &set), "sched_getaffinity");
	for (place %= CPU_COUNT(&set); !CPU_ISSET(cpu, &set) || place-- > 0;)
		cpu++;
	CPU_ZERO(&set);
	CPU_SET(cpu, &set);
	must(sched_setaffinity(0, sizeof(set), &set), "sched_setaffinity");
}

static void start_end(struct load *load, end_work work, int fd, int place)
{
	pid_t pid = (pid_t)must(fork(), "fork");

	if (pid == 0) {
		must(prctl(PR_SET_PDEATHSIG, SIGKILL), "prctl");
		pin_to_cpu(place);
		for (;;)
			work(load, fd);
	}
	load->ends[load->n_ends++] = pid;
}

/* ---- what an end does, again and again */

static char chunk[CHUNK];

static void write_chunk(struct load *load, int fd)
{
	(void)load;
	must(send(fd, chunk, CHUNK, 0), "send");
}

static void read_chunk(struct load *load, int fd)
{
	*load->done += (unsigned long long)must(recv(fd, chunk, CHUNK, 0), "recv");
}

static void ask_once(struct load *load, int fd)
{
	must(send(fd, chunk, 1, 0), "send");
	*load->done += (unsigned long long)must(recv(fd, chunk, 1, 0), "recv");
}

static void answer_once(struct load *load, int fd)
{
	(void)load;
	must(recv(fd, chunk, 1, 0), "recv");
	must(send(fd, chunk, 1, 0), "send");
}

/* Ends with a reset, or TIME_WAIT would use up the ports. */
static void connect_and_ask(struct load *load, int fd)
{
	struct linger reset = { .l_onoff = 1 };

	fd = open_client(load, SOCK_STREAM);
	must(setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), "SO_LINGER");
	ask_once(load, fd);
	close(fd);
}

static void accept_and_answer(struct load *load, int listener)
{
	int fd = (int)must(accept(listener, NULL, NULL), "accept");

	answer_once(load, fd);
	recv(fd, chunk, 1, 0); /* the reset */
	close(fd);
}

/* The server closes first, so TIME_WAIT holds no port of the client. */
static void connect_and_finish(struct load *load, int fd)
{
	fd = open_client(load, SOCK_STREAM);
	ask_once(load, fd);
	must(recv(fd, chunk, 1, 0), "recv");
	close(fd);
}

static void accept_and_finish(struct load *load, int listener)
{
	int fd = (int)must(accept(listener, NULL, NULL), "accept");

	answer_once(load, fd);
	close(fd);
}

static void serve_pool(struct load *load, int listener)
{
	for (int i = 0; i < load->n_pool; i++)
		load->pool[i] = (int)must(accept(listener, NULL, NULL), "accept");
	for (int i = 0;; i = (i + 1) % load->n_pool)
		answer_once(load, load->pool[i]);
}

static void use_pool(struct load *load, int fd)
{
	(void)fd;
	for (int i = 0; i < load->n_pool; i++)
		ask_once(load, load->pool[i]);
}

static void use_pool_and_rest(struct load *load, int fd)
{
	struct timespec next;

	clock_gettime(CLOCK_MONOTONIC, &next);
	next.tv_sec += QUIET_S;
	use_pool(load, fd);
	clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &next, NULL); /* weft-tidy: the load */
}

/* Each packet belongs to another flow, and there are more flows than a fast path can remember. */
static void scan_ports(struct load *load, int fd)
{
	struct sockaddr_in to = load->server;

	for (int port = 1; port <= SCANNED_PORTS; port++) {
		to.sin_port = htons((uint16_t)port);
		for (int i = 0; i < SCANNERS; i++)
			must(sendto(load->pool[i], chunk, PACKET, 0, (struct sockaddr *)&to,
				    sizeof(to)),
			     "sendto");
		*load->done += SCANNERS;
	}
	(void)fd;
}

static void send_packets(struct load *load, int fd)
{
	struct iovec packet = { chunk, PACKET };
	struct mmsghdr burst[BURST];

	for (int i = 0; i < BURST; i++)
		burst[i] = (struct mmsghdr){ .msg_hdr = { .msg_iov = &packet, .msg_iovlen = 1 } };
	must(sendmmsg(fd, burst, BURST, 0), "sendmmsg");
	if (load->sink >= 0)
		return;
	*load->done += (unsigned long long)must(
		recvmmsg(load->reader, burst, BURST, MSG_WAITFORONE, NULL), "recvmmsg");
	*load->burst_end_s = seconds_of(CLOCK_MONOTONIC);
}

/* ---- the kinds */

static void start_streams(struct load *load, int n)
{
	int listener = open_server(load, SOCK_STREAM);

	for (int i = 0; i < n; i++) {
		start_end(load, write_chunk, open_client(load, SOCK_STREAM), 2 * i);
		start_end(load, read_chunk, (int)must(accept(listener, NULL, NULL), "accept"),
			  2 * i + 1);
	}
}

static void start_round_trips(struct load *load)
{
	int listener = open_server(load, SOCK_STREAM);

	start_end(load, ask_once, open_client(load, SOCK_STREAM), 0);
	start_end(load, answer_once, (int)must(accept(listener, NULL, NULL), "accept"), 0);
}

static void start_pool(struct load *load, int n, int rounds, end_work client)
{
	int listener = open_server(load, SOCK_STREAM);
	rlim_t files = (rlim_t)n + 100;

	must(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ files, files }), "setrlimit");
	must(listen(listener, n), "listen");
	load->n_pool = n;
	load->least = rounds * n;
	start_end(load, serve_pool, listener, 0);
	for (int i = 0; i < n; i++)
		load->pool[i] = open_client(load, SOCK_STREAM);
	start_end(load, client, -1, 0);
}

/* The warm-up creates conntrack's entries, whose cost would hide that of a fast path. */
static void start_scan(struct load *load)
{
	must(setns(load->client_netns, CLONE_NEWNET), "setns");
	for (int i = 0; i < SCANNERS; i++)
		load->pool[i] = open_socket(SOCK_DGRAM);
	load->least = SCANNERS * SCANNED_PORTS;
	start_end(load, scan_ports, -1, 0);
}

static void start_connections(struct load *load, end_work server, end_work client)
{
	start_end(load, server, open_server(load, SOCK_STREAM), 0);
	start_end(load, client, -1, 0);
}

/* The sink answers once, which makes the flow an established one. Unless it `reads`, its socket
 * then counts what arrives as dropped, and the sender's CPU pays for the path alone. */
static void start_packets(struct load *load, bool reads)
{
	struct sockaddr_in from;
	socklen_t len = sizeof(from);
	int fd;

	load->sink = open_server(load, SOCK_DGRAM);
	fd = open_client(load, SOCK_DGRAM);
	must(send(fd, chunk, 1, 0), "send");
	must(recvfrom(load->sink, chunk, 1, 0, (struct sockaddr *)&from, &len), "recvfrom");
	must(sendto(load->sink, chunk, 1, 0, (struct sockaddr *)&from, len), "sendto");
	must(recv(fd, chunk, 1, 0), "recv");
	load->reader = load->sink;
	if (reads)
		load->sink = -1;
	start_end(load, send_packets, fd, 0);
}

static bool start_kind(struct load *load, const char *kind)
{
	if (strcmp(kind, "one_stream") == 0)
		start_streams(load, 1);
	else if (strcmp(kind, "four_streams") == 0)
		start_streams(load, 4);
	else if (strcmp(kind, "round_trips") == 0)
		start_round_trips(load);
	else if (strcmp(kind, "packets") == 0)
		start_packets(load, false);
	else if (strcmp(kind, "datagrams") == 0)
		start_packets(load, true);
	else if (strcmp(kind, "pooled_round_trips") == 0)
		start_pool(load, POOL, POOL_ROUNDS, use_pool);
	else if (strcmp(kind, "quiet_round_trips") == 0)
		start_pool(load, QUIET_POOL, QUIET_ROUNDS, use_pool_and_rest);
	else if (strcmp(kind, "scan") == 0)
		start_scan(load);
	else if (strcmp(kind, "connections") == 0)
		start_connections(load, accept_and_answer, connect_and_ask);
	else if (strcmp(kind, "fin_connections") == 0)
		start_connections(load, accept_and_finish, connect_and_finish);
	return load->n_ends > 0;
}

/* ---- measuring */

struct sample {
	double at_s, done;
};

static double cpu_seconds(const struct load *load)
{
	double sum = 0;
	clockid_t clock;

	for (int i = 0; i < load->n_ends; i++)
		if (clock_getcpuclockid(load->ends[i], &clock) == 0)
			sum += seconds_of(clock);
	for (char **agent = load->agents; *agent; agent++) {
		errno = clock_getcpuclockid((pid_t)strtol(*agent, NULL, 10), &clock);
		must(errno ? -1 : 0, *agent);
		sum += seconds_of(clock);
	}
	return sum;
}

static struct sample sample_after(const struct load *load, long us)
{
	uint32_t memory[SK_MEMINFO_VARS] = { 0 };
	socklen_t len = sizeof(memory);

	usleep((useconds_t)us); /* weft-tidy: the length of a run */
	if (load->sink >= 0)
		must(getsockopt(load->sink, SOL_SOCKET, SO_MEMINFO, memory, &len), "SO_MEMINFO");
	if (!load->by_cpu && *load->burst_end_s > 0)
		return (struct sample){ *load->burst_end_s, (double)*load->done };
	return (struct sample){ load->by_cpu ? cpu_seconds(load) : seconds_of(CLOCK_MONOTONIC),
				(double)(*load->done + memory[SK_MEMINFO_DROPS]) };
}

/* Returns false if an end has failed before. */
static bool stop_ends(const struct load *load)
{
	bool sound = waitpid(-1, NULL, WNOHANG) == 0;

	for (int i = 0; sound && i < load->n_ends; i++)
		kill(load->ends[i], SIGKILL);
	while (sound && wait(NULL) > 0)
		continue;
	return sound;
}

int main(int argc, char **argv)
{
	struct load load = { .server.sin_family = AF_INET,
			     .sink = -1,
			     .by_cpu = argc >= 7 && strcmp(argv[6], "cpu") == 0,
			     .agents = argv + (argc >= 7 ? 7 : argc) };
	long us = argc == 6 || load.by_cpu ? strtol(argv[5], NULL, 10) * 1000 : 0;
	struct sample first, last;

	if (us <= 0 || inet_pton(AF_INET, argv[4], &load.server.sin_addr) != 1) {
		fputs("usage: load KIND CLIENT_NETNS SERVER_NETNS ADDRESS MS [cpu [PID...]]\n",
		      stderr);
		return 2;
	}
	alarm(LIMIT_S); /* a socket's own time limit would add a timer to each round trip */
	load.client_netns = (int)must(open(argv[2], O_RDONLY), argv[2]);
	load.server_netns = (int)must(open(argv[3], O_RDONLY), argv[3]);
	load.done = share_memory(sizeof(*load.done));
	load.burst_end_s = share_memory(sizeof(*load.burst_end_s));
	if (!start_kind(&load, argv[1])) {
		fprintf(stderr, "load: the kind %s is unknown\n", argv[1]);
		return 2;
	}
	do
		first = sample_after(&load, us / WARM_UP_PARTS);
	while (first.done < load.least);
	do /* on a busy machine the ends may not have had a CPU */
		last = sample_after(&load, us);
	while (last.done <= first.done || last.done < first.done + load.least);
	if (!stop_ends(&load))
		return 1;
	printf("%.1f\n", (last.done - first.done) / (last.at_s - first.at_s));
	return 0;
}
