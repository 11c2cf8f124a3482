/* SPDX-License-Identifier: Apache-2.0 */
/* The table of paths. It calls no other module, so every module may ask it. */
#include "base/vec.h"
#include "core/node/node.h"
#include "core/route/probe.h"

static size_t place_of_path(const struct paths *paths, const struct uid *uid)
{
	return VEC_LOWER_BOUND(paths->n, i, uid_cmp(&paths->items[i].uid, uid) < 0);
}

struct path *paths_find(const struct paths *paths, const struct uid *uid)
{
	size_t at = place_of_path(paths, uid);

	return at < paths->n && uid_eq(&paths->items[at].uid, uid) ? &paths->items[at] : NULL;
}

struct path *paths_add(struct paths *paths, const struct uid *uid)
{
	size_t at = place_of_path(paths, uid);

	paths->items = vec_open_gap(paths->items, &paths->cap, paths->n++, at, sizeof(struct path));
	paths->items[at] = (struct path){
		.uid = *uid,
		.second = (uint8_t)((paths->n - 1) / PATHS_PER_SECOND % (PATH_PERIOD_MS / 1000)),
	};
	return &paths->items[at];
}

/* A route may also have had its MTU from the peer's record. That takes no place in the table. */
void paths_resume(struct core *core, const struct uid *uid, const struct member_body *body)
{
	struct paths *paths = &core->paths;
	uint32_t block = (body->node_ip - core->settings.range.ip) / BLOCK_SIZE;
	struct path *path;
	uint16_t mtu;

	if (block >= paths->n_found || !core_owns_address(core, uid, body->node_ip))
		return;
	mtu = paths->found[block];
	paths->found[block] = 0;
	if (mtu == 0 ||
	    mtu >= core_lane_mtu(body->mtu, body->vtep_ip.len, lanes_lane_to(core, uid)) ||
	    paths->n == PATHS_MAX || paths_find(paths, uid))
		return;
	path = paths_add(paths, uid);
	path->mtu = mtu;
	path->since = core->out.now;
	path->due = instant_add_ms(core->out.now, PATH_FIRST_MS);
	paths->due = instant_min(paths->due, path->due);
}

uint16_t paths_mtu(const struct core *core, const struct uid *uid)
{
	const struct path *path = paths_find(&core->paths, uid);

	if (!path || !path->mtu)
		return 0;
	return path->mtu > PATH_MTU_MIN ? path->mtu : PATH_MTU_MIN;
}

bool paths_are_sampled(const struct core *core)
{
	return core->members.n > PATHS_ALL_MAX + 1;
}
