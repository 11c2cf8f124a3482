/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/one_core.h"

struct harness harness;
uint32_t link_a, link_b;
