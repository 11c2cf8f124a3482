/* SPDX-License-Identifier: Apache-2.0 */
/* What people are told of policies: explanations, the log of refusals, and counters. */
#include "base/text.h"
#include "core/acl/acl.h"
#include "core/private.h"
#include "lib/enforcing.h"

static const Weft__Local__Explanation *explain(struct harness *h, const char *from, const char *to)
{
	struct explain_request asked = { { from, to, PROTOCOL_TCP, 80, "" } };

	send_request(h, (struct request){ REQUEST_EXPLAIN, .explain = asked });
	return harness_message(h)->explanation;
}

static const char *reason(struct harness *h, const char *from, const char *to)
{
	const Weft__Local__Explanation *all = explain(h, from, to);

	return all ? ruling_reason_name(all->ingress->reason) : h->answer.text;
}

TEST(finds_the_ends)
{
	struct harness h;
	struct attach_pod web;

	start_plain(&h);
	load_objects(&h, OBJECTS(ALLOW_WEB));
	web = add_pod(&h, "web", "-1", "web");
	add_pod(&h, "db", "-1", "db");
	CHECK_STR(reason(&h, "default/web", "db"), "rule");
	CHECK_STR(reason(&h, "web-1", "db-1"), "rule");
	CHECK_STR(reason(&h, text_ip4(TEXT_BUF(IP4), web.ip), "db"), "rule");
	CHECK_STR(reason(&h, "db", "web"), "isolated");
	CHECK_STR(reason(&h, "db", "db"), "itself");
	CHECK_STR(reason(&h, "node-5", "db"), "own node");
	CHECK_STR(reason(&h, "db", "203.0.113.9"), "no pod");
	CHECK_SCREEN(reason(&h, "db", "2001:db8::1"));
	CHECK_SCREEN(reason(&h, "db", "cache"));
	add_pod(&h, "web", "-2", "evil");
	CHECK_SCREEN(reason(&h, "web", "db"));
	CHECK_STR(reason(&h, "web-1", "db"), "rule");
	CHECK_STR(reason(&h, "web-2", "db"), "isolated");
	harness_done(&h);
}

static void add_named(struct harness *h, const char *id, const char *name)
{
	struct request request = { REQUEST_ADD, .pod = { .ifname = "eth0" } };

	strcpy(request.pod.container_id, id);
	strcpy(request.pod.pod, name);
	send_request(h, request);
}

TEST(finds_a_bare_name_in_any_namespace)
{
	struct harness h;

	start_plain(&h);
	add_named(&h, "c1", "shop/db");
	REQUIRE(explain(&h, "db", "db"));
	CHECK_STR(harness_message(&h)->explanation->from->name, "shop/db");
	CHECK_SCREEN(reason(&h, "b", "db"));
	add_named(&h, "c2", "test/db");
	CHECK_SCREEN(reason(&h, "db", "db"));
	add_named(&h, "c3", "default/db");
	REQUIRE(explain(&h, "db", "db"));
	CHECK_STR(harness_message(&h)->explanation->from->name, "default/db");
	harness_done(&h);
}

TEST(does_not_guess_of_an_unknown_block)
{
	struct harness h;
	const char *address;
	uint32_t conn, block;

	harness_init(&h);
	h.settings.policy_off = false;
	must_apply(&h.ledger, attach_of(1, "node-1"));
	block = must_apply(&h.ledger, acquire_of(1, 1, 1)).blocks[0];
	harness_start(&h);
	conn = harness_accept(&h, harness_hello(&h, 1));
	harness_receive_ledger(&h, conn, 0);
	address = text_ip4(TEXT_BUF(IP4), h.ledger.config.range.ip + block * BLOCK_SIZE + 9);
	CHECK_INT(explain(&h, "203.0.113.9", address)->verdict, VERDICT_ALLOWED);
	receive_policies(&h, conn, OBJECTS(DENY_ALL));
	CHECK_INT(explain(&h, "203.0.113.9", address)->to->type, END_UNKNOWN);
	CHECK_INT(explain(&h, "203.0.113.9", address)->verdict, VERDICT_UNKNOWN);
	harness_done(&h);
}

TEST(says_when_nothing_is_enforced)
{
	struct harness h;

	harness_init_alone(&h);
	h.settings.policy_off = true;
	harness_start(&h);
	harness_wait(&h, 10000);
	load_objects(&h, OBJECTS(DENY_ALL));
	add_pod(&h, "db", "", "db");
	CHECK_STR(reason(&h, "203.0.113.9", "db"), "not enforced");
	harness_done(&h);
}

