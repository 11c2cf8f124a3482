/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A random world adds and removes several pods a second on each node, and each floods a slice over
 * all links. Large worlds cannot afford that. Without the setting "pod-slices" the linker (--wrap)
 * leads their pods past the slices. Each block still has an empty slice.
 */
#include <stdbool.h>

void told_pods(bool told); /* for all worlds of this process, from now on */
