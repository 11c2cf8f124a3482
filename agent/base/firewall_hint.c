/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the nft, iptables, ufw or firewalld command that we suggest to the user when the host's
 * firewall blocks Weft's traffic (firewall_hint.h). */
#include "base/firewall_hint.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"

enum {
	/* The longest table, chain or device name that we put in a command. A longer name may have
	 * been truncated before it got here, and the command would then refer to the wrong
	 * object. */
	NAME_LEN_MAX = 63,
	WIDEST_4 = 16,
	WIDEST_6 = 48,
};

struct command {
	char *text;
	size_t len; /* the length of `text`; at least HINT_MAX if it was truncated */
	const struct firewall_hint_chain *chain;
	const char *six; /* "6" for IPv6 and "" for IPv4, to form names such as ip6tables */
	char net[HINT_MAX];
};

static bool is_among(const char *word, const char *const *words)
{
	while (*words && strcmp(word, *words) != 0)
		words++;
	return *words != NULL;
}

static bool is_of_iptables(const char *table, const char *name)
{
	return is_among(table,
			(const char *[]){ "filter", "mangle", "raw", "security", "nat", NULL }) &&
	       is_among(name, (const char *[]){ "PREROUTING", "INPUT", "FORWARD", "OUTPUT",
						"POSTROUTING", NULL });
}

enum firewall_hint_tool firewall_hint_tool_of(const char *family, const char *table,
					      const char *name, bool met_ufw)
{
	if (strcmp(table, "firewalld") == 0)
		return HINT_FIREWALLD;
	if (strcmp(family, "inet") == 0 || !is_of_iptables(table, name))
		return HINT_NFT;
	return met_ufw ? HINT_UFW : HINT_IPTABLES;
}

bool firewall_hint_is_plain(const char *name)
{
	size_t len = strspn(name, TEXT_ALNUM "_-.");

	return len > 0 && len <= NAME_LEN_MAX && !name[len] && name[0] != '-';
}

/* ---- finding one subnet that covers all the addresses to allow */

static unsigned bit_at(const uint8_t *ip, unsigned bit)
{
	return ((unsigned)ip[bit / 8] >> (7 - bit % 8)) & 1u;
}

bool firewall_hint_net_widen(struct firewall_hint_net *net, const uint8_t *ip, size_t ip_len)
{
	uint8_t bits = 0;

	if (net->ip_len == 0 && (ip_len == 4 || ip_len == 16)) {
		*net = (struct firewall_hint_net){ .ip_len = (uint8_t)ip_len,
						   .bits = (uint8_t)(ip_len * 8) };
		memcpy(net->ip, ip, ip_len);
	}
	while (net->ip_len == ip_len && bits < net->bits &&
	       bit_at(net->ip, bits) == bit_at(ip, bits))
		bits++;
	if (bits < (ip_len == 4 ? WIDEST_4 : WIDEST_6))
		return false;
	net->bits = bits;
	return true;
}

/* ---- building the command in the syntax of each firewall tool */

__attribute__((format(printf, 2, 3))) static void append_text(struct command *command,
							      const char *format, ...)
{
	va_list args;

	if (command->len >= HINT_MAX)
		return;
	va_start(args, format);
	command->len += (size_t)vsnprintf(command->text + command->len, HINT_MAX - command->len,
					  format, args);
	va_end(args);
}

static bool can_name_chain(const struct firewall_hint_chain *chain, bool six)
{
	if (chain->tool == HINT_IPTABLES || chain->tool == HINT_IPTABLES_LEGACY)
		return is_of_iptables(chain->table, chain->name);
	if (chain->tool == HINT_NFT)
		return is_among(chain->family,
				(const char *[]){ "inet", six ? "ip6" : "ip", NULL }) &&
		       firewall_hint_is_plain(chain->table) && firewall_hint_is_plain(chain->name);
	return chain->tool == HINT_UFW || chain->tool == HINT_FIREWALLD;
}

static bool begin_command(struct command *command, char *text,
			  const struct firewall_hint_chain *chain,
			  const struct firewall_hint_net *net)
{
	struct command spelt = { .text = command->net };
	uint8_t first[16] = { 0 };

	*command = (struct command){ .text = text,
				     .chain = chain,
				     .six = net->ip_len == 16 ? "6" : "" };
	text[0] = '\0';
	if ((net->ip_len != 4 && net->ip_len != 16) || net->bits == 0 ||
	    net->bits > net->ip_len * 8)
		return false;
	for (unsigned bit = 0; bit < net->bits; bit++)
		first[bit / 8] |= (uint8_t)(bit_at(net->ip, bit) << (7 - bit % 8));
	append_text(&spelt, "%s/%u", text_ip(TEXT_BUF(IP), first, net->ip_len), net->bits);
	return can_name_chain(chain, net->ip_len == 16);
}

/* Starts a command that adds one rule, such as "iptables-nft -I INPUT". The caller appends the
 * rule's conditions and verdict. */
static void begin_rule(struct command *command)
{
	const struct firewall_hint_chain *chain = command->chain;

	append_text(command, "%s", command->len ? " && " : "");
	if (chain->tool == HINT_UFW) {
		append_text(command, "ufw");
	} else if (chain->tool == HINT_FIREWALLD) {
		append_text(command, "firewall-cmd --permanent");
	} else if (chain->tool == HINT_NFT) {
		append_text(command, "nft insert rule %s %s %s ip%s", chain->family, chain->table,
			    chain->name, command->six);
	} else {
		append_text(command, "ip%stables-%s", command->six,
			    chain->tool == HINT_IPTABLES ? "nft" : "legacy");
		if (strcmp(chain->table, "filter") != 0)
			append_text(command, " -t %s", chain->table);
		append_text(command, " -I %s", chain->name);
	}
}

