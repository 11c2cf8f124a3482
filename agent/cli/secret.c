/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <sys/random.h>

#include "base/text.h"
#include "cli/json.h"
#include "cli/verb.h"

static enum exit_status run_secret(const struct call *call)
{
	uint8_t random[32];
	char key[2 * sizeof(random) + 1];

	if (getrandom(random, sizeof(random), 0) != (ssize_t)sizeof(random)) {
		perror("weftctl: cannot get random bytes from the kernel");
		return EXIT_FAILED;
	}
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
	.help = "This changes nothing and needs no agent. For a new cluster, run\n"
		"\n"
		"  (umask 077; weftctl secret >>/etc/weft/secret)\n"
		"\n"
		"on one node, and copy that file to all others. To replace a key, add the\n"
		"new line on every node; when 'weftctl status' shows it on all nodes, remove\n"
		"the old line. weftd reads the file again by itself.\n",
	.run = run_secret,
};
