/* SPDX-License-Identifier: Apache-2.0 */
/* Formats an nftables rule as text for `weftctl trace`. nft and iptables-nft encode each condition
 * as a load, an optional mask and a comparison, so we only need to remember the last load and can
 * ignore registers. */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "base/array.h"
#include "io/trace/trace.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/xt_tcpudp.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "io/firewall/firewall.h"
#include "io/nft/nft.h"

#define UNKNOWN "..."

enum type {
	TYPE_UNKNOWN,
	TYPE_FAMILY,
	TYPE_DEVICE,
	TYPE_PROTOCOL,
	TYPE_IP,
	TYPE_PORT,
	TYPE_STATE,
	TYPE_LENGTH,
	TYPE_LENGTH_BE,
};

struct value {
	size_t len;    /* the length in bytes, or 0 if the value is absent or too long */
	uint8_t b[17]; /* the value, padded with zeros so that strings are NUL-terminated */
};

struct printer {
	struct packet_trace *seen;
	bool six;
	/* The next four members describe the packet field that the rule loaded most recently. */
	enum type type;
	const char *name;
	bool is_destination; /* for TYPE_PORT, whether it is the destination port */
	struct value mask;
	const char *protocol; /* the protocol that the rule matches, or NULL */
	bool protocol_due;    /* the protocol has yet to be printed */
};

__attribute__((format(printf, 2, 3))) static void append_text(struct printer *w, const char *format,
							      ...)
{
	size_t len = strlen(w->seen->rule), space = CAPTURE_RULE_MAX + 1 - len;
	char word[CAPTURE_RULE_MAX + 1];
	va_list args;

	va_start(args, format);
	vsnprintf(word, sizeof(word), format, args);
	va_end(args);
	if ((size_t)snprintf(w->seen->rule + len, space, "%s%s", len ? " " : "", word) >= space) {
		strcpy(w->seen->rule + CAPTURE_RULE_MAX - strlen(UNKNOWN), UNKNOWN);
		w->seen->rule_is_partial = true;
	}
}

static void add_unknown(struct printer *w)
{
	size_t len = strlen(w->seen->rule);

	w->type = TYPE_UNKNOWN;
	w->seen->rule_is_partial = true;
	if (len < strlen(UNKNOWN) || strcmp(w->seen->rule + len - strlen(UNKNOWN), UNKNOWN) != 0)
		append_text(w, UNKNOWN);
}

static struct value value_of(const struct nlattr *nest)
{
	struct bytes constant = nft_value(nest);
	struct value value = { constant.len < sizeof(value.b) ? constant.len : 0 };

	if (value.len > 0)
		memcpy(value.b, constant.data, value.len);
	return value;
}

static unsigned port_of(const struct value *value)
{
	return value->b[0] * 256u + value->b[1];
}

/* ---- loads: the expressions that select a packet field for the next comparison */

static void note_load(struct printer *w, enum type type, const char *name)
{
	w->type = type;
	w->name = name;
	w->mask.len = 0;
	if (type == TYPE_UNKNOWN)
		add_unknown(w);
}

static void note_port(struct printer *w, bool is_destination)
{
	note_load(w, TYPE_PORT, is_destination ? "dport" : "sport");
	w->is_destination = is_destination;
}

static void format_meta(struct printer *w, const struct nlattr *const *at)
{
	uint32_t key = attr_be32(at[NFTA_META_KEY], UINT32_MAX);

	if (key == NFT_META_IIFNAME || key == NFT_META_OIFNAME)
		note_load(w, TYPE_DEVICE, key == NFT_META_IIFNAME ? "iifname" : "oifname");
	else if (key == NFT_META_L4PROTO)
		note_load(w, TYPE_PROTOCOL, "meta l4proto");
	else if (key == NFT_META_LEN)
		note_load(w, TYPE_LENGTH, "meta length");
	else
		note_load(w, key == NFT_META_NFPROTO ? TYPE_FAMILY : TYPE_UNKNOWN, "meta nfproto");
}

static void format_payload(struct printer *w, const struct nlattr *const *at)
{
	uint32_t base = attr_be32(at[NFTA_PAYLOAD_BASE], UINT32_MAX);
	uint32_t offset = attr_be32(at[NFTA_PAYLOAD_OFFSET], 0);
	uint32_t len = attr_be32(at[NFTA_PAYLOAD_LEN], 0);
	bool network = base == NFT_PAYLOAD_NETWORK_HEADER && len <= (w->six ? 16 : 4);

	if (base == NFT_PAYLOAD_TRANSPORT_HEADER && len == 2 && (offset == 0 || offset == 2))
		note_port(w, offset == 2);
	else if (network && offset == (w->six ? 8 : 12))
		note_load(w, TYPE_IP, w->six ? "ip6 saddr" : "ip saddr");
	else if (network && offset == (w->six ? 24 : 16))
		note_load(w, TYPE_IP, w->six ? "ip6 daddr" : "ip daddr");
	else if (network && offset == (w->six ? 6 : 9) && len == 1)
		note_load(w, TYPE_PROTOCOL, "meta l4proto");
	else
		note_load(w, TYPE_UNKNOWN, "");
}

