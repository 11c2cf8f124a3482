/* SPDX-License-Identifier: Apache-2.0 */
/* The main loop of weft-dns, the DNS server for container names (dns.h). It answers UDP queries
 * from the table, a file of names and containers that the agent writes. Anything that has to wait,
 * such as a TCP connection or a forwarded query, becomes a job. A client here is whoever sent a
 * query. */
#include "dns/dns.h"

#include <arpa/nameser.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "io/os/loop.h"
#include "io/os/sockaddr.h"

enum {
	JOBS_MAX = 4096, /* a client may have a quarter: 1024, as with Docker's resolver */
	FILES_PER_JOB = 2,
	OTHER_FILES = 32,
	JOB_MS = 15000, /* the time limit for reading a query, and again for answering it */
	LATER_MS = 20,
	PATIENCE_MS = 4000, /* how long a query waits for its container to appear in the table */
	QUERY_MAX = 4096,
	DATAGRAMS_AT_ONCE = 64,
};

/*
 * A job over UDP begins with a query, and ends with its reply. One over TCP goes round:
 *
 *   READING -> LOOKING -> FORWARDING -> WRITING -> READING
 *                 '-----------------------^
 */
enum job_state { JOB_READING, JOB_LOOKING, JOB_FORWARDING, JOB_WRITING, JOB_OVER };

struct job {
	enum job_state state;
	int fd; /* the client's TCP connection, or -1 */
	struct sockaddr_storage from;
	struct query query; /* its message is in `asked` */
	struct frame asked, reply;
	enum answer_step step; /* why the query is being forwarded */
	struct forward forward;
	struct instant since; /* when the query arrived, or the wait for it began */
};

struct server {
	int udp, tcp;
	const char *path;
	struct bytes table; /* the file's content, mapped with mmap() */
	ino_t inode;
	struct instant now;
	size_t n_jobs, jobs_max;
	struct job **jobs;  /* the jobs are owned */
	struct pollfd *fds; /* `udp`, `tcp`, and then a socket for each job */
};

/* The agent replaces the file and never modifies it, so a new inode means a new table. If the file
 * cannot be read, the old table stays in use. */
static struct bytes current_table(struct server *server)
{
	void *data = MAP_FAILED;
	struct stat file;
	int fd;

