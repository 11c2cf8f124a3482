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

static bool is_new_machine(const struct call *call)
{
	struct enrolment e;
	bool has_key = enrol_begin(call, &e, call->arena);

	options_done(&e.options);
	return !has_key;
}

static enum exit_status run_restore(const struct call *call)
{
	struct bytes file = cli_read_file(call, WEFT_LEDGER_MAX);
	struct feed whole = ledger_decode(call, file, call->arg);
	Weft__Local__Restore restore = WEFT__LOCAL__RESTORE__INIT;

	if (!client_poll_status(call, 0, CLIENT_SHOW_MS).status && is_new_machine(call))
		die(call, EXIT_FAILED,
		    "this machine is in no cluster\n  next: run 'weftctl recover %s'", call->arg);
	restore.file = (ProtobufCBinaryData){ file.len, (uint8_t *)(uintptr_t)file.data };
	restore.force = call->force;
	client_ask(call, REQUEST(RESTORE, .restore = &restore), CLIENT_ROTATE_MS);
	ledger_print_access(
		call, whole.rows.config, &whole.rows, NULL,
		"The backup contains what these commands add. Remove any that you no longer want:");
	return print_version(call, whole.up_to, "restored");
}

const struct verb verb_ledger_restore = {
	.name = "ledger restore",
	.arg = "FILE",
	.options = { "force" },
	.summary = "write a lost ledger back in place",
	.help = "Gives the ledger back to a manager that has lost it, or to etcd or Kubernetes.\n"
		"FILE comes from 'weftctl ledger save', and may be \"-\" for standard input. The\n"
		"command first checks with the other nodes, and never replaces a newer ledger\n"
		"that one of them has.\n\n"
		"If the manager's machine itself is gone, see 'weftctl help recover'.\n\n"
		"Options:\n"
		"  --force  Continue even if some nodes do not answer. If one of them has a newer\n"
		"           ledger, the same address can be assigned twice.\n",
	.run = run_restore,
};
