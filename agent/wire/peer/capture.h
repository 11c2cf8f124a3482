/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The message WATCH of peer.proto <-> struct watch_message, for the peers' codec. */
#include "wire/util/pb_fields.h"

/* A step or fate of a newer version becomes WATCH_UNKNOWN or FATE_SEEN. */
bool watch_take(const Weft__Peer__Watch *from, struct watch_message *ret, struct err *err);
/* Borrows from the message and the arena. */
Weft__Peer__Watch *watch_give(const struct watch_message *from, struct arena *arena);
