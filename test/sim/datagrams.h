/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Probes as an agent meets them. They follow the sender's routes, pass the real codec, share the
 * cuts of TCP and have faults of their own. A stopped agent finds them in its socket.
 */
#include "base/bitmap.h"
#include "core/api/message.h"
#include "proto/local.pb-c.h"
#include "wire/peer/peer.h"
#include "relays.h"
#include "world.h"

enum {
	DATAGRAMS_ALL = UINT16_MAX,
	DATAGRAMS_NOTICED_MS = 30000, /* a fault or its hint, on every node */
};

struct datagrams {
	bool backlog;         /* every agent is told that it reads too slowly */
	uint32_t slow_reader; /* only this node is told so; 0 for none */
	struct link *links;   /* owned; n_nodes squared, from * n + to */
	uint32_t loss_percent;
	struct relay_state *relays;         /* owned; like `links` */
	struct relay_nexthops nexthops[64]; /* for each node */
	/* More loss, from and to these nodes. They count from 1, and 0 is any node. */
	struct loss {
		uint32_t from, to, per_mille;
		bool and_back, only_large;
	} loss;
	struct loss route_taken;    /* a foreign route takes all that the sender routes */
	uint32_t no_tcp;            /* the node whose TCP is lost in the tunnel, or 0 */
	uint32_t delay_ms;          /* on top of the latency */
	uint64_t n_sent, n_bytes;   /* bytes on the Ethernet, with those of TCP tests */
	struct bitmap *busy_blocks; /* owned; for each node, those that it has yet to report */
	bool is_watched;            /* see traffic_watch_all() */
	size_t n, cap, first_free;
	struct flying {
		size_t len; /* 0: a free slot */
		uint8_t head[DATAGRAM_HEAD_LEN];
		enum datagram_via via;
		struct endpoint source;
		struct tcp_test tcp; /* with a number: this is the result of that test */
	} * flying;                  /* owned */
};

struct node;
struct step;

struct datagrams *datagrams_new(const struct world *world);
void datagrams_free(struct world *world);
void datagrams_send(struct world *world, struct node *node, const struct datagram *datagram);
void datagrams_test_tcp(struct world *world, struct node *node, struct tcp_test test);
/* `to` gets this datagram at once, in the name of `from`, and with the MAC of `signer`. */
void datagrams_forge(struct world *world, struct node *signer, const struct node *from,
		     struct node *to, struct datagram datagram);
void datagrams_task(struct world *world, const struct task *task);

/* Whether a new TCP connection between their pods carries full segments both ways. The attempt
 * wakes the pair. */
bool datagrams_request(struct world *world, const struct node *client, const struct node *server);
bool datagrams_loss_applies(struct loss loss, const struct node *from, const struct node *to);

/* Larger packets are lost in this direction; 0: all are. */
void datagrams_limit(struct world *world, uint32_t from, uint32_t to, uint16_t largest);
void datagrams_mend_all(struct world *world);
/* The fault of random plans: all packets or large ones, into the node or to the step's other. */
void datagrams_lose(struct world *world, struct node *node, const struct step *step);
void datagrams_heal(struct world *world, struct node *node);

/* The first fault in this node's `weftctl status`, or FAULT_NONE. It lasts until its next step. */
Weft__Local__Fault datagrams_verdict(struct node *node);
bool datagrams_has_fault(struct node *node, enum fault_code code);
/* L5: no running agent names a fault, after this time at the latest. */
void datagrams_expect_no_fault(struct world *world, int64_t within_ms);
