/* SPDX-License-Identifier: Apache-2.0 */
/* A leader in Kubernetes (platforms.h), and agents that attach there with a token. */
#pragma once

#include "neighbours.h"
#include "platforms.h"

static inline const struct peer_row *row_at(const struct door *door, const char *name)
{
	return ledger_peer(core_inspect_view(door->core), name);
}

static inline struct command attach_with(const struct door *door, unsigned number, const char *name,
					 const char *token)
{
	struct command command = attach_of(number, name);

	if (row_by_number(core_inspect_view(door->core), number))
		command = reattach_of(core_inspect_view(door->core), number, name);
	command.attach.token = bytes_of(token);
	return command;
}

/* Over a new link, from the address of number `from`. Waits for a held leader. */
static inline enum outcome command_from(struct door *door, unsigned from, struct command command)
{
	struct hello hello = door_hello_of(door, from);
	const struct door_sent *reply;
	uint32_t conn;

	hello.uid = command.uid;
	conn = door_accept(door, hello);
	door_forget(door);
	door_hear(door, conn, &(struct message){ .type = MESSAGE_COMMAND, .command = command });
	for (int s = 0; !(reply = door_sent(door, conn, MESSAGE_REPLY)); s++) {
		REQUIRE(s < 11);
		door_wait(door, 1000);
	}
	door_close(door, conn);
	CHECK(!door_said(door, "eyJ"));
	return reply->message.reply.outcome;
}

/* The first question that weft-kube gets now; 0: none. */
static inline uint64_t next_question(struct door *door)
{
	wait(door, 0);
	return door->question;
}

static inline void tell_finding(struct door *door, struct k8s_result finding)
{
	tell(door, &(struct k8s_news){ .n_findings = 1, .findings = &finding });
}

/* The API server confirms the token, if it is asked. */
static inline enum outcome attach_proven(struct door *door, unsigned from, struct command command,
					 const char *ref)
{
	struct k8s_result finding = { .result = FINDING_YES };
	enum outcome outcome = command_from(door, from, command);

	finding.id = next_question(door);
	if (!finding.id)
		return outcome;
	memcpy(finding.node, command.attach.name, sizeof(finding.node));
	snprintf(finding.ref, sizeof(finding.ref), "%s", ref);
	tell_finding(door, finding);
	return command_from(door, from, command);
}

/* It gets a row and a block. */
static inline void join_proven(struct door *door, unsigned number)
{
	struct command command = attach_with(door, number, node_of(number).name, "eyJ");

	CHECK_INT(attach_proven(door, number, command, "first"), OUTCOME_OK);
	command = acquire_of(number, 1, 1);
	CHECK_INT(command_from(door, number, command), OUTCOME_OK);
}

/* Kubernetes lists it and the numbers 11 and 12. */
static inline void start_leader(struct door *door, bool plain_nodes, bool manual)
{
	start(door, 0);
	door->settings.plain_nodes = plain_nodes;
	door_again(door);
	tell_nodes(door, 5, 11, 0);
	offer_store(door);
	if (manual)
		door_set(door, SETTING_RECLAIM, 1);
	tell_nodes(door, 6, 11, 2);
}
