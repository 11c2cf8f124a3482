/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Loads the eBPF programs with libbpf, for main.c. That fails without the capabilities, and on a
 * kernel without eBPF or before Linux 5.11. It attaches and pins nothing: the programs live for as
 * long as a descriptor or a filter refers to them.
 */
#include <stddef.h>

#include "base/err.h"
#include "weft/shortcut.h"

/* shortcut.bpf.c, compiled. */
extern const unsigned char load_object[];
extern const size_t load_object_size;

/* The caller closes the descriptors. -EPERM: this process may not. With `verbose`, libbpf prints
 * its warnings, and among them the verifier's reasons. */
int load_programs(int ret_fds[static SHORTCUT_FDS], bool verbose, struct err *err);
