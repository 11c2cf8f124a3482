/* SPDX-License-Identifier: Apache-2.0 */
/* Sends IGMP queries to pods, as a multicast router would, and passes their membership reports to
 * the core. It also fragments multicast packets that are too large for a receiver. */
#include "daemon/daemon.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "io/ruleset/ruleset.h"

enum {
	/* The least interval between queries, which follow the dataplane's tick. They also go to
	 * the other nodes, which makes a stateful firewall on this host accept those nodes'
	 * multicast packets as replies. The interval must therefore stay well below conntrack's 30
	 * s timeout. */
	QUERY_MS = NFT_TICK_MS * 4 / 5,
	/* A socket priority that only privileged processes can set. Weft's nftables rules use it to
	 * tell our packets from those of ordinary local users. */
	PRIVILEGED = 0x10,
	BUFFER_BYTES = 2 << 20,
	READS_MAX = 64, /* the limit on NFLOG reads per iteration of the event loop */
};

struct agent_querier {
	struct netlink log;
	struct loop_watch watch;
	int sender;
	uint64_t audience; /* checksum of the pods and nodes that got the last query */
	struct instant query_at;
};

static void send_to_device(struct agent *agent, const struct writer *datagram)
{
	const struct want_access *want = agent_access_wanted(agent);
	struct sockaddr_in to = { AF_INET,
				  htons(want->multicast_port),
				  { htonl(want->overlay_ip) } };

	(void)sendto(agent->querier->sender, writer_bytes(datagram).data, datagram->len, 0,
		     (struct sockaddr *)&to, sizeof(to));
}

static void fragment(struct agent *agent, const struct want_multicast *scope, struct bytes packet)
{
	for (size_t index = 0;; index++) {
		uint8_t buffer[IGMP_DATAGRAM_MAX];
		struct writer datagram = writer_to(buffer, sizeof(buffer));

		if (!igmp_write_fragment(&datagram, scope, packet, index))
			return;
		send_to_device(agent, &datagram);
	}
}

static void on_packets(void *arg)
{
	struct agent *agent = arg;
	struct netlink_cursor cursor = { &agent->querier->log, READS_MAX };

	while (netlink_next(&cursor)) {
		const struct want_access *want = agent_access_wanted(agent);
		struct membership records[IGMP_RECORDS_MAX];
		char vni[NFT_NAME_SIZE];
		struct bytes packet = nflog_read(cursor.message, vni);

		for (size_t i = 0; i < want->n_multicasts; i++)
			if (want->multicasts[i].vni == strtoul(vni, NULL, 10))
				fragment(agent, &want->multicasts[i], packet);
		for (size_t i = 0, n = igmp_read_report(packet, records); i < n; i++)
			agent_event(agent, &(struct event){ .type = EVENT_MEMBERSHIP,
							    .membership = records[i] });
	}
}

static int open_querier(struct agent *agent, struct err *err)
{
	struct agent_querier querier = {
		.sender = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)
	};

	if (querier.sender < 0)
		return err_set(err, errno, "open a socket for IGMP queries");
	if (nflog_open(&querier.log, COPIER_LOG_GROUP, err) < 0) {
		close(querier.sender);
		return -err->code;
	}
	(void)setsockopt(querier.sender, SOL_SOCKET, SO_PRIORITY, &(int){ PRIVILEGED },
			 sizeof(int));
	(void)setsockopt(querier.log.fd, SOL_SOCKET, SO_RCVBUFFORCE, &(int){ BUFFER_BYTES },
			 sizeof(int));
	agent->querier = arena_memdup(&agent->parts, &querier, sizeof(querier));
	return loop_watch_init(&agent->loop, &agent->querier->watch, querier.log.fd, on_packets,
			       agent, err);
}

/* Returns a checksum of the pods and nodes that receive our queries, so that a change can trigger a
 * query at once. Returns 0 if no pod on this node has multicast enabled. */
static uint64_t sum_audience(const struct want_access *want)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < want->n_multicasts; i++) {
		const struct want_multicast *scope = &want->multicasts[i];

		for (size_t k = 0; k < scope->n_pods; k++)
			sum += scope->pods[k].ip;
		for (size_t k = 0; k < scope->n_copies; k++)
			if (scope->copies[k].group == GROUP_ALL_HOSTS)
				sum += scope->copies[k].node;
	}
	return sum;
}

int agent_querier_follow(struct agent *agent, struct err *err)
{
	const struct want_access *want = agent_access_wanted(agent);
	uint64_t audience = sum_audience(want);
	struct agent_querier *querier;

	if (audience && !agent->querier && open_querier(agent, err) < 0)
		return -err->code;
	querier = agent->querier;
	if (!querier ||
	    (audience == querier->audience && !instant_reached(loop_now(), querier->query_at)))
		return 0;
	querier->audience = audience;
	querier->query_at = instant_add_ms(loop_now(), QUERY_MS);
	for (size_t i = 0; i < want->n_multicasts; i++) {
		uint8_t buffer[IGMP_DATAGRAM_MAX];
		struct writer datagram = writer_to(buffer, sizeof(buffer));

		igmp_write_query(&datagram, want->multicasts[i].vni, want->overlay_ip);
		if (want->multicasts[i].n_pods > 0)
			send_to_device(agent, &datagram);
	}
	return 0;
}

void agent_querier_close(struct agent *agent)
{
	if (!agent->querier)
		return;
	netlink_close(&agent->querier->log);
	close(agent->querier->sender);
}
