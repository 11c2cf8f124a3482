/* SPDX-License-Identifier: Apache-2.0 */
/* The local conversation: what a shim and weftctl may ask, and every form of answer. */
#include "wire/ctl/ctl.h"

#include "proto/local.pb-c.h"

#include "lib/check.h"
#include "lib/cni_configs.h"
#include "lib/protobuf.h"
#include "wire/peer/peer.h"

struct exchange {
	uint8_t *room;
	size_t room_len;
	struct writer w;
	struct arena arena;
	struct local_request request;
	struct bytes answer_bytes;
	struct err err;
	Weft__Local__Answer *answer;
};

static void exchange_begin(struct exchange *exchange)
{
	*exchange = (struct exchange){ .room_len = LOCAL_REQUEST_MAX + 1000 };
	exchange->room = malloc(exchange->room_len);
	exchange->w = writer_to(exchange->room, exchange->room_len);
	arena_init(&exchange->arena, ARENA_UNLIMITED);
}

static void exchange_end(struct exchange *exchange)
{
	if (exchange->answer)
		weft__local__answer__free_unpacked(exchange->answer, NULL);
	arena_done(&exchange->arena);
	free(exchange->room);
}

static int exchange_decode(struct exchange *exchange)
{
	REQUIRE(!exchange->w.broken);
	return local_request_decode(LOCAL_SOCKET_ROOT, writer_bytes(&exchange->w), &exchange->arena,
				    &exchange->request, &exchange->answer_bytes, &exchange->err);
}

/* The client's view of an answer. */
static const Weft__Local__Answer *exchange_read(struct exchange *exchange, struct bytes answer)
{
	struct reader r = reader_of(answer);

	REQUIRE(reader_be32(&r) == r.left);
	if (exchange->answer)
		weft__local__answer__free_unpacked(exchange->answer, NULL);
	exchange->answer = weft__local__answer__unpack(NULL, r.left, r.at);
	REQUIRE(exchange->answer);
	return exchange->answer;
}

static const Weft__Local__Answer *exchange_reply(struct exchange *exchange,
						 const struct answer *answer)
{
	return exchange_read(exchange,
			     local_answer_encode(&exchange->request, answer, &exchange->arena));
}

struct call {
	const char *command, *container_id, *netns, *ifname, *args, *config;
	bool plain;
};

/* Begins with this call. */
static int exchange_call(struct exchange *exchange, const struct call *call)
{
	uint8_t room[4096];
	struct writer cni = writer_to(room, sizeof(room));

	pb_string(&cni, 1, call->command);
	pb_string(&cni, 2, call->container_id);
	pb_string(&cni, 3, call->netns);
	pb_string(&cni, 4, call->ifname);
	pb_string(&cni, 5, call->args);
	pb_string(&cni, 6, call->config);
	pb_fixed64(&cni, 7, 0x1122334455667788);
	pb_number(&cni, 8, call->plain);
	exchange_begin(exchange);
	pb_number(&exchange->w, 1, 1);
	pb_message(&exchange->w, 10, &cni);
	return exchange_decode(exchange);
}

static const struct call add_call = { "ADD",
				      "abc123",
				      "/var/run/netns/cni-1",
				      "eth0",
				      "K8S_POD_NAME=web;K8S_POD_NAMESPACE=default",
				      containerd_add,
				      false };

TEST(add_is_decoded)
{
	struct exchange exchange;

	CHECK_INT(exchange_call(&exchange, &add_call), 0);
	CHECK_INT(exchange.request.request.type, REQUEST_ADD);
	CHECK_STR(exchange.request.request.pod.container_id, "abc123");
	CHECK_STR(exchange.request.request.pod.netns, "/var/run/netns/cni-1");
	CHECK_STR(exchange.request.request.pod.ifname, "eth0");
	CHECK_STR(exchange.request.request.pod.pod, "default/web");
	CHECK_UINT(exchange.request.request.pod.number, 0x1122334455667788);
	CHECK_STR(exchange.request.cni_version, "1.0.0");
	CHECK(exchange.request.from_runtime);
	exchange_end(&exchange);
}

static struct answer good_answer(void)
{
	return (struct answer){ ANSWER_WITH_POD, .pod = { .host_if = "wf0123456789ab",
							  .ip = 0x0a200002,
							  .mtu = 1450,
							  .host_mac = { { 2, 0, 0, 0, 0, 1 } },
							  .pod_mac = { { 2, 0, 0, 0, 0, 2 } } } };
}

