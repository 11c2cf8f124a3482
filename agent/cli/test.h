/* SPDX-License-Identifier: Apache-2.0 */
/* The score of `weftctl test`, which its parts add to. Each line is printed at once. */
#pragma once

#include <stddef.h>

#include <cJSON.h>

#include "cli/client.h"

struct test_tally {
	size_t passed, failed, untested;
	size_t silent_nodes;     /* they have not answered, and are not known to be down */
	cJSON *failures, *notes; /* NULL: the output is text */
};

/* One sentence for n failed checks. `next` is a command for that node, or NULL. */
void test_fail(struct test_tally *tally, size_t n, const char *node, const char *next,
	       const char *format, ...) __attribute__((format(printf, 5, 6)));
/* Why n checks were not made. */
void test_skip(struct test_tally *tally, size_t n, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Advice for people; JSON leaves it out. */
void test_note(const struct test_tally *tally, const char *text);

/* test_paths.c. False: the agent gave no survey, and that has been printed. */
bool test_paths(const struct call *call, struct test_tally *tally);
/* test_pods.c. It may leave this process in another network namespace. */
void test_pods(const struct call *call, struct test_tally *tally);
/* Before any output. It waits only in the pod whose command test_pods() prints. */
void test_pods_await_kubectl(void);
