/* SPDX-License-Identifier: Apache-2.0 */
/*
 * weft-fast: loads the eBPF programs and gives them to the agent of this node, anew for each agent.
 * It reads nothing from anybody. When it cannot load them it tells the agent and stays: a container
 * that exits would make the agent's pod unready.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/flags.h"
#include "fast/load.h"
#include "log/log.h"
#include "weft/fds.h"
#include "weft/paths.h"
#include "weft/version.h"

enum { EXIT_USAGE = 2, RETRY_MS = 1000, SHORTAGE_MS = 30000 };

struct options {
	struct sockaddr_un agent;
	enum log_level log_level;
	bool help, version;
};

static int set_log_level(struct options *o, const char *text, struct err *err)
{
	return log_parse_level(text, &o->log_level, err);
}

static int set_help(struct options *o, const char *text, struct err *err)
{
	(void)text, (void)err;
	return o->help = true;
}

static int set_version(struct options *o, const char *text, struct err *err)
{
	(void)text, (void)err;
	return o->version = true;
}

static const struct flag all_flags[] = {
	{ "socket", "FILE", FLAG_PATH(agent.sun_path),
	  "where the agent listens (" WEFT_FAST_SOCKET_PATH ")", "WEFT_FAST_SOCKET" },
	{ "log-level", "LEVEL", set_log_level, "err, warn, info or debug (info)" },
	{ "help", "[]", set_help, "print this", "" },
	{ "version", "[]", set_version, "print the version", "" },
};

static const struct flags flags = {
	.program = "weft-fast",
	.all = all_flags,
	.n = sizeof(all_flags) / sizeof(all_flags[0]),
	.usage_width = 20,
	.variable_width = 17,
};

static void print_help(void)
{
	char line[320];

	puts("weft-fast runs beside 'weftd --fast-path=ebpf', and loads eBPF programs for it.\n"
	     "They shorten the way of established connections between pods of two nodes. It\n"
	     "needs CAP_BPF, CAP_PERFMON and CAP_NET_ADMIN. Without it, the flowtable serves.\n"
	     "\n"
	     "Each flag is an environment variable too; the flag wins. Defaults are in\n"
	     "parentheses.\n");
	for (size_t i = 0; flags_help(&flags, i, line, sizeof(line)); i++)
		puts(line);
}

static int wait_for_agent(const struct options *options, struct log *log)
{
	for (int said = 0;; poll(NULL, 0, RETRY_MS)) {
		int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), error;

		if (fd >= 0 && connect(fd, (const struct sockaddr *)&options->agent,
				       sizeof(options->agent)) == 0)
			return fd;
		error = errno;
		if (fd >= 0)
			close(fd);
		if (error != said)
			log_line(log, LOG_INFO,
				 "%s: %s -> waiting for an agent with WEFT_FAST_PATH=ebpf",
				 options->agent.sun_path, strerror(error));
		said = error;
	}
}

/* Closes the descriptors. A failure shows as the end of the connection. */
static void send_offer(int agent, struct shortcut_offer offer, const int fds[static SHORTCUT_FDS])
{
	if (fds_send(agent, &offer, sizeof(offer), fds, offer.error ? 0 : SHORTCUT_FDS) < 0)
		shutdown(agent, SHUT_RDWR);
	for (int i = 0; offer.error == 0 && i < SHORTCUT_FDS; i++)
		close(fds[i]);
}

static bool is_shortage(int error)
{
	return error == ENOMEM || error == EMFILE || error == ENFILE || error == EAGAIN;
}

static void serve_agent(const struct options *options, struct log *log)
{
	int agent = wait_for_agent(options, log), fds[SHORTCUT_FDS] = { 0 };
	struct err err = { 0 };

	if (load_programs(fds, options->log_level == LOG_DEBUG, &err) < 0)
		log_line(log, LOG_ERR, "%s -> pods work without eBPF", err.text);
	else
		log_line(log, LOG_INFO, "the eBPF programs are loaded -> given to the agent");
	send_offer(agent, (struct shortcut_offer){ SHORTCUT_VERSION, (__u32)err.code }, fds);
	if (poll(&(struct pollfd){ agent, POLLIN }, 1, is_shortage(err.code) ? SHORTAGE_MS : -1) >
	    0)
		log_line(log, LOG_INFO, "the agent has closed the connection -> connecting again");
	close(agent);
	poll(NULL, 0, RETRY_MS);
}

/* A container's first process ignores a signal that has no handler. */
static void exit_at_once(int number)
{
	(void)number;
	_exit(EXIT_SUCCESS);
}

int main(int argc, char **argv)
{
	struct options options = { .agent = { AF_UNIX, WEFT_FAST_SOCKET_PATH },
				   .log_level = LOG_INFO };
	struct err err = { 0 };
	struct log log;

	(void)argc; /* argv ends with NULL */
	if (flags_parse(&flags, &options, argv, environ, &err) < 0) {
		fprintf(stderr, "weft-fast: %s\n", err.text);
		return EXIT_USAGE;
	}
	if (options.help)
		print_help();
	else if (options.version)
		printf("weft-fast %s\n", weft_version_text);
	if (options.help || options.version)
		return EXIT_SUCCESS;
	signal(SIGTERM, exit_at_once);
	signal(SIGINT, exit_at_once);
	log_init(&log, STDERR_FILENO, options.log_level,
		 log_style_for(STDERR_FILENO, getenv("JOURNAL_STREAM")));
	for (;;)
		serve_agent(&options, &log);
}
