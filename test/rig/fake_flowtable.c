/* SPDX-License-Identifier: Apache-2.0 */
/* Linked into a copy of weftd. It believes in a flowtable while ebpf.py's FAKE_MARK exists. */
#include <unistd.h>

#include "io/dataplane/dataplane.h"

bool real_has_flowtable(const struct kernel *kernel) __asm__("__real_kernel_has_flowtable");
bool fake_has_flowtable(const struct kernel *kernel) __asm__("__wrap_kernel_has_flowtable");

bool fake_has_flowtable(const struct kernel *kernel)
{
	return real_has_flowtable(kernel) || access("/run/weft/fake-flowtable", F_OK) == 0;
}
