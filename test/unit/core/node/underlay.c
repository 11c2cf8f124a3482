/* SPDX-License-Identifier: Apache-2.0 */
/* What a peer's record and our own underlay make of a way, through a core's door. */
#include "core/private.h"

#include "neighbours.h"

static const struct ip six = { { 0xfd, [15] = 9 }, 16 };

struct scene {
	struct door door;
	uint32_t conn;
	struct member_update peer;
};

static void begin_scene(struct scene *scene)
{
	door_init_alone(&scene->door);
	door_start(&scene->door);
	scene->conn = door_join(&scene->door, 9);
	scene->peer = door_member_of(9, 1, 1);
}

static uint16_t mtu_after_record(struct scene *scene, uint32_t mtu)
{
	scene->peer.version++;
	scene->peer.body.mtu = mtu;
	door_tell(&scene->door, scene->conn, scene->peer);
	return route_mtu_to(&scene->door.core->route, &scene->peer.uid);
}

static void set_underlay(struct door *door, struct ip ip, uint32_t mtu)
{
	struct underlay underlay = { .have = ip.len > 0, .ip = ip, .mtu = mtu };

	door_step(door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

TEST(links_end_with_the_address)
{
	struct scene scene;

	begin_scene(&scene);
	set_underlay(&scene.door, (struct ip){ 0 }, 0);
	set_underlay(&scene.door, ip_from4(0xc0000200 + DOOR_SELF), 1400);
	CHECK_UINT(scene.door.n_hung_up, 0);
	set_underlay(&scene.door, (struct ip){ 0 }, 0);
	set_underlay(&scene.door, ip_from4(0xc6336401), 1400);
	CHECK(scene.door.n_hung_up > 0 && scene.door.hung_up[0] == scene.conn);
	door_done(&scene.door);
}

TEST(a_peers_mtu_has_a_floor)
{
	struct scene scene;

	begin_scene(&scene);
	CHECK_UINT(mtu_after_record(&scene, 1400), 1350);
	CHECK_UINT(mtu_after_record(&scene, 65535), 65485);
	CHECK_UINT(mtu_after_record(&scene, 68), 576);
	CHECK_UINT(mtu_after_record(&scene, 1), 576);
	CHECK_UINT(door_ask(&scene.door, REQUEST_STATUS, "").status->mtu, 1450);
	CHECK_UINT(mtu_after_record(&scene, 0), 0);
	scene.peer.body.vtep_ip = six;
	CHECK_UINT(mtu_after_record(&scene, 1400), 1330);
	door_done(&scene.door);
}

TEST(a_peer_of_the_other_family_is_named)
{
	struct scene scene;

	begin_scene(&scene);
	scene.peer.body.vtep_ip = six;
	mtu_after_record(&scene, 1500);
	CHECK(warns(&scene.door, "has an IPv6 underlay and this node has IPv4"));
	CHECK(strstr(shown(&scene.door, 9)->why, "other family"));
	CHECK(ip_eq(&shown(&scene.door, 9)->vtep_ip, &six));
	set_underlay(&scene.door, (struct ip){ { 0xfd, [15] = 5 }, 16 }, 1500);
	CHECK(!warns(&scene.door, "underlay"));
	CHECK_UINT(door_ask(&scene.door, REQUEST_STATUS, "").status->mtu, 1430);
	door_done(&scene.door);
}

TEST(an_underlay_that_comes_back_changes_no_mtu)
{
	struct ip own = ip_from4(0xc0000200 + DOOR_SELF);
	struct scene scene;

	begin_scene(&scene);
	door_ask(&scene.door, REQUEST_ADD, "pod");
	set_underlay(&scene.door, (struct ip){ 0 }, 0);
	CHECK(!warns(&scene.door, "MTU"));
	set_underlay(&scene.door, own, 1500);
	CHECK_UINT(counter(&scene.door, "mtu_changes"), 0);
	set_underlay(&scene.door, own, 1400);
	CHECK_UINT(counter(&scene.door, "mtu_changes"), 1);
	CHECK(warns(&scene.door, "1 pod here with an MTU above the tunnel's 1350"));
	door_done(&scene.door);
}

/* The kernel has a route with MTU 1300 to the peer, whose record then names this MTU. */
static void begin_after_restart(struct scene *scene, uint32_t mtu)
{
	struct door *door = &scene->door;
	const struct ledger *view;
	struct found_route route = { .mtu = 1300 };

	door_init_alone(door);
	route.dst = door->settings.range;
	door->n_routes = 1;
	door->routes = &route;
	door->settings.probe_port = 6787;
	door_start(door);
	door->n_routes = 0;
	door_wait(door, 100);
	view = core_inspect_view(door->core);
	scene->conn = door_join(door, 9);
	door_hear(door, scene->conn,
		  &(struct message){ .type = MESSAGE_COMMAND, .command = acquire_of(9, 1, 1) });
	scene->peer = door_member_of(9, 1, 1);
	scene->peer.body.answers_probes = true;
	for (uint32_t block = 0; block < view->n_blocks; block++)
		if (uid_eq(&view->blocks[block].owner, &scene->peer.uid))
			scene->peer.body.node_ip = ledger_block_prefix(view, block).ip + 1;
	CHECK_UINT(mtu_after_record(scene, mtu), 1300);
}

TEST(a_restart_keeps_a_learnt_mtu_and_names_no_fault_for_it)
{
	struct scene scene;

	begin_after_restart(&scene, 1500);
	CHECK_UINT(door_ask(&scene.door, REQUEST_STATUS, "").status->n_faults, 0);
	door_wait(&scene.door, 8000);
	CHECK_UINT(route_mtu_to(&scene.door.core->route, &scene.peer.uid), 1300);
	door_done(&scene.door);
	begin_after_restart(&scene, 1350); /* nothing was learnt: the peer's interface is small */
	CHECK_UINT(mtu_after_record(&scene, 1500), 1450);
	door_done(&scene.door);
}
