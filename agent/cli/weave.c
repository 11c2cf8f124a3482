/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands of Weave Net that its users will try, and what replaces each. weftctl only prints
 * the advice: the effects differ too much for a script to rely on an alias.
 */
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "cli/cli.h"
#include "cli/print.h"

#define NO_DNS    "nothing; Weft has no DNS. 'weftctl who POD' finds a pod's address"
#define NO_DOCKER "nothing; Weft has no Docker proxy. Use CNI, or 'weftctl attach NETNS'"
#define NO_BRIDGE "nothing; Weft routes and has no bridge. 'weftctl status -v' shows its fast path"

static const struct {
	const char *command, *here;
	bool ours; /* weftctl has a verb of this name */
} commands[] = {
	{ "launch", "'weftctl init' on the first machine, and 'weftctl join' on the others" },
	{ "prime", "'weftctl status --wait 60'" },
	{ "stop", "'systemctl stop weftd'; pods keep their traffic" },
	{ "reset", "'weftd --reset', while no agent runs" },
	{ "setup", "nothing; weftd needs no images" },
	{ "setup-cni", "'weftd --cni-bin-dir DIR --cni-conf-dir DIR', when the agent is started" },
	{ "connect", "'weftd --peer ADDR', or a line in its --peers-file, which needs no restart" },
	{ "forget", "remove the address from weftd's --peer. 'weftctl forget' is Weave's 'rmpeer'",
	  true },
	{ "rmpeer", "'weftctl leave' on the node, or 'weftctl forget NODE'" },
	{ "status connections", "'weftctl peers'" },
	{ "status peers", "'weftctl peers'" },
	{ "status targets", "'weftctl status -v', under \"dialling\"" },
	{ "status ipam", "'weftctl ipam'" },
	{ "status dns", NO_DNS },
	{ "report", "'weftctl status -o json'" },
	{ "ps", "'weftctl pods'" },
	{ "attach", "'weftctl attach NETNS', with --ip ADDR for a certain address", true },
	{ "detach", "'weftctl detach NETNS'", true },
	{ "expose", "nothing, as each node has an address in the range ('weftctl status -v')" },
	{ "hide", "nothing; a node keeps its address in the range" },
	{ "dns-add", NO_DNS },
	{ "dns-remove", NO_DNS },
	{ "dns-lookup", NO_DNS },
	{ "dns-args", NO_DNS },
	{ "env", NO_DOCKER },
	{ "config", NO_DOCKER, true },
	{ "docker-bridge-ip", NO_DOCKER },
	{ "attach-bridge", NO_BRIDGE },
	{ "bridge-type", NO_BRIDGE },
};

enum { N_COMMANDS = ARRAY_SIZE(commands) };

void weave_advise(const struct call *call, char *const *words)
{
	char both[64] = "";

	if (words[1] && strcmp(words[0], "weave") == 0)
		words++;
	if (words[1])
		snprintf(both, sizeof(both), "%.30s %.30s", words[0], words[1]);
	for (size_t i = 0; i < N_COMMANDS; i++) {
		const char *name = commands[i].command;

		if (!commands[i].ours && (strcmp(name, words[0]) == 0 || strcmp(name, both) == 0))
			die(call, EXIT_USAGE, "instead of Weave's '%s': %s", name,
			    commands[i].here);
	}
}

static enum exit_status run_weave(const struct call *call)
{
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;

	for (size_t i = 0; i < N_COMMANDS; i++) {
		if (json)
			json_text(json, commands[i].command, commands[i].here);
		else
			show_wrapped(arena_printf(call->arena, "%-20s", commands[i].command), "",
				     "%s", commands[i].here);
	}
	if (json)
		json_end(call, json);
	return EXIT_OK;
}

const struct verb verb_weave = {
	.name = "weave",
	.summary = "the commands of Weave Net, and what replaces each",
	.help = "This changes nothing and needs no agent. A command of Weave Net, given to\n"
		"weftctl, also prints what replaces it, and exits with 2.\n",
	.run = run_weave,
};
