/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Reads what kube-proxy has put into nftables and iptables-legacy, for IPv4. */
#include "doctor/context.h"

struct others {
	struct prefix range; /* of pods; the caller sets it */
	const char *blind;   /* the caller's: why they could not be read */
	bool has_services;
	uint32_t service_in_range;  /* a Service's address; 0: none is there */
	struct prefix cluster_cidr; /* kube-proxy masquerades all other clients; length 0: none */
};

int others_read(struct netlink *nl, struct others *others, struct err *err);
