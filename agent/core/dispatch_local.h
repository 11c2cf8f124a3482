/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Hands each request of a local client to the module that answers it. core.c calls it. */
#include "core/api/event.h"

struct core;

void requests_dispatch(struct core *core, const struct request *request);
/* Every module that may still owe this client an answer forgets it. */
void requests_client_gone(struct core *core, uint32_t client);
