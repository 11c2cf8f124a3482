/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The catalog: all namespaces and policies, and how far they can be trusted (policy.md 4). They
 * come from weft-kube, from `weftctl policy load`, or from policy.log, and lie in core->policies.
 * A list is collected aside and acts only when it is whole: a policy that isolates must not act
 * before the one that allows. core.c calls this module; store.c is its half on disk.
 */
#include "core/acl/acl.h"
#include "core/api/event.h"

enum {
	CATALOG_AWAY_MS = 2000, /* a watch that is broken for less is only being renewed */
	CATALOG_RETRY_MS = 5000,
};

struct catalog_log {
	bool enforces; /* the kernel may have chains of ours */
	bool marked;   /* /run has said so, or the opposite; its word beats the disk's */
	bool stale;    /* a write has failed, so policy.log lacks something */
	bool due;      /* it must be replaced, but not before `retry_at` */
	struct instant retry_at;
	size_t appended;                /* bytes since it was replaced */
	uint64_t n_stores, replace_tag; /* the tag is 0 once that store has finished */
	char trouble[TEXT_LEN_MAX + 1];
};

/* Its record in pods.log. False: it needs none. */
static inline bool catalog_log_mark(const struct catalog_log *log, struct record *ret)
{
	if (!log->marked && !log->enforces)
		return false;
	ret->type = RECORD_POLICY_MARK;
	ret->policy = (struct record_policy){ log->enforces, !log->stale };
	return true;
}

struct catalog {
	struct catalog_list {
		uint64_t whole, arriving; /* their numbers; 0: none */
		struct policies *aside;   /* owned; what has come of the arriving one */
	} lists[OBJECT_POD];
	bool complete; /* it was whole at some time, perhaps in an earlier process */
	bool stale;    /* weft-kube cannot follow the API server */
	struct instant stale_since;
	struct catalog_log log;
};

struct core;

void catalog_free(struct catalog *catalog);
void catalog_start(struct core *core, bool log_lost);
/* Namespaces and policies; the lists of pods are for core/policy/labels. */
void catalog_told(struct core *core, const struct platform_news *news);
/* Replaces everything, or nothing: then the result says why. */
const char *catalog_replace(struct core *core, const struct load_request *load);

/* Names the first object with a part that allows nothing, in the step's arena; or NULL. */
const char *catalog_trouble(struct core *core, const struct policies *policies);

/* It is as its source has it now, as far as this process can know. */
bool catalog_is_fresh(const struct core *core);
/* New pods may be judged by it: it is fresh, or the last that there is. */
bool catalog_is_usable(const struct core *core);
/* For so long no news can come from the API server; 0: they can. */
int64_t catalog_away_ms(const struct core *core);

/* store.c */
void catalog_log_saved(struct core *core, const struct record *record);
/* These objects have changed; the log gets them as they are now. */
void catalog_log_changes(struct core *core, size_t n, const struct object *objects);
void catalog_log_enforces(struct core *core, bool enforces);
void catalog_log_stored(struct core *core, uint64_t tag, int error, const char *text);
void catalog_log_run(struct core *core);
struct instant catalog_log_deadline(const struct core *core);

#define CATALOG_TAG (UINT64_C(5) << 56)
