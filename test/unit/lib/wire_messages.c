/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/wire_messages.h"

void random_uid(struct prng *prng, struct uid *uid)
{
	random_bytes(prng, uid->b, sizeof(uid->b));
	uid->b[0] |= 1;
}

static void random_endpoint(struct prng *prng, struct endpoint *endpoint)
{
	static const uint8_t lens[] = { 0, 4, 4, 16 };

	*endpoint = (struct endpoint){ .ip_len = lens[prng_below(prng, sizeof(lens))] };
	random_bytes(prng, endpoint->ip, endpoint->ip_len);
	if (endpoint->ip_len)
		endpoint->port = (uint16_t)(1 + prng_below(prng, 65535));
}

struct prefix random_prefix(struct prng *prng)
{
	uint8_t len = (uint8_t)prng_below(prng, 33);

	return (struct prefix){ .ip = random_u32(prng) & prefix_mask(len), .len = len };
}

static void random_hello(struct prng *prng, struct hello *hello)
{
	if (random_bool(prng))
		random_bytes(prng, hello->cluster.b, sizeof(hello->cluster.b));
	random_uid(prng, &hello->uid);
	random_name(prng, hello->name);
	random_bytes(prng, hello->term_pk.b, sizeof(hello->term_pk.b));
	hello->incarnation = random_u64(prng);
	hello->nonce = random_u64(prng);
	random_endpoint(prng, &hello->listen);
	hello->tunnel_port = (uint16_t)random_u32(prng);
	hello->range = random_prefix(prng);
	hello->block_len = (uint8_t)prng_below(prng, 33);
	hello->want = (enum conn_want)prng_below(prng, 4);
	random_string(prng, hello->agent_version, 0, AGENT_VERSION_MAX, ' ');
	hello->ledger_version = random_u64(prng);
}

static void random_bye(struct prng *prng, struct bye *bye)
{
	bye->reason = (enum bye_reason)prng_below(prng, BYE_REASON_COUNT);
	random_string(prng, bye->text, 0, 253, ' ');
	bye->n_try_instead = prng_below(prng, TRY_INSTEAD_MAX + 1);
	for (size_t i = 0; i < bye->n_try_instead; i++)
		do
			random_endpoint(prng, &bye->try_instead[i]);
		while (bye->try_instead[i].ip_len == 0);
}

static struct suspicion *random_suspicion(struct prng *prng, struct arena *arena)
{
	struct suspicion *suspicion = arena_alloc(arena, sizeof(*suspicion));

	random_bytes(prng, (uint8_t *)suspicion, sizeof(*suspicion));
	return suspicion;
}

static void random_stream(struct prng *prng, struct stream *stream)
{
	*stream = (struct stream){ .number = (uint32_t)prng_u64(prng), .data = bytes_of("noise") };
	random_uid(prng, &stream->peer);
	stream->answer = random_bool(prng);
	stream->first = random_bool(prng);
	stream->passed = random_bool(prng);
}

static void random_ping(struct prng *prng, struct ping *ping)
{
	ping->seq = random_u32(prng);
	ping->members_digest = random_u64(prng);
	ping->slices_digest = random_u64(prng);
	ping->ledger_version = random_u64(prng);
	ping->ledger_digest = random_u64(prng);
	ping->slices_demand_ms = random_u32(prng);
	ping->tree.root = random_u64(prng);
	ping->tree.rank = (uint8_t)random_u32(prng);
	ping->tree.lazy = random_bool(prng);
	ping->want_low = random_bool(prng);
}

void random_member_body(struct prng *prng, struct member_body *body)
{
	body->epoch = random_u64(prng);
	body->nonce = random_u64(prng);
	body->oldest_pod_s = (uint32_t)random_u64(prng);
	random_endpoint(prng, &body->control);
	if (random_bool(prng))
		body->vtep_ip = ip_from4(UINT32_C(0x0a000000) | (random_u32(prng) & 0xffffff));
	else if (random_bool(prng))
		body->vtep_ip = (struct ip){ { 0xfd, [15] = (uint8_t)random_u32(prng) }, 16 };
	if (random_bool(prng))
		body->overlay_ip = UINT32_C(0x0a200000) | (random_u32(prng) & 0xfffff);
	body->mtu = random_u32(prng) & 0xffff;
	random_string(prng, body->facts.agent_version, 0, AGENT_VERSION_MAX, ' ');
	body->keys = (struct key_ids){ prng_below(prng, KEY_IDS_MAX + 1) };
	for (size_t i = 0; i < body->keys.n; i++)
		body->keys.id[i] = random_u64(prng);
}

