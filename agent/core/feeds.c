/* SPDX-License-Identifier: Apache-2.0 */
#include "core/feeds.h"

#include "base/text.h"
#include "core/state.h"

enum { FEED_TURN_BYTES = 16384 };

void feeds_link_up(struct core *core, struct link *link)
{
	link->feed_after = link->feed_cursor = link->has_version;
	intake_restart(&link->intake, core->view.version);
}

/* Ask for rows from `after` on; 0 for a full copy, which replaces what is held of this transfer. */
static void want_feed(struct core *core, struct link *link, uint64_t after)
{
	struct message *message = out_alloc(&core->out, sizeof(*message));

	message->type = MESSAGE_FEED;
	message->feed = (struct feed){ .after = after, .want = true };
	link_send(link, message, &core->out);
	if (after == 0)
		intake_restart(&link->intake, 0);
}

/* We are the only voter: nobody can have a newer value unless our log lost one. Never vote on that
 * (protocol.md 3.2). */
static void doubt_keeper(struct core *core, const struct link *link, uint64_t version)
{
	if (core->keeper_doubted)
		return;
	core->keeper_doubted = true;
	keeper_distrust(core->keeper, &core->out);
	out_trace(&core->out, TRACE_ERR,
		  "%s has ledger version %llu, this keeper's own log ends at %llu: the log was "
		  "rolled back -> this node no longer votes, owned blocks keep serving; put the "
		  "newer keeper.log back and restart the agent; if nobody restored this disk, "
		  "stop that node and restart the agent",
		  link->name, (unsigned long long)version,
		  (unsigned long long)keeper_value(core->keeper)->version);
}

void feeds_ping(struct core *core, struct link *link, const struct ping *ping)
{
	struct instant now = core->out.now;

	if (ping->ledger_version > link->has_version)
		link->has_version = ping->ledger_version;
	if (ping->ledger_version == core->view.version &&
	    ping->ledger_digest != core->view.digest) {
		out_trace(&core->out, TRACE_ERR,
			  "%s has a different ledger with the same version %llu -> full copy "
			  "requested",
			  link->name, (unsigned long long)ping->ledger_version);
		core->feeds_false++;
		if (!keeper_votes(core->keeper))
			want_feed(core, link, 0);
	} else if (link_differed(&link->ledger_behind_since,
				 ping->ledger_version > core->view.version, now)) {
		link->ledger_behind_since = now;
		want_feed(core, link, intake_wants(&link->intake, &core->view));
	}
	if (core->view.version > link->has_version)
		link_touch(link, core->out.now);
}

/* True: the view is a newer one now. */
static bool take_feed(struct core *core, struct link *link, const struct feed *feed)
{
	switch (intake_feed(&link->intake, &core->view, feed)) {
	case INTAKE_MORE:
		break;
	case INTAKE_OLD:
		break;
	case INTAKE_SHOWN:
		return true;
	case INTAKE_GAP:
		want_feed(core, link, intake_wants(&link->intake, &core->view));
		break;
	case INTAKE_FALSE:
		core->feeds_false++;
		out_trace(&core->out, TRACE_PEER,
			  "%s sent ledger rows that do not match their digest -> full copy "
			  "requested",
			  link->name);
		want_feed(core, link, 0);
		break;
	case INTAKE_REFUSED:
		core->feeds_refused++;
		out_trace(&core->out, TRACE_PEER, "%s sent invalid ledger rows -> link closed",
			  link->name);
		link_bye(&core->links, link, BYE_PROTOCOL, "invalid ledger rows", &core->out);
		break;
	}
	return false;
}

/* The digest is no secret, so anybody can make whole rows that fit it: only who is attached in our
 * own log may speak against it. Of a log that lost all its members nobody can tell. */
static bool may_contradict(const struct core *core, const struct link *link)
{
	const struct peer_row *row = ledger_peer_by_uid(&core->view, &link->uid);

	return row && row->status == PEER_ATTACHED;
}

/* Chosen by us, as this ledger tells: under the keeper id of our log, not one of another life. */
static bool names_our_log(const struct core *core, const struct ledger *ledger)
{
	const struct ledger_config *config = &ledger->config;

	for (size_t i = 0; i < config->n_keepers; i++)
		if (uid_eq(&config->keeper_uid[i], &core->settings.uid) &&
		    config->keeper_id[i] == keeper_id(core->keeper))
			return true;
	return false;
}

