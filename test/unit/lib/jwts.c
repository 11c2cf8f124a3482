/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/jwts.h"

#include "core/private.h"

const struct peer_row *row_at(const struct harness *h, const char *name)
{
	return ledger_peer(core_inspect_view(h->core), name);
}

struct command attach_with(const struct harness *h, unsigned number, const char *name,
			   const char *jwt)
{
	struct command command = attach_of(number, name);

	if (row_by_number(core_inspect_view(h->core), number))
		command = reattach_of(core_inspect_view(h->core), number, name);
	command.attach.jwt = bytes_of(jwt);
	return command;
}

enum outcome command_from(struct harness *h, unsigned from, struct command command)
{
	struct hello hello = harness_hello(h, from);
	const struct sent_message *reply;
	uint32_t conn;

	hello.uid = command.uid;
	if (core_inspect_view(h->core)->config.n_tokens > 0)
		hello.ticket = ticket_of(hello.uid);
	conn = harness_accept(h, hello);
	harness_clear(h);
	harness_receive(h, conn, &(struct message){ .type = MESSAGE_COMMAND, .command = command });
	for (int s = 0; !(reply = harness_last_sent(h, conn, MESSAGE_REPLY)); s++) {
		REQUIRE(s < 11);
		harness_wait(h, 1000);
	}
	harness_close(h, conn);
	CHECK(!harness_logged(h, "eyJ"));
	return reply->message.reply.outcome;
}

void make_join_token(struct harness *h)
{
	struct command command = { .op = COMMAND_TOKEN, .token.key = sign_key_of(TOKEN_KEY).pk };

	REQUIRE(ledger_writer_submit(h->core->node.writer, 0, &command, &h->core->node.out));
	harness_wait(h, 11000);
	REQUIRE(core_inspect_view(h->core)->config.n_tokens == 1);
}

uint64_t next_question(struct harness *h)
{
	fake_kube_wait(h, 0);
	return h->question;
}

void fake_kube_send_finding(struct harness *h, struct k8s_result finding)
{
	fake_kube_send(h, &(struct k8s_news){ .n_findings = 1, .findings = &finding });
}

enum outcome attach_proven(struct harness *h, unsigned from, struct command command,
			   const char *ref)
{
	struct k8s_result finding = { .result = FINDING_YES };
	enum outcome outcome = command_from(h, from, command);

	finding.id = next_question(h);
	if (!finding.id)
		return outcome;
	memcpy(finding.node, command.attach.name, sizeof(finding.node));
	snprintf(finding.ref, sizeof(finding.ref), "%s", ref);
	fake_kube_send_finding(h, finding);
	return command_from(h, from, command);
}

void join_proven(struct harness *h, unsigned number)
{
	struct command command = attach_with(h, number, node_of(number).name, "eyJ");

	CHECK_INT(attach_proven(h, number, command, "first"), OUTCOME_OK);
	command = acquire_of(number, 1, 1);
	CHECK_INT(command_from(h, number, command), OUTCOME_OK);
}

void start_leader(struct harness *h, bool plain_nodes, bool manual)
{
	fake_kube_start(h, 0);
	h->settings.plain_nodes = plain_nodes;
	harness_restart(h);
	fake_kube_send_nodes(h, 5, 11, 0);
	fake_kube_offer_store(h);
	if (manual)
		harness_set(h, SETTING_RECLAIM, 1);
	fake_kube_send_nodes(h, 6, 11, 2);
}
