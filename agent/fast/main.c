/* SPDX-License-Identifier: Apache-2.0 */
/*
 * weft-fast loads the eBPF programs and passes them to this node's agent. It accepts no input from
 * the agent. If it cannot load the programs, it logs the reason and keeps running, because a
 * container that exits would make the agent's pod unready.
 */
#include <errno.h>
#include <linux/netlink.h>
#include <linux/xfrm.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/array.h"
#include "base/flags.h"
#include "fast/load.h"
#include "log/log.h"
#include "weft/fds.h"
#include "weft/paths.h"
#include "weft/sysctl.h"
#include "weft/version.h"

enum { EXIT_USAGE = 2, RETRY_MS = 500, WATCH_MS = 1000, SHORTAGE_MS = 30000 };

struct options {
	struct sockaddr_un agent;
	enum log_level log_level;
	bool help, version;
};

static int set_log_level(struct options *o, const char *text, struct err *err)
{
	return log_parse_level(text, &o->log_level, err);
}

static const struct flag all_flags[] = {
	{ "socket", "FILE", FLAG_PATH(agent.sun_path), "where the agent listens",
	  "WEFT_FAST_SOCKET", .by_default = WEFT_FAST_SOCKET_PATH },
	{ "log-level", "LEVEL", set_log_level, "err, warn, info or debug", .by_default = "info" },
	{ "help", "[]", FLAG_FINAL(help), "print this help", "" },
	{ "version", "[]", FLAG_FINAL(version), "print the version", "" },
};

static const struct flags flags = {
	.help_command = "weft-fast --help",
	.all = all_flags,
	.n = ARRAY_SIZE(all_flags),
	.usage_width = 20,
	.variable_width = 17,
};

static void print_help(void)
{
	char line[320];

	puts("weft-fast runs beside weftd, and loads eBPF programs for it. They forward the\n"
	     "packets of flows between pods that the host's rules have let through. It\n"
	     "needs CAP_BPF, CAP_PERFMON and CAP_NET_ADMIN, and must be able to write to\n"
	     "/proc/sys/net/netfilter. Pods also work without it.\n"
	     "\n"
	     "Each flag can also be set by an environment variable, but the flag takes\n"
	     "precedence. Defaults are in parentheses.\n");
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
		if (error != said && error != ENOENT && error != ECONNREFUSED)
			log_line(log, LOG_INFO, "%s: %s -> waiting for the agent",
				 options->agent.sun_path, strerror(error));
		said = error;
	}
}

/* Returns true if the host has IPsec policies, which the fast path would bypass. The agent is not
 * allowed to check this itself, because an XFRM socket also gives access to the IPsec keys. */
static bool has_ipsec(int xfrm)
{
	struct {
		struct nlmsghdr header;
		__u32 flags;
		struct nlattr attribute;
		struct xfrmu_spdinfo policies;
	} message = { { NLMSG_LENGTH(sizeof(__u32)), XFRM_MSG_GETSPDINFO, NLM_F_REQUEST } };

	return send(xfrm, &message, message.header.nlmsg_len, 0) > 0 &&
	       recv(xfrm, &message, sizeof(message), 0) == sizeof(message) &&
	       message.header.nlmsg_type == XFRM_MSG_NEWSPDINFO &&
	       message.policies.incnt + message.policies.outcnt > 0;
}

/* The sysctls are missing until the agent's rules have loaded conntrack's module. */
static int raise_sysctls(struct log *log, struct err *err)
{
	for (size_t i = 0; i < EBPF_SYSCTLS; i++) {
		const struct ebpf_sysctl *wanted = &ebpf_sysctls[i];
		uint32_t value = 0;
		int result = sysctl_read(wanted->name, &value);

		if (result == 0 && value >= wanted->value)
			continue;
		if (result == 0)
			result = sysctl_write(wanted->name, wanted->value);
		if (result < 0)
			return err_refuse(err, EBPF_NO_SYSCTLS, "cannot set net.netfilter.%s: %s",
					  wanted->name, strerror(-result));
		log_line(log, LOG_INFO, "net.netfilter.%s is %u, too low for eBPF -> set to %u",
			 wanted->name, value, wanted->value);
	}
	return 0;
}

/* Returns 0 if the host is fit for the programs. Called each second, so it also puts back a sysctl
 * that somebody has lowered, which would stall the connections that the programs have forwarded. */
static int prepare_host(int xfrm, struct log *log, struct err *err)
{
	if (has_ipsec(xfrm))
		return err_refuse(err, EBPF_IPSEC, "this host has IPsec policies");
	return raise_sysctls(log, err);
}

static void serve_agent(const struct options *options, int xfrm, int *fds, struct log *log)
{
	int agent = wait_for_agent(options, log), result = 0;
	struct ebpf_offer offer = { EBPF_VERSION };
	struct pollfd hangup = { agent, POLLIN };
	struct err err = { 0 };

	if (fds[0] >= 0 || load_programs(fds, options->log_level == LOG_DEBUG, &err) == 0)
		result = prepare_host(xfrm, log, &err);
	if (err.code)
		log_line(log, LOG_INFO, "%s -> pods work without eBPF", err.text);
	else
		log_line(log, LOG_INFO, "the eBPF programs are loaded -> passed to the agent");
	offer.error = (__u32)err.code;
	if (fds_send(agent, &offer, sizeof(offer), fds, offer.error ? 0 : EBPF_FDS) < 0)
		shutdown(agent, SHUT_RDWR);
	if (err.code == ENOMEM || err.code == ENFILE || err.code == EAGAIN)
		poll(&hangup, 1, SHORTAGE_MS);
	else
		while (poll(&hangup, 1, WATCH_MS) <= 0 &&
		       (fds[0] < 0 || result == prepare_host(xfrm, log, &(struct err){ 0 })))
			continue;
	close(agent);
	poll(NULL, 0, RETRY_MS);
}

/* We need an explicit handler, because a container's first process (PID 1) ignores signals that
 * have none. */
static void exit_at_once(int number)
{
	(void)number;
	_exit(EXIT_SUCCESS);
}

int main(int argc, char **argv)
{
	struct options options = { .agent = { AF_UNIX } };
	struct err err = { 0 };
	int fds[EBPF_FDS] = { -1 };
	struct log log;

	(void)argc; /* argv ends with NULL */
	signal(SIGTERM, exit_at_once);
	signal(SIGINT, exit_at_once);
	if (flags_parse(&flags, &options, argv, environ, &err) < 0) {
		fprintf(stderr, "weft-fast: %s\n", err.text);
		/* A container that exits goes into CrashLoopBackOff. Pods work without us. */
		if (getpid() == 1 && getenv("KUBERNETES_SERVICE_HOST"))
			pause();
		return EXIT_USAGE;
	}
	if (options.help)
		print_help();
	else if (options.version)
		printf("weft-fast %s\n", weft_version_text);
	if (options.help || options.version)
		return EXIT_SUCCESS;
	log_init(&log, STDERR_FILENO, options.log_level,
		 log_style_for(STDERR_FILENO, getenv("JOURNAL_STREAM")));
	for (int xfrm = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_XFRM);;)
		serve_agent(&options, xfrm, fds, &log);
}
