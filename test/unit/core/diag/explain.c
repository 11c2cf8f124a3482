/* SPDX-License-Identifier: Apache-2.0 */
/* What people are told of policies: explanations, the log of refusals, and counters. */
#include "base/text.h"
#include "core/acl/acl.h"
#include "core/api/explanation.h"
#include "core/private.h"
#include "enforcers.h"

static const struct explanation *explain(struct door *door, const char *from, const char *to)
{
	struct explain_request asked = { from, to, PROTOCOL_TCP, 80, "" };

	ask(door, (struct request){ REQUEST_EXPLAIN, .explain = &asked });
	return door->answer.explanation;
}

static const char *reason(struct door *door, const char *from, const char *to)
{
	const struct explanation *all = explain(door, from, to);

	return all ? ruling_reason_name(all->sides[INGRESS].reason) : door->answer.text;
}

TEST(finds_the_ends)
{
	struct door door;
	struct attach_pod web;

	start_plain(&door);
	load(&door, OBJECTS(ALLOW_WEB));
	web = add(&door, "web", "-1", "web");
	add(&door, "db", "-1", "db");
	CHECK_STR(reason(&door, "default/web", "db"), "rule");
	CHECK_STR(reason(&door, "web-1", "db-1"), "rule");
	CHECK_STR(reason(&door, text_ip4(TEXT_BUF(IP4), web.ip), "db"), "rule");
	CHECK_STR(reason(&door, "db", "web"), "isolated");
	CHECK_STR(reason(&door, "db", "db"), "itself");
	CHECK_STR(reason(&door, "node-5", "db"), "own node");
	CHECK_STR(reason(&door, "db", "203.0.113.9"), "no pod");
	CHECK_STR(reason(&door, "db", "2001:db8::1"), "only one of the ends has an IPv6 address");
	CHECK_STR(reason(&door, "db", "cache"), "no pod or node is called 'cache'");
	add(&door, "web", "-2", "evil");
	CHECK(strstr(reason(&door, "web", "db"), "several addresses have the name default/web"));
	CHECK_STR(reason(&door, "web-1", "db"), "rule");
	CHECK_STR(reason(&door, "web-2", "db"), "isolated");
	door_done(&door);
}

static void add_named(struct door *door, const char *id, const char *name)
{
	struct request request = { REQUEST_ADD, .pod = { .ifname = "eth0" } };

	strcpy(request.pod.container_id, id);
	strcpy(request.pod.pod, name);
	ask(door, request);
}

TEST(finds_a_bare_name_in_any_namespace)
{
	struct door door;

	start_plain(&door);
	add_named(&door, "c1", "shop/db");
	REQUIRE(explain(&door, "db", "db"));
	CHECK_STR(door.answer.explanation->from.name, "shop/db");
	CHECK_STR(reason(&door, "b", "db"), "no pod or node is called 'b'");
	add_named(&door, "c2", "test/db");
	CHECK_STR(reason(&door, "db", "db"),
		  "several addresses have the name db: shop/db on node-5, test/db on node-5");
	add_named(&door, "c3", "default/db");
	REQUIRE(explain(&door, "db", "db"));
	CHECK_STR(door.answer.explanation->from.name, "default/db");
	door_done(&door);
}

TEST(does_not_guess_of_an_unknown_block)
{
	struct door door;
	const char *address;
	uint32_t conn, block;

	door_init(&door);
	door.settings.policy_off = false;
	must(&door.ledger, attach_of(1, "node-1"));
	block = must(&door.ledger, acquire_of(1, 1, 1)).blocks[0];
	door_start(&door);
	conn = door_accept(&door, door_hello_of(&door, 1));
	door_show(&door, conn, 0);
	address = text_ip4(TEXT_BUF(IP4), door.ledger.config.range.ip + block * BLOCK_SIZE + 9);
	CHECK_INT(explain(&door, "203.0.113.9", address)->verdict, VERDICT_ALLOWED);
	show_policies(&door, conn, OBJECTS(DENY_ALL));
	CHECK_INT(explain(&door, "203.0.113.9", address)->to.type, END_UNKNOWN);
	CHECK_INT(explain(&door, "203.0.113.9", address)->verdict, VERDICT_UNKNOWN);
	door_done(&door);
}

TEST(says_when_nothing_is_enforced)
{
	struct door door;

	door_init_alone(&door);
	door.settings.policy_off = true;
	door_start(&door);
	door_wait(&door, 10000);
	load(&door, OBJECTS(DENY_ALL));
	add(&door, "db", "", "db");
	CHECK_STR(reason(&door, "203.0.113.9", "db"), "not enforced");
	door_done(&door);
}