TEST(add_is_answered)
{
	struct answer answer = good_answer();
	const Weft__Local__Answer *read;
	struct exchange exchange;

	REQUIRE(exchange_call(&exchange, &add_call) == 0);
	read = exchange_reply(&exchange, &answer);
	CHECK_UINT(read->version, 1);
	CHECK_INT(read->exit_code, 0);
	CHECK(read->output.len > 2 && read->output.data[read->output.len - 1] == '\n');
	CHECK(memmem(read->output.data, read->output.len, "\"address\":\"10.32.0.2/32\"", 24));
	CHECK(memmem(read->output.data, read->output.len, "\"sandbox\":\"/var/run/netns/cni-1\"",
		     32));
	CHECK(!read->pod && !read->status);
	exchange_end(&exchange);
}

TEST(plain_add_is_answered_with_a_pod)
{
	struct call call = add_call;
	struct answer answer = good_answer();
	const Weft__Local__Answer *read;
	struct exchange exchange;

	call.plain = true;
	call.config = "";
	REQUIRE(exchange_call(&exchange, &call) == 0);
	CHECK(!exchange.request.from_runtime && exchange.request.request.type == REQUEST_ADD);
	read = exchange_reply(&exchange, &answer);
	CHECK_INT(read->exit_code, 0);
	REQUIRE(read->pod);
	CHECK_STR(read->pod->ip, "10.32.0.2");
	CHECK_STR(read->pod->host_if, "wf0123456789ab");
	CHECK_STR(read->pod->container_id, "abc123");
	CHECK_STR(read->pod->ifname, "eth0");
	CHECK_STR(read->pod->mac, "02:00:00:00:00:02");
	CHECK_STR(read->pod->netns, "/var/run/netns/cni-1");
	CHECK_UINT(read->pod->mtu, 1450);
	CHECK_UINT(read->output.len, 0);
	exchange_end(&exchange);
}

/* Valid until the next call. */
static const char *output_of(const Weft__Local__Answer *read)
{
	static char text[2048];

	REQUIRE(read->output.len < sizeof(text));
	memcpy(text, read->output.data, read->output.len);
	text[read->output.len] = '\0';
	return text;
}

/* To a runtime, which reads CNI's form, and to a person. */
static void add_is_refused(const struct answer *answer, const char *output)
{
	const Weft__Local__Answer *read;
	struct exchange exchange;

	REQUIRE(exchange_call(&exchange, &add_call) == 0);
	read = exchange_reply(&exchange, answer);
	CHECK_INT(read->exit_code, 1);
	CHECK_STR(output_of(read), output);
	exchange.request.from_runtime = false;
	read = exchange_reply(&exchange, answer);
	CHECK_INT(read->exit_code, 1);
	CHECK_SCREEN(read->error);
	CHECK_UINT(read->output.len, 0);
	exchange_end(&exchange);
}

TEST(refusals_take_the_clients_form)
{
	struct answer busy = { .code = ANSWER_TRY_LATER, .text = "no block", .details = "wait" };
	struct answer there = { .code = ANSWER_DUPLICATE, .text = "there", .details = "send DEL" };

	add_is_refused(&busy, "{\"cniVersion\":\"1.0.0\",\"code\":11,\"msg\":\"no block\","
			      "\"details\":\"wait\"}\n");
	/* A runtime sends DEL, a person types it. */
	add_is_refused(&there, "{\"cniVersion\":\"1.0.0\",\"code\":101,\"msg\":\"there\","
			       "\"details\":\"send DEL\"}\n");
}

TEST(del_is_careful_with_words)
{
	struct call call = add_call;
	struct answer answer = { .code = ANSWER_FAILED,
				 .text = "link: not found",
				 .details = "No such file or directory" };
	const Weft__Local__Answer *read;
	struct exchange exchange;

	call.command = "DEL";
	call.netns = "";
	call.config = containerd_del;
	CHECK_INT(exchange_call(&exchange, &call), 0);
	CHECK_INT(exchange.request.request.type, REQUEST_DEL);
	read = exchange_reply(&exchange, &answer);
	CHECK_SCREEN(output_of(read));
	answer = (struct answer){ 0 };
	read = exchange_reply(&exchange, &answer);
	CHECK_INT(read->exit_code, 0);
	CHECK_UINT(read->output.len, 0);
	exchange_end(&exchange);
}

