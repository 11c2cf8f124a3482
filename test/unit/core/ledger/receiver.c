/* SPDX-License-Identifier: Apache-2.0 */
/* What a peer that lies, or is broken, cannot do to a view. Honest feeds are in
 * core/ledger/feed.c. */
#include "core/ledger/private.h"
#include "lib/ledgers.h"

struct scene {
	struct arena arena;
	struct history history;
	struct ledger_receiver receiver;
	struct ledger view;   /* at an earlier version of the history */
	struct ledger before; /* the same, to compare with */
	struct feed feed;     /* the whole way from the view to the history */
	struct peer_row *peers;
	struct block_change *blocks;
	struct ledger_config config;
};

/* A private copy of the rows, to be spoilt. */
static void take_apart(struct scene *scene)
{
	struct rows *rows = &scene->feed.rows;

	scene->peers =
		arena_memdup(&scene->arena, rows->peers, rows->n_peers * sizeof(*rows->peers));
	scene->blocks =
		arena_memdup(&scene->arena, rows->blocks, rows->n_blocks * sizeof(*rows->blocks));
	rows->peers = scene->peers;
	rows->blocks = scene->blocks;
	if (rows->config) {
		scene->config = *rows->config;
		rows->config = &scene->config;
	}
}

static void scene_init(struct scene *scene, unsigned view_versions, unsigned versions)
{
	memset(scene, 0, sizeof(*scene));
	arena_init(&scene->arena, ARENA_UNLIMITED);
	history_init(&scene->history, 77, 20);
	scene->view = (struct ledger){ &rows_codec };
	if (view_versions > 0) {
		history_run(&scene->history, view_versions);
		ledger_copy(&scene->view, &scene->history.ledger);
	}
	history_run(&scene->history, versions);
	scene->before = (struct ledger){ 0 };
	ledger_copy(&scene->before, &scene->view);
	scene->receiver = (struct ledger_receiver){ 0 };
	ledger_feed_next(&scene->history.ledger, scene->view.version, 0, 1 << 20, &scene->arena,
			 &scene->feed);
	REQUIRE(scene->feed.complete && scene->feed.rows.n_peers > 2 &&
		scene->feed.rows.n_blocks > 2);
	take_apart(scene);
}

static void scene_done(struct scene *scene)
{
	receiver_done(&scene->receiver);
	ledger_done(&scene->view);
	ledger_done(&scene->before);
	ledger_done(&scene->history.ledger);
	arena_done(&scene->arena);
}

static enum receiver_result give(struct scene *scene)
{
	return receiver_feed(&scene->receiver, &scene->view, &scene->feed);
}

/* The frame, spoilt, has this result and no effect, and an honest one after it is taken. */
static void spoilt(struct scene *scene, enum receiver_result expected, const char *what)
{
	enum receiver_result result = give(scene);
	struct feed honest;

	if (result != expected)
		printf("%s: result %d\n", what, result);
	CHECK_INT(result, expected);
	CHECK(same_ledger(&scene->view, &scene->before));
	CHECK_UINT(digest_from_scratch(&scene->view), scene->view.digest);
	CHECK_UINT(receiver_wants(&scene->receiver, &scene->view),
		   result == RECEIVER_WRONG_ROOT ? 0 : scene->view.version);
	ledger_feed_next(&scene->history.ledger, receiver_wants(&scene->receiver, &scene->view), 0,
			 1 << 20, &scene->arena, &honest);
	CHECK_INT(receiver_feed(&scene->receiver, &scene->view, &honest), RECEIVER_APPLIED);
	CHECK(same_ledger(&scene->view, &scene->history.ledger));
	scene_done(scene);
}

