/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The parts of a configuration that only CHECK and GC have. cni.c calls this module. GC deletes
 * what its list does not name, so one odd entry refuses the whole list.
 */
#include "wire/cni/cni.h"
#include "wire/util/json.h"

/* False: the configuration's version is older than the verb. */
bool cni_version_allows(const char *version, enum cni_verb verb, struct cni_problem *ret_problem);
bool cni_take_previous(const cJSON *config, const char *ifname, struct cni_previous *ret,
		       struct cni_problem *ret_problem);
/* The list is in the arena. */
bool cni_take_attachments(const cJSON *config, struct arena *arena, struct gc_request *ret,
			  struct cni_problem *ret_problem);