static void random_delta(struct prng *prng, struct arena *arena, struct delta *delta)
{
	size_t n = prng_below(prng, 8) ? prng_below(prng, 8) : 64 + prng_below(prng, 16);
	struct member_update *members = arena_array(arena, n, sizeof(*members));

	for (size_t i = 0; i < n; i++) {
		random_uid(prng, &members[i].uid);
		members[i].incarnation = random_u64(prng);
		members[i].version = random_u64(prng);
		random_member_body(prng, &members[i].body);
		members[i].raw = member_codec.encode(&members[i].body, arena);
		random_bytes(prng, members[i].signature.b, sizeof(members[i].signature.b));
		members[i].suspicion = random_bool(prng) ? random_suspicion(prng, arena) : NULL;
	}
	*delta = (struct delta){ .n_members = n, .members = members, .page = random_bool(prng) };
	random_uid(prng, &delta->cursor);
}

static size_t random_hashes(struct prng *prng, struct arena *arena, size_t max,
			    const uint64_t **ret)
{
	uint64_t *hashes = arena_array(arena, max, sizeof(*hashes));

	random_bytes(prng, hashes, max * sizeof(*hashes));
	*ret = hashes;
	return random_bool(prng) ? max : prng_below(prng, max);
}

static const struct promotion some_promotion = {
	{ { 1 } }, { { 2 } }, 3, 4, { { { 5 } }, { { 6 } } }
};
static const struct token some_token = { { { 1 } }, 2, 3, 5, 4, true };

static void random_want(struct prng *prng, struct arena *arena, struct want_members *want)
{
	random_bytes(prng, want->buckets.b, sizeof(want->buckets.b));
	random_uid(prng, &want->after);
	random_uid(prng, &want->up_to);
	want->n_leaves = random_hashes(prng, arena, WANT_LEAVES_MAX, &want->leaves);
}

void random_config(struct prng *prng, struct ledger_config *config)
{
	config->number = random_u32(prng);
	random_bytes(prng, config->cluster.b, sizeof(config->cluster.b));
	random_uid(prng, &config->leader);
	config->term = random_u64(prng);
	random_bytes(prng, config->term_pk.b, sizeof(config->term_pk.b));
	config->ended = prng_below(prng, 2);
	config->range = random_prefix(prng);
	config->block_len = (uint8_t)prng_below(prng, 33);
	random_bytes(prng, config->ula48, sizeof(config->ula48));
	config->max_blocks = config->number / 2;
	config->n_promotions = random_bool(prng);
	config->promotions = &some_promotion;
	config->n_tokens = random_bool(prng);
	config->tokens = &some_token;
	config->changed = random_u64(prng);
}

void random_peer_row(struct prng *prng, struct arena *arena, struct peer_row *row)
{
	char *name = arena_alloc(arena, NAME_LEN_MAX + 1);
	char *node_ref = arena_alloc(arena, NODE_REF_MAX + 1);

	row->name = name;
	row->node_ref = node_ref;
	random_uid(prng, &row->uid);
	random_name(prng, name);
	row->epoch = random_u64(prng);
	row->status = (enum peer_status)(1 + prng_below(prng, 3));
	random_bytes(prng, row->sign_pk.b, sizeof(row->sign_pk.b));
	random_string(prng, node_ref, 0, NODE_REF_MAX, ' ');
	row->last_seq = random_u64(prng);
	row->changed = random_u64(prng);
	random_endpoint(prng, &row->endpoint);
}

