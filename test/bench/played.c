/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For test/bench/gossip: `played N` builds a cluster of N (stage.h) and prints what events cost a
 * real core, as lines of "name value". It fails if the real cores disagree. With `played N serve`
 * it then prints "serving", and lets one real weftd at a time dial the leader. On SIGUSR1 the
 * leader hands the ledger over to the node "guest".
 *
 * `played N answer` measures nothing. It serves a cluster of N with the guest, in which the leader
 * is the only core. Its played members have pods, and answer the guest's queries.
 *
 * `played N churn` does the same with 50 pods on each member, of which ten are replaced each second
 * after a SIGUSR1, which also promotes the guest. On SIGUSR2 the first member loses its last pod,
 * or gets it back.
 */
#include <arpa/inet.h>
#include <assert.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "core/diag/private.h"
#include "heap.h"
#include "inspect.h"
#include "io/os/loop.h"
#include "io/os/sockaddr.h"
#include "stage.h"

enum { EVENTS = 100, CHURN_PODS = 50, OBSERVERS = STAGE_CORES - 1 };

static void print_figure(const char *event, const char *name, double value)
{
	printf("%s_%s %f\n", event, name, value);
}

static void measure_start(struct stage *stage)
{
	const struct cost *cost = &stage->costs[1];

	stage_start(stage, 1);
	stage_agree(stage);
	print_figure("all_rows", "cpu_ms", cost->feeds_ms);
	print_figure("all_rows", "bytes", cost->feed_bytes_in);
	print_figure("all_members", "cpu_ms", cost->all_ms - cost->feeds_ms);
	print_figure("all_members", "signatures_ms", cost->signatures_ms);
}

/* Means over the cores that are not the leader. cpu_ms is the step that learns the news;
 * all_steps_cpu_ms also has the copies, the relaying and the PINGs of that time. */
static void measure_event(struct stage *stage, const char *name, unsigned what, uint32_t first,
			  uint32_t n)
{
	struct cost sum = { 0 };

	stage_pass(stage, 10000);
	memset(stage->costs, 0, sizeof(stage->costs));
	for (uint32_t i = 0; i < n; i++) {
		stage_play(stage, first + i, what);
		stage_pass(stage, 50);
		stage_agree(stage);
	}
	for (int i = 1; i < STAGE_CORES; i++) {
		sum.news_ms += stage->costs[i].news_ms;
		sum.all_ms += stage->costs[i].all_ms;
		sum.signatures_ms += stage->costs[i].signatures_ms;
		sum.forwards += stage->costs[i].forwards;
		sum.bytes_out +=
			stage->costs[i].bytes_out / (double)stage->cores[i]->member.conns.n;
	}
	print_figure(name, "cpu_ms", sum.news_ms / n / (double)OBSERVERS);
	print_figure(name, "all_steps_cpu_ms", sum.all_ms / n / (double)OBSERVERS);
	print_figure(name, "signatures_ms", sum.signatures_ms / n / (double)OBSERVERS);
	print_figure(name, "kernel_wants", sum.forwards / n / (double)OBSERVERS);
	print_figure(name, "bytes_per_link", sum.bytes_out / n / (double)OBSERVERS);
	print_figure(name, "leader_with_signatures_ms",
		     (stage->costs[0].all_ms + stage->costs[0].signatures_ms) / n);
}

static void measure_idle(struct stage *stage)
{
	stage->costs[1] = (struct cost){ 0 };
	stage_pass(stage, 300000);
	stage_agree(stage);
	print_figure("idle", "bytes_per_link_s",
		     stage->costs[1].bytes_out / 300 / (double)stage->cores[1]->member.conns.n);
	print_figure("idle", "cpu_ms_per_s", stage->costs[1].all_ms / 300);
}

/* ---- a real weftd */

struct guest {
	int fd;
	uint32_t link;
	struct endpoint from;
	struct framing wire;
	struct query_question question; /* its last flood */
	struct instant asked_at;
	uint32_t n_speakers, n_to_answer; /* of the played members */
};

static void open_wire(const struct stage *stage, struct framing *wire, bool dialled)
{
	struct handshake_settings settings = { .dialled = dialled,
					       .keyring = &stage->keyring,
					       .identity = &stage->leader };

	randombytes_buf(&settings.random, sizeof(settings.random));
	framing_init(wire, &settings);
}

