/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/indirect_ping.h"

#include "core/api/ratelimit.h"
#include "core/node/node.h"

void probes_send(struct core *core, struct link *link, struct helper helper)
{
	struct message *message = out_alloc(&core->out, sizeof(*message));

	message->type = MESSAGE_HELPER;
	message->helper = helper;
	link_send(link, message, &core->out);
}

static const struct probe *recent_dial(const struct core *core, const struct uid *target)
{
	for (size_t i = 0; i < core->probes.n; i++) {
		const struct probe *probe = &core->probes.items[i];

		if (probe->dialled && uid_eq(&probe->target, target) &&
		    instant_diff_ms(core->out.now, probe->asked_at) < PROBE_REDIAL_MS)
			return probe;
	}
	return NULL;
}

void probes_asked(struct core *core, struct link *link, const struct uid *target)
{
	const struct member *member = members_by_uid(&core->members, target);
	struct probe probe = { .target = *target, .asker = link->id, .asked_at = core->out.now };
	struct link *direct = links_up_with(&core->links, target);
	const struct probe *recent = recent_dial(core, target);

	/* A helper asks for many, so this has no rate. Queued bytes are an answer too. */
	if (uid_eq(target, &core->settings.uid)) {
		if (instant_is_never(link->blocked_since))
			probes_send(core, link,
				    (struct helper){
					    .target = *target, .answer = true, .reachable = true });
		return;
	}
	if (!member || !gossip_row(core, &link->uid) || core->probes.n == PROBES_MAX ||
	    !pace_admit(&link->questions_paced, PROBE_BURST, core->out.now))
		return;
	if (direct)
		probes_send(core, direct, (struct helper){ .target = *target });
	else if (recent)
		probe.reached = recent->reached;
	else if (dial_is_candidate(core, member))
		probe.dialled = dial_probe(core, member);
	else
		return;
	core->probes.items[core->probes.n++] = probe;
}

void probes_heard(struct core *core, const struct uid *uid)
{
	for (size_t i = 0; i < core->probes.n; i++)
		core->probes.items[i].reached |= uid_eq(&core->probes.items[i].target, uid);
}

void probes_run(struct core *core)
{
	struct probes *probes = &core->probes;

	for (size_t i = probes->n; i-- > 0;) {
		struct probe *probe = &probes->items[i];
		int64_t age_ms = instant_diff_ms(core->out.now, probe->asked_at);
		struct link *asker;

		if (!probe->reached && age_ms < PROBE_ANSWER_MS)
			continue;
		asker = probe->asker ? links_find(&core->links, probe->asker) : NULL;
		if (asker && asker->state == LINK_UP)
			probes_send(core, asker,
				    (struct helper){ .target = probe->target,
						     .answer = true,
						     .reachable = probe->reached });
		probe->asker = 0;
		if (!probe->dialled || age_ms >= PROBE_REDIAL_MS)
			*probe = probes->items[--probes->n];
	}
}

struct instant probes_deadline(const struct probes *probes)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < probes->n; i++)
		if (probes->items[i].asker)
			at = instant_min(at, instant_add_ms(probes->items[i].asked_at,
							    PROBE_ANSWER_MS));
	return at;
}
