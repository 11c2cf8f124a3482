/* SPDX-License-Identifier: Apache-2.0 */
#include "fast/load.h"

#include <bpf/libbpf.h>
#include <errno.h>
#include <linux/capability.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static const char *const programs[EBPF_FDS] = {
	[EBPF_FROM_POD] = "weft_from_pod",
	[EBPF_FROM_UNDERLAY] = "weft_from_underlay",
	[EBPF_FROM_KERNEL] = "weft_from_kernel",
};

static bool has_capability(unsigned number)
{
	struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = { 0 };

	return syscall(SYS_capget, &header, sets) == 0 &&
	       (sets[CAP_TO_INDEX(number)].effective & CAP_TO_MASK(number));
}

/* The kernel's own refusal names none. Without CAP_PERFMON it would add barriers to the code. */
static int check_capabilities(struct err *err)
{
	char lacking[64];

	snprintf(lacking, sizeof(lacking), "%s%s%s", has_capability(CAP_BPF) ? "" : ", CAP_BPF",
		 has_capability(CAP_PERFMON) ? "" : ", CAP_PERFMON",
		 has_capability(CAP_NET_ADMIN) ? "" : ", CAP_NET_ADMIN");
	if (!lacking[0])
		return 0;
	return err_refuse(err, EPERM, "weft-fast lacks %s: add that to its unit or container",
			  lacking + strlen(", "));
}

int load_programs(int ret_fds[static EBPF_FDS], bool verbose, struct err *err)
{
	LIBBPF_OPTS(bpf_object_open_opts, options, .object_name = "weft");
	struct bpf_object *object;
	int result = check_capabilities(err);

	if (result < 0)
		return result;
	if (!verbose)
		libbpf_set_print(NULL);
	object = bpf_object__open_mem(load_object, load_object_size, &options);
	result = object ? bpf_object__load(object) : -errno;
	if (result < 0)
		bpf_object__close(object);
	if (result == -EPERM)
		return err_refuse(err, EPERM,
				  "bpf() is not permitted: allow it in the seccomp profile or "
				  "security module, and use no user namespace");
	if (result < 0)
		return err_refuse(err, -result,
				  "the kernel rejects the eBPF programs (%s): run weft-fast with "
				  "--log-level=debug for its reasons",
				  strerror(-result));
	ret_fds[EBPF_TABLES] = bpf_object__find_map_fd_by_name(object, ".bss");
	for (int i = EBPF_TABLES + 1; i < EBPF_FDS; i++)
		ret_fds[i] = bpf_program__fd(bpf_object__find_program_by_name(object, programs[i]));
	return 0;
}