#define SPOILT(view_versions, expected, change)    \
	do {                                       \
		static struct scene s;             \
		scene_init(&s, view_versions, 60); \
		change;                            \
		spoilt(&s, expected, #change);     \
	} while (0)

TEST(rows_that_are_not_the_ledger)
{
	for (unsigned from = 0; from <= 40; from += 40) {
		enum receiver_result lie = from ? RECEIVER_WRONG_ROOT : RECEIVER_FORGED;

		SPOILT(from, RECEIVER_FORGED, s.feed.root.b[31]++);
		SPOILT(from, RECEIVER_FORGED, s.feed.signature.b[0]++);
		SPOILT(from, RECEIVER_FORGED, s.feed.cursor = ++s.feed.up_to);
		SPOILT(from, RECEIVER_FORGED, (s.feed.up_to++, s.feed.complete = false));
		SPOILT(from, lie, s.peers[1].last_seq++);
		SPOILT(from, lie, s.blocks[1].row.weak = !s.blocks[1].row.weak);
		SPOILT(from, lie, s.blocks[1].row.evidence = EVIDENCE_NONE);
		SPOILT(from, lie, s.blocks[1].row.minute++);
		SPOILT(from, lie, s.blocks[1].block ^= 1);
		SPOILT(from, lie, s.feed.rows.n_peers--);
		SPOILT(from, lie, s.feed.rows.n_blocks--);
		SPOILT(from, lie, s.peers[0].name = "nobody");
		SPOILT(from, lie, s.peers[0].uid = s.peers[1].uid);
	}
}

TEST(frames_that_break_the_order)
{
	for (unsigned from = 0; from <= 40; from += 40) {
		SPOILT(from, RECEIVER_REFUSED, s.peers[1].changed = s.peers[0].changed - 1);
		SPOILT(from, RECEIVER_REFUSED,
		       s.blocks[2].row.changed = s.blocks[1].row.changed - 1);
		SPOILT(from, RECEIVER_REFUSED, s.peers[0].changed = s.feed.after);
		SPOILT(from, RECEIVER_REFUSED, s.blocks[0].row.changed = s.feed.after);
		SPOILT(from, RECEIVER_REFUSED,
		       s.peers[s.feed.rows.n_peers - 1].changed = s.feed.up_to + 1);
		SPOILT(from, RECEIVER_REFUSED,
		       s.blocks[s.feed.rows.n_blocks - 1].row.changed = UINT64_MAX);
		SPOILT(from, RECEIVER_REFUSED, s.feed.cursor--);
		SPOILT(from, RECEIVER_REFUSED, s.feed.complete = false);
		SPOILT(from, RECEIVER_REFUSED, s.feed.cursor = s.feed.up_to + 1);
		SPOILT(from, RECEIVER_REFUSED, s.feed.after = s.feed.cursor + 1);
	}
}

TEST(rows_that_no_ledger_holds)
{
	for (unsigned from = 0; from <= 40; from += 40) {
		SPOILT(from, RECEIVER_REFUSED, s.peers[0].name = "");
		SPOILT(from, RECEIVER_REFUSED, s.peers[0].uid = (struct uid){ 0 });
		SPOILT(from, RECEIVER_REFUSED, s.peers[0].epoch = 0);
		SPOILT(from, RECEIVER_REFUSED, s.peers[0].status = PEER_STATUS_UNKNOWN);
		SPOILT(from, RECEIVER_REFUSED, s.peers[0].status = (enum peer_status)9);
		SPOILT(from, RECEIVER_REFUSED, s.peers[0].endpoint.ip_len = 17);
		SPOILT(from, RECEIVER_REFUSED, s.blocks[0].block = BLOCKS_MAX);
		SPOILT(from, RECEIVER_REFUSED, s.blocks[0].block = 64);
		SPOILT(from, RECEIVER_REFUSED, s.blocks[0].row.state = (enum block_state)9);
		SPOILT(from, RECEIVER_REFUSED,
		       (s.blocks[0].row.state = BLOCK_OWNED,
			s.blocks[0].row.owner = (struct uid){ 0 }));
		SPOILT(from, RECEIVER_REFUSED,
		       (s.blocks[0].row.state = BLOCK_FREE, s.blocks[0].row.owner = uid_of(1)));
	}
	SPOILT(0, RECEIVER_REFUSED, s.config.leader = (struct uid){ 0 });
	SPOILT(0, RECEIVER_REFUSED, s.config.range.len = 27);
	SPOILT(0, RECEIVER_REFUSED, s.config.range.len = 11);
	SPOILT(0, RECEIVER_REFUSED, s.config.block_len = 40);
	SPOILT(0, RECEIVER_REFUSED, s.config.range.ip++);
	SPOILT(0, RECEIVER_REFUSED, s.config.cluster = (struct uuid){ 0 });
	SPOILT(0, RECEIVER_REFUSED, s.feed.rows.config = NULL);
}

TEST(another_cluster_is_refused)
{
	static struct scene scene;
	struct ledger_config other;

	for (int i = 0; i < 3; i++) {
		scene_init(&scene, 40, 60);
		other = scene.view.config;
		other.changed = scene.feed.up_to;
		if (i == 0)
			other.cluster.b[3] ^= 1;
		if (i == 1)
			other.range.ip += 1 << 20;
		if (i == 2)
			other.block_len--;
		scene.feed.rows.config = &other;
		spoilt(&scene, RECEIVER_REFUSED, "another cluster");
	}
}

TEST(what_is_old_is_passed_over)
{
	static struct scene scene;

	scene_init(&scene, 40, 60);
	CHECK_INT(give(&scene), RECEIVER_APPLIED);
	CHECK_INT(give(&scene), RECEIVER_OLD);
	scene.feed.root.b[0]++; /* it is not even looked at: nothing would be taken */
	CHECK_INT(give(&scene), RECEIVER_OLD);
	CHECK(same_ledger(&scene.view, &scene.history.ledger));
	scene_done(&scene);
}

TEST(a_missing_frame_is_a_gap)
{
	static struct scene scene;
	struct feed first, second;

	scene_init(&scene, 40, 60);
	ledger_feed_next(&scene.history.ledger, 41, 0, 1000, &scene.arena, &first);
	ledger_feed_next(&scene.history.ledger, first.cursor, 0, 1 << 20, &scene.arena, &second);
	CHECK(!first.complete && second.complete);
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &second), RECEIVER_GAP);
	CHECK_UINT(receiver_wants(&scene.receiver, &scene.view), 41);
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &first), RECEIVER_MORE);
	CHECK(same_ledger(&scene.view, &scene.before));
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &second), RECEIVER_APPLIED);
	CHECK(same_ledger(&scene.view, &scene.history.ledger));
	scene_done(&scene);
}

