/* SPDX-License-Identifier: Apache-2.0 */
/* A leader in Kubernetes (fake_kube.h), and agents that attach there with a token. */
#pragma once

#include "lib/neighbours.h"
#include "lib/fake_kube.h"

const struct peer_row *row_at(const struct harness *h, const char *name);
struct command attach_with(const struct harness *h, unsigned number, const char *name,
			   const char *jwt);

/* Over a new link, from the address of number `from`. Waits for a held leader. */
enum outcome command_from(struct harness *h, unsigned from, struct command command);

/* The first question that weft-kube gets now; 0: none. */
uint64_t next_question(struct harness *h);
void fake_kube_send_finding(struct harness *h, struct k8s_result finding);

/* The API server confirms the token, if it is asked. */
enum outcome attach_proven(struct harness *h, unsigned from, struct command command,
			   const char *ref);

/* It gets a row and a block. */
void join_proven(struct harness *h, unsigned number);

/* Kubernetes lists it and the numbers 11 and 12. */
void start_leader(struct harness *h, bool plain_nodes, bool manual);

/* From now on, command_from() shows a ticket. */
void make_join_token(struct harness *h);
