/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Loads the eBPF programs with libbpf. This needs certain capabilities, and a kernel with eBPF
 * enabled. Nothing is attached or pinned here, so the programs exist only as long as a descriptor
 * or a tc filter refers to them.
 */
#include <stddef.h>

#include "base/err.h"
#include "weft/ebpf.h"

/* The object file compiled from forward.bpf.c, which embed.py turns into this array. */
extern const unsigned char load_object[];
extern const size_t load_object_size;

/* Loads the programs and returns their descriptors and that of the memory that they share, which
 * stay open until the process exits. Returns -EPERM if the process is not allowed to load programs.
 * With `verbose`, libbpf prints its warnings, including the verifier's log. */
int load_programs(int ret_fds[static EBPF_FDS], bool verbose, struct err *err);
