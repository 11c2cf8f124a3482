/* SPDX-License-Identifier: Apache-2.0 */
/* Pods' IPv6 (protocol.md 3.9): the derivation, the cluster's prefix, and pods that are older. */
#include "core/private.h"

#include "base/text.h"
#include "lib/neighbours.h"

static const struct prefix48 first = { { 0xfd, 0x12, 0, 0x34, 0, 0x56 } };
static const struct prefix48 second = { { 0x20, 0x01, 0x0d, 0xb8, 0, 7 } };
static const struct prefix48 none;

#define CHECK_IP(ip, text) CHECK_STR(text_ip(TEXT_BUF(IP), (ip).b, (ip).len), text)

TEST(addresses_follow_from_ipv4)
{
	struct prefix range = { 0x0a200000, 12 };
	struct ip low = ip6_of(first, range, 0x0a200002), high = ip6_of(first, range, 0x0a2ffffe);
	struct ip_prefix run = ip6_of_blocks(first, range, (struct prefix){ 0x0a204100, 24 });

	CHECK_IP(low, "fd12:34:56::a20:2");
	CHECK_IP(high, "fd12:34:56:3fff::a2f:fffe");
	CHECK_UINT(ip_last4(&high), 0x0a2ffffe);
	CHECK_IP(run.ip, "fd12:34:56:104::");
	CHECK_UINT(run.len, 62);
	CHECK_UINT(ip6_of_blocks(first, range, range).len, 50);
	CHECK_UINT(ip6_of(first, range, 0x0a300002).len, 0);
	CHECK_UINT(ip6_of(none, range, 0x0a200002).len, 0);
}

static void start_alone(struct harness *h, bool ipv6, struct prefix48 flag)
{
	harness_init_alone(h);
	h->settings.ipv6 = ipv6;
	h->settings.v6_prefix = flag;
	harness_start(h);
	harness_wait(h, 1000);
}

static void restart(struct harness *h, bool ipv6, struct prefix48 flag)
{
	h->settings.ipv6 = ipv6;
	h->settings.v6_prefix = flag;
	harness_restart(h);
}

/* The hint of the fault that says why new pods get no IPv6 address. */
static const char *no_ipv6_hint(struct harness *h)
{
	const Weft__Local__Status *status = harness_status(h);

	for (size_t i = 0; i < status->n_faults; i++)
		if (status->faults[i]->code == FAULT_NO_IPV6)
			return status->faults[i]->next;
	REQUIRE(false && "the status has FAULT_NO_IPV6");
}

static bool gets_ipv6(struct harness *h, const char *id)
{
	struct answer answer = harness_request(h, REQUEST_ADD, id);

	CHECK_INT(answer.code, ANSWER_OK);
	CHECK(ip_eq(&answer.pod.ip6, &h->wire.ip6));
	return answer.pod.ip6.len > 0;
}

TEST(the_prefix_is_the_creators_flag_or_made_of_the_uuid)
{
	struct harness h;

	start_alone(&h, true, none);
	CHECK(gets_ipv6(&h, "a"));
	CHECK_IP(h.wire.range6.ip, "fdc1::");
	CHECK(!harness_has_fault(&h, FAULT_IPV6) && !harness_has_fault(&h, FAULT_NO_IPV6));
	harness_done(&h);
	start_alone(&h, true, first);
	CHECK(prefix48_eq(h.forward.prefix6, first));
	harness_done(&h);
	start_alone(&h, false, none);
	CHECK(!gets_ipv6(&h, "a"));
	CHECK(prefix48_is_none(h.forward.prefix6));
	CHECK(!harness_has_fault(&h, FAULT_IPV6) && !harness_has_fault(&h, FAULT_NO_IPV6));
	harness_done(&h);
}

TEST(a_restart_knows_the_prefix_before_the_ledger)
{
	struct harness h;

	start_alone(&h, true, first);
	restart(&h, true, none);
	CHECK_UINT(core_inspect_view(h.core)->version, 0);
	CHECK(prefix48_eq(h.forward.prefix6, first));
	restart(&h, true, second);
	CHECK(prefix48_is_none(h.forward.prefix6));
	harness_done(&h);
}

TEST(old_pods_keep_what_they_have)
{
	struct harness h;

	start_alone(&h, true, first);
	CHECK(gets_ipv6(&h, "a"));
	restart(&h, false, none);
	CHECK(!h.pods.pods[0].ipv6);
	CHECK_WARNING(&h, FAULT_IPV6);
	CHECK(!gets_ipv6(&h, "b"));
	restart(&h, true, none);
	CHECK_UINT(h.pods.pods[0].ipv6 + h.pods.pods[1].ipv6, 1);

	CHECK_WARNING(&h, FAULT_IPV6);
	harness_done(&h);
}