/* ---- conditions: the expressions that compare the loaded field with a value, range or set */

static void add_subject(struct printer *w, bool inverted)
{
	if (w->type == TYPE_PORT) {
		append_text(w, "%s", w->protocol ? w->protocol : "th");
		if (w->is_destination)
			w->seen->tests_port = true;
		if (w->is_destination && inverted)
			w->seen->excludes_port = true;
		w->protocol_due = false;
	}
	append_text(w, "%s", w->name);
}

/* Prints an address or a prefix. The prefix length is normally the number of bits in the mask. For
 * a prefix of whole bytes, such as a /16, nft uses no mask and loads only those bytes, so the
 * length comes from the size of the value. */
static void add_address(struct printer *w, const struct value *value)
{
	size_t ip_len = w->six ? 16 : 4, bits = w->mask.len ? 0 : value->len * 8;
	const char *ip = text_ip(TEXT_BUF(IP), value->b, ip_len);

	for (size_t i = 0; i < w->mask.len; i++)
		bits += (size_t)__builtin_popcount(w->mask.b[i]);
	if (bits == ip_len * 8)
		append_text(w, "%s", ip);
	else
		append_text(w, "%s/%zu", ip, bits);
}

static void add_states(struct printer *w, const struct value *value)
{
	static const char *const names[] = { "invalid", "established", "related",
					     "new", [6] = "untracked" };
	char list[64] = "";
	uint32_t states;

	memcpy(&states, w->mask.len ? w->mask.b : value->b, sizeof(states));
	for (size_t bit = 0; bit < ARRAY_SIZE(names); bit++)
		if (names[bit] && (states >> bit & 1))
			strcat(strcat(list, *list ? "," : ""), names[bit]);
	append_text(w, "%s", list);
}

static void add_length(struct printer *w, const struct value *value)
{
	uint32_t length;

	memcpy(&length, value->b, sizeof(length));
	append_text(w, "%u", w->type == TYPE_LENGTH_BE ? ntohl(length) : length);
}

static const char *protocol_text(uint8_t number)
{
	return number == IPPROTO_TCP    ? "tcp"
	       : number == IPPROTO_UDP  ? "udp"
	       : number == IPPROTO_ICMP ? "icmp"
					: NULL;
}

static void format_cmp(struct printer *w, const struct nlattr *const *at)
{
	static const char *const signs[] = { "==", "!=", "<", "<=", ">", ">=" };
	uint32_t op = attr_be32(at[NFTA_CMP_OP], UINT32_MAX);
	struct value value = value_of(at[NFTA_CMP_DATA]);

	if (w->type == TYPE_FAMILY)
		return;
	if (w->type == TYPE_PROTOCOL && op == NFT_CMP_EQ && protocol_text(value.b[0])) {
		w->protocol = protocol_text(value.b[0]);
		w->protocol_due = true;
		return;
	}
	if (w->type == TYPE_UNKNOWN || value.len == 0 || op > NFT_CMP_GTE) {
		add_unknown(w);
		return;
	}
	add_subject(w, op == NFT_CMP_NEQ);
	/* Nft encodes "ct state new" as "state & mask != 0", where the mask holds the states.
	 * Invert the operator, or we would print the opposite of what the user wrote. */
	if (w->type == TYPE_STATE && w->mask.len > 0)
		op = op == NFT_CMP_NEQ ? NFT_CMP_EQ : NFT_CMP_NEQ;
	if (op != NFT_CMP_EQ)
		append_text(w, "%s", signs[op]);
	if (w->type == TYPE_DEVICE)
		append_text(w, "\"%s%s\"", (const char *)value.b,
			    value.b[value.len - 1] ? "*" : "");
	else if (w->type == TYPE_IP)
		add_address(w, &value);
	else if (w->type == TYPE_STATE)
		add_states(w, &value);
	else if (w->type == TYPE_LENGTH || w->type == TYPE_LENGTH_BE)
		add_length(w, &value);
	else
		append_text(w, "%u", w->type == TYPE_PORT ? port_of(&value) : value.b[0]);
}

static void format_range(struct printer *w, const struct nlattr *const *at)
{
	struct value from = value_of(at[NFTA_RANGE_FROM_DATA]),
		     to = value_of(at[NFTA_RANGE_TO_DATA]);
	bool inverted = attr_be32(at[NFTA_RANGE_OP], 0) == NFT_RANGE_NEQ;

	if (w->type != TYPE_PORT) {
		add_unknown(w);
		return;
	}
	add_subject(w, inverted);
	append_text(w, "%s%u-%u", inverted ? "!= " : "", port_of(&from), port_of(&to));
}