static bool end_command(struct command *command)
{
	if (command->len > 0 && command->chain->tool == HINT_FIREWALLD)
		append_text(command, " && firewall-cmd --reload");
	if (command->len >= HINT_MAX)
		command->text[0] = '\0';
	return command->text[0] != '\0';
}

static void add_port_rule(struct command *command, const struct firewall_hint_port *port,
			  const char *protocol)
{
	enum firewall_hint_tool tool = command->chain->tool;
	const char *net = command->net;

	begin_rule(command);
	if (tool == HINT_UFW)
		append_text(command, " prepend allow %s proto %s from %s to %s port %u",
			    port->outbound ? "out" : "in", protocol, port->outbound ? "any" : net,
			    port->outbound ? net : "any", port->number);
	else if (tool == HINT_FIREWALLD)
		/* weftctl wraps long commands with a backslash and a newline. The shell removes
		 * those inside double quotes, but would keep them inside single quotes. */
		append_text(command,
			    " --add-rich-rule=\"rule family=ipv%s source address=%s port port=%u "
			    "protocol=%s accept\"",
			    *command->six ? "6" : "4", net, port->number, protocol);
	else if (tool == HINT_NFT)
		append_text(command, " %s %s %s dport %u accept",
			    port->outbound ? "daddr" : "saddr", net, protocol, port->number);
	else
		append_text(command, " -%c %s -p %s --dport %u -j ACCEPT",
			    port->outbound ? 'd' : 's', net, protocol, port->number);
}

bool firewall_hint_open_port(char ret[static HINT_MAX], const struct firewall_hint_chain *chain,
			     const struct firewall_hint_port *port)
{
	struct command command;

	/* We cannot suggest an outbound rule for firewalld. It would have to be added to one of
	 * firewalld's policy objects, and we do not know their names on this host. */
	if (!begin_command(&command, ret, chain, &port->peers) || port->number == 0 ||
	    (port->outbound && chain->tool == HINT_FIREWALLD))
		return false;
	if (port->tcp)
		add_port_rule(&command, port, "tcp");
	if (port->udp)
		add_port_rule(&command, port, "udp");
	return end_command(&command);
}

/* The trusted zone would open all of the host's own ports too. firewall-cmd makes one change at a
 * time. The first two may fail because they have been done before. The range joins the default zone
 * because firewalld 2 applies no policy between two interfaces that are in no zone. */
static void add_firewalld_policy(struct command *command)
{
	append_text(command, " --add-source=%s; firewall-cmd --permanent", command->net);
	append_text(command, " --new-policy=weft; firewall-cmd --permanent");
	append_text(command, " --policy=weft --add-ingress-zone=ANY");
	begin_rule(command);
	append_text(command, " --policy=weft --add-egress-zone=ANY");
	begin_rule(command);
	append_text(command,
		    " --policy=weft --add-rich-rule=\"rule family=ipv%s source address=%s accept\"",
		    *command->six ? "6" : "4", command->net);
}

/* With nft and iptables we add two rules: one for packets from the pod range, and one for replies
 * and port-forwarded packets to it. ufw and firewalld accept replies by default, so they need only
 * the first rule. */
bool firewall_hint_open_range(char ret[static HINT_MAX], const struct firewall_hint_chain *chain,
			      const struct firewall_hint_net *range)
{
	struct command command;

	if (!begin_command(&command, ret, chain, range))
		return false;
	begin_rule(&command);
	if (chain->tool == HINT_UFW) {
		append_text(&command, " route prepend allow from %s", command.net);
	} else if (chain->tool == HINT_FIREWALLD) {
		add_firewalld_policy(&command);
	} else if (chain->tool == HINT_NFT) {
		append_text(&command, " saddr %s accept", command.net);
		begin_rule(&command);
		append_text(&command, " daddr %s ct status confirmed,dnat accept", command.net);
	} else {
		append_text(&command, " -s %s -j ACCEPT", command.net);
		begin_rule(&command);
		append_text(&command,
			    " -d %s -m conntrack --ctstate RELATED,ESTABLISHED,DNAT -j ACCEPT",
			    command.net);
	}
	return end_command(&command);
}

bool firewall_hint_open_pods(char ret[static HINT_MAX], const struct firewall_hint_chain *chain,
			     const struct firewall_hint_net *range)
{
	struct command command;

	if (!begin_command(&command, ret, chain, range))
		return false;
	begin_rule(&command);
	if (chain->tool == HINT_UFW)
		append_text(&command, " route prepend allow to %s", command.net);
	else if (chain->tool == HINT_FIREWALLD)
		append_text(&command,
			    " --policy=weft --add-rich-rule=\"rule family=ipv%s destination "
			    "address=%s accept\"",
			    *command.six ? "6" : "4", command.net);
	else if (chain->tool == HINT_NFT)
		append_text(&command, " daddr %s accept", command.net);
	else
		append_text(&command, " -d %s -j ACCEPT", command.net);
	return end_command(&command);
}

/* Fails for ufw and firewalld, which have no command to add a prerouting rule. */
bool firewall_hint_open_device(char ret[static HINT_MAX], const struct firewall_hint_chain *chain,
			       const struct firewall_hint_net *range, const char *device)
{
	struct command command;

	if (!begin_command(&command, ret, chain, range))
		return false;
	if (chain->tool == HINT_UFW || chain->tool == HINT_FIREWALLD)
		return false;
	if (device && !firewall_hint_is_plain(device))
		return false;
	begin_rule(&command);
	if (chain->tool == HINT_NFT)
		append_text(&command, " saddr %s iifname %s accept", command.net,
			    device ?: "wf\\*");
	else
		append_text(&command, " -i %s -s %s -j ACCEPT", device ?: "wf+", command.net);
	return end_command(&command);
}