void random_block_change(struct prng *prng, struct block_change *change)
{
	change->block = (uint32_t)prng_below(prng, BLOCKS_MAX);
	change->row.state = (enum block_state)prng_below(prng, 4);
	/* Few owners, so that columns share them; the codec does not ask what they own. */
	if (random_bool(prng))
		memset(change->row.owner.b, (int)prng_below(prng, 40) + 1, 16);
	else if (prng_below(prng, 4) == 0)
		random_uid(prng, &change->row.owner);
	change->row.weak = random_bool(prng);
	change->row.evidence = (enum evidence)(random_u32(prng) % EVIDENCE_COUNT);
	change->row.minute = random_u32(prng);
	change->row.changed = random_u64(prng);
}

void random_rows(struct prng *prng, struct arena *arena, struct rows *rows)
{
	bool big = prng_below(prng, 8) == 0;
	size_t n_peers = prng_below(prng, big ? 50 : 6), n_blocks = prng_below(prng, big ? 900 : 6);
	struct peer_row *peers = arena_array(arena, n_peers, sizeof(*peers));
	struct block_change *blocks = arena_array(arena, n_blocks, sizeof(*blocks));
	struct ledger_config *config = arena_alloc(arena, sizeof(*config));

	for (size_t i = 0; i < n_peers; i++)
		random_peer_row(prng, arena, &peers[i]);
	for (size_t i = 0; i < n_blocks; i++)
		random_block_change(prng, &blocks[i]);
	*rows = (struct rows){
		.n_peers = n_peers, .n_blocks = n_blocks, .peers = peers, .blocks = blocks
	};
	if (random_bool(prng)) {
		random_config(prng, config);
		rows->config = config;
	}
}

static void random_feed(struct prng *prng, struct arena *arena, struct feed *feed)
{
	feed->after = random_u64(prng);
	feed->up_to = random_u64(prng);
	feed->cursor = random_u64(prng);
	random_rows(prng, arena, &feed->rows);
	feed->complete = random_bool(prng);
	random_bytes(prng, feed->root.b, sizeof(feed->root.b));
	feed->want = random_bool(prng);
	if (random_bool(prng))
		random_bytes(prng, feed->signature.b, sizeof(feed->signature.b));
}

static void random_attach(struct prng *prng, struct attach *attach)
{
	random_name(prng, attach->name);
	attach->jwt = bytes_of(random_bool(prng) ? "eyJ.e30.c2ln" : "");
	attach->n_holds = prng_below(prng, OWN_BLOCKS_MAX + 1);
	for (size_t i = 0; i < attach->n_holds; i++)
		attach->holds[i] = (uint32_t)prng_below(prng, BLOCKS_MAX);
	random_bytes(prng, attach->sign_pk.b, sizeof(attach->sign_pk.b));
	random_string(prng, attach->node_ref, 0, NODE_REF_MAX, ' ');
}

static void random_command(struct prng *prng, struct command *command)
{
	random_uid(prng, &command->uid);
	command->seq = random_u64(prng);
	command->op = (enum command_op)prng_below(prng, COMMAND_EXPIRE + 1);
	if (command->op == COMMAND_ATTACH)
		random_attach(prng, &command->attach);
	if (command->op == COMMAND_ACQUIRE) {
		command->acquire.count = random_u32(prng);
		command->acquire.exact = command->acquire.count % 2;
		command->acquire.block = command->acquire.count / 2;
	}
	if (command->op == COMMAND_RELEASE || command->op == COMMAND_EXPIRE) {
		command->blocks.n = prng_below(prng, COMMAND_BLOCKS_MAX + 1);
		for (size_t i = 0; i < command->blocks.n; i++)
			command->blocks.block[i] = (uint32_t)prng_below(prng, BLOCKS_MAX);
	}
	random_endpoint(prng, &command->observed.endpoint);
	command->observed.members = random_u32(prng);
	command->observed.cooled = random_bool(prng);
}

