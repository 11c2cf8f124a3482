/* SPDX-License-Identifier: Apache-2.0 */
/* weft-kube talks to the Kubernetes API server on behalf of the local agent. */
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <stdnoreturn.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "kube/kube.h"
#include "log/log.h"
#include "weft/paths.h"
#include "weft/version.h"

enum { EXIT_USAGE = 2 };

static void print_help(void)
{
	char line[320];

	puts("weft-kube runs beside weftd in Weft's pod, and connects it to the Kubernetes\n"
	     "API server. It passes on nodes, namespaces, network policies, this node's pods\n"
	     "and the cluster's secret, and reads and writes the address ledger for the\n"
	     "agent. While it is down, the node keeps its current addresses and policies.\n"
	     "\n"
	     "You can also set a flag in the environment; the flag takes precedence.\n"
	     "Defaults are in parentheses.\n");
	for (size_t i = 0; flags_help(&options_flags, i, line, sizeof(line)); i++)
		puts(line);
}

/* Reads the service account's namespace, which is the default for --namespace. */
static int find_namespace(struct options *options, struct err *err)
{
	char text[OPTIONS_NAMESPACE_MAX + 2];
	static const char path[] = OPTIONS_ACCOUNT "/namespace";
	ssize_t n = api_read_file(path, text, sizeof(text) - 1);

	if (n < 0)
		return err_refuse(
			err, (int)-n,
			"--namespace: expected a namespace here, in WEFT_NAMESPACE or in %s (%s)",
			path, strerror((int)-n));
	text[n] = '\0';
	text[strcspn(text, "\n")] = '\0';
	if (options_set_namespace(options, text, err) < 0)
		return err_wrap(err, "%s", path);
	return 0;
}

static int run_kube(const struct options *options)
{
	const char *journal = getenv("JOURNAL_STREAM");
	struct err err = { 0 };
	struct kube kube;
	struct log log;
	bool over;

	log_init(&log, STDERR_FILENO, options->log_level, log_style_for(STDERR_FILENO, journal));
	log_line(&log, LOG_INFO, "weft-kube " WEFT_VERSION " on %s -> asking %s", options->node,
		 options->url);
	if (kube_init(&kube, options, &log, &err) < 0) {
		log_line(&log, LOG_ERR, "%s -> not started", ERR_TEXT(&err));
		return EXIT_FAILURE;
	}
	over = kube_run(&kube);
	kube_done(&kube);
	return over || !options->reset ? EXIT_SUCCESS : EXIT_FAILURE;
}

static void exit_at_once(int number)
{
	(void)number;
	_exit(EXIT_SUCCESS);
}

/* A container that exits goes into CrashLoopBackOff, and only its log would say why. We stay, and
 * keep telling the agent, whose status then names the setting. */
static noreturn void stand_by(const char *reason)
{
	char failure[KUBE_TEXT_MAX + 1];
	struct log log;
	struct push push = { WEFT_KUBE_SOCKET_PATH, &log, .wait_fd = -1, .calls_only = true };
	struct push_input news = { .common = { .failure = failure, .is_misconfigured = true } };

	log_init(&log, STDERR_FILENO, LOG_ERR, LOG_STAMPED);
	text_copy_printable(failure, reason, strnlen(reason, KUBE_TEXT_MAX));
	news.common.jwt = "";
	news.common.stale_ms = 1;
	signal(SIGTERM, exit_at_once);
	for (;; poll(NULL, 0, KUBE_TICK_SOON_MS))
		push_update(&push, &news);
}

int main(int argc, char **argv)
{
	struct options options;
	struct err err = { 0 };
	int result;

	(void)argc; /* argv ends with NULL */
	/* Listing Nodes briefly needs large buffers. Make malloc return them to the system. */
	mallopt(M_MMAP_THRESHOLD, 128 << 10);
	mallopt(M_TRIM_THRESHOLD, 512 << 10);
	result = options_parse(&options, argv, environ, &err);
	if (result == 0 && options.help) {
		print_help();
		return EXIT_SUCCESS;
	}
	if (result == 0 && options.version) {
		printf("weft-kube %s\n", weft_version_text);
		return EXIT_SUCCESS;
	}
	if (result == 0 && !*options.namespace)
		result = find_namespace(&options, &err);
	if (result < 0) {
		fprintf(stderr, "weft-kube: %s\n", err.text);
		if (access(WEFT_POD_DIRECTORY, F_OK) == 0)
			stand_by(err.text);
		return EXIT_USAGE;
	}
	return run_kube(&options);
}
