/* SPDX-License-Identifier: Apache-2.0 */
/* What a peer's record and our own underlay make of a way. */
#include "core/private.h"

#include "lib/neighbours.h"

static const struct ip six = { { 0xfd, [15] = 9 }, 16 };

struct scene {
	struct harness harness;
	uint32_t conn;
	struct member_update peer;
};

static void begin_scene(struct scene *scene)
{
	harness_init_alone(&scene->harness);
	harness_start(&scene->harness);
	scene->conn = harness_join(&scene->harness, 9);
	scene->peer = member_update_of(9, 1, 1);
}

static uint16_t mtu_after_record(struct scene *scene, uint32_t mtu)
{
	scene->peer.version++;
	scene->peer.body.mtu = mtu;
	harness_receive_member(&scene->harness, scene->conn, scene->peer);
	return route_mtu_to(&scene->harness.core->route, &scene->peer.uid);
}

static void set_underlay(struct harness *h, struct ip ip, uint32_t mtu)
{
	struct underlay underlay = { .have = ip.len > 0, .ip = ip, .mtu = mtu };

	harness_step(h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

TEST(links_end_with_the_address)
{
	struct scene scene;

	begin_scene(&scene);
	set_underlay(&scene.harness, (struct ip){ 0 }, 0);
	set_underlay(&scene.harness, ip_from4(0xc0000200 + SELF), 1400);
	CHECK_UINT(scene.harness.n_hung_up, 0);
	set_underlay(&scene.harness, (struct ip){ 0 }, 0);
	set_underlay(&scene.harness, ip_from4(0xc6336401), 1400);
	CHECK(scene.harness.n_hung_up > 0 && scene.harness.hung_up[0] == scene.conn);
	harness_done(&scene.harness);
}

TEST(a_peers_mtu_has_a_floor)
{
	struct scene scene;

	begin_scene(&scene);
	CHECK_UINT(mtu_after_record(&scene, 1400), 1350);
	CHECK_UINT(mtu_after_record(&scene, 65535), 65485);
	CHECK_UINT(mtu_after_record(&scene, 68), 576);
	CHECK_UINT(mtu_after_record(&scene, 1), 576);
	CHECK_UINT(harness_status(&scene.harness)->mtu, 1450);
	CHECK_UINT(mtu_after_record(&scene, 0), 0);
	scene.peer.body.vtep_ip = six;
	CHECK_UINT(mtu_after_record(&scene, 1400), 1330);
	harness_done(&scene.harness);
}

TEST(a_peer_of_the_other_family_is_named)
{
	struct scene scene;

	begin_scene(&scene);
	scene.peer.body.vtep_ip = six;
	mtu_after_record(&scene, 1500);
	CHECK_WARNING(&scene.harness, FAULT_UNDERLAY);
	CHECK_SCREEN(peer_status(&scene.harness, 9)->why);
	CHECK_STR(peer_status(&scene.harness, 9)->underlay, text_ip(TEXT_BUF(IP), six.b, six.len));
	set_underlay(&scene.harness, (struct ip){ { 0xfd, [15] = 5 }, 16 }, 1500);
	CHECK(!harness_has_fault(&scene.harness, FAULT_UNDERLAY));
	CHECK_UINT(harness_status(&scene.harness)->mtu, 1430);
	harness_done(&scene.harness);
}

TEST(an_underlay_that_comes_back_changes_no_mtu)
{
	struct ip own = ip_from4(0xc0000200 + SELF);
	struct scene scene;

	begin_scene(&scene);
	harness_request(&scene.harness, REQUEST_ADD, "pod");
	set_underlay(&scene.harness, (struct ip){ 0 }, 0);
	CHECK(!harness_has_fault(&scene.harness, FAULT_UNDERLAY));
	set_underlay(&scene.harness, own, 1500);
	CHECK_UINT(counter_value(&scene.harness, "mtu_changes"), 0);
	set_underlay(&scene.harness, own, 1400);
	CHECK_UINT(counter_value(&scene.harness, "mtu_changes"), 1);
	CHECK_WARNING(&scene.harness, FAULT_UNDERLAY);
	harness_done(&scene.harness);
}

/* The kernel has a route with MTU 1300 to the peer, whose record then names this MTU. */
static void begin_after_restart(struct scene *scene, uint32_t mtu)
{
	struct harness *h = &scene->harness;
	const struct ledger *view;
	struct found_route route = { .mtu = 1300 };

	harness_init_alone(h);
	h->settings.probe_port = 6787;
	harness_start(h);
	harness_wait(h, 100);
	view = core_inspect_view(h->core);
	scene->conn = harness_join(h, 9);
	harness_receive(h, scene->conn,
			&(struct message){ .type = MESSAGE_COMMAND,
					   .command = acquire_of(9, 1, 1) });
	scene->peer = member_update_of(9, 1, 1);
	scene->peer.body.answers_probes = true;
	for (uint32_t block = 0; block < view->n_blocks; block++)
		if (uid_eq(&view->blocks[block].owner, &scene->peer.uid))
			scene->peer.body.overlay_ip = ledger_block_prefix(view, block).ip + 1;
	peers_resume(&h->core->route, &scene->peer.uid, &route);
	CHECK_UINT(mtu_after_record(scene, mtu), 1300);
}

TEST(a_restart_keeps_a_learnt_mtu_and_names_no_fault_for_it)
{
	struct scene scene;

	begin_after_restart(&scene, 1500);
	CHECK_UINT(harness_status(&scene.harness)->n_faults, 0);
	harness_wait(&scene.harness, 8000);
	CHECK_UINT(route_mtu_to(&scene.harness.core->route, &scene.peer.uid), 1300);
	harness_done(&scene.harness);
	begin_after_restart(&scene, 1350); /* nothing was learnt: the peer's interface is small */
	CHECK_UINT(mtu_after_record(&scene, 1500), 1450);
	harness_done(&scene.harness);
}
