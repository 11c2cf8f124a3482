# SPDX-License-Identifier: Apache-2.0
test_programs += executable('judge', 'judge.c',
	dependencies: [wire_dep, core_dep],
	implicit_include_directories: false,
	build_by_default: false)
