/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the CNI program and stops it, and each thread of a running agent, at the entry of every
 * system call. tracer.py drives it.
 *
 *   tracer AGENT-PID PROGRAM list                        only reports the calls
 *   tracer AGENT-PID PROGRAM step                        reads a byte from stderr before each call
 *   tracer AGENT-PID PROGRAM kill VICTIMS PARTY CALL N   at PARTY's Nth call with the number CALL
 *
 * PARTY is "plugin" or "agent", VICTIMS one of them or "both". The stopped call is not made before
 * the victims are dead. The program gets stdin, stdout and the environment, and its exit status is
 * ours. Lines on stderr: "PARTY CALL" for each call, "ended" when the program has, "killed" when
 * the victims are dead. Work after the answer belongs to the request, so tracing goes on until the
 * agent is idle.
 */
#include <dirent.h>
#include <err.h>
#include <errno.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
	IDLE_MS = 80, /* longer than the agent's NEWS_MS */
	FAILED = 125, /* no code of CNI */
	CALL_STOP = SIGTRAP | 0x80,
};

struct party {
	const char *name;
	pid_t pid;
	bool victim, dead;
};

struct tracer {
	struct party plugin, agent;
	bool steps;
	const struct party *at; /* the kill point; NULL: none */
	unsigned long call, left;
	bool counts, killed, reported;
	pid_t held; /* the thread at the kill point */
	int status; /* the plugin's */
};

/* A thread may be killed at any time. */
static void command_thread(enum __ptrace_request request, pid_t thread, long data)
{
	if (ptrace(request, thread, NULL, data) < 0 && errno != ESRCH)
		err(FAILED, "ptrace of thread %d", thread);
}

static bool seize_thread(pid_t thread)
{
	command_thread(PTRACE_SEIZE, thread, PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACECLONE);
	command_thread(PTRACE_INTERRUPT, thread, 0);
	if (waitpid(thread, NULL, __WALL) < 0)
		err(FAILED, "thread %d does not stop", thread);
	command_thread(PTRACE_SYSCALL, thread, 0);
	return true;
}

static bool thread_waits(pid_t thread)
{
	char path[64], state = 0;
	FILE *file;

	snprintf(path, sizeof(path), "/proc/%d/stat", thread);
	file = fopen(path, "re");
	if (!file)
		return true;
	if (fscanf(file, "%*d (%*[^)]) %c", &state) != 1)
		state = 'S';
	fclose(file);
	return state == 'S';
}

static bool all_threads(pid_t pid, bool (*holds)(pid_t thread))
{
	const struct dirent *entry;
	bool all = true;
	char path[64];
	DIR *threads;

	snprintf(path, sizeof(path), "/proc/%d/task", pid);
	threads = opendir(path);
	if (!threads)
		err(FAILED, "%s", path);
	while (all && (entry = readdir(threads)))
		all = entry->d_name[0] == '.' || holds(atoi(entry->d_name));
	closedir(threads);
	return all;
}

/* Returns with the program stopped before its first instruction. */
static pid_t start_plugin(char *program)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		command_thread(PTRACE_TRACEME, 0, 0);
		execv(program, (char *[]){ program, NULL }); /* weft-tidy: not the agent */
		err(FAILED, "%s", program);
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0 || !WIFSTOPPED(status))
		errx(FAILED, "%s does not start", program);
	command_thread(PTRACE_SETOPTIONS, pid, PTRACE_O_TRACESYSGOOD);
	return pid;
}

static bool victims_are_dead(const struct tracer *tracer)
{
	return (!tracer->plugin.victim || tracer->plugin.dead) &&
	       (!tracer->agent.victim || tracer->agent.dead);
}

static void kill_victim(const struct party *party)
{
	if (party->victim && !party->dead && kill(party->pid, SIGKILL) < 0)
		err(FAILED, "kill the %s", party->name);
}

