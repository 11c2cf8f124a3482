/* SPDX-License-Identifier: Apache-2.0 */
/* Loads the eBPF fast path programs into the kernel with libbpf. */
#include "fast/load.h"

#include <bpf/libbpf.h>
#include <errno.h>
#include <linux/capability.h>
#include <malloc.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static const char *const programs[EBPF_FDS] = {
	[EBPF_FROM_LINK] = "weft_from_link",         [EBPF_FROM_WIREGUARD] = "weft_from_wireguard",
	[EBPF_FROM_UNDERLAY] = "weft_from_underlay", [EBPF_TO_LINK] = "weft_to_link",
	[EBPF_TO_WIREGUARD] = "weft_to_wireguard",   [EBPF_TO_UNDERLAY] = "weft_to_underlay",
};

static bool has_capability(unsigned number)
{
	struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = { 0 };

	return syscall(SYS_capget, &header, sets) == 0 &&
	       (sets[CAP_TO_INDEX(number)].effective & CAP_TO_MASK(number));
}

/* We check the capabilities before loading, because the kernel's error does not say which one is
 * missing. We insist on CAP_PERFMON, because without it the kernel would slow the programs down
 * with barriers against speculative execution. */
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

/* Stores duplicates of the program and map descriptors in `ret`, and then frees the libbpf object
 * to save memory. Freeing it closes the original descriptors. */
static int keep_descriptors(struct bpf_object *object, int ret[static EBPF_FDS], struct err *err)
{
	int fds[EBPF_FDS] = { [EBPF_SHARED] = bpf_object__find_map_fd_by_name(object, ".bss") };
	int n = 0, result = 0;

	for (int i = EBPF_FROM_LINK; i < EBPF_FDS; i++)
		fds[i] = bpf_program__fd(bpf_object__find_program_by_name(object, programs[i]));
	while (n < EBPF_FDS && (fds[n] = dup(fds[n])) >= 0)
		n++;
	if (n == EBPF_FDS)
		memcpy(ret, fds, sizeof(fds));
	else
		result = err_set(err, errno, "keep the eBPF programs");
	while (result < 0 && n > 0)
		close(fds[--n]);
	bpf_object__close(object);
	malloc_trim(0);
	return result;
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
				  "security module, and do not run weft-fast in a user namespace");
	if (result < 0)
		return err_refuse(err, -result,
				  "the kernel rejects the eBPF programs (%s): run weft-fast with "
				  "--log-level=debug to see why",
				  strerror(-result));
	return keep_descriptors(object, ret_fds, err);
}
