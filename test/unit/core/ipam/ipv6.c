/* SPDX-License-Identifier: Apache-2.0 */
/* Pods' IPv6 (protocol.md 3.9): the derivation, the cluster's prefix, and pods that are older. */
#include "core/private.h"

#include "base/text.h"
#include "core/api/status.h"
#include "neighbours.h"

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

static void start_alone(struct door *door, bool ipv6, struct prefix48 flag)
{
	door_init_alone(door);
	door->settings.ipv6 = ipv6;
	door->settings.v6_prefix = flag;
	door_start(door);
	door_wait(door, 1000);
}

static void restart(struct door *door, bool ipv6, struct prefix48 flag)
{
	door->settings.ipv6 = ipv6;
	door->settings.v6_prefix = flag;
	door_again(door);
}

static bool blames(struct door *door, const char *words)
{
	const struct status_report *status = door_ask(door, REQUEST_STATUS, "").status;

	for (size_t i = 0; i < status->n_faults; i++)
		if (strstr(status->faults[i].next, words))
			return true;
	return false;
}

static bool gets_ipv6(struct door *door, const char *id)
{
	struct answer answer = door_ask(door, REQUEST_ADD, id);

	CHECK_INT(answer.code, ANSWER_OK);
	CHECK(ip_eq(&answer.ip6, &door->wire.ip6));
	return answer.ip6.len > 0;
}

TEST(the_prefix_is_the_creators_flag_or_made_of_the_uuid)
{
	struct door door;

	start_alone(&door, true, none);
	CHECK(gets_ipv6(&door, "a"));
	CHECK_IP(door.wire.range6.ip, "fdc1::");
	CHECK(!warns(&door, "IPv6"));
	door_done(&door);
	start_alone(&door, true, first);
	CHECK(prefix48_eq(door.forward.prefix6, first));
	door_done(&door);
	start_alone(&door, false, none);
	CHECK(!gets_ipv6(&door, "a"));
	CHECK(prefix48_is_none(door.forward.prefix6));
	CHECK(!warns(&door, "IPv6"));
	door_done(&door);
}

TEST(a_restart_knows_the_prefix_before_the_ledger)
{
	struct door door;

	start_alone(&door, true, first);
	restart(&door, true, none);
	CHECK_UINT(core_inspect_view(door.core)->version, 0);
	CHECK(prefix48_eq(door.forward.prefix6, first));
	restart(&door, true, second);
	CHECK(prefix48_is_none(door.forward.prefix6));
	door_done(&door);
}

TEST(old_pods_keep_what_they_have)
{
	struct door door;

	start_alone(&door, true, first);
	CHECK(gets_ipv6(&door, "a"));
	restart(&door, false, none);
	CHECK(!door.pods.pods[0].ipv6);
	CHECK(warns(&door, "1 pod here with an IPv6 address that is no longer routed"));
	CHECK(!gets_ipv6(&door, "b"));
	restart(&door, true, none);
	CHECK_UINT(door.pods.pods[0].ipv6 + door.pods.pods[1].ipv6, 1);
	CHECK(!warns(&door, "no longer routed"));
	CHECK(warns(&door, "1 pod here with no IPv6 address"));
	door_done(&door);
}

TEST(trouble_leaves_ipv4)
{
	struct kernel_report report = { .no_ipv6.text = "forwarding is off" };
	struct underlay small = { .have = true, .dev = "eth0", .mtu = 1329 };
	struct door door;

	start_alone(&door, true, none);
	door_step(&door, (struct event){ .type = EVENT_KERNEL, .kernel = &report });
	CHECK(!gets_ipv6(&door, "a"));
	CHECK(blames(&door, "forwarding is off"));
	report.no_ipv6.text[0] = '\0';
	door_step(&door, (struct event){ .type = EVENT_KERNEL, .kernel = &report });
	door_step(&door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &small });
	CHECK(!gets_ipv6(&door, "b"));
	CHECK(blames(&door, "raise the MTU of eth0 by 1"));
	CHECK(strstr(door_ask(&door, REQUEST_STATUS, "").status->faults[0].what, "running pods"));
	small.mtu++;
	door_step(&door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &small });
	CHECK(gets_ipv6(&door, "c"));
	door_done(&door);
}