/* Rows of a newer version are held; an older sender then claims to be complete. It left out what
 * the newer one had not sent yet, so this is not a version. */
TEST(an_older_end_does_not_complete_newer_rows)
{
	static struct scene scene;
	struct ledger older;
	struct feed feed;

	scene_init(&scene, 40, 60);
	older = (struct ledger){ 0 };
	ledger_copy(&older, &scene.history.ledger);
	history_run(&scene.history, 200);
	ledger_feed_next(&scene.history.ledger, 41, 0, 1, &scene.arena, &feed);
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &feed), RECEIVER_MORE);
	ledger_feed_next(&older, feed.cursor < older.version ? feed.cursor : older.version, 0,
			 1 << 20, &scene.arena, &feed);
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &feed), RECEIVER_GAP);
	CHECK(same_ledger(&scene.view, &scene.before));
	ledger_feed_next(&older, receiver_wants(&scene.receiver, &scene.view), 0, 1 << 20,
			 &scene.arena, &feed);
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &feed), RECEIVER_APPLIED);
	CHECK(same_ledger(&scene.view, &older));
	ledger_done(&older);
	scene_done(&scene);
}

/* A view that went wrong, by whatever mistake, is replaced by a full copy of the same version, and
 * rows that the truth does not know are gone. */
TEST(a_full_copy_repairs_a_view)
{
	static struct scene scene;
	struct peer_row bogus = { .epoch = 1, .status = PEER_ATTACHED, .uid = uid_of(999) };
	struct feed feed;

	scene_init(&scene, 40, 60);
	CHECK_INT(give(&scene), RECEIVER_APPLIED);
	bogus.name = bogus.node_ref = "bogus";
	bogus.changed = 5;
	ledger_put_peer(&scene.view, &bogus);
	ledger_rehash(&scene.view);
	CHECK(scene.view.digest != scene.history.ledger.digest);
	receiver_restart(&scene.receiver, 0);
	ledger_feed_next(&scene.history.ledger, 60, 0, 1 << 20, &scene.arena, &feed);
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &feed), RECEIVER_GAP);
	CHECK_UINT(receiver_wants(&scene.receiver, &scene.view), 0);
	ledger_feed_next(&scene.history.ledger, 0, 0, 1 << 20, &scene.arena, &feed);
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &feed), RECEIVER_APPLIED);
	CHECK(same_ledger(&scene.view, &scene.history.ledger));
	check_ledger(&scene.view);
	/* An older copy does not bring it back. */
	receiver_restart(&scene.receiver, 0);
	ledger_feed_next(&scene.before, 0, 0, 1 << 20, &scene.arena, &feed);
	CHECK_INT(receiver_feed(&scene.receiver, &scene.view, &feed), RECEIVER_OLD);
	CHECK(same_ledger(&scene.view, &scene.history.ledger));
	scene_done(&scene);
}