static void random_reply(struct prng *prng, struct reply *reply)
{
	reply->seq = random_u64(prng);
	reply->outcome = (enum outcome)prng_below(prng, OUTCOME_COUNT);
	reply->ledger_version = random_u64(prng);
	reply->n_blocks = prng_below(prng, GRANT_BLOCKS_MAX + 1);
	for (size_t i = 0; i < reply->n_blocks; i++)
		reply->blocks[i] = (uint32_t)prng_below(prng, BLOCKS_MAX);
	reply->has_redirect = random_bool(prng);
	if (reply->has_redirect)
		random_uid(prng, &reply->redirect);
	random_string(prng, reply->text, 0, 253, ' ');
	reply->retry_ms = random_u32(prng);
	reply->name_in_use = reply->retry_ms & 1;
}

void random_message(struct prng *prng, struct arena *arena, enum message_type type,
		    struct message *message)
{
	memset(message, 0, sizeof(*message));
	message->type = type;
	switch (type) {
	case MESSAGE_HELLO:
		random_hello(prng, &message->hello);
		break;
	case MESSAGE_BYE:
		random_bye(prng, &message->bye);
		break;
	case MESSAGE_STREAM:
		random_stream(prng, &message->stream);
		break;
	case MESSAGE_HELPER:
		random_bytes(prng, message->helper.target.b, sizeof(struct uid));
		message->helper.answer = random_bool(prng);
		message->helper.reachable = random_bool(prng);
		break;
	case MESSAGE_DIRECTION_TEST:
		message->direction_test = (struct direction_test_message){
			(uint32_t)prng_u64(prng), random_bool(prng),
			(enum direction_test_result)prng_below(prng, 3), prng_u64(prng)
		};
		break;
	case MESSAGE_CAPTURE:
		random_watch(prng, &message->capture);
		break;
	case MESSAGE_QUERY:
		random_query(prng, &message->query);
		break;
	case MESSAGE_QUERY_ANSWERS:
		random_query_answers(prng, arena, &message->query_answers);
		break;
	case MESSAGE_PING:
		random_ping(prng, &message->ping);
		break;
	case MESSAGE_DELTA:
		random_delta(prng, arena, &message->delta);
		break;
	case MESSAGE_WANT_MEMBERS:
		random_want(prng, arena, &message->want_members);
		break;
	case MESSAGE_SLICES:
		random_slices(prng, arena, &message->slices);
		break;
	case MESSAGE_WANT_SLICES:
		random_want_slices(prng, &message->want_slices);
		break;
	case MESSAGE_DIGEST:
	case MESSAGE_SLICE_DIGEST:
		message->digest.n =
			random_hashes(prng, arena, MEMBER_BUCKETS, &message->digest.sums);
		break;
	case MESSAGE_FEED:
		random_feed(prng, arena, &message->feed);
		break;
	case MESSAGE_COMMAND:
		random_command(prng, &message->command);
		break;
	case MESSAGE_REPLY:
		random_reply(prng, &message->reply);
		break;
	}
}

static bool same_endpoint(const struct endpoint *a, const struct endpoint *b)
{
	return endpoint_eq(a, b);
}

bool same_prefix(struct prefix a, struct prefix b)
{
	return a.ip == b.ip && a.len == b.len;
}

bool same_blocks(const uint32_t *a, size_t n_a, const uint32_t *b, size_t n_b)
{
	return n_a == n_b && (n_a == 0 || memcmp(a, b, n_a * sizeof(*a)) == 0);
}

static bool same_hello(const struct hello *a, const struct hello *b)
{
	return SAME_BYTES(cluster) && SAME_BYTES(uid) && SAME_STRING(name) && SAME(incarnation) &&
	       SAME(nonce) && same_endpoint(&a->listen, &b->listen) &&
	       same_prefix(a->range, b->range) && SAME(block_len) && SAME(want) &&
	       SAME_STRING(agent_version) && SAME(ledger_version) && SAME(tunnel_port) &&
	       SAME_BYTES(term_pk);
}

static bool same_bye(const struct bye *a, const struct bye *b)
{
	if (!SAME(reason) || !SAME_STRING(text) || !SAME(n_try_instead))
		return false;
	for (size_t i = 0; i < a->n_try_instead; i++)
		if (!same_endpoint(&a->try_instead[i], &b->try_instead[i]))
			return false;
	return true;
}

