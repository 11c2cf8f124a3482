/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Declarations shared by the files in access/. Each *_want() function fills in its part of
 * ctx->want, the desired kernel configuration. */
#include "base/vec.h"
#include "core/access/access.h"

/* The minimum interval between rebuilds of ctx->want for changes to other nodes' pods, and between
 * announcements of local pods' multicast groups. A burst of changes is thus handled as one. */
enum { ACCESS_PAUSE_MS = 100 };

/* ---- scope.c: which pods belong to a scope */

/* Whether the pod itself is in the scope. Each of a container's interfaces is a separate pod, and
 * unlike scope_has_container(), this ignores the networks of the other interfaces. */
bool scope_has_interface(const char *scope, const struct held_identity *identity);
/* Whether the pod at this address may use a route, an exit or an open host. */
bool scope_may_use(const struct access_ctx *ctx, const struct access_entry *route, uint32_t ip);
/* These list the pods that may, of this node or of all. */
struct address_list scope_list_local(struct access_ctx *ctx, const struct access_entry *route);
struct address_list scope_list_cluster(struct access_ctx *ctx, const struct access_entry *route);
/* Returns a local pod's identity, or NULL if the identity is unknown or the pod has no veth. */
const struct held_identity *scope_identity_of(const struct access_ctx *ctx, const struct pod *pod);

struct scope_addresses {
	size_t n, cap;
	uint32_t *items;
};

/* Sorts the addresses, and moves them into the arena. */
struct address_list scope_finish_list(struct scope_addresses *addresses, struct arena *arena);

/* ---- agreements.c: what this node's root has agreed to */

/* Follows the ledger, and announces what waits. Call this before each rebuild of ctx->want. */
void agreements_follow(struct access_ctx *ctx);
void agreements_save(struct access_ctx *ctx);
struct instant agreements_deadline(const struct access_ctx *ctx);
/* Returns the entry without the scopes and guests to which our root has yet to agree. An entry that
 * is no offer of this node stays whole. */
struct access_entry agreements_narrow(const struct access_ctx *ctx,
				      const struct access_entry *entry);
/* Whether any of the entry may take effect here. */
bool agreements_allow(const struct access_ctx *ctx, const struct access_entry *entry);

/* ---- sightings.c: where the targets are */

void sightings_note(struct sightings *now, uint32_t publication, const struct uid *node);
/* Reports what is new in `now`, and takes it over. */
void sightings_compare(struct access_ctx *ctx, struct sightings now);

/* ---- listed.c: other nodes' pods across a restart */

uint32_t listed_id(const struct access_entry *entry);
void listed_found(struct access_ctx *ctx, struct listed_pods found);
/* These two frame each rebuild of ctx->want, and only between them may the others be called. */
void listed_begin(struct access_ctx *ctx);
void listed_end(struct access_ctx *ctx);
void listed_add_unheard(const struct access_ctx *ctx, uint32_t id, struct scope_addresses *list);
void listed_note(struct access_ctx *ctx, uint32_t id, uint32_t ip);

/* ---- the parts of each feature that access_run() calls */

void clients_run(struct access_ctx *ctx);
void clients_want(struct access_ctx *ctx);

/* Chooses a gateway node for each route. Returns true if any choice has changed. */
bool routes_run(struct access_ctx *ctx);
void routes_want(struct access_ctx *ctx);
enum node_health routes_health_of(const struct access_ctx *ctx, const struct uid *gateway);
bool routes_is_too_early(const struct access_ctx *ctx, const struct access_entry *route);

/* Each returns true if ctx->want is out of date. */
bool front_run(struct access_ctx *ctx);
bool ports_run(struct access_ctx *ctx);
bool floods_run(struct access_ctx *ctx);
/* Call these in this order, after the clients and multicast. */
void front_want(struct access_ctx *ctx);
void ports_want(struct access_ctx *ctx);
void claims_want(struct access_ctx *ctx);
void floods_want(struct access_ctx *ctx);
/* This one needs no ledger. */
void exit_want(struct access_ctx *ctx);

void claims_decide(struct access_ctx *ctx, const struct ports_in_use *in_use);

/* Reviews the routes to Nodes from time to time. Returns true if they have changed. */
bool nodes_run(struct access_ctx *ctx);

void hosts_want(struct access_ctx *ctx);

void multicast_run(struct access_ctx *ctx);
void multicast_want(struct access_ctx *ctx);