TEST(a_liar_cannot_make_us_hold_more_than_a_ledger)
{
	struct ledger view = ledger_of(20);
	struct ledger_receiver receiver;
	struct peer_row row = { .epoch = 1, .status = PEER_ATTACHED, .uid = uid_of(5) };
	struct feed feed = { .up_to = 1 << 20, .rows = { .n_peers = 1, .peers = &row } };
	enum receiver_result result = RECEIVER_MORE;
	unsigned n = 0;
	char name[16];

	row.name = row.node_ref = name;
	view.version = feed.up_to;
	sign_as_leader(&view);
	feed.root = view.root;
	feed.signature = view.signature;
	view.version = 1;
	receiver = (struct ledger_receiver){ 0 };
	receiver_restart(&receiver, 0);
	for (; result == RECEIVER_MORE && n < 2 * MEMBERS_MAX; n++) {
		snprintf(name, sizeof(name), "node-%u", n * 7919 % 100003);
		feed.after = n ? n + 1 : 0;
		feed.cursor = row.changed = n + 2;
		result = receiver_feed(&receiver, &view, &feed);
	}
	CHECK_INT(result, RECEIVER_REFUSED);
	CHECK_UINT(n, MEMBERS_MAX + 1);
	CHECK_UINT(receiver.held.n_peers, 0);
	receiver_done(&receiver);
	ledger_done(&view);
}

/* ---- from a log */

/* The uid of somebody whom the view shows under another name, which stays. */
TEST(a_shown_uid_gets_no_second_name)
{
	static struct scene s;
	struct peer_row row;
	struct ledger broken = { 0 };

	scene_init(&s, 40, 60);
	row = s.view.peers[0];
	row.name = row.node_ref = "another";
	row.changed = s.feed.up_to;
	s.feed.rows = (struct rows){ .n_peers = 1, .peers = &row };
	ledger_copy(&broken, &s.view);
	ledger_put_peer(&broken, &row);
	ledger_rehash(&broken);
	broken.version = s.feed.up_to;
	sign_as_leader(&broken);
	s.feed.root = broken.root;
	s.feed.signature = broken.signature;
	ledger_done(&broken);
	spoilt(&s, RECEIVER_REFUSED, "a second name");
	scene_done(&s);
	scene_init(&s, 40, 60);
	CHECK(!ledger_load_rows(&s.view, 40, s.feed.up_to,
				&(struct rows){ .n_peers = 1, .peers = &row }));
	CHECK(same_ledger(&s.view, &s.before));
	scene_done(&s);
}

TEST(overlay_takes_all_or_nothing)
{
	static struct scene scene;
	struct peer_row twice[2];

	scene_init(&scene, 40, 60);
	scene.blocks[1].block = 64;
	CHECK(!ledger_load_rows(&scene.view, 41, scene.feed.up_to, &scene.feed.rows));
	CHECK(same_ledger(&scene.view, &scene.before));
	scene_done(&scene);

	scene_init(&scene, 40, 60);
	CHECK(!ledger_load_rows(&scene.view, 41, 40, &scene.feed.rows));
	CHECK(!ledger_load_rows(&scene.view, scene.peers[1].changed, scene.feed.up_to,
				&scene.feed.rows));
	twice[0] = twice[1] = scene.peers[0];
	CHECK(!ledger_load_rows(&scene.view, 41, scene.feed.up_to,
				&(struct rows){ .n_peers = 2, .peers = twice }));
	CHECK(same_ledger(&scene.view, &scene.before));
	CHECK(ledger_load_rows(&scene.view, 41, scene.feed.up_to, &scene.feed.rows));
	CHECK(same_ledger(&scene.view, &scene.history.ledger));
	scene_done(&scene);
}

TEST(overlay_needs_a_config)
{
	static struct scene scene;

	scene_init(&scene, 0, 60);
	scene.feed.rows.config = NULL;
	CHECK(!ledger_load_rows(&scene.view, 0, scene.feed.up_to, &scene.feed.rows));
	CHECK_UINT(scene.view.version, 0);
	scene.feed.rows.config = &scene.config;
	CHECK(ledger_load_rows(&scene.view, 0, scene.feed.up_to, &scene.feed.rows));
	CHECK(same_ledger(&scene.view, &scene.history.ledger));
	scene_done(&scene);
}
