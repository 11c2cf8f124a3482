/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

/* The number of items in an array. For a pointer the compiler warns (-Wsizeof-pointer-div). */
#define ARRAY_SIZE(array) (sizeof(array) / sizeof((array)[0]))
