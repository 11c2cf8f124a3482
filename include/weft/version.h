/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#define WEFT_VERSION "0.2.0"

/* The version for display, as in "0.2.0 (commit 0123456789ab)". The build generates it. */
extern const char weft_version_text[];