/* DEL of what ADD refuses is done already: an error would keep the pod for ever. */
TEST(del_of_the_impossible_succeeds)
{
	struct call call = add_call;
	char id[CONTAINER_ID_MAX + 10], path[NETNS_PATH_MAX + 10];
	struct exchange exchange;

	memset(id, 'a', sizeof(id) - 1);
	id[sizeof(id) - 1] = '\0';
	memset(path, 'p', sizeof(path) - 1);
	path[sizeof(path) - 1] = '\0';
	call.command = "DEL";
	call.container_id = id;
	call.netns = path;
	CHECK(exchange_call(&exchange, &call) != 0);
	CHECK_INT(exchange.err.code, 0);
	CHECK_INT(exchange_read(&exchange, exchange.answer_bytes)->exit_code, 0);
	exchange_end(&exchange);

	call.container_id = "a";
	CHECK_INT(exchange_call(&exchange, &call), 0);
	CHECK_STR(exchange.request.request.pod.netns, "");
	exchange_end(&exchange);
}

static void refused(const struct call *call)
{
	const Weft__Local__Answer *read;
	struct exchange exchange;

	CHECK(exchange_call(&exchange, call) < 0);
	CHECK_SCREEN(exchange.err.text);
	read = exchange_read(&exchange, exchange.answer_bytes);
	CHECK_INT(read->exit_code, 1);
	CHECK_SCREEN(call->plain ? read->error : output_of(read));
	exchange_end(&exchange);
}

TEST(bad_calls_are_refused)
{
	struct call call = add_call;

	call.ifname = "a/b";
	refused(&call);
	call.plain = true;
	refused(&call);
	call = add_call;
	call.config = "{\"cniVersion\":\"0.4.0\",\"name\":\"a\",\"prevResult\":{}}";
	refused(&call);
	call.config = "{";
	refused(&call);
	call = add_call;
	call.args = "IP=fd00::9";
	refused(&call);
}

/* It is told the same as at its ADD, and must be carried out. */
TEST(del_may_name_an_address)
{
	struct call call = add_call;
	struct exchange exchange;

	call.command = "DEL";
	call.args = "IP=fd00::9";
	CHECK_INT(exchange_call(&exchange, &call), 0);
	exchange_end(&exchange);
}

static void strangers_are_refused(struct exchange *exchange)
{
	const Weft__Local__Answer *read;

	CHECK(exchange_decode(exchange) < 0);
	CHECK_SCREEN(exchange->err.text);
	read = exchange_read(exchange, exchange->answer_bytes);
	CHECK_INT(read->exit_code, 1);
	CHECK_STR(read->error, exchange->err.text);
	exchange_end(exchange);
}

TEST(unreadable_questions)
{
	char text[LOCAL_STRING_MAX + 1];
	uint8_t room[LOCAL_STRING_MAX + 100];
	struct writer inner = writer_to(room, sizeof(room));
	struct exchange exchange;

	exchange_begin(&exchange);
	strangers_are_refused(&exchange);
	exchange_begin(&exchange);
	pb_number(&exchange.w, 1, 2);
	pb_bytes(&exchange.w, 77, NULL, 0); /* from the future */
	strangers_are_refused(&exchange);
	exchange_begin(&exchange);
	pb_tag(&exchange.w, 10, 2);
	strangers_are_refused(&exchange);
	exchange_begin(&exchange);
	pb_bytes(&inner, 2, "a\0b", 3);
	pb_message(&exchange.w, 10, &inner);
	strangers_are_refused(&exchange);
	exchange_begin(&exchange);
	memset(text, 'a', sizeof(text));
	inner = writer_to(room, sizeof(room));
	pb_bytes(&inner, 5, text, sizeof(text));
	pb_message(&exchange.w, 10, &inner);
	strangers_are_refused(&exchange);
	exchange_begin(&exchange);
	exchange.w.len = LOCAL_REQUEST_MAX + 1;
	strangers_are_refused(&exchange);
}

/* Wrong input from a runtime's user gets an error in CNI's form. */
TEST(odd_characters_are_not_unreadable)
{
	struct call call = add_call;
	struct exchange exchange;

	call.ifname = "eth\t0";
	refused(&call);
	call = add_call;
	call.netns = "/run/netns/a\nb";
	CHECK_INT(exchange_call(&exchange, &call), 0);
	CHECK_STR(exchange.request.request.pod.netns, "/run/netns/a\nb");
	exchange_end(&exchange);
}