static bool same_ping(const struct ping *a, const struct ping *b)
{
	return SAME(seq) && SAME(members_digest) && SAME(slices_digest) && SAME(ledger_version) &&
	       SAME(ledger_digest) && SAME(want_low) && SAME(slices_demand_ms) && SAME(tree.root) &&
	       SAME(tree.rank) && SAME(tree.lazy);
}

static bool same_member_body(const struct member_body *a, const struct member_body *b)
{
	return SAME(epoch) && SAME(nonce) && SAME(oldest_pod_s) &&
	       same_endpoint(&a->control, &b->control) && ip_eq(&a->vtep_ip, &b->vtep_ip) &&
	       SAME(overlay_ip) && SAME(mtu) && SAME_BYTES(keys) && SAME_BYTES(facts);
}

static bool same_update(const struct member_update *a, const struct member_update *b)
{
	return SAME_BYTES(uid) && SAME(incarnation) && SAME(version) &&
	       bytes_equal(a->raw, b->raw) &&
	       (a->suspicion && b->suspicion ? SAME_BYTES(suspicion[0]) : SAME(suspicion)) &&
	       SAME_BYTES(signature) && same_member_body(&a->body, &b->body);
}

static bool same_hashes(const uint64_t *a, const uint64_t *b, size_t n)
{
	return n == 0 || memcmp(a, b, n * sizeof(*a)) == 0;
}

static bool same_want(const struct want_members *a, const struct want_members *b)
{
	return SAME_BYTES(buckets) && SAME_BYTES(after) && SAME_BYTES(up_to) && SAME(n_leaves) &&
	       same_hashes(a->leaves, b->leaves, a->n_leaves);
}

static bool same_delta(const struct delta *a, const struct delta *b)
{
	if (!SAME(n_members) || !SAME(page) || !SAME_BYTES(cursor))
		return false;
	for (size_t i = 0; i < a->n_members; i++)
		if (!same_update(&a->members[i], &b->members[i]))
			return false;
	return true;
}

static bool same_config(const struct ledger_config *a, const struct ledger_config *b)
{
	return SAME(number) && SAME_BYTES(cluster) && SAME_BYTES(leader) && SAME(term) &&
	       SAME(ended) && SAME_BYTES(term_pk) && same_prefix(a->range, b->range) &&
	       SAME(block_len) && SAME_BYTES(ula48) && SAME(max_blocks) && SAME(n_promotions) &&
	       (!a->n_promotions || SAME_BYTES(promotions[0])) && SAME(n_tokens) &&
	       (!a->n_tokens || SAME_BYTES(tokens[0])) && SAME(changed);
}

static bool same_peer_row(const struct peer_row *a, const struct peer_row *b)
{
	return SAME_BYTES(uid) && SAME_STRING(name) && SAME(epoch) && SAME(status) &&
	       SAME_BYTES(sign_pk) && SAME_STRING(node_ref) && SAME(last_seq) && SAME(changed) &&
	       same_endpoint(&a->endpoint, &b->endpoint);
}

static bool same_block_change(const struct block_change *a, const struct block_change *b)
{
	return SAME(block) && SAME_BYTES(row.owner) && SAME(row.state) && SAME(row.weak) &&
	       SAME(row.evidence) && SAME(row.minute) && SAME(row.changed);
}

bool same_rows(const struct rows *a, const struct rows *b)
{
	if (!SAME(n_peers) || !SAME(n_blocks) || !a->config != !b->config)
		return false;
	if (a->config && !same_config(a->config, b->config))
		return false;
	for (size_t i = 0; i < a->n_peers; i++)
		if (!same_peer_row(&a->peers[i], &b->peers[i]))
			return false;
	for (size_t i = 0; i < a->n_blocks; i++)
		if (!same_block_change(&a->blocks[i], &b->blocks[i]))
			return false;
	return true;
}

static bool same_feed(const struct feed *a, const struct feed *b)
{
	return SAME(after) && SAME(up_to) && SAME(cursor) && same_rows(&a->rows, &b->rows) &&
	       SAME(complete) && SAME_BYTES(root) && SAME(want) && SAME_BYTES(signature);
}

