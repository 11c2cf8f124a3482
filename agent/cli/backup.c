/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl ledger save` and `ledger restore`, which back up and restore the ledger. */
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/enrol.h"
#include "cli/print.h"

static enum exit_status print_version(const struct call *call, uint64_t version, const char *done)
{
	if (call->json) {
		cJSON *json = cJSON_CreateObject();

		json_u64(json, "ledger_version", version);
		json_end(call, json);
	} else {
		show_line("ledger version %s is %s",
			  print_format_version(TEXT_BUF(VERSION), version), done);
	}
	return EXIT_OK;
}

static enum exit_status run_save(const struct call *call)
{
	struct bytes file = ledger_fetch_file(call);
	uint64_t version = ledger_decode(call, file, "the agent's answer").up_to;
	struct err err = { 0 };
	struct stat old;

	if (strcmp(call->arg, "-") == 0) {
		if (isatty(STDOUT_FILENO))
			die(call, EXIT_USAGE,
			    "the ledger is binary data: redirect the output to a file");
		fwrite(file.data, 1, file.len, stdout);
		return EXIT_OK;
	}
	if (stat(call->arg, &old) == 0 && !S_ISREG(old.st_mode))
		die(call, EXIT_FAILED, "%s is not a regular file; use '-' for standard output",
		    call->arg);
	if (enrol_write_file(call->arena, call->arg, file, 0600, &err) < 0)
		die(call, EXIT_FAILED, "%s", ERR_TEXT(&err));
	return print_version(call, version, "saved");
}

const struct verb verb_ledger_save = {
	.name = "ledger save",
	.arg = "FILE",
	.summary = "back up this node's copy of the ledger",
	.help = "Writes the ledger to FILE, or to standard output if FILE is \"-\". The backup\n"
		"contains the nodes, their address blocks, the cluster-wide settings and the\n"
		"applied policies, but not the cluster's secret. The command works even when the\n"
		"leader is unavailable.\n",
	.run = run_save,
};

static enum exit_status run_restore(const struct call *call)
{
	struct bytes file = cli_read_file(call, WEFT_LEDGER_MAX);
	struct feed whole = ledger_decode(call, file, call->arg);
	Weft__Local__Restore restore = WEFT__LOCAL__RESTORE__INIT;
	struct enrolment e;

	if (!client_poll_status(call, 0, CLIENT_SHOW_MS).status) {
		/* No agent answers. If this machine has no identity key either, it is new, and the
		 * backup does not list it as a manager who may write the ledger. It therefore
		 * creates a new cluster from the backup, as `weftctl recover` does. */
		if (!enrol_begin(call, &e, call->arena))
			return recover_from(call, &e, file, NULL);
		options_done(&e.options);
	}
	restore.file = (ProtobufCBinaryData){ file.len, (uint8_t *)(uintptr_t)file.data };
	restore.force = call->force;
	client_ask(call, REQUEST(RESTORE, .restore = &restore), CLIENT_ROTATE_MS);
	ledger_print_access(
		whole.rows.config,
		"The backup contains the following. Remove any that you no longer want:");
	return print_version(call, whole.up_to, "restored");
}

const struct verb verb_ledger_restore = {
	.name = "ledger restore",
	.arg = "FILE",
	.options = { "force" },
	.summary = "restore the ledger from a backup",
	.help = "If the only manager is lost, and you have a backup of its /etc/weft and\n"
		"/var/lib/weft, you do not need this command. Install Weft on a new machine, put\n"
		"both directories back, and run 'systemctl restart weftd'. Nothing is lost, and\n"
		"'weftctl status' there says how the other nodes find it.\n\n"
		"Without such a backup, run 'weftctl ledger save FILE' on any remaining node, and\n"
		"this command on a new machine. FILE may be \"-\" for standard input. The machine\n"
		"becomes the manager, and prints a command to run on the other nodes. Policies,\n"
		"settings, routes and multicast networks are kept, but WireGuard clients are not.\n"
		"If the manager was stolen, use 'weftctl recover' instead.\n\n"
		"On a manager that has lost its ledger, the command first checks with the other\n"
		"nodes, and never replaces a newer ledger that one of them has.\n\n"
		"Options:\n"
		"  --force  Continue even if some nodes do not answer. If one of them has a newer\n"
		"           ledger, the same address can be assigned twice.\n",
	.run = run_restore,
};
