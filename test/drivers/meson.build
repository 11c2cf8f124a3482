# SPDX-License-Identifier: Apache-2.0
# The kernel side of io/ as a program that test_kernel.py drives.
test_programs += executable('kernel_test', 'kernel_test.c',
	dependencies: [io_dep, core_dep, dependency('threads')],
	implicit_include_directories: false,
	build_by_default: false)
test_programs += executable('purge_test', 'purge_test.c', '../../agent/daemon/conntrack.c',
	dependencies: [config_dep, io_dep, wire_dep, libuv, dependency('threads')],
	implicit_include_directories: false,
	build_by_default: false)
test_programs += executable('filter_test', 'filter_test.c',
	dependencies: [io_dep, wire_dep, core_dep],
	link_args: '-Wl,--wrap=features_find_new',
	implicit_include_directories: false,
	build_by_default: false)
# Stops the CNI program and the agent at each system call, for tracer.py.
test_programs += executable('tracer', 'tracer.c',
	implicit_include_directories: false,
	build_by_default: false)
