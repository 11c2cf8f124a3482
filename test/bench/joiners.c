/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `joiners N SECRET BLOCKS TOKEN` plays N new nodes against the real leader at 172.19.128.1.
 * Each dials from an address of its own, attaches, acquires its blocks and hangs up. They make no
 * records and fetch no ledger. The program fails if a node is refused, or a block is given twice.
 */
#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "core/ledger/ledger.h"
#include "io/os/loop.h"
#include "wire/peer/peer.h"

#define LEADER_IP UINT32_C(0xac138001)

enum { AT_ONCE = 250 /* the leader has 256 places */, PORT = 6785, AGAIN_MS = 1000 };

struct joiner {
	uint32_t number; /* from 1; 0: the place is free */
	int fd;
	struct identity identity;
	struct framing wire;
	struct message command;
	struct instant again;
};

static struct keyring keyring;
static struct sign_key token;
static uint32_t n_blocks;
static bool given[BLOCKS_MAX];

static void must(bool held, const char *otherwise)
{
	if (held)
		return;
	fprintf(stderr, "joiners: %s\n", otherwise);
	exit(1);
}

static void send_bytes(const struct joiner *joiner, struct bytes bytes)
{
	must(bytes.len == 0 || send(joiner->fd, bytes.data, bytes.len, MSG_NOSIGNAL) >= 0,
	     "cannot send");
}

static void send_message(struct joiner *joiner, const struct message *message)
{
	static uint8_t frame[WIRE_ENCODED_MAX];
	size_t len = framing_encode(&joiner->wire, message, frame, sizeof(frame));

	send_bytes(joiner, (struct bytes){ frame, len });
}

static void send_command(struct joiner *joiner)
{
	send_message(joiner, &joiner->command);
	joiner->again = instant_add_ms(loop_now(), AGAIN_MS);
}

static void dial_leader(struct joiner *joiner, uint32_t number)
{
	struct handshake_settings settings = { .dialled = true,
					       .keyring = &keyring,
					       .identity = &joiner->identity };
	struct sockaddr_in from = { AF_INET, 0, { htonl(LEADER_IP + number) } };
	struct sockaddr_in to = { AF_INET, htons(PORT), { htonl(LEADER_IP) } };
	uint8_t seed[32];

	*joiner = (struct joiner){ .number = number,
				   .fd = socket(AF_INET, SOCK_STREAM, 0),
				   .again = instant_never() };
	must(bind(joiner->fd, (struct sockaddr *)&from, sizeof(from)) == 0 &&
		     connect(joiner->fd, (struct sockaddr *)&to, sizeof(to)) == 0,
	     "cannot dial the leader");
	randombytes_buf(seed, sizeof(seed));
	randombytes_buf(&settings.random, sizeof(settings.random));
	identity_make(&joiner->identity, seed);
	framing_init(&joiner->wire, &settings);
	send_bytes(joiner, framing_output(&joiner->wire));
}

/* The leader's HELLO has the cluster's settings. Names are as long as a cloud's. */
static void greet_and_attach(struct joiner *joiner, struct message greeting)
{
	struct attach *attach = &joiner->command.command.attach;
	struct hello *hello = &greeting.hello;
	uint32_t ip = htonl(LEADER_IP + joiner->number);

	hello->uid = identity_uid(joiner->identity.public_key);
	hello->ticket = tokens_sign_ticket(&token, &hello->uid);
	hello->want = CONN_WANT_COMMAND;
	memcpy(hello->listen.ip, &ip, sizeof(ip));
	snprintf(hello->name, sizeof(hello->name), "ip-198-18-%u-%u.eu-west-1.compute.internal",
		 hello->listen.ip[2], hello->listen.ip[3]);
	send_message(joiner, &greeting);
	joiner->command = (struct message){
		.type = MESSAGE_COMMAND,
		.command = { .uid = hello->uid, .seq = 1, .op = COMMAND_ATTACH }
	};
	strcpy(attach->name, hello->name);
	attach->sign_pk = identity_sign_key(&joiner->identity).pk;
	send_command(joiner);
}

static void take_reply(struct joiner *joiner, const struct reply *reply)
{
	struct command *command = &joiner->command.command;

	if (reply->outcome == OUTCOME_BUSY || reply->seq != command->seq)
		return;
	must(reply->outcome == OUTCOME_OK, reply->text);
	if (command->op == COMMAND_ATTACH) {
		*command = (struct command){ .uid = command->uid,
					     .seq = 2,
					     .op = COMMAND_ACQUIRE,
					     .acquire.count = n_blocks };
		send_command(joiner);
		return;
	}
	must(reply->n_blocks == n_blocks, "too few blocks");
	for (size_t i = 0; i < reply->n_blocks; i++) {
		must(!given[reply->blocks[i]], "a block was given twice");
		given[reply->blocks[i]] = true;
	}
	joiner->number = 0;
}

static void read_leader(struct joiner *joiner)
{
	static uint8_t buffer[1 << 16];
	ssize_t len = read(joiner->fd, buffer, sizeof(buffer));
	enum framing_result result = FRAMING_MORE;
	struct message message;

	must(len > 0, "the leader hangs up");
	for (size_t at = 0; joiner->number && (at < (size_t)len || result != FRAMING_MORE);) {
		if (result == FRAMING_MORE)
			at += framing_feed(&joiner->wire,
					   (struct bytes){ buffer + at, (size_t)len - at });
		result = framing_next(&joiner->wire, &message);
		must(result != FRAMING_BROKEN, joiner->wire.err.text);
		send_bytes(joiner, framing_output(&joiner->wire));
		if (result != FRAMING_MESSAGE)
			continue;
		must(message.type != MESSAGE_BYE, message.bye.text);
		if (message.type == MESSAGE_HELLO)
			greet_and_attach(joiner, message);
		else if (message.type == MESSAGE_REPLY)
			take_reply(joiner, &message.reply);
	}
}

/* True: it has its blocks now. */
static bool serve_joiner(struct joiner *joiner, bool readable)
{
	if (instant_reached(loop_now(), joiner->again))
		send_command(joiner);
	if (readable)
		read_leader(joiner);
	if (joiner->number)
		return false;
	framing_done(&joiner->wire);
	close(joiner->fd);
	return true;
}

int main(int argc, char **argv)
{
	static struct joiner joiners[AT_ONCE];
	struct pollfd fds[AT_ONCE];
	struct join_token parsed;
	uint32_t n, begun = 0, done = 0;

	must(argc == 5 && sodium_init() >= 0 && join_token_parse(argv[4], &parsed) &&
		     keyring_decode(bytes_of(argv[2]), "weft", &keyring, NULL) == 0,
	     "expected N, SECRET, BLOCKS and TOKEN");
	token = join_token_key(&parsed);
	n = (uint32_t)strtoul(argv[1], NULL, 10);
	n_blocks = (uint32_t)strtoul(argv[3], NULL, 10);
	while (done < n) {
		for (size_t i = 0; i < AT_ONCE; i++) {
			if (!joiners[i].number && begun < n)
				dial_leader(&joiners[i], ++begun);
			fds[i] = (struct pollfd){ joiners[i].number ? joiners[i].fd : -1, POLLIN };
		}
		(void)poll(fds, AT_ONCE, AGAIN_MS / 10);
		for (size_t i = 0; i < AT_ONCE; i++)
			done += joiners[i].number && serve_joiner(&joiners[i], fds[i].revents);
	}
	return 0;
}
