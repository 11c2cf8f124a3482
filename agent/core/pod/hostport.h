/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides which pod has which hostPort. The ports are part of a pod's extras, and no two pods'
 * ports overlap. A pod that has lost its host end keeps its ports on record, but they lead nowhere,
 * and the next pod that asks gets them: a DEL may never come. io/dataplane/hostport.c installs
 * them.
 */
#include "core/api/action.h"
#include "core/api/event.h"

struct core;
struct pod;

/* After this node has left portmap. A runtime has read the new configuration by then. */
enum { PORTS_SWITCH_MS = 30000 };
enum { PORTS_MAX = 16384 }; /* of all pods here: each change sorts them all */

/* False: this ADD may come from a configuration with portmap, and its DEL would not. */
bool ports_are_settled(const struct core *core, const struct pod_request *asked,
		       struct answer *ret_why);
/* Call it right before the pod is recorded. It takes the ports from pods that must yield. */
bool ports_claim(struct core *core, const struct pod_request *asked, struct answer *ret_why);
/* The first port that names an IPv6 address; or NULL. */
const struct host_port *ports_find_ipv6(const struct pod_extras *extras);
/* Call it after the pods were compared with these host ends. */
void ports_review(struct core *core, const struct host_ends *found);
