/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Receives the packets that a policy's chain refuses, for daemon/deny_log.c. The rules
 * (ruleset/rules_policy.h) send a few each second. Without a listener they refuse just the same.
 */
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/k8s_objects.h"
#include "io/netlink/netlink.h"

/* -EPERM: another program listens to our group. */
int nflog_open(struct netlink *nl, struct err *err);

struct nflog_refusal {
	uint64_t chain;
	enum direction direction;
	bool answer;         /* the packet goes to the side that began the flow */
	struct bytes packet; /* untrusted; its first bytes, from the IP header on */
};

/* Reads without waiting. If more is left, the descriptor stays readable. */
void nflog_receive(struct netlink *nl,
		   void (*visit)(void *arg, const struct nflog_refusal *refusal), void *arg);
