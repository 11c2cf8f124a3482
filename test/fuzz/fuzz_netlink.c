/* SPDX-License-Identifier: Apache-2.0 */
/* The readers of netlink dumps and notifications, against a kernel that says anything. The linker
 * diverts send() and recv() here, so the real kernel sees nothing.
 *
 * Input: four bytes, of which the first and the last choose the reader and the second is the errno
 * for transactions; then netlink messages. A request is answered with all messages of its kind. The
 * reader of iptables-legacy takes its table instead. netlink_seeds.py records the seeds. */
#include <netinet/in.h> /* before the kernel's own */

#include <errno.h>
#include <sanitizer/asan_interface.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "io/dataplane/private.h"
#include "io/firewall/firewall.h"
#include "io/netlink/netlink.h"
#include "io/nft/nft.h"
#include "io/ruleset/ruleset.h"
#include "io/trace/trace.h"

enum { BUFFER_SIZE = 64 * 1024, REQUESTS_MAX = 300, MONITOR_FD = -2 };

static struct {
	const uint8_t *messages;
	size_t size, at, heard;
	int refusal;
	uint32_t requests;
	bool answering;
	struct nlmsghdr request;
	char name[64]; /* of the chain or set that the request is about */
} fake;

static void name_in(const struct nlmsghdr *message, char name[static 64])
{
	const struct nlattr *at[NFTA_RULE_CHAIN + 1];

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_RULE_CHAIN + 1);
	attr_text(at[NFTA_RULE_CHAIN], name, 64);
}

ssize_t __wrap_send(int fd, const void *data, size_t len, int flags)
{
	const struct nlmsghdr *request = data;

	(void)fd;
	(void)flags;
	if (++fake.requests > REQUESTS_MAX) {
		errno = EIO;
		return -1;
	}
	fake.request = *request;
	fake.name[0] = '\0';
	if (NFNL_SUBSYS_ID(request->nlmsg_type) == NFNL_SUBSYS_NFTABLES)
		name_in(request, fake.name);
	fake.at = request->nlmsg_type == NFNL_MSG_BATCH_BEGIN ? fake.size : 0;
	fake.answering = true;
	return (ssize_t)len;
}

/* Copies the next message, and makes the rest of the buffer unreadable. Returns its length. */
static size_t next_message(struct nlmsghdr *buffer, size_t *at)
{
	uint32_t len = 0;

	ASAN_UNPOISON_MEMORY_REGION(buffer, BUFFER_SIZE);
	if (*at + sizeof(*buffer) <= fake.size)
		memcpy(&len, fake.messages + *at, sizeof(len));
	if (len < sizeof(*buffer) || len > BUFFER_SIZE || len > fake.size - *at)
		return 0;
	memcpy(buffer, fake.messages + *at, len);
	ASAN_POISON_MEMORY_REGION((char *)buffer + len, BUFFER_SIZE - len);
	*at += NLMSG_ALIGN(len);
	return len;
}

/* NEW comes one before GET in nftables, and two in rtnetlink. */
static bool is_answer(const struct nlmsghdr *message)
{
	uint16_t asked = fake.request.nlmsg_type;
	char name[64];

	if (message->nlmsg_type < NLMSG_MIN_TYPE)
		return true;
	if (NFNL_SUBSYS_ID(asked) != NFNL_SUBSYS_NFTABLES)
		return message->nlmsg_type == asked - 2;
	name_in(message, name);
	return message->nlmsg_type == asked - 1 && (!fake.name[0] || strcmp(name, fake.name) == 0);
}

ssize_t __wrap_recv(int fd, void *buffer, size_t size, int flags)
{
	struct nlmsghdr *message = buffer;
	size_t len = 0;

	(void)size;
	(void)flags;
	if (fd == MONITOR_FD)
		return (ssize_t)next_message(message, &fake.heard);
	while (fake.answering && (len = next_message(message, &fake.at)) > 0 && !is_answer(message))
		continue;
	if (len == 0 && fake.answering) {
		struct nlmsgerr end = { 0 };

		if (fake.request.nlmsg_type == NFNL_MSG_BATCH_BEGIN)
			end.error = -fake.refusal;
		len = NLMSG_LENGTH(sizeof(end));
		*message =
			(struct nlmsghdr){ .nlmsg_len = (uint32_t)len, .nlmsg_type = NLMSG_ERROR };
		memcpy(message + 1, &end, sizeof(end));
		fake.answering = false;
	}
	if (len > 0)
		message->nlmsg_seq = fake.request.nlmsg_seq;
	return (ssize_t)len;
}

