/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/k8s.h"

#include <errno.h>
#include <stdio.h>

#include "base/text.h"
#include "weft/limits.h"
#include "wire/ctl/objects.h"
#include "wire/disk/configmap.h"
#include "wire/util/pb_fields.h"

SAME_NUMBER(QUESTIONS_MAX, WEFT_QUESTIONS_MAX);
SAME_NUMBER(POD_TOKEN_MAX, WEFT_TOKEN_MAX);
SAME_NUMBER(FINDING_YES, WEFT__LOCAL__FINDING__RESULT__YES);
SAME_NUMBER(FINDING_NO, WEFT__LOCAL__FINDING__RESULT__NO);
SAME_NUMBER(CALL_DONE, WEFT__LOCAL__CALLED__RESULT__DONE);
SAME_NUMBER(CALL_CHANGED, WEFT__LOCAL__CALLED__RESULT__CHANGED);

/* ---- news and their answer */

static bool take_node(const Weft__Local__KubeNode *from, struct platform_node *ret, struct err *err)
{
	*ret = (struct platform_node){ .gone = from->gone };
	if (!take_name(from->name, "KubeNode.name", ret->name, err))
		return false;
	if (strlen(from->uid) > NODE_REF_MAX)
		return err_refuse(err, EINVAL, "KubeNode.uid is too long"), false;
	strcpy(ret->ref, from->uid);
	if (from->address6[0] && text_parse_ip6(from->address6, ret->ip6, err) < 0)
		return false;
	return !from->address[0] || text_parse_ip4(from->address, &ret->ip, err) == 0;
}

static bool take_finding(const Weft__Local__Finding *from, struct platform_finding *ret,
			 struct err *err)
{
	ret->id = from->id;
	ret->result = (unsigned)from->result <= FINDING_NO ? (enum finding_result)from->result
							   : FINDING_FAILED;
	return (!*from->node || take_name(from->node, "Finding.node", ret->node, err)) &&
	       take_text(from->node_uid, "Finding.node_uid", ret->ref, NODE_REF_MAX, err);
}

bool local_kube_take_news(const Weft__Local__Kube *from, struct arena *arena,
			  struct platform_news *ret, struct err *err)
{
	struct platform_node *nodes = give_room(arena, from->n_nodes, sizeof(*nodes));
	struct platform_finding *findings = give_room(arena, from->n_findings, sizeof(*findings));

	*ret = (struct platform_news){ .takes_calls = true,
				       .unguarded = from->unguarded,
				       .list = from->list,
				       .first = from->first,
				       .last = from->last,
				       .n = from->n_nodes,
				       .nodes = nodes,
				       .token = bytes_of(arena_strdup(arena, from->token)),
				       .n_findings = from->n_findings,
				       .findings = findings };
	if (ret->token.len > POD_TOKEN_MAX)
		return err_refuse(err, EINVAL, "Kube.token is too long"), false;
	for (size_t i = 0; i < from->n_nodes; i++)
		if (!take_node(from->nodes[i], &nodes[i], err))
			return false;
	for (size_t i = 0; i < from->n_findings; i++)
		if (!take_finding(from->findings[i], &findings[i], err))
			return false;
	local_take_lists(from, arena, ret);
	return take_text(from->trouble, "Kube.trouble", ret->trouble, TEXT_LEN_MAX, err);
}

static Weft__Local__Question *give_question(const struct platform_question *from,
					    struct arena *arena)
{
	Weft__Local__Question *to = give_room(arena, 1, sizeof(*to));

	weft__local__question__init(to);
	to->id = from->id;
	to->token = give_bytes(from->token.data, from->token.len);
	if (from->token.len == 0)
		to->node = give_string(from->node);
	return to;
}

Weft__Local__KubeAnswer *local_kube_give_answer(const struct platform_answer *from,
						struct arena *arena)
{
	Weft__Local__KubeAnswer *to = give_room(arena, 1, sizeof(*to));

	weft__local__kube_answer__init(to);
	to->uid = give_bytes(&from->uid, sizeof(from->uid));
	to->name = give_string(from->name);
	to->cluster = give_bytes_or_none(&from->cluster, sizeof(from->cluster));
	to->list = from->list;
	to->namespaces = from->object_lists[OBJECT_NAMESPACE];
	to->policies = from->object_lists[OBJECT_POLICY];
	to->pods = from->object_lists[OBJECT_POD];
	to->ready = from->ready;
	to->detail = give_text(from->detail, arena);
	to->lost = give_text(from->lost, arena);
	to->n_questions = from->n_questions;
	to->questions = give_room(arena, from->n_questions, sizeof(Weft__Local__Question *));
	for (size_t i = 0; i < from->n_questions; i++)
		to->questions[i] = give_question(&from->questions[i], arena);
	return to;
}

/* ---- calls of the shared store */

Weft__Local__Call *local_kube_give_call(const struct store_call *from, struct arena *arena)
{
	static const Weft__Local__Call__Type types[] = {
		[CALL_READ_HEAD] = WEFT__LOCAL__CALL__TYPE__READ_HEAD,
		[CALL_READ_LEDGER] = WEFT__LOCAL__CALL__TYPE__READ_LEDGER,
		[CALL_WRITE_LEDGER] = WEFT__LOCAL__CALL__TYPE__WRITE_LEDGER,
		[CALL_READ_LEASE] = WEFT__LOCAL__CALL__TYPE__READ_LEASE,
		[CALL_WRITE_LEASE] = WEFT__LOCAL__CALL__TYPE__WRITE_LEASE,
	};
	Weft__Local__Call *to = give_room(arena, 1, sizeof(*to));

	weft__local__call__init(to);
	to->id = from->id;
	to->type = types[from->type];
	to->replaces = give_string(from->replaces.text);
	if (from->type == CALL_WRITE_LEDGER) {
		struct bytes value = shared_value_encode(&from->rows, arena);

		to->head = shared_head_encode(&from->head, arena);
		to->value = give_bytes(value.data, value.len);
	}
	return to;
}

static void take_ledger(const Weft__Local__Called *from, struct arena *arena,
			struct call_answer *ret)
{
	struct bytes value = { from->value.data, from->value.len };
	struct err why = { 0 };
	int result = shared_head_decode(from->head, &ret->head, &why);

	if (result == 0 && from->type == WEFT__LOCAL__CALL__TYPE__READ_LEDGER)
		result = shared_value_decode(value, arena, &ret->rows, &why);
	if (result == 0)
		return;
	ret->result = CALL_UNREADABLE;
	snprintf(ret->text, sizeof(ret->text), "%.*s", TEXT_LEN_MAX, why.text);
}

bool local_kube_take_called(const Weft__Local__Called *from, struct arena *arena,
			    struct call_answer *ret, struct err *err)
{
	*ret = (struct call_answer){ .id = from->id, .bytes = from->stored_bytes };
	ret->result = (unsigned)from->result <= CALL_CHANGED ? (enum call_result)from->result
							     : CALL_FAILED;
	if (!take_text(from->revision, "Called.revision", ret->revision.text,
		       sizeof(ret->revision.text) - 1, err) ||
	    !take_text(from->holder, "Called.holder", ret->holder, NAME_LEN_MAX, err) ||
	    !take_text(from->text, "Called.text", ret->text, TEXT_LEN_MAX, err))
		return false;
	if (ret->result == CALL_DONE && *from->revision &&
	    (from->type == WEFT__LOCAL__CALL__TYPE__READ_HEAD ||
	     from->type == WEFT__LOCAL__CALL__TYPE__READ_LEDGER))
		take_ledger(from, arena, ret);
	return true;
}
