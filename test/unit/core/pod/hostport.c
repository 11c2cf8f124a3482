/* SPDX-License-Identifier: Apache-2.0 */
/* Who has which host port, in a cluster of one. */
#include "core/pod/private.h"

#include "lib/harness.h"
#include "weft/host_veth.h"

static const struct host_port web = { .protocol = PROTOCOL_TCP, .port = 80, .pod_port = 8080 };

static void start_alone(struct harness *h)
{
	harness_init_alone(h);
	harness_start(h);
	harness_wait(h, 60000);
}

/* A pod's id begins with the letter that is its uid, and is its request's number. */
static struct answer add_with(struct harness *h, const char *id, struct pod_caps caps)
{
	static uint32_t client = 5000;
	struct request request = {
		.type = REQUEST_ADD,
		.client = ++client,
		.pod = { .ifname = "eth0", .uid = { id[0] }, .number = strlen(id), .caps = caps },
	};

	strcpy(request.pod.container_id, id);
	request.pod.caps.network = "weft";
	h->answer = (struct answer){ .code = ANSWER_FAILED };
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return h->answer;
}

static struct answer add(struct harness *h, const char *id, struct host_port port)
{
	return add_with(h, id, (struct pod_caps){ .n_ports = 1, .ports = &port });
}

static bool is_refused(struct answer answer, enum answer_code code)
{
	CHECK_SCREEN(answer.text);
	return answer.code == code;
}

static struct host_port web_at(uint32_t ip)
{
	return (struct host_port){ ip_from4(ip), web.protocol, web.port, web.pod_port };
}

static size_t wanted_ports(const struct harness *h, const char *id)
{
	char host_if[IFNAME_LEN_MAX + 1];

	host_veth_name(id, "eth0", host_if);
	for (size_t i = 0; i < h->pods.n_pods; i++)
		if (strcmp(h->pods.pods[i].host_if, host_if) == 0)
			return h->pods.pods[i].n_ports;
	return 0;
}

/* Only these pods have a host veth; the list ends with NULL. */
static void find_ends(struct harness *h, const char *const *ids)
{
	struct host_veth ends[4] = { 0 };
	size_t n = 0;

	for (; ids[n]; n++)
		host_veth_name(ids[n], "eth0", ends[n].host_if);
	harness_step(h, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { n, ends } });
}

TEST(ports_that_overlap_are_refused)
{
	struct host_port both[] = { { .protocol = PROTOCOL_UDP, .port = 80, .pod_port = 1 },
				    { .protocol = PROTOCOL_TCP, .port = 81, .pod_port = 1 } };
	struct harness h;

	start_alone(&h);
	CHECK_INT(add(&h, "a", web_at(0xc0000201)).code, ANSWER_OK);
	CHECK_INT(add(&h, "b", web_at(0xc0000202)).code, ANSWER_OK);
	for (int i = 0; i < 2000; i++) /* a refusal costs no address */
		REQUIRE(is_refused(add(&h, "c", web), ANSWER_TRY_LATER));
	CHECK(is_refused(add(&h, "c", web_at(0)), ANSWER_TRY_LATER));
	CHECK(is_refused(add(&h, "c", web_at(0xc0000202)), ANSWER_TRY_LATER));
	CHECK_INT(add_with(&h, "c", (struct pod_caps){ .n_ports = 2, .ports = both }).code,
		  ANSWER_OK);
	CHECK(is_refused(add(&h, "d", both[1]), ANSWER_TRY_LATER));
	harness_request(&h, REQUEST_DEL, "c");
	CHECK_INT(add(&h, "d", both[1]).code, ANSWER_OK);
	harness_done(&h);
}

