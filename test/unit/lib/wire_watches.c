/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/wire_watches.h"

static void random_flow(struct prng *prng, struct flow *flow)
{
	flow->from.len = flow->to.len = random_bool(prng) ? 4 : 16;
	random_bytes(prng, flow->from.b, flow->from.len);
	random_bytes(prng, flow->to.b, flow->to.len);
	flow->protocol = (uint8_t)random_u32(prng);
	flow->port = (uint16_t)random_u32(prng);
}

static void random_sighting(struct prng *prng, struct packet_trace *seen)
{
	seen->verdict = (enum packet_verdict)prng_below(prng, PACKET_VERDICT_COUNT);
	if (seen->verdict == PACKET_IS_UNSEEN)
		return;
	random_flow(prng, &seen->first);
	random_flow(prng, &seen->last);
	random_string(prng, seen->in, 0, IFNAME_LEN_MAX, ' ');
	random_string(prng, seen->out, 0, IFNAME_LEN_MAX, ' ');
	random_string(prng, seen->family, 0, sizeof(seen->family) - 1, ' ');
	random_string(prng, seen->table, 0, CAPTURE_NAME_MAX, ' ');
	random_string(prng, seen->chain, 0, CAPTURE_NAME_MAX, ' ');
	random_string(prng, seen->comment, 0, CAPTURE_TEXT_MAX, ' ');
	seen->handle = random_u64(prng);
	seen->by_policy = random_bool(prng);
	random_string(prng, seen->rule, 0, CAPTURE_RULE_MAX, ' ');
	random_string(prng, seen->base_chain, 0, CAPTURE_NAME_MAX, ' ');
	seen->met_ufw = random_bool(prng);
	seen->rule_is_partial = random_bool(prng);
	seen->tests_port = random_bool(prng);
	seen->excludes_port = random_bool(prng);
	seen->tests_source = !seen->excludes_port;
}

static void random_route_lookup(struct prng *prng, struct route_lookup *route_lookup)
{
	struct flow addresses = { 0 };

	route_lookup->state = (enum route_lookup_state)prng_below(prng, ROUTE_LOOKUP_STATE_COUNT);
	if (route_lookup->state == ROUTE_LOOKUP_NONE)
		return;
	random_flow(prng, &addresses);
	random_string(prng, route_lookup->device, 0, IFNAME_LEN_MAX, ' ');
	route_lookup->neighbour = addresses.from;
	route_lookup->remote = random_bool(prng) ? addresses.to : (struct ip){ 0 };
	route_lookup->mtu = random_u32(prng);
}

void random_watch(struct prng *prng, struct capture_message *watch)
{
	watch->number = random_u32(prng);
	watch->step = (enum capture_step)prng_below(prng, CAPTURE_STEP_COUNT);
	random_flow(prng, &watch->flow);
	random_sighting(prng, &watch->packet);
	random_sighting(prng, &watch->tunnel);
	watch->legacy = random_bool(prng);
	watch->lossy = random_bool(prng);
	watch->send = random_bool(prng);
	watch->answer = random_bool(prng);
	for (size_t d = 0; d < DIRECTIONS; d++) {
		watch->rulings[d].verdict = (enum verdict)prng_below(prng, VERDICT_REFUSED + 1);
		watch->rulings[d].reason = (enum ruling_reason)prng_below(prng, RULING_UNKNOWN + 1);
		random_string(prng, watch->rulings[d].text, 0, CAPTURE_TEXT_MAX, ' ');
	}
	watch->yields = random_bool(prng);
	random_route_lookup(prng, &watch->onward);
	random_route_lookup(prng, &watch->back);
	random_string(prng, watch->text, 0, CAPTURE_TEXT_MAX, ' ');
}

static bool same_flow(const struct flow *a, const struct flow *b)
{
	return ip_eq(&a->from, &b->from) && ip_eq(&a->to, &b->to) && a->protocol == b->protocol &&
	       a->port == b->port;
}

static bool same_sighting(const struct packet_trace *a, const struct packet_trace *b)
{
	return a->verdict == b->verdict && same_flow(&a->first, &b->first) &&
	       same_flow(&a->last, &b->last) && strcmp(a->in, b->in) == 0 &&
	       strcmp(a->out, b->out) == 0 && strcmp(a->family, b->family) == 0 &&
	       strcmp(a->table, b->table) == 0 && strcmp(a->chain, b->chain) == 0 &&
	       a->handle == b->handle && strcmp(a->comment, b->comment) == 0 &&
	       a->by_policy == b->by_policy && strcmp(a->rule, b->rule) == 0 &&
	       strcmp(a->base_chain, b->base_chain) == 0 && a->met_ufw == b->met_ufw &&
	       a->rule_is_partial == b->rule_is_partial && a->tests_port == b->tests_port &&
	       a->excludes_port == b->excludes_port && a->tests_source == b->tests_source;
}

static bool same_route_lookup(const struct route_lookup *a, const struct route_lookup *b)
{
	return a->state == b->state && strcmp(a->device, b->device) == 0 &&
	       ip_eq(&a->neighbour, &b->neighbour) && ip_eq(&a->remote, &b->remote) &&
	       a->mtu == b->mtu;
}

bool same_watch(const struct capture_message *a, const struct capture_message *b)
{
	for (size_t d = 0; d < DIRECTIONS; d++)
		if (a->rulings[d].verdict != b->rulings[d].verdict ||
		    a->rulings[d].reason != b->rulings[d].reason ||
		    strcmp(a->rulings[d].text, b->rulings[d].text) != 0)
			return false;
	return a->number == b->number && a->step == b->step && same_flow(&a->flow, &b->flow) &&
	       same_sighting(&a->packet, &b->packet) && same_sighting(&a->tunnel, &b->tunnel) &&
	       a->legacy == b->legacy && a->lossy == b->lossy && strcmp(a->text, b->text) == 0 &&
	       a->send == b->send && a->answer == b->answer && a->yields == b->yields &&
	       same_route_lookup(&a->onward, &b->onward) && same_route_lookup(&a->back, &b->back);
}
