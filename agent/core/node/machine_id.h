/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The proof that an ATTACH comes from a certain machine (protocol.md 2.1). The machine's secret
 * gives a key pair for each cluster, which signs the sender's uid. So no keeper learns anything
 * that it could use, and the proof outlives every term.
 */
#include "core/api/message.h"

/* Fills in the proof of this ATTACH, unless the secret is zero. */
void machine_prove(const struct machine_proof *secret, const struct uuid *cluster,
		   struct command *command);
bool machine_verify(const struct uuid *cluster, const struct command *command);
