/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs for the agent's settings and keys: reload, secret and rotate-key. */
#include <stdio.h>
#include <sys/random.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cli/print.h"

static enum exit_status run_reload(const struct call *call)
{
	Weft__Local__Answer *answer =
		client_ask(call, REQUEST(RELOAD, .reload = true), CLIENT_CHANGE_MS);

	if (call->json) {
		cJSON *object = cJSON_CreateObject();

		cJSON_AddBoolToObject(object, "reloaded", true);
		cJSON_AddStringToObject(object, "warning", answer->error);
		json_end(object);
	} else {
		show_line("the agent has read its settings again");
		if (*answer->error)
			show_paragraph("warning", "%s", answer->error);
	}
	return EXIT_OK;
}

const struct verb verb_reload = {
	.name = "reload",
	.summary = "let the agent read /etc/weft/weftd.conf again",
	.help = "'systemctl reload weftd' runs this, and SIGHUP does the same. These settings\n"
		"change while the agent runs: WEFT_PEER, WEFT_PEERS_FILE, WEFT_SECRET_FILE,\n"
		"WEFT_LOG_LEVEL and WEFT_PATH_METRICS.\n\n"
		"If another setting has changed, or one is wrong, the command names it and\n"
		"fails, and all old settings stay. 'systemctl restart weftd' applies every\n"
		"setting, but a cluster keeps the first address of its WEFT_RANGE.\n",
	.run = run_reload,
};

static enum exit_status run_secret(const struct call *call)
{
	uint8_t random[32];
	char key[2 * sizeof(random) + 1];

	if (getrandom(random, sizeof(random), 0) != (ssize_t)sizeof(random))
		die(EXIT_FAILED, "cannot get random bytes from the kernel: %m");
	text_hex(key, random, sizeof(random));
	if (call->json)
		json_end(json_with("key", key));
	else
		puts(key);
	return EXIT_OK;
}

const struct verb verb_secret = {
	.name = "secret",
	.summary = "print a new random key for the cluster's secret",
	.help = "This changes nothing and needs no agent. 'weftctl init' makes the first key, in\n"
		"/etc/weft/secret, and 'weftctl join' fetches it. To replace a key, add the\n"
		"new line on every node; when 'weftctl status' shows it on all nodes, remove\n"
		"the old line. weftd reads the file again by itself.\n",
	.run = run_secret,
};

static enum exit_status run_rotate_key(const struct call *call)
{
	Weft__Local__RotateKey rotate = WEFT__LOCAL__ROTATE_KEY__INIT;
	Weft__Local__Answer *answer;

	rotate.force = call->force;
	answer = client_ask(call, REQUEST(ROTATE_KEY, .rotate_key = &rotate), CLIENT_ROTATE_MS);
	if (call->json) {
		cJSON *object = cJSON_CreateObject();

		cJSON_AddBoolToObject(object, "rotated", true);
		json_text(object, "text", answer->error);
		json_end(object);
	} else {
		show_wrapped("", "", "%s", answer->error);
	}
	return EXIT_OK;
}

const struct verb verb_rotate_key = {
	.name = "rotate-key",
	.options = { "force" },
	.summary = "replace this node's WireGuard key",
	.help = "Gives this node a new key for pods' encrypted traffic. No packet is\n"
		"lost or sent in clear: the pairs use a second device on UDP 6788 meanwhile.\n"
		"This is not the cluster's secret: for that, see 'weftctl help secret'. Each\n"
		"boot makes a new key, too.\n\n"
		"The agents of all encrypted peers must follow. If one does not within half a\n"
		"minute (longer in a large cluster), the command names it, and the key stays.\n\n"
		"  --force  replace the key even then. Such a peer loses its traffic with this\n"
		"           node, and accepts the old key, until its agent is back\n",
	.run = run_rotate_key,
};