static void measure_handshake(const struct stage *stage)
{
	double began_ms = stage_cpu_ms();
	struct framing ends[2];
	struct message message;

	for (int i = 0; i < EVENTS; i++) {
		uint8_t preamble[WIRE_PREAMBLE_LEN];
		struct bytes bytes = { preamble, sizeof(preamble) };

		open_wire(stage, &ends[0], true);
		open_wire(stage, &ends[1], false);
		memcpy(preamble, framing_output(&ends[1]).data, sizeof(preamble));
		(void)framing_feed(&ends[1], framing_output(&ends[0]));
		(void)framing_next(&ends[1], &message);
		for (int side = 0; bytes.len > 0; side = !side) {
			(void)framing_feed(&ends[side], bytes);
			(void)framing_next(&ends[side], &message);
			bytes = framing_output(&ends[side]);
		}
		assert(ends[0].state == WIRE_OPEN && ends[1].state == WIRE_OPEN);
		framing_done(&ends[0]);
		framing_done(&ends[1]);
	}
	print_figure("handshake", "cpu_ms", (stage_cpu_ms() - began_ms) / (double)EVENTS / 2);
}

/* A failure shows at the next read. */
static void send_bytes(const struct guest *guest, struct bytes bytes)
{
	(void)send(guest->fd, bytes.data, bytes.len, MSG_NOSIGNAL);
}

static void send_to_guest(void *arg, const struct message *message)
{
	static uint8_t frame[WIRE_ENCODED_MAX];
	struct guest *guest = arg;

	send_bytes(guest, (struct bytes){ frame, framing_encode(&guest->wire, message, frame,
								sizeof(frame)) });
}

/* Evenly over the spread, and all by way of the leader's link. */
static void answer_query(struct stage *stage, struct guest *guest)
{
	int64_t spread_ms = query_spread_ms(&stage->cores[0]->diag);
	int64_t left_ms = spread_ms - instant_diff_ms(loop_now(), guest->asked_at);

	while (guest->n_to_answer && guest->n_to_answer * spread_ms > guest->n_speakers * left_ms) {
		struct query_answer answer =
			stage_answer(stage, STAGE_CORES + --guest->n_to_answer, &guest->question);

		send_to_guest(guest, &(struct message){
					     .type = MESSAGE_QUERY_ANSWERS,
					     .query_answers = { guest->question.id, 1, &answer } });
	}
}

/* The guest cannot dial played members, and suspects some of them. */
static void refute_suspicions(struct stage *stage, const struct guest *guest)
{
	const struct core *leader = stage->cores[0];

	for (size_t i = 0; guest->n_speakers && i < leader->member.members.n; i++) {
		const struct member *member = leader->member.members.slots[i];
		const char *name = member->suspicion ? node_name_of(&leader->node, &member->uid)
						     : "";
		uint32_t number = *name == 'w' ? (uint32_t)strtoul(strchr(name, '-') + 1, NULL, 10)
					       : 0;

		if (number >= STAGE_CORES)
			stage_play(stage, number, PLAY_SAY);
	}
}

static bool read_guest(struct stage *stage, struct guest *guest)
{
	uint8_t buffer[4096];
	ssize_t len = read(guest->fd, buffer, sizeof(buffer));
	enum framing_result result = FRAMING_MORE;
	struct message message;

	for (size_t at = 0; (ssize_t)at < len || result != FRAMING_MORE;) {
		if (result == FRAMING_MORE)
			at += framing_feed(&guest->wire,
					   (struct bytes){ buffer + at, (size_t)len - at });
		result = framing_next(&guest->wire, &message);
		send_bytes(guest, framing_output(&guest->wire));
		assert(result != FRAMING_BROKEN);
		if (result == FRAMING_SECURED)
			guest->link = stage_connect(stage, STAGE_OUTSIDE, guest->from);
		if (result != FRAMING_MESSAGE)
			continue;
		if (message.type == MESSAGE_QUERY && !message.query.unicast) {
			guest->question = message.query;
			guest->asked_at = loop_now();
			guest->n_to_answer = guest->n_speakers;
		}
		stage_send(stage, guest->link, &message);
	}
	return len > 0;
}

static volatile sig_atomic_t is_asked[2];

static void note_signal(int number)
{
	is_asked[number == SIGUSR2] = true;
}

