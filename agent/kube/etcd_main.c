/* SPDX-License-Identifier: Apache-2.0 */
/* weft-etcd: reads and writes the ledger and its lease in etcd, for the agent of this node. */
#include <curl/curl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/array.h"
#include "base/flags.h"
#include "base/text.h"
#include "kube/etcd.h"
#include "weft/paths.h"
#include "weft/version.h"

enum { EXIT_USAGE = 2, FILE_MAX = 200, SOCKET_MAX = 107, CLUSTER_MAX = 63 };

struct options {
	struct url_list members;
	char ca[FILE_MAX + 1], cert[FILE_MAX + 1], key[FILE_MAX + 1];
	char cluster[CLUSTER_MAX + 1], socket[SOCKET_MAX + 1];
	bool help, version;
};

static int set_store(struct options *o, const char *text, struct err *err)
{
	return url_list_parse(text, &o->members, err);
}

static int set_cluster(struct options *o, const char *text, struct err *err)
{
	return text_parse_word(text, o->cluster, CLUSTER_MAX, TEXT_ALNUM "-_.", "a name", err);
}

static const struct flag all_flags[] = {
	{ "store", "URLS", set_store, "etcd's members" },
	{ "store-ca", "FILE", FLAG_PATH(ca), "the CA of etcd's certificates" },
	{ "store-cert", "FILE", FLAG_PATH(cert), "this node's client certificate" },
	{ "store-key", "FILE", FLAG_PATH(key), "its key" },
	{ "cluster", "NAME", set_cluster, "the keys begin with /weft/NAME/ (weft)" },
	{ "socket", "FILE", FLAG_PATH(socket), "the agent's (" WEFT_ETCD_SOCKET_PATH ")",
	  "WEFT_ETCD_SOCKET" },
	{ "help", "[]", FLAG_FINAL(help), "print this", "" },
	{ "version", "[]", FLAG_FINAL(version), "print the version", "" },
};

static const struct flags flags = {
	.program = "weft-etcd",
	.all = all_flags,
	.n = ARRAY_SIZE(all_flags),
	.usage_width = 20,
	.variable_width = 17,
};

static void print_help(void)
{
	char line[160];

	puts("weft-etcd runs beside weftd, and keeps the ledger of addresses in etcd.\n");
	for (size_t i = 0; flags_help(&flags, i, line, sizeof(line)); i++)
		puts(line);
}

static int run_etcd(const struct options *o)
{
	struct log log;
	struct context context = { .ca_file = *o->ca ? o->ca : NULL,
				   .cert_file = *o->cert ? o->cert : NULL,
				   .key_file = *o->key ? o->key : NULL,
				   .namespace = o->cluster,
				   .log = &log };

	log_init(&log, STDERR_FILENO, LOG_INFO,
		 log_style_for(STDERR_FILENO, getenv("JOURNAL_STREAM")));
	if (o->members.n == 0) {
		log_line(&log, LOG_INFO, "WEFT_STORE is not set -> weft-etcd is not needed");
		return EX_CONFIG;
	}
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
		log_line(&log, LOG_ERR, "libcurl cannot be initialised -> not started");
		return EXIT_FAILURE;
	}
	signal(SIGPIPE, SIG_IGN); /* TLS writes to sockets that may be closed. */
	etcd_serve(&context, &o->members, o->socket);
}

int main(int argc, char **argv)
{
	struct options options = { .cluster = "weft", .socket = WEFT_ETCD_SOCKET_PATH };
	struct err err = { 0 };

	(void)argc; /* argv ends with NULL */
	if (flags_parse(&flags, &options, argv, environ, &err) < 0) {
		fprintf(stderr, "weft-etcd: %s\n", err.text);
		return EXIT_USAGE;
	}
	if (options.help)
		print_help();
	else if (options.version)
		printf("weft-etcd %s\n", weft_version_text);
	else
		return run_etcd(&options);
	return EXIT_SUCCESS;
}
