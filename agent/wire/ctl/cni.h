/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A call of the CNI program, or of `weftctl attach` and `detach` -> struct local_request. ctl.c
 * calls this module. */
#include "proto/local.pb-c.h"
#include "wire/ctl/ctl.h"

/* `labels`: those of an ADD count. What the request borrows is in the arena. The container id of a
 * DEL stays empty if no pod can have it. On failure, *ret has what the error's form depends on. */
bool local_cni_take(const Weft__Local__Cni *cni, bool labels, struct arena *arena,
		    struct local_request *ret, struct cni_problem *ret_problem);
