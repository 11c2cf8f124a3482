# SPDX-License-Identifier: Apache-2.0
if get_option('mutants')
	mutants_dep = declare_dependency(
		include_directories: include_directories('.'),
		dependencies: [inspect_dep, wire_dep, core_dep])
	subdir_done()
endif

# The core a second time, with its mutants. Whole archives are linked before all others, so a test
# gets this core and not the one that wire/ depends on.
core_mutants = static_library('core_mutants', core_sources, mutant_source,
	include_directories: include_directories('../../rooms/core'),
	dependencies: [base_dep, sodium],
	c_args: '-DWEFT_MUTANTS',
	build_by_default: false,
	implicit_include_directories: false)
mutants_dep = declare_dependency(
	link_whole: core_mutants,
	include_directories: include_directories('.'),
	dependencies: [inspect_dep, wire_dep, core_dep])