static const struct prefix range = { 0x0a200000, 12 };

static void check_refusal(void *arg, const struct nflog_refusal *refusal)
{
	(void)arg;
	free(xmemdup(refusal->packet.data, refusal->packet.len));
}

/* A report is still in use while the rule that it names is asked for. */
static void read_trace(const struct netlink *nl)
{
	struct nftrace watch = { *nl, { .fd = MONITOR_FD, .buffer = xmalloc(BUFFER_SIZE) } };

	(void)nftrace_read(&watch);
	ASAN_UNPOISON_MEMORY_REGION(watch.reports.buffer, BUFFER_SIZE);
	free(watch.reports.buffer);
}

static void read_nftables(struct netlink *nl, bool open)
{
	struct netlink monitor = { .fd = MONITOR_FD, .buffer = nl->buffer };
	struct config config = { .open_forward = open };
	struct forward forward = { .config = &config,
				   .tunnel = { .name = "weft-vx", .port = 6785 },
				   .range = range,
				   .peers_known = true };
	struct ruleset_report report;
	struct ruleset *nft;
	struct log log;

	log_init(&log, -1, LOG_ERR, LOG_PLAIN);
	nft = ruleset_new(&log, nl, &monitor);
	ruleset_want(nft, &forward);
	ruleset_want_member(nft, NFT_MEMBERS, ip_from4(0xc0a8380b), true);
	for (int round = 0; round < 2; round++) {
		struct err err = { 0 };

		fake.heard = round == 0 ? fake.size : 0;
		(void)ruleset_pass(nft, &report, &err);
	}
	ruleset_free(nft);
	fake.heard = 0;
	nflog_receive(&monitor, check_refusal, NULL);
	fake.heard = 0;
	read_trace(nl);
}

static void read_rtnetlink(struct netlink *nl)
{
	struct underlay_config wish = { .range = range };
	struct dataplane_have have = { 0 };
	struct underlay underlay;
	struct err err = { 0 };

	if (dump_links(nl, "weft-vx", &have, &err) == 0)
		(void)dump_state(nl, &have, &err);
	dataplane_have_done(&have);
	host_underlay(nl, &wish, &underlay);
	(void)host_range_overlap(nl, ip_prefix_from4(range), &(struct err){ 0 });
}

static void check_entry(void *arg, const struct wg_entry *entry)
{
	(void)arg;
	free(xmemdup(entry->allowed.ip.b, entry->allowed.ip.len + 1u));
}

static void keep_entries(void *arg)
{
	(void)arg;
}

/* Messages of type 100 answer. */
static void read_wireguard(const struct netlink *nl)
{
	(void)wg_read(&(struct wg_socket){ *nl, 102 }, 1, &(struct wg_device){ 0 }, check_entry,
		      keep_entries, NULL, &(struct err){ 0 });
}

static void read_legacy(size_t family, uint32_t first)
{
	struct firewall_legacy table = { fake.size, xmemdup(fake.messages, fake.size), first,
					 first };
	struct firewall_want want = { .ranges = { ip_prefix_from4(range),
						  { { { 0xfd }, 16 }, 48 } } };
	struct firewall_walk walk;

	firewall_walk_init(&walk, &want, family, true);
	(void)firewall_legacy_drops(&table, &walk);
	free(table.entries);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct netlink nl = { .fd = -1, .portid = UINT32_MAX };

	if (size <= 4)
		return 0;
	memset(&fake, 0, sizeof(fake));
	fake.messages = data + 4;
	fake.size = size - 4;
	fake.refusal = data[1];
	nl.buffer = xmalloc(BUFFER_SIZE);
	if (data[0] % 5 < 2)
		read_nftables(&nl, data[0] % 5);
	else if (data[0] % 5 == 2 && data[3] % 2)
		read_wireguard(&nl);
	else if (data[0] % 5 == 2)
		read_rtnetlink(&nl);
	else
		read_legacy(data[0] % 5 == 3 ? FIREWALL_V4 : FIREWALL_V6, data[2] * 8u);
	ASAN_UNPOISON_MEMORY_REGION(nl.buffer, BUFFER_SIZE);
	free(nl.buffer);
	return 0;
}