/* One version apart during an upgrade: unknown fields are no reason to refuse. */
TEST(newer_clients_are_understood)
{
	uint8_t room[64];
	struct writer ask = writer_to(room, sizeof(room));
	struct exchange exchange;

	pb_number(&ask, 1, 1);
	pb_number(&ask, 3, 1);
	pb_string(&ask, 50, "news");
	exchange_begin(&exchange);
	pb_number(&exchange.w, 1, 9);
	pb_message(&exchange.w, 11, &ask);
	pb_string(&exchange.w, 60, "more news");
	CHECK_INT(exchange_decode(&exchange), 0);
	CHECK_INT(exchange.request.request.type, REQUEST_STATUS);
	CHECK(exchange.request.request.status.with_peers &&
	      !exchange.request.request.status.with_blocks &&
	      exchange.request.request.status.with_pods);
	exchange_end(&exchange);
}

TEST(leave_needs_a_confirmation)
{
	uint8_t room[8];
	struct writer leave = writer_to(room, sizeof(room));
	struct exchange exchange;

	exchange_begin(&exchange);
	pb_message(&exchange.w, 12, &leave);
	strangers_are_refused(&exchange);
	pb_number(&leave, 1, 1);
	exchange_begin(&exchange);
	pb_message(&exchange.w, 12, &leave);
	CHECK_INT(exchange_decode(&exchange), 0);
	CHECK_INT(exchange.request.request.type, REQUEST_LEAVE);
	exchange_end(&exchange);
}

/* Returns whether the command reaches the core. */
static bool passes_command(struct command command)
{
	struct exchange exchange;
	struct bytes packed;
	bool passes;

	exchange_begin(&exchange);
	command.uid.b[0] = 1;
	packed = peer_command_encode(&command, &exchange.arena);
	pb_bytes(&exchange.w, WEFT__LOCAL__REQUEST__WHAT_COMMAND, packed.data, packed.len);
	passes = exchange_decode(&exchange) == 0;
	if (!passes)
		CHECK_SCREEN(exchange.err.text);
	exchange_end(&exchange);
	return passes;
}

TEST(weftctl_sends_only_its_own_commands)
{
	CHECK(passes_command((struct command){ .op = COMMAND_REVOKE }));
	CHECK(passes_command((struct command){ .op = COMMAND_ROLE, .role.name = "n2" }));
	CHECK(!passes_command((struct command){ .op = COMMAND_LEAVE }));
	CHECK(!passes_command((struct command){ .op = COMMAND_LEADER }));
	/* These would skip the checks of their own requests. */
	CHECK(!passes_command((struct command){ .op = COMMAND_SET }));
	CHECK(!passes_command((struct command){ .op = COMMAND_MOVE, .move.name = "n2" }));
}

/* CFG7; `config` NULL: weftctl asks. */
static void ask_status(const char *config, bool accepted)
{
	const Weft__Local__Answer *read;
	struct exchange exchange;
	uint8_t room[200];
	struct writer ask = writer_to(room, sizeof(room));

	if (config)
		pb_string(&ask, 4, config);
	exchange_begin(&exchange);
	pb_number(&exchange.w, 1, 1);
	pb_message(&exchange.w, 11, &ask);
	CHECK((exchange_decode(&exchange) == 0) == accepted);
	if (accepted) {
		CHECK_INT(exchange.request.request.type, REQUEST_STATUS);
	} else {
		read = exchange_read(&exchange, exchange.answer_bytes);
		CHECK_INT(read->exit_code, 1);
		CHECK_SCREEN(output_of(read));
	}
	exchange_end(&exchange);
}

TEST(status_is_of_newer_configurations)
{
	ask_status(NULL, true);
	ask_status("{\"cniVersion\":\"1.1.0\",\"name\":\"a\"}", true);
	ask_status("{\"cniVersion\":\"1.0.0\",\"name\":\"a\"}", false);
}

TEST(status_is_answered)
{
	Weft__Local__Status report = WEFT__LOCAL__STATUS__INIT;
	Weft__Local__Answer message = WEFT__LOCAL__ANSWER__INIT;
	struct answer answer = { ANSWER_WITH_MESSAGE, .message = &message };
	const Weft__Local__Answer *read;
	struct exchange exchange;

	exchange_begin(&exchange);
	message.status = &report;
	report.name = "node-1";
	report.state = AGENT_IS_READY;
	exchange.request.request.type = REQUEST_STATUS;
	read = exchange_reply(&exchange, &answer);
	REQUIRE(read->status);
	CHECK_STR(read->status->name, "node-1");
	CHECK_INT(read->status->state, AGENT_IS_READY);
	answer.code = ANSWER_NOT_READY;
	strcpy(answer.text, "not yet");
	read = exchange_reply(&exchange, &answer);
	CHECK_STR(read->error, "not yet");
	CHECK(!read->status);
	exchange_end(&exchange);
}