static void format_lookup(struct printer *w, const struct nlattr *const *at)
{
	char set[CAPTURE_NAME_MAX + 1];
	bool inverted = attr_be32(at[NFTA_LOOKUP_FLAGS], 0) & NFT_LOOKUP_F_INV;

	attr_text(at[NFTA_LOOKUP_SET], set, sizeof(set));
	if (w->type != TYPE_UNKNOWN)
		add_subject(w, inverted);
	if (inverted)
		append_text(w, "!=");
	if (at[NFTA_LOOKUP_DREG])
		append_text(w, "vmap");
	if (strncmp(set, "__", 2) == 0) {
		append_text(w, "{ " UNKNOWN " }");
		w->seen->rule_is_partial = true;
	} else {
		append_text(w, "@%s", set);
	}
}

/* ---- iptables match extensions (-m), which iptables-nft embeds in nftables rules */

static void add_ports(struct printer *w, bool is_destination, const uint16_t ports[2],
		      bool inverted)
{
	if (ports[0] == 0 && ports[1] == UINT16_MAX)
		return;
	note_port(w, is_destination);
	add_subject(w, inverted);
	if (ports[0] == ports[1])
		append_text(w, "%s%u", inverted ? "!= " : "", ports[0]);
	else
		append_text(w, "%s%u-%u", inverted ? "!= " : "", ports[0], ports[1]);
}

static void format_match(struct printer *w, const struct nlattr *const *at)
{
	struct xt_extension match = firewall_xt_extension_of(at);
	struct xt_udp udp;

	if (strcmp(match.name, "udp") == 0 && match.info.len >= sizeof(udp)) {
		memcpy(&udp, match.info.data, sizeof(udp));
		add_ports(w, false, udp.spts, udp.invflags & XT_UDP_INV_SRCPT);
		add_ports(w, true, udp.dpts, udp.invflags & XT_UDP_INV_DSTPT);
	} else if (strcmp(match.name, "comment") != 0) {
		append_text(w, "-m %s " UNKNOWN, match.name);
		w->seen->rule_is_partial = true;
	}
}

/* ---- verdicts: what the rule does with a matching packet */

static void add_verdict(struct printer *w, const char *verdict)
{
	if (w->protocol_due)
		append_text(w, "meta l4proto %s", w->protocol);
	w->protocol_due = false;
	append_text(w, "%s", verdict);
}

static bool is_verdict(const struct nlattr *data, int32_t code)
{
	const struct nlattr *verdict = netlink_attr_in(data, NFTA_DATA_VERDICT);

	return attr_be32(netlink_attr_in(verdict, NFTA_VERDICT_CODE), NF_ACCEPT) == (uint32_t)code;
}

static void format_expression(struct printer *w, const char *name, const struct nlattr *const *at)
{
	if (strcmp(name, "meta") == 0) {
		format_meta(w, at);
	} else if (strcmp(name, "payload") == 0) {
		format_payload(w, at);
	} else if (strcmp(name, "ct") == 0) {
		bool state = attr_be32(at[NFTA_CT_KEY], UINT32_MAX) == NFT_CT_STATE;

		note_load(w, state ? TYPE_STATE : TYPE_UNKNOWN, "ct state");
	} else if (strcmp(name, "bitwise") == 0) {
		w->mask = value_of(at[NFTA_BITWISE_MASK]);
		if (w->mask.len == 0 || (w->type != TYPE_IP && w->type != TYPE_STATE))
			add_unknown(w);
	} else if (strcmp(name, "byteorder") == 0) {
		/* nft converts a number to network byte order before it tests for < or >. The
		 * packet length in the next comparison is then big-endian too, and must be
		 * converted back for printing. */
		note_load(w, w->type == TYPE_LENGTH ? TYPE_LENGTH_BE : TYPE_UNKNOWN, w->name);
	} else if (strcmp(name, "cmp") == 0) {
		format_cmp(w, at);
	} else if (strcmp(name, "range") == 0) {
		format_range(w, at);
	} else if (strcmp(name, "lookup") == 0) {
		format_lookup(w, at);
	} else if (strcmp(name, "match") == 0) {
		format_match(w, at);
	} else if (strcmp(name, "target") == 0) {
		struct xt_extension target = firewall_xt_extension_of(at);

		add_verdict(w, target.name);
	} else if (strcmp(name, "reject") == 0) {
		add_verdict(w, "reject");
	} else if (strcmp(name, "immediate") == 0 && is_verdict(at[NFTA_IMMEDIATE_DATA], NF_DROP)) {
		add_verdict(w, "drop");
	} else if (strcmp(name, "immediate") == 0 &&
		   (is_verdict(at[NFTA_IMMEDIATE_DATA], NFT_JUMP) ||
		    is_verdict(at[NFTA_IMMEDIATE_DATA], NFT_GOTO))) {
		add_verdict(w, "jump");
	} else if (strcmp(name, "counter") != 0 && strcmp(name, "log") != 0) {
		add_unknown(w);
	}
}

void trace_print_rule(struct packet_trace *seen, const struct nlattr *expressions, bool six)
{
	struct printer printer = { .seen = seen, .six = six };
	struct firewall_expr expr = { 0 };

	seen->rule[0] = '\0';
	seen->rule_is_partial = seen->tests_port = seen->excludes_port = false;
	while (firewall_expr_next(expressions, &expr))
		format_expression(&printer, expr.name, expr.at);
}