TEST(trouble_leaves_ipv4)
{
	struct kernel_report report = { .no_ipv6.text = "forwarding is off" };
	struct underlay small = { .have = true, .dev = "eth0", .mtu = 1329 };
	struct harness h;

	start_alone(&h, true, none);
	harness_step(&h, (struct event){ .type = EVENT_KERNEL, .kernel = &report });
	CHECK(!gets_ipv6(&h, "a"));
	CHECK(strstr(no_ipv6_hint(&h), report.no_ipv6.text));
	report.no_ipv6.text[0] = '\0';
	harness_step(&h, (struct event){ .type = EVENT_KERNEL, .kernel = &report });
	harness_step(&h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &small });
	CHECK(!gets_ipv6(&h, "b"));
	CHECK_SCREEN(no_ipv6_hint(&h));
	CHECK_SCREEN(harness_status(&h)->faults[0]->what);
	small.mtu++;
	harness_step(&h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &small });
	CHECK(gets_ipv6(&h, "c"));
	harness_done(&h);
}

static enum answer_code add_exact(struct harness *h, uint32_t ip, struct ip ip6)
{
	struct request request = {
		.type = REQUEST_ADD,
		.client = 9000,
		.pod = { .container_id = "exact", .ifname = "eth0", .ip = ip, .ip6 = ip6 },
	};

	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return h->answer.code;
}

TEST(a_named_address_must_be_the_derived_one)
{
	struct harness h;
	struct ip right, wrong;
	uint32_t ip;

	start_alone(&h, true, first);
	ip = harness_request(&h, REQUEST_ADD, "a").pod.ip ^ 16;
	wrong = right = ip6_of(first, h.settings.range, ip);
	wrong.b[7] ^= 1;
	CHECK_INT(add_exact(&h, ip, wrong), ANSWER_BAD_CONFIG);
	CHECK_INT(add_exact(&h, ip, right), ANSWER_OK);
	CHECK(ip_eq(&h.answer.pod.ip6, &right));
	harness_done(&h);
}

static void hear_of(struct harness *h, uint32_t conn, unsigned number, bool ipv6)
{
	struct member_update update = member_update_of(number, 1, (uint64_t)h->now.ms);

	update.body.ipv6 = ipv6;
	harness_receive_member(h, conn, update);
	harness_wait(h, 2 * IPV6_LOOK_MS);
}

TEST(nodes_that_differ_are_named)
{
	for (int here = 0; here < 2; here++) {
		struct harness h;
		uint32_t conn;

		start_alone(&h, here, none);
		conn = harness_join(&h, 6);
		hear_of(&h, conn, 6, !here);
		CHECK_WARNING(&h, FAULT_IPV6);
		hear_of(&h, conn, 6, here);
		CHECK(!harness_has_fault(&h, FAULT_IPV6));
		harness_done(&h);
	}
}

static unsigned n_decoded;

static bool decode_and_count(struct bytes raw, struct arena *arena, struct member_body *ret,
			     struct err *err)
{
	n_decoded++;
	return member_codec.decode(raw, arena, ret, err);
}

/* A runtime asks for the status every few seconds, and there may be 10,000 records. */
TEST(the_warnings_decode_no_record)
{
	struct member_codec codec = { member_codec.encode, decode_and_count };
	const char *texts[IPV6_WARNINGS_MAX];
	struct harness h;

	harness_init_alone(&h);
	h.settings.member_codec = &codec;
	harness_start(&h);
	harness_wait(&h, 1000);
	hear_of(&h, harness_join(&h, 6), 6, false);
	n_decoded = 0;
	CHECK_UINT(ipv6_warnings(&h.core->ipam, texts), 0);
	CHECK_UINT(n_decoded, 0);
	harness_done(&h);
}

/* Of a cluster with the prefix `first` and the member 6. */
static void start_leader(struct harness *h, struct prefix48 flag)
{
	struct ledger_config config = config_of(20);

	harness_init(h);
	h->settings.ipv6 = true;
	h->settings.v6_prefix = flag;
	memcpy(config.ula48, first.b, sizeof(config.ula48));
	start_as_leader(h, config, 6);
}

TEST(the_leader_changes_only_a_prefix_that_no_node_uses)
{
	struct harness h;
	uint32_t conn;

	start_leader(&h, second);
	harness_wait(&h, 60000);
	CHECK_SCREEN(no_ipv6_hint(&h));
	conn = harness_accept(&h, harness_hello(&h, 6));
	hear_of(&h, conn, 6, true);
	CHECK_SCREEN(no_ipv6_hint(&h));
	CHECK(prefix48_is_none(h.forward.prefix6));
	hear_of(&h, conn, 6, false);
	CHECK(prefix48_eq(ledger_prefix6(core_inspect_view(h.core)), second));
	CHECK(prefix48_eq(h.forward.prefix6, second));
	harness_done(&h);
}

TEST(only_the_leader_sets_the_prefix)
{
	struct command command = command_of(2, 0, COMMAND_PREFIX);
	struct ledger ledger = ledger_of(20);

	command.prefix6 = first;
	CHECK_INT(apply_command(&ledger, command, false).outcome, OUTCOME_DENIED);
	command.uid = uid_of(1);
	must_apply(&ledger, command);
	apply_command(&ledger, command, false);
	CHECK(prefix48_eq(ledger_prefix6(&ledger), first));
	ledger_done(&ledger);
}
