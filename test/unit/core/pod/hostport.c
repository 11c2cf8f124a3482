/* SPDX-License-Identifier: Apache-2.0 */
/* Who has which hostPort, through the door of a core that is alone. */
#include "core/pod/private.h"

#include "doors.h"
#include "weft/host_veth.h"

static const struct host_port web = { .protocol = PROTOCOL_TCP, .port = 80, .pod_port = 8080 };

static void start_alone(struct door *door)
{
	door_init_alone(door);
	door_start(door);
	door_wait(door, 60000);
}

/* A pod's id begins with the letter that is its uid, and is its request's number. */
static struct answer add_with(struct door *door, const char *id, struct pod_caps caps)
{
	static uint32_t client = 5000;
	struct request request = {
		.type = REQUEST_ADD,
		.client = ++client,
		.pod = { .ifname = "eth0", .uid = { id[0] }, .number = strlen(id), .caps = caps },
	};

	strcpy(request.pod.container_id, id);
	request.pod.caps.network = "weft";
	door->answer = (struct answer){ .code = ANSWER_FAILED };
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return door->answer;
}

static struct answer add(struct door *door, const char *id, struct host_port port)
{
	return add_with(door, id, (struct pod_caps){ .n_ports = 1, .ports = &port });
}

static bool is_refused(struct answer answer, enum answer_code code, const char *words)
{
	return answer.code == code && strstr(answer.text, words);
}

static struct host_port web_at(uint32_t ip)
{
	return (struct host_port){ ip_from4(ip), web.protocol, web.port, web.pod_port };
}

static size_t wanted_ports(const struct door *door, const char *id)
{
	char host_if[IFNAME_LEN_MAX + 1];

	host_veth_name(id, "eth0", host_if);
	for (size_t i = 0; i < door->pods.n_pods; i++)
		if (strcmp(door->pods.pods[i].host_if, host_if) == 0)
			return door->pods.pods[i].n_ports;
	return 0;
}

/* Only these pods have a host veth; the list ends with NULL. */
static void find_ends(struct door *door, const char *const *ids)
{
	struct host_veth ends[4] = { 0 };
	size_t n = 0;

	for (; ids[n]; n++)
		host_veth_name(ids[n], "eth0", ends[n].host_if);
	door_step(door, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { n, ends } });
}

TEST(ports_that_overlap_are_refused)
{
	struct host_port both[] = { { .protocol = PROTOCOL_UDP, .port = 80, .pod_port = 1 },
				    { .protocol = PROTOCOL_TCP, .port = 81, .pod_port = 1 } };
	struct door door;

	start_alone(&door);
	CHECK_INT(add(&door, "a", web_at(0xc0000201)).code, ANSWER_OK);
	CHECK_INT(add(&door, "b", web_at(0xc0000202)).code, ANSWER_OK);
	for (int i = 0; i < 2000; i++) /* a refusal costs no address */
		REQUIRE(is_refused(add(&door, "c", web), ANSWER_TRY_LATER,
				   "80/tcp is in use by a"));
	CHECK(is_refused(add(&door, "c", web_at(0)), ANSWER_TRY_LATER, "in use by a"));
	CHECK(is_refused(add(&door, "c", web_at(0xc0000202)), ANSWER_TRY_LATER, "in use by b"));
	CHECK_INT(add_with(&door, "c", (struct pod_caps){ .n_ports = 2, .ports = both }).code,
		  ANSWER_OK);
	CHECK(is_refused(add(&door, "d", both[1]), ANSWER_TRY_LATER, "81/tcp is in use by c"));
	door_ask(&door, REQUEST_DEL, "c");
	CHECK_INT(add(&door, "d", both[1]).code, ANSWER_OK);
	door_done(&door);
}

