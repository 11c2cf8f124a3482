/* SPDX-License-Identifier: Apache-2.0 */
/* Flags and environment of weft-kube: what is taken, and the sentence for what is not. */
#include "kube/options.h"

#include <errno.h>

#include "lib/check.h"

enum { ARGUMENTS_MAX = 12 };

/* Words apart by blanks: arguments; NAME=VALUE: environment. */
static int parse(const char *arguments, const char *environment, struct options *ret,
		 struct err *err)
{
	char text[600], *argv[ARGUMENTS_MAX + 1] = { text }, *env[ARGUMENTS_MAX + 1] = { 0 }, *rest;
	char more[600];
	int argc = 1, n_env = 0;

	strcpy(text, arguments);
	strcpy(more, environment);
	for (char *at = strtok_r(text, " ", &rest); at; at = strtok_r(NULL, " ", &rest))
		argv[argc++] = at;
	for (char *at = strtok_r(more, " ", &rest); at; at = strtok_r(NULL, " ", &rest))
		env[n_env++] = at;
	return options_parse(ret, argv, env, err);
}

static void good(const char *arguments, const char *environment, struct options *ret)
{
	struct err err = { 0 };

	if (!CHECK_INT(parse(arguments, environment, ret, &err), 0))
		printf("  %s %s: %s\n", arguments, environment, err.text);
}

static void bad(const char *arguments, const char *environment)
{
	struct options options;
	struct err err = { 0 };

	if (!CHECK_INT(parse(arguments, environment, &options, &err), -EINVAL))
		printf("  accepted: %s %s\n", arguments, environment);
	CHECK_SCREEN_FOR(arguments, err.text);
}

#define SERVICE "KUBERNETES_SERVICE_HOST=10.96.0.1 KUBERNETES_SERVICE_PORT=443"

TEST(in_a_pod_the_name_is_enough)
{
	struct options o;

	good("", SERVICE " WEFT_NAME=n1", &o);
	CHECK_STR(o.node, "n1");
	CHECK_STR(o.url, "https://10.96.0.1:443");
	CHECK_STR(o.token_file, "/var/run/secrets/kubernetes.io/serviceaccount/token");
	CHECK_STR(o.ca_file, "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt");
	CHECK_STR(o.socket, "/run/weft/kube.sock");
	CHECK_STR(o.namespace, "");
	CHECK_INT(o.log_level, LOG_INFO);
	CHECK(!o.help && !o.version);
}

TEST(the_api_server)
{
	struct options o;

	good("--node n", "KUBERNETES_SERVICE_HOST=fd00::1 KUBERNETES_SERVICE_PORT=6443", &o);
	CHECK_STR(o.url, "https://[fd00::1]:6443");
	good("--node n", "KUBERNETES_SERVICE_HOST=api.test KUBERNETES_SERVICE_PORT=1", &o);
	CHECK_STR(o.url, "https://api.test:1");
	good("--node n --api-server https://A.test/", SERVICE, &o);
	CHECK_STR(o.url, "https://A.test");
	bad("--node n", "");
	bad("--node n", "KUBERNETES_SERVICE_HOST=a KUBERNETES_SERVICE_PORT=0");
	bad("--node n", "KUBERNETES_SERVICE_HOST=a/b KUBERNETES_SERVICE_PORT=1");
	bad("--node n --api-server http://a", "");
	bad("--node n --api-server https://", "");
	bad("--node n --api-server https://a/b", "");
	bad("--node n --api-server https://u@a", "");
}

TEST(flags_win)
{
	struct options o;

	good("--node n1 --namespace=a --socket /s --log-level debug --token-file /t --ca-file /c",
	     SERVICE " WEFT_NAME=n2 WEFT_NAMESPACE=b WEFT_KUBE_SOCKET=/x WEFT_LOG_LEVEL=err "
		     "WEFT_TOKEN_FILE=/x WEFT_CA_FILE=/x WEFT_SOCKET=/never",
	     &o);
	CHECK_STR(o.node, "n1");
	CHECK_STR(o.namespace, "a");
	CHECK_STR(o.socket, "/s");
	CHECK_INT(o.log_level, LOG_DEBUG);
	CHECK_STR(o.token_file, "/t");
	CHECK_STR(o.ca_file, "/c");
	good("--node n", SERVICE " WEFT_NAMESPACE=b WEFT_KUBE_SOCKET=/x WEFT_API_SERVER=https://e",
	     &o);
	CHECK_STR(o.namespace, "b");
	CHECK_STR(o.socket, "/x");
	CHECK_STR(o.url, "https://e");
}

TEST(resets)
{
	struct options o;

	good("--node n --namespace=w", SERVICE, &o);
	CHECK(!o.reset);
	good("--node n", SERVICE " WEFT_NAMESPACE=w WEFT_RESET=on", &o);
	CHECK(o.reset);
}

TEST(refuses)
{
	bad("", SERVICE);
	bad("--node A", SERVICE);
	bad("--node ../x", SERVICE);
	bad("--node n --namespace a.b", SERVICE);
	bad("--node n", SERVICE " WEFT_NAMESPACE=a/b");
	bad("--node n --token-file t", SERVICE);
	bad("--node n --socket s", SERVICE);
	bad("--node n --log-level loud", SERVICE);
	bad("--nodes n", SERVICE);
	bad("n", SERVICE);
	bad("--node n --reset=go", SERVICE);
	bad("--node", SERVICE);
}

TEST(help_needs_nothing_else)
{
	struct options o;
	char line[320];
	size_t n = 0;

	good("--help", "", &o);
	CHECK(o.help);
	good("--version", "", &o);
	CHECK(o.version);
	while (flags_help(&options_flags, n, line, sizeof(line)))
		n++;
	CHECK_UINT(n, 13);
}