static void churn(struct stage *stage, uint32_t n_members)
{
	enum { EVERY_MS = 100 };
	static struct instant due;
	static uint32_t n_turns;

	if (is_asked[1]) {
		is_asked[1] = false;
		stage->pods_each = CHURN_PODS - ++n_turns % 2;
		stage_play(stage, STAGE_CORES, PLAY_PODS);
		stage->pods_each = CHURN_PODS;
	}
	if (is_asked[0] && !due.ms) {
		stage_promote(stage, "guest");
		due = loop_now();
	}
	for (; is_asked[0] && instant_reached(loop_now(), due); due = instant_add_ms(due, EVERY_MS))
		stage_play(stage, STAGE_CORES + 1 + stage->round++ % (n_members - 1), PLAY_PODS);
}

static void serve_guests(struct stage *stage, uint32_t n_speakers)
{
	struct sockaddr_in at = { .sin_family = AF_INET, .sin_port = htons(STAGE_PORT) };
	int listener = socket(AF_INET, SOCK_STREAM, 0);
	socklen_t len = sizeof(at);
	static struct guest guest;

	if (listener < 0 || bind(listener, (struct sockaddr *)&at, len) < 0 ||
	    listen(listener, 1) < 0)
		abort();
	signal(SIGUSR1, note_signal);
	signal(SIGUSR2, note_signal);
	puts("serving");
	fflush(stdout);
	stage->outside = send_to_guest;
	stage->arg = &guest;
	guest.n_speakers = n_speakers;
	while ((guest.fd = accept(listener, (struct sockaddr *)&at, &len)) >= 0) {
		int64_t ahead_ms = instant_diff_ms(stage->now, loop_now());

		guest.from = sockaddr_to_endpoint((struct sockaddr *)&at);
		open_wire(stage, &guest.wire, false);
		send_bytes(&guest, framing_output(&guest.wire));
		while (poll(&(struct pollfd){ guest.fd, POLLIN }, 1, 20) <= 0 ||
		       read_guest(stage, &guest)) {
			if (stage->pods_each == CHURN_PODS) {
				churn(stage, n_speakers);
			} else if (is_asked[0]) {
				is_asked[0] = false;
				stage_move_leader(stage, "guest");
			}
			answer_query(stage, &guest);
			refute_suspicions(stage, &guest);
			stage_pass(stage, instant_diff_ms(loop_now(), stage->now) + ahead_ms);
		}
		stage_close(stage, guest.link);
		framing_done(&guest.wire);
		close(guest.fd);
	}
}

int main(int argc, char **argv)
{
	uint32_t n = argc > 1 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;
	uint32_t events = n / 5 < EVENTS ? n / 5 : EVENTS, first = n - events;
	struct stage stage;
	char text[256];

	if (n < 2 * STAGE_CORES || n >= MEMBERS_MAX || sodium_init() < 0) {
		fprintf(stderr, "usage: played 10..%d [serve|answer|churn]\n", MEMBERS_MAX - 1);
		return 2;
	}
	stage_init(&stage);
	if (argc > 2 && strcmp(argv[2], "serve") != 0) {
		bool churns = strcmp(argv[2], "churn") == 0;

		stage.n_identities = churns ? 1000 : 100;
		for (uint32_t i = 0; i < n - 2; i++) {
			stage.pods_each = churns ? CHURN_PODS : 1 + i % 30;
			stage_join(&stage, STAGE_CORES + i, STAGE_CORES + i + 1);
		}
		serve_guests(&stage, n - 2);
		stage_done(&stage);
		return 0;
	}
	stage_join(&stage, STAGE_CORES, first);
	measure_start(&stage);
	for (uint32_t number = 2; number < STAGE_CORES; number++)
		stage_start(&stage, number);
	stage_agree(&stage);
	measure_event(&stage, "join", PLAY_JOIN, first, events);
	measure_event(&stage, "statement", PLAY_SAY, first, events);
	measure_event(&stage, "move", PLAY_SAY | PLAY_MOVED, STAGE_CORES, events);
	measure_event(&stage, "version", PLAY_ACQUIRE, STAGE_CORES, events);
	measure_event(&stage, "reboot", PLAY_ATTACH | PLAY_SAY, first, events);
	print_figure("busy_leader", "heap_mib", heap_mib_of(stage.cores[0]));
	measure_idle(&stage);
	measure_handshake(&stage);
	print_figure("leader", "heap_mib", heap_mib_of(stage.cores[0]));
	print_figure("core", "heap_mib", heap_mib_of(stage.cores[1]));
	for (int i = 0; i < STAGE_CORES; i++)
		if (stage.cores[i]->member.members.n != n ||
		    !core_inspect_sound(stage.cores[i], text))
			abort();
	if (argc > 2)
		serve_guests(&stage, 0);
	stage_done(&stage);
	return 0;
}
