/* SPDX-License-Identifier: Apache-2.0 */
#include "base/text.h"
#include "core/node/node.h"
#include "core/status/report.h"

static bool is_alone(const struct core *core)
{
	return links_count(&core->links, LINK_UP, true) +
		       links_count(&core->links, LINK_UP, false) ==
	       0;
}

static bool refuses(const struct dial_target *target)
{
	return target->state != TARGET_NO_ANSWER;
}

static bool is_missed(const struct core *core, const struct dial_target *target)
{
	if (target->is_self || !target->why || dial_is_reached(core, target))
		return false;
	/* A node with a link needs no others, except those to its --peer addresses. */
	return target->configured || !core_in_cluster(core) || is_alone(core);
}

/* As --peer would name it. */
static const char *target_name(struct core *core, const struct endpoint *endpoint)
{
	char text[TEXT_ENDPOINT_MAX];

	if (endpoint->port == core->settings.port)
		text_ip(text, endpoint->ip, endpoint->ip_len);
	else
		text_endpoint(text, endpoint->ip, endpoint->ip_len, endpoint->port);
	return out_text(&core->out, "%s", text);
}

size_t targets_count_missed(const struct core *core)
{
	size_t n = core->dial.n_missing;

	for (size_t i = 0; i < core->dial.n; i++)
		n += is_missed(core, &core->dial.targets[i]);
	return n;
}

bool targets_all_missed(const struct core *core)
{
	return is_alone(core) && targets_count_missed(core) > 0;
}

static struct status_target describe_target(struct core *core, const struct dial_target *target)
{
	return (struct status_target){
		.target = target_name(core, &target->endpoint),
		.state = target->state,
		.why = refuses(target)
			       ? out_text(&core->out, "refuses: %s", target->why)
			       : out_text(&core->out,
					  "%s on TCP %u: does weftd run there, and is the port "
					  "open?",
					  target->why, target->endpoint.port),
		.since_ms = (uint64_t)instant_diff_ms(core->out.now, target->since),
	};
}

static size_t add_targets(struct core *core, struct status_target *all, size_t n, bool refused)
{
	for (size_t i = 0; i < core->dial.n; i++) {
		const struct dial_target *target = &core->dial.targets[i];

		if (refuses(target) == refused && is_missed(core, target))
			all[n++] = describe_target(core, target);
	}
	return n;
}

size_t targets_missed(struct core *core, const struct status_target **ret)
{
	const struct dial *dial = &core->dial;
	struct status_target *all =
		out_alloc(&core->out, (dial->n + dial->n_missing + 1) * sizeof(*all));
	size_t n = add_targets(core, all, 0, true);

	for (size_t i = 0; i < dial->n_missing; i++)
		all[n++] = (struct status_target){
			.target = out_text(&core->out, "%s", dial->missing[i]),
			.state = TARGET_NO_ADDRESS,
			.why = "has no address now; looked up again every few seconds",
		};
	*ret = all;
	return add_targets(core, all, n, false);
}

size_t targets_refusing(struct core *core, struct status_target *ret_first)
{
	size_t n = 0;

	if (!is_alone(core))
		return 0;
	for (size_t i = 0; i < core->dial.n; i++) {
		const struct dial_target *target = &core->dial.targets[i];

		if (target->configured && refuses(target) && is_missed(core, target) && n++ == 0)
			*ret_first = describe_target(core, target);
	}
	return n;
}
