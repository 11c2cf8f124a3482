/* SPDX-License-Identifier: Apache-2.0 */
/* What a peer's record and our own underlay make of a way, through a core's door. */
#include "core/forward.h"

#include "neighbours.h"

static const struct ip six = { { 0xfd, [15] = 9 }, 16 };

struct scene {
	struct door door;
	uint32_t link;
	struct member_update peer;
};

static void begin_scene(struct scene *scene)
{
	door_init_alone(&scene->door);
	door_start(&scene->door);
	scene->link = door_join(&scene->door, 9);
	scene->peer = door_member_of(9, 1, 1);
}

static uint16_t mtu_after_record(struct scene *scene, uint32_t mtu)
{
	scene->peer.version++;
	scene->peer.body.mtu = mtu;
	door_tell(&scene->door, scene->link, scene->peer);
	return forward_mtu_to(scene->door.core, &scene->peer.uid);
}

static void set_underlay(struct door *door, struct ip ip, uint32_t mtu)
{
	struct underlay underlay = { .have = ip.len > 0, .ip = ip, .mtu = mtu };

	door_step(door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

static void links_end_with_the_address(void)
{
	struct scene scene;

	begin_scene(&scene);
	set_underlay(&scene.door, (struct ip){ 0 }, 0);
	set_underlay(&scene.door, ip_from4(0xc0000200 + DOOR_SELF), 1400);
	CHECK_UINT(scene.door.n_hung_up, 0);
	set_underlay(&scene.door, (struct ip){ 0 }, 0);
	set_underlay(&scene.door, ip_from4(0xc6336401), 1400);
	CHECK(scene.door.n_hung_up > 0 && scene.door.hung_up[0] == scene.link);
	door_done(&scene.door);
}

static void a_peers_mtu_has_a_floor(void)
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

static void a_peer_of_the_other_family_is_named(void)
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

static void an_underlay_that_comes_back_changes_no_mtu(void)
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

int main(void)
{
	RUN(links_end_with_the_address);
	RUN(a_peers_mtu_has_a_floor);
	RUN(a_peer_of_the_other_family_is_named);
	RUN(an_underlay_that_comes_back_changes_no_mtu);
	return check_report();
}
