# SPDX-License-Identifier: Apache-2.0
inspect_dep = declare_dependency(
	link_with: static_library('inspect', 'inspect.c',
		dependencies: core_dep,
		build_by_default: false),
	include_directories: include_directories('.'))
