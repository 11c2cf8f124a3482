/* SPDX-License-Identifier: Apache-2.0 */
/* The table of paths. It calls no other module, so every module may ask it. */
#include "base/vec.h"
#include "core/paths.h"
#include "core/state.h"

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
	paths->items[at] = (struct path){ .uid = *uid };
	return &paths->items[at];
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
