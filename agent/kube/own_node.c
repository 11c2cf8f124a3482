/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Publishes this node's state in Kubernetes. The Node's NetworkUnavailable condition tells the
 * scheduler whether pods can get a network here, and an Event reports problems to the operator. On
 * control-plane Nodes, the weft/leaders annotation lists the nodes that may become the leader.
 */
#include "base/crc32c.h"
#include "kube/own_node.h"
#include "log/log.h"

#include <assert.h>
#include <string.h>
#include <stdio.h>

enum { REQUEST_MS = 15 * 1000, UNREADY_MS = 60 * 1000 };

/* True only replaces a False that Weft has written. Otherwise another network may be serving the
 * node, and the taint that follows True would keep pods off it even after Weft has been deleted. */
static bool needs_writing(const struct cache_item *node, bool up)
{
	return up ? !node->network_up : node->network_up && node->network_ours;
}

/* Returns true if this Node's NetworkUnavailable condition must be written to match `up`. */
static bool is_missing(struct condition *condition, const struct cache *nodes, bool up)
{
	const struct cache_item *node = cache_find(nodes, condition->context->node);
	bool set = node && !needs_writing(node, up);

	if (!node)
		return false;
	if (strcmp(node->uid, condition->uid) != 0) {
		strcpy(condition->uid, node->uid);
		request_backoff_reset(&condition->backoff);
		condition->set = false;
	}
	if (set && !condition->set)
		request_backoff_reset(&condition->backoff);
	condition->set = set;
	return !set;
}

/* If this is a control-plane Node whose weft/leaders annotation is outdated, returns the correct
 * value: the names of all control-plane Nodes. Otherwise returns NULL. */
static const char *missing_leaders(const struct condition *condition, const struct cache *nodes,
				   struct arena *arena)
{
	const struct cache_item *own = cache_find(nodes, condition->context->node);
	const char *names = "";

	if (own && !own->leaders_crc && condition->may_be_trial)
		return NULL;
	for (size_t i = 0; own && own->control_plane && i < nodes->n; i++)
		if (nodes->all[i].control_plane && !nodes->all[i].gone)
			names = arena_printf(arena, "%s%s%s", names, *names ? "," : "",
					     nodes->all[i].name);
	return *names && crc32c(0, names, strlen(names)) != own->leaders_crc ? names : NULL;
}

bool own_node_condition_request(struct condition *condition, struct instant now, int64_t wall_s,
				bool agent_ready, const struct cache *nodes, struct arena *arena,
				struct request *ret)
{
	const char *leaders = missing_leaders(condition, nodes, arena);
	bool missing = is_missing(condition, nodes, agent_ready) || leaders;
	char at[32];

	if (agent_ready || !condition->down_at.ms)
		condition->down_at = instant_add_ms(now, UNREADY_MS);
	if (condition->names_leaders && !leaders && !condition->in_flight)
		request_backoff_reset(&condition->backoff);
	if (!missing)
		condition->failure = (struct failure){ 0 };
	/* Wait until the agent has been unready for a minute. It may only be restarting,
	 * which should not make the scheduler avoid this node. */
	if (!leaders && !agent_ready && !instant_reached(now, condition->down_at))
		return false;
	if (!missing || condition->in_flight || !request_backoff_over(&condition->backoff, now))
		return false;
	condition->in_flight = true;
	condition->up = agent_ready;
	condition->names_leaders = leaders;
	*ret = (struct request){
		.method = "PATCH",
		.path = arena_printf(arena, "/api/v1/nodes/%s/status", condition->context->node),
		.body = leaders ? k8s_leaders_encode(leaders, arena)
				: k8s_network_encode(agent_ready, k8s_time_encode(wall_s, at),
						     arena),
		.type = KUBE_PATCH_TYPE,
		.answer_max = KUBE_ANSWER_MAX, /* the response contains the whole Node */
		.limit_ms = REQUEST_MS,
	};
	return true;
}

void own_node_condition_ended(struct condition *condition, struct instant now,
			      const struct reply *reply)
{
	assert(condition->in_flight);
	condition->in_flight = false;
	/* Back off even after a success. Otherwise we would repeat the patch continuously until the
	 * change shows up in our cached copy of the Node. */
	request_backoff_fail(&condition->backoff, condition->context->prng, now,
			     reply->retry_after_ms);
	if (reply->end != REPLY_ANSWERED || reply->code != 200) {
		request_explain(reply, condition->context, "set this node's condition",
				&condition->failure);
		return;
	}
	condition->failure = (struct failure){ 0 };
	if (condition->names_leaders)
		return;
	log_line(condition->context->log, LOG_INFO,
		 "node %s had no condition NetworkUnavailable=%s -> set, the agent is %s",
		 condition->context->node, condition->up ? "False" : "True",
		 condition->up ? "ready" : "not ready");
}

/* ---- the Kubernetes Event that reports an unready agent or lost pod addresses */

static bool stays_down(struct notice *notice, struct instant now, bool is_down)
{
	if (!is_down || !notice->down_since.ms)
		notice->down_since = is_down ? now : (struct instant){ 0 };
	return is_down && instant_diff_ms(now, notice->down_since) >= NOTICE_PATIENCE_MS;
}

