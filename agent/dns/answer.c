/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides how to answer one DNS query. A container on the network "shop" can resolve its neighbour
 * "db" as db.shop.weft, db.shop, db.weft or db, but cannot resolve containers on other networks.
 * The host can resolve containers on all networks, but only by their full names.
 *
 * In this file, the client is whoever sent the query. The table is a sorted text file that the
 * agent writes, which lists the names and the networks of each local container (weft/containers.h).
 */
#include "dns/dns.h"

#include <arpa/nameser.h>
#include <ctype.h>
#include <resolv.h>
#include <stdio.h>
#include <strings.h>

#include "base/text.h"
#include "weft/containers.h"

enum {
	/* Disable caching: lookups are cheap, and caches would keep returning stopped
	 * containers. */
	TTL_S = 0,
	/* Only this tells Docker's own answers from those that it has fetched from outside. */
	DOCKER_TTL_S = 600,
	ADDRESSES_MAX = 1024,
	FLAG_RESPONSE = 0x8000,
	FLAG_AUTHORITATIVE = 0x0400,
	FLAG_TRUNCATED = 0x0200,
	FLAG_RECURSION_DESIRED = 0x0100,
	FLAG_RECURSION_AVAILABLE = 0x0080,
	/* A DNS compression pointer to the name in the question section. */
	NAME_OF_QUESTION = NS_CMPRSFLGS << 8 | NS_HFIXEDSZ,
};

struct lookup {
	struct bytes table;
	const struct query *query;
	ns_msg header;
	ns_rr question;
	char name[NS_MAXDNAME]; /* the queried name, in lower case */
	bool is_host;
	bool is_on_bridge;            /* a container of this name shares a bridge with the client */
	char client[1 + TEXT_IP_MAX]; /* the client's key in the table: "@ADDRESS" */
	struct writer *reply;
};

/* ---- who may send queries, and which networks they may see */

static bool is_loopback(const struct ip *ip)
{
	return ip->len == 4 && ip->b[0] == IN_LOOPBACKNET;
}

static bool is_in_range(struct bytes table, const struct ip *ip)
{
	struct table_row row;
	struct ip_prefix range;

	for (struct reader rows = table_find(table, "@", "range"); table_next(&rows, &row);)
		if (text_parse_network(row.value, range.ip.b, &range.ip.len, &range.len) &&
		    ip_prefix_has(range, ip))
			return true;
	return false;
}

bool answer_serves(struct bytes table, const struct ip *client)
{
	return is_loopback(client) || is_in_range(table, client);
}

static struct reader networks_of_client(const struct lookup *l)
{
	return table_find(l->table, l->client, "network");
}

static bool may_see(const struct lookup *l, const char *scope)
{
	struct table_row row;

	for (struct reader rows = networks_of_client(l); table_next(&rows, &row);)
		if (strcmp(row.value, scope) == 0)
			return true;
	return l->is_host || strcmp(scope, SCOPE_NODES) == 0;
}

/* ---- name lookup */

/* The find_ functions return the table's lines for a name, if any. */

/* Strips a domain: "db.shop" and "shop" yield "db". Returns false if the name is not in it. */
static bool cut_domain(const char *name, const char *domain, char ret[static NS_MAXDNAME])
{
	size_t len = strlen(name), tail = strlen(domain) + 1;

	if (len <= tail || name[len - tail] != '.' ||
	    strcasecmp(name + len - tail + 1, domain) != 0)
		return false;
	snprintf(ret, NS_MAXDNAME, "%.*s", (int)(len - tail), name);
	return true;
}

/* Looks up NAME.NETWORK. Both parts may contain dots, so every split is tried. */
static struct reader find_qualified(const struct lookup *l, const char *name)
{
	char key[NS_MAXDNAME];
	struct table_row row;

