/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl set`, which shows and changes the settings in the ledger. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "core/ledger/ledger.h"

static uint32_t parse_value(const struct call *call, const struct setting *setting,
			    const char *text)
{
	size_t digits = strspn(text, "0123456789");
	char unit = text[digits];
	uint32_t unit_s = unit == 'm' ? 60 : unit == 'h' ? 3600 : unit == 'd' ? 86400 : 0;
	uint64_t value = strtoul(text, NULL, 10) * unit_s;

	for (uint32_t i = 0; setting->words[i]; i++)
		if (strcmp(text, setting->words[i]) == 0)
			return i;
	if (setting->is_age) {
		if (strcmp(text, "off") == 0 || (value > 0 && digits <= 4 && !text[digits + 1]))
			return (uint32_t)value;
	} else if (!setting->words[0] &&
		   text_parse_number(text, setting->min, setting->max, &value, NULL) == 0) {
		return (uint32_t)value;
	}
	die(call, EXIT_USAGE, "%s cannot be '%.40s'; 'weftctl help set' lists its values",
	    setting->name, text);
}

const char *set_format_value(struct arena *arena, const struct setting *setting, uint32_t value)
{
	if (setting->words[0])
		return setting->words[value];
	if (!setting->is_age)
		return arena_printf(arena, "%u", value);
	if (value % 86400 == 0)
		return value ? arena_printf(arena, "%ud", value / 86400) : "off";
	return value % 3600 ? arena_printf(arena, "%um", value / 60)
			    : arena_printf(arena, "%uh", value / 3600);
}

static void send_setting(const struct call *call, Weft__Local__Set set, uint32_t value)
{
	set.value = value;
	client_ask(call, REQUEST(SET, .set = &set), CLIENT_CHANGE_MS);
}

/* Returns NULL if the agent does not answer. */
static const Weft__Local__Status *poll_status(const struct call *call)
{
	const Weft__Local__Status *status;

	client_free_answers(call);
	status = client_poll_status(call, 0, CLIENT_SHOW_MS).status;
	return status && status->encryption ? status : NULL;
}

static const Weft__Local__Status *fetch_status(const struct call *call)
{
	const Weft__Local__Status *status = poll_status(call);

	if (!status)
		die(call, EXIT_FAILED,
		    "weftd does not answer; when it does, check the rule with 'weftctl set'");
	return status;
}

static const char *why_unencrypted(struct arena *arena, const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_faults; i++)
		if (status->faults[i]->code == FAULT_IN_CLEAR ||
		    status->faults[i]->code == FAULT_NO_ENCRYPTION)
			return arena_printf(arena, "%s", status->faults[i]->what);
	return status->encryption->trouble ? "this node cannot set up WireGuard"
					   : "a node cannot encrypt or is offline";
}

/* Waits until this node encrypts to all others. Returns NULL then, and otherwise the reason. */
static const char *await_encryption(const struct call *call, const sigset_t *interrupts)
{
	/* Well within the time for which a pair keeps its unencrypted route: wg_timeout_ms(). */
	enum { TRIAL_MS = 20000, TRIAL_MS_PER_PAIR = 10 };
	static const struct timespec pause = { .tv_nsec = 250 * 1000 * 1000 };
	int64_t start_ms = talk_now_ms();

	while (sigtimedwait(interrupts, NULL, &pause) < 0) {
		const Weft__Local__Status *status = poll_status(call);
		const Weft__Local__Encryption *now;
		int64_t n_pairs;

		if (!status)
			return "weftd stopped answering";
		now = status->encryption;
		n_pairs = (int64_t)status_count_pairs(now, PAIR_STATES);
		if (*now->key && (int64_t)status_count_pairs(now, PAIR_IS_ENCRYPTED) == n_pairs)
			return NULL;
		if (now->trouble || now->unable_peers ||
		    talk_now_ms() - start_ms > TRIAL_MS + TRIAL_MS_PER_PAIR * n_pairs)
			return why_unencrypted(call->arena, status);
	}
	return "the command was interrupted";
}

static void take_back(const struct call *call, Weft__Local__Set set, const char *failure)
{
	set.value = ENCRYPT_AUTO;
	if (!client_try(call, REQUEST(SET, .set = &set), CLIENT_CHANGE_MS))
		die(call, EXIT_FAILED,
		    "encrypt is still 'all', although its test failed (%s); run 'weftctl set "
		    "encrypt auto' on a manager, or nodes that cannot encrypt will be cut off",
		    failure);
	die(call, EXIT_FAILED,
	    "cannot encrypt all traffic (%s), so the rule is back at 'auto'; try again when all "
	    "nodes can encrypt, or add --force",
	    failure);
}

/* Sets the rule "all", and takes it back unless encryption works with every peer. No packet is
 * lost either way, because a pair on a private network keeps its unencrypted route for 30 s after
 * it is told to encrypt. Signals are held back so that Ctrl-C cannot leave the rule untested. */
static void try_encryption(const struct call *call, Weft__Local__Set set)
{
	sigset_t interrupts, before;
	const char *failure;

	sigemptyset(&interrupts);
	sigaddset(&interrupts, SIGINT);
	sigaddset(&interrupts, SIGTERM);
	sigaddset(&interrupts, SIGHUP);
	sigprocmask(SIG_BLOCK, &interrupts, &before);
	send_setting(call, set, ENCRYPT_ALL);
	failure = await_encryption(call, &interrupts);
	if (failure)
		take_back(call, set, failure);
	sigprocmask(SIG_SETMASK, &before, NULL);
}

static void change_setting(const struct call *call)
{
	Weft__Local__Set set = WEFT__LOCAL__SET__INIT;

	while (strcmp(call->arg, ledger_settings[set.setting].name) != 0)
		if (++set.setting == SETTING_COUNT)
			die(call, EXIT_USAGE,
			    "there is no setting '%.40s'; 'weftctl set' lists them", call->arg);
	if (!call->args[1])
		return;
	set.value = parse_value(call, &ledger_settings[set.setting], call->args[1]);
	if (set.setting == SETTING_ENCRYPT && set.value == ENCRYPT_ALL && !call->force &&
	    ledger_fetch(call).config->encrypt == ENCRYPT_AUTO &&
	    fetch_status(call)->encryption->rule == ENCRYPT_AUTO)
		try_encryption(call, set);
	else
		send_setting(call, set, set.value);
	if (set.setting == SETTING_ENCRYPT && fetch_status(call)->encryption->rule > set.value)
		fprintf(stderr, "note: this node keeps the stricter rule of its WEFT_ENCRYPT\n");
}

static enum exit_status run_set(const struct call *call)
{
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;
	const struct ledger_config *config;

	if (call->arg)
		change_setting(call);
	config = ledger_fetch(call).config;
	for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
		const struct setting *setting = &ledger_settings[id];
		const char *value =
			set_format_value(call->arena, setting, ledger_setting(config, id));

		if (json)
			json_text(json, setting->name, value);
		else if (!call->arg || strcmp(call->arg, setting->name) == 0)
			show_line("%-14s %-10s %s", setting->name, value, setting->help);
	}
	if (json)
		json_end(call, json);
	return EXIT_OK;
}

const struct verb verb_set = {
	.name = "set",
	.arg = "[NAME] [VALUE]",
	.options = { "force" },
	.summary = "show or change cluster-wide settings",
	.help = "Without arguments, lists the cluster-wide settings. With NAME and VALUE, changes\n"
		"one of them. All nodes apply the change without a restart. The settings are:\n\n"
		"  encrypt        The minimum encryption rule for all nodes: auto or all, as for\n"
		"                 WEFT_ENCRYPT. Only this command can lower the cluster's rule.\n"
		"  flows          Whether to record connections for 'weftctl flows': on or off.\n"
		"                 Turning it off deletes what has been recorded.\n"
		"  max-blocks     How many blocks of 64 addresses one node may own, from 1 to 64.\n"
		"                 The default is 16.\n"
		"  reclaim        In Kubernetes, whether the address blocks of a deleted Node are\n"
		"                 freed automatically (auto) or only by 'weftctl forget' (off).\n"
		"  reclaim-after  With etcd, remove a node once it has been down for this long,\n"
		"                 such as 30m, 12h or 7d; or off. A node that is running but\n"
		"                 unreachable for that long also loses its pods' addresses.\n\n"
		"After it sets encrypt to 'all', the command checks that this node can encrypt\n"
		"its traffic with every other node. If not, it restores 'auto' before any\n"
		"traffic is blocked.\n\n"
		"Options:\n"
		"  --force  Skip that check, even though nodes that cannot encrypt may be cut\n"
		"           off.\n",
	.run = run_set,
};