bool own_node_notice_request(struct notice *notice, struct instant now, int64_t wall_s,
			     const char *why_down, const char *lost, const struct cache_item *node,
			     struct arena *arena, struct request *ret)
{
	bool tells_down = stays_down(notice, now, *why_down) && !*lost;
	const char *text = tells_down ? why_down : lost;
	uint32_t crc = crc32c(0, text, strlen(text));
	bool shown = !notice->failed && notice->text_crc == crc;
	int64_t wait_ms = shown ? NOTICE_REFRESH_MS : NOTICE_PAUSE_MS;
	const char *name;
	char at[32];

	if (!*text || !node ||
	    (notice->written_at.ms && instant_diff_ms(now, notice->written_at) < wait_ms))
		return false;
	notice->text_crc = crc;
	notice->written_at = now;
	name = arena_printf(arena, "%s.weft", node->name);
	/* A PUT creates the Event if needed. Events about Nodes must be in the namespace
	 * "default". */
	*ret = (struct request){
		.method = "PUT",
		.path = arena_printf(arena, "/api/v1/namespaces/default/events/%s", name),
		.body = k8s_notice_encode(name, node->name, node->uid,
					  tells_down ? "WeftIsDown" : "PodAddressLost", text,
					  k8s_time_encode(wall_s, at), arena),
		.type = "application/json",
		.answer_max = KUBE_ANSWER_MAX,
		.limit_ms = REQUEST_MS,
	};
	return true;
}

void own_node_notice_ended(struct notice *notice, const struct reply *reply)
{
	struct failure failure;

	if (!request_succeeded(reply) && !notice->failed) {
		request_explain(reply, notice->context, "write an Event", &failure);
		log_line(notice->context->log, LOG_WARN, "%s", failure.text);
	}
	notice->failed = !request_succeeded(reply);
}

/* ---- --reset: removing Weft's condition and annotation from the Node */

enum { NOT_FOUND = 404, CONFLICT = 409 };

bool own_node_reset_request(struct reset *reset, struct instant now, struct arena *arena,
			    struct request *ret)
{
	if (reset->state == RESET_OVER || reset->in_flight ||
	    !request_backoff_over(&reset->backoff, now) || !instant_reached(now, reset->again))
		return false;
	reset->in_flight = true;
	*ret = (struct request){ .method = "GET",
				 .answer_max = KUBE_ANSWER_MAX,
				 .limit_ms = REQUEST_MS };
	if (reset->state == RESET_WAITING) {
		ret->path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/weft";
	} else if (reset->state == RESET_READING) {
		ret->path = arena_printf(arena, "/api/v1/nodes/%s", reset->context->node);
	} else {
		ret->method = "PATCH";
		ret->path = arena_printf(arena, "/api/v1/nodes/%s/status", reset->context->node);
		ret->body = k8s_network_gone_encode(&reset->node, arena);
		ret->type = KUBE_PATCH_TYPE;
	}
	return true;
}

static const char *reset_purpose(const struct reset *reset)
{
	return reset->state == RESET_WAITING   ? "look for Weft"
	       : reset->state == RESET_READING ? "read this node"
					       : "remove this node's condition";
}

static void finish_reset(struct reset *reset, const char *sentence)
{
	reset->state = RESET_OVER;
	log_line(reset->context->log, LOG_INFO, "node %s %s", reset->context->node, sentence);
}

static void check_node(struct reset *reset, struct bytes body)
{
	struct err err = { 0 };

	if (k8s_node_decode(body, &reset->node, &err) < 0) {
		request_explain_content(&err, reset->context, reset_purpose(reset),
					&reset->failure);
		return;
	}
	if (reset->node.network_ours || reset->node.leaders_crc)
		reset->state = RESET_REMOVING;
	else
		finish_reset(reset, "has no condition that Weft set -> nothing to remove");
}

static void keep_waiting(struct reset *reset, struct instant now)
{
	reset->again = instant_add_ms(now, RESET_POLL_MS);
	if (!reset->logged)
		log_line(reset->context->log, LOG_WARN,
			 "ClusterRoleBinding weft still exists, so Weft is still installed -> "
			 "nothing is removed, waiting for kubectl delete -f weft.yaml, or helm "
			 "uninstall");
	reset->logged = true;
}

static void reset_answered(struct reset *reset, struct instant now, unsigned code,
			   struct bytes body)
{
	request_backoff_reset(&reset->backoff);
	reset->failure = (struct failure){ 0 };
	if (reset->state == RESET_WAITING && code == 200)
		keep_waiting(reset, now);
	else if (reset->state == RESET_WAITING || code == CONFLICT)
		reset->state = RESET_READING;
	else if (code == NOT_FOUND)
		finish_reset(reset, "is not known to the API server -> nothing to remove");
	else if (reset->state == RESET_READING)
		check_node(reset, body);
	else
		finish_reset(reset, "had Weft's condition NetworkUnavailable=False -> removed");
}

static bool is_answer(const struct reset *reset, const struct reply *reply)
{
	if (reply->end != REPLY_ANSWERED)
		return false;
	if (reply->code == CONFLICT)
		return reset->state == RESET_REMOVING;
	return reply->code == 200 || reply->code == NOT_FOUND;
}

void own_node_reset_ended(struct reset *reset, struct instant now, const struct reply *reply)
{
	enum reset_state before = reset->state;

	assert(reset->in_flight);
	reset->in_flight = false;
	if (is_answer(reset, reply))
		reset_answered(reset, now, reply->code, reply->body);
	else
		request_explain(reply, reset->context, reset_purpose(reset), &reset->failure);
	if (reset->state < before || reset->failure.kind != FAILURE_NONE)
		request_backoff_fail(&reset->backoff, reset->context->prng, now,
				     reply->retry_after_ms);
}
