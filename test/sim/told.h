/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A random world adds and removes several pods a second. Each would flood a slice over all links,
 * and the world would take four times as long. So the linker (--wrap) leads pods past the slices,
 * except in stories and with the setting "pod-slices". Each block still has an empty slice.
 */
#include <stdbool.h>

void told_pods(bool told); /* for all worlds of this process, from now on */
