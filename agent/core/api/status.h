/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The status is the message Status of proto/local.proto, which explains its fields. The core fills
 * it in the step's arena, so it lives until the next step. It is packed for weftctl as it is.
 */
#include "core/api/event.h"
#include "proto/local.pb-c.h"
