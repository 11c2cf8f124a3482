/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The judge with global knowledge. It sees what an outsider could: answers, stored records, host
 * veths, messages on the wire, and the read-only look inside of inspect.h. It stops the run at
 * the first broken rule, with the rule's name (protocol.md 4.1):
 *
 *   V1   a version of the ledger has one value, built on the version before
 *   V2   an address is in use only where its block is owned
 *   V3   an address is in use on one node: the property that all others serve
 *   V4   a new address comes from a block that the node's disk named at the start, or that a view
 *        with its last command gives to it
 *   V5   a block is released only when it has no use and node.log names it no more
 *   V6   what a node shows is a chosen version; it never goes back within one life
 *   V7   the change feed, split, repeated or resumed in any way, gives the same ledger
 *   V8   a member's epoch and last command never fall, rows stay, a uid has one name
 *   V9   an owned block has an owner who is attached, any other has none
 *   V10  a pod's record, its block's map, its veth and what its ADD was told agree; no two host
 *        veths of a node have one address
 *   V11  a block cools before somebody else owns it, an address rests before another pod has it
 *   V12  a reply, feed, greeting or PING names no version that the store lacks
 *   V13  a record that a node keeps was signed by that member, in the session of its row
 *   L1   once faults stop, all agree on ledger and members in 15 s; what was asked for is done
 *   L2   the blocks of a node that has left, is forgotten or is deleted become free
 *   L3   below low water, with something free, a block comes within seconds
 *   L4   every suspicion of a live, connected peer is withdrawn
 *   ways what a node wants of its kernel leads to whom its view shows attached, and a route to the
 *        owner of each block in it: who has left has no FDB entry, no route, no place in the filter
 *   quiet who has nothing to say hardly dials or sends (told in stories)
 *
 * reach.h has the rules for running pods, and price.h the only exceptions to those and to V1 to V3.
 * access.h has those for who may reach whom, and recordings.h those for flows.
 */
#include "chosen.h"
#include "core/api/action.h"
#include "world.h"

struct checker;
struct node;
struct shim;

struct checker *checker_new(struct world *world);
void checker_free(struct checker *checker);
const struct chosen *checker_chosen(const struct checker *checker);

/* Each step of a core, before and after its actions. */
void checker_decided(struct world *world, struct node *node);
void checker_step(struct world *world, struct node *node);
void checker_received(struct world *world, struct node *node, const struct message *message);
/* A host veth came or went, or the node's address. */
void checker_use_changed(struct world *world, struct node *node);

/* Before the twin carries these out. */
void checker_stores(struct world *world, struct node *node, const struct action *store);
void checker_sends(struct world *world, struct node *node, const struct message *message);
void checker_answers(struct world *world, struct node *node, const struct shim *shim,
		     const struct answer *answer);

/* Bytes of a store: visible to a reader, and later safe from a crash. */
void checker_written(struct world *world, struct node *node, enum store_file file,
		     struct bytes bytes, bool replace);
void checker_durable(struct world *world, struct node *node, enum store_file file,
		     struct bytes bytes, bool replace);

/* The API server has accepted this value. */
void checker_shared(struct world *world, const struct node *writer, const struct ledger *value);
/* No node has more than this. If a fault has destroyed later versions, it is the newest again. */
void checker_survives(struct world *world, const struct ledger *view);

/* A process begins; what it reads back, record by record (durable by then); all is read. */
void checker_process_begins(struct world *world, struct node *node);
void checker_saved(struct world *world, struct node *node, enum store_file file,
		   const struct record *record);
void checker_process_read(struct world *world, struct node *node);
void checker_run_lost(struct world *world, struct node *node); /* with its host, or alone */

/* Nothing is asked, nothing breaks, a moment has passed. */
void checker_settled(struct world *world, struct node *node);
