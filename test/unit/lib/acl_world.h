/* SPDX-License-Identifier: Apache-2.0 */
/* Facts for core/acl/acl, written as JSON with single quotes, and questions to it. */
#pragma once

#include "base/text.h"
#include "lib/check.h"
#include "core/acl/private.h"
#include "wire/k8s/objects.h"

#define RANGE     ((struct prefix){ 0x0a200000, 12 })
#define PREFIX6   ((struct prefix48){ { 0xfd, 0x77 } })
#define POD(n)    (0x0a200000U + (n))
#define TEXT(...) arena_printf(&arena, __VA_ARGS__)

extern struct arena arena;
extern struct policies *policies;
extern struct filter filter;

void begin_world(void);
struct object policy_of(const char *ns, const char *name, const char *spec);
struct object cluster_policy_of(const char *name, const char *spec);
struct object namespace_of(const char *name, const char *labels);
struct bytes packed_identity(const char *ns, const char *labels, const char *ports);
void put_object(struct object object);
void put_policy(const char *ns, const char *name, const char *spec);
void delete_policy(const char *ns, const char *name);

/* labels NULL: they are not known. */
void put_local(uint32_t n, const char *ns, const char *labels, const char *ports);
void put_remotes(uint32_t first, uint32_t n, const char *ns, const char *labels);
struct ip parse_address(const char *text);
struct ip pod4(uint32_t n);
struct ip pod6(uint32_t n);
void export_filter(void);
struct evaluation evaluate_flow(struct flow flow);
/* Whether the compiled chains are certain to deny the flow. */
bool chains_refuse(struct flow flow);

/* By the judge and by the filter, which must agree. */
bool allows(struct ip from, struct ip to, uint8_t protocol, uint16_t port);
bool reaches(uint32_t from, uint32_t to, uint16_t port);
struct filter_chain chain_of(uint32_t n, enum direction direction);
