/* SPDX-License-Identifier: Apache-2.0 */
/* When failed attempts become a fault. The attempts here are forwarded DNS queries, because they
 * need no pod. test/system/status has all promises, with a kernel. */
#include "base/text.h"
#include "core/private.h"
#include "lib/neighbours.h"

enum { DOCTOR = 77, READ_MS = 2000, SERVER = 0x09090909, HOST = 0x7f000001 };

static struct harness harness;

static const struct packet_trace dropped = { PACKET_IS_DROPPED, .family = "ip", .table = "other",
					     .chain = "c", .handle = 2 };

static void begin(void)
{
	start_between_two(&harness, &(uint32_t){ 0 }, &(uint32_t){ 0 });
	harness_clear(&harness);
}

static void sample(bool is_answered)
{
	struct attempt attempt = { { ip_from4(HOST), ip_from4(SERVER), PROTOCOL_UDP, 53 },
				   .is_answered = is_answered };

	harness_step(&harness, (struct event){ EVENT_ATTEMPTS, .attempts = { 1, &attempt } });
}

static bool is_tracing(void)
{
	return harness.core->diag.capture->wanted;
}

static void fail_until_traced(void)
{
	for (int i = 0; i < 4 && !is_tracing(); i++) {
		harness_wait(&harness, READ_MS);
		sample(false);
	}
}

static void kernel_sees(struct packet_trace packet)
{
	struct capture_message news = { harness.core->diag.capture->serial, .packet = packet };

	REQUIRE(is_tracing());
	for (news.step = CAPTURE_RUNS; news.step <= CAPTURE_ENDED; news.step++)
		harness_step(&harness, (struct event){ EVENT_CAPTURED, .captured.news = &news });
}

static enum fault_code fault(void)
{
	return harness.core->status.promise.code;
}

static void break_promise(void)
{
	fail_until_traced();
	kernel_sees(dropped);
	CHECK_UINT(fault(), FAULT_NONE);
	kernel_sees(dropped);
	CHECK_UINT(fault(), FAULT_BREAKS_OUTSIDE_NAMES);
}

static void ask_as_doctor(void)
{
	struct request request = { REQUEST_ATTEMPT, DOCTOR,
				   .trace.flow = { "127.0.0.1", "9.9.9.9", PROTOCOL_UDP, 53, "" } };

	harness.n_answers = 0;
	harness_step(&harness, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

TEST(failures_between_successes_are_not_traced)
{
	begin();
	for (int i = 0; i < 9; i++) {
		sample(i % 3 == 2);
		CHECK(!is_tracing());
		harness_wait(&harness, READ_MS);
	}
	harness_done(&harness);
}

TEST(one_success_withdraws_a_fault)
{
	begin();
	break_promise();
	sample(true);
	CHECK_UINT(fault(), FAULT_NONE);
	harness_done(&harness);
}

TEST(a_policy_is_no_fault)
{
	struct packet_trace refused = dropped;

	refused.by_policy = true;
	begin();
	fail_until_traced();
	kernel_sees(refused);
	CHECK(!is_tracing());
	CHECK_UINT(fault(), FAULT_NONE);
	harness_done(&harness);
}

TEST(only_the_doctor_hears_of_its_attempt)
{
	begin();
	ask_as_doctor();
	kernel_sees(dropped);
	CHECK_UINT(harness.n_answers, 0);
	kernel_sees(dropped);
	REQUIRE(harness.n_answers == 1 && harness_message(&harness)->broken);
	CHECK_UINT(fault(), FAULT_NONE);
	harness_done(&harness);
}

TEST(the_doctor_withdraws_no_fault)
{
	begin();
	break_promise();
	ask_as_doctor();
	kernel_sees((struct packet_trace){ PACKET_IS_DROPPED, .by_policy = true });
	CHECK(harness.n_answers == 1 && fault() == FAULT_BREAKS_OUTSIDE_NAMES);
	harness_done(&harness);
}

TEST(the_doctor_is_answered_if_the_kernel_says_nothing)
{
	begin();
	ask_as_doctor();
	harness_wait(&harness, 2 * TRACE_ASK_MS + TRACE_ANSWER_MS);
	CHECK(harness.n_answers == 1 && fault() == FAULT_NONE);
	harness_done(&harness);
}