/* A voter learns nothing from gossip: it is the source. But whole, digested rows beyond its own
 * value, from a member, are evidence that its log lost something. A mere number in a PING is not:
 * any peer could silence the keeper with one. */
static void hold_against_own(struct core *core, struct link *link, const struct feed *feed)
{
	struct ledger scratch;
	enum intake_result result;

	if (feed->upto <= core->view.version)
		return;
	if (!may_contradict(core, link)) {
		out_trace(&core->out, TRACE_PEER,
			  "%s is not attached and sent a newer ledger than this keeper's own -> "
			  "ignored",
			  link->name);
		return;
	}
	ledger_init(&scratch);
	ledger_copy(&scratch, &core->view);
	result = intake_feed(&link->intake, &scratch, feed);
	if (result != INTAKE_MORE)
		intake_restart(&link->intake, core->view.version);
	if (result == INTAKE_SHOWN && names_our_log(core, &scratch)) {
		doubt_keeper(core, link, scratch.version);
		want_feed(core, link, core->view.version); /* now as everybody else: to show it */
	} else if (result == INTAKE_GAP) {
		want_feed(core, link, core->view.version);
	}
	ledger_done(&scratch);
}

static struct ledger_only only_ours(const struct core *core)
{
	return (struct ledger_only){ .cluster = core->cluster,
				     .range = core->settings.range,
				     .block_len = core->settings.block_len };
}

/* NULL, or why this config can never be ours. */
static const char *why_foreign(struct core *core, const struct ledger_config *config)
{
	struct ledger_only only = only_ours(core);
	char ours[TEXT_PREFIX_MAX], theirs[TEXT_PREFIX_MAX];

	if (ledger_config_agrees(config, &only))
		return NULL;
	if (!uuid_is_zero(&core->cluster) && !uuid_eq(&config->cluster, &core->cluster))
		return "its ledger belongs to another cluster";
	if (config->block_len != BLOCK_LEN)
		return out_text(&core->out,
				"its ledger has /%u blocks, this agent supports only /%u",
				config->block_len, BLOCK_LEN);
	text_prefix(ours, core->settings.range.ip, core->settings.range.len);
	text_prefix(theirs, config->range.ip, config->range.len);
	return out_text(&core->out,
			"its ledger has --range %s, ours has %s: start both with the same --range",
			theirs, ours);
}

bool feeds_receive(struct core *core, struct link *link, const struct feed *feed)
{
	const char *foreign;

	if (feed->want) {
		link->has_version = link->feed_after = link->feed_cursor = feed->after;
		link_touch(link, core->out.now);
		return false;
	}
	foreign = feed->rows.config ? why_foreign(core, feed->rows.config) : NULL;
	if (foreign) {
		link_bye(&core->links, link, BYE_CLUSTER_MISMATCH, foreign, &core->out);
		return false;
	}
	link->intake.only = only_ours(core);
	if (feed->upto > link->has_version)
		link->has_version = feed->upto;
	if (!keeper_votes(core->keeper))
		return take_feed(core, link, feed);
	hold_against_own(core, link, feed);
	return false;
}

void feeds_view_changed(struct core *core)
{
	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->state == LINK_UP &&
		    core->links.items[i]->has_version < core->view.version)
			link_touch(core->links.items[i], core->out.now);
}

void feeds_send(struct core *core, struct link *link)
{
	struct message *message;

	if (link->has_version >= core->view.version || core->view.version == 0)
		return;
	if (link->feed_cursor < link->feed_after || link->has_version > link->feed_after)
		link->feed_after = link->feed_cursor = link->has_version;
	message = out_alloc(&core->out, sizeof(*message));
	message->type = MESSAGE_FEED;
	ledger_feed_next(&core->view, link->feed_after, link->feed_cursor, FEED_TURN_BYTES,
			 &core->out.arena, &message->feed);
	link->feed_cursor = message->feed.cursor;
	if (message->feed.complete)
		link->has_version = link->feed_after = link->feed_cursor = core->view.version;
	link_send(link, message, &core->out);
}

bool feeds_pending(const struct core *core, const struct link *link)
{
	return link->has_version < core->view.version;
}