TEST(what_cannot_work_is_refused)
{
	struct host_port port = web;
	struct harness h;

	start_alone(&h);
	port.port = h.settings.port;
	CHECK(is_refused(add(&h, "a", port), ANSWER_BAD_CONFIG));
	port.protocol = PROTOCOL_UDP;
	port.port = h.settings.vxlan_port;
	CHECK(is_refused(add(&h, "a", port), ANSWER_BAD_CONFIG));
	port = web;
	port.host_ip.len = 16;
	CHECK(is_refused(add(&h, "a", port), ANSWER_BAD_CONFIG));
	CHECK(is_refused(add_with(&h, "a",
				  (struct pod_caps){
					  .no_default_route = true, .n_ports = 1, .ports = &web }),
			 ANSWER_BAD_CONFIG));
	harness_done(&h);
}

TEST(a_pod_without_a_host_end_yields_for_good)
{
	struct harness h;

	start_alone(&h);
	add(&h, "a", web);
	find_ends(&h, (const char *[]){ NULL });
	CHECK_UINT(wanted_ports(&h, "a"), 0);
	find_ends(&h, (const char *[]){ "a", NULL });
	CHECK_UINT(wanted_ports(&h, "a"), 1);
	find_ends(&h, (const char *[]){ NULL });
	CHECK_INT(add(&h, "b", web).code, ANSWER_OK);
	harness_restart(&h);
	find_ends(&h, (const char *[]){ "a", "b", NULL });
	CHECK_UINT(wanted_ports(&h, "a"), 0);
	CHECK_UINT(wanted_ports(&h, "b"), 1);
	harness_done(&h);
}

TEST(a_repeated_add_does_not_succeed_without_its_ports)
{
	struct harness h;

	start_alone(&h);
	add(&h, "a", web);
	find_ends(&h, (const char *[]){ NULL });
	add(&h, "b", web);
	CHECK(is_refused(add(&h, "a", web), ANSWER_TRY_LATER));
	harness_done(&h);
}

/* Only Kubernetes gives uids, so the records get theirs from the test. */
TEST(a_sandbox_yields_to_the_next_of_its_pod)
{
	struct harness h;

	start_alone(&h);
	add(&h, "a", web);
	for (size_t i = 0; i < h.n_saved; i++)
		if (h.saved[i].type == RECORD_ALLOC)
			h.saved[i].pod.uid[0] = 'a';
	harness_restart(&h);
	find_ends(&h, (const char *[]){ "a", NULL });
	harness_wait(&h, 60000);
	CHECK(is_refused(add(&h, "b", web), ANSWER_TRY_LATER));
	CHECK_INT(add(&h, "a-2", web).code, ANSWER_OK);
	CHECK_UINT(wanted_ports(&h, "a"), 0);
	CHECK_UINT(wanted_ports(&h, "a-2"), 1);
	harness_done(&h);
}

TEST(a_port_that_has_become_wefts_own_is_dropped)
{
	struct harness h;

	start_alone(&h);
	add(&h, "a", web);
	h.settings.metrics_port = web.port;
	harness_restart(&h);
	find_ends(&h, (const char *[]){ "a", NULL });
	CHECK_SCREEN(harness_log_about(&h, "80/tcp"));
	CHECK_UINT(wanted_ports(&h, "a"), 0);
	harness_done(&h);
}

TEST(a_node_has_a_limit)
{
	static struct host_port ports[POD_PORTS_MAX];
	struct pod_caps caps = { .n_ports = POD_PORTS_MAX, .ports = ports };
	struct harness h;

	start_alone(&h);
	for (int n = 0; n <= PORTS_MAX / POD_PORTS_MAX; n++) {
		char id[] = { (char)('a' + n), '\0' };

		for (int i = 0; i < POD_PORTS_MAX; i++)
			ports[i] = (struct host_port){ .protocol = PROTOCOL_TCP,
						       .port = (uint16_t)(10000 +
									  n * POD_PORTS_MAX + i),
						       .pod_port = 1 };
		CHECK_INT(add_with(&h, id, caps).code,
			  n < PORTS_MAX / POD_PORTS_MAX ? ANSWER_OK : ANSWER_TRY_LATER);
	}
	harness_done(&h);
}
