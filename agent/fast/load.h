/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Loads the eBPF programs with libbpf, for main.c. That fails without the capabilities, and on a
 * kernel without eBPF or before Linux 6.1. It attaches and pins nothing: the programs live for as
 * long as a descriptor or a filter refers to them.
 */
#include <stddef.h>

#include "base/err.h"
#include "weft/ebpf.h"

/* forward.bpf.c, compiled. */
extern const unsigned char load_object[];
extern const size_t load_object_size;

/* The descriptors stay open until the process ends. -EPERM: it may not load programs. With
 * `verbose`, libbpf prints its warnings, and among them the verifier's reasons. */
int load_programs(int ret_fds[static EBPF_FDS], bool verbose, struct err *err);
