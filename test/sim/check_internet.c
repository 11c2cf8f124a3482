/* SPDX-License-Identifier: Apache-2.0 */
/* What an agent takes for the internet (A5). It says so twice: in the list of all that an exit
 * leaves alone, and in the prefixes that WireGuard accepts from the front node. */
#include "access.h"
#include "base/array.h"
#include "rights.h"

struct borders {
	size_t n_spans;
	struct span spans[RIGHTS_SPANS_MAX];
	struct prefix_list inside;
	bool has_front;
	size_t n_internet;
	const struct want_gateway *internet;
};

static bool is_inside(struct prefix_list inside, const struct ip *ip)
{
	for (size_t i = 0; i < inside.n; i++)
		if (ip_prefix_has(inside.items[i], ip))
			return true;
	return false;
}

static bool agree_on(const struct borders *borders, uint32_t address)
{
	struct ip ip = ip_from4(address);
	bool is_internet = true, is_accepted = false;

	for (size_t i = 0; i < borders->n_spans; i++)
		is_internet &= address < borders->spans[i].first ||
			       address > borders->spans[i].last;
	for (size_t i = 0; i < borders->n_internet; i++)
		is_accepted |= ip_prefix_has(borders->internet[i].prefix, &ip);
	return is_inside(borders->inside, &ip) != is_internet &&
	       (!borders->has_front || is_accepted == is_internet);
}

static bool agree_around(const struct borders *borders, struct span span)
{
	return agree_on(borders, span.first) && agree_on(borders, span.last + 1);
}

static bool agree_around_prefix(const struct borders *borders, struct ip_prefix prefix)
{
	struct prefix four = { ip_to4(&prefix.ip), prefix.len };

	return prefix.ip.len != 4 ||
	       agree_around(borders, (struct span){ four.ip, prefix_last(four) });
}

/* Sets of addresses are equal if they agree wherever one of them begins or has ended. */
static bool agree_on_ipv4(const struct borders *borders)
{
	bool agree = true;

	for (size_t i = 0; i < borders->n_spans; i++)
		agree &= agree_around(borders, borders->spans[i]);
	for (size_t i = 0; i < borders->inside.n; i++)
		agree &= agree_around_prefix(borders, borders->inside.items[i]);
	for (size_t i = 0; i < borders->n_internet; i++)
		agree &= agree_around_prefix(borders, borders->internet[i].prefix);
	return agree;
}

/* The simulated pods have no IPv6, so samples must do. */
static bool agree_on_ipv6(struct prefix_list inside)
{
	static const struct ip special[] = {
		{ { [15] = 1 }, 16 },   { { 0xfc }, 16 },    { { 0xfd, 0x77 }, 16 },
		{ { 0xfe, 0x80 }, 16 }, { { 0xff, 2 }, 16 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(special); i++)
		if (!is_inside(inside, &special[i]))
			return false;
	return !is_inside(inside, &(struct ip){ { 0x20, 0x01, 0x0d, 0xb8 }, 16 });
}

const char *access_judge_internet(const struct node *node, const struct ledger_config *config)
{
	const struct want_access *all = access_want(node);
	const struct want_front *want = &all->front;
	struct borders borders = { .inside = want->inside,
				   .has_front = want->has_entries,
				   .n_internet = all->n_gateways - all->n_routes - all->nodes.n,
				   .internet = all->gateways ? all->gateways + all->n_routes
							     : NULL };

	if (!want->has_entries && borders.n_internet > 0)
		return "accepts the internet from a former front node";
	for (size_t i = 0; i < borders.n_internet; i++)
		if (borders.internet[i].state != want->node.state ||
		    borders.internet[i].ip != want->node.ip)
			return "accepts the internet from another than its front node";
	if (!want->is_used)
		return NULL;
	borders.n_spans = rights_not_internet(config, borders.spans);
	return agree_on_ipv4(&borders) && agree_on_ipv6(want->inside)
		       ? NULL
		       : "is wrong about what the internet is";
}
