/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A random world adds and removes several pods a second. Each would flood a sheet over all links,
 * and the world would take four times as long. So the linker (--wrap) leads pods past the sheets,
 * except in stories and with the setting "pod-sheets". Each block still has an empty sheet.
 */
#include <stdbool.h>

void told_pods(bool told); /* for all worlds of this process, from now on */
