/* SPDX-License-Identifier: Apache-2.0 */
#include "core/diag/capture.h"

#include "base/text.h"
#include "core/api/ratelimit.h"
#include "core/node/node.h"
#include "core/policy/deny_log.h"
#include "core/policy/flow.h"

void watch_send(struct core *core, struct link *link, const struct watch_message *message)
{
	struct message *sent = out_alloc(&core->out, sizeof(*sent));

	sent->type = MESSAGE_WATCH;
	sent->watch = *message;
	link_send(link, sent, &core->out);
}

static void copy_text(char to[static WATCH_TEXT_MAX + 1], const char *text)
{
	size_t len = strnlen(text, WATCH_TEXT_MAX);

	memcpy(to, text, len);
	to[len] = '\0';
}

static void send_refusal(struct core *core, struct link *link, uint32_t number, const char *why)
{
	struct watch_message refusal = { .number = number, .step = WATCH_REFUSED };

	copy_text(refusal.text, why);
	if (link && instant_is_never(link->blocked_since))
		watch_send(core, link, &refusal);
}

static bool is_for_us(const struct core *core)
{
	return uid_eq(&core->watch->asker, &core->settings.uid);
}

bool watch_is_lent(const struct core *core)
{
	return core->watch->wanted && !is_for_us(core);
}

static void want_wireguard(struct core *core, struct want_watch *want)
{
	for (int sends = 0; sends < 2 && core->lanes.n > 0; sends++) {
		const char *name =
			flow_end_at(core, sends ? &want->flow.to : &want->flow.from).node;
		const struct peer_row *row = ledger_peer(&core->view, name);
		enum lane lane = row ? lanes_lane_to(core, &row->uid) : LANE_TUNNEL;

		if (!lane_is_wg(lane))
			continue;
		want->wg_peer = members_underlay_ip(&core->members, &row->uid);
		want->wg_port = want->wg_peer.len ? core->settings.wg_ports[lane - LANE_WG] : 0;
		want->wg_sends = sends;
	}
}

static void begin_watch(struct core *core, const struct uid *asker, const struct watch_message *ask,
			bool send)
{
	struct watch *watch = core->watch;
	struct want_watch want;

	if (watch_is_lent(core) && !uid_eq(&watch->asker, asker))
		send_refusal(core, links_up_with(&core->links, &watch->asker), watch->number,
			     uid_eq(asker, &core->settings.uid)
				     ? "it has begun a trace of its own"
				     : "an operator has begun a trace there");
	*watch = (struct watch){ .serial = watch->serial % UINT32_MAX + 1,
				 .wanted = true,
				 .yields = ask->yields,
				 .asker = *asker,
				 .number = ask->number,
				 .until = instant_add_ms(core->out.now, WATCH_MS),
				 .paced = watch->paced };
	want = (struct want_watch){ watch->serial, ask->flow, core->settings.vxlan_port, send };
	want_wireguard(core, &want);
	out_add(&core->out, ACTION_WATCH)->watch = want;
}

static void remove_rules(struct core *core)
{
	out_add(&core->out, ACTION_WATCH)->watch = (struct want_watch){ 0 };
}

void watch_begin_own(struct core *core, const struct watch_message *ask, bool send)
{
	begin_watch(core, &core->settings.uid, ask, send);
}

static bool is_here(struct core *core, const struct ip *ip)
{
	return strcmp(flow_end_at(core, ip).node, core->settings.name) == 0;
}

/* NULL: nothing speaks against it. The search for the ends reads all members, so it comes last. */
static const char *why_not_watch(struct core *core, const struct link *link,
				 const struct watch_message *ask)
{
	const struct flow *flow = &ask->flow;
	struct instant slow = { core->out.now.ms / WATCH_PACE_S };

	if (!gossip_row(core, &link->uid))
		return "it does not know the asking node as a member";
	if (core->watch->wanted && !uid_eq(&core->watch->asker, &link->uid) &&
	    (ask->yields || !core->watch->yields))
		return "another trace runs there";
	if (!pace_admit(&core->watch->paced, ask->yields ? WATCH_BURST / 2 : WATCH_BURST, slow))
		return "other nodes have asked it for too many traces";
	if (!is_here(core, &flow->from) && !is_here(core, &flow->to))
		return "it has neither of the two addresses";
	return NULL;
}

void watch_asked(struct core *core, struct link *link, const struct watch_message *ask)
{
	const struct flow *flow = &ask->flow;
	const char *why_not = why_not_watch(core, link, ask);

	if (why_not) {
		send_refusal(core, link, ask->number, why_not);
		return;
	}
	out_trace(&core->out, TRACE_INFO, "%s traces %s to %s -> watching these packets",
		  link->name, text_ip(TEXT_BUF(IP), flow->from.b, flow->from.len),
		  text_ip(TEXT_BUF(IP), flow->to.b, flow->to.len));
	begin_watch(core, &link->uid, ask, false);
}

void watch_stop(struct core *core, const struct uid *asker, uint32_t number)
{
	struct watch *watch = core->watch;

	if (!watch->wanted || !uid_eq(&watch->asker, asker) || watch->number != number)
		return;
	watch->wanted = watch->begun; /* until the last news have come */
	remove_rules(core);
}

const struct watch_message *watch_report(struct core *core, const struct event *event)
{
	struct watch *watch = core->watch;
	struct watch_message *news;
	struct link *link;

	if (!watch->wanted || event->watched.news->number != watch->serial)
		return NULL;
	news = out_alloc(&core->out, sizeof(*news));
	*news = *event->watched.news;
	news->number = watch->number;
	watch->begun = true;
	watch->wanted = news->step == WATCH_RUNS;
	if (event->watched.chain) {
		news->packet.by_policy = true;
		copy_text(news->packet.comment,
			  refusals_cause(core, event->watched.direction, event->watched.chain));
	}
	if (is_for_us(core))
		return news;
	link = links_up_with(&core->links, &watch->asker);
	if (link)
		watch_send(core, link, news);
	return NULL;
}

void watch_run(struct core *core)
{
	struct watch *watch = core->watch;

	if (watch->wanted && (instant_reached(core->out.now, watch->until) ||
			      (!is_for_us(core) && !links_up_with(&core->links, &watch->asker)))) {
		watch->wanted = false;
		remove_rules(core);
	}
}

struct instant watch_deadline(const struct core *core)
{
	return core->watch->wanted ? core->watch->until : instant_never();
}