	for (const char *dot = strchr(name, '.'); dot; dot = strchr(dot + 1, '.')) {
		snprintf(key, sizeof(key), "%.*s", (int)(dot - name), name);
		for (struct reader rows = table_find(l->table, key, NULL); table_next(&rows, &row);)
			if (strcasecmp(row.scope, dot + 1) == 0 && may_see(l, row.scope))
				return table_find(l->table, key, row.scope);
	}
	return (struct reader){ 0 };
}

/* Looks up an unqualified name in each of the client's networks. As in Docker, the first match
 * wins. */
static struct reader find_plain(const struct lookup *l, const char *name)
{
	struct reader found = { 0 }, networks = networks_of_client(l);
	struct table_row network;

	while (found.left == 0 && table_next(&networks, &network))
		found = table_find(l->table, name, network.value);
	return found;
}

/* Looks up a name under .weft. The caller has already removed that suffix from `name`. */
static struct reader find_in_zone(const struct lookup *l, const char *name)
{
	bool has_dot = strchr(name, '.') != NULL;
	struct reader found = { 0 };
	char node[NS_MAXDNAME];

	if (cut_domain(name, "node", node))
		found = table_find(l->table, node, SCOPE_NODES);
	if (found.left == 0)
		found = find_qualified(l, name);
	if (found.left == 0 && may_see(l, WEFT_NETWORK))
		found = table_find(l->table, name, has_dot ? SCOPE_PODS : WEFT_NETWORK);
	return found.left > 0 || has_dot ? found : find_plain(l, name);
}

/* Parses a reverse name such as "2.0.32.10.in-addr.arpa", or the equivalent in ip6.arpa. */
static bool parse_reverse(const char *name, struct ip *ret)
{
	char labels[NS_MAXDNAME], hex[33] = "";
	uint32_t backwards;

	if (cut_domain(name, "in-addr.arpa", labels) &&
	    text_parse_ip4(labels, &backwards, NULL) == 0) {
		*ret = ip_from4(__builtin_bswap32(backwards));
		return true;
	}
	if (!cut_domain(name, "ip6.arpa", labels) || strlen(labels) != 63)
		return false;
	for (size_t i = 0; i < 32; i++)
		hex[i] = labels[62 - 2 * i];
	ret->len = 16;
	return text_parse_hex(hex, ret->b, ret->len, NULL) == 0;
}

/* ---- building DNS replies */

static struct bytes pack_name(const char *name, uint8_t room[static NS_MAXCDNAME])
{
	int len = dn_comp(name, room, NS_MAXCDNAME, NULL, NULL);

	return (struct bytes){ room, len > 0 ? (size_t)len : 0 };
}

/* Writes the header and question of a reply with `n_records` answers of `size` data bytes each.
 * Returns the number of answers that fit, which the caller must then add. */
static size_t begin_reply(const struct lookup *l, ns_rcode code, size_t n_records, size_t size)
{
	uint8_t room[NS_MAXCDNAME];
	struct bytes name = pack_name(ns_rr_name(l->question), room);
	size_t most = (l->reply->room - NS_HFIXEDSZ - name.len - NS_QFIXEDSZ) /
		      (NS_INT16SZ + NS_RRFIXEDSZ + size);
	unsigned flags = FLAG_RESPONSE | FLAG_AUTHORITATIVE | FLAG_RECURSION_AVAILABLE | code;

	if (ns_msg_getflag(l->header, ns_f_rd))
		flags |= FLAG_RECURSION_DESIRED;
	if (n_records > most) {
		flags |= FLAG_TRUNCATED;
		n_records = most;
	}
	writer_be16(l->reply, ns_msg_id(l->header));
	writer_be16(l->reply, (uint16_t)flags);
	writer_be16(l->reply, 1);
	writer_be16(l->reply, (uint16_t)n_records);
	writer_be32(l->reply, 0); /* no authority or additional records */
	writer_put(l->reply, name.data, name.len);
	writer_be16(l->reply, l->question.type);
	writer_be16(l->reply, l->question.rr_class);
	return n_records;
}