static bool same_attach(const struct attach *a, const struct attach *b)
{
	return SAME_STRING(name) && bytes_equal(a->jwt, b->jwt) &&
	       same_blocks(a->holds, a->n_holds, b->holds, b->n_holds) && SAME_BYTES(sign_pk) &&
	       SAME_STRING(node_ref);
}

static bool same_op(const struct command *a, const struct command *b)
{
	if (!SAME(op))
		return false;
	switch (a->op) {
	case COMMAND_ATTACH:
		return same_attach(&a->attach, &b->attach);
	case COMMAND_ACQUIRE:
		return SAME(acquire.count) && SAME(acquire.exact) && SAME(acquire.block);
	case COMMAND_RELEASE:
	case COMMAND_EXPIRE:
		return same_blocks(a->blocks.block, a->blocks.n, b->blocks.block, b->blocks.n);
	case COMMAND_UNKNOWN:
	case COMMAND_LEADER:
	case COMMAND_RANGE:
	case COMMAND_SET:
	case COMMAND_PREFIX:
	case COMMAND_RECLAIM:
	case COMMAND_POLICIES:
	case COMMAND_ROLE:
	case COMMAND_TOKEN:
	case COMMAND_REVOKE:
	case COMMAND_MOVE:
	case COMMAND_ACCESS:
	case COMMAND_LEAVE:
		break;
	}
	return true;
}

static bool same_command(const struct command *a, const struct command *b)
{
	return SAME_BYTES(uid) && SAME(seq) && same_op(a, b) && SAME(observed.members) &&
	       SAME(observed.cooled) && same_endpoint(&a->observed.endpoint, &b->observed.endpoint);
}

static bool same_reply(const struct reply *a, const struct reply *b)
{
	return SAME(seq) && SAME(outcome) && SAME(ledger_version) &&
	       same_blocks(a->blocks, a->n_blocks, b->blocks, b->n_blocks) && SAME(has_redirect) &&
	       (!a->has_redirect || SAME_BYTES(redirect)) && SAME_STRING(text) && SAME(retry_ms) &&
	       SAME(name_in_use);
}

bool same_message(const struct message *a, const struct message *b)
{
	if (!SAME(type))
		return false;
	switch (a->type) {
	case MESSAGE_HELLO:
		return same_hello(&a->hello, &b->hello);
	case MESSAGE_BYE:
		return same_bye(&a->bye, &b->bye);
	case MESSAGE_STREAM:
		return SAME_BYTES(stream.peer) && SAME(stream.number) && SAME(stream.answer) &&
		       SAME(stream.first) && SAME(stream.passed) && SAME(stream.data.len);
	case MESSAGE_HELPER:
		return SAME_BYTES(helper);
	case MESSAGE_DIRECTION_TEST:
		return SAME(direction_test.number) && SAME(direction_test.answer) &&
		       SAME(direction_test.result) && SAME(direction_test.ends);
	case MESSAGE_CAPTURE:
		return same_watch(&a->capture, &b->capture);
	case MESSAGE_QUERY:
		return same_query(&a->query, &b->query);
	case MESSAGE_QUERY_ANSWERS:
		return same_query_answers(&a->query_answers, &b->query_answers);
	case MESSAGE_PING:
		return same_ping(&a->ping, &b->ping);
	case MESSAGE_DELTA:
		return same_delta(&a->delta, &b->delta);
	case MESSAGE_WANT_MEMBERS:
		return same_want(&a->want_members, &b->want_members);
	case MESSAGE_SLICES:
		return same_slices(&a->slices, &b->slices);
	case MESSAGE_WANT_SLICES:
		return same_want_slices(&a->want_slices, &b->want_slices);
	case MESSAGE_DIGEST:
	case MESSAGE_SLICE_DIGEST:
		return SAME(digest.n) && same_hashes(a->digest.sums, b->digest.sums, a->digest.n);
	case MESSAGE_FEED:
		return same_feed(&a->feed, &b->feed);
	case MESSAGE_COMMAND:
		return same_command(&a->command, &b->command);
	case MESSAGE_REPLY:
		return same_reply(&a->reply, &b->reply);
	}
	return false;
}
