/* SPDX-License-Identifier: Apache-2.0 */
#include "kube/founding.h"

#include <string.h>

#include "base/text.h"

static const struct object_kind configmap_kind = {
	.name = "ConfigMap",
	.resource = "configmaps",
	.if_deleted = "created again as soon as the agent is in the cluster",
};

void founding_init(struct founding *founding, const char *namespace, const char *node,
		   const struct place *place, struct prng *prng, struct log *log)
{
	*founding = (struct founding){ .node = node };
	object_init(&founding->object, &configmap_kind, namespace, place, prng, log);
}

/* ---- what to ask */

/* RFC 9562, version 4: all bits random but six. */
static void make_uuid(uint8_t uuid[static 16])
{
	uuid[6] = (uint8_t)((uuid[6] & 0x0f) | 0x40);
	uuid[8] = (uint8_t)((uuid[8] & 0x3f) | 0x80);
}

static const char *encode_configmap(const struct founding *founding,
				    const struct founding_agent *agent,
				    const uint8_t fresh[static 16], struct arena *arena)
{
	struct kube_founding new;

	memcpy(new.founder, agent->uid, sizeof(new.founder));
	memcpy(new.cluster, agent->has_cluster ? agent->cluster : fresh, sizeof(new.cluster));
	if (!agent->has_cluster)
		make_uuid(new.cluster);
	strcpy(new.node, founding->node);
	return kube_founding_encode(founding->object.namespace, OBJECT_NAME, &new, arena);
}

/* A deleted ConfigMap is created again by the first agent that is in the cluster. */
static bool may_create(const struct founding_agent *agent)
{
	return agent->answers && (agent->has_cluster || agent->wants_founding);
}

bool founding_request(struct founding *founding, struct instant now,
		      const struct founding_agent *agent, const uint8_t fresh[static 16],
		      struct arena *arena, struct request *ret)
{
	if (!object_request(&founding->object, now, may_create(agent), arena, ret))
		return false;
	if (founding->object.asking == OBJECT_CREATING)
		ret->body = encode_configmap(founding, agent, fresh, arena);
	return true;
}

/* ---- what it answers */

static bool same_founding(const struct kube_founding *a, const struct kube_founding *b)
{
	return memcmp(a->cluster, b->cluster, sizeof(a->cluster)) == 0 &&
	       memcmp(a->founder, b->founder, sizeof(a->founder)) == 0 &&
	       strcmp(a->node, b->node) == 0;
}

void founding_ended(struct founding *founding, struct instant now, const struct reply *reply)
{
	struct object *object = &founding->object;
	bool was_known = object->state == OBJECT_KNOWN;
	struct kube_founding told;
	struct err err = { 0 };

	if (!object_ended(object, now, reply))
		return;
	if (kube_founding_decode(reply->body, &told, &err) < 0) {
		object_reject_content(object, &err,
				      "delete it; a node of the cluster will create it again");
		return;
	}
	if (was_known && same_founding(&told, &founding->told))
		return;
	founding->told = told;
	log_line(object->log, LOG_INFO,
		 "ConfigMap %s/" OBJECT_NAME " names cluster %s, founded by node %s -> sent to "
		 "the agent",
		 object->namespace, text_uuid(TEXT_BUF(UUID), told.cluster), told.node);
}