static void add_record(const struct lookup *l, struct bytes data)
{
	writer_be16(l->reply, NAME_OF_QUESTION);
	writer_be16(l->reply, l->question.type);
	writer_be16(l->reply, ns_c_in);
	writer_be32(l->reply, TTL_S);
	writer_be16(l->reply, (uint16_t)data.len);
	writer_put(l->reply, data.data, data.len);
}

static enum answer_step reply_empty(const struct lookup *l, ns_rcode code)
{
	(void)begin_reply(l, code, 0, 0);
	return ANSWER_REPLY;
}

/* Containers that share a bridge go on using it, because an application that was written for the
 * bridge may trust only its addresses. If the container in `row` has one with the client, this
 * replaces its address, and returns true. */
static bool prefer_bridge(const struct lookup *l, struct table_row *row)
{
	struct reader bridges = table_find(l->table, l->client, "bridge"), there;
	char key[1 + TABLE_WORD_SIZE], scope[1 + TABLE_WORD_SIZE];
	struct table_row bridge;

	snprintf(key, sizeof(key), "@%s", row->value);
	while (table_next(&bridges, &bridge)) {
		snprintf(scope, sizeof(scope), "+%s", bridge.value);
		there = table_find(l->table, key, scope);
		if (there.left > 0 && table_next(&there, row))
			return true;
	}
	return false;
}

static bool shares_bridge(const struct lookup *l, struct reader rows)
{
	struct table_row row;

	while (table_next(&rows, &row))
		if (prefer_bridge(l, &row))
			return true;
	return false;
}

/* Replies with the addresses in `rows`. The table marks addresses on nodes that are down with '~',
 * which sorts them last. We return those only if there are no others. They are still worth trying
 * then, because often only the node's agent is down while its containers run. */
static enum answer_step reply_addresses(const struct lookup *l, struct reader rows)
{
	size_t len = l->question.type == ns_t_a      ? 4
		     : l->question.type == ns_t_aaaa ? 16
						     : 0,
	       n = 0, n_sent;
	struct ip addresses[ADDRESSES_MAX];
	struct table_row row;
	bool has_live = false;

	if (rows.left == 0)
		return reply_empty(l, ns_r_nxdomain);
	while (n < ADDRESSES_MAX && table_next(&rows, &row)) {
		bool is_down = *row.value == '~';

		if (is_down && has_live)
			break;
		has_live = !is_down;
		if (l->is_on_bridge && !prefer_bridge(l, &row))
			continue;
		if (text_parse_ip(row.value + is_down, addresses[n].b, &addresses[n].len) &&
		    addresses[n].len == len)
			n++;
	}
	n_sent = begin_reply(l, ns_r_noerror, n, len);
	for (size_t i = 0; i < n_sent; i++)
		add_record(l, (struct bytes){ addresses[(l->query->turn + i) % n].b, len });
	return ANSWER_REPLY;
}

/* The names on a container's bridge come first. Its `db` must remain its own when another
 * application brings a `db` to the Weft network. Only Docker knows all containers on a bridge, and
 * their IPv6 addresses there. */
static enum answer_step reply_beside_bridge(struct lookup *l, struct reader rows)
{
	l->is_on_bridge = shares_bridge(l, rows);
	(void)reply_addresses(l, rows);
	return l->is_on_bridge && l->question.type != ns_t_aaaa ? ANSWER_REPLY : ANSWER_ASK_BRIDGE;
}

static enum answer_step reply_reverse(const struct lookup *l, const struct ip *ip)
{
	uint8_t room[NS_MAXCDNAME];
	char key[1 + TEXT_IP_MAX] = "=";
	struct table_row row;

	text_ip(key + 1, ip->b, ip->len);
	for (struct reader rows = table_find(l->table, key, NULL); table_next(&rows, &row);) {
		struct bytes name = pack_name(row.value, room);

		if (name.len == 0 || !may_see(l, row.scope))
			continue;
		if (begin_reply(l, ns_r_noerror, l->question.type == ns_t_ptr, name.len) > 0)
			add_record(l, name);
		return ANSWER_REPLY;
	}
	return reply_empty(l, ns_r_nxdomain);
}

