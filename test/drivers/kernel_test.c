/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the kernel side of io/ as a program of its own, for test_kernel.py: one command in, one
 * answer out, as datagrams on the socket that is its standard input. It is as confined as an agent.
 * The command "wire" brings a pod's descriptors, as the CNI program brings them to an agent.
 *
 * A want is given line by line and takes effect with "want", or with "change" if only peers have
 * changed since. Logs go to standard error.
 */
#include <assert.h>
#include <errno.h>
#include <netinet/ether.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/array.h"
#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/route/private.h"
#include "io/dataplane/dataplane.h"
#include "io/netlink/netlink.h"
#include "log/log.h"

enum { MESSAGE_MAX = 65536, WORDS_MAX = 300, CHANNEL = STDIN_FILENO };

#define RANGE UINT32_C(0x0a200000)

/* A command on its way: its words, its descriptors, and the answer. */
struct order {
	size_t n;
	char *words[WORDS_MAX];
	int fds[2];
	char answer[MESSAGE_MAX];
};

/* A configuration never changes, so another setting needs another one. */
static const struct config masquerading = { 0 };
static const struct config unmasqueraded = { .unmasqueraded = {
						     2, { { .ip.len = 4 }, { .ip.len = 16 } } } };

struct want {
	struct forward forward;
	struct nexthops nexthops;
	size_t cap_pods;
	struct want_pod *pods;
};

struct test {
	struct log log;
	struct dataplane *kernel;
	struct want want;
	uint64_t serial; /* of the last want */
};

