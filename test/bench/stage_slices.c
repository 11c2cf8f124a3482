/* SPDX-License-Identifier: Apache-2.0 */
/* The slices of played members. Names and labels are those of a Deployment from a Helm chart. */
#include <sodium.h>

#include "core/policy/private.h"
#include "stage.h"

static struct bytes pack_kind(struct arena *arena, uint32_t kind)
{
	const char *name = arena_printf(arena, "service-%05u", kind);
	struct label labels[] = {
		{ "app.kubernetes.io/component", "backend" },
		{ "app.kubernetes.io/instance", name },
		{ "app.kubernetes.io/managed-by", "Helm" },
		{ "app.kubernetes.io/name", name },
		{ "app.kubernetes.io/version", "1.24.3" },
		{ "pod-template-hash", "6d4b75cb6d" },
	};
	struct named_port ports[] = { { "http", PROTOCOL_TCP, 8080 },
				      { "metrics", PROTOCOL_TCP, 9090 } };

	return identity_pack(
		&(struct pod_identity){
			arena_printf(arena, "team-%03u", kind % 200), { 6, labels }, 2, ports },
		arena);
}

static void send_slice(struct stage *stage, uint32_t link, uint32_t number, struct slice_head head,
		       const struct sign_key *key)
{
	struct bytes kinds[BLOCK_SIZE];
	struct statement statement;
	struct slice_update update;
	struct slice_draft draft;

	for (uint32_t i = 0; i < stage->pods_each; i++) {
		uint32_t pod = number * stage->pods_each + i, kind = pod % stage->n_identities;

		kinds[i] = pack_kind(&stage->arena, kind);
		crypto_generichash(draft.at[2 + i].identity.b, sizeof(struct identity_id),
				   kinds[i].data, kinds[i].len, NULL, 0);
		draft.at[2 + i].name =
			arena_printf(&stage->arena, "team-%03u/service-%05u-6d4b75cb6d-%05x",
				     kind % 200, kind, pod + (i == 0 ? stage->round << 16 : 0));
		head.used |= offset_bit(2 + i);
	}
	head.hash = slice_hash(head.used, &draft);
	slice_statement(&head, &stage->cores[0]->node.cluster, &statement);
	head.signature = sign_statement(key, &statement);
	update = (struct slice_update){ head, head.used, &draft.at[2] };
	stage_send(stage, link,
		   &(struct message){ .type = MESSAGE_SLICES,
				      .slices = { 1, stage->pods_each, &update, kinds } });
}

void stage_send_slices(struct stage *stage, uint32_t link, uint32_t number, const struct uid *uid,
		       struct sign_key key)
{
	const struct core *leader = stage->cores[0];
	const struct nexthops *nexthops = &leader->route.forwarding.nexthops;
	struct slice_head head = { .owner = *uid, .version = ++stage->serial };

	for (uint32_t i = nexthops_first_of(nexthops, uid); i != NEXTHOPS_NO_BLOCK;
	     i = nexthops->blocks[i].next) {
		head.block = i;
		head.granted = leader->node.view.blocks[i].changed;
		send_slice(stage, link, number, head, &key);
	}
}

void stage_count_slices(struct cost *cost, const struct message *message, size_t bytes)
{
	cost->slice_bytes_in += (double)bytes;
	if (message->type != MESSAGE_SLICES)
		return;
	cost->kinds_in += (double)message->slices.n_identities;
	for (size_t i = 0; i < message->slices.n_slices; i++)
		cost->entries_in += __builtin_popcountll(message->slices.slices[i].given);
}