static enum answer_step pass_on(const struct lookup *l)
{
	struct reader rows = table_find(l->table, l->client, "ask");
	struct table_row row;

	/* We do not forward the host's queries, so its resolver should move on to its next server
	 * immediately. Over UDP, a REFUSED reply achieves that. Over TCP, we have to close the
	 * connection. */
	if (l->is_host && l->query->by_tcp)
		return ANSWER_IGNORE;
	if (!table_next(&rows, &row))
		return reply_empty(l, l->is_host ? ns_r_refused : ns_r_nxdomain);
	(void)reply_empty(l, ns_r_servfail);
	if (strcmp(row.value, "host") == 0)
		return ANSWER_ASK_HOST;
	if (strcmp(row.value, "both") == 0)
		return ANSWER_ASK_BOTH;
	return strcmp(row.value, "docker") == 0 ? ANSWER_ASK_DOCKER : ANSWER_LATER;
}

/* ---- parsing a query and choosing the lookup */

static bool parse_query(struct lookup *l)
{
	struct bytes message = l->query->message;

	if (ns_initparse(message.data, (int)message.len, &l->header) < 0 ||
	    ns_msg_getflag(l->header, ns_f_qr) ||
	    ns_msg_getflag(l->header, ns_f_opcode) != ns_o_query ||
	    ns_msg_count(l->header, ns_s_qd) != 1 ||
	    ns_parserr(&l->header, ns_s_qd, 0, &l->question) < 0)
		return false;
	for (size_t i = 0; l->question.name[i]; i++)
		l->name[i] = (char)tolower((unsigned char)l->question.name[i]);
	return true;
}

enum answer_step answer_query(struct bytes table, const struct query *query, struct writer *reply)
{
	struct lookup l = { table, query, .is_host = is_loopback(&query->client), .client = "@",
			    .reply = reply };
	char in_zone[NS_MAXDNAME];
	struct reader found;
	struct ip ip;

	if (!answer_serves(table, &query->client) || !parse_query(&l))
		return ANSWER_IGNORE;
	text_ip(l.client + 1, query->client.b, query->client.len);
	if (!l.is_host && networks_of_client(&l).left == 0) {
		(void)reply_empty(&l, ns_r_servfail);
		return ANSWER_LATER;
	}
	if (cut_domain(l.name, WEFT_NETWORK, in_zone))
		return reply_addresses(&l, find_in_zone(&l, in_zone));
	if (parse_reverse(l.name, &ip) && is_in_range(table, &ip))
		return reply_reverse(&l, &ip);
	found = find_plain(&l, l.name);
	if (found.left > 0 && table_find(table, l.client, "bridge").left > 0)
		return reply_beside_bridge(&l, found);
	if (found.left == 0 && !l.is_host)
		found = find_qualified(&l, l.name);
	return found.left > 0 ? reply_addresses(&l, found) : pass_on(&l);
}

bool answer_is_from_bridge(struct bytes table, struct bytes reply)
{
	struct ip ip = { 0 };
	ns_msg message;
	ns_rr record;

	if (ns_initparse(reply.data, (int)reply.len, &message) < 0 ||
	    ns_msg_getflag(message, ns_f_rcode) != ns_r_noerror)
		return false;
	/* A container on a bridge may lack any record but that of its IPv4 address. */
	if (ns_msg_count(message, ns_s_an) == 0)
		return ns_parserr(&message, ns_s_qd, 0, &record) == 0 && record.type != ns_t_a;
	if (ns_parserr(&message, ns_s_an, 0, &record) < 0 || record.ttl != DOCKER_TTL_S ||
	    (record.type != ns_t_a && record.type != ns_t_aaaa) || record.rdlength > sizeof(ip.b))
		return false;
	ip.len = (uint8_t)record.rdlength;
	memcpy(ip.b, record.rdata, ip.len);
	return !is_in_range(table, &ip);
}