static enum answer_code add_exact(struct door *door, uint32_t ip, struct ip ip6)
{
	struct request request = {
		.type = REQUEST_ADD,
		.client = 9000,
		.pod = { .container_id = "exact", .ifname = "eth0", .ip = ip, .ip6 = ip6 },
	};

	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return door->answer.code;
}

TEST(a_named_address_must_be_the_derived_one)
{
	struct door door;
	struct ip right, wrong;
	uint32_t ip;

	start_alone(&door, true, first);
	ip = door_ask(&door, REQUEST_ADD, "a").ip ^ 16;
	wrong = right = ip6_of(first, door.settings.range, ip);
	wrong.b[7] ^= 1;
	CHECK_INT(add_exact(&door, ip, wrong), ANSWER_BAD_CONFIG);
	CHECK_INT(add_exact(&door, ip, right), ANSWER_OK);
	CHECK(ip_eq(&door.answer.ip6, &right));
	door_done(&door);
}

static void hear_of(struct door *door, uint32_t conn, unsigned number, bool ipv6)
{
	struct member_update update = door_member_of(number, 1, (uint64_t)door->now.ms);

	update.body.ipv6 = ipv6;
	door_tell(door, conn, update);
	door_wait(door, 2 * IPV6_LOOK_MS);
}

TEST(nodes_that_differ_are_named)
{
	for (int here = 0; here < 2; here++) {
		struct door door;
		uint32_t conn;

		start_alone(&door, here, none);
		conn = door_join(&door, 6);
		hear_of(&door, conn, 6, !here);
		CHECK(warns(&door,
			    here ? "node-6 has no IPv6, unlike" : "node-6 has IPv6, unlike"));
		hear_of(&door, conn, 6, here);
		CHECK(!warns(&door, "unlike"));
		door_done(&door);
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
	struct door door;

	door_init_alone(&door);
	door.settings.member_codec = &codec;
	door_start(&door);
	door_wait(&door, 1000);
	hear_of(&door, door_join(&door, 6), 6, false);
	n_decoded = 0;
	CHECK_UINT(ipv6_warnings(&door.core->ipam, texts), 0);
	CHECK_UINT(n_decoded, 0);
	door_done(&door);
}

/* Of a cluster with the prefix `first` and the member 6. */
static void start_leader(struct door *door, struct prefix48 flag)
{
	struct ledger_config config = config_of(20);

	door_init(door);
	door->settings.ipv6 = true;
	door->settings.v6_prefix = flag;
	memcpy(config.ula48, first.b, sizeof(config.ula48));
	start_as_leader(door, config, 6);
}

TEST(the_leader_changes_only_a_prefix_that_no_node_uses)
{
	struct door door;
	uint32_t conn;

	start_leader(&door, second);
	door_wait(&door, 60000);
	CHECK(blames(&door, "node-6 may still use the old one"));
	conn = door_accept(&door, door_hello_of(&door, 6));
	hear_of(&door, conn, 6, true);
	CHECK(blames(&door, "is 2001:db8:7::/48, but the cluster has fd12:34:56::/48"));
	CHECK(prefix48_is_none(door.forward.prefix6));
	hear_of(&door, conn, 6, false);
	CHECK(prefix48_eq(ledger_prefix6(core_inspect_view(door.core)), second));
	CHECK(prefix48_eq(door.forward.prefix6, second));
	door_done(&door);
}

TEST(only_the_leader_sets_the_prefix)
{
	struct command command = command_of(2, 0, COMMAND_PREFIX);
	struct ledger ledger = ledger_of(20);

	command.prefix6 = first;
	CHECK_INT(apply(&ledger, command, false).outcome, OUTCOME_DENIED);
	command.uid = uid_of(1);
	must(&ledger, command);
	apply(&ledger, command, false);
	CHECK(prefix48_eq(ledger_prefix6(&ledger), first));
	ledger_done(&ledger);
}