TEST(what_cannot_work_is_refused)
{
	struct host_port port = web;
	struct door door;

	start_alone(&door);
	port.port = door.settings.port;
	CHECK(is_refused(add(&door, "a", port), ANSWER_BAD_CONFIG, "Weft's own (weftd --port)"));
	port.protocol = PROTOCOL_UDP;
	port.port = door.settings.vxlan_port;
	CHECK(is_refused(add(&door, "a", port), ANSWER_BAD_CONFIG, "--vxlan-port"));
	port = web;
	port.host_ip.len = 16;
	CHECK(is_refused(add(&door, "a", port), ANSWER_BAD_CONFIG, "get no IPv6"));
	CHECK(is_refused(add_with(&door, "a",
				  (struct pod_caps){
					  .no_default_route = true, .n_ports = 1, .ports = &web }),
			 ANSWER_BAD_CONFIG, "defaultRoute"));
	door_done(&door);
}

TEST(a_pod_without_a_host_end_yields_for_good)
{
	struct door door;

	start_alone(&door);
	add(&door, "a", web);
	find_ends(&door, (const char *[]){ NULL });
	CHECK_UINT(wanted_ports(&door, "a"), 0);
	find_ends(&door, (const char *[]){ "a", NULL });
	CHECK_UINT(wanted_ports(&door, "a"), 1);
	find_ends(&door, (const char *[]){ NULL });
	CHECK_INT(add(&door, "b", web).code, ANSWER_OK);
	door_again(&door);
	find_ends(&door, (const char *[]){ "a", "b", NULL });
	CHECK_UINT(wanted_ports(&door, "a"), 0);
	CHECK_UINT(wanted_ports(&door, "b"), 1);
	door_done(&door);
}

TEST(a_repeated_add_does_not_succeed_without_its_ports)
{
	struct door door;

	start_alone(&door);
	add(&door, "a", web);
	find_ends(&door, (const char *[]){ NULL });
	add(&door, "b", web);
	CHECK(is_refused(add(&door, "a", web), ANSWER_TRY_LATER, "in use by b"));
	door_done(&door);
}

/* Only Kubernetes gives uids, so the records get theirs from the test. */
TEST(a_sandbox_yields_to_the_next_of_its_pod)
{
	struct door door;

	start_alone(&door);
	add(&door, "a", web);
	for (size_t i = 0; i < door.n_saved; i++)
		if (door.saved[i].type == RECORD_ALLOC)
			door.saved[i].pod.uid[0] = 'a';
	door_again(&door);
	find_ends(&door, (const char *[]){ "a", NULL });
	door_wait(&door, 60000);
	CHECK(is_refused(add(&door, "b", web), ANSWER_TRY_LATER, "in use by a"));
	CHECK_INT(add(&door, "a-2", web).code, ANSWER_OK);
	CHECK_UINT(wanted_ports(&door, "a"), 0);
	CHECK_UINT(wanted_ports(&door, "a-2"), 1);
	door_done(&door);
}

TEST(a_port_that_has_become_wefts_own_is_dropped)
{
	struct door door;

	start_alone(&door);
	add(&door, "a", web);
	door.settings.metrics_port = web.port;
	door_again(&door);
	find_ends(&door, (const char *[]){ "a", NULL });
	CHECK(door_said(&door, "hostPort 80/tcp of a is now Weft's own (--metrics-address)"));
	CHECK_UINT(wanted_ports(&door, "a"), 0);
	door_done(&door);
}

TEST(a_node_has_a_limit)
{
	static struct host_port ports[POD_PORTS_MAX];
	struct pod_caps caps = { .n_ports = POD_PORTS_MAX, .ports = ports };
	struct door door;

	start_alone(&door);
	for (int n = 0; n <= PORTS_MAX / POD_PORTS_MAX; n++) {
		char id[] = { (char)('a' + n), '\0' };

		for (int i = 0; i < POD_PORTS_MAX; i++)
			ports[i] = (struct host_port){ .protocol = PROTOCOL_TCP,
						       .port = (uint16_t)(10000 +
									  n * POD_PORTS_MAX + i),
						       .pod_port = 1 };
		CHECK_INT(add_with(&door, id, caps).code,
			  n < PORTS_MAX / POD_PORTS_MAX ? ANSWER_OK : ANSWER_TRY_LATER);
	}
	door_done(&door);
}