/* Each selector matches each pod, and together they exceed 262,144 addresses (policy.md 2.1). */
TEST(knows_of_a_spent_budget)
{
	enum { SELECTORS = 128, PODS = 2200 };
	char rules[SELECTORS * 120], policy[sizeof(rules) + 200];
	const struct held_identity *kind;
	struct door door;
	size_t len = 0;
	uint32_t first;

	for (int i = 0; i < SELECTORS; i++)
		len += (size_t)snprintf(rules + len, sizeof(rules) - len,
					",{'from':[{'podSelector':{'matchExpressions':"
					"[{'key':'k%d','operator':'DoesNotExist'}]}}]}",
					i);
	snprintf(policy, sizeof(policy), POLICY("wide", "'ingress':[%s]"), rules + 1);
	start_plain(&door);
	load(&door, OBJECTS(policy));
	first = add(&door, "web", "", "web").ip;
	add(&door, "db", "", "db");
	CHECK_STR(reason(&door, "web", "db"), "rule");
	kind = pods_by_ip(&door.core->ipam.pods, first)->identity;
	first = door.core->node.settings.range.ip;
	for (uint32_t i = 0; i < PODS; i++)
		acl_set_remote(door.core->policy.policies, first + i, kind);
	door_wait(&door, 1);
	CHECK_STR(reason(&door, "web", "db"), "budget");
	CHECK_INT(explain(&door, "web", "db")->verdict, VERDICT_REFUSED);
	CHECK_STR(reason(&door, "db", "db"), "itself");
	door_done(&door);
}

/* Returns whether it was logged. */
static bool refuse(struct door *door, uint32_t from, struct attach_pod to, uint16_t port,
		   uint64_t chain)
{
	struct flow flow = { ip_from4(from), ip_from4(to.ip), PROTOCOL_TCP, port };

	door_forget(door);
	door_step(door,
		  (struct event){ .type = EVENT_REFUSED, .refused = { flow, INGRESS, chain } });
	return strstr(door->said, "-> refused");
}

TEST(a_flood_hides_no_other_pod)
{
	struct attach_pod db, job, scanner;
	struct door door;
	unsigned lines = 0;
	uint64_t chain;

	start_plain(&door);
	load(&door, OBJECTS(ALLOW_WEB));
	db = add(&door, "db", "", "db");
	job = add(&door, "job", "", "job");
	scanner = add(&door, "scanner", "", "job");
	chain = filtered(&door, db).chains[INGRESS];
	for (uint16_t port = 1; port < 1000; port++)
		lines += refuse(&door, scanner.ip, db, port, chain);
	CHECK_UINT(lines, DENY_LOG_SENDER_BURST);
	CHECK(refuse(&door, job.ip, db, 80, chain));
	CHECK(strstr(door.said, "default/job (") && strstr(door.said, " to default/db ("));
	CHECK(strstr(door.said, "tcp/80: ingress isolated by default/web, which allows app=web"));
	CHECK(!refuse(&door, job.ip, db, 80, chain));
	CHECK(refuse(&door, job.ip, db, 80, chain + 1) && strstr(door.said, "earlier policies"));
	door_wait(&door, DENY_LOG_SENDER_MS);
	CHECK(refuse(&door, scanner.ip, db, 1, chain) && strstr(door.said, "not logged"));
	CHECK(!refuse(&door, scanner.ip, db, 2, chain));
	lines = 0;
	for (uint32_t host = 1; host < 1000; host++)
		lines += refuse(&door, 0xcb000000 + host, db, 80, chain);
	CHECK(lines > 0 && lines <= DENY_LOG_BURST);
	door_done(&door);
}

static const struct policy_report *count(struct door *door, size_t n,
					 const struct filter_count *items)
{
	ask(door,
	    (struct request){ REQUEST_POLICIES, .counts = &(struct filter_counts){ n, items } });
	return door->answer.policies;
}

TEST(counters_never_fall)
{
	struct filter_count kernel[2] = { { true, 0, 10 }, { false, 0, 7 } };
	const struct policy_report *report;
	struct door door;

	start_plain(&door);
	load(&door, OBJECTS(DENY_ALL, ALLOW_WEB));
	kernel[0].id = filtered(&door, add(&door, "db", "", "db")).chains[INGRESS];
	kernel[1].id = acl_policy_id(count(&door, 0, NULL)->rows[1].object);
	count(&door, 2, kernel);
	kernel[0].packets = 12;
	count(&door, 2, kernel);
	kernel[0].packets = 3;
	report = count(&door, 1, kernel);
	CHECK_UINT(report->refused, 15);
	CHECK(report->rows[0].refused == 15 && report->rows[0].allowed == 0);
	CHECK(report->rows[1].refused == 15 && report->rows[1].allowed == 7);
	load(&door, OBJECTS(DENY_ALL));
	count(&door, 0, NULL);
	load(&door, OBJECTS(DENY_ALL, ALLOW_WEB));
	ask(&door, (struct request){ REQUEST_POLICIES, .brief = true });
	CHECK(door.answer.policies->n_policies == 2 && door.answer.policies->n_rows == 1);
	door_done(&door);
}