/* False: the thread stays stopped. */
static bool call_may_go_on(struct tracer *tracer, pid_t thread)
{
	const struct party *party = thread == tracer->plugin.pid ? &tracer->plugin : &tracer->agent;
	struct __ptrace_syscall_info info = { 0 };
	char go;

	if (!tracer->counts || ptrace(PTRACE_GET_SYSCALL_INFO, thread, sizeof(info), &info) < 0 ||
	    info.op != PTRACE_SYSCALL_INFO_ENTRY)
		return true;
	fprintf(stderr, "%s %lu\n", party->name, (unsigned long)info.entry.nr);
	if (tracer->steps && read(STDERR_FILENO, &go, 1) != 1)
		exit(FAILED);
	if (party != tracer->at || info.entry.nr != tracer->call || --tracer->left > 0)
		return true;
	kill_victim(&tracer->plugin);
	kill_victim(&tracer->agent);
	tracer->counts = false;
	tracer->killed = true;
	tracer->held = thread;
	return false;
}

static void follow_thread(struct tracer *tracer, pid_t thread, int status)
{
	enum __ptrace_request go_on = tracer->killed ? PTRACE_CONT : PTRACE_SYSCALL;

	if (WIFSTOPPED(status) && WSTOPSIG(status) == CALL_STOP) {
		if (call_may_go_on(tracer, thread))
			command_thread(go_on, thread, 0);
	} else if (WIFSTOPPED(status)) { /* an event of ptrace, or a signal to pass on */
		command_thread(go_on, thread, status >> 16 ? 0 : WSTOPSIG(status));
	} else if (thread == tracer->plugin.pid) {
		tracer->plugin.dead = true;
		tracer->status = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
		fprintf(stderr, "ended\n");
	} else if (thread == tracer->agent.pid) { /* reported after all other threads */
		tracer->agent.dead = true;
	}
	if (tracer->killed && !tracer->reported && victims_are_dead(tracer)) {
		tracer->reported = true;
		fprintf(stderr, "killed\n");
		command_thread(PTRACE_CONT, tracer->held, 0);
	}
}

/* False: no thread has stopped for IDLE_MS, and none of the agent's is at work. */
static bool follow_next(struct tracer *tracer)
{
	static const struct timespec idle = { .tv_nsec = IDLE_MS * 1000000L };
	sigset_t child;
	pid_t thread;
	int status;

	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	while ((thread = waitpid(-1, &status, __WALL | WNOHANG)) == 0)
		if (sigtimedwait(&child, NULL, &idle) < 0 &&
		    (tracer->agent.dead || all_threads(tracer->agent.pid, thread_waits)))
			return false;
	if (thread > 0)
		follow_thread(tracer, thread, status);
	return thread > 0;
}

static void read_kill_point(struct tracer *tracer, char **words)
{
	tracer->plugin.victim = strcmp(words[0], "agent") != 0;
	tracer->agent.victim = strcmp(words[0], "plugin") != 0;
	tracer->at = strcmp(words[1], "agent") == 0 ? &tracer->agent : &tracer->plugin;
	tracer->call = strtoul(words[2], NULL, 10);
	tracer->left = strtoul(words[3], NULL, 10);
}

int main(int argc, char **argv)
{
	struct tracer tracer = { .plugin.name = "plugin", .agent.name = "agent" };
	sigset_t child;

	if (argc != 4 && argc != 8)
		errx(FAILED, "usage: tracer AGENT-PID PROGRAM list|step|kill VICTIMS PARTY CALL N");
	tracer.agent.pid = atoi(argv[1]);
	tracer.steps = strcmp(argv[3], "step") == 0;
	if (argc == 8)
		read_kill_point(&tracer, argv + 4);
	tracer.plugin.pid = start_plugin(argv[2]);
	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	sigprocmask(SIG_BLOCK, &child, NULL);
	all_threads(tracer.agent.pid, seize_thread);
	/* The end of an earlier request must not count, nor the calls that a seizure restarts. */
	while (follow_next(&tracer))
		continue;
	tracer.counts = true;
	command_thread(PTRACE_SYSCALL, tracer.plugin.pid, 0);
	while (!tracer.reported || !tracer.plugin.dead)
		if (!follow_next(&tracer) && tracer.plugin.dead && !tracer.killed)
			break;
	return tracer.status; /* the kernel lets the agent go */
}