	if (stat(server->path, &file) < 0 || file.st_ino == server->inode)
		return server->table;
	fd = open(server->path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (fd >= 0 && fstat(fd, &file) == 0)
		data = mmap(NULL, (size_t)file.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
	close(fd);
	if (data == MAP_FAILED)
		return server->table;
	if (server->table.data)
		munmap((void *)(uintptr_t)server->table.data, server->table.len);
	server->inode = file.st_ino;
	server->table = (struct bytes){ data, (size_t)file.st_size };
	return server->table;
}

static struct query query_from(const struct sockaddr_storage *from)
{
	struct endpoint client = sockaddr_to_endpoint((const struct sockaddr *)from);

	return (struct query){ .client = endpoint_ip(&client), .turn = client.port };
}

/* ---- jobs */

/* Returns NULL if the client has too many jobs. Its query is then dropped, and it has to retry. */
static struct job *add_job(struct server *server, const struct sockaddr_storage *from, int fd)
{
	struct job job = { .fd = fd,
			   .from = *from,
			   .query = query_from(from),
			   .forward.socket.fd = -1,
			   .since = server->now };
	size_t n_own = 0;

	for (size_t i = 0; i < server->n_jobs; i++)
		n_own += ip_eq(&server->jobs[i]->query.client, &job.query.client);
	/* A client gets another job only while the free slots number more than three times those it
	 * already uses, so that a few clients cannot starve the others. */
	if (3 * n_own >= server->jobs_max - server->n_jobs)
		return NULL;
	job.query.by_tcp = fd >= 0;
	return server->jobs[server->n_jobs++] = xmemdup(&job, sizeof(job));
}

static void remove_job(struct server *server, size_t index)
{
	struct job *job = server->jobs[index];

	if (job->fd >= 0)
		close(job->fd);
	forward_end(&job->forward);
	frame_clear(&job->asked);
	frame_clear(&job->reply);
	free(job);
	server->jobs[index] = server->jobs[--server->n_jobs];
}

static void send_datagram(const struct server *server, const struct sockaddr_storage *to,
			  struct bytes reply)
{
	(void)sendto(server->udp, reply.data, reply.len, 0, (const struct sockaddr *)to,
		     sizeof(*to));
}

/* ---- the steps of a job, each of which returns its next state */

static enum job_state write_reply(const struct server *server, struct job *job)
{
	enum progress progress;

	if (job->fd < 0) {
		send_datagram(server, &job->from, frame_message(&job->reply));
		return JOB_OVER;
	}
	progress = frame_write(&job->reply, job->fd);
	if (progress != PROGRESS_DONE)
		return progress == PROGRESS_WAITS ? JOB_WRITING : JOB_OVER;
	frame_clear(&job->asked);
	job->query.turn++;
	job->since = server->now;
	return JOB_READING;
}

/* Until a server has answered, job->reply holds a SERVFAIL. */
static enum job_state follow_forward(const struct server *server, struct job *job,
				     enum progress progress)
{
	if (progress == PROGRESS_WAITS)
		return JOB_FORWARDING;
	if (progress == PROGRESS_DONE &&
	    (job->step != ANSWER_ASK_BRIDGE ||
	     answer_is_from_bridge(server->table, frame_message(&job->forward.frame))))
		frame_fill(&job->reply, frame_message(&job->forward.frame));
	forward_end(&job->forward);
	return write_reply(server, job);
}

/* A new container may send a query before the agent has added its details to the table, so we
 * look again for a while. */
static enum job_state look_up(struct server *server, struct job *job)
{
	static uint8_t room[NS_MAXMSG];
	struct writer reply = writer_to(room, job->query.by_tcp ? sizeof(room) : NS_PACKETSZ);
	enum answer_step step;

	job->query.message = frame_message(&job->asked);
	step = answer_query(server->table, &job->query, &reply);
	if (step == ANSWER_IGNORE)
		return JOB_OVER;
	if (step == ANSWER_LATER && instant_diff_ms(server->now, job->since) < PATIENCE_MS)
		return JOB_LOOKING;
	frame_fill(&job->reply, writer_bytes(&reply));
	if (step == ANSWER_REPLY || step == ANSWER_LATER)
		return write_reply(server, job);
	job->step = step;
	return follow_forward(server, job,
			      forward_begin(&job->forward, &job->query, step, server->now));
}

static enum job_state read_query(struct server *server, struct job *job)
{
	enum progress progress = frame_read(&job->asked, job->fd, QUERY_MAX);

	if (progress != PROGRESS_DONE)
		return progress == PROGRESS_WAITS ? JOB_READING : JOB_OVER;
	job->since = server->now;
	return look_up(server, job);
}

static enum job_state advance_job(struct server *server, struct job *job, bool is_ready)
{
	if (instant_diff_ms(server->now, job->since) >= JOB_MS)
		return JOB_OVER;
	switch (job->state) {
	case JOB_READING:
		return is_ready ? read_query(server, job) : JOB_READING;
	case JOB_LOOKING:
		return look_up(server, job);
	case JOB_FORWARDING:
		return follow_forward(server, job,
				      forward_continue(&job->forward, &job->query, is_ready,
						       server->now));
	case JOB_WRITING:
		return is_ready ? write_reply(server, job) : JOB_WRITING;
	case JOB_OVER:
		break;
	}
	return JOB_OVER;
}

/* ---- new queries and connections */

static bool serve_datagram(struct server *server)
{
	uint8_t message[QUERY_MAX], room[NS_PACKETSZ];
	struct writer reply = writer_to(room, sizeof(room));
	struct sockaddr_storage from = { 0 };
	ssize_t len = recvfrom(server->udp, message, sizeof(message), 0, (struct sockaddr *)&from,
			       &(socklen_t){ sizeof(from) });
	enum answer_step step;
	struct query query;
	struct job *job;

	if (len < 0)
		return false;
	query = query_from(&from);
	query.message = (struct bytes){ message, (size_t)len };
	step = answer_query(current_table(server), &query, &reply);
	if (step == ANSWER_REPLY) {
		send_datagram(server, &from, writer_bytes(&reply));
	} else if (step != ANSWER_IGNORE && (job = add_job(server, &from, -1))) {
		frame_fill(&job->asked, query.message);
		job->state = look_up(server, job);
	}
	return true;
}

static void serve_connection(struct server *server)
{
	struct sockaddr_storage from = { 0 };
	int fd = accept4(server->tcp, (struct sockaddr *)&from, &(socklen_t){ sizeof(from) },
			 SOCK_NONBLOCK);
	struct query query;

	if (fd < 0)
		return;
	query = query_from(&from);
	if (!answer_serves(server->table, &query.client) || !add_job(server, &from, fd))
		close(fd);
}

/* ---- the loop */

/* Returns the socket for which the job waits, and lowers *wait_ms to the time until it must run
 * anyway. */
static struct pollfd plan_job(const struct server *server, const struct job *job, int64_t *wait_ms)
{
	struct instant due = instant_add_ms(job->since, JOB_MS);
	struct pollfd socket = { job->fd, job->state == JOB_READING ? POLLIN : POLLOUT };

	assert(job->state != JOB_OVER);
	if (job->state == JOB_LOOKING) {
		due = instant_add_ms(server->now, LATER_MS);
		socket.fd = -1;
	} else if (job->state == JOB_FORWARDING) {
		due = instant_min(due, job->forward.until);
		socket = job->forward.socket;
	}
	*wait_ms = MIN(*wait_ms, MAX(instant_diff_ms(due, server->now), 0) + 1);
	return socket;
}

static bool run_turn(struct server *server)
{
	struct pollfd *fds = server->fds;
	int64_t wait_ms = JOB_MS + 1;

	for (size_t i = 0; i < server->n_jobs; i++)
		fds[2 + i] = plan_job(server, server->jobs[i], &wait_ms);
	if (poll(fds, 2 + server->n_jobs, server->n_jobs > 0 ? (int)wait_ms : -1) < 0)
		return errno == EINTR;
	server->now = loop_now();
	(void)current_table(server);
	for (size_t i = 0; i < server->n_jobs; i++)
		server->jobs[i]->state =
			advance_job(server, server->jobs[i], fds[2 + i].revents != 0);
	for (int i = 0; fds[0].revents && i < DATAGRAMS_AT_ONCE && serve_datagram(server); i++)
		continue;
	if (fds[1].revents)
		serve_connection(server);
	for (size_t i = server->n_jobs; i-- > 0;)
		if (server->jobs[i]->state == JOB_OVER)
			remove_job(server, i);
	return true;
}

/* Raises the limit of descriptors as far as we may. Returns the number of jobs that it allows. */
static size_t make_room_for_jobs(void)
{
	struct rlimit files = { 0 };

	(void)getrlimit(RLIMIT_NOFILE, &files);
	files.rlim_cur = MIN(files.rlim_max, OTHER_FILES + FILES_PER_JOB * JOBS_MAX);
	if (setrlimit(RLIMIT_NOFILE, &files) < 0)
		(void)getrlimit(RLIMIT_NOFILE, &files);
	return MIN((MAX(files.rlim_cur, OTHER_FILES) - OTHER_FILES) / FILES_PER_JOB, JOBS_MAX);
}

void server_run(int udp, int tcp, const char *table_path)
{
	/* Being static, these take up memory only as far as they have been used. */
	static struct job *jobs[JOBS_MAX];
	static struct pollfd fds[2 + JOBS_MAX];
	struct server server = { udp, tcp, table_path, .jobs = jobs, .fds = fds };

	server.jobs_max = make_room_for_jobs();
	fds[0] = (struct pollfd){ udp, POLLIN };
	fds[1] = (struct pollfd){ tcp, POLLIN };
	while (run_turn(&server))
		continue;
}
