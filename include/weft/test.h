/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

/* In the name of the pod that `weftctl test --pods` sends from. No other test sends to it. */
#define WEFT_TEST_NAME "weft-test"