static void answer(struct order *order, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static void answer(struct order *order, const char *format, ...)
{
	size_t used = strlen(order->answer);
	va_list args;

	va_start(args, format);
	vsnprintf(order->answer + used, sizeof(order->answer) - used, format, args);
	va_end(args);
}

static void answer_error(struct order *order, const struct err *err)
{
	answer(order, "error %d %s", err->code, err->text);
}

/* ---- words; the script's mistakes end the program */

static const char *word(const struct order *order, size_t i)
{
	assert(i < order->n);
	return order->words[i];
}

static uint32_t number(const struct order *order, size_t i)
{
	return (uint32_t)strtoul(word(order, i), NULL, 0);
}

static uint32_t ip(const struct order *order, size_t i)
{
	struct err err = { 0 };
	uint32_t value = 0;

	if (strcmp(word(order, i), "-") != 0 && text_parse_ip4(word(order, i), &value, &err) < 0)
		abort();
	return value;
}

static struct prefix prefix(const struct order *order, size_t i)
{
	struct err err = { 0 };
	struct prefix value = { 0 };

	if (text_parse_prefix(word(order, i), &value.ip, &value.len, &err) < 0)
		abort();
	return value;
}

static struct mac mac(const struct order *order, size_t i)
{
	struct ether_addr parsed;
	struct mac value;

	if (!ether_aton_r(word(order, i), &parsed))
		abort();
	memcpy(value.b, parsed.ether_addr_octet, sizeof(value.b));
	return value;
}

static void name(const struct order *order, size_t i, char *out, size_t size)
{
	snprintf(out, size, "%s", word(order, i));
}

/* ---- the want */

static void run_clear(struct test *test, struct order *order)
{
	struct want *want = &test->want;

	(void)order;
	nexthops_done(&want->nexthops);
	free(want->pods);
	*want = (struct want){
		.forward = { .config = &masquerading, .peers_known = true, .relays.known = true }
	};
	nexthops_init(&want->nexthops, &(struct uid){ 0 }, (struct prefix){ RANGE, 12 });
}

static void run_tunnel(struct test *test, struct order *order)
{
	struct want_tunnel *tunnel = &test->want.forward.tunnel;

	test->want.forward.have_tunnel = true;
	name(order, 1, tunnel->name, sizeof(tunnel->name));
	tunnel->vni = number(order, 2);
	tunnel->port = test->want.forward.port = (uint16_t)number(order, 3);
	tunnel->mac = mac(order, 4);
	tunnel->mtu = number(order, 5);
	tunnel->local_ip = ip_from4_or_none(ip(order, 6));
	tunnel->dev_ifindex = number(order, 7);
}

static void run_range(struct test *test, struct order *order)
{
	struct forward *forward = &test->want.forward;

	forward->range = prefix(order, 1);
	forward->overlay_ip = ip(order, 2);
	forward->config = number(order, 3) ? &masquerading : &unmasqueraded;
	forward->relays.known = forward->peers_known = number(order, 4);
	forward->prefix6.b[0] = number(order, 5) ? 0xfd : 0;
}

/* unreachable PREFIX */
static void run_unreachable(struct test *test, struct order *order)
{
	struct forward *forward = &test->want.forward;

	forward->unreachable[forward->n_unreachable++] = prefix(order, 1);
}

/* UID: the first bytes, written like a MAC. */
static struct uid uid(const struct order *order, size_t i)
{
	struct uid value = { 0 };

	memcpy(value.b, mac(order, i).b, sizeof(struct mac));
	return value;
}

/* peer UID UNDERLAY BLOCK...: with "-" it was not heard of. */
static void run_peer(struct test *test, struct order *order)
{
	struct uid peer = uid(order, 1);

	nexthops_set_peer(&test->want.nexthops, &peer, ip_from4_or_none(ip(order, 2)));
	for (size_t i = 3; i < order->n; i++)
		nexthops_set_block(&test->want.nexthops, number(order, i), &peer);
}

/* leave UID */
static void run_leave(struct test *test, struct order *order)
{
	struct uid peer = uid(order, 1);

	nexthops_remove_peer(&test->want.nexthops, &peer);
}

/* free BLOCK */
static void run_free(struct test *test, struct order *order)
{
	nexthops_set_block(&test->want.nexthops, number(order, 1), NULL);
}

/* Number 0 is none. */
static struct want_wg_peer wg_peer(uint32_t key)
{
	struct want_wg_peer peer = { .port = key ? 6786 : 0 };

	for (size_t i = 0; key && i < sizeof(peer.pk.b); i++)
		peer.pk.b[i] = (uint8_t)(i < 4 ? key >> 8 * i : 1);
	return peer;
}

/* wg PORT MTU KEY */
static void run_wg(struct test *test, struct order *order)
{
	struct want_wg_device *device = &test->want.forward.wg;

	*device = (struct want_wg_device){ true, .port = (uint16_t)number(order, 1),
					   .mtu = number(order, 2) };
	memset(device->secret_key, (int)number(order, 3), sizeof(device->secret_key));
}

/* transport UID TRANSPORT SEALED STANDBY KEY */
static void run_transport(struct test *test, struct order *order)
{
	struct uid peer = uid(order, 1);
	struct nexthop_transport transport = { (enum transport)number(order, 2), number(order, 3),
					       number(order, 4), wg_peer(number(order, 5)) };

	nexthops_set_transport(&test->want.nexthops, &peer, &transport);
}

/* peers N [encrypted]: that many with one /26 each, from the second block of the range on. */
static void run_peers(struct test *test, struct order *order)
{
	for (uint32_t i = 1; i <= number(order, 1); i++) {
		struct uid peer = { { 0x98, 0, 0, (uint8_t)(i >> 8), (uint8_t)i } };

		nexthops_set_peer(&test->want.nexthops, &peer, ip_from4(UINT32_C(0xac100000) + i));
		nexthops_set_block(&test->want.nexthops, i, &peer);
		if (order->n > 2)
			nexthops_set_transport(&test->want.nexthops, &peer,
					       &(struct nexthop_transport){ TRANSPORT_WG, true,
									    .wg = wg_peer(i) });
	}
}

/* pod HOST_IF IP MAC ALIAS */
static void run_pod(struct test *test, struct order *order)
{
	struct want *want = &test->want;
	struct want_pod pod = { .ip = ip(order, 2), .pod_mac = mac(order, 3) };

	name(order, 1, pod.host_if, sizeof(pod.host_if));
	name(order, 4, pod.alias, sizeof(pod.alias));
	want->pods =
		vec_reserve(want->pods, &want->cap_pods, want->forward.n_pods + 1, sizeof(pod));
	want->pods[want->forward.n_pods++] = pod;
}

static void run_want(struct test *test, struct order *order)
{
	struct want *want = &test->want;

	want->forward.peers_only = strcmp(word(order, 0), "change") == 0;
	want->forward.pods = want->pods;
	want->forward.serial = ++test->serial;
	nexthops_export(&want->nexthops, &want->forward);
	dataplane_want(test->kernel, &want->forward);
}

/* ---- what the kernel side does */

static int64_t clock_us(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static int64_t now_us(void)
{
	return clock_us(CLOCK_MONOTONIC);
}

/* Begins an audit, and stops after its first slice. */
static void run_ahead(struct test *test, struct order *order)
{
	dataplane_audit(test->kernel);
	answer(order, "%s", dataplane_read_ahead(test->kernel) ? "paused" : "ended");
}

/* "pass" is an audit; "due" does what is due. */
static void run_pass(struct test *test, struct order *order)
{
	struct kernel_report report;
	int64_t begin = now_us(), cpu = clock_us(CLOCK_THREAD_CPUTIME_ID);
	uint32_t repaired = 0;
	bool audited;

	if (strcmp(word(order, 0), "pass") == 0)
		dataplane_audit(test->kernel);
	while (dataplane_read_ahead(test->kernel))
		continue;
	audited = dataplane_pass(test->kernel, &report);
	for (size_t i = 0; i < DRIFT_KINDS; i++)
		repaired += report.repaired[i];
	answer(order, "{\"audited\":%s,\"cpu_us\":%lld,", audited ? "true" : "false",
	       (long long)(clock_us(CLOCK_THREAD_CPUTIME_ID) - cpu));
	answer(order, "\"confirmed\":%s,\"refused_hop\":\"%s\",",
	       report.serial == test->serial ? "true" : "false",
	       text_ip4(TEXT_BUF(IP4), report.refused_hops[0]));
	answer(order,
	       "\"wanted\":%u,\"repaired\":%u,\"failed\":%u,\"sent\":%u,\"spoofed\":%llu,"
	       "\"us\":%lld,\"text\":\"%s\",\"no_table\":\"%s\"}",
	       report.wanted, repaired, report.failed, dataplane_sent(test->kernel),
	       (unsigned long long)report.dropped[DROP_SPOOFED], (long long)(now_us() - begin),
	       report.text, report.no_table);
}

/* events MS: what the monitors say once they say anything, at most MS later. */
static void run_events(struct test *test, struct order *order)
{
	struct pollfd ready = { .fd = dataplane_events_fd(test->kernel), .events = POLLIN };
	struct dataplane_notices news;
	int n = poll(&ready, 1, (int)number(order, 1));

	dataplane_events(test->kernel, &news);
	answer(order, "{\"any\":%s,\"drift\":%s,\"underlay\":%s,\"pods\":%s,\"gone\":[",
	       n > 0 ? "true" : "false", news.drift ? "true" : "false",
	       news.underlay ? "true" : "false", news.pods || news.n_gone ? "true" : "false");
	for (size_t i = 0; i < news.n_gone; i++)
		answer(order, "%s%u", i ? "," : "", news.gone[i]);
	answer(order, "]}");
}

/* wire HOST_IF POD_IF ALIAS IP NODE_IP MTU HOST_MAC POD_MAC REPLACE, and two descriptors */
static void run_wire(struct test *test, struct order *order)
{
	struct veth_sockets sockets = { dataplane_route_socket(test->kernel),
					dataplane_ruleset(test->kernel) };
	struct attach_pod pod = { .ip = ip(order, 4),
				  .overlay_ip = ip(order, 5),
				  .mtu = number(order, 6),
				  .host_mac = mac(order, 7),
				  .pod_mac = mac(order, 8),
				  .replace = number(order, 9) };
	struct err err = { 0 };
	int64_t begin;

	name(order, 1, pod.host_if, sizeof(pod.host_if));
	name(order, 2, pod.pod_if, sizeof(pod.pod_if));
	name(order, 3, pod.alias, sizeof(pod.alias));
	begin = now_us();
	if (veth_attach(&sockets, &pod, order->fds[0], order->fds[1], &err) < 0)
		answer_error(order, &err);
	else
		answer(order, "ok %lld", (long long)(now_us() - begin));
}

struct unwiring {
	pthread_t thread;
	uint32_t ifindex;
	const char *host_if;
	struct err err;
	int result;
};

static void *detach(void *arg)
{
	struct unwiring *unwiring = arg;

	if (unwiring->ifindex != 0)
		unwiring->result =
			veth_detach_link(unwiring->ifindex, unwiring->host_if, &unwiring->err);
	return NULL;
}

/* unwire HOST_IF...: all at once, each by a worker of its own. Answers with the time, and the
 * number of questions to the kernel. */
static void run_unwire(struct test *test, struct order *order)
{
	struct unwiring *all = xcalloc(order->n, sizeof(*all));
	const struct netlink *route = dataplane_route_socket(test->kernel);
	uint32_t seq = route->seq;
	int64_t begin = now_us();
	size_t failed = 0;

	for (size_t i = 1; i < order->n; i++) {
		all[i].host_if = order->words[i];
		all[i].ifindex = veth_of(test->kernel, all[i].host_if);
		if (pthread_create(&all[i].thread, NULL, detach, &all[i]) != 0)
			abort();
	}
	for (size_t i = 1; i < order->n; i++) {
		pthread_join(all[i].thread, NULL);
		if (all[i].result < 0 && failed++ == 0)
			answer_error(order, &all[i].err);
	}
	if (failed == 0)
		answer(order, "ok %lld %u", (long long)(now_us() - begin), route->seq - seq);
	free(all);
}

static void run_pods(struct test *test, struct order *order)
{
	struct host_veths pods;
	struct err err = { 0 };

	if (veth_list_read(test->kernel, &pods, &err) < 0) {
		answer_error(order, &err);
		return;
	}
	answer(order, "[");
	for (size_t i = 0; i < pods.n; i++) {
		const struct host_veth *pod = &pods.ends[i];

		answer(order, "%s[\"%s\",\"%s\",\"%s\",\"%s\",%u]", i ? "," : "", pod->host_if,
		       pod->container_id, pod->ifname, text_ip4(TEXT_BUF(IP4), pod->ip), pod->mtu);
	}
	answer(order, "]");
}

static void run_found(struct test *test, struct order *order)
{
	struct found_route *routes;
	size_t n;

	if (route_list_read(test->kernel, &routes, &n, &(struct err){ 0 }) < 0)
		abort();
	for (const struct found_route *r = routes; n-- > 0; r++)
		answer(order, "%s/%u %d %d %d;", text_ip4(TEXT_BUF(IP4), r->dst.ip), r->dst.len,
		       (int)r->transport, r->sealed, r->wg);
	free(routes);
}

/* ---- the host */

/* underlay NODE_IP IFACE RANGE PEER... */
static void run_underlay(struct test *test, struct order *order)
{
	struct endpoint peers[WORDS_MAX];
	struct underlay_config wish = { .node_ip = ip_from4_or_none(ip(order, 1)),
					.iface = strcmp(word(order, 2), "-") ? word(order, 2) : "",
					.range = prefix(order, 3),
					.n_peers = order->n - 4,
					.peers = peers };
	struct underlay underlay;

	for (size_t i = 4; i < order->n; i++)
		peers[i - 4] = endpoint_at(ip_from4(ip(order, i)), 0);
	host_underlay(dataplane_route_socket(test->kernel), &wish, &underlay);
	answer(order,
	       "{\"have\":%s,\"ip\":\"%s\",\"dev\":\"%s\",\"mtu\":%u,\"index\":%u,"
	       "\"text\":\"%s\"}",
	       underlay.have ? "true" : "false", text_ip4(TEXT_BUF(IP4), ip_to4(&underlay.ip)),
	       underlay.dev, underlay.mtu, underlay.ifindex, underlay.text);
}

static void run_overlap(struct test *test, struct order *order)
{
	struct err err = { 0 };

	if (host_range_overlap(dataplane_route_socket(test->kernel),
			       ip_prefix_from4(prefix(order, 1)), &err) < 0)
		answer_error(order, &err);
	else
		answer(order, "ok");
}

static void run_facts(struct test *test, struct order *order)
{
	struct host_facts facts;

	host_facts(dataplane_route_socket(test->kernel), &facts);
	answer(order, "{\"cookie\":%llu,\"boot\":\"%s\",\"ipv6\":%s}",
	       (unsigned long long)facts.netns_cookie, facts.boot_id,
	       host_has_ipv6() ? "true" : "false");
}

static void run_memory(struct test *test, struct order *order)
{
	struct err err = { 0 };
	bool memory = false;

	(void)test;
	if (host_is_memory(word(order, 1), &memory, &err) < 0)
		answer_error(order, &err);
	else
		answer(order, memory ? "memory" : "disk");
}

/* ---- commands */

static const struct {
	const char *verb;
	void (*run)(struct test *test, struct order *order);
} verbs[] = {
	{ "clear", run_clear },
	{ "tunnel", run_tunnel },
	{ "range", run_range },
	{ "leave", run_leave },
	{ "free", run_free },
	{ "change", run_want },
	{ "ahead", run_ahead },
	{ "due", run_pass },
	{ "peer", run_peer },
	{ "peers", run_peers },
	{ "unreachable", run_unreachable },
	{ "pod", run_pod },
	{ "want", run_want },
	{ "pass", run_pass },
	{ "events", run_events },
	{ "wire", run_wire },
	{ "unwire", run_unwire },
	{ "pods", run_pods },
	{ "underlay", run_underlay },
	{ "overlap", run_overlap },
	{ "facts", run_facts },
	{ "memory", run_memory },
	{ "wg", run_wg },
	{ "transport", run_transport },
	{ "found", run_found },
};

static void run(struct test *test, struct order *order)
{
	for (size_t i = 0; i < ARRAY_SIZE(verbs); i++)
		if (strcmp(verbs[i].verb, word(order, 0)) == 0) {
			verbs[i].run(test, order);
			return;
		}
	fprintf(stderr, "no verb '%s'\n", word(order, 0));
	abort();
}

/* A datagram may hold several commands, one a line; it gets one answer. */
static void run_lines(struct test *test, char *lines, struct order *order)
{
	char *line, *rest = lines;

	while ((line = strsep(&rest, "\n")) != NULL) {
		char *at;

		order->n = 0;
		while ((at = strsep(&line, " ")) != NULL)
			if (*at && order->n < WORDS_MAX)
				order->words[order->n++] = at;
		if (order->n > 0)
			run(test, order);
	}
}

static ssize_t receive(char *lines, size_t size, struct order *order)
{
	union {
		struct cmsghdr header;
		char room[CMSG_SPACE(sizeof(order->fds))];
	} control = { 0 };
	struct iovec data = { lines, size - 1 };
	struct msghdr message = { .msg_iov = &data,
				  .msg_iovlen = 1,
				  .msg_control = &control,
				  .msg_controllen = sizeof(control) };
	ssize_t got = recvmsg(CHANNEL, &message, MSG_CMSG_CLOEXEC);
	struct cmsghdr *header = got > 0 ? CMSG_FIRSTHDR(&message) : NULL;

	order->fds[0] = order->fds[1] = -1;
	if (header && header->cmsg_len == CMSG_LEN(sizeof(order->fds)))
		memcpy(order->fds, CMSG_DATA(header), sizeof(order->fds));
	lines[got > 0 ? got : 0] = 0;
	return got;
}

int main(void)
{
	static char lines[MESSAGE_MAX];
	struct order *order = xcalloc(1, sizeof(*order));
	struct test test = { 0 };
	struct err err = { 0 };
	struct want *want = &test.want;

	log_init(&test.log, STDERR_FILENO, LOG_DEBUG, LOG_PLAIN);
	if (dataplane_new(&test.log, &test.kernel, &err) < 0) {
		log_line(&test.log, LOG_ERR, "%s: %s", err.text, strerror(err.code));
		return EXIT_FAILURE;
	}
	while (receive(lines, sizeof(lines), order) > 0) {
		order->answer[0] = 0;
		run_lines(&test, lines, order);
		for (int i = 0; i < 2; i++)
			if (order->fds[i] >= 0)
				close(order->fds[i]);
		if (!order->answer[0])
			answer(order, "ok");
		send(CHANNEL, order->answer, strlen(order->answer), MSG_NOSIGNAL);
	}
	dataplane_free(test.kernel);
	nexthops_done(&want->nexthops);
	free(want->pods);
	free(order);
	return EXIT_SUCCESS;
}