/* Each selector matches each pod, and together they exceed 262,144 addresses (policy.md 2.1). */
TEST(knows_of_a_spent_budget)
{
	enum { SELECTORS = 128, PODS = 2200 };
	char rules[SELECTORS * 120], policy[sizeof(rules) + 200];
	const struct held_identity *kind;
	struct harness h;
	size_t len = 0;
	uint32_t first;

	for (int i = 0; i < SELECTORS; i++)
		len += (size_t)snprintf(rules + len, sizeof(rules) - len,
					",{'from':[{'podSelector':{'matchExpressions':"
					"[{'key':'k%d','operator':'DoesNotExist'}]}}]}",
					i);
	snprintf(policy, sizeof(policy), POLICY("wide", "'ingress':[%s]"), rules + 1);
	start_plain(&h);
	load_objects(&h, OBJECTS(policy));
	first = add_pod(&h, "web", "", "web").ip;
	add_pod(&h, "db", "", "db");
	CHECK_STR(reason(&h, "web", "db"), "rule");
	kind = pods_by_ip(&h.core->ipam.pods, first)->identity;
	first = h.core->node.settings.range.ip;
	for (uint32_t i = 0; i < PODS; i++)
		acl_set_remote(h.core->policy.policies, first + i, kind);
	harness_wait(&h, 1);
	CHECK_STR(reason(&h, "web", "db"), "budget");
	CHECK_INT(explain(&h, "web", "db")->verdict, VERDICT_REFUSED);
	CHECK_STR(reason(&h, "db", "db"), "itself");
	harness_done(&h);
}

/* Returns whether it was logged. */
static bool refuse(struct harness *h, uint32_t from, struct attach_pod to, uint16_t port,
		   uint64_t chain)
{
	struct flow flow = { ip_from4(from), ip_from4(to.ip), PROTOCOL_TCP, port };

	harness_clear(h);
	harness_step(h,
		     (struct event){ .type = EVENT_REFUSED, .refused = { flow, INGRESS, chain } });
	return h->log[0] != '\0';
}

TEST(a_flood_hides_no_other_pod)
{
	struct attach_pod db, job, scanner;
	struct harness h;
	unsigned lines = 0;
	uint64_t chain;

	start_plain(&h);
	load_objects(&h, OBJECTS(ALLOW_WEB));
	db = add_pod(&h, "db", "", "db");
	job = add_pod(&h, "job", "", "job");
	scanner = add_pod(&h, "scanner", "", "job");
	chain = filter_of_pod(&h, db).chains[INGRESS];
	for (uint16_t port = 1; port < 1000; port++)
		lines += refuse(&h, scanner.ip, db, port, chain);
	CHECK_UINT(lines, DENY_LOG_SENDER_BURST);
	CHECK(refuse(&h, job.ip, db, 80, chain));

	CHECK_SCREEN(h.log);
	CHECK(!refuse(&h, job.ip, db, 80, chain));
	CHECK(refuse(&h, job.ip, db, 80, chain + 1));
	CHECK_SCREEN(h.log);
	harness_wait(&h, DENY_LOG_SENDER_MS);
	CHECK(refuse(&h, scanner.ip, db, 1, chain));
	CHECK_SCREEN(h.log);
	CHECK(!refuse(&h, scanner.ip, db, 2, chain));
	lines = 0;
	for (uint32_t host = 1; host < 1000; host++)
		lines += refuse(&h, 0xcb000000 + host, db, 80, chain);
	CHECK(lines > 0 && lines <= DENY_LOG_BURST);
	harness_done(&h);
}

static const Weft__Local__Policies *count(struct harness *h, size_t n,
					  const struct filter_count *items)
{
	send_request(h, (struct request){ REQUEST_POLICIES,
					  .counts = &(struct filter_counts){ n, items } });
	return harness_message(h)->policies;
}

TEST(counters_never_fall)
{
	struct filter_count kernel[2] = { { true, 0, 10 }, { false, 0, 7 } };
	const Weft__Local__Policies *report;
	size_t n_series = 0;
	struct harness h;

	start_plain(&h);
	load_objects(&h, OBJECTS(DENY_ALL, ALLOW_WEB));
	kernel[0].id = filter_of_pod(&h, add_pod(&h, "db", "", "db")).chains[INGRESS];
	kernel[1].id = acl_policy_id(acl_at(h.core->policy.policies, OBJECT_POLICY, 1));
	count(&h, 2, kernel);
	kernel[0].packets = 12;
	count(&h, 2, kernel);
	kernel[0].packets = 3;
	report = count(&h, 1, kernel);
	CHECK_UINT(report->refused_packets, 15);
	CHECK(report->policies[0]->refused_packets == 15 &&
	      report->policies[0]->allowed_packets == 0);
	CHECK(report->policies[1]->refused_packets == 15 &&
	      report->policies[1]->allowed_packets == 7);
	load_objects(&h, OBJECTS(DENY_ALL));
	count(&h, 0, NULL);
	load_objects(&h, OBJECTS(DENY_ALL, ALLOW_WEB));
	CHECK_UINT(count(&h, 0, NULL)->policies[1]->allowed_packets, 0);
	send_request(&h, (struct request){ REQUEST_METRICS });
	/* Only the policy that has stayed has a counter, and so a series. */
	for (size_t i = 0; i < h.answer.metrics->n; i++)
		n_series += h.answer.metrics->items[i].id == METRIC_POLICY_PACKETS;
	CHECK_UINT(n_series, 2);
	harness_done(&h);
}
