/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Chooses which of the candidate paths between two nodes should carry their pod traffic, based on
 * the probe results. This is a pure function; test/unit/core/route/choice.c has a table of example
 * cases. */
#include "core/route/history.h"

struct choice_path {
	enum path_kind kind;  /* PATH_KIND_NONE if there is no such path */
	bool is_outer;        /* a direct path to another address than the peer's own */
	bool is_through_home; /* the relay is behind NAT */
	struct history_loss loss;
	uint32_t rtt_us;
	uint16_t mtu; /* the discovered path MTU; 0 if full-size packets pass */
	bool loses_tcp, loses_wireguard;
	bool works;     /* the latest probes were answered */
	bool is_stable; /* the path is fully measured and has had no recent outage */
};

struct choice {
	size_t path;
	bool needs_probes; /* more probe results could soon change the choice */
};

struct choice choice_make(size_t n, const struct choice_path *paths, size_t current);
